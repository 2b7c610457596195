//! The notes of a diagram. A note stands over its node, so it does not name that node. It also leaves out what an arrow
//! says: after `PUT x = 1`, the leader "stores it".

use crate::base::event::event_text::{Lang, say, with_sign};
use crate::base::event::fact::{Fact, WriteFact, WriteStage};
use crate::base::event::{Event, Loss};
use crate::base::text::clean;
use crate::base::types::Election;
use crate::front::sequence::row::{Folding, Place, Row, Sign, Subject};
use crate::front::sequence::run::{Gap, NodeFact, Operation, RecordedEvent, Run, Unseen};
use crate::model::recording::{CallKind, MissedWrite};
use crate::model::wire::violation::SafetyViolation;

/// `is_named` says whether the arrow that has brought a write names it.
pub(super) fn fact(recorded: &NodeFact, is_named: bool, lang: Lang) -> Row<'_> {
    let place = Place::Note(recorded.node.as_str());

    let text = match &recorded.fact {
        Fact::Write(write) => return write_note(place, write, is_named, lang),
        Fact::Request { pre: true, .. } => say!(lang, "hears no leader", "n'entend aucun leader"),
        Fact::Request { pre: false, .. } => say!(lang, "becomes a candidate", "devient candidat"),
        other => other.sentence(lang),
    };
    Row::new(place, text, Subject::Message)
}

fn write_note<'a>(place: Place<'a>, write: &WriteFact, is_named: bool, lang: Lang) -> Row<'a> {
    let subject = match write.stage {
        WriteStage::Proposed | WriteStage::Stored | WriteStage::Unknown => Subject::Write,
        _ => Subject::Message,
    };

    // The arrow shows where a copy comes from.
    let without_sender = Fact::Write(Box::new(WriteFact {
        from: None,
        ..write.clone()
    }));
    let mut row = Row::new(place, without_sender.sentence(lang), subject);

    if is_named && write.condition.is_none() && write.no_effect.is_none() {
        let pronoun = say!(lang, "it", "l'écriture");
        row.label.text = write.stage.sentence(lang, &pronoun, None);
    }
    if write.stage != WriteStage::Proposed {
        row.folding = Folding::DataChange;
    }
    row
}

pub(super) fn event<'a>(recorded: &'a RecordedEvent, run: &Run) -> Row<'a> {
    let lang = run.lang;
    let node = recorded.node.as_ref();
    let place = node.map_or(Place::Everywhere, |node| Place::Note(node.as_str()));

    let text = match &recorded.event {
        Event::Killed => with_sign(&recorded.event, &say!(lang, "was killed", "a été tué")),
        Event::ElectionStarted { .. } if run.election == Some(Election::Bully) => say!(
            lang,
            "hears no leader with a higher id",
            "n'entend aucun leader d'id plus grand"
        ),
        Event::ElectionStarted { .. } if run.election.is_some() => {
            say!(lang, "hears no leader", "n'entend aucun leader")
        }
        Event::Snapshot { index, .. } => say!(
            lang,
            "installs it, up to entry {index}",
            "l'installe, jusqu'à l'entrée {index}"
        ),

        // The arrows show the cause. Those of other stores do not.
        Event::Lost(loss) if run.election.is_some() => {
            let event = Event::Lost(Loss {
                because: None,
                ..loss.clone()
            });
            with_sign(&event, &lang.recorded_sentence(&event))
        }
        _ => recorded.text.clone(),
    };

    if recorded.is_milestone() {
        let mut row = Row::new(place, text, Subject::Milestone);
        row.sign = sign_of(&recorded.event);

        if run.has_http_messages() {
            row.label.remarks.extend(limit_of_view(row.sign, lang));
        }
        return row;
    }

    let mut row = Row::new(place, text, Subject::Message);
    if matches!(
        recorded.event,
        Event::Snapshot { .. } | Event::Merged { .. }
    ) {
        row.folding = Folding::DataChange;
    }
    row
}

