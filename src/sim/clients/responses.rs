//! What a client does with a response or a timeout. [`decide`] chooses the next step, and the world performs it.
//!
//! A client must never record more than it knows. If it recorded a write as failed that has taken effect, the checker
//! would blame a correct store.

use crate::base::types::{EntryId, Mode, index_of};
use crate::base::value::Value;
use crate::check::history::{Call, Completion};
use crate::model::plan::NodeIndex;
use crate::model::plan::client::Attempts;
use crate::model::wire::outcome::Outcome;
use crate::sim::clients::{ClientResponse, Requester};
use crate::sim::queue::Nanos;
use crate::sim::stats::Coverage;
use crate::sim::time_limits::MILLISECOND;
use crate::sim::trace::TraceEventKind;
use crate::sim::world::World;

/// The pause after a node refused a request and knew no leader.
const NO_LEADER_PAUSE: Nanos = 25 * MILLISECOND;

const UNKNOWN_OUTCOME_PAUSE: Nanos = 10 * MILLISECOND;

/// Keeps the choice of the next node independent of the other draws of a run.
const NEXT_NODE_SALT: u64 = 0xa07e_0000_0000;

#[derive(Debug, PartialEq)]
enum Next {
    KeepWaiting,
    CompleteRead(Option<(Value, EntryId)>),
    CompleteWrite(EntryId),
    /// A delete found no key. It changed nothing, but shows the same as a read.
    CompleteAsReadOfNothing,
    Complete(Completion),
    /// Each operation has its own idempotency key, so the store is wrong.
    ReportReusedKey,
    Retry(Retry),
}

/// Another attempt, which begins only if [`Attempts::retry`] allows it.
#[derive(Debug, PartialEq)]
struct Retry {
    /// The outcome of the attempt that failed.
    outcome: Outcome,
    /// `None`: the client tries a random node.
    leader: Option<NodeIndex>,
    pause: Nanos,
}

/// Decides what follows the response to attempt number `attempt` of an open operation.
fn decide(response: ClientResponse, attempt: u32, attempts: &Attempts, mode: Mode) -> Next {
    // The response to an earlier attempt matters only if it confirms a write with an idempotency key. Later attempts
    // cannot apply that write again, unless a failover loses it together with its key.
    if attempt != attempts.count {
        return match response {
            ClientResponse::Done(entry) if attempts.call.has_idempotency_key() => {
                Next::CompleteWrite(entry)
            }
            _ => Next::KeepWaiting,
        };
    }

    match response {
        ClientResponse::Value(found) => Next::CompleteRead(found),
        ClientResponse::Done(entry) => Next::CompleteWrite(entry),
        // No earlier attempt can have deleted the key: a delete has no idempotency key, so it is never retried after an
        // unknown outcome.
        ClientResponse::NoSuchKey => Next::CompleteAsReadOfNothing,
        ClientResponse::IdempotencyKeyReused => Next::ReportReusedKey,
        // An earlier attempt may have succeeded at a leader whose successor lacks it, and its idempotency key too.
        ClientResponse::PreconditionFailed
            if attempts.may_have_happened && !mode.is_linearizable() =>
        {
            Next::Complete(Completion::Unknown)
        }
        // Either no earlier attempt had an effect, or the idempotency key gives all attempts the same answer.
        ClientResponse::PreconditionFailed => Next::Complete(Completion::Fail),
        ClientResponse::NotExecuted(leader) => Next::Retry(Retry {
            outcome: Outcome::NotDone,
            leader,
            pause: if leader.is_some() { 0 } else { NO_LEADER_PAUSE },
        }),
        ClientResponse::Unknown => Next::Retry(Retry {
            outcome: Outcome::Unknown,
            leader: None,
            pause: UNKNOWN_OUTCOME_PAUSE,
        }),
    }
}

