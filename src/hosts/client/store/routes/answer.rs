//! An answer of a node. Reads those of the chapter's API in both spellings, and says what is wrong with any other.

use std::collections::BTreeMap;

use reqwest::StatusCode;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use crate::base::text::{clean, cut};
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::hosts::client::data::{RequestError, WriteOutcome};
use crate::model::faults::target::unlike_roles;
use crate::model::wire::data::NodeStatus;

const QUOTED_CHARACTERS: usize = 160;

/// Ends the error for an answer that is no attempt at the chapter's status.
pub(crate) const NO_STATUS: &str = " (so it has other routes than the chapter)";

pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) location: Option<String>,
    /// The body as it came.
    pub(super) text: String,
    /// The same without the white space around it.
    body: String,
    /// By their names in lower case without underscores. `None` unless the body is a JSON object.
    fields: Option<BTreeMap<String, Box<RawValue>>>,
}

fn folded(name: &str) -> String {
    name.replace('_', "").to_lowercase()
}

impl Answer {
    pub(super) fn new(status: StatusCode, location: Option<String>, body: &[u8]) -> Answer {
        let text = String::from_utf8_lossy(body).into_owned();
        let body = text.trim_start_matches('\u{feff}').trim().to_owned();
        let fields = serde_json::from_str::<BTreeMap<String, _>>(&body).ok();
        let fields = fields.map(|fields| {
            fields
                .into_iter()
                .map(|(name, value)| (folded(&name), value))
                .collect()
        });
        Answer {
            status,
            location,
            text,
            body,
            fields,
        }
    }

