//! Faults in the JSON of the control API: `POST /api/faults` injects one, `GET /api/faults` lists the active ones,
//! `POST /api/heal` heals them. Times are in milliseconds, probabilities in percent.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::base::types::NodeId;
use crate::model::faults::target::{ResolvedRole, Target};
use crate::model::faults::{Fault, Link, LinkFault, fault_text};

/// The `by` of the faults that take a service off its network. Its fault of clients also closes the published ports.
pub(crate) const DISCONNECT: &str = "docker network disconnect";

/// Why a cluster takes no path in `only`.
pub(crate) const NO_PATHS: &str = "a path selects messages only between nodes of `up --exec` or `up --compose`; \
    for the built-in store, name a kind such as replicate";

/// `POST /api/faults`: a fault to inject.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct FaultRequest {
    #[serde(flatten)]
    pub fault: Fault,
    /// The server heals the fault after this many milliseconds, from 1 to one day. Without it, the fault stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_ms: Option<u64>,
    /// Who injects the fault, as free text for lists of faults.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub by: String,
    /// Decides which nodes roles select, and all probabilities; random if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<u64>,
}

impl FaultRequest {
    /// Parses JSON that a person wrote. An unknown field is an error, so that a typing error does not go unnoticed.
    pub(crate) fn parse(json: &[u8]) -> Result<FaultRequest, serde_json::Error> {
        let request: Map<String, Value> = serde_json::from_slice(json)?;

        let kind = request.get("kind").and_then(Value::as_str);
        if let Some(kind) = kind
            && let Some(fields) = allowed_fields(kind)
            && let Some(field) = request
                .keys()
                .find(|key| !fields.split(' ').any(|field| field == *key))
        {
            let fields = fields.replace(' ', ", ");
            let message = format!("{kind} has no {field:?}, only {fields}");
            return Err(serde::de::Error::custom(message));
        }
        serde_json::from_value(request.into())
    }

    pub(crate) fn new(fault: Fault, by: &str) -> FaultRequest {
        FaultRequest {
            fault,
            for_ms: None,
            by: by.to_owned(),
            seed: None,
        }
    }

    /// Heals the fault after `time`, if there is one.
    pub(crate) fn with_duration(self, time: Option<Duration>) -> FaultRequest {
        let for_ms = time.map(|time| (time.as_millis() as u64).max(1));
        FaultRequest { for_ms, ..self }
    }
}

/// Lists the JSON fields that a fault request of this kind may have; `None` if the kind does not exist.
fn allowed_fields(kind: &str) -> Option<String> {
    let fields = match kind {
        "links" => &format!("from to {} only oneWay", LinkFault::FIELDS),
        "partition" => "groups oneWay",
        "split" => "oneWay",
        "bridge" => "node",
        "ring" => "",
        "isolate" => "nodes way",
        "client" => &format!("nodes {}", LinkFault::FIELDS),
        "pause" | "full-disk" | "fail-sync" | "corrupt-tail" => "nodes",
        "skew" => "nodes ratePpm",
        "jump" | "slow-disk" => "nodes byMs",
        "kill" => "nodes disk",
        _ => return None,
    };
    Some(format!("kind forMs by seed {fields}").trim_end().to_owned())
}

/// A fault that was injected. It has the fields of its request, with the names of nodes in place of roles.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ActiveFault {
    /// The name of the fault, such as `partition-1`; unique while the cluster runs.
    pub name: String,
    /// The effect and the affected nodes, in words.
    #[serde(rename = "what")]
    pub description: String,
    /// What a client will or can observe, in words; empty if there is no prediction.
    pub expect: String,
    /// The fault, with roles replaced by node names.
    #[serde(flatten)]
    pub fault: Fault,
    /// The affected nodes, in order of their ids.
    #[serde(rename = "struck")]
    pub affected_nodes: Vec<NodeId>,
    /// The affected links between nodes; empty for faults of single nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<Link>,
    /// The nodes that each role selected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<ResolvedRole>,
    /// When the fault began (RFC 3339 in UTC with milliseconds).
    pub since: String,
    /// When the fault heals by itself; null: never.
    pub until: Option<String>,
    /// Who injected the fault, as free text.
    pub by: String,
    /// The command that heals the fault.
    pub undo: String,
    /// Whether the fault stays active. A clock jump or a torn log happens once and is not listed.
    pub lasts: bool,
}

impl ActiveFault {
    /// Describes a fault in a cluster of `nodes`. The caller adds who injected it, when, and for how long.
    pub fn new(
        name: String,
        fault: &Fault,
        affected_nodes: Vec<NodeId>,
        links: Vec<Link>,
        nodes: &[NodeId],
    ) -> ActiveFault {
        let listed = fault.with_all_groups(nodes);
        ActiveFault {
            description: fault_text::describe(&listed, nodes.len()),
            expect: fault_text::expected_effect(fault).to_owned(),
            undo: fault_text::heal_command(None, fault, &name),
            affected_nodes,
            links,
            lasts: fault.lasts(),
            fault: listed,
            roles: Vec::new(),
            since: String::new(),
            until: None,
            by: String::new(),
            name,
        }
    }
}

