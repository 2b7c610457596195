//! Replaces the addresses and paths of a container, in its variables and its command, by those of a process.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;

use super::Project;
use super::container::Container;
use super::hosts::{Alone, HOST_WORDS, ID_WORDS, PEER_WORDS};
use super::paths::{self, DATA_WORDS, names};
use super::ports::{OWN_HOSTS, suggests_port};
use crate::hosts::student::{OutputPath, Part, Rewritten, Text};
use crate::os::process::find_program;

const LOOPBACK: &str = "127.0.0.1:";
/// The directories in which programs keep data. Elsewhere, text such as `/status` need not be a file.
const DATA_ROOTS: [&str; 9] = [
    "/data", "/home", "/mnt", "/opt", "/root", "/run", "/srv", "/tmp", "/var",
];
const SYSTEM_ROOTS: [&str; 5] = ["/bin", "/etc", "/lib", "/sbin", "/usr"];
/// These words in the name of a variable or an option say that its value is a directory.
const DIRECTORY_WORDS: [&str; 4] = ["dir", "datadir", "directory", "folder"];
/// Each absolute operand of these programs is a file, and must not be one of this machine.
const FILE_PROGRAMS: [&str; 15] = [
    "cd", "chmod", "chown", "cp", "dd", "find", "install", "ln", "mkdir", "mv", "rm", "rmdir",
    "tee", "touch", "truncate",
];

struct Rewriter<'a> {
    own: &'a Container,
    all: &'a [Container],
    project: &'a mut Project,
    /// The name of the variable that is being read, or `None` for the command.
    variable: Option<&'a str>,
    /// The name of the program whose operands are being read.
    program: &'a str,
    /// The node whose host was the last word, as in `nc node1 4000`.
    awaits_port: Option<usize>,
    alone: Vec<Alone>,
    outputs: Vec<OutputPath>,
}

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

fn is_host_label(label: &str) -> bool {
    (names(label, &HOST_WORDS) || names(label, &["server"])) && !names(label, &ID_WORDS)
}

/// What the rewriting of one container gives.
pub(super) struct Rewriting {
    pub(super) rewritten: Rewritten,
    /// Where the settings tell the program to write.
    pub(super) outputs: Vec<OutputPath>,
    /// The names of services that stay although they may be hosts.
    pub(super) alone: Vec<Alone>,
}

