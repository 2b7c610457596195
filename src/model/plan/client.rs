//! The rules that the clients of a plan follow, live and simulated: what an operation asks for, and when a client may
//! repeat it. The caller chooses the nodes, sends the requests, and keeps the time.

use crate::check::history::{Call, JsonText};
use crate::model::plan::{ClientCall, PROCESS_STEP};
use crate::model::wire::outcome::Outcome;

/// The most operations that may wait for a busy client. Further ones are skipped.
pub(crate) const MAX_WAITING: usize = 8;

/// What a client remembers between operations. `V` is the version of a key.
#[derive(Debug)]
pub(crate) struct Session<V> {
    /// The process in the history.
    pub(crate) process: usize,
    last_seen: Vec<Option<(JsonText, V)>>,
}

/// The attempts of one operation.
#[derive(Debug)]
pub(crate) struct Attempts {
    pub(crate) call: ClientCall,
    /// Includes the one in progress.
    pub(crate) count: u32,
    /// Whether a failed attempt may have had an effect.
    pub(crate) may_have_happened: bool,
    most: u32,
    until: u64,
}

impl<V: Clone> Session<V> {
    pub(crate) fn new(process: usize, keys: usize) -> Session<V> {
        let last_seen = vec![None; keys];
        Session { process, last_seen }
    }

    /// Returns operation `number` as the history shows it, and the version on which a swap depends. A swap without
    /// one requires that the key is absent.
    pub(crate) fn prepare(&self, call: ClientCall, number: usize) -> (Call, Option<V>) {
        let text = number.to_string().into();
        match call {
            ClientCall::Read { .. } => (Call::Read, None),
            ClientCall::Put { .. } => (Call::Write(text), None),
            ClientCall::Delete { .. } => (Call::Delete, None),
            ClientCall::Swap { key, .. } => {
                let (old, version) = self.last_seen[usize::from(key)].clone().unzip();
                (
                    Call::Cas(old.unwrap_or_else(|| "null".into()), text),
                    version,
                )
            }
        }
    }

    pub(crate) fn remember(&mut self, key: u16, seen: Option<(JsonText, V)>) {
        self.last_seen[usize::from(key)] = seen;
    }

    /// In a history, a process invokes nothing after an unknown outcome.
    pub(crate) fn continue_as_new_process(&mut self) {
        self.process += PROCESS_STEP;
    }
}

impl Attempts {
    /// Begins the first of at most `most` attempts. None begins from `until` on, by the caller's clock.
    pub(crate) fn begin(call: ClientCall, most: u32, until: u64) -> Attempts {
        Attempts {
            call,
            count: 1,
            may_have_happened: false,
            most,
            until,
        }
    }

    /// Takes the outcome of a failed attempt, and returns whether another one begins. A write that may have happened
    /// is repeated only under its idempotency key.
    pub(crate) fn retry(&mut self, failed: Outcome, now: u64) -> bool {
        self.may_have_happened |= failed == Outcome::Unknown && self.call.reading().is_none();
        let is_safe = !self.may_have_happened || self.call.has_idempotency_key();
        let retries = is_safe && self.count < self.most && now < self.until;
        self.count += u32::from(retries);
        retries
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::plan::ReadConsistency;

    fn put(has_idempotency_key: bool) -> Attempts {
        Attempts::begin(
            ClientCall::Put {
                key: 0,
                has_idempotency_key,
            },
            3,
            100,
        )
    }

    #[test]
    fn unknown_write_is_repeated_only_under_an_idempotency_key() {
        for has_key in [false, true] {
            let mut attempts = put(has_key);
            assert!(attempts.retry(Outcome::NotDone, 0) && !attempts.may_have_happened);
            assert_eq!(attempts.retry(Outcome::Unknown, 0), has_key);
            assert!(!attempts.retry(Outcome::NotDone, 0) && attempts.may_have_happened);
        }
    }

    #[test]
    fn unanswered_read_is_repeated_until_its_time_is_over() {
        let consistency = ReadConsistency::Leader;
        let mut attempts = Attempts::begin(
            ClientCall::Read {
                key: 0,
                consistency,
            },
            9,
            100,
        );
        assert!(attempts.retry(Outcome::Unknown, 99));
        assert!(!attempts.retry(Outcome::Unknown, 100) && !attempts.may_have_happened);
    }
}