/// Says why the arrows around a note about a user's own node may seem to contradict it.
fn limit_of_view(sign: Option<Sign>, lang: Lang) -> Option<String> {
    match sign? {
        // The system refuses these connections, so the proxy never reads a request.
        Sign::Crash => Some(say!(
            lang,
            "requests to it are refused, and not drawn",
            "les requêtes vers lui sont refusées, et non dessinées"
        )),
        Sign::Leadership => Some(say!(
            lang,
            "(noticed here, by polling)",
            "(constaté ici, par sondage)"
        )),
        Sign::Start | Sign::Fault | Sign::StaleRead | Sign::Harm => None,
    }
}

fn sign_of(event: &Event) -> Option<Sign> {
    match event {
        Event::Killed | Event::Crashed { .. } => Some(Sign::Crash),
        Event::Revived => Some(Sign::Start),
        Event::Lost(_) => Some(Sign::Harm),
        Event::Leader { .. } | Event::SteppedDown { .. } => Some(Sign::Leadership),
        other => other.is_fault().then_some(Sign::Fault),
    }
}

pub(super) fn violation(violation: &SafetyViolation, lang: Lang) -> Row<'_> {
    let place = Place::Note(violation.node.as_str());

    Row {
        sign: Some(Sign::Harm),
        ..Row::new(place, violation.sentence(lang), Subject::Violation)
    }
}

pub(super) fn timer(node: &str, lang: Lang) -> Row<'_> {
    let text = say!(lang, "a timer expires", "un délai expire");

    Row::new(Place::Note(node), text, Subject::Message)
}

pub(super) fn stale_read<'a>(read: &'a Operation, missed: &MissedWrite, lang: Lang) -> Row<'a> {
    let key = read.key.as_deref().unwrap_or_default();
    let write = clean(&match (missed.call, &missed.value) {
        (CallKind::Delete, _) => format!("DELETE {key}"),
        (_, Some(value)) => format!("PUT {key} = {value}"),
        (_, None) => format!("PUT {key}"),
    });

    let text = say!(
        lang,
        "stale read: {write} was already acknowledged",
        "lecture périmée : {write} était déjà confirmé"
    );

    Row {
        sign: Some(Sign::StaleRead),
        ..Row::new(Place::Note(read.port()), text, Subject::Anomaly)
    }
}

pub(super) fn unseen(unseen: Unseen, lang: Lang) -> String {
    match unseen {
        Unseen::OtherProtocols => say!(
            lang,
            "messages between nodes are not drawn unless they use HTTP/1",
            "les messages entre nœuds ne sont dessinés que s'ils utilisent HTTP/1"
        ),
        Unseen::All => say!(
            lang,
            "messages between nodes are not drawn: cluster does not read them",
            "les messages entre nœuds ne sont pas dessinés : cluster ne les lit pas"
        ),
        Unseen::OfKey => say!(
            lang,
            "messages between nodes are not drawn: cluster cannot tell which concern this key",
            "les messages entre nœuds ne sont pas dessinés : cluster ignore lesquels concernent cette clé"
        ),
    }
}

pub(super) fn gap<'a>(gap: Gap, lang: Lang) -> Row<'a> {
    let text = match gap {
        Gap::EarlierMessages => say!(
            lang,
            "the recording no longer has the messages before this point",
            "l'enregistrement n'a plus les messages antérieurs"
        ),
        Gap::EarlierOperations => say!(
            lang,
            "the recording no longer has the requests before this point",
            "l'enregistrement n'a plus les requêtes antérieures"
        ),
        Gap::Busy {
            messages,
            operations,
        } => say!(
            lang,
            "too busy to record everything (messages left out: {messages}, requests: {operations})",
            "trop de trafic pour tout enregistrer (messages omis : {messages}, requêtes : {operations})",
            messages,
            operations
        ),
    };

    // A load leaves ten such notes each second. They go with the writes around them.
    let subject = match gap {
        Gap::Busy { .. } => Subject::Write,
        Gap::EarlierMessages | Gap::EarlierOperations => Subject::Milestone,
    };
    Row::new(Place::Everywhere, text, subject)
}
