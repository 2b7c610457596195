//! Finds the variables that lead to a server, and guesses whether that is a *store*: a database or a message broker.
//!
//! A [`Way`] is one variable, such as `DATABASE_URL`, or one pair, such as `DB_HOST` and `DB_PORT`. The guard in
//! `external/guard.rs` keeps a command away from the user's stores, and leaves the other ways alone.
//!
//! Mostly the value tells what is behind it. A plain host and port, or a URL of HTTP, may be anything, so there the name
//! of the variable and the default ports help.

use std::fs::FileType;
use std::os::unix::fs::FileTypeExt;

use super::keywords::{DATABASE_KEYS, USER_KEYS};
use super::parts::is_ip_address;
use super::protocols::{self, UNKNOWN, family};
use super::written::{self, Endpoint, Form, Target, Written};
use super::{Environment, Names, names};
use crate::base::secrets::is_password_name;

/// These protocols never lead to a store.
const NO_STORES: [&str; 17] = [
    "file", "ftp", "gs", "imap", "ldap", "ldaps", "s3", "sftp", "smtp", "smtps", "socks4",
    "socks5", "socks5h", "sqlite", "sqlite3", "ssh", "udp",
];
/// These protocols may lead to anything.
const GENERAL: [&str; 6] = [UNKNOWN, "http", "https", "grpc", "ws", "wss"];
/// Besides the name of a protocol, these words in the name of a variable stand for a store.
const STORE_WORDS: [&str; 10] = [
    "broker",
    "brokers",
    "cache",
    "database",
    "db",
    "elastic",
    "mq",
    "opensearch",
    "queue",
    "sql",
];
/// A variable whose name ends in one of these words holds free text.
const TEXT_WORDS: [&str; 5] = ["KEY", "NAME", "PREFIX", "SECRET", "TOKEN"];

/// One variable, or a pair, with the addresses in it.
#[derive(Clone)]
pub(in crate::external) struct Way {
    pub(in crate::external) names: Names,
    /// The value of a single variable. Empty for a pair.
    text: String,
    pub(in crate::external) addresses: Vec<Written>,
    /// Whether it names another database than the variables of `--env`.
    pub(in crate::external) keeps_database: bool,
}

impl Way {
    pub(in crate::external) fn of(names: Names, environment: &Environment) -> Way {
        let (text, addresses) = match &names {
            Names::Whole(name) => {
                let text = environment.trimmed(name).unwrap_or_default();
                let addresses = addresses_of_variable(name, &text);
                (text, addresses)
            }
            Names::Pair { host, port } => {
                let address = address_of_pair(host, port, environment);
                (String::new(), Vec::from_iter(address))
            }
        };

        Way {
            names,
            text,
            addresses,
            keeps_database: false,
        }
    }

    /// Returns a way for each pair of `environment`, and then one for each of its variables.
    pub(in crate::external) fn all(environment: &Environment) -> Vec<Way> {
        let variables: Vec<&String> = environment.names().collect();
        let pairs = variables
            .iter()
            .filter_map(|name| pair_at(name, &variables, environment));
        let singles = variables.iter().map(|name| Names::Whole(name.to_string()));

        pairs
            .chain(singles)
            .map(|names| Way::of(names, environment))
            .collect()
    }

    pub(in crate::external) fn leads_to_store(&self, address: &Written) -> bool {
        let is_named_as_store = mentions_store(names::stem(self.names.each()[0]));

        if let Form::Keywords(_) = address.form {
            return is_named_as_store
                || address.has_setting(&DATABASE_KEYS)
                || address.has_setting(&USER_KEYS)
                || address.has_setting(&["port"]);
        }

        let protocol = &*address.protocol;
        if GENERAL.contains(&protocol) {
            return is_named_as_store || address.endpoints.iter().any(has_port_of_store);
        }

        // An unknown scheme without a server, such as `memory://` or `myapp://login`, needs no connection.
        let is_server = |endpoint: &Endpoint| {
            endpoint.port.is_some() || (is_named_as_store && !endpoint.host.is_empty())
        };
        may_be_store(protocol)
            && (protocols::is_known(protocol) || address.endpoints.iter().any(is_server))
    }

    /// Whether nothing tells what is behind an address, as with a host and a port.
    pub(in crate::external) fn is_unclear(&self) -> bool {
        self.addresses
            .iter()
            .any(|address| GENERAL.contains(&&*address.protocol))
    }

    /// Whether the variable has only the host of a store, or the path of its socket. It then has no room for a port.
    pub(in crate::external) fn is_without_port(&self) -> bool {
        let Names::Whole(name) = &self.names else {
            return false;
        };
        if !self.addresses.is_empty() || !mentions_store(names::stem(name)) {
            return false;
        }

        let value = &self.text;
        (is_surely_host(value) && !holds_free_text(name))
            || (is_host_variable(name) && may_be_host(name, value))
            || file_type(value).is_some_and(|file| file.is_socket())
    }

    /// Returns the variables for the server at `url`, in the user's form if that is known.
    pub(in crate::external) fn leading_to(&self, url: &str) -> Vec<(String, String)> {
        if let Names::Whole(name) = &self.names
            && !self.addresses.is_empty()
            && let Some(target) = Target::parse(url)
        {
            return vec![(name.clone(), self.rewritten_for(target))];
        }

        let mut variables = self.names.leading_to(url);
        if self.keeps_database {
            variables.retain(|(name, _)| name != "PGDATABASE");
        }
        variables
    }

