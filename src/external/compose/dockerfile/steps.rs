//! The steps of a Dockerfile that change the files of its image, with all their variables filled in.
//!
//! `building` performs them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::slice;

use anyhow::Result;

use super::BIN_DIRECTORIES;
use super::builder::Builder;
use super::mode::Mode;
use super::syntax::{exec_form, split_flags};
use crate::external::compose::{Env, paths, runs};

const BASE_DIRECTORIES: [&str; 9] = [
    "/etc",
    "/home",
    "/mnt",
    "/opt",
    "/root",
    "/srv",
    "/tmp",
    "/usr/local",
    "/usr/src",
];

#[derive(Clone)]
pub(in crate::external::compose) struct Step {
    pub(in crate::external::compose) line: usize,
    /// The instruction as the user wrote it.
    pub(in crate::external::compose) text: String,
    pub(in crate::external::compose) action: Action,
}

/// The cache of a build takes the text of `Debug` as the identity of an action.
#[derive(Debug, Clone)]
pub(in crate::external::compose) enum Action {
    Workdir(PathBuf),
    Copy(CopyStep),
    Run(Run),
}

#[derive(Debug, Clone)]
pub(in crate::external::compose) struct CopyStep {
    pub(in crate::external::compose) from: Origin,
    /// Each may have wildcards, which the build expands when it reaches this step.
    pub(in crate::external::compose) sources: Vec<String>,
    pub(in crate::external::compose) target: PathBuf,
    /// Otherwise one file gets the name of `target`, unless the image has a directory there.
    pub(in crate::external::compose) is_into_directory: bool,
    /// The permissions of `--chmod`.
    pub(in crate::external::compose) mode: Option<Mode>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(in crate::external::compose) enum Origin {
    Context,
    /// By its position among the stages.
    Stage(usize),
    /// Another image, or a URL.
    Outside,
}

#[derive(Debug, Clone, Default)]
pub(in crate::external::compose) struct Run {
    pub(in crate::external::compose) command: Vec<String>,
    /// Those of `ARG` and `ENV`.
    pub(in crate::external::compose) env: Env,
    pub(in crate::external::compose) workdir: PathBuf,
    /// It tells uv or Poetry to install into the Python of the base image.
    pub(in crate::external::compose) wants_system_python: bool,
    /// The targets of its other mounts. A cache only saves time, so the command gets a plain directory.
    pub(in crate::external::compose) directories: Vec<PathBuf>,
    /// Each `--mount=type=bind` is a copy that only this command sees.
    pub(in crate::external::compose) mounts: Vec<CopyStep>,
}

impl Action {
    /// Returns where it reads files from outside its own stage.
    pub(in crate::external::compose) fn copies(&self) -> &[CopyStep] {
        match self {
            Action::Workdir(_) => &[],
            Action::Copy(copy) => slice::from_ref(copy),
            Action::Run(run) => &run.mounts,
        }
    }
}

const POETRY_WITHOUT_ENVIRONMENT: [&str; 5] = [
    "virtualenvs.create false",
    "virtualenvs.create 0",
    "virtualenvs_create=false",
    "virtualenvs_create false",
    "virtualenvs_create=0",
];

/// Runs a here-document that names its own interpreter. The script is the shell's `$0`.
const RUN_SCRIPT: &str =
    r#"file=$(mktemp) && printf '%s\n' "$0" >"$file" && chmod +x "$file" && "$file" && rm "$file""#;

impl Builder<'_> {
    pub(super) fn copy_step(&mut self, text: &str) -> Result<CopyStep> {
        let (flags, text) = split_flags(text);
        let flag = |name: &str| flags.iter().find_map(|flag| flag.strip_prefix(name));
        let mut sources = self.words(text)?;
        let written_target = sources.pop().unwrap_or_default();
        let target = paths::join(&self.image.workdir, &written_target);

        let mut from = self.origin(flag("--from="))?;
        if sources.iter().any(|source| source.contains("://")) {
            from = Origin::Outside;
        }

        let is_into_directory = is_base_directory(&target) || written_target.ends_with(['/', '.']);
        Ok(CopyStep {
            from,
            sources,
            target,
            is_into_directory,
            mode: self.mode(&flags)?,
        })
    }

