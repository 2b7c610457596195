//! The report of `sim --exhaustive`, as text and as JSON.
//!
//! A pass holds only within the bounds of its search, and only for the invariants that it has checked. So both forms
//! name these, and say which invariants are empty.

use serde::Serialize;

use crate::base::rules::MissingRules;
use crate::base::text::{format_count, format_number, join};
use crate::cli::judge::sim::model_check::default_bounds;
use crate::cli::shared::command_line::{CommandLine, name_of};
use crate::cli::shared::mode_args::ModeFlags;
use crate::cli::shared::report::{describe_missing_rules, repeat_line_with_version};
use crate::sim::model_check::{
    Bounds, Counterexample, EmptyInvariant, Explored, Invariant, SearchEnd,
};
use crate::trials::record::{Claim, Evidence, Finding, Record, Verdict};

pub(super) struct ModelCheckReport<'a> {
    pub(super) bounds: &'a Bounds,
    pub(super) found: &'a Explored,
}

/// The JSON. [`Explored`] explains the counts.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ModelCheckSummary<'a> {
    version: &'a str,
    command: String,
    #[serde(skip_serializing_if = "MissingRules::is_empty")]
    without: MissingRules,
    whole: bool,
    nodes: usize,
    bounds: Limits,
    states: u64,
    represented: u64,
    configurations: u64,
    transitions: u64,
    deepest: u32,
    highest_term: u64,
    node_states: u64,
    messages: u64,
    invariants: Vec<String>,
    violations: Vec<ModelCheckViolation<'a>>,
}

#[derive(Serialize)]
struct Limits {
    depth: Option<u32>,
    timeouts: u32,
    crashes: u32,
    writes: u32,
    heartbeats: u32,
    duplicates: Option<u32>,
    losses: &'static str,
}

#[derive(Serialize)]
struct ModelCheckViolation<'a> {
    invariant: String,
    what: &'a str,
    story: Vec<&'a str>,
}

