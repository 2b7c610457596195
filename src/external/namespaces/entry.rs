//! Joins a network of the keeper, mounts the files of a [`Plan`], and then becomes the program.
//!
//! The arguments are the id of the keeper, its descriptor of the network, the file of the plan, and the command. The
//! mounts exist only for the program and its descendants, and vanish with them.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use nix::sched::{CloneFlags, setns};
use rustix::fs::{StatVfsMountFlags, statvfs};
use rustix::mount::{
    MountFlags, MountPropagationFlags, mount, mount_bind, mount_bind_recursive, mount_change,
    mount_remount,
};
use tracing::debug;

use super::{
    Bind, EntryFailure, OWN_FOLDER, Plan, become_user, make_mount_point, make_namespace,
    resolve_in, step,
};
use crate::base::debug_log::OrLog;

const NOBODY: u32 = 65_534;
/// The exit code of shells for a program that cannot start.
pub(super) const CANNOT_START: u8 = 127;

pub(super) fn run() -> ExitCode {
    let words = Vec::from_iter(std::env::args_os().skip(2));
    if let [keeper, descriptor, file, program, arguments @ ..] = words.as_slice()
        && let Ok(file) = File::options().read(true).write(true).open(file)
    {
        let failure = match enter(keeper, descriptor, &file) {
            Ok(()) => {
                debug!(program = %program.display(), "the container is ready, and its program starts");
                let error = Command::new(program).args(arguments).exec();
                EntryFailure::Program(error.raw_os_error().unwrap_or_default())
            }
            Err(error) => EntryFailure::Namespaces(error.to_string()),
        };
        return report(&file, &failure);
    }
    ExitCode::from(CANNOT_START)
}

/// Replaces the plan in `file`.
pub(super) fn report(file: &File, failure: &EntryFailure) -> ExitCode {
    let text = serde_json::to_vec(failure).unwrap_or_default();
    file.set_len(0)
        .and_then(|()| file.write_all_at(&text, 0))
        .or_log("report the failure in the file of the plan");
    ExitCode::from(CANNOT_START)
}

pub(super) fn read_plan(file: &File) -> io::Result<Plan> {
    let mut plan: Plan = serde_json::from_reader(io::BufReader::new(file))?;
    // The table of mounts has no links in its paths.
    plan.root = plan.root.canonicalize()?;
    Ok(plan)
}

/// From now on, no mount of this process appears on the machine.
pub(super) fn own_mounts() -> io::Result<()> {
    make_namespace("mount", CloneFlags::CLONE_NEWNS)?;
    let private = MountPropagationFlags::PRIVATE | MountPropagationFlags::REC;
    step("set up a mount namespace", mount_change("/", private))
}

fn enter(keeper: &OsStr, descriptor: &OsStr, file: &File) -> io::Result<()> {
    let plan = read_plan(file)?;
    join_network(keeper, descriptor)?;
    set_up(&plan)?;

    if !plan.is_root {
        become_user(NOBODY)?;
    }
    change_root(&plan)
}

/// `keeper` is the id of its process, and `descriptor` its descriptor of the network.
pub(super) fn join_network(keeper: &OsStr, descriptor: &OsStr) -> io::Result<()> {
    let keeper = Path::new("/proc").join(keeper);
    let join = |path: PathBuf, kind| File::open(path).and_then(|file| Ok(setns(file, kind)?));

    let joined = join(keeper.join("ns/user"), CloneFlags::CLONE_NEWUSER)
        .and_then(|()| join(keeper.join("fd").join(descriptor), CloneFlags::CLONE_NEWNET));
    step("join its network", joined)
}

/// Gives this process the host name and the mounts of `plan`.
pub(super) fn set_up(plan: &Plan) -> io::Result<()> {
    make_namespace("UTS", CloneFlags::CLONE_NEWUTS)?;
    step(
        "set its host name",
        rustix::system::sethostname(plan.hostname.as_bytes()),
    )?;

    own_mounts()?;
    mount_all(plan)
}

/// Shows only the processes of our PID namespace. Where the system refuses that, the machine's list stays.
pub(super) fn mount_own_processes(plan: &Plan) {
    let flags = MountFlags::RDONLY | MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
    mount("proc", plan.root.join("proc"), "proc", flags, None).or_log("mount its own /proc");
}

pub(super) fn change_root(plan: &Plan) -> io::Result<()> {
    step(
        "change its root directory",
        std::os::unix::fs::chroot(&plan.root),
    )?;
    step(
        "enter its working directory",
        std::env::set_current_dir(&plan.directory),
    )
}

/// Makes all mounts of `plan` under its root directory.
pub(super) fn mount_all(plan: &Plan) -> io::Result<()> {
    show_machine(plan)?;
    protect_machine(plan)?;
    step("hide the volumes", hide_shown_volumes(plan))?;

    // The nodes must not share memory. A machine may lack this directory.
    let shared_memory = inside(plan, "/dev/shm".as_ref());
    mount("tmpfs", shared_memory, "tmpfs", MountFlags::empty(), None)
        .or_log("mount its own /dev/shm");

    for bind in &plan.mounts {
        let what = format!(
            "mount {} at {}",
            bind.origin.display(),
            bind.target.display()
        );
        step(&what, mount_at(plan, bind))?;
    }

    // A mount may hide the working directory. Docker then makes it too.
    let directory = resolve_in(&plan.root, &plan.directory)?;
    fs::create_dir_all(directory).or_log("make the working directory");
    Ok(())
}

