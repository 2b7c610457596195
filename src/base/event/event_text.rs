//! Events in words. Each sentence continues the name of the node that reports the event.

use std::time::Duration;

use crate::base::event::{Event, Loss, LostWrite};
use crate::base::text::format_count;
use crate::base::types::{Election, Mode, NodeId, RaftOptions};
use crate::base::value::Key;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum Lang {
    /// English.
    #[default]
    En,
    /// French, the language of the course chapter.
    Fr,
}

/// Formats the English or the French text.
macro_rules! say {
    ($lang:expr, $english:literal, $french:literal) => {
        match $lang {
            $crate::base::event::event_text::Lang::En => format!($english),
            $crate::base::event::event_text::Lang::Fr => format!($french),
        }
    };
}
pub(crate) use say;

impl Lang {
    /// Returns the event in words, without its node and time. Texts from clients and servers are not escaped.
    pub fn sentence(self, event: &Event) -> String {
        match self {
            Lang::En => english(event),
            Lang::Fr => french(event),
        }
    }

    /// Reads the field `lang` of a cluster.
    pub(crate) fn named(name: &str) -> Lang {
        clap::ValueEnum::from_str(name, false).unwrap_or_default()
    }

    /// Returns the function that puts the events of a recording into words.
    pub(crate) fn recorded_words(self, mode: Mode, raft: RaftOptions) -> fn(&Event) -> String {
        let has_pre_vote = mode.election == Election::Raft && raft.pre_vote;
        let is_bully = mode.election == Election::Bully;

        match (self, has_pre_vote) {
            (Lang::En, _) if is_bully => |event| Lang::En.recorded_bully_sentence(event),
            (Lang::Fr, _) if is_bully => |event| Lang::Fr.recorded_bully_sentence(event),
            (Lang::En, false) => |event| Lang::En.recorded_sentence(event),
            (Lang::Fr, false) => |event| Lang::Fr.recorded_sentence(event),
            (Lang::En, true) => |event| Lang::En.sentence_with_pre_vote(event),
            (Lang::Fr, true) => |event| Lang::Fr.sentence_with_pre_vote(event),
        }
    }

    /// Like [`Lang::sentence`], but puts no brackets around the cause of a loss, which may have brackets itself.
    pub(crate) fn recorded_sentence(self, event: &Event) -> String {
        match (self, event) {
            (Lang::En, Event::Lost(loss)) => format!("{}; {}", what_is_lost(loss), why_lost(loss)),
            _ => self.sentence(event),
        }
    }

    fn recorded_bully_sentence(self, event: &Event) -> String {
        self.bully_sentence(event)
            .unwrap_or_else(|| self.recorded_sentence(event))
    }

    /// Returns the sentence of an event if it differs with `bully`. There, a higher id starts an election although it
    /// hears a leader, which steps down before that id has won.
    pub(crate) fn bully_sentence(self, event: &Event) -> Option<String> {
        match event {
            Event::ElectionStarted { term } => Some(say!(
                self,
                "hears no leader with a higher id in term {term}, and starts an election",
                "n'entend aucun leader d'id plus grand au terme {term}, et démarre une élection"
            )),
            Event::SteppedDown {
                term,
                leader: Some(leader),
            } => Some(say!(
                self,
                "steps down for {leader} in term {term}",
                "se retire pour {leader} au terme {term}"
            )),
            _ => None,
        }
    }

    /// Puts an event into `words`. A fault that lasts `for_us` of virtual time ends at no known time of day.
    pub(crate) fn with_virtual_duration(
        self,
        event: &Event,
        for_us: Option<u64>,
        words: &dyn Fn(&Event) -> String,
    ) -> String {
        let Some(for_us) = for_us else {
            return words(event);
        };

        let mut endless = event.clone();
        if let Event::FaultInjected { until, .. } = &mut endless {
            *until = None;
        }

        let fault = words(&endless);
        let duration = humantime::format_duration(Duration::from_micros(for_us));
        say!(
            self,
            "{fault}, for {duration} of virtual time",
            "{fault}, pendant {duration} de temps virtuel"
        )
    }

    /// Like [`Lang::recorded_sentence`], for a node that uses pre-vote.
    /// After its timeout, it only asks whether it could win an election. The
    /// event does not say so, because it is the same in every mode.
    fn sentence_with_pre_vote(self, event: &Event) -> String {
        let Event::ElectionStarted { term } = event else {
            return self.recorded_sentence(event);
        };

        match self {
            Lang::En => format!("hears no leader in term {term}, and asks for pre-votes"),
            Lang::Fr => {
                format!("n'entend aucun leader au terme {term}, et demande des pré-votes")
            }
        }
    }
}

