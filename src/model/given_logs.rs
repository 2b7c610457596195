//! The logs with which the nodes of `up --logs` begin, such as `1 1 2 2 / 1 1 3 / 1 1`.
//!
//! Each number is the term of an entry. Two properties hold for the logs of every Raft cluster, and the protocol relies
//! on them: terms never decrease within a log, and Log Matching. Logs that have both are accepted, although some of
//! them could not have arisen.
//!
//! The logs become the first records on the nodes' disks, so a node starts as it does after a crash.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::str::FromStr;

use crate::base::text::{clean, cut};
use crate::base::types::{EntryId, Incarnation, Index, NodeId, Term};
use crate::base::value::{Key, Value};
use crate::replica::kv::Command;
use crate::replica::protocol::{Entry, HardState};

const MAX_NODES: usize = 50;
const MAX_ENTRIES: usize = 100;
const MAX_TERM: Term = 999_999;

/// The key that every entry writes.
const KEY: &str = "x";

/// The terms of the entries, for each node from node-1 on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GivenLogs(Vec<Vec<Term>>);

/// Why logs are refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidLogs {
    #[error("the log of {0} is missing")]
    Missing(NodeId),
    #[error("the log of {node} has '{word}', but a term is a number from 1 to {MAX_TERM}")]
    NoTerm { node: NodeId, word: String },
    #[error("there are {0} logs, but the limit is {MAX_NODES}")]
    TooManyLogs(usize),
    #[error("the log of {node} has {count} entries, but the limit is {MAX_ENTRIES}")]
    TooManyEntries { node: NodeId, count: usize },
    #[error(
        "the log of {node} cannot occur, because terms never decrease within a log: entry {} has term {before}, and \
        entry {index} has term {term}", index - 1
    )]
    FallingTerm {
        node: NodeId,
        index: usize,
        term: Term,
        before: Term,
    },
    #[error(
        "the logs violate Log Matching: {} and {} both have entry {shared} of term {term}, but their entry {differing} \
        has the terms {} and {}", nodes[0], nodes[1], terms[0], terms[1]
    )]
    LogMatching {
        nodes: [NodeId; 2],
        shared: usize,
        term: Term,
        differing: usize,
        terms: [Term; 2],
    },
}

impl InvalidLogs {
    /// Says what to type next.
    pub(crate) fn advice(&self) -> &'static str {
        match self {
            InvalidLogs::Missing(_) | InvalidLogs::NoTerm { .. } => {
                "give the term of each entry, with / between nodes and - for an empty log: --logs '1 1 2 / 1 1 / -'; \
                or a digit for each entry, without any space: --logs 112/11/-"
            }
            InvalidLogs::TooManyLogs(_) | InvalidLogs::TooManyEntries { .. } => {
                "give fewer nodes or shorter logs"
            }
            InvalidLogs::FallingTerm { .. } => {
                "correct a term, or put / between the logs of two nodes"
            }
            InvalidLogs::LogMatching { .. } => {
                "two logs with the same index and term are identical up to there (§5.3); correct one of them"
            }
        }
    }
}

impl FromStr for GivenLogs {
    type Err = InvalidLogs;

    fn from_str(text: &str) -> Result<GivenLogs, InvalidLogs> {
        let text = text.trim();
        let is_compact = !text.contains(is_separator);

        let mut logs = Vec::new();
        for (position, log) in text.split('/').enumerate() {
            logs.push(parse_log(node_at(position), log, is_compact)?);
        }
        if logs.len() > MAX_NODES {
            return Err(InvalidLogs::TooManyLogs(logs.len()));
        }

        let logs = GivenLogs(logs);
        logs.check_terms_never_decrease()?;
        logs.check_log_matching()?;
        Ok(logs)
    }
}

fn is_separator(character: char) -> bool {
    character == ',' || character.is_whitespace()
}

fn node_at(position: usize) -> NodeId {
    NodeId::nth(position + 1)
}

