//! Fits all that a condition of a file can say into the public [`ConditionTable`].
//!
//! That table can gain no field, and a public scenario must not lose an entry. So its field `value` also holds what it
//! has no room for:
//!
//! | file | `value` |
//! |---|---|
//! | `key = "k", value = 1` | `1` |
//! | `log = { … }` | that table, and the condition has no `key` |
//! | `equal = false` | `[null, ["equal"]]`, followed by one of the above if there is one |
//!
//! TOML's `nan` becomes null, so a list that begins with it is wrapped too. Other modules do not read that field, but
//! ask the methods here.

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::trials::scenario::format::{ConditionTable, ExpectedTerm, NodeNames};
use crate::trials::scenario::log_condition::LogCondition;

/// The positions in the last form of the table above.
const DENIED: usize = 1;
const WRAPPED: usize = 2;

/// An entry whose value is `true` or `false`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Flag {
    Settled,
    Equal,
    Absent,
}

/// A condition as a file has it. [`ConditionTable`] describes the fields.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
pub(super) struct WrittenCondition {
    settled: Option<bool>,
    leaders: Option<usize>,
    max_leaders: Option<usize>,
    leads: Option<NodeNames>,
    not_leading: Option<NodeNames>,
    term: Option<ExpectedTerm>,
    up: Option<usize>,
    equal: Option<bool>,
    lost: Option<u64>,
    min_lost: Option<u64>,
    key: Option<String>,
    node: Option<NodeNames>,
    value: Option<Json>,
    absent: Option<bool>,
    log: Option<LogCondition>,
}

impl WrittenCondition {
    pub(super) fn into_table(self) -> Result<ConditionTable, &'static str> {
        if let Some(log) = &self.log {
            if self.key.is_some() || self.value.is_some() || self.absent == Some(true) {
                return Err(
                    "log has its own key and value: check key, value and absent in another step",
                );
            }
            if !log.fits_recording() {
                return Err("log takes a key and a value of at most 40 characters, as JSON");
            }
        }

        let denied = self.denied_flags();
        let mut value = self.value.or(self.log.map(|log| json!(log)));
        if !denied.is_empty() || value.as_ref().is_some_and(is_wrapper) {
            let parts = [Json::Null, json!(denied)].into_iter().chain(value);
            value = Some(parts.collect());
        }

        Ok(ConditionTable {
            settled: self.settled == Some(true),
            leaders: self.leaders,
            max_leaders: self.max_leaders,
            leads: self.leads,
            not_leading: self.not_leading,
            term: self.term,
            up: self.up,
            equal: self.equal == Some(true),
            lost: self.lost,
            min_lost: self.min_lost,
            key: self.key,
            node: self.node,
            value,
            absent: self.absent == Some(true),
        })
    }

    fn denied_flags(&self) -> Vec<Flag> {
        // `absent` is about `key`, and a `value` says already that the key exists.
        let is_about_key_alone = self.key.is_some() && self.value.is_none();
        let flags = [
            (Flag::Settled, self.settled),
            (Flag::Equal, self.equal),
            (Flag::Absent, self.absent.filter(|_| is_about_key_alone)),
        ];

        let denied = flags.into_iter().filter(|(_, value)| *value == Some(false));
        denied.map(|(flag, _)| flag).collect()
    }
}

impl ConditionTable {
    /// Returns the value of `flag`, or `None` if the condition does not have that entry.
    pub(super) fn flag(&self, flag: Flag) -> Option<bool> {
        let is_asserted = match flag {
            Flag::Settled => self.settled,
            Flag::Equal => self.equal,
            Flag::Absent => self.absent,
        };
        if is_asserted {
            return Some(true);
        }

        let wrapper = self.value.as_ref().filter(|value| is_wrapper(value))?;
        let denied = wrapper[DENIED].as_array()?;
        denied.contains(&json!(flag)).then_some(false)
    }

    fn unwrapped_value(&self) -> Option<&Json> {
        let value = self.value.as_ref()?;
        if is_wrapper(value) {
            value.get(WRAPPED)
        } else {
            Some(value)
        }
    }

    pub(crate) fn log(&self) -> Option<LogCondition> {
        if self.key.is_some() {
            return None;
        }
        LogCondition::deserialize(self.unwrapped_value()?).ok()
    }

    /// Returns the value that `key` must have. A condition on the log has none.
    pub(super) fn expected_value(&self) -> Option<&Json> {
        if self.log().is_some() {
            return None;
        }
        self.unwrapped_value()
    }

    /// Returns the key that the condition looks for, in the data or in the log.
    pub(super) fn key_mut(&mut self) -> Option<&mut String> {
        if self.key.is_some() {
            return self.key.as_mut();
        }

        let mut log = self.value.as_mut()?;
        if is_wrapper(log) {
            log = log.get_mut(WRAPPED)?;
        }
        match log.get_mut("key")? {
            Json::String(key) => Some(key),
            _ => None,
        }
    }
}

fn is_wrapper(value: &Json) -> bool {
    value.get(0).is_some_and(Json::is_null)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn condition(text: &str) -> ConditionTable {
        toml::from_str(text).expect("a condition")
    }

    #[test]
    fn list_that_begins_with_nan_is_a_value() {
        let of_key = condition("key = 'k' \n value = [nan, ['equal']]");

        assert_eq!(of_key.flag(Flag::Equal), None);
        assert_eq!(of_key.expected_value(), Some(&json!([null, ["equal"]])));
    }

    #[test]
    fn false_entry_keeps_the_value_and_the_log_beside_it() {
        let of_key = condition("equal = false \n key = 'k' \n value = [1, ['settled']]");
        assert_eq!(of_key.flag(Flag::Equal), Some(false));
        assert_eq!(of_key.flag(Flag::Settled), None);
        assert_eq!(of_key.expected_value(), Some(&json!([1, ["settled"]])));

        let mut of_log =
            condition("settled = false \n log = { key = 'k', value = 1, is = 'absent' }");
        assert_eq!(of_log.flag(Flag::Settled), Some(false));
        assert!(of_log.log().is_some() && of_log.expected_value().is_none());
        assert_eq!(of_log.key_mut().map(|key| key.as_str()), Some("k"));
    }
}
