//! Makes the programs that a `RUN` expects of its base image, and that must act differently on this machine.
//!
//! Most of them would set up a system, and only say that they do nothing. The others leave out the change of a user.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use super::base::TOOLS;
use crate::base::shell::quote_path;
use crate::external::compose::dockerfile::steps::Run;
use crate::external::compose::runs::SYSTEM_PROGRAMS;
use crate::external::namespaces::Bind;
use crate::external::programs::Files;
use crate::os::process::find_program;

/// Only one user exists. These scripts run the command of `su -c`, and remove `-o app` from the arguments of `install`.
const SU: &str =
    r#"while [ $# -gt 1 ] && [ "$1" != -c ]; do shift; done; [ "$1" != -c ] || exec sh -c "$2""#;
const WITHOUT_OWNER: &str = r#"skip=; for word; do shift; case $skip$word in
    yes*) skip= ;; -o | -g | --owner | --group) skip=yes ;; --owner=* | --group=*) ;; *) set -- "$@" "$word" ;;
esac; done"#;
/// The usual images have these in `/usr/local/bin`, and a command may name that path.
const PROGRAMS_OF_IMAGES: [&str; 6] = ["node", "npm", "pip", "pip3", "python", "python3"];

fn write_script(file: &Path, text: &str) -> io::Result<()> {
    fs::write(file, format!("#!/bin/sh\n{text}\n"))?;
    fs::set_permissions(file, Permissions::from_mode(0o755))
}

/// `folder` comes first in the command's `PATH`.
pub(super) fn make(folder: &Path) -> io::Result<()> {
    fs::create_dir(folder)?;
    let nothing = r#"echo "cluster: ${0##*/} does nothing here, because your machine stands in for the base image" >&2"#;
    write_script(&folder.join("nothing"), nothing)?;
    for name in SYSTEM_PROGRAMS.split_whitespace() {
        symlink("nothing", folder.join(name))?;
    }

    // The command is root already.
    write_script(&folder.join("sudo"), r#"exec env "$@""#)?;
    write_script(&folder.join("su"), SU)?;
    if let Some(install) = find_program("install") {
        let script = format!(r#"{WITHOUT_OWNER}; exec {} "$@""#, quote_path(&install));
        write_script(&folder.join("install"), &script)?;
    }
    if let Some(shell) = find_program("sh")
        && find_program("ash").is_none()
    {
        symlink(shell, folder.join("ash"))?;
    }
    if let Some(corepack) = find_program("corepack") {
        // It would put its links beside itself.
        let script = format!(
            r#"[ "$1" != enable ] || set -- "$@" --install-directory {TOOLS}/bin; exec {} "$@""#,
            quote_path(&corepack)
        );
        write_script(&folder.join("corepack"), &script)?;
    }
    Ok(())
}

/// Lets a path such as `/usr/local/bin/python`, if `run` names it, lead to the right program. `folder` gets the scripts.
pub(super) fn at_usual_paths(run: &Run, image: &Files, folder: &Path) -> io::Result<Vec<Bind>> {
    // The command may be about to make such a file.
    if run.command.iter().any(|text| text.contains("ln -s")) {
        return Ok(Vec::new());
    }

    let words = run
        .command
        .iter()
        .flat_map(|text| text.split([' ', '\n', ';']));
    let words = BTreeSet::from_iter(words.map(Path::new));

    let mut mounts = Vec::new();
    for name in PROGRAMS_OF_IMAGES {
        let usual = Path::new("/usr/local/bin").join(name);
        if !words.contains(usual.as_path()) || image.contains(&usual) {
            continue;
        }

        let tool = Path::new(TOOLS).join("bin").join(name);
        let program = match find_program(name) {
            _ if image.contains(&tool) => tool,
            Some(installed) if installed != usual => installed,
            _ => continue,
        };

        let origin = folder.join(name);
        write_script(&origin, &format!(r#"exec {} "$@""#, quote_path(&program)))?;
        mounts.push(Bind {
            origin,
            target: usual,
            is_read_only: true,
        });
    }
    Ok(mounts)
}
