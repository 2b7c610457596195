//! `export`: writes the keys of a cluster as JSON lines.
//!
//! An export of etcd needs a quorum, and fails if its revision is compacted.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use clap_complete::engine::ArgValueCandidates;
use serde_json::json;

use super::export_source::{Source, incomplete};
use super::omissions::Omissions;
use super::{Cluster, is_standard_stream, progress_of};
use crate::base::error_code::ErrorCode;
use crate::base::text::{format_count, safe_json};
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::cli::shared::output_file::OutputFile;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::target::Peers;
use crate::cli::shared::{CliError, GlobalArgs, candidates, out, output_file};
use crate::client::data::encode_key;
use crate::model::wire::dump::{Entry, MAX_ENTRY_BYTES, too_large};

const STDOUT: &str = "/dev/stdout";

/// A file with one of these extensions promises something other than JSON lines.
const OTHER_FORMATS: &[&str] = &[
    "csv",
    "tsv",
    "tab",
    "xls",
    "xlsx",
    "ods",
    "numbers",
    "json",
    "yaml",
    "yml",
    "toml",
    "xml",
    "html",
    "ini",
    "env",
    "properties",
    "sql",
    "db",
    "sqlite",
    "rdb",
    "parquet",
    "pdf",
    "gz",
    "tgz",
    "tar",
    "zip",
    "xz",
    "bz2",
    "zst",
];

/// Export all keys and values as JSON lines
///
/// Use `cluster import` to load the output into any other cluster. The export contains every write that was acknowledged
/// before it started, and that the cluster has not lost. The command fails if it cannot provide this guarantee, unless
/// you pass --from. Its result names the data that the format cannot hold, such as other tables or expiry times.
///
/// For a point-in-time snapshot, stop writing to the cluster first. This is not necessary with etcd.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster export keys.jsonl
  cluster export --prefix user/
  cluster export --cluster old | cluster import --cluster new")]
pub(crate) struct Export {
    /// Output file, or `-` for stdout
    ///
    /// The format is JSON lines, regardless of the file extension. An existing file is replaced only if the export
    /// completes.
    ///
    /// A newly created file is readable only by its owner.
    #[arg(value_name = "FILE", default_value = "-", value_hint = clap::ValueHint::FilePath)]
    file: PathBuf,
    /// Export only keys with this prefix
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    prefix: Option<String>,
    /// Export from this replica, even if it lacks writes: a node name, leader, follower or random
    #[arg(long, value_name = "NODE", add = ArgValueCandidates::new(candidates::one_node))]
    from: Option<String>,
    // These flags exist only for their error: the usual hint would just drop them.
    #[arg(long, hide = true, value_name = "FORMAT", num_args = 0..=1, default_missing_value = "")]
    format: Option<String>,
    #[arg(long, hide = true, aliases = ["tsv", "xlsx", "excel", "yaml", "xml"])]
    csv: bool,
    #[command(flatten)]
    pub(crate) peers: Peers,
}

pub(crate) async fn run(args: &Export, global: &GlobalArgs) -> Result<(), CliError> {
    if args.csv || args.format.is_some() {
        let error = CliError::usage("export writes only JSON lines, and has no other format");
        return Err(error.hint("for a file that `cluster import` reads: cluster export keys.jsonl"));
    }

    let file = if is_standard_stream(&args.file) {
        PathBuf::from(STDOUT)
    } else {
        args.file.clone()
    };
    output_file::check_writable(Some(&file))?;
    let prefix = args.prefix.as_deref().unwrap_or_default();
    check_prefix(prefix)?;

    let cluster = Cluster::find(global, &args.peers).await?;
    let source = Source::choose(&cluster, args.from.as_deref(), prefix).await;
    let mut source = source.map_err(|error| not_written(error, &file))?;
    if source.is_unready {
        refuse_to_replace(&file, "such a copy replaces no earlier export")?;
    }

    let copied = save(&mut source, &file, global).await?;
    note_format(&file, global);
    print_result(&copied, &args.file, &source.node.id, global)
}

/// What the pages of an export have held.
#[derive(Default)]
struct Copied {
    keys: usize,
    omissions: Omissions,
}

fn refuse_to_replace(file: &Path, why: &str) -> Result<(), CliError> {
    if output_file::is_stream(file) || !fs::metadata(file).is_ok_and(|old| old.len() > 0) {
        return Ok(());
    }

    let error = CliError::new(ErrorCode::Incomplete, why);
    Err(not_written(error, file).hint("name a new file"))
}

fn not_written(error: CliError, file: &Path) -> CliError {
    if output_file::is_stream(file) {
        return error;
    }
    error.context(&format!("{} was not written", file.display()))
}

