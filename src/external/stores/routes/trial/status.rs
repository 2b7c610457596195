//! Checks that the routes can read the status of each node, and that they find exactly one leader.

use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep, timeout};

use super::{READ_TIMEOUT, Trial};
use crate::base::types::{NodeId, Role};
use crate::base::value::Key;
use crate::external::stores::routes::Routes;
use crate::external::stores::routes::description::Pointer;
use crate::external::stores::routes::exchange::{Exchange, POLL_INTERVAL, REJECTION_TIMEOUT};
use crate::external::stores::routes::request::Route;

/// What the status of the nodes says.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Leadership {
    /// The routes have no roles, or the nodes give no clear status.
    Unknown,
    NoLeader,
    Leader(NodeId),
}

impl Leadership {
    pub(super) fn leader(&self) -> Option<&NodeId> {
        match self {
            Leadership::Leader(node) => Some(node),
            Leadership::Unknown | Leadership::NoLeader => None,
        }
    }
}

/// One request for the status of one node.
struct Probe {
    /// `None` if the routes cannot read the answer.
    role: Option<Role>,
    exchange: Exchange,
}

impl Trial<'_> {
    /// Call this after a write has succeeded. A store that has leaders then has one.
    pub(super) async fn check_status(&self) -> Result<(), String> {
        let Some(route) = &self.routes.status else {
            return Ok(());
        };

        let began = Instant::now();
        loop {
            let mut round = Vec::new();
            for node in self.nodes() {
                round.push(self.probe(node, route).await);
            }

            let verdict = check_round(self.routes, &round);
            if verdict.is_ok() || began.elapsed() > READ_TIMEOUT {
                return verdict;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn probe(&self, node: &NodeId, route: &Route) -> Probe {
        // The route of the status has no variables.
        let exchange = self.send(node, route, &Key::new(""), None).await;
        let status = exchange
            .answer()
            .and_then(|answer| self.client.read_status(node, answer));

        let role = status.ok().map(|status| status.role);
        Probe { role, exchange }
    }

    pub(super) async fn leadership(&self) -> Leadership {
        let requests = try_join_all(self.nodes().map(|node| self.client.status(node)));
        let Ok(Ok(mut statuses)) = timeout(REJECTION_TIMEOUT, requests).await else {
            return Leadership::Unknown;
        };

        statuses.retain(|status| status.role == Role::Leader);
        match &statuses[..] {
            [] if self.routes.shows_leaders() => Leadership::NoLeader,
            [leader] => Leadership::Leader(leader.node_id.clone()),
            _ => Leadership::Unknown,
        }
    }
}

fn check_round(routes: &Routes, round: &[Probe]) -> Result<(), String> {
    if let Some(unreadable) = round.iter().rfind(|probe| probe.role.is_none()) {
        return Err(explain_unreadable(routes, &unreadable.exchange));
    }

    let leaders = round
        .iter()
        .filter(|probe| probe.role == Some(Role::Leader))
        .count();
    if leaders != 1
        && let Some(pointer) = routes.role.as_ref().or(routes.leader.as_ref())
        && let Some(last) = round.last()
    {
        let problem = format!(
            "a write was done, but {leaders} nodes lead by these routes; \
             give `role`, with the leader's word for it in `leads`, or leave out `role` and `leader`"
        );
        let line = Some(pointer.line);
        return Err(last.exchange.report_at(routes, line, &problem));
    }
    Ok(())
}

fn explain_unreadable(routes: &Routes, exchange: &Exchange) -> String {
    match dangling_pointer(routes, exchange) {
        Some(pointer) => {
            let problem = format!("the answer has nothing at {}", pointer.path);
            exchange.report_at(routes, Some(pointer.line), &problem)
        }
        None => {
            let problem = "this is no status with a role, and a whole number as its term";
            exchange.report(routes, problem)
        }
    }
}

/// Returns the pointer of `role` or `term`, if a successful answer has nothing there.
fn dangling_pointer<'a>(routes: &'a Routes, exchange: &Exchange) -> Option<&'a Pointer> {
    if !exchange.is_success() {
        return None;
    }

    let answer = exchange.answer().ok()?;
    let mut pointers = routes.role.iter().chain(&routes.term);
    pointers.find(|pointer| answer.at(&pointer.path).is_none())
}

#[cfg(test)]
mod tests {
    use super::*;
    use Role::{Follower, Leader};

    #[test]
    fn round_passes_with_readable_answers_and_one_leader() {
        let routes = Routes::chapter();
        let check = |roles: [Option<Role>; 2], status| {
            let round = roles.map(|role| Probe {
                role,
                exchange: Exchange::answered(1, status, r#"{"role":"leader"}"#),
            });
            check_round(&routes, &round)
        };
        assert_eq!(check([Some(Leader), Some(Follower)], 200), Ok(()));

        for (roles, status, problem) in [
            ([Some(Follower), Some(Follower)], 200, "but 0 nodes lead"),
            ([Some(Leader), Some(Leader)], 200, "but 2 nodes lead"),
            ([None, Some(Leader)], 200, "has nothing at /term"),
            ([None, Some(Leader)], 500, "this is no status"),
        ] {
            let error = check(roles, status).unwrap_err();
            assert!(error.contains(problem), "{error}");
        }
    }
}
