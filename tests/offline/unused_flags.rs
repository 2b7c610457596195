//! A judge refuses each flag that it would ignore, with the flag's name and before it starts anything.

use assert_cmd::Command;
use assert_cmd::assert::Assert;
use predicates::str::contains;
use tempfile::TempDir;

/// Runs a command line in an empty directory, where it finds no cluster.
fn cluster(line: &str) -> Assert {
    let home = TempDir::new().expect("a directory");
    let words = shlex::split(line).expect("closed quotes");

    let mut command = Command::cargo_bin("cluster").expect("the binary");
    command.env_clear().current_dir(home.path());
    command.env("HOME", home.path());
    command.env("XDG_RUNTIME_DIR", home.path());
    command.args(words).assert()
}

/// Puts each of `flags` in the place of `FLAG`.
fn refuses(line: &str, flags: &[&str]) {
    for flag in flags {
        let name = flag.split(' ').next().expect("a name");
        let line = line.replace("FLAG", flag);

        let refused = cluster(&line).append_context("line", line);
        refused.code(2).stdout("").stderr(contains(name));
    }
}

#[test]
fn replay_refuses_the_flags_that_shape_a_plan() {
    let flags = [
        "--raft",
        "--election bully",
        "--replication sync",
        "--no-pre-vote",
        "--without no-op",
        "--nodes 5",
        "--for 1s",
        "--faults none",
        "--clients 1",
        "--ops 1",
        "--expect linearizable",
        "--jobs 1",
        "--until-found",
        "--depth 1",
    ];
    refuses("sim --replay run.json FLAG", &flags);
    refuses("sim --replay run.json --trace FLAG", &["--json"]);
}

#[test]
fn single_seed_refuses_the_flags_of_a_search() {
    let flags = ["--seeds 2", "--jobs 1", "--until-found", "--resume file"];

    refuses("sim --seed 1 FLAG", &flags);
    refuses("sim --trace FLAG", &flags);
}

#[test]
fn random_runs_refuse_the_bounds_of_the_exhaustive_search() {
    let bounds = [
        "--depth 1",
        "--timeouts 1",
        "--crashes 1",
        "--writes 1",
        "--heartbeats 1",
        "--duplicates 1",
        "--invariant election-safety",
        "--most-states 1",
    ];
    refuses("sim --for 1s FLAG", &bounds);
}

#[test]
fn search_refuses_what_its_mode_or_its_workload_lacks() {
    refuses("sim --ops 0 FLAG", &["--clients 2"]);
    refuses("sim FLAG", &["--faults crash,membership"]);
}

#[test]
fn simulated_chaos_and_hunt_refuse_the_flags_of_real_nodes() {
    let flags = [
        "--max-value 1",
        "--port 5000",
        "--port-fallback",
        "--host 127.0.0.1",
        "--allow-origin null",
        "--allow-other-users",
        "--lang fr",
        "--data-dir data",
        "--keep-env NAME",
    ];

    refuses("chaos --sim --up '--raft FLAG'", &flags);
    refuses("chaos --hunt --up '--raft FLAG'", &flags);
}

#[test]
fn temporary_cluster_refuses_the_flags_that_it_does_not_use() {
    let flags = [
        "--record 0",
        "--control-host 127.0.0.1",
        "--seed 1",
        "--build",
        "--set a=b",
        "--routes routes.toml",
        "--network private",
    ];

    for judge in ["chaos", "sweep", "crashtest"] {
        refuses(&format!("{judge} --up '--raft FLAG' -- /bin/sh"), &flags);
    }
}

#[test]
fn flag_is_refused_if_another_excludes_what_it_needs() {
    refuses("chaos --sim FLAG", &["--scenario found.toml"]);
    refuses(
        "chaos --exec true FLAG",
        &["--services a", "--network private"],
    );
    refuses("sweep --all FLAG -- /bin/sh", &["--seed 2"]);
    refuses(
        "sweep --point 1:applied:drop FLAG -- /bin/sh",
        &["--seed 2"],
    );
}

#[test]
fn chaos_takes_the_names_of_consistency_that_the_nodes_take() {
    for name in ["strong", "eventual", "read_your_writes"] {
        let line = format!("chaos --sim --raft --for 1s --seed 1 --consistency {name}");
        cluster(&line).stdout(contains("seed 1"));
    }
}

#[test]
fn chaos_without_clients_refuses_their_workload() {
    let flags = ["--rate 9", "--keys 9", "--history out.jsonl"];
    refuses("chaos --raft --clients 0 FLAG -- /bin/sh", &flags);
}

#[test]
fn chaos_without_faults_refuses_their_targets() {
    refuses("chaos --sim --faults none FLAG", &["--target leader"]);
}

#[test]
fn command_without_a_cluster_refuses_its_name() {
    for command in ["check run.edn", "sim", "manual", "engines", "ls"] {
        refuses(&format!("{command} FLAG"), &["--cluster other"]);
    }
}

#[test]
fn crashtest_refuses_the_flags_of_what_it_does_not_try() {
    let line = "crashtest --engine redis --check true --faults crash FLAG -- /bin/sh";
    refuses(line, &["--only a", "--ignore a", "--every-copy"]);
}