    pub(super) fn run_step(&mut self, text: &str) -> Result<Run> {
        let (flags, text) = split_flags(text);
        let env = self.run_variables();
        let mut run = Run {
            wants_system_python: self.wants_system_python(text, &env),
            env,
            workdir: self.image.workdir.clone(),
            ..Run::default()
        };

        for flag in flags {
            if let Some(settings) = flag.strip_prefix("--mount=") {
                self.add_mount(settings, &mut run)?;
            }
        }

        let words = exec_form(text).filter(|words| !words.is_empty());
        run.command = words.unwrap_or_else(|| self.shell_command(text));
        Ok(run)
    }

    /// `ENV` wins over the home of `USER`, and that wins over `ARG`.
    fn run_variables(&self) -> Env {
        let mut env = self.image.args.clone();
        if let Some(home) = &self.image.home {
            env.insert("HOME".to_owned(), home.clone());
        }
        env.extend(self.image.env.clone());
        env
    }

    /// Poetry keeps its setting, so any line of the file may have made it.
    fn wants_system_python(&self, script: &str, env: &Env) -> bool {
        let file = self.build.text.to_lowercase().replace(['"', '\''], "");
        let tells_poetry = POETRY_WITHOUT_ENVIRONMENT
            .iter()
            .any(|sign| file.contains(sign));

        tells_poetry || env.contains_key("UV_SYSTEM_PYTHON") || script.contains("--system")
    }

    fn shell_command(&self, text: &str) -> Vec<String> {
        let script = match here_document(text) {
            Some(script) if script.starts_with("#!") => {
                return ["/bin/sh", "-c", RUN_SCRIPT, &script]
                    .map(String::from)
                    .into();
            }
            Some(script) => script,
            None => runs::tolerate_failures(text, &self.image.workdir),
        };

        let mut command = self.image.shell.clone();
        if command.first().is_some_and(|shell| shell.ends_with("/ash")) {
            // Bash knows all options of Alpine's shell, such as `pipefail`.
            command[0] = "bash".to_owned();
        }
        command.push(script);
        command
    }

    fn origin(&mut self, from: Option<&str>) -> Result<Origin> {
        let Some(name) = from else {
            return Ok(Origin::Context);
        };

        let name = self.value(name)?;
        let stage = self.stage(&name);
        Ok(stage.map_or(Origin::Outside, |stage| Origin::Stage(stage.position)))
    }

    fn add_mount(&mut self, settings: &str, run: &mut Run) -> Result<()> {
        let settings = self.value(settings)?;
        let pairs = settings.split(',').filter_map(|pair| pair.split_once('='));
        let pairs: BTreeMap<_, _> = pairs.collect();
        let get = |names: &[&str]| names.iter().find_map(|name| pairs.get(name).copied());
        let Some(target) = get(&["target", "dst", "destination"]) else {
            return Ok(());
        };
        let target = paths::join(&self.image.workdir, target);

        match get(&["type"]) {
            None | Some("bind") => run.mounts.push(CopyStep {
                from: self.origin(get(&["from"]))?,
                sources: vec![get(&["source", "src"]).unwrap_or(".").to_owned()],
                target,
                is_into_directory: false,
                mode: None,
            }),
            Some("cache" | "tmpfs") => run.directories.push(target),
            // Compose has passed no secret, because `cluster` ignores that setting.
            Some(_) => {}
        }
        Ok(())
    }
}

/// Whether every usual base image has a directory at `path`.
pub(in crate::external::compose) fn is_base_directory(path: &Path) -> bool {
    let mut known = BIN_DIRECTORIES.iter().chain(&BASE_DIRECTORIES);
    known.any(|directory| path == Path::new(directory))
}

/// Returns the script of a `RUN` that consists only of a here-document.
fn here_document(text: &str) -> Option<String> {
    let (head, rest) = text.split_once('\n')?;
    if !head.starts_with("<<") || head.trim().contains(' ') {
        return None;
    }

    let mut lines = Vec::from_iter(rest.lines());
    lines.pop();
    if head.starts_with("<<-") {
        lines = lines
            .iter()
            .map(|line| line.trim_start_matches('\t'))
            .collect();
    }
    Some(lines.join("\n"))
}
