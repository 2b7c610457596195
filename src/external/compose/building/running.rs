//! Does a `RUN`: runs its command in namespaces, with the image as its root directory.
//!
//! The command sees the machine's programs read-only, as a service does. It also sees these, which stay out of the image:
//!
//! ```text
//! /.cluster/build/programs    stand-ins for apt-get and others, which only say that they do nothing
//! /.cluster/build/settings    a copy of the user's settings for package managers
//! /.cluster/downloads         the caches of the package managers
//! ```
//!
//! Each mount needs an empty file or folder in the image. Those are removed again after the command.

use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::{fs, io};

use super::cache::{Cache, Draft};
use super::{base, settings, stand_ins, variables};
use crate::external::compose::dockerfile::steps::Run;
use crate::external::compose::paths;
use crate::external::namespaces::{self, Bind, EntryFailure, Plan, resolve_in};
use crate::external::programs::files::within;
use crate::external::programs::signs::LastOutput;
use crate::external::programs::{Entry, Files, machine};

pub(super) const OURS: &str = "/.cluster/build";
pub(super) const SETTINGS: &str = "/.cluster/build/settings";
pub(super) const DOWNLOADS: &str = "/.cluster/downloads";
/// A command may write into these without making them.
const WRITABLE: &str = "/.cluster/tools/bin /.cluster/tools/lib /dev /etc /home /mnt /opt /proc /root/.cache/node/corepack \
    /root/.config/go /root/.config/pip /root/.local /run /srv /sys /tmp /usr/local/bin /usr/local/etc /usr/local/include \
    /usr/local/lib /usr/local/sbin /usr/local/share /usr/local/src /usr/src /var/cache /var/lib /var/log /var/tmp";
/// If root runs `cluster`, the machine has the user's own files at these paths of the image.
const OWN_SETTINGS: [&str; 3] = [
    "/root/.config/go/env",
    "/root/.config/pip/pip.conf",
    "/root/.npmrc",
];
/// These variables name what a download needs.
const NETWORK_FILES: [&str; 8] = [
    "CARGO_HTTP_CAINFO",
    "CURL_CA_BUNDLE",
    "GIT_SSL_CAINFO",
    "NODE_EXTRA_CA_CERTS",
    "PIP_CERT",
    "PIP_FIND_LINKS",
    "REQUESTS_CA_BUNDLE",
    "SSL_CERT_FILE",
];
/// The exit code of a shell for a program that does not exist.
const NOT_FOUND: i32 = 127;

/// How a failed command has ended.
pub(super) struct End {
    pub(super) text: String,
    pub(super) lacks_program: bool,
    pub(super) output: String,
}

pub(super) struct Sandbox<'a> {
    root: &'a Path,
    downloads: PathBuf,
    /// The command sees it at [`OURS`].
    ours: Draft,
    /// The command sees it at [`SETTINGS`].
    settings: settings::Folder,
}

/// Returns the directories of the machine in which a word of the command may name a new file, such as `/usr/bin`.
fn named_directories(run: &Run) -> Vec<PathBuf> {
    let is_in_path = |c: char| c.is_alphanumeric() || "/._-+".contains(c);
    let texts = run.command.iter().chain(run.env.values());
    let words = texts.flat_map(|text| text.split(|c| !is_in_path(c)));

    let mut directories = Vec::new();
    for path in words
        .map(Path::new)
        .filter(|path| path.is_absolute() && !path.is_file())
    {
        let nearest = path.ancestors().find_map(|part| part.canonicalize().ok());
        directories.extend(nearest.filter(|real| real.is_dir() && machine::is_system(real)));
    }
    directories
}

/// Shows all output on our standard error, because standard output is for results such as JSON. If the command had that
/// descriptor itself, `>/dev/stderr` would empty the user's log file.
fn run_through_pipe(mut command: std::process::Command) -> io::Result<(ExitStatus, String)> {
    let (output, input) = io::pipe()?;
    let mut output = LastOutput::of(output);
    let mut child = command.stdout(input.try_clone()?).stderr(input).spawn()?;
    drop(command);

    // A closed standard error must not stop the build.
    if io::copy(&mut output, &mut io::stderr()).is_err() {
        io::copy(&mut output, &mut io::sink())?;
    }
    Ok((child.wait()?, output.text()))
}

