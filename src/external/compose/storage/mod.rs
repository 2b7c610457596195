//! Decides whether the services may start with the storage that their file asks for.
//!
//! `declared` reads the top-level `volumes`, and `mounts` reads the `volumes`, `tmpfs` and `read_only` of a service.
//! Neither fails on a setting. They collect [`Findings`], and [`Project::check_storage`] acts on those of the services
//! that really run:
//!
//! | the setting | under `cluster compose` | for judges and `--compose` |
//! |---|---|---|
//! | cannot change the user's data, as `consistency` | a note | a note |
//! | Docker refuses it, or keeps the data at another place | a warning | a warning |
//! | could damage data, or cannot be read | a refusal | a warning, because these use only copies |

mod declared;
mod findings;
mod mounts;

use anyhow::{Result, bail};
use serde_json::json;
use tracing::debug;

use super::service::{DeclaredService, Volume};
use super::volumes::Volumes;
use super::{ComposeFiles, PROJECT_NAME, Project};
use crate::external::programs::Source;
pub(super) use declared::DeclaredVolume;
pub(super) use findings::Findings;
pub(super) use mounts::{Storage, read};

impl Project {
    /// Call this before a build or a mount changes anything. The `services` come from `files`.
    pub(super) fn check_storage(
        &mut self,
        files: &ComposeFiles,
        services: &[DeclaredService],
    ) -> Result<()> {
        let mut objections = Vec::new();
        for service in services {
            self.log_mounts(service);
            self.warn_of_differences(service);

            let mut findings = self.findings_of(service);
            self.check_subpaths(service, services, &mut findings);

            self.ignored.extend(findings.ignored);
            for why in findings.warnings {
                self.note(format!("warning: service {}: {why}", service.name));
            }
            for why in findings.objections {
                objections.push(format!("service {}: {why}", service.name));
            }
        }

        if self.only_runs
            && let Some(first) = objections.first()
        {
            bail!("{files}: {first}{}", self.remark_on_data());
        }

        // No service that runs depends on the other mistakes.
        objections.extend(self.mistakes_of_unused_volumes(services));
        for why in objections {
            self.note(format!("warning: {why}"));
        }
        Ok(())
    }

    /// Returns where a mount has its files.
    pub(super) fn source_of(&self, volume: &Volume) -> Source {
        if let Some(path) = &volume.source {
            return Source::Bind(path.clone());
        }

        match self.declared_volumes.get(&volume.name) {
            _ if volume.name.is_empty() => Source::Anonymous,
            Some(declared) => declared.source.clone(),
            None => Source::Named(volume.name.clone()),
        }
    }

    /// Returns the findings of a service, with those of each volume that it mounts.
    fn findings_of(&self, service: &DeclaredService) -> Findings {
        let mut all = service.findings.clone();

        for key in keys_of_volumes(service) {
            match self.declared_volumes.get(key) {
                Some(declared) => all.add(&format!("volume {key}"), declared.findings.clone()),
                None if mounts::is_path(key) => all.tolerate(format!(
                    "{key} counts as the name of a volume, so your folder gets no data; \
                    write `type: bind`"
                )),
                None => all.tolerate(format!(
                    "the file does not declare the volume {key}; \
                    add `{key}:` to the top-level `volumes`, or write ./{key} for a folder"
                )),
            }
        }
        all
    }

    /// A mount with a `subpath` gets the whole volume, so it could overwrite the files of another mount.
    fn check_subpaths(
        &self,
        service: &DeclaredService,
        services: &[DeclaredService],
        findings: &mut Findings,
    ) {
        // In a shared network, each service has its own copy of a volume.
        let sharing = services
            .iter()
            .filter(|other| self.is_private || other.name == service.name);
        let mounts = Vec::from_iter(sharing.flat_map(|other| &other.volumes));

        for volume in &service.volumes {
            if volume.subpath.is_none() || volume.is_read_only || !volume.is_named() {
                continue;
            }

            let source = self.source_of(volume);
            let mut of_same_volume = mounts
                .iter()
                .filter(|other| self.source_of(other) == source);
            if of_same_volume.any(|other| other.subpath != volume.subpath) {
                findings.object(format!(
                    "`subpath` is not supported, so the service could overwrite the other parts of \
                    the volume {}; declare one volume for each part",
                    volume.name
                ));
            }
        }
    }

    fn mistakes_of_unused_volumes(&self, services: &[DeclaredService]) -> Vec<String> {
        let used = Vec::from_iter(services.iter().flat_map(keys_of_volumes));

        let mut all = Findings::default();
        for (key, declared) in &self.declared_volumes {
            if !used.contains(&key) {
                all.add(&format!("unused volume {key}"), declared.findings.clone());
            }
        }
        [all.objections, all.warnings].concat()
    }

    fn warn_of_differences(&mut self, service: &DeclaredService) {
        if self.is_private || !self.only_runs {
            return;
        }

        let protected = service.volumes.iter().filter(|volume| volume.is_read_only);
        for volume in protected.filter(|volume| volume.is_named()) {
            self.note(format!(
                "warning: a shared network cannot make the volume {} read-only, \
                so {} can change it",
                volume.name, service.name
            ));
        }
    }

    /// The user may need the data that an earlier start has stored.
    fn remark_on_data(&self) -> String {
        let name = self.variables.get(PROJECT_NAME);
        let volumes = Volumes::new(&self.directory, name.map_or("", String::as_str));

        match volumes.describe_stored_data() {
            Some(places) => format!(" (the data of earlier starts stays in {places})"),
            None => String::new(),
        }
    }

    /// `scripts/bench storage` compares these lines with what Compose reads.
    fn log_mounts(&self, service: &DeclaredService) {
        for volume in service.mounts() {
            let (kind, source) = match self.source_of(volume) {
                _ if volume.is_tmpfs => ("tmpfs", String::new()),
                Source::Anonymous => ("anonymous", String::new()),
                Source::Named(name) => ("volume", name),
                Source::External(name) => ("external", name),
                Source::Bind(path) => ("bind", path.display().to_string()),
            };

            let mount = json!({
                "kind": kind,
                "source": source,
                "target": volume.target.to_string_lossy(),
                "read_only": volume.is_read_only,
                "nocopy": volume.is_nocopy,
            });
            debug!(service = service.name, %mount, "the file asks for a mount");
        }
    }
}

fn keys_of_volumes(service: &DeclaredService) -> impl Iterator<Item = &String> {
    let named = service.volumes.iter().filter(|volume| volume.is_named());
    named.map(|volume| &volume.name)
}
