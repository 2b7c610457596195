//! The table of `after`, `given`, `eventually` and `always`.

use std::fmt;

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value as Json;

use crate::model::faults::target::Target;
use crate::trials::scenario::format::values::{FromShorthand, NodeNames, Shorthand};
use crate::trials::scenario::written_condition::WrittenCondition;

/// A condition on the cluster. All of its entries must hold.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ConditionTable {
    /// There is one leader, and all running nodes follow it.
    pub settled: bool,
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
    pub equal: bool,
    /// The number of acknowledged writes that were lost.
    pub lost: Option<u64>,
    pub min_lost: Option<u64>,
    /// This key has `value`, or does not exist if `absent`, on all nodes in `node`.
    pub key: Option<String>,
    /// Default: the leader.
    pub node: Option<NodeNames>,
    /// Also holds the file's table `log`, and its entries that are `false`.
    pub value: Option<Json>,
    pub absent: bool,
}

impl ConditionTable {
    /// Returns the targets of `leads`, `not-leading` and `node`.
    pub(in crate::trials::scenario) fn targets(&self) -> impl Iterator<Item = &Target> {
        let lists = [&self.leads, &self.not_leading, &self.node];
        lists.into_iter().flatten().flat_map(|names| &names.0)
    }
}

impl<'de> Deserialize<'de> for ConditionTable {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ConditionTable, D::Error> {
        let written = WrittenCondition::deserialize(deserializer)?;
        written.into_table().map_err(D::Error::custom)
    }
}

impl FromShorthand for ConditionTable {
    const EXPECTED: &'static str = "\"leader\", \"no-leader\", \"equal\", or a table";

    fn from_shorthand(shorthand: Shorthand) -> Result<ConditionTable, String> {
        let mut condition = ConditionTable::default();
        match shorthand {
            Shorthand::Text(word) if word == "leader" => condition.settled = true,
            Shorthand::Text(word) if word == "no-leader" => condition.leaders = Some(0),
            Shorthand::Text(word) if word == "equal" => condition.equal = true,
            _ => return Err(format!("expected {}", Self::EXPECTED)),
        }
        Ok(condition)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExpectedTerm {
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
