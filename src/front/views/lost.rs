//! Explains lost writes: grouped by cause, or the story of single writes.

use crate::base::event::LostWrite;
use crate::base::event::event_text::lost_keys;
use crate::base::shell::CommandLine;
use crate::base::text::{clean, format_count};
use crate::base::types::EntryId;
use crate::front::views::lines::time_of_day;
use crate::model::wire::lost::{ExplainedLoss, LostWrites, UncheckedWrites};

/// How many keys are listed for each cause.
const MAX_KEYS: usize = 10;

/// How many writes of one key get a line.
const MAX_STORIES: usize = 5;

const NO_CAUSE: &str =
    "acknowledged too long ago, or before this cluster was started, so the cause is unknown";

/// Groups the lost writes by cause, and names the keys of the `unexplained` ones, which have no known cause.
pub(crate) fn causes(lost: &LostWrites, unexplained: &[LostWrite]) -> String {
    let writes = format_count(
        lost.count,
        "acknowledged write is",
        "acknowledged writes are",
    );
    let them = if lost.count == 1 { "it" } else { "them" };
    let mut text = format!("✗ {writes} lost: no node holds {them} any more\n");
    for summary in &lost.causes {
        let caused = lost
            .writes
            .iter()
            .filter(|write| write.cause == summary.cause);
        let named: Vec<LostWrite> = caused.rev().map(named).collect();
        let keys = clean(&lost_keys(&named, summary.count, MAX_KEYS));
        text.push_str(&format!(
            "\n{}: {}\n  {}: {keys}\n",
            format_count(summary.count, "write", "writes"),
            clean(&summary.because),
            period(&summary.first, &summary.last),
        ));
    }
    let count = lost.count.saturating_sub(lost.writes.len() as u64);
    if count > 0 {
        let writes = format_count(count, "write", "writes");
        text.push_str(&format!("\n{writes}: {NO_CAUSE}\n"));
    }
    if !unexplained.is_empty() {
        let keys = clean(&lost_keys(unexplained.iter().rev(), count, MAX_KEYS));
        text.push_str(&format!("  keys: {keys}\n"));
    }
    text
}

/// Says which writes of an engine are not checked.
pub(crate) fn unchecked(writes: &UncheckedWrites, sees_all_writes: bool) -> String {
    let keys = writes.changed_keys.iter().rev().cloned();
    let keys: Vec<LostWrite> = keys.map(|key| LostWrite { key, entry: None }).collect();
    let keys = clean(&lost_keys(&keys, writes.changed, MAX_KEYS));
    let changed = format!("lost, or changed by another client: {keys}");
    let mut text = String::new();
    for (count, why) in [
        (writes.waiting, "not checked until all nodes run and agree"),
        (writes.changed, &changed),
        (writes.forgotten, "too old for further checks"),
    ] {
        if count > 0 {
            text.push_str(&format!(
                "! {}: {why}\n",
                format_count(count, "write", "writes")
            ));
        }
    }
    if sees_all_writes {
        return text.trim_end().to_owned();
    }
    text + "not checked: overwritten writes, imports, the writes of other clients, and those since the last change of leader"
}

fn named(write: &ExplainedLoss) -> LostWrite {
    LostWrite {
        key: write.key.clone(),
        entry: Some(write.entry.clone()),
    }
}

fn period(first: &str, last: &str) -> String {
    let (first, last) = (time(first), time(last));
    match first == last {
        true => first.to_owned(),
        false => format!("{first} to {last}"),
    }
}

/// Tells what happened to each of the latest lost writes. `now` is the present value of the key in words.
/// Begins with the `unexplained` writes, which have no known cause.
pub(crate) fn stories(lost: &LostWrites, unexplained: &[LostWrite], now: &str) -> String {
    let skipped = lost.writes.len().saturating_sub(MAX_STORIES);
    let mut text = unexplained_story(unexplained).unwrap_or_default();
    if skipped > 0 {
        let writes = format_count(skipped as u64, "earlier write", "earlier writes");
        text.push_str(&format!("{writes} of this key: see --json\n\n"));
    }
    for write in &lost.writes[skipped..] {
        text.push_str(&story(write));
    }
    text.push_str(&format!("  now           {now}"));
    text
}

/// Tells what is known of these writes of one key; `None` if there are none.
fn unexplained_story(writes: &[LostWrite]) -> Option<String> {
    let latest = writes.last()?;
    let key = clean(latest.key.as_str());
    let mut text = match writes.len() {
        1 => format!("✗ a write of {key} is lost\n"),
        count => format!("✗ {count} writes of {key} are lost\n"),
    };

    if let Some(entry) = &latest.entry {
        let EntryId {
            leader,
            term,
            index,
            ..
        } = entry;
        text.push_str(&format!(
            "  last write    {leader} acknowledged it as leader of term {term} (entry {index})\n"
        ));
    }
    text.push_str(&format!("  when          {NO_CAUSE}\n"));
    Some(text)
}

fn story(write: &ExplainedLoss) -> String {
    let key = clean(write.key.as_str());
    let mut text = match &write.value {
        Some(value) => format!("✗ {key} = {} is lost\n", clean(value)),
        None => format!("✗ the delete of {key} is lost\n"),
    };
    let mut line = |label: &str, what: String| text.push_str(&format!("  {label:<12}  {what}\n"));
    let (leader, term, index) = (&write.entry.leader, write.entry.term, write.entry.index);
    let how = match (index, term) {
        // An engine shows no entries, and the leaders of sites have no terms.
        (0, _) | (_, 0) => format!("{leader} acknowledged it"),
        _ => format!("{leader} acknowledged it as leader of term {term} (entry {index})"),
    };
    line(time(&write.acknowledged_at), how);
    for discard in &write.discarded {
        let node = &discard.node;
        let how = match &discard.leader {
            Some(leader) if term == 0 && index > 0 => {
                format!("{node}, the last node that held it, discarded it for a write of {leader}")
            }
            Some(leader) => format!("{node} discarded it to match the log of {leader}"),
            None => format!("{node} lost it with its disk"),
        };
        line(time(&discard.at), how);
    }
    line("because", clean(&write.because));
    if let Some(options) = &write.prevention {
        line(
            "prevented by",
            CommandLine::new("up").args(options).to_string(),
        );
    }
    text
}

/// Returns `11:24:06.123` from an RFC 3339 time in UTC.
fn time(timestamp: &str) -> &str {
    let time = time_of_day(timestamp).unwrap_or(timestamp);
    time.trim_end_matches('Z')
}
