//! Removes what a service has stored.
//!
//! `down -v`, `rm` and a wipe all remove volumes through [`remove_volumes`], which spares what belongs to the user.
//! [`Files::remove_copy`] removes the other files of one service, as Docker removes a container. A volume may lie among
//! those, so it walks through the copy and spares each one.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::files::{Entry, Files, remove_all, within};
use super::mounts::{Mount, Owner, Source};

/// A folder of the machine that holds a volume.
pub(crate) struct StoredVolume {
    pub(crate) source: Source,
    /// For the user, such as `volume orders`.
    pub(crate) description: String,
    pub(crate) folder: PathBuf,
}

impl StoredVolume {
    pub(crate) fn anonymous(service: &str, target: &Path, folder: PathBuf) -> StoredVolume {
        StoredVolume {
            source: Source::Anonymous,
            description: format!("the anonymous volume of {service} at {}", target.display()),
            folder,
        }
    }

    fn of_mount(service: &str, mount: &Mount, folder: PathBuf) -> StoredVolume {
        let description = match &mount.source {
            Source::Anonymous => return StoredVolume::anonymous(service, &mount.target, folder),
            Source::Named(name) | Source::External(name) => format!("volume {name}"),
            Source::Bind(path) => format!("the copy of {} in {service}", path.display()),
        };

        StoredVolume {
            source: mount.source.clone(),
            description,
            folder,
        }
    }

    fn is_ours(&self) -> bool {
        matches!(self.source, Source::Named(_) | Source::Anonymous)
    }
}

/// Empties each volume that is neither external nor a bind mount, and then calls `say` with its description. The folder
/// itself stays, because another service may have mounted it.
pub(crate) fn remove_volumes(volumes: &[StoredVolume], say: &dyn Fn(&str)) -> io::Result<()> {
    for volume in volumes.iter().filter(|volume| volume.is_ours()) {
        // A link leads to a folder that is not ours.
        if volume.folder.is_symlink() || !volume.folder.is_dir() {
            continue;
        }

        open_to_user(&volume.folder)?;
        empty_except(&volume.folder, &[])?;
        say(&volume.description);
    }
    Ok(())
}

/// Lets the user empty or move `path`, if that is a folder. As root of its namespace, a node may have closed it.
pub(crate) fn open_to_user(path: &Path) -> io::Result<()> {
    let found = path.symlink_metadata()?;
    if !found.is_dir() {
        return Ok(());
    }

    let mode = found.permissions().mode() | 0o700;
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum AnonymousVolumes {
    Keep,
    Remove,
}

impl Files {
    /// Returns the real mounts that are the disk of `service` alone.
    pub(crate) fn own_volumes(&self, service: &str) -> Vec<StoredVolume> {
        let mounts = self.mounts.iter().zip(&self.real_mounts);
        let own = mounts.filter(|(_, real)| real.owner == Owner::Node);

        own.map(|(mount, real)| StoredVolume::of_mount(service, mount, real.origin.clone()))
            .collect()
    }

    /// Describes what a wipe removes besides the files of the container. Without real mounts, all lies among those.
    pub(crate) fn describe_wipe(&self, service: &str) -> Vec<String> {
        let mut volumes = self.own_volumes(service);
        volumes.retain(StoredVolume::is_ours);

        if self.real_mounts.is_empty() {
            let written = self.mounts.iter().filter(|mount| !mount.is_read_only);
            volumes.extend(written.map(|it| StoredVolume::of_mount(service, it, PathBuf::new())));
        }
        volumes.into_iter().map(|it| it.description).collect()
    }

    /// Returns an external volume that lies among the files of the container, so that a wipe would remove it.
    pub(crate) fn enclosed_external_volume(&self) -> Option<&str> {
        let mut copies = self.mounts.iter().filter(|_| self.real_mounts.is_empty());
        copies.find_map(|mount| match &mount.source {
            Source::External(name) => Some(name.as_str()),
            _ => None,
        })
    }

    /// Whether [`forget_root`](Self::forget_root) may replace the file at `path`.
    fn may_name_root(&self, path: &Path) -> bool {
        !self.is_root() && path.parent().is_some_and(|parent| parent.ends_with("bin"))
    }

    /// Follows a move of the copy to `root`. Its scripts may name the former path, so we write them again.
    pub(crate) fn forget_root(&self, root: &Path) -> io::Result<()> {
        for (path, entry) in self.entries() {
            let is_in_volume = |mount: &Mount| mount.holds_data && path.starts_with(&mount.target);
            if !self.may_name_root(path)
                || !matches!(entry, Entry::File(_))
                || self.mounts.iter().any(is_in_volume)
            {
                continue;
            }

            let copy = within(root, path);
            if copy.canonicalize().is_ok_and(|real| real == copy) && names_folder_above(&copy, root)
            {
                fs::remove_file(&copy)?;
                self.place(path, entry, &copy, root, root)?;
            }
        }
        Ok(())
    }

    /// `root` is the copy, and `data` the data directory beside it. Both folders stay, so that this is no wipe.
    pub(crate) fn remove_copy(
        &self,
        service: &str,
        root: &Path,
        data: &Path,
        anonymous: AnonymousVolumes,
    ) -> io::Result<()> {
        let goes = |mount: &Mount| {
            mount.source == Source::Anonymous && anonymous == AnonymousVolumes::Remove
        };
        let real = self.mounts.iter().zip(&self.real_mounts);
        let real = real.filter(|(mount, _)| goes(mount));
        let real =
            real.map(|(mount, real)| StoredVolume::of_mount(service, mount, real.origin.clone()));
        // The command `rm` has detached the data that must stay.
        remove_volumes(&Vec::from_iter(real), &|_| ())?;

        let volumes = self.mounts.iter().filter(|mount| !goes(mount));
        let volumes = Vec::from_iter(volumes.filter(|mount| holds_written_files(mount)));
        let places = volumes.iter().map(|volume| within(root, &volume.target));
        empty_except(root, &Vec::from_iter(places))?;

        let Some(data_path) = self.data_path() else {
            return empty_except(data, &[]);
        };
        if volumes
            .iter()
            .any(|volume| data_path.starts_with(&volume.target))
        {
            return Ok(());
        }

        // A volume may also lie inside the data directory.
        let inner = volumes
            .iter()
            .filter_map(|volume| volume.target.strip_prefix(data_path).ok());
        empty_except(data, &Vec::from_iter(inner.map(|path| data.join(path))))
    }
}

/// Whether `script` has the path of the folder in which all copies lie.
fn names_folder_above(script: &Path, root: &Path) -> bool {
    let folder = root.parent().unwrap_or(root).to_string_lossy();
    fs::read_to_string(script).is_ok_and(|text| text.contains(&*folder))
}

/// The copy of a writable bind mount may hold the only copy of what the service wrote there.
fn holds_written_files(mount: &Mount) -> bool {
    mount.holds_data || !mount.is_read_only
}

pub(crate) fn empty_except(folder: &Path, kept: &[PathBuf]) -> io::Result<()> {
    if !folder.exists() || kept.iter().any(|place| place == folder) {
        return Ok(());
    }

    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let path = entry.path();
        let is_folder = entry.file_type()?.is_dir();
        let leads_to_volume = kept.iter().any(|place| place.starts_with(&path));

        match (is_folder, leads_to_volume) {
            (true, true) => empty_except(&path, kept)?,
            (true, false) => remove_all(&path)?,
            (false, true) => {}
            (false, false) => fs::remove_file(&path)?,
        }
    }
    Ok(())
}
