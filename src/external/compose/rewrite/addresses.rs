//! Replaces `HOST:PORT` for the shared network, and finds the service that a host names.
//!
//! `node2:4000` becomes a local port of the proxy that leads to node2. That holds for each port of node2, so faults reach
//! all of them. The address of a service that is left out becomes a closed port. An address that the node binds, such as
//! `0.0.0.0:4000`, keeps its host and gets the node's local port. Any other address stays.
//!
//! A *label* is the name of the variable or the option that has the address, such as `PEERS` or `--peers`.

use anyhow::{Result, anyhow, bail};

use super::Rewriter;
use super::text::{is_in_word, take_while};
use crate::base::text::join;
use crate::external::compose::container::Container;
use crate::external::compose::paths::names;
use crate::external::compose::ports::OWN_HOSTS;
use crate::external::programs::{Part, Text};

const HTTP_PORT: u16 = 80;

impl Rewriter<'_> {
    /// Removes `HOST:PORT` from the start of `rest`, if it is an address that must be replaced. Returns the replacement.
    pub(super) fn take_address(
        &self,
        before: &str,
        rest: &mut &str,
        label: &str,
    ) -> Result<Option<Text>> {
        let mut after = *rest;
        let host = take_while(&mut after, is_in_host_or_port);
        if host.is_empty() && !may_lack_host(before) {
            return Ok(None);
        }

        let port = self.take_port(host, &mut after);
        let address = if self.is_omitted(host) && (port.is_some() || is_host_of_url(before, after))
        {
            Some(on_loopback(Part::ClosedPort))
        } else if let Some(port) = port {
            self.local_address(host, port, label)?
        } else if before.ends_with("http://") {
            self.local_address(host, HTTP_PORT, label)?
        } else {
            None
        };

        if address.is_some() {
            *rest = after;
        }
        Ok(address)
    }

    /// Removes `:4000` or `:$PORT` from the start of `rest`. `host` stands before it.
    fn take_port(&self, host: &str, rest: &mut &str) -> Option<u16> {
        let mut after = rest.strip_prefix(':')?;
        if let Some(name) = take_variable(&mut after) {
            let port = self.port_in_variable(host, name);
            if port.is_some() || name == "PORT" {
                *rest = after;
            }
            return port;
        }

        let digits = take_while(&mut after, is_in_host_or_port);
        let port = digits.parse().ok()?;
        *rest = after;
        Some(port)
    }

    /// Any variable besides `PORT` counts only if it has a port of the service `host`. Otherwise the shell fills it in.
    fn port_in_variable(&self, host: &str, name: &str) -> Option<u16> {
        if name == "PORT" {
            return self.own.port;
        }

        let port = self.own.env.get(name)?.parse().ok()?;
        let other = &self.all[self.position_of(host)?];
        let is_known = other.port == Some(port) || other.further_ports.contains_key(&port);
        is_known.then_some(port)
    }

    /// Returns `None` for an address outside of the project.
    fn local_address(&self, host: &str, port: u16, label: &str) -> Result<Option<Text>> {
        if let Some(position) = self.position_of(host) {
            return self.address_of(position, host, port).map(Some);
        }

        if OWN_HOSTS.contains(&host)
            && let Some(own_port) = self.own_port(port)
        {
            return Ok(Some(vec![Part::Literal(format!("{host}:")), own_port]));
        }

        if names(label, &["peers"]) && !host.is_empty() {
            let services = join(self.all.iter().map(|other| &other.name), ", ");
            bail!(
                "the peer {host}:{port} is no service, so faults would not reach it (services: {services})"
            );
        }
        Ok(None)
    }

    fn address_of(&self, position: usize, host: &str, port: u16) -> Result<Text> {
        let other = &self.all[position];
        if other.further_ports.contains_key(&port) {
            return Ok(on_loopback(Part::FurtherPortOf(position, port)));
        }

        if let Some(for_clients) = other.port
            && for_clients != port
        {
            return Err(out_of_reach(other, host, port, for_clients));
        }
        Ok(vec![Part::LinkTo(position)])
    }

    /// Returns what stands for `port`, if this node listens on it.
    pub(super) fn own_port(&self, port: u16) -> Option<Part> {
        if self.own.further_ports.contains_key(&port) {
            Some(Part::OwnFurtherPort(port))
        } else if self.own.port == Some(port) {
            Some(Part::OwnPort)
        } else {
            None
        }
    }

    /// Returns what stands for `port` of the node at `position`.
    pub(super) fn port_of(&self, position: usize, port: u16) -> Part {
        if self.all[position].further_ports.contains_key(&port) {
            Part::FurtherPortOf(position, port)
        } else {
            Part::PortOf(position)
        }
    }

    /// Finds the node that `host` names. The name of a service counts before any alias.
    pub(super) fn position_of(&self, host: &str) -> Option<usize> {
        let host = self.unlinked(host);
        let by_name = self.all.iter().position(|other| other.name == host);

        let is_host = |name: &String| name.eq_ignore_ascii_case(host);
        let has_host = |other: &Container| other.hosts.iter().any(is_host);
        by_name.or_else(|| self.all.iter().position(has_host))
    }

    /// Whether `host` names a service that is left out.
    pub(super) fn is_omitted(&self, host: &str) -> bool {
        if self.position_of(host).is_some() {
            return false;
        }

        let host = self.unlinked(host);
        let mut omitted = self.project.omitted.iter();
        omitted.any(|name| name.eq_ignore_ascii_case(host))
    }

    /// Returns the service for which `host` is an alias in `links`, or else `host`.
    fn unlinked<'h>(&'h self, host: &'h str) -> &'h str {
        let mut links = self.own.links.iter();
        let linked = links.find_map(|link| link.strip_suffix(host)?.strip_suffix(':'));
        linked.unwrap_or(host)
    }
}

