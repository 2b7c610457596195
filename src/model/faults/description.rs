//! Describes a fault in English or French: first the nodes or links that it affects, then its effect on them. An
//! example is `node-1 → node-2: 100ms late, 5 % lost`.

use std::time::Duration;

use humantime::format_duration;

use crate::base::event::event_text::{Lang, say};
use crate::model::faults::target::{Target, join};
use crate::model::faults::{
    Direction, DiskDamage, Fault, Hold, LinkFault, MessageClass, MessageSelector, Permille,
};

/// Describes the effect of a fault whose targets are resolved. `total` is the number of nodes in the cluster.
pub(crate) fn describe(lang: Lang, fault: &Fault, total: usize) -> String {
    let list = |nodes: &[Target]| list_nodes(lang, nodes, total);
    let nodes = fault.nodes().map(list).unwrap_or_default();

    let (subject, effect) = match fault {
        Fault::Split { .. } => {
            return say!(
                lang,
                "two halves that do not hear each other",
                "deux moitiés qui ne s'entendent pas"
            );
        }
        Fault::Bridge { node } => return bridge(lang, node.as_ref()),
        Fault::Ring => {
            return say!(
                lang,
                "a ring: each node hears only its neighbours, which are a majority with it",
                "un anneau : chaque nœud n'entend que ses voisins, qui forment une majorité avec \
                lui"
            );
        }
        Fault::Links {
            from,
            to,
            fault,
            only,
            one_way,
        } => {
            let arrow = if *one_way || from == to { "→" } else { "↔" };
            let links = format!("{} {arrow} {}", list(from), list(to));
            let mut effect = link_effect(lang, fault) + &restriction(lang, only);
            if fault.spares_leader {
                effect += &say!(
                    lang,
                    " (only requests of the leader are duplicated)",
                    " (seules les requêtes du leader sont dupliquées)"
                );
            }
            (links, effect)
        }
        Fault::Partition { groups, one_way } => {
            let groups: Vec<String> = groups.iter().map(|group| list(group)).collect();
            let effect = if *one_way {
                say!(
                    lang,
                    "messages from earlier groups do not reach later ones",
                    "les messages d'un groupe n'atteignent pas les groupes suivants"
                )
            } else {
                say!(
                    lang,
                    "they do not hear each other",
                    "ils ne s'entendent pas"
                )
            };
            (groups.join(" / "), effect)
        }
        Fault::Client { fault, .. } => (format!("clients ↔ {nodes}"), link_effect(lang, fault)),
        Fault::Isolate { direction, .. } => (nodes, isolation(lang, *direction)),
        Fault::Pause { .. } => {
            let effect = say!(
                lang,
                "paused; its port accepts connections and answers nothing",
                "en pause ; son port accepte les connexions, mais ne répond pas"
            );
            (nodes, effect)
        }
        Fault::ClockSkew { rate_ppm, .. } => (nodes, clock_skew(lang, *rate_ppm)),
        Fault::ClockJump { by, .. } => (nodes, clock_jump(lang, *by)),
        Fault::SlowDisk { by, .. } => (nodes, slow_disk(lang, *by)),
        Fault::FullDisk { .. } => {
            let effect = say!(lang, "no space left on its disk", "son disque est plein");
            (nodes, effect)
        }
        Fault::FailSync { .. } => {
            let effect = say!(
                lang,
                "its next sync fails",
                "sa prochaine synchronisation échoue"
            );
            (nodes, effect)
        }
        Fault::Kill { disk, .. } => (nodes, kill(lang, *disk)),
        Fault::CorruptTail { .. } => {
            let effect = say!(
                lang,
                "killed during a write; the end of its log is torn",
                "tué pendant une écriture ; la fin de son journal est abîmée"
            );
            (nodes, effect)
        }
    };

    say!(lang, "{subject}: {effect}", "{subject} : {effect}")
}

/// Lists `nodes`, or says `all` if they are all nodes of a cluster with more than two.
fn list_nodes(lang: Lang, nodes: &[Target], total: usize) -> String {
    if nodes.len() == total && total > 2 {
        say!(lang, "all", "tous")
    } else {
        join(nodes, ", ")
    }
}

fn bridge(lang: Lang, node: Option<&Target>) -> String {
    let node = match node {
        Some(node) => node.as_str().to_owned(),
        None => say!(lang, "one node", "un nœud"),
    };

    say!(
        lang,
        "two halves that meet only in {node}",
        "deux moitiés qui n'ont que {node} en commun"
    )
}

fn isolation(lang: Lang, direction: Direction) -> String {
    match direction {
        Direction::Both => say!(lang, "cut off from all others", "coupé de tous les autres"),
        Direction::Out => say!(
            lang,
            "mute: hears all others, but no other node hears it",
            "muet : il entend les autres, mais aucun ne l'entend"
        ),
        Direction::In => say!(
            lang,
            "deaf: all others hear it, but it hears no other node",
            "sourd : les autres l'entendent, mais il n'en entend aucun"
        ),
    }
}

fn clock_skew(lang: Lang, rate_ppm: u32) -> String {
    let rate = lang.quantity(f64::from(rate_ppm) / 1e6);
    say!(
        lang,
        "its clock runs {rate} times as fast",
        "son horloge tourne à {rate} fois la vitesse normale"
    )
}

