//! Reads the answers of the chapter's API in both spellings, and says what is wrong with any other answer.

use std::collections::BTreeMap;

use reqwest::StatusCode;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use crate::base::text::{clean, cut};
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::hosts::client::data::{RequestError, WriteOutcome};
use crate::model::wire::data::NodeStatus;

const QUOTED_CHARACTERS: usize = 160;

pub(super) struct Answer {
    pub(super) status: StatusCode,
    body: String,
    /// By their names in lower case without underscores. `None` unless the body is a JSON object.
    fields: Option<BTreeMap<String, Box<RawValue>>>,
}

fn folded(name: &str) -> String {
    name.replace('_', "").to_lowercase()
}

impl Answer {
    pub(super) fn new(status: StatusCode, body: &[u8]) -> Answer {
        let body = String::from_utf8_lossy(body)
            .trim_start_matches('\u{feff}')
            .trim()
            .to_owned();
        let fields = serde_json::from_str::<BTreeMap<String, _>>(&body).ok();
        let fields = fields.map(|fields| {
            fields
                .into_iter()
                .map(|(name, value)| (folded(&name), value))
                .collect()
        });
        Answer {
            status,
            body,
            fields,
        }
    }

    pub(super) fn field<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_str(self.fields.as_ref()?.get(&folded(name))?.get()).ok()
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
        self.field(name)
            .or_else(|| self.field(name).map(|number: u64| number.to_string()))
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
