//! What the chapter's contract offers beyond its routes: a node lists its keys, and need not decode a path.

use reqwest::{Method, StatusCode};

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
const PAGE: (usize, usize) = (500, 4 << 20);

impl RoutesClient {
    /// Returns the leader that `answer` names by its id or by an address.
    pub(super) fn chapter_leader(&self, answer: &Answer) -> Option<NodeId> {
        let name = answer.leader()?;
        // A program may know its machine by any name, so the port decides.
        let at_address = name.rsplit_once(':').and_then(|(_, port)| {
            let named = |name: &str| self.transport.named(name);
            named(&format!(":{port}")).or_else(|| named(&name))
        });
        at_address.or_else(|| name.parse().ok())
    }

    /// A program that does not decode paths lists `a b` as `a%20b`, and repeats that spelling when asked for it.
    async fn written_as(&self, node: &NodeId, listed: Key) -> Result<Key, RequestError> {
        let path = format!("/key/{}", listed.as_str());
        let Some(decoded) = decode(&path).ok().filter(|key| *key != listed) else {
            return Ok(listed);
        };
        let request = Request {
            method: Method::GET,
            path,
            body: None,
        };
        let answer = self.transport.send(node, &request).await?;
        let is_raw =
            answer.status == StatusCode::OK && answer.field("key") != Some(decoded.clone());
        Ok(if is_raw { decoded } else { listed })
    }

    async fn keys(&self, node: &NodeId, scan: &Scan) -> Result<Vec<Key>, RequestError> {
        let unlisted = || RequestError::Unavailable("its status has no list `keys`".to_owned());
        let mut keys = Vec::new();
        for listed in self.status(node).await?.keys.ok_or_else(unlisted)? {
            keys.push(self.written_as(node, listed).await?);
        }
        keys.retain(|key| {
            key.as_str().as_bytes().starts_with(&scan.prefix)
                && Some(key.as_str()) > scan.cursor.as_deref()
        });
        keys.sort();
        Ok(keys)
    }

    pub(super) async fn page(&self, node: &NodeId, scan: &Scan) -> Result<Page, RequestError> {
        let (mut page, mut bytes) = (Page::default(), 0);
        for key in self.keys(node, scan).await? {
            let value = if scan.keys_only {
                Vec::new()
            } else if let Some((value, _)) = self.get(node, &key, Consistency::Local).await? {
                to_stored(&value)
            } else {
                continue;
            };
            bytes += value.len();
            page.entries.push(RawEntry {
                key: key.as_str().into(),
                value,
            });
            if !scan.keys_only && (page.entries.len() == PAGE.0 || bytes > PAGE.1) {
                page.next = Some(key.as_str().to_owned());
                break;
            }
        }
        Ok(page)
    }
}

/// Encodes only what `curl` users must encode too, because the chapter's programs do not decode.
pub(super) fn key_path(key: &Key) -> String {
    let mut path = encode_key(key);
    let has_dot_segment = key
        .as_str()
        .split('/')
        .any(|segment| matches!(segment, "." | ".."));
    for plain in "/.:@,=+!$&'()*"
        .chars()
        .filter(|plain| *plain != '/' || !has_dot_segment)
    {
        path = path.replace(&format!("%{:02X}", plain as u8), &plain.to_string());
    }
    format!("/key/{path}")
}
