//! Puts the proxy in front of servers that the user runs. Each server is one node.
//!
//! They hold the user's data. So the proxy passes on what clients send, and its only own request is the
//! `COMMAND INFO` of `external/stores/redis/catalogue.rs`.
//!
//! 1. [`environment`] has the user's variables, and [`names`] says which of them make one server.
//! 2. [`variables`] reads its address, which [`url`] or [`keywords`] parses into [`parts`].
//! 3. [`address`] decides whether the proxy may stand in front of that [`server`].
//! 4. [`host`] opens a *front* for each server: a port of the proxy, which the command gets in place of the real one.
//! 5. [`bypasses`] finds the ways to a server that avoid its front.
//!
//! `external/guard.rs` keeps the command away from the user's other servers, and from those that we replace. [`ways`]
//! finds the variables that lead to them, and [`rewriting`] changes the addresses that [`written`] finds in their values.
//! They then lead to a new server, or to [`guard_ports`]. [`unix_sockets`] recognizes the other way into a local server,
//! and [`unrelated`] the variables that only look like an address.

mod address;
pub(crate) mod bypasses;
mod environment;
mod guard_ports;
mod host;
mod keywords;
mod names;
mod parts;
mod protocols;
pub(super) mod rewriting;
mod server;
#[cfg(test)]
mod tests;
mod unix_sockets;
pub(super) mod unrelated;
mod url;
mod variables;
pub(super) mod ways;
pub(crate) mod written;

use std::sync::Arc;

use crate::base::secrets::Secrets;
use crate::hosts::cluster::StartError;
use crate::model::wire::control::NodeAddress;
use address::Address;
pub(crate) use environment::Environment;
pub(crate) use guard_ports::{Guard, Remedy};
pub(crate) use names::Names;
use parts::Parts;
use server::Server;
use variables::{read_address, refused};

const MAX_SERVERS: usize = 25;

/// The servers of one command. Its clusters share them.
#[derive(Clone)]
pub(crate) struct Servers {
    all: Arc<[Server]>,
    pub(crate) secrets: Secrets,
}

impl Servers {
    /// Takes the `urls` of `--server`, and the `names` of `--env`. Opens no connection.
    pub(crate) fn new(
        urls: &[String],
        names: &[String],
        environment: &Environment,
        is_remote_allowed: bool,
    ) -> Result<Servers, StartError> {
        let groups = Names::group(names);
        if urls.len() + groups.len() > MAX_SERVERS {
            let message = format!("the proxy takes at most {MAX_SERVERS} servers");
            return Err(StartError::invalid(message, "name fewer"));
        }

        let mut all = Vec::new();
        for url in urls {
            let address = Address::parse(url, &|name| environment.get(name));
            let address = address.map_err(|refusal| refused(None, refusal))?;
            all.push(Server::new(address, None, environment, is_remote_allowed)?);
        }
        for names in groups {
            let address = read_address(&names, environment)?;
            all.push(Server::new(
                address,
                Some(names),
                environment,
                is_remote_allowed,
            )?);
        }

        let mut secrets = environment.secrets.clone();
        for server in &all {
            server.address.add_secrets(&mut secrets);
        }
        Ok(Servers {
            all: all.into(),
            secrets,
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    /// Names each server without its secrets: `postgresql://localhost:5432/shop (DATABASE_URL)`.
    pub(crate) fn names(&self) -> Vec<String> {
        self.all.iter().map(Server::name).collect()
    }

    /// Returns the variables that lead a command through the fronts of `nodes`. They hold the passwords.
    pub(crate) fn variables(&self, nodes: &[NodeAddress]) -> Vec<(String, String)> {
        let mut variables = Vec::new();
        let mut urls = Vec::new();

        for (Server { address, names, .. }, node) in self.all.iter().zip(nodes) {
            let front = Address::parse(&node.url, &|_| None).expect("the host has made this URL");
            let url = address.through(front.port);
            match names.clone() {
                Some(Names::Whole(name)) => variables.push((name, url.clone())),
                Some(Names::Pair { host, port }) => variables.extend([
                    (host, address.front_host().to_owned()),
                    (port, front.port.to_string()),
                ]),
                None => {}
            }
            urls.push(url);
        }

        variables.push(("CLUSTER_URLS".to_owned(), urls.join(",")));
        variables
    }

    /// Lets later clusters pass encryption where a connection without it was refused. Returns whether that is a change.
    pub(crate) fn accept_refusals(&self) -> bool {
        let mut has_changed = false;
        for server in self.all.iter() {
            has_changed |= server.accept_refusal();
        }
        has_changed
    }
}

/// Masks the secrets of each address in `text`, which is one address or the flags of a command.
pub(crate) fn mask_addresses(text: &str) -> String {
    let words = shlex::split(text).unwrap_or_default();
    let mut secrets = Secrets::default();

    for word in words.iter().map(String::as_str).chain([text]) {
        if let Ok(parts) = Parts::read(word.trim_start_matches("--server="))
            && !parts.host.is_empty()
        {
            parts.add_secrets(&mut secrets);
        }
    }
    secrets.mask(text)
}
