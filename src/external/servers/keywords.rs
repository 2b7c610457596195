//! Takes apart a connection string of keys and values.
//!
//! libpq separates them by spaces: `host=localhost password='a b'`. Npgsql and PHP separate them by semicolons:
//! `Host=localhost;Password="a;b"`. The text is read in both ways, and the reading with a valid host counts. If the other
//! one finds a further host or port, the text is refused, since we do not know the client.

use std::ops::Range;

use super::address::{self, FORM, ONE_WAY, Parts, Piece, Refusal, UNKNOWN, plain, refuse};
use crate::base::secrets::is_secret_name;

pub(super) const HOST_KEYS: [&str; 4] = ["host", "server", "datasource", "address"];
pub(super) const USER_KEYS: [&str; 4] = ["user", "username", "userid", "uid"];
pub(super) const DATABASE_KEYS: [&str; 3] = ["dbname", "database", "initialcatalog"];

struct Entry {
    key: String,
    value: String,
    /// The value as written, with its quotes.
    place: Range<usize>,
}

impl Entry {
    fn is_host(&self) -> bool {
        HOST_KEYS.contains(&&*self.key)
    }

    fn is_address(&self) -> bool {
        self.is_host() || ["port", "hostaddr", "service"].contains(&&*self.key)
    }
}

/// A key and its value.
type Setting = (String, String);

/// Removes a value from the start of a text.
type TakeValue = fn(&mut &str) -> Option<String>;

/// Returns where the keys begin, whether semicolons separate them, and the reading that counts before the other one.
fn readings(text: &str) -> (usize, bool, [Option<Vec<Entry>>; 2]) {
    // PHP begins with the driver: `pgsql:host=…`.
    let first_key = text.split('=').next().unwrap_or_default();
    let start = first_key.find(':').map_or(0, |colon| colon + 1);
    let spaced = entries(text, start, take_spaced).filter(|all| !all.is_empty());
    let by_semicolons = entries(text, start, take_until_semicolon);
    let is_valid = |host: &Entry| host.is_host() && !host.value.contains([' ', '\t', '\n', '=']);
    let has_semicolons = (text.contains(';') || start > 0 || text.starts_with(char::is_uppercase))
        && (spaced.is_none() || by_semicolons.iter().flatten().any(is_valid));
    match has_semicolons {
        true => (start, true, [by_semicolons, spaced]),
        false => (start, false, [spaced, by_semicolons]),
    }
}

/// Returns the text before the keys, the keys and values as they are written, and whether semicolons separate them.
pub(super) fn as_written(text: &str) -> Option<(&str, Vec<Setting>, bool)> {
    let (start, has_semicolons, [chosen, _]) = readings(text);
    let mut end = start;
    let written = chosen?.into_iter().map(|Entry { place, .. }| {
        let key =
            text[end..place.start].trim_matches(|c: char| c.is_whitespace() || ";=".contains(c));
        end = place.end;
        (key.to_owned(), text[place].to_owned())
    });
    Some((&text[..start], written.collect(), has_semicolons))
}

pub(super) fn read(text: &str) -> Result<Parts, Refusal> {
    let (start, has_semicolons, [chosen, other]) = readings(text);
    let Some(chosen) = chosen else {
        return refuse("is no URL and no list of keys and values", FORM);
    };
    let is_known = |entry: &Entry| chosen.iter().any(|it| it.place.start == entry.place.start);
    if other
        .iter()
        .flatten()
        .any(|it| it.is_address() && !is_known(it))
    {
        let hint =
            "separate all keys by spaces, or all by semicolons, and put the password in quotes";
        return refuse("has another host or port for some clients", hint);
    }
    if chosen.iter().filter(|it| it.is_host()).count() > 1 {
        return refuse("names several hosts", ONE_WAY);
    }
    Ok(parts(
        text,
        &text[..start.saturating_sub(1)],
        &chosen,
        has_semicolons,
    ))
}

