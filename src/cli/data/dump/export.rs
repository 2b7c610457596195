//! `export`: writes the keys of a cluster as JSON lines.

use std::fs::{self, File};
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use clap_complete::engine::ArgValueCandidates;
use serde_json::json;

use super::{Cluster, REQUEST_TIMEOUT, is_standard_stream, progress_of, reason};
use crate::base::text::{format_count, safe_json};
use crate::cli::data::leader_finder;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::target::Peers;
use crate::cli::shared::{CliError, GlobalArgs, out, target};
use crate::model::wire::control::NodeAddress;
use crate::model::wire::dump::{Entry, MAX_ENTRY_BYTES, too_large};

/// Write all keys and values as JSON lines
///
/// `cluster import` reads them into any other cluster. Except for etcd, stop writing to the cluster if you need the
/// state of one moment.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster export keys.jsonl
  cluster export --prefix user/
  cluster export --cluster old | cluster import --cluster new")]
pub(crate) struct Export {
    /// The file, which only a complete export replaces; `-` is stdout
    #[arg(value_name = "FILE", default_value = "-", value_hint = clap::ValueHint::FilePath)]
    file: PathBuf,
    /// Export only keys that begin with this text
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    prefix: Option<String>,
    /// Export the copy of this node, even without a leader: its name, leader, follower or random
    #[arg(long, value_name = "NODE", add = ArgValueCandidates::new(target::candidates))]
    from: Option<String>,
    #[command(flatten)]
    pub(crate) peers: Peers,
}

pub(crate) async fn run(args: &Export, global: &GlobalArgs) -> Result<(), CliError> {
    let file = Some(&args.file)
        .filter(|file| !is_standard_stream(file) && *file != Path::new("/dev/stdout"));
    out::check_writable(file)?;
    let cluster = Cluster::find(global, &args.peers).await?;
    let node = match &args.from {
        Some(name) => leader_finder::named(&cluster.nodes, name).await?,
        None => cluster.leader().await?,
    };
    let prefix = args.prefix.as_deref().unwrap_or_default();
    let source = Source {
        global,
        node,
        prefix,
    };
    let Some(file) = file else {
        let count = source.copy_to(&mut io::stdout()).await?;
        if !global.json {
            out::note(global, &exported(count));
        }
        return Ok(());
    };
    let count = source.save(file).await?;
    let node = &source.node.id;
    let json = json!({"exported": count, "file": file.to_string_lossy(), "node": node});
    let text = format!("{} to {}  ({node})", exported(count), file.display());
    out::print_result(global, &json, &text)
}

fn exported(count: usize) -> String {
    format!("exported {}", format_count(count, "key", "keys"))
}

struct Source<'a> {
    global: &'a GlobalArgs,
    node: NodeAddress,
    prefix: &'a str,
}

impl Source<'_> {
    /// Writes beside `file` and renames at the end, so that a failure leaves an earlier export whole.
    async fn save(&self, file: &Path) -> Result<usize, CliError> {
        let failed = |error: io::Error| {
            CliError::system(&format!("cannot write {}", file.display()), &error)
        };
        let existing = fs::metadata(file).ok();
        if existing.as_ref().is_some_and(|found| !found.is_file()) {
            return self.copy_to(&mut File::create(file).map_err(failed)?).await;
        }
        let path = fs::canonicalize(file)
            .or_else(|_| std::path::absolute(file))
            .map_err(failed)?;
        let mut signal = ShutdownSignal::new()?;
        let mut partial =
            tempfile::NamedTempFile::with_prefix_in(".export-", path.parent().unwrap_or(&path))
                .map_err(failed)?;
        let count = tokio::select! {
            count = self.copy_to(partial.as_file_mut()) => count,
            () = signal.wait() => Err(CliError::new("interrupted", "interrupted").with_exit(130)),
        };
        let count =
            count.map_err(|error| error.context(&format!("{} was not written", file.display())))?;
        if let Some(existing) = existing {
            partial
                .as_file()
                .set_permissions(existing.permissions())
                .map_err(failed)?;
        }
        partial.as_file().sync_all().map_err(failed)?;
        partial.persist(path).map_err(|error| failed(error.error))?;
        Ok(count)
    }

    async fn copy_to(&self, output: &mut (impl Write + IsTerminal)) -> Result<usize, CliError> {
        let client = target::data_client(REQUEST_TIMEOUT)?;
        let progress = progress_of(self.global);
        let (mut after, mut count) = (None::<String>, 0);
        loop {
            let page = client
                .entries(&self.node.url, self.prefix, after.as_deref())
                .await;
            let page =
                page.map_err(|error| incomplete(format!("{}: {}", self.node.id, reason(error))))?;
            count += page.entries.len();
            let lines = to_lines(page.entries)?;
            if output.is_terminal() {
                lines
                    .lines()
                    .try_for_each(|line| writeln!(output, "{}", safe_json(line)))?;
            } else {
                output.write_all(lines.as_bytes())?;
                progress.show(|| format!("{} so far", exported(count)));
            }
            after = page.next;
            if after.is_none() {
                output.flush()?;
                return Ok(count);
            }
        }
    }
}

fn to_lines(entries: Vec<Entry>) -> Result<String, CliError> {
    let line = |entry: Entry| {
        let line = serde_json::to_string(&entry).expect("an entry is always JSON") + "\n";
        if line.len() > MAX_ENTRY_BYTES {
            return Err(incomplete(too_large(&entry.key)));
        }
        Ok(line)
    };
    entries.into_iter().map(line).collect()
}

fn incomplete(why: String) -> CliError {
    CliError::new("incomplete", format!("the export stopped: {why}"))
        .hint("--from chooses another node, and --prefix other keys")
        .see_status()
}