pub(super) fn node(
    own: &Container,
    all: &[Container],
    project: &mut Project,
) -> Result<Rewriting, String> {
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
    fn env(&mut self) -> Result<BTreeMap<String, Text>, String> {
        let mut env = BTreeMap::new();
        for (name, value) in &self.own.env {
            (self.variable, self.program) = (Some(name.as_str()), "");
            let text = match name.as_str() {
                "PORT" => vec![Part::OwnPort],
                "DATA_DIR" => vec![Part::DataDir],
                "NODE_ID" | "HOSTNAME" => literal(value),
                // Some programs keep addresses there.
                "PEER_IDS" if !value.contains(':') => literal(value),
                "PATH" => continue,
                "HOME" => in_copy(&paths::join("/", value), ""),
                "PYTHONHOME" | "JAVA_HOME" | "VIRTUAL_ENV" => {
                    self.project.ignored.insert(format!("the variable {name}"));
                    continue;
                }
                _ => self.text(value, name, "", Source::Variable)?,
            };
            env.insert(name.clone(), text);
        }
        env.extend(self.search_path().map(|path| ("PATH".to_owned(), path)));
        Ok(env)
    }

    /// Returns the directories of the container's `PATH` that the project fills.
    fn program_directories(&self) -> impl Iterator<Item = &'a Path> + use<'a> {
        let own = self.own;
        own.image_path().filter(|path| own.files.is_directory(path))
    }

    /// The programs of the base image come from this machine's `PATH`.
    fn search_path(&self) -> Option<Text> {
        let ours = self.program_directories();
        let mut text: Text = ours.flat_map(|path| in_copy(path, ":")).collect();
        let machine = self
            .project
            .variables
            .get("PATH")
            .filter(|_| !text.is_empty())?;
        append(&mut text, literal(machine));
        Some(text)
    }

    fn command(&mut self) -> Result<Vec<Text>, String> {
        let words = &self.own.command;
        let program = self.program(&words[0], Source::Argument);
        let mut command = vec![program.unwrap_or_else(|| literal(&words[0]))];
        let mut has_shell = false;
        for (at, (before, word)) in words.iter().zip(&words[1..]).enumerate() {
            has_shell |= ["sh", "ash", "bash", "dash"]
                .iter()
                .any(|shell| Path::new(before).ends_with(shell));
            let is_script = has_shell
                && before.starts_with('-')
                && !before.starts_with("--")
                && before.ends_with('c');
            command.push(if is_script {
                self.text(word, "", "", Source::Script)?
            } else {
                let next = words.get(at + 2).map_or("", String::as_str);
                self.text(word, before, next, Source::Argument)?
            });
        }
        Ok(command)
    }

    /// Returns `None` for a name that stays.
    fn program(&mut self, word: &'a str, source: Source) -> Option<Text> {
        let name = word.rsplit('/').next().unwrap_or(word);
        self.program = name;
        let is_python = name == "python" || name.starts_with("python3");
        let path = paths::join(&self.own.workdir, word);
        let is_ours = if name == word {
            let mut directories = self.program_directories();
            directories.any(|directory| self.own.files.contains(&directory.join(name)))
        } else {
            let is_missing = !word.starts_with('/') || self.own.is_in_workdir(&path);
            self.own.files.contains(&path) || is_missing && !is_python
        };
        if is_ours {
            // A script may have changed its directory.
            let stays = name == word || source == Source::Script && !word.starts_with('/');
            return (!stays).then(|| in_copy(&path, ""));
        }
        if let Some(path) = self.own.missing_copy(word) {
            return Some(in_copy(&path, ""));
        }
        match name {
            // Outside an image, `python` is often missing or Python 2.
            _ if name == "python" || is_python && find_program(name).is_none() => {
                Some(literal("python3"))
            }
            "ash" => Some(literal("sh")),
            _ if name != word && (!word.starts_with('/') || find_program(word).is_none()) => {
                Some(literal(name))
            }
            _ => None,
        }
    }

    /// `label` is the name of the variable, or the word before the argument. `next` is the argument after it.
    fn text(
        &mut self,
        whole: &'a str,
        mut label: &'a str,
        next: &'a str,
        source: Source,
    ) -> Result<Text, String> {
        let (mut text, mut rest, mut quote) = (Text::new(), whole, None);
        let (known, mut refusal) = (self.alone.len(), None);
        while let Some(first) = rest.chars().next() {
            let before = &whole[..whole.len() - rest.len()];
            let address = self.take_address(before, &mut rest, label);
            if let Some(address) =
                address.map_err(|why| format!("{}: {why}", self.setting(label)))?
            {
                append(&mut text, address);
                // The path of a URL is no file.
                append(&mut text, literal(take_while(&mut rest, is_in_word)));
            } else if is_in_word(first) {
                let taken = take_while(&mut rest, is_in_word);
                if rest.starts_with("://") {
                    // A scheme may have the name of a service.
                    append(&mut text, literal(taken));
                    continue;
                }
                let next = match rest.strip_prefix(' ') {
                    Some(mut after) if source == Source::Script => {
                        take_while(&mut after, is_in_word)
                    }
                    _ if rest.is_empty() => next,
                    _ => "",
                };
                let word = Word {
                    text: taken,
                    label,
                    before,
                    next,
                    source,
                    is_quoted: quote.is_some(),
                };
                let count = self.alone.len();
                append(
                    &mut text,
                    match self.word(word)? {
                        Some(parts) if source == Source::Script => quoted(parts, quote),
                        parts => parts.unwrap_or_else(|| literal(taken)),
                    },
                );
                let is_host = names(label, &HOST_WORDS)
                    || names(label, &PEER_WORDS)
                    || before.ends_with("://");
                if self.alone.len() > count && is_host {
                    refusal.get_or_insert(self.alone[count].refusal(self.all));
                }
                if taken.starts_with('-')
                    || source == Source::Script
                        && !rest.starts_with([',', '@', ':'])
                        && self.position_of(taken).is_none()
                {
                    label = taken;
                }
            } else {
                quote = quote_after(quote, before, first);
                // In `sqlite:////data/x` and `file:///data/x`, the last slash begins a path.
                let length = if rest.starts_with(":////") {
                    4
                } else if rest.starts_with("://") {
                    3
                } else {
                    first.len_utf8()
                };
                append(&mut text, literal(&rest[..length]));
                rest = &rest[length..];
            }
        }
        // Beside its address, a name is an id: `node2=node2:4000`.
        let mut alone = self.alone.split_off(known);
        let leads_to = |part: &Part, node| matches!(part, Part::LinkTo(to) | Part::FurtherPortOf(to, _) if *to == node);
        alone.retain(|name| !text.iter().any(|part| leads_to(part, name.position)));
        match refusal {
            Some(refusal) if !alone.is_empty() => return Err(refusal),
            _ => self.alone.extend(alone),
        }
        Ok(text)
    }

    /// Names the place of a word for the user.
    fn setting(&self, label: &str) -> String {
        let option = Some(label).filter(|label| label.starts_with("--"));
        self.variable.or(option).unwrap_or("the command").to_owned()
    }

    /// Returns the service for which `host` is an alias in `links`, or else `host`.
    fn unlinked<'h>(&'h self, host: &'h str) -> &'h str {
        let mut links = self.own.links.iter();
        let linked = links.find_map(|link| link.strip_suffix(host)?.strip_suffix(':'));
        linked.unwrap_or(host)
    }

    fn position_of(&self, host: &str) -> Option<usize> {
        let host = self.unlinked(host);
        let has_host = |other: &Container| {
            other
                .hosts
                .iter()
                .any(|name| name.eq_ignore_ascii_case(host))
        };
        self.all
            .iter()
            .position(|other| other.name == host)
            .or_else(|| self.all.iter().position(has_host))
    }

    /// Removes `HOST:PORT` from the start of `rest`, if it is the address of a node.
    fn take_address(
        &self,
        before: &str,
        rest: &mut &str,
        label: &str,
    ) -> Result<Option<Text>, String> {
        let mut after = *rest;
        let host = take_while(&mut after, |c| is_in_word(c) && c != '/');
        if host.is_empty()
            && !before.is_empty()
            && !before.ends_with([' ', '='])
            && !before.ends_with("[::]")
        {
            return Ok(None);
        }
        let port = self.take_port(&mut after);
        let is_in_url = before.contains("://")
            && before.ends_with(['/', '@'])
            && !after.starts_with([':', '@']);
        if self.is_omitted(host) && (port.is_some() || is_in_url) {
            *rest = after;
            return Ok(Some(vec![
                Part::Literal(LOOPBACK.to_owned()),
                Part::ClosedPort,
            ]));
        }
        let Some(port) = port.or(before.ends_with("http://").then_some(80)) else {
            return Ok(None);
        };
        let own_port = self.own_port(port).filter(|_| OWN_HOSTS.contains(&host));
        let address = match self.position_of(host) {
            Some(position) => self.address_of(position, host, port)?,
            None if own_port.is_some() => literal(format!("{host}:"))
                .into_iter()
                .chain(own_port)
                .collect(),
            None if names(label, &["peers"]) && !host.is_empty() => {
                let services =
                    Vec::from_iter(self.all.iter().map(|other| other.name.as_str())).join(", ");
                return Err(format!(
                    "the peer {host}:{port} is no service, so faults would not reach it (services: {services})"
                ));
            }
            None => return Ok(None),
        };
        *rest = after;
        Ok(Some(address))
    }

    fn take_port(&self, rest: &mut &str) -> Option<u16> {
        let mut after = rest.strip_prefix(':')?;
        if let Some(after) = after
            .strip_prefix("$PORT")
            .or(after.strip_prefix("${PORT}"))
        {
            *rest = after;
            return self.own.port;
        }
        let port = take_while(&mut after, |c| is_in_word(c) && c != '/')
            .parse()
            .ok()?;
        *rest = after;
        Some(port)
    }

    fn address_of(&self, position: usize, host: &str, port: u16) -> Result<Text, String> {
        let other = &self.all[position];
        match other.port {
            _ if other.further_ports.contains_key(&port) => Ok(vec![
                Part::Literal(LOOPBACK.to_owned()),
                Part::FurtherPortOf(position, port),
            ]),
            Some(right) if right != port => Err(out_of_reach(other, host, port, right)),
            _ => Ok(vec![Part::LinkTo(position)]),
        }
    }

    /// Returns `None` for a word that stays.
    fn word(&mut self, word: Word<'a>) -> Result<Option<Text>, String> {
        let Word {
            text,
            label,
            before,
            source,
            ..
        } = word;
        if let Some(position) = self.awaits_port.take() {
            return Ok(Some(vec![
                self.port_of(position, text.parse().unwrap_or(0)),
            ]));
        }
        let is_file = FILE_PROGRAMS.contains(&self.program)
            || before.trim_end_matches([' ', '"', '\'']).ends_with('>');
        if before.ends_with(['$', '{', '}', ')', '*', '~']) {
            return Ok(None);
        }
        let is_in_command = source != Source::Variable;
        if is_in_command && text == "rm" {
            // It may follow `xargs` or `sudo`.
            self.program = text;
        }
        let starts_command = source == Source::Script
            && (!word.is_quoted || label.is_empty())
            && (label.is_empty()
                || ["do", "else", "then"].contains(&label)
                || before
                    .trim_end_matches(' ')
                    .ends_with([';', '&', '|', '(', '\n']));
        if starts_command
            || is_in_command
                && (["exec", "--"].contains(&label) && !is_file
                    || text == "python" && !label.starts_with('-'))
        {
            return Ok(self.program(text, source));
        }
        if let Some(position) = self.position_of(text) {
            return Ok(self.host(word, position));
        }
        if self.is_omitted(text) && is_host_label(label) {
            // At its usual port, the user may run such a server.
            if !self
                .own
                .companions(label)
                .any(|(name, value)| names(name, &["port"]) && value.parse::<u16>().is_ok())
            {
                return Err(format!(
                    "{} names {text}, which is left out, and has no port that could be closed; add one, as in DB_HOST with DB_PORT",
                    self.setting(label)
                ));
            }
            return Ok(Some(literal("127.0.0.1")));
        }
        if let Ok(port) = text.parse() {
            return Ok(self.port(word, port).map(|part| vec![part]));
        }
        let starts_word = before.is_empty() || before.ends_with([' ', '"', '\'', '>', '=']);
        Ok(self.path(word, is_file && starts_word))
    }

    /// Replaces the name of the service at `position` if its port is replaced too.
    fn host(&mut self, word: Word, position: usize) -> Option<Text> {
        let Word { text, label, .. } = word;
        let other = &self.all[position];
        if names(label, &ID_WORDS) && !names(label, &HOST_WORDS)
            || ["echo", "printf"].contains(&self.program)
        {
            return None;
        }
        let is_port = |value: &str| value.parse().is_ok_and(|port| other.has_port(port));
        let companions = || self.own.companions(label);
        let has_port = companions().any(|(name, value)| names(name, &["port"]) && is_port(value))
            && companions().any(|(_, value)| value == text);
        let is_own = other.name == self.own.name;
        let host = if is_own && names(label, &HOST_WORDS) {
            // A program that compares two hosts can still tell itself from the others.
            if text.parse::<Ipv4Addr>().is_ok() {
                "127.0.0.1"
            } else {
                "localhost"
            }
        } else if is_own {
            return None;
        } else if has_port || is_port(word.next) {
            self.awaits_port = (!has_port).then_some(position);
            "127.0.0.1"
        } else {
            let whole = self.variable.map(|name| self.own.env[name].trim());
            self.alone.push(Alone {
                name: text.to_owned(),
                position,
                setting: self.setting(label),
                is_in_list: whole.map_or(
                    !label.starts_with('-') || word.before.ends_with(','),
                    |whole| whole != text,
                ),
            });
            return None;
        };
        let setting = self.setting(label);
        self.project.note(format!(
            "note: the name of a service in {setting} becomes a local address, which equals no NODE_ID"
        ));
        Some(literal(host))
    }

    fn port(&mut self, word: Word, port: u16) -> Option<Part> {
        let Word { label, before, .. } = word;
        if before.ends_with(':') {
            return None;
        }
        if names(label, &["port"]) {
            let mut hosts = self.own.companions(label);
            let host = hosts.find_map(|(_, value)| self.position_of(value));
            if let Some(host) = host.filter(|host| self.all[*host].has_port(port)) {
                return Some(self.port_of(host, port));
            }
            let mut hosts = self.own.companions(label);
            if hosts.any(|(name, value)| is_host_label(name) && self.is_omitted(value)) {
                return Some(Part::ClosedPort);
            }
        }
        // A timeout may have the same number.
        let is_operand =
            word.source != Source::Variable && !label.starts_with('-') && !before.ends_with('=');
        let own = self.own_port(port)?;
        if !is_operand && !names(label, &["port", "p", "listen"]) {
            if !self.own.bound_ports().contains(&(label, port)) {
                return None;
            }
            if !suggests_port(label) {
                let setting = self.variable.unwrap_or(label);
                self.project.note(format!(
                    "note: {setting} has the number of a port, so it becomes the local port; if it is no port, give it another value"
                ));
            }
        }
        if names(
            label,
            &["leader", "master", "peer", "primary", "remote", "seed"],
        ) {
            let setting = self.setting(label);
            self.project.note(format!(
                "warning: {setting} becomes the port of the node that reads it; for the port of another, name its host too, as in LEADER_HOST with LEADER_PORT"
            ));
        }
        Some(own)
    }

    fn own_port(&self, port: u16) -> Option<Part> {
        let further = self
            .own
            .further_ports
            .contains_key(&port)
            .then_some(Part::OwnFurtherPort(port));
        further.or((self.own.port == Some(port)).then_some(Part::OwnPort))
    }

    fn port_of(&self, position: usize, port: u16) -> Part {
        match self.all[position].further_ports.contains_key(&port) {
            true => Part::FurtherPortOf(position, port),
            false => Part::PortOf(position),
        }
    }

    fn is_omitted(&self, host: &str) -> bool {
        self.position_of(host).is_none()
            && self
                .project
                .omitted
                .iter()
                .any(|name| name.eq_ignore_ascii_case(self.unlinked(host)))
    }

    /// A relative path stays, since the node works in its copy. `is_file` says that the word cannot be anything else.
    fn path(&mut self, word: Word, is_file: bool) -> Option<Text> {
        let text = word.text;
        // The operand before a word says nothing about it.
        let is_named = word.source == Source::Variable
            || word.label.starts_with('-') && !word.before.trim_end().ends_with('>')
            || word.before.ends_with('=');
        let label = if is_named { word.label } else { "" };
        let path = paths::join(&self.own.workdir, text);
        let is_absolute = text.starts_with('/');
        let is_directory = names(label, &DIRECTORY_WORDS);
        let is_output = is_directory || names(label, &DATA_WORDS);
        // Such slashes belong to a pattern, as in `s/@DIR@/data/`.
        if text.starts_with('-') || word.before.ends_with(['@', '%', ']', '\\']) {
            return None;
        }
        if !is_absolute {
            if is_directory || is_output && names(label, &["file", "path"]) {
                self.outputs.push(OutputPath::new(path, is_directory));
            }
            return None;
        }
        if !self.is_in_container(&path, label, is_file) {
            return None;
        }
        let end = if text.ends_with('/') { "/" } else { "" };
        let is_root = DATA_ROOTS.iter().any(|root| path == Path::new(root));
        // The command itself may make the directory, and fail if it exists.
        let parent_only = is_file && !is_root;
        self.outputs.push(OutputPath::new(
            path.clone(),
            (is_directory || is_root || end == "/") && !parent_only,
        ));
        let data = self.own.data.as_ref();
        Some(
            match data.and_then(|data| path.strip_prefix(data).ok()?.to_str()) {
                Some("") => vec![Part::DataDir, Part::Literal(end.to_owned())],
                Some(rest) => vec![Part::DataDir, Part::Literal(format!("/{rest}{end}"))],
                None => in_copy(&path, end),
            },
        )
    }

    /// Otherwise an absolute path is a file of the base image, for which this machine stands in, or no file at all.
    fn is_in_container(&self, path: &Path, label: &str, is_file: bool) -> bool {
        let is_under = |roots: &[&str]| roots.iter().any(|root| path.starts_with(root));
        let mut ours = self
            .own
            .volumes
            .iter()
            .chain(&self.own.data)
            .chain([&self.project.directory]);
        if path.parent().is_none() || is_under(&["/dev", "/proc", "/sys"]) {
            return is_file && path.parent().is_none();
        }
        if is_file
            || self.own.files.contains(path)
            || self.own.is_in_workdir(path)
            || ours.any(|root| path.starts_with(root))
        {
            return true;
        }
        let is_output = names(label, &DIRECTORY_WORDS) || names(label, &DATA_WORDS);
        if is_under(&SYSTEM_ROOTS) {
            return self.program == "sed" || is_output && !path.exists();
        }
        let is_beside_files = path
            .parent()
            .is_some_and(|parent| parent != Path::new("/") && self.own.files.contains(parent));
        !names(label, &["url", "route", "endpoint", "prefix"])
            && (is_output || is_beside_files || is_under(&DATA_ROOTS))
    }
}