fn english(event: &Event) -> String {
    match event {
        Event::Listening { url } => format!("listens on {url}"),
        Event::ElectionStarted { term } => {
            format!("hears no leader in term {term}, and starts an election")
        }
        Event::WaitingForLeader { leader } => format!("waits for {leader} to lead"),
        // A store without terms reports the term 0, which no node of another store leads.
        Event::Leader { term: 0 } => "leads".to_owned(),
        Event::Following { leader, term: 0 } => format!("follows {leader}"),
        Event::SteppedDown { term: 0, .. } => "steps down".to_owned(),
        Event::Leader { term } => format!("leads term {term}"),
        Event::Following { leader, term } => format!("follows {leader} in term {term}"),
        Event::SteppedDown {
            term,
            leader: Some(leader),
        } => format!("steps down: {leader} leads term {term}"),
        Event::SteppedDown { term, leader: None } => format!("steps down in term {term}"),
        Event::HandingOver { to } => {
            format!("hands over to {to}: its entries do not reach a majority")
        }
        Event::NoQuorum { term, heard, of } => {
            format!("steps down: in term {term} it hears {heard} of {of} voters, no majority")
        }
        Event::Replicated { entries, from } => format!("stores {} from {from}", count(*entries)),
        Event::Snapshot { from, keys, index } => {
            let noun = key_noun(*keys);
            format!("installs a snapshot from {from}: {keys} {noun}, up to entry {index}")
        }
        Event::Merged { from, keys } => {
            let noun = key_noun(*keys);
            format!("merges the whole map of {from}: {keys} {noun}")
        }
        Event::Lost(loss) => format!("{} ({})", what_is_lost(loss), why_lost(loss)),
        Event::Found { count, writes, .. } => {
            let (noun, verb) = match count {
                1 => ("write", "was"),
                _ => ("writes", "were"),
            };
            format!(
                "receives {count} acknowledged {noun} that counted as lost and {verb} still in flight: {}",
                lost_keys(writes, *count, EVENT_KEYS)
            )
        }
        Event::TailTruncated { entries, to, .. } => {
            let entries = count(*entries);
            format!("replaces {entries} that it had not applied by those of {to}")
        }
        Event::VotingRestored { by: Some(leader) } => {
            format!("has recovered from the loss of its disk, says {leader}")
        }
        Event::VotingRestored { by: None } => {
            "may vote again after the loss of its disk: an operator allowed it with --bootstrap"
                .to_owned()
        }
        Event::MembersChanged { voters } => format!("commits the members {}", list(voters)),
        Event::DiskFailed {
            why,
            cannot_start: true,
        } => format!("cannot start: {why}"),
        Event::DiskFailed { why, .. } => {
            format!("cannot use its disk, and takes no part until the disk works again: {why}")
        }
        Event::DiskRecovered => "restarts with the synced data: its disk works again".to_owned(),
        Event::Wiped => "lost its disk: it is empty now".to_owned(),
        Event::OtherMode { was, is } => format!("runs in {is}; its disk was last used in {was}"),
        Event::Removed => "was removed from the cluster, and stopped".to_owned(),
        Event::Set { key, value } => format!("SET {} = {value}", key.as_str()),
        Event::Get { key, value } => {
            let value = value.as_deref().unwrap_or("null");
            format!("GET {} => {value}", key.as_str())
        }
        Event::Delete { key, existed } => {
            let result = if *existed { "success" } else { "not found" };
            format!("DELETE {} => {result}", key.as_str())
        }
        Event::PeerRejected { peer, why } => format!("refuses {peer}: {why}"),
        Event::OldDisk {
            peer,
            last,
            confirmed,
        } => format!(
            "finds an old copy on the disk of {peer}: its log ends at position \
            {last}, and it had confirmed {confirmed}; it copies the rest again, \
            but has forgotten its votes, and writes that no other node has are lost"
        ),
        Event::Killed => "was killed: its port refuses connections".to_owned(),
        Event::Crashed { why } => {
            let (why, _) = split_crash(why);
            format!("crashed: {why}; its port refuses connections")
        }
        Event::Revived => "was revived".to_owned(),
        Event::FaultInjected {
            name, what, until, ..
        } => {
            let until = until.as_deref().map(|at| format!(", until {at}"));
            format!("{name}: {what}{}", until.unwrap_or_default())
        }
        Event::FaultHealed { name, by, .. } if by.is_empty() => format!("{name} is undone"),
        Event::FaultHealed { name, by, .. } => format!("{name} is undone: {by}"),
        Event::ClientLeft { request, error } => {
            let outcome = error.as_deref().unwrap_or("done");
            format!("{request} (its client left before the answer): {outcome}")
        }
        Event::Stopping => "the cluster stops".to_owned(),
    }
}

