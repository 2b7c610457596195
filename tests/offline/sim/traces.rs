//! Equal seeds give equal traces, byte for byte: on any machine, with any number of threads, in debug and release
//! builds.
//!
//! `traces.tsv` contains the hashes. Only a change of the protocol or of the simulator may change them.
//! `UPDATE_TRACES=1 cargo test --test offline traces` writes them again.

use std::fmt::Write;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use cluster::internals::base::types::Mode;
use cluster::internals::model::plan::Expect;
use cluster::internals::sim::{Tally, generate_plan, run_seeds};

use super::support::{options, trace_of};

/// How many seeds of each mode are compared.
const SEEDS: u64 = 20;

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn traces_match_the_stored_hashes() {
    let mut found = String::new();
    for mode in Mode::all() {
        let options = options(mode, 2, Expect::Promised);
        for seed in 0..SEEDS {
            let (hash, lines) = trace_of(&Arc::new(generate_plan(&options, seed)));
            writeln!(found, "{mode}\t{seed}\t{lines}\t{hash:016x}").expect("a string takes all");
        }
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/offline/sim/traces.tsv");
    if std::env::var_os("UPDATE_TRACES").is_some() {
        std::fs::write(&path, &found).expect("the file can be written");
    }
    let expected = std::fs::read_to_string(&path).expect("the traces");
    for (found, expected) in found.lines().zip(expected.lines()) {
        assert_eq!(found, expected, "another trace: see the head of this file");
    }
    assert_eq!(found.lines().count(), expected.lines().count());
}

#[test]
fn run_depends_only_on_its_plan() {
    let options = options(
        cluster::internals::base::types::Mode::RAFT,
        5,
        Expect::Promised,
    );
    let plan = Arc::new(generate_plan(&options, 3));
    assert_eq!(trace_of(&plan), trace_of(&plan));
    let mut other = (*plan).clone();
    other.steps.remove(0);
    assert_ne!(trace_of(&plan), trace_of(&Arc::new(other)));
    assert_ne!(
        trace_of(&plan),
        trace_of(&Arc::new(generate_plan(&options, 4)))
    );
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn search_with_two_threads_finds_the_same_as_with_one() {
    let options = options(
        cluster::internals::base::types::Mode::default(),
        5,
        Expect::NoLostAcks,
    );
    let tally = |jobs| {
        let mut tally = Tally::from(0);
        let stop = AtomicBool::new(false);
        run_seeds(&options, &(0..24), jobs, false, &stop, &mut tally, |_| {});
        tally
    };
    let (one, two) = (tally(1), tally(2));
    assert_eq!(one, two);
    assert!(!one.violations.is_empty());
}
