//! Opens the external volumes that an earlier version took for volumes of the project.
//!
//! That version knew only `external: true`. With `external: "true"` or `external: {name: orders}`, it kept the data
//! where `down -v` removes it. So the first start moves that folder:
//!
//! ```text
//! volumes/db ──▶ kept/orders
//! ```

use std::io;
use std::path::{Path, PathBuf};

use super::containers::move_folder;
use super::places::Use;
use super::records::List;
use super::{NAMED, Volumes, encoded, with_part};
use crate::external::programs::mounts::is_empty;

impl Volumes {
    /// All volumes must be in their folders. `stored` is the list of the last start.
    pub(super) fn move_misread_volumes(&self, uses: &[Use], stored: &mut List) -> io::Result<()> {
        for used in uses {
            let Some(former) = misread_folder(used) else {
                continue;
            };

            let common = self.common_folder(used.service, used.mount);
            let own = with_part(&common, used.service);
            self.move_to_empty(&with_part(&former, used.service), &own)?;

            if self.move_to_empty(&former, &common)?
                && let Some(holder) = stored.holders.remove(&former)
            {
                stored.holders.insert(common, holder);
            }
        }
        Ok(())
    }

    /// Names each former folder that had to stay, because the external volume has data too.
    pub(super) fn describe_misread_volumes(&self, uses: &[Use]) -> Vec<String> {
        let mut folders = Vec::from_iter(uses.iter().filter_map(misread_folder));
        folders.retain(|folder| !is_empty(&self.folder.join(folder)));
        folders.sort();
        folders.dedup();

        let describe = |folder: &PathBuf| {
            let folder = self.shown(&self.folder.join(folder));
            format!(
                "note: {folder} has earlier data of a volume that is external now; take what you need, and remove that directory"
            )
        };
        folders.iter().map(describe).collect()
    }

    /// Returns whether the folder has moved.
    fn move_to_empty(&self, from: &Path, to: &Path) -> io::Result<bool> {
        let to = self.folder.join(to);
        if !self.has(from) || !is_empty(&to) {
            return Ok(false);
        }

        move_folder(&self.folder.join(from), &to)?;
        Ok(true)
    }
}

fn misread_folder(used: &Use) -> Option<PathBuf> {
    let name = used.mount.former_name.as_ref()?;
    Some(Path::new(NAMED).join(encoded(name)))
}
