//! Puts the faults and the causes of losses into French before they are recorded.
//!
//! A cluster describes them in English. The French comes from their types, so it lacks what only the English sentence
//! has, such as the distance between two timestamps.

use crate::base::event::Event;
use crate::base::event::event_text::Lang;
use crate::base::text::join;
use crate::base::types::NodeId;
use crate::model::faults::description::describe;
use crate::model::recording::{ClusterView, TimedEvent};
use crate::model::wire::lost::{Cause, ExplainedLoss};

#[derive(Debug, Clone, Copy)]
pub(crate) struct French {
    /// With several leaders, timestamps decide which write stays, so a [`Cause`] has another meaning.
    pub(crate) has_several_leaders: bool,
}

impl French {
    pub(crate) fn translate_cluster(self, cluster: &mut ClusterView) {
        for active in &mut cluster.faults {
            active.description = describe(Lang::Fr, &active.fault, cluster.nodes.len());
        }
        for summary in &mut cluster.causes {
            summary.because = self.cause(&summary.cause);
        }
    }

    /// Translates the beginning or the end of a fault in a cluster of so many `nodes`.
    pub(crate) fn translate_fault(self, timed: &mut TimedEvent, nodes: usize) {
        if let Some(fault) = &timed.fault
            && let Event::FaultInjected { what, .. } | Event::FaultHealed { what, .. } =
                &mut timed.event
        {
            *what = describe(Lang::Fr, fault, nodes);
        }
    }

    /// Translates the event of a loss, and the stories of its first writes.
    pub(crate) fn translate_loss(self, event: &mut Event, explained: &mut [ExplainedLoss]) {
        for write in explained.iter_mut() {
            write.because = self.cause(&write.cause);
        }
        if let Event::Lost(loss) = event {
            loss.because = explained.last().map(|write| write.because.clone());
        }
    }

    fn cause(self, cause: &Cause) -> String {
        match cause {
            Cause::Fault { node, .. } if self.has_several_leaders => format!(
                "une écriture plus ancienne a gagné, car l'horloge de son leader était en avance sur celle de {node}"
            ),
            Cause::NotCopied { leader } if self.has_several_leaders => {
                format!("une écriture concurrente sur {leader} avait un horodatage plus récent")
            }
            Cause::Fault {
                name,
                node,
                successor: Some(leader),
                ..
            } => format!(
                "{node} a confirmé les écritures alors que {leader} était déjà leader (panne {name})"
            ),
            Cause::Fault { name, node, .. } => format!(
                "la panne {name} a empêché les écritures de {node} d'atteindre le leader suivant"
            ),
            Cause::LeaderStopped { node } => {
                format!("{node} a été tué avant qu'un autre nœud ait copié ses écritures")
            }
            Cause::Dropped { node, follower } => {
                format!(
                    "la copie de {node} pour {follower} a été supprimée avant le changement de leader (time drop)"
                )
            }
            Cause::FollowersKilled { node, followers } => format!(
                "les écritures de {node} n'ont pas atteint les nœuds tués ({})",
                join(followers, ", ")
            ),
            Cause::DiskWiped {
                nodes,
                removed,
                leader,
            } => lost_disks(nodes, removed, leader.as_ref()),
            Cause::MissingRule { rule, .. } => {
                format!("il manque au cluster la règle {rule}, qui aurait conservé les écritures")
            }
            Cause::SplitBrain { node, leader } => {
                format!("{node} a confirmé les écritures alors que {leader} était déjà leader")
            }
            Cause::Unknown { leader } => format!(
                "cause inconnue : rien dans l'enregistrement n'explique pourquoi {leader} n'avait pas les écritures"
            ),
            Cause::StaleLeader { leader } => format!(
                "{leader} est devenu leader sans des écritures que d'autres nœuds avaient, et ils ont copié son journal"
            ),
            Cause::NotCopied { leader } => format!(
                "{leader} est devenu leader avant d'avoir copié les écritures du leader précédent"
            ),
        }
    }
}

