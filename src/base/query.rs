//! Reads the query string of a request to one of our servers.
//!
//! In `?prefix=a+b%FF&values=y%65s`, [`word`] gives `yes` for `values`, and [`encoded`] gives `a+b%FF` for `prefix`. A
//! key needs the second form: `form_urlencoded` replaces invalid UTF-8, so it would name another key.
//!
//! These functions return the first value of a name. A name without `=` has no value. Each server refuses other values
//! before it reads one.

use std::borrow::Cow;

pub(crate) struct Parameter<'a> {
    /// The name and the value as they were sent, for a message that quotes them.
    pub(crate) text: &'a str,
    pub(crate) name: Cow<'a, str>,
    pub(crate) value: Cow<'a, str>,
}

impl<'a> Parameter<'a> {
    pub(crate) fn encoded_value(&self) -> Option<&'a str> {
        self.text.split_once('=').map(|(_, value)| value)
    }
}

/// `form_urlencoded` does not say where a pair was in its input, so it gets one pair at a time.
pub(crate) fn parameters(query: &str) -> impl Iterator<Item = Parameter<'_>> {
    query.split('&').filter_map(|text| {
        let (name, value) = form_urlencoded::parse(text.as_bytes()).next()?;
        Some(Parameter { text, name, value })
    })
}

fn find<'a>(query: Option<&'a str>, name: &str) -> Option<Parameter<'a>> {
    parameters(query?)
        .find(|parameter| parameter.name == name && parameter.encoded_value().is_some())
}

/// Returns a decoded value, such as `no` or `linearizable`.
pub(crate) fn word<'a>(query: Option<&'a str>, name: &str) -> Option<Cow<'a, str>> {
    Some(find(query, name)?.value)
}

/// Whether the query has `name=no`.
pub(crate) fn says_no(query: Option<&str>, name: &str) -> bool {
    word(query, name).is_some_and(|value| value == "no")
}

/// Returns a value as it was sent.
pub(crate) fn encoded<'a>(query: Option<&'a str>, name: &str) -> Option<&'a str> {
    find(query, name)?.encoded_value()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_found_decoded_and_as_sent() {
        let table = [
            ("a=1", Some("1"), Some("1")),
            ("b=2&&a=1&a=3", Some("1"), Some("1")),
            ("a&a=1", Some("1"), Some("1")),
            ("a=", Some(""), Some("")),
            ("a=x=y", Some("x=y"), Some("x=y")),
            ("a=x+y%2B", Some("x y+"), Some("x+y%2B")),
            ("a=%FF", Some("\u{fffd}"), Some("%FF")),
            ("a", None, None),
            ("aa=1", None, None),
            ("", None, None),
        ];

        for (query, decoded, sent) in table {
            assert_eq!(word(Some(query), "a").as_deref(), decoded, "{query}");
            assert_eq!(encoded(Some(query), "a"), sent, "{query}");
        }
    }
}
