//! Reads the requests and answers of HTTP/1. A moment comes with the head of a message. Its body then passes as it
//! arrives, because it may be a stream.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tokio::time::{Instant, timeout};

use super::{MAX_HELD_BYTES, MAX_HELD_TIME, Message, Side};
use crate::external::proxy::http::framing::{Frame, Framing, ResponseHead, Rest, Stop};
use crate::model::wire::triggers::ClientRequest;

/// A request with a body of at most this size waits until it is whole, so that the body can give it a key.
const MAX_SEARCHED_BYTES: usize = 4 << 20;

impl Side<'_> {
    pub(super) async fn http_request(&mut self) -> Result<Message, Stop> {
        let head = self.reader.request_head().await?;
        match head.framing {
            Framing::Length(length @ ..=MAX_SEARCHED_BYTES) if !head.expects_continue => {
                self.reader.content(length).await?;
            }
            framing => self.body = framing.rest(),
        }
        let frame = self.reader.take();
        let watched = self.connection.begin(head.method.clone(), || {
            let route = self.connection.route;
            let request = head.describe(&route.node, &route.proxy.net, &frame.bytes);
            ClientRequest {
                key: request.key.clone().or_else(|| key_in_body(&frame.bytes)),
                ..request
            }
        });
        Ok(Message::Request(frame, watched))
    }

    pub(super) async fn http_answer(&mut self) -> Result<Message, Stop> {
        let connection = self.connection;
        let parse = |bytes: &[u8]| {
            let state = connection.state.lock();
            let oldest = state.unanswered.front();
            ResponseHead::parse(bytes, oldest.map_or("", |request| &request.method))
        };
        let head = self.reader.parse(parse).await?;
        let frame = self.reader.take();
        match head.framing {
            Some(_) if head.status < 200 => return Ok(Message::Bytes(frame)),
            Some(framing) => self.body = framing.rest(),
            None => connection.state.lock().is_opaque = true,
        }
        connection.state.lock().answered_at = Some(Instant::now());
        let mut message = connection.answer(frame, |_, request, _| {
            Some(request.http_answer(head.status))
        });
        if let Message::Answer(frame, watched, answer) = &mut message
            && watched.would_fire(answer.moment)
        {
            // A server may send its head before it acts.
            self.end = timeout(MAX_HELD_TIME, self.hold_body(frame))
                .await
                .ok()
                .and_then(Result::err);
            self.end.take_if(|stop| *stop == Stop::Opaque);
        }
        Ok(message)
    }

    async fn hold_body(&mut self, held: &mut Frame) -> Result<(), Stop> {
        while let Some(rest) = self.body.filter(|_| held.bytes.len() < MAX_HELD_BYTES) {
            if self.reader.is_empty() {
                self.reader.fill().await?;
            }
            self.body = self.reader.piece(rest).await?;
            held.bytes.extend(self.reader.take().bytes);
        }
        Ok(())
    }

    pub(super) async fn http_piece(&mut self, rest: Rest) -> Result<Message, Stop> {
        self.body = self.reader.piece(rest).await?;
        let state = &mut *self.connection.state.lock();
        if !self.is_client
            && state
                .answered_at
                .is_some_and(|began| began.elapsed() > MAX_HELD_TIME)
        {
            self.connection.note_unwatched(state);
        }
        Ok(Message::Bytes(self.reader.take()))
    }
}

/// Returns the field `key` of a JSON body, which holds base64 in the gateways of gRPC services such as etcd.
fn key_in_body(request: &[u8]) -> Option<String> {
    let head = request.windows(4).position(|bytes| bytes == b"\r\n\r\n")?;
    let body: serde_json::Value = serde_json::from_slice(&request[head..]).ok()?;
    String::from_utf8(STANDARD.decode(body.get("key")?.as_str()?).ok()?).ok()
}
