//! Reads the top level of a Compose file, and keeps what its services share.
//!
//! A [`Project`] lives for one reading of the files. `open` reads `.env`, `read_services` reads the files, and `finish`
//! makes a program of each service. On the way, every step adds its notes for the user to the project.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use serde_json::Value;

use super::keys::Level;
use super::layers::ImageFiles;
use super::service::{self, Build, DeclaredService};
use super::storage::DeclaredVolume;
use super::variables::Interpolator;
use super::volumes::{ImageUses, Volumes};
use super::{
    Compose, ComposeFiles, Env, Members, PROJECT_NAME, env_file, lifecycle, scalars, shared,
};
use crate::base::text::join;
use crate::client::registry::ClusterName;
use crate::external::processes::layout::most_nodes;

/// What the services of one file share.
#[derive(Default)]
pub(super) struct Project {
    pub(super) directory: PathBuf,
    pub(super) is_private: bool,
    /// Whether `cluster compose` runs it.
    pub(super) only_runs: bool,
    /// Whether the machine's shell or interpreter stands in for a plain image, although the network is shared.
    pub(super) runs_plain_images: bool,
    /// The variables of the shell and of `.env`.
    pub(super) variables: Env,
    pub(super) interpolator: Interpolator,
    /// What the files ask for without any effect here. One note lists it all.
    pub(super) ignored: BTreeSet<String>,
    pub(super) notes: Vec<String>,
    /// The services of `--services`.
    pub(super) chosen: Vec<String>,
    /// The names under which nodes would reach the services that are left out.
    pub(super) omitted: Vec<String>,
    /// The entries of the top-level `volumes`, by their keys.
    pub(super) declared_volumes: BTreeMap<String, DeclaredVolume>,
    /// See [`lifecycle::named_networks`].
    pub(super) named_networks: BTreeMap<String, String>,
    /// Each `build` that has its image, by the name of that image. Services usually share one.
    pub(super) builds: BTreeMap<String, Build>,
    /// The files of the images so far, by the services that share a build.
    pub(super) listed_images: BTreeMap<Vec<String>, Vec<ImageFiles>>,
    /// Present if the builds must run all their steps. It becomes part of the names of their layers.
    pub(super) new_generation: Option<String>,
    /// Present if the mounts are real.
    pub(super) volumes: Option<Volumes>,
    /// See [`Compose::shared_path`].
    pub(super) shared_path: Option<String>,
}