fn clock_jump(lang: Lang, by: Duration) -> String {
    let by = format_duration(by);
    say!(
        lang,
        "its clock jumped ahead by {by}",
        "son horloge a avancé de {by}"
    )
}

fn slow_disk(lang: Lang, by: Duration) -> String {
    let by = format_duration(by);
    say!(
        lang,
        "each synced write takes {by} longer",
        "chaque écriture sur son disque prend {by} de plus"
    )
}

fn kill(lang: Lang, disk: DiskDamage) -> String {
    match disk {
        DiskDamage::None => say!(lang, "killed", "tué"),
        DiskDamage::LoseUnsynced => say!(
            lang,
            "loses power, and all data that was not synced",
            "perd le courant, et toutes les données non synchronisées"
        ),
        DiskDamage::Wipe => say!(
            lang,
            "killed, and its disk is destroyed",
            "tué, et son disque est détruit"
        ),
        DiskDamage::TearTail => say!(
            lang,
            "killed, and the end of its log is torn",
            "tué, et la fin de son journal est abîmée"
        ),
    }
}

/// Lists what a link does to its messages.
pub(crate) fn link_effect(lang: Lang, fault: &LinkFault) -> String {
    if fault.outage {
        return say!(lang, "outage", "panne");
    }
    if fault.cut {
        return say!(lang, "cut", "liaison coupée");
    }
    // A stored recording may have a hold without the field.
    if fault.hold.is_some() || *fault == LinkFault::default() {
        return held(lang, fault.hold.unwrap_or_default());
    }

    let mut parts = Vec::new();
    if !fault.delay.is_zero() {
        let delay = format_duration(fault.delay);
        parts.push(match fault.grow.map(format_duration) {
            Some(time) => say!(
                lang,
                "{delay} late after growing for {time}",
                "{delay} de retard après {time} de hausse"
            ),
            None => say!(lang, "{delay} late", "{delay} de retard"),
        });
    }
    if !fault.jitter.is_zero() {
        let jitter = format_duration(fault.jitter);
        parts.push(say!(
            lang,
            "up to {jitter} more",
            "jusqu'à {jitter} de plus"
        ));
    }
    if let Some(share) = percent(lang, fault.loss) {
        parts.push(say!(lang, "{share} lost", "{share} de perte"));
    }
    if let Some(share) = percent(lang, fault.burst) {
        parts.push(say!(
            lang,
            "{share} of those after a lost one too",
            "{share} de perte après un message perdu"
        ));
    }
    if let Some(share) = percent(lang, fault.duplicate) {
        parts.push(say!(lang, "{share} twice", "{share} en double"));
    }
    if let Some(share) = percent(lang, fault.reorder) {
        parts.push(say!(lang, "{share} overtaken", "{share} dans le désordre"));
    }
    if fault.bandwidth > 0 {
        let size = size(lang, fault.bandwidth);
        parts.push(say!(lang, "at most {size}/s", "au plus {size}/s"));
    }
    parts.join(", ")
}

fn held(lang: Lang, hold: Hold) -> String {
    match hold {
        Hold::All => say!(lang, "held", "messages retenus"),
        Hold::Requests => say!(lang, "requests are held", "requêtes retenues"),
        Hold::Answers => say!(lang, "answers are held", "réponses retenues"),
        Hold::Copies => say!(
            lang,
            "copies of requests are held",
            "copies des requêtes retenues"
        ),
    }
}

/// Returns the end of the description of a fault that affects `only` these messages.
fn restriction(lang: Lang, only: &[MessageSelector]) -> String {
    if only.is_empty() {
        return String::new();
    }

    let name = |selector: &MessageSelector| match selector {
        MessageSelector::Class(class) => class_name(lang, *class),
        MessageSelector::Path(path) => path.clone(),
    };
    let names: Vec<String> = only.iter().map(name).collect();
    let names = names.join(&say!(lang, " and ", " et "));
    say!(lang, ", only {names}", ", seulement pour {names}")
}

/// In English, a class has the name that `--only` takes.
fn class_name(lang: Lang, class: MessageClass) -> String {
    let name = class.as_str();

    match class {
        MessageClass::Replicate => say!(lang, "{name}", "la réplication"),
        MessageClass::Heartbeats => say!(lang, "{name}", "les battements de cœur"),
        MessageClass::Votes => say!(lang, "{name}", "les votes"),
        MessageClass::Snapshots => say!(lang, "{name}", "les instantanés"),
        MessageClass::Reads => say!(lang, "{name}", "les lectures"),
    }
}

/// Returns a chance such as `2.5 %`, unless it is zero.
fn percent(lang: Lang, chance: Permille) -> Option<String> {
    (chance > 0).then(|| lang.quantity(f64::from(chance) / 10.0) + " %")
}

fn size(lang: Lang, bytes: u64) -> String {
    match bytes {
        whole if whole % (1 << 20) == 0 => format!("{} MiB", whole >> 20),
        whole if whole % (1 << 10) == 0 => format!("{} KiB", whole >> 10),
        bytes => say!(lang, "{bytes} bytes", "{bytes} octets", bytes),
    }
}
