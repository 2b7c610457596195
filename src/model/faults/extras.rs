//! What a fault of links does besides its [`LinkFault`](super::LinkFault), which is released and can gain no field.
//!
//! A growing delay and a hold both make messages old: they arrive after the cluster has changed.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::faults::{Fault, LinkFault, fault_text};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LinkExtras {
    /// Paths that select messages, besides the classes of the fault.
    pub(crate) paths: Vec<String>,
    /// The delay rises evenly from zero during this time.
    pub(crate) grow: Option<Duration>,
    pub(crate) hold: Option<Hold>,
    /// Turns a cut of the clients into an outage: the port resets its connections, and refuses new ones.
    pub(crate) outage: bool,
    /// Only requests of the leader to other nodes are duplicated. Any other may be a write that a follower forwards.
    pub(crate) spares_leader: bool,
}

/// The messages that a hold catches. They wait until it is healed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum Hold {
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

impl LinkExtras {
    pub(crate) fn of_hold(hold: Hold) -> LinkExtras {
        LinkExtras {
            hold: Some(hold),
            ..LinkExtras::default()
        }
    }

    pub(crate) fn of_outage() -> LinkExtras {
        LinkExtras {
            outage: true,
            ..LinkExtras::default()
        }
    }

    /// Returns why these extras do not fit `fault`, whatever the store.
    pub(crate) fn check(&self, fault: &Fault) -> Result<(), &'static str> {
        let effect = match fault {
            Fault::Links { fault, .. } => Some(*fault),
            _ => None,
        };
        let cut = LinkFault {
            cut: true,
            ..LinkFault::default()
        };
        if self.outage && !matches!(fault, Fault::Client { fault, .. } if *fault == cut) {
            Err("an outage is a fault of its own: give the other fault in a second command")
        } else if self.grow.is_some() && effect.is_none_or(|effect| effect.delay.is_zero()) {
            Err("only the delay of a link can grow: give a delay, too")
        } else if self.hold.is_some() && effect != Some(LinkFault::default()) {
            Err("a hold is a fault of its own: give the other fault in a second command or step")
        } else if self.spares_leader && effect.is_none_or(|effect| effect.duplicate == 0) {
            Err("only duplicates can spare the leader: give a share of duplicates, too")
        } else {
            Ok(())
        }
    }

    /// Completes `plain`, the description of `fault` without these extras.
    pub(crate) fn describe(&self, fault: &Fault, plain: &str) -> String {
        let mut text = match self.hold {
            Some(Hold::All) => plain.replacen(": ", ": held", 1),
            Some(Hold::Requests) => plain.replacen(": ", ": requests are held", 1),
            Some(Hold::Answers) => plain.replacen(": ", ": answers are held", 1),
            Some(Hold::Copies) => plain.replacen(": ", ": copies of requests are held", 1),
            None if self.outage => plain.replacen(": cut", ": outage", 1),
            None => plain.to_owned(),
        };
        if let Some(time) = self.grow {
            let growth = format!(
                " late after growing for {}",
                humantime::format_duration(time)
            );
            text = text.replacen(" late", &growth, 1);
        }
        text += &fault_text::describe_paths(fault, &self.paths);
        if self.spares_leader {
            text += " (only requests of the leader are duplicated)";
        }
        text
    }

    /// Describes what a user will probably observe, if the extras decide that.
    pub(crate) fn expected_effect(&self) -> Option<&'static str> {
        match (self.hold, self.grow) {
            _ if self.outage => Some(
                "open connections are reset, and new ones are refused; the server itself keeps running",
            ),
            (Some(Hold::Copies), _) => Some(
                "nothing yet; when you heal it, a stale duplicate of each request is delivered",
            ),
            (Some(_), _) => Some(
                "nodes act as if these messages were lost; when you heal it, they are delivered",
            ),
            (None, Some(_)) => {
                Some("messages keep arriving, so the nodes detect no failure, but the lag grows")
            }
            (None, None) => None,
        }
    }
}
