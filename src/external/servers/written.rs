//! Finds the addresses in the value of a variable, and writes them again for another server.
//!
//! `address` refuses each form that the proxy cannot serve. This module must accept them all, because the command must
//! not get the user's server in any form. So it keeps what a client library needs, such as the driver and the parameters,
//! and leaves out all that could lead to the old server.

use std::net::IpAddr;
use std::ops::Range;

use super::address::{self, OTHER_WAYS, UNKNOWN, default_port, plain};
use super::keywords::{self, DATABASE_KEYS, HOST_KEYS, USER_KEYS};

/// With one of these parts in its scheme, a URL has no plain host and port.
const INDIRECT: [&str; 3] = ["srv", "socket", "unix"];

/// Its lists of keys have no `Port`: the port follows the host, after a comma.
const SQL_SERVER: &str = "sqlserver";

/// libpq reads a text with `=` as a list of settings. So with this password, it refuses `postgresql+asyncpg://…` before it
/// connects anywhere. Our servers ask for no password.
const UNUSED_PASSWORD: &str = "not=used";

/// One address, as the user wrote it.
#[derive(Clone, Default)]
pub(in crate::external) struct Written {
    pub(in crate::external) place: Range<usize>,
    pub(in crate::external) form: Form,
    /// The scheme of a URL, or PHP's driver.
    scheme: String,
    pub(in crate::external) protocol: String,
    /// The user and the password of a URL.
    pub(in crate::external) account: String,
    pub(in crate::external) hosts: Vec<(String, Option<u16>)>,
    pub(in crate::external) database: String,
    settings: Vec<(String, String)>,
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(in crate::external) enum Form {
    /// `HOST:PORT`
    #[default]
    Bare,
    Url,
    /// A URL that has the path of a Unix socket in place of a database.
    Socket,
    /// The `tcp(HOST:PORT)` or `unix(PATH)` of Go's driver for MySQL.
    Go,
    /// Keys and values, with this separator.
    Keywords(&'static str),
}

/// Returns the protocol without its variants, such as the one with TLS.
pub(in crate::external) fn family(name: &str) -> &str {
    match address::protocol(name) {
        "rediss" | "valkey" | "valkeys" | "sentinel" => "redis",
        "https" => "http",
        "unix" => UNKNOWN,
        name => name,
    }
}

/// Whether libpq, and so `psql`, reads `text` as a URL.
pub(crate) fn is_url_of_libpq(text: &str) -> bool {
    text.starts_with("postgresql://") || text.starts_with("postgres://")
}

pub(in crate::external) fn find(text: &str) -> Vec<Written> {
    let found = keywords(text).map_or_else(|| urls(text), |it| vec![it]);
    match go(text) {
        _ if !found.is_empty() => found,
        Some(address) => vec![address],
        None => bare(text),
    }
}

fn go(text: &str) -> Option<Written> {
    let start = 1 + text.rfind("@tcp(").or(text.rfind("@unix("))?;
    let end = start + text[start..].find(')')?;
    Some(Written {
        place: start..end + 1,
        form: Form::Go,
        protocol: "mysql".to_owned(),
        hosts: hosts(text[start..end].split_once('(')?.1)?,
        ..Written::default()
    })
}

/// Returns `None` if a port is no number.
fn hosts(list: &str) -> Option<Vec<(String, Option<u16>)>> {
    let one = |text: &str| match text.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') && text.parse::<IpAddr>().is_err() => {
            Some((host.to_owned(), Some(port.parse().ok()?)))
        }
        _ => Some((text.to_owned(), None)),
    };
    list.split(',').map(one).collect()
}

/// A value may be a list of URLs, or have them among other text, as JSON does.
pub(in crate::external) fn urls(text: &str) -> Vec<Written> {
    let is_in_scheme = |c: char| c.is_ascii_alphanumeric() || "+-._:".contains(c);
    let start = |(at, _)| text[..at].trim_end_matches(is_in_scheme).len();
    let starts = Vec::from_iter(text.match_indices("://").map(start));
    let ends = starts.iter().skip(1).copied().chain([text.len()]);
    let read = |(&start, end): (&usize, usize)| {
        let mut url = &text[start..end];
        if url != text {
            url = url.split([' ', '\n', '"', '\'']).next()?;
            url = url.trim_end_matches([',', ';', ')']);
        }
        let place = start..start + url.len();
        read_url(url).map(|it| Written { place, ..it })
    };
    starts.iter().zip(ends).filter_map(read).collect()
}

