//! Names the commands of Redis, and tells what a reply shows about the effect.
//!
//! The proxy sees only bytes, and Redis has no common sign of an effect. `:0` means "nothing changed" after `DEL`, but
//! is the new value after `DECR`. So the lists below sort the commands by how to read their replies.
//!
//! Two questions are independent, so a command can be in two lists. [`access`] tells from the request what a retry can
//! do, with the `catalogue` and `OVERWRITES`. [`answer`] tells from the reply what has happened, with `WRITES` and
//! `CONDITIONAL_WRITES`.
//!
//! The *kind* of a command selects how its reply is read. It is the command's name, or `SET_WITH_GET`, or
//! [`IN_TRANSACTION`]. These two contain a space, so they match no entry of a list.

use super::catalogue::Changes;
use super::resp;
use crate::model::wire::effect::{Access, Answer, Shown};
use crate::model::wire::triggers::SUBSCRIPTIONS;

/// These change data unless their reply is an error.
const WRITES: &str = "APPEND DECR DECRBY GETSET HINCRBY HINCRBYFLOAT HMSET HSET INCR INCRBY INCRBYFLOAT LPUSH LSET MSET \
    PSETEX PUBLISH RENAME RPUSH SETEX ZINCRBY";
/// These change data unless their reply is an error, nil, 0 or empty.
const CONDITIONAL_WRITES: &str = "BLMOVE BLPOP BRPOP BRPOPLPUSH BZPOPMAX BZPOPMIN DEL EXPIRE GETDEL HDEL HSETNX LMOVE LPOP \
    LREM MSETNX PEXPIRE RENAMENX RPOP RPOPLPUSH SADD SET SETNX SMOVE SPOP SREM UNLINK XACK XADD ZPOPMAX ZPOPMIN ZREM";
/// The same command again leaves the same data. Redis flags some as writes although they often only read, such as `SORT`.
const OVERWRITES: &str = "BITFIELD DEL EXPIRE EXPIREAT GEORADIUS GEORADIUSBYMEMBER GETEX GETSET HDEL HMSET HSET LSET MSET \
    PERSIST PEXPIRE PEXPIREAT PFADD PSETEX SADD SET SETBIT SETEX SETRANGE SORT SREM UNLINK ZADD ZREM ZREMRANGEBYSCORE";
/// Client libraries send these by themselves, on a new connection or to find a node.
pub(crate) const HANDSHAKE: [&str; 10] = [
    "AUTH", "CLIENT", "COMMAND", "HELLO", "INFO", "PING", "READONLY", "ROLE", "SELECT", "SENTINEL",
];
/// These carry a Lua script, or its hash.
pub(crate) const SCRIPTS: &str = "EVAL EVAL_RO EVALSHA EVALSHA_RO";
/// The kind of a `SET` with the option `GET`. Its reply is the old value, whether it wrote or not.
const SET_WITH_GET: &str = "SET GET";
/// The kind of any command between `MULTI` and its end.
pub(crate) const IN_TRANSACTION: &str = "IN MULTI";
/// After these, replies no longer match commands.
const STREAMS: &str = "MONITOR PSYNC SYNC";

// The beginnings of replies, in the versions 2 and 3 of the protocol.
const ERRORS: [&str; 2] = ["-", "!"];
const NILS: [&str; 3] = ["$-1", "*-1", "_"];
const ZERO_OR_EMPTY: [&str; 3] = [":0\r", "*0\r", "~0\r"];

/// `names` is a list with spaces in between.
pub(crate) fn is_among(name: &str, names: &str) -> bool {
    names.split(' ').any(|one| one == name)
}

pub(crate) fn text(word: &[u8]) -> String {
    String::from_utf8_lossy(word).into_owned()
}

/// Returns the name of a command in capitals, and its kind. Returns `None` if replies may no longer match commands.
pub(crate) fn name_and_kind(command: &[u8]) -> Option<(String, String)> {
    let mut words = resp::words(command);
    let name = text(words.next()?).to_uppercase();
    let is = |word: &[u8], option: &str| word.eq_ignore_ascii_case(option.as_bytes());

    let kind = match &*name {
        // It can switch the replies off.
        "CLIENT" if words.next().is_some_and(|word| is(word, "REPLY")) => return None,
        name if name.is_empty() || is_among(name, STREAMS) => return None,
        // The options follow the key and the value, each of which may be the word `GET` too.
        "SET" if words.skip(2).any(|word| is(word, "GET")) => SET_WITH_GET,
        name => name,
    };
    Some((name.clone(), kind.to_owned()))
}

