//! Goes through the commands of one script, and makes a build line of each that the user needs.
//!
//! `cd` and `mkdir` only change what we know of the image. A command that sets up the image's system is left out. In any
//! other command, each path of the image is replaced by its place in the project.
//!
//! In this file, a *path* is in the image, and a *place* is on the user's machine. A path without a place is *foreign*.

use std::path::{Path, PathBuf};

use super::command::{Command, is_assignment, unquoted};
use super::path_word::PathWord;
use super::{RESULTS, script};
use crate::base::shell::quote_path;
use crate::external::compose::dockerfile::{BIN_DIRECTORIES, Copied, Image, is_in_bin};
use crate::external::compose::paths;

/// A command that names a file there sets up the system.
const SYSTEM_ROOTS: [&str; 5] = ["/etc", "/var/cache", "/var/lib", "/var/log", "/var/run"];
/// Stands before a command that the build may need, and that only the user can allow.
const CAUTION: &str = "this changes your own files, so decide yourself";
/// How deep the scripts of `(…)` and `sh -c` may be nested.
const MAX_DEPTH: usize = 8;

pub(super) struct Translator<'a> {
    image: &'a mut Image,
    context: &'a Path,
    /// The folder of this stage under `.cluster-build`.
    results: &'a Path,
    /// Where the script is in the image, after its `cd` commands.
    directory: PathBuf,
    lines: Vec<String>,
}

impl<'a> Translator<'a> {
    pub(super) fn new(image: &'a mut Image, context: &'a Path, results: &'a Path) -> Self {
        Translator {
            directory: image.workdir.clone(),
            image,
            context,
            results,
            lines: Vec::new(),
        }
    }

    pub(super) fn translate(mut self, script: &str) -> Vec<String> {
        self.add_script(script, 0);
        self.lines
    }

    fn add_script(&mut self, script: &str, depth: usize) {
        let outer = self.directory.clone();
        for mut command in script::commands(script) {
            command.adapt();
            match command.inner_script() {
                Some(inner) if depth < MAX_DEPTH => self.add_script(&inner, depth + 1),
                Some(_) => {}
                None => self.add_command(&command),
            }
        }

        // A `cd` lasts only until the end of its script.
        self.directory = outer;
    }

    fn add_command(&mut self, command: &Command) {
        let operands = self.operands(command);
        match command.program() {
            "cd" => {
                if let Some(directory) = operands.first() {
                    self.directory.clone_from(directory);
                }
            }
            "mkdir" => self.image.directories.extend(operands),
            _ if command.is_needless() || self.is_for_image(command, &operands) => {
                self.image.left_out.push(command.text());
            }
            _ => self.add_line(command),
        }
    }

    /// Returns the paths that the arguments of the first program may name.
    fn operands(&self, command: &Command) -> Vec<PathBuf> {
        command
            .arguments()
            .iter()
            .take_while(|word| !word.starts_with('|'))
            .filter(|word| may_be_path(word))
            .map(|word| paths::join(&self.directory, unquoted(word)))
            .collect()
    }

    /// Returns the paths after `>` and `>>`, without the devices.
    fn redirected_files(&self, command: &Command) -> Vec<PathBuf> {
        command
            .redirections()
            .map(|file| paths::join(&self.directory, file))
            .filter(|path| !path.starts_with("/dev"))
            .collect()
    }

    /// Whether the paths of a command show that it would fail, or change the user's own files.
    fn is_for_image(&self, command: &Command, operands: &[PathBuf]) -> bool {
        let written = self.redirected_files(command);
        let mut named = operands.iter().chain(&written);
        if named.any(|path| is_system(path) && self.is_foreign(path)) {
            return true;
        }

        let is_foreign = |path: &PathBuf| self.is_foreign(path);
        match command.program() {
            // A stand-in for `main.rs` lets Docker keep the dependencies in its cache.
            "cat" | "echo" | "printf" => {
                written.is_empty() || written.iter().any(|path| self.is_users(path))
            }
            "cp" | "ln" => operands
                .first()
                .is_some_and(|source| is_foreign(source) && is_in_bin(source)),
            "chmod" => operands.last().is_none_or(is_foreign),
            // The nodes use the user's Python in place of an environment outside of the project.
            "." | "source" => operands.iter().any(is_foreign),
            _ if command.has("venv") || command.has("virtualenv") => {
                !command.has("install") && operands.last().is_some_and(is_foreign)
            }
            _ => false,
        }
    }

    fn is_foreign(&self, path: &Path) -> bool {
        self.place(path).is_none()
    }

    /// Whether `path` has a place outside of the results of this stage.
    fn is_users(&self, path: &Path) -> bool {
        self.place(path)
            .is_some_and(|place| !place.starts_with(self.results))
    }

    fn place(&self, path: &Path) -> Option<PathBuf> {
        self.image.place_of(path, self.context)
    }

    /// Returns the place of a path, which is a new one under `.cluster-build` if it has none.
    fn claim(&mut self, path: &Path) -> PathBuf {
        if let Some(place) = self.place(path) {
            return place;
        }

        let place = paths::join(self.results, path.strip_prefix("/").unwrap_or(path));
        let copy = Copied::of_result(place.clone(), path.to_owned());
        self.image.copies.push(copy);
        place
    }

