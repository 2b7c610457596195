//! Gives each service its IP addresses, and writes the `/etc/hosts` in which it finds the others.
//!
//! A service keeps each `ipv4_address` of the file. The gateway and the other services get the first free addresses that
//! differ from the lowest of those only in the last number.
//!
//! There is no DNS server. So a stopped or disconnected service still resolves, and a name of the form
//! `SERVICE.NETWORK` does not.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use anyhow::{Context, Result, anyhow};

use crate::external::compose::in_service;
use crate::external::compose::service::DeclaredService;

/// The addresses come from here if the file has none.
const SUBNET: Ipv4Addr = Ipv4Addr::new(172, 30, 0, 0);

pub(super) struct AddressPlan {
    /// By the position of the service. Each has at least one.
    addresses: Vec<Vec<Ipv4Addr>>,
    pub(super) gateway: Ipv4Addr,
}

impl AddressPlan {
    pub(super) fn new(services: &[&DeclaredService]) -> Result<AddressPlan> {
        let taken = addresses_in_file(services)?;

        let [a, b, c, _] = taken.first().unwrap_or(&SUBNET).octets();
        let subnet = (1..255).map(|last| Ipv4Addr::new(a, b, c, last));
        let mut free = subnet.filter(|address| !taken.contains(address));
        let mut take_free = || free.next().context("its services have too many addresses");

        let gateway = take_free()?;
        let mut addresses = Vec::new();
        for service in services {
            if service.addresses.is_empty() {
                addresses.push(vec![take_free()?]);
            } else {
                addresses.push(service.addresses.clone());
            }
        }
        Ok(AddressPlan { addresses, gateway })
    }

    pub(super) fn addresses_of(&self, position: usize) -> &[Ipv4Addr] {
        &self.addresses[position]
    }

    /// Returns the text of `/etc/hosts` for the service at the position `own`. That service comes first.
    pub(super) fn hosts_file(&self, own: usize, services: &[&DeclaredService]) -> String {
        let reader = services[own];
        let others = (0..services.len()).filter(|position| *position != own);

        let mut text = "127.0.0.1 localhost\n::1 ip6-localhost ip6-loopback\n".to_owned();
        for position in [own].into_iter().chain(others) {
            let mut names = host_names(services[position], reader);
            if position != own {
                // The reader's own host name leads only to itself, even if others have it too.
                names.retain(|name| *name != reader.hostname);
            }
            text += &format!("{} {}\n", self.addresses[position][0], names.join(" "));
        }

        text + &format!("{} host.docker.internal\n", self.gateway)
    }
}

/// Fails if an address is given twice, or is one that no service can have.
fn addresses_in_file(services: &[&DeclaredService]) -> Result<BTreeSet<Ipv4Addr>> {
    let mut taken = BTreeSet::new();
    for service in services {
        for &address in &service.addresses {
            let is_new = taken.insert(address);
            if !is_new || is_reserved(address) {
                let why = anyhow!(
                    "it cannot have the ipv4_address {address}; give each service its own, such as 10.5.0.2"
                );
                return Err(in_service(&service.name)(why));
            }
        }
    }
    Ok(taken)
}

fn is_reserved(address: Ipv4Addr) -> bool {
    address.is_loopback()
        || address.is_multicast()
        || address.is_unspecified()
        || address.is_broadcast()
}

/// Returns the names under which `reader` reaches `service`, each once.
fn host_names<'a>(service: &'a DeclaredService, reader: &'a DeclaredService) -> Vec<&'a str> {
    let mut names = vec![service.hostname.as_str()];
    names.extend(service.hosts.iter().map(String::as_str));
    names.push(service.settings.container.as_str());
    names.extend(service.settings.former_container.iter().map(String::as_str));

    let links = reader.links.iter();
    let aliases = links.filter_map(|link| link.strip_prefix(&service.name)?.strip_prefix(':'));
    names.extend(aliases);

    let mut seen = BTreeSet::new();
    names.retain(|name| is_host_name(name) && seen.insert(*name));
    names
}

fn is_host_name(text: &str) -> bool {
    text.parse::<Ipv4Addr>().is_err() && !text.contains(char::is_whitespace)
}
