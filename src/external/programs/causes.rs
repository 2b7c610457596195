//! Finds where this machine differs from Docker in a way that can explain a failed build or start.
//!
//! Only a failure asks for these, because a project may well run in spite of them. A difference counts only if the
//! files or the output show that it matters. `signs` has the patterns for the output.

use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::{Entry, Files, Source, mounts, signs};
use crate::base::event::event_text::{Lang, say};

/// Each image, with the program of the machine that stands in for it, and how many numbers of its version matter.
const INTERPRETERS: [(&str, &str, usize); 2] = [("python", "python3", 2), ("node", "node", 1)];
const FIRST_LINE_BYTES: u64 = 256;
const DOWNLOADS: [&str; 11] = [
    "apk add",
    "apt-get install",
    "go mod download",
    "npm ci",
    "npm i",
    "npm install",
    "pip install",
    "pip3 install",
    "pnpm install",
    "uv sync",
    "yarn install",
];

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum LikelyCause {
    OtherInterpreter {
        age: Age,
        image: String,
        program: &'static str,
        installed: String,
    },
    /// The script at this path of the container has CRLF.
    WindowsScript(PathBuf),
    /// The command has these words, and its private network has no route to the outside.
    Download(&'static str),
    /// The service depends on this one, which does not run.
    LeftOut(String),
    Python2 {
        image: String,
        installed: String,
    },
    NoCompiler,
    NoPythonHeaders,
    /// The node's copy of a bind mount has started without the user's files.
    EmptiedMount(PathBuf),
}

/// How the installed interpreter differs from that of an image.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Age {
    Older,
    Newer,
}

impl LikelyCause {
    pub(crate) fn describe(&self, lang: Lang) -> String {
        match self {
            LikelyCause::OtherInterpreter {
                age: Age::Older,
                image,
                program,
                installed,
            } => say!(
                lang,
                "FROM asks for {image}, but your {program} is older ({installed}); install a newer one",
                "FROM demande {image}, mais votre {program} est plus ancien ({installed}) ; installez-en un plus récent"
            ),
            LikelyCause::OtherInterpreter {
                age: Age::Newer,
                image,
                program,
                installed,
            } => say!(
                lang,
                "FROM asks for {image}, but your {program} is newer ({installed}), and the output shows a difference between them; put that version first in PATH, or use Docker or Podman",
                "FROM demande {image}, mais votre {program} est plus récent ({installed}), et la sortie montre une différence entre les deux ; mettez cette version en tête de PATH, ou utilisez Docker ou Podman"
            ),
            LikelyCause::WindowsScript(path) => {
                let path = path.display();
                say!(
                    lang,
                    "{path} has the line ends of Windows (CRLF), which a shell cannot run; save it with LF",
                    "{path} a les fins de ligne de Windows (CRLF), qu'un shell ne peut pas exécuter ; enregistrez-le avec LF"
                )
            }
            LikelyCause::Download(words) => say!(
                lang,
                "its command runs `{words}`, but a service has no route to the outside; remove that from the command, and do it in a RUN line of a Dockerfile, or in your own shell",
                "sa commande lance `{words}`, mais un service n'a pas d'accès à l'extérieur ; retirez cela de la commande, et faites-le dans une ligne RUN d'un Dockerfile, ou dans votre shell"
            ),
            LikelyCause::Python2 { image, installed } => say!(
                lang,
                "FROM asks for Python 2 ({image}), but your {installed} ran the code; change the code to Python 3, or use Docker or Podman",
                "FROM demande Python 2 ({image}), mais votre {installed} a exécuté le code ; adaptez le code à Python 3, ou utilisez Docker ou Podman"
            ),
            LikelyCause::NoCompiler => say!(
                lang,
                "it needs a C compiler and make, and your machine lacks one of them; install them, for example: sudo apt install build-essential",
                "il lui faut un compilateur C et make, et l'un des deux manque sur votre machine ; installez-les, par exemple : sudo apt install build-essential"
            ),
            LikelyCause::NoPythonHeaders => say!(
                lang,
                "it needs the C headers of Python, which your machine lacks; install them, for example: sudo apt install python3-dev",
                "il lui faut les en-têtes C de Python, qui manquent sur votre machine ; installez-les, par exemple : sudo apt install python3-dev"
            ),
            LikelyCause::EmptiedMount(path) => {
                let path = path.display();
                say!(
                    lang,
                    "{path} started empty, without the files that are mounted there; if the program needs them, add :ro to that mount, or keep them in another folder",
                    "{path} a démarré vide, sans les fichiers qui y sont montés ; si le programme en a besoin, ajoutez :ro à ce montage, ou placez-les dans un autre dossier"
                )
            }
            LikelyCause::LeftOut(service) => say!(
                lang,
                "it depends on {service}, which is left out; if that service needs an image, use Docker or Podman",
                "il dépend de {service}, qui n'est pas lancé ; si ce service a besoin d'une image, utilisez Docker ou Podman"
            ),
        }
    }
}

impl fmt::Display for LikelyCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(Lang::En))
    }
}

/// Returns `[3, 12]` for `3.12-slim`, and for `Python 3.12`.
fn version(text: &str) -> Vec<u32> {
    let start = text.trim_start_matches(|c: char| c.is_alphabetic() || c == ' ');
    let numbers = start
        .split(|c: char| !c.is_ascii_digit() && c != '.')
        .next();
    let numbers = numbers.unwrap_or_default().split('.');
    numbers.map_while(|number| number.parse().ok()).collect()
}

