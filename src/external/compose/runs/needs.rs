//! Decides by its words whether a person needs a command of an image, and what it must say on their machine.
//!
//! An image also sets up a system and removes what it no longer needs. On the user's machine, such a command fails or
//! destroys something.

use super::command::{Command, is_assignment, is_script_flag};

/// These programs set up a system.
pub(in crate::external::compose) const SYSTEM_PROGRAMS: &str = "add-apt-repository addgroup adduser apk apt apt-get \
    apt-key apt-mark chgrp chown chpasswd debconf-set-selections dnf dpkg dpkg-reconfigure gpasswd groupadd groupmod \
    ldconfig locale-gen microdnf pacman passwd rpm setcap update-alternatives update-ca-certificates update-locale \
    useradd usermod yum zypper";
/// These remove files, or would end the user's shell.
const NEEDLESS: &str = "exit ls rm rmdir set shred su sudo touch truncate unlink";
/// As in `pip uninstall` and `npm cache clean`.
const NEEDLESS_VERBS: [&str; 6] = ["cache", "config", "env", "prune", "purge", "uninstall"];
/// These can discard what the user has not committed.
const GIT_UNDOES: [&str; 6] = ["checkout", "clean", "reset", "restore", "stash", "switch"];
/// With these, Go builds for the system of the image.
const PLATFORM: [&str; 3] = ["GOARCH=", "GOARM=", "GOOS="];

impl Command {
    pub(super) fn is_needless(&self) -> bool {
        if self.programs().any(is_needless_program) || self.hides_needless_program() {
            return true;
        }

        let verb = self.arguments().first().map_or("", String::as_str);
        if NEEDLESS_VERBS.contains(&verb) || self.runs_download() {
            return true;
        }

        match self.program() {
            "export" => verb.is_empty(),
            "find" => self.has("-delete") || self.has("rm"),
            "git" => GIT_UNDOES.into_iter().any(|word| self.has(word)),
            "go" => verb == "clean",
            // With `-i`, it changes the user's file.
            "sed" => self
                .words
                .iter()
                .any(|word| word.starts_with('-') && word.contains('i')),
            _ => self.words.is_empty(),
        }
    }

    /// Whether any word of a script in `(…)` or after `sh -c` is a needless program.
    fn hides_needless_program(&self) -> bool {
        let in_parentheses = self.words.iter().filter_map(|word| word.strip_prefix('('));
        let mut scripts = Vec::from_iter(in_parentheses);
        if self.runs_shell() {
            for pair in self.words.windows(2) {
                if is_script_flag(&pair[0]) {
                    scripts.push(pair[1].as_str());
                }
            }
        }

        scripts
            .into_iter()
            .flat_map(|script| script.split([' ', ';', '&', '|', '(', ')', '"', '\'']))
            .any(is_needless_program)
    }

    /// Whether the words show that the command changes something outside of the project.
    pub(super) fn leaves_project(&self) -> bool {
        let has_unknown_place = (0..self.words.len()).any(|at| self.names_unknown_place(at));
        if has_unknown_place || self.has("--break-system-packages") {
            return true;
        }

        match self.program() {
            "make" | "ninja" => self.has("install"),
            "npm" | "pnpm" | "yarn" => self.has("-g") || self.has("--global") || self.has("global"),
            "rustup" => true,
            _ => false,
        }
    }

    /// Whether the word at `at` has a path that we cannot move into the project, as in `-o/bin/kv` and `>~/.profile`.
    fn names_unknown_place(&self, at: usize) -> bool {
        let word = &self.words[at];
        let is_attached_to_option = word.starts_with('-') && word.get(2..3) == Some("/");

        let place = word.trim_start_matches(['"', '>']);
        let depends_on_shell = place.starts_with(['$', '~']) && place.contains('/');
        is_attached_to_option || (depends_on_shell && self.writes(at))
    }

    /// Makes the command build for this machine, and name the place of its result.
    pub(super) fn adapt(&mut self) {
        self.words.retain(|word| !chooses_platform(word));

        match self.program() {
            "cargo" => self.name_cargo_root(),
            "go" => self.name_go_bin(),
            "pip" | "pip3" => self.remove_pip_prefix(),
            "mv" => self.copy_instead(),
            _ => {}
        }
    }

    /// Without a path in the command, the program would go into the user's home.
    fn name_cargo_root(&mut self) {
        let installs_project = self.has("install") && self.has_word_with_prefix("--path");
        if installs_project && !self.has_word_with_prefix("--root") {
            self.words.push("--root=/usr/local/cargo".to_owned());
        }
    }

    /// With a version after `@`, the command installs a tool, and not the project.
    fn name_go_bin(&mut self) {
        let installs_project = self.has("install") && !self.text().contains('@');
        if installs_project && !self.has_word_with_prefix("GOBIN=") {
            self.words.insert(0, "GOBIN=/go/bin/".to_owned());
        }
    }

    /// The nodes use the user's Python, which finds packages only in its own directories.
    fn remove_pip_prefix(&mut self) {
        if let Some(at) = self.words.iter().position(|word| word == "--prefix") {
            let after_value = self.words.len().min(at + 2);
            self.words.drain(at..after_value);
        }
        self.words.retain(|word| !word.starts_with("--prefix="));
    }

    /// Replaces `mv`, so that the user's file stays.
    fn copy_instead(&mut self) {
        let settings = self.words.iter().take_while(|word| is_assignment(word));
        let at = settings.count();
        self.words.splice(at..=at, ["cp", "-R"].map(String::from));
    }
}

fn is_needless_program(name: &str) -> bool {
    let lists = [SYSTEM_PROGRAMS, NEEDLESS].into_iter();
    lists
        .flat_map(str::split_whitespace)
        .any(|listed| listed == name)
}

fn chooses_platform(word: &str) -> bool {
    PLATFORM.iter().any(|setting| word.starts_with(setting))
}
