//! Writes the measurements of a chaos report: lost writes, counts, outages, latencies and messages.
//!
//! The counts of lost writes and of leader changes are `None` if the run could not check them, and not 0.

use crate::base::text::{clean, format_count, format_number, join};
use crate::cli::judge::chaos::report::ChaosReport;
use crate::os::process::describe_exit;
use crate::trials::chaos::loss_causes::{LossGroup, LostWrite, explain_losses};
use crate::trials::chaos::measures::{Measures, outage_threshold};
use crate::trials::chaos::run_facts::effective_faults;
use crate::trials::record::{Cause, Claim, Finding};

pub(super) const LOSSES_NOT_CHECKED: &str = "losses not checked";

/// The report lists the longest outages, up to this number.
const MAX_LISTED_OUTAGES: usize = 8;

/// Text and page list so many lost writes of each cause. The JSON has all.
const MAX_LISTED_WRITES: usize = 1000;

/// Text and page list so many causes of the built-in store. The JSON has all.
const MAX_LISTED_CAUSES: usize = 5;

const WRITES_PER_LINE: usize = 8;

impl ChaosReport<'_> {
    fn fault_count(&self) -> String {
        let run = &self.result.run;
        let effective = effective_faults(run).count();
        let count = format_count(effective, "fault", "faults");

        match run.faults.len() - effective {
            0 => format!("{count} took effect"),
            others => format!("{count} took effect, {others} did not"),
        }
    }

    /// Returns the measurements, one in each line.
    pub(super) fn measurements(&self) -> Vec<String> {
        let mut lines = self.loss_lines();
        if let Some(status) = self.result.command_status {
            lines.push(format!("the command {}", describe_exit(status)));
        }

        if !self.planned.has_clients {
            lines.push(self.fault_count());
            lines.extend(self.planned.left_out_lines());
            return lines;
        }

        lines.push(self.operations_line());
        lines.extend(self.cause_lines());
        lines.extend(self.unreported_line());
        lines.push(format!(
            "{}; {}",
            self.fault_count(),
            self.describe_leader_changes()
        ));
        lines.extend(self.planned.left_out_lines());
        lines.extend(self.outage_lines());
        lines.extend(latency_lines(&self.result.measures));
        lines.extend(messages_line(&self.result.measures));
        lines
    }

    /// Returns `None` if no loss was found, but not all keys were read.
    pub(super) fn lost_count(&self) -> Option<usize> {
        let finding = self.result.record.finding(Claim::LostWrites);
        let has_unread_keys = finding.and_then(Finding::cause) == Some(Cause::Unobserved);
        let is_checked = self.planned.has_clients && !self.planned.is_futile && !has_unread_keys;

        match self.result.losses.lost.len() {
            0 if !is_checked => None,
            lost => Some(lost),
        }
    }

    /// Returns how many of the lost writes the cluster itself reported.
    pub(super) fn reported_count(&self) -> usize {
        self.result.losses.lost.len() - self.result.losses.unreported.len()
    }

    /// Returns `None` if the store reports no leaders.
    pub(super) fn leader_changes(&self) -> Option<usize> {
        match self.planned.store.client() {
            Some(client) if !client.leaders => None,
            _ => Some(self.result.measures.leader_changes),
        }
    }

    /// Returns `None` for the built-in store and for sites, whose nodes report their losses themselves.
    pub(super) fn loss_groups(&self) -> Option<Vec<LossGroup>> {
        if self.planned.subject().is_in_process() {
            return None;
        }
        Some(explain_losses(&self.result.run, &self.result.losses))
    }

    /// Returns the causes of losses. If the promise is violated, the writes follow each cause.
    fn loss_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for group in self.loss_groups().unwrap_or_default() {
            lines.push(group.to_string());
            if self.violation().is_some() {
                lines.extend(list_writes(&group.writes));
            }
        }
        lines
    }

    /// Returns the most frequent causes that our own nodes have found. The counts add up to that of the lost writes.
    fn cause_lines(&self) -> Vec<String> {
        if !self.planned.subject().is_in_process() {
            return Vec::new();
        }

        let causes = &self.result.causes;
        let (listed, others) = causes.split_at(causes.len().min(MAX_LISTED_CAUSES));
        let mut rows = Vec::from_iter(
            listed
                .iter()
                .map(|cause| (cause.count, cause.because.as_str())),
        );

        let unlisted = others.iter().map(|cause| cause.count).sum();
        rows.push((unlisted, "other causes, which --json lists"));

        let explained: usize = rows.iter().map(|(count, _)| count).sum();
        let unexplained = self.result.losses.lost.len().saturating_sub(explained);
        rows.push((unexplained, "the cluster has recorded no cause"));

        rows.retain(|(count, _)| *count > 0);
        let line = |(count, because)| format!("  {} lost: {}", number(count), clean(because));
        rows.into_iter().map(line).collect()
    }

    fn operations_line(&self) -> String {
        let measures = &self.result.measures;
        let operations = format_count(measures.operations, "operation", "operations");
        let writes = format_count(measures.acknowledged, "write", "writes");

        let all = self.result.run.operations.iter();
        let final_reads = all
            .filter(|read| read.is_final && !read.is_rejected)
            .count();
        let when = match self.why_unsettled() {
            None => "after the cluster had settled",
            Some(_) => "at the end",
        };
        let lost = match self.lost_count() {
            Some(lost) => format!("{} of them lost", number(lost)),
            None => LOSSES_NOT_CHECKED.to_owned(),
        };

        let mut line = format!(
            "{operations}, and {final_reads} more {when}; \
            {writes} acknowledged; {lost}, {} with unknown outcome",
            number(measures.ambiguous)
        );
        if measures.skipped > 0 {
            line += &format!(
                "; {} skipped, because their client was busy",
                number(measures.skipped)
            );
        }
        line
    }

    fn unreported_line(&self) -> Option<String> {
        let unreported = self.result.losses.unreported.len();
        if unreported == 0 {
            return None;
        }

        let reported = number(self.reported_count());
        let unreported = number(unreported);
        Some(format!(
            "the cluster reported {reported} of the lost writes, and did not report {unreported}"
        ))
    }

    fn describe_leader_changes(&self) -> String {
        match self.leader_changes() {
            None => "changes of leader not checked".to_owned(),
            Some(0) => "the leader never changed".to_owned(),
            Some(1) => "the leader changed once".to_owned(),
            Some(changes) => format!("the leader changed {changes} times"),
        }
    }

    /// Returns the total of all outages, and then the longest ones in the order of time.
    fn outage_lines(&self) -> Vec<String> {
        let measures = &self.result.measures;
        let threshold = outage_threshold(&self.result.run) as f64 / 1e3;
        let outages = if measures.outages.is_empty() {
            format!("no outage of {threshold:.0} ms or more; shorter ones cannot be seen")
        } else {
            format!(
                "no write was acknowledged for {:.0} ms in total, \
                without outages under {threshold:.0} ms:",
                measures.unavailable_ms()
            )
        };
        let mut lines = vec![format!(
            "{:.2} % answered; {outages}",
            measures.availability
        )];

        let mut listed = Vec::from_iter(&measures.outages);
        listed.sort_by(|left, right| right.lasted_ms.total_cmp(&left.lasted_ms));
        listed.truncate(MAX_LISTED_OUTAGES);
        listed.sort_by(|left, right| left.from_ms.total_cmp(&right.from_ms));

        let no_cause = if self.planned.subject().has_operator() {
            "no fault that chaos injected"
        } else {
            "no fault"
        };
        for outage in &listed {
            lines.push(format!(
                "  {:6.0} ms, from {:.3} s on, after: {}",
                outage.lasted_ms,
                outage.from_ms / 1e3,
                outage.after.as_deref().unwrap_or(no_cause)
            ));
        }

        let shorter = measures.outages.len() - listed.len();
        if shorter > 0 {
            lines.push(format!("  … and {shorter} shorter"));
        }
        lines
    }
}

