//! Does a `COPY`: selects its sources in the context or in a stage, and writes them into the root directory of an image.
//!
//! As in Docker, a directory stands for its contents, and directories merge. The image may have any symbolic link, so
//! each path is resolved inside its root.

use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use hmac_sha256::Hash;

use super::base::TOOLS;
use super::mount_points::MountPoints;
use crate::base::waiting::explain_wait;
use crate::external::compose::dockerfile::is_in_bin;
use crate::external::compose::dockerfile::mode::{self, Mode};
use crate::external::compose::dockerfile::steps::{CopyStep, is_base_directory};
use crate::external::compose::layers::{BuildContext, Omissions};
use crate::external::compose::service::Build;
use crate::external::compose::{paths, patterns};
use crate::external::namespaces::resolve_in;
use crate::external::programs::files::{remove_all, within};
use crate::external::programs::{Entry, Files, machine};
use crate::os::process::find_program;

/// An image installs its packages below these, and our build puts them into [`TOOLS`].
const PACKAGE_ROOTS: [&str; 3] = ["/usr/lib", "/usr/local", "/usr/bin"];

/// One file or directory that a source names.
enum Item {
    File {
        name: PathBuf,
        origin: PathBuf,
    },
    Directory {
        /// Each by its path from `/`.
        contents: Box<Files>,
        origin: PathBuf,
    },
    /// The packages of a stage, which keep their place.
    Packages(PathBuf),
}

#[derive(Default)]
pub(super) struct Selection {
    items: Vec<Item>,
    /// Each source at which Docker would fail, with the reason.
    pub(super) doubts: Vec<String>,
    pub(super) omissions: Omissions,
}

impl Item {
    fn file(path: &Path) -> Item {
        Item::File {
            name: path.file_name().unwrap_or_default().into(),
            origin: path.to_owned(),
        }
    }
}

impl Selection {
    pub(super) fn in_context(copy: &CopyStep, build: &Build) -> anyhow::Result<Selection> {
        let mut selection = Selection::default();
        for source in &copy.sources {
            let pattern = paths::in_context(&build.context, source);
            let is_pattern = paths::is_pattern(&pattern);
            let found = patterns::expand(&pattern);
            if found.is_empty() && !is_pattern {
                selection
                    .doubts
                    .push(format!("{source}, which does not exist"));
            }

            for path in found {
                let context = BuildContext::load(build)?;
                if is_pattern && context.is_ignored(&path) {
                    continue;
                }
                if is_pattern && context.is_needless(&path) {
                    selection.omissions.add_skipped(path);
                    continue;
                }

                // The user may have built such a source by hand.
                let is_ignored = context.is_ignored(&path);
                if is_ignored {
                    let doubt = format!("{source}, which .dockerignore would hide from Docker");
                    selection.doubts.push(doubt);
                }

                selection.items.push(if path.is_dir() {
                    let contents = context.list(&path, !is_ignored)?;
                    selection.omissions.extend(contents.omissions);

                    Item::Directory {
                        contents: contents.files.into(),
                        origin: path,
                    }
                } else {
                    Item::file(&path)
                });
            }
        }
        Ok(selection)
    }

    /// `root` has the result of another stage.
    pub(super) fn in_stage(copy: &CopyStep, root: &Path) -> io::Result<Selection> {
        let mut selection = Selection::default();
        for source in &copy.sources {
            let source = paths::join("/", source);
            let found = find_in_stage(root, &source)?;
            for path in &found {
                selection.items.push(if path.is_dir() {
                    Item::Directory {
                        contents: Files::of_tree(path)?.into(),
                        origin: path.clone(),
                    }
                } else if paths::is_pattern(&source) {
                    Item::file(path)
                } else {
                    // The source may be a link, whose name counts.
                    Item::File {
                        name: source.file_name().unwrap_or_default().into(),
                        origin: path.clone(),
                    }
                });
            }

            let has_packages = PACKAGE_ROOTS.iter().any(|known| source.starts_with(known));
            let tools = within(root, TOOLS.as_ref());
            if has_packages && tools.exists() && !found.iter().any(|path| path.is_file()) {
                selection.items.push(Item::Packages(tools));
            }

            if !found.is_empty() || paths::is_pattern(&source) {
                continue;
            }

            // The machine stands in for the base image, and so for what the stage would have inherited from it.
            let shown = source.display();
            if !machine::is_system(&source) && !source.exists() || source.starts_with("/usr/src") {
                return Err(io::Error::other(format!("the other stage has no {shown}")));
            }
            let name = source.file_name().unwrap_or_default().to_string_lossy();
            if is_in_bin(&source) && !source.exists() && find_program(&name).is_none() {
                let doubt = format!("{shown}, which neither the other stage nor your machine has");
                selection.doubts.push(doubt);
            }
        }
        Ok(selection)
    }

