//! Prepares the files, the mounts and the variables of a service, and makes the command that enters them.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use tokio::process::Command;

use super::Isolated;
use crate::base::task;
use crate::external::namespaces::{Bind, Plan, resolve_in};
use crate::external::processes::node::Environment;
use crate::external::processes::own_program::with_own_directory;
use crate::external::programs::inherited::Heir;
use crate::external::programs::removal::remove_volumes;
use crate::external::programs::{BorrowedVolume, Files, files, home, machine};
use crate::model::host::HostError;
use crate::model::wire::services::Entrance;

/// The user may have removed a mounted folder while the service was stopped. Docker makes it again at each start.
fn make_missing_origins(files: &Files, root: &Path) -> io::Result<()> {
    for mount in &files.real_mounts {
        // A folder in place of a mounted file would only be in the user's way.
        if !mount.origin.exists() && !resolve_in(root, &mount.target)?.is_file() {
            std::fs::create_dir_all(&mount.origin)?;
        }
    }
    Ok(())
}

impl Environment {
    fn origin_of(&self, volume: &BorrowedVolume) -> PathBuf {
        files::within(&self.root(volume.owner), &volume.path_at_owner)
    }

    /// Makes all volumes before any service starts, because services may share them.
    pub(in crate::external::processes) fn make_volumes(&self) -> io::Result<()> {
        for service in self.services.all() {
            let Some(isolation) = service.description.isolation() else {
                continue;
            };

            for volume in &isolation.borrowed {
                std::fs::create_dir_all(self.directory(volume.owner))?;
                std::fs::create_dir_all(self.origin_of(volume))?;
            }
            if let Some(files) = &service.description.files {
                files.fill_volumes()?;
            }
        }
        Ok(())
    }

    /// Removes the copy of a node, and empties its real volumes.
    pub(in crate::external::processes) async fn wipe_volumes(
        &self,
        position: usize,
    ) -> io::Result<()> {
        self.remove_files(position).await?;

        let Some(service) = self.services.get(position) else {
            return Ok(());
        };

        let files = service.description.files.iter();
        let volumes = Vec::from_iter(files.flat_map(|files| files.own_volumes(service.name())));

        let id = &service.description.id;
        remove_volumes(&volumes, &|volume| {
            self.output.note(id, &format!("removed: {volume}"))
        })
    }

    fn mounts_of(&self, service: &Isolated, position: usize) -> io::Result<Vec<Bind>> {
        let borrowed = service.isolation.borrowed.iter();
        let mut all = Vec::from_iter(borrowed.map(|volume| Bind {
            origin: self.origin_of(volume),
            target: volume.target.clone(),
            is_read_only: false,
        }));

        let files = service.program.files.iter();
        let real = files.flat_map(|files| &files.real_mounts);
        all.extend(real.map(|mount| Bind {
            origin: mount.origin.clone(),
            target: mount.target.clone(),
            is_read_only: mount.is_read_only,
        }));

        all.extend(self.tmpfs_inside(&all, service, position)?);
        all.sort_by(|one, other| one.target.cmp(&other.target));
        Ok(all)
    }

    /// Returns a mount for each tmpfs that must hide a part of `outer`, or to which a link leads. Any other tmpfs is a folder of the copy.
    ///
    /// A command of `exec` makes all mounts again, so a tmpfs of the kernel would show it other files than the service
    /// has. We mount a folder of the data directory instead, which each start makes anew.
    fn tmpfs_inside(
        &self,
        outer: &[Bind],
        service: &Isolated,
        position: usize,
    ) -> io::Result<Vec<Bind>> {
        let root = self.root(position);
        let folder = self.directory(position).join("tmpfs");
        let mut binds = Vec::new();

        for tmpfs in service.program.files.iter().flat_map(|files| &files.tmpfs) {
            // A link of the image may lead into a mount.
            let place = resolve_in(&root, &tmpfs.target)?;
            let target = Path::new("/").join(place.strip_prefix(&root).unwrap_or(&place));
            let holds_it = |bind: &Bind| {
                target.starts_with(&bind.target) || tmpfs.target.starts_with(&bind.target)
            };
            if target == tmpfs.target && !outer.iter().any(holds_it) {
                continue;
            }

            let origin = folder.join(binds.len().to_string());
            files::remove_if_present(&origin)?;
            std::fs::create_dir_all(&origin)?;
            binds.push(Bind {
                origin,
                target,
                is_read_only: tmpfs.is_read_only,
            });
        }
        Ok(binds)
    }

