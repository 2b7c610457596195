//! Looks in a project's code and configuration for addresses and paths that work only in a container.
//!
//! Nothing is replaced there. A literal may be a default that is never used, so it gets a warning. It is refused only
//! where the program has nothing else: no address of a peer in any setting, or no setting that leads to its volume.

use std::path::Path;

use super::container::Container;
use super::layers::BUILT_DIRECTORIES;
use super::{Project, read};
use crate::hosts::student::{FixedPath, Part, Rewritten};

const MAX_FILES: usize = 500;
const SHARED_ROOTS: [&str; 3] = ["/data", "/tmp", "/var"];

pub(super) fn check(
    own: &Container,
    node: &mut Rewritten,
    all: &[Container],
    has_links: bool,
    project: &mut Project,
) -> Result<(), String> {
    let texts = texts(own);
    let find = |has: &dyn Fn(&str) -> bool| Some(texts.iter().find(|(_, text)| has(text))?.0);
    for other in all.iter().filter(|other| other.name != own.name) {
        let port = other.port.map(|port| port.to_string()).unwrap_or_default();
        for address in other.hosts.iter().map(|host| format!("{host}:{port}")) {
            let Some(file) = find(&|text| !port.is_empty() && has_word(text, &address)) else {
                continue;
            };
            let advice = "only variables and arguments get the addresses of local processes, so pass it in PEERS";
            if !has_links {
                return Err(format!("{} names {address}; {advice}", file.display()));
            }
            project.note(format!(
                "warning: {} names a service with its port; {advice}",
                file.display()
            ));
        }
    }
    let reads_data_dir = find(&reads_data_dir).is_some();
    let roots = SHARED_ROOTS.iter().map(Path::new).chain([&*own.workdir]);
    for path in own.volumes.iter().map(|path| &**path).chain(roots) {
        let name = path.display().to_string();
        let is_volume = own.volumes.iter().any(|volume| volume == path);
        let is_data = own.data.as_deref() == Some(path);
        // Without the slash, `/data` may be a route.
        let literal = if is_volume {
            name.clone()
        } else {
            format!("{name}/")
        };
        let Some(file) = find(&|text| name != "/" && has_word(text, &literal)) else {
            continue;
        };
        let is_passed = node.parts().any(|part| match part {
            Part::DataDir => is_data,
            Part::Literal(text) => text.starts_with(&name),
            _ => false,
        });
        let problem = format!(
            "{} names {name}, which all nodes would share on this machine; take the directory from DATA_DIR, or use a relative path",
            file.display()
        );
        match (is_passed || is_data && reads_data_dir, is_volume) {
            (true, _) => {}
            (false, true) if !path.starts_with(&own.workdir) => return Err(problem),
            (false, _) => {
                project.note(format!("warning: {problem}"));
                project.shared_path.get_or_insert_with(|| {
                    format!(
                        "{} names {name}, which all nodes would share",
                        file.display()
                    )
                });
                if is_volume || path == own.workdir {
                    node.fixed_paths.push(FixedPath {
                        path: path.to_owned(),
                        warning: problem,
                    });
                }
            }
        }
    }
    Ok(())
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
    READS.iter().any(has) || has(&"DATA_DIR") && BINDERS.iter().any(has)
}

/// Returns the user's own text files that the program may read, without their lines of comments.
pub(super) fn texts(own: &Container) -> Vec<(&Path, String)> {
    let is_own = |(inside, _): &(&Path, &Path)| {
        let name = inside.file_name().unwrap_or_default();
        let name = name.to_string_lossy().to_lowercase();
        let inside = inside.strip_prefix(&own.workdir).unwrap_or(inside);
        let is_foreign = |part: &str| {
            part.starts_with('.')
                || ["site-packages", "tests"].contains(&part)
                || part != "bin" && BUILT_DIRECTORIES.contains(&part)
        };
        let signs = [
            "compose",
            "dockerfile",
            "makefile",
            "test",
            ".env",
            ".log",
            ".md",
            ".txt",
        ];
        !signs.iter().any(|sign| name.contains(sign))
            && !inside
                .iter()
                .any(|part| is_foreign(&part.to_string_lossy()))
    };
    let code = |text: String| {
        let lines = text.lines().map(str::trim_start);
        Vec::from_iter(lines.filter(|line| !line.starts_with('#') && !line.starts_with("//")))
            .join("\n")
    };
    // In a file of routes, `/data/value` is a place in an answer, and no path.
    let is_routes = |text: &str| {
        let has_table = |name: &&str| text.lines().any(|line| line.starts_with(name));
        ["[put]", "[get]"].iter().all(has_table)
    };
    let files = own.files.origins().filter(is_own).take(MAX_FILES);
    files
        .filter_map(|(_, origin)| Some((origin, code(read(origin).ok()?))))
        .filter(|(_, text)| !is_routes(text))
        .collect()
}

/// Whether `word` is in `text`, and not as a part of a longer name or path.
fn has_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(at, _)| {
        let (before, after) = (&text[..at], &text[at + word.len()..]);
        !before.ends_with(|c: char| c.is_alphanumeric() || "._-})".contains(c))
            && (word.ends_with('/') || !after.starts_with(char::is_alphanumeric))
    })
}
