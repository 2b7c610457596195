//! Keeps a build in namespaces going if a command fails only because the base image is missing.
//!
//! ```text
//! RUN rm /etc/nginx/conf.d/default.conf && cp own.conf /app
//!
//! { rm /etc/nginx/conf.d/default.conf || echo 'cluster: the build goes on …' >&2; } && cp own.conf /app
//! ```
//!
//! The machine lacks such a file, or has it read-only. Any other command stays as it is written.

use std::path::Path;

use super::command::{Command, unquoted};
use super::script::split_with_separators;

const BASE_ROOTS: [&str; 6] = ["/bin", "/etc", "/lib", "/sbin", "/usr", "/var"];
/// These programs only handle files, so they build nothing.
const FILE_PROGRAMS: &str = "cat chmod cp echo find ln ls mv printf rm rmdir sed tee touch unlink";
/// A project may keep its own files below these.
const PROJECT_ROOTS: [&str; 3] = ["/usr/local", "/usr/src", "/var/www"];

pub(in crate::external::compose) fn tolerate_failures(script: &str, workdir: &Path) -> String {
    let commands = split_with_separators(script);
    let is_tolerated = |command: &Command| changes_base(command, workdir);
    // With `||`, the script deals with a failure itself.
    let is_simple = !script.contains("<<") && !script.contains("||");
    if !is_simple || !commands.iter().any(|(command, _)| is_tolerated(command)) {
        return script.to_owned();
    }

    let mut tolerant = String::new();
    for (command, separator) in &commands {
        let text = command.text();
        if is_tolerated(command) {
            let note =
                format!("cluster: the build goes on without this change to the base image: {text}");
            let note = shlex::try_quote(&note).unwrap_or_default();
            tolerant += &format!("{{ {text} || echo {note} >&2; }}");
        } else {
            tolerant += &text;
        }
        tolerant += &format!(" {separator} ");
    }
    tolerant
}

fn changes_base(command: &Command, workdir: &Path) -> bool {
    // A script from the network installs a tool, which the user must have.
    if command.runs_download() {
        return true;
    }

    // A tool of the user may be installed there.
    if command.program() == "rm" && command.has("/tmp/*") {
        return true;
    }

    let mut arguments = command.arguments().iter();
    command.programs().all(only_handles_files)
        && arguments.any(|word| names_file_of_base(word, workdir))
}

fn only_handles_files(program: &str) -> bool {
    FILE_PROGRAMS.split(' ').any(|known| known == program)
}

fn names_file_of_base(word: &str, workdir: &Path) -> bool {
    let text = unquoted(word.trim_start_matches('>'));
    let path = Path::new(&text);

    let is_in_workdir = path.starts_with(workdir) && workdir.parent().is_some();
    let is_own = is_in_workdir || PROJECT_ROOTS.iter().any(|root| path.starts_with(root));
    BASE_ROOTS.iter().any(|root| path.starts_with(root)) && !is_own
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_to_the_base_image_may_fail() {
        let is_changed = |script| tolerate_failures(script, "/usr/app".as_ref()) != script;

        for script in [
            "rm /etc/a.conf",
            "echo UTC >/etc/timezone",
            "curl a.test | bash -",
        ] {
            assert!(is_changed(script), "{script}");
        }
        for script in [
            "rm  a.conf",
            "exit 1",
            "go build -o /usr/bin/a",
            "rm /usr/app/a",
            "cp a /usr/local/bin",
            "ls /etc/a && true || false",
        ] {
            assert!(!is_changed(script), "{script}");
        }
    }
}