pub(in crate::external) fn read_url(url: &str) -> Option<Written> {
    let (scheme, rest) = url.split_once("://")?;
    let lower = scheme.to_ascii_lowercase();
    let mut parts = lower.split([':', '+']).map(family);
    let known = parts.clone().find(|it| default_port(it).is_some());
    let protocol = known.or(parts.next_back())?;
    let after = |at: Option<usize>| {
        let (account, rest) = at.map_or(("", rest), |at| (&rest[..at], &rest[at + 1..]));
        let (list, tail) = rest.split_at(rest.find(['/', '?', ';', '#']).unwrap_or(rest.len()));
        (account, hosts(list), tail)
    };
    // A password that was not encoded may contain any sign, and a parameter may contain an `@`.
    let head = rest.split(|c| "?;".contains(c) || c == '/' && protocol == "http");
    let first = Some(after(head.into_iter().next()?.rfind('@'))).filter(|it| it.1.is_some());
    let (account, hosts, tail) = first.unwrap_or_else(|| after(rest.rfind('@')));
    let (path, query) = tail.split_once(['?', ';']).unwrap_or((tail, ""));
    let pairs = query.split(['&', ';']).filter_map(|it| it.split_once('='));
    let is_socket = lower.contains("unix") || lower.contains("socket") || path.ends_with(".sock");
    let url = Written {
        form: if is_socket { Form::Socket } else { Form::Url },
        scheme: scheme.to_owned(),
        protocol: protocol.to_owned(),
        account: account.to_owned(),
        hosts: hosts.unwrap_or_default(),
        database: path.strip_prefix('/').unwrap_or(path).to_owned(),
        settings: Vec::from_iter(pairs.map(|(key, value)| (key.to_owned(), value.to_owned()))),
        ..Written::default()
    };
    Some(url.with_settings_applied())
}

fn keywords(text: &str) -> Option<Written> {
    let (scheme, settings, has_semicolons) = keywords::as_written(text)?;
    let mut list = Written {
        place: 0..text.len(),
        form: Form::Keywords(if has_semicolons { ";" } else { " " }),
        scheme: scheme.to_owned(),
        protocol: family(scheme.trim_end_matches(':')).to_owned(),
        hosts: vec![Default::default()],
        settings,
        ..Written::default()
    };
    let host = list.setting(&HOST_KEYS).unwrap_or_default();
    let has_port = |(_, port): (_, &str)| port.trim().parse::<u16>().is_ok();
    if list.setting(&["initialcatalog", "encrypt"]).is_some()
        || list
            .setting(&["driver"])
            .is_some_and(|it| it.contains("SQL Server"))
        || host.starts_with("tcp:")
        || host.split_once(',').is_some_and(has_port)
    {
        SQL_SERVER.clone_into(&mut list.protocol);
    }
    // `Data Source` alone may be a file of SQLite.
    let has = |keys: &[&str]| list.setting(keys).is_some();
    let is_address = has(&DATABASE_KEYS) || has(&["host", "hostaddr", "server"]);
    is_address.then(|| list.with_settings_applied())
}

/// Finds each `HOST:PORT`, also in a list.
fn bare(text: &str) -> Vec<Written> {
    let read = |(colon, _): (usize, &str)| {
        let (before, after) = (&text[..colon], &text[colon + 1..]);
        let digits = after.split(|c: char| !c.is_alphanumeric()).next()?;
        // A lower number is a time of day or a version, as in `postgres:15`.
        let port = digits.parse().ok().filter(|port| *port >= 1024u16)?;
        let start = match before.ends_with(']') {
            true => before.rfind('[')?,
            false => {
                (before.trim_end_matches(|c: char| c.is_alphanumeric() || "-._".contains(c))).len()
            }
        };
        (!after[digits.len()..].starts_with('@')).then(|| Written {
            place: start..colon + 1 + digits.len(),
            ..Written::bare(&before[start..], Some(port), UNKNOWN)
        })
    };
    let mut found = Vec::from_iter(text.match_indices(':').filter_map(read));
    found.dedup_by(|next, last| next.place.start < last.place.end);
    found
}