/// `is_compact`: each digit is an entry.
fn parse_log(node: NodeId, text: &str, is_compact: bool) -> Result<Vec<Term>, InvalidLogs> {
    let mut words: Vec<&str> = if is_compact {
        text.split_inclusive(|_| true).collect()
    } else {
        let words = text.split(is_separator);
        words.filter(|word| !word.is_empty()).collect()
    };

    if words.is_empty() {
        return Err(InvalidLogs::Missing(node));
    }

    // A table has a dash for each entry that a shorter log lacks.
    while words.last() == Some(&"-") {
        words.pop();
    }

    let count = words.len();
    if count > MAX_ENTRIES {
        return Err(InvalidLogs::TooManyEntries { node, count });
    }
    words.iter().map(|word| parse_term(&node, word)).collect()
}

fn parse_term(node: &NodeId, word: &str) -> Result<Term, InvalidLogs> {
    match word.parse() {
        Ok(term @ 1..=MAX_TERM) => Ok(term),
        _ => Err(InvalidLogs::NoTerm {
            node: node.clone(),
            word: clean(&cut(word, 20)),
        }),
    }
}

impl GivenLogs {
    fn check_terms_never_decrease(&self) -> Result<(), InvalidLogs> {
        for (position, log) in self.0.iter().enumerate() {
            if let Some(at) = log.windows(2).position(|pair| pair[1] < pair[0]) {
                return Err(InvalidLogs::FallingTerm {
                    node: node_at(position),
                    index: at + 2,
                    term: log[at + 1],
                    before: log[at],
                });
            }
        }
        Ok(())
    }

    fn check_log_matching(&self) -> Result<(), InvalidLogs> {
        for first in 0..self.0.len() {
            for second in first + 1..self.0.len() {
                self.check_pair(first, second)?;
            }
        }
        Ok(())
    }

    /// Checks that two logs share no entry after one in which they differ.
    fn check_pair(&self, first: usize, second: usize) -> Result<(), InvalidLogs> {
        let (one, other) = (&self.0[first], &self.0[second]);
        let common_length = one.len().min(other.len());

        let agrees_again = |at: &usize| one[*at] == other[*at] && one[at - 1] != other[at - 1];
        let Some(at) = (1..common_length).find(agrees_again) else {
            return Ok(());
        };

        Err(InvalidLogs::LogMatching {
            nodes: [node_at(first), node_at(second)],
            shared: at + 1,
            term: one[at],
            differing: at,
            terms: [one[at - 1], other[at - 1]],
        })
    }

    pub(crate) fn nodes(&self) -> usize {
        self.0.len()
    }

    /// Returns whether the user may have meant each digit as an entry, as in `112 / 11`.
    pub(crate) fn may_be_digits(&self) -> bool {
        let has_single_entries = self.0.iter().all(|log| log.len() <= 1);
        has_single_entries && self.highest_term() > 9
    }

    /// Returns why the logs cannot have arisen, if a term begins at two indexes. The protocol can run on such logs.
    pub(crate) fn impossibility(&self) -> Option<String> {
        let mut beginnings: BTreeMap<Term, (NodeId, usize)> = BTreeMap::new();

        for (position, log) in self.0.iter().enumerate() {
            let node = node_at(position);

            for term in log {
                let index = 1 + log.partition_point(|earlier| earlier < term);
                let (other, other_index) = beginnings.entry(*term).or_insert((node.clone(), index));

                if index != *other_index {
                    return Some(format!(
                        "the one leader of term {term} has begun at one index, but that term begins at entry \
                        {other_index} on {other}, and at entry {index} on {node}"
                    ));
                }
            }
        }
        None
    }

    fn highest_term(&self) -> Term {
        self.0.iter().flatten().copied().max().unwrap_or(0)
    }

