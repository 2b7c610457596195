//! The build for a system without namespaces: runs the build lines of an image in a copy of its build context.
//!
//! ```text
//! .cluster-build/images/1f0c93aa/context    the copy, which then stands for the user's folder
//!                                tools      what pip, gem and `go install` install
//!                                done       a checksum of the sources, once the build has succeeded
//! ```
//!
//! Each build begins with a new copy, because lines such as `git clone` work only once. The scripts in that copy name
//! its path, so the last good build waits beside it, in `1f0c93aa.last`.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::{fs, io};

use tokio::process::Command;

use super::tool_output;
use super::{
    Building, build_key, cache, checksum, failed_build, invalid_context, lent_modes, make_folder,
    settings, show,
};
use crate::base::shell::quote_path;
use crate::base::text::clean_lines;
use crate::external::compose::layers::{BuildContext, Omissions};
use crate::external::compose::runs::RESULTS;
use crate::external::compose::service::Build;
use crate::external::compose::{Project, dockerfile};
use crate::external::programs::files::remove_all;
use crate::external::programs::home::{confine, use_tools};
use crate::external::programs::inherited::Heir;
use crate::external::programs::{Files, outer_modules};
use crate::hosts::cluster::StartError;

pub(crate) const OUTDATED: &str =
    "warning: the nodes run the last build, and your files have changed since; add --build";

fn folder_of(build: &Build, project: &Project) -> PathBuf {
    let images = project.directory.join(RESULTS).join("images");
    images.join(build_key(build))
}

fn lock(project: &Project) -> io::Result<fs::File> {
    cache::lock(&project.directory.join(RESULTS))
}

fn has_lines(build: &Build) -> bool {
    dockerfile::image(build).is_ok_and(|image| !image.build_lines().is_empty())
}

fn context_of(build: &Build, omissions: &mut Omissions) -> Result<Files, StartError> {
    let listed = BuildContext::load(build).and_then(|context| context.list_all());
    let contents = listed.map_err(|why| invalid_context(&why))?;

    omissions.extend(contents.omissions);
    Ok(contents.files)
}

fn checksum_of_sources(build: &Build, context: &Files) -> String {
    let state = |(_, origin): (&Path, &Path)| {
        let file = fs::metadata(origin).ok()?;
        Some((
            origin.to_owned(),
            file.len(),
            file.ctime(),
            file.ctime_nsec(),
        ))
    };

    let states = Vec::from_iter(context.origins().map(state));
    checksum(&format!("{:?}", (&build.text, states)))
}

fn use_copy(build: &mut Build, folder: &Path) {
    build.context = folder.join("context");
    build.tools = Some(folder.join("tools"));
}

/// Brings back the last good build after one that has not ended well. The caller holds the lock.
fn restore_last(folder: &Path) -> io::Result<()> {
    let last = folder.with_extension("last");
    if folder.join("done").exists() || !last.join("done").exists() {
        return Ok(());
    }

    remove(folder)?;
    fs::rename(last, folder)
}

pub(super) fn has_last(build: &Build, project: &Project) -> bool {
    let folder = folder_of(build, project);
    if folder.with_extension("last").exists() {
        // Without it, the project counts as not built.
        let _ = lock(project).and_then(|_lock| restore_last(&folder));
    }
    folder.join("done").exists()
}

/// Lets `build` use the last good build, if there is one.
pub(super) fn use_last(
    building: Building,
    build: &mut Build,
    project: &mut Project,
) -> Result<(), StartError> {
    if !has_lines(build) || !has_last(build, project) {
        return Ok(());
    }

    let folder = folder_of(build, project);
    let mut omissions = Omissions::default();
    let sources = checksum_of_sources(build, &context_of(build, &mut omissions)?);
    if !fs::read_to_string(folder.join("done")).is_ok_and(|done| done == sources) {
        if building == Building::Current {
            return Ok(());
        }
        project.note(OUTDATED.to_owned());
    }
    for warning in omissions.warnings(&build.context) {
        project.note(warning);
    }

    use_copy(build, &folder);
    Ok(())
}

