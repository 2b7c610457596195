//! An address as the user wrote it in a variable. [`search`] finds such addresses in a value, and [`rewrite`] points
//! them at another server. [`mentions`] also finds those that we cannot rewrite.
//!
//! `address` refuses each form that the proxy cannot serve. This module must accept them all, because the command must
//! not get the user's server in any form.

mod mentions;
mod rewrite;
mod search;
#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::ops::Range;

use super::keywords::Separator;
use super::parts::normalize_key;
use super::protocols::{UNKNOWN, default_port};
pub(super) use rewrite::Target;
pub(super) use search::{find, find_urls, parse_url};

const SQL_SERVER: &str = "sqlserver";
const LOCALHOST: &str = "localhost";

/// One address. A part that it does not have is empty.
#[derive(Clone, Default)]
pub(in crate::external) struct Written {
    /// Where the address stands in the value of its variable.
    pub(super) span: Range<usize>,
    pub(super) form: Form,
    /// The scheme of a URL, such as `postgresql+asyncpg`, or PHP's driver, such as `pgsql:`.
    scheme: String,
    /// The [family](super::protocols::family) of the protocol.
    pub(super) protocol: String,
    /// The `user:password` of a URL.
    pub(super) userinfo: String,
    pub(super) endpoints: Vec<Endpoint>,
    pub(in crate::external) database: String,
    /// The parameters of a URL, or all keys and values of a connection string, in the user's spelling.
    settings: Vec<(String, String)>,
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Form {
    /// `localhost:5432`
    #[default]
    Bare,
    /// `postgresql://app@localhost/shop`
    Url,
    /// `redis+unix:///run/redis.sock`. The path of the socket takes the place of the database.
    Socket,
    /// The `tcp(HOST:PORT)` or `unix(PATH)` of Go's driver for MySQL.
    Go,
    /// `host=localhost dbname=shop`
    Keywords(Separator),
}

#[derive(Clone, Default)]
pub(super) struct Endpoint {
    pub(super) host: String,
    pub(super) port: Option<u16>,
}

impl Endpoint {
    /// Returns the host in lower case, and `localhost` for a loopback or unspecified address, and for a Unix socket.
    fn canonical_host(&self) -> String {
        let host = self.host.trim_matches(['[', ']']).to_ascii_lowercase();
        // libpq takes its socket if there is no host. In a URL, the path of a socket begins with `%2F`.
        let is_socket = host.is_empty() || host.starts_with(['/', '%']);
        let ip = host.parse::<IpAddr>().map(|ip| ip.to_canonical());
        let is_local_ip = ip.is_ok_and(|ip| ip.is_loopback() || ip.is_unspecified());
        let is_local_name = host.trim_end_matches('.') == LOCALHOST;

        if is_socket || is_local_ip || is_local_name {
            return LOCALHOST.to_owned();
        }
        host
    }
}

impl Written {
    pub(super) fn bare(host: &str, port: Option<u16>, protocol: &str) -> Written {
        let host = host.to_owned();
        Written {
            protocol: protocol.to_owned(),
            endpoints: vec![Endpoint { host, port }],
            ..Written::default()
        }
    }

    /// Returns the last value of one of the normalized `keys`, without its quotes.
    pub(super) fn setting(&self, keys: &[&str]) -> Option<&str> {
        let (_, value) = self
            .settings
            .iter()
            .rfind(|(key, _)| is_one_of(key, keys))?;
        Some(value.trim_matches(['\'', '"']))
    }

    pub(super) fn has_setting(&self, keys: &[&str]) -> bool {
        self.setting(keys).is_some()
    }

    fn is_keywords(&self) -> bool {
        matches!(self.form, Form::Keywords(_))
    }

    /// Returns each host with its port, in a spelling that is equal for all addresses of one server.
    pub(in crate::external) fn servers(&self) -> Vec<(String, Option<u16>)> {
        let is_libpq = self.is_keywords() && self.protocol == UNKNOWN;
        let default = default_port(if is_libpq { "postgres" } else { &self.protocol });

        let server = |endpoint: &Endpoint| match self.form {
            Form::Socket => (self.database.clone(), None),
            _ => (endpoint.canonical_host(), endpoint.port.or(default)),
        };
        self.endpoints.iter().map(server).collect()
    }

    pub(super) fn local_ports(&self) -> Vec<u16> {
        let servers = self.servers().into_iter();
        let local = servers.filter(|(host, _)| host == LOCALHOST);
        local.filter_map(|(_, port)| port).collect()
    }
}

/// Whether `key`, in the user's spelling, is one of the normalized `keys`.
fn is_one_of(key: &str, keys: &[&str]) -> bool {
    keys.contains(&&*normalize_key(key))
}

/// Whether libpq, and so `psql`, reads `text` as a URL.
pub(crate) fn is_url_of_libpq(text: &str) -> bool {
    text.starts_with("postgresql://") || text.starts_with("postgres://")
}
