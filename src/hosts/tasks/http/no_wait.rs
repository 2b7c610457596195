//! Writes of `put --no-wait` and `delete --no-wait`.
//!
//! The client gets 202 once the node has handled the request. A task then waits in its place, so the write counts as
//! acknowledged, and enters the recording, like any other.

use axum::response::Response;
use http::StatusCode;
use serde_json::json;
use tokio::sync::oneshot;

use crate::base::task;
use crate::hosts::tasks::http::operation::Operation;
use crate::hosts::tasks::http::writes::{reject_unless_leader, write_response};
use crate::hosts::tasks::http::{Service, response};
use crate::hosts::tasks::node_task::{ClientWrite, TaskInput};
use crate::hosts::tasks::time::await_idle;
use crate::replica::protocol::Reply;

pub(super) async fn submit(
    service: &Service,
    write: impl FnOnce(oneshot::Sender<Reply>) -> ClientWrite,
    operation: &mut Operation<'_>,
) -> Response {
    if let Some(response) = reject_unless_leader(service) {
        return response;
    }

    let (reply_to, reply) = oneshot::channel();
    let write = write(reply_to);
    let key = write.key.clone();
    if service.inbox.send(TaskInput::Write(write)).await.is_err() {
        return response::unavailable(&key, "the node has stopped");
    }
    let accepted = json!({"pending": true, "key": key, "leaderId": service.id});

    let resume = operation.suspend();
    let own_service = service.clone();
    task::spawn(async move {
        let operation = resume(&own_service);
        if let Ok(reply) = reply.await {
            let response = write_response(&own_service, &key, operation.value.as_ref(), &[], reply);
            operation.answer(&response);
        }
    });

    await_idle(&service.inbox).await;
    response::json(StatusCode::ACCEPTED, &accepted)
}
