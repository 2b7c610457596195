//! Finds the ports of a container besides the one for clients.
//!
//! A process can get another port only through a setting. So a further port is one that a setting of the container
//! names, and that the files declare or a peer uses.

use super::container::Container;
use super::paths::names;
use crate::hosts::proxy::Proxy;

/// The hosts with which a program binds a port.
pub(super) const OWN_HOSTS: [&str; 4] = ["", "0.0.0.0", "127.0.0.1", "localhost"];
const CLIENT_WORDS: [&str; 4] = ["api", "client", "http", "rest"];
const OTHER_WORDS: [&str; 6] = ["admin", "dashboard", "debug", "health", "metrics", "ui"];

pub(super) fn find_further(all: &mut [Container]) -> Result<(), String> {
    for position in 0..all.len() {
        let own = &all[position];
        let is_used = |port: u16| {
            let mut others = all.iter().filter(|other| other.name != own.name);
            others.any(|other| other.ports_of(&own.hosts).contains(&port))
        };
        let bound = Vec::from_iter(own.bound_ports().into_iter().map(|(_, port)| port));
        let named = [own.ports_of(&own.hosts), bound.clone()].concat();
        let further = named
            .into_iter()
            .filter(|port| own.port.is_some_and(|own| own != *port));
        let further = further
            .map(|port| (port, is_used(port)))
            .filter(|(port, is_used)| {
                // A peer at the published port is a common slip.
                let is_slip = own.published_port == Some(*port) && !bound.contains(port);
                own.declared_ports.contains(port) || *is_used && !is_slip
            });
        let further = Vec::from_iter(further);
        if let Some((port, _)) = further
            .iter()
            .find(|(_, is_used)| *is_used && !Proxy::identifies_senders())
        {
            return Err(format!(
                "the peers of {} use a second port, {port}, and faults reach such a port only on Linux",
                own.name
            ));
        }
        all[position].further_ports = further.into_iter().collect();
    }
    Ok(())
}

impl Container {
    pub(super) fn has_port(&self, port: u16) -> bool {
        self.port.is_none_or(|own| own == port) || self.further_ports.contains_key(&port)
    }

    /// Returns the port that a setting such as `HTTP_PORT` or `--api :8080` gives to clients. If the files declare
    /// ports, it is one of those.
    pub(super) fn port_for_clients(&self) -> Option<u16> {
        let mut bound = self.bound_ports().into_iter();
        let found = bound.find(|(label, port)| {
            let is_named = names(label, &CLIENT_WORDS) && !names(label, &OTHER_WORDS);
            match self.declared_ports.is_empty() {
                true => is_named || *label == "--port",
                false => is_named && self.declared_ports.contains(port),
            }
        });
        found.map(|(_, port)| port)
    }

    /// Returns the settings such as `RAFT_PORT=9090` and `--listen :9090`, each with its port.
    fn bound_ports(&self) -> Vec<(&str, u16)> {
        let port = |(label, value): (_, &str)| {
            let port = match value.rsplit_once(':') {
                Some((host, port)) => OWN_HOSTS.contains(&host).then_some(port)?,
                None => names(label, &["port"]).then_some(value)?,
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
    fn ports_of(&self, hosts: &[String]) -> Vec<u16> {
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
