//! Parses a connection string of keys and values.
//!
//! libpq separates them by spaces: `host=localhost password='a b'`. Npgsql and PHP separate them by semicolons:
//! `Host=localhost;Password="a;b"`. We do not know the client, so the text is parsed in both ways, and the reading with
//! a valid host counts. If the other one finds a further host or port, [`read`] refuses the text.

use std::ops::Range;

use super::parts::{HINT_FORM, HINT_ONE_HOST, Parts, Piece, Refusal, normalize_key, refuse};
use super::protocols::{self, UNKNOWN};
use crate::base::secrets::is_secret_name;

pub(super) const HOST_KEYS: [&str; 4] = ["host", "server", "datasource", "address"];
pub(super) const USER_KEYS: [&str; 4] = ["user", "username", "userid", "uid"];
pub(super) const DATABASE_KEYS: [&str; 3] = ["dbname", "database", "initialcatalog"];

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Separator {
    Space,
    Semicolon,
}

impl Separator {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Separator::Space => " ",
            Separator::Semicolon => ";",
        }
    }
}

/// One `key=value`.
struct Entry<'a> {
    /// Normalized: `userid` for `User ID`.
    key: String,
    written_key: &'a str,
    /// Without quotes and escapes.
    value: String,
    /// Where the value is written in the text, with its quotes.
    span: Range<usize>,
}

impl Entry<'_> {
    fn is_host(&self) -> bool {
        HOST_KEYS.contains(&&*self.key)
    }

    /// With the wrong separator, the host swallows the next entry, as in `localhost port=7`.
    fn is_valid_host(&self) -> bool {
        self.is_host() && !self.value.contains([' ', '\t', '\n', '='])
    }

    fn selects_server(&self) -> bool {
        self.is_host() || ["port", "hostaddr", "service"].contains(&&*self.key)
    }
}

pub(super) struct ConnectionString<'a> {
    text: &'a str,
    /// PHP begins with the driver, such as `pgsql:`. Otherwise this is empty.
    pub(super) prefix: &'a str,
    pub(super) separator: Separator,
    entries: Vec<Entry<'a>>,
    /// What a client with the other separator would read.
    other_reading: Vec<Entry<'a>>,
}

/// Parses `text`, and refuses it unless all clients find the same one server in it.
pub(super) fn read(text: &str) -> Result<Parts, Refusal> {
    let Some(string) = ConnectionString::parse(text) else {
        return refuse("is no URL and no list of keys and values", HINT_FORM);
    };

    if string.is_ambiguous() {
        let hint =
            "separate all keys by spaces, or all by semicolons, and put the password in quotes";
        return refuse("has another host or port for some clients", hint);
    }

    let hosts = string.entries.iter().filter(|entry| entry.is_host());
    if hosts.count() > 1 {
        return refuse("names several hosts", HINT_ONE_HOST);
    }
    Ok(string.to_parts())
}

impl<'a> ConnectionString<'a> {
    /// Returns `None` if `text` is no list of keys and values.
    pub(super) fn parse(text: &'a str) -> Option<ConnectionString<'a>> {
        let first_key = text.split('=').next().unwrap_or_default();
        let start = first_key.find(':').map_or(0, |colon| colon + 1);
        let prefix = &text[..start];

        let by_spaces =
            parse_entries(text, start, Separator::Space).filter(|entries| !entries.is_empty());
        let by_semicolons = parse_entries(text, start, Separator::Semicolon);

        // libpq knows neither a driver nor a key such as `Host`. But a semicolon may be a part of its password.
        let suggests_semicolons =
            text.contains(';') || !prefix.is_empty() || text.starts_with(char::is_uppercase);
        let semicolons_fit =
            by_spaces.is_none() || by_semicolons.iter().flatten().any(Entry::is_valid_host);

        let (separator, entries, other_reading) = if suggests_semicolons && semicolons_fit {
            (Separator::Semicolon, by_semicolons, by_spaces)
        } else {
            (Separator::Space, by_spaces, by_semicolons)
        };
        Some(ConnectionString {
            text,
            prefix,
            separator,
            entries: entries?,
            other_reading: other_reading.unwrap_or_default(),
        })
    }

    /// Returns the keys and values in the user's spelling, with their quotes.
    pub(super) fn written_settings(&self) -> Vec<(String, String)> {
        let setting = |entry: &Entry| {
            (
                entry.written_key.to_owned(),
                self.written_value(entry).to_owned(),
            )
        };
        self.entries.iter().map(setting).collect()
    }

    fn written_value(&self, entry: &Entry) -> &'a str {
        &self.text[entry.span.clone()]
    }

    /// Whether the other separator reveals a further host or port, as in `host=a;password=b host=c`.
    fn is_ambiguous(&self) -> bool {
        let starts: Vec<usize> = self.entries.iter().map(|entry| entry.span.start).collect();

        self.other_reading
            .iter()
            .any(|other| other.selects_server() && !starts.contains(&other.span.start))
    }

