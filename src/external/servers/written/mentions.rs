//! Tells whether any text names a server, also in a form that we cannot rewrite, such as `-h localhost -p 5432`.

use percent_encoding::percent_decode_str;

use super::{Endpoint, LOCALHOST, Written, find};

/// After one of these words, a port alone means this machine.
const PORT_WORDS: [&str; 3] = ["-p", "--port", "port"];
/// Unless one of these words names another machine for it.
const HOST_WORDS: [&str; 4] = ["-h", "--host", "host", "hostname"];

impl Written {
    pub(in crate::external) fn is_same_server(&self, other: &Written) -> bool {
        // Without a host and a port, `sqlite:///shop.db` and `file:///tmp` would be one server.
        let is_alike = self.protocol == other.protocol && self.database == other.database;
        let mut servers = self.servers();
        servers.retain(|(host, port)| port.is_some() || host != LOCALHOST || is_alike);

        let others = other.servers();
        servers.iter().any(|server| others.contains(server))
    }

    /// Whether `text` has an address of this server, or its host and its port as separate words.
    pub(in crate::external) fn is_mentioned_in(&self, text: &str) -> bool {
        // `dbname=shop` takes its server from `PGHOST`, which we redirect.
        let names_host = |address: &&Written| {
            let mut endpoints = address.endpoints.iter();
            !address.is_keywords() || endpoints.any(|endpoint| !endpoint.host.is_empty())
        };
        let addresses = find(text);
        let mut addresses = addresses.iter().filter(names_host);
        if addresses.any(|address| self.is_same_server(address)) {
            return true;
        }

        let text = percent_decode_str(text).decode_utf8_lossy().to_lowercase();
        let is_separator = |c: char| !c.is_alphanumeric() && !"-._".contains(c);
        let words = Vec::from_iter(text.split(is_separator).filter(|word| !word.is_empty()));

        let servers = self.servers();
        servers
            .iter()
            .any(|(host, port)| port.is_some_and(|port| have_server(&words, host, port)))
    }

    /// Whether `value` is just the port of this server, and a client can also find its host: it is this machine, or one
    /// of the `other_values`.
    pub(in crate::external) fn has_port(&self, value: &str, other_values: &[&str]) -> bool {
        let Ok(number) = value.trim().parse::<u16>() else {
            return false;
        };

        let is_known = |host: &str| {
            let mut values = other_values.iter();
            host == LOCALHOST || values.any(|other| other.trim().eq_ignore_ascii_case(host))
        };
        let servers = self.servers();
        servers
            .iter()
            .any(|(host, port)| *port == Some(number) && is_known(host))
    }
}

fn have_server(words: &[&str], host: &str, port: u16) -> bool {
    let port = port.to_string();
    let with_option = format!("-p{port}");

    let is_host = |word: &&str| {
        let endpoint = Endpoint {
            host: (*word).to_owned(),
            port: None,
        };
        endpoint.canonical_host() == host
    };
    let has_host = words.iter().any(is_host);
    let has_port = words.contains(&&*port);

    let is_port_option = |pair: &[&str]| PORT_WORDS.contains(&pair[0]) && pair[1] == port;
    let has_port_option = words.contains(&&*with_option) || words.windows(2).any(is_port_option);

    let is_implied = host == LOCALHOST && !has_domain_for_each_port(words);

    (has_host && has_port) || (has_port_option && (has_host || is_implied))
}

/// Recognizes `{"host": "db.example", "port": 5432}`. A host without a dot may be a variable, or a part of a path.
fn has_domain_for_each_port(words: &[&str]) -> bool {
    let is_domain = |word: &str| word.trim_matches('.').contains('.');
    let is_host_option = |pair: &&[&str]| HOST_WORDS.contains(&pair[0]) && is_domain(pair[1]);

    let domains = words.windows(2).filter(is_host_option).count();
    let ports = words
        .iter()
        .filter(|word| PORT_WORDS.contains(*word))
        .count();
    domains >= ports.max(1)
}
