//! Records the operations of clients as this port sees them, and adds them to the journal of a repeatable run.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::Request;
use axum::response::Response;
use http::{Method, StatusCode};
use tokio::time::timeout;

use crate::base::value::{Key, Value};
use crate::hosts::cluster::journal::{Outcome, REPLAY, Turn};
use crate::hosts::tasks::http::Service;
use crate::model::journal::{Call, ClientRequest, Input};
use crate::model::recording::fields::PortFacts;
use crate::model::recording::{EndedOperation, OpenOperation, Recorder, ResponseInFlight};
use crate::model::wire::data::{Consistency, LOAD_HEADER, NO_WAIT_HEADER};
use crate::model::wire::replay::action_id;
use crate::replica::kv::Preconditions;

const MAX_WAIT_OF_READ: Duration = Duration::from_secs(1);

/// A request for a key. It is recorded when it is answered, or dropped because the client has left.
pub(super) struct Operation<'a> {
    service: &'a Service,
    method: Method,
    began: Instant,
    /// The virtual time at `began`, unless time ran.
    began_us: Option<u64>,
    /// `None` until the request has turned out to be valid, and after the answer.
    key: Option<Key>,
    /// The value that was written or read.
    pub(super) value: Option<Value>,
    pub(super) preconditions: Option<Arc<Preconditions>>,
    pub(super) level: Option<Consistency>,
    /// The client does not wait for the result.
    pub(super) is_detached: bool,
    is_load: bool,
    open: Option<Arc<OpenOperation>>,
    action_id: Option<u64>,
    turn: Option<Turn>,
    /// The journal has it.
    is_noted: bool,
    /// Another task has taken it over.
    is_suspended: bool,
}

impl<'a> Operation<'a> {
    pub(super) fn begin(service: &'a Service, request: &Request) -> Operation<'a> {
        let stands_still = service.context.clock.stands_still();

        Operation {
            service,
            method: request.method().clone(),
            began: Instant::now(),
            began_us: service
                .context
                .recorder
                .as_ref()
                .and_then(Recorder::virtual_time),
            key: None,
            value: None,
            preconditions: None,
            level: None,
            is_detached: stands_still && request.headers().contains_key(NO_WAIT_HEADER),
            is_load: request.headers().contains_key(LOAD_HEADER),
            open: None,
            action_id: stands_still.then(|| action_id(request.headers())).flatten(),
            turn: None,
            is_noted: false,
            is_suspended: false,
        }
    }

    pub(super) fn key(&self) -> Option<&Key> {
        self.key.as_ref()
    }

    pub(super) fn is_write(&self) -> bool {
        matches!(self.method, Method::PUT | Method::DELETE)
    }

    /// In a repeatable run, call it when the whole request has arrived, and before any look at the node.
    pub(super) async fn take_turn(&mut self) {
        let context = &self.service.context;
        if !context.net.journal().is_kept() {
            return;
        }

        // If the client leaves before its turn, neither the journal nor the recording gets the request.
        let key = self.key.take();
        // Boxed, so that the future of an ordinary request stays small.
        self.turn = Box::pin(context.net.journal().take_turn(self.action_id)).await;
        self.key = key;

        self.begin_again();
    }

    /// For a read that changes nothing. During a long step, it goes on without a turn, and the journal omits it.
    pub(super) async fn take_turn_if_soon(&mut self) {
        let journal = self.service.context.net.journal();
        if !journal.is_kept() {
            return;
        }

        let action_id = self.action_id;
        let taking = async {
            if action_id != Some(REPLAY) {
                journal.await_end_of_replay().await;
            }
            timeout(MAX_WAIT_OF_READ, journal.take_turn(action_id)).await
        };
        self.turn = Box::pin(taking).await.ok().flatten();

        self.begin_again();
    }

    fn begin_again(&mut self) {
        let recorder = self.service.context.recorder.as_ref();

        self.began = Instant::now();
        self.began_us = recorder.and_then(Recorder::virtual_time);
    }

    pub(super) fn has_turn(&self) -> bool {
        self.turn.is_some()
    }

    pub(super) fn end_turn(&mut self) {
        self.turn = None;
    }

    /// Keeps a request that was never executed out of a repeatable run.
    pub(super) fn forget(&mut self) {
        if self.turn.take().is_some() {
            self.key = None;
        }
    }

    /// Adds the request to the journal. `is_detached`: a step reports its response.
    pub(super) fn note(&mut self, outcome: Outcome, is_detached: bool) {
        self.is_noted = true;
        let Some(call) = self.call().filter(|_| self.has_turn()) else {
            return;
        };

        let request = ClientRequest {
            node: self.service.id.clone(),
            call,
            preconditions: self.preconditions.clone(),
            is_detached,
        };
        self.service
            .context
            .net
            .journal()
            .add(Input::Request(request), outcome);
    }

    /// Returns `None` for an invalid request, which changes nothing and which no command can send.
    fn call(&self) -> Option<Call> {
        let key = self.key.clone();

        Some(match self.method {
            Method::PUT => Call::Put(key?, self.value.clone()?),
            Method::DELETE => Call::Delete(key?),
            _ => match (key, self.level?) {
                (Some(key), level) => Call::Get(key, Some(level)),
                (None, _) => Call::List,
            },
        })
    }

    pub(super) fn set_key(&mut self, key: &Key) {
        self.key = Some(key.clone());

        if let Some(recorder) = &self.service.context.recorder
            && !self.is_load
            && recorder.use_key(key, self.began)
        {
            // The views with the old value come before the operation.
            self.began = Instant::now();
        }
    }

    /// Returns what the port shares with the node's task. Requests without preconditions under heavy traffic save that
    /// cost.
    pub(super) fn open(&mut self, has_preconditions: bool) -> Option<Arc<OpenOperation>> {
        let recorder = self.service.context.recorder.as_ref()?;
        if !has_preconditions && recorder.is_busy(self.is_load) {
            return None;
        }

        let began = recorder.timestamp_of(self.began, self.began_us);
        let request = self.with_answer(self.key.as_ref()?, None);
        self.open = Some(recorder.open_operation(self.facts(), began, &request));
        self.open.clone()
    }

    /// Takes the operation out of its request. Another task resumes it with the returned function, and answers it.
    pub(super) fn suspend(&mut self) -> impl FnOnce(&Service) -> Operation<'_> + use<> {
        self.is_suspended = true;

        let Operation {
            began,
            began_us,
            level,
            is_detached,
            is_load,
            action_id,
            ..
        } = *self;
        let method = self.method.clone();
        let key = self.key.take();
        let value = self.value.take();
        let preconditions = self.preconditions.take();
        let open = self.open.take();
        let turn = self.turn.take();

        move |service| Operation {
            service,
            method,
            began,
            began_us,
            key,
            value,
            preconditions,
            level,
            is_detached,
            is_load,
            open,
            action_id,
            turn,
            is_noted: false,
            is_suspended: false,
        }
    }

