//! Finds the addresses in the value of a variable.
//!
//! The value may be one address, a list, or other text with addresses in it, such as JSON. [`find`] tries the forms
//! from the most specific to the least, because a URL also contains a bare `HOST:PORT`.

use super::{Endpoint, Form, LOCALHOST, SQL_SERVER, Written};
use crate::external::servers::keywords::{ConnectionString, DATABASE_KEYS, HOST_KEYS};
use crate::external::servers::parts::is_ip_address;
use crate::external::servers::protocols::{self, UNKNOWN, family, is_scheme_char};

/// A lower number after a colon is a time of day or a version, as in `postgres:15`.
const MIN_BARE_PORT: u16 = 1024;

/// Returns the addresses in `text`, from left to right.
pub(in crate::external::servers) fn find(text: &str) -> Vec<Written> {
    if let Some(address) = parse_keywords(text) {
        return vec![address];
    }

    let urls = find_urls(text);
    if !urls.is_empty() {
        return urls;
    }

    match find_go_address(text) {
        Some(address) => vec![address],
        None => find_bare_addresses(text),
    }
}

/// Parses a connection string, such as `host=localhost dbname=shop`.
fn parse_keywords(text: &str) -> Option<Written> {
    let string = ConnectionString::parse(text)?;
    let mut address = Written {
        span: 0..text.len(),
        form: Form::Keywords(string.separator),
        scheme: string.prefix.to_owned(),
        protocol: family(string.prefix.trim_end_matches(':')).to_owned(),
        endpoints: vec![Endpoint::default()],
        settings: string.written_settings(),
        ..Written::default()
    };

    // `Data Source` alone may be a file of SQLite.
    let names_host = address.has_setting(&["host", "hostaddr", "server"]);
    // `--database=shop` is an option of some program, which would refuse further keys.
    let names_database = address.has_setting(&DATABASE_KEYS) && !text.starts_with('-');
    if !names_host && !names_database {
        return None;
    }

    // `fix: host=db` begins with a word, not with a driver of PHP.
    let is_sentence = !string.prefix.is_empty() && text[string.prefix.len()..].starts_with(' ');
    if is_sentence && !protocols::is_known(&address.protocol) {
        return None;
    }

    if is_for_sql_server(&address) {
        address.protocol = SQL_SERVER.to_owned();
    }
    apply_settings(&mut address);
    Some(address)
}

/// Recognizes SQL Server by its own keys, by its ODBC driver, or by a host such as `tcp:localhost,1433`.
fn is_for_sql_server(address: &Written) -> bool {
    let driver = address.setting(&["driver"]).unwrap_or_default();
    let host = address.setting(&HOST_KEYS).unwrap_or_default();
    let has_port_after_comma = host
        .split_once(',')
        .is_some_and(|(_, port)| port.trim().parse::<u16>().is_ok());

    address.has_setting(&["initialcatalog", "encrypt"])
        || driver.contains("SQL Server")
        || host.starts_with("tcp:")
        || has_port_after_comma
}

pub(in crate::external::servers) fn find_urls(text: &str) -> Vec<Written> {
    let starts: Vec<usize> = text
        .match_indices("://")
        .map(|(colon, _)| text[..colon].trim_end_matches(is_scheme_char).len())
        .collect();

    let mut urls = Vec::new();
    for (index, &start) in starts.iter().enumerate() {
        let end = starts.get(index + 1).copied().unwrap_or(text.len());

        // A URL that is the whole value may have spaces and quotes in its password.
        let is_whole_value = start == 0 && end == text.len() && !has_text_after_hosts(text);
        let url = if is_whole_value {
            text
        } else {
            without_following_text(&text[start..end])
        };

        if let Some(address) = parse_url(url) {
            let span = start..start + url.len();
            urls.push(Written { span, ..address });
        }
    }
    urls
}

/// Recognizes `redis://localhost:6379 --verbose`.
fn has_text_after_hosts(text: &str) -> bool {
    let (_, rest) = text.split_once("://").unwrap_or_default();
    let after_userinfo = rest.rsplit('@').next().unwrap_or(rest);
    let (hosts, _) = split_hosts(after_userinfo);

    hosts.contains(char::is_whitespace)
}

