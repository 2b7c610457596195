//! Describes a run with a fault in one sentence: the fault, the client's reaction, and the end of the command.
//!
//! ```text
//! request 3, INCR a, took effect and its answer was lost; the client sent INCR a again; the command exited 1
//! ```

use std::time::{Duration, SystemTime};

use crate::base::text::cut;
use crate::external::sweep::faulted::FaultedRun;
use crate::external::sweep::reaction::{Reaction, next_request};
use crate::model::wire::triggers::{ClientRequest, RequestFault};

/// The sentence quotes so much of a key.
const KEY_CHARACTERS: usize = 80;

impl FaultedRun {
    pub(crate) fn sentence(&self) -> String {
        let request = self.request();
        let sentence = format!(
            "request {}, {request}, {}; {}; {}",
            self.point.request,
            request.fate(self.point.at, self.point.fault),
            self.describe_reaction(),
            self.describe_ending()
        );

        match &self.blame {
            Some(blame) => format!("{blame}: {sentence}"),
            None => sentence,
        }
    }

    fn describe_reaction(&self) -> String {
        if let Some(write) = self.repeated_write() {
            return describe_repeat(write);
        }

        match self.reaction {
            Reaction::Nothing => "no further request reached a node".to_owned(),
            Reaction::StayedWithNode => {
                format!("the client went on asking only {}", self.request().node)
            }
            Reaction::Repeated => describe_repeat(self.request()),
            Reaction::WentOn => {
                let next = next_request(&self.run.requests[self.position + 1..]);
                format!("the client went on with {next}")
            }
        }
    }

    /// Adds the absence of the node to a failure, because a client may only have given up too early.
    fn describe_ending(&self) -> String {
        let ending = self.run.ending;
        if ending.is_success() || !self.point.fault.affects_node() {
            return ending.to_string();
        }

        let node = &self.request().node;
        let waited = self.since_fault(self.run.ended_at);
        match self.actual_absence() {
            Some(absence) if absence <= waited => {
                format!(
                    "{ending}; {node} was away for {:.1} s",
                    absence.as_secs_f64()
                )
            }
            _ => format!(
                "{ending} when {node} had been away for {:.1} s",
                waited.as_secs_f64()
            ),
        }
    }

    /// Returns the time from the fault to the return of its node; `None` if a killed node has not returned.
    fn actual_absence(&self) -> Option<Duration> {
        let mut nodes = self.run.store.nodes.iter();
        let node = match nodes.find(|node| node.id == self.request().node) {
            Some(node) if self.point.fault == RequestFault::Kill => node,
            _ => return Some(self.absence),
        };

        // A killed node also needs time to start.
        if !node.alive || node.crash.is_some() {
            return None;
        }
        let returned_at = humantime::parse_rfc3339(&node.since).ok()?;
        Some(self.since_fault(returned_at))
    }

    fn since_fault(&self, time: SystemTime) -> Duration {
        time.duration_since(self.fired_at).unwrap_or_default()
    }
}

fn describe_repeat(request: &ClientRequest) -> String {
    if let ("PUT" | "SET", Some(key)) = (&*request.method, &request.key) {
        return format!("the client wrote {} again", cut(key, KEY_CHARACTERS));
    }

    match &request.sql {
        Some(sql) => format!("the client sent {} again", sql.name),
        None => format!("the client sent {request} again"),
    }
}
