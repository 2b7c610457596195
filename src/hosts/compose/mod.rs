//! Turns the services of a Compose file into nodes that run as local processes.
//!
//! `service` and `dockerfile` read the files, `building` makes the image, and `container` combines them as Docker does.
//! For private networks,
//! `private` then adds addresses and host names. For a shared network, `rewrite` replaces the addresses and paths.
//! `network` chooses between the two.

mod building;
mod container;
mod dockerfile;
mod env_file;
mod hosts;
mod keys;
mod layers;
mod lifecycle;
mod literals;
mod located;
mod network;
mod paths;
mod patterns;
mod ports;
mod private;
mod rewrite;
mod runs;
mod scalars;
mod selection;
mod service;
mod status_route;
#[cfg(test)]
mod tests;
mod variables;
mod volumes;
mod words;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::client::registry::ClusterName;
use crate::hosts::engines::layout::most_nodes;
use crate::hosts::engines::{EngineSpec, Rereader, StartError};
use crate::hosts::student::{Launch, Program, Rewritten, Source};
use crate::os::text_file::read;
pub(crate) use building::{Building, forget_images};
use container::Container;
pub(super) use env_file::load_private as load_private_variables;
use keys::Level;
pub(crate) use located::Located;
pub(crate) use network::{Mounts, PlainRun, Request};
use service::{Build, Service};
use variables::Interpolator;
pub(crate) use volumes::Remains;
use volumes::Volumes;

const FILE_NAMES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];

const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";

type Env = BTreeMap<String, String>;

#[derive(Debug)]
pub(crate) struct Compose {
    /// In the order of their ids.
    pub(crate) nodes: Vec<Program>,
    /// The services that run although they are no nodes.
    beside: Vec<Program>,
    /// What the user must read before the nodes start: what is missing, and what differs from Docker.
    pub(crate) notes: Vec<String>,
    /// On a shared network: says which file of the project names a path of this machine.
    shared_path: Option<String>,
    /// Present if a failed start may change to private networks.
    fallback: Option<Request>,
    /// Present under `cluster compose`.
    rereader: Option<Rereader>,
}

/// The services that run.
struct Members {
    nodes: Vec<Program>,
    beside: Vec<Program>,
}

impl Compose {
    /// Without any `names`, all services start.
    pub(crate) fn start_only(&mut self, names: &[String]) -> Result<(), StartError> {
        let services = self.nodes.iter().chain(&self.beside);
        let all = Vec::from_iter(services.filter_map(|it| it.alias.clone()));
        check_names(names, &all)?;

        let services = self.nodes.iter_mut().chain(&mut self.beside);
        for (service, name) in services.zip(&all) {
            service.starts_later = !names.is_empty() && !names.contains(name);
        }
        Ok(())
    }

    /// Without `keeps_ports`, the options of the cluster choose the ports for clients.
    pub(crate) fn into_spec(mut self, keeps_ports: bool) -> EngineSpec {
        self.choose_ports(keeps_ports);
        let mut spec = EngineSpec::of_services(self.nodes, self.beside);
        spec.rereader = self.rereader;
        if let Some(request) = self.fallback {
            spec.fallback = Some(request.into_fallback(self.notes, keeps_ports).into());
        }
        spec
    }

    fn choose_ports(&mut self, keeps_ports: bool) {
        for node in &mut self.nodes {
            node.published_port = node.published_port.filter(|_| keeps_ports);
        }
        for service in self.beside.iter_mut().filter(|_| !keeps_ports) {
            service.published_port = None;
        }
    }
}

pub(crate) fn shell_variables() -> Env {
    let all = std::env::vars_os();
    all.filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}

pub(crate) fn file_in(folder: &Path) -> Option<PathBuf> {
    let mut files = FILE_NAMES.iter().map(|name| folder.join(name));
    files.find(|file| file.is_file())
}