impl Project {
    /// Reads only the `.env` beside `file`, so `file` need not exist.
    pub(super) fn open(file: &Path, shell: Env) -> Result<Project> {
        let file = std::path::absolute(file)?;
        let mut project = Project {
            directory: file.with_file_name("").canonicalize()?,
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
        // A variable of the shell wins over one of `.env`.
        project.variables.extend(shell);
        Ok(project)
    }

    /// Marks the project as one that `cluster compose` runs under this name.
    pub(super) fn run_as(&mut self, name: &ClusterName) {
        self.only_runs = true;
        self.variables
            .insert(PROJECT_NAME.to_owned(), name.as_str().to_owned());
    }

    /// Returns the services that run.
    pub(super) fn read_services(&mut self, files: &ComposeFiles) -> Result<Vec<DeclaredService>> {
        let settings = files.read(&self.variables)?;
        let unread = self.unread();

        let services = self.parse_services(settings);
        services.map_err(|why| unread.files_with(&why, files).blame(&why))
    }

    /// Returns a project that reads files as this one does, whose notes are thrown away.
    fn unread(&self) -> Project {
        Project {
            only_runs: self.only_runs,
            chosen: self.chosen.clone(),
            ..self.scratch()
        }
    }

    /// Finds the file that brings a mistake, because merged settings do not tell where they come from. If the files
    /// before it have another mistake, which may hide this one, they count too.
    fn files_with(&self, mistake: &anyhow::Error, files: &ComposeFiles) -> ComposeFiles {
        let Some((last, earlier)) = files.split_last() else {
            return files.clone();
        };

        let settings = earlier.read(&self.variables);
        match settings.and_then(|settings| self.unread().parse_services(settings)) {
            Ok(_) => last,
            Err(why) if format!("{why:#}") == format!("{mistake:#}") => {
                self.files_with(mistake, &earlier)
            }
            Err(_) => files.clone(),
        }
    }

    fn parse_services(&mut self, mut file: Value) -> Result<Vec<DeclaredService>> {
        self.check_keys(&file, Level::File)?;
        let Some(Value::Object(entries)) = file.get_mut("services").map(Value::take) else {
            bail!("it has no map of `services`");
        };

        // The rest of the file may use the name as a variable.
        let name = self.name(&file)?;
        self.variables.insert(PROJECT_NAME.to_owned(), name);
        self.declare_volumes(&file)?;
        self.declare_networks(&file["networks"])?;

        let mut services = self.select(entries)?;
        service::separate_rival_builds(&mut services, self);

        let count = services.len();
        let most = most_nodes(self.is_private);
        if !(1..=most).contains(&count) {
            bail!("it starts {count} services, and a cluster of processes has 1 to {most} nodes");
        }
        Ok(services)
    }

    /// Returns the name of the project: that of `COMPOSE_PROJECT_NAME`, or else of the file, or else of its folder.
    pub(super) fn name(&mut self, file: &Value) -> Result<String> {
        if let Some(name) = self.variables.get(PROJECT_NAME)
            && !name.is_empty()
        {
            return Ok(name.clone());
        }

        let mut name = match file["name"].as_str() {
            Some(written) => self.interpolator.fill(written, &[&self.variables])?,
            None => {
                let folder = self.directory.file_name().unwrap_or_default();
                folder.to_string_lossy().to_lowercase()
            }
        };

        name.retain(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_');
        Ok(name.trim_start_matches(['-', '_']).to_owned())
    }

    fn declare_networks(&mut self, networks: &Value) -> Result<()> {
        let mut networks = networks.clone();
        self.interpolate(&mut networks)?;

        self.named_networks = lifecycle::named_networks(&networks, self);
        Ok(())
    }

    /// Fills in the variables in each text of `value`. The keys of a map stay as they are.
    pub(super) fn interpolate(&mut self, value: &mut Value) -> Result<()> {
        match value {
            Value::String(text) => *text = self.interpolator.fill(text, &[&self.variables])?,
            Value::Array(items) => {
                for item in items {
                    self.interpolate(item)?;
                }
            }
            Value::Object(map) => {
                for item in map.values_mut() {
                    self.interpolate(item)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Reads a boolean that does not concern storage. Any other value gets a note, and counts as missing.
    pub(super) fn boolean(&mut self, map: &Value, key: &str) -> Option<bool> {
        let value = map.get(key).filter(|value| !value.is_null())?;

        let converted = scalars::boolean(value);
        if converted.is_none() {
            let found = value.to_string();
            self.note(format!(
                "warning: `{key}` is {found:.60}, which has no effect; write true or false"
            ));
        }
        converted
    }

    /// Makes a program of each of the `services`, which come from `files`.
    pub(super) fn finish(
        mut self,
        files: &ComposeFiles,
        services: &[DeclaredService],
    ) -> Result<Compose> {
        let members = self.members(services);
        let Members { nodes, beside } = members.map_err(|why| files.blame(&why))?;

        Ok(Compose {
            nodes,
            beside,
            shared_path: self.shared_path.take(),
            fallback: None,
            rereader: None,
            copier: None,
            images: ImageUses::of(services),
            notes: self.into_notes(),
        })
    }

    fn members(&mut self, services: &[DeclaredService]) -> Result<Members> {
        // Only in these two cases does `depends_on` have an effect.
        if self.is_private || self.only_runs {
            service::check_order(services)?;
        }
        if self.is_private {
            let members = self.isolate(services)?;
            self.warn_of_missing_checks(&members);
            return Ok(members);
        }

        Ok(Members {
            nodes: shared::nodes(services, self)?,
            beside: Vec::new(),
        })
    }

    /// Services usually share a Dockerfile and their settings, so a repeated note is dropped.
    pub(super) fn note(&mut self, text: String) {
        if !self.notes.contains(&text) {
            self.notes.push(text);
        }
    }

    /// Runs `step`, and lets each of its notes name the services and the file of `build`.
    pub(super) fn noting_for<T>(
        &mut self,
        build: &Build,
        step: impl FnOnce(&mut Project) -> T,
    ) -> T {
        let known = self.notes.len();
        let result = step(self);

        for note in self.notes.split_off(known) {
            self.note(build.attribute(&note));
        }
        result
    }

    fn into_notes(self) -> Vec<String> {
        let mut notes = self.notes;

        if !self.interpolator.unset.is_empty() {
            let names = join(&self.interpolator.unset, ", ");
            notes.push(format!(
                "warning: these variables are not set, and count as empty: {names}"
            ));
        }
        if !self.ignored.is_empty() {
            let names = join(&self.ignored, ", ");
            notes.push(format!(
                "note: ignored, because the nodes are local processes: {names}"
            ));
        }
        notes
    }
}
