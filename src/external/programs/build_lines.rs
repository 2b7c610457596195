//! Holds the commands that build a user's program, until a missing file or a failed start calls for them.

use std::path::Path;

use crate::base::event::event_text::{Lang, say};
use crate::base::shell::quote_path;
use crate::base::text::join;
use crate::base::wrap::VERBATIM;

/// Each image has one list of commands. The first command changes to its build context.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct BuildLines(Vec<Vec<String>>);

impl BuildLines {
    pub(crate) fn new(context: &Path, mut lines: Vec<String>) -> BuildLines {
        if lines.is_empty() {
            return BuildLines::default();
        }
        lines.insert(0, format!("cd {}", quote_path(context)));
        BuildLines(vec![lines])
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Services usually share an image, which is built once.
    pub(crate) fn add(&mut self, other: &BuildLines) {
        for image in &other.0 {
            if !self.0.contains(image) {
                self.0.push(image.clone());
            }
        }
    }

    pub(crate) fn describe(&self, lang: Lang) -> String {
        let lines = self.0.iter().flatten();
        let lines = join(lines.map(|line| format!("{VERBATIM}{line}")), "\n");
        say!(
            lang,
            "if you have not built the project yet, add --build, or run these lines from the Dockerfile yourself:\n{lines}",
            "si vous n'avez pas encore construit le projet, ajoutez --build, ou lancez vous-même ces lignes du Dockerfile :\n{lines}"
        )
    }
}