/// Returns what `output` shows that this machine lacks. `image` is a name such as `python:3.13-slim`.
pub(crate) fn of_machine(image: &str, output: &str) -> Option<LikelyCause> {
    if signs::has(output, signs::NO_COMPILER) {
        return Some(LikelyCause::NoCompiler);
    }
    if signs::has(output, signs::NO_PYTHON_HEADERS) {
        return Some(LikelyCause::NoPythonHeaders);
    }
    other_interpreter(image, output)
}

fn other_interpreter(image: &str, output: &str) -> Option<LikelyCause> {
    let (name, tag) = image.rsplit('/').next()?.split_once(':')?;
    let (_, program, precision) = INTERPRETERS.into_iter().find(|known| known.0 == name)?;
    // The number in `alpine3.19` is not that of the interpreter.
    if !tag.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }

    let mut asking = Command::new(program);
    asking
        .arg("--version")
        .current_dir("/")
        .stdin(Stdio::null());
    let installed = String::from_utf8(asking.output().ok()?.stdout).ok()?;
    let mut wanted = version(tag);
    wanted.truncate(precision);

    // `python:3` accepts each version that begins with 3.
    let present = version(&installed);
    if present.is_empty() || present.starts_with(&wanted) {
        return None;
    }

    let (image, installed) = (image.to_owned(), installed.trim().to_owned());
    if name == "python" && wanted.starts_with(&[2]) {
        // The machine may have a real Python 2, whose traceback names its folder.
        let is_shown = signs::has(output, signs::PYTHON_2) && !output.contains("/python2.7/");
        return is_shown.then_some(LikelyCause::Python2 { image, installed });
    }

    let age = if present < wanted {
        Age::Older
    } else {
        Age::Newer
    };
    let is_shown = signs::shows_other_version(output, program, &wanted, &present);
    is_shown.then_some(LikelyCause::OtherInterpreter {
        age,
        image,
        program,
        installed,
    })
}

/// Whether a program that has ended with `output` complains about the network, or about the host `name`.
pub(crate) fn misses_host(output: &str, name: Option<&str>) -> bool {
    let mut words = output.split(|c: char| !c.is_alphanumeric() && !"-_".contains(c));
    signs::has(output, signs::NO_NETWORK) || words.any(|word| Some(word) == name)
}

/// Returns each bind mount whose files the node has not got, unless `output` shows another mistake.
pub(super) fn emptied_mounts(files: &Files, output: &str) -> Vec<LikelyCause> {
    if !files.real_mounts.is_empty() || signs::has(output, signs::MISTAKE_IN_CODE) {
        return Vec::new();
    }

    let has_files =
        |source: &Source| matches!(source, Source::Bind(folder) if !mounts::is_empty(folder));
    let mounts = files.mounts.iter();
    let emptied = mounts.filter(|mount| mount.holds_data && has_files(&mount.source));
    Vec::from_iter(emptied.map(|mount| LikelyCause::EmptiedMount(mount.target.clone())))
}

pub(super) fn download(command: &[&str]) -> Option<LikelyCause> {
    let line = format!(" {} ", command.join(" ").replace([';', '&', '\n'], " "));
    let is_in_line = |words: &&str| line.contains(&format!(" {words} "));

    let words = DOWNLOADS.into_iter().find(is_in_line)?;
    Some(LikelyCause::Download(words))
}

/// Looks at each file that a word of `command` names.
pub(crate) fn windows_script(
    files: &Files,
    workdir: &Path,
    command: &[impl AsRef<str>],
) -> Option<LikelyCause> {
    let is_separator = |c: char| c.is_whitespace() || ";&|\"'".contains(c);
    let words = Vec::from_iter(
        command
            .iter()
            .flat_map(|text| text.as_ref().split(is_separator)),
    );

    for (position, word) in words.iter().enumerate() {
        // Python and Node read CRLF, unless the kernel must find them in the first line.
        let before = words[..position].last().copied().unwrap_or_default();
        if before.contains("python") || before.ends_with("node") {
            continue;
        }

        let mut places = [workdir, "/usr/local/bin".as_ref()].into_iter();
        let found = places.find_map(|place| {
            let path: PathBuf = place.join(word).components().collect();
            has_crlf(files, &path).then_some(path)
        });
        if let Some(path) = found {
            return Some(LikelyCause::WindowsScript(path));
        }
    }
    None
}

fn has_crlf(files: &Files, path: &Path) -> bool {
    let mut binds = files.real_mounts.iter().rev();
    let mounted =
        binds.find_map(|mount| Some(mount.origin.join(path.strip_prefix(&mount.target).ok()?)));
    let origin = match (files.get(path), mounted) {
        (Some(Entry::File(origin)), _) => origin.clone(),
        (_, Some(origin)) if origin.is_file() => origin,
        _ => return false,
    };

    let mut start = Vec::new();
    let read =
        File::open(origin).and_then(|file| file.take(FIRST_LINE_BYTES).read_to_end(&mut start));
    let first_line = start
        .split(|byte| *byte == b'\n')
        .next()
        .unwrap_or_default();
    let is_script =
        first_line.starts_with(b"#!") || path.extension().is_some_and(|ending| ending == "sh");
    read.is_ok() && is_script && first_line.ends_with(b"\r")
}
