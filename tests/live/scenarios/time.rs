//! The step `time`.

use tempfile::TempDir;

use super::{run, written};

/// Runs a scenario, which must end with `code`, and print `words`.
fn check(scenario: &str, code: i32, words: &str) {
    let home = TempDir::new().expect("a directory");
    let file = written(&home, scenario);

    let ended = run(&home, &[&file]).assert().code(code);
    let output = ended.get_output();

    let printed = [output.stdout.clone(), output.stderr.clone()].concat();
    let printed = String::from_utf8_lossy(&printed);
    assert!(printed.contains(words), "{printed}");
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

    check(&format!("name = 'x'\nstep = {steps}"), 1, "not within 1 s");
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
