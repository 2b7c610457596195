//! The tables of `put`, `get`, `delete` and `cas`, and the results that they can expect.

use std::fmt;

use clap::ValueEnum;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value as Json;

use crate::model::faults::target::Target;
use crate::model::wire::data::WantedConsistency;

/// `put = { key = "name", value = "Alice" }`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct PutTable {
    pub key: String,
    pub value: Json,
    /// Default: the leader.
    pub node: Option<Target>,
    /// Default: `done`.
    pub expect: Option<ExpectedReplies>,
}

/// `get = { key = "name", node = "node-2", expect = { value = "Alice" } }`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct GetTable {
    pub key: String,
    /// Default: the leader.
    pub node: Option<Target>,
    /// Default: `local`.
    pub consistency: Option<ReadLevel>,
    /// Default: any result.
    pub expect: Option<ExpectedReplies>,
}

/// `delete = { key = "name" }`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct DeleteTable {
    pub key: String,
    /// Default: the leader.
    pub node: Option<Target>,
    /// Default: `done`.
    pub expect: Option<ExpectedReplies>,
}

/// `cas = { key = "name", from = "Alice", value = "Bob" }`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct CasTable {
    pub key: String,
    /// The expected value. Without it, the key must not exist.
    pub from: Option<Json>,
    pub value: Json,
    /// Default: the leader.
    pub node: Option<Target>,
    /// Default: `done`.
    pub expect: Option<ExpectedReplies>,
}

/// The names that the query `?consistency=` of a node accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct ReadLevel(pub(crate) WantedConsistency);

impl TryFrom<String> for ReadLevel {
    type Error = String;

    fn try_from(name: String) -> Result<ReadLevel, String> {
        let wanted = WantedConsistency::from_str(&name, false);
        wanted.map(ReadLevel).map_err(|_| {
            format!(
                "{name} is no consistency: expected local (or eventual), leader, \
                linearizable (or strong), or read_your_writes"
            )
        })
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ExpectedReply {
    Applied,
    NotFound,
    PreconditionFailed,
    /// The node does not lead, and the operation had no effect.
    NotLeader,
    /// The node cannot promise the requested consistency.
    Refused,
    Unreachable,
    Unknown,
    Value(Json),
}

/// The accepted results of an operation.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ExpectedReplies(pub Vec<ExpectedReply>);

/// `expect = { value = "Alice" }`
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ValueTable {
    value: Json,
}

const REPLIES: &str = "\"done\", 404, \"unmet\", \"not-leader\", \"refused\", \
    \"unreachable\", \"unknown\", { value = … }, or a list of them";

fn reply(word: &str) -> Option<ExpectedReply> {
    Some(match word {
        "done" => ExpectedReply::Applied,
        "404" => ExpectedReply::NotFound,
        "unmet" => ExpectedReply::PreconditionFailed,
        "not-leader" => ExpectedReply::NotLeader,
        "refused" => ExpectedReply::Refused,
        "unreachable" => ExpectedReply::Unreachable,
        "unknown" => ExpectedReply::Unknown,
        _ => return None,
    })
}

impl<'de> Deserialize<'de> for ExpectedReplies {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ExpectedReplies, D::Error> {
        struct ExpectedRepliesVisitor;
        impl<'de> Visitor<'de> for ExpectedRepliesVisitor {
            type Value = ExpectedReplies;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(REPLIES)
            }

            fn visit_i64<E: Error>(self, number: i64) -> Result<ExpectedReplies, E> {
                self.visit_str(&number.to_string())
            }

            fn visit_str<E: Error>(self, word: &str) -> Result<ExpectedReplies, E> {
                let reply = reply(word);
                let reply = reply.ok_or_else(|| E::custom(format!("expected {REPLIES}")))?;
                Ok(ExpectedReplies(vec![reply]))
            }

            fn visit_seq<A: SeqAccess<'de>>(
                self,
                mut list: A,
            ) -> Result<ExpectedReplies, A::Error> {
                let mut replies = Vec::new();
                while let Some(ExpectedReplies(nested)) = list.next_element()? {
                    replies.extend(nested);
                }
                if replies.is_empty() {
                    return Err(A::Error::custom(format!(
                        "the list is empty: expected {REPLIES}"
                    )));
                }
                Ok(ExpectedReplies(replies))
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<ExpectedReplies, A::Error> {
                let table = ValueTable::deserialize(MapAccessDeserializer::new(map))?;
                Ok(ExpectedReplies(vec![ExpectedReply::Value(table.value)]))
            }
        }
        deserializer.deserialize_any(ExpectedRepliesVisitor)
    }
}
