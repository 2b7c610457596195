//! Rules of the code that the compiler does not check: folders and their modules import only those below them, and the
//! protocol is pure. The order of the folders comes from the map in `src/README.md`, which must name real code.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// The page with the table of folders, below `src`.
const MAP: &str = "README.md";
static FOLDERS: LazyLock<Vec<String>> = LazyLock::new(|| order(MAP));

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the path below `src` and the text of every source file.
fn sources() -> Vec<(String, String)> {
    let mut files = Vec::new();
    let mut folders = vec![root().join("src")];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).expect("a folder of src").flatten() {
            let path = entry.path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = fs::read_to_string(&path).expect("source is text");
                let name = path.strip_prefix(root().join("src")).expect("below src");
                files.push((name.to_string_lossy().into_owned(), text));
            }
        }
    }
    files.sort();
    files
}

/// Reads the names in the first column of the table in `file`, from top to bottom. The table may stand in a comment, and
/// a file need not have one.
fn order(file: &str) -> Vec<String> {
    let text = fs::read_to_string(root().join("src").join(file)).unwrap_or_default();
    let lines = text
        .lines()
        .map(|line| line.trim_start_matches(['/', '!', ' ']));

    let table = lines
        .skip_while(|line| !line.starts_with("| directory |") && !line.starts_with("| module |"))
        .take_while(|line| line.starts_with('|'));

    let names = table.skip(1).filter_map(|row| row.split('`').nth(1));
    names.map(str::to_owned).collect()
}

/// Returns the first two parts of a file's path or of a path in Rust: the folder, and the module in it.
fn place(path: &str) -> (&str, &str) {
    let is_name = |c: char| c.is_alphanumeric() || c == '_';
    let (folder, rest) = path.split_at(path.find(|c| !is_name(c)).unwrap_or(path.len()));
    let rest = rest.strip_prefix("::").or(rest.strip_prefix('/'));
    let module = rest.and_then(|rest| rest.split(|c| !is_name(c)).next());
    (folder, module.unwrap_or_default())
}

/// Returns the places that the code in `text` uses as `crate::folder::module`. Links in comments do not count.
fn imports(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let code = text
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"));
    // `pub(in crate::hosts)` imports nothing.
    let paths = code.flat_map(|line| line.split("crate::").skip(1));
    paths
        .filter(|path| {
            !path
                .strip_prefix(place(path).0)
                .is_some_and(|rest| rest.starts_with(')'))
        })
        .map(place)
}

/// Whether both names are in `order`, and `used` is not above `own`.
fn may_use(order: &[String], own: &str, used: &str) -> bool {
    let row = |name: &str| order.iter().position(|listed| listed == name);
    row(own)
        .zip(row(used))
        .is_some_and(|(own, used)| own <= used)
}

/// Returns the highest place of the core that this module of `external` may import.
fn ceiling(module: &str) -> &'static str {
    match module {
        "crashtest" | "sweep" | "points" | "grade" => "trials/mod.rs",
        "compose" => "hosts/mod.rs",
        "guard" | "launch" | "servers" | "processes" => "hosts/sites",
        "monitor" | "proxy" => "hosts/cluster",
        "programs" | "stores" => "stores/mod.rs",
        _ => "os/mod.rs",
    }
}

fn may_import((folder, module): (&str, &str), used: (&str, &str)) -> bool {
    let (used_folder, used_module) = used;

    match (folder, used_folder) {
        // Some commands parse a whole command line.
        ("cli", "cli") if matches!(used_module, "Cli" | "Command") => true,
        _ if folder == used_folder => {
            let modules = order(&format!("{folder}/mod.rs"));
            let is_in_order =
                modules.is_empty() || module == "mod" || may_use(&modules, module, used_module);
            is_in_order && may_use(&FOLDERS, folder, folder)
        }
        ("external", _) => may_import(place(ceiling(module)), used),
        ("hosts" | "stores" | "client" | "os", "sim") | ("check", _) => false,
        _ => may_use(&FOLDERS, folder, used_folder),
    }
}

fn import_violations(file: &str, text: &str) -> Vec<String> {
    // With its own place among them, a file fails if no table lists it.
    let used = imports(text).chain([place(file)]);
    used.filter(|used| !may_import(place(file), *used))
        .map(|(folder, module)| {
            format!("{file} may not use {folder}::{module}; see the tables in {MAP} and mod.rs")
        })
        .collect()
}

fn impurities(file: &str, text: &str) -> Vec<String> {
    const IMPURE: [&str; 8] = [
        "tokio",
        "std::net",
        "Instant",
        "SystemTime",
        "HashMap",
        "HashSet",
        "getrandom",
        "std::fs",
    ];
    let code = text
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"));
    let code: Vec<&str> = code.collect();
    let used = IMPURE
        .iter()
        .filter(|word| code.iter().any(|line| line.contains(**word)));
    used.map(|word| format!("{file} uses {word}")).collect()
}

