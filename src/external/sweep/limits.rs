//! Finds what the points of a sweep leave untried, so that its result can say so.
//!
//! A *doubt* turns a pass into "unknown". A *note* does not, although its gap may hide a bug of the client too.

use serde::Serialize;

use crate::base::event::event_text::Lang;
use crate::base::text::{format_count, format_duration};
use crate::external::launch::Launch;
use crate::external::points::baseline::Baseline;
use crate::external::points::data::RunData;
use crate::external::points::runner::Runner;
use crate::external::points::selection::Selection;
use crate::external::servers::Names;
use crate::external::sweep::untried::{UntriedWrites, writes_of};
use crate::hosts::cluster::requests::{LoggedRequest, Unwatched};
use crate::model::wire::triggers::{ClientRequest, Moment};
use crate::trials::chaos::reach::describe_bypasses;
use crate::trials::record::{Claim, Finding, Record};

#[derive(Default, Serialize)]
pub(crate) struct Limits {
    /// With any of these, the sweep cannot pass.
    pub(crate) doubts: Vec<String>,
    pub(crate) notes: Vec<String>,
}

impl Limits {
    /// `moments` are those of `--at`.
    pub(super) fn of(
        moments: &[Moment],
        runner: &Runner,
        baseline: &Baseline,
        selection: &Selection,
    ) -> Limits {
        let mut limits = Limits::default();

        limits.check_bypasses(&baseline.run.store.bypasses);
        limits.check_servers(runner.setup.launch, baseline);
        if runner.data() == RunData::Shared {
            limits.check_shared_data(runner.setup.before.is_some(), baseline);
        }
        limits.check_turns(baseline);
        limits.check_connections(baseline.run.unwatched);
        limits.check_commands(baseline.run.unwatched);
        limits.check_set_up(selection);
        limits.check_moments(moments, &baseline.run.requests);
        limits.check_drops(selection, baseline);
        limits
    }

    /// Returns a record that its doubts keep from passing.
    pub(crate) fn record(&self) -> Record {
        let mut record = Record::default();
        for doubt in &self.doubts {
            record.require(Claim::Coverage, Finding::unobserved(doubt));
        }
        record
    }

    pub(super) fn add_doubt(&mut self, doubt: String) {
        if !self.doubts.contains(&doubt) {
            self.doubts.push(doubt);
        }
    }

    /// Each path that no fault reaches is a doubt of its own.
    fn check_bypasses(&mut self, bypasses: &[String]) {
        for bypass in bypasses.chunks(1) {
            self.doubts.extend(describe_bypasses(bypass, Lang::En));
        }
    }

    /// The command may reach a server of the user without the proxy.
    fn check_servers(&mut self, launch: &Launch, baseline: &Baseline) {
        let Some(servers) = launch.servers() else {
            return;
        };
        let run = &baseline.run;

        for (node, name) in run.store.nodes.iter().zip(servers.names()) {
            let is_used = run
                .requests
                .iter()
                .any(|logged| logged.request.node == node.id);
            if !is_used {
                self.doubts.push(format!(
                    "the command sent no request to {name} through the proxy; \
                     check where it takes that address from, or leave the server out"
                ));
            }
        }

        // We cannot see whether the command reads such a variable. If it does, those requests meet no fault.
        let ways = servers.bypassing_variables(&launch.variables, &launch.environment);
        self.notes.extend(ways.iter().map(describe_bypassing));

        // The table of sockets does not show whose connection it was.
        let runs = baseline.first.iter().chain([run]);
        let direct = runs.map(|run| run.direct_connections).max().unwrap_or(0);
        if direct > 0 {
            self.notes.push(format!(
                "in a run without faults, {} reached the server directly, without the proxy; \
                 if the command opens such a connection, it meets no fault: \
                 let the command take each address from a variable of --env",
                format_count(direct, "connection", "connections")
            ));
        }
    }

