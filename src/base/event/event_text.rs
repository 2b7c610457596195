//! Events in words. Each sentence continues the name of the node that reports the event.

use std::time::Duration;

use crate::base::event::{Event, Loss, LostWrite};
use crate::base::shell::quote;
use crate::base::text::{clean, format_count, format_number, join};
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

/// Formats the English or the French text. Each names the variables that it needs, as in `format!`.
///
/// The variables after the two texts are quantities, which the French text writes in the French way.
macro_rules! say {
    ($lang:expr, $english:literal, $french:literal $(, $quantity:ident)*) => {
        match $lang {
            $crate::base::event::event_text::Lang::En => format!($english),
            $crate::base::event::event_text::Lang::Fr => {
                $(let $quantity = $crate::base::french_number::FrenchNumber(&$quantity);)*
                format!($french)
            }
        }
    };
}
pub(crate) use say;

impl Lang {
    /// Returns the event in words, without its node and time. Texts from clients and servers are not escaped.
    pub fn sentence(self, event: &Event) -> String {
        sentence(self, event)
    }

    /// Returns the regular ending of a word that follows `count`: `s` or nothing. In French, 0 takes the singular, too.
    pub(crate) fn plural_ending(self, count: u64) -> &'static str {
        match (self, count) {
            (_, 1) | (Lang::Fr, 0) => "",
            _ => "s",
        }
    }

    /// Writes a count or a measure that stands outside [`say`].
    pub(crate) fn quantity(self, quantity: impl std::fmt::Display) -> String {
        say!(self, "{quantity}", "{quantity}", quantity)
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
            (Lang::En, Event::Lost(loss)) => {
                format!("{}; {}", what_is_lost(self, loss), why_lost(self, loss))
            }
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

        say!(
            self,
            "hears no leader in term {term}, and asks for pre-votes",
            "n'entend aucun leader au terme {term}, et demande des pré-votes"
        )
    }
}

/// Puts the sign of an event before its sentence. It gives a leader no crown, because a browser may lack the emoji.
pub(crate) fn with_sign(event: &Event, sentence: &str) -> String {
    let sign = match event {
        Event::Found { .. } | Event::FaultHealed { .. } => "✓ ",
        Event::FaultInjected { .. } => "⚡ ",
        Event::Lost(_)
        | Event::OldDisk { .. }
        | Event::DiskFailed { .. }
        | Event::Wiped
        | Event::Killed
        | Event::Crashed { .. } => "✗ ",
        _ => "",
    };
    clean(&format!("{sign}{sentence}"))
}

