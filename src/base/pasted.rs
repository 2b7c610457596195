//! Names what a copy from a web page or a word processor leaves in a text: characters that look like a space or a
//! quote, and Markdown fences. A parser reports them as a missing quote or a wrong key, which the user cannot see.

use toml_parser::Source;
use toml_parser::lexer::TokenKind;

/// A mistake, and how to correct it.
pub(crate) struct Mistake {
    /// The first line is 1.
    pub(crate) line: usize,
    pub(crate) advice: String,
}

/// Describes the first character of `text` that looks like a space, or like nothing.
pub(crate) fn odd_space(text: &str) -> Option<String> {
    text.chars().find_map(|character| {
        let (name, remedy) = match character {
            '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a no-break space", "type a plain space"),
            '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => {
                ("an invisible character", "remove it")
            }
            _ if character.is_whitespace() && !character.is_ascii() => {
                ("a typographic space", "type a plain space")
            }
            _ => return None,
        };

        Some(format!("{name} (U+{:04X}); {remedy}", u32::from(character)))
    })
}

fn typographic_quote(text: &str) -> Option<String> {
    let quote = text
        .chars()
        .find(|character| "“”„‘’«»".contains(*character))?;
    Some(format!(
        "a typographic quote ({quote}); type a plain quote (\")"
    ))
}

fn markdown_fence(text: &str) -> Option<String> {
    text.starts_with("```")
        .then(|| "a Markdown fence; remove it".to_owned())
}

/// Returns the mistake in the line of `error`, if that has one.
pub(crate) fn behind_toml_error(text: &str, error: &toml::de::Error) -> Option<Mistake> {
    let line_at = |offset: usize| {
        text.bytes()
            .take(offset)
            .filter(|byte| *byte == b'\n')
            .count()
            + 1
    };
    let line = line_at(error.span()?.start);

    // Strings and comments may have any character, and any other token none of these.
    let atoms = Source::new(text)
        .lex()
        .filter(|token| token.kind() == TokenKind::Atom);
    let (start, advice) = atoms.map(|atom| atom.span()).find_map(|span| {
        let atom = text.get(span.start()..span.end())?;
        let advice = odd_space(atom)
            .or_else(|| typographic_quote(atom))
            .or_else(|| markdown_fence(atom))?;
        Some((span.start(), advice))
    })?;

    (line_at(start) == line).then_some(Mistake { line, advice })
}

/// Returns the parser's own report, which quotes the line, and the mistake behind it.
pub(crate) fn describe_toml_error(text: &str, error: &toml::de::Error) -> String {
    let report = error.to_string().trim_end().to_owned();

    match behind_toml_error(text, error) {
        Some(Mistake { line, advice }) => format!("{report}\nline {line} has {advice}"),
        None => report,
    }
}

#[cfg(test)]
mod tests {
    use serde::de::IgnoredAny;

    use super::*;

    fn advice(text: &str) -> Option<String> {
        let error = toml::from_str::<IgnoredAny>(text).expect_err("a mistake");
        behind_toml_error(text, &error).map(|mistake| mistake.advice)
    }

    #[test]
    fn mistake_is_named_wherever_it_stands() {
        for (text, name) in [
            ("a =\u{a0}\"x\"", "no-break space (U+00A0)"),
            ("a\u{a0}= 1", "no-break space"),
            ("a = \"x\"\u{202f}", "no-break space (U+202F)"),
            ("a = 1\n\u{a0}\nb = 2", "no-break space"),
            ("a = [\n\u{a0}\u{a0}1,\n]", "no-break space"),
            ("a = { b = 1,\u{a0}c = 2 }", "no-break space"),
            ("[[step]]\u{200b}", "invisible character"),
            ("a =\u{3000}1", "typographic space"),
            ("a = “two words”", "typographic quote"),
            ("```toml\na = 1\n```", "Markdown fence"),
        ] {
            assert!(
                advice(text).is_some_and(|advice| advice.contains(name)),
                "{text:?}"
            );
        }
    }

    #[test]
    fn strings_comments_and_other_lines_are_not_blamed() {
        for text in [
            "a = \"\u{a0}\" b",
            "a = x # “\u{a0}”",
            "a = x\nb =\u{a0}1",
            "\u{feff}a = x",
        ] {
            assert_eq!(advice(text), None, "{text:?}");
        }
    }
}
