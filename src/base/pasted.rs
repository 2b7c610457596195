//! Names what a copy from a web page or a word processor leaves in a text: characters that look like a space, a
//! quote or a hyphen, and Markdown fences. A parser reports them as a missing quote or a wrong key.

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

/// Describes the first character of `text` that looks like a hyphen.
pub(crate) fn odd_dash(text: &str) -> Option<String> {
    let dash = text
        .chars()
        .find(|character| matches!(character, '\u{2010}'..='\u{2015}' | '\u{2212}'))?;
    Some(format!(
        "a typographic dash ({dash}); type plain hyphens (-)"
    ))
}

fn is_typographic_quote(character: char) -> bool {
    "“”„‘’«»".contains(character)
}

fn describe_quote(quote: char) -> String {
    format!("a typographic quote ({quote}); type a plain quote (\")")
}

/// Outside of strings and comments, TOML allows none of these characters.
fn mistake_in_atom(atom: &str) -> Option<String> {
    if atom.starts_with("```") {
        return Some("a Markdown fence; remove it".to_owned());
    }

    // Elsewhere in a word it is an apostrophe, and the mistake is that the text has no quotes.
    let opening_quote = atom
        .chars()
        .next()
        .filter(|first| is_typographic_quote(*first));

    odd_space(atom)
        .or(opening_quote.map(describe_quote))
        .or_else(|| odd_dash(atom))
}

/// A string may have any character, unless that stands for its closing quote.
fn mistake_in_string(string: &str) -> Option<String> {
    let is_closed = string.ends_with(&string[..1]);
    let quote = string
        .chars()
        .rfind(|character| is_typographic_quote(*character));

    quote.filter(|_| !is_closed).map(describe_quote)
}

/// Returns the mistake in the line of `error`, if that has one.
pub(crate) fn behind_toml_error(text: &str, error: &toml::de::Error) -> Option<Mistake> {
    let before = text.get(..error.span()?.start)?;
    let line = before.matches('\n').count() + 1;
    let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);

    let tokens = Source::new(text)
        .lex()
        .skip_while(|token| token.span().start() < line_start);
    let mut in_line = tokens.take_while(|token| token.kind() != TokenKind::Newline);

    let advice = in_line.find_map(|token| {
        let written = text.get(token.span().start()..token.span().end())?;

        match token.kind() {
            TokenKind::Atom => mistake_in_atom(written),
            TokenKind::BasicString | TokenKind::LiteralString => mistake_in_string(written),
            _ => None,
        }
    })?;
    Some(Mistake { line, advice })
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
            ("a = \"half”", "typographic quote"),
            ("max‑leaders = 1", "typographic dash"),
            ("\u{a0}\u{a0}a = 1\n\u{a0}\nb = 2", "no-break space"),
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
            "a = Bob’s test",
        ] {
            assert_eq!(advice(text), None, "{text:?}");
        }
    }
}