fn number(count: usize) -> String {
    format_number(count as u64)
}

fn list_writes(writes: &[LostWrite]) -> Vec<String> {
    let (listed, others) = writes.split_at(writes.len().min(MAX_LISTED_WRITES));

    let mut lines = Vec::new();
    for row in listed.chunks(WRITES_PER_LINE) {
        let names = row.iter().map(|write| &write.what);
        lines.push(format!("  {}", join(names, ", ")));
    }
    if !others.is_empty() {
        lines.push(format!(
            "  … and {} more, which --json lists",
            number(others.len())
        ));
    }
    lines
}

fn latency_lines(measures: &Measures) -> Vec<String> {
    let mut lines = vec!["latency              p50         p99".to_owned()];

    for (phase, latency) in ["before faults", "during", "after"]
        .iter()
        .zip(&measures.latency)
    {
        lines.push(match latency.answers {
            0 => format!("  {phase:<13}       -           -      (no answer)"),
            answers => format!(
                "  {phase:<13} {:>7.1} ms  {:>7.1} ms   ({})",
                latency.p50_ms,
                latency.p99_ms,
                format_count(answers, "answer", "answers")
            ),
        });
    }
    lines
}

fn messages_line(measures: &Measures) -> Option<String> {
    let counts = measures.messages?;
    let per_operation = measures.messages_per_operation?;

    Some(format!(
        "{per_operation:.1} messages for each operation: \
        the nodes exchanged {} messages, and {} heartbeats and their responses",
        format_number(counts.others),
        format_number(counts.heartbeats)
    ))
}