impl World {
    /// Handles a response that arrives at a client.
    pub(in crate::sim) fn on_response(&mut self, requester: Requester, response: ClientResponse) {
        let Requester::Client {
            client,
            operation,
            tries,
        } = requester
        else {
            return;
        };
        let Some(open) = self.clients.open_operation(client, operation) else {
            return;
        };

        let is_repeated = tries == open.attempts.count && open.attempts.may_have_happened;
        if is_repeated && matches!(response, ClientResponse::Done(_)) {
            self.stats.cover(Coverage::NamedRepeat);
        }

        match decide(response, tries, &open.attempts, self.plan.mode) {
            Next::KeepWaiting => {}
            Next::CompleteRead(found) => self.complete_read(client, operation, found),
            Next::CompleteWrite(entry) => self.complete_write(client, operation, entry),
            Next::CompleteAsReadOfNothing => self.complete_as_read_of_nothing(client, operation),
            Next::Complete(completion) => self.complete(client, operation, completion),
            Next::Retry(retry) => self.retry(client, retry),
            Next::ReportReusedKey => {
                let what = format!(
                    "the idempotency key of operation {operation} is said to belong to \
                    another write"
                );
                self.fail("session safety", what);
            }
        }
    }

    /// Handles a client's timeout event. Returns whether an attempt has timed out.
    pub(in crate::sim) fn client_timed_out(&mut self, client: u16) -> bool {
        let state = self.clients.client_mut(client);

        // The timer may have been moved to an earlier time since this event was scheduled.
        if state.timer != Some(self.now) {
            return false;
        }
        state.timer = None;

        // The attempt for which the timer was set may be over. It then serves the present one.
        let Some(deadline) = state.open.as_ref().map(|open| open.deadline) else {
            return false;
        };
        if deadline > self.now {
            self.set_client_timer(client, deadline);
            return false;
        }

        self.stats.cover(Coverage::ClientTimeout);
        let at_once = Retry {
            outcome: Outcome::Unknown,
            leader: None,
            pause: 0,
        };
        self.retry(client, at_once);
        true
    }

    /// Retries the open operation if that is safe, or ends it.
    fn retry(&mut self, client: u16, retry: Retry) {
        let leader_hint = retry.leader.unwrap_or_else(|| self.next_node(client));
        let state = self.clients.client_mut(client);
        state.leader_hint = leader_hint;

        let Some(open) = &mut state.open else {
            return;
        };
        let operation = open.number;

        if open.attempts.retry(retry.outcome, self.now) {
            self.send_attempt(client, retry.pause);
        } else if open.attempts.may_have_happened {
            state.session.continue_as_new_process();
            self.stats.unknown += 1;
            self.complete(client, operation, Completion::Unknown);
        } else {
            self.clients.operations[operation].had_no_effect = true;
            self.complete(client, operation, Completion::Fail);
        }
    }

    /// Returns a random node. With a fixed order, a client could alternate for ever between a node and the leader that
    /// this node names.
    fn next_node(&self, client: u16) -> NodeIndex {
        let open = self.clients.all[usize::from(client)].open.as_ref();
        let attempt = u64::from(open.map_or(0, |open| open.attempts.count));
        let operations = self.clients.operations.len() as u64;

        let salt = NEXT_NODE_SALT ^ (u64::from(client) << 56) ^ (operations << 8) ^ attempt;
        (self.draw(0, salt) % self.replicas.len() as u64) as NodeIndex
    }

    fn complete_read(&mut self, client: u16, number: usize, found: Option<(Value, EntryId)>) {
        let (value, version) = found.unzip();
        let text = self.history_value(value.as_ref());

        let operation = &self.clients.operations[number];
        let key = operation.key;
        if index_of(version.as_ref()) < operation.fresh_index {
            self.stats.cover(Coverage::StaleRead);
        }

        let seen = version.map(|version| (text.clone(), version));
        self.clients.client_mut(client).session.remember(key, seen);
        self.complete(client, number, Completion::Ok(Some(text)));
    }

