//! Combines a service with its image, as Docker does.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::dockerfile::{self, BIN_DIRECTORIES, Image};
use super::layers::Layers;
use super::private::images::{self, Server};
use super::service::{Build, Service, Volume};
use super::{Env, Project, building, paths, patterns, status_route};
use crate::base::event::event_text::Lang;
use crate::base::types::NodeId;
use crate::hosts::student::files::within;
use crate::hosts::student::{
    BuildLines, Entry, Files, Launch, Mount, OutputPath, PortUse, Program, ServiceSettings, Source,
};
use crate::model::faults::target::unlike_roles;
use crate::model::wire::services::PublishedPort;

/// A directory with such files is a package of the program, even if it is called `store`.
pub(super) const CODE_ENDINGS: [&str; 8] = ["class", "go", "java", "js", "mjs", "py", "rb", "ts"];

/// What is installed in the user's home directory, and has no variable that leads a tool there.
const HOME_PACKAGES: [&str; 3] = [".gem", ".local/share/gem", "Library/Python"];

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
    #[error("{0}")]
    Mistake(String),
}

impl From<String> for Unfit {
    fn from(why: String) -> Unfit {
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
    pub(super) build_lines: BuildLines,
    /// The directories that Docker would keep data in.
    pub(super) volumes: Vec<PathBuf>,
    /// The volume for which the node's data directory stands.
    pub(super) data: Option<PathBuf>,
    /// The installed program that stands in for the image, in a private network.
    pub(super) server: Option<&'static Server>,
}

impl Container {
    pub(super) fn new(service: &Service, project: &mut Project) -> Result<Container, Unfit> {
        let build = service.build.as_ref();
        let mut image = build
            .map(dockerfile::image)
            .transpose()?
            .unwrap_or_default();
        let server = server(service, &image).filter(|it| project.is_private && it.is_installed());
        server.iter().for_each(|it| it.complete(&mut image));
        let mut env = image.env.clone();
        env.extend(service.env.clone());
        let mut container = Container {
            name: service.name.clone(),
            id: id_of(service, &env, project)?,
            hosts: service.hosts.clone(),
            links: service.links.clone(),
            command: command(service, &image),
            workdir: paths::join(
                "/",
                service
                    .working_dir
                    .as_deref()
                    .map_or(image.workdir.as_path(), Path::new),
            ),
            files: Files::default(),
            copy_targets: image.copy_targets(),
            build_lines: BuildLines::default(),
            volumes: image.volumes.clone(),
            data: None,
            server,
            env,
            port: None,
            published_port: None,
            settings: service.settings.clone(),
            declared_ports: Vec::new(),
            further_ports: BTreeMap::new(),
        };
        container.choose_ports(service, &image, project)?;
        let mut layers = Layers::default();
        let settings = container.command.iter().chain(container.env.values());
        layers
            .mentions
            .extend(settings.flat_map(|text| [text, " "]));
        let mut words = container
            .command
            .iter()
            .flat_map(|text| text.split([' ', '/']));
        layers.runs_cargo = words.any(|word| word == "cargo");
        match build {
            Some(build) => {
                container.add_image(service, build, image.clone(), &mut layers, project)?
            }
            None if server.is_some() || project.is_private && images::is_plain(service) => {}
            None => container.use_mounted_program(service, project)?,
        }
        if container.command.is_empty() {
            return Err(lack_of_command(service, &image).into());
        }
        container.mount(&service.volumes, layers, project)?;
        container.link_outer_modules(&container.place_of_modules(build, project));
        container.files.base_image = match build {
            Some(_) => image.base,
            None => service.image.clone().unwrap_or_default(),
        };
        container.files.tools = build.and_then(|build| build.tools.clone());
        container.add_home(project);
        container.place_data(project);
        container.settings.has_port = container.port.is_some();
        container.settings.may_have_status =
            project.only_runs && status_route::may_exist(service, &container);
        Ok(container)
    }

