//! The built-in lessons, and a lesson from a teacher's file.

use crate::base::event::event_text::Lang;
use crate::base::types::Mode;
use crate::front::words::say;
use crate::replica::multi_leader::Topology;
use crate::trials::scenario::engine::ScenarioSource;
use crate::trials::scenario::{ParseError, Scenario};

macro_rules! file_text {
    ($name:literal) => {
        include_str!(concat!("../../../scripts/scenarios/", $name, ".toml"))
    };
}

/// The names and titles of the course chapter's three exercises, and of a fourth that we add.
const EXERCISES: [(&str, &str); 4] = [
    ("1", "Chapter, exercise 1: fault tolerance"),
    ("2", "Chapter, exercise 2: replication lag"),
    ("3", "Chapter, exercise 3: better elections"),
    ("4", "Extra exercise 4: multi-leader replication"),
];

/// The short lessons, which also run on a user's own cluster.
pub(super) const TOURS: [(&str, &str); 3] = [
    ("split-brain", "Split brain"),
    ("stale-read", "Stale read"),
    ("lost-write", "Lost write"),
];

/// The lessons on what the course teaches after the chapter.
const NEXT_CHAPTERS: [(&str, &str); 3] = [
    ("cap", "After the chapter: CAP"),
    ("consistency", "After the chapter: read consistency"),
    ("log", "After the chapter: the Raft log"),
];

/// Returns the names and titles of all built-in lessons, in the order of the menu.
pub(crate) fn all_lessons() -> Vec<(&'static str, &'static str)> {
    [&EXERCISES[..], &TOURS, &NEXT_CHAPTERS].concat()
}

#[derive(Clone)]
pub(crate) struct Lesson {
    pub(crate) title: String,
    /// The parts of a group do the same experiment in different modes, and are compared.
    pub(crate) groups: Vec<Vec<Part>>,
    pub(crate) ending: Option<Ending>,
}

#[derive(Clone)]
pub(crate) struct Part {
    pub(crate) scenario: Scenario,
    pub(crate) sites: Option<Topology>,
    pub(crate) origin: Origin,
    /// Whether the rule on its first card must say who may lead.
    pub(super) needs_election_rule: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Exercise,
    /// A teacher's file. A step there may wait long for the student to act.
    OwnFile,
    /// The repeat under Raft of a file that was written for another mode. Only the page and a saved file add it, and its
    /// steps may go otherwise.
    ForeignRepeat,
}

/// What the student can do after the lesson.
#[derive(Clone)]
pub(crate) struct Ending {
    pub(crate) text: String,
    pub(crate) commands: Vec<String>,
}

impl Part {
    /// Reads a file, for another mode than its own if there is a `mode`.
    pub(super) fn read(text: &str, mode: Option<Mode>) -> Result<Part, ParseError> {
        let mut source = ScenarioSource::parse(text)?;
        source.refuse_missing_rules()?;

        let sites = source.take_topology()?;
        let scenario = match sites {
            Some(sites) if mode.is_none() => source.for_sites(sites)?,
            _ => source.for_built_in(mode)?,
        };

        scenario.refuse_live_keys()?;
        Ok(Part {
            scenario,
            sites,
            origin: Origin::Exercise,
            needs_election_rule: true,
        })
    }

    fn read_under_raft(text: &str) -> Result<Part, ParseError> {
        let mut source = ScenarioSource::parse(text)?;
        source.take_topology()?;
        source.remove_sites();

        let scenario = source.for_built_in(Some(Mode::RAFT))?;
        scenario.refuse_live_keys()?;
        Ok(Part {
            scenario,
            sites: None,
            origin: Origin::ForeignRepeat,
            needs_election_rule: true,
        })
    }

    pub(super) fn is_raft(&self) -> bool {
        self.sites.is_none() && self.scenario.setup.mode.is_linearizable()
    }
}

impl Lesson {
    /// Returns the built-in lesson `name`. `mode` is for those that play in any mode.
    pub(crate) fn built_in(name: &str, mode: Option<Mode>, lang: Lang) -> Option<Lesson> {
        let (_, title) = all_lessons()
            .into_iter()
            .find(|(known, _)| *known == name)?;
        let groups = built_in_groups(name, mode.unwrap_or_default());

        Some(Lesson {
            title: say(lang, title),
            groups: groups.expect("a test reads each built-in lesson"),
            ending: (name == "3").then(|| own_node_ending(lang)),
        })
    }

