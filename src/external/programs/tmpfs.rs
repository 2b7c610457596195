//! Empties the folders that stand for the tmpfs mounts of a container.
//!
//! A tmpfs is an ordinary folder among the files of a node, or in its data directory. Docker mounts a new one at each
//! start, so we empty ours before each start, however the last process has ended.
//!
//! Only the contents of the tmpfs go. A volume or a bind mount inside it stays, and no link is followed: a service can
//! make one that leads to its volume, or to the user's files.
//!
//! In a data directory, the folder may have stood for a volume before the user edited the Compose file. So the files
//! that a first start finds there are moved away instead.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::files::{Entry, Files, OutputPath, remove_if_present};

/// The files of one node on the disk.
struct Disk<'a> {
    files: &'a Files,
    root: &'a Path,
    data: &'a Path,
    /// The path of the container for which `data` stands.
    data_path: Option<&'a Path>,
    /// Gets the files that would be removed.
    refuge: Option<&'a Path>,
}

impl Files {
    /// Empties each tmpfs of the copy at `root`. Returns the targets that it has skipped, because a link leads to them.
    ///
    /// With a `refuge`, the files move there, under their paths in the container.
    pub(crate) fn empty_tmpfs(
        &self,
        root: &Path,
        data: &Path,
        refuge: Option<&Path>,
    ) -> io::Result<Vec<PathBuf>> {
        let disk = Disk {
            files: self,
            root,
            data,
            data_path: self.data_path(),
            refuge,
        };

        let mut skipped = Vec::new();
        for target in self.tmpfs.iter().map(|tmpfs| &tmpfs.target) {
            // What the copy has below a real mount belongs to the container.
            if self.real_mount_of(target).is_some() {
                continue;
            }

            if disk.has_link_above(target) {
                skipped.push(target.clone());
            } else {
                disk.empty_tmpfs(target)?;
            }
        }
        Ok(skipped)
    }
}

impl Disk<'_> {
    /// Returns the folder of the machine that holds `path`, and the way from there.
    fn locate<'p>(&self, path: &'p Path) -> (&Path, &'p Path) {
        match self.data_path.and_then(|data| path.strip_prefix(data).ok()) {
            Some(inside) => (self.data, inside),
            None => (self.root, path.strip_prefix("/").unwrap_or(path)),
        }
    }

    fn has_link_above(&self, path: &Path) -> bool {
        let (base, inside) = self.locate(path);
        let mut above = inside.ancestors().skip(1);
        above.any(|folder| folder != Path::new("") && base.join(folder).is_symlink())
    }

    fn empty_tmpfs(&self, target: &Path) -> io::Result<()> {
        self.empty(target)?;

        // The copy has only a link to the data directory, which belongs to the tmpfs unless a volume lies in between.
        if let Some(data) = self.data_path
            && data.starts_with(target)
            && self.files.mount_of(data) == self.files.mount_of(target)
        {
            self.empty(data)?;
        }
        Ok(())
    }

    fn empty(&self, directory: &Path) -> io::Result<()> {
        if self.is_mount(directory) {
            return Ok(());
        }

        // The service may have replaced the folder by a link or a file.
        let (base, inside) = self.locate(directory);
        let place = base.join(inside);
        if !place.symlink_metadata().is_ok_and(|found| found.is_dir()) {
            self.discard(directory)?;
            return fs::create_dir_all(place);
        }

        for entry in fs::read_dir(place)? {
            let path = directory.join(entry?.file_name());

            if self.is_mount(&path) || self.is_our_file(&path) {
                continue;
            }
            if self.is_our_directory(&path) {
                self.empty(&path)?;
            } else {
                self.discard(&path)?;
            }
        }
        Ok(())
    }

    fn discard(&self, path: &Path) -> io::Result<()> {
        let (base, inside) = self.locate(path);
        let place = base.join(inside);
        let Some(refuge) = self.refuge.filter(|_| place.symlink_metadata().is_ok()) else {
            return remove_if_present(&place);
        };

        let saved = refuge.join(path.strip_prefix("/").unwrap_or(path));
        fs::create_dir_all(saved.parent().unwrap_or(refuge))?;
        fs::rename(place, saved)
    }

    fn is_mount(&self, path: &Path) -> bool {
        self.files.mount_of(path) == Some(path)
    }

    /// Examples are `/etc/hosts`, and the link to the data directory.
    fn is_our_file(&self, path: &Path) -> bool {
        self.files
            .get(path)
            .is_some_and(|entry| *entry != Entry::Directory)
    }

    /// Whether the first start has found this directory, or a mount lies in it.
    fn is_our_directory(&self, path: &Path) -> bool {
        let needs_it = |output: &OutputPath| match output {
            OutputPath::Directory(directory) => directory.starts_with(path),
            OutputPath::Unmade(file) => file.starts_with(path) && file != path,
        };

        self.files.is_directory(path)
            || self.files.outputs.iter().any(needs_it)
            || self
                .files
                .mounts
                .iter()
                .any(|mount| mount.target.starts_with(path))
    }
}