    fn add_image(
        &mut self,
        service: &Service,
        build: &Build,
        image: Image,
        layers: &mut Layers,
        project: &mut Project,
    ) -> Result<(), String> {
        match &build.image {
            Some(built) => {
                layers.add_built_image(build, &built.files, &self.workdir, project)?;
                building::complete_variables(&built.files, &image, &mut self.env);
                // The build has shown where its results are.
                self.copy_targets
                    .retain(|target| built.files.contains(target));
            }
            None => {
                layers.add_image(build, &image, project)?;
                let sources = image.unknown_sources.iter();
                project
                    .ignored
                    .extend(sources.map(|source| format!("the copy of {source}")));
            }
        }

        // Docker would not find the program, but the user can only mean the one in the context.
        let has_copy = image.copies.iter().any(|copy| !copy.is_result)
            || build.image.is_some()
                && layers.files.has_contents(&self.workdir)
                && self.workdir.parent().is_some();
        if !has_copy && service.volumes.iter().all(|volume| volume.source.is_none()) {
            layers.add(&self.workdir, &build.context, 0, true)?;
        }

        if build.tools.is_none() && build.image.is_none() {
            self.build_lines = BuildLines::new(&build.context, image.build_lines());
        }
        self.note_missing(&layers.missing, project);
        project.ignored.extend(image.ignored);
        Ok(())
    }

    /// Returns the folder in which `npm install` has run. A bind mount may hide its result.
    fn place_of_modules(&self, build: Option<&Build>, project: &Project) -> PathBuf {
        let Some(build) = build else {
            return project.directory.clone();
        };

        let of_image = build
            .image
            .as_ref()
            .map(|built| within(&built.root, &self.workdir));
        let has_modules = |folder: &PathBuf| folder.join("node_modules").is_dir();
        of_image
            .filter(has_modules)
            .unwrap_or(build.context.clone())
    }

    /// Node.js also looks above the program, where a workspace installs its packages.
    fn link_outer_modules(&mut self, context: &Path) {
        let has_own = self.files.contains(&self.workdir.join("node_modules"));
        let above = context.ancestors().skip(usize::from(has_own));
        let found = above
            .map(|path| path.join("node_modules"))
            .find(|path| path.is_dir());
        let inside = Path::new("/node_modules");
        if let Some(found) = found.filter(|_| !self.files.contains(inside)) {
            self.files.insert(inside, Entry::Link(found));
        }
    }

    fn add_home(&mut self, project: &Project) {
        let home = paths::join("/", self.env.get("HOME").map_or("/root", String::as_str));
        self.files.insert(&home, Entry::Directory);
        let Some(users) = project.variables.get("HOME").map(Path::new) else {
            return;
        };
        for name in HOME_PACKAGES.into_iter().chain([".tool-versions"]) {
            let (origin, inside) = (users.join(name), home.join(name));
            if origin.exists() && !self.files.contains(&inside) {
                let entry = if origin.is_dir() {
                    Entry::Link
                } else {
                    Entry::File
                };
                self.files.insert(&inside, entry(origin));
            }
        }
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
        // A directory of programs also has those of the base image.
        let parent = path
            .parent()
            .filter(|it| !it.ends_with("bin") && !it.ends_with("sbin"));
        (is_target(&path) || parent.is_some_and(is_target)).then_some(path)
    }

    pub(super) fn is_in_workdir(&self, path: &Path) -> bool {
        self.workdir.parent().is_some() && path.starts_with(&self.workdir)
    }

    fn data_dir(&self) -> Option<PathBuf> {
        Some(paths::join(&self.workdir, self.env.get("DATA_DIR")?))
    }

    /// Without a file that the command names, the start fails, and its error has the lines.
    fn note_missing(&self, missing: &[PathBuf], project: &mut Project) {
        let words = || self.command.iter().flat_map(|text| text.split([' ', '/']));
        let is_named =
            |path: &PathBuf| words().any(|word| path.file_name().is_some_and(|it| it == word));
        if !missing.is_empty() && !missing.iter().any(is_named) && !self.build_lines.is_empty() {
            project.note(format!("note: {}", self.build_lines.describe(Lang::En)));
        }
    }

    /// An image can be left out if it only supplies the interpreter.
    fn use_mounted_program(&self, service: &Service, project: &mut Project) -> Result<(), Unfit> {
        let image = service
            .image
            .as_ref()
            .ok_or("it has neither `build` nor `image`; add `build: .`".to_owned())?;
        if self.command.is_empty()
            || !service
                .volumes
                .iter()
                .any(|volume| self.has_program_in(volume))
        {
            return Err(Unfit::InImage(image.clone()));
        }
        project.ignored.insert(format!("image {image}"));
        Ok(())
    }

    /// Whether a bind mount holds the working directory, or a file that the command names before its options.
    fn has_program_in(&self, volume: &Volume) -> bool {
        let Some(source) = &volume.source else {
            return false;
        };
        let holds = |word: &str| {
            let path = paths::join(&self.workdir, word);
            path.strip_prefix(&volume.target)
                .is_ok_and(|rest| paths::join(source, rest).is_file())
        };
        let words = self.command.iter().flat_map(|word| word.split_whitespace());
        self.workdir.starts_with(&volume.target)
            || words.take_while(|word| !word.starts_with("--")).any(holds)
    }