/// The answer to `POST /api/faults`. A fault of several nodes (pause, clock, disk, client) becomes one fault for each
/// node, with a name of its own; a fault of links stays one fault.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct InjectedFaults {
    /// The faults that the request has injected.
    pub set: Vec<ActiveFault>,
}

/// The answer to `GET /api/faults`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct FaultList {
    /// The active faults, from the oldest to the newest.
    pub faults: Vec<ActiveFault>,
}

/// What has become of the messages of a hold.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct HoldState {
    /// The name of the fault, such as `hold-1`.
    pub(crate) name: String,
    /// Whether it catches no further messages.
    pub(crate) lets_pass: bool,
    /// The messages, or the pieces of a stream, that have not arrived yet.
    pub(crate) waiting: u64,
    /// The messages, or the pieces of a stream, that have arrived after they waited.
    pub(crate) delivered: u64,
    /// The answers and bytes whose receiver had closed its connection. A request needs no open connection.
    pub(crate) abandoned: u64,
}

/// The answer to `GET /api/holds`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct HoldList {
    /// The active holds and the latest healed ones, from the oldest to the newest.
    pub(crate) holds: Vec<HoldState>,
}

/// `POST /api/heal`. Without `names` and `between` it heals all faults. It does not revive killed nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct HealRequest {
    /// Heals the faults with these names, such as `cut-1`.

    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub names: Option<Vec<String>>,
    /// Heals every fault on the links between these two nodes, in both directions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub between: Option<(Target, Target)>,
    /// Who heals the faults, as free text.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub by: String,
}

/// The answer to `POST /api/heal`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Healed {
    /// The healed faults, as they were before.
    #[serde(rename = "undone")]
    pub healed: Vec<ActiveFault>,
    /// Faults that are still active, but on fewer links.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "eased")]
    pub reduced: Vec<ActiveFault>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::faults::{Direction, DiskDamage, Hold, MessageClass};

    #[test]
    fn every_fault_survives_a_json_round_trip() {
        let nodes = || vec![Target::Leader];
        let by = Duration::from_micros(1500);
        let link_fault = LinkFault {
            delay: by,
            loss: 105,
            burst: 1000,
            bandwidth: 7,
            grow: Some(Duration::from_secs(3)),
            hold: Some(Hold::Copies),
            spares_leader: true,
            ..LinkFault::default()
        };
        let links = Fault::Links {
            from: nodes(),
            to: nodes(),
            fault: link_fault,
            only: vec![
                MessageClass::Replicate.into(),
                "/vote".parse().expect("a path"),
            ],
            one_way: true,
        };
        let groups = vec![nodes(), nodes()];
        let one_way = false;
        for fault in [
            links,
            Fault::Partition { groups, one_way },
            Fault::Split { one_way },
            Fault::Bridge { node: None },
            Fault::Ring,
            Fault::Isolate {
                nodes: nodes(),
                direction: Direction::In,
            },
            Fault::Client {
                nodes: nodes(),
                fault: link_fault,
            },
            Fault::Pause { nodes: nodes() },
            Fault::ClockSkew {
                nodes: nodes(),
                rate_ppm: 5,
            },
            Fault::ClockJump { nodes: nodes(), by },
            Fault::SlowDisk { nodes: nodes(), by },
            Fault::FullDisk { nodes: nodes() },
            Fault::FailSync { nodes: nodes() },
            Fault::Kill {
                nodes: nodes(),
                disk: DiskDamage::Wipe,
            },
            Fault::CorruptTail { nodes: nodes() },
        ] {
            let shown = ActiveFault {
                name: "a-1".to_owned(),
                description: String::new(),
                expect: String::new(),
                fault: fault.clone(),
                affected_nodes: vec![NodeId::nth(1)],
                links: Vec::new(),
                roles: Vec::new(),
                since: String::new(),
                until: None,
                by: String::new(),
                undo: String::new(),
                lasts: true,
            };
            let json = serde_json::to_string(&shown).expect("JSON");
            let read: ActiveFault = serde_json::from_str(&json).expect(&json);
            assert_eq!(read, shown);
            let request = FaultRequest::new(fault, "me").with_duration(Some(by));
            let json = serde_json::to_string(&request).expect("JSON");
            let read = FaultRequest::parse(json.as_bytes()).expect(&json);
            assert_eq!(read, request);
        }
    }

    #[test]
    fn absent_fields_of_a_fault_request_have_defaults() {
        let request = r#"{"kind":"links","from":["leader"],"to":["all"],"delayMs":100,"loss":0.5}"#;
        let request: FaultRequest = serde_json::from_str(request).expect("a request");
        let Fault::Links {
            fault,
            one_way: false,
            ..
        } = request.fault
        else {
            panic!("{request:?}")
        };
        assert_eq!((fault.delay, fault.loss), (Duration::from_millis(100), 5));
        let wrong = r#"{"kind":"links","from":["a"],"to":["b"],"loss":101}"#;
        assert!(serde_json::from_str::<FaultRequest>(wrong).is_err());
    }
}