fn parts(text: &str, driver: &str, entries: &[Entry], has_semicolons: bool) -> Parts {
    let find = |keys: &[&str]| entries.iter().find(|it| keys.contains(&&*it.key));
    let value = |keys: &[&str]| find(keys).map(|it| it.value.clone()).unwrap_or_default();
    let (host, port) = (find(&HOST_KEYS), find(&["port"]));
    let is_ours = |entry: &Entry| {
        [host, port]
            .iter()
            .flatten()
            .any(|it| it.place == entry.place)
    };
    // `Server=` is also a key of MySQL and SQL Server.
    let is_postgres = !has_semicolons || find(&["host", "username"]).is_some();
    let protocol = match &*driver.to_ascii_lowercase() {
        "" if is_postgres => "postgres".to_owned(),
        driver => address::protocol(driver).to_owned(),
    };
    let (mut pieces, mut end) = (Vec::new(), 0);
    for entry in entries.iter().filter(|it| is_ours(it)) {
        pieces.push(Piece::Text(text[end..entry.place.start].to_owned()));
        pieces.push(if entry.is_host() {
            Piece::Host
        } else {
            Piece::Port
        });
        if port.is_none() {
            let key = if has_semicolons { ";port=" } else { " port=" };
            pieces.extend([Piece::Text(key.to_owned()), Piece::Port]);
        }
        end = entry.place.end;
    }
    pieces.push(Piece::Text(text[end..].to_owned()));
    let others = entries.iter().filter(|it| !is_ours(it));
    let secrets = others.clone().filter(|it| is_secret_name(&it.key));
    let written = secrets.map(|it| text[it.place.clone()].trim_matches(['\'', '"']).to_owned());
    Parts {
        may_be_libpq: protocol == "postgres" || protocol == UNKNOWN,
        protocol,
        host: value(&HOST_KEYS),
        port: port.map(|it| it.value.clone()).filter(|it| !it.is_empty()),
        user: value(&USER_KEYS),
        database: value(&DATABASE_KEYS),
        secrets: written.collect(),
        settings: Vec::from_iter(others.map(|it| (it.key.clone(), it.value.clone()))),
        pieces,
    }
}

/// Returns `None` if `text` does not have this form from `start` on.
fn entries(text: &str, start: usize, take_value: TakeValue) -> Option<Vec<Entry>> {
    let (mut all, mut rest) = (Vec::new(), &text[start..]);
    loop {
        rest = rest.trim_start_matches(|c: char| c.is_whitespace() || c == ';');
        if rest.is_empty() {
            return Some(all);
        }
        let (key, after) = rest.split_once('=')?;
        let key = plain(key.trim());
        if key.is_empty() || !key.chars().all(|c| c.is_ascii_alphanumeric()) {
            return None;
        }
        rest = after.trim_start();
        let begin = text.len() - rest.len();
        let value = take_value(&mut rest)?;
        let place = begin..text.len() - rest.len();
        all.push(Entry { key, value, place });
    }
}

fn take_spaced(rest: &mut &str) -> Option<String> {
    let is_quoted = rest.starts_with('\'');
    let (mut value, mut chars) = (String::new(), rest[usize::from(is_quoted)..].chars());
    loop {
        *rest = chars.as_str();
        match chars.next() {
            Some('\\') => value.extend(chars.next()),
            Some('\'') if is_quoted => {
                *rest = chars.as_str();
                return Some(value);
            }
            Some(c) if is_quoted || !c.is_ascii_whitespace() => value.push(c),
            _ => return (!is_quoted).then_some(value),
        }
    }
}

fn take_until_semicolon(rest: &mut &str) -> Option<String> {
    let Some(quote) = rest.chars().next().filter(|c| "'\"".contains(*c)) else {
        let value = rest.split(';').next()?.trim_end();
        *rest = &rest[value.len()..];
        return Some(value.to_owned());
    };
    // Two quotes in a row stand for one.
    let mut pieces = Vec::new();
    while let Some(inside) = rest.strip_prefix(quote) {
        let (piece, after) = inside.split_once(quote)?;
        pieces.push(piece);
        *rest = after;
    }
    let is_last = rest.trim_start().chars().next().is_none_or(|c| c == ';');
    is_last.then(|| pieces.join(&quote.to_string()))
}
