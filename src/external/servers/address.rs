//! Decides whether the proxy may stand in front of a user's server. Nothing here opens a socket or resolves a name.
//!
//! A client that reaches the server without the proxy meets no fault, and would pass every test. So an [`Address`] has
//! exactly one host and one TCP port, and no setting or variable that overrides them.

use std::net::IpAddr;

use super::parts::{HINT_FORM, HINT_ONE_HOST, HINT_TCP, Parts, Piece, Refusal, refuse};
use super::protocols::{UNKNOWN, default_port};
use crate::base::secrets::Secrets;
use crate::external::stores::postgres::OTHER_WAYS_OF_LIBPQ;

/// With one of these settings, a client connects to another place than the host and the port.
pub(super) const ROUTING_KEYS: [&str; 16] = [
    "host",
    "hostaddr",
    "port",
    "service",
    "socket",
    "socketpath",
    "unixsocket",
    "unixsock",
    "socketfactory",
    "pghost",
    "pgport",
    "replicaset",
    "servername",
    "portnumber",
    "instancename",
    "failoverpartner",
];

/// The settings with which a client of PostgreSQL may require encryption, each with the variable that is its default.
const ENCRYPTION_MODES: [(&str, &str); 5] = [
    ("sslmode", "PGSSLMODE"),
    ("ssl", "PGREQUIRESSL"),
    ("requiressl", "PGREQUIRESSL"),
    ("gssencmode", "PGGSSENCMODE"),
    ("channelbinding", "PGCHANNELBINDING"),
];
/// The values of those settings that allow a connection without encryption.
const OPTIONAL_ENCRYPTION: [&str; 5] = ["disable", "allow", "prefer", "false", "0"];

/// Returns the value of an environment variable.
pub(super) type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// An address that the proxy can serve.
pub(super) struct Address {
    parts: Parts,
    pub(super) host: String,
    pub(super) port: u16,
}

impl Address {
    pub(super) fn parse(text: &str, variables: Variables) -> Result<Address, Refusal> {
        Address::new(Parts::read(text)?, variables)
    }

    pub(super) fn new(parts: Parts, variables: Variables) -> Result<Address, Refusal> {
        check_one_tcp_host(&parts)?;
        check_routing_settings(&parts)?;
        if parts.may_be_libpq {
            check_libpq_variables(variables)?;
        }

        let Some((host, port_after_host)) = parts.split_host() else {
            return refuse("has no valid host", HINT_FORM);
        };
        let port = choose_port(&parts, port_after_host, variables)?;

        // A server that listens on all addresses prints these, and people copy them.
        let host = match host {
            "0.0.0.0" => "127.0.0.1".to_owned(),
            "::" => "::1".to_owned(),
            host => host.to_ascii_lowercase(),
        };
        Ok(Address { parts, host, port })
    }

    pub(super) fn protocol(&self) -> &str {
        &self.parts.protocol
    }

    pub(super) fn add_secrets(&self, secrets: &mut Secrets) {
        self.parts.add_secrets(secrets);
    }

    /// Only these names cannot lead to another machine, whatever DNS says.
    pub(super) fn is_loopback(&self) -> bool {
        let address = self.host.parse::<IpAddr>();
        self.host == "localhost" || address.is_ok_and(|ip| ip.to_canonical().is_loopback())
    }

    /// Whether a client of PostgreSQL would give up without encryption.
    pub(super) fn requires_encryption(&self, variables: Variables) -> bool {
        let setting = |key: &str, variable: &str| match self.parts.setting(key) {
            Some(value) => Some(value.to_owned()),
            None => variables(variable),
        };

        let has_strict_mode = ENCRYPTION_MODES
            .iter()
            .filter_map(|(key, variable)| setting(key, variable))
            .any(|mode| !OPTIONAL_ENCRYPTION.contains(&&*mode.to_ascii_lowercase()));
        let has_certificate = setting("sslcert", "PGSSLCERT").is_some();
        let verifies_server = setting("sslrootcert", "PGSSLROOTCERT").as_deref() == Some("system");

        has_strict_mode || has_certificate || verifies_server
    }

