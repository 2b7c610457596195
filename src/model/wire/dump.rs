//! Keys with their values, as `export` writes them on lines and as `/keys` carries them in pages.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::base::text::{cut, format_number};
use crate::base::types::NodeId;
use crate::base::value::{MAX_KEY, MAX_VALUE, Value};
use crate::model::wire::omission::Omission;
use crate::model::wire::siblings::FULL_VALUES_PER_KEY;

/// Asks a built-in node for the field `lacksWritesOf` of a page.
pub(crate) const COMPARE_HEADER: &str = "x-cluster-compare";

/// How long an export waits for its node to receive the writes of the others.
pub(crate) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);

/// The longest entry as JSON, in bytes. It bounds the memory of `export` and `import`.
pub(crate) const MAX_ENTRY_BYTES: usize = max_entry_bytes(FULL_VALUES_PER_KEY * MAX_VALUE);

/// Returns how long an entry may be if its value has at most `max_value` bytes.
pub(crate) const fn max_entry_bytes(max_value: usize) -> usize {
    // Even a small value may come with much indentation, or with other columns.
    const AT_LEAST: usize = 8 << 20;
    const PUNCTUATION: usize = 1 << 10;

    // Escapes double a value in `valueText` or in a sheet, and make six bytes of one in a key.
    let bytes = 2 * max_value + 6 * MAX_KEY + PUNCTUATION;
    if bytes > AT_LEAST { bytes } else { AT_LEAST }
}

/// The names that the fields of an entry can have in JSON.
pub(crate) const FIELDS: [&str; 5] = ["key", "keyBase64", "value", "valueText", "valueBase64"];

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(try_from = "Fields")]
pub(crate) struct Entry {
    pub(crate) key: Vec<u8>,
    pub(crate) content: Content,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Content {
    /// A store holds it as after `cluster put`.
    Json(Value),
    /// A store of bytes holds exactly these.
    Bytes(Vec<u8>),
}

/// The answer to `GET /keys?values=yes`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct EntryPage<E = Entry> {
    /// The keys of this page.
    pub(crate) entries: Vec<E>,
    /// The parameter `after` for the next page; null on the last page.
    pub(crate) next: Option<String>,
    /// The largest value that a built-in node accepts, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max_value: Option<usize>,
    /// An opaque text. If it differs between two pages of the same query, they do not belong together, for example
    /// because of `time back`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) run: Option<String>,
    /// The nodes, also killed ones, that hold acknowledged writes which this node lacks. Present only if the request has
    /// the header `X-Cluster-Compare`, and all nodes run in one process.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lacks_writes_of: Option<Vec<NodeId>>,
    /// The data of an external store that the entries cannot hold. Each page reports only its own part.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) omitted: Vec<Omission>,
}

/// Names a key in a message.
pub(crate) fn name_key(key: &[u8]) -> String {
    let quoted = match str::from_utf8(key) {
        Ok(text) => format!("{text:?}"),
        Err(_) => format!("\"{}\"", key.escape_ascii()),
    };
    format!("key {}", cut(&quoted, 200))
}

pub(crate) fn too_large(key: &[u8]) -> String {
    let limit = format_number(MAX_ENTRY_BYTES as u64);
    format!(
        "{} and its value need a line of more than {limit} bytes",
        name_key(key)
    )
}

/// Returns `bytes` if they are text. Control characters mark binary data, and would take six bytes each in JSON.
pub(crate) fn as_text(bytes: &[u8]) -> Option<&str> {
    let is_binary = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    str::from_utf8(bytes)
        .ok()
        .filter(|_| !bytes.iter().any(is_binary))
}

impl Serialize for Entry {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_map(Some(2))?;
        match str::from_utf8(&self.key) {
            Ok(text) => fields.serialize_entry("key", text)?,
            Err(_) => fields.serialize_entry("keyBase64", &STANDARD.encode(&self.key))?,
        }
        match &self.content {
            // Indented JSON keeps its text, and the entry stays on one line.
            Content::Json(value) if value.as_str().contains(['\n', '\r']) => {
                fields.serialize_entry("valueText", value.as_str())?
            }
            Content::Json(value) => fields.serialize_entry("value", value)?,
            Content::Bytes(bytes) => match as_text(bytes) {
                Some(text) => fields.serialize_entry("valueText", text)?,
                None => fields.serialize_entry("valueBase64", &STANDARD.encode(bytes))?,
            },
        }
        fields.end()
    }
}

/// A key with its value: one of `key` and `keyBase64`, and one of `value`, `valueText` and `valueBase64`.
///
/// Other fields are an error: the JSON of `etcdctl` also has `key` and `value`, but in base64.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Fields {
    /// The key as text.
    key: Option<String>,
    /// The bytes of the key in base64, for a key that is not UTF-8.
    key_base64: Option<String>,
    /// The value as JSON.
    #[serde(default, deserialize_with = "including_null")]
    value: Option<Value>,
    /// The exact bytes of the value, as text.
    value_text: Option<String>,
    /// The exact bytes of the value in base64, for binary data.
    value_base64: Option<String>,
}

fn including_null<'de, D: Deserializer<'de>>(json: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(json).map(Some)
}

impl TryFrom<Fields> for Entry {
    type Error = String;

    fn try_from(fields: Fields) -> Result<Entry, String> {
        let decode = |name: &str, text: String| {
            STANDARD
                .decode(text)
                .map_err(|_| format!("{name} is not base64 with padding"))
        };
        let key = match (fields.key, fields.key_base64) {
            (Some(text), None) => text.into_bytes(),
            (None, Some(text)) => decode("keyBase64", text)?,
            _ => return Err("expected exactly one of the fields key and keyBase64".to_owned()),
        };
        let content = match (fields.value, fields.value_text, fields.value_base64) {
            (Some(value), None, None) => Content::Json(value),
            (None, Some(text), None) => Content::Bytes(text.into_bytes()),
            (None, None, Some(text)) => Content::Bytes(decode("valueBase64", text)?),
            _ => {
                return Err(format!(
                    "{} needs exactly one of the fields value, valueText and valueBase64",
                    name_key(&key)
                ));
            }
        };
        Ok(Entry { key, content })
    }
}

/// An entry is written in the form in which it is read, without the absent fields.
#[cfg(test)]
impl schemars::JsonSchema for Entry {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Entry".into()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let mut schema = Fields::json_schema(generator);
        schema.remove("required");
        schema
    }
}
