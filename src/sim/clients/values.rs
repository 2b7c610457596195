//! The values that clients write. Each names its operation, so a read shows which write it saw. Operation 7 writes the
//! JSON number `7`, or a string such as `"7-xxxx"` if the plan asks for longer values. The history has only the number.

use crate::base::rng::mix;
use crate::base::value::Value;
use crate::check::history::JsonText;
use crate::sim::world::World;

/// Returns the JSON text that an operation writes: its number, followed by at most `most` bytes of padding.
pub(crate) fn written(operation: usize, most: usize) -> String {
    match padding_length(operation, most) {
        0 => operation.to_string(),
        length => format!("\"{operation}-{}\"", "x".repeat(length)),
    }
}

impl World {
    /// Converts a value to what the history contains: the number of the operation that wrote it. Any other value, such
    /// as a truncated one, stays as it is, so that the checker rejects it.
    pub(in crate::sim) fn history_value(&self, value: Option<&Value>) -> JsonText {
        let text = value.map_or("null", Value::as_str);

        match writer_of(text, self.plan.scale.value_bytes) {
            Some(operation) => operation.to_string().into(),
            None => text.into(),
        }
    }
}

/// The inverse of [`written`]. It does not build the padding, which may be long.
fn writer_of(text: &str, most: usize) -> Option<usize> {
    let number = text.trim_matches('"').split('-').next()?;
    let operation: usize = number.parse().ok()?;

    let is_intact = match padding_length(operation, most) {
        0 => text == operation.to_string(),
        length => {
            let (_, padding) = text.strip_prefix('"')?.strip_suffix('"')?.split_once('-')?;
            padding.len() == length && padding.bytes().all(|byte| byte == b'x')
        }
    };
    is_intact.then_some(operation)
}

fn padding_length(operation: usize, most: usize) -> usize {
    let random = mix(operation as u64) as usize;

    // The bound is halved up to seven times, so most values are much shorter than the longest one.
    let bound = most >> (random % 8);
    (random >> 8).checked_rem(bound).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intact_value_names_its_operation() {
        for most in [0, 10, 4_000] {
            for operation in 0..50 {
                assert_eq!(writer_of(&written(operation, most), most), Some(operation));
            }
        }
    }

    #[test]
    fn damaged_value_names_no_operation() {
        let padded = written(7, 4_000);
        let truncated = padded.replacen('x', "", 1);
        let altered = padded.replacen('x', "y", 1);

        for (text, most) in [
            ("null", 0),
            ("07", 0),
            ("\"7\"", 0),
            ("7", 4_000),
            (padded.as_str(), 0),
            (truncated.as_str(), 4_000),
            (altered.as_str(), 4_000),
        ] {
            assert_eq!(writer_of(text, most), None, "{text}");
        }
    }
}
