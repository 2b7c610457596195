//! Gives each named volume its own folder.
//!
//! A volume is known by its full name, but its folder has the name that the user has written. The key `data` of the
//! project `shop` and a `name: data` are two volumes, so the later one gets a number. `names.json` remembers that:
//!
//! ```json
//! {"shop_data": "data", "data": "data.2"}
//! ```
//!
//! Earlier versions had no such file. Their folders stay where they are, and go to the first volume that asks for them.

use std::collections::BTreeMap;
use std::io;

use super::Volumes;
use crate::external::compose::{PROJECT_NAME, Project};
use crate::external::programs::Source;

pub(super) const NAMES: &str = "names.json";

#[derive(Clone)]
pub(in crate::external::compose) struct VolumeName {
    /// Its `name`, or else its key.
    pub(in crate::external::compose) written: String,
    pub(in crate::external::compose) full: String,
}

impl Project {
    pub(in crate::external::compose) fn volume_name(&self, key: &str) -> VolumeName {
        if let Some(declared) = self.declared_volumes.get(key)
            && declared.has_name
            && let Source::Named(name) | Source::External(name) = &declared.source
        {
            return VolumeName {
                written: name.clone(),
                full: name.clone(),
            };
        }

        let project = self.variables.get(PROJECT_NAME).map_or("", String::as_str);
        VolumeName {
            written: key.to_owned(),
            full: format!("{project}_{key}"),
        }
    }

    /// Returns the declared volumes that are not external.
    pub(in crate::external::compose) fn volume_names(&self) -> Vec<VolumeName> {
        let declared = self.declared_volumes.iter();
        let own = declared.filter(|(_, volume)| matches!(volume.source, Source::Named(_)));
        own.map(|(key, _)| self.volume_name(key)).collect()
    }
}

impl Volumes {
    /// Whether an earlier version has made the folders.
    pub(in crate::external::compose) fn lacks_names(&self) -> bool {
        self.folder.exists() && !self.has(NAMES.as_ref())
    }

    /// Returns the names of the folders, by the full names of their volumes.
    pub(super) fn folder_names(&self) -> io::Result<BTreeMap<String, String>> {
        Ok(self.read_json(NAMES)?.unwrap_or_default())
    }

    /// Chooses a folder for each of the `volumes` that has none yet.
    pub(in crate::external::compose) fn assign_folders(
        &self,
        volumes: &[VolumeName],
    ) -> io::Result<()> {
        if !self.folder.exists() {
            return Ok(());
        }
        let mut folders = self.folder_names()?;

        for volume in volumes {
            let mut name = volume.written.clone();
            let mut number = 1;
            while folders.values().any(|taken| *taken == name) {
                number += 1;
                name = format!("{}.{number}", volume.written);
            }

            folders.entry(volume.full.clone()).or_insert(name);
        }
        self.write_json(NAMES, &folders)
    }
}
