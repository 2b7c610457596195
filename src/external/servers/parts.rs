//! The address of a user's server, taken apart. [`url`] and [`keywords`] parse its two forms into the same [`Parts`].
//!
//! The command gets the user's text back with only the host and the port replaced, because each client library reads
//! the rest in its own way. No [`Refusal`] quotes the text, since it may hold a password.

use std::net::IpAddr;

use super::{keywords, url};
use crate::base::secrets::{Secrets, is_secret_name};

pub(super) const HINT_FORM: &str = "write it as SCHEME://USER:PASSWORD@HOST:PORT/PATH, \
    such as postgresql://app@localhost:5432/shop, or as host=localhost port=5432 dbname=shop";
pub(super) const HINT_ONE_HOST: &str =
    "give the server one host and one port, so that the command cannot avoid the proxy";
pub(super) const HINT_TCP: &str =
    "the proxy needs TCP: give the server the host localhost and a port, and let it listen there";

/// Why the proxy cannot serve an address.
#[derive(Debug, PartialEq)]
pub(super) struct Refusal {
    /// The end of a sentence about the address, such as "names several hosts".
    pub(super) problem: String,
    pub(super) hint: &'static str,
}

pub(super) fn refuse<T>(problem: &str, hint: &'static str) -> Result<T, Refusal> {
    let problem = problem.to_owned();
    Err(Refusal { problem, hint })
}

/// An address that is parsed, but not yet validated. A part that the text does not have is empty.
#[derive(Default)]
pub(super) struct Parts {
    pub(super) protocol: String,
    /// Whether the client may be libpq, PostgreSQL's C library, which also reads variables such as `PGSERVICE`.
    pub(super) may_be_libpq: bool,
    /// The host, perhaps with a port after it.
    pub(super) host: String,
    /// A port that stands apart from the host.
    pub(super) port: Option<String>,
    pub(super) user: String,
    pub(super) database: String,
    /// The keys are [normalized](normalize_key), and the values are decoded.
    pub(super) settings: Vec<(String, String)>,
    /// Each secret in each spelling that a client may print.
    pub(super) secrets: Vec<String>,
    /// The template of the text that the command gets.
    pub(super) pieces: Vec<Piece>,
}

/// Literal text, or a placeholder for the host or the port of the proxy.
pub(super) enum Piece {
    Text(String),
    Host,
    Port,
}

impl Piece {
    pub(super) fn text(text: &str) -> Piece {
        Piece::Text(text.to_owned())
    }
}

/// Makes one key of `SSL Mode`, `ssl_mode` and `sslmode`.
pub(super) fn normalize_key(key: &str) -> String {
    key.replace([' ', '_', '-'], "").to_ascii_lowercase()
}

impl Parts {
    pub(super) fn read(text: &str) -> Result<Parts, Refusal> {
        let text = text.trim();
        let before_scheme = text.split("://").next().unwrap_or_default();

        if before_scheme.contains('=') {
            keywords::read(text)
        } else {
            url::read(text)
        }
    }

    pub(super) fn add_secrets(&self, secrets: &mut Secrets) {
        let public = [&*self.user, &self.protocol, &self.database];

        for (key, value) in &self.settings {
            if is_secret_name(key) {
                secrets.add(value, &public);
            }
        }
        for secret in &self.secrets {
            secrets.add(secret, &public);
        }
    }

    /// Returns the last value of the setting `wanted`.
    pub(super) fn setting(&self, wanted: &str) -> Option<&str> {
        let (_, value) = self.settings.iter().rfind(|(key, _)| key == wanted)?;
        Some(value)
    }

    /// Splits `localhost:5432` or `[::1]:5432` into the host and the port, if there is one. `None` if the host is
    /// invalid.
    pub(super) fn split_host(&self) -> Option<(&str, Option<&str>)> {
        let (host, rest) = split_after_host(&self.host);
        let is_host_char = |c: char| c.is_ascii_alphanumeric() || "-._:".contains(c);
        if host.is_empty() || !host.chars().all(is_host_char) {
            return None;
        }

        let port = match rest {
            "" | ":" => None,
            rest => Some(rest.strip_prefix(':')?),
        };
        Some((host, port))
    }
}

/// Returns the host at the start of `text` without its brackets, and what follows it.
fn split_after_host(text: &str) -> (&str, &str) {
    if let Some(inside) = text.strip_prefix('[')
        && let Some((host, rest)) = inside.split_once(']')
        && is_ip_address(host)
    {
        return (host, rest);
    }

    // The colons of a bare IPv6 address begin no port.
    if is_ip_address(text) {
        return (text, "");
    }
    text.split_at(text.find(':').unwrap_or(text.len()))
}

pub(super) fn is_ip_address(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok()
}