#[test]
fn folders_and_modules_import_only_those_below_them() {
    let inside = sources().into_iter().filter(|(file, _)| file.contains('/'));
    let found: Vec<String> = inside
        .flat_map(|(file, text)| import_violations(&file, &text))
        .collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn forbidden_imports_are_detected() {
    let allowed = "use crate::base::types::Term;\nuse crate::replica::kv::Store;";
    assert_eq!(
        import_violations("replica/protocol/node.rs", allowed),
        [""; 0]
    );
    for (file, text) in [
        ("base/value.rs", "fn f(_: crate::model::wire::Data) {}"),
        ("model/wire/peer.rs", "use crate::cli;"),
        ("replica/kv/mod.rs", "use crate::replica::protocol::Node;"),
        ("hosts/cluster/core.rs", "use crate::hosts::tasks::Cluster;"),
        ("hosts/tasks/slot.rs", "use crate::sim::World;"),
        ("front/words.rs", "use crate::external::proxy;"),
        ("external/launch.rs", "use crate::external::compose;"),
        ("external/compose/plan.rs", "use crate::trials::harness;"),
        ("external/compose/plan.rs", "use crate::sim::World;"),
        ("external/programs/files.rs", "use crate::hosts::cluster;"),
        ("external/proxy/link.rs", "use crate::hosts::tasks;"),
        ("external/stores/known.rs", "use crate::external::proxy;"),
        ("external/sweep/mod.rs", "use crate::front::views;"),
        ("sim/world.rs", "use crate::hosts::tasks::Cluster;"),
        ("check/search.rs", "use crate::base::rng::Rng;"),
        ("cli/run/up.rs", "use crate::runtime::Cluster;"),
        ("cli/run/up.rs", "use crate::internals::base;"),
        ("cli/run/up.rs", "use crate::{types, wire};"),
        ("cli/shared/out.rs", "use crate::cli::run::up;"),
        ("cli/run/up.rs", "use crate::cli::judge::chaos;"),
        ("cli/loose.rs", ""),
        ("attic/box.rs", ""),
        ("base/attic.rs", ""),
    ] {
        assert_eq!(import_violations(file, text).len(), 1, "{file}: {text}");
    }
}

/// Whether the code has a path with `external`. Unlike `imports`, this also finds `super::`, aliases and `#[path]`.
fn names_external(text: &str) -> bool {
    let forms = ["external::", "external as ", "external/"];

    text.lines()
        .filter(|line| !line.trim_start().starts_with("//"))
        .any(|line| forms.iter().any(|form| line.contains(form)))
}

#[test]
fn only_cli_imports_external() {
    for (file, text) in sources() {
        if !matches!(place(&file).0, "cli" | "external" | "internals") {
            assert!(!names_external(&text), "{file} may not use external");
        }
    }

    for hidden in [
        "#[cfg(test)]\nuse super::super::external::proxy;",
        "use super::{\n    external as other,\n};",
        "#[path = \"../external/launch.rs\"]\nmod launch;",
    ] {
        assert!(names_external(hidden), "{hidden}");
    }
}

#[test]
fn source_holds_the_folders_of_the_map_and_little_else() {
    let mut expected = order(MAP);
    assert_eq!(expected.len(), 13);
    expected.extend([MAP, "internals.rs", "lib.rs", "main.rs", "manual"].map(str::to_owned));
    expected.sort();
    let entries = fs::read_dir(root().join("src")).expect("src").flatten();
    let mut found: Vec<String> = entries
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .filter(|name| !name.starts_with('.'))
        .collect();
    found.sort();
    assert_eq!(found, expected);
}

/// Returns the parts of the map between backticks: prose and code in turn. Blocks of code are left out.
fn parts_of_the_map() -> Vec<String> {
    let page = fs::read_to_string(root().join("src").join(MAP)).expect("the map");
    let without_blocks = String::from_iter(page.split("```").step_by(2));

    without_blocks.split('`').map(str::to_owned).collect()
}

#[test]
fn map_names_paths_that_exist() {
    let parts = parts_of_the_map();
    let code = parts.iter().skip(1).step_by(2);
    let is_path = |word: &&String| {
        let looks_like_path = word.contains('/') || word.ends_with(".rs");
        looks_like_path && !word.contains(' ')
    };
    let paths: Vec<&String> = code.filter(is_path).collect();
    assert!(!paths.is_empty());

    let exists = |path: &str| root().join(path).exists() || root().join("src").join(path).exists();
    let missing: Vec<&String> = paths.into_iter().filter(|path| !exists(path)).collect();
    assert!(missing.is_empty(), "{MAP} names {missing:?}");
}

/// Whether `source` defines a function or a type with this name.
fn defines(source: &str, name: &str) -> bool {
    let words: Vec<&str> = source
        .split(|c: char| !c.is_alphanumeric() && c != '_')
        .collect();

    words
        .windows(2)
        .any(|pair| matches!(pair[0], "fn" | "struct" | "enum" | "trait") && pair[1] == name)
}

/// Checks each place that the map gives as `` `name` in `file.rs` ``.
#[test]
fn map_names_functions_and_types_that_exist() {
    let parts = parts_of_the_map();
    let mut checked = 0;

    for window in parts[1..].windows(3).step_by(2) {
        let (name, between, file) = (&window[0], &window[1], &window[2]);
        if between.trim() == "in" && file.ends_with(".rs") {
            let source = fs::read_to_string(root().join("src").join(file)).expect(file);
            assert!(defines(&source, name), "{file} has no {name}");
            checked += 1;
        }
    }

    assert!(checked > 0, "the map names no function");
    assert!(!defines("fn tick_all() { tick() }", "tick"));
}

#[test]
fn module_with_a_folder_is_in_its_mod_rs() {
    let beside = |file: &&String| {
        root()
            .join("src")
            .join(file.trim_end_matches(".rs"))
            .is_dir()
    };
    let files: Vec<String> = sources().into_iter().map(|(file, _)| file).collect();
    let found: Vec<&String> = files.iter().filter(beside).collect();
    assert!(
        found.is_empty(),
        "beside a folder of the same name: {found:?}"
    );
}

#[test]
fn protocol_is_pure() {
    let pure = [
        "protocol",
        "multi_leader",
        "kv",
        "types",
        "value",
        "rng",
        "faults",
    ];
    let files = sources()
        .into_iter()
        .filter(|(file, _)| place(file).0 != "cli" && pure.contains(&place(file).1));
    let found: Vec<String> = files
        .flat_map(|(file, text)| impurities(&file, &text))
        .collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
    assert_eq!(
        impurities("x.rs", "let m: HashMap<u8, u8>;\n// tokio").len(),
        1
    );
}

/// Reads the table in the comment of the protocol's module, whose rows name functions and their files: ``| question |
/// `a` and `b` in `file.rs` |``.
#[test]
fn protocol_readme_names_functions_that_exist() {
    let folder = root().join("src/replica/protocol");
    let readme = fs::read_to_string(folder.join("mod.rs")).expect("the module");
    let (_, table) = readme
        .split_once("# Find it in the code")
        .expect("the table");
    let mut checked = 0;
    for row in table.lines().filter(|line| line.starts_with("//! |")) {
        let mut functions = Vec::new();
        for word in row.split('`').skip(1).step_by(2) {
            if !word.ends_with(".rs") {
                functions.push(word);
                continue;
            }
            let source = fs::read_to_string(folder.join(word)).expect(word);
            for function in functions.drain(..).filter(|name| !name.contains('-')) {
                let definition = format!("fn {function}(");
                assert!(source.contains(&definition), "{word} has no {function}");
                checked += 1;
            }
        }
    }
    assert!(checked > 0, "the table is empty");
}

/// Returns the source files that a comment names in backticks and that do not exist, such as `protocol/nodes.rs`. A path
/// starts at the root, at `src`, or at the folder of the file.
fn missing_files(file: &str, text: &str) -> Vec<String> {
    let source = root().join("src");
    let folder = source.join(file).parent().map(Path::to_owned);
    let starts = [Some(root()), Some(source), folder];
    let exists = |path: &str| {
        starts
            .iter()
            .flatten()
            .any(|start| start.join(path).exists())
    };
    let comments = text.lines().filter_map(|line| line.split_once("//"));
    let words = comments.flat_map(|(_, comment)| comment.split('`').skip(1).step_by(2));
    let paths = words
        .filter(|word| (word.ends_with(".rs") || word.ends_with(".md")) && !word.contains(' '));
    let missing = paths.filter(|path| !exists(path));
    missing.map(|path| format!("{file} names {path}")).collect()
}

#[test]
fn comments_name_source_files_that_exist() {
    let found: Vec<String> = sources()
        .into_iter()
        .flat_map(|(file, text)| missing_files(&file, &text))
        .collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
    let map = "//! `replica/protocol/node.rs`, `main.rs`, `src/lib.rs` and `replica/nodes.rs`";
    assert_eq!(missing_files("lib.rs", map).len(), 1);
}

#[test]
fn only_the_catalogue_mentions_a_deliberate_bug() {
    let outside = sources()
        .into_iter()
        .filter(|(file, _)| !file.starts_with("base/mutants/") && file != "internals.rs");
    let found = outside.filter(|(_, text)| text.contains("Mutant"));

    assert_eq!(Vec::from_iter(found.map(|(file, _)| file)), [""; 0]);
}

#[test]
fn source_has_no_marks_of_unfinished_work() {
    let marks = [
        concat!("TO", "DO"),
        concat!("FIX", "ME"),
        concat!("todo", "!("),
        concat!("unimplemented", "!("),
    ];
    let found = sources()
        .into_iter()
        .filter(|(_, text)| marks.iter().any(|mark| text.contains(mark)));
    let found: Vec<String> = found.map(|(file, _)| file).collect();
    assert!(found.is_empty(), "unfinished: {}", found.join(", "));
}

#[test]
fn ci_runs_what_a_developer_runs() {
    let run = fs::read_to_string(root().join(".ci/run")).expect(".ci/run");
    let commands: Vec<&str> = run
        .lines()
        .filter(|line| !line.starts_with('#') && !line.is_empty())
        .collect();
    assert_eq!(commands.len(), 1);
    assert!(commands[0].contains("scripts/test"));
    assert!(Path::new(&root().join("scripts/test")).exists());
}