fn load_for(
    request: &Request,
    building: Building,
    is_private: bool,
) -> Result<Compose, StartError> {
    let path = &request.path;
    let inside = file_in(path);
    let file = inside.as_deref().unwrap_or(path);
    let others = selection::other_files(file);
    if file.is_dir() {
        return Err(StartError::invalid(
            format!(
                "{} has no compose.yaml and no docker-compose.yml",
                file.display()
            ),
            others.unwrap_or("name the file, or the directory that has it".to_owned()),
        ));
    }
    let invalid = |why| {
        let hint = if request.plain_run.is_some() {
            "correct that; for what only Docker or Podman can do, see: cluster manual compose"
        } else {
            "correct that; or choose the nodes: cluster up --compose . --services NAMES; or name the program instead of the file: cluster up --exec 'python3 node.py'"
        };
        StartError::invalid(
            why,
            Vec::from_iter([hint].into_iter().chain(others.as_deref())).join("; "),
        )
    };

    let mut project = Project::open(file, request.variables.clone()).map_err(invalid)?;
    project.chosen.clone_from(&request.chosen);
    project.is_private = is_private;
    if let Some(run) = &request.plain_run {
        project.run_as(&run.name);
        if is_private && run.mounts == Mounts::Real {
            project.volumes = Some(Volumes::new(&project.directory, run.name.as_str()));
        }
    }
    let mut services = project.read_services(file).map_err(invalid)?;

    let mut unbuilt = Vec::new();
    for service in &mut services {
        let mut build = service.build.iter_mut();
        match build.try_for_each(|build| building::apply(building, build, &mut project)) {
            Err(why) if !service.is_node => {
                project.note(format!(
                    "warning: left out: service {}: {why}",
                    service.name
                ));
                unbuilt.push(service.name.clone());
            }
            built => built?,
        }
    }
    services.retain(|it| !unbuilt.contains(&it.name));
    let mut compose = project.finish(file, &services).map_err(invalid)?;
    // A user who names a file with several nodes needs no other one.
    let others = others.filter(|_| inside.is_some() || compose.nodes.len() == 1);
    // `cluster compose` has no flag `--compose`.
    let others = others.filter(|_| request.plain_run.is_none());
    compose
        .notes
        .extend(others.map(|others| format!("note: this is {}; {others}", file.display())));
    Ok(compose)
}

/// Builds the images of `names`, or of all services, and starts nothing. Returns notes for the user.
pub(crate) fn build(
    located: &Located,
    names: &[String],
    uses_cache: bool,
) -> Result<Vec<String>, StartError> {
    let invalid = |why| StartError::invalid(why, "correct that, and build again");
    let mut project = Project::open(&located.file, shell_variables()).map_err(invalid)?;
    project.run_as(&located.name);
    // Only private networks keep the services that are no nodes.
    project.is_private = true;

    let mut services = project.read_services(&located.file).map_err(invalid)?;
    let all = Vec::from_iter(services.iter().map(|service| service.name.clone()));
    check_names(names, &all)?;
    services.retain(|service| names.is_empty() || names.contains(&service.name));

    if !uses_cache {
        let forgotten = building::forget_steps(&project.directory);
        forgotten.map_err(|error| StartError::system("cannot leave out the cache", &error))?;
    }

    project.notes.clear();
    for build in services
        .iter_mut()
        .filter_map(|service| service.build.as_mut())
    {
        dockerfile::read(build).map_err(invalid)?;
        building::apply(Building::Now, build, &mut project)?;
    }
    Ok(project.notes)
}

pub(crate) fn check_names(names: &[String], all: &[String]) -> Result<(), StartError> {
    match names.iter().find(|name| !all.contains(name)) {
        Some(name) => Err(StartError::invalid(
            format!("no such service: {name}"),
            format!("the services are {}", all.join(", ")),
        )),
        None => Ok(()),
    }
}

/// What the services of one file share.
#[derive(Default)]
struct Project {
    directory: PathBuf,
    is_private: bool,
    /// Whether `cluster compose` runs it.
    only_runs: bool,
    /// The variables of the shell and of `.env`.
    variables: Env,
    interpolator: Interpolator,
    ignored: BTreeSet<String>,
    notes: Vec<String>,
    /// The services of `--services`.
    chosen: Vec<String>,
    /// The names under which nodes would reach the services that are left out.
    omitted: Vec<String>,
    /// The entries of the top-level `volumes`, by their keys.
    declared_volumes: BTreeMap<String, Source>,
    /// See [`lifecycle::named_networks`].
    named_networks: BTreeMap<String, String>,
    /// Each `build` that has its image, by the name of that image. Services usually share one.
    builds: BTreeMap<String, Build>,
    /// Present if the mounts are real.
    volumes: Option<Volumes>,
    /// It may be the cause of any error.
    pasting_mistake: Option<String>,
    /// See [`Compose::shared_path`].
    shared_path: Option<String>,
}

