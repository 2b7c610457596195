//! Follows the names of images, as Docker does.
//!
//! Services that name one image share each build of it. But we store only the last result of each `build`, whatever its
//! name. So `images/names.json` has the hashes that each name stands for, and a new container with another hash gets a
//! warning.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::{fs, io};

use super::{State, Volumes};
use crate::external::compose::plan::{Action, Command, Digest, Names, Plan};
use crate::external::compose::runs::RESULTS;
use crate::external::compose::service::{DeclaredService, ImageName};
use crate::external::compose::{Built, building};
use crate::external::programs::Program;
use crate::hosts::cluster::StartError;

/// By the names of the images. One may have several hashes, because the command of a service can add files to it.
type Contents = BTreeMap<String, BTreeSet<Digest>>;

/// Which services use which images.
#[derive(Debug, Clone, Default)]
pub(crate) struct ImageUses {
    /// By the names of the services.
    names: BTreeMap<String, ImageName>,
    /// The services that have no `image` and no stored build, and so always get the present files.
    untracked: Names,
    /// What bind mounts leave visible of the image of a service. This is `None` if they hide all its files.
    visible: BTreeMap<String, Option<Digest>>,
    /// The services whose first build waits for their first start.
    pub(in crate::external::compose) deferred: Names,
}

impl ImageUses {
    pub(in crate::external::compose) fn of(services: &[DeclaredService]) -> ImageUses {
        let mut uses = ImageUses::default();
        for service in services {
            let Some(build) = &service.build else {
                continue;
            };

            uses.names.insert(service.name.clone(), build.name.clone());
            if service.image.is_none() && build.image.is_none() {
                uses.untracked.insert(service.name.clone());
            }
        }
        uses
    }

    /// Returns the services whose image a build of the `selected` ones makes.
    pub(in crate::external::compose) fn rebuilt_with(&self, selected: &Names) -> Names {
        let built = self
            .names
            .values()
            .filter(|name| selected.contains(&name.builder));
        let built = BTreeSet::from_iter(built.map(|name| &name.text));

        let users = self
            .names
            .iter()
            .filter(|(_, name)| built.contains(&name.text));
        users.map(|(service, _)| service.clone()).collect()
    }

    pub(in crate::external::compose) fn describe_skipped(&self, services: &Names) -> Vec<String> {
        let describe = |service| {
            let ImageName { text, builder } = self.names.get(service)?;
            Some(format!(
                "note: service {service} has no `build`; to build its image {text} again, name {builder}"
            ))
        };
        services.iter().filter_map(describe).collect()
    }

    pub(in crate::external::compose) fn note_mounts(&mut self, program: &Program) {
        if let Some(service) = &program.alias
            && let Some(files) = &program.files
            && self.tracked_name(service).is_some()
            && !files.is_built
            && !files.mounts.is_empty()
        {
            self.visible
                .insert(service.clone(), files.hash_visible_image());
        }
    }

    /// Whether bind mounts hide all that differs from the `known` hashes.
    fn hides_changes(&self, service: &str, known: &BTreeSet<Digest>) -> bool {
        let visible = self.visible.get(service);
        visible.is_some_and(|hash| hash.is_none_or(|hash| known.contains(&hash)))
    }

    fn tracked_name(&self, service: &str) -> Option<&String> {
        let name = self.names.get(service)?;
        (!self.untracked.contains(service)).then_some(&name.text)
    }

    /// `images` has a hash for each service.
    fn contents(&self, images: &BTreeMap<String, Digest>) -> Contents {
        let mut contents = Contents::new();
        for (service, image) in images {
            if let Some(name) = self.tracked_name(service) {
                let hashes = contents.entry(name.clone()).or_default();
                hashes.insert(*image);
                hashes.extend(self.visible.get(service).copied().flatten());
            }
        }
        contents
    }
}

impl State {
    /// Returns the services whose image `command` has built.
    pub(super) fn rebuilt_by(&self, command: &Command) -> Names {
        let up = match command {
            Command::Up(up) if up.build => up,
            _ => return Names::new(),
        };

        let selected = self
            .file
            .select(&up.services, up.no_deps)
            .unwrap_or_default();
        if up.services.is_empty() {
            return selected;
        }
        self.image_uses.rebuilt_with(&selected)
    }

    fn images_of(&self, names: &Names) -> BTreeMap<String, Digest> {
        let services = self
            .file
            .services
            .iter()
            .filter(|(name, _)| names.contains(*name));
        services
            .map(|(name, service)| (name.clone(), service.image))
            .collect()
    }
}

impl Volumes {
    /// Notes the results of `compose build`.
    pub(crate) fn note_built(&self, built: Built) -> Result<(), StartError> {
        let noted = self.note_contents(Contents::new(), built.uses.contents(&built.images));
        noted.map_err(|error| self.failed(&error))?;

        self.note_images(built.images)
    }

    /// Notes what an `up` has built. Returns a warning for each new container that cannot get the image that it names.
    pub(crate) fn note_build_of(
        &self,
        state: &mut State,
        command: &Command,
        plan: &Plan,
    ) -> Result<Vec<String>, StartError> {
        let mut rebuilt = state.images_of(&state.rebuilt_by(command));
        let created = state.images_of(&plan.services(&[Action::Create, Action::Replace]));

        let uses = &state.image_uses;
        let contents = self.note_contents(uses.contents(&created), uses.contents(&rebuilt));
        let contents = contents.map_err(|error| self.failed(&error))?;

        let mut warnings = Vec::new();
        for (service, image) in &created {
            if let Some(name) = uses.tracked_name(service)
                && !contents[name].contains(image)
                && !uses.hides_changes(service, &contents[name])
            {
                warnings.push(format!(
                    "warning: service {service} runs later code than the image {name} was built from, because cluster keeps no older images; Docker would do that only with --build"
                ));
            }
        }

        // The plan brings the build to its own services, unless an earlier one still counts as their last.
        rebuilt
            .retain(|name, _| state.images.contains_key(name) || !plan.actions.contains_key(name));
        for (name, image) in &rebuilt {
            state.images.insert(name.clone(), Some(*image));
        }
        if !rebuilt.is_empty() {
            self.note_images(rebuilt)?;
        }
        Ok(warnings)
    }

    /// Returns what each name stands for from now on. `first` counts only for a name that is new.
    fn note_contents(&self, first: Contents, rebuilt: Contents) -> io::Result<Contents> {
        // Only a warning depends on this file, so a damaged one counts as empty.
        let file = self.images_folder().join("names.json");
        let bytes = fs::read(&file).unwrap_or_default();
        let known: Contents = serde_json::from_slice(&bytes).unwrap_or_default();

        let mut contents = first;
        contents.extend(known.clone());
        contents.extend(rebuilt);

        if contents != known {
            building::make_folder(&self.project)?;
            fs::create_dir_all(self.images_folder())?;
            fs::write(file, serde_json::to_vec(&contents)?)?;
        }
        Ok(contents)
    }

    fn images_folder(&self) -> PathBuf {
        self.project.join(RESULTS).join("images")
    }

    /// Returns the services that the cluster has read without their images.
    pub(crate) fn deferred_builds(&self) -> Names {
        self.list().unwrap_or_default().deferred_builds
    }
}
