//! Decides which services become nodes. The user may name them; otherwise each service runs unless it needs an image.

use std::path::Path;

use serde_json::{Map, Value};

use super::container::{Container, Unfit};
use super::service::{self, Service};
use super::{Project, in_service};
use crate::base::shell::quote_path;

impl Project {
    pub(super) fn select(&mut self, entries: Map<String, Value>) -> Result<Vec<Service>, String> {
        if let Some(unknown) = self.chosen.iter().find(|name| !entries.contains_key(*name)) {
            let names = Vec::from_iter(entries.keys().map(String::as_str)).join(", ");
            return Err(format!(
                "--services names {unknown:?}, which is no service (services: {names})"
            ));
        }
        if self.is_private {
            return self.select_with_helpers(entries);
        }
        let (mut services, mut builders, mut images) = (Vec::new(), Vec::new(), Vec::new());
        for (name, mut entry) in entries {
            let hosts = service::hosts(&name, &entry).unwrap_or(vec![name.clone()]);
            let parse = |project: &mut Project, entry: &mut Value| {
                project.interpolate(entry)?;
                Service::parse(&name, entry, project)
            };
            if !self.chosen.is_empty() && !self.chosen.contains(&name) {
                // It may build the image of the nodes, and its mistakes do not matter.
                builders.extend(parse(&mut self.scratch(), &mut entry).unwrap_or_default());
                self.omitted.extend(hosts);
                continue;
            }
            let is_image = ["build", "command", "entrypoint"]
                .iter()
                .all(|key| entry[key].is_null());
            match parse(self, &mut entry) {
                Err(why) if self.chosen.is_empty() && is_image && entry["image"].is_string() => {
                    images.push((in_service(&name)(why), hosts));
                }
                Ok(None) => self.omitted.extend(hosts),
                parsed => services.extend(parsed.map_err(in_service(&name))?),
            }
        }
        service::share_builds(&mut services, &builders);
        if self.chosen.is_empty() {
            services.retain(|service| {
                if service.build.is_none()
                    && let Err(why @ Unfit::InImage(_)) =
                        Container::new(service, &mut self.scratch())
                {
                    let why = in_service(&service.name)(why.to_string());
                    images.push((why, service.hosts.clone()));
                    return false;
                }
                true
            });
        }
        match images.first() {
            Some((why, _)) if services.is_empty() => return Err(why.clone()),
            Some(_) => {
                let names =
                    Vec::from_iter(images.iter().map(|(_, hosts)| hosts[0].as_str())).join(", ");
                self.note(format!(
                    "note: left out, because only Docker runs their images: {names}"
                ));
            }
            None => {}
        }
        self.omitted
            .extend(images.into_iter().flat_map(|(_, hosts)| hosts));
        Ok(services)
    }

    /// Returns a project whose notes are thrown away.
    pub(super) fn scratch(&self) -> Project {
        Project {
            directory: self.directory.clone(),
            variables: self.variables.clone(),
            is_private: self.is_private,
            ..Project::default()
        }
    }
}

/// Names the other Compose files beside `file`, or in it if it is a directory.
pub(super) fn other_files(file: &Path) -> Option<String> {
    let directory = if file.is_dir() { file } else { file.parent()? };
    let entries = std::fs::read_dir(Path::new(".").join(directory))
        .ok()?
        .flatten();
    let is_other = |name: &String| {
        name.contains("compose")
            && !name.contains("override")
            && (name.ends_with(".yml") || name.ends_with(".yaml"))
            && !file.ends_with(name)
    };
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let mut others = Vec::from_iter(
        names
            .filter(is_other)
            .map(|name| quote_path(&directory.join(name)).to_string()),
    );
    others.sort();
    (!others.is_empty()).then(|| format!("--compose also takes {}", others.join(" or ")))
}