    /// Adds the names, the permissions and the contents, but no time, and nothing of `ignored`.
    pub(super) fn add_to(&self, hash: &mut Hash, ignored: &MountPoints) -> io::Result<()> {
        for item in &self.items {
            match item {
                Item::File { origin, .. } if ignored.may_have_made(origin) => {}
                Item::File { name, origin } => add_file(hash, name, origin)?,
                Item::Directory { contents, origin } => {
                    for (path, entry) in contents.entries() {
                        match entry {
                            _ if ignored.may_have_made(&within(origin, path)) => {}
                            Entry::File(origin) => add_file(hash, path, origin)?,
                            other => hash.update(format!("{:?}", (path, other))),
                        }
                    }
                }
                Item::Packages(_) => {}
            }
        }
        Ok(())
    }

    /// Adds all that a `COPY --from` takes, which includes packages and the permissions of directories.
    pub(super) fn add_results_to(&self, hash: &mut Hash) -> io::Result<()> {
        for item in &self.items {
            match item {
                Item::File { name, origin } => add_file(hash, name, origin)?,
                Item::Directory { contents, .. } => add_tree(hash, contents)?,
                Item::Packages(tools) => add_tree(hash, &Files::of_tree(tools)?)?,
            }
        }
        Ok(())
    }

    pub(super) fn write(&self, copy: &CopyStep, writer: &mut Writer) -> io::Result<()> {
        let mode = copy.mode.as_ref();
        for item in &self.items {
            match item {
                Item::File { name, origin } => {
                    let is_into_directory = copy.is_into_directory
                        || self.items.len() > 1
                        || resolve_in(writer.root, &copy.target)?.is_dir();
                    let mut target = copy.target.clone();
                    if is_into_directory {
                        target.push(name);
                    }

                    let bits = writer.bits(mode, origin);
                    write_entry(writer.root, &target, &Entry::File(origin.clone()), bits)?;
                }
                Item::Directory { contents, origin } => {
                    writer.write_directory(&copy.target, contents, origin, mode)?;
                }
                Item::Packages(tools) => {
                    writer.write_directory(TOOLS.as_ref(), &Files::of_tree(tools)?, tools, None)?;
                }
            }
        }
        Ok(())
    }
}

/// Writes into the root directory of an image.
pub(super) struct Writer<'a> {
    root: &'a Path,
    /// Whether the owner has kept a right that `--chmod` takes away.
    pub(super) has_kept_rights: bool,
}

