//! Lists the files of an image: each `COPY` is laid over the earlier ones, unless a build has made the image.
//!
//! The user runs the build lines in the context, and nothing tells what they made there. So an image with such lines
//! also gets what looks like the result of a build, even if `.dockerignore` or `COPY` leaves that out.
//!
//! Services with one build share its list and its checksum, unless their commands name different files of the context.

use std::cell::OnceCell;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use anyhow::Result;

use super::BUILT_DIRECTORIES;
use super::choosing::{Chooser, has_name};
use super::modes::Added;
use super::walking::{Listing, Walk};
use crate::external::compose::dockerfile::{Copied, Image};
use crate::external::compose::runs::RESULTS;
use crate::external::compose::service::Build;
use crate::external::compose::{Project, paths, patterns};
use crate::external::programs::{Files, OutputPath};
use crate::os::text_file;

#[derive(Clone)]
pub(in crate::external::compose) struct ImageFiles {
    pub(super) chooser: Chooser,
    /// All layers of an image count towards the same limits.
    pub(super) listing: Listing,
    missing: Vec<PathBuf>,
    checksum: Rc<OnceCell<u32>>,
}

impl ImageFiles {
    /// Returns an image without files. `mentions` has the command and the variables of its service.
    pub(in crate::external::compose) fn new(mentions: String, runs_cargo: bool) -> ImageFiles {
        ImageFiles {
            chooser: Chooser::of_service(mentions, runs_cargo),
            listing: Listing::default(),
            missing: Vec::new(),
            checksum: Rc::default(),
        }
    }

    pub(in crate::external::compose) fn files(&self) -> &Files {
        &self.listing.files
    }

    pub(in crate::external::compose) fn checksum(&self) -> u32 {
        *self.checksum.get_or_init(|| self.files().checksum())
    }

    /// Returns the places in the image whose source does not exist.
    pub(in crate::external::compose) fn missing(&self) -> &[PathBuf] {
        &self.missing
    }

    /// Begins with the files of an image whose build lines the user has run.
    pub(in crate::external::compose) fn add_image(
        &mut self,
        build: &Build,
        image: &Image,
        project: &mut Project,
    ) -> Result<()> {
        self.chooser.use_context(build)?;

        let lines = image.build_lines();
        self.chooser.has_runs = !lines.is_empty() || self.chooser.runs_cargo;
        for line in &lines {
            self.chooser.mentions.push(' ');
            self.chooser.mentions += line;
        }
        self.mention_package_json();

        let mut listed = project
            .listed_images
            .get(&build.services)
            .into_iter()
            .flatten();
        if let Some(earlier) = listed.find(|earlier| self.chooser.agrees_with(&earlier.chooser)) {
            *self = ImageFiles {
                chooser: std::mem::take(&mut self.chooser),
                ..earlier.clone()
            };
            return Ok(());
        }

        self.add_copies(build, image, project)?;
        let listed = project.listed_images.entry(build.services.clone());
        listed.or_default().push(self.clone());
        Ok(())
    }

    fn add_copies(&mut self, build: &Build, image: &Image, project: &mut Project) -> Result<()> {
        let made = image.directories.iter().cloned().map(OutputPath::Directory);
        self.listing.files.outputs.extend(made);

        if image.has_own_runs {
            self.add_results(image)?;
        }
        for copy in &image.copies {
            let origins = patterns::expand(&copy.origin);
            if origins.is_empty() {
                self.note_missing(copy, build, project);
            } else if copy.is_from_context
                && !self.chooser.has_runs
                && origins == [copy.origin.clone()]
                && self.chooser.is_ignored(&copy.origin)
            {
                warn_of_source(
                    copy,
                    "which .dockerignore would hide from Docker",
                    build,
                    project,
                );
            }
            for origin in origins {
                self.add_copied(copy, &origin, image, project)?;
            }
        }
        Ok(())
    }

    /// Its scripts name files that a command such as `npm start` does not show.
    fn mention_package_json(&mut self) {
        let file = self.chooser.context.join("package.json");
        self.chooser.mentions += &text_file::read_small(&file).unwrap_or_default();
    }

    /// Adds what the build lines seem to have made in the folder that stands for the working directory.
    fn add_results(&mut self, image: &Image) -> Result<()> {
        let Some(folder) = image.work_folder(&self.chooser.context) else {
            return Ok(());
        };

        for origin in patterns::expand(&folder.join("*")) {
            if self.chooser.is_built(&origin) && !origin.ends_with(RESULTS) {
                let inside = image.workdir.join(origin.file_name().unwrap_or_default());
                self.walk().add(&inside, &origin, 0, false)?;
            }
        }
        Ok(())
    }

    fn note_missing(&mut self, copy: &Copied, build: &Build, project: &mut Project) {
        // A build line need not make each path that it names, and a pattern need not match.
        if copy.is_result || paths::is_pattern(&copy.origin) {
            return;
        }

        self.missing.push(copy.place(&copy.origin, false));
        warn_of_source(copy, "which does not exist", build, project);
    }

    /// `origin` is one of the paths that match the source of `copy`.
    fn add_copied(
        &mut self,
        copy: &Copied,
        origin: &Path,
        image: &Image,
        project: &mut Project,
    ) -> Result<()> {
        let is_filtered = copy.is_from_context;
        if is_filtered && !origin.is_dir() && self.chooser.is_ignored(origin) {
            return Ok(());
        }

        let has_directory = self.listing.files.is_directory(&copy.target)
            || image.directories.contains(&copy.target);
        let inside = copy.place(origin, has_directory);
        let added = Added {
            origin,
            inside: &inside,
            is_in_old_directory: origin.is_dir() && (has_directory || copy.has_old_directory),
        };

        self.walk().add(&inside, origin, 0, is_filtered)?;
        self.apply_modes(&copy.modes, &added, project);
        Ok(())
    }

    /// Begins with the result of a build.
    pub(in crate::external::compose) fn add_built_image(
        &mut self,
        build: &Build,
        built: &Files,
        workdir: &Path,
        project: &mut Project,
    ) -> Result<()> {
        self.listing.files = built.clone();
        self.chooser.use_context(build)?;
        self.mention_package_json();

        // Docker could not start such a project, whose user has built a part of it by hand.
        for origin in patterns::expand(&build.context.join("*")) {
            let inside = workdir.join(origin.file_name().unwrap_or_default());
            let is_result =
                has_name(&origin, &BUILT_DIRECTORIES) && self.chooser.is_mentioned(&origin);
            if is_result
                && self.chooser.is_excluded(&origin)
                && !self.listing.files.contains(&inside)
            {
                self.walk().add(&inside, &origin, 0, false)?;
                project.note(format!(
                    "note: the build has not made {}, so the services get the one in your directory",
                    inside.display()
                ));
            }
        }
        Ok(())
    }

    /// Adds all of the context that `.dockerignore` allows.
    pub(in crate::external::compose) fn add_context(
        &mut self,
        build: &Build,
        workdir: &Path,
    ) -> Result<()> {
        self.checksum = Rc::default();
        self.walk().add(workdir, &build.context, 0, true)
    }

    fn walk(&mut self) -> Walk<'_> {
        Walk::new(&self.chooser, &mut self.listing)
    }
}

/// Warns of a source at which Docker's build would fail.
fn warn_of_source(copy: &Copied, why: &str, build: &Build, project: &mut Project) {
    // The context may be our copy of the user's folder.
    let source = copy
        .origin
        .strip_prefix(&build.context)
        .unwrap_or(&copy.origin);
    project.note(format!(
        "warning: {} copies {}, {why}",
        build.file_name,
        source.display()
    ));
}
