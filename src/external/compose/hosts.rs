//! Decides what the name of a service means where it stands without a port.
//!
//! Local processes differ only in their ports. So a host can be replaced only together with its port, as in
//! `LEADER_HOST` with `LEADER_PORT`, and is refused otherwise. An id stays. The name of the setting usually tells which
//! of the two it is. If it does not, the name is an id if the node has another way to reach that service,
//! or if it is one `NODE_ID` outside of a list.

use std::collections::BTreeSet;

use anyhow::{Result, anyhow};

use super::Project;
use super::container::Container;
use super::paths::names;
use crate::base::text::join;
use crate::external::programs::Rewritten;

pub(super) const ID_WORDS: [&str; 8] = [
    "id", "ids", "name", "names", "role", "mode", "type", "label",
];
pub(super) const HOST_WORDS: [&str; 5] = ["host", "hostname", "addr", "address", "ip"];
/// The value of such a setting is meant for connections too, but may be an id in the node that it names.
pub(super) const PEER_WORDS: [&str; 10] = [
    "hosts",
    "upstream",
    "hostnames",
    "addrs",
    "addresses",
    "ips",
    "url",
    "urls",
    "peer",
    "peers",
];

/// The name of another service, which stays in a setting that does not call it an id.
pub(super) struct Alone {
    pub(super) name: String,
    /// The position of that service among all containers.
    pub(super) position: usize,
    /// Where the name stands, in words for the user.
    pub(super) setting: String,
    pub(super) is_in_list: bool,
}

impl Alone {
    pub(super) fn refusal(&self, all: &[Container]) -> anyhow::Error {
        let Alone { name, setting, .. } = self;
        let address = suggest_address(name, &all[self.position]);
        anyhow!(
            "{name} has no port in {setting}, and local processes differ only in their ports; write {address}, \
            or give one host a port of its own (LEADER_HOST with LEADER_PORT); if it is only an id, put ID into the \
            name of the setting (LEADER_ID, --peer-ids)"
        )
    }

    /// Fails unless the name can be taken as an id.
    ///
    /// `node` has the setting, and `has_links` says whether any node has the address of another.
    pub(super) fn check(
        &self,
        node: &Rewritten,
        all: &[Container],
        has_links: bool,
        project: &mut Project,
    ) -> Result<()> {
        let other = &all[self.position];
        let is_one_id = other.id.as_str() == self.name
            && !self.is_in_list
            && (has_links || other.env.contains_key("NODE_ID"));
        let is_id = is_one_id || node.knows(self.position);
        if !is_id {
            return Err(self.refusal(all));
        }

        project.note(format!(
            "note: the names of services in {} stay, as ids; a program cannot connect to them",
            self.setting
        ));
        Ok(())
    }
}

/// Says what the user should write in place of the bare `name` of `service`.
fn suggest_address(name: &str, service: &Container) -> String {
    let mut ports = BTreeSet::from_iter(&service.declared_ports);
    ports.extend(&service.port);
    ports.extend(service.further_ports.keys());

    let addresses = join(ports.iter().map(|port| format!("{name}:{port}")), " or ");
    match ports.len() {
        0 => format!("{name}:PORT"),
        1 => addresses,
        _ => format!("the address that this setting is for ({addresses})"),
    }
}

/// Returns the name of a setting without its words for host and port: `leader` for `--leader-host`.
fn subject(label: &str) -> String {
    let parts = label.split(['_', '-']);
    let rest = parts.filter(|part| !names(part, &HOST_WORDS) && !names(part, &["port"]));
    rest.collect::<String>().to_lowercase()
}

impl Container {
    /// Returns the variables, and each word of the command with the word before it.
    pub(super) fn settings(&self) -> impl Iterator<Item = (&str, &str)> {
        let separates = |c: char| c.is_whitespace() || "=;&|\"'".contains(c);
        let words = self
            .command
            .iter()
            .flat_map(move |word| word.split(separates));
        let words = words.filter(|word| !word.is_empty());
        let arguments = words.clone().zip(words.skip(1));

        let variables = self
            .env
            .iter()
            .map(|(name, value)| (name.as_str(), value.trim()));
        variables.chain(arguments)
    }

    /// Returns the name and the value of the other settings about the subject of `label`.
    pub(super) fn companions(&self, label: &str) -> impl Iterator<Item = (&str, &str)> {
        let own = subject(label);
        self.settings()
            .filter(move |(other, _)| !own.is_empty() && subject(other) == own)
    }
}