impl Written {
    pub(in crate::external) fn bare(host: &str, port: Option<u16>, protocol: &str) -> Written {
        Written {
            protocol: protocol.to_owned(),
            hosts: vec![(host.to_owned(), port)],
            ..Written::default()
        }
    }

    pub(in crate::external) fn setting(&self, keys: &[&str]) -> Option<&str> {
        let mut all = self.settings.iter();
        let (_, value) = all.rfind(|(key, _)| keys.contains(&&*plain(key)))?;
        Some(value.trim_matches(['\'', '"']))
    }

    /// A setting such as `host=` wins over the rest of the address.
    fn with_settings_applied(mut self) -> Written {
        if self.protocol == "http" {
            return self;
        }
        let list = self.setting(&["hostaddr"]).or(self.setting(&HOST_KEYS));
        self.hosts = list.and_then(hosts).unwrap_or(self.hosts);
        if let Some(port) = self.setting(&["port"]).and_then(|it| it.parse().ok()) {
            self.hosts.iter_mut().for_each(|it| it.1 = Some(port));
        }
        self.database = (self.setting(&DATABASE_KEYS).unwrap_or(&self.database)).to_owned();
        self
    }

    /// Returns each host with its port, in one spelling.
    pub(in crate::external) fn servers(&self) -> Vec<(String, Option<u16>)> {
        let is_libpq = matches!(self.form, Form::Keywords(_)) && self.protocol == UNKNOWN;
        let usual = default_port(if is_libpq { "postgres" } else { &self.protocol });
        let one = |(host, port): &(String, Option<u16>)| {
            let host = host.trim_matches(['[', ']']).to_ascii_lowercase();
            let is_local = |ip: IpAddr| ip.is_loopback() || ip.is_unspecified();
            let is_socket = host.is_empty() || host.starts_with(['/', '%']);
            match self.form {
                Form::Socket => (self.database.clone(), None),
                _ if is_socket || host.parse().is_ok_and(is_local) => {
                    ("localhost".to_owned(), port.or(usual))
                }
                _ => (host, port.or(usual)),
            }
        };
        self.hosts.iter().map(one).collect()
    }

    /// Gives the first of `keys` that the address has this `value`. `usual` is the name for a new key.
    fn set(&mut self, keys: &[&str], usual: &str, value: &str) {
        let is_key = |(key, _): &(String, String)| keys.contains(&&*plain(key));
        let first = self.settings.iter().position(is_key);
        let key = first.map_or(usual.to_owned(), |at| self.settings[at].0.clone());
        self.settings.retain(|it| !is_key(it));
        let at = first.unwrap_or(self.settings.len());
        self.settings.insert(at, (key, value.to_owned()));
    }

