//! Lays the volumes of a service over the files of its image, and finds the one that holds the node's data.
//!
//! A volume that Docker manages always holds data. A bind mount may hold data or files of the project, and the Compose
//! file does not say which. So we judge by its name, by its contents, and by how the command uses it.
//!
//! Where a node gets copies, a writable bind mount starts empty if its source is empty, if it contains `DATA_DIR`, or
//! if it has a name such as `data` and no code. A mount that contains the program never starts empty.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::{CODE_ENDINGS, Container};
use crate::external::compose::layers::{ContainerFiles, ImageFiles};
use crate::external::compose::runs::RESULTS;
use crate::external::compose::service::{DeclaredService, Volume};
use crate::external::compose::{Project, paths, patterns};
use crate::external::programs::{Entry, Mount, OutputPath, Source, Tmpfs};

/// What a volume holds.
#[derive(Clone, Copy, PartialEq)]
enum Holds {
    /// What the node writes.
    Data,
    /// The user's code or configuration.
    ProjectFiles,
}

impl Container {
    /// Gives the container its files: those of `image`, with the volumes over them.
    pub(super) fn mount(
        &mut self,
        service: &DeclaredService,
        image: ImageFiles,
        project: &mut Project,
    ) -> Result<()> {
        let volumes = &service.volumes;
        let mut mounts = self.mounts_of_image(service);

        let own_folder = project.directory.join(RESULTS);
        let mut layers = ContainerFiles::new(image, own_folder.clone());

        let managed = volumes.iter().filter(|volume| volume.source.is_none());
        let managed = Vec::from_iter(managed.map(|volume| volume.target.as_path()));

        // An inner mount lies over an outer one.
        let mut outer_first = Vec::from_iter(volumes);
        outer_first.sort_by_key(|volume| &volume.target);

        for volume in outer_first {
            let holds = match &volume.source {
                Some(source) if project.volumes.is_some() => {
                    self.bind_real(volume, source, &managed, &mut layers)
                }
                Some(source) => self.bind_copy(volume, source, &managed, &mut layers, project)?,
                None => Holds::Data,
            };

            let holds_data = holds == Holds::Data;
            if holds_data {
                self.volumes.push(volume.target.clone());
            }
            if !volume.is_tmpfs {
                mounts.push(Mount {
                    source: project.source_of(volume),
                    full_name: volume
                        .is_named()
                        .then(|| project.volume_name(&volume.name).full),
                    former_name: former_name(volume, project),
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
        self.files.tmpfs = tmpfs_of(service);
        self.files.own_folder = Some(own_folder);
        self.files.insert(&self.workdir, Entry::Directory);
        self.files.insert(Path::new("/tmp"), Entry::Directory);
        Ok(())
    }

    /// Returns an anonymous volume for each `VOLUME` of the image at which the service mounts nothing.
    fn mounts_of_image(&self, service: &DeclaredService) -> Vec<Mount> {
        let mut mounts = Vec::new();
        for target in &self.volumes {
            if service.mounts().all(|volume| volume.target != *target) {
                mounts.push(Mount {
                    source: Source::Anonymous,
                    full_name: None,
                    former_name: None,
                    target: target.clone(),
                    is_read_only: false,
                    holds_data: true,
                });
            }
        }
        mounts
    }

    /// Handles a bind mount that will really be mounted. `managed` has the targets of the volumes that Docker manages.
    fn bind_real(
        &self,
        volume: &Volume,
        source: &Path,
        managed: &[&Path],
        layers: &mut ContainerFiles,
    ) -> Holds {
        let contents = patterns::expand(&source.join("*"));
        if self.may_hold_data(volume, source) && !has_code(&contents) {
            layers.hide(&volume.target, managed);
            return Holds::Data;
        }

        layers.add_real_bind(&volume.target, source, managed);
        Holds::ProjectFiles
    }

    /// Gives each node its own copy of a bind mount.
    ///
    /// A copy that holds data starts empty, so that a judge never finds the data of an earlier run.
    fn bind_copy(
        &self,
        volume: &Volume,
        source: &Path,
        managed: &[&Path],
        layers: &mut ContainerFiles,
        project: &mut Project,
    ) -> Result<Holds> {
        let contents = patterns::expand(&source.join("*"));
        let has_data_dir = self
            .data_dir()
            .is_some_and(|path| path.starts_with(&volume.target));
        let looks_like_data =
            paths::looks_like_data(&volume.target) || paths::looks_like_data(source);

        let is_data =
            contents.is_empty() || has_data_dir || (looks_like_data && !has_code(&contents));
        if !is_data || !self.may_hold_data(volume, source) {
            layers.add_copied_bind(&volume.target, source, managed)?;
            return Ok(Holds::ProjectFiles);
        }

        if !contents.is_empty() {
            project.note(format!(
                "warning: {} starts empty in each node, without the files that are mounted there; add :ro to get a copy of them",
                volume.target.display()
            ));
        }
        layers.make_empty(&volume.target);
        Ok(Holds::Data)
    }

    fn may_hold_data(&self, volume: &Volume, source: &Path) -> bool {
        !volume.is_read_only && !source.is_file() && !self.has_program_in(volume)
    }

    /// Whether a bind mount holds the working directory, or a file that the command names before its options.
    pub(super) fn has_program_in(&self, volume: &Volume) -> bool {
        let Some(source) = &volume.source else {
            return false;
        };
        if self.workdir.starts_with(&volume.target) {
            return true;
        }

        let is_file_of_mount = |word: &str| {
            let path = paths::join(&self.workdir, word);
            path.strip_prefix(&volume.target)
                .is_ok_and(|rest| paths::join(source, rest).is_file())
        };
        let words = self.command.iter().flat_map(|word| word.split_whitespace());
        let mut before_options = words.take_while(|word| !word.starts_with("--"));
        before_options.any(is_file_of_mount)
    }

    fn data_dir(&self) -> Option<PathBuf> {
        Some(paths::join(&self.workdir, self.env.get("DATA_DIR")?))
    }

    /// Chooses the directory for which the node's data directory stands: `DATA_DIR`, or else the first empty volume.
    ///
    /// The other volumes are directories of the node's copy, which last just as long.
    pub(super) fn place_data(&mut self, project: &mut Project) {
        self.volumes
            .retain(|volume| !holds_program(volume, &self.workdir));

        let given = self
            .data_dir()
            .filter(|path| !holds_program(path, &self.workdir));
        let first_empty = self
            .volumes
            .iter()
            .find(|volume| !self.files.has_contents(volume));
        self.data = given.or(first_empty.cloned());

        if let Some(data) = &self.data {
            if project.is_private {
                self.files.outputs.push(OutputPath::Directory(data.clone()));
            } else {
                self.warn_of_files_in(data, project);
                self.files.insert(data, Entry::Data);
            }
        }

        let outputs = self.volumes.iter().cloned().map(OutputPath::Directory);
        self.files.outputs.extend(outputs);
    }

    /// Removes the files below each tmpfs, and below each volume with `nocopy`. The mounts inside these keep theirs.
    ///
    /// This must follow `place_data`, whose choice depends on those files. Stored data relies on that choice.
    pub(super) fn hide_below_empty_mounts(&mut self, service: &DeclaredService) {
        let data = self.files.data_path().map(Path::to_owned);
        let targets = Vec::from_iter(self.files.mounts.iter().map(|mount| mount.target.clone()));

        for volume in service.mounts() {
            if !volume.is_tmpfs && !volume.is_nocopy {
                continue;
            }

            let others = targets.iter().filter(|target| **target != volume.target);
            let kept = Vec::from_iter(others.chain(&data).map(PathBuf::as_path));
            self.files.hide(&volume.target, &kept);

            let directory = OutputPath::Directory(volume.target.clone());
            self.files.outputs.push(directory);
            self.files.add_directory(&volume.target);
            self.files.add_directory(&self.workdir);
        }
    }

    fn warn_of_files_in(&self, data: &Path, project: &mut Project) {
        let mut files = self.files.origins();
        if let Some((file, _)) = files.find(|(file, _)| file.starts_with(data)) {
            project.note(format!(
                "warning: DATA_DIR starts empty in each node, without {}; if the program needs that file, keep it in another directory",
                file.display()
            ));
        }
    }
}

fn holds_program(directory: &Path, workdir: &Path) -> bool {
    workdir.starts_with(directory) || directory.ends_with("node_modules")
}

fn has_code(files: &[PathBuf]) -> bool {
    files
        .iter()
        .any(|file| paths::has_ending(file, &CODE_ENDINGS))
}

fn former_name(volume: &Volume, project: &Project) -> Option<String> {
    if !volume.is_named() {
        return None;
    }

    let declared = project.declared_volumes.get(&volume.name)?;
    declared.former_name.clone()
}

fn tmpfs_of(service: &DeclaredService) -> Vec<Tmpfs> {
    let volumes = service.mounts().filter(|volume| volume.is_tmpfs);
    let mut all = Vec::from_iter(volumes.map(|volume| Tmpfs {
        target: volume.target.clone(),
        is_read_only: volume.is_read_only,
    }));

    all.sort_by(|one, other| one.target.cmp(&other.target));
    all
}
