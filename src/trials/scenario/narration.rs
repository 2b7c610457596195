//! A text that is kept in English and in French, because its reader's language is not known yet.

use crate::base::event::event_text::Lang;
use crate::base::text;

/// What an exercise says before a step, as paragraphs of Markdown. The reasons of a failure use it too.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Narration {
    pub english: String,
    pub french: Option<String>,
}

impl Narration {
    /// Calls `text` once for each language: `Narration::new(|lang| say!(lang, "done", "confirmé"))`.
    pub(super) fn new(text: impl Fn(Lang) -> String) -> Narration {
        Narration {
            english: text(Lang::En),
            french: Some(text(Lang::Fr)),
        }
    }

    /// Uses one text for both languages, such as a value or the error of a node.
    pub(super) fn untranslated(text: &str) -> Narration {
        Narration::new(|_| text.to_owned())
    }

    /// Combines two keys of a file, such as `say` and `say-fr`.
    pub(super) fn of(english: &Option<String>, french: &Option<String>) -> Option<Narration> {
        Some(Narration {
            english: english.clone()?,
            french: french.clone(),
        })
    }

    /// Returns the trimmed text. Falls back to English if there is no translation.
    pub(crate) fn text(&self, lang: Lang) -> &str {
        match (lang, &self.french) {
            (Lang::Fr, Some(french)) => french.trim(),
            _ => self.english.trim(),
        }
    }

    pub(super) fn join(parts: &[Narration], separator: &str) -> Narration {
        Narration::new(|lang| {
            let texts = parts.iter().map(|part| part.text(lang));
            text::join(texts, separator)
        })
    }
}
