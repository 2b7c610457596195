//! Turns a `RUN` line into build lines: the commands that a person runs in the build context. So does a build
//! without namespaces.
//!
//! ```text
//! RUN apk add git && GOOS=linux go build -o /out/kv /src/cmd
//!
//! mkdir -p .cluster-build/1f0c93aa/out
//! go build -o .cluster-build/1f0c93aa/out/kv ./cmd
//! ```
//!
//! A path that `COPY` has filled becomes its place in the project. Any other path gets a place under `.cluster-build`,
//! and the image gets a copy from there. So `COPY --from` finds a result as it finds any other file.
//!
//! `script` splits the line into commands, each a `command`. `needs` decides by the words of a command whether the user
//! needs it. The `translator` decides that by its paths, and replaces them by their `places`. `base_image` uses the same
//! commands for the build in namespaces.

mod base_image;
mod command;
mod needs;
mod path_word;
mod places;
mod script;
mod translator;

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::dockerfile::Image;
use super::service::Build;
use super::variables::Interpolator;
pub(super) use base_image::tolerate_failures;
pub(super) use needs::SYSTEM_PROGRAMS;
use translator::Translator;

pub(super) const RESULTS: &str = crate::external::namespaces::OWN_FOLDER;

/// Two Dockerfiles of one project often build different programs at one path, so each stage has a folder of its own.
pub(super) fn results_folder(build: &Build, stage: usize) -> PathBuf {
    let mut checksum = crc32fast::Hasher::new();
    checksum.update(format!("{stage}\n{}", build.text).as_bytes());
    for (variable, value) in &build.args {
        checksum.update(format!("\n{variable}={value}").as_bytes());
    }

    let name = format!("{:08x}", checksum.finalize());
    build.context.join(RESULTS).join(name)
}

/// Returns the build lines for `script`, and adds to `image` what they will make.
pub(super) fn translate(
    script: &str,
    image: &mut Image,
    context: &Path,
    results: &Path,
    interpolator: &mut Interpolator,
) -> Result<Vec<String>> {
    let script = script::fill(script, &[&image.env, &image.args], interpolator)?;
    Ok(Translator::new(image, context, results).translate(&script))
}
