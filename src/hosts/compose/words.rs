//! Splits a `command` string as Compose does (with go-shellwords). No shell runs: `#` and `$(…)` stay text, and the
//! command ends at the first operator.

/// Returns the words, and the rest from the operator on. Returns `None` if a quote or a parenthesis is unbalanced.
pub(super) fn split(line: &str) -> Option<(Vec<String>, &str)> {
    let (mut words, mut word, mut open) = (Vec::new(), None::<String>, None);
    let (mut chars, mut dropped) = (line.char_indices(), "");
    while let Some((at, c)) = chars.next() {
        let kept = match (open, c) {
            (_, '\\') if open != Some('\'') => match chars.next()?.1 {
                'n' => Some('\n'),
                't' => Some('\t'),
                escaped => Some(escaped),
            },
            (None, '"' | '\'' | '`') => {
                open = Some(c);
                (c == '`').then_some(c)
            }
            _ if open == Some(c) => {
                open = None;
                "`)".contains(c).then_some(c)
            }
            (None, '(') if word.as_ref()?.ends_with('$') => {
                open = Some(')');
                Some(c)
            }
            (None, '(' | ')') => return None,
            (None, ' ' | '\t' | '\r' | '\n') => {
                words.extend(word.take());
                continue;
            }
            (None, ';' | '&' | '|' | '<' | '>') => {
                // In `2>`, the number belongs to the operator.
                word.take_if(|word| c == '>' && word.parse::<u32>().is_ok());
                dropped = &line[at..];
                break;
            }
            _ => Some(c),
        };
        word.get_or_insert_default().extend(kept);
    }
    words.extend(word);
    open.is_none().then_some((words, dropped))
}
