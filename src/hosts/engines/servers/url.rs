//! Reads the URL of a user's server, and decides whether the proxy may stand in front of it. Nothing here opens a socket
//! or asks for a name.
//!
//! The text stays as the user wrote it, because each client library reads URLs in its own way. Only the host and the
//! port are replaced. No error quotes the URL, since it may hold a password.

use std::net::IpAddr;
use std::ops::Range;

use percent_encoding::percent_decode_str;

/// With one of these parameters, a client connects to another place than the host and the port.
const OTHER_WAYS: [&str; 12] = [
    "host",
    "hostaddr",
    "port",
    "service",
    "socket",
    "socketpath",
    "unix_socket",
    "unix_sock",
    "socketfactory",
    "pghost",
    "pgport",
    "replicaset",
];
/// With one of these variables, libpq may do so.
pub(crate) const OTHER_WAYS_OF_LIBPQ: [&str; 2] = ["PGHOSTADDR", "PGSERVICE"];
const DEFAULT_PORTS: [(&str, u16); 17] = [
    ("amqp", 5672),
    ("amqps", 5671),
    ("http", 80),
    ("https", 443),
    ("mariadb", 3306),
    ("memcached", 11211),
    ("mongodb", 27017),
    ("mqtt", 1883),
    ("mysql", 3306),
    ("nats", 4222),
    ("postgres", 5432),
    ("redis", 6379),
    ("rediss", 6379),
    ("smtp", 25),
    ("valkey", 6379),
    ("ws", 80),
    ("wss", 443),
];
const FORM: &str = "write it as SCHEME://USER:PASSWORD@HOST:PORT/PATH, such as postgresql://app@localhost:5432/shop";

/// Returns the value of an environment variable.
pub(super) type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

#[derive(Clone)]
pub(super) struct ServerUrl {
    text: String,
    /// The host and the port in `text`.
    address: Range<usize>,
    pub(super) host: String,
    pub(super) port: u16,
}

