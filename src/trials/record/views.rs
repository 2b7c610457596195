//! The forms in which users see a record. None of them decides anything.
//!
//! ```text
//! checked: linearizable reads (3 reads), lost writes (2 writes), convergence (3 nodes), 4 expectations
//! not checked: lines 12 and 15: skipped by only-in, because the mode is raft + quorum
//! ```

use serde_json::{Value as Json, json};

use crate::base::text::{format_count, join_names};
use crate::trials::record::{Claim, Entry, Finding, Record, Role};

/// A report lists at most so many lines of a file.
const MAX_LISTED_LINES: usize = 5;

/// Something that a run has not checked.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Gap {
    pub(crate) claim: Claim,
    pub(crate) why: String,
}

impl Record {
    /// Returns what is not checked, and what the evidence has left out.
    pub(crate) fn gaps(&self) -> Vec<Gap> {
        self.entries.iter().flat_map(Entry::gaps).collect()
    }

    /// Returns the line that lists the evidence for the promise, the schedules and the steps.
    pub(super) fn describe_evidence(&self) -> Option<String> {
        let mut parts = Vec::new();
        let mut schedules = 0;
        let mut steps = 0;

        for entry in &self.entries {
            match (entry.claim, &entry.finding) {
                (Claim::Step(_), Finding::Held(_)) => steps += 1,
                (Claim::Schedule(_), Finding::Held(_)) => schedules += 1,
                (claim, Finding::Held(evidence)) if claim.is_guarantee() => {
                    parts.push(format!("{} ({evidence})", claim.name()));
                }
                _ => {}
            }
        }

        if schedules > 0 {
            parts.push(format_count(schedules, "schedule", "schedules"));
        }
        if steps > 0 {
            parts.push(format_count(steps, "expectation", "expectations"));
        }
        (!parts.is_empty()).then(|| format!("checked: {}", parts.join(", ")))
    }

    /// Returns the lines of a report on what was checked: the evidence of a pass, and the gaps of any run.
    pub(crate) fn describe_checks(&self) -> Vec<String> {
        let mut lines = Vec::from_iter(self.describe_evidence().filter(|_| self.has_passed()));
        lines.extend(self.describe_gaps());
        lines
    }

    pub(crate) fn describe_gaps(&self) -> Vec<String> {
        describe_gaps(&self.gaps())
    }

    /// Returns the field `notChecked` of the JSON.
    pub(crate) fn not_checked(&self) -> Json {
        let gaps = self.gaps().into_iter();
        gaps.map(|gap| json!({"what": gap.claim.name(), "why": gap.why}))
            .collect()
    }

    /// Returns the field `checks` of the JSON.
    pub(crate) fn to_json(&self) -> Json {
        self.entries.iter().map(Entry::to_json).collect()
    }
}

impl Entry {
    fn gaps(&self) -> Vec<Gap> {
        let gap = |why: &String| Gap {
            claim: self.claim,
            why: why.clone(),
        };

        // Any other required claim is a premise of the result, and no part of what was to be checked.
        let is_listed = self.claim.is_guarantee() || self.role != Role::Required;
        match &self.finding {
            Finding::Held(evidence) => evidence.left_out().iter().map(gap).collect(),
            Finding::NotChecked { why, .. } if is_listed => vec![gap(why)],
            Finding::NotChecked { .. } | Finding::Violated(_) => Vec::new(),
        }
    }

    fn to_json(&self) -> Json {
        let mut object = match &self.finding {
            Finding::Held(evidence) => json!({
                "result": "held",
                "evidence": evidence.to_string(),
                "count": evidence.count(),
                "leftOut": evidence.left_out(),
            }),
            Finding::Violated(witness) => json!({
                "result": "violated",
                "witness": witness.description,
            }),
            Finding::NotChecked { why, .. } => json!({"result": "not-shown", "cause": why}),
        };

        object["what"] = json!(self.claim.name());
        object["required"] = json!(self.role == Role::Required && !self.is_waived);
        if let Some(line) = self.claim.line() {
            object["line"] = json!(line);
        }
        if let Some(case) = &self.case {
            object["name"] = json!(case.name);
        }
        object
    }
}

/// Returns one line for each cause.
fn describe_gaps(gaps: &[Gap]) -> Vec<String> {
    let mut groups: Vec<(&str, Vec<Claim>)> = Vec::new();
    for gap in gaps {
        match groups.iter_mut().find(|(why, _)| *why == gap.why) {
            Some((_, claims)) => claims.push(gap.claim),
            None => groups.push((&gap.why, vec![gap.claim])),
        }
    }

    groups
        .iter()
        .map(|(why, claims)| describe_gap(claims, why))
        .collect()
}

fn describe_gap(claims: &[Claim], why: &str) -> String {
    let mut names = Vec::new();
    let mut lines = Vec::new();
    for claim in claims {
        match claim.line() {
            Some(line) => lines.push(line),
            None => names.push(claim.name().to_owned()),
        }
    }

    lines.sort_unstable();
    lines.dedup();
    names.dedup();
    names.extend(describe_lines(&lines));
    format!("not checked: {}: {why}", names.join(", "))
}

fn describe_lines(lines: &[usize]) -> Option<String> {
    let (listed, others) = lines.split_at(lines.len().min(MAX_LISTED_LINES));
    let mut names = Vec::from_iter(listed.iter().map(ToString::to_string));
    if !others.is_empty() {
        names.push(format!("{} more", others.len()));
    }

    match lines {
        [] => None,
        [line] => Some(format!("line {line}")),
        _ => Some(format!("lines {}", join_names(&names))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_with_the_same_cause_share_a_line() {
        let gap = |claim, why: &str| Gap {
            claim,
            why: why.to_owned(),
        };
        let mut gaps = vec![
            gap(Claim::LinearizableReads, "no write"),
            gap(Claim::Schedule(2), "1 of 3 rounds"),
            gap(Claim::LostWrites, "no write"),
        ];
        gaps.extend((3..10).map(|line| gap(Claim::Step(line), "skipped")));

        assert_eq!(
            describe_gaps(&gaps),
            [
                "not checked: linearizable reads, lost writes: no write",
                "not checked: line 2: 1 of 3 rounds",
                "not checked: lines 3, 4, 5, 6, 7 and 2 more: skipped",
            ]
        );
    }
}
