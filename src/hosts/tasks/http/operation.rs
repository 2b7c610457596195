//! Records the operations of clients as this port sees them.

use std::time::Instant;

use axum::response::Response;
use http::{Method, StatusCode};

use crate::base::event::fact::ConditionKind;
use crate::base::value::{Key, Value};
use crate::hosts::tasks::http::Service;
use crate::model::recording::EndedOperation;
use crate::model::recording::fields::Origin;

/// A request for a key. It is recorded when it is answered, or dropped because the client has left.
pub(super) struct Operation<'a> {
    service: &'a Service,
    method: Method,
    began: Instant,
    /// `None` until the request has turned out to be valid, and after the answer.
    pub(super) key: Option<Key>,
    /// The value that was written or read.
    pub(super) value: Option<Value>,
    pub(super) condition: Option<ConditionKind>,
}

impl<'a> Operation<'a> {
    pub(super) fn begin(service: &'a Service, method: &Method) -> Operation<'a> {
        Operation {
            service,
            method: method.clone(),
            began: Instant::now(),
            key: None,
            value: None,
            condition: None,
        }
    }

    pub(super) fn answer(mut self, response: &Response) {
        self.count(response.status());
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
        let origin = Origin::BuiltIn {
            condition: self.condition,
        };
        recorder.add_operation_of(origin, self.began, &ended);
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
