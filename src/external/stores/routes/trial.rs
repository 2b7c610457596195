//! Tries a user's routes on a healthy cluster, because a wrong description must not convict a store.
//!
//! ```text
//! write ─▶ read at all nodes ─▶ read an absent key ─▶ status ─▶ write at each node ─▶ overwrite ─▶ delete
//! ```
//!
//! The writes at each node show whether `done` and `not-done` mean what the file says. After a change of leader,
//! `attempts` repeats a trial that has failed.

use std::sync::OnceLock;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep, timeout};

use super::answer::Answer;
use super::no_write::{self, Leadership};
use super::request::{Request, Route};
use super::{Routes, RoutesClient};
use crate::base::task::join_few;
use crate::base::text::clean;
use crate::base::types::{NodeId, Role};
use crate::base::value::{Key, Value};
use crate::client::data::{RequestError, WriteOutcome};
use crate::model::recording::http_messages::PeerTraffic;

pub(super) const INTERVAL: Duration = Duration::from_millis(100);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(12);
/// How long all nodes may reject a request as malformed, while they prepare themselves.
const REJECTION_TIME: Duration = Duration::from_secs(3);
pub(super) const COPY_TIME: Duration = Duration::from_secs(15);

/// A request with what came of it.
pub(super) struct Exchange {
    pub(super) node: NodeId,
    request: Request,
    line: usize,
    answer: Result<Answer, RequestError>,
}

impl Exchange {
    /// Whether waiting will hardly change the answer.
    fn is_rejection(&self) -> bool {
        let status = self.answer.as_ref().map(|answer| answer.status.as_u16());
        matches!(status, Ok(400 | 401 | 404 | 405 | 411 | 415 | 422 | 501))
    }

    /// Whether the node has served the request, or has rejected it.
    fn is_final(&self) -> bool {
        let answer = self.answer.as_ref();
        self.is_rejection() || answer.is_ok_and(|answer| answer.status.is_success())
    }

    fn answer_text(&self) -> String {
        match &self.answer {
            Ok(answer) => answer.quoted(),
            Err(RequestError::ConnectionRefused) => "none; the port refuses connections".to_owned(),
            Err(
                RequestError::Unavailable(why)
                | RequestError::OutcomeUnknown(why)
                | RequestError::UnexpectedResponse(why),
            ) => format!("none; {why}"),
        }
    }

    /// `line` is the one to look at, if it is not that of the request.
    fn failure(&self, routes: &Routes, line: Option<usize>, what: &str) -> String {
        format!(
            "{}: {what}\n    request to {}: {}\n    answer: {}",
            routes.place(line.unwrap_or(self.line)),
            self.node,
            clean(&self.request.to_string()),
            self.answer_text()
        )
    }
}

pub(super) struct Trial<'a> {
    pub(super) client: &'a RoutesClient,
    pub(super) routes: &'a Routes,
    /// Begins each key, so that no key of the user is touched.
    pub(super) prefix: String,
    pub(super) election_time: Duration,
    pub(super) peer_traffic: &'a (dyn Fn() -> PeerTraffic + Sync),
    /// The node that has done the first write.
    pub(super) first_writer: OnceLock<NodeId>,
}

impl RoutesClient {
    /// Sends the request of `[setup]` to a node that has just started. `variable` gives the addresses of the nodes.
    pub(crate) async fn set_up(
        &self,
        node: &NodeId,
        variable: &(dyn Fn(&str) -> Result<String, String> + Sync),
    ) -> Result<(), String> {
        let Some(route) = &self.routes.setup else {
            return Ok(());
        };
        let request = route.fill(variable, None);
        let request = request.map_err(|why| format!("{}: {why}", self.routes.place(route.line)))?;
        let began = Instant::now();
        loop {
            let exchange = self.exchange(node, route, request.clone()).await;
            if exchange
                .answer
                .as_ref()
                .is_ok_and(|answer| answer.status.is_success())
            {
                return Ok(());
            }
            if began.elapsed()
                > if exchange.is_rejection() {
                    REJECTION_TIME
                } else {
                    COPY_TIME
                }
            {
                return Err(exchange.failure(
                    &self.routes,
                    None,
                    "the node did not accept its setup",
                ));
            }
            sleep(INTERVAL).await;
        }
    }

    async fn exchange(&self, node: &NodeId, route: &Route, request: Request) -> Exchange {
        let answer = timeout(
            ANSWER_TIMEOUT,
            self.transport.send_and_follow(node, &request),
        )
        .await;
        let late = || RequestError::OutcomeUnknown(format!("it waited for {ANSWER_TIMEOUT:?}"));
        Exchange {
            node: node.clone(),
            answer: answer.unwrap_or_else(|_| Err(late())),
            request,
            line: route.line,
        }
    }
}