fn what_is_lost(loss: &Loss) -> String {
    let writes = if loss.count == 1 { "write" } else { "writes" };
    let keys = lost_keys_of(loss);

    format!("LOST {} acknowledged {writes}: {keys}", loss.count)
}

fn why_lost(loss: &Loss) -> String {
    let them = if loss.count == 1 { "it" } else { "them" };
    let how = match &loss.to {
        // The monitor of an engine sees no log.
        Some(to) if loss.entries.is_empty() && loss.because.is_some() => {
            format!("the data of {to} replaced {them}")
        }
        Some(to) => format!("the log of {to} replaced {them}"),
        None => format!("only this disk held {them}"),
    };

    match &loss.because {
        Some(because) => format!("{how}; {because}"),
        None => how,
    }
}

fn french(event: &Event) -> String {
    match event {
        Event::Listening { url } => format!("écoute sur {url}"),
        Event::ElectionStarted { term } => {
            format!("n'entend aucun leader au terme {term}, et démarre une élection")
        }
        Event::WaitingForLeader { leader } => format!("attend que {leader} devienne leader"),
Event::Leader { term: 0 } => "est leader".to_owned(),
Event::Following { leader, term: 0 } => format!("suit {leader}"),
Event::SteppedDown { term: 0, .. } => "se retire".to_owned(),
        Event::Leader { term } => format!("est leader du terme {term}"),
        Event::Following { leader, term } => format!("suit {leader} au terme {term}"),
        Event::SteppedDown {
            term,
            leader: Some(leader),
        } => format!("se retire : {leader} est leader du terme {term}"),
        Event::SteppedDown { term, leader: None } => format!("se retire au terme {term}"),
        Event::HandingOver { to } => {
            format!("cède sa place à {to} : ses entrées n'atteignent pas de majorité")
        }
        Event::NoQuorum { term, heard, of } => {
            let heard = french_count(*heard as u64, "votant", "votants");
            format!("se retire : au terme {term} il n'entend que {heard} sur {of}, pas de majorité")
        }
        Event::Replicated { entries: 1, from } => format!("stocke 1 entrée de {from}"),
        Event::Replicated { entries, from } => format!("stocke {entries} entrées de {from}"),
        Event::Snapshot { from, keys, index } => {
            let keys = french_count(*keys, "clé", "clés");
            format!("installe un instantané de {from} : {keys}, jusqu'à l'entrée {index}")
        }
        Event::Merged { from, keys } => {
            let keys = french_count(*keys, "clé", "clés");
            format!("fusionne la table entière de {from} : {keys}")
        }
        Event::Lost(loss) => french_loss(loss),
        Event::Found { count, writes, .. } => {
            let keys = french_keys(writes, *count);
            let writes = french_count(
                *count,
                "écriture confirmée, comptée comme perdue",
                "écritures confirmées, comptées comme perdues",
            );
            format!("reçoit {writes} mais encore en route : {keys}")
        }
        Event::TailTruncated { entries, to, .. } => {
            let entries = french_count(*entries, "entrée non appliquée", "entrées non appliquées");
            format!("remplace {entries} par celles de {to}")
        }
        Event::VotingRestored { by: Some(leader) } => {
            format!("s'est remis de la perte de son disque, dit {leader}")
        }
        Event::VotingRestored { by: None } => {
            "peut de nouveau voter après la perte de son disque : un opérateur l'a permis avec --bootstrap".to_owned()
        }
        Event::MembersChanged { voters } => format!("valide les membres {}", list(voters)),
        Event::DiskFailed {
            why,
            cannot_start: true,
        } => format!("ne peut pas démarrer : {why}"),
        Event::DiskFailed { why, .. } => format!(
            "ne peut pas utiliser son disque, et ne participe plus tant qu'il ne refonctionne pas : {why}"
        ),
        Event::DiskRecovered => {
            "redémarre avec les données synchronisées : son disque refonctionne".to_owned()
        }
        Event::Wiped => "a perdu son disque : il est vide maintenant".to_owned(),
        Event::OtherMode { was, is } => {
            format!("fonctionne en {is} ; son disque a servi en {was}")
        }
        Event::Removed => "n'est plus membre, et s'arrête".to_owned(),
        Event::PeerRejected { peer, why } => format!("refuse {peer} : {why}"),
        Event::OldDisk {
            peer,
            last,
            confirmed,
        } => format!(
            "trouve une ancienne copie sur le disque de {peer} : son journal s'arrête à la \
            position {last}, alors qu'il avait confirmé {confirmed} ; il recopie la suite, mais \
            a oublié ses votes, et les écritures qu'aucun autre nœud ne possède sont perdues"
        ),
        Event::Killed => "a été tué : son port refuse les connexions".to_owned(),
        Event::Crashed { why } => {
            let (why, _) = split_crash(why);
format!("a planté : {why} ; son port refuse les connexions")
        }
        Event::Revived => "a été ranimé".to_owned(),
        // `what` and `by` may be English, so the name stands for the fault.
        Event::FaultInjected { name, until, .. } => {
            let until = until.as_deref().map(|at| format!(", et dure jusqu'à {at}"));
            format!("la panne {name} commence{}", until.unwrap_or_default())
        }
        Event::FaultHealed { name, .. } => format!("la panne {name} est levée"),
        Event::ClientLeft { request, error } => {
            let outcome = error.as_deref().unwrap_or("fait");
            format!("{request}, dont le client est parti : {outcome}")
        }
        Event::Stopping => "le cluster s'arrête".to_owned(),
        Event::Set { .. } | Event::Get { .. } | Event::Delete { .. } => english(event),
    }
}

