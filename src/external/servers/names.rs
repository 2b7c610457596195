//! Groups the variables of `--env` by server, from their names alone.
//!
//! A host and a port belong together if their names differ only in that word, as `DB_HOST` and `DB_PORT` do. If just one
//! host and one port remain, they are a pair too, like `MYSQL_HOST` and `MYSQL_TCP_PORT`. Each other variable holds a
//! whole address.

use std::fmt;

use super::parts::Parts;
use super::protocols::{self, UNKNOWN};

const HOST_WORDS: [&str; 6] = ["HOSTNAME", "HOST", "SERVER", "ADDRESS", "ADDR", "IP"];

/// The names of the variables that hold the address of one server.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Names {
    /// One variable, such as `DATABASE_URL`.
    Whole(String),
    Pair {
        host: String,
        port: String,
    },
}

impl Names {
    /// Returns one entry for each server, in the order in which `names` first mentions it.
    pub(crate) fn group(names: &[String]) -> Vec<Names> {
        let pairs = find_pairs(names);

        let mut groups = Vec::new();
        for name in names {
            let group = match pairs.iter().find(|pair| pair.contains(name)) {
                Some(pair) => pair.clone(),
                None => Names::Whole(name.clone()),
            };
            if !groups.contains(&group) {
                groups.push(group);
            }
        }
        groups
    }

    pub(super) fn pair(host: &str, port: &str) -> Names {
        Names::Pair {
            host: host.to_owned(),
            port: port.to_owned(),
        }
    }

    /// Returns the one or two names. The host comes first.
    pub(in crate::external) fn each(&self) -> Vec<&str> {
        match self {
            Names::Whole(name) => vec![name],
            Names::Pair { host, port } => vec![host, port],
        }
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.each().contains(&name)
    }

    /// Returns the names and values that point a command at the node that we have started at `url`.
    pub(in crate::external) fn leading_to(&self, url: &str) -> Vec<(String, String)> {
        let variable = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let (host_name, port_name) = match self {
            Names::Whole(name) => return vec![variable(name, url)],
            Names::Pair { host, port } => (host, port),
        };

        let parts = Parts::read(url).unwrap_or_default();
        let (host, port) = parts.split_host().unwrap_or_default();
        let mut variables = vec![
            variable(host_name, host),
            variable(port_name, port.unwrap_or_default()),
        ];

        // The user's own account and database do not exist on a new server.
        if host_name == "PGHOST" && !parts.user.is_empty() {
            variables.push(variable("PGUSER", &parts.user));
            variables.push(variable("PGDATABASE", &parts.database));
        }
        variables
    }
}

impl fmt::Display for Names {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Names::Whole(name) => f.write_str(name),
            Names::Pair { host, port } => write!(f, "{host} and {port}"),
        }
    }
}

/// Returns the hosts and ports among `names` that belong together.
fn find_pairs(names: &[String]) -> Vec<Names> {
    // A name with both words, such as `DB_SERVER_PORT`, holds a port.
    let (mut ports, others): (Vec<&String>, Vec<&String>) = names
        .iter()
        .partition(|name| Affixes::of_port(name).is_some());

    let mut pairs = Vec::new();
    let mut unpaired_hosts = Vec::new();
    for host in others {
        let Some(affixes) = Affixes::of_host(host) else {
            continue;
        };
        let is_partner = |port: &&String| Affixes::of_port(port) == Some(affixes);
        match ports.iter().position(is_partner) {
            Some(position) => pairs.push(Names::pair(host, ports.remove(position))),
            None => unpaired_hosts.push(host),
        }
    }

    // Without a matching name as evidence, `PORT` must follow an underscore: `REPORT` is no port.
    if let ([host], [port]) = (&unpaired_hosts[..], &ports[..])
        && Affixes::of_port(port).is_some_and(|affixes| affixes.prefix.ends_with('_'))
    {
        pairs.push(Names::pair(host, port));
    }
    pairs
}

/// Returns the other half of a pair: `DB_PORT` for `DB_HOST`, and the reverse. `None` if `name` is neither.
pub(super) fn partner(name: &str) -> Option<String> {
    match Affixes::of_port(name) {
        Some(affixes) => Some(affixes.around("HOST")),
        None => Some(Affixes::of_host(name)?.around("PORT")),
    }
}

