//! Decides what one word is, from the word itself and from what stands around it.
//!
//! The first of these that fits wins: the port after a host, a part of a shell's expression, a program, the name of a
//! service, a number, and a path.

use anyhow::Result;

use super::apart::is_host_label;
use super::{Rewriter, Source, Word};
use crate::external::programs::Text;

/// Each absolute operand of these programs is a file, and must not be one of this machine.
const FILE_PROGRAMS: [&str; 15] = [
    "cd", "chmod", "chown", "cp", "dd", "find", "install", "ln", "mkdir", "mv", "rm", "rmdir",
    "tee", "touch", "truncate",
];

impl<'a> Rewriter<'a> {
    /// Returns `None` for a word that stays.
    pub(super) fn word(&mut self, word: Word<'a>) -> Result<Option<Text>> {
        if let Some(position) = self.awaits_port.take() {
            let port = word.text.parse().unwrap_or(0);
            return Ok(Some(vec![self.port_of(position, port)]));
        }
        if word.continues_expression() {
            return Ok(None);
        }

        let is_file = FILE_PROGRAMS.contains(&self.program) || word.follows_redirection();
        if word.is_in_command() && word.text == "rm" {
            // It may follow `xargs` or `sudo`.
            self.program = word.text;
        }
        if word.starts_command() || word.is_program_of_wrapper(is_file) {
            return Ok(self.start_program(word.text, word.source));
        }

        if let Some(position) = self.position_of(word.text) {
            return Ok(self.host(word, position));
        }
        if self.is_omitted(word.text) && is_host_label(word.label) {
            return self.omitted_host(word).map(Some);
        }
        if let Ok(port) = word.text.parse() {
            return Ok(self.port(word, port).map(|part| vec![part]));
        }

        Ok(self.path(word, is_file && word.starts_operand()))
    }
}

impl Word<'_> {
    pub(super) fn is_in_command(&self) -> bool {
        self.source != Source::Variable
    }

    /// Whether it belongs to something that a shell expands, as in `$NAME`, `${HOME}/data` or `*.log`.
    fn continues_expression(&self) -> bool {
        self.before.ends_with(['$', '{', '}', ')', '*', '~'])
    }

    fn follows_redirection(&self) -> bool {
        let before = self.before.trim_end_matches([' ', '"', '\'']);
        before.ends_with('>')
    }

    fn starts_operand(&self) -> bool {
        self.before.is_empty() || self.before.ends_with([' ', '"', '\'', '>', '='])
    }

    /// Whether it is the first word of a command in a script.
    fn starts_command(&self) -> bool {
        if self.source != Source::Script {
            return false;
        }
        if self.label.is_empty() {
            return true;
        }

        let before = self.before.trim_end_matches(' ');
        let follows_operator = before.ends_with([';', '&', '|', '(', '\n']);
        let follows_keyword = ["do", "else", "then"].contains(&self.label);
        !self.is_quoted && (follows_operator || follows_keyword)
    }

    /// Whether another program starts it, as in `exec ./server`, `tini -- ./server` or `nohup python`.
    fn is_program_of_wrapper(&self, is_file: bool) -> bool {
        let follows_wrapper = ["exec", "--"].contains(&self.label) && !is_file;
        let is_python = self.text == "python" && !self.label.starts_with('-');
        self.is_in_command() && (follows_wrapper || is_python)
    }
}
