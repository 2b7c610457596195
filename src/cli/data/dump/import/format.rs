//! Tells the format of an input from its beginning. The name of a file does not count, because a pipe has none.
//!
//! A valid line of `export` begins with one of its own fields, so no other format can claim it.

use std::fmt;

use clap::ValueEnum;
use serde::Deserialize;
use serde::de::{Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::check::Stop;
use super::sheet::Header;
use crate::cli::data::dump::flaw::is_of_other_store;
use crate::model::wire::dump::FIELDS;

#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub(super) enum Format {
    /// JSON lines, as written by `cluster export`
    Lines,
    /// A JSON array of the same records
    Array,
    /// A JSON object whose fields are the keys
    Object,
    /// The output of `etcdctl get -w json`
    Etcd,
    /// CSV with the columns key and value
    Csv,
}

impl Format {
    pub(super) fn of(beginning: &[u8]) -> Format {
        let text = beginning.trim_ascii_start();
        match text.first() {
            None => Format::Lines,
            Some(b'{') => Format::of_object(text),
            Some(b'[') if !begins_with_title(text) => Format::Array,
            Some(_) if has_line_of_export(text) && Header::find(text).is_none() => Format::Lines,
            Some(_) => Format::Csv,
        }
    }

    fn of_object(text: &[u8]) -> Format {
        let mut fields = FirstFields::default();
        // The object may be cut off here. The reader of its format reports the real errors.
        let _ = serde_json::Deserializer::from_slice(text).deserialize_map(&mut fields);

        match fields.names.first() {
            Some(name) if FIELDS.contains(&name.as_str()) => Format::Lines,
            _ if fields.is_from_etcd => Format::Etcd,
            _ if fields.names.iter().any(|name| name == "mod_revision") => Format::Lines,
            _ if is_of_other_store(&fields.names) => Format::Lines,
            _ => Format::Object,
        }
    }
}

/// Refuses the kinds of files that hold no text.
pub(super) fn check_is_text(beginning: &[u8]) -> Result<(), Stop> {
    match beginning {
        [0x1f, 0x8b, ..] => Err(Stop::refusal(
            "the data is compressed",
            "use: zcat FILE | cluster import",
        )),
        [b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..] => Err(Stop::refusal(
            "it is a workbook or a ZIP archive",
            "save the sheet as CSV in UTF-8, or unpack the archive",
        )),
        // UTF-16 without a byte order mark can be valid UTF-8, with a NUL beside each letter.
        _ if beginning.iter().take(16).any(|byte| *byte == 0) => Err(Stop::refusal(
            "it is binary data, or text that is not UTF-8",
            "save the file as UTF-8, in JSON or CSV",
        )),
        _ => Ok(()),
    }
}

/// Whether the first object is spread over several lines, as `jq` prints it.
pub(super) fn is_indented(beginning: &[u8]) -> bool {
    let mut lines = beginning.trim_ascii_start().split(|byte| *byte == b'\n');
    lines.next().is_some_and(|line| line.trim_ascii() == b"{")
}

fn has_line_of_export(text: &[u8]) -> bool {
    let mut lines = text.split(|byte| *byte == b'\n');
    lines.any(|line| Format::of_object(line) == Format::Lines)
}

/// Whether `text` is a sheet with a title such as `[draft]`.
fn begins_with_title(text: &[u8]) -> bool {
    let parsed = serde_json::from_slice::<IgnoredAny>(text);
    parsed.is_err_and(|error| !error.is_eof()) && Header::find(text).is_some()
}

#[derive(Default)]
struct FirstFields {
    names: Vec<String>,
    is_from_etcd: bool,
}

#[derive(Deserialize)]
struct EtcdHeader {
    #[serde(rename = "revision")]
    _revision: IgnoredAny,
}

impl<'de> Visitor<'de> for &mut FirstFields {
    type Value = ();

    fn expecting(&self, to: &mut fmt::Formatter) -> fmt::Result {
        to.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(name) = map.next_key::<String>()? {
            self.is_from_etcd |= name == "kvs";
            self.names.push(name.clone());

            // `etcdctl watch` writes `Header`, which may also be a key of the user.
            let value = map.next_value::<&RawValue>()?.get();
            let is_header = name == "header" || (name == "Header" && value.contains("cluster_id"));
            self.is_from_etcd |= is_header
                && value.starts_with('{')
                && serde_json::from_str::<EtcdHeader>(value).is_ok();
        }
        Ok(())
    }
}
