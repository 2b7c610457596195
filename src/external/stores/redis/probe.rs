//! Combines what the server and the sentinel of one node believe.

use std::collections::BTreeMap;

use super::command::command;
use super::connection::Pool;
use super::reply::parse;
use crate::base::types::Term;
use crate::client::data::RequestError;

pub(super) const MASTER_NAME: &str = "mymaster";

pub(super) struct ServerView {
    pub(super) is_master: bool,
    /// The address of its master, while the link to it is up.
    linked_to: Option<String>,
    is_loading: bool,
    pub(super) keys: u64,
}

pub(super) struct SentinelView {
    /// The address that it gives to clients.
    master: String,
    epoch: Term,
    /// Whether it reaches that master, and runs no failover.
    is_stable: bool,
}

impl ServerView {
    pub(super) async fn fetch(server: &Pool) -> Result<ServerView, RequestError> {
        let [info] = server.send([redis::cmd("INFO")]).await?;
        Ok(ServerView::from_info(&parse::<String>(info)?))
    }

    fn from_info(info: &str) -> ServerView {
        let fields: BTreeMap<_, _> = info
            .lines()
            .filter_map(|line| line.split_once(':'))
            .collect();
        let field = |name| fields.get(name).copied().unwrap_or_default();

        // The field reads `keys=3,expires=0`.
        let keys = field("db0")
            .split(',')
            .find_map(|part| part.strip_prefix("keys=")?.parse().ok());
        let linked_to = match field("master_link_status") {
            "up" => Some(format!("{}:{}", field("master_host"), field("master_port"))),
            _ => None,
        };

        ServerView {
            is_master: field("role") == "master",
            linked_to,
            is_loading: field("loading") == "1",
            keys: keys.unwrap_or(0),
        }
    }
}

impl SentinelView {
    pub(super) async fn fetch(sentinel: &Pool) -> Option<SentinelView> {
        // During a failover only the second answer has the address that belongs to the new epoch.
        let questions = ["MASTER", "GET-MASTER-ADDR-BY-NAME"]
            .map(|question| command("SENTINEL", (question, MASTER_NAME)));
        let [state, address] = sentinel.send(questions).await.ok()?;

        let state: BTreeMap<String, String> = parse(state).ok()?;
        Some(SentinelView {
            master: parse::<Vec<String>>(address).ok()?.join(":"),
            epoch: state.get("config-epoch")?.parse().ok()?,
            is_stable: state.get("flags")? == "master",
        })
    }

    /// Returns the address of the leader, unless the sentinel or the server has a reason to doubt it.
    pub(super) fn leader(&self, server: &ServerView) -> Option<&str> {
        let is_served = server.is_master || server.linked_to.as_ref() == Some(&self.master);
        (self.is_stable && is_served && !server.is_loading).then_some(&self.master)
    }

    /// Returns the term of the server at `address`. A replaced master keeps its role for seconds after its sentinel
    /// has learned the new epoch, and must rank below its successor.
    pub(super) fn term(&self, server: &ServerView, address: &str) -> Term {
        let is_replaced = server.is_master && self.master != address;
        if is_replaced {
            self.epoch.saturating_sub(1)
        } else {
            self.epoch
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sentinel(is_stable: bool) -> SentinelView {
        SentinelView {
            master: "h:2".to_owned(),
            epoch: 4,
            is_stable,
        }
    }

    fn replica(port: u16, link: &str) -> ServerView {
        ServerView::from_info(&format!(
            "role:slave\r\nmaster_host:h\r\nmaster_port:{port}\r\nmaster_link_status:{link}\r\n"
        ))
    }

    #[test]
    fn replica_has_a_leader_only_if_link_and_sentinel_agree() {
        assert_eq!(sentinel(true).leader(&replica(2, "up")), Some("h:2"));
        assert_eq!(sentinel(true).leader(&replica(2, "down")), None);
        assert_eq!(sentinel(true).leader(&replica(1, "up")), None);
        assert_eq!(sentinel(false).leader(&replica(2, "up")), None);
    }

    #[test]
    fn replaced_master_ranks_below_its_successor() {
        let master = ServerView::from_info("role:master\r\n");
        assert_eq!(sentinel(true).term(&master, "h:1"), 3);
        assert_eq!(sentinel(true).term(&master, "h:2"), 4);
        assert_eq!(sentinel(true).term(&replica(2, "up"), "h:3"), 4);
    }
}