/// Removes `$NAME` or `${NAME}` from the start of `rest`, and returns the name. As in a shell, the longest name counts.
fn take_variable<'t>(rest: &mut &'t str) -> Option<&'t str> {
    let after_sign = rest.strip_prefix('$')?;
    let mut after = after_sign.strip_prefix('{').unwrap_or(after_sign);
    let name = take_while(&mut after, |c| c.is_ascii_alphanumeric() || c == '_');

    if after_sign.starts_with('{') {
        after = after.strip_prefix('}')?;
    }
    *rest = after;
    Some(name)
}

fn is_in_host_or_port(c: char) -> bool {
    is_in_word(c) && c != '/'
}

/// Whether an address such as `:4000` can follow `before`.
fn may_lack_host(before: &str) -> bool {
    before.is_empty() || before.ends_with([' ', '=']) || before.ends_with("[::]")
}

/// Whether the word between `before` and `after` is the host of a URL, and not its user or its password.
fn is_host_of_url(before: &str, after: &str) -> bool {
    before.contains("://") && before.ends_with(['/', '@']) && !after.starts_with([':', '@'])
}

fn on_loopback(port: Part) -> Text {
    vec![Part::Literal("127.0.0.1:".to_owned()), port]
}

/// Only a published port shows which port the user means. Any other may be that of another protocol.
fn out_of_reach(other: &Container, host: &str, port: u16, for_clients: u16) -> anyhow::Error {
    let name = &other.name;
    // The ports that its own settings have after its own name, as in `ADVERTISE=node1:9090`.
    let advertised = other.ports_of(&other.hosts);

    match other.published_as(port).filter(|inner| *inner != port) {
        Some(inner) if advertised.contains(&port) => anyhow!(
            "{host}:{port} is out of reach: {name} names {port} as a port of its own, and also publishes its port {inner} as {port}; \
            if these are two ports, change one of the numbers; if they are one port, use {inner} here"
        ),
        Some(inner) => anyhow!(
            "{host}:{port} is out of reach: {port} is published only for your machine, and {name} listens on {inner}; write {host}:{inner}"
        ),
        None => anyhow!(
            "{host}:{port} is out of reach: no variable or argument of {name} has the port {port}, and local processes need different ports; \
            if the code fixes this port, let it read a setting such as RAFT_PORT={port}; the port for clients is {for_clients}"
        ),
    }
}
