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

    /// Returns the keys that `scan` has yet to visit, as `node` spells them, sorted.
    async fn listed_keys(&self, node: &NodeId, scan: &Scan) -> Result<Vec<Key>, RequestError> {
        let Some(mut keys) = self.status(node).await?.keys else {
            let why = "its status has no list `keys`".to_owned();
            return Err(RequestError::Unavailable(why));
        };

        if let Some(last) = &scan.cursor {
            keys.retain(|key| key.as_str() > last.as_str());
        }
        keys.sort();
        Ok(keys)
    }

    /// The cursor has the node's own spelling, so that a page asks only about its own keys.
    pub(super) async fn page(&self, node: &NodeId, scan: &Scan) -> Result<Page, RequestError> {
        let mut page = Page::default();
        let mut bytes = 0;

        for listed in self.listed_keys(node, scan).await? {
            let key = self.written_as(node, listed.clone()).await?;
            if !key.as_str().as_bytes().starts_with(&scan.prefix) {
                continue;
            }

            let value = if scan.keys_only {
                Vec::new()
            } else if let Some((value, _)) = self.get(node, &key, Consistency::Local).await? {
                to_stored(&value)
            } else {
                // A client has deleted the key meanwhile.
                continue;
            };

            bytes += value.len();
            let key = key.as_str().into();
            page.entries.push(RawEntry { key, value });

            let is_full = page.entries.len() == PAGE_VALUES || bytes > PAGE_BYTES;
            if is_full && !scan.keys_only {
                page.next = Some(listed.as_str().to_owned());
                break;
            }
        }

        page.entries.sort_by(|one, other| one.key.cmp(&other.key));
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