    fn rewritten_for(&self, mut target: Target) -> String {
        if self.keeps_database {
            target.database = None;
        }

        // From right to left, so that the other spans stay valid.
        let mut text = self.text.clone();
        for address in self.addresses.iter().rev() {
            text.replace_range(address.span.clone(), &address.rewritten_for(&target));
        }
        text
    }
}

impl Environment {
    /// Returns the variables `named`, and the further addresses of their server, for the node at `url`.
    pub(crate) fn leading_to(&self, named: &[String], url: &str) -> Vec<(String, String)> {
        let protocol = written::parse_url(url).unwrap_or_default().protocol;
        let fits = |address: &Written| address.protocol == protocol || address.protocol == UNKNOWN;

        let mut ways = self.second_ways.clone();
        for names in Names::group(named) {
            let mut way = Way::of(names, self);
            // The form of another protocol would not work, so such a variable gets the plain URL.
            if !way.addresses.iter().all(fits) {
                way.addresses.clear();
            }
            ways.push(way);
        }
        ways.iter().flat_map(|way| way.leading_to(url)).collect()
    }
}

fn addresses_of_variable(name: &str, value: &str) -> Vec<Written> {
    let mut addresses = written::find(value);
    // `shop:2024` may be a password or a prefix.
    if holds_free_text(name) {
        addresses.retain(|address| address.form != Form::Bare);
    }
    addresses
}

/// Takes the names of two variables. Returns `None` if neither is set.
fn address_of_pair(host: &str, port: &str, environment: &Environment) -> Option<Written> {
    if environment.get(host).is_none() && environment.get(port).is_none() {
        return None;
    }

    let value = |name: &str| environment.trimmed(name).unwrap_or_default();
    let mut address = Written::bare(
        &value(host),
        value(port).parse().ok(),
        &names::protocol(host),
    );
    if host == "PGHOST" {
        address.database = value("PGDATABASE");
    }
    Some(address)
}

/// Returns the pair whose port is in the variable `name`.
fn pair_at(name: &str, variables: &[&String], environment: &Environment) -> Option<Names> {
    let holds_port = |name: &str| {
        let value = environment.trimmed(name).unwrap_or_default();
        value.parse::<u16>().is_ok()
    };

    let port = match name {
        // libpq reads PGPORT even if the user has not set it.
        "PGHOST" if !holds_port("PGPORT") => "PGPORT",
        name if holds_port(name) => name,
        _ => return None,
    };
    Some(Names::pair(&names::host_of(port, variables)?, port))
}

fn may_be_store(protocol: &str) -> bool {
    !GENERAL.contains(&protocol) && !NO_STORES.contains(&protocol)
}

fn has_port_of_store(endpoint: &Endpoint) -> bool {
    endpoint
        .port
        .is_some_and(|port| protocols::suggested_by(port).any(may_be_store))
}

/// Whether a word of `name` stands for a store, as in `CACHE_URL` and `TEST_REDIS`.
fn mentions_store(name: &str) -> bool {
    let is_store_word = |word: &str| {
        let protocol = family(word);
        STORE_WORDS.contains(&word) || (protocols::is_known(protocol) && may_be_store(protocol))
    };
    name.to_ascii_lowercase()
        .split(['_', '.'])
        .any(is_store_word)
}

fn holds_free_text(name: &str) -> bool {
    let last_word = name.rsplit('_').next().unwrap_or(name).to_ascii_uppercase();
    is_password_name(name) || TEXT_WORDS.contains(&&*last_word)
}

/// Whether `name` has a word for a host, as `DB_HOST` and `PGHOST` do. In `DB_OWNERSHIP`, the `IP` is no such word.
fn is_host_variable(name: &str) -> bool {
    let stem = names::stem(name);
    let last_word = stem.rsplit('_').next().unwrap_or(stem);

    stem != name && (stem.ends_with('_') || mentions_store(last_word))
}

/// Recognizes `localhost`, an IP address, and the `cache,password=…` of StackExchange.Redis.
fn is_surely_host(value: &str) -> bool {
    let first = value.split(',').next().unwrap_or_default();
    first == "localhost" || is_ip_address(first) || value.contains(",password=")
}

/// Tells a host from values such as `POSTGRES_HOST_AUTH_METHOD=trust` and `DB_SERVER_VERSION=16.2`.
fn may_be_host(name: &str, value: &str) -> bool {
    // libpq takes the directory of its socket as a host.
    if value.starts_with('/') {
        return file_type(value).is_some_and(|file| file.is_dir());
    }

    let looks_like_domain = value.contains(['.', ':']) && value.contains(char::is_alphabetic);
    looks_like_domain || (name.ends_with("HOST") && !value.is_empty())
}

/// Returns `None` if `value` is no path of a file. One character, such as the `/` of a virtual host, is not meant as one.
fn file_type(value: &str) -> Option<FileType> {
    if value.len() <= 1 {
        return None;
    }
    Some(std::fs::metadata(value).ok()?.file_type())
}
