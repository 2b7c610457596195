//! The French words of lessons and of their page.
//!
//! The code has the English text, and `words.toml` has its translation. [`say`] looks it up here, and a French page gets
//! the whole table for its own `say`. The sentences about events are in `base/event/event_text.rs`, and the text of a lesson
//! is in its file.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex_lite::Regex;

use crate::base::event::event_text::Lang;
use crate::model::faults::prediction::Prediction;

/// Begins the keys of the reasons in the table. `page/base/words.js` has the same.
const REASON_PREFIX: &str = "reason: ";

/// What a placeholder in a reason stands for: a command, or a word, a list or a mode. `page/base/words.js` has the
/// same.
const REASON_VALUE: &str = r"cluster [^;]+|\S+(?:(?:,| \+) \S+)*";

/// The placeholders in reasons that stand for a count or a measure. `page/base/words.js` has the same.
const REASON_QUANTITIES: [&str; 3] = ["count", "limit", "time"];

pub(super) static FRENCH: LazyLock<BTreeMap<String, String>> = LazyLock::new(|| {
    let mut table = toml::from_str(include_str!("words.toml")).expect("a test reads the table");
    add_predictions(&mut table);
    table
});

/// The page looks up a whole prediction, which can join two claims.
fn add_predictions(table: &mut BTreeMap<String, String>) {
    let claims = Prediction::vocabulary();

    for (position, first) in claims.iter().enumerate() {
        for second in &claims[position + 1..] {
            let french = format!("{}\u{a0}; {}", table[first], table[second]);
            table.insert(format!("{first}; {second}"), french);
        }
    }
}

/// Returns `english` in `lang`.
pub(crate) fn say(lang: Lang, english: &str) -> String {
    if cfg!(checked) {
        assert!(FRENCH.contains_key(english), "no French for {english:?}");
    }

    // Each `up` comes here, and parsing the table would take a third of its start.
    if lang != Lang::Fr {
        return english.to_owned();
    }

    let french = FRENCH.get(english);
    french.map_or(english, String::as_str).to_owned()
}

/// Like [`say`], and puts `value` in the place of the text's one placeholder, such as `{n}`.
pub(crate) fn say_with(lang: Lang, english: &str, value: impl std::fmt::Display) -> String {
    let text = say(lang, english);
    let Some((before, rest)) = text.split_once('{') else {
        return text;
    };

    let after = rest.split_once('}').map_or("", |(_, after)| after);
    format!("{before}{value}{after}")
}

/// Returns the reason that a node gave in `lang`. Nodes always answer in English. A reason that the table lacks becomes
/// a quotation.
pub(crate) fn say_reason(lang: Lang, english: &str) -> String {
    if lang != Lang::Fr {
        return english.to_owned();
    }

    let translated = FRENCH.iter().find_map(|(key, french)| {
        let template = key.strip_prefix(REASON_PREFIX)?;
        translate_reason(english, template, french)
    });
    translated.unwrap_or_else(|| say_with(lang, "message in English: “{text}”", english))
}

/// Returns `french` with the values of `english`, if that matches `template`.
fn translate_reason(english: &str, template: &str, french: &str) -> Option<String> {
    let pattern = reason_pattern(template);
    let values = pattern.captures(english)?;

    let mut text = french.to_owned();
    for name in pattern.capture_names().flatten() {
        let value = if REASON_QUANTITIES.contains(&name) {
            Lang::Fr.quantity(&values[name])
        } else {
            values[name].to_owned()
        };
        text = text.replace(&format!("{{{name}}}"), &value);
    }
    Some(text)
}

fn reason_pattern(template: &str) -> Regex {
    let with_values = regex_lite::escape(template)
        .replace(r"\{", "(?<")
        .replace(r"\}", &format!(">{REASON_VALUE})"));

    Regex::new(&format!("^{with_values}$")).expect("a test tries each reason")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn placeholders(text: &str) -> BTreeSet<&str> {
        let starts = text.split('{').skip(1);
        starts.filter_map(|rest| rest.split('}').next()).collect()
    }

    #[test]
    fn prediction_with_two_claims_has_french() {
        let french = say(Lang::Fr, "writes will stop; several nodes will lead");
        assert!(french.ends_with("plusieurs leaders"), "{french}");
    }

    #[test]
    fn reason_keeps_its_values_in_french() {
        let english = "not acknowledged within 1.5s; missing: node-2, node-3";
        assert_eq!(say_reason(Lang::En, english), english);

        let french = say_reason(Lang::Fr, english);
        assert_eq!(
            french,
            "pas de confirmation en 1,5s\u{a0}; il manque node-2, node-3"
        );
    }

    #[test]
    fn reason_without_french_is_quoted() {
        let french = say_reason(Lang::Fr, "a node that nobody knows is no voter");
        assert_eq!(
            french,
            "message en anglais\u{a0}: «\u{a0}a node that nobody knows is no voter\u{a0}»"
        );
    }

    #[test]
    fn each_translation_keeps_the_placeholders_of_its_text() {
        for (english, french) in FRENCH.iter() {
            assert_eq!(placeholders(english), placeholders(french), "{english}");
        }
    }
}