    /// Returns the term and the vote of the node at `position`, which counts from 0.
    pub(crate) fn hard_state(&self, position: usize) -> HardState {
        // The highest term has had its leader, so no node may have a vote left in it.
        let term = self.highest_term();
        let vote = (term > 0).then(|| node_at(position));

        HardState { term, vote }
    }

    /// Returns the log of the node at `position`. `incarnation` stands for that of all earlier leaders.
    pub(crate) fn entries(&self, position: usize, incarnation: Incarnation) -> Vec<Entry> {
        let terms = (1..).zip(&self.0[position]);
        let entries = terms.map(|(index, term)| self.entry(index, *term, incarnation));

        entries.collect()
    }

    fn entry(&self, index: Index, term: Term, incarnation: Incarnation) -> Entry {
        let id = EntryId {
            index,
            term,
            leader: self.leader_of(term),
            incarnation,
        };
        let value = Value::string(&format!("i{index}t{term}"));

        let command = Command::put(Key::new(KEY), value);
        Entry { id, command }
    }

    /// The identity of an entry names its leader, which the text does not give. The first node with the most entries of
    /// `term` stands for it.
    fn leader_of(&self, term: Term) -> NodeId {
        let entries_on = |position: &usize| {
            let log = self.0[*position].iter();
            Reverse(log.filter(|held| **held == term).count())
        };

        let position = (0..self.nodes()).min_by_key(entries_on);
        node_at(position.unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Vec<Vec<Term>>, InvalidLogs> {
        text.parse().map(|logs: GivenLogs| logs.0)
    }

    fn refusal(text: &str) -> String {
        parse(text).expect_err("invalid logs").to_string()
    }

    #[test]
    fn separators_and_digits_give_the_same_logs() {
        let expected = vec![vec![1, 1, 2], vec![], vec![1, 3]];

        for text in [
            "1 1 2 / - / 1 3",
            "112/-/13",
            "1 1 2 / - - - / 1 3 -",
            "112/-/13\n",
            "1,1,2/-/1,3",
            "1 1 2 /\r\n-\t/\n1, 3,\n",
        ] {
            assert_eq!(parse(text).as_ref(), Ok(&expected), "{text:?}");
        }
    }

    #[test]
    fn with_a_separator_a_term_can_have_several_digits() {
        assert_eq!(parse("9 10/9"), Ok(vec![vec![9, 10], vec![9]]));
    }

    #[test]
    fn malformed_logs_are_refused() {
        assert_eq!(refusal(""), "the log of node-1 is missing");
        assert_eq!(refusal("1 / 1 /"), "the log of node-3 is missing");
        assert!(refusal("10/1").contains("node-1 has '0'"));
        assert!(refusal("1 / - 1").contains("node-2 has '-'"));
        assert!(refusal("1 1000000").contains("from 1 to 999999"));
        assert!(refusal(&"1".repeat(101)).contains("the limit is 100"));
        assert!(refusal(&["1"; 51].join("/")).contains("the limit is 50"));
    }

    /// All pairs of logs with up to four entries and three terms.
    #[test]
    fn logs_are_refused_exactly_if_they_violate_a_property() {
        let mut logs = vec![Vec::<Term>::new()];
        for length in 0..4 {
            let shorter = logs.iter().filter(|log| log.len() == length);
            let longer = shorter.flat_map(|log| (1..=3).map(|term| [log, &[term][..]].concat()));
            logs.extend(longer.collect::<Vec<_>>());
        }

        let digits = |log: &[Term]| log.iter().map(Term::to_string).collect::<String>();
        for one in &logs[1..] {
            for other in &logs[1..] {
                let logs_match = (0..one.len().min(other.len()))
                    .all(|at| one[at] != other[at] || one[..at] == other[..at]);
                let is_valid = logs_match && one.is_sorted() && other.is_sorted();

                let text = format!("{}/{}", digits(one), digits(other));
                assert_eq!(parse(&text).is_ok(), is_valid, "{text}");
            }
        }
    }
}