    /// Lets the recording know what a fault or a trigger does to the response.
    pub(super) fn follow(&self, response: &mut Response) {
        if let Some(recorder) = &self.service.context.recorder
            && !recorder.is_busy(self.is_load)
        {
            let invoked = recorder.timestamp_of(self.began, self.began_us);
            let in_flight = ResponseInFlight::new(recorder, invoked);
            response.extensions_mut().insert(Arc::new(in_flight));
        }
    }

    pub(super) fn answer(mut self, response: &Response) {
        if self.has_turn() && !self.is_noted {
            let outcome = Outcome {
                has_changed: false,
                has_failed: !response.status().is_success(),
            };
            self.note(outcome, false);
        }

        if !self.is_suspended {
            self.count(response.status());
        }
        self.end(Some(response));
    }

    fn count(&self, status: StatusCode) {
        if self.is_write() {
            self.service.writes.add(status, self.began.elapsed());
        }
    }

    fn end(&mut self, response: Option<&Response>) {
        let Some((recorder, key)) = self.service.context.recorder.as_ref().zip(self.key.take())
        else {
            return;
        };

        let began = recorder.timestamp_of(self.began, self.began_us);
        let end = || match &self.open {
            Some(open) => open.end(recorder),
            None => recorder.timestamp(),
        };
        recorder.add_timed_operation(self.facts(), began, end, &self.with_answer(&key, response));

        if let Some(open) = &self.open {
            open.mark_recorded();
        }
    }

    fn with_answer<'b>(
        &'b self,
        key: &'b Key,
        response: Option<&'b Response>,
    ) -> EndedOperation<'b> {
        EndedOperation {
            node: &self.service.id,
            method: &self.method,
            key,
            value: self.value.as_ref(),
            answer: response.map(|response| (response.status(), response.headers())),
        }
    }

    fn facts(&self) -> PortFacts<'_> {
        PortFacts {
            is_built_in: true,
            is_load: self.is_load,
            condition: self
                .preconditions
                .as_deref()
                .and_then(Preconditions::condition_kind),
            level: self.level,
            entry: self.open.as_ref().and_then(|open| open.entry.get()),
            siblings: &[],
        }
    }
}

impl Drop for Operation<'_> {
    fn drop(&mut self) {
        if self.key.is_some() {
            // The client has left, and the write may still take effect.
            self.count(StatusCode::GATEWAY_TIMEOUT);
        }
        self.end(None);
    }
}
