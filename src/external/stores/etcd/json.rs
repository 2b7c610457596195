//! The JSON of etcd's gateway. It has bytes in base64 and 64-bit numbers in strings, and omits fields that are zero.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

pub(super) fn encode(bytes: impl AsRef<[u8]>) -> String {
    STANDARD.encode(bytes)
}

fn bytes<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
    STANDARD
        .decode(String::deserialize(from)?)
        .map_err(D::Error::custom)
}

fn number<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
    String::deserialize(from)?.parse().map_err(D::Error::custom)
}

/// Its ids are required, so that the 200 of another program passes for no acknowledgement.
#[derive(Deserialize)]
pub(super) struct Header {
    #[serde(deserialize_with = "number")]
    pub(super) cluster_id: u64,
    #[serde(deserialize_with = "number")]
    pub(super) member_id: u64,
    #[serde(default, deserialize_with = "number")]
    pub(super) revision: u64,
}

#[derive(Deserialize)]
pub(super) struct Status {
    pub(super) header: Header,
    #[serde(default, deserialize_with = "number")]
    pub(super) leader: u64,
    /// The term of the last applied entry.
    #[serde(default, rename = "raftTerm", deserialize_with = "number")]
    pub(super) term: u64,
}

impl Status {
    pub(super) fn leads(&self) -> bool {
        self.leader == self.header.member_id
    }
}

#[derive(Deserialize)]
pub(super) struct Range {
    pub(super) header: Header,
    #[serde(default)]
    pub(super) kvs: Vec<KeyValue>,
    #[serde(default)]
    pub(super) more: bool,
    /// Counts the whole range, whatever the limit.
    #[serde(default, deserialize_with = "number")]
    pub(super) count: u64,
}

#[derive(Deserialize)]
pub(super) struct KeyValue {
    #[serde(deserialize_with = "bytes")]
    pub(super) key: Vec<u8>,
    #[serde(default, deserialize_with = "bytes")]
    pub(super) value: Vec<u8>,
    #[serde(deserialize_with = "number")]
    pub(super) mod_revision: u64,
    /// The id of its lease, if it has one.
    pub(super) lease: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct Txn {
    pub(super) header: Header,
    #[serde(default)]
    pub(super) succeeded: bool,
    #[serde(default)]
    pub(super) responses: Vec<TxnResponse>,
}

#[derive(Deserialize)]
pub(super) enum TxnResponse {
    #[serde(rename = "response_put")]
    Put {},
    #[serde(rename = "response_delete_range")]
    Delete {
        #[serde(default, deserialize_with = "number")]
        deleted: u64,
    },
    #[serde(rename = "response_range")]
    Range {
        #[serde(default)]
        kvs: Vec<KeyValue>,
    },
}

#[derive(Deserialize)]
pub(super) struct MemberList {
    pub(super) members: Vec<ListedMember>,
}

#[derive(Deserialize)]
pub(super) struct ListedMember {
    #[serde(rename = "ID", deserialize_with = "number")]
    pub(super) id: u64,
    #[serde(default)]
    pub(super) name: String,
    #[serde(default, rename = "clientURLs")]
    pub(super) client_urls: Vec<String>,
}

#[derive(Deserialize)]
pub(super) struct Token {
    pub(super) token: String,
}

#[derive(Deserialize)]
pub(super) struct User {
    #[serde(default)]
    pub(super) roles: Vec<String>,
}

#[derive(Deserialize)]
pub(super) struct UserRole {
    #[serde(default)]
    pub(super) perm: Vec<Permission>,
}

#[derive(Deserialize)]
pub(super) struct Permission {
    /// `WRITE`, `READWRITE`, or absent for reading.
    #[serde(default, rename = "permType")]
    pub(super) kind: String,
    #[serde(default, deserialize_with = "bytes")]
    pub(super) key: Vec<u8>,
    #[serde(default, deserialize_with = "bytes")]
    pub(super) range_end: Vec<u8>,
}

#[derive(Deserialize)]
pub(super) struct Error {
    pub(super) message: String,
}