    pub(super) fn field<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_str(self.fields.as_ref()?.get(&folded(name))?.get()).ok()
    }

    /// Returns the JSON at a pointer (RFC 6901), in which `{{key}}` stands for `key`.
    pub(super) fn at(&self, pointer: &str, key: &str) -> Option<Value> {
        let whole = Value::parse(self.body.as_bytes()).ok()?;
        pointer.split('/').skip(1).try_fold(whole, |json, step| {
            let name = step
                .replace("~1", "/")
                .replace("~0", "~")
                .replace("{{key}}", key);
            match serde_json::from_str::<BTreeMap<String, Value>>(json.as_str()) {
                Ok(mut fields) => fields.remove(&name),
                Err(_) => {
                    let items: Vec<Value> = serde_json::from_str(json.as_str()).ok()?;
                    items.into_iter().nth(name.parse().ok()?)
                }
            }
        })
    }

    /// Returns the status and the beginning of the body.
    pub(super) fn quoted(&self) -> String {
        let words = Vec::from_iter(self.body.split_whitespace().take(2 * QUOTED_CHARACTERS));
        let body = match words.as_slice() {
            [] => " without a body".to_owned(),
            words => format!(": {}", cut(&words.join(" "), 2 * QUOTED_CHARACTERS)),
        };
        let location = self
            .location
            .as_ref()
            .map(|it| format!(" to {}", cut(it, 80)));
        clean(&format!(
            "{}{}{body}",
            self.status,
            location.unwrap_or_default()
        ))
    }

    fn describe(&self, defect: &str) -> String {
        let defect = match self.fields {
            Some(_) => defect,
            None if self.body.is_empty() => {
                return format!("it answered {} without a body", self.status);
            }
            None if self.body.starts_with('<') => " with HTML, not JSON",
            None => " with text that is no JSON object",
        };
        let words: Vec<&str> = self
            .body
            .split_whitespace()
            .take(QUOTED_CHARACTERS)
            .collect();
        format!(
            "it answered {}{defect}: {}",
            self.status,
            clean(&cut(&words.join(" "), QUOTED_CHARACTERS))
        )
    }

    fn unexpected(&self, defect: &str) -> RequestError {
        RequestError::UnexpectedResponse(self.describe(defect))
    }

    /// A program may read an id such as `1` as a number.
    fn id(&self, name: &str) -> Option<String> {
        let id = self.field(name).map(|id: String| unlike_roles(&id));
        id.or_else(|| self.field(name).map(|number: u64| number.to_string()))
    }

    pub(super) fn leader(&self) -> Option<String> {
        self.id("leaderId")
            .filter(|name| !name.eq_ignore_ascii_case("unknown"))
    }

    pub(super) fn node_status(
        &self,
        node: &NodeId,
        leader_id: Option<NodeId>,
    ) -> Result<NodeStatus, RequestError> {
        let has_field = |name| self.field::<Box<RawValue>>(name).is_some();
        let is_foreign = match self.fields {
            Some(_) => !(has_field("nodeId") && has_field("role")),
            // Broken JSON and a page of errors are failed attempts.
            None => !self.body.starts_with(['{', '<']),
        };
        if self.status.is_client_error()
            || self.status == StatusCode::NOT_IMPLEMENTED
            || (self.status == StatusCode::OK && is_foreign)
        {
            let lack = if self.status == StatusCode::OK {
                " without the fields nodeId and role"
            } else {
                ""
            };
            return Err(RequestError::UnexpectedResponse(
                self.describe(lack) + NO_STATUS,
            ));
        }
        if self.status != StatusCode::OK {
            return Err(self.unexpected(""));
        }
        if self.id("nodeId").as_deref() != Some(node.as_str()) {
            return Err(self.unexpected(&format!(
                ", but nodeId is not \"{node}\", the value of NODE_ID"
            )));
        }
        let role = self
            .field("role")
            .and_then(|role: String| serde_json::from_value(role.to_lowercase().into()).ok());
        // A program may hold longer keys than a `Key` accepts from JSON.
        let keys: Option<Vec<String>> = self.field("keys");
        let keys: Option<Vec<Key>> = keys.map(|all| all.iter().map(|key| Key::new(key)).collect());
        Ok(NodeStatus {
            node_id: node.clone(),
            role: role.ok_or_else(|| {
                self.unexpected(", but role is not leader, follower or candidate")
            })?,
            term: self
                .field("term")
                .ok_or_else(|| self.unexpected(", but term is not a whole number"))?,
            leader_id,
            total_keys: self
                .field("totalKeys")
                .unwrap_or(keys.as_ref().map_or(0, Vec::len) as u64),
            keys,
            detail: None,
        })
    }

    pub(super) fn value(&self) -> Result<Option<Value>, RequestError> {
        match self.status {
            StatusCode::OK => self
                .field("value")
                .map(Some)
                .ok_or_else(|| self.unexpected(" without the field value")),
            StatusCode::NOT_FOUND => Ok(None),
            _ => Err(RequestError::Unavailable(self.describe(""))),
        }
    }

    pub(super) fn outcome(
        &self,
        leader: Option<NodeId>,
        is_raft: bool,
    ) -> Result<WriteOutcome, RequestError> {
        let role: Option<String> = self.field("currentRole");
        let is_refusal = match &role {
            Some(role) => !role.eq_ignore_ascii_case("leader"),
            None => self
                .field("error")
                .is_some_and(|error: String| error.eq_ignore_ascii_case("not the leader")),
        };
        match self.status.as_u16() {
            200 | 201 | 204
                if self.field("success") != Some(false) && !self.body.starts_with('<') =>
            {
                Ok(WriteOutcome::Applied {
                    body: String::new(),
                    version: None,
                })
            }
            503 if is_refusal => Ok(WriteOutcome::NotLeader {
                role: role.unwrap_or_else(|| "follower".to_owned()),
                leader: leader.map(|leader| leader.to_string()),
            }),
            503 if is_raft => Err(RequestError::Unavailable(self.describe(""))),
            status @ (400 | 404 | 405 | 413 | 501) if !is_raft => {
                Ok(WriteOutcome::Rejected(status, self.describe("")))
            }
            _ => Err(RequestError::OutcomeUnknown(self.describe(""))),
        }
    }
}
