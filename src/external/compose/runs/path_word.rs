//! Finds the path in one word of a command, so that the rest of the word can stay as it is.
//!
//! ```text
//! --out=/a/*.js    has the start --out=, the path /a/, and the pattern *.js
//! ```
//!
//! Every word is split in this way, even if it names no file.

use super::command::unquoted;

pub(super) struct PathWord<'a> {
    /// An option, the name of a variable or a redirection, with its `=`, `<` or `>`.
    pub(super) start: &'a str,
    /// Without its quotes.
    pub(super) path: String,
    /// The end, from the first name that the shell expands.
    pub(super) pattern: String,
}

impl<'a> PathWord<'a> {
    pub(super) fn split(word: &'a str) -> PathWord<'a> {
        let (start, value) = word.split_at(length_of_start(word));
        let mut path = unquoted(value);

        // A single quote or a backslash may keep the shell from expanding anything.
        let mut pattern = String::new();
        if !value.contains(['\'', '\\'])
            && let Some(special) = path.find(['*', '?', '$', '{'])
        {
            let name_begins = path[..special].rfind('/').map_or(0, |slash| slash + 1);
            let rest = path.split_off(name_begins);
            let quote = if value.contains('"') { "\"" } else { "" };
            pattern = format!("{quote}{rest}{quote}");
        }

        PathWord {
            start,
            path,
            pattern,
        }
    }

    pub(super) fn is_absolute(&self) -> bool {
        self.path.starts_with('/')
    }

    pub(super) fn ends_with_slash(&self) -> bool {
        self.path.ends_with('/')
    }

    /// Returns the word with another path, which has its quotes already.
    pub(super) fn with_path(&self, quoted: &str) -> String {
        let slash = if self.ends_with_slash() { "/" } else { "" };
        format!("{}{quoted}{slash}{}", self.start, self.pattern)
    }
}

fn length_of_start(word: &str) -> usize {
    let may_be_in_start = |c: char| c.is_ascii_alphanumeric() || "-_.=<>&".contains(c);
    let limit = word.find(|c| !may_be_in_start(c)).unwrap_or(word.len());
    word[..limit].rfind(['=', '<', '>']).map_or(0, |at| at + 1)
}
