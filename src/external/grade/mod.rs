//! Grades a student's node: chooses checks, plays them side by side, and explains their failures.

pub(crate) mod finding;
pub(crate) mod grader;
mod hint;
pub(crate) mod minimum;
pub(crate) mod overload;
mod retry;
pub(crate) mod schedule;
pub(crate) mod suite;
pub(crate) mod traffic;

use std::time::Duration;

use crate::base::event::event_text::{Lang, say};
use crate::external::grade::finding::Finding;
use crate::external::grade::overload::Overload;
use crate::model::wire::data::Consistency;
use crate::trials::record::Verdict;
use crate::trials::scenario::Scenario;
use crate::trials::scenario::check::{CheckTable, Limit, PlayedCheck};
use crate::trials::scenario::engine::Lack;

pub(crate) struct Check {
    /// The path of a teacher's file, or the name of a built-in one.
    pub(crate) file: String,
    pub(crate) table: CheckTable,
    pub(crate) scenario: Scenario,
    pub(crate) exclusion: Option<Exclusion>,
    /// Otherwise only a pass, a crash or a wrong history counts.
    pub(crate) is_demanded: bool,
    /// The steps that were left out, because the user's routes cannot express them.
    pub(crate) left_out: Vec<Limit>,
}

/// Why the user's routes or Compose file rule a check out.
pub(crate) enum Exclusion {
    /// It sends requests of the chapter's API.
    ChapterApi,
    Lacks(Lack),
    /// It needs this many nodes.
    Nodes(usize),
}

impl Exclusion {
    fn describe(&self, lang: Lang) -> String {
        let lack = match self {
            Exclusion::ChapterApi => {
                return say!(
                    lang,
                    "only for the chapter's API",
                    "seulement pour l'API du chapitre"
                );
            }
            Exclusion::Nodes(count) => {
                return say!(
                    lang,
                    "only for a Compose file with at least {count} nodes",
                    "seulement pour un fichier Compose d'au moins {count} nœuds"
                );
            }
            // A fixed leader is a design, and no mistake in the routes.
            Exclusion::Lacks(Lack::Leaders) => {
                return say!(
                    lang,
                    "only for nodes that elect their leader; the routes describe no elections",
                    "seulement pour des nœuds qui élisent leur leader ; les routes ne décrivent pas d'élection"
                );
            }
            Exclusion::Lacks(Lack::Terms) => say!(lang, "terms", "les termes"),
            Exclusion::Lacks(Lack::Delete) => "[delete]".to_owned(),
            Exclusion::Lacks(Lack::Reads(Consistency::Local, _)) => {
                say!(lang, "reads at followers", "les lectures sur les followers")
            }
            Exclusion::Lacks(lack) => lack.what(),
        };
        say!(
            lang,
            "the routes lack what it needs: {lack}",
            "les routes ne le permettent pas : {lack}"
        )
    }
}

impl Check {
    pub(crate) fn title(&self, lang: Lang) -> &str {
        let french = self.table.title_fr.as_ref().filter(|_| lang == Lang::Fr);
        french.unwrap_or(&self.table.title)
    }

    /// Returns what a pass shows if no own copy was seen.
    fn title_if_forwarded(&self, lang: Lang) -> String {
        let french = self.table.title_if_forwarded_fr.as_ref();
        let french = french.filter(|_| lang == Lang::Fr);
        if let Some(title) = french.or(self.table.title_if_forwarded.as_ref()) {
            return title.clone();
        }

        let title = self.title(lang);
        say!(
            lang,
            "{title}, as far as reads show",
            "{title}, à en juger par les lectures"
        )
    }
}

/// The result of a check.
pub(crate) struct Graded<'a> {
    pub(crate) check: &'a Check,
    /// `None` if the check is skipped.
    pub(crate) verdict: Option<Verdict>,
    pub(crate) took: Duration,
    pub(crate) finding: Finding,
    /// What a pass has not seen.
    pub(crate) limits: Vec<Limit>,
    /// The id of the check whose result skips this one.
    pub(crate) blocked_by: Option<&'a str>,
    /// Only a run that did not pass has one.
    pub(crate) replay: Option<Replay>,
    pub(crate) overload: Overload,
    /// It failed because of a crash or a wrong history.
    pub(crate) is_final: bool,
    /// It is unknown only because a schedule did not happen or a failure did not repeat. That says nothing against the
    /// checks that need it.
    pub(crate) is_missed: bool,
    /// It is unknown, because its failure may come from connections that opened during a cut.
    is_doubted: bool,
    /// In the run that failed, a node also failed in a request of a peer, without any fault.
    has_failed_handler: bool,
}

/// What the page of a check shows.
pub(crate) struct Replay {
    pub(crate) played: PlayedCheck,
    pub(crate) recording: String,
}

impl<'a> Graded<'a> {
    pub(crate) fn new(check: &'a Check, verdict: Verdict, finding: Finding) -> Graded<'a> {
        Graded {
            verdict: Some(verdict),
            ..Graded::skipped(check, finding)
        }
    }

    fn skipped(check: &'a Check, finding: Finding) -> Graded<'a> {
        Graded {
            check,
            verdict: None,
            took: Duration::ZERO,
            finding,
            limits: Vec::new(),
            blocked_by: None,
            replay: None,
            overload: Overload::None,
            is_final: false,
            is_missed: false,
            is_doubted: false,
            has_failed_handler: false,
        }
    }

    pub(crate) fn unknown(check: &'a Check, why: String) -> Graded<'a> {
        Graded::new(check, Verdict::Unknown, Finding::of_cause(why))
    }

    /// Returns the title of the check, unless that would claim a copy which the run has not seen.
    pub(crate) fn title(&self, lang: Lang) -> String {
        if self.limits.iter().any(|limit| limit.is_about_copies()) {
            self.check.title_if_forwarded(lang)
        } else {
            self.check.title(lang).to_owned()
        }
    }

    fn has_passed(&self) -> bool {
        self.verdict == Some(Verdict::Passed)
    }

    fn as_run(&self) -> retry::Run {
        retry::Run {
            verdict: self.verdict,
            overload: self.overload,
            is_final: self.is_final,
        }
    }

    fn blocked(check: &'a Check, need: &'a Check) -> Graded<'a> {
        Graded {
            blocked_by: Some(&need.table.id),
            ..Graded::skipped(check, Finding::default())
        }
    }
}
