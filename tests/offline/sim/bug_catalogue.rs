//! The catalogue of deliberate bugs: each has a unique name and fits the source, and published programs contain none.

use std::collections::BTreeSet;

use cluster::internals::base::mutants::Mutant;

use planted::plant::plant;
use planted::{File, expression, statements};

#[path = "../../planted/mod.rs"]
mod planted;

fn source_of(path: &str) -> String {
    let source = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    std::fs::read_to_string(source.join(path)).expect(path)
}

#[test]
fn each_text_of_a_bug_occurs_exactly_once() {
    let results = planted::files().map(|file| plant(file, &source_of(file.path)));
    let mistakes = Vec::from_iter(results.filter_map(Result::err).flatten());

    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

#[test]
fn changes_and_the_catalogue_have_the_same_bugs() {
    let changes = planted::files().flat_map(|file| file.changes);
    let changed = BTreeSet::from_iter(changes.map(|change| change.bug.to_owned()));
    let named = BTreeSet::from_iter(Mutant::ALL.iter().map(|bug| format!("{bug:?}")));

    let in_only_one = Vec::from_iter(changed.symmetric_difference(&named));
    assert!(in_only_one.is_empty(), "{in_only_one:?}");
}

/// The build script applies only the first list of changes to a file.
#[test]
fn each_file_has_one_list_of_changes() {
    let mut paths = BTreeSet::new();

    for file in planted::files() {
        assert!(paths.insert(file.path), "{}", file.path);
    }
}

#[test]
fn text_that_is_missing_or_repeated_names_its_bug() {
    const FILE: File = File {
        path: "x.rs",
        changes: &[expression("Gone", "c", "1"), expression("Twice", "a", "2")],
    };

    let mistakes = plant(&FILE, "a + a").expect_err("two mistakes");
    assert!(mistakes[0].starts_with("Gone: src/x.rs has this text 0 times"));
    assert!(mistakes[1].starts_with("Twice: src/x.rs has this text 2 times"));
}

#[test]
fn change_inside_another_lies_in_its_correct_branch() {
    const FILE: File = File {
        path: "x.rs",
        changes: &[
            expression("Inner", "a", "b").after("f("),
            statements("Outer", "f(a);", ""),
        ],
    };

    let planted = plant(&FILE, "f(a); g(a);").expect("both fit");
    let expected = "if is_active(Mutant::Outer) {  } else { f((if is_active(Mutant::Inner) { b } else { a })); } g(a);";
    assert_eq!(planted.replace("crate::base::mutants::", ""), expected);
}

#[test]
fn names_are_unique_and_parsed_back() {
    let names: BTreeSet<&str> = Mutant::ALL.iter().map(|bug| bug.name()).collect();
    assert_eq!(names.len(), Mutant::ALL.len());
    for bug in Mutant::ALL {
        let clean = |c: char| c.is_ascii_lowercase() || c == '-';
        assert!(bug.name().chars().all(clean), "{}", bug.name());
        assert_eq!(Mutant::from_name(bug.name()), Some(*bug));
    }
    assert_eq!(Mutant::from_name("no-such-bug"), None);
}

#[cfg(not(feature = "planted"))]
#[test]
fn build_without_the_feature_names_no_bugs_in_its_version() {
    use cluster::internals::base::mutants::VERSION;

    assert_eq!(VERSION, env!("CARGO_PKG_VERSION"));
}
