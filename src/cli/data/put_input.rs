//! Reads the value of `put` from its argument or from standard input.
//!
//! A key or a value may begin with a hyphen, so the parser takes an unknown flag as one. That gets a warning.

use std::io::Read;

use crate::base::error_code::ErrorCode;
use crate::base::text::{format_number, without_line_ending};
use crate::base::value::{InvalidValue, MAX_VALUE, Value};
use crate::cli::data::kv::is_own_flag;
use crate::cli::shared::{CliError, out};

/// Returns the value to write: JSON if the text is valid JSON, otherwise a string.
pub(super) fn read(argument: &str, is_string: bool) -> Result<Value, CliError> {
    let is_from_stdin = argument == "-";
    let bytes = if is_from_stdin {
        read_stdin()?
    } else {
        argument.as_bytes().to_vec()
    };

    if !is_string {
        match Value::parse(&bytes) {
            Ok(value) => return Ok(value),
            // Plain text such as `Alice` is the usual case, and needs no warning.
            Err(InvalidValue::Syntax(_)) => {}
            Err(why) => out::warn(&format!(
                "warning: the value is taken as a string, not as JSON: {why}; --string avoids this warning"
            )),
        }
    }

    let Ok(text) = String::from_utf8(bytes) else {
        return Err(CliError::new(
            ErrorCode::InvalidValue,
            "the value is not UTF-8",
        ));
    };

    // Programs such as `echo` add a line ending that is not a part of the value.
    if is_from_stdin {
        return Ok(Value::string(without_line_ending(&text)));
    }
    Ok(Value::string(&text))
}

/// Stops reading as soon as no cluster could take the value, because the input may be endless.
pub(super) fn read_stdin() -> Result<Vec<u8>, CliError> {
    const MAX_INPUT: usize = MAX_VALUE + "\r\n".len();
    let mut text = Vec::new();
    std::io::stdin()
        .take(MAX_INPUT as u64 + 1)
        .read_to_end(&mut text)
        .map_err(|error| CliError::system("cannot read stdin", &error))?;

    // In JSON, such a byte becomes an escape such as `\u0000`.
    let has_long_escape = |byte: &&u8| matches!(byte, 0..=7 | 11 | 14..=31);
    let json_bytes = text.len() + 5 * text.iter().filter(has_long_escape).count();
    if json_bytes <= MAX_INPUT {
        return Ok(text);
    }

    let limit = format_number(MAX_VALUE as u64);
    let message =
        format!("not written: the value has more than {limit} bytes, which no cluster takes");
    Err(CliError::new(ErrorCode::Rejected, message)
        .hint("write a smaller value, or split it among several keys"))
}

/// Warns if the user may have meant `key` or `value` as a flag. A word after `--` is meant as it is.
pub(super) fn warn_of_flags(key: &str, value: &str) {
    let escaped = Vec::from_iter(std::env::args_os().skip_while(|word| word != "--"));
    let is_doubtful = |word: &str| has_form_of_flag(word) && !escaped.contains(&word.into());

    if is_doubtful(key) {
        out::warn(&format!(
            "warning: {}, so it took that word as the key; a preceding -- avoids this warning",
            why_no_flag(key)
        ));
    }
    if is_doubtful(value) {
        out::warn(&format!(
            "warning: {}, so it stored that word as the value; the value - reads stdin, and a preceding -- avoids this warning",
            why_no_flag(value)
        ));
    }
}

fn why_no_flag(word: &str) -> String {
    // The rest of `--password=…` may be a secret.
    let name = word.split('=').next().unwrap_or_default();

    if is_own_flag(name) {
        return format!("`put` would lack an argument if {name} were a flag");
    }
    format!("`put` has no flag {name}")
}

/// `-f` and `--file=a.json` have that form. `-1`, `- a list` and `-----BEGIN` do not.
fn has_form_of_flag(word: &str) -> bool {
    let Some(flag) = word.strip_prefix("--").or(word.strip_prefix('-')) else {
        return false;
    };

    let name = flag.split('=').next().unwrap_or_default();
    let is_of_name = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    name.starts_with(|first: char| first.is_ascii_alphabetic()) && name.chars().all(is_of_name)
}
