//! Checks that each kind of request succeeds. Writes go through the client that is reserved for the checks, which finds
//! the leader and retries. Linearizable reads go directly to each node.

use crate::check::history::JsonText;
use crate::model::plan::history_check::FINAL_READER;
use crate::model::plan::{ClientCall, MAX_NODES, NodeIndex, node_id};
use crate::sim::clients::RequestKind;
use crate::sim::liveness_checks::{KEY, LivenessCheck, plain_put};
use crate::sim::queue::Nanos;
use crate::sim::stepper::ManualResponse;
use crate::sim::time_limits::to_nanos;
use crate::sim::world::World;

/// How many reads wait at a node at the same time, if its limit on pending requests allows that.
const CONCURRENT_READS: usize = 3;

/// The process in the history that reads at node 0. It follows those of the final reads.
const FIRST_READER: usize = FINAL_READER + 1 + MAX_NODES;

impl World {
    /// Checks that each kind of request works at these nodes, which can all reach each other.
    pub(in crate::sim) fn serves(&mut self, nodes: &[NodeIndex]) -> LivenessCheck {
        let delete = ClientCall::Delete { key: KEY };
        self.accepts(&[plain_put(KEY), delete], "delete")?;

        let swap = ClientCall::Swap {
            key: KEY,
            has_idempotency_key: false,
        };
        self.accepts(&[plain_put(KEY), swap], "compare-and-set")?;

        let idempotent_put = ClientCall::Put {
            key: KEY,
            has_idempotency_key: true,
        };
        self.accepts(&[idempotent_put], "write with an idempotency key")?;
        self.deduplicates_writes(nodes)?;

        if self.plan.mode.is_linearizable() {
            for &node in nodes {
                self.answers_reads(node)?;
            }
        }
        Ok(())
    }

    pub(in crate::sim) fn accepts_a_write(&mut self) -> LivenessCheck {
        self.accepts(&[plain_put(KEY)], "write")
    }

    /// Checks that these writes succeed, one after the other. If one fails, all are tried again.
    fn accepts(&mut self, writes: &[ClientCall], name: &str) -> LivenessCheck {
        let end = self.now + self.availability_limit();

        while self.may_wait_until(end) {
            if writes.iter().all(|&write| self.try_write(write, end)) {
                return Ok(());
            }
            self.play_for_capped(self.heartbeat_interval(), end);
        }
        self.demand(false, || format!("no {name} is done"))
    }

    /// Returns whether the write was acknowledged.
    fn try_write(&mut self, write: ClientCall, end: Nanos) -> bool {
        let client = self.clients.checking_client();
        let operation = self.clients.next_operation();

        // If the client is still busy, it invokes the write afterwards, under a higher number.
        self.invoke(client, write);
        let until = (self.now + self.operation_limit()).min(end);
        self.play_until_holds(until, |world| {
            world.clients.has_completed_since(client, operation)
        });

        self.clients.has_written_since(client, operation)
    }

    /// Checks that a node answers linearizable reads, unless it dies.
    fn answers_reads(&mut self, node: NodeIndex) -> LivenessCheck {
        let process = FIRST_READER + usize::from(node);
        let end = self.now + self.availability_limit();

        while self.may_wait_until(end) {
            if !self.replica(node).is_up() {
                return Ok(());
            }

            let read = self.clients.begin_direct_read(process, KEY, node, self.now);
            if let Some(seen) = self.read_concurrently(node, end) {
                self.clients.complete_direct_read(read, seen, self.now);
                return Ok(());
            }
            self.play_for_capped(self.heartbeat_interval(), end);
        }

        self.demand(false, || {
            format!("no linearizable read is answered at {}", node_id(node))
        })
    }

    /// Sends several reads that overlap. Returns the value of the first one, if all of them succeed.
    fn read_concurrently(&mut self, node: NodeIndex, end: Nanos) -> Option<JsonText> {
        let scale = self.plan.scale;

        // Each read arrives while the node still waits for the confirmation of the one before it.
        let gap = to_nanos(scale.latency + scale.jitter) * 7 / 10;
        let mut requests = Vec::new();
        for _ in 0..CONCURRENT_READS.min(scale.limits.pending_requests) {
            requests.push(self.send_manual_request(node, KEY, RequestKind::ReadLinearizable));
            self.play_for(gap);
        }

        let until = (self.now + self.operation_limit()).min(end);
        self.play_until_holds(until, |world| {
            requests.iter().all(|&request| world.has_answer(request))
        });

        let mut values = Vec::new();
        for request in requests {
            let ManualResponse::Found(found) = self.take_answer(request)? else {
                return None;
            };
            values.push(self.history_value(found.as_ref().map(|(value, _)| value)));
        }
        values.into_iter().next()
    }
}
