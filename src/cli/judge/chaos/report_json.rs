//! The result of `chaos --json`.

use serde::Serialize;
use serde_json::{Value as Json, json};

use crate::base::rules::MissingRules;
use crate::cli::judge::chaos::report::{ChaosReport, CitedOperation};
use crate::cli::shared::client_command::exit_code;
use crate::cli::shared::command_line::name_of;
use crate::model::wire::data::Consistency;
use crate::trials::chaos::loss_causes::LossGroup;
use crate::trials::chaos::losses::CauseCount;
use crate::trials::chaos::measures::Measures;
use crate::trials::chaos::store_plan::LeftOut;
use crate::trials::harness::recorded_run::RecordedFault;
use crate::trials::record::Claim;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ChaosJson<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    command_exit_code: Option<u8>,
    expect: String,
    /// Only the built-in store has a mode. Any other store has an `engine`.
    mode: Option<String>,
    #[serde(skip_serializing_if = "MissingRules::is_empty")]
    without: MissingRules,
    engine: Option<&'a str>,
    consistency: Option<Consistency>,
    nodes: usize,
    seed: u64,
    simulated: bool,
    interrupted: bool,
    acknowledged: usize,
    /// `None`: not checked.
    lost: Option<usize>,
    /// This and the next field are `None` for any store but the built-in one.
    lost_reported: Option<usize>,
    lost_unreported: Option<usize>,
    ambiguous: usize,
    faults: Vec<Json>,
    leader_changes: Option<usize>,
    unavailable_ms: f64,
    #[serde(flatten)]
    measures: Json,
    judging_ms: u64,
    broken: Option<Json>,
    /// Why the verdict is unknown.
    unknown: Option<String>,
    not_checked: Json,
    faults_left_out: Vec<Json>,
    losses: Option<Vec<LossGroup>>,
    loss_causes: &'a [CauseCount],
    example: Vec<String>,
    /// The command that repeats the run.
    again: String,
}

impl ChaosReport<'_> {
    pub(super) fn json(&self) -> ChaosJson<'_> {
        let ChaosReport {
            args,
            planned,
            result,
            ..
        } = *self;
        let store = &planned.store;
        let shows_logs = planned.subject().shows_logs();

        ChaosJson {
            command_exit_code: result.command_status.map(exit_code),
            expect: name_of(planned.plan.expect),
            mode: store.is_built_in().then(|| planned.store_name()),
            without: planned.plan.raft_options.missing_rules,
            engine: store.engine(),
            consistency: args.consistency(),
            nodes: planned.plan.nodes,
            seed: planned.plan.seed,
            simulated: args.sim,
            interrupted: self.is_interrupted(),
            acknowledged: result.measures.acknowledged,
            lost: self.lost_count(),
            lost_reported: shows_logs.then(|| self.reported_count()),
            lost_unreported: shows_logs.then_some(result.losses.unreported.len()),
            ambiguous: result.measures.ambiguous,
            faults: result.run.faults.iter().map(fault_json).collect(),
            leader_changes: self.leader_changes(),
            unavailable_ms: result.measures.unavailable_ms(),
            measures: measures_json(&result.measures),
            judging_ms: result.judging.as_millis() as u64,
            broken: self.violation_json(),
            unknown: self.why_unknown().or_else(|| result.record.why_unknown()),
            not_checked: result.record.not_checked(),
            faults_left_out: planned.left_out.iter().map(left_out_json).collect(),
            losses: self.loss_groups(),
            loss_causes: &result.causes,
            example: self.example(),
            again: self.repeat_command(),
        }
    }

    fn violation_json(&self) -> Option<Json> {
        let (entry, broken) = self.result.record.failure()?;
        if entry.claim == Claim::MinAvailability {
            return Some(json!({"invariant": broken.invariant, "what": broken.description}));
        }

        let cited = self.cited_operations(broken);
        let operations = cited.map(|cited| Vec::from_iter(cited.iter().map(operation_json)));

        Some(json!({
            "invariant": broken.invariant,
            "what": broken.description,
            "operations": operations,
        }))
    }
}

fn measures_json(measures: &Measures) -> Json {
    let [before, during, after] = measures.latency;
    json!({
        "operations": measures.operations,
        "leftOut": measures.skipped,
        "outsideFaults": measures.outside_faults,
        "availabilityPercent": measures.availability,
        "outages": measures.outages,
        "latency": {"before": before, "during": during, "after": after},
        "messages": measures.messages,
        "messagesPerOperation": measures.messages_per_operation,
    })
}

fn fault_json(fault: &RecordedFault) -> Json {
    let millis = |micros: u64| micros as f64 / 1e3;
    json!({
        "number": fault.number,
        "planned": fault.planned,
        "what": fault.description,
        "whom": fault.nodes,
        "fromMs": millis(fault.from),
        "untilMs": fault.until.map(millis),
        "tookEffect": fault.skip_reason.is_none(),
        "whyNot": fault.skip_reason,
    })
}

fn left_out_json(left_out: &LeftOut) -> Json {
    json!({"kind": name_of(left_out.kind), "why": left_out.why})
}

fn operation_json(cited: &CitedOperation) -> Json {
    let millis = |nanos: u64| nanos as f64 / 1e6;
    json!({
        "process": cited.operation.process,
        "what": cited.what,
        "node": cited.node,
        "fromMs": cited.operation.invoked_at.map(millis),
        "untilMs": cited.operation.returned_at.map(millis),
    })
}
