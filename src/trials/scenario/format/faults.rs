//! The tables of the steps that inject, await and heal faults.

use serde::Deserialize;

use crate::model::faults::selector::{deserialize_classes, deserialize_selectors};
use crate::model::faults::target::Target;
use crate::model::faults::{Hold, MessageSelector};
use crate::model::plan::Micros;
use crate::model::wire::triggers::{self, Moment, RequestFault, Trigger};
use crate::trials::scenario::format::values::{
    Chance, FromShorthand, NodeNames, Rate, Shorthand, Span,
};

/// `partition = "node-1,node-2 / node-3"`
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
pub(crate) struct PartitionTable {
    /// Groups such as `"node-1,node-2 / node-3"`.
    pub groups: Option<String>,
    /// Messages are lost only from a group to the groups after it.
    pub one_way: bool,
    /// The fault splits the nodes at random into a minority and the rest.
    pub random: bool,
    /// Two halves that both reach this node.
    pub bridge: Option<Target>,
    /// Each node reaches only its neighbours.
    pub ring: bool,
}

impl FromShorthand for PartitionTable {
    const EXPECTED: &'static str = "groups, as in \"node-1,node-2 / node-3\", or a table";

    fn from_shorthand(shorthand: Shorthand) -> Result<PartitionTable, String> {
        match shorthand {
            Shorthand::Text(text) => Ok(PartitionTable {
                groups: Some(text),
                ..PartitionTable::default()
            }),
            Shorthand::List(groups) => {
                PartitionTable::from_shorthand(Shorthand::Text(groups.join(" / ")))
            }
            Shorthand::True | Shorthand::Number(_) => Err(format!("expected {}", Self::EXPECTED)),
        }
    }
}

/// `isolate = "leader"`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct IsolateTable {
    pub node: NodeNames,
    /// Messages from these nodes are lost.
    #[serde(default)]
    pub mute: bool,
    /// Messages to these nodes are lost.
    #[serde(default)]
    pub deaf: bool,
}

impl FromShorthand for IsolateTable {
    const EXPECTED: &'static str = "a node or role, a list of them, or a table";

    fn from_shorthand(shorthand: Shorthand) -> Result<IsolateTable, String> {
        let node = NodeNames::from_shorthand(shorthand)?;
        Ok(IsolateTable {
            node,
            mute: false,
            deaf: false,
        })
    }
}

/// `cut = ["node-1", "node-2"]`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct CutTable {
    pub from: NodeNames,
    pub to: NodeNames,
    /// Only messages from `from` to `to` are lost.
    #[serde(default)]
    pub one_way: bool,
}

impl FromShorthand for CutTable {
    const EXPECTED: &'static str =
        "the two ends of a link, as in [\"node-1\", \"node-2\"], or a table";

    fn from_shorthand(shorthand: Shorthand) -> Result<CutTable, String> {
        match shorthand {
            Shorthand::List(ends) if ends.len() == 2 => {
                let end = |text: &String| NodeNames::from_shorthand(Shorthand::Text(text.clone()));
                Ok(CutTable {
                    from: end(&ends[0])?,
                    to: end(&ends[1])?,
                    one_way: false,
                })
            }
            _ => Err(format!("expected {}", Self::EXPECTED)),
        }
    }
}

/// `link = { from = "leader", delay = "100ms" }`; without ends all links.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
pub(crate) struct LinkTable {
    /// Default: all nodes.
    pub from: Option<NodeNames>,
    /// Default: all nodes.
    pub to: Option<NodeNames>,
    /// The fault also applies from `to` to `from`.
    pub both_ways: bool,
    pub delay: Option<Span>,
    /// Random additional delay, up to this time.
    pub jitter: Option<Span>,
    pub loss: Chance,
    /// The probability that a message is lost if the one before it was lost.
    pub burst: Chance,
    pub duplicate: Chance,
    pub reorder: Chance,
    pub bandwidth: Option<Rate>,
    /// The classes of messages to which the fault applies. Default: all.
    #[serde(deserialize_with = "deserialize_classes")]
    pub only: Vec<MessageSelector>,
}

/// `client = { node = "node-1", cut = true }`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct ClientTable {
    pub node: NodeNames,
    /// All requests and responses are lost.
    #[serde(default)]
    pub cut: bool,
    pub delay: Option<Span>,
    /// Random additional delay, up to this time.
    pub jitter: Option<Span>,
    #[serde(default)]
    pub loss: Chance,
    /// The probability that a message is lost if the one before it was lost.
    #[serde(default)]
    pub burst: Chance,
}

