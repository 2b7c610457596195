//! Explains why no node does a write in the trial of the routes. It first says what was observed: the roles, and what
//! the nodes answered each other. Causes follow as possibilities, and only those that fit the observation.

use super::status::Leadership;
use crate::base::text::{format_count, join};
use crate::model::recording::http_messages::PeerTraffic;

const UNUSED_ADDRESSES: &str =
    "the nodes do not use the addresses of their peers that they are given";
const FAILING_REQUESTS: &str =
    "the nodes ask each other at a wrong path or port, or fail at these requests";
const WRONG_COUNT: &str = "the node that takes the write counts the answers of its peers wrongly";
const NO_ELECTION: &str =
    "the nodes elect no leader, for example because they compare ids with addresses";
const HOST_NAMES: &str = "the nodes rely on the host names of Docker; a local process has none, \
    so it can neither take ids from addresses nor build its own address from its name";
const WRONG_ROUTE: &str =
    "the route is wrong, or this answer means success and belongs under `done` in [answers]";
const TOO_SLOW: &str =
    "the nodes need more time, which `cluster up` and `cluster chaos` give them with --failover";

/// Returns lines that each begin with a line break.
pub(super) fn explain(leadership: &Leadership, traffic: &PeerTraffic) -> String {
    let roles = match leadership {
        Leadership::Unknown => String::new(),
        Leadership::NoLeader => "\n  no node says that it leads".to_owned(),
        Leadership::Leader(node) => {
            format!("\n  {node} says that it leads, so the leader itself has not done the write")
        }
    };
    let causes = join(causes(leadership, traffic), "\n    - ");
    let traffic = describe(traffic);
    format!("{roles}\n  {traffic}\n  possible causes:\n    - {causes}")
}

fn describe(traffic: &PeerTraffic) -> String {
    let share = |(status, count): (&Option<u16>, &u64)| match status {
        Some(status) => format!("{count} got the answer {status}"),
        None => format!("{count} got no answer"),
    };
    match (traffic.answers.values().sum::<u64>(), traffic.streams) {
        (0, 0) => "cluster saw no finished request from one node to another".to_owned(),
        (0, streams) => format!(
            "the nodes opened {} to each other, with a protocol that cluster does not read",
            format_count(streams, "connection", "connections")
        ),
        (requests, _) => format!(
            "the nodes sent each other {}: {}",
            format_count(requests, "request", "requests"),
            join(traffic.answers.iter().map(share), ", ")
        ),
    }
}

fn causes(leadership: &Leadership, traffic: &PeerTraffic) -> Vec<&'static str> {
    let has_requests = !traffic.answers.is_empty();
    let has_streams = traffic.streams > 0;
    let mut statuses = traffic.answers.keys();
    let has_successes = statuses.any(|status| matches!(status, Some(200..300)));

    let mut causes = Vec::new();
    if !has_requests && !has_streams {
        causes.push(UNUSED_ADDRESSES);
    }
    if has_requests && !has_successes {
        causes.push(FAILING_REQUESTS);
    }
    if *leadership != Leadership::NoLeader && (has_successes || has_streams) {
        causes.push(WRONG_COUNT);
    }
    if leadership.leader().is_none() {
        causes.push(NO_ELECTION);
    }
    if leadership.leader().is_none() || !has_successes {
        causes.push(HOST_NAMES);
    }

    // No observation rules these out.
    causes.extend([WRONG_ROUTE, TOO_SLOW]);
    causes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::NodeId;

    fn traffic(answers: &[(Option<u16>, u64)], streams: u64) -> PeerTraffic {
        let answers = answers.iter().copied().collect();
        PeerTraffic { answers, streams }
    }

    #[test]
    fn leader_that_refuses_although_its_peers_answer_is_not_blamed_on_the_network() {
        let leader = Leadership::Leader(NodeId::nth(1));
        let text = explain(&leader, &traffic(&[(Some(200), 8)], 0));
        assert!(text.contains("8 requests: 8 got the answer 200"), "{text}");
        assert!(text.contains("the leader itself"), "{text}");
        assert!(
            !text.contains("host names") && !text.contains("elect"),
            "{text}"
        );
    }

    #[test]
    fn causes_fit_the_traffic() {
        let text = |traffic| explain(&Leadership::NoLeader, &traffic);
        assert!(text(traffic(&[], 0)).contains("do not use the addresses"));
        assert!(text(traffic(&[(Some(404), 3)], 0)).contains("wrong path"));
        let other_protocol = text(traffic(&[], 2));
        assert!(other_protocol.contains("opened 2 connections"));
        assert!(!other_protocol.contains("do not use the addresses"));
    }
}