/// What is wrong with a URL, as the end of a sentence about it, and the next step.
#[derive(Debug, PartialEq)]
pub(super) struct Refusal(pub(super) String, pub(super) &'static str);

fn refuse<T>(what: &str, hint: &'static str) -> Result<T, Refusal> {
    Err(Refusal(what.to_owned(), hint))
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

impl ServerUrl {
    pub(super) fn parse(text: &str, variables: Variables) -> Result<ServerUrl, Refusal> {
        let text = text.trim();
        let start = text.find("://").map_or(0, |scheme| scheme + 3);
        let end = text[start..]
            .find(['/', '?', '#'])
            .map_or(text.len(), |end| start + end);
        let is_in_scheme = |c: char| c.is_ascii_alphanumeric() || "+-._:/".contains(c);
        if text.contains(char::is_control)
            || !text[..start].chars().all(is_in_scheme)
            || (start == 0 && text.contains(['=', ' ', '@']))
        {
            return refuse("is no URL", FORM);
        }
        if text.contains(char::is_whitespace) {
            return refuse("has a space", "write it as %20");
        }
        let users = text[start..end].matches('@').count();
        if users > 1 || text[end..].contains('@') {
            let hint = "in a password, a path or a parameter, write @ as %40, / as %2F, ? as %3F and # as %23";
            return refuse("has an @ that does not end the user and the password", hint);
        }
        let mut url = ServerUrl {
            text: text.to_owned(),
            address: text[..end].find('@').map_or(start, |at| at + 1)..end,
            host: String::new(),
            port: 0,
        };
        url.check_one_way(variables)?;
        (url.host, url.port) = url.read_address(variables)?;
        Ok(url)
    }

    fn check_one_way(&self, variables: Variables) -> Result<(), Refusal> {
        let (address, scheme) = (decode(&self.text[self.address.clone()]), self.scheme());
        let one_way = "give the one host and port of the server before the path, so that the command cannot avoid the proxy";
        if scheme.starts_with("sqlite") || scheme == "file" || self.text.starts_with("sqlite:") {
            return refuse(
                "names a file, not a server",
                "the proxy needs a server that listens on TCP",
            );
        }
        let is_path = |(name, value): (String, String)| name == "host" && value.starts_with('/');
        if address.is_empty() && self.parameter("host").is_none() && !self.text.is_empty()
            || address.starts_with(['/', '@'])
            || scheme.contains("unix")
            || scheme.contains("socket")
            || self.parameters().any(is_path)
        {
            let hint =
                "the proxy needs TCP: name the server as localhost:PORT, and let it listen there";
            return refuse("has no host, or names a Unix socket", hint);
        }
        if address.contains(',') || scheme.ends_with("+srv") || scheme.contains("sentinel") {
            return refuse("names several hosts", one_way);
        }
        if let Some(name) = OTHER_WAYS
            .iter()
            .find(|name| self.parameter(name).is_some())
        {
            return refuse(
                &format!("has the parameter {name}=, which is a second way to a server"),
                one_way,
            );
        }
        let is_set = |name: &&str| self.is_postgres() && variables(name).is_some();
        match OTHER_WAYS_OF_LIBPQ.into_iter().find(is_set) {
            Some(name) => refuse(
                &format!("may lose its host to the variable {name}"),
                "unset that variable",
            ),
            None => Ok(()),
        }
    }

    fn read_address(&self, variables: Variables) -> Result<(String, u16), Refusal> {
        let address = &self.text[self.address.clone()];
        let (host, port) = match address
            .strip_prefix('[')
            .and_then(|rest| rest.split_once(']'))
        {
            Some((host, port)) if host.parse::<IpAddr>().is_ok() => (host, port),
            _ => address.split_at(address.find(':').unwrap_or(address.len())),
        };
        let is_in_name = |c: char| c.is_ascii_alphanumeric() || "-._:".contains(c);
        if host.is_empty() || !host.chars().all(is_in_name) {
            return refuse("has no valid host", FORM);
        }
        let given = match port {
            "" | ":" => variables("PGPORT").filter(|_| self.is_postgres()),
            port => Some(port.strip_prefix(':').unwrap_or("invalid").to_owned()),
        };
        let default = DEFAULT_PORTS
            .iter()
            .find(|(name, _)| *name == self.protocol());
        match given
            .map(|port| port.parse::<u16>())
            .or(default.map(|(_, port)| Ok(*port)))
        {
            Some(Ok(port @ 1..)) => Ok((host.to_ascii_lowercase(), port)),
            Some(_) => refuse("has no valid port", FORM),
            None if self
                .text
                .chars()
                .all(|c| c.is_ascii_uppercase() || c == '_') =>
            {
                refuse("looks like the name of a variable", "give that with --env")
            }
            None => refuse("has no port, and its scheme has no usual one", FORM),
        }
    }

    /// Empty for a plain `HOST:PORT`.
    fn scheme(&self) -> String {
        let (scheme, _) = self.text.split_once("://").unwrap_or_default();
        scheme.to_ascii_lowercase()
    }

    /// Returns the scheme without the parts that name a library, as in `jdbc:postgresql` and `postgresql+psycopg`.
    pub(super) fn protocol(&self) -> String {
        let scheme = self.scheme();
        let name = scheme
            .rsplit(':')
            .next()
            .and_then(|it| it.split('+').next());
        match name.unwrap_or_default() {
            "postgresql" | "postgis" | "pgsql" | "psql" => "postgres",
            "" => "tcp",
            name => name,
        }
        .to_owned()
    }

    fn is_postgres(&self) -> bool {
        self.protocol() == "postgres"
    }

    fn query(&self) -> impl Iterator<Item = (&str, &str)> {
        let (_, query) = self.text[self.address.end..]
            .split_once('?')
            .unwrap_or_default();
        query.split('&').filter_map(|pair| pair.split_once('='))
    }

    fn parameters(&self) -> impl Iterator<Item = (String, String)> {
        self.query()
            .map(|(name, value)| (decode(name).to_ascii_lowercase(), decode(value)))
    }

    fn parameter(&self, wanted: &str) -> Option<String> {
        Some(
            self.parameters()
                .filter(|(name, _)| name == wanted)
                .last()?
                .1,
        )
    }

    /// Only these names cannot lead to another machine, whatever DNS says.
    pub(super) fn is_loopback(&self) -> bool {
        let address = self.host.parse::<IpAddr>();
        self.host == "localhost" || address.is_ok_and(|ip| ip.to_canonical().is_loopback())
    }

    /// Whether a client of PostgreSQL would give up without encryption.
    pub(super) fn requires_encryption(&self, variables: Variables) -> bool {
        let setting = |name, variable| self.parameter(name).or_else(|| variables(variable));
        let is_optional = |value: &str| {
            ["disable", "allow", "prefer", "false", "0"].contains(&&*value.to_ascii_lowercase())
        };
        let modes = [
            ("sslmode", "PGSSLMODE"),
            ("ssl", "PGREQUIRESSL"),
            ("requiressl", "PGREQUIRESSL"),
            ("gssencmode", "PGGSSENCMODE"),
            ("channel_binding", "PGCHANNELBINDING"),
        ];
        let mut values = modes
            .into_iter()
            .filter_map(|(name, variable)| setting(name, variable));
        values.any(|value| !is_optional(&value))
            || setting("sslcert", "PGSSLCERT").is_some()
            || setting("sslrootcert", "PGSSLROOTCERT").is_some_and(|it| it == "system")
    }

    /// Returns the whole URL, leading to `port` on this machine.
    pub(super) fn through(&self, port: u16) -> String {
        // A certificate or a file of passwords may name `localhost`.
        let host = match &*self.host {
            "localhost" => "localhost",
            _ => "127.0.0.1",
        };
        let (before, after) = (
            &self.text[..self.address.start],
            &self.text[self.address.end..],
        );
        format!("{before}{host}:{port}{after}")
    }

    /// Returns the name of the database, or nothing. The path of an HTTP service may hold a token.
    fn database(&self) -> &str {
        let path = self.text[self.address.end..]
            .split(['?', '#'])
            .next()
            .unwrap_or_default();
        let is_plain = path
            .chars()
            .skip(1)
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        let is_web = ["http", "https", "ws", "wss"].contains(&&*self.protocol());
        if is_plain && !is_web { path } else { "" }
    }

    /// Returns a URL at `host` and `port` that may be printed: it has no user, no password and no parameters.
    pub(super) fn public(&self, host: &str, port: u16) -> String {
        let scheme = match self.protocol() {
            _ if self.is_postgres() => "postgresql".to_owned(),
            protocol => protocol,
        };
        match host.contains(':') {
            true => format!("{scheme}://[{host}]:{port}{}", self.database()),
            false => format!("{scheme}://{host}:{port}{}", self.database()),
        }
    }

    /// Returns each password as written and decoded. One that only repeats a public word of the URL, as in
    /// `postgres:postgres`, is left out: masking that word everywhere would give it away.
    pub(super) fn passwords(&self, variables: Variables) -> Vec<String> {
        let of_libpq = variables("PGPASSWORD");
        let start = self.text.find("://").map_or(0, |scheme| scheme + 3);
        let user = self.text[start..self.address.start].trim_end_matches('@');
        let (name, password) = user.split_once(':').unwrap_or((user, ""));
        let is_secret = |(name, _): &(&str, &str)| {
            let name = name.to_ascii_lowercase();
            ["pass", "pwd", "secret", "token", "key"]
                .iter()
                .any(|word| name.contains(word))
        };
        let mut found = Vec::from_iter(self.query().filter(is_secret).map(|(_, value)| value));
        found.extend([password].into_iter().chain(of_libpq.as_deref()));
        // A user without a password may be the token of an HTTP service.
        let is_token = password.is_empty() && self.protocol().starts_with("http");
        found.retain(|it| {
            *it != name && *it != self.protocol() && Some(*it) != self.database().get(1..)
        });
        found.extend(is_token.then_some(name));
        found
            .into_iter()
            .flat_map(|it| [it.to_owned(), decode(it)])
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<ServerUrl, Refusal> {
        ServerUrl::parse(text, &|_| None)
    }

    #[test]
    fn only_the_host_and_the_port_change() {
        for (given, port, proxied, public) in [
            (
                "postgresql+psycopg://a:p%40w@localhost/shop?x=1",
                5432,
                "postgresql+psycopg://a:p%40w@localhost:9/shop?x=1",
                "postgresql://h:9/shop",
            ),
            (
                "jdbc:postgresql://[::1]:7/d?password=x",
                7,
                "jdbc:postgresql://127.0.0.1:9/d?password=x",
                "postgresql://h:9/d",
            ),
            (
                "redis://:pw@127.0.0.2/0",
                6379,
                "redis://:pw@127.0.0.1:9/0",
                "redis://h:9/0",
            ),
            (
                "https://localhost/hook",
                443,
                "https://localhost:9/hook",
                "https://h:9",
            ),
            ("localhost:6380\r\n", 6380, "localhost:9", "tcp://h:9"),
        ] {
            let url = parse(given).unwrap();
            assert!(url.is_loopback(), "{given}");
            assert_eq!(
                (url.port, &*url.through(9), &*url.public("h", 9)),
                (port, proxied, public)
            );
        }
    }

    #[test]
    fn name_that_only_looks_local_is_not_loopback() {
        for host in [
            "db.example",
            "localhost.example",
            "127.0.0.1.example",
            "0.0.0.0",
            "192.0.2.1",
            "[::]",
            "2130706433",
            "localhost@example",
        ] {
            assert!(
                !parse(&format!("postgres://{host}/d"))
                    .unwrap()
                    .is_loopback(),
                "{host}"
            );
        }
    }

    #[test]
    fn refusal_names_the_cause_and_never_the_password() {
        for (url, cause) in [
            (
                "postgres://u:secret@localhost:1,localhost:2/d",
                "several hosts",
            ),
            ("mongodb+srv://u:secret@localhost/d", "several hosts"),
            ("postgres://u:secret@localhost/d?host=example", "host="),
            (
                "postgres://u:secret@localhost/d?a=1&%68ostaddr=192.0.2.1",
                "hostaddr=",
            ),
            ("postgres://u:secret@localhost/d?service=live", "service="),
            ("postgres://u:secret@localhost/d?port=1", "port="),
            ("jdbc:postgresql://localhost/d?PGHOST=example", "pghost="),
            ("postgres://u:my secret@localhost/d", "a space"),
            ("postgres://u:secret@/d", "Unix socket"),
            ("postgres:///d?host=/run/postgresql", "Unix socket"),
            ("postgres://u:secret@%2Frun%2Fpostgresql/d", "Unix socket"),
            ("redis+unix://localhost/r.sock", "Unix socket"),
            ("sqlite:///secret.db", "a file"),
            ("host=localhost password=secret", "no URL"),
            ("postgres://secret:1/x@localhost/d", "an @"),
            ("postgres://u:a@secret@localhost/d", "an @"),
            ("postgres://u:secret", "no valid port"),
            ("postgres://localhost:0", "no valid port"),
            ("thing://localhost", "no port"),
            ("DATABASE_URL", "name of a variable"),
            ("", "no valid host"),
        ] {
            let Refusal(what, _) = parse(url).err().expect(url);
            assert!(
                what.contains(cause) && !what.contains("secret"),
                "{url}: {what}"
            );
        }
    }

    #[test]
    fn variables_of_libpq_count_where_the_url_is_silent() {
        let set = |wanted: &'static str, value: &'static str| {
            move |name: &str| (name == wanted).then(|| value.to_owned())
        };
        let url = "postgres://localhost/d";
        assert_eq!(ServerUrl::parse(url, &set("PGPORT", "7")).unwrap().port, 7);
        assert!(ServerUrl::parse(url, &set("PGHOSTADDR", "192.0.2.1")).is_err());
        assert!(ServerUrl::parse(url, &set("PGSERVICE", "live")).is_err());
        let passwords = parse(url).unwrap().passwords(&set("PGPASSWORD", "pw"));
        assert!(passwords.contains(&"pw".to_owned()));
        let requires = |query: &str, mode| {
            parse(&format!("{url}?{query}"))
                .unwrap()
                .requires_encryption(&set("PGSSLMODE", mode))
        };
        assert!(
            requires("", "require")
                && requires("sslmode=verify-ca", "disable")
                && requires("ssl=true", "prefer")
        );
        assert!(!requires("", "prefer") && !requires("sslmode=disable", "require"));
    }

    #[test]
    fn passwords_are_known_as_written_and_decoded() {
        let passwords = |url| parse(url).unwrap().passwords(&|_| None);
        assert_eq!(
            passwords("pg://u:a%2Fb@h:1/d?api_key=k&x=y"),
            ["k", "k", "a%2Fb", "a/b"]
        );
        assert!(passwords("postgres://postgres:postgres@h/d").is_empty());
    }
}
