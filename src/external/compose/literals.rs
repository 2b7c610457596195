//! Looks in a project's code and configuration for addresses and paths that work only in a container.
//!
//! Nothing is replaced there. A literal may be a default that is never used, so it gets a warning. It is refused only
//! where the program has nothing else: no address of a peer in any setting, or no setting that leads to its volume.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

use super::Project;
use super::container::Container;
use super::layers::BUILT_DIRECTORIES;
use crate::base::text::join;
use crate::external::programs::{FixedPath, Part, Rewritten};
use crate::os::text_file;

const MAX_FILES: usize = 500;
const SHARED_ROOTS: [&str; 3] = ["/data", "/tmp", "/var"];
/// The program does not read a file that has one of these in its name.
const UNREAD_NAMES: [&str; 8] = [
    "compose",
    "dockerfile",
    "makefile",
    "test",
    ".env",
    ".log",
    ".md",
    ".txt",
];

/// One of the user's own text files.
pub(super) struct OwnFile {
    /// Its path in the container.
    inside: PathBuf,
    /// Its path on this machine.
    origin: PathBuf,
    /// Its text, without the lines of comments.
    pub(super) code: String,
}

/// `has_links` says whether any node has the address of another in a setting.
pub(super) fn check(
    own: &Container,
    node: &mut Rewritten,
    all: &[Container],
    has_links: bool,
    project: &mut Project,
) -> Result<()> {
    let files = own_files(own);

    for other in all.iter().filter(|other| other.name != own.name) {
        check_addresses_of(other, own, &files, has_links, project)?;
    }

    let volumes = own.volumes.iter().map(PathBuf::as_path);
    let roots = SHARED_ROOTS.iter().map(Path::new);
    for directory in volumes.chain(roots).chain([own.workdir.as_path()]) {
        check_directory(directory, own, node, &files, project)?;
    }
    Ok(())
}

fn check_addresses_of(
    other: &Container,
    own: &Container,
    files: &[OwnFile],
    has_links: bool,
    project: &mut Project,
) -> Result<()> {
    let Some(port) = other.port else {
        return Ok(());
    };
    let advice =
        "only variables and arguments get the addresses of local processes, so pass it in PEERS";

    for host in &other.hosts {
        let address = format!("{host}:{port}");
        let Some(file) = name_first_with_word(own, files, &address) else {
            continue;
        };

        if !has_links {
            bail!("{file} names {address}; {advice}");
        }
        project.note(format!(
            "warning: {file} names a service with its port; {advice}"
        ));
    }
    Ok(())
}

/// Objects if the code names `directory` of the container, and no setting gives it the node's own one instead.
fn check_directory(
    directory: &Path,
    own: &Container,
    node: &mut Rewritten,
    files: &[OwnFile],
    project: &mut Project,
) -> Result<()> {
    let name = directory.display().to_string();
    if name == "/" {
        return Ok(());
    }

    let is_volume = own.volumes.iter().any(|volume| volume == directory);
    // Without the slash, `/data` may be a route.
    let literal = if is_volume {
        name.clone()
    } else {
        format!("{name}/")
    };
    let Some(file) = name_first_with_word(own, files, &literal) else {
        return Ok(());
    };
    if has_setting_for(directory, own, node, files) {
        return Ok(());
    }

    let finding = format!("{file} names {name}, which all nodes would share");
    let problem = format!(
        "{finding} on this machine; take the directory from DATA_DIR, or use a relative path"
    );
    if is_volume && !directory.starts_with(&own.workdir) {
        bail!("{problem}");
    }

    project.note(format!("warning: {problem}"));
    project.shared_path.get_or_insert(finding);
    if is_volume || directory == own.workdir {
        node.fixed_paths.push(FixedPath {
            path: directory.to_owned(),
            warning: problem,
        });
    }
    Ok(())
}

/// Whether a setting leads the program to the node's own `directory`. The literal is then probably only a default.
fn has_setting_for(directory: &Path, own: &Container, node: &Rewritten, files: &[OwnFile]) -> bool {
    let name = directory.display().to_string();
    let is_data = own.data.as_deref() == Some(directory);

    let is_passed = node.parts().any(|part| match part {
        Part::DataDir => is_data,
        Part::Literal(text) => text.starts_with(&name),
        _ => false,
    });
    is_passed || (is_data && files.iter().any(|file| reads_data_dir(&file.code)))
}

/// Whether code reads the variable `DATA_DIR`. A constant of the program may have the same name.
fn reads_data_dir(text: &str) -> bool {
    const READS: [&str; 5] = [
        "\"DATA_DIR",
        "'DATA_DIR",
        "env.DATA_DIR",
        "$DATA_DIR",
        "${DATA_DIR",
    ];
    // With these, the code names a variable as it names a constant.
    const BINDERS: [&str; 2] = ["BaseSettings", "} = process.env"];

    // In JavaScript, `${DATA_DIR}` fills in a constant.
    let text = text.replace("`${DATA_DIR}", "");
    let has = |sign: &&str| text.contains(sign);
    READS.iter().any(has) || (text.contains("DATA_DIR") && BINDERS.iter().any(has))
}

/// Returns the user's own text files that the program may read.
pub(super) fn own_files(own: &Container) -> Vec<OwnFile> {
    let origins = own.files.origins();
    let candidates = origins.filter(|(inside, _)| is_own_file(inside, &own.workdir));

    let mut files = Vec::new();
    for (inside, origin) in candidates.take(MAX_FILES) {
        let Ok(text) = text_file::read_small(origin) else {
            continue;
        };

        let code = without_comments(&text);
        // In a file of routes, `/data/value` is a place in an answer, and no path.
        if !is_file_of_routes(&code) {
            files.push(OwnFile {
                inside: inside.to_owned(),
                origin: origin.to_owned(),
                code,
            });
        }
    }
    files
}

/// `inside` is a path in the container.
fn is_own_file(inside: &Path, workdir: &Path) -> bool {
    let name = inside.file_name().unwrap_or_default();
    let name = name.to_string_lossy().to_lowercase();
    if UNREAD_NAMES.iter().any(|sign| name.contains(sign)) {
        return false;
    }

    let relative = inside.strip_prefix(workdir).unwrap_or(inside);
    !relative
        .iter()
        .any(|part| is_foreign(&part.to_string_lossy()))
}

/// Whether a file or a folder of this name is hidden, or holds tests, packages or the results of a build.
fn is_foreign(name: &str) -> bool {
    let is_built = name != "bin" && BUILT_DIRECTORIES.contains(&name);
    name.starts_with('.') || ["site-packages", "tests"].contains(&name) || is_built
}

fn without_comments(text: &str) -> String {
    let lines = text.lines().map(str::trim_start);
    let code = lines.filter(|line| !line.starts_with('#') && !line.starts_with("//"));
    join(code, "\n")
}

fn is_file_of_routes(code: &str) -> bool {
    let has_table = |name: &str| code.lines().any(|line| line.starts_with(name));
    has_table("[put]") && has_table("[get]")
}

fn name_first_with_word(own: &Container, files: &[OwnFile], word: &str) -> Option<String> {
    let file = files.iter().find(|file| has_word(&file.code, word))?;
    Some(own.name_file(&file.inside, &file.origin))
}

/// Whether `word` is in `text`, and not as a part of a longer name or path.
fn has_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(start, _)| {
        let before = &text[..start];
        let after = &text[start + word.len()..];

        let starts_here = !before.ends_with(|c: char| c.is_alphanumeric() || "._-})".contains(c));
        let ends_here = word.ends_with('/') || !after.starts_with(char::is_alphanumeric);
        starts_here && ends_here
    })
}
