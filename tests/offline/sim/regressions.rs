//! Replays every run that ever failed. None may fail again.
//!
//! `scripts/soak sim` saves shrunk failures here. Each file contains a whole plan, so it does not depend on what a seed
//! draws.

use std::path::Path;

use assert_cmd::Command;

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn saved_failures_stay_fixed() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/offline/sim/regressions");
    let files = std::fs::read_dir(&folder).expect("the folder");
    let mut played = 0;
    for file in files.flatten().map(|file| file.path()) {
        if file.extension().is_none_or(|extension| extension != "json") {
            continue;
        }
        let mut command = Command::cargo_bin("cluster").expect("the binary");
        let replayed = command.arg("sim").arg("--replay").arg(&file).assert();
        let name = file.display().to_string();
        let output = String::from_utf8_lossy(&replayed.get_output().stdout).into_owned();
        assert!(replayed.get_output().status.success(), "{name}:\n{output}");
        played += 1;
    }
    assert!(played > 0, "no file was replayed");
}

#[test]
fn partition_of_one_group_is_described_with_the_other_nodes() {
    let plan = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/offline/sim/plans/one-group-partition.json");
    let mut command = Command::cargo_bin("cluster").expect("the binary");
    let replayed = command.arg("sim").arg("--replay").arg(plan).assert();
    replayed.stdout(predicates::str::contains("node-1, node-2, node-3 / node-4"));
}