    fn mount(
        &mut self,
        volumes: &[Volume],
        mut layers: Layers,
        project: &mut Project,
    ) -> Result<(), String> {
        let is_free = |target: &&PathBuf| volumes.iter().all(|volume| volume.target != **target);
        let of_image = self.volumes.iter().filter(is_free);
        let mut mounts = Vec::from_iter(of_image.map(|target| Mount {
            source: Source::Anonymous,
            target: target.clone(),
            is_read_only: false,
            holds_data: true,
        }));

        let named = volumes.iter().filter(|volume| volume.source.is_none());
        let named = Vec::from_iter(named.map(|volume| &*volume.target));
        let mut volumes = Vec::from_iter(volumes);
        // An inner mount lies over an outer one.
        volumes.sort_by_key(|volume| &volume.target);
        for volume in volumes {
            let holds_data = match &volume.source {
                Some(source) => self.bind(volume, source, &named, &mut layers, project)?,
                None => true,
            };
            if holds_data {
                self.volumes.push(volume.target.clone());
            }
            if !volume.is_tmpfs {
                mounts.push(Mount {
                    source: source_of(volume, project),
                    target: volume.target.clone(),
                    is_read_only: volume.is_read_only,
                    holds_data,
                });
            }
        }
        mounts.sort_by(|one, other| one.target.cmp(&other.target));
        mounts.dedup_by(|one, other| one.target == other.target);

        self.files = layers.finish(project);
        self.files.mounts = mounts;
        self.files.insert(&self.workdir, Entry::Directory);
        self.files.insert(Path::new("/tmp"), Entry::Directory);
        Ok(())
    }

    /// Lays the files of a bind mount over the image. Returns whether it holds the node's data instead.
    ///
    /// A copy of such a mount starts empty, so that a judge never finds the data of an earlier run.
    fn bind(
        &self,
        volume: &Volume,
        source: &Path,
        named: &[&Path],
        layers: &mut Layers,
        project: &mut Project,
    ) -> Result<bool, String> {
        let contents = patterns::expand(&source.join("*"));
        let has_code = contents
            .iter()
            .any(|file| paths::has_ending(file, &CODE_ENDINGS));
        let may_hold_data =
            !volume.is_read_only && !source.is_file() && !self.has_program_in(volume);

        if project.volumes.is_some() {
            if may_hold_data && !has_code {
                layers.files.hide(&volume.target, named);
                return Ok(true);
            }
            layers.list_real_mount(&volume.target, source, named);
            return Ok(false);
        }

        let has_data_dir = self
            .data_dir()
            .is_some_and(|path| path.starts_with(&volume.target));
        let looks_like_data =
            paths::looks_like_data(&volume.target) || paths::looks_like_data(source);
        let is_data = contents.is_empty() || has_data_dir || !has_code && looks_like_data;
        if !is_data || !may_hold_data {
            layers.mount(&volume.target, source, named)?;
            return Ok(false);
        }

        if !contents.is_empty() {
            project.note(format!(
                "warning: {} starts empty in each node, without the files that are mounted there; add :ro to get a copy of them",
                volume.target.display()
            ));
        }
        layers.files.empty(&volume.target);
        Ok(true)
    }

    /// `launch` has the command and the variables with which the program starts.
    pub(super) fn into_program(self, launch: Launch) -> Program {
        Program {
            id: self.id,
            alias: Some(self.name),
            directory: self.workdir,
            files: Some(Arc::new(self.files)),
            published_port: self.published_port,
            build_lines: self.build_lines,
            starts_later: false,
            settings: self.settings,
            launch,
        }
    }

