//! Combines a service with its image, as Docker does.
//!
//! A [`Container`] still has the addresses and paths that it would have in Docker. [`Container::new`] makes it in steps:
//! the settings of the service replace those of the image, `port` chooses the port for clients, `files` gathers what the
//! image holds, and `mounts` lays the volumes over that and finds the one with the node's data. `sources` leads from a
//! file of the image back to the user's file.

mod files;
mod mounts;
mod origin;
mod port;
mod sources;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Result, anyhow, bail};

use super::dockerfile::{self, BIN_DIRECTORIES, Copied, Image};
use super::healthcheck::NOT_IN_SHARED_NETWORK;
use super::private::images::Server;
use super::service::DeclaredService;
use super::{Env, Project, paths, status_route};
use crate::base::types::NodeId;
use crate::external::programs::{BuildLines, Files, Placement, PortUse, Program, ServiceSettings};
use crate::model::faults::target::unlike_roles;

/// A directory with such files is a package of the program, even if it is called `store`.
pub(super) const CODE_ENDINGS: [&str; 8] = ["class", "go", "java", "js", "mjs", "py", "rb", "ts"];

/// The images of Go and Rust also have these in `PATH`.
const INSTALL_DIRECTORIES: [&str; 2] = ["/go/bin", "/usr/local/cargo/bin"];

/// Why a service cannot become a node.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unfit {
    /// Such a service is left out by default.
    #[error(
        "its program is in the image {0}, and only Docker runs images; add `build: .` if your Dockerfile makes it"
    )]
    InImage(String),
    #[error("{0:#}")]
    Mistake(anyhow::Error),
}

impl From<anyhow::Error> for Unfit {
    fn from(why: anyhow::Error) -> Unfit {
        Unfit::Mistake(why)
    }
}

/// What Docker would run, with the addresses and paths of a container.
pub(super) struct Container {
    pub(super) name: String,
    pub(super) id: NodeId,
    pub(super) hosts: Vec<String>,
    pub(super) links: Vec<String>,
    pub(super) command: Vec<String>,
    pub(super) env: Env,
    /// The port on which the program listens, if the files say so.
    pub(super) port: Option<u16>,
    pub(super) published_port: Option<u16>,
    pub(super) settings: ServiceSettings,
    /// Those in `ports`, `expose` and `EXPOSE`.
    pub(super) declared_ports: Vec<u16>,
    pub(super) further_ports: BTreeMap<u16, PortUse>,
    pub(super) workdir: PathBuf,
    pub(super) files: Files,
    /// What `COPY` and the build lines fill. No program of this machine stands in for these, even if they are missing.
    pub(super) copy_targets: Vec<PathBuf>,
    /// Each `COPY`, with its source in the user's folder.
    sources: Vec<Copied>,
    pub(super) build_lines: BuildLines,
    /// The directories that Docker would keep data in.
    pub(super) volumes: Vec<PathBuf>,
    /// The volume for which the node's data directory stands.
    pub(super) data: Option<PathBuf>,
    /// The installed program that stands in for the image, in a private network.
    pub(super) server: Option<&'static Server>,
}

impl Container {
    pub(super) fn new(
        service: &DeclaredService,
        project: &mut Project,
    ) -> Result<Container, Unfit> {
        let mut image = match &service.build {
            Some(build) => dockerfile::image(build)?,
            None => Image::default(),
        };
        // An installed server is no part of what a build has made.
        let own_image = image.clone();
        let server = installed_server(service, &image, project);
        if let Some(server) = server {
            server.complete(&mut image);
        }

        let mut container = Container::without_files(service, &image, server, project)?;
        container.choose_ports(service, &image, project)?;

        let layers = container.gather_layers(service, &image, project)?;
        if container.command.is_empty() {
            return Err(lack_of_command(service, &image).into());
        }
        let origin = origin::of(service, &own_image, &layers, project);
        container.mount(service, layers, project)?;
        container.complete_files(service, &image, project);
        container.files.origin = origin;
        container.place_data(project);
        container.hide_below_empty_mounts(service);

        if !project.is_private && container.settings.healthcheck.take().is_some() {
            project.note(NOT_IN_SHARED_NETWORK.to_owned());
        }

        container.settings.has_port = container.port.is_some();
        container.settings.may_have_status =
            project.only_runs && status_route::may_exist(service, &container);
        Ok(container)
    }

    /// Lays the settings of the service over those of the image. The ports are not chosen yet either.
    fn without_files(
        service: &DeclaredService,
        image: &Image,
        server: Option<&'static Server>,
        project: &Project,
    ) -> Result<Container> {
        let mut env = image.env.clone();
        env.extend(service.env.clone());

        let workdir = match &service.working_dir {
            Some(workdir) => Path::new(workdir),
            None => image.workdir.as_path(),
        };

        let mut settings = service.settings.clone();
        settings.stop_signal = settings.stop_signal.or(image.stop_signal.clone());
        settings.healthcheck = service.healthcheck.over(&image.healthcheck, &image.shell);

        Ok(Container {
            name: service.name.clone(),
            id: id_of(service, &env, project)?,
            hosts: service.hosts.clone(),
            links: service.links.clone(),
            command: command(service, image),
            workdir: paths::join("/", workdir),
            files: Files::default(),
            copy_targets: image.copy_targets(),
            sources: sources::of(service, image),
            build_lines: BuildLines::default(),
            volumes: image.volumes.clone(),
            data: None,
            server,
            env,
            port: None,
            published_port: None,
            settings,
            declared_ports: Vec::new(),
            further_ports: BTreeMap::new(),
        })
    }

