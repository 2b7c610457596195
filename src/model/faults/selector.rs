//! Selects the messages of a fault: by class, or by the path of an HTTP request.

use std::fmt;
use std::str::FromStr;

use serde::de::IntoDeserializer;
use serde::{Deserialize, Deserializer, Serialize};

use crate::model::faults::{MessageClass, MessageName, Topic};

const MAX_PATH_BYTES: usize = 256;

/// One item of `--only`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum MessageSelector {
    Class(MessageClass),
    Path(String),
}

impl MessageSelector {
    /// Whether a fault that affects `only` these messages affects such a message. An empty list means all.
    pub(crate) fn covers(only: &[MessageSelector], topic: Topic) -> bool {
        only.is_empty() || only.iter().any(|selector| selector.selects(topic))
    }

    pub(crate) fn covers_class(only: &[MessageSelector], class: MessageClass) -> bool {
        MessageSelector::covers(only, Topic::of_class(Some(class)))
    }

    pub(crate) fn class(&self) -> Option<MessageClass> {
        match self {
            MessageSelector::Class(class) => Some(*class),
            MessageSelector::Path(_) => None,
        }
    }

    pub(crate) fn selects(&self, topic: Topic) -> bool {
        match self {
            MessageSelector::Class(class) => topic.class == Some(*class),
            MessageSelector::Path(path) => is_within(topic.path, path),
        }
    }
}

impl From<MessageClass> for MessageSelector {
    fn from(class: MessageClass) -> MessageSelector {
        MessageSelector::Class(class)
    }
}

impl fmt::Display for MessageSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MessageSelector::Class(class) => f.pad(class.as_str()),
            MessageSelector::Path(path) => f.pad(path),
        }
    }
}

impl From<MessageSelector> for String {
    fn from(selector: MessageSelector) -> String {
        selector.to_string()
    }
}

impl FromStr for MessageSelector {
    type Err = String;

    fn from_str(text: &str) -> Result<MessageSelector, String> {
        if let Some(class) = MessageClass::ALL
            .iter()
            .find(|class| class.as_str() == text)
        {
            return Ok(MessageSelector::Class(*class));
        }
        if !text.starts_with('/') {
            let classes = MessageClass::ALL.map(MessageClass::as_str).join(", ");
            return Err(format!(
                "unknown kind of message {text:?}: use {classes}, or a path such as /internal/replicate"
            ));
        }
        let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"?#*".contains(&byte);
        if text.len() > MAX_PATH_BYTES || !text.bytes().all(is_plain) {
            return Err(format!(
                "a path has at most {MAX_PATH_BYTES} bytes of ASCII, and no space, query or wildcard: /internal selects all paths below it"
            ));
        }
        Ok(MessageSelector::Path(text.to_owned()))
    }
}

impl TryFrom<String> for MessageSelector {
    type Error = String;

    fn try_from(text: String) -> Result<MessageSelector, String> {
        text.parse()
    }
}

/// A word of `--only` as a user writes it. It can also be any [`MessageName`], which stands for its classes.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub(crate) enum OnlyWord {
    Exact(MessageSelector),
    Widened(MessageName),
}

impl OnlyWord {
    /// Two names of one class give it once.
    pub(crate) fn selectors(words: &[OnlyWord]) -> Vec<MessageSelector> {
        let mut selectors = Vec::new();

        for word in words {
            match word {
                OnlyWord::Exact(selector) => selectors.push(selector.clone()),
                OnlyWord::Widened(name) => {
                    let mut classes =
                        Vec::from_iter(name.classes().into_iter().map(MessageSelector::Class));
                    classes.retain(|class| !selectors.contains(class));
                    selectors.extend(classes);
                }
            }
        }
        selectors
    }
}

impl FromStr for OnlyWord {
    type Err = String;

    fn from_str(text: &str) -> Result<OnlyWord, String> {
        let widened = |why| MessageName::find(text).map(OnlyWord::Widened).ok_or(why);

        text.parse().map(OnlyWord::Exact).or_else(widened)
    }
}

impl TryFrom<String> for OnlyWord {
    type Error = String;

    fn try_from(text: String) -> Result<OnlyWord, String> {
        text.parse()
    }
}

/// Reads a list of [`OnlyWord`].
pub(crate) fn deserialize_selectors<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<MessageSelector>, D::Error> {
    Ok(OnlyWord::selectors(&Vec::deserialize(deserializer)?))
}

/// Like [`deserialize_selectors`], where no path is possible.
pub(crate) fn deserialize_classes<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<MessageSelector>, D::Error> {
    let mut words = Vec::new();

    for text in Vec::<String>::deserialize(deserializer)? {
        // The error of an unknown word lists the classes.
        let class: Result<_, D::Error> =
            MessageClass::deserialize(text.as_str().into_deserializer());
        let exact = class.map(|class| OnlyWord::Exact(MessageSelector::Class(class)));
        words.push(
            exact.or_else(|error| MessageName::find(&text).map(OnlyWord::Widened).ok_or(error))?,
        );
    }

    Ok(OnlyWord::selectors(&words))
}

/// Whether `path` is `selected` or lies below it.
fn is_within(path: &str, selected: &str) -> bool {
    let rest = path.strip_prefix(selected.trim_end_matches('/'));
    !path.is_empty() && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

const CLASS_WORDS: [(&str, MessageClass); 8] = [
    ("replicat", MessageClass::Replicate),
    ("append", MessageClass::Replicate),
    ("heartbeat", MessageClass::Heartbeats),
    ("vote", MessageClass::Votes),
    ("election", MessageClass::Votes),
    ("probe", MessageClass::Votes),
    ("snapshot", MessageClass::Snapshots),
    ("read", MessageClass::Reads),
];

impl MessageClass {
    /// Returns the class that a word in `path` names. The last word is the most specific: `/replication/heartbeat`.
    pub(crate) fn of_path(path: &str) -> Option<MessageClass> {
        let path = path.to_ascii_lowercase();
        // The name of a key says nothing about the message.
        let route = path.split("/key/").next()?;
        let found = CLASS_WORDS
            .iter()
            .filter_map(|(word, class)| Some((route.rfind(word)?, *class)));
        Some(found.max()?.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_word_of_a_route_names_its_class() {
        for (path, class) in [
            ("/internal/replicate", Some(MessageClass::Replicate)),
            ("/raft/AppendEntries", Some(MessageClass::Replicate)),
            ("/replication/heartbeat", Some(MessageClass::Heartbeats)),
            ("/request_vote", Some(MessageClass::Votes)),
            ("/key/votes", None),
            ("/status", None),
        ] {
            assert_eq!(MessageClass::of_path(path), class, "{path}");
        }
    }

    #[test]
    fn path_selects_whole_segments() {
        assert!(is_within("/a", "/a") && is_within("/a/b", "/a/") && is_within("/a", "/"));
        assert!(!is_within("/ab", "/a") && !is_within("", "/"));
    }

    #[test]
    fn selector_that_could_never_match_is_refused() {
        for text in ["", "internal/vote", "/a?b=1", "/a/*", "/a b", "/é"] {
            assert!(text.parse::<MessageSelector>().is_err(), "{text}");
        }
    }
}
