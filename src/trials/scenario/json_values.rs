//! Refuses the values of TOML that JSON lacks: dates, times, `nan` and `inf`.
//!
//! No key of a scenario takes them. Where any JSON is allowed, serde would turn a date into a private object of the
//! parser, and the numbers into null.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::trials::scenario::ParseError;

pub(super) fn check_table(text: &str, table: &DeTable) -> Result<(), ParseError> {
    for (key, value) in table.iter() {
        check_value(text, key.get_ref(), value)?;
    }
    Ok(())
}

fn check_value(text: &str, key: &str, value: &Spanned<DeValue>) -> Result<(), ParseError> {
    let what = match value.get_ref() {
        DeValue::Table(table) => return check_table(text, table),
        DeValue::Array(items) => {
            return items
                .iter()
                .try_for_each(|item| check_value(text, key, item));
        }
        DeValue::Datetime(_) => "dates or times",
        DeValue::Float(number) if !number.as_str().parse().is_ok_and(f64::is_finite) => {
            "such number"
        }
        _ => return Ok(()),
    };

    let written = &text[value.span()];
    let why = format!("JSON has no {what}: for a text, write \"{written}\" with the quotes");
    Err(ParseError::at(text, value.span(), key, &why))
}
