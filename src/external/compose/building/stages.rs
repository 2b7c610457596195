//! Builds the stages of a Dockerfile, and runs only the steps whose inputs have changed.
//!
//! Each step has a key: a hash of the step, of the files that it reads, and of the key before it. A stage goes on from
//! its last step that has a layer:
//!
//! ```text
//! COPY package.json .     same key
//! RUN npm install         same key, and a layer has it ── copy ──▶ draft
//! COPY . .                new key                                  changes the draft
//! RUN npm run build       new key                                  changes the draft, which becomes a layer
//! ```
//!
//! A `COPY --from` has two keys: see [`KeyKind`].

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use hmac_sha256::Hash;

use super::base::Base;
use super::cache::{Cache, Draft, Tag};
use super::copying::{self, Selection, Writer};
use super::mount_points::MountPoints;
use super::running::Sandbox;
use super::show;
use crate::base::text::cut;
use crate::base::waiting::explain_wait;
use crate::external::compose::dockerfile::Dockerfile;
use crate::external::compose::dockerfile::mode::OWNER_KEEPS_RIGHTS;
use crate::external::compose::dockerfile::steps::{Action, CopyStep, Origin, Run, Step};
use crate::external::compose::service::Build;
use crate::external::namespaces::{Bind, resolve_in};
use crate::external::programs::Files;
use crate::external::programs::causes::{self, LikelyCause};

const SHOWN_CHARACTERS: usize = 200;
const OUTSIDE: &str =
    "this step is left out, because no image or URL is downloaded; install that program yourself";

pub(super) enum Failure {
    /// The context is too large, or its `.dockerignore` cannot be read.
    Context(anyhow::Error),
    Step {
        why: String,
        /// The user may have done this step by hand, in a way that the project's folder does not show.
        may_be_done: bool,
    },
    System(io::Error),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        Failure::System(error)
    }
}

/// What stands for another stage in the key of a step that copies from it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum KeyKind {
    /// All that the stage is made of. This tells without a build whether an image may be outdated.
    Sources,
    /// The copied files, as in Docker. This names the layers.
    Results,
}

pub(super) struct Stages<'a> {
    dockerfile: &'a Dockerfile,
    build: &'a Build,
    cache: &'a Cache,
    base: OnceCell<Base>,
    /// What does not count for the keys.
    ignored: Option<&'a MountPoints>,
    /// The key after each step, by the number of the stage.
    keys: RefCell<BTreeMap<(usize, KeyKind), Vec<String>>>,
    warnings: RefCell<BTreeSet<String>>,
}

fn hexadecimal(hash: Hash) -> String {
    let bytes = hash.finalize();
    String::from_iter(bytes[..16].iter().map(|byte| format!("{byte:02x}")))
}