fn sentence(lang: Lang, event: &Event) -> String {
    match event {
        // Elections
        Event::ElectionStarted { term } => say!(
            lang,
            "hears no leader in term {term}, and starts an election",
            "n'entend aucun leader au terme {term}, et démarre une élection"
        ),
        Event::WaitingForLeader { leader } => say!(
            lang,
            "waits for {leader} to lead",
            "attend que {leader} devienne leader"
        ),
        // A store without terms reports the term 0, which no node of another store leads.
        Event::Leader { term: 0 } => say!(lang, "leads", "est leader"),
        Event::Following { leader, term: 0 } => say!(lang, "follows {leader}", "suit {leader}"),
        Event::SteppedDown { term: 0, .. } => say!(lang, "steps down", "se retire"),
        Event::Leader { term } => say!(lang, "leads term {term}", "est leader du terme {term}"),
        Event::Following { leader, term } => say!(
            lang,
            "follows {leader} in term {term}",
            "suit {leader} au terme {term}"
        ),
        Event::SteppedDown {
            term,
            leader: Some(leader),
        } => say!(
            lang,
            "steps down: {leader} leads term {term}",
            "se retire : {leader} est leader du terme {term}"
        ),
        Event::SteppedDown { term, leader: None } => say!(
            lang,
            "steps down in term {term}",
            "se retire au terme {term}"
        ),
        Event::HandingOver { to } => say!(
            lang,
            "hands over to {to}: its entries do not reach a majority",
            "cède sa place à {to} : ses entrées n'atteignent pas de majorité"
        ),
        Event::NoQuorum { term, heard, of } => {
            let s = lang.plural_ending(*heard as u64);
            say!(
                lang,
                "steps down: in term {term} it hears {heard} of {of} voters, no majority",
                "se retire : au terme {term} il n'entend que {heard} votant{s} sur {of}, \
                pas de majorité"
            )
        }

        // Replication
        Event::Replicated { entries: 1, from } => say!(
            lang,
            "stores 1 entry from {from}",
            "stocke 1 entrée de {from}"
        ),
        Event::Replicated { entries, from } => {
            let number = format_number(*entries);
            say!(
                lang,
                "stores {number} entries from {from}",
                "stocke {entries} entrées de {from}",
                entries
            )
        }
        Event::Snapshot { from, keys, index } => {
            let keys = count_keys(lang, *keys);
            say!(
                lang,
                "installs a snapshot from {from}: {keys}, up to entry {index}",
                "installe un instantané de {from} : {keys}, jusqu'à l'entrée {index}"
            )
        }
        Event::Merged { from, keys } => {
            let keys = count_keys(lang, *keys);
            say!(
                lang,
                "merges the whole map of {from}: {keys}",
                "fusionne la table entière de {from} : {keys}"
            )
        }
        Event::TailTruncated { entries, to, .. } => tail_truncated(lang, *entries, to),
        Event::Lost(loss) => format!("{} ({})", what_is_lost(lang, loss), why_lost(lang, loss)),
        Event::Found { count, writes, .. } => found(lang, writes, *count),

        // Disks
        Event::DiskFailed {
            why,
            cannot_start: true,
        } => say!(lang, "cannot start: {why}", "ne peut pas démarrer : {why}"),
        Event::DiskFailed { why, .. } => say!(
            lang,
            "cannot use its disk, and takes no part until the disk works again: {why}",
            "ne peut pas utiliser son disque, et ne participe plus tant qu'il ne refonctionne \
            pas : {why}"
        ),
        Event::DiskRecovered => say!(
            lang,
            "restarts with the synced data: its disk works again",
            "redémarre avec les données synchronisées : son disque refonctionne"
        ),
        Event::Wiped => say!(
            lang,
            "lost its disk: it is empty now",
            "a perdu son disque : il est vide maintenant"
        ),
        Event::VotingRestored { by: Some(leader) } => say!(
            lang,
            "has recovered from the loss of its disk, says {leader}",
            "s'est remis de la perte de son disque, dit {leader}"
        ),
        Event::VotingRestored { by: None } => say!(
            lang,
            "may vote again after the loss of its disk: an operator allowed it with --bootstrap",
            "peut de nouveau voter après la perte de son disque : un opérateur l'a permis avec \
            --bootstrap"
        ),
        Event::OtherMode { was, is } => say!(
            lang,
            "runs in {is}; its disk was last used in {was}",
            "fonctionne en {is} ; son disque a servi en {was}"
        ),
        Event::OldDisk {
            peer,
            last,
            confirmed,
        } => say!(
            lang,
            "finds an old copy on the disk of {peer}: its log ends at position \
            {last}, and it had confirmed {confirmed}; it copies the rest again, \
            but has forgotten its votes, and writes that no other node has are lost",
            "trouve une ancienne copie sur le disque de {peer} : son journal s'arrête à la \
            position {last}, alors qu'il avait confirmé {confirmed} ; il recopie la suite, mais \
            a oublié ses votes, et les écritures qu'aucun autre nœud ne possède sont perdues"
        ),

        // Membership
        Event::MembersChanged { voters } => {
            let voters = join(voters, ", ");
            say!(
                lang,
                "commits the members {voters}",
                "valide les membres {voters}"
            )
        }
        Event::Removed => say!(
            lang,
            "was removed from the cluster, and stopped",
            "n'est plus membre, et s'arrête"
        ),
        Event::OriginRefused { origin } => {
            let word = quote(origin);
            say!(
                lang,
                "refuses a foreign origin; if it is yours, the cluster needs --allow-origin {word}",
                "refuse une origine étrangère ; si c'est la vôtre, le cluster a besoin de --allow-origin {word}"
            )
        }
        Event::PeerRejected { peer, why } => {
            say!(lang, "refuses {peer}: {why}", "refuse {peer} : {why}")
        }

        // Starts and stops
        Event::Listening { url } => say!(lang, "listens on {url}", "écoute sur {url}"),
        Event::Killed => say!(
            lang,
            "was killed: its port refuses connections",
            "a été tué : son port refuse les connexions"
        ),
        Event::Crashed { why, .. } => {
            let (why, _) = split_crash(why);
            say!(
                lang,
                "crashed: {why}; its port refuses connections",
                "a planté : {why} ; son port refuse les connexions"
            )
        }
        Event::Revived => say!(lang, "was revived", "a été ranimé"),
        Event::Stopping => say!(lang, "the cluster stops", "le cluster s'arrête"),

        // Faults. `what` and `by` may be English, so in French the name stands for the fault.
        Event::FaultInjected {
            name,
            what,
            until: None,
            ..
        } => say!(lang, "{name}: {what}", "la panne {name} commence"),
        Event::FaultInjected {
            name,
            what,
            until: Some(until),
            ..
        } => say!(
            lang,
            "{name}: {what}, until {until}",
            "la panne {name} commence, et dure jusqu'à {until}"
        ),
        Event::FaultHealed { name, by, .. } if by.is_empty() => {
            say!(lang, "{name} is undone", "la panne {name} est levée")
        }
        Event::FaultHealed { name, by, .. } => {
            say!(lang, "{name} is undone: {by}", "la panne {name} est levée")
        }

        // Requests of clients. The first three are the same in both languages.
        Event::Set { key, value } => format!("SET {} = {value}", key.as_str()),
        Event::Get { key, value } => {
            let value = value.as_deref().unwrap_or("null");
            format!("GET {} => {value}", key.as_str())
        }
        Event::Delete { key, existed } => {
            let result = if *existed { "success" } else { "not found" };
            format!("DELETE {} => {result}", key.as_str())
        }
        Event::ClientLeft { request, error } => {
            let outcome = error.clone().unwrap_or_else(|| say!(lang, "done", "fait"));
            say!(
                lang,
                "{request} (its client left before the answer): {outcome}",
                "{request}, dont le client est parti : {outcome}"
            )
        }
    }
}

