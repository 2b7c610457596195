//! Omits rows until a diagram has few enough arrows, and says where.
//!
//! The routine of other programs goes first, then messages between nodes, those in loops, reads and failed writes,
//! successful writes, and anomalies last. Among equals, the oldest round goes first, but a write never goes before the read that misses it.
//!
//! So the omitted rows of each kind lie in one part of the diagram, and two notes can enclose it. If there is room,
//! that part goes on to the next request or fault, so that the diagram shows no half of an election.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::event::event_text::{Lang, say};
use crate::front::sequence::rounds::Round;
use crate::front::sequence::routine;
use crate::front::sequence::row::{Place, Row, Subject};

/// Rows that are omitted together.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    subject: Subject,
    is_news: bool,
    is_in_loop: bool,
    round: Round,
}

impl Group {
    fn of(row: &Row, routine: &BTreeSet<Round>) -> Group {
        Group {
            subject: row.subject,
            is_news: !routine.contains(&row.round),
            is_in_loop: row.repeat.is_some() && row.subject != Subject::Anomaly,
            round: row.needed_by.unwrap_or(row.round),
        }
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Traffic {
    OfNodes,
    OfClients,
}

impl Traffic {
    fn of(row: &Row) -> Traffic {
        match row.subject {
            Subject::Message => Traffic::OfNodes,
            _ => Traffic::OfClients,
        }
    }

    fn name(self, lang: Lang) -> String {
        match self {
            Traffic::OfNodes => say!(lang, "messages between nodes", "messages entre nœuds"),
            Traffic::OfClients => say!(lang, "requests and responses", "échanges avec le client"),
        }
    }
}

pub(super) fn apply<'a>(rows: &[Row<'a>], max_arrows: usize, lang: Lang) -> Vec<Row<'a>> {
    let routine = routine::rounds(rows);
    let groups = Vec::from_iter(rows.iter().map(|row| Group::of(row, &routine)));

    let omitted = omitted_groups(rows, &groups, max_arrows);
    let is_omitted = Vec::from_iter(groups.iter().map(|group| omitted.contains(group)));

    let mut notes = Vec::new();
    for traffic in [Traffic::OfNodes, Traffic::OfClients] {
        notes.extend(omission_notes(rows, &is_omitted, traffic, lang));
    }

    let mut shown = Vec::new();
    for (position, row) in rows.iter().enumerate() {
        for note in notes.extract_if(.., |note| note.before == position) {
            shown.push(Row::new(Place::Everywhere, note.text, Subject::Milestone));
        }
        if !is_omitted[position] {
            shown.push(row.clone());
        }
    }
    shown
}

/// `groups` has the group of each row.
fn omitted_groups(rows: &[Row], groups: &[Group], max_arrows: usize) -> BTreeSet<Group> {
    let mut arrows_of_group: BTreeMap<Group, usize> = BTreeMap::new();
    for (row, group) in rows.iter().zip(groups) {
        if row.subject < Subject::Milestone {
            *arrows_of_group.entry(*group).or_default() += usize::from(row.is_arrow());
        }
    }

    let mut arrows: usize = arrows_of_group.values().sum();
    let mut omitted = BTreeSet::new();
    while arrows > max_arrows
        && let Some((group, of_group)) = arrows_of_group.pop_first()
    {
        omitted.insert(group);
        arrows -= of_group;
    }

    if let Some(last) = omitted.last().filter(|last| last.is_news) {
        let rest = rest_of_episode(rows, *last, arrows_of_group);
        if arrows - rest.values().sum::<usize>() >= max_arrows / 2 {
            omitted.extend(rest.into_keys());
        }
    }
    omitted
}

/// Returns the rounds of messages among `groups` that begin before the first request or fault after `last`.
fn rest_of_episode(
    rows: &[Row],
    last: Group,
    mut groups: BTreeMap<Group, usize>,
) -> BTreeMap<Group, usize> {
    let of_messages = rows.iter().filter(|row| row.subject == Subject::Message);
    let of_messages = BTreeSet::from_iter(of_messages.map(|row| row.round));

    let rounds = rows.iter().map(|row| row.round);
    let later = rounds.filter(|round| *round > last.round && !of_messages.contains(round));
    let end = later.min().unwrap_or(Round::MAX);

    groups.retain(|group, _| {
        group.subject == Subject::Message && !group.is_in_loop && group.round < end
    });
    groups
}

struct Note {
    /// The position of the row that it precedes.
    before: usize,
    text: String,
}

fn omission_notes(rows: &[Row], is_omitted: &[bool], traffic: Traffic, lang: Lang) -> Vec<Note> {
    let is_its_arrow = |at: &usize| rows[*at].is_arrow() && Traffic::of(&rows[*at]) == traffic;
    let arrows = (0..rows.len()).filter(is_its_arrow);

    let omitted = Vec::from_iter(arrows.filter(|at| is_omitted[*at]));
    let (Some(&first), Some(&last)) = (omitted.first(), omitted.last()) else {
        return Vec::new();
    };

    let name = traffic.name(lang);
    let count: usize = omitted.iter().map(|at| rows[*at].recorded_arrows()).sum();
    let start = start_of_loop(rows, first);
    let end = end_of_loop(rows, last);
    let note = |before, text| Note { before, text };

    if is_omitted[start..end].iter().all(|is_omitted| *is_omitted) {
        let text = say!(
            lang,
            "{name} omitted: {count}",
            "{name} omis : {count}",
            count
        );
        return vec![note(start, text)];
    }

    // No row follows a note at the very end, so that one is left out.
    let opening = say!(
        lang,
        "{name} omitted from here: {count}",
        "{name} omis à partir d'ici : {count}",
        count
    );
    let closing = say!(lang, "{name} omitted up to here", "{name} omis jusqu'ici");
    vec![note(start, opening), note(end, closing)]
}

/// Returns `position` itself outside a loop.
fn start_of_loop(rows: &[Row], position: usize) -> usize {
    let earlier = rows[..position].iter().rev();

    position - count_in_loop_of(&rows[position], earlier)
}

/// Returns the position after the loop, or after the row if it is in none.
fn end_of_loop(rows: &[Row], position: usize) -> usize {
    let later = rows[position + 1..].iter();

    position + 1 + count_in_loop_of(&rows[position], later)
}

fn count_in_loop_of<'a>(row: &Row, others: impl Iterator<Item = &'a Row<'a>>) -> usize {
    let is_in_loop = |other: &&Row| other.repeat.is_some() && other.loop_id() == row.loop_id();

    others.take_while(is_in_loop).count()
}
