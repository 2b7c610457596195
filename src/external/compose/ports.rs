//! Finds the ports of a container besides the one for clients.
//!
//! A process can get another port only through a setting. So a further port is one that a setting of the container
//! names, and that the files declare, a peer uses, or the container has after its own host.
//!
//! The number shows that a setting holds a port, whatever the setting is called. Only a name such as `TIMEOUT` says
//! that it does not.

use std::collections::BTreeMap;

use anyhow::{Result, bail};

use super::container::Container;
use super::paths::names;
use crate::external::programs::PortUse;
use crate::external::proxy::Proxy;

/// The hosts with which a program binds a port.
pub(super) const OWN_HOSTS: [&str; 4] = ["", "0.0.0.0", "127.0.0.1", "localhost"];
const CLIENT_WORDS: [&str; 4] = ["api", "client", "http", "rest"];
const OTHER_WORDS: [&str; 6] = ["admin", "dashboard", "debug", "health", "metrics", "ui"];
/// A setting with one of these words holds a quantity or an id.
const NO_PORT_WORDS: &str = "batch buffer bytes cap capacity count deadline delay duration election entries every \
    heartbeat id ids index interval jitter keys latency lease len length limit max millis min ms name num period quorum \
    rate retries sec seconds secs seed shards size sleep threshold tick time timeout ttl uid version wait window workers";
const PORT_WORDS: [&str; 8] = [
    "addr", "address", "bind", "grpc", "listen", "p", "raft", "rpc",
];

/// Whether the name of a setting says that its number is no port. Also reads `--electionTimeout`.
fn is_no_port(label: &str) -> bool {
    let name = with_dashes(label);
    let no_port_words = Vec::from_iter(NO_PORT_WORDS.split_whitespace());
    names(&name, &no_port_words) && !names(&name, &["port"])
}

/// Puts a dash between the words of a name: `raft.electionTimeout` becomes `raft-election-Timeout`.
fn with_dashes(label: &str) -> String {
    let mut name = String::new();
    for c in label.replace('.', "-").chars() {
        if c.is_uppercase() && name.ends_with(char::is_lowercase) {
            name.push('-');
        }
        name.push(c);
    }
    name
}

fn is_for_clients(label: &str) -> bool {
    names(label, &CLIENT_WORDS) && !names(label, &OTHER_WORDS)
}

/// Returns whether this name clearly says that its setting holds a port.
pub(super) fn suggests_port(label: &str) -> bool {
    label.to_lowercase().ends_with("port")
        || names(label, &PORT_WORDS)
        || names(label, &CLIENT_WORDS)
}

/// Sets the further ports of each container, and its port for clients if only the other containers show that.
pub(super) fn find_further(all: &mut [Container]) -> Result<()> {
    for position in 0..all.len() {
        let used = ports_used_by_peers(&all[position], all);
        let own = &mut all[position];

        if own.declared_ports.is_empty() && !own.env.contains_key("PORT") {
            own.port = own
                .port_among(&used)
                .or(own.port)
                .or(own.only_port_among(&used));
        }
        own.further_ports = own.further_ports_with(&used);
        check_reach_of_faults(own, &used)?;
    }
    Ok(())
}

/// Returns the ports that the settings of the other containers have for `own`.
fn ports_used_by_peers(own: &Container, all: &[Container]) -> Vec<u16> {
    let others = all.iter().filter(|other| other.name != own.name);
    others
        .flat_map(|other| other.ports_of(&own.hosts))
        .collect()
}

fn check_reach_of_faults(own: &Container, used: &[u16]) -> Result<()> {
    for port in own.further_ports.keys() {
        // The node may tell its peers a port that only its own address has.
        let is_for_peers = used.contains(port) || !own.declared_ports.contains(port);
        if is_for_peers && !Proxy::identifies_senders() {
            bail!(
                "the peers of {} use a second port, {port}, and faults reach such a port only on Linux",
                own.name
            );
        }
    }
    Ok(())
}

impl Container {
    /// A container whose port is unknown may have any.
    pub(super) fn has_port(&self, port: u16) -> bool {
        self.port.is_none_or(|own| own == port) || self.further_ports.contains_key(&port)
    }

    /// Returns the port of the container that Docker publishes as `outer`.
    pub(super) fn published_as(&self, outer: u16) -> Option<u16> {
        let mut ports = self.settings.publications.iter();
        Some(ports.find(|port| port.outer == outer)?.inner)
    }