/// Leaves out the cause, which the event has only as an English sentence.
fn french_loss(loss: &Loss) -> String {
    let writes = french_count(loss.count, "écriture confirmée", "écritures confirmées");
    let keys = french_keys(&loss.writes, loss.count);

    let why = match &loss.to {
        Some(to) if loss.entries.is_empty() => format!("les données de {to} l'ont emporté"),
        Some(to) => format!("le journal de {to} l'a emporté"),
        None => "aucun autre disque n'en avait de copie".to_owned(),
    };
    format!("a PERDU {writes} : {keys} ({why})")
}

fn french_keys(writes: &[LostWrite], count: u64) -> String {
    if writes.is_empty() {
        return "clés inconnues".to_owned();
    }
    lost_keys(writes, count, EVENT_KEYS)
}

/// In French, 0 takes the singular, too.
fn key_noun(count: u64) -> &'static str {
    if count == 1 { "key" } else { "keys" }
}

fn french_count(count: u64, singular: &str, plural: &str) -> String {
    let noun = if count > 1 { plural } else { singular };
    format!("{count} {noun}")
}

/// Splits why a node ended into the reason and the last lines of its process, for which one line has no room. Those lines
/// are indented, and a semicolon begins the clause before them.
pub(crate) fn split_crash(why: &str) -> (&str, &str) {
    let clause = why.find(":\n    ").and_then(|end| why[..end].rfind(';'));
    let (reason, last_lines) = why.split_at(clause.unwrap_or(why.len()));
    (reason.trim_end(), last_lines)
}

fn count(entries: u64) -> String {
    format_count(entries, "entry", "entries")
}

fn list(ids: &[NodeId]) -> String {
    let ids: Vec<&str> = ids.iter().map(NodeId::as_str).collect();
    ids.join(", ")
}

/// How many keys of lost writes a sentence lists.
const EVENT_KEYS: usize = 5;

/// Lists the keys of a loss.
pub fn lost_keys_of(loss: &Loss) -> String {
    lost_keys(&loss.writes, loss.count, EVENT_KEYS)
}

/// Lists the first `max_keys` keys of lost writes, with the number of lost writes if a key lost several. `count` is the
/// total number of lost writes, which can be greater than the length of `writes`.
pub fn lost_keys<'a>(
    writes: impl IntoIterator<Item = &'a LostWrite>,
    count: u64,
    max_keys: usize,
) -> String {
    let mut keys: Vec<(&Key, u64)> = Vec::new();
    for write in writes {
        match keys.iter_mut().find(|(key, _)| **key == write.key) {
            Some((_, writes)) => *writes += 1,
            None => keys.push((&write.key, 1)),
        }
    }
    keys.truncate(max_keys);
    let rest = count.saturating_sub(keys.iter().map(|(_, writes)| writes).sum());
    let named = keys.iter().map(|(key, writes)| match writes {
        1 => key.as_str().to_owned(),
        n => format!("{} ({n})", key.as_str()),
    });
    let mut named: Vec<String> = named.collect();
    if named.is_empty() {
        return "unknown keys".to_owned();
    }
    named.extend((rest > 0).then(|| format!("… ({rest})")));
    named.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_writes_are_counted_by_key() {
        let write = |key: &str| LostWrite {
            key: Key::new(key),
            entry: None,
        };
        let writes = [write("a"), write("b"), write("a"), write("c")];
        assert_eq!(lost_keys(&writes, 4, 5), "a (2), b, c");
        assert_eq!(lost_keys(&writes, 9, 1), "a (2), … (7)");
    }
}
