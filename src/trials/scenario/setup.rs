//! The table `[cluster]` of a scenario, and the [`Setup`] that it describes.

use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use serde::Deserialize;
use toml::Spanned;

use crate::base::rules::MissingRules;
use crate::base::types::{Config, Election, Mode, RaftOptions, Replication};
use crate::replica::multi_leader::Conflicts;
use crate::trials::scenario::ParseError;
use crate::trials::scenario::format::Span;

const DEFAULT_NODES: usize = 3;
const NODE_COUNTS: RangeInclusive<usize> = 1..=9;

/// A client waits so much longer than a node's own write timeout, to learn the outcome of a write.
const RESPONSE_MARGIN: Duration = Duration::from_secs(2);

/// The cluster on which a scenario is played.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Setup {
    pub nodes: usize,
    pub mode: Mode,
    pub safeguards: RaftOptions,
    pub heartbeat: Duration,
    pub election_timeout: Duration,
    pub write_timeout: Duration,
}

impl Setup {
    pub(super) fn response_timeout(&self) -> Duration {
        self.write_timeout + RESPONSE_MARGIN
    }
}

/// Whether a key is allowed depends on the store, so the keys keep their positions for the error.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct ClusterTable {
    pub(super) nodes: Option<Spanned<usize>>,
    election: Option<Spanned<Election>>,
    replication: Option<Spanned<Replication>>,
    heartbeat: Option<Spanned<Span>>,
    pub(super) election_timeout: Option<Spanned<Span>>,
    pub(super) write_timeout: Option<Span>,
    fixed_timeout: Option<Spanned<bool>>,
    pre_vote: Option<Spanned<bool>>,
    check_quorum: Option<Spanned<bool>>,
    pub(super) without: Option<Spanned<MissingRules>>,
    pub(super) engine: Option<Spanned<String>>,
    pub(super) settings: Option<Spanned<Vec<String>>>,
    pub(super) leaders: Option<Spanned<usize>>,
    pub(super) conflicts: Option<Spanned<Conflicts>>,
}

impl ClusterTable {
    /// Returns the keys of the file that only the built-in store knows, each with its position.
    pub(super) fn built_in_keys(&self) -> impl Iterator<Item = (&'static str, Range<usize>)> {
        let keys = [
            ("check-quorum", span(&self.check_quorum)),
            ("election", span(&self.election)),
            ("election-timeout", span(&self.election_timeout)),
            ("fixed-timeout", span(&self.fixed_timeout)),
            ("heartbeat", span(&self.heartbeat)),
            ("pre-vote", span(&self.pre_vote)),
            ("replication", span(&self.replication)),
            ("without", span(&self.without)),
        ];
        let written = keys.into_iter();
        written.filter_map(|(name, span)| Some((name, span?)))
    }

    /// The same for the keys that choose another store.
    pub(super) fn choosing_keys(&self) -> impl Iterator<Item = (&'static str, Range<usize>)> {
        let keys = [
            ("engine", span(&self.engine)),
            ("settings", span(&self.settings)),
            ("leaders", span(&self.leaders)),
            ("conflicts", span(&self.conflicts)),
        ];
        let written = keys.into_iter();
        written.filter_map(|(name, span)| Some((name, span?)))
    }

    /// Applies the defaults. `mode` replaces that of the file.
    pub(super) fn setup(&self, text: &str, mode: Option<Mode>) -> Result<Setup, ParseError> {
        let nodes = value(&self.nodes).unwrap_or(DEFAULT_NODES);
        if !NODE_COUNTS.contains(&nodes) {
            let span = span(&self.nodes).unwrap_or_default();
            return Err(ParseError::at(text, span, "nodes", "expected 1 to 9 nodes"));
        }

        let heartbeat = match value(&self.heartbeat) {
            Some(heartbeat) => heartbeat.0,
            None => Config::default_heartbeat(nodes),
        };
        let election_timeout = match value(&self.election_timeout) {
            Some(timeout) => timeout.0,
            None => Config::default_election_timeout(heartbeat),
        };
        if election_timeout <= heartbeat {
            let span = span(&self.election_timeout).unwrap_or_default();
            let why = format!("expected more than the heartbeat of {heartbeat:?}");
            return Err(ParseError::at(text, span, "election-timeout", &why));
        }

        let own_mode = Mode {
            election: value(&self.election).unwrap_or_default(),
            replication: value(&self.replication).unwrap_or_default(),
        };
        if mode.is_none() && own_mode.election != Election::Raft {
            self.refuse_switches_of_raft(text)?;
        }

        Ok(Setup {
            nodes,
            mode: mode.unwrap_or(own_mode),
            safeguards: RaftOptions {
                random_timeout: !value(&self.fixed_timeout).unwrap_or(false),
                pre_vote: value(&self.pre_vote).unwrap_or(true),
                check_quorum: value(&self.check_quorum).unwrap_or(true),
                missing_rules: value(&self.without).unwrap_or_default(),
            },
            heartbeat,
            election_timeout,
            write_timeout: self
                .write_timeout
                .map_or(Config::WRITE_TIMEOUT, |time| time.0),
        })
    }

    /// The defaults are allowed, because the hunt writes all three keys into each of its files.
    fn refuse_switches_of_raft(&self, text: &str) -> Result<(), ParseError> {
        for (key, written, default) in [
            ("fixed-timeout", &self.fixed_timeout, false),
            ("pre-vote", &self.pre_vote, true),
            ("check-quorum", &self.check_quorum, true),
        ] {
            if let Some(written) = written
                && *written.get_ref() != default
            {
                let why = "only Raft has this switch: expected election = \"raft\", too";
                return Err(ParseError::at(text, written.span(), key, why));
            }
        }
        Ok(())
    }
}

pub(super) fn span<T>(key: &Option<Spanned<T>>) -> Option<Range<usize>> {
    key.as_ref().map(Spanned::span)
}

pub(super) fn value<T: Copy>(key: &Option<Spanned<T>>) -> Option<T> {
    key.as_ref().map(|spanned| *spanned.get_ref())
}
