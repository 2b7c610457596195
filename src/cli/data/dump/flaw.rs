//! Says why `import` cannot take a line or an item, and what helps.
//!
//! etcd and Consul also write objects with a key and a value, but in base64:
//!
//! ```text
//! {"key":"user","flags":0,"value":"QWxpY2U="}
//! ```
//!
//! A user who only removed the field `flags` would store `QWxpY2U=` in place of `Alice`. So such a line gets advice of
//! its own.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value as Json};

use crate::base::text::cut;
use crate::model::wire::dump::{FIELDS, as_text};

/// Only the keys of etcd have these fields.
const ETCD_FIELDS: [&str; 4] = [
    "create_revision",
    "mod_revision",
    "createRevision",
    "modRevision",
];

const FROM_ETCD: &str = r#"import the whole output of `etcdctl get -w json`, or name the fields keyBase64 and valueBase64: jq -c '[.] | flatten[] | .kvs[]? // . | {keyBase64: .key, valueBase64: (.value // "")}' FILE | cluster import"#;
const FROM_CONSUL: &str = r#"name the field valueBase64, so that the import decodes it: jq -c '[.] | flatten[] | {key: (.key // .Key), valueBase64: (.value // .Value // "")}' FILE | cluster import"#;
const FROM_OTHER: &str = r#"keep only the key and the value; a field in base64 needs the name keyBase64 or valueBase64, as in {"key":"name","valueBase64":"QWxpY2U="}"#;

pub(super) const TOO_LARGE: &str = "correct or remove these keys; the built-in store takes larger values after: cluster up --max-value SIZE";

pub(super) struct Flaw {
    pub(super) why: String,
    /// Replaces the usual advice of the format.
    pub(super) advice: Option<&'static str>,
}

impl From<String> for Flaw {
    fn from(why: String) -> Flaw {
        Flaw { why, advice: None }
    }
}

impl Flaw {
    pub(super) fn with_advice(why: impl Into<String>, advice: &'static str) -> Flaw {
        Flaw {
            why: why.into(),
            advice: Some(advice),
        }
    }

    /// Explains why `line` is no entry.
    pub(super) fn of_line(line: &str, error: &serde_json::Error) -> Flaw {
        if line.contains("}\r{") {
            let why = "its objects end with CR alone; save the file with LF or CRLF";
            return why.to_owned().into();
        }
        if error.is_eof() {
            return "the line ends within its object".to_owned().into();
        }

        let why = error.to_string();
        let why = cut(&why.replace(" at line 1 column ", " at column "), 400);
        match serde_json::from_str(line) {
            Ok(fields) => Flaw::of_fields(&fields, why),
            Err(_) => why.into(),
        }
    }

    fn of_fields(fields: &Map<String, Json>, why: String) -> Flaw {
        let has = |name: &str| fields.contains_key(name);
        if has("kvs") || ETCD_FIELDS.into_iter().any(has) {
            let why = "it has the form of etcd, whose keys and values are in base64";
            return Flaw::with_advice(why, FROM_ETCD);
        }

        // Consul writes null or nothing for an empty value.
        let value = fields.get("value").or_else(|| fields.get("Value"));
        let text = value.and_then(Json::as_str);
        let is_base64 = text.is_some_and(|text| STANDARD.decode(text).is_ok());
        if (has("flags") || has("Flags")) && (is_base64 || value.is_none_or(Json::is_null)) {
            let why = "it has the form of Consul, whose values are in base64";
            return Flaw::with_advice(why, FROM_CONSUL);
        }

        let has_unknown_field = fields.keys().any(|name| !FIELDS.contains(&name.as_str()));
        let names_base64 = fields.keys().any(|name| name.ends_with("64"));
        if names_base64 || (is_base64 && has_unknown_field) {
            return Flaw::with_advice(why, FROM_OTHER);
        }
        why.into()
    }
}

/// Whether these fields, or these columns, describe a key of etcd or Consul.
pub(super) fn is_of_other_store(names: &[String]) -> bool {
    let has = |wanted: &str| names.iter().any(|name| name.eq_ignore_ascii_case(wanted));
    has("key") && (has("flags") || ETCD_FIELDS.into_iter().any(has))
}

/// Whether `text` is the base64 of some other text.
pub(super) fn is_encoded_text(text: &str) -> bool {
    let decoded = STANDARD.decode(text);
    decoded.is_ok_and(|bytes| as_text(&bytes).is_some())
}
