//! What a fault does to the messages on its links: between two nodes, or between a node and its clients.
//!
//! A growing delay and a hold both make messages old: they arrive after the cluster has changed.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::faults::json;

/// A probability in thousandths.
pub(crate) type Permille = u16;

/// What a fault does to messages. Fields without an effect are left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct LinkFault {
    /// Whether all messages are lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cut: bool,
    /// The delay of each message, in milliseconds.
    #[serde(
        default,
        rename = "delayMs",
        with = "json::millis",
        skip_serializing_if = "Duration::is_zero"
    )]
    #[cfg_attr(test, schemars(with = "f64"))]
    pub delay: Duration,
    /// The upper limit of a random delay that is added to `delayMs`, in milliseconds.
    #[serde(
        default,
        rename = "jitterMs",
        with = "json::millis",
        skip_serializing_if = "Duration::is_zero"
    )]
    #[cfg_attr(test, schemars(with = "f64"))]
    pub jitter: Duration,
    /// The probability that a message is lost, in percent.
    #[serde(default, with = "json::percent", skip_serializing_if = "is_none")]
    #[cfg_attr(test, schemars(with = "f64"))]
    pub loss: Permille,
    /// The probability of a loss directly after another loss, in percent. It needs `loss`.
    #[serde(default, with = "json::percent", skip_serializing_if = "is_none")]
    #[cfg_attr(test, schemars(with = "f64"))]
    pub burst: Permille,
    /// The probability that a message arrives twice, in percent. Not for the kind `client`.
    #[serde(default, with = "json::percent", skip_serializing_if = "is_none")]
    #[cfg_attr(test, schemars(with = "f64"))]
    pub duplicate: Permille,
    /// The probability that a message arrives after later messages, in percent. Not for the kind `client`.
    #[serde(default, with = "json::percent", skip_serializing_if = "is_none")]
    #[cfg_attr(test, schemars(with = "f64"))]
    pub reorder: Permille,
    /// The bandwidth of each link; 0 (the default) means unlimited. Not for the kind `client`.
    #[serde(
        default,
        rename = "bytesPerSecond",
        skip_serializing_if = "is_unlimited"
    )]
    pub bandwidth: u64,
    /// The delay rises evenly from zero to `delayMs` during this many milliseconds. Not for the kind `client`.
    #[serde(
        default,
        rename = "growMs",
        with = "json::optional_millis",
        skip_serializing_if = "Option::is_none"
    )]
    #[cfg_attr(test, schemars(with = "Option<std::num::NonZeroU32>"))]
    pub grow: Option<Duration>,
    /// These messages wait until the fault is healed. Not for the kind `client`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold: Option<Hold>,
    /// Between your own programs: only requests of the leader to other nodes are duplicated. A duplicate of a forwarded
    /// write could make a correct leader apply the write twice.
    #[serde(
        default,
        rename = "spareLeader",
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub spares_leader: bool,
    /// For the kind `client`, on a user's server: a cut in which its port resets the connections, and refuses new ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outage: bool,
}

fn is_none(chance: &Permille) -> bool {
    *chance == 0
}

fn is_unlimited(bytes: &u64) -> bool {
    *bytes == 0
}

impl LinkFault {
    /// The names of the fields in JSON. Serde cannot list those of a flattened type.
    pub(crate) const FIELDS: &str = "cut delayMs jitterMs loss burst duplicate reorder bytesPerSecond growMs hold spareLeader outage";

    pub const CUT: LinkFault = LinkFault {
        cut: true,
        delay: Duration::ZERO,
        jitter: Duration::ZERO,
        loss: 0,
        burst: 0,
        duplicate: 0,
        reorder: 0,
        bandwidth: 0,
        grow: None,
        hold: None,
        spares_leader: false,
        outage: false,
    };

    pub(crate) const OUTAGE: LinkFault = LinkFault {
        outage: true,
        ..LinkFault::CUT
    };

    pub(crate) fn of_hold(hold: Hold) -> LinkFault {
        LinkFault {
            hold: Some(hold),
            ..LinkFault::default()
        }
    }
}

/// The messages that a hold catches. They wait until it is healed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Hold {
    /// Requests and responses, or the bytes of a stream
    #[default]
    All,
    /// Only requests
    Requests,
    /// Only responses
    Answers,
    /// A duplicate of each request; the original is delivered without delay
    Copies,
}

/// What a link carries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cargo {
    Request,
    Answer,
    Bytes,
}

impl Hold {
    pub(crate) fn catches(self, cargo: Cargo) -> bool {
        match self {
            Hold::All => true,
            Hold::Requests | Hold::Copies => cargo == Cargo::Request,
            Hold::Answers => cargo == Cargo::Answer,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn list_of_fields_matches_the_type() {
        let schema = schemars::schema_for!(LinkFault).to_value();
        let properties = schema["properties"].as_object().expect("an object");
        let names = BTreeSet::from_iter(properties.keys().map(String::as_str));

        assert_eq!(BTreeSet::from_iter(LinkFault::FIELDS.split(' ')), names);
    }
}
