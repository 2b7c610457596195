//! `time deliver` and `time drop` without the number of a message.

use super::{refusal, state, stopped};
use crate::support::{Up, assert_has};

/// Two writes are held on the way to each follower.
fn with_held_writes() -> Up {
    let up = stopped(&[]);

    up.play("link from 1 --only replicate --hold");
    up.play("put a 1; time step 20ms; put b 2; time step 300ms");
    up
}

#[test]
fn position_counts_from_the_oldest_message() {
    let up = with_held_writes();

    let dropped = up.play("time drop --from leader --to 2 --kind append --position 2");
    assert_has(&dropped, "b = 2");

    let delivered = up.play("time deliver --to node-2");
    assert_has(&delivered, "node-2 stores a = 1");
}

#[test]
fn selection_without_exactly_one_message_lists_the_candidates() {
    let up = with_held_writes();
    let before = state(&up);

    for (command, problem) in [
        ("time deliver --to 2", "2 messages fit --to node-2"),
        ("time drop --kind append", "4 messages fit --kind append"),
        ("time drop --to 2 --position 3", "no message fits"),
        ("time deliver --kind vote", "no message fits --kind vote"),
    ] {
        let error = refusal(&up, command);

        assert_has(&error, problem);
        assert_has(&error, "--to node-2 --kind append --position 2: ");
        assert_eq!(state(&up), before);
    }
}