    /// Returns the host under which the command reaches the proxy.
    pub(super) fn front_host(&self) -> &'static str {
        // To a client of MySQL, `localhost` means the Unix socket. Others may need it for a certificate or a file of
        // passwords. A plain HOST:PORT keeps it too.
        let may_be_mysql = match &*self.parts.protocol {
            "mysql" | "mariadb" => true,
            protocol => protocol == UNKNOWN && self.parts.may_be_libpq,
        };
        if self.host == "localhost" && !may_be_mysql {
            "localhost"
        } else {
            "127.0.0.1"
        }
    }

    /// Returns the whole text, leading to `port` on this machine.
    pub(super) fn through(&self, port: u16) -> String {
        let fill = |piece: &Piece| match piece {
            Piece::Text(text) => text.clone(),
            Piece::Host => self.front_host().to_owned(),
            Piece::Port => port.to_string(),
        };
        self.parts.pieces.iter().map(fill).collect()
    }

    /// Returns a URL at `host` and `port` that may be printed: it has no user, no password and no parameters.
    pub(super) fn public(&self, host: &str, port: u16) -> String {
        let scheme = match &*self.parts.protocol {
            "postgres" => "postgresql",
            protocol => protocol,
        };
        let mut url = if host.contains(':') {
            format!("{scheme}://[{host}]:{port}")
        } else {
            format!("{scheme}://{host}:{port}")
        };

        let database = &self.parts.database;
        let is_name_char = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        if !database.is_empty() && database.chars().all(is_name_char) {
            url += &format!("/{database}");
        }
        url
    }
}

fn check_one_tcp_host(parts: &Parts) -> Result<(), Refusal> {
    let host_setting = parts.setting("host");
    let has_no_host = parts.host.is_empty() && host_setting.is_none();
    // `@` begins the name of an abstract socket.
    let is_socket = parts.host.starts_with(['/', '@'])
        || host_setting.is_some_and(|host| host.starts_with('/'));

    if has_no_host || is_socket {
        return refuse("has no host, or names a Unix socket", HINT_TCP);
    }
    if parts.host.contains(',') {
        return refuse("names several hosts", HINT_ONE_HOST);
    }
    Ok(())
}

fn check_routing_settings(parts: &Parts) -> Result<(), Refusal> {
    for key in ROUTING_KEYS {
        if parts.setting(key).is_none() {
            continue;
        }

        let hint = match key {
            // MongoDB's client then stays with the one host.
            "replicaset" if parts.setting("directconnection") == Some("true") => continue,
            "replicaset" => "add the parameter directConnection=true",
            _ => HINT_ONE_HOST,
        };
        let problem = format!("has the parameter {key}=, which is a second way to a server");
        return refuse(&problem, hint);
    }
    Ok(())
}

fn check_libpq_variables(variables: Variables) -> Result<(), Refusal> {
    for name in OTHER_WAYS_OF_LIBPQ {
        if variables(name).is_some() {
            let problem = format!("may lose its host to the variable {name}");
            return refuse(&problem, "unset that variable, or make it empty");
        }
    }
    Ok(())
}

/// Takes the first port that is given: after the host, apart from it, in `PGPORT`, or as the default of the protocol.
fn choose_port(
    parts: &Parts,
    after_host: Option<&str>,
    variables: Variables,
) -> Result<u16, Refusal> {
    let mut given = after_host.or(parts.port.as_deref()).map(str::to_owned);
    if given.is_none() && parts.protocol == "postgres" {
        given = variables("PGPORT");
    }

    let Some(given) = given else {
        return match default_port(&parts.protocol) {
            Some(port) => Ok(port),
            None => refuse(
                "has no port, and its protocol has no usual one",
                "add the port",
            ),
        };
    };
    match given.parse() {
        Ok(port @ 1..) => Ok(port),
        _ => refuse("has no valid port", "give one number from 1 to 65535"),
    }
}