/// Only a published port shows which port the user means. Any other may be that of another protocol.
fn out_of_reach(other: &Container, host: &str, port: u16, for_clients: u16) -> String {
    let name = &other.name;
    match other.published_as(port).filter(|inner| *inner != port) {
        Some(inner) if other.ports_of(&other.hosts).contains(&port) => format!(
            "{host}:{port} is out of reach: {name} names {port} as a port of its own, and also publishes its port {inner} as {port}; \
            if these are two ports, change one of the numbers; if they are one port, use {inner} here"
        ),
        Some(inner) => format!(
            "{host}:{port} is out of reach: {port} is published only for your machine, and {name} listens on {inner}; write {host}:{inner}"
        ),
        None => format!(
            "{host}:{port} is out of reach: no variable or argument of {name} has the port {port}, and local processes need different ports; \
            if the code fixes this port, let it read a setting such as RAFT_PORT={port}; the port for clients is {for_clients}"
        ),
    }
}

fn in_copy(path: &Path, end: &str) -> Text {
    vec![
        Part::Root,
        Part::Literal(format!("{}{end}", path.display())),
    ]
}

fn is_in_word(c: char) -> bool {
    c.is_alphanumeric() || "_-./".contains(c)
}

fn take_while<'t>(rest: &mut &'t str, keeps: impl Fn(char) -> bool) -> &'t str {
    let (taken, after) = rest.split_at(rest.find(|c| !keeps(c)).unwrap_or(rest.len()));
    *rest = after;
    taken
}

/// Returns the quote that is open in a script after `c`.
fn quote_after(open: Option<char>, before: &str, c: char) -> Option<char> {
    match (open, c) {
        (Some('\''), '\'') => None,
        _ if before.ends_with('\\') => open,
        (Some('"'), '"') => None,
        (None, '"' | '\'') => Some(c),
        _ => open,
    }
}

/// Makes a shell read a path as text, whatever the node's directories are called.
fn quoted(parts: Text, open: Option<char>) -> Text {
    let open = String::from_iter(open);
    let quote = |part| match part {
        Part::DataDir => Part::Literal(format!("{open}\"$DATA_DIR\"{open}")),
        Part::Root => Part::Literal(format!("{open}\"$CONTAINER_ROOT\"{open}")),
        other => other,
    };
    parts.into_iter().map(quote).collect()
}

fn literal(text: impl Into<String>) -> Text {
    vec![Part::Literal(text.into())]
}

fn append(text: &mut Text, parts: Text) {
    for part in parts {
        match (text.last_mut(), part) {
            (Some(Part::Literal(last)), Part::Literal(next)) => *last += &next,
            (_, Part::Literal(next)) if next.is_empty() => {}
            (_, part) => text.push(part),
        }
    }
}
