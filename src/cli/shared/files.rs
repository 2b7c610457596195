//! The files that a judge reads and writes. No output may replace an input.
//!
//! An option such as `--routes` names an input, and no output may be that file. Other inputs are not known before the
//! run: any file of a Compose project, or a script in a command. A report often lies among those. So an output may
//! replace such a file only if it is empty, or looks like an earlier output of the same kind.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::cli::shared::subject_args::SubjectArgs;
use crate::cli::shared::{CliError, out, output_file, up_option};

/// An earlier output has its mark within so many bytes.
const MARKED_BYTES: u64 = 64 << 10;

/// An option that writes a file.
#[derive(Clone, Copy)]
pub(crate) struct Output {
    option: &'static str,
    example: &'static str,
    /// Each file of this option contains this text.
    mark: &'static str,
    /// What the file holds, and the extensions that say so.
    format: &'static str,
    extensions: &'static [&'static str],
}

/// A name with one of these extensions promises a format.
const KNOWN_EXTENSIONS: [&str; 24] = [
    "bash", "csv", "edn", "gif", "htm", "html", "jpeg", "jpg", "json", "jsonl", "markdown", "md",
    "mermaid", "mmd", "ndjson", "pdf", "png", "py", "sh", "svg", "toml", "xml", "yaml", "yml",
];

impl Output {
    pub(super) const JUNIT: Output = Output {
        option: "--junit",
        example: "results.xml",
        mark: "<testsuite",
        format: "JUnit XML",
        extensions: &["xml"],
    };
    pub(crate) const HTML: Output = Output {
        option: "--html",
        example: "page.html",
        // Any page has a doctype. Only ours have this line without quotes.
        mark: "\n<meta http-equiv=content-security-policy content=",
        format: "an HTML page",
        extensions: &["html", "htm"],
    };
    pub(crate) const HISTORY: Output = Output {
        option: "--history",
        example: "history.jsonl",
        mark: "\"process\"",
        format: "JSON lines",
        extensions: &["jsonl", "ndjson", "json"],
    };
    pub(crate) const SCENARIO: Output = Output {
        option: "--scenario",
        example: "found.toml",
        mark: "[[step]]",
        format: "a scenario in TOML",
        extensions: &["toml"],
    };
    pub(crate) const KEEP: Output = Output {
        option: "--keep",
        example: "failure.json",
        mark: "\"plan\"",
        format: "JSON for --replay (only --exhaustive keeps a shell script)",
        extensions: &["json"],
    };
    pub(crate) const KEEP_SCRIPT: Output = Output {
        option: "--keep",
        example: "found.sh",
        mark: "#!/bin/sh",
        format: "a shell script (only random search keeps JSON for --replay)",
        extensions: &["sh", "bash"],
    };

    /// Warns if the name of `file` promises another format.
    pub(crate) fn warn_if_misnamed(self, file: &Path) {
        let extension = file
            .extension()
            .unwrap_or_default()
            .to_string_lossy()
            .to_lowercase();
        let extension = extension.as_str();

        if KNOWN_EXTENSIONS.contains(&extension) && !self.extensions.contains(&extension) {
            let Output { option, format, .. } = self;
            out::warn(&format!(
                "warning: {option} writes {format} into {}, despite its name",
                file.display()
            ));
        }
    }

    fn may_have_written(self, file: &Path) -> bool {
        let mut start = Vec::new();
        let read =
            File::open(file).and_then(|file| file.take(MARKED_BYTES).read_to_end(&mut start));
        let text = String::from_utf8_lossy(&start).to_lowercase();
        read.is_ok() && (text.trim().is_empty() || text.contains(self.mark))
    }
}

#[derive(Default)]
pub(crate) struct Files {
    inputs: Vec<PathBuf>,
    /// The judge may read any file below these.
    folders: Vec<PathBuf>,
    /// Some of these words of the user's commands name files.
    words: Vec<PathBuf>,
    outputs: Vec<(Output, PathBuf)>,
}

/// A link or another spelling of the path leads to the same file.
fn is_same(one: &Path, other: &Path) -> bool {
    let identity = |path| {
        fs::metadata(path)
            .ok()
            .map(|found| (found.dev(), found.ino()))
    };
    identity(one).is_some_and(|found| identity(other) == Some(found))
}

fn is_below(file: &Path, folder: &Path) -> bool {
    let real = file.canonicalize().unwrap_or_default();
    real.ancestors().any(|parent| is_same(parent, folder))
}

impl Files {
    /// Adds files, or folders with files.
    pub(crate) fn reads(&mut self, paths: impl IntoIterator<Item = impl AsRef<Path>>) {
        for path in paths {
            let path = path.as_ref().to_owned();
            if path.is_dir() {
                self.folders.push(path);
            } else {
                self.inputs.push(path);
            }
        }
    }

    /// Adds the files that these shell commands name.
    pub(crate) fn runs(&mut self, lines: impl IntoIterator<Item = impl AsRef<str>>) {
        let is_separator = |letter: char| letter.is_whitespace() || "=;&|<>()'\"".contains(letter);
        for line in lines {
            let line = line.as_ref();
            let quoted = shlex::split(line).unwrap_or_default();
            self.words.extend(quoted.iter().map(PathBuf::from));
            self.words
                .extend(line.split(is_separator).map(PathBuf::from));
        }
    }

    /// Adds the files that the command after `--` names.
    pub(crate) fn runs_command(&mut self, command: &[OsString]) {
        self.words.extend(command.iter().map(PathBuf::from));
        self.runs(command.iter().map(|word| word.to_string_lossy()));
    }

    /// Adds the inputs of `--up`, and of the flags `beside` it.
    pub(crate) fn starts(&mut self, up: Option<&str>, beside: &SubjectArgs) {
        beside.list_inputs(self);
        self.runs(up);

        // The judge reports a mistake in these flags later.
        if let Ok(Some(up)) = up_option::parse(up, beside) {
            up.subject.list_inputs(self);
        }
    }

    pub(crate) fn writes(&mut self, output: Output, file: Option<impl AsRef<Path>>) {
        let named = file.map(|file| (output, file.as_ref().to_owned()));
        self.outputs.extend(named);
    }

    /// Fails if an output would replace an input, warns of a misleading name, and reserves the descriptors.
    pub(super) fn check(&self) -> Result<(), CliError> {
        let mut outputs = self.outputs.iter();
        outputs.try_for_each(|(output, file)| self.check_one(*output, file))
    }

    pub(super) fn check_one(&self, output: Output, file: &Path) -> Result<(), CliError> {
        if !self.is_input(output, file) {
            output.warn_if_misnamed(file);
            return output_file::reserve_descriptor(file);
        }

        let Output {
            option, example, ..
        } = output;
        let message = format!("{option} would overwrite the input {}", file.display());
        Err(CliError::usage(message).hint(format!("name another file: {option} {example}")))
    }

    fn is_input(&self, output: Output, file: &Path) -> bool {
        // A terminal or a pipe loses nothing.
        if !file.is_file() {
            return false;
        }
        if self.inputs.iter().any(|input| is_same(input, file)) {
            return true;
        }

        // The shell has opened the file behind a descriptor for our output, as in `>> log`.
        if output_file::is_stream(file) {
            return false;
        }

        let is_named = self.words.iter().any(|word| is_same(word, file));
        let is_in_folder = self.folders.iter().any(|folder| is_below(file, folder));
        (is_named || is_in_folder) && !output.may_have_written(file)
    }
}
