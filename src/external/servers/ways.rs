//! Finds the variables that lead to a server, and says whether that is a database or a broker.
//!
//! Mostly the value tells that. A plain host and port, or a URL of HTTP, may be anything, so there the name of the
//! variable and the usual ports help.

use std::net::IpAddr;
use std::os::unix::fs::FileTypeExt;

use super::address::{UNKNOWN, default_port, is_usual_port_of};
use super::keywords::{DATABASE_KEYS, USER_KEYS};
use super::written::{self, Form, Written, family};
use super::{Environment, Names, names};
use crate::base::secrets::is_password_name;

/// These protocols lead to other things than a database or a broker.
const NO_STORES: &str =
    "file ftp gs imap ldap ldaps s3 sftp smtp smtps socks4 socks5 socks5h sqlite sqlite3 ssh udp";
/// These protocols may lead to anything.
const GENERAL: [&str; 6] = [UNKNOWN, "http", "https", "grpc", "ws", "wss"];
/// Besides the name of a protocol, these words in the name of a variable stand for a database or a broker.
const STORE_WORDS: &str = "broker brokers cache database db elastic mq opensearch queue sql";

/// One variable, or a pair, with the addresses in it.
#[derive(Clone)]
pub(in crate::external) struct Way {
    pub(in crate::external) names: Names,
    text: String,
    pub(in crate::external) addresses: Vec<Written>,
    /// Whether it names another database than the variables of `--env`.
    pub(in crate::external) keeps_database: bool,
}

fn is_store(protocol: &str) -> bool {
    !GENERAL.contains(&protocol) && !NO_STORES.split(' ').any(|it| it == protocol)
}

fn names_store(name: &str) -> bool {
    name.to_ascii_lowercase().split(['_', '.']).any(|word| {
        STORE_WORDS.split(' ').any(|it| it == word)
            || default_port(family(word)).is_some() && is_store(family(word))
    })
}

fn names_text(name: &str) -> bool {
    let last = name.rsplit('_').next().unwrap_or(name).to_ascii_uppercase();
    is_password_name(name) || ["KEY", "NAME", "PREFIX", "SECRET", "TOKEN"].contains(&&*last)
}

impl Way {
    pub(in crate::external) fn of(names: Names, environment: &Environment) -> Way {
        let value = |name: &str| environment.get(name).unwrap_or_default().trim().to_owned();
        let (text, addresses) = match &names {
            Names::Whole(name) => {
                let mut found = written::find(&value(name));
                // `shop:2024` may be a password or a prefix.
                found.retain(|it| it.form != Form::Bare || !names_text(name));
                (value(name), found)
            }
            Names::Pair { host, port } => {
                let is_set = environment.get(host).or(environment.get(port)).is_some();
                let mut address = Written::bare(
                    &value(host),
                    value(port).parse().ok(),
                    &names::protocol(host),
                );
                if host == "PGHOST" {
                    address.database = value("PGDATABASE");
                }
                (String::new(), Vec::from_iter(is_set.then_some(address)))
            }
        };
        Way {
            names,
            text,
            addresses,
            keeps_database: false,
        }
    }

    /// Returns all ways of the variables. The pairs come first.
    pub(in crate::external) fn all(environment: &Environment) -> Vec<Way> {
        let all = Vec::from_iter(environment.names());
        let is_port = |name: &str| {
            environment
                .get(name)
                .is_some_and(|it| it.trim().parse::<u16>().is_ok())
        };
        let pair = |name: &&String| {
            // libpq reads PGPORT even if the user has not set it.
            let port = if *name == "PGHOST" && !is_port("PGPORT") {
                "PGPORT"
            } else {
                Some(name.as_str()).filter(|it| is_port(it))?
            };
            Some(Names::Pair {
                host: names::host_of(port, &all)?,
                port: port.to_owned(),
            })
        };
        let wholes = all.iter().map(|name| Names::Whole(name.to_string()));
        let ways = all.iter().filter_map(pair).chain(wholes);
        ways.map(|names| Way::of(names, environment)).collect()
    }

