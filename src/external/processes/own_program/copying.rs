//! Gives a program its files before it starts.
//!
//! A revived node finds its copy as it left it, unless a wipe has removed it. Each tmpfs is empty. Only under `cluster compose`
//! does each start bring the bind mounts up to date.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::base::debug_log::OrLog;
use crate::base::task::run_blocking;
use crate::external::processes::node::Environment;
use crate::external::programs::files::remove_if_present;
use crate::external::programs::{Program, Scope};
use crate::hosts::cluster::warnings::Warning;

impl Environment {
    /// Removes the copy of a node, with the volumes among its files.
    pub(in crate::external::processes) async fn remove_files(
        &self,
        position: usize,
    ) -> io::Result<()> {
        let root = self.root(position);
        run_blocking(move || remove_if_present(&root)).await?
    }

    /// Returns the targets that keep their files, because a link leads to them.
    pub(in crate::external::processes) async fn empty_tmpfs(
        &self,
        program: &Program,
        position: usize,
    ) -> io::Result<Vec<PathBuf>> {
        let with_tmpfs = program
            .files
            .as_ref()
            .filter(|files| !files.tmpfs.is_empty());
        let Some(files) = with_tmpfs.cloned() else {
            return Ok(Vec::new());
        };

        let root = self.root(position);
        let data = self.directory(position);

        // `cluster compose` keeps its volumes apart from the files of a container.
        let may_find_volume = !self.spec.only_runs() && self.emptied.lock().insert(position);
        let refuge = may_find_volume.then(|| unused_refuge(&data));

        let own_refuge = refuge.clone();
        let empty = move || files.empty_tmpfs(&root, &data, own_refuge.as_deref());
        let skipped = run_blocking(empty).await??;

        if let Some(refuge) = refuge.filter(|refuge| refuge.exists()) {
            (self.notify)(format!(
                "a tmpfs of {} starts empty, so the files that were there have moved to {}",
                self.spec.id(position),
                refuge.display()
            ));
        }
        Ok(skipped)
    }

    /// Call this after the last process has ended. The next cluster in this data directory then has nothing to move.
    pub(in crate::external::processes) async fn empty_used_tmpfs(&self) {
        let positions = self.emptied.lock().clone();

        for position in positions {
            if let Some(program) = self.program(position) {
                let emptied = self.empty_tmpfs(&program, position).await;
                emptied.map(drop).or_log("empty a tmpfs");
            }
        }
    }

    pub(in crate::external::processes) async fn copy_files(
        &self,
        program: &Program,
        position: usize,
        needs_copy: bool,
    ) -> io::Result<()> {
        let root = self.root(position);
        let data = self.directory(position);
        let scope = if needs_copy || !data.exists() {
            Scope::All
        } else {
            Scope::Mounts
        };

        let Some(copier) = self.spec.copier.clone() else {
            return match program.files.clone() {
                Some(files) if scope == Scope::All => {
                    run_blocking(move || files.copy(&root, &data, None)).await?
                }
                _ => fs::create_dir_all(data),
            };
        };

        let service = program.alias.clone().unwrap_or_default();
        let program = program.clone();
        let saved = run_blocking(move || copier.copy(&program, &root, &data, scope)).await??;

        for file in saved {
            let service = service.clone();
            // `warn` would keep only the first one.
            self.warnings
                .send_modify(|all| all.push(Warning::Conflict { service, file }));
        }
        Ok(())
    }
}

/// Returns a path such as `node-1.before-tmpfs-1`, beside the data directory of that node.
fn unused_refuge(data: &Path) -> PathBuf {
    let mut paths =
        (1..u32::MAX).map(|number| data.with_extension(format!("before-tmpfs-{number}")));
    paths.find(|path| !path.exists()).unwrap_or_default()
}
