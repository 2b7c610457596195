//! Finds the ports of a container besides the one for clients.
//!
//! A process can get another port only through a setting. So a further port is one that a setting of the container
//! names, and that the files declare, a peer uses, or the container has after its own host.
//!
//! The number shows that a setting holds a port, whatever the setting is called. Only a name such as `TIMEOUT` says
//! that it does not.

use std::collections::BTreeMap;

use super::container::Container;
use super::paths::names;
use crate::hosts::proxy::Proxy;
use crate::hosts::student::PortUse;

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
    let (mut name, mut last) = (String::new(), '-');
    for c in label.replace('.', "-").chars() {
        if c.is_uppercase() && last.is_lowercase() {
            name.push('-');
        }
        name.push(c);
        last = c;
    }
    names(&name, &Vec::from_iter(NO_PORT_WORDS.split_whitespace())) && !names(&name, &["port"])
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

pub(super) fn find_further(all: &mut [Container]) -> Result<(), String> {
    for position in 0..all.len() {
        let own = &all[position];
        let others = all.iter().filter(|other| other.name != own.name);
        let used = Vec::from_iter(others.flat_map(|other| other.ports_of(&own.hosts)));
        let own = &mut all[position];
        if own.declared_ports.is_empty() && !own.env.contains_key("PORT") {
            own.port = own
                .port_among(&used)
                .or(own.port)
                .or(own.only_port_among(&used));
        }
        own.further_ports = own.further_ports_with(&used);
        // The node may tell its peers a port that only its own address has.
        let is_for_peers = |port: &&u16| used.contains(port) || !own.declared_ports.contains(port);
        let for_peers = own.further_ports.keys().find(is_for_peers);
        if let Some(port) = for_peers.filter(|_| !Proxy::identifies_senders()) {
            return Err(format!(
                "the peers of {} use a second port, {port}, and faults reach such a port only on Linux",
                own.name
            ));
        }
    }
    Ok(())
}

impl Container {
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
        let bound = Vec::from_iter(self.bound_ports().into_iter().map(|(_, port)| port));
        let advertised = self.ports_of(&self.hosts);
        let is_further = |port: &&u16| {
            // A peer at the published port is a common slip.
            let is_slip = self.published_as(**port).is_some() && !bound.contains(port);
            self.port.is_some_and(|own| own != **port)
                && (self.declared_ports.contains(port)
                    || (used.contains(port) || advertised.contains(port)) && !is_slip)
        };
        let further = advertised.iter().chain(&bound).filter(is_further);
        let use_of = |port| {
            if used.contains(port) {
                PortUse::ByPeers
            } else {
                PortUse::Unknown
            }
        };
        further.map(|port| (*port, use_of(port))).collect()
    }

    /// Returns the port that a setting such as `HTTP_PORT` or `--api :8080` gives to clients. If the files declare
    /// ports, it is one of those.
    pub(super) fn port_for_clients(&self) -> Option<u16> {
        if !self.declared_ports.is_empty() {
            return self.port_among(&self.declared_ports);
        }
        // Nothing shows yet that the number in `--http=8001` is a port.
        let mut plain = self.ports_in(|label| names(label, &["port"])).into_iter();
        let found = plain.clone().find(|(label, _)| is_for_clients(label));
        let found = found.or_else(|| plain.find(|(label, _)| *label == "--port"));
        found.map(|(_, port)| port)
    }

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
            names(label, &["port"]) || is_setting && !is_no_port(label)
        })
    }

    /// Returns the settings such as `--listen :9090`, and those with a bare number whose name `may_be_port`.
    fn ports_in(&self, may_be_port: impl Fn(&str) -> bool) -> Vec<(&str, u16)> {
        let port = |(label, value): (_, &str)| {
            let port = match value.rsplit_once(':') {
                Some((host, port)) => OWN_HOSTS.contains(&host).then_some(port)?,
                None => may_be_port(label).then_some(value)?,
            };
            Some((label, port.parse().ok()?))
        };
        // The port beside a host is that of another program.
        let is_own = |(label, _): &(&str, u16)| {
            let is_foreign = |(name, value): (&str, &str)| {
                names(name, &["host"])
                    && !OWN_HOSTS.contains(&value)
                    && !self.hosts.iter().any(|it| it == value)
            };
            !self.companions(label).any(is_foreign)
        };
        self.settings().filter_map(port).filter(is_own).collect()
    }

    /// Returns the ports that the settings have after one of `hosts`, or in a companion of such a host.
    pub(super) fn ports_of(&self, hosts: &[String]) -> Vec<u16> {
        let is_host = |word: &str| hosts.iter().any(|host| host.eq_ignore_ascii_case(word));
        let texts = self.command.iter().chain(self.env.values());
        let words = texts
            .flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && !"_-.:".contains(c)));
        let joined = words.filter_map(|word| {
            let mut parts = word.rsplit(':');
            parts.next().filter(|_| parts.next().is_some_and(is_host))
        });
        let apart = self.settings().filter(|(label, _)| {
            names(label, &["port"]) && self.companions(label).any(|(_, value)| is_host(value))
        });
        let ports = joined.chain(apart.map(|(_, port)| port));
        ports.filter_map(|port| port.parse().ok()).collect()
    }
}
