//! One command of a shell script, and what its words mean.
//!
//! A command may have several programs, because a pipeline or a block such as `if … fi` is one command. A word is a
//! program if it stands first, or follows an operator or a word such as `then`. Settings such as `CC=gcc` may stand
//! before it.

/// A longer operator stands before its beginning.
pub(super) const OPERATORS: [&str; 6] = ["&&", "||", ";;", ";", "|", "\n"];
/// A program follows these words.
const LEADERS: [&str; 12] = [
    "!", "do", "elif", "else", "env", "if", "sudo", "then", "until", "while", "xargs", "{",
];

#[derive(Default)]
pub(super) struct Command {
    /// The words have their quotes. The text of a here-document is the last word, and begins with a line break.
    pub(super) words: Vec<String>,
}

impl Command {
    pub(super) fn text(&self) -> String {
        self.words.join(" ")
    }

    /// Whether a program, or a `NAME=VALUE` before one, would stand at `at`.
    pub(super) fn is_start(&self, at: usize) -> bool {
        let Some(before) = self.words[..at].iter().rfind(|word| !is_assignment(word)) else {
            return true;
        };
        OPERATORS.contains(&before.as_str()) || LEADERS.contains(&before.as_str())
    }

    pub(super) fn is_program(&self, at: usize) -> bool {
        self.is_start(at) && !is_assignment(&self.words[at])
    }

    /// Returns the names of its programs, without their directories.
    pub(super) fn programs(&self) -> impl Iterator<Item = &str> {
        let words = self.words.iter().enumerate();
        let programs = words.filter(|(at, _)| self.is_program(*at));
        programs.filter_map(|(_, word)| word.rsplit('/').next())
    }

    /// Returns the name of its first program.
    pub(super) fn program(&self) -> &str {
        self.programs().next().unwrap_or_default()
    }

    /// Returns the words after its first program.
    pub(super) fn arguments(&self) -> &[String] {
        let program = self.words.iter().position(|word| !is_assignment(word));
        program.map_or(&[], |at| &self.words[at + 1..])
    }

    pub(super) fn has(&self, word: &str) -> bool {
        self.words.iter().any(|own| own == word)
    }

    pub(super) fn has_word_with_prefix(&self, prefix: &str) -> bool {
        self.words.iter().any(|word| word.starts_with(prefix))
    }

    pub(super) fn runs_shell(&self) -> bool {
        self.programs().any(is_shell)
    }

    /// As in `curl … | sh`, which usually installs a tool.
    pub(super) fn runs_download(&self) -> bool {
        matches!(self.program(), "curl" | "wget") && self.runs_shell()
    }

    /// Such a command writes to its last word.
    pub(super) fn copies_files(&self) -> bool {
        matches!(self.program(), "cp" | "install" | "ln")
    }

    /// Returns the script in `(…)` or `sh -c '…'`.
    pub(super) fn inner_script(&self) -> Option<String> {
        match self.words.as_slice() {
            [word] => Some(word.strip_prefix('(')?.strip_suffix(')')?.to_owned()),
            [_, flag, script] if is_script_flag(flag) && is_shell(self.program()) => {
                Some(unquoted(script))
            }
            _ => None,
        }
    }

    /// Whether the word at `at` plainly names what the command writes.
    pub(super) fn writes(&self, at: usize) -> bool {
        let word = &self.words[at];
        let before = self.words[..at].last().map_or("", String::as_str);

        let is_output = is_output_option(word) || is_output_option(before) || before == "-O";
        let is_redirected = before.ends_with('>') || word.contains('>');
        let is_target_of_copy = self.copies_files() && at + 1 == self.words.len();
        is_output || is_redirected || is_target_of_copy || is_assignment(word)
    }

    /// Returns the files after `>` and `>>`.
    pub(super) fn redirections(&self) -> impl Iterator<Item = String> {
        (0..self.words.len()).filter_map(|at| self.redirection_at(at))
    }

    fn redirection_at(&self, at: usize) -> Option<String> {
        let (start, mut file) = self.words[at].rsplit_once('>')?;
        if file.is_empty() {
            file = self.words.get(at + 1)?.as_str();
        }

        // In quotes or in a here-document, `>` is only text. And `>&2` names no file.
        if start.contains(['"', '\'', '\n']) || file.starts_with('&') {
            return None;
        }
        Some(unquoted(file))
    }
}

fn is_shell(program: &str) -> bool {
    program == "sh" || program == "bash"
}

fn is_output_option(word: &str) -> bool {
    word.starts_with("-o") || word.starts_with("--out")
}

/// As in `sh -c` and `bash -ec`.
pub(super) fn is_script_flag(word: &str) -> bool {
    word.starts_with('-') && !word.starts_with("--") && word.ends_with('c')
}

pub(super) fn is_assignment(word: &str) -> bool {
    word.split_once('=').is_some_and(|(name, _)| is_name(name))
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

pub(super) fn unquoted(word: &str) -> String {
    shlex::split(word).map_or(word.to_owned(), |words| words.join(" "))
}
