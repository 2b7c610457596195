//! Runs the commands of a recipe that end: `prepare` before the first start of a process, and `setup` once all nodes
//! are up. A file marks each as done, so that a `--data-dir` never gets one twice.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::process::Command;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::external::processes::failure::{Cause, NodeFailure};
use crate::external::processes::node::NodeProcesses;
use crate::external::processes::programs::{
    create_directory, create_file, guardian_for, temporary_directory,
};
use crate::external::processes::recipe::ProcessRecipe;
use crate::os::process::{Guardian, describe_exit};

/// The results of `prepare-once` by the name of the process. All clusters of one command share them.
#[derive(Clone, Default)]
pub(super) struct Prepared(Arc<Mutex<BTreeMap<String, PreparedDirectory>>>);

struct PreparedDirectory {
    path: PathBuf,
    /// `None` if the directory belongs to a cluster.
    _guardian: Option<Arc<Guardian>>,
}

impl Prepared {
    pub(super) fn of(process: &str, path: PathBuf) -> Prepared {
        let directory = PreparedDirectory {
            path,
            _guardian: None,
        };
        Prepared(Arc::new(Mutex::new(
            [(process.to_owned(), directory)].into(),
        )))
    }
}

impl std::fmt::Debug for Prepared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Prepared")
    }
}

impl NodeProcesses {
    pub(super) async fn prepare(&self, recipe: &ProcessRecipe) -> Result<(), NodeFailure> {
        let (directory, mark) = (self.directory(), format!(".{}-is-prepared", recipe.name));
        if recipe.prepare.is_empty() || directory.join(&mark).exists() {
            return Ok(());
        }
        if recipe.prepare_once {
            let mut copy = Command::new("cp");
            copy.arg("-Rp")
                .arg(self.prepared(recipe).await?.join("."))
                .arg(&directory)
                .current_dir(&directory);
            self.run_to_end("prepare", recipe, copy).await?;
        } else {
            self.run_to_end(
                "prepare",
                recipe,
                self.command(recipe, &recipe.prepare, &directory)?,
            )
            .await?;
        }
        // The copy of another node has brought that node's mark.
        if directory.join(&mark).exists() {
            return Ok(());
        }
        self.mark(&directory.join(mark))
    }

    async fn prepared(&self, recipe: &ProcessRecipe) -> Result<PathBuf, NodeFailure> {
        let (user, mut all) = (
            self.environment.user,
            self.environment.spec.prepared.0.lock().await,
        );
        if let Some(prepared) = all.get(&recipe.name) {
            return Ok(prepared.path.clone());
        }
        let create = || -> std::io::Result<PreparedDirectory> {
            let guardian = guardian_for(user)?;
            let path = temporary_directory(&guardian, user)?.join(&recipe.name);
            create_directory(&path, user)?;
            Ok(PreparedDirectory {
                path,
                _guardian: Some(guardian),
            })
        };
        let prepared =
            create().map_err(|error| format!("cannot prepare {}: {error}", recipe.name))?;
        let path = prepared.path.clone();
        self.run_to_end(
            "prepare",
            recipe,
            self.command(recipe, &recipe.prepare, &path)?,
        )
        .await?;
        all.insert(recipe.name.clone(), prepared);
        Ok(path)
    }

    /// Runs `setup` in the directory of this node, with the environment of its last process.
    pub(super) async fn set_up(&self) -> Result<(), NodeFailure> {
        let (recipe, mark) = (
            &self.environment.spec.recipe,
            self.environment.layout.root.join(".is-set-up"),
        );
        let process = recipe
            .processes
            .last()
            .expect("a recipe has a port, and so a process");
        if recipe.setup.is_empty() || mark.exists() {
            return Ok(());
        }
        self.run_to_end(
            "setup",
            process,
            self.command(process, &recipe.setup, &self.directory())?,
        )
        .await?;
        self.mark(&mark)
    }

    fn mark(&self, path: &Path) -> Result<(), NodeFailure> {
        create_file(path, "", self.environment.user)
            .map_err(|error| self.problem(format!("cannot write {}: {error}", path.display())))
    }

    pub(super) async fn run_to_end(
        &self,
        field: &str,
        recipe: &ProcessRecipe,
        command: Command,
    ) -> Result<(), NodeFailure> {
        let environment = &self.environment;
        let failed = |what: String| Cause::Other(format!("the command `{field}` {what}"));
        let spawned = environment.guardian.spawn_as(command, environment.user);
        let mut process =
            spawned.map_err(|error| self.failure(failed(format!("cannot start: {error}"))))?;
        process.stdin = None;
        environment
            .output
            .capture(&self.id, &recipe.name, &mut process);
        let limit = environment.spec.recipe.timers.start;
        let what = match timeout(limit, process.exited()).await {
            Ok(status) if status.success() => return Ok(()),
            Ok(status) => describe_exit(status),
            Err(_) => format!("did not end within {}", humantime::format_duration(limit)),
        };
        process.kill().await;
        Err(self.with_output(recipe, failed(what)).await)
    }
}
