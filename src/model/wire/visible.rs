//! Which facts about its nodes a store shows. Tables and sentences leave out the others.

use crate::base::types::{NodeId, Term};
use crate::model::wire::subject::StoreUnderTest;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Visible {
    pub(crate) roles: bool,
    pub(crate) terms: bool,
    pub(crate) keys: bool,
    pub(crate) logs: bool,
    pub(crate) operations: bool,
    /// Whether each site has a leader, so that several leaders are normal.
    pub(crate) sites: bool,
}

impl Visible {
    /// `store` is `None` for the built-in store, which shows everything.
    pub(crate) fn of(store: &StoreUnderTest) -> Visible {
        let all = store.subject().shows_logs();
        let client = store.client();
        Visible {
            roles: client.map_or(all, |client| client.leaders),
            terms: client.map_or(all, |client| client.terms),
            keys: client.map_or(all, |client| client.scan),
            logs: all,
            operations: all || client.is_some(),
            sites: store.subject().has_sites(),
        }
    }

    /// Returns whether a table of nodes has values for the column with this header.
    pub(crate) fn has_column(self, header: &str) -> bool {
        match header {
            "" | "role" | "leader" => self.roles,
            "term" => self.terms,
            "keys" => self.keys,
            "log" | "commit" | "lag" => self.logs,
            "latency" => self.operations,
            _ => true,
        }
    }

    /// Returns a sentence such as `node-1 leads term 2`.
    pub(crate) fn leads(self, node: &NodeId, term: Term) -> String {
        if self.terms {
            format!("{node} leads term {term}")
        } else {
            format!("{node} leads")
        }
    }

    /// Names one of several leaders.
    pub(crate) fn leader(self, node: &NodeId, term: Term) -> String {
        if self.terms {
            format!("{node} (term {term})")
        } else {
            node.to_string()
        }
    }
}
