//! Writes a quantity as French does: `12 345,6`, with a narrow no-break space between the thousands.
//!
//! This is for counts and measures in sentences. Ports, terms, commands and the user's values stay as they are typed.

use std::fmt::{self, Debug, Display, Formatter};

const THOUSANDS_SEPARATOR: char = '\u{202f}';

/// Formats a number, a `Duration`, or a text that begins with a number, such as `1200 ms`. It honours a precision.
pub(crate) struct FrenchNumber<T>(pub(crate) T);

impl<T: Display> Display for FrenchNumber<T> {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        let plain = match formatter.precision() {
            Some(decimals) => format!("{:.decimals$}", self.0),
            None => self.0.to_string(),
        };

        formatter.write_str(&rewrite(&plain))
    }
}

impl<T: Debug> Debug for FrenchNumber<T> {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        formatter.write_str(&rewrite(&format!("{:?}", self.0)))
    }
}

fn rewrite(plain: &str) -> String {
    let rest = plain.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let whole = &plain[..plain.len() - rest.len()];

    let mut text = String::new();
    for (position, digit) in whole.chars().enumerate() {
        if position > 0 && (whole.len() - position).is_multiple_of(3) {
            text.push(THOUSANDS_SEPARATOR);
        }
        text.push(digit);
    }

    match rest.strip_prefix('.') {
        Some(decimals) => format!("{text},{decimals}"),
        None => text + rest,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn thousands_get_a_narrow_space_and_decimals_a_comma() {
        for (written, expected) in [
            (FrenchNumber(999).to_string(), "999"),
            (FrenchNumber(1_234_567).to_string(), "1_234_567"),
            (FrenchNumber(0.0625).to_string(), "0,0625"),
            (format!("{:.1}", FrenchNumber(1234.56)), "1_234,6"),
            (FrenchNumber("1200 ms").to_string(), "1_200 ms"),
            (
                format!("{:?}", FrenchNumber(Duration::from_millis(1500))),
                "1,5s",
            ),
        ] {
            assert_eq!(written, expected.replace('_', "\u{202f}"));
        }
    }
}
