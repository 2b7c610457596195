//! Reads the keys of a JSON array or object, one at a time, so that the size of the file does not matter.
//!
//! Each value keeps its text. Only a value that is spread over several lines loses the white space between its parts,
//! which belongs to the layout of the file.

use std::fmt;
use std::io::{self, Read};

use serde::de::{self, DeserializeSeed, Deserializer as _, MapAccess, SeqAccess, Visitor};
use serde_json::Deserializer;
use serde_json::value::RawValue;

use super::check::{Check, Stop};
use crate::base::text::cut;
use crate::base::value::{Value, on_one_line};
use crate::cli::data::dump::flaw::{Flaw, is_encoded_text};
use crate::cli::data::dump::lines;
use crate::model::wire::dump::{Content, Entry, FIELDS, name_key};

/// Carries a [`Stop`] past Serde, whose errors hold only text.
pub(super) struct Reading<'a, 'b> {
    check: &'a mut Check<'b>,
    stop: Option<Stop>,
}

impl<'a, 'b> Reading<'a, 'b> {
    pub(super) fn new(check: &'a mut Check<'b>) -> Self {
        Reading { check, stop: None }
    }

    pub(super) fn stop<E: de::Error>(&mut self, stop: Stop) -> E {
        self.stop = Some(stop);
        E::custom("the check has ended")
    }

    fn add<E: de::Error>(&mut self, entry: Result<Entry, Flaw>) -> Result<(), E> {
        self.check.add_item(entry).map_err(|stop| self.stop(stop))
    }

    /// Returns the reason behind an error of Serde.
    pub(super) fn reason(&mut self, error: serde_json::Error) -> Stop {
        self.stop.take().unwrap_or_else(|| invalid(error))
    }
}

fn invalid(error: serde_json::Error) -> Stop {
    if error.is_io() {
        return io::Error::from(error).into();
    }
    if error.is_eof() {
        return Stop::refusal("the file ends within its JSON", "get a complete copy");
    }

    let cause = format!("its JSON is wrong: {}", cut(&error.to_string(), 400));
    Stop::refusal(cause, "correct the file there, and save it as UTF-8")
}

/// Reads the lines of an export after a program has indented them.
pub(super) fn read_entries(text: impl Read, check: &mut Check) -> Result<(), Stop> {
    for item in Deserializer::from_reader(text).into_iter::<Box<RawValue>>() {
        check.add_item(entry_of(&item.map_err(invalid)?))?;
    }
    Ok(())
}

pub(super) fn read_array(text: impl Read, check: &mut Check) -> Result<(), Stop> {
    let mut json = Deserializer::from_reader(text);
    let mut reading = Reading::new(check);
    let mut encoding = Encoding::default();
    let items = Items {
        reading: &mut reading,
        convert: |item: &RawValue| entry_of(item).inspect(|entry| encoding.add(entry)),
    };

    let read = items.deserialize(&mut json).and_then(|()| json.end());
    read.map_err(|error| reading.reason(error))?;

    if encoding.has_padding && !encoding.has_other_value {
        check.note(
            "note: all values look like base64, and the import does not decode them; for that, name their field valueBase64",
        );
    }
    Ok(())
}

/// Recognises an export of Consul from which a user has removed the other fields.
#[derive(Default)]
struct Encoding {
    /// A short word can be base64 by chance, but it does not end with `=`.
    has_padding: bool,
    has_other_value: bool,
}

impl Encoding {
    fn add(&mut self, entry: &Entry) {
        if self.has_other_value {
            return;
        }

        let text = match &entry.content {
            Content::Json(value) => serde_json::from_str::<String>(value.as_str()).ok(),
            Content::Bytes(_) => None,
        };
        match text.filter(|text| is_encoded_text(text)) {
            Some(text) => self.has_padding |= text.ends_with('='),
            None => self.has_other_value = true,
        }
    }
}

/// `is_chosen` says that the user has named this format.
pub(super) fn read_object(text: impl Read, is_chosen: bool, check: &mut Check) -> Result<(), Stop> {
    let mut json = Deserializer::from_reader(text);
    let mut reading = Reading::new(check);
    let fields = Fields {
        reading: &mut reading,
        is_chosen,
    };
    json.deserialize_map(fields)
        .map_err(|error| reading.reason(error))?;

    json.end().map_err(|error| {
        if error.is_io() {
            return invalid(error);
        }
        Stop::refusal(
            format!("line {}: more text follows the first object", error.line()),
            "give one object with all keys, or a line such as \
            {\"key\":\"name\",\"value\":\"Alice\"} for each key",
        )
    })
}

fn entry_of(item: &RawValue) -> Result<Entry, Flaw> {
    let mut entry = lines::parse(item.get())?;
    if let Content::Json(value) = &mut entry.content {
        *value = value_of(value.as_str())?;
    }
    Ok(entry)
}

fn value_of(json: &str) -> Result<Value, String> {
    Value::parse(on_one_line(json).as_bytes()).map_err(|why| format!("its value is wrong: {why}"))
}

/// An array with one key in each item.
pub(super) struct Items<'r, 'a, 'b, F> {
    pub(super) reading: &'r mut Reading<'a, 'b>,
    pub(super) convert: F,
}

impl<'de, F: FnMut(&RawValue) -> Result<Entry, Flaw>> DeserializeSeed<'de>
    for Items<'_, '_, '_, F>
{
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        json.deserialize_seq(self)
    }
}

impl<'de, F: FnMut(&RawValue) -> Result<Entry, Flaw>> Visitor<'de> for Items<'_, '_, '_, F> {
    type Value = ();

    fn expecting(&self, to: &mut fmt::Formatter) -> fmt::Result {
        to.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<(), A::Error> {
        while let Some(item) = items.next_element::<Box<RawValue>>()? {
            self.reading.add((self.convert)(&item))?;
        }
        Ok(())
    }
}

/// An object with one key in each field.
struct Fields<'r, 'a, 'b> {
    reading: &'r mut Reading<'a, 'b>,
    is_chosen: bool,
}

impl<'de> Visitor<'de> for Fields<'_, '_, '_> {
    type Value = ();

    fn expecting(&self, to: &mut fmt::Formatter) -> fmt::Result {
        to.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        while let Some(name) = fields.next_key::<String>()? {
            let is_of_line = FIELDS.iter().any(|field| field.eq_ignore_ascii_case(&name));
            if is_of_line && !self.is_chosen {
                return Err(self.reading.stop(ambiguous(&name)));
            }

            let json = fields.next_value::<Box<RawValue>>()?;
            let key = name.into_bytes();
            let entry = match value_of(json.get()).map(Content::Json) {
                Ok(content) => Ok(Entry { key, content }),
                Err(why) => Err(format!("{}: {why}", name_key(&key)).into()),
            };
            self.reading.add(entry)?;
        }
        Ok(())
    }
}

fn ambiguous(field: &str) -> Stop {
    Stop::refusal(
        format!("the object has a field {field:?}, so it may describe one key or several keys"),
        r#"for one key, write {"key":"name","value":"Alice"}, with valueBase64 for a value in base64; if each field is a key, add --format object"#,
    )
}
