//! Explains a check that did not pass, and lists the schedules of one that did.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use serde::Serialize;

use crate::base::event::Event;
use crate::base::event::event_text::{Lang, say};
use crate::base::text::cut;
use crate::base::types::NodeId;
use crate::client::control::ControlClient;
use crate::external::grade::{hint, traffic};
use crate::external::processes::{EngineSpec, NodeFailure, is_worth_quoting};
use crate::model::wire::program_errors::ProgramErrors;
use crate::model::wire::store::OutputLine;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::scenario::Narration;
use crate::trials::scenario::failure::{Concern, Failure};
use crate::trials::scenario::played::{PlayedSchedule, ScheduleOutcome};

/// A node can answer with megabytes.
const MAX_SEEN_CHARACTERS: usize = 4000;
const MAX_LINE_CHARACTERS: usize = 160;
const OUTPUT_LINES: usize = 3;
/// A program may print faster than the grader reads.
const MAX_OUTPUT_PAGES: usize = 50;

/// The texts are in the user's language. They quote the program, and are not escaped.
#[derive(Default, Serialize)]
pub(crate) struct Finding {
    /// The line of the step in the check file.
    pub(crate) line: Option<usize>,
    /// The failed requests between the nodes, and their lines of standard error.
    pub(crate) errors: Vec<String>,
    pub(crate) done: Vec<String>,
    pub(crate) expected: Option<String>,
    pub(crate) seen: Option<String>,
    /// The same in one line, if the first line of `seen` says too little.
    #[serde(skip)]
    pub(crate) summary: Option<String>,
    /// The responses on which a failure rests, each with what we took it for.
    pub(crate) assumed: Vec<String>,
    pub(crate) messages: Vec<String>,
    pub(crate) output: Vec<String>,
    pub(crate) hint: Option<String>,
    /// The schedules of a passed check that came about.
    pub(crate) schedules: Vec<String>,
    /// The schedules that the nodes made impossible, each with the reason, where our network differed from a real one,
    /// and the runs that this result replaces.
    pub(crate) notes: Vec<String>,
}

pub(super) fn paragraph(text: &Narration, lang: Lang) -> String {
    let words: Vec<&str> = text.text(lang).split_whitespace().collect();
    words.join(" ")
}

impl Finding {
    pub(crate) fn of_pass(schedules: &[PlayedSchedule], lang: Lang) -> Finding {
        let mut finding = Finding::default();
        for PlayedSchedule {
            line, say, outcome, ..
        } in schedules
        {
            let said = say.as_ref().map(|text| paragraph(text, lang));
            let said = said.unwrap_or_else(|| {
                say!(
                    lang,
                    "The schedule of line {line}.",
                    "Le scénario de la ligne {line}."
                )
            });
            match outcome {
                ScheduleOutcome::CameAbout => finding.schedules.push(said),
                ScheduleOutcome::Abandoned => finding.notes.push(say!(
                    lang,
                    "Your nodes always closed the connection before the held message arrived, \
                    so it cannot harm them. With longer timeouts, grade again. \
                    The schedule: {said}",
                    "Vos nœuds ont toujours fermé la connexion avant l'arrivée du message retenu, \
                    donc il ne peut pas leur nuire. Avec des timeouts plus longs, \
                    relancez l'évaluation. Le scénario : {said}"
                )),
                ScheduleOutcome::Missed(_) => finding.notes.push(say!(
                    lang,
                    "This schedule did not happen: {said}",
                    "Ce scénario ne s'est pas produit : {said}"
                )),
            }
        }
        finding
    }

    pub(crate) fn of_cause(cause: String) -> Finding {
        Finding {
            seen: Some(cause),
            ..Finding::default()
        }
    }

    pub(crate) fn of_boot(cause: &NodeFailure, lang: Lang) -> Finding {
        Finding {
            done: vec![say!(
                lang,
                "We started the program once for each node, with NODE_ID, PORT, PEERS, PEER_IDS and DATA_DIR.",
                "Nous avons lancé le programme une fois par nœud, avec NODE_ID, PORT, PEERS, PEER_IDS et DATA_DIR."
            )],
            expected: Some(say!(
                lang,
                "each node to listen on PORT, and to answer GET /status with JSON: nodeId, role, term and leaderId",
                "chaque nœud écoute sur PORT, et répond à GET /status en JSON : nodeId, role, term et leaderId"
            )),
            hint: Some(say!(
                lang,
                "Correct the error above. To try the program by hand: cluster up --exec COMMAND. For a node to start from: cluster init python",
                "Corrigez l'erreur ci-dessus. Pour essayer le programme à la main : cluster up --exec COMMANDE. Pour un nœud de départ : cluster init python"
            )),
            summary: Some(cause.summary_in(lang)),
            ..Finding::of_cause(cause.describe(lang))
        }
    }

