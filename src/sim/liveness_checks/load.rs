//! Keeps the cluster busy while a check waits. An idle cluster hides bugs, because a follower that is too slow, or that
//! needs the leader's whole log at one moment, still catches up in the end.

use crate::base::value::{Key, Value};
use crate::model::plan::{Micros, NodeIndex, Scale};
use crate::replica::kv::Preconditions;
use crate::replica::protocol::WriteOp;
use crate::sim::clients::{RequestKind, write_request};
use crate::sim::liveness_checks::{KEY, LivenessCheck, plain_put};
use crate::sim::queue::Nanos;
use crate::sim::time_limits::to_nanos;
use crate::sim::world::World;

/// The most clients that write at the same time.
const WRITERS: u16 = 3;

/// The longest time of a message and its response without faults, with a disk write on each side.
pub(super) fn round_trip(scale: &Scale) -> Micros {
    2 * (scale.latency + scale.jitter) + 2 * (scale.disk + scale.disk_jitter)
}

/// The time between two writes of one client. It is so long that a follower can keep up with all writers, even if it
/// gets only one entry in each round trip.
fn write_interval(scale: &Scale) -> Micros {
    let per_entry = round_trip(scale) + scale.append_pause;
    let entries = u64::from(WRITERS) + 1;
    (entries * per_entry).max(scale.heartbeat / 8).max(1_000)
}

/// How many entries a follower that keeps up may lack: those of the last two round trips, and a margin.
fn tolerated_lag(scale: &Scale) -> u64 {
    const MARGIN: u64 = 8;
    let in_flight = 2 * round_trip(scale) + scale.append_pause;
    MARGIN + u64::from(WRITERS) * in_flight / write_interval(scale)
}

impl World {
    /// Checks that followers catch up while clients write.
    pub(in crate::sim) fn catches_up_under_load(&mut self) -> LivenessCheck {
        let end = self.now + self.convergence_limit();
        let has_caught_up = self.clients_write_until(end, World::followers_keep_up);

        self.demand(has_caught_up, || {
            "a follower does not catch up while clients write".to_owned()
        })
    }

    fn followers_keep_up(&self) -> bool {
        let Some(leader) = self.leader_node() else {
            return false;
        };
        let lag = tolerated_lag(&self.plan.scale);

        self.live_members(leader).all(|node| {
            let follows = node.leader() == Some(&leader.config().id);
            follows && node.log().last_index() + lag >= leader.log().last_index()
        })
    }

    /// Lets clients write to all keys in turn until `holds` returns true, but not beyond `end`. Returns whether it
    /// holds.
    pub(in crate::sim) fn clients_write_until(
        &mut self,
        end: Nanos,
        holds: impl Fn(&World) -> bool,
    ) -> bool {
        let interval = to_nanos(write_interval(&self.plan.scale));
        let writers = WRITERS.min(self.plan.clients as u16);
        let mut writes = 0;

        while self.may_wait_until(end) {
            for client in 0..writers {
                if self.clients.is_free(client) {
                    writes += 1;
                    let key = (writes % self.plan.scale.keys) as u16;
                    self.invoke(client, plain_put(key));
                }
            }

            self.play_for_capped(interval, end);
            if holds(self) {
                return true;
            }
        }
        false
    }

    /// Like [`World::clients_write_until`], but sends writes to the leader without waiting for earlier ones.
    ///
    /// There is more than one write in each round trip, so a follower hardly ever has the whole log. But two appends
    /// can be in flight, so it can keep up even if each append carries one entry.
    pub(super) fn pipeline_writes_until(
        &mut self,
        end: Nanos,
        holds: impl Fn(&World) -> bool,
    ) -> bool {
        let interval = to_nanos((round_trip(&self.plan.scale) * 3 / 4).max(500));

        while self.may_wait_until(end) {
            if let Some(leader) = self.leader() {
                self.send_background_write(leader);
            }

            self.play_for_capped(interval, end);
            if holds(self) {
                return true;
            }
        }
        false
    }

    /// Sends a write that belongs to no client, and does not wait for its reply.
    pub(in crate::sim) fn send_background_write(&mut self, leader: NodeIndex) {
        let change = WriteOp::Put(Value::string("a"));
        let request = write_request(Key::new("load"), change, Preconditions::default());
        self.send_manual_request(leader, KEY, RequestKind::Write(request));
    }
}
