//! Records the operations of clients as this port sees them.

use std::sync::Arc;
use std::time::Instant;

use axum::extract::Request;
use axum::response::Response;
use http::{Method, StatusCode};

use crate::base::event::fact::ConditionKind;
use crate::base::value::{Key, Value};
use crate::hosts::tasks::http::Service;
use crate::model::recording::fields::PortFacts;
use crate::model::recording::{EndedOperation, OpenOperation, Recorder, ResponseInFlight};
use crate::model::wire::data::{Consistency, LOAD_HEADER, NO_WAIT_HEADER};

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
    pub(super) condition: Option<ConditionKind>,
    pub(super) level: Option<Consistency>,
    /// The client does not wait for the result of its write.
    pub(super) is_detached: bool,
    is_load: bool,
    open: Option<Arc<OpenOperation>>,
}

impl<'a> Operation<'a> {
    pub(super) fn begin(service: &'a Service, request: &Request) -> Operation<'a> {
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
            condition: None,
            level: None,
            is_detached: service.context.clock.stands_still()
                && request.headers().contains_key(NO_WAIT_HEADER),
            is_load: request.headers().contains_key(LOAD_HEADER),
            open: None,
        }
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

    /// Takes a write out of its request. Another task resumes it with the returned function, and answers it.
    pub(super) fn suspend(&mut self) -> impl FnOnce(&Service) -> Operation<'_> + use<> {
        let Operation {
            began,
            began_us,
            condition,
            is_load,
            ..
        } = *self;
        let method = self.method.clone();
        let key = self.key.take();
        let value = self.value.take();
        let open = self.open.take();

        move |service| Operation {
            service,
            method,
            began,
            began_us,
            key,
            value,
            condition,
            level: None,
            is_detached: true,
            is_load,
            open,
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
        // A suspended write counts when it has its result.
        if response.status() != StatusCode::ACCEPTED {
            self.count(response.status());
        }
        self.end(Some(response));
    }

    fn count(&self, status: StatusCode) {
        if matches!(self.method, Method::PUT | Method::DELETE) {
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
            condition: self.condition,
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
