//! Reads the steps of plans that were saved before their faults had the form of the control API.

use std::time::Duration;

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value as Json;

use crate::model::faults::target::{Target, targets};
use crate::model::faults::{Direction, DiskDamage, Fault, LinkFault, Permille};
use crate::model::plan::{AdminOperation, Micros, NodeIndex, PlanStep, node_id};

#[derive(Default, Deserialize)]
#[serde(default)]
struct OldLinkFault {
    cut: bool,
    delay: Duration,
    jitter: Duration,
    loss: Permille,
    burst: Permille,
    duplicate: Permille,
    reorder: Permille,
    bandwidth: u64,
}

impl From<OldLinkFault> for LinkFault {
    fn from(old: OldLinkFault) -> LinkFault {
        LinkFault {
            cut: old.cut,
            delay: old.delay,
            jitter: old.jitter,
            loss: old.loss,
            burst: old.burst,
            duplicate: old.duplicate,
            reorder: old.reorder,
            bandwidth: old.bandwidth,
            ..LinkFault::default()
        }
    }
}

/// Reads a step in its present or its old form.
pub(super) fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<PlanStep, D::Error> {
    let json = Json::deserialize(deserializer)?;
    PlanStep::deserialize(&json).or_else(|error| match OldStep::deserialize(&json) {
        Ok(old) => Ok(old.into()),
        Err(_) => Err(D::Error::custom(error)),
    })
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
enum OldStep {
    Fault { number: u32, harm: OldFault },
    Operate(OldOperation),
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum OldOperation {
    Add,
    Remove(OldTarget),
    Transfer(Option<OldTarget>),
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum OldTarget {
    Node(NodeIndex),
    Leader,
    /// The follower at this position, which is now the seed.
    Follower(NodeIndex),
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
enum OldFault {
    Crash {
        who: OldTarget,
        power: bool,
        writing: bool,
        damaged: bool,
    },
    Pause(OldTarget),
    Skew(OldTarget, u32),
    Jump(OldTarget, Micros),
    SlowDisk(OldTarget, Micros),
    FailSync(OldTarget),
    Partition(Vec<Vec<NodeIndex>>),
    Isolate {
        who: OldTarget,
        out: bool,
        into: bool,
    },
    Links {
        from: Vec<NodeIndex>,
        to: Vec<NodeIndex>,
        fault: OldLinkFault,
    },
}

impl OldTarget {
    fn target(self) -> Target {
        match self {
            OldTarget::Node(index) => node_id(index).into(),
            OldTarget::Leader => Target::Leader,
            OldTarget::Follower(_) => Target::Follower,
        }
    }

    fn seed(self) -> u64 {
        match self {
            OldTarget::Follower(position) => position.into(),
            OldTarget::Node(_) | OldTarget::Leader => 0,
        }
    }
}

impl From<OldStep> for PlanStep {
    fn from(old: OldStep) -> PlanStep {
        let operate = |operation, target: Option<OldTarget>| PlanStep::Operate {
            operation,
            target: target.map(OldTarget::target),
            seed: target.map_or(0, OldTarget::seed),
        };
        match old {
            OldStep::Fault { number, harm } => {
                let (fault, seed) = harm.into_fault();
                PlanStep::Fault {
                    number,
                    fault,
                    seed,
                }
            }
            OldStep::Operate(OldOperation::Add) => operate(AdminOperation::Add, None),
            OldStep::Operate(OldOperation::Remove(who)) => {
                operate(AdminOperation::Remove, Some(who))
            }
            OldStep::Operate(OldOperation::Transfer(to)) => operate(AdminOperation::Transfer, to),
        }
    }
}

impl OldFault {
    /// Returns the fault, and the seed that makes roles select the same nodes as before.
    fn into_fault(self) -> (Fault, u64) {
        let names = |indexes: &[NodeIndex]| {
            let ids: Vec<_> = indexes.iter().copied().map(node_id).collect();
            targets(&ids)
        };
        let on = |who: OldTarget, fault: fn(Vec<Target>) -> Fault| {
            (fault(vec![who.target()]), who.seed())
        };
        match self {
            OldFault::Crash {
                who,
                power,
                writing,
                damaged,
            } => match (damaged, writing, power) {
                (true, ..) => on(who, |nodes| Fault::Kill {
                    nodes,
                    disk: DiskDamage::Wipe,
                }),
                (_, true, _) => on(who, |nodes| Fault::CorruptTail { nodes }),
                (.., true) => on(who, |nodes| Fault::Kill {
                    nodes,
                    disk: DiskDamage::LoseUnsynced,
                }),
                _ => on(who, |nodes| Fault::Kill {
                    nodes,
                    disk: DiskDamage::None,
                }),
            },
            OldFault::Pause(who) => on(who, |nodes| Fault::Pause { nodes }),
            OldFault::FailSync(who) => on(who, |nodes| Fault::FailSync { nodes }),
            OldFault::Skew(who, rate_ppm) => {
                let nodes = vec![who.target()];
                (Fault::ClockSkew { nodes, rate_ppm }, who.seed())
            }
            OldFault::Jump(who, by) => {
                let (nodes, by) = (vec![who.target()], Duration::from_micros(by));
                (Fault::ClockJump { nodes, by }, who.seed())
            }
            OldFault::SlowDisk(who, by) => {
                let (nodes, by) = (vec![who.target()], Duration::from_micros(by));
                (Fault::SlowDisk { nodes, by }, who.seed())
            }
            OldFault::Isolate { who, out, into } => {
                let nodes = vec![who.target()];
                let direction = match (out, into) {
                    (true, false) => Direction::Out,
                    (false, true) => Direction::In,
                    _ => Direction::Both,
                };
                (Fault::Isolate { nodes, direction }, who.seed())
            }
            OldFault::Partition(groups) => {
                let groups = groups.iter().map(|group| names(group)).collect();
                let one_way = false;
                (Fault::Partition { groups, one_way }, 0)
            }
            OldFault::Links { from, to, fault } => (
                Fault::links(names(&from), names(&to), fault.into(), true),
                0,
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::model::plan::TimedStep;

    fn read(step: &Json) -> PlanStep {
        let timed: TimedStep =
            serde_json::from_value(json!({"at": 1, "step": step})).expect("a step");
        timed.step
    }

    #[test]
    fn steps_of_old_plans_mean_the_same_nodes_and_faults() {
        let fault = |harm| read(&json!({"fault": {"number": 7, "harm": harm}}));
        let expected = |fault, seed| PlanStep::Fault {
            number: 7,
            fault,
            seed,
        };
        let crash = |who, power, writing, damaged| json!({"crash": {"who": who, "power": power, "writing": writing, "damaged": damaged}});
        assert_eq!(
            fault(crash(json!({"follower": 3}), true, false, true)),
            expected(
                Fault::Kill {
                    nodes: vec![Target::Follower],
                    disk: DiskDamage::Wipe
                },
                3
            )
        );
        assert_eq!(
            fault(crash(json!("leader"), true, true, false)),
            expected(
                Fault::CorruptTail {
                    nodes: vec![Target::Leader]
                },
                0
            )
        );
        assert_eq!(
            fault(json!({"slow-disk": [{"node": 0}, 1500]})),
            expected(
                Fault::SlowDisk {
                    nodes: vec![node_id(0).into()],
                    by: Duration::from_micros(1500)
                },
                0
            )
        );
        let hand_over = PlanStep::Operate {
            operation: AdminOperation::Transfer,
            target: None,
            seed: 0,
        };
        assert_eq!(read(&json!({"operate": {"transfer": null}})), hand_over);
    }

    #[test]
    fn saved_steps_are_read_as_they_were_written() {
        let step = PlanStep::Fault {
            number: 1,
            fault: Fault::SlowDisk {
                nodes: vec![Target::Follower],
                by: Duration::from_micros(415_820),
            },
            seed: 2,
        };
        let json = serde_json::to_value(&step).expect("JSON");
        assert_eq!(read(&json), step);
    }
}
