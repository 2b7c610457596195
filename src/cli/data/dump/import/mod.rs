//! `import`: checks all keys of a file, and then writes them to a cluster.
//!
//! `input` opens the file, and `format` tells what it holds. `json`, `etcd` and `sheet` each read a format, and hand
//! its keys to `check`. `repeats` and `guesses` collect what the user should know about them. Only if all keys pass,
//! `write` sends them to the `sink`.

mod check;
mod etcd;
mod format;
mod guesses;
mod input;
mod json;
mod repeats;
mod sheet;
mod sink;
mod write;

use std::io::IsTerminal;
use std::path::PathBuf;

use clap::Args;
use serde_json::json;

use self::format::Format;
use self::input::Input;
use self::sink::Sink;
use super::{Cluster, is_standard_stream};
use crate::base::text::format_count;
use crate::cli::shared::target::Peers;
use crate::cli::shared::{CliError, GlobalArgs, out};

/// Set the keys of an export, or of a file with JSON or CSV
///
/// The command tells the format from the content. It overwrites keys that exist, and leaves other keys alone. If a key
/// appears several times, its last value wins. As with `put`, a cell of a sheet is stored as JSON if it is valid JSON,
/// otherwise as a string. Notes name repeated keys, and cells whose type is a guess.
///
/// A mistake in the file ends the command before it writes any key. But the import can still stop halfway: a node may
/// fail, or a store such as etcd may refuse a large value. The error then says how many keys were written.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster import keys.jsonl
  cluster import sheet.csv             with the columns key and value
  cluster import sheet.csv --string    1.10 and true stay text
  echo '{\"name\": \"Alice\", \"age\": 30}' | cluster import
  etcdctl get '' --prefix -w json | cluster import
  cluster export --cluster old | cluster import --cluster new")]
pub(crate) struct Import {
    /// The file; `-` or none reads stdin
    #[arg(value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    file: Option<PathBuf>,
    /// What the file holds, if its content is ambiguous
    #[arg(long, value_enum)]
    format: Option<Format>,
    /// Store each cell of a sheet as a string, even if it is valid JSON
    #[arg(long)]
    string: bool,
    #[command(flatten)]
    pub(crate) peers: Peers,
}

pub(crate) async fn run(args: &Import, global: &GlobalArgs) -> Result<(), CliError> {
    if args.file.is_none() && std::io::stdin().is_terminal() {
        return Err(
            CliError::usage("no file to import").hint("name one: cluster import keys.jsonl")
        );
    }

    let path = args.file.as_deref().unwrap_or("-".as_ref());
    let name = if is_standard_stream(path) {
        "stdin".to_owned()
    } else {
        path.display().to_string()
    };
    let source = input::open(path)
        .map_err(|error| CliError::usage(format!("cannot read {name}: {error}")))?;

    let cluster = Cluster::find(global, &args.peers).await?;
    let sink = Sink::of(&cluster).await?;
    let input = Input::new(source, sink.max_entry_bytes())
        .map_err(|error| CliError::system(&format!("cannot read {name}"), &error))?;
    let checked = check::run(input, &name, args, &sink, global)?;

    write::run(&checked, &sink, &cluster).await?;

    let keys = checked.repeats.distinct_keys;
    let json = json!({
        "imported": keys,
        "repeatedKeys": checked.repeats.repeated_keys,
        "guessedCells": checked.guessed_cells,
    });
    let text = format!("imported {}", format_count(keys, "key", "keys"));
    out::print_result(global, &json, &text)
}
