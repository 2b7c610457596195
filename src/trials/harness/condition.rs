//! The conditions that `cluster wait` and the control API wait for.

use std::cell::Cell;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use crate::base::types::Role;
use crate::client::cluster_status::{self, runs_separately};
use crate::client::takeover;
use crate::model::wire::control::{ClusterStatus, NodeRow, NodeState};
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::harness::cluster_observation::ClusterObservation;

pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(20);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(250);

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the pause after a poll that took this long. On a slow machine, frequent polls would delay the nodes that they
/// wait for.
pub(crate) fn pause_after_poll(took: Duration) -> Duration {
    (3 * took).clamp(POLL_INTERVAL, MAX_POLL_INTERVAL)
}

pub(crate) const NOT_COMPARED: &str =
    "the data of the nodes is not compared: cluster cannot list the keys of this store";

pub(crate) const NO_ROLES: &str = "the nodes of this store report no roles";

pub(crate) const ONE_LEADER: &str = "all running nodes follow one leader";
pub(crate) const HIGHEST_ID_LEADS: &str = "the running node with the highest id has taken over";
pub(crate) const SITE_LEADERS: &str = "the running nodes of each site follow one leader";
pub(crate) const EQUAL_DATA: &str = "all running nodes have the same data";

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Condition {
    Leader,
    Equal,
    Node(String, NodeCondition),
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum NodeCondition {
    Role(Role),
    Up,
    Killed,
}

impl FromStr for Condition {
    type Err = String;

    fn from_str(text: &str) -> Result<Condition, String> {
        let what = |word: &str| {
            Some(match word {
                "leader" => NodeCondition::Role(Role::Leader),
                "follower" => NodeCondition::Role(Role::Follower),
                "candidate" => NodeCondition::Role(Role::Candidate),
                "up" => NodeCondition::Up,
                "killed" | "dead" => NodeCondition::Killed,
                _ => return None,
            })
        };
        let node = |(node, word): (&str, &str)| Some(Condition::Node(node.to_owned(), what(word)?));
        match text {
            "leader" => Ok(Condition::Leader),
            "equal" => Ok(Condition::Equal),
            _ => text.split_once('=').and_then(node).ok_or_else(|| {
                "write leader, equal, or NODE=leader|follower|candidate|up|killed".to_owned()
            }),
        }
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Condition::Leader => write!(f, "leader ({ONE_LEADER})"),
            Condition::Equal => write!(f, "equal ({EQUAL_DATA})"),
            Condition::Node(node, NodeCondition::Role(role)) => write!(f, "{node}={role}"),
            Condition::Node(node, NodeCondition::Up) => write!(f, "{node}=up"),
            Condition::Node(node, NodeCondition::Killed) => write!(f, "{node}=killed"),
        }
    }
}

impl Condition {
    /// Returns the text that parses to this condition.
    pub(crate) fn as_typed(&self) -> String {
        match self {
            Condition::Leader => "leader".to_owned(),
            Condition::Equal => "equal".to_owned(),
            Condition::Node(..) => self.to_string(),
        }
    }

    pub(crate) fn needs_roles(&self) -> bool {
        matches!(
            self,
            Condition::Leader | Condition::Node(_, NodeCondition::Role(_))
        )
    }

