//! Reads a query string into a struct, with serde.
//!
//! | field | parameter |
//! |---|---|
//! | `bool` | `yes` or `no` |
//! | `u64` | a decimal number |
//! | `String` | percent-encoded UTF-8, in which `+` is a space |
//! | an enum | the name of a variant |
//! | `Vec<String>` | the only kind that may be repeated |
//!
//! `serde_urlencoded` has no `yes`, names no parameter in its errors, and replaces invalid UTF-8, which would select
//! other keys.

use std::collections::BTreeMap;

use serde::de::value::{Error, MapDeserializer, StringDeserializer};
use serde::de::{DeserializeOwned, Deserializer, Error as _, IntoDeserializer, Visitor};
use serde::forward_to_deserialize_any;

use crate::base::query;
use crate::model::wire::key::decode_parameter;

pub(super) fn from_query<T: DeserializeOwned>(query: &str) -> Result<T, Error> {
    let mut by_name: BTreeMap<String, Vec<Option<&str>>> = BTreeMap::new();
    for parameter in query::parameters(query) {
        let value = parameter.encoded_value();
        by_name
            .entry(parameter.name.into_owned())
            .or_default()
            .push(value);
    }

    let fields = by_name
        .into_iter()
        .map(|(name, encoded)| (name.clone(), Values { name, encoded }));
    T::deserialize(MapDeserializer::new(fields))
}

/// All values of one parameter.
struct Values<'a> {
    name: String,
    /// `None` stands for a name without `=`.
    encoded: Vec<Option<&'a str>>,
}

impl Values<'_> {
    fn invalid(&self, why: impl std::fmt::Display) -> Error {
        Error::custom(format!("`{}`: {why}", self.name))
    }

    fn decode(&self, encoded: Option<&str>) -> Result<String, Error> {
        let encoded = encoded.ok_or_else(|| self.invalid("the value is missing"))?;

        decode_parameter(encoded)
            .map_err(|_| self.invalid("the value is not percent-encoded UTF-8"))
    }

    fn only_value(&self) -> Result<String, Error> {
        match self.encoded[..] {
            [encoded] => self.decode(encoded),
            _ => Err(self.invalid("it is repeated; give it once")),
        }
    }
}

impl<'de> IntoDeserializer<'de, Error> for Values<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for Values<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let text = self.only_value()?;

        let value: Result<_, Error> = visitor.visit_string(text);
        value.map_err(|why| self.invalid(why))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.only_value()?.as_str() {
            "yes" => visitor.visit_bool(true),
            "no" => visitor.visit_bool(false),
            other => Err(self.invalid(format!("expected yes or no, not {other:?}"))),
        }
    }

    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let text = self.only_value()?;

        match text.parse() {
            Ok(number) => visitor.visit_u64(number),
            Err(_) => Err(self.invalid(format!("expected a whole number from 0, not {text:?}"))),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let texts = self.encoded.iter().map(|encoded| self.decode(*encoded));
        let texts: Vec<String> = texts.collect::<Result<_, _>>()?;

        visitor.visit_seq(texts.into_deserializer())
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let variant = StringDeserializer::<Error>::new(self.only_value()?);

        visitor.visit_enum(variant).map_err(|why| self.invalid(why))
    }

    forward_to_deserialize_any! {
        i8 i16 i32 i64 u8 u16 u32 f32 f64 char str string bytes byte_buf unit unit_struct newtype_struct tuple
        tuple_struct map struct identifier ignored_any
    }
}