/// Returns the host variable that belongs to the variable `port`: one of `names`, or else the one with the word `HOST`.
pub(super) fn host_of(port: &str, names: &[&String]) -> Option<String> {
    let affixes = Affixes::of_port(port)?;
    let is_partner = |name: &&&String| Affixes::of_host(name) == Some(affixes);

    match names.iter().find(is_partner) {
        Some(host) => Some(host.to_string()),
        None => Some(affixes.around("HOST")),
    }
}

/// Returns `name` up to its word for a host, such as the `PG` of `PGHOST`. Other names stay whole.
pub(super) fn stem(name: &str) -> &str {
    Affixes::of_host(name).map_or(name, |affixes| affixes.prefix)
}

/// Returns the variable for a Unix socket, which a client would prefer to `host`: `DB_SOCKET` for `DB_HOST`.
pub(super) fn socket(host: &str) -> String {
    Affixes::of_host(host).unwrap_or_default().around("SOCKET")
}

/// Returns the protocol that a name such as `PGHOST` or `TEST_REDIS_HOST` mentions, or else [`UNKNOWN`].
pub(super) fn protocol(host: &str) -> String {
    let affixes = Affixes::of_host(host).unwrap_or_default();
    let prefix = affixes.prefix.to_ascii_lowercase();

    let mut words = prefix.split('_').map(protocols::canonical);
    let known = words.find(|word| protocols::is_known(word));
    known.unwrap_or(UNKNOWN).to_owned()
}

/// The rest of a name, without its word for a host or a port. `DB_HOST_2` has the prefix `DB_` and the suffix `_2`.
#[derive(Clone, Copy, Default, PartialEq)]
struct Affixes<'a> {
    prefix: &'a str,
    suffix: &'a str,
}

impl<'a> Affixes<'a> {
    /// Of several words for a host, the last counts: `DB_SERVER_HOST` has the prefix `DB_SERVER_`.
    fn of_host(name: &'a str) -> Option<Affixes<'a>> {
        let found = HOST_WORDS.iter().filter_map(|word| Affixes::of(name, word));
        found.max_by_key(|affixes| affixes.prefix.len())
    }

    fn of_port(name: &'a str) -> Option<Affixes<'a>> {
        Affixes::of(name, "PORT")
    }

    /// Finds `word` at the end of `name`, as in `PGHOST`, or between underscores, as in `DB_HOST_2`. Ignores the case.
    fn of(name: &'a str, word: &str) -> Option<Affixes<'a>> {
        let start = name.to_ascii_uppercase().rfind(word)?;
        let prefix = &name[..start];
        let suffix = &name[start + word.len()..];

        let begins_word = prefix.is_empty() || prefix.ends_with('_');
        let is_own_word = begins_word && suffix.starts_with('_');
        (suffix.is_empty() || is_own_word).then_some(Affixes { prefix, suffix })
    }

    fn around(self, word: &str) -> String {
        format!("{}{word}{}", self.prefix, self.suffix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::text::join;

    #[test]
    fn host_and_port_pair_up_by_their_names() {
        for (names, expected) in [
            ("DB_PORT URL DB_HOST", "DB_HOST and DB_PORT, URL"),
            (
                "DB_SERVER_PORT DB_SERVER_HOST",
                "DB_SERVER_HOST and DB_SERVER_PORT",
            ),
            ("MYSQL_HOST MYSQL_TCP_PORT", "MYSQL_HOST and MYSQL_TCP_PORT"),
            (
                "IP_1 PORT_2 PORT_1 IP_2",
                "IP_1 and PORT_1, IP_2 and PORT_2",
            ),
            ("A_HOST B_HOST C_PORT", "A_HOST, B_HOST, C_PORT"),
            ("API_HOST REPORT", "API_HOST, REPORT"),
            ("URL URL", "URL"),
        ] {
            let names: Vec<String> = names.split(' ').map(str::to_owned).collect();
            assert_eq!(join(Names::group(&names), ", "), expected);
        }
    }
}
