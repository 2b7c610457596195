//! Events as [EDN](https://github.com/edn-format/edn) maps, one after the other or in a vector or list.
//!
//! Jepsen prints with Clojure, so its errors also hold forms that EDN lacks, such as `#object[Socket 0x1f "…"]`. The
//! parser accepts them. It marks a word without a certain value as `#invalid`, which only a judged value may not hold.

use std::time::Duration;

use super::events::{Event, Pairing};
use super::source::Source;
use super::value::{self, NULL, tagged, untagged};
use crate::check::history::ParseError;

const UNFINISHED: &str = "the text ends within a value";

pub(super) fn events(mut source: Source, pairing: &mut Pairing) -> Result<(), ParseError> {
    let mut close = None;
    loop {
        parse(&mut source, |parser| parser.skip_ignored(0))?;
        close = match (source.rest.chars().next(), close) {
            (None, None) => return Ok(()),
            (Some('['), None) => Some(']'),
            (Some('('), None) => Some(')'),
            (next, close) if next == close => None,
            _ => {
                pairing.add(source.line, parse(&mut source, Parser::event)?)?;
                continue;
            }
        };
        source.advance(1);
    }
}

/// Reads the value at the start of `text`. Also returns the text after it.
pub(super) fn value(text: &str) -> Result<(String, &str), String> {
    let mut parser = Parser { rest: text };
    Ok((parser.form(0)?, parser.rest.trim()))
}

fn parse<'a, T>(
    source: &mut Source<'a>,
    step: impl FnOnce(&mut Parser<'a>) -> Result<T, String>,
) -> Result<T, ParseError> {
    let window = source.window();
    let mut parser = Parser { rest: window };
    let result = step(&mut parser);
    let is_cut = parser.rest.is_empty() && window.len() < source.rest.len();
    if is_cut || result.as_ref().is_err_and(|why| why == UNFINISHED) {
        return Err(source.unfinished());
    }
    source.advance(window.len() - parser.rest.len());
    result.map_err(|message| ParseError::new(source.line, message))
}

struct Parser<'a> {
    rest: &'a str,
}

impl<'a> Parser<'a> {
    fn event(&mut self) -> Result<Event, String> {
        // Jepsen may print an event as a record, with its type first.
        if self.rest.starts_with('#') {
            self.word();
            self.skip_ignored(0)?;
        }
        if !self.take("{") {
            self.form(0)?;
            return Err(
                "not an event; expected {:process 0, :type :invoke, :f :read, …}".to_owned(),
            );
        }
        let mut event = Event::default();
        for (key, value) in self.entries(0)? {
            event.set(&value::name(&key), || Ok(value))?;
        }
        Ok(event)
    }

    fn take(&mut self, prefix: &str) -> bool {
        let rest = self.rest.strip_prefix(prefix);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn next(&mut self) -> Result<char, String> {
        let next = self.rest.chars().next().ok_or(UNFINISHED)?;
        self.rest = &self.rest[next.len_utf8()..];
        Ok(next)
    }

    /// Skips white space, comments, and forms that `#_` discards.
    fn skip_ignored(&mut self, depth: usize) -> Result<(), String> {
        loop {
            let is_space = |c: char| c.is_whitespace() || c == ',' || c == '\u{feff}';
            self.rest = self.rest.trim_start_matches(is_space);
            if self.take(";") {
                self.rest = self.rest.trim_start_matches(|c| c != '\n' && c != '\r');
            } else if self.take("#_") {
                self.form(depth + 1)?;
            } else {
                return Ok(());
            }
        }
    }

    fn form(&mut self, depth: usize) -> Result<String, String> {
        value::check_depth(depth)?;
        self.skip_ignored(depth)?;
        let start = self.rest;
        match self.next()? {
            '{' => {
                let entries = self.entries(depth)?.into_iter();
                value::object(entries.map(|(key, value)| (map_key(&key), value)).collect())
            }
            '[' => Ok(value::array(&self.items("]", depth)?)),
            '(' => Ok(value::array(&self.items(")", depth)?)),
            '"' => self.string(),
            '\\' => self.character(),
            '#' => self.dispatch(depth),
            close @ ('}' | ']' | ')') => Err(format!("unexpected {close}")),
            _ => {
                self.rest = start;
                Ok(atom(self.word()))
            }
        }
    }

    /// Parses what follows a `#`.
    fn dispatch(&mut self, depth: usize) -> Result<String, String> {
        if self.take("{") {
            let mut items = self.items("}", depth)?;
            items.sort_unstable();
            items.dedup();
            Ok(tagged("set", &value::array(&items)))
        } else if self.take("\"") {
            Ok(tagged("regex", &value::string(self.quoted()?)))
        } else if self.take(":") {
            self.namespaced_map(depth)
        } else if self.take("<") {
            let (object, rest) = self.rest.split_once('>').ok_or(UNFINISHED)?;
            self.rest = rest;
            Ok(tagged("invalid", &value::string(object)))
        } else if self.rest.starts_with(['#', '\'']) {
            // `##Inf` and `#'name` are values: no form follows them.
            Ok(tagged("symbol", &value::string(self.word())))
        } else {
            let (tag, value) = (self.word(), self.form(depth + 1)?);
            let value = match tag {
                "uuid" => value.to_lowercase(),
                "inst" => {
                    instant(&value::name(&value)).unwrap_or_else(|| tagged("invalid", &value))
                }
                _ => value,
            };
            Ok(tagged(tag, &value))
        }
    }

    /// Clojure prints `{:a/b 1}` as `#:a{:b 1}`.
    fn namespaced_map(&mut self, depth: usize) -> Result<String, String> {
        let namespace = self.word();
        self.skip_ignored(depth)?;
        if !self.take("{") {
            return Err("expected a map after its namespace".to_owned());
        }
        let qualify = |key: String| match key.strip_prefix(':') {
            Some(name) if !name.contains('/') => format!(":{namespace}/{name}"),
            _ => key,
        };
        let entries = self.entries(depth)?.into_iter();
        value::object(
            entries
                .map(|(key, value)| (qualify(map_key(&key)), value))
                .collect(),
        )
    }

    fn word(&mut self) -> &'a str {
        let is_end = |c: char| c.is_whitespace() || ",;\"\\{}[]()".contains(c);
        let end = self.rest.find(is_end).unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        self.rest = rest;
        word
    }

