//! The lines and the summary of `load`, as text or as JSON. What we cannot know is `-` or null, and never 0.

use std::time::Duration;

use serde::Serialize;
use serde_json::json;

use super::losses::Risk;
use super::observer::{Gap, Losses, News};
use crate::base::event::Event;
use crate::base::event::event_text::Lang;
use crate::base::text::{clean, format_count, format_number, join};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::front::views::lines::event_line;
use crate::front::views::pace::pace_notice;
use crate::model::wire::control::EventRecord;
use crate::model::wire::time::TimePace;
use crate::trials::load::tally::{Counts, Outage};
use crate::trials::load::{RESPONSE_TIMEOUT, Rate};

const HEADINGS: [&str; 6] = [
    "time",
    "acknowledged",
    "refused",
    "unknown",
    "stale reads",
    "lost",
];
const WIDTH_OF_LATENCY: usize = 8;

/// The heading of each column of latencies, with its percentile.
const LATENCIES: &[(&str, f64)] = &[("latency", 50.0), ("slowest", 100.0)];
const LATENCIES_OF_BENCHMARK: &[(&str, f64)] = &[("p50", 50.0), ("p99", 99.0), ("max", 100.0)];

pub(super) struct Summary {
    pub(super) elapsed: Duration,
    pub(super) counts: Counts,
    pub(super) losses: Option<Losses>,
    pub(super) outage: Option<Outage>,
    /// The fault with which the outage began.
    pub(super) cause: Option<EventRecord>,
}

pub(super) struct Report<'a> {
    is_benchmark: bool,
    clients: usize,
    /// Whether the lines since the last acknowledged write have given a reason.
    has_given_reason: bool,
    pace: TimePace,
    sees_all_losses: bool,
    global: &'a GlobalArgs,
}

/// The fields that a second and the summary share.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Figures {
    acknowledged: u64,
    refused: u64,
    unknown: u64,
    timed_out: u64,
    skipped: u64,
    suspended_ms: f64,
    failure: Option<String>,
    reads: u64,
    stale_reads: Option<u64>,
    lost: Option<u64>,
    latency_ms: Option<Latencies>,
}

#[derive(Serialize)]
struct Latencies {
    p50: f64,
    p99: f64,
    max: f64,
}

impl Figures {
    fn new(counts: &Counts, lost: Option<u64>) -> Figures {
        let latency = |percent| counts.latency(percent).map(in_milliseconds);
        let latencies = || {
            Some(Latencies {
                p50: latency(50.0)?,
                p99: latency(99.0)?,
                max: latency(100.0)?,
            })
        };

        Figures {
            acknowledged: counts.acknowledged,
            refused: counts.refused,
            unknown: counts.unknown,
            timed_out: counts.timed_out,
            skipped: counts.skipped,
            suspended_ms: in_milliseconds(counts.suspended),
            failure: counts.failure.as_ref().map(|failure| clean(&failure.text)),
            reads: counts.reads,
            stale_reads: (counts.reads > 0).then_some(counts.stale_reads),
            lost,
            latency_ms: latencies(),
        }
    }
}

