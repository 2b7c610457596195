//! The effect of a fault in French, for a French recording. `fault_text.rs` has the English.

use crate::model::faults::fault_text::{bytes_in, list_nodes, percent, time};
use crate::model::faults::target::Target;
use crate::model::faults::{Direction, DiskDamage, Fault, LinkFault, MessageClass};

/// Describes the effect of a fault whose targets are resolved. `total` is the number of nodes in the cluster.
pub(crate) fn describe(fault: &Fault, total: usize) -> String {
    let list = |nodes: &[Target]| list_nodes(nodes, total, "tous");
    let nodes = fault.nodes().map(list).unwrap_or_default();

    match fault {
        Fault::Links {
            from,
            to,
            fault,
            only,
            one_way,
        } => {
            let arrow = if *one_way || from == to { "→" } else { "↔" };
            let links = format!("{} {arrow} {}", list(from), list(to));
            format!("{links} : {}{}", link_effect(fault), restriction(only))
        }
        Fault::Partition { groups, one_way } => {
            let groups: Vec<String> = groups.iter().map(|group| list(group)).collect();
            let effect = if *one_way {
                "les messages d'un groupe n'atteignent pas les groupes suivants"
            } else {
                "ils ne s'entendent pas"
            };
            format!("{} : {effect}", groups.join(" / "))
        }
        Fault::Split { .. } => "deux moitiés qui ne s'entendent pas".to_owned(),
        Fault::Bridge { node } => {
            let node = node.as_ref().map_or("un nœud", Target::as_str);
            format!("deux moitiés qui n'ont que {node} en commun")
        }
        Fault::Ring => {
            "un anneau : chaque nœud n'entend que ses voisins, qui forment une majorité avec lui"
                .to_owned()
        }
        Fault::Client { fault, .. } => format!("clients ↔ {nodes} : {}", link_effect(fault)),
        Fault::Isolate { direction, .. } => format!("{nodes} : {}", isolation(*direction)),
        Fault::Pause { .. } => {
            format!("{nodes} : en pause ; son port accepte les connexions, mais ne répond pas")
        }
        Fault::ClockSkew { rate_ppm, .. } => {
            let rate = decimal_comma(&(f64::from(*rate_ppm) / 1e6).to_string());
            format!("{nodes} : son horloge tourne à {rate} fois la vitesse normale")
        }
        Fault::ClockJump { by, .. } => format!("{nodes} : son horloge a avancé de {}", time(*by)),
        Fault::SlowDisk { by, .. } => {
            let by = time(*by);
            format!("{nodes} : chaque écriture sur son disque prend {by} de plus")
        }
        Fault::FullDisk { .. } => format!("{nodes} : son disque est plein"),
        Fault::FailSync { .. } => format!("{nodes} : sa prochaine synchronisation échoue"),
        Fault::Kill { disk, .. } => format!("{nodes} : {}", death(*disk)),
        Fault::CorruptTail { .. } => {
            format!("{nodes} : tué pendant une écriture ; la fin de son journal est abîmée")
        }
    }
}

fn isolation(direction: Direction) -> &'static str {
    match direction {
        Direction::Both => "coupé de tous les autres",
        Direction::Out => "muet : il entend les autres, mais aucun ne l'entend",
        Direction::In => "sourd : les autres l'entendent, mais il n'en entend aucun",
    }
}

fn death(disk: DiskDamage) -> &'static str {
    match disk {
        DiskDamage::None => "tué",
        DiskDamage::LoseUnsynced => "perd le courant, et toutes les données non synchronisées",
        DiskDamage::Wipe => "tué, et son disque est détruit",
        DiskDamage::TearTail => "tué, et la fin de son journal est abîmée",
    }
}

fn link_effect(fault: &LinkFault) -> String {
    if fault.cut {
        return "liaison coupée".to_owned();
    }
    // Only a hold has no other effect.
    if *fault == LinkFault::default() {
        return "messages retenus".to_owned();
    }

    let mut parts = Vec::new();
    if !fault.delay.is_zero() {
        parts.push(format!("{} de retard", time(fault.delay)));
    }
    if !fault.jitter.is_zero() {
        parts.push(format!("jusqu'à {} de plus", time(fault.jitter)));
    }

    let shares = [
        (fault.loss, "de perte"),
        (fault.burst, "de perte après un message perdu"),
        (fault.duplicate, "en double"),
        (fault.reorder, "dans le désordre"),
    ];
    for (share, effect) in shares {
        if share > 0 {
            parts.push(format!("{} {effect}", decimal_comma(&percent(share))));
        }
    }

    if fault.bandwidth > 0 {
        parts.push(format!("au plus {}/s", bytes_in(fault.bandwidth, "octets")));
    }
    parts.join(", ")
}

fn restriction(only: &[MessageClass]) -> String {
    if only.is_empty() {
        return String::new();
    }

    let names = only.iter().map(|class| match class {
        MessageClass::Replicate => "la réplication",
        MessageClass::Heartbeats => "les battements de cœur",
        MessageClass::Votes => "les votes",
        MessageClass::Snapshots => "les instantanés",
        MessageClass::Reads => "les lectures",
    });
    format!(", seulement pour {}", Vec::from_iter(names).join(" et "))
}

fn decimal_comma(number: &str) -> String {
    number.replace('.', ",")
}
