//! Turns the words of a `docker build` into the `build` of a Compose file that makes the same image.
//!
//! The two count their paths from different folders:
//!
//! ```text
//! docker build -f deploy/Dockerfile .                     both from this folder
//! build: {context: .., dockerfile: deploy/Dockerfile}     from deploy/compose.yaml, and from the context
//! ```

use std::fs;
use std::path::{Path, PathBuf};

use crate::base::shell::quote_path;
use crate::base::text::join;
use crate::external::compose::file_in;
use crate::os::text_file;

/// The next word is the value of each other option, unless `=` gives one.
const SWITCHES: &str = "--check --compress --debug -D --force-rm --help --load --no-cache --pull --push --quiet -q --rm --squash";

#[derive(Default)]
struct BuildLine<'a> {
    context: Option<&'a str>,
    file: Option<&'a str>,
    tag: Option<&'a str>,
    target: Option<&'a str>,
    arguments: Vec<&'a str>,
}

/// `words` are those after `build`.
pub(super) fn advice(words: &[&str]) -> String {
    let line = BuildLine::read(words);
    let compose_file = line.compose_file();

    let folder = compose_file.as_deref().and_then(Path::parent);
    let setting = line.setting(folder.unwrap_or(".".as_ref()));
    let shown = compose_file.as_deref().map(|file| seen_from(".", file));
    let (place, flag) = match shown.as_deref().map(quote_path) {
        Some(file) => (file.clone(), format!(" -f {file}")),
        None => ("a compose.yaml in this folder".to_owned(), String::new()),
    };

    format!(
        "it has no images, and builds only for Compose: give the service `build: {setting}` in {place}, and type: docker compose{flag} up --build"
    )
}

impl<'a> BuildLine<'a> {
    fn read(words: &[&'a str]) -> BuildLine<'a> {
        let mut line = BuildLine::default();
        let mut rest = words.iter().copied();

        while let Some(word) = rest.next() {
            if !word.starts_with('-') {
                line.context = Some(word);
                continue;
            }
            if SWITCHES.split(' ').any(|switch| switch == word) {
                continue;
            }

            let (name, attached) = split_option(word);
            let value = attached.or_else(|| rest.next());
            match name {
                "-f" | "--file" => line.file = value,
                "-t" | "--tag" => line.tag = value,
                "--target" => line.target = value,
                "--build-arg" => line.arguments.extend(value),
                _ => {}
            }
        }
        line
    }

    fn context(&self) -> &Path {
        Path::new(self.context.unwrap_or("."))
    }

    /// Looks near the files of the build, and prefers a Compose file that names the image.
    fn compose_file(&self) -> Option<PathBuf> {
        let mut folders = vec![PathBuf::from("."), self.context().to_owned()];
        let beside_dockerfile = self.file.and_then(|file| Path::new(file).parent());
        folders.extend(beside_dockerfile.map(|folder| Path::new(".").join(folder)));
        folders.extend(real(".".as_ref()).ancestors().map(Path::to_owned));
        let near = Vec::from_iter(folders.iter().filter_map(|folder| file_in(folder)));

        let entries = fs::read_dir(".").into_iter().flatten().flatten();
        let mut below = Vec::from_iter(entries.filter_map(|entry| file_in(&entry.path())));
        below.sort();

        let naming = near.iter().chain(&below).find(|file| self.is_in(file));
        naming.or(near.first()).cloned()
    }

    fn is_in(&self, compose_file: &Path) -> bool {
        let Some(tag) = self.tag else {
            return false;
        };

        let text = text_file::read_small(compose_file).unwrap_or_default();
        let mut images = text.split("image:").skip(1);
        images.any(|rest| {
            let name = rest.trim_start_matches([' ', '"', '\'']);
            name.starts_with(tag.trim_end_matches(":latest"))
        })
    }

    /// Returns the value of `build` for a Compose file in `folder`.
    fn setting(&self, folder: &Path) -> String {
        let context = scalar(&seen_from(folder, self.context()).to_string_lossy());

        let mut further = Vec::new();
        let file = self
            .file
            .map(|file| seen_from(self.context(), file.as_ref()));
        if let Some(file) = file.filter(|file| file != Path::new("Dockerfile")) {
            further.push(format!("dockerfile: {}", scalar(&file.to_string_lossy())));
        }
        if let Some(target) = self.target {
            further.push(format!("target: {}", scalar(target)));
        }
        if !self.arguments.is_empty() {
            let arguments = self.arguments.iter().map(|argument| scalar(argument));
            further.push(format!("args: [{}]", join(arguments, ", ")));
        }

        if further.is_empty() {
            return context;
        }
        format!("{{context: {context}, {}}}", further.join(", "))
    }
}

/// Reads `--file=NAME`, `-f=NAME` and `-fNAME`.
fn split_option(word: &str) -> (&str, Option<&str>) {
    let parts = if word.starts_with("--") {
        word.split_once('=')
    } else {
        word.split_at_checked(2)
    };

    match parts {
        Some((name, value)) if !value.is_empty() => (name, Some(value.trim_start_matches('='))),
        _ => (word, None),
    }
}

fn real(path: &Path) -> PathBuf {
    let resolved = path.canonicalize().or_else(|_| std::path::absolute(path));
    resolved.unwrap_or(path.to_owned())
}

/// Returns the relative path that leads from `folder` to `path`.
fn seen_from(folder: impl AsRef<Path>, path: &Path) -> PathBuf {
    let folder = real(folder.as_ref());
    let path = real(path);
    let pairs = folder.iter().zip(&path);
    let common = pairs.take_while(|(one, other)| one == other).count();

    let mut relative = PathBuf::from_iter(folder.iter().skip(common).map(|_| ".."));
    relative.extend(path.iter().skip(common));
    if relative.as_os_str().is_empty() {
        relative.push(".");
    }
    relative
}

/// Writes a text so that Compose reads it unchanged.
fn scalar(text: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "._-/=".contains(c);
    if text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("{:?}", text.replace('$', "$$"))
}
