//! Decides which services become nodes. The user may name them; otherwise each service runs unless it needs an image.
//!
//! That is the rule for a shared network. Private networks can also run services that are no nodes, so `private`
//! decides for them.
//!
//! A service with its own `command` and a plain image, such as `python` or `alpine`, runs only if `--services` names
//! it, or if all services are of that kind.

use std::fs;
use std::path::Path;

use anyhow::{Result, bail};
use serde_json::{Map, Value};

use super::container::{Container, Unfit};
use super::private::images;
use super::service::{self, DeclaredService};
use super::{ComposeFiles, Project, in_service};
use crate::base::shell::quote_path;
use crate::base::text::join;

const PLAIN_IMAGE_NOTE: &str = "note: this machine can stand in for an image such as python or alpine, without a sandbox; \
    list every service to run with: up --services NAMES";

impl Project {
    pub(super) fn select(&mut self, entries: Map<String, Value>) -> Result<Vec<DeclaredService>> {
        if let Some(unknown) = self.chosen.iter().find(|name| !entries.contains_key(*name)) {
            let names = join(entries.keys(), ", ");
            bail!("--services names {unknown:?}, which is no service (services: {names})");
        }

        if self.is_private {
            self.select_with_helpers(entries)
        } else if self.chosen.is_empty() {
            select_runnable(entries, self)
        } else {
            select_chosen(entries, self)
        }
    }

    /// Returns a project whose notes are thrown away.
    pub(super) fn scratch(&self) -> Project {
        Project {
            directory: self.directory.clone(),
            variables: self.variables.clone(),
            is_private: self.is_private,
            runs_plain_images: self.runs_plain_images,
            ..Project::default()
        }
    }
}

/// A service that is left out, because only Docker runs its image.
struct NeedsDocker {
    name: String,
    hosts: Vec<String>,
    /// The user reads this only if no service is left.
    why: anyhow::Error,
}

/// Returns the services of `--services`.
fn select_chosen(
    entries: Map<String, Value>,
    project: &mut Project,
) -> Result<Vec<DeclaredService>> {
    let mut services = Vec::new();
    let mut others = Vec::new();

    for (name, entry) in entries {
        let hosts = written_hosts(&name, &entry);
        if !project.chosen.contains(&name) {
            // It may build the image of the nodes, and its mistakes do not matter.
            if let Ok(Some(other)) = parse(&name, entry, &mut project.scratch()) {
                others.push(other);
            }
            project.omitted.extend(hosts);
            continue;
        }

        match parse(&name, entry, project)? {
            Some(service) => services.push(service),
            None => project.omitted.extend(hosts),
        }
    }

    project.runs_plain_images = project.only_runs;
    service::share_builds(&mut services, &others);
    Ok(services)
}

/// Returns the services that can run without Docker.
fn select_runnable(
    entries: Map<String, Value>,
    project: &mut Project,
) -> Result<Vec<DeclaredService>> {
    let mut services = Vec::new();
    let mut left_out = Vec::new();

    for (name, entry) in entries {
        let hosts = written_hosts(&name, &entry);
        let is_plain_image = is_plain_image(&entry);

        match parse(&name, entry, project) {
            Ok(Some(service)) => services.push(service),
            Ok(None) => project.omitted.extend(hosts),
            // A database, for example, would not run anyway, so its settings must not stop the nodes.
            Err(why) if is_plain_image => left_out.push(NeedsDocker { name, hosts, why }),
            Err(why) => return Err(why),
        }
    }
    service::share_builds(&mut services, &[]);

    // Beside other programs, a plain image is usually a setup script, which should not run without a sandbox.
    let is_whole_file = left_out.is_empty() && project.omitted.is_empty();
    let are_all_plain = services
        .iter()
        .all(|service| images::is_plain(service) && needs_docker(service, project).is_some());
    project.runs_plain_images = project.only_runs && is_whole_file && are_all_plain;

    let mut runnable = Vec::new();
    let mut has_left_out_plain_image = false;
    for service in services {
        match needs_docker(&service, project) {
            Some(unfit) => {
                has_left_out_plain_image |= images::is_plain(&service);
                left_out.push(unfit);
            }
            None => runnable.push(service),
        }
    }

    if runnable.is_empty() && !left_out.is_empty() {
        return Err(left_out.remove(0).why);
    }
    leave_out(left_out, project);

    if has_left_out_plain_image && project.only_runs {
        project.note(PLAIN_IMAGE_NOTE.to_owned());
    }
    Ok(runnable)
}

fn parse(name: &str, mut entry: Value, project: &mut Project) -> Result<Option<DeclaredService>> {
    project.interpolate(&mut entry).map_err(in_service(name))?;
    DeclaredService::parse(name, &entry, project).map_err(in_service(name))
}

/// Returns the names of a service, even if its entry has a mistake.
fn written_hosts(name: &str, entry: &Value) -> Vec<String> {
    service::hosts(name, entry).unwrap_or_else(|_| vec![name.to_owned()])
}

/// Whether the entry names an image, and no program of its own.
fn is_plain_image(entry: &Value) -> bool {
    let own_program = ["build", "command", "entrypoint"];
    entry["image"].is_string() && own_program.iter().all(|key| entry[key].is_null())
}

fn needs_docker(service: &DeclaredService, project: &Project) -> Option<NeedsDocker> {
    if service.build.is_some() {
        return None;
    }

    // Any other mistake shows later, when the real container is made.
    let Err(why @ Unfit::InImage(_)) = Container::new(service, &mut project.scratch()) else {
        return None;
    };

    Some(NeedsDocker {
        name: service.name.clone(),
        hosts: service.hosts.clone(),
        why: in_service(&service.name)(anyhow::Error::new(why)),
    })
}

fn leave_out(services: Vec<NeedsDocker>, project: &mut Project) {
    if services.is_empty() {
        return;
    }

    let names = join(services.iter().map(|service| &service.name), ", ");
    project.note(format!(
        "note: left out, because only Docker runs their images: {names}"
    ));

    for service in services {
        project.omitted.extend(service.hosts);
    }
}

/// Names the other Compose files beside the main one, or in it if it is a directory.
pub(super) fn other_files(files: &ComposeFiles) -> Option<String> {
    let file = files.main();
    let directory = if file.is_dir() { file } else { file.parent()? };
    // The parent of a bare file name is empty, and `read_dir` needs `.` for that.
    let entries = fs::read_dir(Path::new(".").join(directory)).ok()?;

    let mut others = Vec::new();
    for entry in entries.flatten() {
        if let Ok(name) = entry.file_name().into_string()
            && is_compose_file(&name)
            && !files.all().iter().any(|file| file.ends_with(&name))
        {
            others.push(quote_path(&directory.join(name)).to_string());
        }
    }
    if others.is_empty() {
        return None;
    }

    others.sort();
    Some(format!("--compose also takes {}", others.join(" or ")))
}

/// An override does not count, because it is only a part of a project.
fn is_compose_file(name: &str) -> bool {
    let is_yaml = name.ends_with(".yml") || name.ends_with(".yaml");
    is_yaml && name.contains("compose") && !name.contains("override")
}
