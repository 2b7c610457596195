//! Brings the user's changes into a container, and keeps those of its service.
//!
//! A [`Manifest`] has the content of each file that we have copied. A start compares both sides with it:
//!
//! | the original | the copy | the start |
//! |---|---|---|
//! | is the same | anything, even deleted | leaves the copy alone |
//! | has changed | is the same, or deleted | copies the original |
//! | has changed | has changed too | saves the copy in `kept/+copies`, and copies the original |
//!
//! The manifest of the image lies in the container, and ends with it. The copy of a bind mount outlives its container, so
//! its manifest lies in the project's folder.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::containers::move_folder;
use super::manifest::{Content, Copied, Manifest};
use super::{Volumes, encoded};
use crate::external::compose::layers::refresh_copied_binds;
use crate::external::programs::files::within;
use crate::external::programs::{
    Copier, Entry, Files, Mount, OutputPath, Program, Scope, is_newer,
};
use crate::model::wire::services::SavedFile;

const IMAGE_MANIFEST: &str = ".cluster-copied";
pub(super) const MOUNT_MANIFESTS: &str = "copied";

/// One start of one container.
struct Update<'a> {
    volumes: &'a Volumes,
    service: &'a str,
    files: &'a Files,
    root: &'a Path,
    has_same_image: bool,
    saved: Vec<SavedFile>,
}

#[derive(PartialEq)]
enum Step {
    Keep,
    Replace,
    /// The service has probably not changed the copy, so we save it without a warning.
    BackUpAndReplace,
    SaveAndReplace,
}

impl Copier for Volumes {
    fn copy(
        &self,
        program: &Program,
        root: &Path,
        data: &Path,
        scope: Scope,
    ) -> io::Result<Vec<SavedFile>> {
        let service = program.alias.as_deref().unwrap_or_default();
        let mut files = program.files.as_deref().cloned().unwrap_or_default();
        refresh_copied_binds(&mut files);

        // No service starts without these, even if it has removed them.
        let needed = [program.directory.clone(), "/tmp".into()];
        files.outputs.extend(needed.map(OutputPath::Directory));

        let mut update = Update {
            volumes: self,
            service,
            files: &files,
            root,
            has_same_image: self.list()?.image_of(service) == Some(files.origin.image),
            saved: Vec::new(),
        };
        match scope {
            Scope::All => files.copy(root, data, Some(&mut || update.container()))?,
            Scope::Mounts => {
                files.update_snapshots(root)?;
                update.mounts(scope)?;
            }
        }
        Ok(update.saved)
    }
}

impl Volumes {
    pub(super) fn manifest_of(&self, service: &str, mount: &Mount) -> PathBuf {
        let source = self.common_folder(service, mount);
        let paths = format!("{}:{}", source.display(), mount.target.display());

        let name = format!(
            "{}@{:08x}",
            encoded(service),
            crc32fast::hash(paths.as_bytes())
        );
        self.folder.join(MOUNT_MANIFESTS).join(name)
    }
}