fn print_result(
    copied: &Copied,
    file: &Path,
    node: &NodeId,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    if global.json {
        return out::print_json(&json!({
            "exported": copied.keys,
            "file": file.to_string_lossy(),
            "node": node,
            "format": "jsonl",
            "omitted": copied.omissions.list(),
        }));
    }

    let count = exported(copied.keys);
    let omitted = copied.omissions.lines();
    if is_standard_stream(file) || output_file::is_standard_output(file) {
        out::note(global, &count);
        omitted.iter().for_each(|line| out::warn(line));
        return Ok(());
    }

    let first_line = format!("{count} to {}  ({node})", file.display());
    out::print(&[vec![first_line], omitted].concat().join("\n  "))
}

/// Refuses a prefix that fits into no request. Other stores have longer keys than the built-in one.
fn check_prefix(prefix: &str) -> Result<(), CliError> {
    // A URL has less than 64 KiB, and its other parts need some of them.
    const MAX_ENCODED_BYTES: usize = 65_400;
    if encode_key(&Key::new(prefix)).len() <= MAX_ENCODED_BYTES {
        return Ok(());
    }

    let why = format!("--prefix takes more than {MAX_ENCODED_BYTES} bytes in a URL");
    Err(incomplete(why).hint("give a shorter --prefix"))
}

fn note_format(file: &Path, global: &GlobalArgs) {
    let extension = file.extension().unwrap_or_default();
    let is_named = |format: &&&str| extension.eq_ignore_ascii_case(format);
    let Some(format) = OTHER_FORMATS.iter().find(is_named) else {
        return;
    };

    let note = format!(
        "note: {} holds JSON lines, with one object for each key; a program that expects a .{format} file may not read it",
        file.display()
    );
    out::note(global, &note);
}

fn exported(count: usize) -> String {
    format!("exported {}", format_count(count, "key", "keys"))
}

/// A failure or an interruption leaves an earlier export whole.
async fn save(
    source: &mut Source<'_>,
    file: &Path,
    global: &GlobalArgs,
) -> Result<Copied, CliError> {
    let failed = |error: io::Error| {
        if output_file::is_standard_output(file) {
            return CliError::from(error);
        }
        CliError::system(&output_file::cannot_write(file), &error)
    };

    let mut output = OutputFile::open(file, output_file::PRIVATE).map_err(failed)?;
    if output.is_stream() {
        return copy(source, &mut output, failed, global).await;
    }

    let mut signal = ShutdownSignal::new()?;
    let interrupted = async {
        if !signal.is_received() {
            signal.wait().await;
        }
    };
    let copied = tokio::select! {
        copied = copy(source, &mut output, failed, global) => copied,
        () = interrupted => Err(CliError::new(ErrorCode::Interrupted, "interrupted").with_exit(130)),
    };
    let copied = copied.map_err(|error| not_written(error, file))?;

    let omitted = copied.omissions.lines();
    if copied.keys == 0 && !omitted.is_empty() {
        let why = format!("the export is empty; {}", omitted.join("; "));
        refuse_to_replace(file, &why)?;
    }

    output.finish().map_err(failed)?;
    Ok(copied)
}

/// Writes all pages to `output`. `failed` explains an error of `output`.
async fn copy(
    source: &mut Source<'_>,
    output: &mut OutputFile,
    failed: impl Fn(io::Error) -> CliError,
    global: &GlobalArgs,
) -> Result<Copied, CliError> {
    let progress = progress_of(global);
    let mut after: Option<String> = None;
    let mut copied = Copied::default();

    loop {
        let page = source.page(after.as_deref()).await?;
        copied.keys += page.entries.len();
        copied.omissions.add(page.omitted);

        let lines = to_lines(page.entries)?;
        if output.is_terminal() {
            let escaped = String::from_iter(lines.lines().map(|line| safe_json(line) + "\n"));
            output.write_all(escaped.as_bytes()).map_err(&failed)?;
        } else {
            output.write_all(lines.as_bytes()).map_err(&failed)?;
            progress.show(|| format!("{} so far", exported(copied.keys)));
        }

        after = page.next;
        if after.is_none() {
            return Ok(copied);
        }
    }
}

fn to_lines(entries: Vec<Entry>) -> Result<String, CliError> {
    let line = |entry: Entry| {
        let line = serde_json::to_string(&entry).expect("an entry is always JSON") + "\n";
        if line.len() > MAX_ENTRY_BYTES {
            let hint = "export the other keys with --prefix";
            return Err(incomplete(too_large(&entry.key)).hint(hint));
        }
        Ok(line)
    };
    entries.into_iter().map(line).collect()
}
