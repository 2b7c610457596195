//! Reads one entry of `services`, in the short and the long spellings of its settings.
//!
//! [`DeclaredService::parse`] gets an entry whose variables are filled in. Each larger setting has a module of its
//! own, and `values` reads the texts and lists of which all settings are made. `storage` reads the mounts.

mod builds;
mod environment;
mod ports;
mod values;
mod volumes;

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Result, bail};
use serde_json::Value;

use super::building::BuiltImage;
use super::healthcheck::DeclaredCheck;
use super::keys::Level;
use super::storage::{self, Findings, Storage};
use super::{Env, Project, lifecycle, scalars, words};
use crate::base::text::join;
use crate::external::programs::ServiceSettings;
pub(crate) use builds::ImageName;
pub(super) use builds::{separate_rival_builds, share_builds};
pub(super) use ports::port_identity;
pub(super) use values::{items, text, texts};
pub(super) use volumes::warn_of_shared_volumes;

/// A service as the Compose file declares it, before it is combined with its image.
pub(super) struct DeclaredService {
    pub(super) name: String,
    /// The names under which other services reach this one.
    pub(super) hosts: Vec<String>,
    /// `SERVICE:ALIAS`: the names that only this service uses for others.
    pub(super) links: Vec<String>,
    pub(super) image: Option<String>,
    pub(super) build: Option<Build>,
    pub(super) entrypoint: Option<Vec<String>>,
    pub(super) command: Option<Vec<String>>,
    pub(super) working_dir: Option<String>,
    pub(super) env: Env,
    pub(super) ports: Vec<Port>,
    pub(super) volumes: Vec<Volume>,
    /// Those of the key `tmpfs`. `volumes` may have further ones.
    pub(super) tmpfs: Vec<Volume>,
    /// What we do not honour of the settings for storage.
    pub(super) findings: Findings,
    pub(super) settings: ServiceSettings,
    /// Only a private network uses the rest.
    pub(super) healthcheck: DeclaredCheck,
    pub(super) is_node: bool,
    pub(super) hostname: String,
    pub(super) addresses: Vec<Ipv4Addr>,
}

#[derive(Clone)]
pub(super) struct Build {
    pub(super) context: PathBuf,
    /// The user's folder, even if `context` has become a copy of it.
    pub(super) original_context: PathBuf,
    pub(super) file_name: String,
    /// The Dockerfile as the user finds it from the project's folder.
    pub(super) shown_file: String,
    /// All services with this build, for messages.
    pub(super) services: Vec<String>,
    pub(super) name: ImageName,
    /// The text of the Dockerfile.
    pub(super) text: String,
    pub(super) target: Option<String>,
    pub(super) args: Env,
    /// Where a build without namespaces has installed packages and programs. `context` is then its copy.
    pub(super) tools: Option<PathBuf>,
    pub(super) image: Option<Arc<BuiltImage>>,
}

pub(super) struct Port {
    pub(super) target: u16,
    pub(super) published: Option<u16>,
}

#[derive(Default)]
pub(super) struct Volume {
    /// The path on this machine, for a bind mount.
    pub(super) source: Option<PathBuf>,
    /// The name of the volume or the path of the mount, as written. Empty for an anonymous volume.
    pub(super) name: String,
    pub(super) target: PathBuf,
    pub(super) is_read_only: bool,
    pub(super) is_tmpfs: bool,
    /// An empty volume does not get the files of the image.
    pub(super) is_nocopy: bool,
    /// The part of the volume that Docker would mount. We mount all of it.
    pub(super) subpath: Option<PathBuf>,
}

impl Volume {
    /// Whether `name` is a key of the top-level `volumes`.
    pub(super) fn is_named(&self) -> bool {
        self.source.is_none() && !self.name.is_empty()
    }
}

impl DeclaredService {
    pub(super) fn mounts(&self) -> impl Iterator<Item = &Volume> {
        self.volumes.iter().chain(&self.tmpfs)
    }

