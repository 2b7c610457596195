//! Prepares the files, the mounts and the variables of a service, and makes the command that enters them.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use tokio::process::Command;

use super::{Private, isolation, text};
use crate::hosts::engines::node::{Environment, remove_unset};
use crate::hosts::engines::own_program::with_own_directory;
use crate::hosts::student::{BorrowedVolume, RealMount, StudentNode, files, home, machine};
use crate::model::engine::EngineError;
use crate::model::wire::services::Entrance;
use crate::os::namespaces::{Bind, Plan};

/// A container does not have these variables of the user's shell.
const SHELL_VARIABLES: [&str; 8] = [
    "DATA_DIR",
    "HTTPS_PROXY",
    "https_proxy",
    "OLDPWD",
    "PORT",
    "PWD",
    "TMPDIR",
    "XDG_RUNTIME_DIR",
];

impl Environment {
    fn origin_of(&self, volume: &BorrowedVolume) -> PathBuf {
        files::within(&self.root(volume.owner), &volume.path_at_owner)
    }

    /// Makes all volumes before any service starts, because services may share them.
    pub(in crate::hosts::engines) fn make_volumes(&self) -> io::Result<()> {
        if self.private.is_none() {
            return Ok(());
        }

        for service in self.services.all() {
            for volume in &isolation(&service.description).borrowed {
                std::fs::create_dir_all(self.directory(volume.owner))?;
                std::fs::create_dir_all(self.origin_of(volume))?;
            }
            if let Some(files) = &service.description.files {
                files.fill_volumes()?;
            }
        }
        Ok(())
    }

    /// Empties the real volumes of a node. Its copies go with its data directory.
    pub(in crate::hosts::engines) fn wipe_volumes(&self, position: usize) -> io::Result<()> {
        let Some(service) = self.services.get(position) else {
            return Ok(());
        };

        let files = service.description.files.iter();
        files
            .flat_map(|files| &files.real_mounts)
            .try_for_each(RealMount::wipe)
    }

    fn mounts_of(&self, service: &StudentNode) -> Vec<Bind> {
        let borrowed = isolation(service).borrowed.iter();
        let mut all = Vec::from_iter(borrowed.map(|volume| Bind {
            origin: self.origin_of(volume),
            target: volume.target.clone(),
            is_read_only: false,
        }));

        let real = service.files.iter().flat_map(|files| &files.real_mounts);
        all.extend(real.map(|mount| Bind {
            origin: mount.origin.clone(),
            target: mount.target.clone(),
            is_read_only: mount.is_read_only,
        }));
        all
    }

    pub(super) fn plan_file(&self, position: usize) -> PathBuf {
        self.directory(position).with_extension("plan")
    }

    /// Returns the command that starts a service. Without `needs_copy`, the service finds its files as it left them,
    /// unless a wipe has removed its data directory.
    pub(super) async fn container(
        &self,
        private: &Private,
        position: usize,
        needs_copy: bool,
    ) -> io::Result<Command> {
        let service = self.services.description(position);
        let plan = Plan {
            root: self.root(position),
            shown: self.prepare_files(position, needs_copy).await?,
            mounts: self.mounts_of(&service),
            hostname: isolation(&service).hostname.clone(),
            directory: service.directory.clone(),
            is_root: !isolation(&service).is_installed,
        };

        let network = private.switch.network(position);
        let mut command = network.command(&plan, &self.plan_file(position))?;
        command.args(service.command.iter().map(text));
        self.set_variables(&mut command, &service);
        Ok(command)
    }

    /// Returns the paths of the machine that the service sees.
    async fn prepare_files(&self, position: usize, needs_copy: bool) -> io::Result<Vec<PathBuf>> {
        let service = self.services.description(position);
        let root = self.root(position);
        let data = self.directory(position);

        let prepare = move || {
            let files = service.files.clone().unwrap_or_default();
            if needs_copy || !data.exists() {
                files.copy(&root, &data)?;
                files.fill_volumes()?;
            }
            machine::show(&files, &root, text(&service.command[0]))
        };
        tokio::task::spawn_blocking(prepare).await?
    }

    fn set_variables(&self, command: &mut Command, service: &StudentNode) {
        remove_unset(command, &self.spec.recipe.processes[0]);
        home::confine(command, Path::new("/"));
        for name in SHELL_VARIABLES.iter().chain(&home::CACHES) {
            command.env_remove(name);
        }

        command.env("PYTHONUNBUFFERED", "1");
        command.envs(service.env.iter().map(|(name, value)| (name, text(value))));
        if let Some(path) = with_own_directory(text(&service.env["PATH"]).as_ref()) {
            command.env("PATH", path);
        }
        if let Some(tools) = service
            .files
            .as_ref()
            .and_then(|files| files.tools.as_ref())
        {
            home::use_tools(command, tools);
        }
    }

    pub(in crate::hosts::engines) fn entrance(
        &self,
        position: usize,
    ) -> Result<Entrance, EngineError> {
        let Some(private) = &self.private else {
            return Err(EngineError::Refused(
                "a command inside a service needs private networks; here it would change the files of your machine".to_owned(),
            ));
        };
        let service = self
            .services
            .get(position)
            .expect("a private network has services");
        let description = &service.description;
        if !service.state.has_process() {
            return Err(EngineError::Refused(format!(
                "{} is not running",
                description.id
            )));
        }

        let network = private.switch.network(position);
        Ok(Entrance {
            arguments: network.visit_arguments(&self.plan_file(position)),
            directory: description.directory.display().to_string(),
            variables: self.all_variables(description),
        })
    }

    fn all_variables(&self, service: &StudentNode) -> BTreeMap<String, String> {
        let mut command = Command::new("");
        self.set_variables(&mut command, service);

        let mut variables = BTreeMap::from_iter(std::env::vars_os());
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