    /// Returns the directories in which the container looks for programs.
    pub(super) fn image_path(&self) -> impl Iterator<Item = &Path> {
        let given = self.env.get("PATH").into_iter();
        let given = given.flat_map(|path| path.split(':'));
        given
            .chain(INSTALL_DIRECTORIES)
            .chain(BIN_DIRECTORIES)
            .map(Path::new)
    }

    /// Returns the path of a program that `COPY` should bring, and that is not there.
    pub(super) fn missing_copy(&self, word: &str) -> Option<PathBuf> {
        let is_target = |path: &Path| self.copy_targets.iter().any(|target| target == path);
        if !word.contains('/') {
            let mut places = self.image_path().map(|directory| directory.join(word));
            return places.find(|place| is_target(place));
        }

        let path = paths::join(&self.workdir, word);
        let is_in_target = path.parent().is_some_and(|directory| {
            // A directory of programs also has those of the base image.
            let has_programs = directory.ends_with("bin") || directory.ends_with("sbin");
            !has_programs && is_target(directory)
        });
        (is_target(&path) || is_in_target).then_some(path)
    }

    /// A working directory of `/` does not count, because each path lies in it.
    pub(super) fn is_in_workdir(&self, path: &Path) -> bool {
        self.workdir.parent().is_some() && path.starts_with(&self.workdir)
    }

    /// `placement` has the command and the variables with which the program starts.
    pub(super) fn into_program(self, placement: Placement) -> Program {
        Program {
            id: self.id,
            alias: Some(self.name),
            directory: self.workdir,
            files: Some(Arc::new(self.files)),
            published_port: self.published_port,
            build_lines: self.build_lines,
            starts_later: false,
            settings: self.settings,
            placement,
        }
    }
}

/// In Docker, the command may come from the base image.
fn lack_of_command(service: &DeclaredService, image: &Image) -> anyhow::Error {
    let base = &image.base;
    match server(service, image) {
        Some(server) if !server.is_installed() => anyhow!(
            "its program is in the image {base}, and only Docker runs images; install {}",
            server.program()
        ),
        _ => anyhow!("it has no command; add `command`, or CMD to its Dockerfile"),
    }
}

/// Returns the id that a service has if it is no node, or if its `NODE_ID` is of no use.
pub(super) fn id_by_name(name: &str) -> Result<NodeId> {
    NodeId::new(&unlike_roles(name)).map_err(|error| anyhow!("{error}"))
}

fn id_of(service: &DeclaredService, env: &Env, project: &Project) -> Result<NodeId> {
    let id = id_by_name(env.get("NODE_ID").unwrap_or(&service.name));
    if project.is_private && project.only_runs {
        // Docker takes any value.
        return id.or_else(|_| id_by_name(&service.name));
    }
    id
}

/// Returns the server whose image the service runs, or builds on.
pub(super) fn server(service: &DeclaredService, image: &Image) -> Option<&'static Server> {
    match service.build {
        Some(_) => Server::of(&image.base),
        None => Server::of(service.image.as_ref()?),
    }
}

/// Returns the server of this machine that stands in for the image. That works only in a private network.
fn installed_server(
    service: &DeclaredService,
    image: &Image,
    project: &Project,
) -> Option<&'static Server> {
    if !project.is_private {
        return None;
    }
    server(service, image).filter(|server| server.is_installed())
}

/// As in Docker, a service that has its own `entrypoint` also loses the `CMD` of its image.
pub(super) fn command(service: &DeclaredService, image: &Image) -> Vec<String> {
    let (entrypoint, default) = match &service.entrypoint {
        Some(entrypoint) => (entrypoint.as_slice(), &[][..]),
        None => (image.entrypoint.as_slice(), image.command.as_slice()),
    };
    [entrypoint, service.command.as_deref().unwrap_or(default)].concat()
}

/// Fails if a user could not tell two of the containers apart.
pub(super) fn check_distinct(containers: &[Container]) -> Result<()> {
    for (position, later) in containers.iter().enumerate() {
        for earlier in &containers[..position] {
            if let Some(shared) = describe_clash(earlier, later) {
                bail!(
                    "the services {} and {} share {shared}; give each its own",
                    earlier.name,
                    later.name
                );
            }
        }
    }
    Ok(())
}

fn describe_clash(one: &Container, other: &Container) -> Option<String> {
    if one.id == other.id {
        return Some(format!("the NODE_ID {}", one.id));
    }
    if one.name == other.id.as_str() || other.name == one.id.as_str() {
        return Some("one word as a name and as a NODE_ID".to_owned());
    }
    if let Some(port) = one.published_port
        && other.published_port == Some(port)
    {
        return Some(format!("the published port {port}"));
    }
    None
}