    fn complete_as_read_of_nothing(&mut self, client: u16, number: usize) {
        let operation = &mut self.clients.operations[number];
        operation.call = Call::Read;

        let key = operation.key;
        self.clients.client_mut(client).session.remember(key, None);
        self.complete(client, number, Completion::Ok(Some("null".into())));
    }

    fn complete_write(&mut self, client: u16, number: usize, entry: EntryId) {
        let operation = &mut self.clients.operations[number];
        operation.entry = Some(entry.clone());
        let key = operation.key;

        let highest = &mut self.clients.acknowledged_index[usize::from(key)];
        *highest = entry.index.max(*highest);
        self.stats.acknowledged += 1;

        // The client's next swap of this key expects what it has written.
        let seen = match operation.call {
            Call::Delete => None,
            _ => Some((number.to_string().into(), entry)),
        };
        self.clients.client_mut(client).session.remember(key, seen);
        self.complete(client, number, Completion::Ok(None));
    }

    /// Ends the client's open operation, and begins the next one that waits.
    fn complete(&mut self, client: u16, number: usize, completion: Completion) {
        self.clients.record_completion(number, completion, self.now);
        self.trace_completion(client, number);

        let state = self.clients.client_mut(client);
        state.open = None;
        if let Some(call) = state.waiting.pop_front() {
            self.begin_operation(client, call);
        }
    }

    fn trace_completion(&mut self, client: u16, number: usize) {
        if !self.is_traced() {
            return;
        }
        let operation = &self.clients.operations[number];
        let is_in_history = !operation.had_no_effect;

        let event = TraceEventKind::Completed {
            operation: number,
            client,
            end: is_in_history.then(|| operation.completion.clone()),
            what: operation.describe(self.clients.key(operation.key).as_str()),
        };
        self.trace(0, || event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::plan::{ClientCall, node_id};

    /// Returns a swap in its second attempt.
    fn swap_after(first_outcome: Outcome, has_idempotency_key: bool) -> Attempts {
        let call = ClientCall::Swap {
            key: 0,
            has_idempotency_key,
        };
        let mut attempts = Attempts::begin(call, 9, 100);
        assert!(attempts.retry(first_outcome, 0));
        attempts
    }

    #[test]
    fn late_response_counts_only_if_it_confirms_an_idempotent_write() {
        let entry = EntryId {
            index: 1,
            term: 1,
            leader: node_id(0),
            incarnation: 1,
        };
        let done = ClientResponse::Done(entry.clone());

        for (response, has_idempotency_key, expected) in [
            (done.clone(), true, Next::CompleteWrite(entry)),
            (done, false, Next::KeepWaiting),
            (ClientResponse::PreconditionFailed, true, Next::KeepWaiting),
            (ClientResponse::Unknown, true, Next::KeepWaiting),
        ] {
            let attempts = swap_after(Outcome::NotDone, has_idempotency_key);
            assert_eq!(decide(response, 1, &attempts, Mode::RAFT), expected);
        }
    }

    #[test]
    fn failed_precondition_is_unknown_if_an_earlier_attempt_may_be_lost() {
        for (first_outcome, mode, expected) in [
            (Outcome::Unknown, Mode::default(), Completion::Unknown),
            (Outcome::Unknown, Mode::RAFT, Completion::Fail),
            (Outcome::NotDone, Mode::default(), Completion::Fail),
        ] {
            let attempts = swap_after(first_outcome, true);
            let next = decide(ClientResponse::PreconditionFailed, 2, &attempts, mode);
            assert_eq!(next, Next::Complete(expected), "{mode}");
        }
    }

    #[test]
    fn refused_request_is_retried_at_once_only_with_a_hint() {
        for (leader, pause) in [(Some(2), 0), (None, NO_LEADER_PAUSE)] {
            let attempts = swap_after(Outcome::NotDone, false);
            let response = ClientResponse::NotExecuted(leader);

            let retry = Retry {
                outcome: Outcome::NotDone,
                leader,
                pause,
            };
            assert_eq!(
                decide(response, 2, &attempts, Mode::RAFT),
                Next::Retry(retry)
            );
        }
    }
}