/// `cause` says why the system has no namespaces for us.
pub(super) fn build(build: &mut Build, project: &Project, cause: &str) -> Result<(), StartError> {
    let left_out = dockerfile::image(build).map(|image| image.left_out);
    for command in left_out.unwrap_or_default() {
        let warning = format!(
            "warning: left out of the build, because it could change your machine: {command}"
        );
        show(&build.attribute(&warning));
    }
    if !has_lines(build) {
        return Ok(());
    }

    let folder = folder_of(build, project);
    let mut omissions = Omissions::default();
    let context = context_of(build, &mut omissions)?;
    let warnings = omissions.warnings(&build.context);
    for line in warnings.iter().chain(&omissions.note(&build.context)) {
        show(&build.attribute(line));
    }

    let sources = checksum_of_sources(build, &context);
    use_copy(build, &folder);

    let building = || {
        make_folder(&project.directory)?;
        // Several judges may start at once.
        let _lock = lock(project)?;
        restore_last(&folder)?;
        if fs::read_to_string(folder.join("done")).is_ok_and(|done| done == sources) {
            return Ok(ExitStatus::default());
        }

        show(&format!(
            "building {} in a copy, {}\nthis is no sandbox: your files are not isolated from the lines, because this system allows no namespaces: {cause}",
            build.shown_file,
            quote_path(folder.strip_prefix(&project.directory).unwrap_or(&folder))
        ));
        shadow_modules_of_user(&context, project)?;
        rebuild(build, &context, &folder, &sources)
    };

    let status = building().map_err(|error: io::Error| {
        StartError::system(&format!("cannot build in {}", quote_path(&folder)), &error)
    })?;
    if !status.success() {
        return Err(failed_build(describe_failure(build, status)));
    }
    Ok(())
}

/// The copy lies in the project, so Node.js would find the user's packages, or the outdated links of the last start.
fn shadow_modules_of_user(context: &Files, project: &Project) -> io::Result<()> {
    let mut paths = context.entries().map(|(path, _)| path);
    if !paths.any(|path| path.ends_with("package.json")) {
        return Ok(());
    }

    let own_folder = project.directory.join(RESULTS);
    outer_modules::shadow(&own_folder, &own_folder)
}

fn describe_failure(build: &Build, status: ExitStatus) -> String {
    let why = format!(
        "the build of {} failed at the last line above ({status})",
        build.shown_file
    );

    let dockerfile = dockerfile::read(build);
    let mut stages = dockerfile.iter().flat_map(|file| &file.stages);
    match stages.find_map(|stage| super::toolchains::missing(&stage.base)) {
        Some(missing) => format!("{why}; {missing}"),
        None => why,
    }
}

fn rebuild(build: &Build, context: &Files, folder: &Path, sources: &str) -> io::Result<ExitStatus> {
    let last = folder.with_extension("last");
    if folder.join("done").exists() {
        remove(&last)?;
        fs::rename(folder, &last)?;
    }

    copy(context, folder)?;
    // The lines depend on which files exist, and name those of the copy.
    let lines = dockerfile::image(build).map(|image| image.build_lines());
    let lent = lent_modes::lend(build)?;
    let status = run(&lines.unwrap_or_default(), build, folder)?;
    lent_modes::take_back(lent)?;

    if status.success() {
        fs::write(folder.join("done"), sources)?;
        remove(&last)?;
    } else {
        restore_last(folder)?;
    }
    Ok(status)
}

fn remove(folder: &Path) -> io::Result<()> {
    if folder.exists() {
        remove_all(folder)
    } else {
        Ok(())
    }
}

