//! The way back after time has run.

use super::{present, refusal, saved, state, stopped};
use crate::support::{Home, Up, assert_has};

#[test]
fn only_to_returns_to_the_moment_before_time_ran() {
    for pace in ["slow", "run"] {
        let up = stopped(&[]);
        up.play("kill 3; time back");
        let before = [state(&up), saved(&up, "run.mmd")];
        let back = format!("time back --to {}", present(&up));
        up.play(&format!("time {pace}; put name Bob"));

        for command in ["time back", "time forward"] {
            let error = refusal(&up, command);
            let (cause, advice) = error.split_once('\n').expect("two lines");

            assert_has(cause, "not repeatable, because its time has run");
            assert_has(
                advice,
                &format!("discards all later writes: cluster {back}"),
            );
        }
        assert_has(&up.play("time history"), &back);
        assert_eq!(up.play("get name --from 1"), "Bob");

        assert_has(&up.play(&back), "discarded: all that happened");
        assert_eq!([state(&up), saved(&up, "run.mmd")], before);
        assert_has(&up.play("time forward"), "node-3 killed");
    }
}

#[test]
fn nothing_of_the_running_time_reaches_the_earlier_moment() {
    let up = stopped(&[]);
    let before = state(&up);
    let back = format!("time back --to {}", present(&up));

    up.play("time run; link all --delay 1s; link to 2 --hold; put name Bob");
    up.play("disk 3 --slow 1m; client 2 --delay 1m; trigger kill --at logged; pause 2");
    up.play("time stop; kill 1 --wipe");
    let stops = up.json(&["time", "--json"])["stops"].as_u64();

    up.play(&back);
    assert_eq!(state(&up), before);
    assert_eq!(up.play("faults"), "no fault is active");
    assert_eq!(
        up.play("put name Eve; time step 50ms; get name --from 2"),
        "Eve"
    );

    // `chaos` and the scenarios give no verdict if this count has grown.
    assert!(up.json(&["time", "--json"])["stops"].as_u64() > stops);
}

#[test]
fn change_of_members_ends_the_way_back_unless_it_is_refused() {
    let up = stopped(&["--raft", "--nodes=1"]);
    up.play("time run");
    refusal(&up, "remove 1");
    up.play("time back --to 2; time run; add");

    assert_has(&refusal(&up, "time back --to 2"), "members have changed");

    let error = refusal(&up, "time back");
    assert_has(&error, "its time has run");
    assert!(!error.contains("--to"), "{error}");
}

#[test]
fn data_directory_stays_after_time_has_run() {
    let directory = Home::new();
    let up = Up::stopped(&["--data-dir", directory.path().to_str().expect("text")]);
    up.play("time run; put name Alice");

    assert_has(&refusal(&up, "time back --to 0"), "--data-dir");
    assert_eq!(up.play("kill 1; revive 1; get name --from 1"), "Alice");
}