impl ModelCheckReport<'_> {
    fn missing_rules(&self) -> MissingRules {
        self.bounds.raft_options.missing_rules
    }

    pub(super) fn record(&self) -> Record {
        let mut record = Record::default();
        record.require(Claim::Invariants, self.invariants());

        if self.found.end == SearchEnd::Stopped {
            record.interrupt("the search was interrupted before it found a violation");
        }
        if !self.missing_rules().is_empty() && record.has_passed() {
            record.doubt_without(self.missing_rules());
            record.explain(Verdict::Unknown, self.advice_beyond_bounds());
        }

        if self.found.end.is_whole() && self.tested().is_empty() {
            let reason = "no invariant was tested, because too little happens within these bounds; raise --depth or another bound";
            record.explain(Verdict::Unknown, reason.to_owned());
        }

        let held = join(self.tested(), ", ");
        record.explain(
            Verdict::Passed,
            format!("held in every state within these bounds: {held}"),
        );
        record
    }

    /// Says where to look for the harm of a missing rule, if these bounds show none.
    fn advice_beyond_bounds(&self) -> String {
        let random = CommandLine::new("sim").args(&self.mode_flags());

        format!(
            "Raft is unsafe without {}, but the harm can need more nodes or steps than this search had; \
            try random runs: {random}; or see: cluster manual rules",
            self.missing_rules()
        )
    }

    fn mode_flags(&self) -> String {
        ModeFlags::command_line(self.bounds.mode, self.bounds.raft_options)
    }

    fn default_bounds(&self) -> Bounds {
        default_bounds(self.bounds.mode, self.missing_rules())
    }

    fn invariants(&self) -> Finding {
        if let Some(violation) = &self.found.violation {
            return Finding::violated(violation.invariant.name(), violation.why.clone());
        }
        if !self.found.end.is_whole() {
            return Finding::unobserved(
                "the search ended before it had seen all states; raise --most-states, or lower a bound",
            );
        }

        let limits = join(self.limits(), "; ");
        if self.tested().is_empty() {
            return Finding::untested(limits);
        }

        let states = Evidence::of(self.found.states, "state", "states");
        let limits = (!limits.is_empty()).then_some(limits);
        Finding::held_if(states, "the search has found no state").leaving_out(limits)
    }

    /// Returns the invariants that the search has checked, and that are not empty.
    fn tested(&self) -> Vec<Invariant> {
        let mut tested = self.bounds.invariants.clone();
        tested.retain(|invariant| {
            self.found
                .empty
                .iter()
                .all(|empty| empty.invariant != *invariant)
        });
        tested
    }

    /// Names the invariants that are empty, and those that were not asked for.
    fn limits(&self) -> Vec<String> {
        let mut limits = Vec::new();
        for EmptyInvariant { invariant, why } in &self.found.empty {
            limits.push(format!("{invariant} is empty, because {why}"));
        }

        let mut omitted = Invariant::ALL.to_vec();
        omitted.retain(|invariant| !self.bounds.invariants.contains(invariant));
        if !omitted.is_empty() {
            let is_default = self.bounds.invariants == self.default_bounds().invariants;
            let why = if !is_default {
                "--invariant leaves out"
            } else if self.missing_rules().is_empty() {
                "the mode does not promise"
            } else {
                "by default, --without leaves out"
            };
            limits.push(format!("{why} {}", join(omitted, ", ")));
        }
        limits
    }

    fn describe_bounds(&self) -> String {
        let bounds = self.bounds;
        let listed = [
            format_count(bounds.timeouts, "timeout", "timeouts"),
            format_count(bounds.crashes, "crash", "crashes"),
            format_count(bounds.writes, "write", "writes"),
            format_count(
                bounds.heartbeats,
                "heartbeat interval",
                "heartbeat intervals",
            ),
            format_count(
                bounds.duplicates.unwrap_or(0),
                "message that arrives twice",
                "messages that arrive twice",
            ),
        ];

        let steps = match bounds.depth {
            Some(depth) => format!("paths of up to {depth} steps"),
            None => "paths of any length".to_owned(),
        };
        format!(
            "every order of arrivals, any losses, {}; {steps}",
            listed.join(", ")
        )
    }

    fn invariant_names(&self) -> Vec<String> {
        let all = self.bounds.invariants.iter();
        all.map(ToString::to_string).collect()
    }

    /// Returns the command that repeats the search.
    pub(super) fn command(&self) -> String {
        let bounds = self.bounds;
        let mut command = CommandLine::new("sim")
            .flag("exhaustive", true)
            .args(&self.mode_flags())
            .option("nodes", bounds.nodes);

        // A limit that has its default needs no flag.
        let defaults = self.default_bounds();
        let limits = [
            ("depth", bounds.depth, None),
            ("timeouts", Some(bounds.timeouts), Some(defaults.timeouts)),
            ("crashes", Some(bounds.crashes), Some(defaults.crashes)),
            ("writes", Some(bounds.writes), Some(defaults.writes)),
            (
                "heartbeats",
                Some(bounds.heartbeats),
                Some(defaults.heartbeats),
            ),
            ("duplicates", bounds.duplicates, defaults.duplicates),
        ];
        for (flag, limit, default) in limits {
            if limit != default
                && let Some(limit) = limit
            {
                command = command.option(flag, limit);
            }
        }

        if bounds.invariants != defaults.invariants {
            let names: Vec<String> = bounds.invariants.iter().copied().map(name_of).collect();
            command = command.option("invariant", names.join(","));
        }
        command.to_string()
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let mode = self.missing_rules().describe_mode(self.bounds.mode);
        let nodes = self.bounds.nodes;

        let mut lines = vec![format!("{mode}, {nodes} nodes, exhaustive search")];
        lines.extend(describe_missing_rules(self.missing_rules()));
        lines.extend([
            format!("  {}", self.describe_bounds()),
            format!("  {}", self.describe_states()),
            format!("  {}", self.describe_depth()),
        ]);

        match &self.found.violation {
            Some(violation) => self.describe_violation(violation, &mut lines),
            None => {
                let gaps = self.record().describe_gaps();
                lines.extend(gaps.iter().map(|gap| format!("  {gap}")));
            }
        }
        lines
    }

    fn describe_states(&self) -> String {
        let found = self.found;

        let mut states = format!("{} states", format_number(found.states));
        if found.represented != found.states {
            states += &format!(
                " (they represent {}, which differ only in the names of nodes)",
                format_number(found.represented)
            );
        }

        format!(
            "{states}; {} different ones if messages in flight are ignored; {} transitions",
            format_number(found.configurations),
            format_number(found.transitions)
        )
    }

    fn describe_depth(&self) -> String {
        let Explored { depth, term, .. } = self.found;
        let beyond = match self.found.end {
            SearchEnd::Exhausted => ", and there are no other states",
            SearchEnd::Depth => ", and deeper ones were not checked",
            SearchEnd::Violated | SearchEnd::Full | SearchEnd::Stopped => "",
        };

        format!("the deepest is {depth} steps away{beyond}; the highest term is {term}")
    }

    fn describe_violation(&self, violation: &Counterexample, lines: &mut Vec<String>) {
        lines.push(format!(
            "\nviolated: {}\n  {}\n  no shorter path leads to a violation than these {} steps:",
            violation.invariant,
            violation.why,
            violation.steps.len()
        ));

        for (number, step) in (1..).zip(violation.sentences()) {
            lines.push(format!("    {number:>2}. {step}"));
        }
        lines.push(repeat_line_with_version(&self.command()));
    }

    pub(super) fn json(&self) -> ModelCheckSummary<'_> {
        let ModelCheckReport { bounds, found, .. } = *self;
        let violations = found.violation.iter().map(|violation| ModelCheckViolation {
            invariant: violation.invariant.to_string(),
            what: &violation.why,
            story: violation.sentences(),
        });

        ModelCheckSummary {
            version: env!("CARGO_PKG_VERSION"),
            command: self.command(),
            without: self.missing_rules(),
            whole: found.end.is_whole(),
            nodes: bounds.nodes,
            bounds: Limits {
                depth: bounds.depth,
                timeouts: bounds.timeouts,
                crashes: bounds.crashes,
                writes: bounds.writes,
                heartbeats: bounds.heartbeats,
                duplicates: bounds.duplicates,
                losses: "any",
            },
            states: found.states,
            represented: found.represented,
            configurations: found.configurations,
            transitions: found.transitions,
            deepest: found.depth,
            highest_term: found.term,
            node_states: found.node_states,
            messages: found.messages,
            invariants: self.invariant_names(),
            violations: violations.collect(),
        }
    }
}