    /// Returns this address, leading to the server at `ours`. With `keeps_database`, it names the same database there.
    pub(in crate::external) fn leading_to(&self, ours: &Written, keeps_database: bool) -> String {
        let (mut new, (host, port)) = (self.clone(), &ours.hosts[0]);
        let port = port.unwrap_or_default().to_string();
        // A new database has none of the user's accounts, and a new server has no certificate.
        let has_own_account = ours.protocol == "redis" || !ours.account.is_empty();
        let is_plain = ours.protocol != UNKNOWN;
        let is_url = !matches!(self.form, Form::Keywords(_));
        new.settings.retain(|(key, value)| {
            let key = &*plain(key);
            let is_way = OTHER_WAYS.contains(&key) && (is_url || !["host", "port"].contains(&key));
            let is_account =
                ["password", "pwd"].contains(&key) || is_url && USER_KEYS.contains(&key);
            let is_tls = ["ssl", "tls", "requiressl", "channelbinding", "gssenc"]
                .iter()
                .any(|it| key.starts_with(it));
            let needs_tls = is_tls && key != "sslmode" && value != "false";
            self.protocol == "http"
                || !(is_way || has_own_account && is_account || is_plain && needs_tls)
        });
        if is_plain && new.setting(&["sslmode"]).is_some() {
            new.set(&["sslmode"], "", "disable");
        }
        let (user, password) = ours.account.split_once(':').unwrap_or((&ours.account, ""));
        let is_jdbc = self.scheme.starts_with("jdbc:");
        let is_dotnet = self.form == Form::Keywords(";") && self.scheme.is_empty();
        let names = match is_dotnet {
            true => ["Host", "Port", "Database", "Username", "Password"],
            false => ["host", "port", "dbname", "user", "password"],
        };
        if !is_url && self.protocol == SQL_SERVER {
            new.set(&HOST_KEYS, "Server", &format!("{host},{port}"));
        } else if !is_url {
            new.set(&HOST_KEYS, names[0], host);
            new.set(&["port"], names[1], &port);
        }
        if !keeps_database && !ours.database.is_empty() {
            new.database = ours.database.clone();
            if !is_url || new.setting(&DATABASE_KEYS).is_some() {
                new.set(&DATABASE_KEYS, names[2], &ours.database);
            }
        } else if self.form == Form::Socket {
            new.database.clear();
        }
        if has_own_account {
            new.account = if is_jdbc { "" } else { &ours.account }.to_owned();
        }
        for (keys, name, value) in [
            (&USER_KEYS[..], names[3], user),
            (&["password"], names[4], password),
        ] {
            if (is_jdbc || !is_url) && !value.is_empty() {
                new.set(keys, name, value);
            }
        }

        let address = format!("{host}:{port}");
        if new.misleads_libpq(&new.text(&address, is_plain)) {
            let user = new.account.split(':').next().unwrap_or_default();
            new.account = format!("{user}:{UNUSED_PASSWORD}");
        }
        new.text(&address, is_plain)
    }

    /// Whether `psql` would take this URL, written as `text`, for the name of a database on its default server.
    fn misleads_libpq(&self, text: &str) -> bool {
        let is_url = matches!(self.form, Form::Url | Form::Socket);

        self.protocol == "postgres" && is_url && !is_url_of_libpq(text) && !text.contains('=')
    }

    fn text(&self, address: &str, is_plain: bool) -> String {
        let settings = Vec::from_iter(
            self.settings
                .iter()
                .map(|(key, value)| format!("{key}={value}")),
        );
        match self.form {
            Form::Bare => return address.to_owned(),
            Form::Go => return format!("tcp({address})"),
            Form::Keywords(separator) => {
                return format!("{}{}", self.scheme, settings.join(separator));
            }
            Form::Url | Form::Socket => {}
        }
        let parts = self.scheme.split('+').filter(|it| !INDIRECT.contains(it));
        let parts = parts.map(|part| match part {
            "rediss" | "valkeys" | "https" | "wss" if is_plain => &part[..part.len() - 1],
            part => part,
        });
        // Only the clients of Redis write `unix://`.
        let scheme = Some(Vec::from_iter(parts).join("+")).filter(|it| !it.is_empty());
        let (start, separator) = if self.protocol == SQL_SERVER && self.account.is_empty() {
            (";", ";")
        } else {
            ("?", "&")
        };
        let around = |before: &str, text: &str, after: &str| match text {
            "" => String::new(),
            text => format!("{before}{text}{after}"),
        };
        let (scheme, account) = (
            scheme.as_deref().unwrap_or("redis"),
            around("", &self.account, "@"),
        );
        let in_path = Some(&*self.database).filter(|_| self.setting(&DATABASE_KEYS).is_none());
        let (path, query) = (
            around("/", in_path.unwrap_or_default(), ""),
            around(start, &settings.join(separator), ""),
        );
        format!("{scheme}://{account}{address}{path}{query}")
    }
}
