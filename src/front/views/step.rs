//! The lines of `cluster time step`. They merge two lists of its report: the changes with their part of the log, and the
//! events of messages and writes. Each event knows its place among the items of the log.

use crate::base::event::Event;
use crate::base::event::event_text::{Lang, say};
use crate::base::types::NodeId;
use crate::front::views::log_lines::LogStyle;
use crate::front::views::step_events::event_text;
use crate::front::views::time::span_text;
use crate::model::recording::outcome_text::{arrival_text, timer_text};
use crate::model::wire::log::LogItem;
use crate::model::wire::time::{
    EventSubject, StepDetail, StepEvent, TimeReport, TimeState, TimedChange, TimedSentence,
    TravellingMessage,
};

/// After more lines than this, a terminal may no longer show a violation.
const MAX_LINES_AFTER_VIOLATION: usize = 15;

struct StepText {
    style: LogStyle,
    is_verbose: bool,
    sentences: Vec<TimedSentence>,
    /// The position of the first violation in `sentences`.
    first_violation: Option<usize>,
}

pub(crate) fn step_sentences(
    report: &TimeReport,
    style: LogStyle,
    detail: StepDetail,
) -> Vec<TimedSentence> {
    let mut text = StepText {
        style,
        is_verbose: detail == StepDetail::Verbose,
        sentences: Vec::new(),
        first_violation: None,
    };

    let mut events = report.events.as_slice();
    for (position, change) in report.changes.iter().enumerate() {
        let (until_change, later) =
            events.split_at(events.partition_point(|event| event.changes_before <= position));
        text.add_change(change, until_change);
        events = later;
    }
    events.iter().for_each(|event| text.add_event(event));

    let lang = style.lang();
    let sent = report.sent.iter();
    let sent = Vec::from_iter(sent.map(|message| departure_text(message, text.is_verbose, lang)));
    text.add(report.passed_us, sent);

    let ending = [
        omitted_events(report.omitted_events, lang),
        last_words(report, lang),
    ];
    text.add(report.passed_us, ending.into_iter().flatten());

    if report.has_given_up {
        text.add(report.passed_us, [next_timer(&report.time, lang)]);
        text.add(report.passed_us, later_work(report, lang));
    }

    text.add(report.passed_us, text.reminder_of_violation());
    text.sentences
}

/// Puts the time before each sentence, in a column.
pub(crate) fn step_lines(sentences: &[TimedSentence], lang: Lang) -> Vec<String> {
    let time_text =
        |sentence: &TimedSentence| format!("+{}", lang.quantity(span_text(sentence.after_us)));
    let widths = sentences
        .iter()
        .map(|sentence| time_text(sentence).chars().count());
    let width = widths.max().unwrap_or(0);

    let align =
        |sentence: &TimedSentence| format!("{:>width$}  {}", time_text(sentence), sentence.text);
    sentences.iter().map(align).collect()
}

impl StepText {
    fn add(&mut self, after_us: u64, sentences: impl IntoIterator<Item = String>) {
        let timed = |text| TimedSentence { after_us, text };
        self.sentences.extend(sentences.into_iter().map(timed));
    }

    fn add_event(&mut self, event: &StepEvent) {
        if event.is_violation() {
            self.first_violation.get_or_insert(self.sentences.len());
        }

        let sentence = event_text(&event.subject, self.is_verbose, self.style.lang());
        self.add(event.after_us, [sentence]);
    }

    fn reminder_of_violation(&self) -> Option<String> {
        let (violation, later) = self.sentences[self.first_violation?..].split_first()?;
        let time = span_text(violation.after_us);

        (later.len() > MAX_LINES_AFTER_VIOLATION).then(|| {
            say!(
                self.style.lang(),
                "✗ a safety property was violated: see the line at +{time}",
                "✗ une propriété de sûreté a été violée : voir la ligne à +{time}",
                time
            )
        })
    }

    /// `events` are all since the change before.
    fn add_change(&mut self, change: &TimedChange, events: &[StepEvent]) {
        let (earlier, own) =
            events.split_at(events.partition_point(|event| event.after_us < change.after_us));
        earlier.iter().for_each(|event| self.add_event(event));
        self.add(change.after_us, self.untold_causes(change, own));

        let mut told = 0;
        for event in own {
            self.add_items(change.after_us, &change.items[told..event.items_before]);
            told = event.items_before;
            self.add_event(event);
        }
        self.add_items(change.after_us, &change.items[told..]);
    }

    fn add_items(&mut self, after_us: u64, items: &[LogItem]) {
        // The port of a revived node may differ from run to run.
        let names_port = |item: &LogItem| matches!(event_of(item), Some(Event::Listening { .. }));

        let style = self.style;
        let lines = style.simultaneous_lines(items.iter().filter(|item| !names_port(item)));
        self.add(after_us, lines.iter().map(|line| style.sentence(line)));
    }