/// Returns where the root directory of `plan` has a path of the program.
fn inside(plan: &Plan, path: &Path) -> PathBuf {
    plan.root.join(path.strip_prefix("/").unwrap_or(path))
}

/// Mounts the directories of the machine that the program needs, each at its own path.
fn show_machine(plan: &Plan) -> io::Result<()> {
    let show = |path: &Path| {
        let what = format!("mount {}", path.display());
        step(&what, mount_bind_recursive(path, inside(plan, path)))
    };

    for path in ["/dev", "/proc", "/sys"].map(Path::new) {
        fs::create_dir_all(inside(plan, path))?;
        show(path)?;
    }

    // If root runs `cluster`, a program could change the settings of the machine there. Only a mount of its own can
    // become read-only.
    show("/proc/sys".as_ref())?;
    plan.shown.iter().try_for_each(|path| show(path))
}

/// Makes the mounts of [`show_machine`] read-only, and each mount inside them. Programs must write to devices and to
/// their own entries in `/proc`, so these two stay as they are.
fn protect_machine(plan: &Plan) -> io::Result<()> {
    let devices = inside(plan, "/dev".as_ref());
    let processes = inside(plan, "/proc".as_ref());

    for point in mount_points()? {
        let stays_writable = point.starts_with(&devices) || point == processes;
        if point.starts_with(&plan.root) && !stays_writable {
            let what = format!("protect {}", point.display());
            step(&what, make_read_only(&point))?;
        }
    }
    Ok(())
}

fn mount_at(plan: &Plan, bind: &Bind) -> io::Result<()> {
    let point = make_mount_point(&plan.root, bind)?;

    // The project may contain this root directory, and a recursive mount would then repeat all its mounts. So we use
    // that kind only if the kernel refuses the plain one, which it does for a folder that has mounts of the machine.
    if mount_bind(&bind.origin, &point).is_err() {
        mount_bind_recursive(&bind.origin, &point)?;
    }

    // A service must not reach the volumes of the others, and tools that watch the project must not see their files.
    hide(&point.join(OWN_FOLDER))?;
    let origin = bind.origin.canonicalize()?;
    for folder in &plan.hidden {
        if let Ok(inside) = folder.strip_prefix(&origin)
            && inside != Path::new(OWN_FOLDER)
        {
            hide(&point.join(inside))?;
        }
    }

    if bind.is_read_only {
        let inner = mount_points()?.into_iter();
        inner
            .filter(|inner| inner.starts_with(&point))
            .try_for_each(|inner| make_read_only(&inner))?;
    }
    Ok(())
}

/// A project may lie in a directory such as `/opt`, which each program sees. The results of builds stay visible there,
/// because links of the program lead to them.
fn hide_shown_volumes(plan: &Plan) -> io::Result<()> {
    for folder in &plan.hidden {
        if plan.shown.iter().any(|shown| folder.starts_with(shown)) {
            hide(&inside(plan, &folder.join("projects")))?;
        }
    }
    Ok(())
}

/// Lays an empty folder over `path`, if that is a folder.
fn hide(path: &Path) -> io::Result<()> {
    if path.symlink_metadata().is_ok_and(|found| found.is_dir()) {
        mount("tmpfs", path, "tmpfs", MountFlags::RDONLY, None)?;
    }
    Ok(())
}

fn make_read_only(point: &Path) -> io::Result<()> {
    // What we cannot reach, the program cannot either.
    let Ok(present) = statvfs(point) else {
        return Ok(());
    };
    let mut flags = MountFlags::BIND | MountFlags::RDONLY;
    // A user namespace may not clear these.
    for (has, keep) in [
        (StatVfsMountFlags::NOSUID, MountFlags::NOSUID),
        (StatVfsMountFlags::NODEV, MountFlags::NODEV),
        (StatVfsMountFlags::NOEXEC, MountFlags::NOEXEC),
    ] {
        flags.set(keep, present.f_flag.contains(has));
    }
    match mount_remount(point, flags, "") {
        // Another mount hides this one.
        Err(rustix::io::Errno::INVAL) => Ok(()),
        done => Ok(done?),
    }
}

fn mount_points() -> io::Result<Vec<PathBuf>> {
    let table = fs::read("/proc/self/mountinfo")?;
    let lines = table.split(|byte| *byte == b'\n');
    let fields = lines.filter_map(|line| line.split(|byte| *byte == b' ').nth(4));
    Ok(fields.map(unescaped).collect())
}

/// The table has a space as `\040`.
fn unescaped(field: &[u8]) -> PathBuf {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut path = parts.next().unwrap_or_default().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at(part.len().min(3));
        path.push(digits.iter().fold(0, |code, digit| code << 3 | digit & 7));
        path.extend(rest);
    }
    OsString::from_vec(path).into()
}
