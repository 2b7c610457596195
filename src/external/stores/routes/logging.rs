//! Tells a grader what each response was taken for, and which list of the routes decides that.

use super::RoutesClient;
use super::answer::Answer;
use super::description::AnswerList;
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::client::data::{RequestError, WriteOutcome};
use crate::stores::WriteResult;
use crate::stores::bytes::compact;
use crate::stores::responses::{Meaning, Method, Response, ResponseLog, Rule};

/// A request in the log that awaits its response.
pub(super) struct OpenRequest<'a> {
    client: &'a RoutesClient,
    log: &'a ResponseLog,
    number: usize,
}

impl RoutesClient {
    /// Returns `None` unless a grader has asked for the responses.
    pub(super) fn log_request(
        &self,
        node: &NodeId,
        key: &Key,
        method: impl FnOnce() -> Method,
    ) -> Option<OpenRequest<'_>> {
        let log = self.response_log.get()?;

        Some(OpenRequest {
            client: self,
            log,
            number: log.begin(node, key, method()),
        })
    }

    fn rule(&self, list: &'static str, stated: Option<&AnswerList>) -> Rule {
        if self.routes.is_chapter {
            return Rule::Contract;
        }

        match stated {
            Some(stated) => Rule::Listed {
                list,
                place: self.routes.place(stated.line),
            },
            None => Rule::Default {
                list,
                file: self.routes.file.clone(),
            },
        }
    }
}

impl OpenRequest<'_> {
    pub(super) fn complete_read(
        self,
        answer: &Answer,
        key: &Key,
        found: &Result<Option<Value>, RequestError>,
    ) {
        let routes = &self.client.routes;
        let meaning = match found {
            Ok(Some(value)) => Meaning::Found(compact(value)),
            Ok(None) => Meaning::Absent,
            Err(_) if routes.refuses_read(answer, key) => Meaning::Refused,
            Err(_) => Meaning::Unclear,
        };

        let rule = match meaning {
            Meaning::Refused => self.client.rule("not-done", routes.not_done.as_ref()),
            _ => self.client.rule("absent", routes.absent.as_ref()),
        };
        self.complete(answer, meaning, rule);
    }

    pub(super) fn complete_write(self, answer: &Answer, outcome: &WriteResult) {
        let routes = &self.client.routes;
        let meaning = match outcome {
            Ok(WriteOutcome::Applied { .. }) => Meaning::Acknowledged,
            Ok(WriteOutcome::NoSuchKey) => Meaning::Absent,
            Ok(_) | Err(RequestError::Unavailable(_)) => Meaning::Refused,
            Err(_) => Meaning::Unclear,
        };

        let rule = match meaning {
            Meaning::Refused => self.client.rule("not-done", routes.not_done.as_ref()),
            Meaning::Absent => self.client.rule("absent", routes.absent.as_ref()),
            _ => self.client.rule("done", routes.done.as_ref()),
        };
        self.complete(answer, meaning, rule);
    }

    fn complete(self, answer: &Answer, meaning: Meaning, rule: Rule) {
        let response = Response {
            quoted: answer.quoted(),
            meaning,
            rule,
        };
        self.log.complete(self.number, response);
    }
}
