//! Reads the `build` of a service, which is the path of its context or a map of settings.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Result, bail};
use serde_json::Value;

use super::environment::assign;
use super::values::{scalar, text};
use super::{Build, DeclaredService};
use crate::compose::keys::Level;
use crate::compose::{self, Env, Project, paths};

/// `entry` is the value of `build`.
pub(super) fn read(entry: &Value, project: &mut Project) -> Result<Option<Build>> {
    let written = match entry {
        Value::Null => return Ok(None),
        Value::Object(_) => text(entry, "context")?.unwrap_or_default(),
        _ => scalar(entry, "build")?,
    };
    if written.contains("://") || written.starts_with("git@") {
        bail!(
            "`build` names {written}, and nothing is downloaded; clone it, and name its directory"
        );
    }
    project.check_keys(entry, Level::Build)?;

    let context = paths::join(&project.directory, &written);
    if !context.is_dir() {
        bail!("`build` names {}, which is no directory", context.display());
    }
    let file_name = text(entry, "dockerfile")?.unwrap_or_else(|| default_file_name(&context));

    let mut args = Env::new();
    assign(entry, "args", &project.variables, &mut args)?;

    let dockerfile = match text(entry, "dockerfile_inline")? {
        Some(inline) => inline,
        None => compose::read(&context.join(&file_name))?,
    };

    Ok(Some(Build {
        context,
        file_name,
        text: dockerfile,
        target: text(entry, "target")?,
        args,
        tools: None,
        image: None,
    }))
}

fn default_file_name(context: &Path) -> String {
    let mut names = ["Dockerfile", "dockerfile"].into_iter();
    let found = names.find(|name| context.join(name).exists());
    found.unwrap_or("Dockerfile").to_owned()
}

/// One service may build the image that the others name. That may be one of `omitted`.
pub(in crate::compose) fn share_builds(
    services: &mut [DeclaredService],
    omitted: &[DeclaredService],
) {
    // If several services build the same image, the first one counts.
    let mut builds: BTreeMap<String, Build> = BTreeMap::new();
    for service in services.iter().chain(omitted) {
        if let Some(image) = image_of(service)
            && let Some(build) = &service.build
        {
            builds.entry(image).or_insert_with(|| build.clone());
        }
    }

    for service in services {
        if service.build.is_none()
            && let Some(image) = image_of(service)
        {
            service.build = builds.get(&image).cloned();
        }
    }
}

/// `app` and `app:latest` are the same image.
fn image_of(service: &DeclaredService) -> Option<String> {
    let image = service.image.as_ref()?;
    Some(image.trim_end_matches(":latest").to_owned())
}
