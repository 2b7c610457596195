//! Reads the `volumes` of a service. Each item is `[SOURCE:]TARGET[:MODES]`, or a map of settings.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Result, bail};
use serde_json::Value;

use super::values::{items, scalar, text};
use super::{Service, Volume};
use crate::hosts::compose::{Project, paths};

const TMPFS_WARNING: &str =
    "warning: a tmpfs keeps its files when its node is killed, unlike in Docker; use kill --wipe";

pub(super) fn read(entry: &Value, project: &mut Project) -> Result<Vec<Volume>> {
    if !entry["tmpfs"].is_null() {
        project.note(TMPFS_WARNING.to_owned());
    }

    let mut volumes = Vec::new();
    for item in items(&entry["volumes"]) {
        if item["type"] == "tmpfs" {
            project.note(TMPFS_WARNING.to_owned());
        }

        let volume = if item.is_object() {
            parse_long(item, project)?
        } else {
            parse_short(&scalar(item, "volumes")?, project)
        };
        volumes.push(volume);
    }
    Ok(volumes)
}

fn parse_long(item: &Value, project: &Project) -> Result<Volume> {
    let written = text(item, "source")?;
    let Some(target) = text(item, "target")? else {
        bail!("an entry of `volumes` has no `target`");
    };

    let source = match &written {
        Some(path) if item["type"] == "bind" => Some(on_machine(path, project)),
        _ => None,
    };

    Ok(Volume {
        source,
        name: written.unwrap_or_default(),
        target: paths::join("/", target),
        is_read_only: item["read_only"] == true,
        is_tmpfs: item["type"] == "tmpfs",
    })
}

fn parse_short(short: &str, project: &Project) -> Volume {
    let (source, rest) = short.split_once(':').unwrap_or(("", short));
    let (target, modes) = rest.split_once(':').unwrap_or((rest, ""));
    // Any other source is the name of a volume.
    let is_path = source.starts_with(['.', '/', '~']);

    Volume {
        source: is_path.then(|| on_machine(source, project)),
        name: source.to_owned(),
        target: paths::join("/", target),
        is_read_only: modes.split(',').any(|mode| mode == "ro"),
        is_tmpfs: false,
    }
}

/// Returns the whole path of the source of a bind mount.
fn on_machine(source: &str, project: &Project) -> PathBuf {
    if let Some(inside) = source.strip_prefix('~')
        && let Some(home) = project.variables.get("HOME")
    {
        return paths::join(home, inside.trim_start_matches('/'));
    }
    paths::join(&project.directory, source)
}

/// Warns of each volume that several services write to, unless `except` has its name.
pub(in crate::hosts::compose) fn warn_of_shared_volumes<'a>(
    services: impl IntoIterator<Item = &'a Service>,
    except: &[&str],
    project: &mut Project,
) {
    let mut first_users: BTreeMap<&str, &str> = BTreeMap::new();

    for service in services {
        for volume in &service.volumes {
            let name = volume.name.as_str();
            if !may_carry_messages(volume) || except.contains(&name) {
                continue;
            }

            let first_user = *first_users.entry(name).or_insert(service.name.as_str());
            if first_user != service.name {
                project.note(format!(
                    "warning: in Docker the services share the volume {name}, and here each node has its own"
                ));
            }
        }
    }
}

/// Programs may talk through a volume that they share. A mount of the project's code says nothing about that.
fn may_carry_messages(volume: &Volume) -> bool {
    let is_data = volume.source.is_none() || paths::looks_like_data(&volume.target);
    let is_anonymous = volume.name.is_empty();
    is_data && !volume.is_read_only && !is_anonymous
}