impl Report<'_> {
    pub(super) fn new(
        rate: Rate,
        clients: usize,
        sees_all_losses: bool,
        global: &GlobalArgs,
    ) -> Report<'_> {
        Report {
            is_benchmark: rate == Rate::Max,
            clients,
            has_given_reason: false,
            pace: TimePace::Running,
            sees_all_losses,
            global,
        }
    }

    pub(super) fn print_head(&self, key_prefix: &str) -> Result<(), CliError> {
        if self.global.json {
            return Ok(());
        }

        let note = format!("writing and reading the keys {key_prefix}*; to stop, press Ctrl-C");
        out::note(self.global, &note);

        let latencies = self.latencies().iter().map(|(name, _)| (*name).to_owned());
        out::print(&row(HEADINGS.map(str::to_owned), latencies))
    }

    /// Says once why the load pauses.
    pub(super) fn note_pace(&mut self, pace: TimePace) {
        if let Some(notice) = pace_notice(pace, self.global.cluster_name())
            && pace != self.pace
        {
            out::note(self.global, &format!("`load` pauses, because {notice}"));
        }
        self.pace = pace;
    }

    pub(super) fn print_second(
        &mut self,
        second: u64,
        counts: &Counts,
        news: &News,
    ) -> Result<(), CliError> {
        let figures = Figures::new(counts, news.lost);
        if self.global.json {
            let mut line = json!(figures);
            line["second"] = second.into();
            line["events"] = json!(news.events);
            return out::print_json(&line);
        }

        for record in &news.events {
            out::print(&format!("      {}", describe_event(record)))?;
        }

        let number = |count: Option<u64>| count.map_or("-".to_owned(), format_number);
        let lost = match figures.lost {
            Some(lost) if !self.sees_all_losses => format!("≥{lost}"),
            lost => number(lost),
        };
        let cells = [
            format!("{second}s"),
            format_number(figures.acknowledged),
            format_number(figures.refused),
            format_number(figures.unknown),
            number(figures.stale_reads),
            lost,
        ];
        let latency = |(_, percent): &(&str, f64)| {
            counts.latency(*percent).map_or("-".to_owned(), short_time)
        };

        out::print(&row(cells, self.latencies().iter().map(latency)))?;

        for note in self.describe_own_trouble(counts) {
            out::print(&format!("      {note}"))?;
        }
        self.print_reason(&figures)
    }

    /// Says once why no write of a second was acknowledged.
    fn print_reason(&mut self, figures: &Figures) -> Result<(), CliError> {
        if figures.acknowledged > 0 {
            self.has_given_reason = false;
        } else if let Some(failure) = figures.failure.as_ref().filter(|_| !self.has_given_reason) {
            self.has_given_reason = true;
            out::print(&format!("      {failure}"))?;
        }
        Ok(())
    }

    fn describe_own_trouble(&self, counts: &Counts) -> Vec<String> {
        let mut sentences = Vec::new();
        let not_sent = |count| format_count(count, "write was not sent", "writes were not sent");

        if !counts.suspended.is_zero() {
            let time = short_time(counts.suspended);
            sentences.push(format!(
                "`load` was suspended or starved of CPU for {time}, which does not count as an outage."
            ));
        }
        if counts.skipped_while_busy > 0 {
            let writes = not_sent(counts.skipped_while_busy);
            let clients = self.clients;
            sentences.push(format!(
                "{writes}, because `load` had no free client (--clients {clients})."
            ));
        }
        if counts.skipped > counts.skipped_while_busy {
            let writes = not_sent(counts.skipped - counts.skipped_while_busy);
            sentences.push(format!("{writes}, because `load` itself fell behind."));
        }
        sentences
    }

    pub(super) fn print_summary(&self, summary: &Summary) -> Result<(), CliError> {
        if self.global.json {
            return out::print_json(&json!({ "summary": summary.to_json() }));
        }

        let mut sentences = vec![self.describe_writes(summary)];
        sentences.extend(describe_sample(&summary.counts));
        sentences.extend(self.describe_own_trouble(&summary.counts));
        sentences.push(describe_outage(summary));
        sentences.extend(describe_timeouts(&summary.counts));
        sentences.extend(describe_lasting_failure(summary));
        sentences.push(self.describe_losses(summary.losses.as_ref()));

        out::print(&format!("\n{}", sentences.join("\n")))
    }

    fn latencies(&self) -> &'static [(&'static str, f64)] {
        if self.is_benchmark {
            LATENCIES_OF_BENCHMARK
        } else {
            LATENCIES
        }
    }

    fn describe_writes(&self, summary: &Summary) -> String {
        let Summary {
            counts, elapsed, ..
        } = summary;

        let mut text = format!(
            "In {}, {} acknowledged, {} refused and {} unknown",
            short_time(*elapsed),
            format_count(counts.acknowledged, "write was", "writes were"),
            format_number(counts.refused),
            format_number(counts.unknown),
        );
        if counts.unknown > 0 {
            text += " (an unknown write may have happened)";
        }
        if counts.stale_reads > 0 {
            let stale = format_count(counts.stale_reads, "read was", "reads were");
            text += &format!("; {stale} stale");
        }

        if self.is_benchmark && counts.acknowledged > 0 {
            let running = elapsed.saturating_sub(counts.suspended + counts.paused);
            let rate = counts.acknowledged as f64 / running.as_secs_f64();
            let latency = |(name, percent): &(&str, f64)| {
                let latency = counts.latency(*percent).unwrap_or_default();
                format!("{name} {}", short_time(latency))
            };

            let latencies = join(LATENCIES_OF_BENCHMARK.iter().map(latency), ", ");
            text += &format!(
                ": {} writes/s, {latencies} (of the acknowledged writes)",
                format_number(rate as u64)
            );
        }
        text + "."
    }

    fn describe_losses(&self, losses: Option<&Losses>) -> String {
        let Some(losses) = losses else {
            return "Lost writes were not counted, because `cluster lost` cannot check this store."
                .to_owned();
        };

        let lost = CommandLine::for_cluster(self.global, "lost");
        let count = format_count(
            losses.count,
            "acknowledged write was",
            "acknowledged writes were",
        );
        let mut clauses = vec![match (losses.count, losses.gap) {
            (0, None) if losses.others > 0 => {
                "No acknowledged write of this load was lost".to_owned()
            }
            (0, None) if losses.is_at_risk() => "No acknowledged write was lost so far".to_owned(),
            (0, Some(Gap::UnnamedWrites)) => "No lost write of this load was found".to_owned(),
            (0, None) => "No acknowledged write was lost".to_owned(),
            (0, Some(Gap::OverwrittenWrites)) => {
                "No lost write was found, but the check skips overwritten writes".to_owned()
            }
            (0, Some(Gap::Interruption)) => {
                "No lost write was found, but the cluster was unreachable for part of the run"
                    .to_owned()
            }
            (_, None) => format!("{count} lost"),
            (_, Some(Gap::OverwrittenWrites)) => format!(
                "At least {count} lost, and perhaps many more, because the check sees only the last write of each key"
            ),
            (_, Some(_)) => format!("At least {count} lost"),
        }];

        clauses.extend(describe_other_losses(losses));
        clauses.extend(losses.risk.as_ref().map(describe_risk));

        if losses.unchecked > 0 {
            let count = format_count(losses.unchecked, "write", "writes");
            clauses.push(format!("the check has no result for {count}"));
        }
        if let Some(missing) = &losses.missing {
            let count = format_count(missing.count, "write is", "writes are");
            let nodes = join(&missing.nodes, ", ");
            clauses.push(format!(
                "in the whole cluster, {count} only on nodes that are not running ({nodes}), and may still be lost"
            ));
        }
        if losses.count == 0 && losses.unchecked == 0 {
            return clauses.join("; ") + ".";
        }

        // A full stop would become a part of the command.
        clauses.push(format!("to see why: {lost}"));
        clauses.join("; ")
    }
}

