//! The step `time`, live and in the simulator.

use tempfile::TempDir;

use super::{run, text, written};

/// Runs a scenario live and in the simulator. Both runs must end with `code`, and print `words`.
fn check(scenario: &str, code: i32, words: &str) {
    let home = TempDir::new().expect("a directory");
    let file = written(&home, scenario);

    for arguments in [&[file.as_str()][..], &[file.as_str(), "--sim"]] {
        let ended = run(&home, arguments).assert().code(code);
        let output = ended.get_output();

        let printed = [output.stdout.clone(), output.stderr.clone()].concat();
        let printed = String::from_utf8_lossy(&printed);
        assert!(printed.contains(words), "{printed}");
    }
}

#[test]
fn delayed_copy_arrives_only_in_a_step() {
    let scenario = r#"
        name = "x"
        step = [
            { after = "equal", time = "slow" },
            { time = "stop" },
            { link = { only = ["replicate"], delay = "100ms" } },
            { put = { key = "k", value = 1 } },
            { time = "step 50ms" },
            { get = { key = "k", node = "follower", expect = 404 } },
            { time = "step" },
            { time = "step 20ms" },
            { get = { key = "k", node = "follower", expect = { value = 1 } } },
        ]"#;

    check(scenario, 0, "+50 ms");
}

#[test]
fn wait_in_stopped_time_ends_and_the_cluster_settles_after_the_failure() {
    let steps = "[{ time = 'stop' }, { eventually = { up = 2 }, within = '1s' }]";

    check(&format!("name = 'x'\nstep = {steps}"), 1, "is kept");
}

#[test]
fn mistakes_are_named() {
    for (time, code, words) in [
        ("halt", 2, "step 50ms"),
        ("step soon", 2, "write a time"),
        ("expire node-9", 2, "no node is called node-9"),
        ("expire leader", 1, "name another node"),
    ] {
        let scenario = format!("name = 'x'\n[[step]]\nafter = 'leader'\ntime = '{time}'");
        check(&scenario, code, words);
    }
}

#[test]
fn several_leaders_refuse_the_step() {
    let home = TempDir::new().expect("a directory");
    let file = written(
        &home,
        "name = 'x'\ncluster.leaders = 2\n[[step]]\ntime = 'stop'",
    );

    run(&home, &[&file]).assert().code(2);
}

/// `next_chapters` plays these lessons live.
#[test]
fn lessons_in_stopped_time_go_as_written_in_the_simulator() {
    let home = TempDir::new().expect("a directory");

    for name in [
        "cap-raft",
        "consistency-follower",
        "consistency-old-leader",
        "log-commit",
        "log-repair",
    ] {
        let file = written(&home, &text(&format!("lessons/{name}")));

        let played = run(&home, &[&file, "--sim"]).assert().success();
        played.stdout(predicates::str::contains("AS WRITTEN"));
    }
}
