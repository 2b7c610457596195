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

/// Import keys from an export, a JSON file or a CSV file
///
/// The format is detected from the content. Imported keys overwrite existing ones, and other keys are unchanged. If a
/// key appears more than once, its last value is used. As with `put`, a CSV value is stored as JSON if it is valid
/// JSON, and as a string otherwise. The command reports duplicate keys and values whose type is ambiguous.
///
/// The file is validated before any key is written. However, the import is not atomic: a node may fail, or a store such
/// as etcd may reject a large value. In that case, the error reports how many keys were written.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster import keys.jsonl
  cluster import sheet.csv             with the columns key and value
  cluster import sheet.csv --string    stores 1.10 and true as strings
  echo '{\"name\": \"Alice\", \"age\": 30}' | cluster import
  etcdctl get '' --prefix -w json | cluster import
  cluster export --cluster old | cluster import --cluster new")]
pub(crate) struct Import {
    /// Input file; reads stdin if omitted or `-`
    #[arg(value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    file: Option<PathBuf>,
    /// Input format, if it cannot be detected from the content
    #[arg(long, value_enum)]
    format: Option<Format>,
    /// Store every CSV value as a string, even if it is valid JSON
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
