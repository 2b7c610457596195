//! Describes who becomes leader, with whose votes, and which acknowledged writes the new leader does not have.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::event::Event;
use crate::base::types::{Election, NodeId, Term};
use crate::front::views::story::cluster_model::Life;
use crate::front::views::story::digest::{About, NodeAction};
use crate::front::views::story::names::{node, nodes, span};
use crate::front::views::story::{Narrator, SentenceKind};
use crate::model::plan::{NodeIndex, node_index};
use crate::replica::protocol::Body;
use crate::sim::TraceEventKind;

#[derive(Debug, Default, Clone)]
struct Candidacy {
    /// How long the candidate had heard no leader. `None` if it never heard one, or if a leader asked it to take over.
    silence: Option<u64>,
    /// The story event of the election.
    story_event: Option<usize>,
    requested: BTreeSet<NodeIndex>,
    answered: BTreeSet<NodeIndex>,
    /// The leader that handed its leadership over.
    invited_by: Option<NodeIndex>,
}

#[derive(Default)]
pub(super) struct Elections {
    candidates: BTreeMap<NodeIndex, Candidacy>,
    votes: BTreeMap<(NodeIndex, Term), BTreeSet<NodeIndex>>,
}

impl Narrator<'_> {
    /// Must run before the model changes.
    pub(super) fn tell_election(&mut self, index: NodeIndex, what: &TraceEventKind) {
        match what {
            TraceEventKind::Sent { to, message, .. } => match &message.body {
                Body::Ping | Body::RequestVote { .. } => {
                    self.candidacy(index).requested.insert(*to);
                }
                _ => {}
            },
            TraceEventKind::Arrived { from, nth } => self.hear_answer(index, *from, *nth),
            TraceEventKind::Reported(event) if self.cluster.at(index).life == Life::Up => {
                self.tell_election_event(index, event);
            }
            TraceEventKind::Started | TraceEventKind::Died { .. } => {
                self.elections.candidates.remove(&index);
            }
            _ => {}
        }
    }

    fn candidacy(&mut self, index: NodeIndex) -> &mut Candidacy {
        self.elections.candidates.entry(index).or_default()
    }

    fn hear_answer(&mut self, index: NodeIndex, from: NodeIndex, nth: u32) {
        let Some(sent_message) = self.cluster.sent_message(from, index, nth) else {
            return;
        };
        match &sent_message.message.body {
            Body::Pong { .. } => {
                self.candidacy(index).answered.insert(from);
            }
            Body::VoteResponse {
                term,
                pre: false,
                granted: true,
                ..
            } => {
                self.elections
                    .votes
                    .entry((index, *term))
                    .or_default()
                    .insert(from);
            }
            Body::TimeoutNow { .. } => {
                self.candidacy(index).invited_by = Some(from);
            }
            _ => {}
        }
    }

    fn tell_election_event(&mut self, index: NodeIndex, event: &Event) {
        match event {
            Event::ElectionStarted { .. } => self.tell_candidate(index),
            Event::Following { leader, term } => self.tell_following(index, leader, *term),
            // A node with a lower id is alive and will lead.
            Event::WaitingForLeader { .. } => self.was_needless(index),
            Event::SteppedDown { term, leader } => {
                let led = self.cluster.at(index).leads.unwrap_or(*term);
                let why = match leader {
                    Some(leader) if self.leads(leader, *term) => {
                        format!("learns that {leader} leads term {term}, and ")
                    }
                    Some(leader) => {
                        format!("yields to {leader}, a candidate in term {term}, and ")
                    }
                    None if led < *term => format!("learns of term {term}, and "),
                    None => String::new(),
                };
                let text = format!("{} {why}steps down from term {led}.", node(index));
                self.say(SentenceKind::Lead, About::Course, text);
                self.cluster.at(index).is_back = false;
            }
            Event::HandingOver { to } => {
                let text = format!(
                    "{} cannot replicate to a quorum, so it asks {to} to take over.",
                    node(index)
                );
                self.say(SentenceKind::Lead, About::Course, text);
            }
            Event::NoQuorum { term, heard, of } => {
                let name = node(index);
                let text = format!(
                    "{name}, which leads term {term}, hears from only {heard} of {of} voters and steps down."
                );
                self.say(SentenceKind::Lead, About::Course, text);
            }
            _ => {}
        }
    }

    /// Whether `leader` is known to lead `term`.
    fn leads(&self, leader: &NodeId, term: Term) -> bool {
        node_index(leader).and_then(|index| self.cluster.leads(index)) == Some(term)
    }

    fn tell_candidate(&mut self, index: NodeIndex) {
        let invited_by = self.candidacy(index).invited_by;
        let silence = self.silence(index);
        let name = node(index);
        let text = match silence {
            Some(silence) => format!(
                "{name} has not heard from a leader for {} and starts an election, but does not win it.",
                span(silence)
            ),
            None => format!("{name} starts an election, but does not win it."),
        };
        let about = match self.plan.mode.election {
            // In this mode, an election without a result has no effect.
            Election::LowestId => About::Nothing,
            Election::Bully | Election::Raft => About::LostElection(index),
        };
        let story_event = self.say(SentenceKind::Lead, about, text);
        let candidacy = Candidacy {
            silence,
            story_event: Some(story_event),
            invited_by,
            ..Candidacy::default()
        };
        self.elections.candidates.insert(index, candidacy);
    }

    fn silence(&mut self, index: NodeIndex) -> Option<u64> {
        let now = self.now.1;
        let node = self.cluster.at(index);
        match node.heard {
            Some((heard, _)) => Some(now - heard),
            None if node.started > 0 => Some(now - node.started),
            None => None,
        }
    }

    fn was_needless(&mut self, index: NodeIndex) {
        let candidacy = self.elections.candidates.remove(&index);
        if let Some(story_event) = candidacy.and_then(|candidacy| candidacy.story_event) {
            self.story_events[story_event].about = About::Nothing;
        }
    }

    /// Says that a node which was dead or unreachable follows a leader again.
    fn tell_following(&mut self, index: NodeIndex, leader: &NodeId, term: Term) {
        self.elections.candidates.remove(&index);
        if self.cluster.at(index).is_back {
            let one = format!("learns that {leader} leads term {term} and follows it");
            let many = format!("learn that {leader} leads term {term} and follow it");
            let mut action = NodeAction::new(index, &one, &many);
            action.finds_leader = true;
            self.say_action(SentenceKind::Lead, action);
        }
    }

    /// Must run after the model has changed.
    pub(super) fn tell_leader(&mut self, index: NodeIndex, term: Term) {
        let candidacy = self.elections.candidates.remove(&index).unwrap_or_default();
        if let Some(story_event) = candidacy.story_event {
            self.story_events[story_event].about = About::Nothing;
        }
        let votes = self
            .elections
            .votes
            .remove(&(index, term))
            .unwrap_or_default();
        let why = self.why(index, &candidacy);
        let how = match self.plan.mode.election {
            Election::LowestId => unopposed(&candidacy),
            Election::Bully | Election::Raft => self.elected(&votes),
        };
        let mut text = match why {
            Some(why) if how.starts_with(',') => format!(
                "{} {why}. It has the lowest id, and leads term {term}.",
                node(index)
            ),
            Some(why) => format!("{} {why}. It{how} leads term {term}.", node(index)),
            None => format!("{}{how} leads term {term}.", node(index)),
        };
        text.push_str(&self.lacks(index));
        if let Some(rival) = self.rivals(index, term) {
            text.push_str(&format!(" But {rival}: now there are two leaders."));
        }
        self.say(SentenceKind::Lead, About::Course, text);
    }

    /// Says why the node started an election. `None` for the first election.
    fn why(&mut self, index: NodeIndex, candidacy: &Candidacy) -> Option<String> {
        if let Some(leader) = candidacy.invited_by {
            return Some(format!("is asked by {} to take over", node(leader)));
        }
        let silence = candidacy.silence?;
        let heard = self
            .cluster
            .heard_from(index)
            .filter(|heard| *heard < index);
        let is_silent = silence >= self.plan.scale.election_timeout * 1000;
        match heard {
            // In `bully`, a node takes over from a leader with a lower id, even if that leader is healthy.
            Some(lower) if self.plan.mode.election == Election::Bully && !is_silent => Some(
                format!("has a higher id than {}, and takes over", node(lower)),
            ),
            _ => Some(format!("has not heard from a leader for {}", span(silence))),
        }
    }

    /// Lists the votes that the leader received.
    fn elected(&self, votes: &BTreeSet<NodeIndex>) -> String {
        let voters: Vec<NodeIndex> = votes.iter().copied().collect();
        let (count, of) = (voters.len() + 1, self.cluster.voters);
        match voters.is_empty() {
            true => " votes for itself and".to_owned(),
            false => format!(
                " has the votes of {} and its own, {count} of {of}, and",
                nodes(&voters)
            ),
        }
    }

    /// Lists the acknowledged writes that the leader does not have.
    fn lacks(&self, index: NodeIndex) -> String {
        let missing = self.missing_at(index);
        let names = self.cluster.effects(missing.iter().map(|(_, entry)| entry));
        match missing[..] {
            [] => String::new(),
            [(_, one)] => {
                let holders = match self.cluster.holders(one)[..] {
                    [] => String::new(),
                    [only] => format!(" and which only {} has", node(only)),
                    ref holders => format!(" and which {} have", nodes(holders)),
                };
                format!(" It does not have {names}, which was acknowledged{holders}.")
            }
            _ => format!(" It does not have {names}, which were acknowledged."),
        }
    }
}

/// Explains an election of `lowest-id`: no node with a lower id answered.
fn unopposed(candidacy: &Candidacy) -> String {
    let silent: Vec<NodeIndex> = candidacy
        .requested
        .difference(&candidacy.answered)
        .copied()
        .collect();
    match silent.len() {
        0 => ", the lowest id,".to_owned(),
        1 => format!(" gets no response from {}, and", nodes(&silent)),
        _ => format!(" gets no responses from {}, and", nodes(&silent)),
    }
}