    fn add_line(&mut self, command: &Command) {
        let folder = self.claim(&self.directory.clone());
        self.add_mkdir(&folder);
        self.add_mkdirs_of_image();

        let mut words = Vec::new();
        for at in 0..command.words.len() {
            words.push(self.translate_word(command, at, &folder));
        }
        let mut line = words.join(" ");

        if folder != self.context {
            // The last line of a here-document must stand alone.
            let end = if line.contains('\n') { "\n" } else { "" };
            line = format!("(cd {} && {line}{end})", shown(&folder, self.context));
        }
        if command.leaves_project() || self.changes_other_files(command, &folder) {
            line = format!("# {CAUTION}: {}", line.replace('\n', "\n# "));
        }

        self.lines.push(line);
        self.image.has_own_runs = true;
    }

    /// A Makefile may write into a directory that no command names.
    fn add_mkdirs_of_image(&mut self) {
        for directory in self.image.directories.clone() {
            if let Some(place) = self.place(&directory)
                && !paths::looks_like_data(&directory)
            {
                self.add_mkdir(&place);
            }
        }
    }

    /// Adds a line that makes `folder`, unless it exists or an earlier line makes it.
    fn add_mkdir(&mut self, folder: &Path) {
        let line = format!("mkdir -p {}", shown(folder, self.context));
        let mut earlier_lines = self.image.runs.values().flatten().chain(&self.lines);
        let is_repeated = earlier_lines.any(|earlier| *earlier == line);

        if !is_repeated && !folder.exists() {
            self.lines.push(line);
        }
    }

    /// Whether the command, run in `folder`, replaces a file that the user has, or writes beside the project.
    fn changes_other_files(&self, command: &Command, folder: &Path) -> bool {
        let mut written = (0..command.words.len()).filter(|at| command.writes(*at));
        written.any(|at| {
            let word = PathWord::split(&command.words[at]);
            let replaces = |place: &Path| command.copies_files() && is_users_file(place);

            if word.is_absolute() {
                let place = self.place(Path::new(&word.path));
                return place.as_deref().is_some_and(replaces);
            }
            let place = paths::join(folder, &word.path);
            replaces(&place) || !place.starts_with(self.context)
        })
    }

    /// Returns the word at `at` for a shell that is in `folder`.
    fn translate_word(&mut self, command: &Command, at: usize, folder: &Path) -> String {
        let written = &command.words[at];
        let word = PathWord::split(written);
        let path = paths::join(&self.directory, &word.path);
        let is_foreign = word.is_absolute() && self.is_foreign(&path);

        // The user has the programs of the base image, but perhaps in other directories.
        if command.is_program(at) && (is_foreign || !word.path.contains('/')) {
            return installed(written);
        }
        if is_foreign && is_in_bin(&path) && !command.writes(at) && !word.ends_with_slash() {
            return format!("{}{}", word.start, installed(&quote_path(&path)));
        }

        let is_here_document = written.starts_with('\n');
        if is_here_document || path.starts_with("/dev") {
            return written.clone();
        }
        let Some(place) = self.new_place(&word, &path, folder) else {
            return written.clone();
        };
        if place.starts_with(self.results) {
            self.prepare_result(&word, &path, &place);
        }

        // A variable or a link may be read in another directory, so it gets the whole path.
        if is_assignment(written) || command.program() == "ln" {
            return word.with_path(&shown(&place, Path::new("")));
        }
        word.with_path(&shown(&place, folder))
    }

    /// Returns the place of `path`, unless `word` can stay as it is for a shell in `folder`.
    fn new_place(&mut self, word: &PathWord, path: &Path, folder: &Path) -> Option<PathBuf> {
        if word.is_absolute() {
            return Some(self.claim(path));
        }
        if path == self.directory {
            return None;
        }

        let origin = self.image.origin_of(path)?;
        let has_moved = origin != paths::join(folder, &word.path);
        has_moved.then_some(origin)
    }

    /// Makes the directory that `word` names, or else the one above its file.
    fn prepare_result(&mut self, word: &PathWord, path: &Path, place: &Path) {
        let is_directory = word.ends_with_slash()
            || self.image.directories.iter().any(|made| made == path)
            || BIN_DIRECTORIES.iter().any(|bin| path == Path::new(bin));

        if is_directory {
            self.add_mkdir(place);
        } else {
            self.add_mkdir(place.parent().unwrap_or(place));
        }
    }
}

/// An option or a number is no path, and we cannot know what the shell makes of its special characters.
fn may_be_path(word: &str) -> bool {
    !word.starts_with('-')
        && word.parse::<u32>().is_err()
        && !word.contains(['>', '{', '~', '(', '$'])
}

fn is_system(path: &Path) -> bool {
    SYSTEM_ROOTS.iter().any(|root| path.starts_with(root))
}

/// The results, and the copy of `--build`, are ours.
fn is_users_file(place: &Path) -> bool {
    place.is_file() && place.iter().all(|name| name != RESULTS)
}

/// Returns the name under which the user has a program of the base image.
fn installed(program: &str) -> String {
    let name = program.rsplit('/').next().unwrap_or(program);
    if name == "python" { "python3" } else { name }.to_owned()
}

/// Quotes `place` for a shell that is in `folder`. Go takes a path without `./` for the name of a package.
fn shown(place: &Path, folder: &Path) -> String {
    match place.strip_prefix(folder) {
        Ok(rest) if rest.starts_with(RESULTS) => quote_path(rest),
        Ok(rest) => quote_path(&Path::new(".").join(rest).components().collect::<PathBuf>()),
        Err(_) => quote_path(place),
    }
}