impl Summary {
    fn to_json(&self) -> serde_json::Value {
        let losses = self.losses.as_ref();
        let missing = |losses: &Losses| losses.missing.as_ref().map_or(0, |it| it.count);
        let outage = |outage: Outage| {
            json!({
                "ms": in_milliseconds(outage.length),
                "hasEnded": outage.has_ended,
                "after": self.cause,
            })
        };

        let mut json = json!(Figures::new(&self.counts, losses.map(|it| it.count)));
        json["seconds"] = (self.elapsed.as_millis() as f64 / 1000.0).into();
        json["lostIsExact"] = losses.map(|it| it.gap.is_none()).into();
        json["otherLost"] = losses
            .filter(|losses| !losses.has_unnamed)
            .map(|losses| losses.others)
            .into();
        json["atRisk"] = losses
            .filter(|losses| losses.has_status)
            .map(Losses::is_at_risk)
            .into();
        json["rivalLeaders"] = match losses.and_then(|losses| losses.risk.as_ref()) {
            Some(Risk::Leaders(nodes)) => json!(nodes),
            _ => json!(null),
        };
        json["missing"] = losses.map(missing).into();
        json["longestOutage"] = self.outage.map(outage).into();
        json
    }
}

fn describe_other_losses(losses: &Losses) -> Option<String> {
    let count = format_count(losses.others, "write", "writes");
    let text = if losses.has_unnamed {
        format!("the whole cluster also lost {count} of this load or of other clients")
    } else {
        format!("other clients lost {count}")
    };

    (losses.others > 0).then_some(text)
}

