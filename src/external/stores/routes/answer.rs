//! An answer of a node. Reads those of the chapter's API in both spellings, and says what is wrong with any other.

use std::collections::BTreeMap;

use reqwest::StatusCode;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use crate::base::event::event_text::{Lang, say};
use crate::base::order::CollectMap;
use crate::base::text::{clean, cut};
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::client::data::{RequestError, WriteOutcome};
use crate::model::faults::target::unlike_roles;
use crate::model::wire::data::NodeStatus;
use crate::stores::ProbeFailure;

const QUOTED_CHARACTERS: usize = 160;

pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) location: Option<String>,
    /// The language in which errors describe it.
    pub(super) lang: Lang,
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
                .collect_map()
        });
        Answer {
            status,
            location,
            lang: Lang::En,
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
            [] => say!(self.lang, " without a body", " sans corps"),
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

    /// Begins an error with what came: `it answered 404 Not Found`.
    pub(super) fn answered(&self, what: &str) -> String {
        say!(self.lang, "it answered {what}", "il a répondu {what}")
    }

    fn describe(&self, defect: &str) -> String {
        let defect = match self.fields {
            Some(_) => defect,
            None if self.body.is_empty() => {
                let status = self.status;
                return self.answered(&say!(
                    self.lang,
                    "{status} without a body",
                    "{status} sans corps"
                ));
            }
            None if self.body.starts_with('<') => &say!(
                self.lang,
                " with HTML, not JSON",
                " avec du HTML au lieu de JSON"
            ),
            None => &say!(
                self.lang,
                " with text that is no JSON object",
                " avec un texte qui n'est pas un objet JSON"
            ),
        };
        let words = Vec::from_iter(self.body.split_whitespace().take(QUOTED_CHARACTERS));
        let body = clean(&cut(&words.join(" "), QUOTED_CHARACTERS));
        self.answered(&format!("{}{defect}: {body}", self.status))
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
    ) -> Result<NodeStatus, ProbeFailure> {
        let has_field = |name| self.field::<Box<RawValue>>(name).is_some();
        let is_foreign = match self.fields {
            Some(_) => !(has_field("nodeId") && has_field("role")),
            // Broken JSON and a page of errors are failed attempts.
            None => !self.body.starts_with(['{', '<']),
        };
        let (lang, wrong) = (self.lang, |defect: &str| {
            ProbeFailure::Wrong(self.describe(defect))
        });
        if self.status == StatusCode::OK && is_foreign {
            let lack = say!(
                lang,
                " without the fields nodeId and role",
                " sans les champs nodeId et role"
            );
            return Err(ProbeFailure::OtherRoutes(self.describe(&lack)));
        }
        if self.status.is_client_error() || self.status == StatusCode::NOT_IMPLEMENTED {
            return Err(ProbeFailure::OtherRoutes(self.describe("")));
        }
        if self.status != StatusCode::OK {
            return Err(wrong(""));
        }
        if self.id("nodeId").as_deref() != Some(node.as_str()) {
            return Err(wrong(&say!(
                lang,
                ", but nodeId is not \"{node}\", the value of NODE_ID",
                ", mais nodeId n'est pas \"{node}\", la valeur de NODE_ID"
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
                wrong(&say!(
                    lang,
                    ", but role is not leader, follower or candidate",
                    ", mais role n'est ni leader, ni follower, ni candidate"
                ))
            })?,
            term: self.field("term").ok_or_else(|| {
                wrong(&say!(
                    lang,
                    ", but term is not a whole number",
                    ", mais term n'est pas un entier"
                ))
            })?,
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
            StatusCode::OK => self.field("value").map(Some).ok_or_else(|| {
                RequestError::UnexpectedResponse(self.describe(" without the field value"))
            }),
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
