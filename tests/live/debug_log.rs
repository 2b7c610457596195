//! `CLUSTER_LOG=debug` writes to standard error, and changes nothing else.

use crate::support::{BINARY, Home, cluster_in};

const SECRET: &str = "s3cret-of-the-shell";

/// Returns the standard error of a cluster that stores a value, kills a node, and cuts a link.
fn stderr_with(level: &str) -> String {
    let home = Home::new();
    let script = r#""$0" put name Alice && "$0" kill node-3 && "$0" cut node-1 node-2"#;

    // The log has the name of each program, so this name shows whether it masks secrets.
    let shell = home.path().join(SECRET);
    std::os::unix::fs::symlink("/bin/sh", &shell).unwrap();

    let mut cluster = cluster_in(home.path(), &["up", "--"]);
    cluster.arg(shell).args(["-c", script, BINARY]);
    cluster.env("CLUSTER_LOG", level).env("API_TOKEN", SECRET);
    let output = cluster.output().unwrap();

    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{stderr}");
    assert!(!String::from_utf8_lossy(&output.stdout).contains("cluster-debug"));
    stderr
}

#[test]
fn log_has_faults_and_connections_but_no_values_or_secrets() {
    let stderr = stderr_with("debug");
    let debug_lines = stderr
        .lines()
        .filter(|line| line.starts_with("cluster-debug["));
    let log = Vec::from_iter(debug_lines).join("\n");

    for part in [
        "a connection arrives",
        "Killed",
        "a fault begins",
        "/***",
        "a program has exited",
    ] {
        assert!(log.contains(part), "no {part:?} in:\n{log}");
    }
    assert!(!log.contains("Alice") && !log.contains(SECRET), "{log}");
}

#[test]
fn log_is_off_for_any_other_value() {
    assert!(!stderr_with("").contains("CLUSTER_LOG"));

    let stderr = stderr_with("verbose");
    assert!(stderr.contains("write CLUSTER_LOG=debug"), "{stderr}");
    assert!(!stderr.contains("cluster-debug"), "{stderr}");
}
