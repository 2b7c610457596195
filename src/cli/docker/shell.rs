//! `compose env`: lets `docker` and `docker-compose` lead to this program, in one shell and its scripts.
//!
//! Both names are links in a folder among our state files, and the printed line puts that folder first in `PATH`. So
//! nothing is installed, and a real Docker stays as it is.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::base::shell::quote_path;
use crate::cli::shared::{CliError, out};
use crate::client::registry;
use crate::model::wire::programs::Networking;

pub(super) const DOCKER: &str = "docker";
pub(super) const DOCKER_COMPOSE: &str = "docker-compose";
/// The variable with the default of `--network`.
pub(super) const NETWORK: &str = "CLUSTER_COMPOSE_NETWORK";

pub(super) fn print_line(network: Option<Networking>) -> Result<(), CliError> {
    let folder = make_links(&registry::directory()?);
    let folder = folder
        .map_err(|error| CliError::system("cannot make the links to this program", &error))?;

    let mut line = format!("export PATH={}:\"$PATH\"", quote_path(&folder));
    let mut flag = String::new();
    if let Some(network) = network {
        line += &format!(" {NETWORK}={}", network.name());
        flag = format!(" --network {}", network.name());
    }

    out::print_exactly(&line, str::to_owned)?;
    if io::IsTerminal::is_terminal(&io::stdout()) {
        out::warn(&format!(
            "this has changed nothing yet; type: eval \"$(cluster compose env{flag})\""
        ));
    }
    Ok(())
}

pub(super) fn print_version() -> Result<(), CliError> {
    let version = env!("CARGO_PKG_VERSION");
    out::print(&format!(
        "cluster {version} answers in place of Docker; for the differences, see: cluster manual compose"
    ))
}

/// Returns their folder. Each copy of this program has its own one.
fn make_links(parent: &Path) -> io::Result<PathBuf> {
    let program = std::env::current_exe()?;
    let checksum = crc32fast::hash(program.as_os_str().as_encoded_bytes());
    let folder = std::path::absolute(parent)?.join(format!("docker-{checksum:08x}"));
    if folder.as_os_str().as_encoded_bytes().contains(&b':') {
        return Err(io::Error::other(format!(
            "PATH cannot hold {}, which has a colon",
            folder.display()
        )));
    }
    fs::create_dir_all(&folder)?;

    for name in [DOCKER, DOCKER_COMPOSE] {
        match symlink(&program, folder.join(name)) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }
    }
    Ok(folder)
}
