//! Closes the file descriptors that a background process has inherited, because its caller may wait for a lock or a
//! pipe. The three standard streams stay, and so does each descriptor that the user names, as in `--key <(…)`.
//!
//! Rust opens every descriptor with `FD_CLOEXEC`, and an inherited one cannot have that flag.

use std::collections::BTreeSet;
use std::os::fd::RawFd;
use std::{env, fs};

use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use tracing::debug;

use crate::base::debug_log::OrLog;

const FIRST_AFTER_STDERR: RawFd = 3;

/// A number after one of these names a descriptor: `/dev/fd/3`, `LOG_FD=3`.
const REFERENCES: [&str; 2] = ["/fd/", "fd="];
const REDIRECTIONS: [&str; 2] = [">&", "<&"];

/// The descriptors that stay open.
pub(crate) struct Named(BTreeSet<RawFd>);

impl Named {
    /// Returns those that the arguments and the environment of this process name.
    pub(crate) fn by_caller() -> Named {
        let mut named = Named(BTreeSet::new());

        for argument in env::args_os() {
            named.add_from_script(&argument.to_string_lossy());
        }

        // An exported function of bash may have redirections that no node runs.
        for (name, value) in env::vars_os() {
            let variable = format!("{}={}", name.display(), value.display());
            named.add_after(&REFERENCES, &variable);
        }
        named
    }

    /// Adds those of a text that may contain commands among other things, such as a recipe.
    pub(crate) fn add_from_script(&mut self, text: &str) {
        self.add_after(&REFERENCES, text);
        self.add_after(&REDIRECTIONS, text);
    }

    /// A command can name one in any way, such as `read -u 3`, so each of its numbers counts.
    pub(crate) fn add_from_command(&mut self, command: &str) {
        let is_of_word = |letter: char| letter.is_alphanumeric() || "._".contains(letter);
        let words = command.split(|letter| !is_of_word(letter));

        self.0
            .extend(words.filter_map(|word| word.parse::<RawFd>().ok()));
    }

    fn add_after(&mut self, marks: &[&str], text: &str) {
        let text = text.to_lowercase();

        for rest in marks.iter().flat_map(|mark| text.split(mark).skip(1)) {
            let digits = rest.split(|letter: char| !letter.is_ascii_digit()).next();
            self.0
                .extend(digits.and_then(|digits| digits.parse::<RawFd>().ok()));
        }
    }
}

/// Call this before another thread opens a socket, because macOS sets the flag in a second step.
pub(crate) fn close_descriptors(Named(named): &Named) {
    let Ok(entries) = fs::read_dir("/dev/fd").or_else(|_| fs::read_dir("/proc/self/fd")) else {
        return debug!("this system does not list the descriptors of a process");
    };
    let names = entries.flatten().map(|entry| entry.file_name());
    let descriptors = Vec::from_iter(names.filter_map(|name| name.to_str()?.parse().ok()));

    for descriptor in descriptors {
        if descriptor >= FIRST_AFTER_STDERR
            && !named.contains(&descriptor)
            && is_inherited(descriptor)
        {
            nix::unistd::close(descriptor).or_log("close an inherited descriptor");
        }
    }
}

pub(super) fn is_inherited(descriptor: RawFd) -> bool {
    let flags = fcntl(descriptor, FcntlArg::F_GETFD).map(FdFlag::from_bits_truncate);
    flags.is_ok_and(|flags| !flags.contains(FdFlag::FD_CLOEXEC))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_inside_a_word_names_no_descriptor() {
        let mut named = Named(BTreeSet::new());

        named.add_from_script(
            "nodes = 3\ncommand = ['sh', '-c', 'LOG_FD=4 cat /proc/self/fd/5 >&16 <&7 2>&-']",
        );
        named.add_from_command("python3.9 node3.py --host 127.0.0.3 --log-fd 8 && read -u 10");

        assert_eq!(Vec::from_iter(named.0), [4, 5, 7, 8, 10, 16]);
    }
}