impl Project {
    fn open(file: &Path, shell: Env) -> Result<Project, String> {
        let file = std::path::absolute(file).map_err(|error| error.to_string())?;
        let directory = file
            .with_file_name("")
            .canonicalize()
            .map_err(|error| error.to_string())?;
        let mut project = Project {
            directory,
            ..Project::default()
        };
        let defaults = project.directory.join(".env");
        if defaults.is_file() {
            env_file::load(
                &defaults,
                &[&shell],
                &mut project.variables,
                &mut project.interpolator,
            )?;
        }
        project.variables.extend(shell);
        for other in ["override.yml", "override.yaml"].map(|end| file.with_extension(end)) {
            if other.is_file() {
                project.ignored.insert(other.display().to_string());
            }
        }
        Ok(project)
    }

    fn run_as(&mut self, name: &ClusterName) {
        self.only_runs = true;
        self.variables
            .insert(PROJECT_NAME.to_owned(), name.as_str().to_owned());
    }

    fn read_services(&mut self, file: &Path) -> Result<Vec<Service>, String> {
        let text = read(file)?;
        self.pasting_mistake = pasting_mistake(&text);

        let services = self.services(&text);
        services.map_err(|why| self.in_file(file, &why))
    }

    fn in_file(&self, path: &Path, why: &str) -> String {
        format!(
            "{}: {why}{}",
            path.display(),
            self.pasting_mistake.as_deref().unwrap_or_default()
        )
    }

    fn finish(mut self, path: &Path, services: &[Service]) -> Result<Compose, String> {
        let members = self.members(services);
        let Members { nodes, beside } = members.map_err(|why| self.in_file(path, &why))?;

        Ok(Compose {
            nodes,
            beside,
            shared_path: self.shared_path.take(),
            fallback: None,
            rereader: None,
            notes: self.into_notes(),
        })
    }

    fn members(&mut self, services: &[Service]) -> Result<Members, String> {
        if self.is_private || self.only_runs {
            service::check_order(services)?;
        }
        if self.is_private {
            return self.isolate(services);
        }

        Ok(Members {
            nodes: self.nodes(services)?,
            beside: Vec::new(),
        })
    }

    fn nodes(&mut self, services: &[Service]) -> Result<Vec<Program>, String> {
        let mut containers = Vec::new();
        for service in services {
            let container = Container::new(service, self).map_err(|why| why.to_string());
            containers.push(container.map_err(in_service(&service.name))?);
        }
        containers.sort_by(|a, b| a.id.cmp(&b.id));
        container::check_distinct(&containers)?;
        ports::find_further(&mut containers)?;
        service::warn_of_shared_volumes(services, &[], self);

        let mut rewritings = Vec::new();
        for own in &containers {
            rewritings.push(rewrite::node(own, &containers, self).map_err(in_service(&own.name))?);
        }
        let has_links = Rewritten::has_links(rewritings.iter().map(|node| &node.rewritten));

        for (own, rewriting) in containers.iter().zip(&mut rewritings) {
            let rewritten = &mut rewriting.rewritten;
            for name in &rewriting.alone {
                name.check(rewritten, &containers, has_links, self)
                    .map_err(in_service(&own.name))?;
            }
            literals::check(own, rewritten, &containers, has_links, self)
                .map_err(in_service(&own.name))?;
        }

        let mut nodes = Vec::new();
        for (mut own, rewriting) in containers.into_iter().zip(rewritings) {
            own.files.outputs.extend(rewriting.outputs);
            nodes.push(own.into_program(Launch::Shared(rewriting.rewritten)));
        }

        if !has_links && nodes.len() > 1 {
            let mut note = "warning: no variable or argument has the address of another service, so without [setup] in the routes the nodes cannot reach each other; add one such as PEERS=http://node2:4000".to_owned();
            if crate::os::namespaces::check().is_ok() {
                note += ", or add --network private";
            }
            self.note(note);
        }
        Ok(nodes)
    }

