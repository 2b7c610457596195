//! Every shipped scenario, live and in virtual time, and the output of `cluster run`.

use std::collections::BTreeSet;

use serde_json::Value as Json;
use tempfile::TempDir;

use super::{folder, run, shipped, text, written};
use crate::support::{saved_page, unread};

fn report(home: &TempDir, arguments: &[&str]) -> (Json, bool) {
    let all = [&["--json"], arguments].concat();
    let output = run(home, &all).output().expect("the binary");
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let json = serde_json::from_str(&stdout).unwrap_or_else(|error| {
        panic!(
            "{error}: {stdout}{}",
            String::from_utf8_lossy(&output.stderr)
        )
    });
    (json, output.status.success())
}

fn goes_as_written(name: &str, more: &[&str]) -> Json {
    let home = TempDir::new().expect("a directory");
    let file = folder().join(format!("{name}.toml"));
    let all = [&[file.to_str().expect("a path")], more].concat();
    let (report, is_done) = report(&home, &all);
    assert!(is_done, "{report:#}");
    assert_eq!(report["asWritten"], true, "{report:#}");
    report
}

fn controls_time(scenario: &str) -> bool {
    scenario.contains("\ntime = ")
}

/// A scenario that stops the time must be refused instead.
fn goes_as_written_in_the_simulator(name: &str, seed: u64) {
    let scenario = text(name);
    if !controls_time(&scenario) {
        goes_as_written(name, &["--sim", "--seed", &seed.to_string()]);
        return;
    }

    let home = TempDir::new().expect("a directory");
    run(&home, &["--sim", &written(&home, &scenario)])
        .assert()
        .code(2);
}

