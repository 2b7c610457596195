//! Names the commands of Redis, matches replies with them, and tells what a reply shows about the effect.
//!
//! Each command has one reply. Only a subscription has one for each channel, and messages between later replies.

use super::{Message, Side, resp};
use crate::hosts::cluster::requests::Answer;
use crate::hosts::proxy::http::framing::{Frame, Stop};
use crate::model::wire::effect::{Access, Shown};
use crate::model::wire::triggers::{ClientRequest, Likeness, MESSAGE, Protocol, SUBSCRIPTIONS};

/// These change data unless their reply is an error.
const WRITES: &str = "APPEND DECR DECRBY GETSET HINCRBY HINCRBYFLOAT HMSET HSET INCR INCRBY INCRBYFLOAT LPUSH LSET MSET \
    PSETEX PUBLISH RENAME RPUSH SETEX ZINCRBY";
/// These change data unless their reply is an error, nil, 0 or empty.
const CONDITIONAL_WRITES: &str = "BLMOVE BLPOP BRPOP BRPOPLPUSH BZPOPMAX BZPOPMIN DEL EXPIRE GETDEL HDEL HSETNX LMOVE LPOP \
    LREM MSETNX PEXPIRE RENAMENX RPOP RPOPLPUSH SADD SET SETNX SMOVE SPOP SREM UNLINK XACK XADD ZPOPMAX ZPOPMIN ZREM";
/// The same command again leaves the same data.
const OVERWRITES: &str = "DEL EXPIRE EXPIREAT GETSET HDEL HMSET HSET LSET MSET PERSIST PEXPIRE PEXPIREAT PFADD PSETEX \
    SADD SET SETBIT SETEX SETRANGE SREM UNLINK ZADD ZREM ZREMRANGEBYSCORE";
/// These change no data. Any command that no list has may do so.
const READS: &str = "AUTH BITCOUNT CLIENT CLUSTER COMMAND CONFIG DBSIZE DISCARD DUMP ECHO EVAL_RO EVALSHA_RO EXISTS \
    FCALL_RO GET GETBIT GETRANGE HELLO HEXISTS HGET HGETALL HKEYS HLEN HMGET HRANDFIELD HSCAN HSTRLEN HVALS INFO KEYS \
    LINDEX LLEN LPOS LRANGE MGET MULTI OBJECT PFCOUNT PING PTTL PUBSUB QUIT RANDOMKEY READONLY RESET ROLE SCAN SCARD \
    SCRIPT SDIFF SELECT SENTINEL SINTER SISMEMBER SMEMBERS SMISMEMBER SRANDMEMBER SSCAN STRLEN SUNION TIME TTL TYPE \
    UNWATCH WAIT WAITAOF WATCH XINFO XLEN XPENDING XRANGE XREAD XREVRANGE ZCARD ZCOUNT ZMSCORE ZRANGE ZRANGEBYLEX \
    ZRANGEBYSCORE ZRANK ZREVRANGE ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE";
const SCRIPTS: &str = "EVAL EVAL_RO EVALSHA EVALSHA_RO";
/// Stands for any command between `MULTI` and its end.
const IN_TRANSACTION: &str = "IN MULTI";
/// After these, replies no longer match commands.
const STREAMS: &str = "MONITOR PSYNC SYNC";

fn is_among(name: &str, names: &str) -> bool {
    names.split(' ').any(|one| one == name)
}

fn text(word: &[u8]) -> String {
    String::from_utf8_lossy(word).into_owned()
}

