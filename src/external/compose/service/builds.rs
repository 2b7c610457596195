//! Reads the `build` of a service, which is the path of its context or a map of settings.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Result, bail};
use serde_json::Value;

use super::environment::assign;
use super::values::{scalar, text};
use super::{Build, DeclaredService};
use crate::external::compose::keys::Level;
use crate::external::compose::{self, Env, PROJECT_NAME, Project, building, paths};

/// The name by which Docker would know the image of a service.
#[derive(Debug, Clone)]
pub(crate) struct ImageName {
    pub(crate) text: String,
    /// The service that has the `build`.
    pub(crate) builder: String,
}

impl Build {
    pub(in crate::external::compose) fn describe_services(&self) -> String {
        match self.services.as_slice() {
            [only] => format!("service {only}"),
            several => format!("services {}", several.join(", ")),
        }
    }

    /// Adds the services and the file that a warning is about.
    pub(in crate::external::compose) fn attribute(&self, warning: &str) -> String {
        format!(
            "{warning} ({}; {})",
            self.describe_services(),
            self.shown_file
        )
    }
}

pub(super) fn read(
    service: &str,
    settings: &Value,
    project: &mut Project,
) -> Result<Option<Build>> {
    let entry = &settings["build"];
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

    let path = paths::join(&context, &file_name);
    let shown = path.strip_prefix(&project.directory).unwrap_or(&path);
    let (dockerfile, shown_file) = match text(entry, "dockerfile_inline")? {
        Some(inline) => (inline, "dockerfile_inline".to_owned()),
        None => (
            compose::read(&context.join(&file_name))?,
            shown.display().to_string(),
        ),
    };

    let image = text(settings, "image")?.unwrap_or_else(|| default_image(service, project));
    let name = ImageName {
        text: short_name(&image).to_owned(),
        builder: service.to_owned(),
    };

    Ok(Some(Build {
        original_context: context.clone(),
        context,
        file_name,
        shown_file,
        services: vec![service.to_owned()],
        name,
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
pub(in crate::external::compose) fn share_builds(
    services: &mut [DeclaredService],
    omitted: &[DeclaredService],
) {
    // If several services build the same image, the first one counts.
    let mut builds: BTreeMap<String, Build> = BTreeMap::new();
    for service in services.iter().chain(omitted) {
        if let Some(build) = &service.build {
            let image = build.name.text.clone();
            builds.entry(image).or_insert_with(|| build.clone());
        }
    }

    let mut users: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for service in services.iter_mut() {
        if service.build.is_none()
            && let Some(image) = &service.image
        {
            service.build = builds.get(short_name(image)).cloned();
        }
        if let Some(build) = &service.build {
            let same = users.entry(building::build_key(build)).or_default();
            same.push(service.name.clone());
        }
    }

    for build in services
        .iter_mut()
        .filter_map(|service| service.build.as_mut())
    {
        build.services = users[&building::build_key(build)].clone();
    }
}

/// If different builds have one name, Docker runs the one that ends last. Here each keeps an image of its own.
pub(in crate::external::compose) fn separate_rival_builds(
    services: &mut [DeclaredService],
    project: &mut Project,
) {
    let mut firsts: BTreeMap<String, Build> = BTreeMap::new();

    for build in services
        .iter_mut()
        .filter_map(|service| service.build.as_mut())
    {
        let first = firsts
            .entry(build.name.text.clone())
            .or_insert_with(|| build.clone());
        if building::build_key(first) == building::build_key(build) {
            continue;
        }

        project.note(format!(
            "warning: the services {} ({}) and {} ({}) build the image {} differently; \
            here each runs its own build, but Docker would run one for both; \
            give each its own `image`",
            first.name.builder,
            first.shown_file,
            build.name.builder,
            build.shown_file,
            build.name.text
        ));
        build.name.text = default_image(&build.name.builder, project);
    }
}

fn default_image(service: &str, project: &Project) -> String {
    let project_name = project
        .variables
        .get(PROJECT_NAME)
        .map_or("", String::as_str);
    format!("{project_name}-{service}")
}

/// `app` and `docker.io/library/app:latest` are the same image.
fn short_name(image: &str) -> &str {
    let path = image.trim_start_matches("docker.io/");
    path.trim_start_matches("library/")
        .trim_end_matches(":latest")
}
