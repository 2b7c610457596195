//! Finds the variables that lead to a server, and guesses whether that is a *store*: a database or a message broker.
//!
//! A [`Way`] is one variable, such as `DATABASE_URL`, or one pair, such as `DB_HOST` and `DB_PORT`. The guard in
//! `external/guard.rs` keeps a command away from the user's stores, and leaves the other ways alone.
//!
//! Mostly the value tells what is behind it. A plain host and port, or a URL of HTTP, may be anything, so there the
//! name of the variable and the default ports help.

use std::fs::FileType;
use std::os::unix::fs::FileTypeExt;

use super::keywords::{DATABASE_KEYS, USER_KEYS};
use super::parts::is_ip_address;
use super::protocols::{self, UNKNOWN, family};
use super::unrelated::is_unrelated;
use super::written::{self, Endpoint, Form, Written};
use super::{Environment, Names, names};
use crate::base::secrets::is_password_name;

/// These protocols never lead to a store.
const NO_STORES: [&str; 20] = [
    "file", "ftp", "git", "gs", "imap", "ldap", "ldaps", "s3", "sftp", "smtp", "smtps", "socks",
    "socks4", "socks4a", "socks5", "socks5h", "sqlite", "sqlite3", "ssh", "udp",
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
const TEXT_WORDS: [&str; 7] = ["IMAGE", "KEY", "NAME", "PREFIX", "SECRET", "TAG", "TOKEN"];

/// One variable, or a pair, with all addresses that it holds.
#[derive(Clone)]
pub(in crate::external) enum Way {
    Variable {
        name: String,
        text: String,
        addresses: Vec<Written>,
    },
    /// `host` and `port` are the names of the variables.
    Pair {
        host: String,
        port: String,
        address: Option<Written>,
    },
}

/// What an address itself tells about its server.
enum AddressKind {
    Keywords,
    General,
    NeverStore,
    KnownStore,
    UnknownScheme,
}

impl AddressKind {
    fn of(address: &Written) -> AddressKind {
        let protocol = &*address.protocol;
        if matches!(address.form, Form::Keywords(_)) {
            AddressKind::Keywords
        } else if GENERAL.contains(&protocol) {
            AddressKind::General
        } else if NO_STORES.contains(&protocol) {
            AddressKind::NeverStore
        } else if protocols::is_known(protocol) {
            AddressKind::KnownStore
        } else {
            AddressKind::UnknownScheme
        }
    }
}

impl Way {
    pub(in crate::external) fn of(names: Names, environment: &Environment) -> Way {
        match names {
            Names::Whole(name) => {
                let text = environment.trimmed(&name).unwrap_or_default();
                let addresses = addresses_of_variable(&name, &text);
                Way::Variable {
                    name,
                    text,
                    addresses,
                }
            }
            Names::Pair { host, port } => {
                let address = address_of_pair(&host, &port, environment);
                Way::Pair {
                    host,
                    port,
                    address,
                }
            }
        }
    }

    /// Returns a way for each pair of `environment`, and then one for each of its variables.
    pub(in crate::external) fn all(environment: &Environment) -> Vec<Way> {
        let mut variables: Vec<&String> = environment.names().collect();
        variables.retain(|name| !is_unrelated(name, &environment.get(name).unwrap_or_default()));

        let pairs = variables
            .iter()
            .filter_map(|name| pair_at(name, &variables, environment));
        let singles = variables.iter().map(|name| Names::Whole(name.to_string()));

        pairs
            .chain(singles)
            .map(|names| Way::of(names, environment))
            .collect()
    }

    pub(in crate::external) fn names(&self) -> Names {
        match self {
            Way::Variable { name, .. } => Names::Whole(name.clone()),
            Way::Pair { host, port, .. } => Names::pair(host, port),
        }
    }

    pub(in crate::external) fn addresses(&self) -> &[Written] {
        match self {
            Way::Variable { addresses, .. } => addresses.as_slice(),
            Way::Pair { address, .. } => address.as_slice(),
        }
    }

    /// Whether the name of the variable, or that of the pair's host, mentions a store.
    fn is_named_as_store(&self) -> bool {
        let (Way::Variable { name, .. } | Way::Pair { host: name, .. }) = self;
        mentions_store(names::stem(name))
    }

    /// Guesses whether `address`, one of this way, leads to a store. A wrong "no" can let a command reach the user's
    /// data.
    pub(in crate::external) fn leads_to_store(&self, address: &Written) -> bool {
        let is_named_as_store = self.is_named_as_store();

        match AddressKind::of(address) {
            // `host=…` alone may configure anything, so a name or a further setting must suggest a store.
            AddressKind::Keywords => {
                is_named_as_store
                    || address.has_setting(&DATABASE_KEYS)
                    || address.has_setting(&USER_KEYS)
                    || address.has_setting(&["port"])
            }
            // The protocol tells nothing, so the name or a default port decides.
            AddressKind::General => {
                is_named_as_store || address.endpoints.iter().any(has_port_of_store)
            }
            // The protocol decides, whatever the name says.
            AddressKind::NeverStore => false,
            AddressKind::KnownStore => true,
            // A scheme without a server, such as `memory://` or `myapp://login`, needs no connection.
            AddressKind::UnknownScheme => address.endpoints.iter().any(|endpoint| {
                endpoint.port.is_some() || (is_named_as_store && !endpoint.host.is_empty())
            }),
        }
    }

    /// Whether nothing tells what is behind an address, as with a host and a port.
    pub(in crate::external) fn is_unclear(&self) -> bool {
        self.addresses()
            .iter()
            .any(|address| GENERAL.contains(&&*address.protocol))
    }

    /// Whether the variable has only the host of a store, or the path of its socket. It then has no room for a port.
    ///
    /// | variable | result | why |
    /// |---|---|---|
    /// | `REDIS=localhost` | yes | the value shows a host |
    /// | `DB_NAME=localhost` | no | the variable holds free text |
    /// | `DB_HOST=postgres` | yes | the name shows a host |
    /// | `DB_SERVER_VERSION=16.2` | no | the value does not fit a host |
    /// | `DB_SOCKET=/run/db.sock` | yes | if that file is a socket |
    /// | `API_HOST=localhost` | no | the name mentions no store |
    pub(in crate::external) fn is_without_port(&self) -> bool {
        let Way::Variable {
            name,
            text,
            addresses,
        } = self
        else {
            return false;
        };
        if !addresses.is_empty() || !self.is_named_as_store() {
            return false;
        }

        let is_host_by_value = || is_unmistakable_host(text) && !holds_free_text(name);
        let is_host_by_name = || has_host_word(name) && value_fits_host(name, text);
        let is_socket = || file_type(text).is_some_and(|file| file.is_socket());
        is_host_by_value() || is_host_by_name() || is_socket()
    }
}

fn addresses_of_variable(name: &str, value: &str) -> Vec<Written> {
    let mut addresses = written::find(value);
    // `shop:2024` may be a password or a prefix.
    if holds_free_text(name) {
        addresses.retain(|address| address.form != Form::Bare);
    }

    // `--host=db --port=5432` are options of some program, which would refuse the keys that we add.
    if value.starts_with('-') {
        addresses.retain(|address| !matches!(address.form, Form::Keywords(_)));
    }
    addresses
}

/// Takes the names of two variables. Returns `None` if they name no server.
fn address_of_pair(host: &str, port: &str, environment: &Environment) -> Option<Written> {
    let has_database = host == "PGHOST" && environment.get("PGDATABASE").is_some();
    if environment.get(host).is_none() && environment.get(port).is_none() && !has_database {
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
        // With only a database, it takes its default server.
        "PGDATABASE" if !holds_port("PGPORT") && environment.get("PGHOST").is_none() => "PGPORT",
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
fn has_host_word(name: &str) -> bool {
    // The stem is the text before letters such as `HOST` or `IP`, or the whole name if it has none.
    let stem = names::stem(name);
    if stem == name {
        return false;
    }

    let last_word = stem.rsplit('_').next().unwrap_or(stem);
    let follows_underscore = stem.ends_with('_');
    let follows_store = mentions_store(last_word);
    follows_underscore || follows_store
}

/// Recognizes `localhost`, an IP address, and the `cache,password=…` of StackExchange.Redis.
fn is_unmistakable_host(value: &str) -> bool {
    let first = value.split(',').next().unwrap_or_default();
    first == "localhost" || is_ip_address(first) || value.contains(",password=")
}

/// Tells a host from values such as `POSTGRES_HOST_AUTH_METHOD=trust` and `DB_SERVER_VERSION=16.2`.
fn value_fits_host(name: &str, value: &str) -> bool {
    // libpq takes the directory of its socket as a host.
    if value.starts_with('/') {
        return file_type(value).is_some_and(|file| file.is_dir());
    }

    let looks_like_domain = value.contains(['.', ':']) && value.contains(char::is_alphabetic);
    looks_like_domain || (name.ends_with("HOST") && !value.is_empty())
}

/// Returns `None` if `value` is no path of a file. One character, such as the `/` of a virtual host, is not meant as
/// one.
fn file_type(value: &str) -> Option<FileType> {
    if value.len() <= 1 {
        return None;
    }
    Some(std::fs::metadata(value).ok()?.file_type())
}
