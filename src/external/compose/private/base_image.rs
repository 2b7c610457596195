//! Makes this machine stand in for the base image of a container.
//!
//! We have only the project's files, and not the image below them. So the command must start a program that exists here,
//! `PATH` must lead to the machine's programs, and the directories that every image has must be made.

use std::path::{Path, PathBuf};

use super::DNS_SERVER;
use crate::base::text::join;
use crate::external::compose::container::Container;
use crate::external::compose::dockerfile::BIN_DIRECTORIES;
use crate::external::compose::{Project, paths};
use crate::external::programs::{Entry, Files};
use crate::os::process::find_program;

/// A program may write into these without making them.
const DIRECTORIES: [&str; 10] = [
    "/etc",
    "/home",
    "/mnt",
    "/opt",
    "/run",
    "/srv",
    "/var/cache",
    "/var/lib",
    "/var/log",
    "/var/tmp",
];
/// Comes first in `PATH`, and has links to the project's programs and to those that the machine calls otherwise.
const OWN_PROGRAMS: &str = "/.cluster/bin";
/// Each entry is the name of a program in an image, and the name that it may have on this machine.
const OTHER_NAMES: [(&str, &str); 2] = [("python", "python3"), ("ash", "sh")];
/// These only pass signals on, and the supervisor does that itself.
const INIT_PROGRAMS: [&str; 2] = ["dumb-init", "tini"];
/// The values of an image name installations that the machine has elsewhere.
const IMAGE_VARIABLES: [&str; 3] = ["JAVA_HOME", "PYTHONHOME", "VIRTUAL_ENV"];

/// `hosts_file` is the text of `/etc/hosts`.
pub(super) fn stand_in(
    own: &mut Container,
    hostname: &str,
    hosts_file: String,
    project: &mut Project,
) {
    complete_command(own, project);
    link_programs(&mut own.files);
    complete_variables(own, hostname, project);
    complete_files(&mut own.files, hostname, hosts_file);
}

fn complete_command(own: &mut Container, project: &mut Project) {
    if let Some(server) = own.server {
        server.prepare(&mut own.command, &mut own.files);
        project.note(format!(
            "note: your installed {} runs in place of its image",
            server.program()
        ));
    }

    remove_init_program(&mut own.command);
    if let Some(program) = replacement_of_program(own) {
        own.command[0] = program;
    }
}

/// Turns `tini -g -- ./server` into `./server`.
fn remove_init_program(command: &mut Vec<String>) {
    let program = Path::new(&command[0]);
    if !INIT_PROGRAMS.iter().any(|name| program.ends_with(name)) {
        return;
    }

    let arguments = &command[1..];
    if let Some(option_count) = arguments.iter().position(|word| !word.starts_with('-')) {
        command.drain(..=option_count);
    }
}

/// Returns `None` if the first word of the command can stay.
fn replacement_of_program(own: &Container) -> Option<String> {
    let word = &own.command[0];
    let name = word.rsplit('/').next().unwrap_or(word);
    let path = paths::join(&own.workdir, word);
    if word.contains('/') && own.files.contains(&path) {
        return None;
    }

    // A program that should come from the project must not come from the machine.
    if let Some(missing) = own.missing_copy(word) {
        return Some(missing.display().to_string());
    }
    if name.starts_with("python3") && find_program(name).is_none() {
        return Some("python3".to_owned());
    }

    // The base image may have a program at another path than the machine.
    let is_elsewhere = word.starts_with('/') && !path.exists() && !own.is_in_workdir(&path);
    if is_elsewhere || name.starts_with("python") {
        return Some(name.to_owned());
    }
    None
}

/// Fills [`OWN_PROGRAMS`].
fn link_programs(files: &mut Files) {
    let mut links: Vec<(PathBuf, PathBuf)> = Vec::new();
    for (in_image, on_machine) in OTHER_NAMES {
        if find_program(in_image).is_none()
            && let Some(target) = find_program(on_machine)
        {
            links.push((PathBuf::from(in_image), target));
        }
    }

    for (path, _) in files.origins() {
        for directory in BIN_DIRECTORIES {
            if let Ok(name) = path.strip_prefix(directory) {
                links.push((name.to_owned(), path.to_owned()));
            }
        }
    }

    for (name, target) in links {
        files.insert(&Path::new(OWN_PROGRAMS).join(name), Entry::Link(target));
    }
}

fn complete_variables(own: &mut Container, hostname: &str, project: &Project) {
    let search_path = search_path(own, project);

    let Container { env, files, .. } = own;
    env.retain(|name, value| {
        let is_in_build = files.is_built && files.has_contents(value.as_ref());
        !IMAGE_VARIABLES.contains(&name.as_str()) || is_in_build
    });

    env.insert("PATH".to_owned(), search_path);
    env.entry("HOME".to_owned()).or_insert("/root".to_owned());
    env.entry("HOSTNAME".to_owned())
        .or_insert(hostname.to_owned());
}

/// The project's programs come first, and then the machine's in their usual order.
fn search_path(own: &Container, project: &Project) -> String {
    let mut directories: Vec<&str> = Vec::new();
    for directory in own.image_path() {
        let is_of_system = BIN_DIRECTORIES
            .iter()
            .any(|system| directory == Path::new(system));
        if own.files.is_directory(directory) && !is_of_system {
            directories.extend(directory.to_str());
        }
    }

    directories.push(OWN_PROGRAMS);
    directories.extend(project.variables.get("PATH").map(String::as_str));
    directories.extend(BIN_DIRECTORIES);
    join(directories, ":")
}

/// Adds the directories that every image has, and the files that Docker writes.
fn complete_files(files: &mut Files, hostname: &str, hosts_file: String) {
    files.become_root();
    for directory in DIRECTORIES {
        files.add_directory(Path::new(directory));
    }

    let texts = [
        ("/etc/hostname", format!("{hostname}\n")),
        ("/etc/hosts", hosts_file),
        // Several services may have one alias.
        ("/etc/host.conf", "multi on\n".to_owned()),
        ("/etc/resolv.conf", format!("nameserver {DNS_SERVER}\n")),
    ];
    for (path, text) in texts {
        files.insert(Path::new(path), Entry::Text(text));
    }

    if !files.contains(Path::new("/var/run")) {
        files.insert(Path::new("/var/run"), Entry::Link("../run".into()));
    }
}