impl Trial<'_> {
    pub(super) async fn run(&self) -> Result<Vec<String>, String> {
        let (text, number) = (Value::string("first"), Value::stored("2").expect("JSON"));
        // A write with an unknown outcome may still take effect, so each attempt has a key of its own.
        let key = self
            .write_and_read(|attempt| self.key("a", attempt), Some(&text))
            .await?;
        self.check_absent().await?;
        self.check_status().await?;
        let nodes = self.client.transport.ids().zip(0..);
        let writes = nodes.map(|(node, count)| self.write_at(node, self.key("b", count), &text));
        let writes = try_join_all(writes).await?;
        self.write_and_read(|_| key.clone(), Some(&number)).await?;
        if self.routes.delete.is_some() {
            self.write_and_read(|_| key.clone(), None).await?;
            self.learn_absence(&key).await;
        }
        self.learn_absence(&self.key("c", 0)).await;
        self.finish_writes(writes).await
    }

    pub(super) fn key(&self, kind: &str, count: usize) -> Key {
        Key::new(&format!("{}{kind}{count}", self.prefix))
    }

    async fn send(
        &self,
        node: &NodeId,
        route: &Route,
        key: &Key,
        value: Option<&Value>,
    ) -> Exchange {
        let request = self.client.request(route, key, value);
        let request = request.expect("the keys and values of a trial are plain words");
        self.client.exchange(node, route, request).await
    }

    fn outcome(&self, exchange: &Exchange, key: &Key) -> Result<WriteOutcome, RequestError> {
        self.routes
            .outcome(exchange.answer.as_ref().map_err(Clone::clone)?, key, false)
    }

    async fn read(
        &self,
        node: &NodeId,
        key: &Key,
    ) -> (Result<Option<Value>, RequestError>, Exchange) {
        let exchange = self.send(node, &self.routes.get, key, None).await;
        let answer = exchange.answer.as_ref().map_err(Clone::clone);
        (
            answer.and_then(|answer| self.routes.value(answer, key)),
            exchange,
        )
    }

    /// If the read fails, the mistake may be in either route, so the error shows both.
    async fn write_and_read(
        &self,
        key: impl Fn(usize) -> Key,
        value: Option<&Value>,
    ) -> Result<Key, String> {
        let (key, write) = self.write(key, value).await?;
        self.first_writer.get_or_init(|| write.node.clone());
        let read = self.await_value(&key, value).await;
        let write = write.failure(self.routes, None, "the write before it");
        read.map(|()| key)
            .map_err(|why| format!("{why}\n  {write}"))
    }

    /// Tries one node after the other, until one has done it. Without a `value`, deletes. Returns the key.
    pub(super) async fn write(
        &self,
        key: impl Fn(usize) -> Key,
        value: Option<&Value>,
    ) -> Result<(Key, Exchange), String> {
        let (name, route) = match (value, &self.routes.delete) {
            (None, Some(route)) => ("delete", route),
            _ => ("write", &self.routes.put),
        };
        let (began, mut attempts) = (Instant::now(), 0..);
        loop {
            let mut round = Vec::new();
            for (node, key) in self.client.transport.ids().zip(attempts.by_ref().map(&key)) {
                let exchange = self.send(node, route, &key, value).await;
                match self.outcome(&exchange, &key) {
                    Ok(_) => return Ok((key, exchange)),
                    Err(error) => {
                        round.push((exchange, matches!(error, RequestError::Unavailable(_))))
                    }
                }
            }
            let is_hopeless = round.iter().all(|(it, _)| it.is_rejection());
            if began.elapsed()
                > if is_hopeless {
                    REJECTION_TIME
                } else {
                    self.election_time
                }
            {
                let leadership = self.leadership().await;
                let leads = |it: &Exchange| matches!(&leadership, Leadership::Leader(node) if *node == it.node);
                // The answer of a leader tells more than the refusal of a follower.
                let (shown, _) = round
                    .iter()
                    .min_by_key(|(it, is_refusal)| (!leads(it), *is_refusal))
                    .expect("a node");
                let is_number = value.is_some_and(|value| !value.as_str().starts_with('"'));
                let advice = if shown.answer.as_ref().is_ok_and(|it| it.status == 401) {
                    "; give the store's token or key in [headers]"
                } else if is_number {
                    "; if the store takes only strings, add values = \"string\" at the top"
                } else {
                    ""
                };
                let what = match is_number {
                    true => format!("the store took a string as a value, but no number{advice}"),
                    false => format!(
                        "no node has done a {name} within {} s{advice}",
                        began.elapsed().as_secs()
                    ),
                };
                let causes = if is_hopeless || is_number || value.is_none() {
                    String::new()
                } else {
                    no_write::explain(&leadership, &(self.peer_traffic)())
                };
                return Err(shown.failure(self.routes, None, &what) + &causes);
            }
            sleep(2 * INTERVAL).await;
        }
    }

    pub(super) async fn leadership(&self) -> Leadership {
        let nodes = self.client.transport.ids();
        let all = try_join_all(nodes.map(|node| self.client.status(node)));
        let Ok(Ok(all)) = timeout(REJECTION_TIME, all).await else {
            return Leadership::Unknown;
        };
        let leaders: Vec<_> = all.iter().filter(|it| it.role == Role::Leader).collect();
        match leaders[..] {
            [] if self.routes.capabilities(false).leaders => Leadership::NoLeader,
            [leader] => Leadership::Leader(leader.node_id.clone()),
            _ => Leadership::Unknown,
        }
    }

    /// Waits until each node returns `wanted`, or with `leader-only` one node.
    async fn await_value(&self, key: &Key, wanted: Option<&Value>) -> Result<(), String> {
        let began = Instant::now();
        loop {
            let (mut wrong, mut has_right) = (Vec::new(), false);
            for node in self.client.transport.ids() {
                match self.read(node, key).await {
                    (Ok(found), _) if found.as_ref() == wanted => has_right = true,
                    other => wrong.push(other),
                }
            }
            let Some((found, exchange)) = wrong.iter().min_by_key(|(found, _)| found.is_err())
            else {
                return Ok(());
            };
            if has_right && self.routes.is_leader_only {
                return Ok(());
            }
            if began.elapsed() > if has_right { COPY_TIME } else { COPY_TIME / 2 } {
                let wanted = wanted.map_or("no key".to_owned(), |it| it.as_str().to_owned());
                let advice = match (has_right, found) {
                    (true, Err(_)) => "; if only the leader serves reads, add leader-only = true".to_owned(),
                    (true, Ok(_)) => "; another node returns it, so the store does not replicate this even without faults".to_owned(),
                    (false, Ok(Some(found))) if found.as_str() == format!("\"{wanted}\"") => "; the store returns the number as a string, so add values = \"string\" at the top".to_owned(),
                    (false, Ok(Some(found))) => format!("; the routes read {}; check `value`, `values` and `done`", clean(found.as_str())),
                    (false, _) => "; check `value`, `absent` and `done`".to_owned(),
                };
                let what = format!("after a write was done, a read must return {wanted}{advice}");
                return Err(exchange.failure(self.routes, None, &what));
            }
            sleep(INTERVAL).await;
        }
    }

    /// During an election, no node may answer a read. So this reads again while all answers are errors that may pass.
    async fn read_at_all(&self, key: &Key) -> Vec<(Result<Option<Value>, RequestError>, Exchange)> {
        let began = Instant::now();
        loop {
            let mut reads = Vec::new();
            for node in self.client.transport.ids() {
                reads.push(self.read(node, key).await);
            }

            let may_pass = reads
                .iter()
                .all(|(found, exchange)| found.is_err() && !exchange.is_final());
            if !may_pass || began.elapsed() > COPY_TIME / 2 {
                return reads;
            }
            sleep(INTERVAL).await;
        }
    }

    async fn check_absent(&self) -> Result<(), String> {
        let key = self.key("c", 0);
        let reads = self.read_at_all(&key).await;
        let has_absent = reads.iter().any(|(found, _)| *found == Ok(None));
        let is_wrong =
            |found: &Result<Option<Value>, _>| found.as_ref().map_or(!has_absent, Option::is_some);
        let wrong = reads.iter().filter(|(found, _)| is_wrong(found));
        let is_error = |exchange: &Exchange| {
            !exchange
                .answer
                .as_ref()
                .is_ok_and(|it| it.status.is_success())
        };
        match wrong.min_by_key(|(_, exchange)| is_error(exchange)) {
            Some((_, exchange)) => {
                let line = self.routes.absent.as_ref().map(|list| list.line);
                let mut what = "this key does not exist, but the routes do not tell that; this answer must fit `absent` in [answers], and not `not-done`".to_owned();

                let answer = exchange.answer.as_ref().ok();
                if let Some(entry) = answer.and_then(|it| self.routes.suggest_absent(it, &key)) {
                    what += &format!("; if it means that, write: absent = [{}]", clean(&entry));
                }
                Err(exchange.failure(self.routes, line, &what))
            }
            None => Ok(()),
        }
    }

    /// Reads and deletes, at each node, a key that does not exist.
    async fn learn_absence(&self, key: &Key) {
        for route in [&self.routes.get].into_iter().chain(&self.routes.delete) {
            let nodes = self.client.transport.ids();
            for exchange in join_few(nodes.map(|node| self.send(node, route, key, None))).await {
                let answer = exchange
                    .answer
                    .ok()
                    .filter(|it| self.routes.looks_absent(it, key));
                answer.inspect(|it| self.routes.learn_absence(it));
            }
        }
    }

    /// A write has succeeded, so a store that has leaders has one.
    async fn check_status(&self) -> Result<(), String> {
        let (Some(route), began) = (&self.routes.status, Instant::now()) else {
            return Ok(());
        };
        let roles = self.routes.role.as_ref().or(self.routes.leader.as_ref());
        loop {
            let (mut leaders, mut failure, mut last) = (0, None, None);
            for node in self.client.transport.ids() {
                let exchange = self.send(node, route, &Key::new(""), None).await;
                let answer = exchange.answer.as_ref().map_err(Clone::clone);
                match answer.and_then(|answer| self.client.read_status(node, answer)) {
                    Ok(status) => leaders += usize::from(status.role == Role::Leader),
                    Err(_) => {
                        let mut places =
                            [&self.routes.role, &self.routes.term].into_iter().flatten();
                        let answer = exchange
                            .answer
                            .as_ref()
                            .ok()
                            .filter(|it| it.status.is_success());
                        let place = answer
                            .and_then(|answer| places.find(|it| answer.at(&it.it, "").is_none()));
                        let what = place.map_or(
                            "this is no status with a role, and a whole number as its term"
                                .to_owned(),
                            |it| format!("the answer has nothing at {}", it.it),
                        );
                        failure =
                            Some(exchange.failure(self.routes, place.map(|it| it.line), &what));
                    }
                }
                last = Some(exchange);
            }
            if let (None, Some(roles), Some(last)) =
                (&failure, roles.filter(|_| leaders != 1), &last)
            {
                let what = format!(
                    "a write was done, but {leaders} nodes lead by these routes; give `role`, with the leader's word for it in `leads`, or leave out `role` and `leader`"
                );
                failure = Some(last.failure(self.routes, Some(roles.line), &what));
            }
            match failure {
                None => return Ok(()),
                Some(failure) if began.elapsed() > COPY_TIME / 2 => return Err(failure),
                Some(_) => sleep(INTERVAL).await,
            }
        }
    }

    /// Writes at one node, whatever its role. A write that counts as done must appear somewhere.
    async fn write_at(
        &self,
        node: &NodeId,
        key: Key,
        value: &Value,
    ) -> Result<(Key, Exchange), String> {
        let (exchange, began) = (
            self.send(node, &self.routes.put, &key, Some(value)).await,
            Instant::now(),
        );
        while self.outcome(&exchange, &key).is_ok() && !self.is_anywhere(&key).await {
            if began.elapsed() > COPY_TIME {
                let line = self.routes.done.as_ref().map(|list| list.line);
                let what = "this write counts as done, but no node returns it; if the answer is a refusal, describe it under `not-done` in [answers]";
                return Err(exchange.failure(self.routes, line, what));
            }
            sleep(INTERVAL).await;
        }
        Ok((key, exchange))
    }

    async fn is_anywhere(&self, key: &Key) -> bool {
        for node in self.client.transport.ids() {
            if matches!(self.read(node, key).await.0, Ok(Some(_))) {
                return true;
            }
        }
        false
    }

    /// Later writes have reached all nodes, so a refused one has had its time. Removes the keys, if the routes can.
    async fn finish_writes(&self, writes: Vec<(Key, Exchange)>) -> Result<Vec<String>, String> {
        let mut notices = Vec::new();
        for (key, exchange) in writes {
            let (outcome, exists) = (self.outcome(&exchange, &key), self.is_anywhere(&key).await);
            let looks_absent = exchange
                .answer
                .as_ref()
                .is_ok_and(|it| self.routes.looks_absent(it, &key));
            match outcome {
                Err(RequestError::Unavailable(_)) if exists => {
                    let line = self.routes.not_done.as_ref().map(|list| list.line);
                    let what = "this write counts as not done, but it took effect; take its answer out of `not-done`";
                    return Err(exchange.failure(self.routes, line, what));
                }
                // A delete at this node would count as a proof that the key is absent.
                Err(RequestError::OutcomeUnknown(_)) if looks_absent && self.routes.delete.is_some() => {
                    let what = "this refusal looks like an absent key; describe it under `not-done` in [answers]";
                    return Err(exchange.failure(self.routes, None, what));
                }
                Err(RequestError::OutcomeUnknown(_)) if notices.is_empty() => notices.push(format!(
                    "{} answered a write with {}; that leaves it unknown, so no other node is tried; if such a write never takes effect, add the answer to `not-done` in {}",
                    exchange.node,
                    exchange.answer_text(),
                    self.routes.file
                )),
                _ => {}
            }
            if exists && self.routes.delete.is_some() {
                // A key that stays does no harm.
                let _ = timeout(REJECTION_TIME, self.write(|_| key.clone(), None)).await;
            }
        }
        Ok(notices)
    }
}