    fn services(&mut self, text: &str) -> Result<Vec<Service>, String> {
        let mut file = parse_yaml(text)?;
        self.check_keys(&file, Level::File)?;
        let Some(Value::Object(entries)) = file.get_mut("services").map(Value::take) else {
            return Err("it has no map of `services`".to_owned());
        };
        let name = self.name(&file)?;
        self.variables.insert(PROJECT_NAME.to_owned(), name);
        self.declare_volumes(&file["volumes"])?;

        let mut networks = file["networks"].clone();
        self.interpolate(&mut networks)?;
        self.named_networks = lifecycle::named_networks(&networks);

        let services = self.select(entries)?;
        let most = most_nodes(self.is_private);
        match services.len() {
            count if (1..=most).contains(&count) => Ok(services),
            count => Err(format!(
                "it starts {count} services, and a cluster of processes has 1 to {most} nodes"
            )),
        }
    }

    /// A volume with a `name` is the same one under any key.
    fn declare_volumes(&mut self, volumes: &Value) -> Result<(), String> {
        for (key, entry) in volumes.as_object().into_iter().flatten() {
            let name = entry["name"].as_str().unwrap_or_default();
            let mut name = self.interpolator.fill(name, &[&self.variables])?;
            if name.is_empty() {
                name.clone_from(key);
            }

            let source = if entry["external"] == true {
                Source::External(name)
            } else {
                Source::Named(name)
            };
            self.declared_volumes.insert(key.clone(), source);
        }
        Ok(())
    }

    fn name(&mut self, file: &Value) -> Result<String, String> {
        if let Some(name) = self.variables.get(PROJECT_NAME).filter(|it| !it.is_empty()) {
            return Ok(name.clone());
        }
        let name = match file.get("name").and_then(Value::as_str) {
            Some(name) => self.interpolator.fill(name, &[&self.variables])?,
            None => (self.directory.file_name().unwrap_or_default())
                .to_string_lossy()
                .to_lowercase(),
        };
        let name = name.replace(
            |c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_',
            "",
        );
        Ok(name.trim_start_matches(['-', '_']).to_owned())
    }

    fn interpolate(&mut self, value: &mut Value) -> Result<(), String> {
        match value {
            Value::String(text) => *text = self.interpolator.fill(text, &[&self.variables])?,
            Value::Array(items) => items
                .iter_mut()
                .try_for_each(|item| self.interpolate(item))?,
            Value::Object(map) => map
                .values_mut()
                .try_for_each(|item| self.interpolate(item))?,
            _ => {}
        }
        Ok(())
    }

    /// Services usually share a Dockerfile and their settings, so a repeated note is dropped.
    fn note(&mut self, text: String) {
        if !self.notes.contains(&text) {
            self.notes.push(text);
        }
    }

    fn into_notes(mut self) -> Vec<String> {
        for (start, names) in [
            (
                "warning: these variables are not set, and count as empty",
                self.interpolator.unset,
            ),
            (
                "note: ignored, because the nodes are local processes",
                self.ignored,
            ),
        ] {
            if !names.is_empty() {
                self.notes
                    .push(format!("{start}: {}", Vec::from_iter(names).join(", ")));
            }
        }
        self.notes
    }
}

fn in_service(name: &str) -> impl Fn(String) -> String {
    move |why| format!("service {name}: {why}")
}

/// Finds what a copy from a web page leaves in a file, and what the errors of YAML do not name.
fn pasting_mistake(text: &str) -> Option<String> {
    (1..).zip(text.lines()).find_map(|(number, line)| {
        let code = line.split('#').next()?;
        if code.trim_start().starts_with("```") {
            return Some(format!(" (line {number} is a Markdown fence; remove it)"));
        }
        code.contains('\u{a0}')
            .then(|| format!(" (line {number} has a no-break space; type a plain space)"))
    })
}

fn parse_yaml(text: &str) -> Result<Value, String> {
    if text.trim_start().starts_with("```") {
        return Err(
            "it begins with the ``` of a Markdown block; remove that line and the last one"
                .to_owned(),
        );
    }
    // Compose passes `yes` and `on` to a program as they are written.
    let options = serde_saphyr::options! { strict_booleans: true, with_snippet: false };
    serde_saphyr::from_str_with_options(&scalars::quote_numbers(text), options).map_err(|error| {
        format!(
            "invalid YAML: {}",
            error.render_with_formatter(&serde_saphyr::UserMessageFormatter)
        )
    })
}
