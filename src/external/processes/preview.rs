//! Describes an engine before it runs, so that a command can refuse what is impossible without starting a process.

use crate::external::processes::EngineSpec;
use crate::external::processes::recipe::Client;
use crate::external::proxy::Proxy;
use crate::external::stores::{etcd, postgres, redis};
use crate::model::wire::store::{Capabilities, ClientCapabilities, LinkControl, StoreInfo};

impl EngineSpec {
    /// Returns what the recipe alone says: all but addresses and bypasses.
    pub(crate) fn store(&self) -> StoreInfo {
        let recipe = &self.recipe;
        StoreInfo {
            engine: recipe.name.clone(),
            capabilities: Capabilities {
                client: recipe
                    .client
                    .as_ref()
                    .map(|client| capabilities(client, self)),
                links: if self.own_programs.is_some() {
                    LinkControl::Messages
                } else if Proxy::identifies_senders() {
                    LinkControl::Bytes
                } else {
                    LinkControl::None
                },
                wipe_refusal: recipe.no_wipe.clone(),
                ..Capabilities::default()
            },
            promise: recipe.promise(),
            timers: recipe.timers(),
            programs: self.programs(),
            ..StoreInfo::default()
        }
    }
}

fn capabilities(client: &Client, spec: &EngineSpec) -> ClientCapabilities {
    let unconnected = match client {
        Client::Etcd {} => etcd::local(&[]),
        Client::Redis {} => redis::connect(&[]),
        Client::Postgres {} => return postgres::capabilities(spec.recipe.nodes == Some(1)),
        Client::Chapter { raft } => return spec.routes.capabilities(*raft),
        Client::Routes { .. } => unreachable!("loading the recipe has replaced it"),
        Client::Program(program) => return program.capabilities(),
    };
    unconnected
        .expect("only an endpoint can be invalid")
        .capabilities()
}
