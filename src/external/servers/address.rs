//! Decides whether the proxy may stand in front of a user's server. Nothing here opens a socket or asks for a name.
//!
//! `url` or `keywords` takes the user's text apart, and the rules here are the same for both. The command gets that text
//! back with only the host and the port replaced, because each client library reads the rest in its own way. No error
//! quotes the text, since it may hold a password.

use std::net::IpAddr;

use super::{keywords, url};
use crate::base::secrets::{Secrets, is_secret_name};

/// With one of these settings, a client connects to another place than the host and the port.
pub(super) const OTHER_WAYS: [&str; 16] = [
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
const DEFAULT_PORTS: [(&str, u16); 36] = [
    ("amqp", 5672),
    ("amqps", 5671),
    ("beanstalkd", 11300),
    ("bolt", 7687),
    ("cassandra", 9042),
    ("clickhouse", 9000),
    ("cockroachdb", 26257),
    ("couchdb", 5984),
    ("elasticsearch", 9200),
    ("etcd", 2379),
    ("http", 80),
    ("https", 443),
    ("imap", 143),
    ("kafka", 9092),
    ("ldap", 389),
    ("ldaps", 636),
    ("mariadb", 3306),
    ("memcached", 11211),
    ("mongodb", 27017),
    ("mqtt", 1883),
    ("mqtts", 8883),
    ("mysql", 3306),
    ("nats", 4222),
    ("neo4j", 7687),
    ("oracle", 1521),
    ("postgres", 5432),
    ("pulsar", 6650),
    ("redis", 6379),
    ("rediss", 6379),
    ("smtp", 25),
    ("smtps", 465),
    ("sqlserver", 1433),
    ("valkey", 6379),
    ("valkeys", 6379),
    ("ws", 80),
    ("wss", 443),
];
pub(super) const FORM: &str = "write it as SCHEME://USER:PASSWORD@HOST:PORT/PATH, such as postgresql://app@localhost:5432/shop, or as host=localhost port=5432 dbname=shop";
pub(super) const ONE_WAY: &str =
    "give the server one host and one port, so that the command cannot avoid the proxy";
pub(super) const NEEDS_TCP: &str =
    "the proxy needs TCP: give the server the host localhost and a port, and let it listen there";
/// The protocol of a server whose address does not tell it.
pub(super) const UNKNOWN: &str = "tcp";

/// Returns the value of an environment variable.
pub(super) type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// What is wrong with an address, as the end of a sentence about it, and the next step.
#[derive(Debug, PartialEq)]
pub(super) struct Refusal(pub(super) String, pub(super) &'static str);

pub(super) fn refuse<T>(what: &str, hint: &'static str) -> Result<T, Refusal> {
    Err(Refusal(what.to_owned(), hint))
}

/// A text taken apart, before any rule is applied.
#[derive(Default)]
pub(super) struct Parts {
    pub(super) protocol: String,
    /// Whether libpq may be the client, which also reads variables.
    pub(super) may_be_libpq: bool,
    /// The host, perhaps with a port after it.
    pub(super) host: String,
    /// A port that stands apart from the host.
    pub(super) port: Option<String>,
    pub(super) user: String,
    pub(super) database: String,
    /// The names are [`plain`], and the values are decoded.
    pub(super) settings: Vec<(String, String)>,
    /// Each secret in each spelling that a client may print.
    pub(super) secrets: Vec<String>,
    /// What the command gets.
    pub(super) pieces: Vec<Piece>,
}

pub(super) enum Piece {
    Text(String),
    Host,
    Port,
}

pub(super) struct Address {
    parts: Parts,
    pub(super) host: String,
    pub(super) port: u16,
}

/// Makes one name of `SSL Mode`, `ssl_mode` and `sslmode`.
pub(super) fn plain(name: &str) -> String {
    name.replace([' ', '_', '-'], "").to_ascii_lowercase()
}

/// Gives each protocol one name, whatever a library calls it.
pub(super) fn protocol(name: &str) -> &str {
    match name {
        "postgresql" | "postgis" | "pgsql" | "psql" | "pg" | "pgx" | "ecto" => "postgres",
        "mysql2" | "mysqlgis" | "trilogy" => "mysql",
        "mssql" => "sqlserver",
        "mongo" => "mongodb",
        "memcache" | "pymemcache" => "memcached",
        "pyamqp" | "rabbitmq" => "amqp",
        "" => UNKNOWN,
        name => name,
    }
}

pub(super) fn default_port(protocol: &str) -> Option<u16> {
    let found = DEFAULT_PORTS.iter().find(|(name, _)| *name == protocol);
    found.map(|(_, port)| *port)
}

/// Whether `port` is the usual one of a protocol that is `wanted`. Many web servers use 9000 too.
pub(super) fn is_usual_port_of(port: u16, wanted: fn(&str) -> bool) -> bool {
    let is_usual = |(name, usual): &(&str, u16)| *usual == port && wanted(name);
    port != 9000 && DEFAULT_PORTS.iter().any(is_usual)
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
        let settings = self.settings.iter();
        let named = settings.filter_map(|(name, value)| is_secret_name(name).then_some(value));
        let public = [&*self.user, &self.protocol, &self.database];
        for secret in named.chain(&self.secrets) {
            secrets.add(secret, &public);
        }
    }

    fn setting(&self, wanted: &str) -> Option<String> {
        let mut settings = self.settings.iter();
        Some(settings.rfind(|(name, _)| name == wanted)?.1.clone())
    }

    fn check_one_way(&self, variables: Variables) -> Result<(), Refusal> {
        let second_host = self.setting("host");
        if self.host.is_empty() && second_host.is_none()
            || self.host.starts_with(['/', '@'])
            || second_host.is_some_and(|host| host.starts_with('/'))
        {
            return refuse("has no host, or names a Unix socket", NEEDS_TCP);
        }
        if self.host.contains(',') {
            return refuse("names several hosts", ONE_WAY);
        }
        // MongoDB's client then stays with the one host.
        let is_direct = self.setting("directconnection").as_deref() == Some("true");
        let is_way =
            |name: &&str| self.setting(name).is_some() && !(is_direct && *name == "replicaset");
        if let Some(name) = OTHER_WAYS.into_iter().find(is_way) {
            let what = format!("has the parameter {name}=, which is a second way to a server");
            return match name {
                "replicaset" => refuse(&what, "add the parameter directConnection=true"),
                _ => refuse(&what, ONE_WAY),
            };
        }
        let is_set = |name: &&str| self.may_be_libpq && variables(name).is_some();
        match crate::external::stores::postgres::OTHER_WAYS_OF_LIBPQ
            .into_iter()
            .find(is_set)
        {
            Some(name) => refuse(
                &format!("may lose its host to the variable {name}"),
                "unset that variable, or make it empty",
            ),
            None => Ok(()),
        }
    }

    /// Returns the host, and the port after it.
    pub(super) fn split_host(&self) -> Option<(&str, Option<&str>)> {
        let bracketed = self
            .host
            .strip_prefix('[')
            .and_then(|it| it.split_once(']'));
        let (host, rest) = match bracketed {
            Some((host, rest)) if host.parse::<IpAddr>().is_ok() => (host, rest),
            _ if self.host.parse::<IpAddr>().is_ok() => (&*self.host, ""),
            _ => (self.host).split_at(self.host.find(':').unwrap_or(self.host.len())),
        };
        let is_in_name = |c: char| c.is_ascii_alphanumeric() || "-._:".contains(c);
        let port = match rest {
            "" | ":" => None,
            rest => Some(rest.strip_prefix(':')?),
        };
        (!host.is_empty() && host.chars().all(is_in_name)).then_some((host, port))
    }
}

impl Address {
    pub(super) fn parse(text: &str, variables: Variables) -> Result<Address, Refusal> {
        Address::new(Parts::read(text)?, variables)
    }

    pub(super) fn new(parts: Parts, variables: Variables) -> Result<Address, Refusal> {
        parts.check_one_way(variables)?;
        let Some((host, port)) = parts.split_host() else {
            return refuse("has no valid host", FORM);
        };
        let of_libpq = || variables("PGPORT").filter(|_| parts.protocol == "postgres");
        let given = port
            .map(str::to_owned)
            .or(parts.port.clone())
            .or_else(of_libpq);
        let port = match (given.map(|it| it.parse())).or(default_port(&parts.protocol).map(Ok)) {
            Some(Ok(port @ 1..)) => port,
            Some(_) => return refuse("has no valid port", "give one number from 1 to 65535"),
            None => {
                return refuse(
                    "has no port, and its protocol has no usual one",
                    "add the port",
                );
            }
        };
        // A server that listens on all addresses prints these, and people copy them.
        let host = match host {
            "0.0.0.0" => "127.0.0.1".to_owned(),
            "::" => "::1".to_owned(),
            host => host.to_ascii_lowercase(),
        };
        Ok(Address { parts, host, port })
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
        let setting = |name, variable| self.parts.setting(name).or_else(|| variables(variable));
        let is_optional = |value: &str| {
            ["disable", "allow", "prefer", "false", "0"].contains(&&*value.to_ascii_lowercase())
        };
        let modes = [
            ("sslmode", "PGSSLMODE"),
            ("ssl", "PGREQUIRESSL"),
            ("requiressl", "PGREQUIRESSL"),
            ("gssencmode", "PGGSSENCMODE"),
            ("channelbinding", "PGCHANNELBINDING"),
        ];
        let mut values = modes
            .into_iter()
            .filter_map(|(name, variable)| setting(name, variable));
        values.any(|value| !is_optional(&value))
            || setting("sslcert", "PGSSLCERT").is_some()
            || setting("sslrootcert", "PGSSLROOTCERT").is_some_and(|it| it == "system")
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
        let database = &self.parts.database;
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        let path = match !database.is_empty() && database.chars().all(is_plain) {
            true => format!("/{database}"),
            false => String::new(),
        };
        match host.contains(':') {
            true => format!("{scheme}://[{host}]:{port}{path}"),
            false => format!("{scheme}://{host}:{port}{path}"),
        }
    }
}