fn describe_risk(risk: &Risk) -> String {
    match risk {
        Risk::Leaders(nodes) => format!(
            "{} nodes lead ({}), so writes may still be lost",
            nodes.len(),
            join(nodes, ", ")
        ),
        Risk::Fault => {
            "a fault is active, so writes that have not reached all nodes may still be lost"
                .to_owned()
        }
    }
}

fn describe_timeouts(counts: &Counts) -> Option<String> {
    let writes = format_count(counts.timed_out, "write", "writes");
    let seconds = RESPONSE_TIMEOUT.as_secs();
    let text = format!(
        "{writes} timed out after {seconds} s. `load` cannot distinguish slower writes from an outage."
    );

    (counts.timed_out > 0).then_some(text)
}

fn describe_lasting_failure(summary: &Summary) -> Option<String> {
    let counts = &summary.counts;
    let is_frequent = counts.refused + counts.unknown > counts.acknowledged;
    let goes_on = summary.outage.is_some_and(|outage| !outage.has_ended);

    let failure = counts.failure.as_ref().filter(|_| is_frequent || goes_on)?;
    Some(format!("Last error: {}", clean(&failure.text)))
}

fn describe_outage(summary: &Summary) -> String {
    let Some(outage) = summary.outage else {
        let unseen = summary.counts.suspended + summary.counts.paused;
        let saw_all = summary.counts.acknowledged > 0 && unseen.is_zero();
        let text = if saw_all {
            "There was no write outage."
        } else {
            "`load` saw no outage."
        };
        return text.to_owned();
    };

    // An unknown write may have succeeded.
    let succeeded = if summary.counts.unknown > 0 {
        "was acknowledged"
    } else {
        "succeeded"
    };

    let length = short_time(outage.length);
    let mut text = if outage.has_ended {
        format!("Longest write outage: {length}")
    } else {
        format!("No write {succeeded} in the last {length}")
    };

    if let Some(fault) = &summary.cause {
        text += &format!(", after {}", name_fault(fault));
    }
    text + "."
}

fn name_fault(record: &EventRecord) -> String {
    let node = record.node.as_ref().map(ToString::to_string);
    let node = node.unwrap_or_default();

    clean(&match &record.event {
        Event::Killed => format!("{node} was killed"),
        Event::Crashed { .. } => format!("{node} crashed"),
        Event::Wiped => format!("the disk of {node} was destroyed"),
        Event::Removed => format!("{node} was removed"),
        Event::DiskFailed { .. } => format!("the disk of {node} failed"),
        Event::FaultInjected { name, what, .. } => format!("the fault {name} ({what})"),
        _ => "the cluster stopped".to_owned(),
    })
}

fn describe_event(record: &EventRecord) -> String {
    let text = event_line(Lang::En, &record.event);

    match &record.node {
        Some(node) => format!("[{}] {text}", clean(node.as_str())),
        None => text,
    }
}

/// The reads are a sample, so the number of writes says nothing about their number.
fn describe_sample(counts: &Counts) -> Option<String> {
    let reads = format_count(counts.reads, "read", "reads");

    (counts.stale_reads > 0).then(|| format!("`load` sampled {reads}."))
}

/// Puts each cell below the right end of its heading.
fn row(cells: [String; 6], latencies: impl Iterator<Item = String>) -> String {
    let widths = HEADINGS.map(str::len);
    let cells = cells.into_iter().zip(widths);
    let latencies = latencies.map(|cell| (cell, WIDTH_OF_LATENCY));

    let all = cells.chain(latencies);
    join(all.map(|(cell, width)| format!("{cell:>width$}")), "  ")
}

fn in_milliseconds(time: Duration) -> f64 {
    time.as_micros() as f64 / 1000.0
}

/// Formats about three digits: `0.42 ms`, `12 ms`, `1.5 s`.
fn short_time(time: Duration) -> String {
    match in_milliseconds(time) {
        ms if ms < 10.0 => format!("{ms:.2} ms"),
        ms if ms < 1000.0 => format!("{ms:.0} ms"),
        ms => format!("{:.1} s", ms / 1000.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_reads_come_with_the_number_of_reads() {
        let mut counts = Counts::default();
        counts.reads = 10;
        counts.stale_reads = 9;

        assert_eq!(
            describe_sample(&counts).unwrap(),
            "`load` sampled 10 reads."
        );
    }
}