    /// `used` are the ports that the peers have for this container.
    fn further_ports_with(&self, used: &[u16]) -> BTreeMap<u16, PortUse> {
        let mut further = BTreeMap::new();
        let Some(for_clients) = self.port else {
            return further;
        };

        let bound = Vec::from_iter(self.bound_ports().into_iter().map(|(_, port)| port));
        let advertised = self.ports_of(&self.hosts);
        for port in advertised.iter().chain(&bound) {
            let is_in_address = used.contains(port) || advertised.contains(port);
            // A peer at the published port is a common slip.
            let is_slip = self.published_as(*port).is_some() && !bound.contains(port);
            let is_real = self.declared_ports.contains(port) || (is_in_address && !is_slip);
            if *port == for_clients || !is_real {
                continue;
            }

            let port_use = if used.contains(port) {
                PortUse::ByPeers
            } else {
                PortUse::Unknown
            };
            further.insert(*port, port_use);
        }
        further
    }

    /// Returns the port that a setting such as `HTTP_PORT` or `--api :8080` gives to clients. If the files declare
    /// ports, it is one of those.
    pub(super) fn port_for_clients(&self) -> Option<u16> {
        if !self.declared_ports.is_empty() {
            return self.port_among(&self.declared_ports);
        }

        // Nothing shows yet that the number in `--http=8001` is a port.
        let settings = self.ports_in(|label| names(label, &["port"]));
        let for_clients = settings.iter().find(|(label, _)| is_for_clients(label));
        let plain = settings.iter().find(|(label, _)| *label == "--port");
        for_clients.or(plain).map(|(_, port)| *port)
    }

    /// Returns one of the `known` ports that a setting gives to clients.
    fn port_among(&self, known: &[u16]) -> Option<u16> {
        let mut bound = self.bound_ports().into_iter();
        let found = bound.find(|(label, port)| is_for_clients(label) && known.contains(port));
        found.map(|(_, port)| port)
    }

    /// Of two ports, nothing would tell which one is for clients.
    fn only_port_among(&self, used: &[u16]) -> Option<u16> {
        let port = *used.first()?;
        let is_bound = self.bound_ports().iter().any(|(_, own)| *own == port);
        (is_bound && used.iter().all(|other| *other == port)).then_some(port)
    }

    /// Returns the settings that may give the program a port to bind, each with its number.
    pub(super) fn bound_ports(&self) -> Vec<(&str, u16)> {
        self.ports_in(|label| {
            let is_setting = label.starts_with('-') || self.env.contains_key(label);
            names(label, &["port"]) || (is_setting && !is_no_port(label))
        })
    }

    /// Returns the settings such as `--listen :9090`, and those with a bare number whose name `may_be_port`.
    fn ports_in(&self, may_be_port: impl Fn(&str) -> bool) -> Vec<(&str, u16)> {
        let mut ports = Vec::new();
        for (label, value) in self.settings() {
            let number = match value.rsplit_once(':') {
                Some((host, number)) if OWN_HOSTS.contains(&host) => number,
                None if may_be_port(label) => value,
                _ => continue,
            };

            if let Ok(port) = number.parse::<u16>()
                && !self.is_beside_foreign_host(label)
            {
                ports.push((label, port));
            }
        }
        ports
    }

    /// The port in such a setting is that of another program, as in `DB_PORT` beside `DB_HOST=db`.
    fn is_beside_foreign_host(&self, label: &str) -> bool {
        let is_own =
            |host: &str| OWN_HOSTS.contains(&host) || self.hosts.iter().any(|own| own == host);
        let mut companions = self.companions(label);
        companions.any(|(name, value)| names(name, &["host"]) && !is_own(value))
    }

    /// Returns the ports that the settings have after one of `hosts`, or in a companion of such a host.
    pub(super) fn ports_of(&self, hosts: &[String]) -> Vec<u16> {
        let is_host = |word: &str| hosts.iter().any(|host| host.eq_ignore_ascii_case(word));
        let mut numbers = Vec::new();

        let texts = self.command.iter().chain(self.env.values());
        for word in texts.flat_map(|text| text.split(separates_addresses)) {
            let mut from_right = word.rsplit(':');
            if let Some(number) = from_right.next()
                && from_right.next().is_some_and(is_host)
            {
                numbers.push(number);
            }
        }

        for (label, number) in self.settings() {
            if names(label, &["port"]) && self.companions(label).any(|(_, value)| is_host(value)) {
                numbers.push(number);
            }
        }

        numbers
            .iter()
            .filter_map(|number| number.parse().ok())
            .collect()
    }
}

fn separates_addresses(c: char) -> bool {
    !c.is_alphanumeric() && !"_-.:".contains(c)
}