fn copy(files: &Files, folder: &Path) -> io::Result<()> {
    remove(folder)?;
    fs::create_dir_all(folder.join("root"))?;
    fs::create_dir_all(folder.join("context"))?;

    // npm installs into the nearest folder with this file, which must not be the user's.
    fs::write(folder.join("package.json"), "{}\n")?;
    files.copy(&folder.join("context"), &folder.join("root"), None)?;

    // Cargo would take a workspace of the user's project for that of the copy.
    let manifest = folder.join("context/Cargo.toml");
    match fs::read_to_string(&manifest) {
        Ok(text) if !text.contains("[workspace") => fs::write(manifest, text + "\n[workspace]\n"),
        _ => Ok(()),
    }
}

/// Runs all lines in one shell, because a line may set a variable for the next ones.
fn run(lines: &[String], build: &Build, folder: &Path) -> io::Result<ExitStatus> {
    let tools = folder.join("tools");
    let mut all_lines = Vec::from_iter(python_environment_line(lines, &tools));
    all_lines.extend_from_slice(lines);

    let mut command = shell_for(&all_lines);
    Heir::UnisolatedBuild.withhold_others(&mut command);
    confine(&mut command, folder);
    let copies = settings::Folder::new()?;
    settings::replace(&mut command, &copies.path)?;
    install_into(&mut command, &tools);

    command
        .current_dir(folder.join("context"))
        .stdin(Stdio::null());
    tool_output::run(command.into_std(), build)
}

fn words_of(line: &str) -> impl Iterator<Item = &str> {
    line.split([' ', '('])
}

/// Returns the line that makes `tools` a virtual environment, if one of `lines` uses Python.
fn python_environment_line(lines: &[String], tools: &Path) -> Option<String> {
    let words = lines.iter().flat_map(|line| words_of(line));
    let programs = Vec::from_iter(words.filter(|word| is_python_program(word)));
    if programs.is_empty() {
        return None;
    }

    let versioned = programs
        .into_iter()
        .find(|name| name.starts_with("python3."));
    let python = versioned.unwrap_or("python3");
    Some(format!("{python} -m venv {}", quote_path(tools)))
}

fn is_python_program(word: &str) -> bool {
    let name = word.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
    ["pip", "pipenv", "poetry", "python", "uv"].contains(&name)
}

/// Returns a shell that shows each line before it runs it, and stops at the first failure.
fn shell_for(lines: &[String]) -> Command {
    let mut script = String::new();
    // The shell gets the text to show as its arguments, so that text needs no quotes.
    let mut shown = Vec::new();
    for line in lines {
        let line = keep_pip_in_environment(line);
        shown.push(clean_lines(&line));

        // After `hash -r`, the shell finds a program that the line has just installed.
        let number = shown.len();
        script += &format!("printf '$ %s\\n' \"${{{number}}}\"\n{line}\nhash -r\n");
    }

    let mut command = Command::new("/bin/sh");
    command.args(["-ec", &script, "sh"]).args(shown);
    command
}

/// Removes the options that would lead `pip` out of the virtual environment.
fn keep_pip_in_environment(line: &str) -> String {
    if !words_of(line).any(|word| word == "pip" || word == "pip3") {
        return line.to_owned();
    }

    let kept = line
        .split(' ')
        .filter(|word| !["--user", "--system"].contains(word));
    Vec::from_iter(kept).join(" ")
}

/// Makes the package managers install into `tools`, and not into the user's home.
fn install_into(command: &mut Command, tools: &Path) {
    use_tools(command, tools);
    command.env("CARGO_INSTALL_ROOT", tools);
    command.env("GOBIN", tools.join("bin"));
    command.env("NPM_CONFIG_PREFIX", tools);
    command.env("PYTHONUSERBASE", tools);
    command.env("PIP_REQUIRE_VIRTUALENV", "1");

    for name in ["CARGO_TARGET_DIR", "PIP_PREFIX", "PIP_TARGET", "PIP_USER"] {
        command.env_remove(name);
    }
}