impl<'a> Writer<'a> {
    pub(super) fn new(root: &'a Path) -> Writer<'a> {
        Writer {
            root,
            has_kept_rights: false,
        }
    }

    /// Returns the permissions that `mode` gives to a copy of `origin`.
    fn bits(&mut self, mode: Option<&Mode>, origin: &Path) -> Option<u32> {
        let mode = mode?;
        let found = fs::metadata(origin).ok()?;

        let asked = mode.apply(found.permissions().mode(), found.is_dir());
        let given = mode::usable(asked, found.is_dir());
        self.has_kept_rights |= given != asked;
        Some(given)
    }

    fn write_directory(
        &mut self,
        target: &Path,
        contents: &Files,
        origin: &Path,
        mode: Option<&Mode>,
    ) -> io::Result<()> {
        // As in Docker, a target that the image has already keeps its mode.
        if !resolve_in(self.root, target)?.is_dir() {
            let bits = self.bits(mode.filter(|_| !is_base_directory(target)), origin);
            write_entry(self.root, target, &Entry::Directory, bits)?;
        }

        for (path, entry) in contents.entries_in("/".as_ref()) {
            let bits = self.bits(mode, &within(origin, path));
            let bits = bits.or(contents.mode(path));
            write_entry(self.root, &within(target, path), entry, bits)?;
        }
        Ok(())
    }
}

/// A step may have written through the machine's link from `/bin` to `/usr/bin`, or a package manager into [`TOOLS`].
fn find_in_stage(root: &Path, source: &Path) -> io::Result<Vec<PathBuf>> {
    let mut candidates = vec![source.to_owned(), within("/usr".as_ref(), source)];
    if is_in_bin(source) || source.starts_with("/usr/local/cargo/bin") {
        let name = source.file_name().unwrap_or_default();
        candidates.push(Path::new(TOOLS).join("bin").join(name));
    }

    for candidate in candidates {
        let mut found = Vec::new();
        for path in patterns::expand(&resolve_in(root, &candidate)?) {
            found.push(resolve_in(root, path.strip_prefix(root).unwrap_or(&path))?);
        }
        found.retain(|path| path.exists());
        if !found.is_empty() {
            return Ok(found);
        }
    }
    Ok(Vec::new())
}

fn add_tree(hash: &mut Hash, tree: &Files) -> io::Result<()> {
    for (path, entry) in tree.entries() {
        match entry {
            Entry::File(origin) => add_file(hash, path, origin)?,
            other => hash.update(format!("{:?}", (path, other, tree.mode(path)))),
        }
    }
    Ok(())
}

fn add_file(hash: &mut Hash, name: &Path, origin: &Path) -> io::Result<()> {
    // An editor may have removed its temporary file since the list was made.
    let Ok(mut file) = File::open(origin) else {
        return Ok(());
    };
    let metadata = file.metadata()?;
    hash.update(format!(
        "{:?}",
        (name, metadata.permissions().mode(), metadata.len())
    ));

    // A context may have hundreds of megabytes, and this checksum reads them many times faster than the hash.
    let mut checksum = crc32fast::Hasher::new();
    let mut buffer = [0; 1 << 14];
    loop {
        let length = file.read(&mut buffer)?;
        if length == 0 {
            hash.update(checksum.finalize().to_be_bytes());
            return Ok(());
        }
        checksum.update(&buffer[..length]);
    }
}

/// Copies a layer or a volume into an empty folder.
pub(in crate::external::compose) fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    explain_wait("a copy of many files", || write_tree(from, to))
}

fn write_tree(from: &Path, to: &Path) -> io::Result<()> {
    let files = Files::of_tree(from)?;
    for (path, entry) in files.entries() {
        write_at(&within(to, path), entry, files.mode(path))?;
    }
    Ok(())
}

fn write_entry(root: &Path, path: &Path, entry: &Entry, mode: Option<u32>) -> io::Result<()> {
    let place = match (entry, path.parent(), path.file_name()) {
        (Entry::Directory, ..) | (_, None, _) | (_, _, None) => resolve_in(root, path)?,
        (_, Some(parent), Some(name)) => {
            let parent = resolve_in(root, parent)?;
            fs::create_dir_all(&parent)?;
            parent.join(name)
        }
    };

    match place.symlink_metadata() {
        Ok(present) if present.is_dir() && *entry == Entry::Directory => {}
        Ok(present) if present.is_dir() => remove_all(&place)?,
        Ok(_) => fs::remove_file(&place)?,
        Err(_) => {}
    }
    write_at(&place, entry, mode)
}

/// Without a `mode`, a file gets the permissions of its origin, and a directory the usual ones.
fn write_at(place: &Path, entry: &Entry, mode: Option<u32>) -> io::Result<()> {
    let permissions = mode.map(Permissions::from_mode);
    match entry {
        Entry::Directory => {
            fs::create_dir_all(place)?;
            permissions.map_or(Ok(()), |permissions| {
                fs::set_permissions(place, permissions)
            })
        }
        Entry::Link(target) | Entry::InnerLink(target) => symlink(target, place),
        Entry::File(origin) if origin.exists() => {
            fs::copy(origin, place)?;

            // `make` compares these times.
            let original = fs::metadata(origin)?;
            File::open(place)?.set_modified(original.modified()?)?;

            // The kernel removes the bit `s` from a file when it is written.
            fs::set_permissions(place, permissions.unwrap_or(original.permissions()))
        }
        Entry::File(_) | Entry::Text(_) | Entry::Data => Ok(()),
    }
}