impl Side<'_> {
    pub(super) async fn command(&mut self) -> Result<Message, Stop> {
        if !self.reader.buffered().starts_with(b"*") {
            return Err(Stop::Opaque);
        }
        resp::read_value(&mut self.reader).await?;
        let (name, mut kind) = name_and_kind(self.reader.buffered()).ok_or(Stop::Opaque)?;
        let frame = self.reader.take();
        let mut carried = (access(&name, &frame.bytes), Likeness::hash(&frame.bytes));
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

    pub(super) async fn reply(&mut self) -> Result<Message, Stop> {
        resp::read_value(&mut self.reader).await?;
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

/// Returns the name of a command, and the name by which its reply is read. Returns `None` unless one reply follows.
fn name_and_kind(command: &[u8]) -> Option<(String, String)> {
    let mut words = resp::words(command);
    let name = text(words.next()?).to_uppercase();
    let is = |word: &[u8], option: &str| word.eq_ignore_ascii_case(option.as_bytes());
    let kind = match &*name {
        "CLIENT" if words.next().is_some_and(|word| is(word, "REPLY")) => return None,
        name if name.is_empty() || is_among(name, STREAMS) => return None,
        // Its reply is the old value, whether it wrote or not.
        "SET" if words.skip(2).any(|word| is(word, "GET")) => "SET GET",
        name => name,
    };
    Some((name.clone(), kind.to_owned()))
}

fn access(name: &str, command: &[u8]) -> Access {
    let adds = || resp::words(command).any(|word| word.eq_ignore_ascii_case(b"INCR"));
    if is_among(name, READS) || SUBSCRIPTIONS.contains(&name) {
        Access::Reads
    } else if is_among(name, OVERWRITES) && !(name == "ZADD" && adds()) {
        Access::Overwrites
    } else {
        Access::Any
    }
}

/// Returns the first key of a script, or without keys its code.
fn script_name(command: &[u8]) -> String {
    let mut arguments = resp::words(command).skip(1);
    match (arguments.next(), arguments.next(), arguments.next()) {
        (_, Some(count), Some(key)) if count != b"0" => text(key),
        (code, ..) => without_comments(&text(code.unwrap_or_default())),
    }
}

/// Returns the code of a Lua script in one line. It is only a name, so dashes in a string may cut it short.
fn without_comments(script: &str) -> String {
    let (mut words, mut rest) = (Vec::new(), script);
    if rest.starts_with("#!") {
        rest = rest.split_once('\n').unwrap_or_default().1;
    }
    while let Some((code, comment)) = rest.split_once("--") {
        words.extend(code.split_whitespace());
        let end = if comment.starts_with("[[") {
            "]]"
        } else {
            "\n"
        };
        rest = comment.split_once(end).unwrap_or_default().1;
    }
    words.extend(rest.split_whitespace());
    words.join(" ")
}

/// Returns `None` for a reply that is known to follow no effect.
fn answer(kind: &str, access: Access, reply: &[u8]) -> Option<Answer> {
    let begins = |starts: &[&str]| {
        starts
            .iter()
            .any(|start| reply.starts_with(start.as_bytes()))
    };
    let is_nil = begins(&["$-1", "*-1", "_"]);
    Some(if kind == IN_TRANSACTION && begins(&["+QUEUED"]) {
        return None;
    } else if begins(&["-", "!"]) {
        Answer::answered("was answered with an error")
    } else if kind == "EXEC" && is_nil {
        Answer::answered("was aborted")
    } else if SUBSCRIPTIONS.contains(&kind) {
        Answer::answered("was confirmed")
    } else if is_among(kind, CONDITIONAL_WRITES) && (is_nil || begins(&[":0\r", "*0\r", "~0\r"])) {
        Answer::applied(Shown::ChangedNothing)
    } else if is_among(kind, CONDITIONAL_WRITES) || is_among(kind, WRITES) {
        Answer::applied(Shown::TookEffect)
    } else if access == Access::Reads {
        Answer::applied(Shown::Executed)
    } else {
        Answer::applied(Shown::MayHaveTakenEffect)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::wire::triggers::Moment::{Answered, Applied};
    use Shown::{ChangedNothing, Executed, MayHaveTakenEffect, Other, TookEffect};

    fn command(words: &[&str]) -> Vec<u8> {
        let parts = words
            .iter()
            .map(|word| format!("${}\r\n{word}\r\n", word.len()));
        format!("*{}\r\n{}", words.len(), parts.collect::<String>()).into_bytes()
    }

    #[test]
    fn reply_claims_an_effect_only_if_it_shows_one() {
        for (words, reply, expected) in [
            (
                &["set", "k", "v", "NX"][..],
                "+OK\r\n",
                Some((Applied, TookEffect)),
            ),
            (
                &["set", "k", "v", "NX"],
                "$-1\r\n",
                Some((Applied, ChangedNothing)),
            ),
            (
                &["set", "k", "v", "NX", "GET"],
                "$-1\r\n",
                Some((Applied, MayHaveTakenEffect)),
            ),
            (
                &["set", "get", "get"],
                "_\r\n",
                Some((Applied, ChangedNothing)),
            ),
            (&["decr", "k"], ":0\r\n", Some((Applied, TookEffect))),
            (&["del", "k"], ":0\r\n", Some((Applied, ChangedNothing))),
            (&["hgetall", "k"], "*0\r\n", Some((Applied, Executed))),
            (
                &["exec"],
                "*-1\r\n",
                Some((Answered, Other("was aborted".into()))),
            ),
            (
                &["eval", "x", "0"],
                "-LIMIT\r\n",
                Some((Answered, Other("was answered with an error".into()))),
            ),
            (&["in multi"], "+QUEUED\r\n", None),
            (
                &["eval", "x", "0"],
                "+QUEUED\r\n",
                Some((Applied, MayHaveTakenEffect)),
            ),
        ] {
            let (name, kind) = name_and_kind(&command(words)).unwrap();
            let read = answer(&kind, access(&name, &command(words)), reply.as_bytes());
            let read = read.map(|answer| (answer.moment, answer.outcome));
            assert_eq!(read, expected, "{words:?}");
        }
    }

    #[test]
    fn script_is_named_by_its_key_or_its_code() {
        let script = "#!lua\n--[[\n  Adds a job.\n]]\nlocal n = 1 -- one\n\nreturn n";
        let named = |words: &[&str]| script_name(&command(words));
        assert_eq!(named(&["EVAL", script, "1", "jobs", "x"]), "jobs");
        assert_eq!(named(&["EVAL", script, "0", "x"]), "local n = 1 return n");
    }
}
