//! Reads the body of a request into a type, with serde. It closes three gaps of a derived `Deserialize`: a list would
//! fill the fields of a struct, a map would keep only the last of two equal keys, and an error would not name its field.

use std::collections::BTreeSet;
use std::fmt;

use serde::de::{DeserializeOwned, Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

/// The fields that choose the variant of a body.
const TAGS: [&str; 2] = ["do", "kind"];

/// No body of the API has more fields. The search for the invalid one parses the body once for each.
const MAX_SEARCHED_FIELDS: usize = 32;

/// An empty body means `{}`.
pub(super) fn parse_object<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    let body = if body.trim_ascii().is_empty() {
        b"{}"
    } else {
        body
    };

    serde_json::from_slice::<UniqueKeys>(body).map_err(|error| error.to_string())?;
    let fields: Map<String, Value> =
        serde_json::from_slice(body).map_err(|error| error.to_string())?;

    T::deserialize(Value::Object(fields.clone())).map_err(|error| {
        match invalid_field::<T>(&fields) {
            Some(name) => format!("`{name}`: {error}"),
            None => error.to_string(),
        }
    })
}

/// Returns the field without which the error of parsing `fields` is gone or is another one.
///
/// Serde does not name a field whose value is invalid. It buffers the fields of a tagged enum, so neither the position
/// of the error nor `serde_path_to_error` can find that field.
fn invalid_field<T: DeserializeOwned>(fields: &Map<String, Value>) -> Option<&str> {
    let error_of = |fields| {
        T::deserialize(Value::Object(fields))
            .err()
            .map(|error| error.to_string())
    };

    let error = error_of(fields.clone())?;
    if fields.len() > MAX_SEARCHED_FIELDS || is_about_missing_field(&error) {
        return None;
    }

    let mut suspects = Vec::new();
    for name in fields.keys() {
        let mut others = fields.clone();
        others.remove(name);

        let other_error = error_of(others);
        if other_error.as_ref() != Some(&error) {
            let is_required = other_error.is_some_and(|error| is_about_missing_field(&error));
            suspects.push((is_required, TAGS.contains(&name.as_str()), name.as_str()));
        }
    }

    // Without a required field, and above all without its tag, a body can have another error whatever is invalid.
    suspects.into_iter().min().map(|(_, _, name)| name)
}

/// Such an error of serde names its field already.
fn is_about_missing_field(error: &str) -> bool {
    error.starts_with("missing field")
}

/// Any JSON in which no object has a key twice.
struct UniqueKeys;

impl<'de> Deserialize<'de> for UniqueKeys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<UniqueKeys, D::Error> {
        deserializer.deserialize_any(UniqueKeys)
    }
}

impl<'de> Visitor<'de> for UniqueKeys {
    type Value = UniqueKeys;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<UniqueKeys, A::Error> {
        let mut names = BTreeSet::new();

        while let Some((name, UniqueKeys)) = object.next_entry::<String, UniqueKeys>()? {
            if let Some(name) = names.replace(name) {
                return Err(A::Error::custom(format!(
                    "`{name}` is repeated; give it once"
                )));
            }
        }
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<UniqueKeys, A::Error> {
        while list.next_element::<UniqueKeys>()?.is_some() {}
        Ok(self)
    }

    fn visit_unit<E: Error>(self) -> Result<UniqueKeys, E> {
        Ok(self)
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<UniqueKeys, E> {
        Ok(self)
    }

    fn visit_i64<E: Error>(self, _: i64) -> Result<UniqueKeys, E> {
        Ok(self)
    }

    fn visit_u64<E: Error>(self, _: u64) -> Result<UniqueKeys, E> {
        Ok(self)
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<UniqueKeys, E> {
        Ok(self)
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<UniqueKeys, E> {
        Ok(self)
    }
}
