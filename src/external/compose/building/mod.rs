//! Builds the image of a service: the files that its Dockerfile makes. The machine stands in for the base image.
//!
//! `stages` walks through the steps, and `cache` keeps their results. `copying` does a `COPY`, and `running` does a
//! `RUN` in namespaces, where it can change nothing but the image. The command gets its `variables`, the user's
//! `settings`, and `stand_ins` for some programs. `base` adds the places for `pip` and `npm`. `mount_points` knows
//! which changes of the context are ours, and `leftovers` cleans up after an older version.
//!
//! A system without namespaces gets the `unisolated` build, with its `lent_modes` and `tool_output`. An image without
//! a `RUN` needs no build at all.
//!
//! If the first build of `cluster compose up` fails at a step that the user may have run by hand, the services run the
//! project's directory as it is, with a warning. `--compose` without `--build` also runs that directory. But with
//! private networks it uses an existing build, and first brings that build up to date.

mod base;
mod cache;
mod copying;
mod leftovers;
mod lent_modes;
mod mount_points;
mod running;
mod settings;
mod stages;
mod stand_ins;
mod tool_output;
mod toolchains;
mod unisolated;
mod variables;

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::Project;
use super::dockerfile::{self, Dockerfile};
use super::layers;
use super::runs::RESULTS;
use super::service::Build;
use crate::base::error_code::ErrorCode;
use crate::base::text::clean_lines;
use crate::base::wrap;
use crate::external::namespaces;
use crate::external::programs::Files;
use crate::hosts::cluster::StartError;
pub(super) use base::complete_variables;
use cache::Cache;
pub(crate) use cache::forget_images;
pub(super) use copying::copy_tree;
pub(super) use leftovers::remove_left_settings;
pub(super) use mount_points::MountPoints;
use stages::{Failure, Stages};
pub(crate) use unisolated::OUTDATED;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Building {
    /// The user has run the build lines in the project.
    No,
    /// Like `No`, unless an earlier build has left its image. Docker also keeps the last one.
    Last,
    /// Like `Last`, but a project without an image gets one, as at the first `docker compose up`.
    First,
    /// Like `Last`, but the image must have the present sources, because a judge is about to run it.
    Current,
    Now,
}

/// The result of a build in namespaces.
pub(super) struct BuiltImage {
    pub(super) root: PathBuf,
    pub(super) files: Files,
}

/// Makes the folder of our results, which Git must not see.
pub(super) fn make_folder(project: &Path) -> io::Result<()> {
    fs::create_dir_all(project.join(RESULTS))?;
    fs::write(project.join(RESULTS).join(".gitignore"), "*\n")
}

/// Shows a line between the outputs of the steps. Standard output is for results, such as JSON.
fn show(text: &str) {
    let _ = writeln!(io::stderr(), "{}", wrap::for_stderr(&clean_lines(text)));
}

fn checksum(text: &str) -> String {
    format!("{:08x}", crc32fast::hash(text.as_bytes()))
}

/// Returns a name that all services with the same `build` share.
pub(super) fn build_key(build: &Build) -> String {
    key_in(&build.context, build)
}

fn key_in(context: &Path, build: &Build) -> String {
    let Build {
        file_name,
        target,
        args,
        ..
    } = build;

    // Two services may have different inline Dockerfiles.
    let inline = (!build.context.join(file_name).is_file()).then_some(&build.text);
    checksum(&format!("{:?}", (context, file_name, target, args, inline)))
}

fn invalid_context(why: &anyhow::Error) -> StartError {
    StartError::invalid(format!("{why:#}"), "then build again")
}

fn failed_build(why: String) -> StartError {
    let hint = "install what is missing, or correct that line or your code; then build again";
    StartError::failed(ErrorCode::BuildFailed, why, hint)
}

fn name_services(mut error: StartError, build: &Build) -> StartError {
    if let StartError::Invalid { message, .. } | StartError::Failed { message, .. } = &mut error {
        *message = format!("{}: {message}", build.describe_services());
    }
    error
}

