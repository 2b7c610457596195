//! The steps of the cluster, and their packed form.
//!
//! The search keeps one step for each of its states, so it packs a step into 32 bits. The lowest four are its kind,
//! with its flags. The others are its subject: the number of a message, or of a node.

use crate::sim::model_check::bounds::MOST_NODES;

/// The most records of one step that a crash may leave on the disk. More would not fit into the kinds of a step.
pub(super) const MOST_TORN: usize = 3;

const KIND_BITS: u32 = 4;

/// Plus 1 if `late`, and plus 2 if `again`.
const DELIVER: u32 = 0;
const LOSE: u32 = 4;
const REFUSE: u32 = 5;
const TIMEOUT: u32 = 6;
const HEARTBEAT: u32 = 7;
/// No kind is left for an interrupted write, so that adds [`MOST_NODES`] to its subject.
const WRITE: u32 = 8;
const RESTART: u32 = 9;
/// Plus 1 if `late`, and plus 2 for each kept record after the first.
const TEAR: u32 = 10;

/// One step of the cluster. A `u32` is the number of a message in the tables, and a `usize` that of a node, from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Move {
    /// A message arrives. `late`: the receiver has not heard its leader for an election timeout. `again`: the message
    /// stays on the wire and may arrive once more.
    Deliver {
        message: u32,
        late: bool,
        again: bool,
    },
    /// A message arrives, and the receiver crashes when only `kept` of the resulting records are on its disk.
    Tear {
        message: u32,
        late: bool,
        kept: usize,
    },
    Lose(u32),
    /// The port of the receiver refuses a message, because the receiver is down.
    Refuse(u32),
    /// A node's timeout ends.
    Timeout(usize),
    /// A heartbeat interval passes at a leader.
    Heartbeat(usize),
    /// A client writes to a leader.
    Write(usize),
    /// The same, but the leader crashes when it has sent the entry and before its disk has it.
    InterruptedWrite(usize),
    /// A node that crashed starts again.
    Restart(usize),
}

impl Move {
    #[inline]
    pub(super) fn pack(self) -> u32 {
        let (kind, subject) = match self {
            Move::Deliver {
                message,
                late,
                again,
            } => (DELIVER + u32::from(late) + 2 * u32::from(again), message),
            Move::Tear {
                message,
                late,
                kept,
            } => (TEAR + u32::from(late) + 2 * (kept as u32 - 1), message),
            Move::Lose(message) => (LOSE, message),
            Move::Refuse(message) => (REFUSE, message),
            Move::Timeout(at) => (TIMEOUT, at as u32),
            Move::Heartbeat(at) => (HEARTBEAT, at as u32),
            Move::Write(at) => (WRITE, at as u32),
            Move::InterruptedWrite(at) => (WRITE, (MOST_NODES + at) as u32),
            Move::Restart(at) => (RESTART, at as u32),
        };

        (subject << KIND_BITS) | kind
    }

    pub(super) fn unpack(packed: u32) -> Move {
        let kind = packed % (1 << KIND_BITS);
        let message = packed >> KIND_BITS;
        let at = message as usize;
        let late = kind % 2 == 1;

        match kind {
            DELIVER..LOSE => Move::Deliver {
                message,
                late,
                again: kind >= DELIVER + 2,
            },
            LOSE => Move::Lose(message),
            REFUSE => Move::Refuse(message),
            TIMEOUT => Move::Timeout(at),
            HEARTBEAT => Move::Heartbeat(at),
            WRITE if at < MOST_NODES => Move::Write(at),
            WRITE => Move::InterruptedWrite(at - MOST_NODES),
            RESTART => Move::Restart(at),
            TEAR.. => Move::Tear {
                message,
                late,
                kept: (kind - TEAR) as usize / 2 + 1,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_move_is_unpacked_to_the_same_move() {
        let message = 77;
        let mut all = vec![
            Move::Lose(message),
            Move::Refuse(message),
            Move::Timeout(2),
            Move::Heartbeat(0),
            Move::Write(4),
            Move::InterruptedWrite(0),
            Move::Restart(1),
        ];
        for late in [false, true] {
            all.extend([false, true].map(|again| Move::Deliver {
                message,
                late,
                again,
            }));
            all.extend((1..=MOST_TORN).map(|kept| Move::Tear {
                message,
                late,
                kept,
            }));
        }
        for moved in all {
            assert_eq!(Move::unpack(moved.pack()), moved);
        }
    }
}