    pub(super) fn plan_file(&self, position: usize) -> PathBuf {
        self.directory(position).with_extension("plan")
    }

    /// Returns the command that starts a service. Without `needs_copy`, the service finds its files as it left them,
    /// unless a wipe has removed its data directory.
    pub(super) async fn container(
        &self,
        service: &Isolated,
        position: usize,
        needs_copy: bool,
    ) -> io::Result<Command> {
        let files = service.program.files.clone().unwrap_or_default();
        let plan = Plan {
            root: self.root(position),
            shown: self.prepare_files(service, position, needs_copy).await?,
            mounts: self.mounts_of(service, position)?,
            hidden: task::run_blocking(move || files.folders_to_hide()).await?,
            hostname: service.isolation.hostname.clone(),
            directory: service.program.directory.clone(),
            is_root: !service.isolation.is_installed,
        };

        let network = service.networks.switch.network(position);
        let mut command = network.command(&plan, &self.plan_file(position))?;
        command.args(&service.isolation.command);
        self.set_variables(&mut command, service);
        Ok(command)
    }

    /// Returns the paths of the machine that the service sees.
    async fn prepare_files(
        &self,
        service: &Isolated,
        position: usize,
        needs_copy: bool,
    ) -> io::Result<Vec<PathBuf>> {
        let files = service.program.files.clone().unwrap_or_default();
        let first_word = service.isolation.command[0].clone();
        let root = self.root(position);

        let needs_copy = needs_copy || !self.directory(position).exists();
        if needs_copy {
            self.copy_files(&service.program, position, true).await?;
        }

        // A tmpfs that this skips gets a mount from `tmpfs_inside`.
        self.empty_tmpfs(&service.program, position).await?;

        let prepare = move || {
            if needs_copy {
                files.fill_volumes()?;
            }
            make_missing_origins(&files, &root)?;
            machine::show(&files, &root, &first_word)
        };
        task::run_blocking(prepare).await?
    }

    fn set_variables(&self, command: &mut Command, service: &Isolated) {
        Heir::Service.withhold_others(command);
        home::confine(command, Path::new("/"));

        // These name folders to which the service cannot write.
        for name in home::CACHES.iter().chain(&["TMPDIR"]) {
            command.env_remove(name);
        }

        let variables = &service.isolation.env;
        command.env("PYTHONUNBUFFERED", "1");
        command.envs(variables);
        if let Some(path) = with_own_directory(variables["PATH"].as_ref()) {
            command.env("PATH", path);
        }

        let files = service.program.files.as_ref();
        if let Some(tools) = files.and_then(|files| files.tools.as_ref()) {
            home::use_tools(command, tools);
        }
    }

    /// Returns what `docker exec` needs to start a further command inside a service.
    pub(in crate::external::processes) fn entrance(
        &self,
        position: usize,
    ) -> Result<Entrance, HostError> {
        let Some(service) = self.isolated(position) else {
            return Err(HostError::Refused(
                "a command inside a service needs private networks; \
                here it would change the files of your machine"
                    .to_owned(),
            ));
        };

        let present = self.services.get(position);
        if !present.is_some_and(|present| present.state.has_process()) {
            let id = &service.program.id;
            return Err(HostError::Refused(format!("{id} is not running")));
        }

        let network = service.networks.switch.network(position);
        Ok(Entrance {
            arguments: network.visit_arguments(&self.plan_file(position)),
            directory: service.program.directory.display().to_string(),
            variables: self.all_variables(&service),
        })
    }

    /// Returns the variables that the service's own process has.
    fn all_variables(&self, service: &Isolated) -> BTreeMap<String, String> {
        let mut command = Command::new("");
        self.set_variables(&mut command, service);

        let mut variables: BTreeMap<_, _> = std::env::vars_os().collect();
        for (name, value) in command.as_std().get_envs() {
            match value {
                Some(value) => variables.insert(name.to_owned(), value.to_owned()),
                None => variables.remove(name),
            };
        }

        let texts = variables.into_iter().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        texts.collect()
    }
}