impl<'a> Stages<'a> {
    pub(super) fn new(
        dockerfile: &'a Dockerfile,
        build: &'a Build,
        cache: &'a Cache,
    ) -> Stages<'a> {
        Stages {
            dockerfile,
            build,
            cache,
            base: OnceCell::new(),
            ignored: None,
            keys: RefCell::default(),
            warnings: RefCell::default(),
        }
    }

    /// Returns a hash of all that the image is made of.
    pub(super) fn sources(&self) -> Result<String, Failure> {
        let awaited = format!(
            "the checksums of the files in {}",
            self.build.context.display()
        );
        explain_wait(&awaited, || self.last_key(self.dockerfile.chosen))
    }

    /// Like [`sources`](Stages::sources), but without what a start may have made. Returns `None` if it makes nothing.
    pub(super) fn sources_of_user(&self, points: &MountPoints) -> Result<Option<String>, Failure> {
        if points.is_empty() {
            return Ok(None);
        }

        let mut stages = Stages::new(self.dockerfile, self.build, self.cache);
        stages.ignored = Some(points);
        stages.sources().map(Some)
    }

    /// Returns where the image differs from Docker's, as far as its steps have been read.
    pub(super) fn warnings(&self) -> BTreeSet<String> {
        self.warnings.borrow().clone()
    }

    pub(super) fn build(self, points: &MountPoints) -> Result<Tag, Failure> {
        let sources = self.sources()?;
        let sources_of_user = self.sources_of_user(points)?;

        let result = self.build_stage(self.dockerfile.chosen).inspect_err(|_| {
            // A step may have failed for lack of what we have left out.
            for warning in self.warnings() {
                show(&self.build.attribute(&warning));
            }
        })?;

        let keys = Vec::from_iter(self.keys.borrow().values().flatten().cloned());
        let layers = keys.iter().chain([&sources]);
        Ok(Tag {
            image: result.file_name().unwrap_or_default().display().to_string(),
            layers: layers.map(|key| self.layer_name(key)).collect(),
            sources,
            sources_of_user,
            warnings: self.warnings.take(),
        })
    }

    fn base(&self) -> &Base {
        self.base.get_or_init(|| Base::of(self.build))
    }

    fn layer_name(&self, key: &str) -> String {
        let mut hash = Hash::new();
        hash.update(format!("{:?}", (key, self.base(), self.cache.generation())));
        hexadecimal(hash)
    }

    fn layer(&self, key: &str) -> PathBuf {
        self.cache.layer(&self.layer_name(key))
    }

    fn last_key(&self, stage: usize) -> Result<String, Failure> {
        Ok(self
            .keys(stage, KeyKind::Sources)?
            .pop()
            .unwrap_or_default())
    }

    fn keys(&self, stage: usize, kind: KeyKind) -> Result<Vec<String>, Failure> {
        if let Some(known) = self.keys.borrow().get(&(stage, kind)) {
            return Ok(known.clone());
        }

        let nothing = MountPoints::default();
        let ignored = self.ignored.unwrap_or(&nothing);

        let mut keys = Vec::new();
        for step in &self.dockerfile.stages[stage].steps {
            let mut hash = Hash::new();
            hash.update(format!("{:?}", (keys.last(), &step.action)));
            for copy in step.action.copies() {
                match copy.from {
                    Origin::Context => self.select_in_context(copy)?.add_to(&mut hash, ignored)?,
                    Origin::Stage(other) if kind == KeyKind::Results => {
                        let selection = Selection::in_stage(copy, &self.build_stage(other)?);
                        let added =
                            selection.and_then(|selection| selection.add_results_to(&mut hash));
                        added.map_err(|error| self.failed_step(step, &error))?;
                    }
                    Origin::Stage(other) => hash.update(self.last_key(other)?),
                    Origin::Outside => self.warn_of_outside(step),
                }
            }
            keys.push(hexadecimal(hash));
        }

        self.keys.borrow_mut().insert((stage, kind), keys.clone());
        Ok(keys)
    }

    fn select_in_context(&self, copy: &CopyStep) -> Result<Selection, Failure> {
        let selection = Selection::in_context(copy, self.build).map_err(Failure::Context)?;
        self.warn_of_doubts(&selection);

        let of_omissions = selection.omissions.warnings(&self.build.context);
        self.warnings.borrow_mut().extend(of_omissions);
        Ok(selection)
    }

    fn warn_of_doubts(&self, selection: &Selection) {
        for doubt in &selection.doubts {
            let warning = format!("warning: {} copies {doubt}", self.build.file_name);
            self.warnings.borrow_mut().insert(warning);
        }
    }

    fn warn_of_outside(&self, step: &Step) {
        self.warnings.borrow_mut().insert(format!(
            "note: {}: {OUTSIDE}",
            cut(&step.text, SHOWN_CHARACTERS)
        ));
    }

    /// Returns the layer with the result of a stage.
    fn build_stage(&self, stage: usize) -> Result<PathBuf, Failure> {
        // Earlier versions named each layer by its sources. Another name would replace their containers.
        let by_sources = self.layer(&self.last_key(stage)?);
        if by_sources.exists() {
            return Ok(by_sources);
        }

        let keys = self.keys_of_layers(stage)?;
        let result = self.layer(keys.last().map_or("", String::as_str));
        if result.exists() {
            return Ok(result);
        }

        let steps = &self.dockerfile.stages[stage].steps;
        let draft = self.cache.draft()?;
        let known = self.last_known(&keys);
        match known {
            Some(position) => copying::copy_tree(&self.layer(&keys[position]), draft.path())?,
            None => self.base().make(draft.path(), self.cache)?,
        }

        for (position, step) in steps.iter().enumerate() {
            let text = cut(
                step.text.lines().next().unwrap_or_default(),
                SHOWN_CHARACTERS,
            );
            let place = format!(
                "[{}] {}:{}",
                self.build.name.builder, self.build.shown_file, step.line
            );
            if Some(position) <= known {
                show(&format!("{place} {text} (unchanged)"));
                continue;
            }

            show(&format!("{place} {text}"));
            self.perform(stage, step, draft.path())?;
            self.base().link_versions(draft.path())?;
            // A `COPY` is as quick as a copy of its layer.
            if matches!(step.action, Action::Run(_)) && position + 1 < steps.len() {
                self.save(draft.path(), &self.layer(&keys[position]))?;
            }
        }

        // A stage that this one copies from may have had the same steps.
        if !result.exists() {
            draft.become_layer(&result)?;
        }
        Ok(result)
    }

    /// Builds the stages that this one copies from. Without any, both kinds are equal, so the context is read once.
    fn keys_of_layers(&self, stage: usize) -> Result<Vec<String>, Failure> {
        let steps = self.dockerfile.stages[stage].steps.iter();
        let mut copies = steps.flat_map(|step| step.action.copies());

        if copies.any(|copy| matches!(copy.from, Origin::Stage(_))) {
            return self.keys(stage, KeyKind::Results);
        }
        self.keys(stage, KeyKind::Sources)
    }

    /// Returns the position of the last step that has a layer.
    fn last_known(&self, keys: &[String]) -> Option<usize> {
        keys.iter().rposition(|key| self.layer(key).exists())
    }

    fn save(&self, root: &Path, layer: &Path) -> io::Result<()> {
        if layer.exists() {
            return Ok(());
        }

        let copy = self.cache.draft()?;
        copying::copy_tree(root, copy.path())?;
        copy.become_layer(layer)
    }

    fn perform(&self, stage: usize, step: &Step, root: &Path) -> Result<(), Failure> {
        let performed = match &step.action {
            Action::Workdir(path) => Ok(fs::create_dir_all(resolve_in(root, path)?)?),
            Action::Copy(copy) => self.copy(copy, root),
            Action::Run(run) => return self.run(stage, step, run, root),
        };

        match performed {
            Err(Failure::System(error)) => Err(self.failed_step(step, &error)),
            other => other,
        }
    }

    fn copy(&self, copy: &CopyStep, root: &Path) -> Result<(), Failure> {
        let selection = match copy.from {
            Origin::Context => self.select_in_context(copy)?,
            Origin::Stage(other) => Selection::in_stage(copy, &self.build_stage(other)?)?,
            Origin::Outside => {
                show(&format!("cluster: {OUTSIDE}"));
                return Ok(());
            }
        };

        self.warn_of_doubts(&selection);
        if let Some(note) = selection.omissions.note(&self.build.context) {
            show(&note);
        }

        let mut writer = Writer::new(root);
        let awaited = format!("the copy of {}", copy.sources.join(" "));
        explain_wait(&awaited, || selection.write(copy, &mut writer))?;
        if writer.has_kept_rights {
            self.warnings
                .borrow_mut()
                .insert(OWNER_KEEPS_RIGHTS.to_owned());
        }
        Ok(())
    }

    fn run(&self, stage: usize, step: &Step, run: &Run, root: &Path) -> Result<(), Failure> {
        // What the command writes into such a mount is lost, as in Docker.
        let mut drafts: Vec<Draft> = Vec::new();
        let mut mounts = Vec::new();
        for mount in &run.mounts {
            let draft = self.cache.draft()?;
            self.copy(mount, draft.path())?;
            let origin = resolve_in(draft.path(), &mount.target)?;
            if origin.exists() {
                mounts.push(Bind {
                    origin,
                    target: mount.target.clone(),
                    is_read_only: false,
                });
            }
            drafts.push(draft);
        }

        let sandbox = Sandbox::new(root, self.cache)?;
        let Err(end) = sandbox.run(run, mounts)? else {
            return Ok(());
        };

        let base = &self.dockerfile.stages[stage].base;
        let mut causes = Vec::from_iter(causes::of_machine(base, &end.output));

        let files = Files::of_tree(root)?;
        causes.extend(causes::windows_script(&files, &run.workdir, &run.command));

        // The user has installed such packages on the machine, or can do without that program.
        let installs_packages =
            step.text.contains("pip install") || step.text.contains("pip3 install");
        let left_out = &self.dockerfile.stages[stage].left_out;
        let has_system_packages = left_out
            .iter()
            .any(|command| command.starts_with("apt") || command.starts_with("apk"));

        let mut why = self.describe_failure(step, &end.text, &causes);
        if let Some(missing) = super::toolchains::missing(base) {
            why += &format!("; {missing}");
        }
        Err(Failure::Step {
            why,
            may_be_done: installs_packages || end.lacks_program && has_system_packages,
        })
    }

    fn failed_step(&self, step: &Step, error: &io::Error) -> Failure {
        Failure::Step {
            why: self.describe_failure(step, &error.to_string(), &[]),
            may_be_done: false,
        }
    }

    fn describe_failure(&self, step: &Step, end: &str, causes: &[LikelyCause]) -> String {
        let mut why = format!(
            "the build of {} failed in line {} ({end})",
            self.build.shown_file, step.line
        );
        for cause in causes {
            why += &format!("; {cause}");
        }
        why
    }
}