    /// Names the conditions that do not hold, or that cannot be seen. The status of an engine does not show whether it
    /// `has_equal_data`.
    pub(crate) fn unmet(
        conditions: &[Condition],
        status: &ClusterStatus,
        store: &StoreUnderTest,
        has_equal_data: bool,
    ) -> Option<String> {
        let holds = |condition: &Condition| match condition {
            _ if condition.why_unobserved(status, store).is_some() => false,
            Condition::Leader if takeover::successor(status).is_some() => false,
            Condition::Leader => ClusterObservation::of(status, store)
                .settled_leader()
                .is_some(),
            Condition::Equal => has_equal_data,
            Condition::Node(node, what) => {
                let mut rows = status.nodes.iter().filter(|row| is_called(row, node));
                rows.any(|row| match what {
                    NodeCondition::Up => row.state == NodeState::Up,
                    // Only the process that runs the nodes can tell a kill from another end.
                    NodeCondition::Killed if runs_separately(status) => {
                        row.state == NodeState::Down
                    }
                    NodeCondition::Killed => row.state == NodeState::Killed,
                    NodeCondition::Role(role) => {
                        row.answer.as_ref().is_some_and(|a| a.role == *role)
                    }
                })
            }
        };
        let unmet = conditions.iter().filter(|condition| !holds(condition));
        let describe = |condition: &Condition| match condition {
            Condition::Leader if store.subject().has_sites() => {
                format!("leader ({SITE_LEADERS})")
            }
            Condition::Leader if takeover::successor(status).is_some() => {
                format!("leader ({HIGHEST_ID_LEADS})")
            }
            _ => condition.to_string(),
        };
        let explain = |condition: &Condition| match condition.why_unobserved(status, store) {
            Some(why) => format!("{}, which is unknown because {why}", describe(condition)),
            None => describe(condition),
        };
        unmet
            .map(explain)
            .reduce(|all, one| format!("{all} and {one}"))
    }

    /// Names a running node that the condition covers, and that cannot be seen.
    fn why_unobserved(&self, status: &ClusterStatus, store: &StoreUnderTest) -> Option<String> {
        let subject = store.subject();
        let silent = || cluster_status::why_unobserved(status.members(), store);
        match self {
            // A silent node that someone else runs is as likely paused or switched off.
            Condition::Leader if status.info.pid.is_some() && !subject.has_operator() => silent(),
            Condition::Equal => silent().or_else(|| {
                let mut rows = status.members().filter(|_| subject.shows_logs());
                let row = rows.find(|row| row.answer.is_some() && row.detail().is_none())?;
                Some(format!("{} does not report its log", row.id))
            }),
            Condition::Leader | Condition::Node(..) => None,
        }
    }
}

/// Whether `name` is the id or the URL of the node. A node of `--peers` has no id while it is down.
pub(crate) fn is_called(row: &NodeRow, name: &str) -> bool {
    row.id.as_str() == name || row.url == name
}

/// Adds to the unmet conditions why the data of the nodes could not be read.
pub(crate) fn with_cause(unmet: String, unread: Option<&String>) -> String {
    match unread.filter(|why| !unmet.contains(*why)) {
        Some(why) => format!("{unmet}; whether the data is equal is unknown: {why}"),
        None => unmet,
    }
}

/// The comparisons of the data during one wait.
#[derive(Default)]
pub(crate) struct Comparisons {
    has_differed: Cell<bool>,
}

impl Comparisons {
    /// Returns whether the data is equal, or why that is unknown. The deadline usually interrupts the last comparison,
    /// and a difference that the one before has found then still counts.
    pub(crate) fn add(
        &self,
        is_equal: Result<bool, String>,
        is_late: bool,
    ) -> Result<bool, String> {
        let has_differed = self.has_differed.replace(is_equal == Ok(false));

        match is_equal {
            Err(_) if is_late && has_differed => Ok(false),
            is_equal => is_equal,
        }
    }
}

pub(crate) fn default_timeout(store: &StoreUnderTest) -> Duration {
    DEFAULT_TIMEOUT.max(Duration::from_millis(
        store.timers().unwrap_or_default().settle_ms,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn difference_outlasts_only_a_comparison_that_the_deadline_interrupts() {
        let unread = || Err("unread".to_owned());

        for (earlier, is_late, expected) in [
            (Ok(false), true, Ok(false)),
            (Ok(false), false, unread()),
            (Ok(true), true, unread()),
            (unread(), true, unread()),
        ] {
            let comparisons = Comparisons::default();
            assert_eq!(comparisons.add(earlier.clone(), false), earlier);
            assert_eq!(comparisons.add(unread(), is_late), expected);
        }
    }

    #[test]
    fn known_conditions_are_parsed_and_others_refused() {
        assert_eq!("leader".parse(), Ok(Condition::Leader));
        let node = Condition::Node("node-2".to_owned(), NodeCondition::Role(Role::Follower));
        assert_eq!("node-2=follower".parse(), Ok(node));
        assert!("node-2=happy".parse::<Condition>().is_err());
        assert!("happy".parse::<Condition>().is_err());
    }
}
