//! Gives a stage the build lines of each `RUN`, which `runs` makes from its script.
//!
//! The build without namespaces runs all lines in one shell. There, the lines of a `RUN` stand between an `export` and an
//! `unset` of its variables.

use std::path::Path;

use anyhow::Result;

use super::Image;
use super::builder::Builder;
use super::syntax::{Instruction, exec_form, split_flags};
use crate::base::shell::quote_path;
use crate::external::compose::runs;

/// An image sets these for its own system and its own installations.
const IMAGE_VARIABLES: [&str; 4] = ["PATH", "PIP_USER", "GOOS", "GOARCH"];

impl Builder<'_> {
    pub(super) fn add_build_lines(&mut self, run: &Instruction) -> Result<()> {
        let results = runs::results_folder(self.build, self.stages.len());
        let mut lines = runs::translate(
            &script_of(run),
            &mut self.image,
            &self.build.context,
            &results,
            &mut self.interpolator,
        )?;

        if self.build.tools.is_some() && !lines.is_empty() {
            add_variables(&mut lines, &self.image, &self.build.context);
        }
        self.image.runs.insert(run.line, lines);
        Ok(())
    }
}

/// A JSON list becomes the script that runs the same command.
fn script_of(run: &Instruction) -> String {
    let (_, text) = split_flags(&run.text);
    if let Some(words) = exec_form(text)
        && let Ok(script) = shlex::try_join(words.iter().map(String::as_str))
    {
        return script;
    }
    text.to_owned()
}

/// Gives the scripts of a `RUN` line its variables.
fn add_variables(lines: &mut Vec<String>, image: &Image, context: &Path) {
    let mut names = Vec::new();
    let mut settings = Vec::new();
    for (name, value) in image.args.iter().chain(&image.env) {
        if suits_machine(name, value)
            && let Ok(quoted) = shlex::try_quote(value)
        {
            names.push(name.as_str());
            settings.push(format!("{name}={quoted}"));
        }
    }
    settings.extend(path_settings(image, context));

    if !settings.is_empty() {
        lines.insert(0, format!("export {}", settings.join(" ")));
    }
    if !names.is_empty() {
        lines.push(format!("unset {}", names.join(" ")));
    }
}

/// A path of the image means nothing on the machine, and a shell does not take every name.
fn suits_machine(name: &str, value: &str) -> bool {
    let is_shell_name = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    is_shell_name && !IMAGE_VARIABLES.contains(&name) && !value.starts_with('/')
}

/// Of the directories in the image's `PATH`, only those in `WORKDIR` have a place on the machine.
fn path_settings(image: &Image, context: &Path) -> Vec<String> {
    if image.workdir.parent().is_none() {
        return Vec::new();
    }
    let (Some(path), Some(folder)) = (image.env.get("PATH"), image.work_folder(context)) else {
        return Vec::new();
    };

    path.split(':')
        .filter_map(|directory| Path::new(directory).strip_prefix(&image.workdir).ok())
        .map(|inside| format!("PATH={}:\"$PATH\"", quote_path(&folder.join(inside))))
        .collect()
}
