//! Tells a grader whether an answer that is no success can mean "no leader yet".
//!
//! The result of an operation says only whether it took effect. So the client also keeps its latest bad answer, and
//! the grader takes it after an operation has failed.

use super::RoutesClient;
use super::answer::Answer;
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::stores::{BadAnswer, Badness};

impl RoutesClient {
    /// Returns `None` for a status such as 500 or 429, which may or may not pass with time.
    fn badness(&self, answer: &Answer, key: &Key) -> Option<Badness> {
        if self.routes.is_not_done(answer, key) {
            return Some(Badness::Temporary);
        }

        match answer.status.as_u16() {
            // The node redirects the client, or is unavailable.
            301 | 302 | 307 | 308 | 503 => Some(Badness::Temporary),
            // The request is pending, has timed out, conflicts with another, or has come too early or too often.
            202 | 408 | 409 | 421 | 423 | 425 | 429 => None,
            // The chapter's contract forbids the rest. With a user's routes, the mistake may also be in the file.
            200..=299 | 400..=499 | 501 if self.routes.is_chapter => Some(Badness::Wrong),
            200..=299 | 400..=499 | 501 => Some(Badness::Suspect),
            _ => None,
        }
    }

    pub(super) fn note_bad_answer(&self, node: &NodeId, key: &Key, answer: &Answer, text: &str) {
        *self.bad_answer.lock() = self.badness(answer, key).map(|badness| BadAnswer {
            badness,
            text: text.to_owned(),
            node: node.clone(),
            key: key.clone(),
        });
    }
}
