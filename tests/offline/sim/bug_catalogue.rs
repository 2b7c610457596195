//! The catalogue of deliberate bugs: each has a unique name, and published programs contain none of them.

use std::collections::BTreeSet;

use cluster::mutants::Mutant;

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
fn build_without_the_feature_has_no_active_bug() {
    use cluster::mutants::{VERSION, active, is_active};

    assert!(!Mutant::ALL.iter().any(|bug| is_active(*bug)));
    assert_eq!(active(), None);
    assert_eq!(VERSION, env!("CARGO_PKG_VERSION"));
}