/// `skew = { node = "leader", rate = 1.2 }`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct SkewTable {
    pub node: NodeNames,
    /// Speed of the clock; 1 is normal.
    pub rate: Option<f64>,
    /// The clock jumps ahead by this time.
    pub jump: Option<Span>,
}

/// `disk = { node = "leader", slow = "50ms" }`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct DiskTable {
    pub node: NodeNames,
    /// Additional time for each sync.
    pub slow: Option<Span>,
    #[serde(default)]
    pub full: bool,
    #[serde(default)]
    pub fail_fsync: bool,
    /// Kills the node while it writes, so that the end of its log is torn.
    #[serde(default)]
    pub corrupt_tail: bool,
}

/// `heal = true`, `heal = "its name"`
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct HealTable {
    /// Default: all faults.
    pub name: Option<String>,
}

impl FromShorthand for HealTable {
    const EXPECTED: &'static str = "true, or the name of a fault";

    fn from_shorthand(shorthand: Shorthand) -> Result<HealTable, String> {
        match shorthand {
            Shorthand::True => Ok(HealTable { name: None }),
            Shorthand::Text(name) => Ok(HealTable { name: Some(name) }),
            Shorthand::List(_) | Shorthand::Number(_) => {
                Err(format!("expected {}", Self::EXPECTED))
            }
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum KilledDisk {
    #[default]
    Keep,
    /// Loses everything that was not synced.
    LoseUnsynced,
    Wipe,
}

/// `kill = "leader"`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct KillTable {
    pub node: NodeNames,
    #[serde(default)]
    pub disk: KilledDisk,
}

impl FromShorthand for KillTable {
    const EXPECTED: &'static str = IsolateTable::EXPECTED;

    fn from_shorthand(shorthand: Shorthand) -> Result<KillTable, String> {
        Ok(KillTable {
            node: NodeNames::from_shorthand(shorthand)?,
            disk: KilledDisk::Keep,
        })
    }
}

/// `revive = "node-1"`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct ReviveTable {
    pub node: NodeNames,
    /// The node may vote even if its disk was lost.
    #[serde(default, rename = "bootstrap")]
    pub force_voter: bool,
}

impl FromShorthand for ReviveTable {
    const EXPECTED: &'static str = IsolateTable::EXPECTED;

    fn from_shorthand(shorthand: Shorthand) -> Result<ReviveTable, String> {
        Ok(ReviveTable {
            node: NodeNames::from_shorthand(shorthand)?,
            force_voter: false,
        })
    }
}

/// `hold = { from = "follower", to = "leader", messages = "answers" }`
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[serde(expecting = "a table, such as {{ to = \"leader\", messages = \"answers\" }}")]
pub(crate) struct HoldTable {
    pub from: Option<NodeNames>,
    pub to: Option<NodeNames>,
    pub messages: Hold,
    #[serde(deserialize_with = "deserialize_classes")]
    pub only: Vec<MessageSelector>,
}

/// `await = "its name"`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AwaitTable {
    pub name: String,
    /// The trigger must fire at one of these nodes.
    pub node: Option<NodeNames>,
}

impl FromShorthand for AwaitTable {
    const EXPECTED: &'static str = "the name of a trigger or a hold, or a table";

    fn from_shorthand(shorthand: Shorthand) -> Result<AwaitTable, String> {
        match shorthand {
            Shorthand::Text(name) => Ok(AwaitTable { name, node: None }),
            _ => Err(format!("expected {}", Self::EXPECTED)),
        }
    }
}

/// A [`Trigger`] whose duration is that of its step.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TriggerTable {
    fault: Option<RequestFault>,
    #[serde(default)]
    pub at: Moment,
    method: Option<String>,
    pub key: Option<String>,
    #[serde(default = "triggers::first")]
    nth: u64,
    node: Option<NodeNames>,
    from: Option<NodeNames>,
    #[serde(default)]
    #[serde(deserialize_with = "deserialize_selectors")]
    only: Vec<MessageSelector>,
}

impl TriggerTable {
    pub(crate) fn trigger(&self, duration: Option<Micros>) -> Trigger {
        Trigger {
            node: self.node.clone().unwrap_or_default().0,
            from: self.from.clone().unwrap_or_default().0,
            only: self.only.clone(),
            method: self.method.clone(),
            key: self.key.clone(),
            nth: self.nth,
            for_ms: duration.map(|time| time.div_ceil(1000)),
            ..Trigger::new(self.fault.unwrap_or(RequestFault::None), self.at)
        }
    }
}