    /// Returns the text up to the closing quote, with its escapes.
    fn quoted(&mut self) -> Result<&'a str, String> {
        let start = self.rest;
        loop {
            match self.next()? {
                '"' => return Ok(&start[..start.len() - self.rest.len() - 1]),
                '\\' => drop(self.next()?),
                _ => {}
            }
        }
    }

    /// A string has the escapes of JSON, but may hold control characters as they are.
    fn string(&mut self) -> Result<String, String> {
        let mut json = String::from('"');
        for c in self.quoted()?.chars() {
            match c {
                ..' ' => json.push_str(&format!("\\u{:04x}", u32::from(c))),
                _ => json.push(c),
            }
        }
        json.push('"');
        let text: String =
            serde_json::from_str(&json).map_err(|_| "a string has an invalid escape")?;
        Ok(value::string(&text))
    }

    fn character(&mut self) -> Result<String, String> {
        let character = match (self.next()?, self.word()) {
            (first, "") => Some(first).filter(|first| !first.is_whitespace()),
            ('u', code) => u32::from_str_radix(code, 16).ok().and_then(char::from_u32),
            (first, rest) => match format!("{first}{rest}").as_str() {
                "newline" => Some('\n'),
                "return" => Some('\r'),
                "space" => Some(' '),
                "tab" => Some('\t'),
                "backspace" => Some('\x08'),
                "formfeed" => Some('\x0c'),
                _ => None,
            },
        };
        let character =
            character.ok_or("a backslash is not followed by a character or its name")?;
        Ok(tagged("char", &value::string(&character.to_string())))
    }

    fn items(&mut self, close: &str, depth: usize) -> Result<Vec<String>, String> {
        let mut items = Vec::new();
        loop {
            self.skip_ignored(depth)?;
            if self.take(close) {
                return Ok(items);
            }
            items.push(self.form(depth + 1)?);
        }
    }

    fn entries(&mut self, depth: usize) -> Result<Vec<(String, String)>, String> {
        let mut items = self.items("}", depth)?.into_iter();
        if items.len() % 2 == 1 {
            return Err("a map has a key without a value".to_owned());
        }
        // Each level of maps within keys doubles the backslashes of their text.
        let is_deep = |key: &String| key.starts_with(['{', '[']) && key.contains(r#"\\\\\\\""#);
        if items.as_slice().iter().step_by(2).any(is_deep) {
            return Err("maps are nested too deeply within the keys of maps".to_owned());
        }
        Ok(std::iter::from_fn(|| items.next().zip(items.next())).collect())
    }
}

fn atom(word: &str) -> String {
    let unsigned = word.strip_prefix(['+', '-']).unwrap_or(word);
    let is_number = unsigned.starts_with(|c: char| c.is_ascii_digit());
    let of_type = |tag, word| tagged(tag, &value::string(word));
    match word {
        "nil" => NULL.to_owned(),
        "true" | "false" => word.to_owned(),
        // Clojure prints this in place of the end of a long collection.
        "..." => of_type("invalid", word),
        _ if is_number => value::number(word.strip_suffix(['N', 'M']).unwrap_or(word))
            .unwrap_or_else(|| of_type("invalid", word)),
        _ if word.starts_with(':') => of_type("keyword", &word[1..]),
        _ => of_type("symbol", word),
    }
}

/// Returns the key of a JSON object for a key of any type. Different keys stay different.
fn map_key(key: &str) -> String {
    let name = value::name(key);
    if untagged("keyword", key).is_some() {
        format!(":{name}")
    } else if key.starts_with('"') && !name.starts_with([':', '=', '#']) {
        name
    } else {
        format!("={key}")
    }
}

/// Returns a time of RFC 3339 as seconds since 1970.
fn instant(text: &str) -> Option<String> {
    let text = text.to_uppercase().replace('Z', "+00:00");
    let (local, zone) = text.split_at_checked(text.len().checked_sub(6)?)?;
    let local = humantime::parse_rfc3339_weak(local).ok()?;
    let part = |range| {
        zone.get(range)
            .and_then(|part: &str| part.parse::<u64>().ok())
    };
    let offset = Duration::from_secs(3600 * part(1..3)? + 60 * part(4..6)?);
    let time = if zone.starts_with('-') {
        local + offset
    } else {
        local - offset
    };
    let since = time.duration_since(std::time::UNIX_EPOCH).ok()?;
    value::number(&format!("{}e-9", since.as_nanos()))
}