/// Lets `build` use its image, and builds that if `building` asks for it.
pub(super) fn apply(
    building: Building,
    build: &mut Build,
    mount_points: &MountPoints,
    project: &mut Project,
) -> Result<(), StartError> {
    let name = build_key(build);
    if let Some(done) = project.builds.get(&name) {
        *build = Build {
            name: build.name.clone(),
            ..done.clone()
        };
        return Ok(());
    }

    // The caller reads the Dockerfile again, and reports a mistake in it.
    let Ok(dockerfile) = dockerfile::read(build) else {
        return Ok(());
    };
    if building == Building::No || !dockerfile.has_runs() {
        return Ok(());
    }

    let job = Job {
        cache: Cache::new(project, build),
        dockerfile,
        mount_points,
    };
    let applied = project.noting_for(&build.clone(), |project| {
        job.apply(building, build, project)
    });
    applied.map_err(|error| name_services(error, build))?;

    project.builds.insert(name, build.clone());
    Ok(())
}

struct Job<'a> {
    cache: Cache,
    dockerfile: Dockerfile,
    mount_points: &'a MountPoints,
}

impl Job<'_> {
    fn apply(
        &self,
        building: Building,
        build: &mut Build,
        project: &mut Project,
    ) -> Result<(), StartError> {
        if building != Building::Now {
            if let Some(tag) = self.cache.last() {
                return self.use_last(&tag, building, build, project);
            }
            if building != Building::First || unisolated::has_last(build, project) {
                return unisolated::use_last(building, build, project);
            }
        }

        match (namespaces::check(), building) {
            (Ok(()), Building::Now) => {
                let built = self.build(build, project);
                built.map_err(|failure| self.error(failure))
            }
            (Ok(()), _) => self.build_first(build, project),
            (Err(why), Building::Now) => {
                unisolated::build(build, project, &why)?;
                self.cache
                    .forget_last()
                    .map_err(|error| self.cache.failed(&error))
            }
            (Err(_), _) => Ok(()),
        }
    }

    fn use_last(
        &self,
        tag: &cache::Tag,
        building: Building,
        build: &mut Build,
        project: &mut Project,
    ) -> Result<(), StartError> {
        let stages = Stages::new(&self.dockerfile, build, &self.cache);
        let is_current = stages.sources().is_ok_and(|sources| sources == tag.sources);
        if !is_current && building == Building::Current {
            return self.apply(Building::Now, build, project);
        }

        let has_same_files_of_user = || {
            let present = stages.sources_of_user(self.mount_points);
            present.is_ok_and(|present| present.is_some() && present == tag.sources_of_user)
        };
        if is_current || has_same_files_of_user() {
            // The version that has made the image may have known fewer differences.
            for warning in stages.warnings() {
                project.note(warning);
            }
        } else {
            project.note(OUTDATED.to_owned());
        }

        let opened = self.open(tag, build, project);
        opened.map_err(|error| self.cache.failed(&error))
    }

    /// A project that its user has built by hand needs no build of ours.
    fn build_first(&self, build: &mut Build, project: &mut Project) -> Result<(), StartError> {
        let Err(failure) = self.build(build, project) else {
            return Ok(());
        };

        match failure {
            Failure::Step { why, may_be_done }
                if may_be_done || layers::may_be_built_by_hand(build, self.dockerfile.image()) =>
            {
                project.note(format!(
                    "warning: {why}; so the services run their directory as it is, with what you have built by hand"
                ));
                Ok(())
            }
            failure => Err(self.error(failure)),
        }
    }

    fn error(&self, failure: Failure) -> StartError {
        match failure {
            Failure::Context(why) => invalid_context(&why),
            Failure::Step { why, .. } => failed_build(why),
            Failure::System(error) => self.cache.failed(&error),
        }
    }

    fn build(&self, build: &mut Build, project: &mut Project) -> Result<(), Failure> {
        make_folder(&project.directory)?;
        // Several judges may start at once.
        let _lock = self.cache.lock()?;

        let tag = Stages::new(&self.dockerfile, build, &self.cache).build(self.mount_points)?;
        self.cache.keep(&tag)?;
        Ok(self.open(&tag, build, project)?)
    }

    fn open(&self, tag: &cache::Tag, build: &mut Build, project: &mut Project) -> io::Result<()> {
        build.image = Some(Arc::new(self.cache.open(tag)?));

        for warning in &tag.warnings {
            project.note(warning.clone());
        }
        Ok(())
    }
}