/// Tells whether a command only reads, leaves the same data when it is retried, or may do anything.
pub(crate) fn access(name: &str, command: &[u8], changes: Changes) -> Access {
    let has_word =
        |option: &[u8]| resp::words(command).any(|word| word.eq_ignore_ascii_case(option));
    let increments = match name {
        "ZADD" => has_word(b"INCR"),
        "BITFIELD" => has_word(b"INCRBY"),
        _ => false,
    };

    if changes == Changes::Nothing {
        Access::Reads
    } else if is_among(name, OVERWRITES) && !increments {
        Access::Overwrites
    } else {
        Access::Any
    }
}

/// Returns the first key of a script, or without keys its code.
pub(crate) fn script_name(command: &[u8]) -> String {
    // EVAL code count key…
    let mut arguments = resp::words(command).skip(1);
    match (arguments.next(), arguments.next(), arguments.next()) {
        (_, Some(count), Some(key)) if count != b"0" => text(key),
        (code, ..) => without_comments(&text(code.unwrap_or_default())),
    }
}

/// Returns the code of a Lua script in one line. It is only a name, so dashes in a string may cut it short.
fn without_comments(script: &str) -> String {
    let mut rest = script;
    if rest.starts_with("#!") {
        rest = rest.split_once('\n').unwrap_or_default().1;
    }

    let mut words = Vec::new();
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

/// Reads the `reply` to a command of this `kind`. Returns `None` if the server has only queued it in a transaction.
///
/// An error counts as no effect. A script may have written before its error, so a sweep names its retry in a note.
pub(crate) fn answer(kind: &str, access: Access, reply: &[u8]) -> Option<Answer> {
    if kind == IN_TRANSACTION && begins_with(reply, &["+QUEUED"]) {
        return None;
    }

    let answer = if begins_with(reply, &ERRORS) {
        Answer::answered("was answered with an error")
    } else if kind == "EXEC" && begins_with(reply, &NILS) {
        Answer::answered("was aborted")
    } else if SUBSCRIPTIONS.contains(&kind) {
        Answer::answered("was confirmed")
    } else {
        Answer::applied(effect_of_success(kind, access, reply))
    };
    Some(answer)
}

/// Returns what a reply that is no error shows. For a kind in neither list of writes, only `access` decides.
fn effect_of_success(kind: &str, access: Access, reply: &[u8]) -> Shown {
    let is_conditional = is_among(kind, CONDITIONAL_WRITES);

    if is_conditional && (begins_with(reply, &NILS) || begins_with(reply, &ZERO_OR_EMPTY)) {
        Shown::ChangedNothing
    } else if is_conditional || is_among(kind, WRITES) {
        Shown::TookEffect
    } else if access == Access::Reads {
        Shown::Executed
    } else {
        Shown::MayHaveTakenEffect
    }
}

fn begins_with(reply: &[u8], beginnings: &[&str]) -> bool {
    let mut beginnings = beginnings.iter();
    beginnings.any(|start| reply.starts_with(start.as_bytes()))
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
            let changes = if name == "HGETALL" {
                Changes::Nothing
            } else {
                Changes::Data
            };
            let read = answer(
                &kind,
                access(&name, &command(words), changes),
                reply.as_bytes(),
            );
            let read = read.map(|answer| (answer.moment, answer.outcome));
            assert_eq!(read, expected, "{words:?}");
        }
    }

    #[test]
    fn retry_of_a_read_that_redis_flags_as_a_write_is_harmless() {
        let of = |words: &[&str]| access(words[0], &command(words), Changes::Data);

        assert_eq!(of(&["SORT", "list"]), Access::Overwrites);
        assert_eq!(of(&["BITFIELD", "b", "GET", "u8", "0"]), Access::Overwrites);
        assert_eq!(
            of(&["BITFIELD", "b", "incrby", "u8", "0", "1"]),
            Access::Any
        );
    }

    #[test]
    fn script_is_named_by_its_key_or_its_code() {
        let script = "#!lua\n--[[\n  Adds a job.\n]]\nlocal n = 1 -- one\n\nreturn n";
        let named = |words: &[&str]| script_name(&command(words));
        assert_eq!(named(&["EVAL", script, "1", "jobs", "x"]), "jobs");
        assert_eq!(named(&["EVAL", script, "0", "x"]), "local n = 1 return n");
    }
}