    /// On the user's servers, a run finds the data of the one before it. That can satisfy a check, or make the command
    /// skip its writes.
    fn check_shared_data(&mut self, has_reset: bool, baseline: &Baseline) {
        let (cause, advice) = if has_reset {
            ("the runs differ", "let --before reset all data")
        } else {
            (
                "the data was not reset between the runs, so an earlier run can hide a lost write",
                "reset it with --before COMMAND",
            )
        };

        let first = baseline.first.as_ref().unwrap_or(&baseline.run);
        let untried = UntriedWrites::of(&first.requests, &baseline.run.requests);
        match untried {
            None if has_reset => {}
            None if writes_of(&first.requests).is_empty() => self.notes.push(format!(
                "{cause}; we saw no write, perhaps because the command found its work done; {advice}"
            )),
            None => self.notes.push(format!("{cause}; {advice}")),
            Some(untried) if untried.are_all => self.doubts.push(format!(
                "{cause}; no write was tried, because only the first run wrote ({untried}); {advice}"
            )),
            Some(untried) => self.notes.push(format!(
                "{cause}; some writes were not tried, because only the first run made them ({untried}); {advice}"
            )),
        }
    }

    /// In a protocol that the proxy cannot read, a point finds its turn only by counting.
    fn check_turns(&mut self, baseline: &Baseline) {
        if !baseline.is_repeatable {
            let doubt = "the client sent other turns in each run without faults, \
                         so some turns may never have got a fault; \
                         stop the client's pings and polls, or give it one connection at a time";
            self.doubts.push(doubt.to_owned());
        }
    }

    fn check_connections(&mut self, unwatched: Unwatched) {
        let connections = |count: usize| format_count(count, "connection", "connections");

        if unwatched.of_unknown_senders > 0 {
            self.doubts.push(format!(
                "{} met no fault, because the sender closed before the proxy could tell a client \
                 from a node; let the client wait for an answer, or use --nodes 1",
                connections(unwatched.of_unknown_senders)
            ));
        }

        if unwatched.with_unasked_bytes > 0 {
            self.notes.push(format!(
                "on {}, the node also sent a stream or bytes that the client had not requested; \
                 no point tests the loss of only those bytes",
                connections(unwatched.with_unasked_bytes)
            ));
        }
    }

    fn check_commands(&mut self, unwatched: Unwatched) {
        if unwatched.undescribed_commands > 0 {
            self.notes.push(format!(
                "Redis did not describe the command of {}, so even a read counts as a write there; \
                 check that the server allows COMMAND INFO",
                format_count(unwatched.undescribed_commands, "request", "requests")
            ));
        }
    }

    fn check_set_up(&mut self, selection: &Selection) {
        if selection.omitted > 0 {
            self.notes.push(format!(
                "we left out {} at which the command creates, prepares or drops a database; \
                 to try those too, add --all",
                format_count(selection.omitted, "point", "points")
            ));
        }
    }

    /// Turns and redirects never reach `applied`. So `--at applied` without `answered` would pass their writes untried.
    fn check_moments(&mut self, moments: &[Moment], requests: &[LoggedRequest]) {
        if !moments.contains(&Moment::Applied) || moments.contains(&Moment::Answered) {
            return;
        }

        let left_out: Vec<&ClientRequest> = requests
            .iter()
            .filter(|logged| logged.reached.contains(&Moment::Answered))
            .map(|logged| &logged.request)
            .collect();
        let describe = |example: &ClientRequest| {
            format!(
                "--at leaves out {} that may follow an effect, such as that to {example}; \
                 add the moment answered",
                format_count(left_out.len(), "answer", "answers")
            )
        };

        if let Some(example) = left_out.iter().find(|request| request.may_hide_effect()) {
            self.doubts.push(describe(example));
        } else if let Some(example) = left_out.first() {
            self.notes.push(describe(example));
        }
    }

    /// A drop that ends in a reset does not show whether the client would wait for ever.
    fn check_drops(&mut self, selection: &Selection, baseline: &Baseline) {
        if selection
            .points
            .iter()
            .any(|point| point.ends_in_reset(baseline))
        {
            self.notes.push(format!(
                "a drop at PostgreSQL ended with a reset after {}, as by a keepalive; \
                 to see whether the client has a timeout of its own, let --for exceed --timeout",
                format_duration(baseline.absence)
            ));
        }
    }
}

fn describe_bypassing(names: &Names) -> String {
    match names {
        Names::Whole(name) => format!(
            "{name} leads to the same server without the proxy; \
             if the command uses it, add --env {name}"
        ),
        Names::Pair { host, port } => format!(
            "{names} lead to the same server without the proxy; \
             if the command uses them, add --env {host} --env {port}"
        ),
    }
}
