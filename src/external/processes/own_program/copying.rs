//! Gives a program its files before it starts.
//!
//! A revived node finds its copy as it left it, unless a wipe has removed it. Each tmpfs is empty. Only under `cluster compose`
//! does each start bring the bind mounts up to date.

use std::path::PathBuf;
use std::{fs, io};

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
        run_blocking(move || files.empty_tmpfs(&root, &data)).await?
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