/// Returns the URL at the start of `text`, without the punctuation of a list or of JSON.
fn without_following_text(text: &str) -> &str {
    let ends_url = |c: char| c.is_whitespace() || "\"'`".contains(c);
    let url = text.split(ends_url).next().unwrap_or_default();

    // The bracket of `redis://[::1]` belongs to the URL.
    let has_brackets = url.contains('[');
    url.trim_end_matches(|c: char| ".,;)}>\\".contains(c) || (c == ']' && !has_brackets))
}

pub(in crate::external::servers) fn parse_url(url: &str) -> Option<Written> {
    let (scheme, rest) = url.split_once("://")?;
    let lower_scheme = scheme.to_ascii_lowercase();
    let protocol = protocol_of_scheme(&lower_scheme);

    let (userinfo, rest) = split_userinfo(rest, protocol);
    let (hosts, tail) = split_hosts(rest);
    let (path, query) = tail.split_once(['?', ';']).unwrap_or((tail, ""));
    let settings = query
        .split(['&', ';'])
        .filter_map(|parameter| parameter.split_once('='))
        .map(|(key, value)| (key.to_owned(), value.to_owned()));

    let is_socket =
        lower_scheme.contains("unix") || lower_scheme.contains("socket") || path.ends_with(".sock");
    let mut address = Written {
        span: 0..url.len(),
        form: if is_socket { Form::Socket } else { Form::Url },
        scheme: scheme.to_owned(),
        protocol: protocol.to_owned(),
        userinfo: userinfo.to_owned(),
        endpoints: parse_endpoints(hosts).unwrap_or_default(),
        database: path.strip_prefix('/').unwrap_or(path).to_owned(),
        settings: settings.collect(),
    };
    apply_settings(&mut address);
    Some(address)
}

/// Returns the first known protocol in a scheme such as `jdbc:postgresql` or `mysql+pymysql`, or else its last part.
fn protocol_of_scheme(scheme: &str) -> &str {
    let mut parts = scheme.split([':', '+']).map(family);
    let known = parts.clone().find(|part| protocols::is_known(part));

    known.or(parts.next_back()).unwrap_or(UNKNOWN)
}

/// Splits a URL without its scheme at the `@` before the hosts. The userinfo is empty if there is none.
fn split_userinfo<'a>(text: &'a str, protocol: &str) -> (&'a str, &'a str) {
    let split = |at: Option<usize>| match at {
        Some(at) => (&text[..at], &text[at + 1..]),
        None => ("", text),
    };

    // A parameter may contain an `@`, as in `localhost/shop?user=me@corp`. So may a path of HTTP.
    let begins_tail = |c: char| c == '?' || c == ';' || (c == '/' && protocol == "http");
    let before_tail = text.split(begins_tail).next().unwrap_or_default();
    let (userinfo, rest) = split(before_tail.rfind('@'));

    let (hosts, _) = split_hosts(rest);
    if parse_endpoints(hosts).is_some() {
        return (userinfo, rest);
    }

    // That port is no number, so it is the start of a password that was not encoded, as in `app:pass?word@localhost`.
    split(text.rfind('@'))
}

/// Returns the hosts at the start of `text`, and the path and the parameters after them.
fn split_hosts(text: &str) -> (&str, &str) {
    text.split_at(text.find(['/', '?', ';', '#']).unwrap_or(text.len()))
}

/// Parses a list such as `a:1,b,[::1]:2`. Returns `None` if a port is no number.
fn parse_endpoints(list: &str) -> Option<Vec<Endpoint>> {
    list.split(',').map(parse_endpoint).collect()
}

fn parse_endpoint(text: &str) -> Option<Endpoint> {
    // The last colon of `[::1]` or `::1` begins no port.
    let is_only_host = text.ends_with(']') || is_ip_address(text);
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !is_only_host => (host, Some(port.parse().ok()?)),
        _ => (text, None),
    };

    let host = host.to_owned();
    Some(Endpoint { host, port })
}

