//! Sorts the variables of `--env` into servers, by their names alone.
//!
//! A host and a port belong together if their names differ only in that word, as `DB_HOST` and `DB_PORT` do. If just one
//! host and one port remain, they are a pair too. Each other variable holds a whole address.

use super::address::{self, UNKNOWN, default_port};

const HOST_WORDS: [&str; 6] = ["HOSTNAME", "HOST", "SERVER", "ADDRESS", "ADDR", "IP"];

/// The variables that lead to one server.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Names {
    Whole(String),
    Pair { host: String, port: String },
}

/// Returns what stands before and after the last of `words` in `name`: at its end, or between underscores.
fn around<'a>(name: &'a str, words: &[&str]) -> Option<(&'a str, &'a str)> {
    let upper = name.to_ascii_uppercase();
    let places = words.iter().filter_map(|word| {
        let start = upper.rfind(word)?;
        let (before, after) = (&name[..start], &name[start + word.len()..]);
        let is_apart = after.starts_with('_') && (before.is_empty() || before.ends_with('_'));
        (after.is_empty() || is_apart).then_some((before, after))
    });
    places.max_by_key(|(before, _)| before.len())
}

fn around_host(name: &str) -> Option<(&str, &str)> {
    around(name, &HOST_WORDS)
}

fn around_port(name: &str) -> Option<(&str, &str)> {
    around(name, &["PORT"])
}

/// Returns the variable that would make a pair with `name`, if that is a host or a port.
pub(super) fn partner(name: &str) -> Option<String> {
    let port = around_port(name).map(|(before, after)| format!("{before}HOST{after}"));
    port.or(around_host(name).map(|(before, after)| format!("{before}PORT{after}")))
}

/// Returns the variable with the host for the variable `port`. It may be one that is not among `all`.
pub(super) fn host_of(port: &str, all: &[&String]) -> Option<String> {
    let around = Some(around_port(port)?);
    let found = all.iter().find(|it| around_host(it) == around);
    found.map(|it| it.to_string()).or(partner(port))
}

/// Returns `name` up to its word for a host, such as the `PG` of `PGHOST`.
pub(super) fn stem(name: &str) -> &str {
    around_host(name).map_or(name, |(before, _)| before)
}

/// Returns the variable with which a client would prefer a Unix socket to the variable `host`.
pub(super) fn socket(host: &str) -> String {
    let (before, after) = around_host(host).unwrap_or_default();
    format!("{before}SOCKET{after}")
}

/// Returns the protocol that a name such as `PGHOST` or `TEST_REDIS_HOST` tells.
pub(super) fn protocol(host: &str) -> String {
    let words = around_host(host).unwrap_or_default().0.to_ascii_lowercase();
    let mut protocols = words.split('_').map(address::protocol);
    let known = protocols.find(|it| default_port(it).is_some());
    known.unwrap_or(UNKNOWN).to_owned()
}

impl Names {
    pub(in crate::external) fn each(&self) -> Vec<&str> {
        match self {
            Names::Whole(name) => vec![name],
            Names::Pair { host, port } => vec![host, port],
        }
    }

    /// Keeps the order in which each server is first named.
    pub(crate) fn group(names: &[String]) -> Vec<Names> {
        let mut ports = Vec::from_iter(names.iter().filter(|it| around_port(it).is_some()));
        let is_host = |name: &&String| around_host(name).is_some() && !ports.contains(name);
        let (mut hosts, mut pairs) = (Vec::from_iter(names.iter().filter(is_host)), Vec::new());
        hosts.retain(|host| {
            let found = ports
                .iter()
                .position(|port| around_port(port) == around_host(host));
            pairs.extend(found.map(|position| (*host, ports.remove(position))));
            found.is_none()
        });
        // `REPORT` is no port.
        if let ([host], [port]) = (&*hosts, &*ports)
            && around_port(port).is_some_and(|(before, _)| before.ends_with('_'))
        {
            pairs.push((host, port));
        }
        let mut groups = Vec::new();
        for name in names {
            let group = match pairs.iter().find(|pair| name == pair.0 || name == pair.1) {
                Some(&(host, port)) => Names::Pair {
                    host: host.clone(),
                    port: port.clone(),
                },
                None => Names::Whole(name.clone()),
            };
            if !groups.contains(&group) {
                groups.push(group);
            }
        }
        groups
    }

    /// Returns these variables for a node that `cluster` has started at `url`.
    pub(in crate::external) fn leading_to(&self, url: &str) -> Vec<(String, String)> {
        let (host, port) = match self {
            Names::Whole(name) => return vec![(name.clone(), url.to_owned())],
            Names::Pair { host, port } => (host, port),
        };
        let parts = address::Parts::read(url).unwrap_or_default();
        let (address, number) = parts.split_host().unwrap_or_default();
        let mut all = vec![(&**host, address), (port, number.unwrap_or_default())];
        // The user's own account and database do not exist on a new server.
        if host == "PGHOST" && !parts.user.is_empty() {
            all.extend([("PGUSER", &*parts.user), ("PGDATABASE", &parts.database)]);
        }
        Vec::from_iter(
            all.into_iter()
                .map(|(name, value)| (name.to_owned(), value.to_owned())),
        )
    }
}

impl std::fmt::Display for Names {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Names::Whole(name) => f.write_str(name),
            Names::Pair { host, port } => write!(f, "{host} and {port}"),
        }
    }
}
