//! Finds what the points of a sweep leave untried, so that its result can say so.

use serde::Serialize;

use crate::base::event::event_text::Lang;
use crate::base::text::{format_count, format_duration};
use crate::external::points::selection::Selection;
use crate::trials::chaos::reach::describe_bypasses;

use crate::external::launch::Launch;
use crate::external::points::baseline::Baseline;
use crate::external::servers::Servers;
use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::triggers::Moment;

#[derive(Default, Serialize)]
pub(crate) struct Limits {
    /// With any of these, the sweep cannot pass.
    pub(crate) doubts: Vec<String>,
    pub(crate) notes: Vec<String>,
}

impl Limits {
    pub(super) fn of(
        at: &[Moment],
        launch: &Launch,
        baseline: &Baseline,
        selection: &Selection,
    ) -> Limits {
        let (mut limits, unwatched) = (Limits::default(), baseline.run.unwatched);
        let connections = |count: usize| format_count(count, "connection", "connections");
        let bypasses = baseline.run.store.bypasses.chunks(1);
        limits
            .doubts
            .extend(bypasses.filter_map(|one| describe_bypasses(one, Lang::En)));
        let requests = &baseline.run.requests;
        let names = launch.servers().map(Servers::names).unwrap_or_default();
        for (node, name) in baseline.run.store.nodes.iter().zip(names) {
            if requests.iter().all(|logged| logged.request.node != node.id) {
                limits.doubts.push(format!("the command sent no request to {name} through the proxy; check where it takes that address from, or leave the server out"));
            }
        }
        let ways = launch
            .servers()
            .map(|it| it.bypassing_variables(&launch.variables, &launch.environment));
        limits.notes.extend(ways.into_iter().flatten().map(|name| {
            format!("{name} leads to the same server without the proxy; if the command uses it, add --env {name}")
        }));
        if !baseline.is_repeatable {
            limits.doubts.push("the client sent other turns in each run without faults, so some turns may never have got a fault; stop the client's pings and polls, or give it one connection at a time".to_owned());
        }
        if unwatched.of_unknown_senders > 0 {
            limits.doubts.push(format!(
                "{} met no fault, because the sender closed before the proxy could tell a client from a node; let the client wait for an answer, or use --nodes 1",
                connections(unwatched.of_unknown_senders)
            ));
        }
        if unwatched.with_unasked_bytes > 0 {
            limits.notes.push(format!(
                "on {}, the node also sent a stream or bytes that the client had not requested; no point tests the loss of only those bytes",
                connections(unwatched.with_unasked_bytes)
            ));
        }
        if at.contains(&Moment::Applied) && !at.contains(&Moment::Answered) {
            let is_left_out = |logged: &&LoggedRequest| logged.reached.contains(&Moment::Answered);
            let left_out: Vec<_> = baseline.run.requests.iter().filter(is_left_out).collect();
            // Turns and redirects are never `applied`, so this selection would pass their writes untried.
            let hiding = left_out
                .iter()
                .find(|logged| logged.request.may_hide_effect());
            let list = if hiding.is_some() {
                &mut limits.doubts
            } else {
                &mut limits.notes
            };
            list.extend(hiding.or(left_out.first()).map(|example| format!(
                "--at leaves out {} that may follow an effect, such as that to {}; add the moment answered",
                format_count(left_out.len(), "answer", "answers"),
                example.request
            )));
        }
        if selection.points.iter().any(|it| it.ends_in_reset(baseline)) {
            limits.notes.push(format!(
"a drop at PostgreSQL ended with a reset after {}, as by a keepalive; to see whether the client has a timeout of its own, let --for exceed --timeout",
format_duration(baseline.absence)
));
        }
        limits
    }
}
