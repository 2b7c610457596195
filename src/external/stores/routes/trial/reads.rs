//! Checks that reads return what was written, and that the routes recognize a key that does not exist.

use std::iter;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{READ_TIMEOUT, REPLICATION_TIMEOUT, Trial};
use crate::base::task::join_few;
use crate::base::text::clean;
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::client::data::RequestError;
use crate::external::stores::routes::exchange::{Exchange, POLL_INTERVAL};

/// One read at one node.
struct Read {
    /// What the answer means by the routes. `Ok(None)` is an absent key.
    found: Result<Option<Value>, RequestError>,
    exchange: Exchange,
}

impl Read {
    fn returns(&self, wanted: Option<&Value>) -> bool {
        matches!(&self.found, Ok(found) if found.as_ref() == wanted)
    }

    /// Whether it has failed in a way that can end by itself, as during an election.
    fn has_failed_for_now(&self) -> bool {
        self.found.is_err() && !self.exchange.is_success() && !self.exchange.is_rejection()
    }
}

/// What the nodes say about a key.
pub(super) enum Presence {
    Present,
    Absent,
    /// Some nodes lack the key, and this read at another has failed.
    PartlyRead(Exchange),
    /// Each read has failed, and this is one of them.
    Unread(Exchange),
}

impl Presence {
    /// With `is_leader_only`, the other nodes need not answer.
    fn of(round: Vec<Read>, is_leader_only: bool) -> Presence {
        if round.iter().any(|read| matches!(read.found, Ok(Some(_)))) {
            return Presence::Present;
        }

        let has_answer = round.iter().any(|read| read.returns(None));
        match round.into_iter().find(|read| read.found.is_err()) {
            Some(failed) if !has_answer => Presence::Unread(failed.exchange),
            Some(failed) if !is_leader_only => Presence::PartlyRead(failed.exchange),
            _ => Presence::Absent,
        }
    }
}

