//! Checks preconditions and idempotency keys with a fixed sequence of writes at the leader. The clients of a plan retry
//! a write at once. This sequence repeats a write after other writes have changed its key, and must still get the first
//! reply.

use crate::base::types::EntryId;
use crate::base::value::{Key, Value};
use crate::model::plan::NodeIndex;
use crate::replica::kv::{Condition, IdempotencyKey, Preconditions};
use crate::replica::protocol::{Reply, WriteOp};
use crate::sim::clients::{RequestKind, write_request};
use crate::sim::liveness_checks::{KEY, LivenessCheck};
use crate::sim::stepper::ManualResponse;
use crate::sim::world::World;

/// How often the sequence may begin, each time with a new key.
const ATTEMPTS: usize = 8;

/// Why the sequence stopped.
enum Failure {
    /// The outcome of a write is unknown, so nothing can be expected of the later ones.
    Inconclusive,
    /// Describes the request and the reply.
    WrongReply(String),
}

impl World {
    /// Runs the sequence at the leader of these nodes, until an attempt is conclusive.
    pub(super) fn deduplicates_writes(&mut self, nodes: &[NodeIndex]) -> LivenessCheck {
        for _ in 0..ATTEMPTS {
            self.elects_a_leader(nodes)?;
            let leader = self.leader_among(nodes.iter().copied());

            let outcome = match leader {
                Some(leader) => Sequence::new(self, leader.node_index).run(),
                None => Err(Failure::Inconclusive),
            };
            if self.violation.is_some() {
                return Ok(());
            }

            // Only in the linearizable modes must a new leader know the writes of the old one.
            let is_same_leader = self.leader_among(nodes.iter().copied()) == leader;
            let must_know_writes = is_same_leader || self.plan.mode.is_linearizable();
            match outcome {
                Ok(()) => return Ok(()),
                Err(Failure::WrongReply(what)) if must_know_writes => return Err(what),
                Err(_) => self.play_for(self.election_timeout()),
            }
        }

        Err(format!(
            "{ATTEMPTS} times in a row one of several writes is not answered"
        ))
    }
}

/// One attempt, on a key that nothing else uses.
struct Sequence<'a> {
    world: &'a mut World,
    leader: NodeIndex,
    /// Makes the key and the idempotency keys unique in the run.
    number: usize,
}

impl<'a> Sequence<'a> {
    fn new(world: &'a mut World, leader: NodeIndex) -> Sequence<'a> {
        let number = world.manual_requests.len();
        Sequence {
            world,
            leader,
            number,
        }
    }

    fn run(mut self) -> Result<(), Failure> {
        let once = Preconditions {
            condition: None,
            idempotency_key: self.idempotency_key("first"),
        };
        let first = self.put("a", once.clone())?;
        let first_version = version_of_put(&first)?;

        self.overwrite()?;

        // The repeated write gets its first version, although the key has a later one.
        let repeated = self.put("a", once.clone())?;
        if !matches!(&repeated, Reply::Applied { version, .. } if *version == first_version) {
            return Err(Failure::WrongReply(format!(
                "a repeated write is answered by {repeated:?}, not {first:?}"
            )));
        }

        let other = self.put("c", once)?;
        if other != Reply::IdempotencyKeyReused {
            return Err(Failure::WrongReply(format!(
                "another write with the same idempotency key is answered by {other:?}"
            )));
        }

        self.repeat_failed_write()
    }

    /// Writes the same value again, and then another one on the condition that the key has the version of that write.
    fn overwrite(&mut self) -> Result<(), Failure> {
        let reply = self.put("a", Preconditions::default())?;
        let version = version_of_put(&reply)?;

        let if_unchanged = Preconditions {
            condition: Some(Condition::VersionIn(vec![version.clone()])),
            idempotency_key: None,
        };
        match self.put("b", if_unchanged)? {
            Reply::Applied { .. } => Ok(()),
            other => Err(Failure::WrongReply(format!(
                "a write on the version {version:?} that was just answered: {other:?}"
            ))),
        }
    }

    /// A write whose precondition failed must fail again when it is repeated, even if the precondition holds by then.
    fn repeat_failed_write(&mut self) -> Result<(), Failure> {
        let if_absent = Preconditions {
            condition: Some(Condition::Absent),
            idempotency_key: self.idempotency_key("second"),
        };
        let first = self.put("d", if_absent.clone())?;
        let deletion = self.write(WriteOp::Delete, Preconditions::default())?;
        let repeated = self.put("d", if_absent)?;

        match (&first, &deletion, &repeated) {
            (
                Reply::PreconditionFailed { .. },
                Reply::Applied { .. },
                Reply::PreconditionFailed { .. },
            ) => Ok(()),
            _ => Err(Failure::WrongReply(format!(
                "a write if the key is absent, its deletion, and the \
                same write: {first:?}, {deletion:?}, {repeated:?}"
            ))),
        }
    }

    fn idempotency_key(&self, name: &str) -> Option<IdempotencyKey> {
        IdempotencyKey::new(&format!("{name}-{}", self.number))
    }

    fn put(&mut self, value: &str, preconditions: Preconditions) -> Result<Reply, Failure> {
        self.write(WriteOp::Put(Value::string(value)), preconditions)
    }

    /// Returns the outcome of a write. Retries while the leader is busy.
    fn write(&mut self, change: WriteOp, preconditions: Preconditions) -> Result<Reply, Failure> {
        let key = Key::new(&format!("tried-{}", self.number));
        let request = RequestKind::Write(write_request(key, change, preconditions));
        let world = &mut *self.world;
        let end = world.now + world.operation_limit();

        loop {
            let number = world.send_manual_request(self.leader, KEY, request.clone());
            world.play_until_holds(end, |world| world.has_answer(number));
            let Some(ManualResponse::Reply(reply)) = world.take_answer(number) else {
                return Err(Failure::Inconclusive);
            };

            match reply {
                Reply::Applied { .. }
                | Reply::PreconditionFailed { .. }
                | Reply::IdempotencyKeyReused
                | Reply::NoSuchKey => return Ok(reply),
                // The write had no effect: the writes of other clients fill the leader's queue.
                Reply::Unavailable { .. } if world.now < end => {
                    world.play_for_capped(world.heartbeat_interval() / 8, end);
                }
                _ => return Err(Failure::Inconclusive),
            }
        }
    }
}

/// Returns the version that a put without a condition wrote.
fn version_of_put(reply: &Reply) -> Result<EntryId, Failure> {
    match reply {
        Reply::Applied { version, .. } => Ok(version.clone()),
        _ => Err(Failure::WrongReply(format!(
            "a put is answered by {reply:?}"
        ))),
    }
}