    pub(in crate::external) fn leads_to_store(&self, address: &Written) -> bool {
        let is_named = names_store(names::stem(self.names.each()[0]));
        let (protocol, mut hosts) = (&*address.protocol, address.hosts.iter());
        match address.form {
            Form::Keywords(_) => {
                is_named
                    || [&DATABASE_KEYS[..], &USER_KEYS, &["port"]]
                        .iter()
                        .any(|keys| address.setting(keys).is_some())
            }
            _ if GENERAL.contains(&protocol) => {
                is_named
                    || hosts.any(|(_, port)| port.is_some_and(|it| is_usual_port_of(it, is_store)))
            }
            // An unknown scheme without a server, such as `memory://` or `myapp://login`, needs no connection.
            _ => {
                is_store(protocol)
                    && (default_port(protocol).is_some()
                        || hosts.any(|(host, port)| port.is_some() || is_named && !host.is_empty()))
            }
        }
    }

    /// Whether nothing tells what is behind an address, as with a host and a port.
    pub(in crate::external) fn is_unclear(&self) -> bool {
        (self.addresses.iter()).any(|it| GENERAL.contains(&&*it.protocol))
    }

    /// Whether the variable has only the host of a store, or the path of its socket. It then has no room for a port.
    pub(in crate::external) fn is_without_port(&self) -> bool {
        let (Names::Whole(name), []) = (&self.names, &*self.addresses) else {
            return false;
        };
        let file = std::fs::metadata(&self.text)
            .ok()
            .filter(|_| self.text.len() > 1);
        let first = self.text.split(',').next().unwrap_or_default();
        let is_surely_host = !names_text(name)
            && (first == "localhost"
                || first.parse::<IpAddr>().is_ok()
                || self.text.contains(",password="));
        // `POSTGRES_HOST_AUTH_METHOD=trust` and `DB_SERVER_VERSION=16.2` have no host.
        let is_host = match self.text.starts_with('/') {
            true => file.as_ref().is_some_and(|it| it.is_dir()),
            false => {
                self.text.contains(['.', ':']) && self.text.contains(char::is_alphabetic)
                    || name.ends_with("HOST") && !self.text.is_empty()
            }
        };
        let stem = names::stem(name);
        let holds_host = stem != name
            && (stem.ends_with('_') || names_store(stem.rsplit('_').next().unwrap_or(stem)));
        names_store(stem)
            && (is_surely_host
                || holds_host && is_host
                || file.is_some_and(|it| it.file_type().is_socket()))
    }

    /// Returns the variables for the server at `url`, in the user's form.
    pub(in crate::external) fn leading_to(&self, url: &str) -> Vec<(String, String)> {
        match (&self.names, written::read_url(url), &*self.addresses) {
            (Names::Whole(name), Some(ours), [_, ..]) if !ours.hosts.is_empty() => {
                let mut text = self.text.clone();
                for address in self.addresses.iter().rev() {
                    text.replace_range(
                        address.place.clone(),
                        &address.leading_to(&ours, self.keeps_database),
                    );
                }
                vec![(name.clone(), text)]
            }
            _ => {
                let mut all = self.names.leading_to(url);
                all.retain(|(name, _)| !(self.keeps_database && name == "PGDATABASE"));
                all
            }
        }
    }
}

impl Environment {
    /// Returns the variables `named`, and the second addresses of their server, for the node at `url`.
    pub(crate) fn leading_to(&self, named: &[String], url: &str) -> Vec<(String, String)> {
        let ours = written::read_url(url).unwrap_or_default().protocol;
        let ways = Names::group(named).into_iter().map(|names| {
            let mut way = Way::of(names, self);
            // The form of another protocol would not work.
            if !way
                .addresses
                .iter()
                .all(|it| it.protocol == ours || it.protocol == UNKNOWN)
            {
                way.addresses.clear();
            }
            way
        });
        let all = self.second_ways.iter().cloned().chain(ways);
        all.flat_map(|way| way.leading_to(url)).collect()
    }
}
