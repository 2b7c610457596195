//! Keeps the results of builds.
//!
//! ```text
//! .cluster-build/layers/9c41…/        a layer: the whole root directory after one step
//!                images/1f0c93aa.json a tag: which layer is the last good image of one `build`
//!                generation-5be2d1c0  changes with each `--no-cache` of one `build`
//!                downloads/           what the package managers keep for later builds
//! ```
//!
//! The name of a layer is a hash of all steps and files that have made it. A layer and a tag each appear by one
//! `rename`, and never change. So a failed or interrupted build leaves the last image as it is.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{BuiltImage, build_key, key_in};
use crate::base::shell::quote_path;
use crate::base::waiting::explain_wait;
use crate::external::compose::Project;
use crate::external::compose::runs::RESULTS;
use crate::external::compose::service::Build;
use crate::external::programs::Files;
use crate::external::programs::files::{remove_all, write_atomically};
use crate::hosts::cluster::StartError;

/// The text of this file is part of each hash. Earlier versions had one for all builds,
/// which counts until a build has its own.
const GENERATION: &str = "generation";
const DRAFT: &str = "draft";

#[derive(Serialize, Deserialize)]
pub(super) struct Tag {
    pub(super) image: String,
    /// A hash of the steps and their files, without anything of the machine.
    pub(super) sources: String,
    /// The same without the mount points that a start makes in the project, if there are any.
    #[serde(default)]
    pub(super) sources_of_user: Option<String>,
    /// The layers from which a later build may go on.
    pub(super) layers: BTreeSet<String>,
    /// Where the image may differ from Docker's. A build that runs no step says that again.
    pub(super) warnings: BTreeSet<String>,
}

pub(super) struct Cache {
    folder: PathBuf,
    tag_file: PathBuf,
    generation_file: PathBuf,
    /// Only a build that succeeds stores it.
    new_generation: Option<String>,
}

/// Makes the next `up` of a project build again. That build may still use the layers.
pub(crate) fn forget_images(project: &Path) -> io::Result<()> {
    let images = project.join(RESULTS).join("images");
    if !images.exists() {
        return Ok(());
    }
    remove_all(&images)
}

/// Waits until no other build uses `folder`.
pub(super) fn lock(folder: &Path) -> io::Result<File> {
    let lock = File::create(folder.join("lock"))?;
    explain_wait("another build of this project", || lock.lock())?;
    Ok(lock)
}

fn read_tag(file: &Path) -> Option<Tag> {
    serde_json::from_slice(&fs::read(file).ok()?).ok()
}

impl Cache {
    pub(super) fn new(project: &Project, build: &Build) -> Cache {
        let folder = project.directory.join(RESULTS);
        // A project that the user has moved must find its layers again.
        let context = build.context.strip_prefix(&project.directory);
        let relative_key = key_in(context.unwrap_or(&build.context), build);

        Cache {
            tag_file: folder
                .join("images")
                .join(format!("{}.json", build_key(build))),
            generation_file: folder.join(format!("{GENERATION}-{relative_key}")),
            new_generation: project.new_generation.clone(),
            folder,
        }
    }

    pub(super) fn failed(&self, error: &io::Error) -> StartError {
        StartError::system(
            &format!("cannot build in {}", quote_path(&self.folder)),
            error,
        )
    }

    pub(super) fn lock(&self) -> io::Result<File> {
        let lock = lock(&self.folder)?;

        // No other build runs, so each draft is that of an interrupted one.
        for entry in fs::read_dir(self.folder.join("layers"))
            .into_iter()
            .flatten()
            .flatten()
        {
            if entry.file_name().to_string_lossy().starts_with(DRAFT) {
                remove_all(&entry.path())?;
            }
        }
        Ok(lock)
    }

    pub(super) fn generation(&self) -> String {
        if let Some(generation) = &self.new_generation {
            return generation.clone();
        }

        let own = fs::read_to_string(&self.generation_file);
        let stored = own.or_else(|_| fs::read_to_string(self.folder.join(GENERATION)));
        stored.unwrap_or_default()
    }

    pub(super) fn layer(&self, name: &str) -> PathBuf {
        self.folder.join("layers").join(name)
    }

    pub(super) fn downloads(&self) -> io::Result<PathBuf> {
        let folder = self.folder.join("downloads");
        fs::create_dir_all(&folder)?;
        Ok(folder)
    }

    /// Returns an empty folder beside the layers.
    pub(super) fn draft(&self) -> io::Result<Draft> {
        let layers = self.folder.join("layers");
        fs::create_dir_all(&layers)?;

        let folder = tempfile::Builder::new().prefix(DRAFT).tempdir_in(layers)?;
        Ok(Draft(folder.keep()))
    }

    pub(super) fn last(&self) -> Option<Tag> {
        read_tag(&self.tag_file).filter(|tag| self.layer(&tag.image).exists())
    }

    pub(super) fn forget_last(&self) -> io::Result<()> {
        if !self.tag_file.exists() {
            return Ok(());
        }
        fs::remove_file(&self.tag_file)
    }

    /// Makes `tag` the last image, and removes the layers that nothing needs. The caller holds the lock.
    pub(super) fn keep(&self, tag: &Tag) -> io::Result<()> {
        let images = self.folder.join("images");
        fs::create_dir_all(&images)?;
        write_atomically(&self.tag_file, &serde_json::to_vec(tag)?)?;
        if let Some(generation) = &self.new_generation {
            fs::write(&self.generation_file, generation)?;
        }

        let files = fs::read_dir(images)?.flatten();
        let tags = files.filter_map(|file| read_tag(&file.path()));
        let needed = BTreeSet::from_iter(tags.flat_map(|tag| tag.layers));
        for layer in fs::read_dir(self.folder.join("layers"))?.flatten() {
            if !needed.contains(&*layer.file_name().to_string_lossy()) {
                self.remove_if_unused(&layer.path())?;
            }
        }
        Ok(())
    }

    fn remove_if_unused(&self, layer: &Path) -> io::Result<()> {
        let lock = File::open(layer)?;
        if lock.try_lock().is_err() {
            return Ok(());
        }

        // Half a layer must not keep its name.
        let draft = self.draft()?;
        fs::rename(layer, draft.path())
    }

    /// No build removes the image while this process runs, because a wiped node needs its files again.
    pub(super) fn open(&self, tag: &Tag) -> io::Result<BuiltImage> {
        let root = self.layer(&tag.image);
        let lock = File::open(&root)?;
        lock.lock_shared()?;
        std::mem::forget(lock);

        let files = Files::of_image(&root)?;
        Ok(BuiltImage { root, files })
    }
}

/// A folder that goes away unless it becomes a layer.
pub(super) struct Draft(PathBuf);

impl Draft {
    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    pub(super) fn become_layer(self, layer: &Path) -> io::Result<()> {
        fs::rename(&self.0, layer)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if self.0.exists() {
            let _ = explain_wait("the removal of old files of the build", || {
                remove_all(&self.0)
            });
        }
    }
}
