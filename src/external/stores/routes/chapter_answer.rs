//! Reads an answer by the contract of the course chapter, and says what is wrong with one that breaks it.
//!
//! The programs are written by students in any language, so the errors are precise, and in the student's language.

use reqwest::StatusCode;
use serde_json::value::RawValue;

use super::answer::Answer;
use crate::base::event::event_text::say;
use crate::base::text::clean;
use crate::base::types::{NodeId, Role};
use crate::base::value::{Key, Value};
use crate::client::data::{RequestError, WriteOutcome};
use crate::model::faults::target::unlike_roles;
use crate::model::wire::data::NodeStatus;
use crate::stores::ProbeFailure;

const MAX_QUOTED_CHARACTERS: usize = 160;

impl Answer {
    /// Reads the answer of `node` to `GET /status`.
    pub(super) fn node_status(
        &self,
        node: &NodeId,
        leader_id: Option<NodeId>,
    ) -> Result<NodeStatus, ProbeFailure> {
        self.check_is_status()?;
        let wrong = |defect: String| Err(ProbeFailure::Wrong(self.describe_with(&defect)));

        if self.id("nodeId").as_deref() != Some(node.as_str()) {
            return wrong(say!(
                self.lang,
                ", but nodeId is not \"{node}\", the value of NODE_ID",
                ", mais nodeId n'est pas \"{node}\", la valeur de NODE_ID"
            ));
        }
        let Some(role) = self.role() else {
            return wrong(say!(
                self.lang,
                ", but role is not leader, follower or candidate",
                ", mais role n'est ni leader, ni follower, ni candidate"
            ));
        };
        let Some(term) = self.field("term") else {
            return wrong(say!(
                self.lang,
                ", but term is not a whole number",
                ", mais term n'est pas un entier"
            ));
        };

        let keys = self.keys();
        let listed = keys.as_ref().map_or(0, Vec::len) as u64;
        Ok(NodeStatus {
            node_id: node.clone(),
            role,
            term,
            leader_id,
            total_keys: self.field("totalKeys").unwrap_or(listed),
            keys,
            detail: None,
        })
    }

    /// Tells a program with another API, which needs a file of routes, from one whose status has failed.
    fn check_is_status(&self) -> Result<(), ProbeFailure> {
        if self.status.is_client_error() || self.status == StatusCode::NOT_IMPLEMENTED {
            return Err(ProbeFailure::OtherRoutes(self.describe()));
        }
        if self.status != StatusCode::OK {
            return Err(ProbeFailure::Wrong(self.describe()));
        }

        let has_field = |name| self.field::<Box<RawValue>>(name).is_some();
        let is_attempt_at_status = if self.is_json_object() {
            has_field("nodeId") && has_field("role")
        } else {
            // Broken JSON and an error page count as failed attempts.
            self.body().starts_with(['{', '<'])
        };
        if is_attempt_at_status {
            return Ok(());
        }

        Err(ProbeFailure::OtherRoutes(self.describe_with(&say!(
            self.lang,
            " without the fields nodeId and role",
            " sans les champs nodeId et role"
        ))))
    }

    /// Reads the answer to a read. `Ok(None)` is an absent key.
    pub(super) fn value(&self) -> Result<Option<Value>, RequestError> {
        match self.status {
            StatusCode::OK => self.field("value").map(Some).ok_or_else(|| {
                RequestError::UnexpectedResponse(self.describe_with(" without the field value"))
            }),
            StatusCode::NOT_FOUND => Ok(None),
            _ => Err(RequestError::Unavailable(self.describe())),
        }
    }

    /// Reads the answer to a write. The contract in `manual/student.md` says which answers rule out an effect:
    ///
    /// - `chapter`: the 503 of a node that does not lead, and 400, 404, 405, 413 and 501.
    /// - `raft`: each 503, and no other status.
    ///
    /// Any other failure leaves the outcome unknown, and so does a 2xx with `"success": false` or with HTML.
    pub(super) fn outcome(
        &self,
        leader: Option<NodeId>,
        is_raft: bool,
    ) -> Result<WriteOutcome, RequestError> {
        let reports_failure = self.field("success") == Some(false) || self.is_html();

        match self.status.as_u16() {
            200 | 201 | 204 if !reports_failure => Ok(WriteOutcome::Applied {
                body: String::new(),
                version: None,
            }),
            503 if self.says_not_leader() => Ok(WriteOutcome::NotLeader {
                role: self
                    .field("currentRole")
                    .unwrap_or_else(|| "follower".to_owned()),
                leader: leader.map(|leader| leader.to_string()),
            }),
            503 if is_raft => Err(RequestError::Unavailable(self.describe())),
            status @ (400 | 404 | 405 | 413 | 501) if !is_raft => {
                Ok(WriteOutcome::Rejected(status, self.describe()))
            }
            _ => Err(RequestError::OutcomeUnknown(self.describe())),
        }
    }

    fn says_not_leader(&self) -> bool {
        if let Some(role) = self.field::<String>("currentRole") {
            return !role.eq_ignore_ascii_case("leader");
        }

        self.field::<String>("error")
            .is_some_and(|error| error.eq_ignore_ascii_case("not the leader"))
    }

    pub(super) fn leader(&self) -> Option<String> {
        self.id("leaderId")
            .filter(|name| !name.eq_ignore_ascii_case("unknown"))
    }

    /// Returns the node id in the field `name`. A program may read an id such as `1` as a number.
    ///
    /// A name that is also a role, such as `leader`, becomes `leader-node`, because no target could select it.
    fn id(&self, name: &str) -> Option<String> {
        match self.field::<String>(name) {
            Some(id) => Some(unlike_roles(&id)),
            None => self.field::<u64>(name).map(|number| number.to_string()),
        }
    }

    fn role(&self) -> Option<Role> {
        let word: String = self.field("role")?;
        serde_json::from_value(word.to_lowercase().into()).ok()
    }

    /// A program may hold longer keys than a `Key` accepts from JSON.
    fn keys(&self) -> Option<Vec<Key>> {
        let keys: Vec<String> = self.field("keys")?;
        Some(keys.iter().map(|key| Key::new(key)).collect())
    }

    fn is_html(&self) -> bool {
        self.body().starts_with('<')
    }

    fn describe(&self) -> String {
        self.describe_with("")
    }

    /// Quotes the answer, with `defect` after its status: `it answered 200 OK without the field value: {}`.
    ///
    /// If the body is empty or no JSON object, the text says that in place of `defect`.
    fn describe_with(&self, defect: &str) -> String {
        let status = self.status;
        if self.body().is_empty() {
            let what = say!(self.lang, "{status} without a body", "{status} sans corps");
            return self.answered(&what);
        }

        let defect = if self.is_json_object() {
            defect.to_owned()
        } else if self.is_html() {
            say!(
                self.lang,
                " with HTML, not JSON",
                " avec du HTML au lieu de JSON"
            )
        } else {
            say!(
                self.lang,
                " with text that is no JSON object",
                " avec un texte qui n'est pas un objet JSON"
            )
        };

        let body = clean(&self.excerpt(MAX_QUOTED_CHARACTERS));
        self.answered(&format!("{status}{defect}: {body}"))
    }
}
