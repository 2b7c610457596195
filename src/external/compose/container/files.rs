//! Gathers the files that a container has apart from its volumes.
//!
//! They come from the built image if there is one, and otherwise from the `COPY` lines of the Dockerfile. A service without
//! `build` has none, so its program must be in a bind mount or on this machine. At the end, the container also gets the
//! packages that the user has installed outside of the project.

use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow};

use super::{Container, Unfit};
use crate::base::event::event_text::Lang;
use crate::external::compose::dockerfile::Image;
use crate::external::compose::layers::ImageFiles;
use crate::external::compose::private::images;
use crate::external::compose::service::{Build, DeclaredService};
use crate::external::compose::{Project, building, paths};
use crate::external::programs::files::within;
use crate::external::programs::{BuildLines, Entry};

const TOOL_VERSIONS: &str = ".tool-versions";
/// What is installed in the user's home directory, and has no variable that leads a tool there. The folders above
/// the gems have the user's credentials.
const HOME_PACKAGES: [(&str, &[&str]); 3] = [
    (".gem/ruby", &RUBY_SIGNS),
    (".local/share/gem/ruby", &RUBY_SIGNS),
    ("Library/Python", &PYTHON_SIGNS),
];

/// The programs of each language, and the names or endings of its files.
const NODE_SIGNS: [&str; 13] = [
    "bun",
    "cjs",
    "deno",
    "js",
    "mjs",
    "mts",
    "node",
    "node_modules",
    "npm",
    "npx",
    "package.json",
    "ts",
    "yarn",
];
const PYTHON_SIGNS: [&str; 3] = ["py", "python", "python3"];
const RUBY_SIGNS: [&str; 5] = ["bundle", "Gemfile", "rb", "ru", "ruby"];

impl Container {
    /// Returns the files of the image, over which the volumes are then mounted.
    pub(super) fn gather_layers(
        &mut self,
        service: &DeclaredService,
        image: &Image,
        project: &mut Project,
    ) -> Result<ImageFiles, Unfit> {
        let mut mentions = String::new();
        for text in self.command.iter().chain(self.env.values()) {
            mentions.push_str(text);
            mentions.push(' ');
        }

        let runs_cargo = self.names_in_command().any(|name| name == "cargo");
        let mut layers = ImageFiles::new(mentions, runs_cargo);

        let machine_has_program =
            self.server.is_some() || (project.is_private && images::is_plain(service));
        if let Some(build) = &service.build {
            project.noting_for(build, |project| {
                self.add_image(service, build, image, &mut layers, project)
            })?;
        } else if !machine_has_program {
            self.use_mounted_program(service, project)?;
        }
        Ok(layers)
    }

    /// Returns the words of the command, and splits each path into its names.
    fn names_in_command(&self) -> impl Iterator<Item = &str> {
        self.command.iter().flat_map(|text| text.split([' ', '/']))
    }

    fn add_image(
        &mut self,
        service: &DeclaredService,
        build: &Build,
        image: &Image,
        layers: &mut ImageFiles,
        project: &mut Project,
    ) -> Result<()> {
        if let Some(built) = &build.image {
            layers.add_built_image(build, &built.files, &self.workdir, project)?;
            building::complete_variables(&built.files, image, &mut self.env);
            // The build has shown where its results are.
            self.copy_targets
                .retain(|target| built.files.contains(target));
        } else {
            layers.add_image(build, image, project)?;
            for source in &image.unknown_sources {
                project.ignored.insert(format!("the copy of {source}"));
            }
        }

        // Docker would not find the program, but the user can only mean the one in the context.
        let has_bind_mount = service.volumes.iter().any(|volume| volume.source.is_some());
        if !has_bind_mount && !self.has_copied_program(build, image, layers) {
            layers.add_context(build, &self.workdir)?;
        }

        let is_built = build.tools.is_some() || build.image.is_some();
        if !is_built {
            self.build_lines = BuildLines::new(&build.context, image.build_lines());
        }
        self.note_missing(layers.missing(), project);
        project.ignored.extend(image.ignored.iter().cloned());
        Ok(())
    }

    /// Whether the Dockerfile brings files that may be the program.
    fn has_copied_program(&self, build: &Build, image: &Image, layers: &ImageFiles) -> bool {
        let copies_sources = image.copies.iter().any(|copy| !copy.is_result);
        let has_filled_workdir = build.image.is_some()
            && layers.files().has_contents(&self.workdir)
            && self.workdir.parent().is_some();
        copies_sources || has_filled_workdir
    }

