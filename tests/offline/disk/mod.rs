//! Disks: after any crash, acknowledged data is there, and no other data.

mod corrupt_files;
mod crashes;
mod damage;
mod preallocation;
mod sync_before_ack;

use std::path::{Path, PathBuf};

use tempfile::TempDir;

/// The directory of a node in a data directory of its own.
struct Folder {
    data: TempDir,
    node: PathBuf,
}

impl Folder {
    fn path(&self) -> &Path {
        &self.node
    }
}

/// Creates a directory for a disk, in memory if possible. Crashes are simulated here, so waiting for a real device
/// would only make the tests slow.
fn folder() -> Folder {
    let shared = Path::new("/dev/shm");
    let folder = match shared.is_dir() {
        true => TempDir::new_in(shared),
        false => TempDir::new(),
    };
    let data = folder.expect("a directory");
    let node = data.path().join("node-1");
    std::fs::create_dir(&node).expect("a directory");
    Folder { data, node }
}