    /// Adds what the cluster, which must still run, knows about `failure`.
    pub(crate) async fn of_failure(
        failure: &Failure,
        run: &RecordedRun,
        errors: &ProgramErrors,
        control: &ControlClient,
        lang: Lang,
    ) -> Finding {
        let paragraph = |text| paragraph(text, lang);
        let seen = cut(failure.mismatch.seen.text(lang), MAX_SEEN_CHARACTERS);
        let concern = &failure.mismatch.concern;
        let time = |micros| UNIX_EPOCH + Duration::from_micros(run.started_at + micros);
        let period = time(failure.since)..time(run.schedule_end);
        let traffic = control.traffic().await.ok().flatten();
        let has_talked = traffic.is_none_or(|traffic| traffic.of_nodes > 0);
        let messages = control.http_messages().await.map(|all| match &all[..] {
            [] => vec![traffic::describe_no_http(has_talked, lang)],
            all => traffic::describe(all, period, &run.nodes, concern, lang),
        });

        // The report of a crash has the last lines of standard error already.
        let crash = crash(run, concern).map(|(node, why)| format!("{node}: {why}"));
        let mut errors = errors.clone();
        errors.stderr.retain(|_| crash.is_none());

        let output = match crash {
            Some(_) => Vec::new(),
            None => last_lines(control, &run.nodes, &errors).await,
        };

        Finding {
            errors: crash.into_iter().chain(errors.describe(lang)).collect(),
            line: Some(failure.line).filter(|line| *line > 0),
            done: failure.done.iter().map(paragraph).collect(),
            expected: Some(failure.mismatch.expected.text(lang).to_owned()),
            messages: messages.unwrap_or_default(),
            output,
            seen: Some(seen),
            hint: hint::of_failure(failure, run, &errors, has_talked, lang),
            ..Finding::default()
        }
    }

    /// Fits the texts to the API of `program`: its own route for the status, and nothing about the chapter's API.
    pub(crate) fn adapt_to(&mut self, program: &EngineSpec) {
        let status = program.status_request();
        for text in self.hint.iter_mut().chain(&mut self.expected) {
            *text = adapt(text, program.has_routes(), status.as_deref());
        }
    }

    /// Returns the parts with their labels, in reading order.
    pub(crate) fn parts(&self, lang: Lang) -> [(String, &[String]); 8] {
        [
            (say!(lang, "errors:", "erreurs :"), &self.errors),
            (say!(lang, "done:", "fait :"), &self.done),
            (
                say!(lang, "expected:", "attendu :"),
                self.expected.as_slice(),
            ),
            (say!(lang, "seen:", "observé :"), self.seen.as_slice()),
            (say!(lang, "assumed:", "supposé :"), &self.assumed),
            (say!(lang, "messages:", "messages :"), &self.messages),
            (say!(lang, "output:", "sortie :"), &self.output),
            (say!(lang, "hint:", "conseil :"), self.hint.as_slice()),
        ]
    }
}

fn adapt(text: &str, has_routes: bool, status: Option<&str>) -> String {
    let mut parts = text.split("<chapter>");
    let mut adapted = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (of_chapter, rest) = part.split_once("</chapter>").unwrap_or((part, ""));
        adapted.extend([if has_routes { "" } else { of_chapter }, rest]);
    }
    let adapted = adapted.replace("GET /status", status.unwrap_or("its status"));
    adapted.trim().to_owned()
}

/// Returns the crash that `concern` names, or else the first. Its text ends with the last lines of the program.
fn crash<'a>(run: &'a RecordedRun, concern: &Concern) -> Option<(&'a NodeId, &'a str)> {
    let crashes = run.events.iter().filter_map(|timed| match &timed.event {
        Event::Crashed { why, .. } => Some((timed.node.as_ref()?, why.as_str())),
        _ => None,
    });
    crashes.min_by_key(|(node, _)| *concern != Concern::Crash((*node).clone()))
}

/// Returns the last lines of each node, without those of `errors` or of an earlier node.
async fn last_lines(
    control: &ControlClient,
    nodes: &[NodeId],
    errors: &ProgramErrors,
) -> Vec<String> {
    let (mut lines, mut seq) = (Vec::new(), 0);
    for _ in 0..MAX_OUTPUT_PAGES {
        let page = control.output(seq).await.unwrap_or_default();
        let Some(last) = page.last() else { break };
        seq = last.seq;
        lines.extend(page);
    }
    lines.retain(|line| is_worth_quoting(&line.text));

    let mut last = Vec::new();
    for node in nodes {
        let own = Vec::from_iter(lines.iter().filter(|line| &line.node == node));
        last.extend_from_slice(&own[own.len().saturating_sub(OUTPUT_LINES)..]);
    }

    let mut seen = BTreeSet::new();
    last.retain(|line| !errors.quotes(&line.text) && seen.insert(&line.text));

    let quote =
        |line: &OutputLine| format!("{} | {}", line.node, cut(&line.text, MAX_LINE_CHARACTERS));
    last.into_iter().map(quote).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hint_names_the_routes_of_the_store() {
        let hint = "Ask each peer for GET /status.<chapter> Answer 503.</chapter> Wait.";
        assert_eq!(
            adapt(hint, false, Some("GET /status")),
            "Ask each peer for GET /status. Answer 503. Wait."
        );
        assert_eq!(
            adapt(hint, true, Some("GET /info")),
            "Ask each peer for GET /info. Wait."
        );
    }
}
