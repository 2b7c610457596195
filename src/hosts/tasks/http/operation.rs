//! Records the operations of clients as this port sees them.

use std::time::Instant;

use axum::extract::Request;
use axum::response::Response;
use http::{Method, StatusCode};

use crate::base::event::fact::ConditionKind;
use crate::base::value::{Key, Value};
use crate::hosts::tasks::http::Service;
use crate::hosts::tasks::node_task::EntrySlot;
use crate::model::recording::EndedOperation;
use crate::model::recording::fields::PortFacts;
use crate::model::wire::data::{Consistency, LOAD_HEADER, NO_WAIT_HEADER};

/// A request for a key. It is recorded when it is answered, or dropped because the client has left.
pub(super) struct Operation<'a> {
    service: &'a Service,
    method: Method,
    began: Instant,
    /// `None` until the request has turned out to be valid, and after the answer.
    key: Option<Key>,
    /// The value that was written or read.
    pub(super) value: Option<Value>,
    pub(super) condition: Option<ConditionKind>,
    pub(super) level: Option<Consistency>,
    /// The client does not wait for the result of its write.
    pub(super) is_detached: bool,
    is_load: bool,
    entry: Option<EntrySlot>,
}

impl<'a> Operation<'a> {
    pub(super) fn begin(service: &'a Service, request: &Request) -> Operation<'a> {
        Operation {
            service,
            method: request.method().clone(),
            began: Instant::now(),
            key: None,
            value: None,
            condition: None,
            level: None,
            is_detached: service.context.clock.stands_still()
                && request.headers().contains_key(NO_WAIT_HEADER),
            is_load: request.headers().contains_key(LOAD_HEADER),
            entry: None,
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

    /// Returns where the node's task notes the entry of this write. Plain writes under heavy traffic save that cost.
    pub(super) fn entry_slot(&mut self, has_preconditions: bool) -> Option<EntrySlot> {
        let recorder = self.service.context.recorder.as_ref()?;

        if has_preconditions || !recorder.is_busy(self.is_load) {
            self.entry = Some(EntrySlot::default());
        }
        self.entry.clone()
    }

    /// Takes a write out of its request. Another task resumes it with the returned function, and answers it.
    pub(super) fn suspend(&mut self) -> impl FnOnce(&Service) -> Operation<'_> + use<> {
        let Operation {
            began,
            condition,
            is_load,
            ..
        } = *self;
        let method = self.method.clone();
        let key = self.key.take();
        let value = self.value.take();
        let entry = self.entry.take();

        move |service| Operation {
            service,
            method,
            began,
            key,
            value,
            condition,
            level: None,
            is_detached: true,
            is_load,
            entry,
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
        let ended = EndedOperation {
            node: &self.service.id,
            method: &self.method,
            key: &key,
            value: self.value.as_ref(),
            answer: response.map(|response| (response.status(), response.headers())),
        };
        let facts = PortFacts {
            is_built_in: true,
            is_load: self.is_load,
            condition: self.condition,
            level: self.level,
            entry: self.entry.as_ref().and_then(|slot| slot.get()),
            siblings: &[],
        };
        recorder.add_operation_with(facts, self.began, &ended);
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
