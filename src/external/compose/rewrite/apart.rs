//! Replaces a host and a port that stand apart, as in `LEADER_HOST` with `LEADER_PORT`, or in `nc node1 4000`.
//!
//! Local processes differ only in their ports. So the name of another service is replaced only if its port is replaced
//! too. Otherwise it is remembered as [`Alone`], and judged when all nodes are rewritten.

use std::net::Ipv4Addr;

use anyhow::{Result, bail};

use super::text::literal;
use super::{Rewriter, Word};
use crate::external::compose::container::Container;
use crate::external::compose::hosts::{Alone, HOST_WORDS, ID_WORDS};
use crate::external::compose::paths::names;
use crate::external::compose::ports::suggests_port;
use crate::external::programs::{Part, Text};

const LOOPBACK: &str = "127.0.0.1";
/// A setting with one of these words is probably about another node.
const OTHER_NODE_WORDS: [&str; 6] = ["leader", "master", "peer", "primary", "remote", "seed"];

pub(super) fn is_host_label(label: &str) -> bool {
    (names(label, &HOST_WORDS) || names(label, &["server"])) && !names(label, &ID_WORDS)
}

impl Rewriter<'_> {
    /// `word` names the service at `position`. Returns `None` if the name stays.
    pub(super) fn host(&mut self, word: Word, position: usize) -> Option<Text> {
        let is_id = names(word.label, &ID_WORDS) && !names(word.label, &HOST_WORDS);
        let is_printed = ["echo", "printf"].contains(&self.program);
        if is_id || is_printed {
            return None;
        }

        let host = if self.all[position].name == self.own.name {
            own_host(word)?
        } else {
            self.host_of_other(word, position)?
        };

        let setting = self.setting(word.label);
        self.project.note(format!(
            "note: the name of a service in {setting} becomes a local address, which equals no NODE_ID"
        ));
        Some(literal(host))
    }

    fn host_of_other(&mut self, word: Word, position: usize) -> Option<&'static str> {
        let other = &self.all[position];
        if self.has_companion_port(word, other) {
            return Some(LOOPBACK);
        }
        if is_port_of(other, word.next) {
            self.awaits_port = Some(position);
            return Some(LOOPBACK);
        }

        let alone = Alone {
            name: word.text.to_owned(),
            position,
            setting: self.setting(word.label),
            is_in_list: self.is_in_list(word),
        };
        self.alone.push(alone);
        None
    }

    /// Whether `word` is the whole value of a setting, and a setting about the same subject has a port of `other`.
    fn has_companion_port(&self, word: Word, other: &Container) -> bool {
        let companions = || self.own.companions(word.label);
        let has_port =
            companions().any(|(name, value)| names(name, &["port"]) && is_port_of(other, value));
        has_port && companions().any(|(_, value)| value == word.text)
    }

    fn is_in_list(&self, word: Word) -> bool {
        match self.variable {
            Some(name) => self.own.env[name].trim() != word.text,
            None => !word.label.starts_with('-') || word.before.ends_with(','),
        }
    }

    /// `word` names a service that is left out. Its port must be closed, because the user may run such a server on this
    /// machine at the usual port.
    pub(super) fn omitted_host(&self, word: Word) -> Result<Text> {
        let mut companions = self.own.companions(word.label);
        let has_port =
            companions.any(|(name, value)| names(name, &["port"]) && value.parse::<u16>().is_ok());
        if !has_port {
            bail!(
                "{} names {}, which is left out, and has no port that could be closed; add one, as in DB_HOST with DB_PORT",
                self.setting(word.label),
                word.text
            );
        }
        Ok(literal(LOOPBACK))
    }

    /// `word` is the number `port`. Returns `None` if the number stays.
    pub(super) fn port(&mut self, word: Word, port: u16) -> Option<Part> {
        if word.before.ends_with(':') {
            return None;
        }
        if let Some(part) = self.port_beside_host(word.label, port) {
            return Some(part);
        }

        let own_port = self.own_port(port)?;
        if !is_clearly_port(word) {
            // A timeout may have the same number.
            if !self.own.bound_ports().contains(&(word.label, port)) {
                return None;
            }
            self.note_if_guessed(word.label);
        }

        self.warn_if_about_other_node(word.label);
        Some(own_port)
    }

    /// Replaces a port whose host is in a setting about the same subject.
    fn port_beside_host(&self, label: &str, port: u16) -> Option<Part> {
        if !names(label, &["port"]) {
            return None;
        }

        let companions = || self.own.companions(label);
        if let Some(position) = companions().find_map(|(_, value)| self.position_of(value))
            && self.all[position].has_port(port)
        {
            return Some(self.port_of(position, port));
        }

        let has_omitted_host =
            companions().any(|(name, value)| is_host_label(name) && self.is_omitted(value));
        has_omitted_host.then_some(Part::ClosedPort)
    }

    fn note_if_guessed(&mut self, label: &str) {
        if suggests_port(label) {
            return;
        }

        let setting = self.variable.unwrap_or(label);
        self.project.note(format!(
            "note: {setting} has the number of a port, so it becomes the local port; if it is no port, give it another value"
        ));
    }

    fn warn_if_about_other_node(&mut self, label: &str) {
        if !names(label, &OTHER_NODE_WORDS) {
            return;
        }

        let setting = self.setting(label);
        self.project.note(format!(
            "warning: {setting} becomes the port of the node that reads it; for the port of another, name its host too, as in LEADER_HOST with LEADER_PORT"
        ));
    }
}

/// `word` names the node that reads it. Returns `None` unless its setting is about a host.
fn own_host(word: Word) -> Option<&'static str> {
    if !names(word.label, &HOST_WORDS) {
        return None;
    }

    // The others become `127.0.0.1`. With `localhost`, a program that compares two hosts can still tell itself from them.
    if word.text.parse::<Ipv4Addr>().is_ok() {
        Some(LOOPBACK)
    } else {
        Some("localhost")
    }
}

fn is_port_of(container: &Container, text: &str) -> bool {
    text.parse().is_ok_and(|port| container.has_port(port))
}

/// Whether a number that equals a port of the node can hardly be anything else.
fn is_clearly_port(word: Word) -> bool {
    let is_operand =
        word.is_in_command() && !word.label.starts_with('-') && !word.before.ends_with('=');
    is_operand || names(word.label, &["port", "p", "listen"])
}
