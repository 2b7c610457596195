//! The table of `after`, `given`, `eventually` and `always`.

use std::fmt;

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value as Json;

use crate::model::faults::target::Target;
use crate::trials::scenario::format::values::{FromShorthand, NodeNames, Shorthand};
use crate::trials::scenario::log_condition::LogCondition;

/// A condition on the cluster. All of its entries must hold.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Condition {
    /// There is one leader, and all running nodes follow it.
    pub settled: Option<bool>,
    /// The number of nodes that lead or believe that they do.
    pub leaders: Option<usize>,
    pub max_leaders: Option<usize>,
    pub leads: Option<NodeNames>,
    pub not_leading: Option<NodeNames>,
    /// The highest term in the cluster.
    pub term: Option<ExpectedTerm>,
    /// The number of running nodes.
    pub up: Option<usize>,
    /// All running nodes hold the same data.
    pub equal: Option<bool>,
    /// The number of acknowledged writes that were lost.
    pub lost: Option<u64>,
    pub min_lost: Option<u64>,
    /// This key has `value`, or does not exist if `absent`, on all nodes in `node`.
    pub key: Option<String>,
    /// Default: the leader.
    pub node: Option<NodeNames>,
    pub value: Option<Json>,
    pub absent: Option<bool>,
    /// An entry in the log of all nodes in `node`.
    pub log: Option<LogCondition>,
}

impl Condition {
    /// Returns the targets of `leads`, `not-leading` and `node`.
    pub(in crate::trials::scenario) fn targets(&self) -> impl Iterator<Item = &Target> {
        let lists = [&self.leads, &self.not_leading, &self.node];
        lists.into_iter().flatten().flat_map(|names| &names.0)
    }

    /// Returns the key that the condition looks for, in the data or in the log.
    pub(in crate::trials::scenario) fn key_mut(&mut self) -> Option<&mut String> {
        let of_log = self.log.as_mut().map(|log| &mut log.key);
        self.key.as_mut().or(of_log)
    }
}

impl FromShorthand for Condition {
    const EXPECTED: &'static str = "\"leader\", \"no-leader\", \"equal\", or a table";

    fn from_shorthand(shorthand: Shorthand) -> Result<Condition, String> {
        let mut condition = Condition::default();
        match shorthand {
            Shorthand::Text(word) if word == "leader" => condition.settled = Some(true),
            Shorthand::Text(word) if word == "no-leader" => condition.leaders = Some(0),
            Shorthand::Text(word) if word == "equal" => condition.equal = Some(true),
            _ => return Err(format!("expected {}", Self::EXPECTED)),
        }
        Ok(condition)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExpectedTerm {
    Number(u64),
    /// The same as the remembered term.
    Same,
    /// At least this much higher than the remembered term.
    Above(u64),
}

const TERMS: &str = "a number, \"same\", \"higher\", or \"+3\" for at least 3 higher";

impl<'de> Deserialize<'de> for ExpectedTerm {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ExpectedTerm, D::Error> {
        struct ExpectedTermVisitor;
        impl Visitor<'_> for ExpectedTermVisitor {
            type Value = ExpectedTerm;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(TERMS)
            }

            fn visit_i64<E: Error>(self, number: i64) -> Result<ExpectedTerm, E> {
                let number = u64::try_from(number);
                number
                    .map(ExpectedTerm::Number)
                    .map_err(|_| E::custom("expected a term from 0"))
            }

            fn visit_str<E: Error>(self, word: &str) -> Result<ExpectedTerm, E> {
                let rise = word.strip_prefix('+').and_then(|rise| rise.parse().ok());
                match (word, rise) {
                    ("same", _) => Ok(ExpectedTerm::Same),
                    ("higher", _) => Ok(ExpectedTerm::Above(1)),
                    (_, Some(rise)) if rise > 0 => Ok(ExpectedTerm::Above(rise)),
                    _ => Err(E::custom(format!("expected {TERMS}"))),
                }
            }
        }
        deserializer.deserialize_any(ExpectedTermVisitor)
    }
}
