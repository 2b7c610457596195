use std::sync::{Arc, Mutex};

use cluster::internals::base::types::{Mode, RaftOptions};
use cluster::internals::model::plan::{Expect, FaultKind, Plan};
use cluster::internals::sim::{Options, TraceEvent, run, trace_lines};

pub fn mode(name: &str) -> Mode {
    name.parse().expect("a mode, as it is displayed")
}

/// Returns options for five nodes and all faults.
pub fn options(mode: Mode, seconds: u64, expect: Expect) -> Options {
    Options {
        nodes: Some(5),
        mode,
        raft_options: RaftOptions::default(),
        faults: FaultKind::ALL.to_vec(),
        time: seconds * 1_000_000,
        clients: None,
        rate: None,
        expect,
    }
}

/// Runs a plan and returns its trace.
pub fn trace_events(plan: &Arc<Plan>) -> Vec<TraceEvent> {
    let events = Arc::new(Mutex::new(Vec::new()));
    let sink = events.clone();
    let keep = move |event| sink.lock().expect("no thread panics").push(event);
    run(plan, Some(Box::new(keep)));
    let mut events = events.lock().expect("no thread panics");
    std::mem::take(&mut *events)
}

/// Returns the hash of a plan's trace (FNV-1a) and its number of lines.
pub fn trace_of(plan: &Arc<Plan>) -> (u64, usize) {
    let state = Arc::new(Mutex::new((0xcbf2_9ce4_8422_2325_u64, 0)));
    let sink = state.clone();
    run(
        plan,
        Some(Box::new(move |event| {
            let mut state = sink.lock().expect("no thread panics");
            for byte in trace_lines::line(&event).bytes().chain(*b"\n") {
                state.0 = (state.0 ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
            }
            state.1 += 1;
        })),
    );
    let state = state.lock().expect("no thread panics");
    *state
}
