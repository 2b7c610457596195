//! Passes the bytes of a connection to the reader of PostgreSQL's protocol.
//!
//! The bytes pass as they come, so no message is buffered whole. The server runs nothing of a message before its last
//! byte, which is therefore where a request is `before`. It sends a short answer in one piece, and a fault at the answer
//! takes that whole piece.

use std::sync::Arc;

use tokio::time::timeout;

use super::{MAX_HELD_TIME, Message, Side};
use crate::external::proxy::http::framing::Stop;
use crate::external::stores::postgres::protocol::session::{Ended, Outcome, Request, Session};
use crate::external::stores::postgres::protocol::{NOT_AUTHORIZED, answer, describe};
use crate::hosts::cluster::requests::WatchedRequest;
use crate::model::wire::effect::Answer;
use crate::model::wire::triggers::{ClientRequest, MESSAGE, Protocol};

pub(super) type WatchedSession = Session<Option<Arc<WatchedRequest>>>;

impl Side<'_> {
    pub(super) fn postgres_request(&mut self) -> Result<Message, Stop> {
        let (connection, bytes) = (self.connection, self.reader.buffered());
        let (mut session, mut length, mut watched) = (connection.session.lock(), 0, None);
        while length < bytes.len() && watched.is_none() {
            let begin = |request: &Request| {
                let describe = || describe(&connection.route.node, request);
                watched = connection.watch().begin(connection.number, describe);
                watched.clone()
            };
            let read = session.read_client(&bytes[length..], begin);
            length += read.or(Err(Stop::Opaque))?;
        }
        Ok(Message::Request(self.reader.take_first(length), watched))
    }

    pub(super) async fn postgres_answer(&mut self) -> Result<Message, Stop> {
        let (connection, mut length, mut ended) = (self.connection, 0, Vec::new());
        let mut notifications = Vec::new();
        loop {
            let awaits_status = {
                let (mut session, bytes) = (connection.session.lock(), self.reader.buffered());
                while length < bytes.len()
                    && !ended
                        .iter()
                        .any(|it: &Ended<Option<_>>| it.handle.is_some())
                {
                    ended
                        .drain(..)
                        .for_each(|ended| self.note_refusal(&ended.outcome));
                    let read = session.read_server(&bytes[length..], &mut ended);
                    length += read.or(Err(Stop::Opaque))?;
                    let channel = session.notified.take();
                    notifications.extend(channel.and_then(|it| self.notification(it)));
                    // One that comes inside an answer stays with it.
                    if !notifications.is_empty() && !session.owes_answer() {
                        break;
                    }
                }
                session.awaits_status() && ended.is_empty() && bytes.len() < super::MAX_HELD_BYTES
            };
            // A client may take the CommandComplete for a success, so a lost answer must include it.
            if !awaits_status || !connection.watch().is_active() {
                break;
            }
            match timeout(MAX_HELD_TIME, self.reader.fill()).await {
                Ok(Ok(())) => continue,
                Ok(Err(end)) => self.end = Some(end),
                Err(_) => {}
            }
            break;
        }
        ended
            .iter()
            .for_each(|ended| self.note_refusal(&ended.outcome));
        let answers = ended
            .into_iter()
            .filter_map(|mut it| Some((it.handle.take()?, answer(it))));
        Ok(Message::Answers(
            self.reader.take_first(length),
            answers.chain(notifications).collect(),
        ))
    }

    fn notification(&self, channel: String) -> Option<(Arc<WatchedRequest>, Answer)> {
        self.connection.begin_message(|| ClientRequest {
            key: Some(channel),
            ..ClientRequest::new(&self.connection.route.node, Protocol::Postgres, MESSAGE)
        })
    }

    fn note_refusal(&self, outcome: &Outcome) {
        if self.connection.has_declined
            && matches!(outcome, Outcome::Failed(code) if code == NOT_AUTHORIZED)
        {
            self.connection.route.postgres.require_encryption();
        }
    }
}
