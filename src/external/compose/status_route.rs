//! Decides whether `cluster compose` may ask a service for the chapter's status.
//!
//! `GET /status` can crash a hand-written server that expects another protocol. So a service is not asked if we can
//! read its code, and that code does not mention the status. `--contract chapter` asks in any case.

use std::fs;
use std::path::{Path, PathBuf};

use super::container::{CODE_ENDINGS, Container};
use super::service::DeclaredService;
use crate::os::text_file;

const MAX_FILES: usize = 2000;
const OTHER_ENDINGS: [&str; 8] = ["c", "cjs", "cpp", "cs", "ex", "kt", "php", "rs"];
const FOREIGN_FOLDERS: [&str; 5] = ["node_modules", "site-packages", "target", "vendor", "venv"];

pub(super) fn may_exist(service: &DeclaredService, container: &Container) -> bool {
    if container.server.is_some() {
        return false;
    }
    if container.command.join(" ").contains("cluster node") {
        return true;
    }

    let context = service.build.iter().map(|build| build.context.clone());
    let binds = service
        .volumes
        .iter()
        .filter_map(|volume| volume.source.clone());
    let files = code_files(context.chain(binds).collect());
    let texts = Vec::from_iter(
        files
            .iter()
            .filter_map(|file| text_file::read_small(file).ok()),
    );

    let mentions = |word: &str| texts.iter().any(|text| text.contains(word));
    let has_route = ["/status", "totalKeys", "total_keys"]
        .into_iter()
        .any(mentions);
    let has_role = mentions("role") || mentions("Role");
    texts.is_empty() || (has_route && has_role)
}

/// Returns the files of code in and below the paths `unread`, or none if there are too many to look at.
fn code_files(mut unread: Vec<PathBuf>) -> Vec<PathBuf> {
    let mut files = Vec::new();

    for _ in 0..MAX_FILES {
        let Some(path) = unread.pop() else {
            return files;
        };

        if is_code(&path) {
            files.push(path);
        } else if let Ok(entries) = fs::read_dir(&path) {
            let paths = entries.flatten().map(|entry| entry.path());
            unread.extend(paths.filter(|path| !is_foreign(path)));
        }
    }

    // The route could be in the part of the code that we have not seen.
    Vec::new()
}

fn is_code(path: &Path) -> bool {
    let ending = path.extension().unwrap_or_default();
    let mut known = CODE_ENDINGS.iter().chain(&OTHER_ENDINGS);
    known.any(|known| ending == *known) && path.is_file()
}

fn is_foreign(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with('.') || FOREIGN_FOLDERS.contains(&&*name)
}