impl<'a> Sandbox<'a> {
    pub(super) fn new(root: &'a Path, cache: &Cache) -> io::Result<Sandbox<'a>> {
        let ours = cache.draft()?;
        stand_ins::make(&ours.path().join("programs"))?;

        Ok(Sandbox {
            root,
            downloads: cache.downloads()?,
            ours,
            settings: settings::Folder::new()?,
        })
    }

    pub(super) fn run(&self, run: &Run, mounts: Vec<Bind>) -> io::Result<Result<(), End>> {
        fs::create_dir_all(resolve_in(self.root, &run.workdir)?)?;
        let before = Files::of_image(self.root)?;
        let plan = self.prepare(run, &before, mounts)?;
        let prepared = Files::of_tree(self.root)?;

        let plan_file = self.ours.path().join("plan");
        let mut command = namespaces::build_command(&plan, &plan_file)?;
        variables::set(&mut command, run, &self.settings.path)?;
        command.args(&run.command).stdin(Stdio::null());
        let (status, output) = run_through_pipe(command.into_std())?;

        self.remove_mount_points(&before, &prepared);
        Ok(match EntryFailure::read(&plan_file) {
            Some(EntryFailure::Program(code)) => {
                let error = io::Error::from_raw_os_error(code);
                Err(End {
                    text: format!("cannot start {}: {error}", run.command[0]),
                    lacks_program: error.kind() == io::ErrorKind::NotFound,
                    output,
                })
            }
            Some(EntryFailure::Namespaces(why)) => return Err(io::Error::other(why)),
            None if status.success() => Ok(()),
            None => Err(End {
                text: status.to_string(),
                lacks_program: status.code() == Some(NOT_FOUND),
                output,
            }),
        })
    }

    fn prepare(&self, run: &Run, image: &Files, of_step: Vec<Bind>) -> io::Result<Plan> {
        let mut files = image.clone();
        let home = base::home(&run.env);
        let usual = WRITABLE.split_whitespace().map(PathBuf::from);
        for directory in usual
            .chain(named_directories(run))
            .chain(run.directories.clone())
            .chain([paths::join("/", home)])
        {
            files.add_directory(&directory);
            if files.is_directory(&directory) {
                fs::create_dir_all(within(self.root, &directory))?;
            }
        }
        for path in OWN_SETTINGS.map(Path::new) {
            if !files.contains(path) {
                files.insert(path, Entry::Text(String::new()));
            }
        }

        let named = NETWORK_FILES
            .iter()
            .filter_map(std::env::var_os)
            .map(PathBuf::from);
        // With systemd, this is a link into `/run`.
        let resolver = Path::new("/etc/resolv.conf").canonicalize();
        for path in named.chain(resolver) {
            files.show_machines(path);
        }

        let mut mounts = self.own_mounts()?;
        mounts.extend(stand_ins::at_usual_paths(run, image, self.ours.path())?);
        mounts.extend(of_step);
        mounts.sort_by(|one, other| one.target.cmp(&other.target));
        for mount in &mounts {
            namespaces::make_mount_point(self.root, mount)?;
        }

        Ok(Plan {
            root: self.root.to_owned(),
            shown: machine::show(&files, self.root, "sh")?,
            mounts,
            hidden: Vec::new(),
            hostname: String::new(),
            directory: run.workdir.clone(),
            is_root: true,
        })
    }

    fn own_mounts(&self) -> io::Result<Vec<Bind>> {
        let bind = |origin: &Path, target: &str| Bind {
            origin: origin.to_owned(),
            target: target.into(),
            is_read_only: false,
        };

        let mut mounts = vec![
            bind(self.ours.path(), OURS),
            bind(&self.settings.path, SETTINGS),
            bind(&self.downloads, DOWNLOADS),
        ];
        if let Some(file) = settings::copy_of_cargo(&self.settings.path)? {
            mounts.push(bind(&file, "/.cargo/config.toml"));
        }
        Ok(mounts)
    }

    /// Removes what [`prepare`](Sandbox::prepare) has added, unless the command has used it.
    fn remove_mount_points(&self, before: &Files, prepared: &Files) {
        let added = prepared
            .entries()
            .filter(|(path, _)| !before.contains(path));
        for (path, entry) in added.rev() {
            // The command may have put a link in place of a folder above it.
            let place = within(self.root, path);
            let parent = path
                .parent()
                .and_then(|parent| resolve_in(self.root, parent).ok());
            if parent.as_deref() != place.parent() {
                continue;
            }

            let is_empty_file = place
                .symlink_metadata()
                .is_ok_and(|found| found.is_file() && found.len() == 0);
            let _ = match entry {
                Entry::Directory => fs::remove_dir(place),
                Entry::Link(target) if fs::read_link(&place).is_ok_and(|now| now == *target) => {
                    fs::remove_file(place)
                }
                Entry::File(_) if is_empty_file => fs::remove_file(place),
                _ => Ok(()),
            };
        }
    }
}