/// Lets settings such as `host=` override the rest of the address, as the clients of databases do.
fn apply_settings(address: &mut Written) {
    if address.protocol == "http" {
        return;
    }

    let hosts = address
        .setting(&["hostaddr"])
        .or(address.setting(&HOST_KEYS));
    if let Some(endpoints) = hosts.and_then(parse_endpoints) {
        address.endpoints = endpoints;
    }

    if let Some(Ok(port)) = address.setting(&["port"]).map(str::parse::<u16>) {
        for endpoint in &mut address.endpoints {
            endpoint.port = Some(port);
        }
    }

    if let Some(database) = address.setting(&DATABASE_KEYS) {
        address.database = database.to_owned();
    }
}

/// Finds the `tcp(localhost:3306)` in `app:secret@tcp(localhost:3306)/shop`.
fn find_go_address(text: &str) -> Option<Written> {
    let at = text.rfind("@tcp(").or(text.rfind("@unix("))?;
    let start = at + 1;
    let closing = start + text[start..].find(')')?;
    let (_, hosts) = text[start..closing].split_once('(')?;

    Some(Written {
        span: start..closing + 1,
        form: Form::Go,
        protocol: "mysql".to_owned(),
        endpoints: parse_endpoints(hosts)?,
        ..Written::default()
    })
}

/// Finds each `HOST:PORT` that does not overlap the one before it.
fn find_bare_addresses(text: &str) -> Vec<Written> {
    let mut found: Vec<Written> = text
        .match_indices(':')
        .filter_map(|(colon, _)| bare_address_around(text, colon))
        .collect();

    found.dedup_by(|next, previous| next.span.start < previous.span.end);
    found
}

fn bare_address_around(text: &str, colon: usize) -> Option<Written> {
    let before = &text[..colon];
    let after = &text[colon + 1..];

    let digits = after.split(|c: char| !c.is_alphanumeric()).next()?;
    let port: u16 = digits.parse().ok()?;
    let is_password = after[digits.len()..].starts_with('@');
    if port < MIN_BARE_PORT || is_password {
        return None;
    }

    let is_host_char = |c: char| c.is_alphanumeric() || "-._".contains(c);
    let start = if before.ends_with(']') {
        before.rfind('[')?
    } else {
        before.trim_end_matches(is_host_char).len()
    };
    let span = start..colon + 1 + digits.len();
    let host = &before[start..];

    is_host(host, &text[..start], &text[span.end..]).then(|| Written {
        span,
        ..Written::bare(host, Some(port), UNKNOWN)
    })
}

/// Whether `word`, which stands before a colon and a number, is a host. `before` and `after` are the text around them.
fn is_host(word: &str, before: &str, after: &str) -> bool {
    // Go takes `:6379` for this machine. In `{"port":6379}`, the quote ends a key.
    if word.is_empty() {
        return match before.chars().next_back() {
            Some(quote @ ('"' | '\'')) => after.starts_with(quote),
            Some(_) => before.ends_with(['=', ',', ' ']) && !before.contains('{'),
            None => true,
        };
    }

    if word == LOCALHOST || is_ip_address(word.trim_matches(['[', ']'])) {
        return true;
    }

    // `5432:5432` maps a port, and `ids[0]:5432` has an index.
    let is_name = word.contains(char::is_alphabetic) && !word.starts_with('[');
    let is_image = before.ends_with('/') && !before.ends_with("//") && !before.ends_with("\\/");
    is_name && !is_image && !is_key(word, before)
}

/// Recognizes `db.port:5432` and `{timeout:5432}`.
fn is_key(word: &str, before: &str) -> bool {
    let last_part = word.rsplit(['.', '_', '-']).next().unwrap_or(word);
    let is_port = last_part.eq_ignore_ascii_case("port");

    let is_quoted = before.matches(['"', '\'']).count() % 2 == 1;
    let is_in_list = before.rfind('[') > before.rfind(']');
    let begins_member = before.starts_with('{') && before.trim_end().ends_with(['{', ',']);
    is_port || (begins_member && !is_quoted && !is_in_list)
}