    /// The other volumes are directories of the node's copy, which last just as long.
    fn place_data(&mut self, project: &mut Project) {
        // Such volumes hold the program, not its data.
        let is_data =
            |path: &PathBuf| !self.workdir.starts_with(path) && !path.ends_with("node_modules");
        self.volumes.retain(is_data);
        let is_empty = |path: &&PathBuf| !self.files.has_contents(path);
        let first = self.volumes.iter().find(is_empty).cloned();
        self.data = self.data_dir().filter(is_data).or(first);
        if project.is_private {
            self.files
                .outputs
                .extend(self.data.clone().map(OutputPath::Directory));
        } else if let Some(path) = &self.data {
            if let Some((file, _)) = self
                .files
                .origins()
                .find(|(file, _)| file.starts_with(path))
            {
                project.note(format!(
                    "warning: DATA_DIR starts empty in each node, without {}; if the program needs that file, keep it in another directory",
                    file.display()
                ));
            }
            self.files.insert(path, Entry::Data);
        }
        let outputs = self.volumes.iter().cloned().map(OutputPath::Directory);
        self.files.outputs.extend(outputs);
    }
}

/// In Docker, the command may come from the base image.
fn lack_of_command(service: &Service, image: &Image) -> String {
    let base = &image.base;
    match server(service, image) {
        Some(server) if !server.is_installed() => {
            format!(
                "its program is in the image {base}, and only Docker runs images; install {}",
                server.program()
            )
        }
        _ => "it has no command; add `command`, or CMD to its Dockerfile".to_owned(),
    }
}

/// Returns the id that a service has if it is no node, or if its `NODE_ID` is of no use.
pub(super) fn id_by_name(name: &str) -> Result<NodeId, String> {
    NodeId::new(&unlike_roles(name)).map_err(|error| error.to_string())
}

fn id_of(service: &Service, env: &Env, project: &Project) -> Result<NodeId, String> {
    let id = id_by_name(env.get("NODE_ID").unwrap_or(&service.name));
    if project.is_private && project.only_runs {
        // Docker takes any value.
        return id.or_else(|_| id_by_name(&service.name));
    }
    id
}

fn source_of(volume: &Volume, project: &Project) -> Source {
    let name = volume.name.clone();
    match &volume.source {
        Some(path) => Source::Bind(path.clone()),
        None if name.is_empty() => Source::Anonymous,
        None => {
            let declared = project.declared_volumes.get(&name).cloned();
            declared.unwrap_or(Source::Named(name))
        }
    }
}

/// Returns the server whose image the service runs, or builds on.
pub(super) fn server(service: &Service, image: &Image) -> Option<&'static Server> {
    match service.build {
        Some(_) => Server::of(&image.base),
        None => Server::of(service.image.as_ref()?),
    }
}

pub(super) fn command(service: &Service, image: &Image) -> Vec<String> {
    let (entrypoint, default) = match &service.entrypoint {
        Some(entrypoint) => (entrypoint.as_slice(), &[][..]),
        None => (image.entrypoint.as_slice(), image.command.as_slice()),
    };
    [entrypoint, service.command.as_deref().unwrap_or(default)].concat()
}

impl Container {
    /// Chooses the port of the program, and the port under which it is published.
    fn choose_ports(
        &mut self,
        service: &Service,
        image: &Image,
        project: &mut Project,
    ) -> Result<(), String> {
        let given = self.given_port(project)?;
        let targets = || service.ports.iter().map(|port| port.target);
        self.declared_ports = targets().chain(image.exposed.iter().copied()).collect();
        let exposed = targets().find(|port| image.exposed.contains(port));
        let own = given.or(self.port_for_clients()).or(exposed);
        self.port = own.or(self.declared_ports.first().copied());
        for port in &service.ports {
            let inner = port.target;
            let publication = port.published.map(|outer| PublishedPort { outer, inner });
            self.settings.publications.extend(publication);

            if self.published_port.is_none() && Some(port.target) == self.port {
                self.published_port = port.published;
            } else if let Some(outer) = port.published.filter(|_| !project.is_private) {
                project.ignored.insert(format!(
                    "port {outer}:{} (a node publishes only its PORT, once)",
                    port.target
                ));
            }
        }
        Ok(())
    }

    /// A shared network replaces `PORT` by another number, so the variable must be a number there.
    fn given_port(&self, project: &Project) -> Result<Option<u16>, String> {
        let Some(value) = self.env.get("PORT") else {
            return Ok(None);
        };

        if project.is_private {
            // Programs in Go often take an address, such as `:8000`.
            let number = value.rsplit(':').next().unwrap_or_default();
            return Ok(number.trim().parse().ok());
        }

        let port = value.trim().parse();
        let port = port.map_err(|_| format!("PORT is {value:?}, which is no port"))?;
        Ok(Some(port))
    }
}

pub(super) fn check_distinct(containers: &[Container]) -> Result<(), String> {
    for (position, b) in containers.iter().enumerate() {
        for a in &containers[..position] {
            let shared = match a.published_port {
                _ if a.id == b.id => format!("the NODE_ID {}", a.id),
                _ if a.name == b.id.as_str() || b.name == a.id.as_str() => {
                    "one word as a name and as a NODE_ID".to_owned()
                }
                Some(port) if b.published_port == Some(port) => {
                    format!("the published port {port}")
                }
                _ => continue,
            };
            return Err(format!(
                "the services {} and {} share {shared}; give each its own",
                a.name, b.name
            ));
        }
    }
    Ok(())
}