    /// Returns the first entry with one of `keys`.
    fn find(&self, keys: &[&str]) -> Option<&Entry<'a>> {
        self.entries
            .iter()
            .find(|entry| keys.contains(&&*entry.key))
    }

    fn value(&self, keys: &[&str]) -> Option<String> {
        self.find(keys).map(|entry| entry.value.clone())
    }

    /// Whether `entry` is the host or the port that the proxy replaces.
    fn is_replaced(&self, entry: &Entry) -> bool {
        let replaced = [self.find(&HOST_KEYS), self.find(&["port"])];
        replaced.iter().flatten().any(|own| own.span == entry.span)
    }

    fn protocol(&self) -> String {
        let driver = self.prefix.trim_end_matches(':').to_ascii_lowercase();
        // Npgsql writes `Host` and `Username`. `Server` is also a key of MySQL and SQL Server.
        let is_postgres =
            self.separator == Separator::Space || self.find(&["host", "username"]).is_some();

        if driver.is_empty() && is_postgres {
            return "postgres".to_owned();
        }
        protocols::canonical(&driver).to_owned()
    }

    /// Returns the text with placeholders for the host and the port. Adds a port after the host if there is none.
    fn template(&self) -> Vec<Piece> {
        let mut pieces = Vec::new();
        let mut copied = 0;

        for entry in self.entries.iter().filter(|entry| self.is_replaced(entry)) {
            pieces.push(Piece::text(&self.text[copied..entry.span.start]));
            pieces.push(if entry.is_host() {
                Piece::Host
            } else {
                Piece::Port
            });
            copied = entry.span.end;

            if self.find(&["port"]).is_none() {
                let key = format!("{}port=", self.separator.as_str());
                pieces.extend([Piece::Text(key), Piece::Port]);
            }
        }

        pieces.push(Piece::text(&self.text[copied..]));
        pieces
    }

    fn to_parts(&self) -> Parts {
        let mut settings = Vec::new();
        let mut secrets = Vec::new();
        for entry in self.entries.iter().filter(|entry| !self.is_replaced(entry)) {
            settings.push((entry.key.clone(), entry.value.clone()));

            // A client may also print a secret with its escapes.
            if is_secret_name(&entry.key) {
                let escaped = self.written_value(entry).trim_matches(['\'', '"']);
                secrets.push(escaped.to_owned());
            }
        }

        let protocol = self.protocol();
        Parts {
            may_be_libpq: protocol == "postgres" || protocol == UNKNOWN,
            protocol,
            host: self.value(&HOST_KEYS).unwrap_or_default(),
            port: self.value(&["port"]).filter(|port| !port.is_empty()),
            user: self.value(&USER_KEYS).unwrap_or_default(),
            database: self.value(&DATABASE_KEYS).unwrap_or_default(),
            settings,
            secrets,
            pieces: self.template(),
        }
    }
}

/// Parses `text` from `start` on. Returns `None` if it does not have the syntax of `separator`.
fn parse_entries(text: &str, start: usize, separator: Separator) -> Option<Vec<Entry<'_>>> {
    let mut entries = Vec::new();
    let mut rest = &text[start..];

    loop {
        rest = rest.trim_start_matches(|c: char| c.is_whitespace() || c == ';');
        if rest.is_empty() {
            return Some(entries);
        }

        let (written_key, after_key) = rest.split_once('=')?;
        let written_key = written_key.trim();
        let key = normalize_key(written_key);
        if key.is_empty() || !key.chars().all(|c| c.is_ascii_alphanumeric()) {
            return None;
        }

        let from_value = after_key.trim_start();
        let (value, after_value) = match separator {
            Separator::Space => split_spaced_value(from_value)?,
            Separator::Semicolon => split_semicolon_value(from_value)?,
        };
        entries.push(Entry {
            key,
            written_key,
            value,
            span: text.len() - from_value.len()..text.len() - after_value.len(),
        });
        rest = after_value;
    }
}

/// Returns the value at the start of `text` in libpq's syntax, and the rest: `word`, `'a b'` or `'it\'s'`.
fn split_spaced_value(text: &str) -> Option<(String, &str)> {
    let is_quoted = text.starts_with('\'');
    let mut chars = text.strip_prefix('\'').unwrap_or(text).chars();
    let mut value = String::new();

    loop {
        let rest = chars.as_str();
        match chars.next() {
            Some('\\') => value.extend(chars.next()),
            Some('\'') if is_quoted => return Some((value, chars.as_str())),
            Some(c) if is_quoted || !c.is_ascii_whitespace() => value.push(c),
            None if is_quoted => return None,
            _ => return Some((value, rest)),
        }
    }
}

/// Returns the value at the start of `text` in Npgsql's syntax, and the rest: `a b`, `"a;b"` or `'it''s'`.
fn split_semicolon_value(text: &str) -> Option<(String, &str)> {
    let Some(quote @ ('\'' | '"')) = text.chars().next() else {
        let value = text.split(';').next()?.trim_end();
        return Some((value.to_owned(), &text[value.len()..]));
    };

    // Two quotes in a row stand for one, so `'it''s'` is read as `'it'` and `'s'`.
    let mut segments = Vec::new();
    let mut rest = text;
    while let Some(inside) = rest.strip_prefix(quote) {
        let (segment, after) = inside.split_once(quote)?;
        segments.push(segment);
        rest = after;
    }

    match rest.trim_start().chars().next() {
        None | Some(';') => Some((segments.join(&quote.to_string()), rest)),
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::text::join;

    #[test]
    fn separator_is_the_one_that_gives_a_valid_host() {
        for (text, expected) in [
            (r"host=h password='it\'s a'", Some("h|it's a")),
            ("host=h password=a;b", Some("h|a;b")),
            ("Host=h;Password='it''s;a'", Some("h|it's;a")),
            ("Host=h; Password=a b ;", Some("h|a b")),
            ("pgsql:host=h;dbname=d", Some("h|d")),
            ("host=h password='open", None),
            ("no key", None),
        ] {
            let values = ConnectionString::parse(text)
                .map(|string| join(string.entries.iter().map(|entry| &entry.value), "|"));
            assert_eq!(values.as_deref(), expected, "{text}");
        }
    }
}