fn lost_disks(wiped: &[NodeId], removed: &[NodeId], leader: Option<&NodeId>) -> String {
    let mut clauses = Vec::new();
    match wiped {
        [] => {}
        [node] => clauses.push(format!("le disque de {node} a été effacé")),
        _ => clauses.push(format!(
            "les disques de {} ont été effacés",
            join(wiped, ", ")
        )),
    }

    clauses.extend(removed.iter().map(|node| format!("{node} a été retiré")));
    clauses.push(match leader {
        Some(leader) => format!("{leader} est devenu leader sans les écritures"),
        None => "aucun autre nœud n'avait les écritures".to_owned(),
    });
    clauses.join(" ; ")
}

#[cfg(test)]
mod tests {
    use http::{HeaderMap, Method, StatusCode};

    use super::*;
    use crate::base::event::Loss;
    use crate::base::value::Key;
    use crate::model::faults::{Direction, Fault, LinkFault, MessageClass};
    use crate::model::recording::{PortReport, Recorder};

    #[test]
    fn faults_are_described_from_their_types() {
        let all = Vec::from_iter((1..=3).map(|number| NodeId::nth(number).into()));
        let isolation = Fault::Isolate {
            nodes: vec![NodeId::nth(1).into()],
            direction: Direction::Both,
        };
        let delay = Fault::Links {
            from: all.clone(),
            to: all,
            fault: LinkFault {
                delay: std::time::Duration::from_millis(500),
                loss: 25,
                ..LinkFault::default()
            },
            only: vec![MessageClass::Replicate.into()],
            one_way: false,
        };

        assert_eq!(
            describe(Lang::Fr, &isolation, 3),
            "node-1 : coupé de tous les autres"
        );
        assert_eq!(
            describe(Lang::Fr, &delay, 3),
            "tous → tous : 500ms de retard, 2,5 % de perte, seulement pour la réplication"
        );
    }

    #[test]
    fn cause_depends_on_the_number_of_leaders() {
        let cause = Cause::NotCopied {
            leader: NodeId::nth(2),
        };
        let text = |has_several_leaders| {
            French {
                has_several_leaders,
            }
            .cause(&cause)
        };

        assert!(text(false).starts_with("node-2 est devenu leader avant"));
        assert!(text(true).starts_with("une écriture concurrente sur node-2"));
    }

    #[test]
    fn events_have_no_english_part() {
        let healed = Event::FaultHealed {
            name: "isolate-1".to_owned(),
            what: "node-1: cut off from all others".to_owned(),
            by: "its time is over".to_owned(),
        };
        let mut lost = Event::Lost(Loss {
            count: 1,
            because: Some("the disk of node-1 was wiped".to_owned()),
            ..Loss::default()
        });

        assert_eq!(Lang::Fr.sentence(&healed), "la panne isolate-1 est levée");
        assert_eq!(
            Lang::Fr.sentence(&lost),
            "a PERDU 1 écriture confirmée : clés inconnues (aucun autre disque n'en avait de copie)"
        );

        let french = French {
            has_several_leaders: false,
        };
        french.translate_loss(&mut lost, &mut []);
        assert!(matches!(lost, Event::Lost(Loss { because: None, .. })));
    }

    #[test]
    fn operations_are_in_the_language_of_the_recorder() {
        for (lang, method, status, expected) in [
            (Lang::Fr, Method::GET, 404, "get k → rien"),
            (Lang::Fr, Method::PUT, 503, "put k ✗ refusé (503)"),
            (Lang::En, Method::GET, 404, "get k → nothing"),
            (Lang::En, Method::PUT, 503, "put k ✗ refused (503)"),
        ] {
            let recorder = Recorder::new(1 << 20, |_| String::new()).in_language(lang);
            let status = StatusCode::from_u16(status).expect("a status");
            let (node, key, headers) = (NodeId::nth(1), Key::new("k"), HeaderMap::new());
            let report = PortReport {
                answer: Some((status, &headers)),
                ..PortReport::new(&node, &method, &key)
            };
            recorder.add_operation(&report, recorder.timestamp(), || recorder.timestamp());
            recorder.collect();

            let lines = recorder.read(|recording| recording.from(0).into_lines());
            let text = String::from_utf8(lines).expect("text");
            assert!(text.contains(expected), "{text}");
        }
    }
}
