//! Splits a `command` string as Compose does (with go-shellwords). No shell runs: `#` and `$(…)` stay text, and the
//! command ends at the first operator.

/// Returns the words, and the rest from the operator on. Returns `None` if a quote or a parenthesis is unbalanced.
pub(super) fn split(line: &str) -> Option<(Vec<String>, &str)> {
    let mut words = Vec::new();
    // Between two words this is `None`. It differs from an empty word, which `""` makes.
    let mut word: Option<String> = None;
    // The character that ends the open quote, or the open `$(`.
    let mut closer = None;
    let mut dropped = "";

    let mut chars = line.char_indices();
    while let Some((at, c)) = chars.next() {
        let kept = match (closer, c) {
            (_, '\\') if closer != Some('\'') => {
                let (_, escaped) = chars.next()?;
                Some(unescape(escaped))
            }
            // Quotes go away, but backticks and the parentheses of `$(…)` stay in the word.
            (None, '"' | '\'' | '`') => {
                closer = Some(c);
                (c == '`').then_some(c)
            }
            _ if closer == Some(c) => {
                closer = None;
                matches!(c, '`' | ')').then_some(c)
            }
            (None, '(') if word.as_ref().is_some_and(|word| word.ends_with('$')) => {
                closer = Some(')');
                Some(c)
            }
            (None, '(' | ')') => return None,
            (None, ' ' | '\t' | '\r' | '\n') => {
                words.extend(word.take());
                continue;
            }
            (None, ';' | '&' | '|' | '<' | '>') => {
                // In `2>`, the number belongs to the operator.
                if c == '>' {
                    word.take_if(|word| word.parse::<u32>().is_ok());
                }
                dropped = &line[at..];
                break;
            }
            _ => Some(c),
        };
        word.get_or_insert_default().extend(kept);
    }

    words.extend(word);
    closer.is_none().then_some((words, dropped))
}

/// Returns what `c` means after a backslash.
fn unescape(c: char) -> char {
    match c {
        'n' => '\n',
        't' => '\t',
        other => other,
    }
}