/// Whether [`Volumes::manifest_of`] can return a file with this name.
pub(super) fn is_manifest_name(name: &str) -> bool {
    name.split_once('@').is_some_and(|(_, checksum)| {
        checksum.len() == 8 && checksum.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}

impl Update<'_> {
    fn container(&mut self) -> io::Result<()> {
        let file = self.root.join(IMAGE_MANIFEST);
        let is_known = file.exists();

        let manifest = self.entries(None, &Manifest::read(&file))?;
        self.mounts(if is_known { Scope::Mounts } else { Scope::All })?;
        manifest.write(&file)
    }

    /// With [`Scope::All`], the copies may be new, so a missing file does not count as deleted.
    fn mounts(&mut self, scope: Scope) -> io::Result<()> {
        for (mount, source) in self.files.copied_binds() {
            let file = self.volumes.manifest_of(self.service, mount);
            let mut earlier = Manifest::read(&file);
            if scope == Scope::All {
                earlier.retain(|path| within(self.root, path).symlink_metadata().is_ok());
            }

            self.follow_deletions(&mount.target, source, &earlier)?;
            self.entries(Some(&mount.target), &earlier)?.write(&file)?;
        }
        Ok(())
    }

    fn follow_deletions(
        &mut self,
        mount: &Path,
        source: &Path,
        earlier: &Manifest,
    ) -> io::Result<()> {
        for (path, copied) in earlier.inner_first() {
            let is_deleted =
                !self.files.contains(path) && self.files.lacks_source(path, mount, source);
            if !is_deleted || self.obstacle(path).is_some() {
                continue;
            }

            let target = within(self.root, path);
            match Content::at(&target) {
                Content::Absent => {}
                // It stays if it has files of the service.
                Content::Directory => fs::remove_dir(target).unwrap_or_default(),
                present if present == copied.written => fs::remove_file(target)?,
                _ => self.save(path)?,
            }
        }
        Ok(())
    }

    /// Updates one mount, or else the image. Returns its new manifest.
    fn entries(&mut self, mount: Option<&Path>, earlier: &Manifest) -> io::Result<Manifest> {
        let mut manifest = Manifest::default();

        for (path, entry) in self.files.entries() {
            if self.files.mount_of(path) == mount && self.files.has_original(path, entry) {
                manifest.insert(path, self.entry(path, entry, earlier.get(path))?);
            }
        }
        Ok(manifest)
    }

    fn entry(&mut self, path: &Path, entry: &Entry, earlier: Option<Copied>) -> io::Result<Copied> {
        let target = within(self.root, path);
        let mut wanted = Copied::of(self.files, path, entry, self.root);
        let obstacle = self.obstacle(path);
        let present = match obstacle {
            Some(_) => Content::Other,
            None => Content::at(&target),
        };

        let is_new = earlier.is_none() && present == Content::Absent;
        if self.files.is_of_later_image(path, entry) && !is_new
            || wanted.original == Content::Absent
        {
            return Ok(earlier.unwrap_or(wanted));
        }

        let step = match earlier {
            Some(earlier) if earlier.original == wanted.original => {
                wanted.written = earlier.written;
                Step::Keep
            }
            _ if present == wanted.original => Step::Keep,
            _ if present == Content::Absent => Step::Replace,
            Some(earlier) if present == earlier.written => Step::Replace,
            Some(_) => Step::SaveAndReplace,
            None => self.guess(path, entry),
        };

        if step == Step::Keep {
            if let Entry::File(origin) = entry
                && matches!(present, Content::File { .. })
            {
                self.follow_metadata(path, origin, present, earlier, wanted)?;
            }
            return Ok(wanted);
        }

        if self.make_room(obstacle.unwrap_or(path), present, step)? {
            fs::create_dir_all(target.parent().unwrap_or(self.root))?;
            self.files
                .place(path, entry, &target, self.root, self.root)?;
            wanted.written = Content::at(&target);
        }
        Ok(wanted)
    }

    fn follow_metadata(
        &self,
        path: &Path,
        origin: &Path,
        present: Content,
        earlier: Option<Copied>,
        wanted: Copied,
    ) -> io::Result<()> {
        let target = within(self.root, path);
        let is_mounted = self.files.mount_of(path).is_some();
        if is_mounted && present == wanted.written {
            // `make` compares these times, and so does `down`.
            File::open(&target)?.set_modified(origin.metadata()?.modified()?)?;
        }

        let has_new_mode = earlier.map_or(is_mounted || !self.has_same_image, |earlier| {
            earlier.mode != wanted.mode
        });
        if has_new_mode {
            fs::set_permissions(&target, Permissions::from_mode(wanted.mode))?;
        }
        Ok(())
    }

    /// Decides by the times for a file that no manifest has: an earlier version has copied it, or the service has made it.
    fn guess(&self, path: &Path, entry: &Entry) -> Step {
        let target = within(self.root, path);
        let Ok(copy) = target.symlink_metadata() else {
            return Step::Keep;
        };
        let is_mounted = self.files.mount_of(path).is_some();
        let may_be_edited = is_mounted || !self.has_same_image;

        // A copied file has the time of its original, which is older than the copy itself.
        let times = copy.modified().ok().zip(copy.created().ok());
        let is_written = times.is_none_or(|(modified, created)| modified >= created);

        match entry {
            _ if self.obstacle(path).is_some() => Step::Keep,
            Entry::File(origin)
                if !is_newer(origin, &copy, self.files.mount_of(path) == Some(path)) =>
            {
                Step::Keep
            }
            Entry::File(_) if !is_written => Step::BackUpAndReplace,
            Entry::File(_) if may_be_edited => Step::SaveAndReplace,
            Entry::InnerLink(_) if copy.is_symlink() => Step::Replace,
            Entry::Link(other) if copy.is_symlink() && (may_be_edited || other.is_absolute()) => {
                Step::Replace
            }
            _ => Step::Keep,
        }
    }

    /// Returns whether `path` is free now.
    fn make_room(&mut self, path: &Path, present: Content, step: Step) -> io::Result<bool> {
        let target = within(self.root, path);
        let mut mounts = self.files.mounts.iter();

        match present {
            Content::Absent => {}
            Content::Directory if fs::remove_dir(&target).is_ok() => {}
            Content::Directory if mounts.any(|mount| mount.target.starts_with(path)) => {
                return Ok(false);
            }
            Content::File { .. } | Content::Link(_) if step == Step::Replace => {
                fs::remove_file(target)?
            }
            _ if step == Step::BackUpAndReplace => {
                self.volumes.save_for_user(&target, self.service, path)?
            }
            _ => self.save(path)?,
        }
        Ok(true)
    }

    /// Returns a file or a link that the service has put in place of a folder above `path`. A link may leave the copy.
    fn obstacle<'p>(&self, path: &'p Path) -> Option<&'p Path> {
        let is_no_folder = |above: &&Path| {
            let found = within(self.root, above).symlink_metadata();
            found.is_ok_and(|found| !found.is_dir())
        };
        path.ancestors().skip(1).filter(is_no_folder).last()
    }

    fn save(&mut self, path: &Path) -> io::Result<()> {
        let place = self.volumes.place_for_saved(self.service, path);
        move_folder(&within(self.root, path), &place)?;

        let mut binds = self.files.copied_binds();
        let in_mount = binds
            .find_map(|(mount, source)| Some(source.join(path.strip_prefix(&mount.target).ok()?)));
        let original = match self.files.get(path) {
            Some(Entry::File(origin)) => origin,
            _ => in_mount.as_deref().unwrap_or(path),
        };

        self.saved.push(SavedFile {
            original: self.volumes.shown(original),
            place: self.volumes.shown(&place),
        });
        Ok(())
    }
}
