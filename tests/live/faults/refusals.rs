//! Invalid requests are refused with a hint, and have no effect.

use super::active_faults;
use crate::support::{Up, cluster_in};

#[test]
fn invalid_command_is_refused_without_effect() {
    let up = Up::stopped(&[]);
    for (arguments, code, message) in [
        (&["partition"][..], 2, "required"),
        (
            &["partition", "node-1,node-2,node-3"],
            2,
            "needs two groups",
        ),
        (
            &["partition", "node-1", "/", "node-1"],
            2,
            "node-1 cannot be in two groups",
        ),
        (
            &["partition", "node-1", "/", "/", "node-2"],
            2,
            "a group is empty",
        ),
        (&["partition", "node-9"], 1, "node-9"),
        (&["partition", "--ring"], 2, "at least 4 nodes"),
        (
            &["partition", "--ring", "--random"],
            2,
            "cannot be used with",
        ),
        (&["isolate"], 2, "required"),
        (
            &["isolate", "node-1", "--deaf", "--mute"],
            2,
            "cannot be used with",
        ),
        (
            &["cut", "node-1", "node-1"],
            2,
            "no link between these nodes",
        ),
        (&["cut", "node-1"], 2, "required"),
        (&["cut", "node-1", "node-2", "--for", "0s"], 2, "above zero"),
        (&["link", "node-1", "node-2"], 2, "use --delay"),
        (&["link", "node-1", "--delay", "1ms"], 2, "two ends"),
        (&["link", "all", "--loss", "101%"], 2, "between 0% and 100%"),
        (&["link", "all", "--burst", "10%"], 2, "--loss"),
        (&["link", "all", "--bandwidth", "fast"], 2, "1MiB/s"),
        (
            &["link", "all", "--delay", "1ms", "--only", "gossip"],
            2,
            "replicate",
        ),
        (&["client", "node-1"], 2, "use --delay"),
        (&["skew", "node-1"], 2, "--rate"),
        (&["skew", "node-1", "--rate", "1"], 2, "the right speed"),
        (
            &["skew", "node-1", "--rate", "2000"],
            2,
            "between 0.001 and 1000",
        ),
        (
            &["skew", "node-1", "--jump", "1s", "--for", "2s"],
            2,
            "cannot be used with",
        ),
        (&["disk", "node-1"], 2, "use --slow"),
        (
            &["disk", "node-1", "--slow", "1s", "--full"],
            2,
            "cannot be used with",
        ),
        (&["heal", "cut-7"], 1, "no active fault is called cut-7"),
        (
            &["heal", "delay-8", "delay-9"],
            1,
            "no active fault is called delay-8, delay-9, so nothing was healed; no fault is active",
        ),
        (&["heal", "node-1", "node-9"], 1, "node-9"),
        (&["resume", "node-9"], 1, "node-9"),
        (&["pause", "node-1", "node-9"], 1, "node-9"),
    ] {
        let refused = up.run(arguments).assert().code(code);
        let stderr = String::from_utf8_lossy(&refused.get_output().stderr).into_owned();
        assert!(stderr.contains(message), "{arguments:?}: {stderr}");
    }
    assert!(active_faults(&up).is_empty());
    up.says(&["kill", "node-3"]);
    let refused = up.run(&["pause", "node-3"]).assert().code(1);
    let message = String::from_utf8_lossy(&refused.get_output().stderr).into_owned();
    assert!(message.contains("node-3 is not running"), "{message}");
    up.says(&["pause", "node-2"]);
    let refused = up.run(&["pause", "node-2"]).assert().code(1);
    let message = String::from_utf8_lossy(&refused.get_output().stderr).into_owned();
    assert!(
        message.contains("already has such a fault: pause-1"),
        "{message}"
    );
}

#[test]
fn heal_with_an_unknown_name_heals_nothing_and_lists_the_active_faults() {
    let up = Up::stopped(&[]);
    up.says(&["link", "all", "--delay", "1ms"]);
    up.says(&["link", "all", "--loss", "1%"]);
    for names in [&["delay-1", "loss-7"][..], &["loss-7", "delay-1", "loss-1"]] {
        let refused = up.run(&[&["heal"], names].concat()).assert().code(1);
        let message = String::from_utf8_lossy(&refused.get_output().stderr).into_owned();
        let expected = "is called loss-7, so nothing was healed; active faults: delay-1, loss-1";
        assert!(message.contains(expected), "{message}");
        assert_eq!(active_faults(&up), ["delay-1", "loss-1"]);
    }
}

#[test]
fn fault_commands_fail_without_a_cluster() {
    let home = tempfile::TempDir::new().expect("a directory");
    for arguments in [&["faults"][..], &["heal"], &["pause", "leader"]] {
        cluster_in(home.path(), arguments).assert().code(3);
    }
}
