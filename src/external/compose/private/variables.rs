//! Keeps a node running that was written for the variables of a shared network.
//!
//! A new variable could change what a program does in Docker, so a node gets one only if that cannot happen.
//! `PEER_IDS` is our own name. And Python's `environ["PORT"]` fails without the variable, so Docker cannot run that line.

use std::path::Path;

use crate::base::text::join;
use crate::external::compose::Project;
use crate::external::compose::container::Container;
use crate::external::compose::literals::{self, OwnFile};

const DEFAULT_PORT: u16 = 4000;
const DEFAULT_DATA: &str = "/.cluster/data";

pub(super) fn complete(all: &mut [Container], project: &mut Project) {
    for position in 0..all.len() {
        let ids = peer_ids(&all[position], all);
        let own = &mut all[position];
        if let Some(ids) = ids {
            own.env.entry("PEER_IDS".to_owned()).or_insert(ids);
        }
        add_required(own, project);
    }
}

/// Sets the variables without which the code would fail.
fn add_required(own: &mut Container, project: &mut Project) {
    let files = literals::own_files(own);

    for name in ["DATA_DIR", "NODE_ID", "PORT"] {
        if own.env.contains_key(name) || !files.iter().any(|file| requires(file, name)) {
            continue;
        }

        let value = match name {
            "NODE_ID" => own.id.to_string(),
            "PORT" => own.port.get_or_insert(DEFAULT_PORT).to_string(),
            _ => provide_data_dir(own),
        };
        own.env.insert(name.to_owned(), value);
        project.note(format!(
            "note: the code of service {} needs the variable {name}, so cluster sets it; \
            Docker would not",
            own.name
        ));
    }
}

/// Whether `file` reads `environ["NAME"]`, and shows no sign that it expects the variable to be missing.
fn requires(file: &OwnFile, name: &str) -> bool {
    let reads = file.code.contains(&format!("environ[\"{name}\"]"))
        || file.code.contains(&format!("environ['{name}']"));
    reads && !file.code.contains(&format!("get(\"{name}\""))
}

/// Makes sure that the container has a directory for its data, and returns its path.
fn provide_data_dir(own: &mut Container) -> String {
    let path = own.data.get_or_insert(Path::new(DEFAULT_DATA).to_owned());
    own.files.add_directory(path);
    path.display().to_string()
}

/// Returns `None` unless each entry of `PEERS` is a service.
fn peer_ids(own: &Container, all: &[Container]) -> Option<String> {
    let entries = own.env.get("PEERS")?.split(',').map(str::trim);

    let mut ids = Vec::new();
    for entry in entries.filter(|entry| !entry.is_empty()) {
        let host = host_of(entry)?;
        let has_host = |other: &&Container| other.hosts.iter().any(|name| name == host);
        let peer = all.iter().find(has_host)?;
        ids.push(&peer.id);
    }
    Some(join(ids, ","))
}

/// Reads an address such as `node2:4000` or `http://node2/raft`.
fn host_of(address: &str) -> Option<&str> {
    let without_scheme = address.rsplit("://").next()?;
    without_scheme.split([':', '/']).next()
}
