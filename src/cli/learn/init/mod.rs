//! `init`: writes a node for a student to complete.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use serde_json::json;

use crate::base::error_code::ErrorCode;
use crate::base::shell::quote_path;
use crate::cli::shared::command_line::{CommandLine, name_of};
use crate::cli::shared::{CliError, GlobalArgs, out, output_file};
use crate::external::stores::routes;

/// Generate a template for your own node
///
/// The template is a single file without dependencies that serves the course chapter's HTTP API on 127.0.0.1. You
/// implement leader election and replication. See `cluster manual student` for the requirements.
///
/// For an existing store with a different API, use `cluster init routes`. It generates a routes file in which you
/// describe the requests that read and write a key. See `cluster manual own-store` for a guide.
///
/// Existing files are never overwritten.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster init python
  cluster init javascript my-node
  cluster init routes")]
pub(crate) struct Init {
    /// Programming language of the node, or routes
    language: Language,
    /// Output directory, created if it does not exist [default: the current directory]
    #[arg(value_name = "DIR", value_hint = clap::ValueHint::DirPath)]
    directory: Option<PathBuf>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Language {
    /// node.py, for Python 3.9 or later
    #[value(alias = "py")]
    Python,
    /// node.mjs, for Node.js 26 or later
    #[value(alias = "js")]
    Javascript,
    /// No file: how to go on with the chapter's own src/node.ts
    #[value(alias = "ts")]
    Typescript,
    /// routes.toml, which describes the HTTP API of an existing store
    Routes,
}

pub(crate) fn run(args: &Init, global: &GlobalArgs) -> Result<(), CliError> {
    let directory = args.directory.clone().unwrap_or_default();
    let (interpreter, name, source) = match args.language {
        Language::Python => ("python3", "node.py", include_str!("node.py")),
        Language::Javascript => ("node", "node.mjs", include_str!("node.mjs")),
        Language::Routes => ("", "routes.toml", routes::CHAPTER),
        Language::Typescript => return explain_typescript(&directory, global),
    };
    let file = directory.join(name);
    let written = fs::create_dir_all(&directory)
        .map_err(|error| cannot_create(&directory, &error))
        .and_then(|()| {
            output_file::write_new(&file, source).map_err(|error| cannot_create(&file, &error))
        });
    let elsewhere = format!("cluster init {} DIR", name_of(args.language));
    written.map_err(|error| error.hint(format!("name another directory: {elsewhere}")))?;

    if matches!(args.language, Language::Routes) {
        return match global.json {
            true => out::print_json(&json!({ "file": file.to_string_lossy() })),
            false => out::print(&format!(
                "wrote {}; change it to fit your store\n  then: cluster chaos --compose . --routes {}",
                file.display(),
                quote_path(&file)
            )),
        };
    }
    let exec = format!("{interpreter} {}", quote_path(&file));
    if global.json {
        return out::print_json(&json!({ "file": file.to_string_lossy(), "exec": exec }));
    }
    out::print(&format!(
        "wrote {}; complete the numbered steps in its comments\n  see what is missing: {}\n  run three nodes:     {}",
        file.display(),
        CommandLine::new("grade").option("exec", &exec),
        CommandLine::for_cluster(global, "up").option("exec", &exec),
    ))
}

/// The chapter has a whole program in TypeScript, and Node.js runs it without a build.
fn explain_typescript(directory: &Path, global: &GlobalArgs) -> Result<(), CliError> {
    let file = directory.join("src/node.ts");
    let exec = format!("node --no-warnings {}", quote_path(&file));
    if global.json {
        return out::print_json(&json!({ "file": null, "exec": exec }));
    }

    let grade = || CommandLine::new("grade").option("exec", &exec);
    out::print(&format!(
        "wrote nothing; for a template, type: cluster init javascript
to go on with the course chapter's TypeScript program, save it as {}; Node.js 26 runs it without a build
  as printed, it elects no leader; for the fix, see \"The chapter's own programs\" in: cluster manual start
  see what is missing: {}
  test exercise 3:     {}
    random timeouts: check split-vote
    votes:           checks no-minority-leader and one-leader-per-term
    pre-vote:        check no-disruption",
        file.display(),
        grade(),
        grade().option("level", "votes"),
    ))
}

fn cannot_create(path: &Path, error: &io::Error) -> CliError {
    let path = path.display();
    if error.kind() == ErrorKind::AlreadyExists {
        let message = format!("{path} already exists, and init overwrites nothing");
        return CliError::new(ErrorCode::Exists, message);
    }
    CliError::system(&format!("cannot create {path}"), error)
}