    pub(crate) fn of_file(text: &str, mode: Option<Mode>) -> Result<Lesson, ParseError> {
        let part = Part {
            origin: Origin::OwnFile,
            ..Part::read(text, mode)?
        };
        let title = part.scenario.name.clone();

        let mut parts = vec![part];
        if !parts[0].is_raft() {
            // A file whose steps make no sense under Raft has no repeat.
            parts.extend(Part::read_under_raft(text).ok());
        }
        Ok(Lesson {
            title,
            groups: vec![parts],
            ending: None,
        })
    }

    /// Leaves out the repeats that only the page and a saved file add.
    pub(crate) fn without_added_repeats(mut self) -> Lesson {
        for parts in &mut self.groups {
            parts.retain(|part| matches!(part.origin, Origin::Exercise | Origin::OwnFile));
        }
        self
    }
}

pub(super) fn tour_text(name: &str) -> Option<&'static str> {
    match name {
        "split-brain" => Some(file_text!("lessons/split-brain")),
        "stale-read" => Some(file_text!("lessons/stale-read")),
        "lost-write" => Some(file_text!("lessons/lost-write")),
        _ => None,
    }
}

fn built_in_groups(name: &str, mode: Mode) -> Result<Vec<Vec<Part>>, ParseError> {
    if let Some(text) = tour_text(name) {
        return Ok(vec![in_mode_and_under_raft(text, mode)?]);
    }

    Ok(match name {
        "1" => vec![in_mode_and_under_raft(
            file_text!("exercise-1-fault-tolerance"),
            mode,
        )?],
        "2" => vec![without_elections(&[
            file_text!("exercise-2-replication-delay"),
            file_text!("exercise-2-synchronous-replication"),
            file_text!("exercise-2-linearizable-reads"),
        ])?],
        "3" => vec![
            as_written(&[
                file_text!("exercise-3-fixed-timeouts"),
                file_text!("exercise-3-random-timeouts"),
            ])?,
            as_written(&[
                file_text!("exercise-3-lowest-id"),
                file_text!("exercise-3-real-votes"),
            ])?,
            as_written(&[
                file_text!("exercise-3-without-pre-vote"),
                file_text!("exercise-3-with-pre-vote"),
            ])?,
        ],
        "4" => vec![as_written(&[
            file_text!("sites/exercise-4-last-write-wins"),
            file_text!("sites/exercise-4-siblings"),
            file_text!("lessons/exercise-4-raft"),
        ])?],
        "cap" => vec![as_written(&[
            file_text!("lessons/cap-raft"),
            file_text!("lessons/cap-two-leaders"),
        ])?],
        // The parts of these two lessons are different experiments, so no table compares them.
        "consistency" => vec![
            as_written(&[file_text!("lessons/consistency-follower")])?,
            as_written(&[file_text!("lessons/consistency-old-leader")])?,
        ],
        "log" => vec![
            as_written(&[file_text!("lessons/log-commit")])?,
            as_written(&[file_text!("lessons/log-repair")])?,
        ],
        _ => unreachable!("{name} is in the menu, and has no files"),
    })
}

fn as_written(texts: &[&str]) -> Result<Vec<Part>, ParseError> {
    texts.iter().map(|text| Part::read(text, None)).collect()
}

fn without_elections(texts: &[&str]) -> Result<Vec<Part>, ParseError> {
    let mut parts = as_written(texts)?;
    for part in &mut parts {
        part.needs_election_rule = false;
    }

    Ok(parts)
}

fn in_mode_and_under_raft(text: &str, mode: Mode) -> Result<Vec<Part>, ParseError> {
    let mut modes = vec![mode, Mode::RAFT];
    modes.dedup();

    modes
        .into_iter()
        .map(|mode| Part::read(text, Some(mode)))
        .collect()
}

fn own_node_ending(lang: Lang) -> Ending {
    Ending {
        text: say(
            lang,
            "Now build these elections into a node of your own. The first command writes a node for you to complete, and the second one tests its votes. The third shows what goes wrong if an election lacks a rule.",
        ),
        commands: vec![
            "cluster init python".to_owned(),
            "cluster grade --exec 'python3 node.py' --level votes".to_owned(),
            "cluster manual rules".to_owned(),
        ],
    }
}
