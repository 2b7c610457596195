//! Replaces the addresses and paths of a container, in its variables and its command, by those of a process.
//!
//! The local ports and directories are not known yet. So the result is a [`Text`]: a list of parts, in which
//! `http://node2:4000` has become the literal `http://` and "the address of that node".
//!
//! This file walks through the command and the variables, and `scan` reads each of them from left to right. If it finds
//! `HOST:PORT`, `addresses` replaces that. For any other word, `word` decides what it is: a program (`programs`), a host
//! or a port that stands apart (`apart`), or a path (`files`). A word that is none of these stays.

mod addresses;
mod apart;
mod files;
mod programs;
mod scan;
mod text;
mod word;

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Result;

use super::container::Container;
use super::hosts::Alone;
use super::{Project, paths};
use crate::external::programs::{OutputPath, Part, Rewritten, Text};
use text::{in_copy, literal};

const SHELLS: [&str; 4] = ["sh", "ash", "bash", "dash"];

/// What the rewriting of one container gives.
pub(super) struct Rewriting {
    pub(super) rewritten: Rewritten,
    /// Where the settings tell the program to write.
    pub(super) outputs: Vec<OutputPath>,
    /// The names of services that stay although they may be hosts.
    pub(super) alone: Vec<Alone>,
}

/// Rewrites one container. A "position" is an index into `all`.
struct Rewriter<'a> {
    own: &'a Container,
    all: &'a [Container],
    project: &'a mut Project,
    /// The name of the variable that is being read, or `None` for the command.
    variable: Option<&'a str>,
    /// The name of the program whose operands are being read.
    program: &'a str,
    /// The position of the node whose host was the last word, as in `nc node1 4000`.
    awaits_port: Option<usize>,
    alone: Vec<Alone>,
    outputs: Vec<OutputPath>,
}

/// Where a text comes from.
#[derive(Clone, Copy, PartialEq)]
enum Source {
    Variable,
    Argument,
    /// The argument of `sh -c`.
    Script,
}

/// A word with what stands around it.
#[derive(Clone, Copy)]
struct Word<'a> {
    text: &'a str,
    /// The name of the variable, or the option or word before it.
    label: &'a str,
    before: &'a str,
    /// The word after it in a command.
    next: &'a str,
    source: Source,
    is_quoted: bool,
}

pub(super) fn node(own: &Container, all: &[Container], project: &mut Project) -> Result<Rewriting> {
    let mut rewriter = Rewriter {
        own,
        all,
        project,
        variable: None,
        program: "",
        awaits_port: None,
        alone: Vec::new(),
        outputs: Vec::new(),
    };

    let with_same_port = all.iter().filter(|other| other.port == own.port);
    let rewritten = Rewritten {
        command: rewriter.command()?,
        env: rewriter.env()?,
        has_unique_port: with_same_port.count() == 1,
        further_ports: own.further_ports.clone(),
        fixed_paths: Vec::new(),
    };
    Ok(Rewriting {
        rewritten,
        outputs: rewriter.outputs,
        alone: rewriter.alone,
    })
}

impl<'a> Rewriter<'a> {
    fn command(&mut self) -> Result<Vec<Text>> {
        let words = &self.own.command;
        let program = self.start_program(&words[0], Source::Argument);
        let mut command = vec![program.unwrap_or_else(|| literal(&words[0]))];

        let mut has_shell = false;
        for (position, word) in words.iter().enumerate().skip(1) {
            let before = &words[position - 1];
            let next = words.get(position + 1).map_or("", String::as_str);
            has_shell |= is_shell(before);

            let argument = if has_shell && announces_script(before) {
                self.text(word, "", "", Source::Script)?
            } else {
                self.text(word, before, next, Source::Argument)?
            };
            command.push(argument);
        }
        Ok(command)
    }

    fn env(&mut self) -> Result<BTreeMap<String, Text>> {
        let mut env = BTreeMap::new();
        for (name, value) in &self.own.env {
            if let Some(text) = self.value_of_variable(name, value)? {
                env.insert(name.clone(), text);
            }
        }

        if let Some(path) = self.search_path() {
            env.insert("PATH".to_owned(), path);
        }
        Ok(env)
    }

    /// Returns `None` for a variable whose value the process must not get.
    fn value_of_variable(&mut self, name: &'a str, value: &'a str) -> Result<Option<Text>> {
        self.variable = Some(name);
        self.program = "";

        let text = match name {
            "PORT" => vec![Part::OwnPort],
            "DATA_DIR" => vec![Part::DataDir],
            "NODE_ID" | "HOSTNAME" => literal(value),
            // Some programs keep addresses there.
            "PEER_IDS" if !value.contains(':') => literal(value),
            "PATH" => return Ok(None),
            "HOME" => in_copy(&paths::join("/", value), ""),
            "PYTHONHOME" | "JAVA_HOME" | "VIRTUAL_ENV" => {
                self.project.ignored.insert(format!("the variable {name}"));
                return Ok(None);
            }
            _ => self.text(value, name, "", Source::Variable)?,
        };
        Ok(Some(text))
    }

    /// Names the place of a word for the user.
    fn setting(&self, label: &str) -> String {
        let setting = match self.variable {
            Some(name) => name,
            None if label.starts_with("--") => label,
            None => "the command",
        };
        setting.to_owned()
    }
}

fn is_shell(word: &str) -> bool {
    SHELLS.iter().any(|shell| Path::new(word).ends_with(shell))
}

/// Whether a shell reads the argument after `word` as a script, as it does after `-c` or `-ec`.
fn announces_script(word: &str) -> bool {
    word.starts_with('-') && !word.starts_with("--") && word.ends_with('c')
}