    /// Tells the user which build lines would make the `missing` files.
    fn note_missing(&self, missing: &[PathBuf], project: &mut Project) {
        if missing.is_empty() || self.build_lines.is_empty() {
            return;
        }

        // Without a file that the command names, the start fails, and its error has the lines.
        let mut file_names = missing.iter().filter_map(|path| path.file_name());
        let is_named = file_names.any(|file| self.names_in_command().any(|name| file == name));
        if !is_named {
            project.note(format!("note: {}", self.build_lines.describe(Lang::En)));
        }
    }

    /// An image can be left out if it only supplies the interpreter.
    fn use_mounted_program(
        &self,
        service: &DeclaredService,
        project: &mut Project,
    ) -> Result<(), Unfit> {
        let Some(image) = &service.image else {
            return Err(anyhow!("it has neither `build` nor `image`; add `build: .`").into());
        };

        let mut volumes = service.volumes.iter();
        let is_mounted = volumes.any(|volume| self.has_program_in(volume));
        let is_installed = project.runs_plain_images && images::is_plain(service);
        if self.command.is_empty() || !(is_mounted || is_installed) {
            return Err(Unfit::InImage(image.clone()));
        }

        project.ignored.insert(format!("image {image}"));
        Ok(())
    }

    /// Adds what stands in for the base image and for the packages that a build would install.
    pub(super) fn complete_files(
        &mut self,
        service: &DeclaredService,
        image: &Image,
        project: &Project,
    ) {
        let build = service.build.as_ref();
        self.files.may_run_node = self.may_use(&NODE_SIGNS, project);
        if self.files.may_run_node {
            self.link_outer_modules(&self.place_of_modules(build, project));
        }

        self.files.base_image = match build {
            Some(_) => image.base.clone(),
            None => service.image.clone().unwrap_or_default(),
        };
        self.files.tools = build.and_then(|build| build.tools.clone());
        self.add_home(project);
    }

    /// Whether the service gets the user's packages for the language with these `signs`. On a shared network they cost
    /// a copy, so its command or one of its files must show that language.
    fn may_use(&self, signs: &[&str], project: &Project) -> bool {
        let is_sign = |path: &Path| {
            let mut parts = [path.file_name(), path.extension()].into_iter().flatten();
            parts.any(|part| signs.iter().any(|sign| part == *sign))
        };

        project.is_private
            || self.names_in_command().map(Path::new).any(is_sign)
            || self.files.entries().any(|(path, _)| is_sign(path))
    }

    /// Returns the folder in which `npm install` has run. A bind mount may hide its result.
    fn place_of_modules(&self, build: Option<&Build>, project: &Project) -> PathBuf {
        let Some(build) = build else {
            return project.directory.clone();
        };

        if let Some(built) = &build.image {
            let workdir = within(&built.root, &self.workdir);
            if workdir.join("node_modules").is_dir() {
                return workdir;
            }
        }
        build.context.clone()
    }

    /// Node.js also looks above the program, where a workspace installs its packages.
    fn link_outer_modules(&mut self, context: &Path) {
        let inside = Path::new("/node_modules");
        if self.files.contains(inside) {
            return;
        }

        let has_own = self.files.contains(&self.workdir.join("node_modules"));
        let folders = context.ancestors().skip(usize::from(has_own));
        let mut candidates = folders.map(|folder| folder.join("node_modules"));
        if let Some(found) = candidates.find(|path| path.is_dir()) {
            self.files.share(inside, &found);
        }
    }

    fn add_home(&mut self, project: &Project) {
        let home = paths::join("/", self.env.get("HOME").map_or("/root", String::as_str));
        self.files.insert(&home, Entry::Directory);

        let Some(home_of_user) = project.variables.get("HOME").map(Path::new) else {
            return;
        };
        for (name, signs) in HOME_PACKAGES {
            let origin = home_of_user.join(name);
            let inside = home.join(name);
            if origin.is_dir() && !self.files.contains(&inside) && self.may_use(signs, project) {
                self.files.share(&inside, &origin);
            }
        }

        let versions = home_of_user.join(TOOL_VERSIONS);
        let inside = home.join(TOOL_VERSIONS);
        if versions.is_file() && !self.files.contains(&inside) {
            self.files.insert(&inside, Entry::File(versions));
        }
    }
}