macro_rules! scenarios {
    ($($test:ident: $name:literal,)*) => {
        const TESTED: &[&str] = &[$($name),*];

        mod live {
            $(#[test] fn $test() { super::goes_as_written($name, &[]); })*
        }

        mod simulated {
            $(#[test] fn $test() { super::goes_as_written_in_the_simulator($name, 1); })*
        }
    };
}

scenarios! {
    bridge_has_one_leader: "bridge",
    partial_partition_livelocks_elections: "cloudflare-2020",
    partial_partition_is_harmless_with_pre_vote: "cloudflare-2020-with-pre-vote",
    isolated_leader_steps_down: "cut-off-leader",
    isolated_leader_continues_without_check_quorum: "cut-off-leader-without-check-quorum",
    the_chapters_eight_steps: "eight-steps",
    neither_half_of_four_nodes_has_a_leader: "even-split-of-four",
    last_of_three_nodes_accepts_writes: "exercise-1-fault-tolerance",
    linearizable_read_waits_until_the_follower_is_current: "exercise-2-linearizable-reads",
    follower_returns_a_stale_value: "exercise-2-replication-delay",
    synchronous_write_waits_for_the_slowest_follower: "exercise-2-synchronous-replication",
    fixed_timeouts_split_every_vote: "exercise-3-fixed-timeouts",
    lowest_id_loses_a_write_in_a_partition: "exercise-3-lowest-id",
    random_timeouts_elect_a_leader: "exercise-3-random-timeouts",
    real_votes_lose_nothing: "exercise-3-real-votes",
    flapping_link_does_not_depose_the_leader: "flapping-link",
    old_primary_returns_after_a_data_centre_partition: "github-2018",
    killed_leader_loses_an_acknowledged_write: "lost-write",
    returning_node_does_not_depose_the_leader_with_pre_vote: "exercise-3-with-pre-vote",
    returning_node_deposes_the_leader_without_pre_vote: "exercise-3-without-pre-vote",
    ring_has_one_leader: "ring",
    slow_disk_does_not_depose_the_leader: "slow-disk",
    split_brain_loses_the_writes_of_one_side: "split-brain",
    stale_bully_wins_the_election: "stale-bully",
}

#[test]
#[ignore = "it simulates each scenario with nine more seeds"]
fn scenarios_go_as_written_at_length() {
    for name in TESTED {
        for seed in 2..=10 {
            goes_as_written_in_the_simulator(name, seed);
        }
    }
}

#[test]
fn every_shipped_scenario_is_tested() {
    let tested: BTreeSet<&str> = TESTED.iter().copied().collect();
    let shipped = shipped();
    let shipped: BTreeSet<&str> = shipped.iter().map(String::as_str).collect();
    assert_eq!(tested, shipped);
}

#[test]
fn every_shipped_scenario_begins_with_its_story() {
    // Exercises tell their story while they are played.
    let is_silent = |name: &String| !text(name).contains("\nsay = ");
    for name in shipped().into_iter().filter(is_silent) {
        let text = text(&name);
        let story = text
            .lines()
            .take_while(|line| line.starts_with('#'))
            .count();
        assert!(story >= 5, "{name}: {story} lines of story");
    }
}

#[test]
fn same_seed_gives_the_same_run() {
    let once = goes_as_written("github-2018", &["--sim", "--seed", "5"]);
    let again = goes_as_written("github-2018", &["--sim", "--seed", "5"]);
    let other = goes_as_written("github-2018", &["--sim", "--seed", "6"]);
    assert_eq!(once, again);
    assert_ne!(once["steps"], other["steps"]);
}

#[test]
fn missing_violation_is_not_as_written() {
    // The same partition loses nothing with raft, so the expected verdict is wrong.
    let home = TempDir::new().expect("a directory");
    let raft = text("exercise-3-real-votes").replace("[cluster]", "verdict = \"lost\"\n[cluster]");
    let (report, is_done) = report(&home, &["--sim", &written(&home, &raft)]);
    assert!(!is_done, "{report:#}");
    assert_eq!(report["asWritten"], false);
    assert_eq!(report["verdict"], "unknown");
}

/// Removes an action from all steps of a scenario.
fn without(action: &str, text: &str) -> String {
    let is_other = |line: &&str| !line.starts_with(&format!("{action} = "));
    let steps = text.split("\n[[step]]\n").map(|step| {
        let lines: Vec<&str> = step.lines().filter(is_other).collect();
        lines.join("\n")
    });
    let steps: Vec<String> = steps.filter(|step| step.contains(" = ")).collect();
    steps.join("\n[[step]]\n")
}

#[test]
fn exercise_without_its_fault_is_not_as_written() {
    let home = TempDir::new().expect("a directory");
    for (name, fault) in [
        ("exercise-1-fault-tolerance", "kill"),
        ("exercise-2-replication-delay", "link"),
        ("exercise-2-synchronous-replication", "link"),
        ("exercise-3-fixed-timeouts", "kill"),
        ("exercise-3-random-timeouts", "kill"),
        ("exercise-3-lowest-id", "partition"),
        ("exercise-3-real-votes", "partition"),
        ("exercise-3-without-pre-vote", "isolate"),
    ] {
        let scenario = without(fault, &text(name));
        let (report, is_done) = if controls_time(&scenario) {
            // A live run would wait for the default of 30 s.
            let file = written(&home, &format!("within = '2s'\n{scenario}"));
            report(&home, &[&file])
        } else {
            report(&home, &["--sim", &written(&home, &scenario)])
        };
        assert!(!is_done, "{name} without {fault}: {report:#}");
        assert_eq!(report["asWritten"], false, "{name} without {fault}");
    }
}

#[test]
fn unexpected_result_is_reported_with_its_line() {
    let home = TempDir::new().expect("a directory");
    let wrong = text("eight-steps").replace("expect = \"not-leader\"", "expect = \"done\"");
    let put = wrong.lines().position(|line| line.contains("should fail"));
    // The step begins on the line before.
    let line = put.expect("a step");
    for how in [&["--sim"][..], &[]] {
        let file = written(&home, &wrong);
        let all = [how, &[file.as_str()]].concat();
        let (report, is_done) = report(&home, &all);
        assert!(!is_done, "{report:#}");
        assert_eq!(report["failed"]["line"], line, "{report:#}");
        let what = report["failed"]["what"].as_str().expect("why");
        assert!(
            what.contains("not the leader") && what.contains("expected done"),
            "{what}"
        );
    }
}

#[test]
fn violated_always_condition_is_reported_with_its_own_line() {
    let home = TempDir::new().expect("a directory");
    let own = "name = \"x\"\n[[step]]\nafter = \"leader\"\n[[step]]\nalways = { up = 3 }\n[[step]]\nkill = \"node-3\"\n\
               [[step]]\nalways = { leaders = 1 }\nfor = \"1s\"\n";
    let (report, is_done) = report(&home, &["--sim", &written(&home, own)]);
    assert!(!is_done, "{report:#}");
    assert_eq!(report["failed"]["line"], 4, "{report:#}");
}

#[test]
fn always_condition_is_checked_without_waiting_steps_and_after_the_last_one() {
    let home = TempDir::new().expect("a directory");
    let begin = "name = \"x\"\n[[step]]\nafter = \"leader\"\n[[step]]\n";
    for more in [
        "always = { leaders = 5 }\n",
        "always = { up = 3 }\n[[step]]\nkill = \"node-3\"\n",
    ] {
        let own = format!("{begin}{more}");
        let (report, is_done) = report(&home, &["--sim", &written(&home, &own)]);
        assert!(!is_done, "{report:#}");
        assert_eq!(report["failed"]["line"], 4, "{report:#}");
    }
}

#[test]
fn role_without_a_matching_node_fails_the_step() {
    let home = TempDir::new().expect("a directory");
    let begin = "name = \"x\"\n[[step]]\nafter = \"leader\"\n[[step]]\n";
    let none_is_up = "kill = \"all\"\n[[step]]\nkill = \"random\"\n";
    let too_few = "kill = [\"node-1\", \"node-2\"]\n[[step]]\npause = \"majority\"\n";
    for (more, who) in [(none_is_up, "random"), (too_few, "majority")] {
        let own = format!("{begin}{more}");
        let (report, is_done) = report(&home, &["--sim", &written(&home, &own)]);
        assert!(!is_done, "{report:#}");
        assert_eq!(report["failed"]["line"], 6, "{report:#}");
        let what = report["failed"]["what"].as_str().expect("why");
        assert!(what.contains(&format!("cannot choose {who}")), "{what}");
    }
}

#[test]
fn exit_code_is_right_even_if_the_output_is_not_read() {
    let home = TempDir::new().expect("a directory");
    let page = home.path().join("page.html");
    let own = "name = \"x\"\n[[step]]\nafter = \"leader\"\n[[step]]\nalways = { leaders = 5 }\n";
    let file = written(&home, own);
    let arguments = [
        "run",
        &file,
        "--sim",
        "--html",
        page.to_str().expect("a path"),
    ];
    assert_eq!(unread(home.path(), &arguments), Some(1));
    assert!(page.exists());
}

#[test]
fn page_of_a_run_is_complete_and_loads_nothing() {
    let home = TempDir::new().expect("a directory");
    let page = home.path().join("page.html");
    let page = page.to_str().expect("a path");
    let file = folder().join("split-brain.toml");
    let file = file.to_str().expect("a path");
    run(&home, &[file, "--sim", "--html", page])
        .assert()
        .success();
    let html = saved_page::read(page);
    assert!(html.contains("split brain") && html.contains("they do not hear each other"));
    assert!(html.contains("Content-Security-Policy") && html.contains("default-src 'none'"));
    // The name of SVG elements looks like an address, but browsers do not load it.
    let html = html.replace("http://www.w3.org/2000/svg", "");
    assert!(!html.contains("http://") && !html.contains("https://"));
}

#[test]
fn allowed_losses_are_in_the_last_line() {
    let home = TempDir::new().expect("a directory");
    let shipped = text("lost-write");
    for (verdict, reason) in [
        (
            "lost",
            ", and 1 acknowledged write was lost as the file expects",
        ),
        (
            "kept",
            "; 1 acknowledged write was lost, which async allows",
        ),
    ] {
        let file = written(
            &home,
            &shipped.replace("verdict = \"lost\"", &format!("verdict = \"{verdict}\"")),
        );
        let played = run(&home, &["-q", "--sim", &file]).assert().success();
        let stdout = String::from_utf8_lossy(&played.get_output().stdout).into_owned();
        let last = stdout.lines().last().unwrap_or_default();
        assert!(last.contains(reason), "{stdout}");
        assert_eq!(
            stdout.contains("promise = \"no-lost-acks\""),
            verdict == "kept"
        );
    }
}