    /// Returns `None` for a service that Compose would not start.
    pub(super) fn parse(
        name: &str,
        entry: &Value,
        project: &mut Project,
    ) -> Result<Option<DeclaredService>> {
        if !entry.is_object() {
            bail!("it has no settings; check the indentation");
        }
        if !is_started(name, entry, project)? {
            project.note(format!(
                "note: the service {name} does not start, because of its profiles or replicas"
            ));
            return Ok(None);
        }

        check_network_mode(entry)?;
        project.check_keys(entry, Level::Service)?;

        let settings = lifecycle::read(name, entry, project)?;
        let hosts = hosts(name, entry)?;
        let addresses = hosts.iter().filter_map(|host| host.parse().ok()).collect();
        let Storage {
            volumes,
            tmpfs,
            findings,
        } = storage::read(entry, project);

        Ok(Some(DeclaredService {
            name: name.to_owned(),
            is_node: true,
            settings,
            hosts,
            addresses,
            volumes,
            tmpfs,
            findings,
            healthcheck: DeclaredCheck::of_service(entry, project)?,
            hostname: text(entry, "hostname")?.unwrap_or(name.to_owned()),
            links: texts(entry, "links")?,
            image: text(entry, "image")?,
            build: builds::read(name, entry, project)?,
            entrypoint: command(entry, "entrypoint", project)?,
            command: command(entry, "command", project)?,
            working_dir: text(entry, "working_dir")?,
            env: environment::read(entry, project)?,
            ports: ports::read(entry, project)?,
        }))
    }
}

/// A service without profiles counts as one that has an active one.
pub(super) fn has_active_profile(entry: &Value, project: &Project) -> Result<bool> {
    let profiles = texts(entry, "profiles")?;
    Ok(profiles.is_empty() || profiles.iter().any(|profile| is_active(profile, project)))
}

fn is_started(name: &str, entry: &Value, project: &Project) -> Result<bool> {
    let is_chosen = project.chosen.iter().any(|chosen| chosen == name);
    if !has_active_profile(entry, project)? && !is_chosen {
        return Ok(false);
    }

    let scale = text(entry, "scale")?;
    let replicas = text(&entry["deploy"], "replicas")?;
    let Some(count) = scale.or(replicas) else {
        return Ok(true);
    };

    match scalars::whole_number::<u32>(&count) {
        Some(1) => Ok(true),
        Some(0) => Ok(false),
        _ => bail!(
            "{count} replicas would share one name and one NODE_ID; write one service for each node"
        ),
    }
}

fn is_active(profile: &str, project: &Project) -> bool {
    let active = project.variables.get("COMPOSE_PROFILES");
    let mut names = active.map_or("", String::as_str).split(',');
    names.any(|name| name.trim() == profile || name == "*")
}

fn check_network_mode(entry: &Value) -> Result<()> {
    if let Some(mode) = text(entry, "network_mode")?
        && mode != "bridge"
    {
        bail!(
            "`network_mode: {mode}` is not supported, because no fault could reach such a service; name each peer as SERVICE:PORT"
        );
    }
    Ok(())
}

/// Returns the names and addresses under which others reach a service. The first one is `name`.
pub(super) fn hosts(name: &str, entry: &Value) -> Result<Vec<String>> {
    let mut hosts = vec![name.to_owned()];
    hosts.extend(text(entry, "container_name")?);
    hosts.extend(text(entry, "hostname")?);

    for (_, network) in entry["networks"].as_object().into_iter().flatten() {
        hosts.extend(texts(network, "aliases")?);
        hosts.extend(text(network, "ipv4_address")?);
    }
    Ok(hosts)
}

/// Reads `command` or `entrypoint`, which is a list of words, or one line that no shell reads.
fn command(entry: &Value, key: &str, project: &mut Project) -> Result<Option<Vec<String>>> {
    let line = match &entry[key] {
        Value::Null => return Ok(None),
        Value::String(line) => line,
        _ => return texts(entry, key).map(Some),
    };

    let advice = "for a shell, write sh -c '…'";
    let Some((words, dropped)) = words::split(line) else {
        bail!("`{key}` has a quote that is not closed, or a parenthesis; {advice}");
    };

    if !dropped.is_empty() {
        let quoted = format!("{:?}", dropped.trim());
        project.note(format!(
            "warning: `{key}` ends before {quoted:.60}, as in Docker; {advice}"
        ));
    }
    Ok(Some(words))
}

/// Fails if services would wait for each other for ever.
pub(super) fn check_order(services: &[DeclaredService]) -> Result<()> {
    let mut waiting = Vec::from_iter(services);

    // Each round starts the services that wait for no other one.
    while !waiting.is_empty() {
        let names = Vec::from_iter(waiting.iter().map(|service| &service.name));
        waiting.retain(|service| {
            let mut dependencies = service.settings.dependencies.keys();
            dependencies.any(|name| names.contains(&name))
        });

        if waiting.len() == names.len() {
            bail!("`depends_on` has a cycle among {}", join(names, ", "));
        }
    }
    Ok(())
}
