//! What a file of routes says about a store, and what the store can do by that. `file` reads it from TOML.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;

use reqwest::header::HeaderMap;

use super::answer::Answer;
use super::pattern::Pattern;
use super::request::{Route, Values};
use crate::base::sync::Mutex;
use crate::base::value::Key;
use crate::model::wire::data::Consistency;
use crate::model::wire::store::ClientCapabilities;

/// The routes of the course chapter, with comments for a user who edits them.
pub(crate) const CHAPTER: &str = include_str!("chapter.toml");

/// How to talk to a store over HTTP. The fields have the names of the keys in the file, which `chapter.toml` explains.
#[derive(Debug)]
pub(crate) struct Routes {
    /// The name of the file, for messages.
    pub(super) file: String,
    pub(super) values: Values,
    pub(super) headers: HeaderMap,

    pub(super) put: Route,
    pub(super) get: Route,
    pub(super) delete: Option<Route>,
    pub(super) status: Option<Route>,
    pub(super) setup: Option<Route>,

    // The further keys of `[get]`.
    pub(super) value: Option<Pointer>,
    pub(super) around: Option<Around>,
    pub(super) is_leader_only: bool,

    // The further keys of `[status]`.
    pub(super) role: Option<Pointer>,
    pub(super) term: Option<Pointer>,
    pub(super) leader: Option<Pointer>,
    pub(super) leads: Option<Vec<String>>,
    pub(super) elections: Elections,

    // The keys of `[answers]`.
    pub(super) done: Option<AnswerList>,
    pub(super) not_done: Option<AnswerList>,
    pub(super) absent: Option<AnswerList>,

    /// The chapter's contract demands more of the answers than a file can say, and lists keys.
    pub(super) is_chapter: bool,
    /// Whether the trial has passed. One trial serves all clusters of a command.
    pub(super) is_tried: AtomicBool,
    /// The wording of each answer for an absent key in the trial.
    pub(super) absences: Mutex<BTreeSet<Wording>>,
}

/// The words in which an answer reports a failure, in lower case.
pub(super) type Wording = BTreeSet<String>;

/// A place in the JSON of an answer (RFC 6901), with its line in the file.
#[derive(Debug)]
pub(super) struct Pointer {
    pub(super) path: String,
    pub(super) line: usize,
}

/// The text before and after a value that was read. Both may contain `{{key}}`.
#[derive(Debug)]
pub(super) struct Around {
    pub(super) before: String,
    pub(super) after: String,
}

impl Around {
    /// Returns the value in `text`, if the text around it fits.
    pub(super) fn strip<'a>(&self, text: &'a str, key: &Key) -> Option<&'a str> {
        let before = self.before.replace("{{key}}", key.as_str());
        let after = self.after.replace("{{key}}", key.as_str());
        text.strip_prefix(&before)?.strip_suffix(&after)
    }
}

/// A list in `[answers]`, with its line in the file.
#[derive(Debug)]
pub(super) struct AnswerList {
    pub(super) patterns: Vec<Pattern>,
    pub(super) line: usize,
}

impl AnswerList {
    pub(super) fn matches(&self, answer: &Answer, key: &Key) -> bool {
        let mut patterns = self.patterns.iter();
        patterns.any(|pattern| pattern.matches(answer, key.as_str()))
    }
}

/// What the key `elections` says.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Elections {
    Unstated,
    Held,
    FixedLeader,
}

impl From<Option<bool>> for Elections {
    fn from(stated: Option<bool>) -> Elections {
        match stated {
            None => Elections::Unstated,
            Some(true) => Elections::Held,
            Some(false) => Elections::FixedLeader,
        }
    }
}

impl Routes {
    /// Returns the description that holds without a file.
    pub(crate) fn chapter() -> Routes {
        Routes {
            is_chapter: true,
            not_done: None,
            is_tried: true.into(),
            ..Routes::parse("", CHAPTER).expect("the built-in routes are valid")
        }
    }

    pub(crate) fn is_chapter(&self) -> bool {
        self.is_chapter
    }

    /// Returns a text such as `GET /status`.
    pub(crate) fn status_request(&self) -> Option<String> {
        let Route { method, path, .. } = self.status.as_ref()?;
        let path = path.split('?').next().unwrap_or_default();
        Some(format!("{method} {path}"))
    }

    pub(super) fn shows_leaders(&self) -> bool {
        self.role.is_some() || self.leader.is_some()
    }

    /// Whether the store must replace a leader that has failed. A term shows that, but a role alone does not.
    pub(crate) fn has_elections(&self) -> bool {
        match self.elections {
            Elections::Held => true,
            Elections::FixedLeader => false,
            Elections::Unstated => self.term.is_some(),
        }
    }

    /// With `is_linearizable`, the store promises that of its reads.
    pub(crate) fn capabilities(&self, is_linearizable: bool) -> ClientCapabilities {
        let mut reads = if self.is_leader_only {
            vec![Consistency::Leader]
        } else {
            vec![Consistency::Local]
        };
        if is_linearizable {
            reads.push(Consistency::Linearizable);
        }

        let not_done = self.not_done.as_ref();
        let not_done = not_done.filter(|list| !list.patterns.is_empty());

        ClientCapabilities {
            reads,
            leaders: self.shows_leaders(),
            terms: self.shows_leaders() && self.term.is_some(),
            scan: self.is_chapter,
            no_delete: self.delete.is_none(),
            fixed_leader: self.elections == Elections::FixedLeader,
            not_done: not_done.map(|list| self.place(list.line)),
            ..ClientCapabilities::default()
        }
    }

    /// Returns a text such as `routes.toml, line 7`.
    pub(super) fn place(&self, line: usize) -> String {
        format!("{}, line {line}", self.file)
    }
}
