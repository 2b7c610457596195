//! Keeps the files of a container in view when it gains or loses an anonymous volume.
//!
//! In Docker, a `VOLUME` line counts only at a build. Here it counts at the next start, even for a container that stays.
//! So the files at its target move into a new volume, and out of a former one. The former one stays as a dangling
//! copy, because it must outlive the container.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use super::Volumes;
use super::containers::{move_contents, move_folder};
use super::folders::Folders;
use super::places::Use;
use super::records::List;
use crate::external::compose::building;
use crate::external::programs::files::draft;
use crate::external::programs::mounts::is_empty;
use crate::external::programs::{Files, Program, Source};

impl Volumes {
    /// The containers must have their numbers, and no volume may be lent.
    pub(super) fn follow_anonymous_volumes(
        &self,
        services: &[Program],
        uses: &[Use],
        list: &mut List,
    ) -> io::Result<()> {
        let mut anonymous = Vec::from_iter(
            uses.iter()
                .filter(|used| used.mount.source == Source::Anonymous),
        );

        for (position, service) in services.iter().enumerate() {
            let Some(name) = &service.alias else {
                continue;
            };
            let Some(files) = &service.files else {
                continue;
            };

            let own = anonymous.iter().filter(|used| used.service == name);
            let targets = BTreeSet::from_iter(own.map(|used| used.mount.target.clone()));
            let earlier = list.anonymous.insert(name.clone(), targets.clone());
            for target in earlier.unwrap_or_default().difference(&targets) {
                self.dissolve(name, target, files, &Folders::numbered(position))?;
            }
        }

        anonymous.retain(|used| !self.has(&self.folder_of(used.service, used.mount)));
        anonymous.sort_by_key(|used| Reverse(&used.target));
        anonymous.into_iter().try_for_each(|used| self.adopt(used))
    }

    fn adopt(&self, used: &Use) -> io::Result<()> {
        let mut folder = self.folder.join(self.folder_of(used.service, used.mount));
        folder.extend(&used.part);

        let mut places = [&used.target, &used.place].into_iter();
        match places.find(|place| self.has_files_at(place)) {
            Some(place) if folder.is_symlink() || is_empty(&folder) => {
                move_contents(&self.data().join(place), &folder)
            }
            _ => Ok(()),
        }
    }

    fn dissolve(
        &self,
        service: &str,
        target: &Path,
        files: &Files,
        container: &Folders,
    ) -> io::Result<()> {
        let data = self.data();
        let folder = self.folder.join(super::anonymous_folder(service, target));
        let place = container.place_of(target);
        if is_empty(&folder) || self.is_behind_link(&place) || !is_empty(&data.join(&place)) {
            return Ok(());
        }

        let draft = draft().tempdir_in(&self.folder)?;
        building::copy_tree(&folder, draft.path())?;
        move_folder(draft.path(), &self.place_for_dangling(&folder))?;
        move_folder(&folder, &data.join(place))?;

        // In a shared network, `DATA_DIR` lies beside the other files.
        let directory = data.join(&container.directory);
        if let Some(path) = files.data_path().filter(|path| path.starts_with(target))
            && self.has_files_at(&container.place_of(path))
            && is_empty(&directory)
        {
            move_folder(&data.join(container.place_of(path)), &directory)?;
        }
        Ok(())
    }

    fn has_files_at(&self, place: &Path) -> bool {
        let folder = self.data().join(place);
        !self.is_behind_link(place) && folder.is_dir() && !is_empty(&folder)
    }
}
