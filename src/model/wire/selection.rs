//! Selects a message or a waiting request by what it is. The number of a message shifts with any earlier change of a
//! run, so a script that used numbers would go on with the wrong message.

use std::num::NonZeroUsize;

use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

use crate::base::types::NodeId;
use crate::model::faults::MessageName;

/// The sender of a request, in place of a node.
pub(crate) const CLIENT: &str = "client";

/// A message, by its number or by a selection.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub(crate) enum MessageChoice {
    /// The number of the message.
    Number(u64),
    /// It must fit exactly one message.
    Selection(MessageSelection),
}

/// A derived implementation would take a list for a selection, and its error would name no cause.
impl<'de> Deserialize<'de> for MessageChoice {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<MessageChoice, D::Error> {
        let json = Value::deserialize(deserializer)?;

        let choice = if json.is_object() {
            MessageSelection::deserialize(json).map(MessageChoice::Selection)
        } else {
            u64::deserialize(json).map(MessageChoice::Number)
        };
        choice.map_err(D::Error::custom)
    }
}

/// Reads a struct only from an object. Serde would also fill its fields from a list, and give `[]` all defaults.
pub(crate) fn from_object<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    deserializer: D,
) -> Result<T, D::Error> {
    let object = Map::deserialize(deserializer)?;

    T::deserialize(object).map_err(D::Error::custom)
}

/// Reads a unit variant of a tagged enum. Serde would accept any field there, even with `deny_unknown_fields`.
pub(crate) fn no_fields<'de, D: Deserializer<'de>>(deserializer: D) -> Result<(), D::Error> {
    match Map::deserialize(deserializer)?.keys().next() {
        Some(name) => Err(D::Error::unknown_field(name, &[])),
        None => Ok(()),
    }
}

/// A field that is missing fits any message.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub(crate) struct MessageSelection {
    /// The node that has sent it.
    pub(crate) from: Option<NodeId>,
    /// The node that it goes to.
    pub(crate) to: Option<NodeId>,
    /// The `type` of the message, such as `append`, or another name of it, such as `replicate`.
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub(crate) kind: Option<MessageName>,
    /// Its position among those that fit. The oldest has position 1.
    pub(crate) position: Option<NonZeroUsize>,
}

/// It must fit exactly one waiting request.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RequestSelection {
    /// The node at which it waits; any if missing.
    pub(crate) to: Option<NodeId>,
    /// Its position among those that fit. The oldest has position 1.
    pub(crate) position: Option<NonZeroUsize>,
}

/// The names and values of the options of `time deliver` and `time drop`.
pub(crate) type SelectionOptions = Vec<(&'static str, String)>;

impl MessageSelection {
    pub(crate) fn options(&self) -> SelectionOptions {
        given([
            ("from", self.from.as_ref().map(NodeId::to_string)),
            ("to", self.to.as_ref().map(NodeId::to_string)),
            (
                "kind",
                self.kind.as_ref().map(|name| name.as_str().to_owned()),
            ),
            (
                "position",
                self.position.map(|position| position.to_string()),
            ),
        ])
    }
}

impl RequestSelection {
    pub(crate) fn options(&self) -> SelectionOptions {
        given([
            ("from", Some(CLIENT.to_owned())),
            ("to", self.to.as_ref().map(NodeId::to_string)),
            (
                "position",
                self.position.map(|position| position.to_string()),
            ),
        ])
    }
}

fn given(options: impl IntoIterator<Item = (&'static str, Option<String>)>) -> SelectionOptions {
    let options = options.into_iter();
    options
        .filter_map(|(name, value)| Some((name, value?)))
        .collect()
}

/// Returns the item at `position`, or without a position the only item.
pub(crate) fn pick<T>(fitting: &[T], position: Option<NonZeroUsize>) -> Option<&T> {
    match (position, fitting) {
        (Some(position), _) => fitting.get(position.get() - 1),
        (None, [only]) => Some(only),
        (None, _) => None,
    }
}

/// The reverse of [`pick`]: returns the position that selects the chosen item.
pub(crate) fn position_among<T>(
    fitting: &[T],
    is_chosen: impl Fn(&T) -> bool,
) -> Option<NonZeroUsize> {
    let index = fitting.iter().position(is_chosen)?;
    NonZeroUsize::new(index + 1).filter(|_| fitting.len() > 1)
}