fn count_keys(lang: Lang, count: u64) -> String {
    let s = lang.plural_ending(count);
    say!(lang, "{count} key{s}", "{count} clé{s}", count)
}

fn tail_truncated(lang: Lang, count: u64, leader: &NodeId) -> String {
    let entries = format_count(count, "entry", "entries");
    let s = lang.plural_ending(count);

    say!(
        lang,
        "replaces {entries} that it had not applied by those of {leader}",
        "remplace {count} entrée{s} non appliquée{s} par celles de {leader}",
        count
    )
}

fn found(lang: Lang, writes: &[LostWrite], count: u64) -> String {
    let keys = keys_of(lang, writes, count);
    let s = lang.plural_ending(count);
    let were = if count == 1 { "was" } else { "were" };

    say!(
        lang,
        "receives {count} acknowledged write{s} that counted as lost and {were} still in flight: \
        {keys}",
        "reçoit {count} écriture{s} confirmée{s}, comptée{s} comme perdue{s} mais encore en \
        route : {keys}",
        count
    )
}

fn what_is_lost(lang: Lang, loss: &Loss) -> String {
    let count = loss.count;
    let keys = keys_of(lang, &loss.writes, count);
    let s = lang.plural_ending(count);
    let grouped = format_number(count);

    say!(
        lang,
        "LOST {grouped} acknowledged write{s}: {keys}",
        "a PERDU {count} écriture{s} confirmée{s} : {keys}",
        count
    )
}

