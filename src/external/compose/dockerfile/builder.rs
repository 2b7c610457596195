//! Applies the instructions of a Dockerfile, one after the other.
//!
//! Each instruction changes the current stage. `FROM` finishes that stage and begins the next one, which is either empty
//! or a copy of an earlier stage.

use anyhow::{Context, Result, bail};

use super::steps::{Action, Step};
use super::syntax::{Instruction, exec_form, first_word, split_flags};
use super::{Dockerfile, Image, healthcheck};
use crate::external::compose::service::Build;
use crate::external::compose::{Env, paths};
use crate::external::programs::variables::Interpolator;

pub(super) struct Builder<'a> {
    pub(super) build: &'a Build,
    pub(super) escape: char,
    pub(super) interpolator: Interpolator,
    /// The finished stages, after an entry that holds the `ARG` lines before the first `FROM`.
    pub(super) stages: Vec<Image>,
    /// The current stage.
    pub(super) image: Image,
}

impl<'a> Builder<'a> {
    pub(super) fn new(build: &'a Build, escape: char) -> Builder<'a> {
        Builder {
            build,
            escape,
            interpolator: Interpolator::default(),
            stages: Vec::new(),
            image: Image {
                args: platform_arguments(),
                ..Image::default()
            },
        }
    }

    pub(super) fn apply(&mut self, instruction: &Instruction) -> Result<()> {
        let keyword = instruction.keyword.as_str();
        let text = instruction.text.as_str();

        match keyword {
            "FROM" => self.begin_stage(text)?,
            "ARG" => self.declare_arguments(text)?,
            _ if self.stages.is_empty() => bail!("a Dockerfile begins with FROM"),
            "ENV" => self.set_variables(text)?,
            "COPY" | "ADD" => {
                self.add_copies(instruction)?;
                let copy = self.copy_step(text)?;
                self.add_step(instruction, Action::Copy(copy));
            }
            "WORKDIR" => {
                let path = self.value(text)?;
                self.image.workdir = paths::join(&self.image.workdir, path);
                self.add_step(instruction, Action::Workdir(self.image.workdir.clone()));
            }
            "RUN" => {
                self.add_build_lines(instruction)?;
                let run = self.run_step(text)?;
                self.add_step(instruction, Action::Run(run));
            }
            "CMD" => self.set_command(text)?,
            "ENTRYPOINT" => self.set_entrypoint(text)?,
            "SHELL" => self.image.shell = exec_form(text).context("SHELL needs a JSON list")?,
            "EXPOSE" => self.expose(text)?,
            "VOLUME" => self.add_volumes(text)?,
            "USER" => {
                let user = self.value(text).unwrap_or_default();
                self.image.home = home_of(&user);
                self.image.ignored.insert(keyword.to_owned());
            }
            "STOPSIGNAL" => {
                self.image.stop_signal = self.value(text).ok();
                self.image.ignored.insert(keyword.to_owned());
            }
            "HEALTHCHECK" => self.image.healthcheck = healthcheck::read(text)?,
            "LABEL" | "MAINTAINER" | "ONBUILD" => {
                self.image.ignored.insert(keyword.to_owned());
            }
            _ => bail!("unknown instruction {keyword:.40}"),
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<Dockerfile> {
        self.stages.push(self.image.clone());
        let chosen = self.chosen_position()?;

        // A file without `FROM` has only the entry for its `ARG` lines, so that entry stays.
        if self.stages.len() > 1 {
            self.stages.remove(0);
        }
        Ok(Dockerfile {
            stages: self.stages,
            chosen,
        })
    }

    /// Without a `target`, Docker builds the last stage.
    fn chosen_position(&self) -> Result<usize> {
        let Some(target) = &self.build.target else {
            return Ok(self.image.position);
        };
        let Some(stage) = self.stage(target) else {
            bail!("{} has no stage {target}", self.build.shown_file);
        };
        Ok(stage.position)
    }

    /// Finds a finished stage by its name or by its number.
    pub(super) fn stage(&self, name: &str) -> Option<Image> {
        let mut stages = self.stages.iter().skip(1);
        let found = match name.parse::<usize>() {
            Ok(number) => stages.nth(number),
            Err(_) => stages.find(|stage| stage.name.eq_ignore_ascii_case(name)),
        };
        found.cloned()
    }

    /// `text` is `BASE` or `BASE AS NAME`, perhaps after flags.
    fn begin_stage(&mut self, text: &str) -> Result<()> {
        self.stages.push(std::mem::take(&mut self.image));

        // `FROM` sees only the arguments from before the first stage.
        self.image.args = self.stages[0].args.clone();
        let (_, text) = split_flags(text);
        let words = self.words(text)?;
        let base = words.first().context("FROM names no image")?;

        self.image = self.stage(base).unwrap_or_else(|| empty_stage(base));
        self.image.name = words.get(2).cloned().unwrap_or_default();
        self.image.position = self.stages.len() - 1;
        self.image.has_own_command = false;
        Ok(())
    }

    fn declare_arguments(&mut self, text: &str) -> Result<()> {
        for word in self.words(text)? {
            let (name, default) = match word.split_once('=') {
                Some((name, default)) => (name, Some(default)),
                None => (word.as_str(), None),
            };

            if let Some(value) = self.argument_value(name, default) {
                self.image.args.insert(name.to_owned(), value);
            }
        }
        Ok(())
    }

    /// The Compose file comes first, then the default, and then an `ARG` from before the first stage.
    fn argument_value(&self, name: &str, default: Option<&str>) -> Option<String> {
        let given = self.build.args.get(name).cloned();
        let default = default.map(String::from);
        let global = self.stages.first().and_then(|start| start.args.get(name));
        given.or(default).or(global.cloned())
    }

    fn set_variables(&mut self, text: &str) -> Result<()> {
        let settings = match first_word(text) {
            // The old form, `ENV NAME VALUE`, sets one variable.
            (name, value) if !name.contains('=') && !value.is_empty() => {
                vec![format!("{name}={}", self.value(value)?)]
            }
            _ => self.words(text)?,
        };

        for setting in settings {
            let (name, value) = setting.split_once('=').context("write ENV NAME=VALUE")?;
            self.image.env.insert(name.to_owned(), value.to_owned());
        }
        Ok(())
    }

    fn add_step(&mut self, instruction: &Instruction, action: Action) {
        self.image.steps.push(Step {
            line: instruction.line,
            text: format!("{} {}", instruction.keyword, instruction.text),
            action,
        });
    }

    fn set_command(&mut self, text: &str) -> Result<()> {
        self.image.command = self.command(text)?;
        self.image.has_own_command = true;
        Ok(())
    }

    fn set_entrypoint(&mut self, text: &str) -> Result<()> {
        self.image.entrypoint = self.command(text)?;
        if !self.image.has_own_command {
            self.image.command.clear();
        }
        Ok(())
    }

    /// A command is a JSON list, or a script for the shell.
    fn command(&self, text: &str) -> Result<Vec<String>> {
        if let Some(words) = exec_form(text) {
            return Ok(words);
        }
        if text.starts_with("['") || text.starts_with("[\"") {
            bail!("the list is not JSON; write it as [\"python\", \"node.py\"]");
        }

        let mut command = self.image.shell.clone();
        command.push(text.to_owned());
        Ok(command)
    }

    /// Keeps only single TCP ports.
    fn expose(&mut self, text: &str) -> Result<()> {
        for word in self.words(text)? {
            if let Ok(port) = word.trim_end_matches("/tcp").parse::<u16>() {
                self.image.exposed.push(port);
            }
        }
        Ok(())
    }

    fn add_volumes(&mut self, text: &str) -> Result<()> {
        for target in self.words(text)? {
            self.image.volumes.push(paths::join("/", target));
        }
        Ok(())
    }
}

/// The machine stands in for the image `base`, so the stage gets nothing from it.
fn empty_stage(base: &str) -> Image {
    Image {
        base: base.to_owned(),
        workdir: "/".into(),
        shell: vec!["/bin/sh".to_owned(), "-c".to_owned()],
        ignored: [format!("FROM {base}")].into(),
        ..Image::default()
    }
}

/// `user` is a name or a number, perhaps with a group after a colon.
fn home_of(user: &str) -> Option<String> {
    let name = user.split(':').next()?;
    let has_home = name != "root" && name.starts_with(char::is_alphabetic);
    has_home.then(|| format!("/home/{name}"))
}

/// Returns the arguments that BuildKit defines, such as `TARGETARCH`.
fn platform_arguments() -> Env {
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };

    let mut arguments = Env::new();
    for side in ["BUILD", "TARGET"] {
        arguments.insert(format!("{side}OS"), "linux".to_owned());
        arguments.insert(format!("{side}ARCH"), architecture.to_owned());
        arguments.insert(format!("{side}PLATFORM"), format!("linux/{architecture}"));
    }
    arguments
}
