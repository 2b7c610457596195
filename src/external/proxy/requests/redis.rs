//! Matches the replies of Redis with their commands.
//!
//! Each command has one reply. Only a subscription has one for each channel, and messages between later replies.

use tokio::io::AsyncRead;

use super::{Message, Side};
use crate::external::proxy::http::framing::{Frame, Reader, Stop};
use crate::external::stores::redis::catalogue::{self, Changes, Login};
use crate::external::stores::redis::protocol::{
    HANDSHAKE, IN_TRANSACTION, SCRIPTS, access, answer, is_among, name_and_kind, script_name, text,
};
use crate::external::stores::redis::resp::{self, Head};
use crate::model::wire::effect::Access;
use crate::model::wire::triggers::{ClientRequest, Likeness, MESSAGE, Protocol, SUBSCRIPTIONS};

impl Side<'_> {
    pub(super) async fn command(&mut self) -> Result<Message, Stop> {
        if !self.reader.buffered().starts_with(b"*") {
            return Err(Stop::Opaque);
        }
        read_value(&mut self.reader).await?;
        let (name, mut kind) = name_and_kind(self.reader.buffered()).ok_or(Stop::Opaque)?;
        let frame = self.reader.take();

        if let Some(login) = Login::of(&name, &frame.bytes) {
            self.login = Some(login);
        }
        let changes = self.changes(&name, &frame.bytes).await;

        let mut carried = (
            access(&name, &frame.bytes, changes),
            Likeness::hash(&frame.bytes),
        );
        match (&*name, &mut self.queued) {
            ("MULTI", queued) => *queued = Some((Access::Reads, 0)),
            ("EXEC", queued) => carried = queued.take().unwrap_or(carried),
            ("DISCARD" | "RESET", queued) => *queued = None,
            (_, Some((access, values))) => {
                (*access, *values) = (carried.0.max(*access), Likeness::hash((*values, carried.1)));
                IN_TRANSACTION.clone_into(&mut kind);
            }
            (_, None) => {}
        }
        let watched = self.connection.begin(kind, || ClientRequest {
            // A password must stay out of reports.
            key: resp::words(&frame.bytes)
                .nth(1)
                .filter(|_| name != "AUTH")
                .map(text),
            script: is_among(&name, SCRIPTS).then(|| script_name(&frame.bytes)),
            likeness: Likeness {
                values: carried.1,
                ..Likeness::default()
            },
            access: carried.0,
            ..ClientRequest::new(&self.connection.route.node, Protocol::Redis, &name)
        });
        Ok(Message::Request(frame, watched))
    }

    /// Asks the server only while a trigger or a log needs the answer.
    async fn changes(&self, name: &str, request: &[u8]) -> Changes {
        let route = self.connection.route;
        let watch = self.connection.watch();

        // A server describes nothing before the login.
        if HANDSHAKE.contains(&name) || SUBSCRIPTIONS.contains(&name) {
            return Changes::Nothing;
        }
        if !watch.is_active() {
            return Changes::Unknown;
        }

        let login = self.login.as_ref();
        let changes =
            catalogue::changes(name, request, route.backend(), route.connect(), login).await;
        if changes == Changes::Unknown {
            watch.note_unwatched(|unwatched| unwatched.undescribed_commands += 1);
        }
        changes
    }

    pub(super) async fn reply(&mut self) -> Result<Message, Stop> {
        read_value(&mut self.reader).await?;
        let frame = self.reader.take();
        let is_push = frame.bytes.starts_with(b">");
        let oldest = self
            .connection
            .state
            .lock()
            .unanswered
            .front()
            .map(|oldest| oldest.method.clone());
        let oldest = oldest.unwrap_or_default();
        let mut kind = String::new();
        if is_push || self.is_subscribed || SUBSCRIPTIONS.contains(&&*oldest) {
            kind.extend(
                resp::words(&frame.bytes)
                    .next()
                    .map(|word| text(word).to_uppercase()),
            );
        }
        if is_among(&kind, "MESSAGE PMESSAGE SMESSAGE") {
            return Ok(self.message(frame, &kind));
        }
        let is_confirmation = SUBSCRIPTIONS.contains(&&*kind);
        if is_confirmation || oldest == "RESET" {
            // A confirmation ends with the number of subscriptions that remain.
            self.is_subscribed = is_confirmation && !is_push && !frame.bytes.ends_with(b":0\r\n");
        }
        if (is_push || is_confirmation) && kind != oldest || oldest.is_empty() {
            return Ok(Message::Bytes(frame));
        }
        Ok(self.connection.answer(frame, |kind, request, reply| {
            answer(kind, request.access, reply)
        }))
    }

    fn message(&self, frame: Frame, kind: &str) -> Message {
        let node = &self.connection.route.node;
        let channel = resp::words(&frame.bytes)
            .nth(if kind == "PMESSAGE" { 2 } else { 1 })
            .map(text);
        let request = || ClientRequest {
            key: channel,
            ..ClientRequest::new(node, Protocol::Redis, MESSAGE)
        };
        self.connection.message(frame, request)
    }
}

async fn read_value(reader: &mut Reader<impl AsyncRead + Unpin>) -> Result<(), Stop> {
    let mut missing = 1_usize;
    while missing > 0 {
        missing -= 1;
        match reader
            .parse(|bytes| resp::parse_head(bytes).or(Err(Stop::Opaque)))
            .await?
        {
            Head::Bytes(length) => reader.content(length + 2).await?,
            Head::Values(count) => missing = missing.saturating_add(count),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::sync::Semaphore;

    use super::*;

    #[tokio::test]
    async fn pipelined_values_of_each_kind_end_where_they_should() {
        let values = [
            "*2\r\n$4\r\nINCR\r\n$3\r\na\r\n\r\n",
            "$-1\r\n",
            "*-1\r\n",
            "*0\r\n",
            "$0\r\n\r\n",
            "-READONLY no\r\n",
            "%1\r\n+a\r\n~2\r\n#t\r\n,1.5\r\n",
            "|1\r\n+ttl\r\n:3\r\n=7\r\ntxt:a\nb\r\n",
            ">2\r\n_\r\n(12\r\n",
        ];
        let (all, memory) = (values.concat(), Arc::new(Semaphore::new(1 << 20)));
        let mut reader = Reader::new(all.as_bytes(), &memory);
        for value in values {
            assert_eq!(read_value(&mut reader).await, Ok(()));
            assert_eq!(reader.take().bytes, value.as_bytes());
        }
        assert_eq!(read_value(&mut reader).await, Err(Stop::Closed));
        assert_eq!(
            resp::words(values[0].as_bytes()).collect::<Vec<_>>(),
            [&b"INCR"[..], b"a\r\n"]
        );
    }
}
