//! The values that several tables share, and the short forms of tables.
//!
//! They have visitors of their own, because `#[serde(untagged)]` would not tell the user what was expected.

use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::model::faults::fault_text::parse_bandwidth;
use crate::model::faults::target::{Target, parse_targets};

/// The short form of a table, such as `kill = "leader"` for `kill = { node = "leader" }`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Shorthand {
    True,
    Number(u64),
    Text(String),
    List(Vec<String>),
}

/// A table that also has a short form.
pub(crate) trait FromShorthand: Sized {
    /// What error messages name as the expected value.
    const EXPECTED: &'static str;

    fn from_shorthand(shorthand: Shorthand) -> Result<Self, String>;
}

struct ShorthandVisitor<T>(PhantomData<T>);

impl<'de, T: FromShorthand + Deserialize<'de>> Visitor<'de> for ShorthandVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(T::EXPECTED)
    }

    fn visit_bool<E: Error>(self, yes: bool) -> Result<T, E> {
        if !yes {
            return Err(E::custom("false has no effect: remove the line"));
        }
        T::from_shorthand(Shorthand::True).map_err(E::custom)
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<T, E> {
        let number = u64::try_from(number).map_err(|_| E::custom("expected a number from 0"))?;
        T::from_shorthand(Shorthand::Number(number)).map_err(E::custom)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        T::from_shorthand(Shorthand::Text(text.to_owned())).map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<T, A::Error> {
        let mut words = Vec::new();
        while let Some(word) = list.next_element()? {
            words.push(word);
        }
        T::from_shorthand(Shorthand::List(words)).map_err(A::Error::custom)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<T, A::Error> {
        T::deserialize(MapAccessDeserializer::new(map))
    }
}

/// A table that is read from its short or its long form.
#[derive(Debug, Clone)]
pub(crate) struct Either<T>(pub(crate) T);

impl<'de, T: FromShorthand + Deserialize<'de>> Deserialize<'de> for Either<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Either<T>, D::Error> {
        let table = deserializer.deserialize_any(ShorthandVisitor(PhantomData))?;
        Ok(Either(table))
    }
}

/// Names or roles of nodes: `"node-1"`, `"node-1,node-2"`, `["node-1", "leader"]`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NodeNames(pub Vec<Target>);

impl FromShorthand for NodeNames {
    const EXPECTED: &'static str = "a node or role, or a list of them";

    fn from_shorthand(shorthand: Shorthand) -> Result<NodeNames, String> {
        let names = match shorthand {
            Shorthand::Text(text) => parse_targets(&text),
            Shorthand::List(names) => names.iter().map(|name| name.parse()).collect(),
            Shorthand::True | Shorthand::Number(_) => Ok(Vec::new()),
        };
        let names = names.map_err(|error| error.to_string())?;
        if names.is_empty() {
            return Err(format!("expected {}", NodeNames::EXPECTED));
        }
        Ok(NodeNames(names))
    }
}

/// A list has no long form, so `ShorthandVisitor` uses this to reject tables.
impl<'de> Deserialize<'de> for NodeNames {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<NodeNames, D::Error> {
        struct NodeNamesVisitor;
        impl<'de> Visitor<'de> for NodeNamesVisitor {
            type Value = NodeNames;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(NodeNames::EXPECTED)
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<NodeNames, E> {
                NodeNames::from_shorthand(Shorthand::Text(text.to_owned())).map_err(E::custom)
            }

            fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<NodeNames, A::Error> {
                ShorthandVisitor::<NodeNames>(PhantomData).visit_seq(list)
            }
        }
        deserializer.deserialize_any(NodeNamesVisitor)
    }
}

/// A duration such as `"2s"` or `"150ms"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Span(pub Duration);

impl Span {
    pub(crate) fn micros(self) -> u64 {
        self.0.as_micros() as u64
    }
}

/// Reads a value that is written as a string.
struct TextVisitor<T> {
    /// What error messages name as the expected value.
    expected: &'static str,
    parse: fn(&str) -> Result<T, String>,
}

impl<T> Visitor<'_> for TextVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.expected)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        (self.parse)(text).map_err(E::custom)
    }
}

const MAX_SPAN: Duration = Duration::from_secs(3600);

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Span, D::Error> {
        deserializer.deserialize_str(TextVisitor {
            expected: "a time, as in \"2s\" or \"150ms\"",
            parse: |text| match humantime::parse_duration(text) {
                Err(_) => Err("write a time as in \"2s\" or \"150ms\"".to_owned()),
                Ok(Duration::ZERO) => Err("expected more than 0s".to_owned()),
                Ok(time) if time > MAX_SPAN => Err("expected at most 1h".to_owned()),
                Ok(time) => Ok(Span(time)),
            },
        })
    }
}

/// A probability such as `"10%"`, in tenths of a percent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Chance(pub u16);

impl<'de> Deserialize<'de> for Chance {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Chance, D::Error> {
        deserializer.deserialize_str(TextVisitor {
            expected: "a chance, as in \"10%\"",
            parse: |text| match text.strip_suffix('%').map(|n| n.trim().parse::<f64>()) {
                Some(Ok(percent @ 0.1..=100.0)) => Ok(Chance((percent * 10.0).round() as u16)),
                _ => Err("write a chance as in \"10%\", from 0.1% to 100%".to_owned()),
            },
        })
    }
}

/// A rate such as `"1MiB/s"`, in bytes per second.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rate(pub u64);

impl<'de> Deserialize<'de> for Rate {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Rate, D::Error> {
        deserializer.deserialize_str(TextVisitor {
            expected: "a rate, as in \"1MiB/s\"",
            parse: |text| parse_bandwidth(text).map(Rate),
        })
    }
}