impl Trial<'_> {
    /// Waits until each node returns `wanted`. With `leader-only`, one node is enough.
    pub(super) async fn await_value(
        &self,
        key: &Key,
        wanted: Option<&Value>,
    ) -> Result<(), String> {
        let began = Instant::now();

        loop {
            let round = self.read_at_each_node(key).await;
            let Some(mismatch) = Mismatch::find(&round, wanted) else {
                return Ok(());
            };
            if mismatch.is_right_elsewhere && self.routes.is_leader_only {
                return Ok(());
            }

            if began.elapsed() > mismatch.time_limit() {
                let problem = mismatch.problem(wanted);
                return Err(mismatch.read.exchange.report(self.routes, &problem));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Checks that the routes read `key`, which does not exist, as absent.
    pub(super) async fn check_absent(&self, key: &Key) -> Result<(), String> {
        let round = self.read_until_answered(key).await;
        let Some(Read { exchange, .. }) = misread_absence(&round) else {
            return Ok(());
        };

        let mut problem = "this key does not exist, but the routes do not tell that; \
            this answer must fit `absent` in [answers], and not `not-done`"
            .to_owned();
        if let Ok(answer) = exchange.answer()
            && let Some(entry) = self.routes.suggest_absent(answer, key)
        {
            problem += &format!("; if it means that, write: absent = [{}]", clean(&entry));
        }

        let line = self.routes.absent.as_ref().map(|list| list.line);
        Err(exchange.report_at(self.routes, line, &problem))
    }

    /// Reads and deletes `key`, which does not exist, at each node, and remembers how the store words its absence.
    pub(super) async fn learn_absence(&self, key: &Key) {
        for route in iter::once(&self.routes.get).chain(&self.routes.delete) {
            let requests = self.nodes().map(|node| self.send(node, route, key, None));

            for exchange in join_few(requests).await {
                if let Ok(answer) = exchange.answer()
                    && self.routes.looks_absent(answer, key)
                {
                    self.routes.learn_absence(answer);
                }
            }
        }
    }

    pub(super) async fn exists_at_any_node(&self, key: &Key) -> bool {
        for node in self.nodes() {
            if let Ok(Some(_)) = self.read(node, key).await.found {
                return true;
            }
        }
        false
    }

    /// A failed read does not show that a key is absent, so this reads again until `deadline`.
    pub(super) async fn presence(&self, key: &Key, deadline: Instant) -> Presence {
        loop {
            let round = self.read_at_each_node(key).await;
            let presence = Presence::of(round, self.routes.is_leader_only);

            let is_known = matches!(presence, Presence::Present | Presence::Absent);
            if is_known || Instant::now() > deadline {
                return presence;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the first round in which a node gives a lasting answer, or else the last one.
    async fn read_until_answered(&self, key: &Key) -> Vec<Read> {
        let began = Instant::now();

        loop {
            let round = self.read_at_each_node(key).await;
            if !round.iter().all(Read::has_failed_for_now) || began.elapsed() > READ_TIMEOUT {
                return round;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn read_at_each_node(&self, key: &Key) -> Vec<Read> {
        let mut round = Vec::new();
        for node in self.nodes() {
            round.push(self.read(node, key).await);
        }
        round
    }

    async fn read(&self, node: &NodeId, key: &Key) -> Read {
        let exchange = self.send(node, &self.routes.get, key, None).await;
        let found = exchange
            .answer()
            .and_then(|answer| self.routes.value(answer, key));
        Read { found, exchange }
    }
}

/// A read that does not return what was written.
struct Mismatch<'a> {
    read: &'a Read,
    /// Whether another node returns it. The routes then work, and this node may only lag.
    is_right_elsewhere: bool,
}

impl<'a> Mismatch<'a> {
    /// Prefers a wrong value to a failed read, because it tells more.
    fn find(round: &'a [Read], wanted: Option<&Value>) -> Option<Mismatch<'a>> {
        let wrong = round.iter().filter(|read| !read.returns(wanted));

        Some(Mismatch {
            read: wrong.min_by_key(|read| read.found.is_err())?,
            is_right_elsewhere: round.iter().any(|read| read.returns(wanted)),
        })
    }

    fn time_limit(&self) -> Duration {
        if self.is_right_elsewhere {
            REPLICATION_TIMEOUT
        } else {
            READ_TIMEOUT
        }
    }

    fn problem(&self, wanted: Option<&Value>) -> String {
        let wanted = wanted.map_or("no key", Value::as_str);

        let advice = match &self.read.found {
            Err(_) if self.is_right_elsewhere => {
                "if only the leader serves reads, add leader-only = true"
            }
            Ok(_) if self.is_right_elsewhere => {
                "another node returns it, so the store does not replicate this even without faults"
            }
            Ok(Some(found)) if found.as_str() == format!("\"{wanted}\"") => {
                "the store returns the number as a string, so add values = \"string\" at the top"
            }
            Ok(Some(found)) => &format!(
                "the routes read {}; check `value`, `values` and `done`",
                clean(found.as_str())
            ),
            Ok(None) | Err(_) => "check `value`, `absent` and `done`",
        };
        format!("after a write was done, a read must return {wanted}; {advice}")
    }
}

/// Takes reads of a key that does not exist, and returns one that the routes get wrong.
fn misread_absence(round: &[Read]) -> Option<&Read> {
    // Followers may refuse reads, so a failure is wrong only if no node reports the absence.
    let is_recognized = round.iter().any(|read| read.returns(None));
    let wrong = round.iter().filter(|read| match &read.found {
        Ok(found) => found.is_some(),
        Err(_) => !is_recognized,
    });

    // A 2xx is more likely the store's answer for an absent key than a refusal.
    wrong.min_by_key(|read| !read.exchange.is_success())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each node returns JSON, `absent`, a `refusal` with 503, or an `unreadable` 200.
    fn round(answers: [&str; 2]) -> [Read; 2] {
        [1, 2].map(|number| {
            let failure = Err(RequestError::Unavailable(String::new()));
            let (status, found) = match answers[number - 1] {
                "absent" => (404, Ok(None)),
                "refusal" => (503, failure),
                "unreadable" => (200, failure),
                json => (200, Ok(Value::stored(json))),
            };
            let exchange = Exchange::answered(number, status, "");
            Read { found, exchange }
        })
    }

    #[test]
    fn advice_fits_what_the_nodes_return() {
        let wanted = Value::stored("2");
        assert!(Mismatch::find(&round(["2", "2"]), wanted.as_ref()).is_none());

        for (answers, advice, time_limit) in [
            (["2", "refusal"], "leader-only", REPLICATION_TIMEOUT),
            (["absent", "2"], "does not replicate", REPLICATION_TIMEOUT),
            (["refusal", "\"2\""], "as a string", READ_TIMEOUT),
            (["7", "7"], "the routes read 7", READ_TIMEOUT),
            (["absent", "refusal"], "`absent` and `done`", READ_TIMEOUT),
        ] {
            let round = round(answers);
            let mismatch = Mismatch::find(&round, wanted.as_ref()).unwrap();

            let problem = mismatch.problem(wanted.as_ref());
            assert!(problem.contains(advice), "{problem}");
            assert_eq!(mismatch.time_limit(), time_limit, "{problem}");
        }
    }

    #[test]
    fn failed_read_does_not_show_that_a_key_is_absent() {
        let presence =
            |answers, is_leader_only| Presence::of(round(answers).into(), is_leader_only);

        assert!(matches!(
            presence(["refusal", "7"], false),
            Presence::Present
        ));
        assert!(matches!(
            presence(["absent", "absent"], false),
            Presence::Absent
        ));
        assert!(matches!(
            presence(["refusal", "absent"], true),
            Presence::Absent
        ));
        assert!(matches!(
            presence(["refusal", "absent"], false),
            Presence::PartlyRead(_)
        ));
        assert!(matches!(
            presence(["refusal", "refusal"], true),
            Presence::Unread(_)
        ));
    }

    #[test]
    fn one_node_must_report_the_absence_and_none_a_value() {
        for (answers, shown) in [
            (["refusal", "absent"], None),
            (["absent", "7"], Some(2)),
            (["refusal", "refusal"], Some(1)),
            (["refusal", "unreadable"], Some(2)),
        ] {
            let round = round(answers);
            let node = misread_absence(&round).map(|read| read.exchange.node.clone());

            assert_eq!(node, shown.map(NodeId::nth), "{answers:?}");
        }
    }
}