fn why_lost(lang: Lang, loss: &Loss) -> String {
    let them = if loss.count == 1 { "it" } else { "them" };
    let how = match &loss.to {
        // The monitor of an engine sees no log.
        Some(to) if loss.entries.is_empty() && loss.because.is_some() => say!(
            lang,
            "the data of {to} replaced {them}",
            "les données de {to} l'ont emporté"
        ),
        Some(to) if loss.entries.is_empty() => say!(
            lang,
            "the log of {to} replaced {them}",
            "les données de {to} l'ont emporté"
        ),
        Some(to) => say!(
            lang,
            "the log of {to} replaced {them}",
            "le journal de {to} l'a emporté"
        ),
        None => say!(
            lang,
            "only this disk held {them}",
            "aucun autre disque n'en avait de copie"
        ),
    };

    match &loss.because {
        // The event has the cause only as an English sentence, so French leaves it out.
        Some(because) => say!(lang, "{how}; {because}", "{how}"),
        None => how,
    }
}

fn keys_of(lang: Lang, writes: &[LostWrite], count: u64) -> String {
    if writes.is_empty() {
        return say!(lang, "unknown keys", "clés inconnues");
    }
    lost_keys_in(lang, writes, count, EVENT_KEYS)
}

/// Splits why a node ended into the reason and the last lines of its process, for which one line has no room. Those lines
/// are indented, and a semicolon begins the clause before them.
pub(crate) fn split_crash(why: &str) -> (&str, &str) {
    let clause = why.find(":\n    ").and_then(|end| why[..end].rfind(';'));
    let (reason, last_lines) = why.split_at(clause.unwrap_or(why.len()));
    (reason.trim_end(), last_lines)
}

/// How many keys of lost writes a sentence lists.
const EVENT_KEYS: usize = 5;

/// Lists the keys of a loss.
pub(crate) fn lost_keys_of(loss: &Loss) -> String {
    lost_keys(&loss.writes, loss.count, EVENT_KEYS)
}

/// Lists the first `max_keys` keys of lost writes, with the number of lost writes if a key lost several. `count` is the
/// total number of lost writes, which can be greater than the length of `writes`.
pub(crate) fn lost_keys<'a>(
    writes: impl IntoIterator<Item = &'a LostWrite>,
    count: u64,
    max_keys: usize,
) -> String {
    lost_keys_in(Lang::En, writes, count, max_keys)
}

fn lost_keys_in<'a>(
    lang: Lang,
    writes: impl IntoIterator<Item = &'a LostWrite>,
    count: u64,
    max_keys: usize,
) -> String {
    let number = |count: u64| {
        let grouped = format_number(count);
        say!(lang, "{grouped}", "{count}", count)
    };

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
        n => format!("{} ({})", key.as_str(), number(*n)),
    });
    let mut named: Vec<String> = named.collect();
    if named.is_empty() {
        return "unknown keys".to_owned();
    }
    named.extend((rest > 0).then(|| format!("… ({})", number(rest))));
    named.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plural_follows_the_language() {
        for (count, english, french) in [
            (0, "0 keys", "0 clé"),
            (1, "1 key", "1 clé"),
            (2, "2 keys", "2 clés"),
        ] {
            assert_eq!(count_keys(Lang::En, count), english);
            assert_eq!(count_keys(Lang::Fr, count), french);
        }
    }

    #[test]
    fn only_english_names_the_cause_of_a_loss() {
        let event = Event::Lost(Loss {
            count: 2,
            to: Some(NodeId::nth(2)),
            because: Some("a cause".to_owned()),
            ..Loss::default()
        });

        assert_eq!(
            Lang::En.sentence(&event),
            "LOST 2 acknowledged writes: unknown keys (the data of node-2 replaced them; a cause)"
        );
        assert_eq!(
            Lang::Fr.sentence(&event),
            "a PERDU 2 écritures confirmées : clés inconnues (les données de node-2 l'ont emporté)"
        );
    }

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
