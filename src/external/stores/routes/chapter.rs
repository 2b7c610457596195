//! What the chapter's contract offers beyond its routes: a node lists its keys, and need not decode a path.

use reqwest::StatusCode;

use super::RoutesClient;
use super::answer::Answer;
use super::request::Request;
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::client::data::{RequestError, encode_key};
use crate::model::wire::data::Consistency;
use crate::model::wire::key::decode;
use crate::stores::bytes::to_stored;
use crate::stores::{Page, RawEntry, Scan, StoreClient};

/// A page of a scan ends after this many values or bytes.
const PAGE_VALUES: usize = 500;
const PAGE_BYTES: usize = 4 << 20;

/// `curl` sends these characters of a path as they are.
const PLAIN_CHARACTERS: &str = "/.:@,=+!$&'()*";

impl RoutesClient {
    /// Returns the leader that `answer` names by its id or by an address.
    pub(super) fn chapter_leader(&self, answer: &Answer) -> Option<NodeId> {
        let name = answer.leader()?;

        // A program may know its machine by any name, so the port decides.
        if let Some((_, port)) = name.rsplit_once(':') {
            let by_port = self.transport.named(&format!(":{port}"));
            if let Some(node) = by_port.or_else(|| self.transport.named(&name)) {
                return Some(node);
            }
        }
        name.parse().ok()
    }

    /// Returns the key that a client has written, for one that `node` lists.
    ///
    /// A program that does not decode paths lists `a b` as `a%20b`. But a client may also have written `a%20b`. A read
    /// of the path `/key/a%20b` tells the two apart: only a program that does not decode finds it, and repeats that
    /// spelling.
    async fn written_as(&self, node: &NodeId, listed: Key) -> Result<Key, RequestError> {
        let path = format!("/key/{}", listed.as_str());
        let decoded = match decode(&path) {
            Ok(decoded) if decoded != listed => decoded,
            _ => return Ok(listed),
        };

        let answer = self.transport.send(node, &Request::get(path)).await?;
        let is_undecoded =
            answer.status == StatusCode::OK && answer.field("key") != Some(decoded.clone());
        Ok(if is_undecoded { decoded } else { listed })
    }

    /// Returns the keys that `scan` has yet to visit, sorted.
    async fn keys(&self, node: &NodeId, scan: &Scan) -> Result<Vec<Key>, RequestError> {
        let Some(listed_keys) = self.status(node).await?.keys else {
            let why = "its status has no list `keys`".to_owned();
            return Err(RequestError::Unavailable(why));
        };

        let mut keys = Vec::new();
        for listed in listed_keys {
            let key = self.written_as(node, listed).await?;

            let cursor = scan.cursor.as_deref();
            let is_unvisited = cursor.is_none_or(|last| key.as_str() > last);
            if is_unvisited && key.as_str().as_bytes().starts_with(&scan.prefix) {
                keys.push(key);
            }
        }

        keys.sort();
        Ok(keys)
    }

    pub(super) async fn page(&self, node: &NodeId, scan: &Scan) -> Result<Page, RequestError> {
        let keys = self.keys(node, scan).await?;
        let entry = |key: &Key, value| RawEntry {
            key: key.as_str().into(),
            value,
        };

        let mut page = Page::default();
        if scan.keys_only {
            page.entries = keys.iter().map(|key| entry(key, Vec::new())).collect();
            return Ok(page);
        }

        let mut bytes = 0;
        for key in keys {
            // A client may have deleted the key meanwhile.
            let Some((value, _)) = self.get(node, &key, Consistency::Local).await? else {
                continue;
            };

            let value = to_stored(&value);
            bytes += value.len();
            page.entries.push(entry(&key, value));

            if page.entries.len() == PAGE_VALUES || bytes > PAGE_BYTES {
                page.next = Some(key.as_str().to_owned());
                break;
            }
        }
        Ok(page)
    }
}

/// Encodes only what `curl` users must encode too, because the chapter's programs do not decode.
pub(super) fn key_path(key: &Key) -> String {
    // The HTTP client would resolve `a/../b` to `b`, so the slashes of such a key stay encoded.
    let mut segments = key.as_str().split('/');
    let has_dot_segment = segments.any(|segment| matches!(segment, "." | ".."));

    let mut path = encode_key(key);
    for plain in PLAIN_CHARACTERS.chars() {
        if plain != '/' || !has_dot_segment {
            path = path.replace(&format!("%{:02X}", plain as u8), &plain.to_string());
        }
    }
    format!("/key/{path}")
}
