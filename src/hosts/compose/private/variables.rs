//! Keeps a node running that was written for the variables of a shared network.
//!
//! A new variable could change what a program does in Docker, so a node gets one only if that cannot happen.
//! `PEER_IDS` is our own name. And Python's `environ["PORT"]` fails without the variable, so Docker cannot run that line.

use std::path::Path;

use crate::base::text::join;
use crate::hosts::compose::container::Container;
use crate::hosts::compose::{Project, literals};

const DEFAULT_PORT: u16 = 4000;
const DEFAULT_DATA: &str = "/.cluster/data";

pub(super) fn complete(all: &mut [Container], project: &mut Project) {
    for position in 0..all.len() {
        let ids = peer_ids(&all[position], all);
        let own = &mut all[position];
        if let Some(ids) = ids {
            own.env.entry("PEER_IDS".to_owned()).or_insert(ids);
        }
        let texts = literals::texts(own);
        let is_needed = |name: &&str| {
            let has = |text: &str| {
                ['"', '\'']
                    .iter()
                    .any(|it| text.contains(&format!("environ[{it}{name}{it}]")))
            };
            !own.env.contains_key(*name)
                && texts
                    .iter()
                    .any(|(_, text)| has(text) && !text.contains(&format!("get(\"{name}\"")))
        };
        for name in Vec::from_iter(
            ["DATA_DIR", "NODE_ID", "PORT"]
                .into_iter()
                .filter(is_needed),
        ) {
            let value = match name {
                "NODE_ID" => own.id.to_string(),
                "PORT" => own.port.get_or_insert(DEFAULT_PORT).to_string(),
                _ => {
                    let path = own.data.get_or_insert(Path::new(DEFAULT_DATA).to_owned());
                    own.files.add_directory(path);
                    path.display().to_string()
                }
            };
            own.env.insert(name.to_owned(), value);
            project.note(format!(
                "note: the code needs the variable {name}, so cluster sets it; Docker would not"
            ));
        }
    }
}

/// Returns `None` unless each entry of `PEERS` is a service.
fn peer_ids(own: &Container, all: &[Container]) -> Option<String> {
    let id = |entry: &str| {
        let host = entry
            .trim()
            .rsplit("://")
            .next()?
            .split([':', '/'])
            .next()?;
        Some(
            &all.iter()
                .find(|it| it.hosts.iter().any(|name| name == host))?
                .id,
        )
    };
    let entries = own
        .env
        .get("PEERS")?
        .split(',')
        .filter(|it| !it.trim().is_empty());
    Some(join(entries.map(id).collect::<Option<Vec<_>>>()?, ","))
}