    /// The log tells most changes. For a node of which it says nothing, the cause stands in its place.
    fn untold_causes(&self, change: &TimedChange, events: &[StepEvent]) -> Vec<String> {
        let lang = self.style.lang();
        let lines = self.style.lines(&change.items);
        let is_untold = |node: &NodeId| lines.iter().all(|line| !line.nodes.contains(node));
        let has_event = |number: u64| {
            let mut subjects = events.iter().map(|event| &event.subject);
            subjects.any(|subject| match subject {
                EventSubject::Message { message, .. } => message.number == number,
                _ => false,
            })
        };

        let mut sentences = Vec::new();
        for message in change
            .arrived
            .iter()
            .filter(|message| !has_event(message.number))
        {
            if is_untold(&message.to) || steps_down(change, &message.to) {
                sentences.push(arrival_text(message, self.is_verbose, lang));
            }
        }
        for node in change.timed_out.iter().filter(|node| is_untold(node)) {
            sentences.push(timer_text(node, lang));
        }
        sentences
    }
}

fn event_of(item: &LogItem) -> Option<&Event> {
    match item {
        LogItem::Event(logged) => Some(&logged.record.event),
        _ => None,
    }
}

/// The log does not say who has told a leader of a higher term.
fn steps_down(change: &TimedChange, node: &NodeId) -> bool {
    let mut own = change.items.iter().filter(|item| item.node() == Some(node));

    own.any(|item| matches!(event_of(item), Some(Event::SteppedDown { .. })))
}

fn departure_text(message: &TravellingMessage, is_verbose: bool, lang: Lang) -> String {
    let TravellingMessage {
        number, from, to, ..
    } = message;
    let content = message.content(is_verbose);

    say!(
        lang,
        "{from} sends {content} to {to} (message {number})",
        "{from} envoie {content} à {to} (message {number})"
    )
}

fn omitted_events(count: usize, lang: Lang) -> Option<String> {
    (count > 0).then(|| {
        say!(
            lang,
            "further messages are not shown ({count}); take shorter steps",
            "d'autres messages ne sont pas montrés ({count}) ; faites des pas plus courts",
            count
        )
    })
}

/// Says what the changes alone do not show.
fn last_words(report: &TimeReport, lang: Lang) -> Option<String> {
    let omitted = report.omitted;
    let ends_with_event = report
        .events
        .iter()
        .rfind(|event| !event.is_violation())
        .is_some_and(|event| event.after_us == report.passed_us);

    let words = match report.changes.last() {
        _ if report.is_unfinished => say!(
            lang,
            "the step ends here, because a node is still busy; is its disk slow? A real timeout has ended it, so another run may differ",
            "le pas s'arrête ici, car un nœud est encore occupé ; son disque est-il lent ? Un délai réel l'a arrêté, donc une autre exécution peut différer"
        ),
        _ if report.is_interrupted => say!(
            lang,
            "another command has ended the step",
            "une autre commande a arrêté le pas"
        ),
        _ if omitted > 0 => say!(
            lang,
            "the log has the other changes ({omitted})",
            "le journal a les autres changements ({omitted})",
            omitted
        ),
        _ if ends_with_event || !report.sent.is_empty() => return None,
        None => say!(lang, "no node has changed", "aucun nœud n'a changé"),
        Some(last) if last.after_us < report.passed_us => say!(
            lang,
            "no node has changed since",
            "aucun nœud n'a changé depuis"
        ),
        Some(_) => return None,
    };
    Some(words)
}

fn next_timer(state: &TimeState, lang: Lang) -> String {
    let running = state.timers.iter().filter(|timer| !timer.is_paused);
    let next = running
        .filter_map(|timer| Some((timer.left_us?, &timer.node)))
        .min();
    let Some((left_us, node)) = next else {
        return say!(
            lang,
            "no election timer is running",
            "aucun délai d'élection ne court"
        );
    };

    let left = span_text(left_us);
    say!(
        lang,
        "next timer: the election timeout of {node}, in {left}, unless it hears from a leader",
        "prochain délai : celui d'élection de {node}, dans {left}, sauf s'il entend un leader",
        left
    )
}

/// Names the delayed message and the end of a fault that a longer step would reach.
fn later_work(report: &TimeReport, lang: Lang) -> Vec<String> {
    let mut sentences = Vec::new();

    let mut messages = report.time.messages.iter();
    if let Some(message) = messages.find(|message| !message.is_idle && message.left_us > 0) {
        let TravellingMessage { number, to, .. } = message;
        let left = span_text(message.left_us);
        sentences.push(say!(
            lang,
            "message {number} is due at {to} in {left}",
            "le message {number} est attendu chez {to} dans {left}",
            left
        ));
    }
    if let Some(left) = report.fault_ends_in_us.map(span_text) {
        sentences.push(say!(
            lang,
            "a fault ends in {left}",
            "une panne finit dans {left}",
            left
        ));
    }
    sentences
}
