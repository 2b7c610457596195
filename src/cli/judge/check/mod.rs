//! `check`: decides whether recorded histories are linearizable, or have another property.

mod input;
mod page;
mod report;
mod watchdog;

use std::path::Path;
use std::time::{Duration, Instant};

use clap::builder::BoolishValueParser;
use clap::{Args, ValueEnum};

use crate::base::text::clean;
use crate::check::Property;
use crate::check::history::{Call, JsonText};
use crate::check::initial::set_initial;
use crate::check::read::{self, HistoryFile, ReadOptions};
use crate::cli::shared::args::duration;
use crate::cli::shared::ending::{self, Ending, JunitArg, Summary};
use crate::cli::shared::files::{Files, Output};
use crate::cli::shared::report::write_page;
use crate::cli::shared::{CliError, GlobalArgs, notices};
use crate::front::views::intervals;
use crate::os::memory;
use report::{CheckReport, Printed};
use watchdog::Progress;

/// Check whether recorded histories are linearizable
///
/// A history records the operations of all clients. It is linearizable if a total order of the operations explains all
/// results, and each operation takes effect between its invocation and its completion. Use
/// `cluster chaos --history FILE` to record one.
///
/// The file can be JSON lines, a JSON array, EDN, or Jepsen's history.txt or log, optionally compressed with gzip. See
/// `cluster manual check` for the format.
///
/// See `cluster manual verdicts` for the exit codes.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  cluster check history.jsonl
  cluster check history.jsonl --html history.html
  cluster check store/latest --initial 0
  cluster check a.jsonl b.jsonl --budget 10s
  cluster check history.jsonl --property sequential
  my-client | cluster check - --json")]
pub(crate) struct Check {
    /// History files or Jepsen run directories; `-` reads stdin
    #[arg(required = true, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    files: Vec<String>,
    /// Accept only histories that use the operations of this model
    #[arg(long, value_enum, value_name = "MODEL")]
    model: Option<Model>,
    /// Property to check
    #[arg(long, value_enum, value_name = "PROPERTY", default_value_t)]
    property: Property,
    /// Initial value of every key, as JSON or EDN [default: keys are absent]
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true, value_parser = read::typed_value)]
    initial: Option<JsonText>,
    /// Whether a failed cas proves that the key had a different value [default: only in JSON lines]
    ///
    /// This applies to a compare-and-set that failed without an error. Choose no if a cas in your store can also fail
    /// for other reasons.
    #[arg(long, value_name = "yes|no", hide_possible_values = true, value_parser = BoolishValueParser::new())]
    failed_cas_observes: Option<bool>,
    /// Whether each value in the file is a key-value pair
    ///
    /// Jepsen writes such pairs when it tests independent keys. The default is yes if the invoke events of reads
    /// contain such pairs.
    #[arg(long, value_name = "yes|no", hide_possible_values = true, value_parser = BoolishValueParser::new())]
    independent: Option<bool>,
    /// Time limit per history, including parsing, checking and reporting
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration)]
    budget: Duration,
    /// Write an HTML timeline of the history to this file
    #[arg(long, value_name = "OUT", value_hint = clap::ValueHint::FilePath)]
    html: Option<String>,
    #[command(flatten)]
    junit: JunitArg,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Model {
    /// read, write
    Register,
    /// read, write, delete
    Kv,
    /// read, write, delete, cas
    Cas,
    /// read, append
    Append,
    /// read, add
    Set,
}

impl Model {
    fn has(self, call: &Call) -> bool {
        match call {
            Call::Read => true,
            Call::Write(_) => matches!(self, Model::Register | Model::Kv | Model::Cas),
            Call::Delete => matches!(self, Model::Kv | Model::Cas),
            Call::Cas(..) => self == Model::Cas,
            Call::Append(_) => self == Model::Append,
            Call::Add(_) => self == Model::Set,
        }
    }
}

pub(crate) fn run(args: &Check, global: &GlobalArgs) -> Result<(), CliError> {
    ending::judge("check", &args.junit, &files(args), global, |ending| {
        check_all(args, global, ending)
    })
}

fn files(args: &Check) -> Files {
    let mut files = Files::default();
    for name in &args.files {
        let path = if name == "-" {
            "/dev/stdin"
        } else {
            name.as_str()
        };
        files.reads([path]);
    }

    files.writes(Output::HTML, args.html.as_ref());
    files
}

fn check_all(args: &Check, global: &GlobalArgs, ending: &Ending) -> Result<(), CliError> {
    if args.html.is_some() && args.files.len() > 1 {
        return Err(
            CliError::usage("--html draws one history, but several are given")
                .hint("draw one after the other: cluster check FILE --html OUT"),
        );
    }
    ending.expect_inputs(args.files.len());

    for file in &args.files {
        match input::read(file).and_then(|bytes| judge_in_time(args, global, file, bytes)) {
            Ok(printed) => ending.report(summary(args, global, file, printed)),
            Err(why) => ending.fail(
                file,
                CliError::usage(format!("{file}: {why}"))
                    .hint("see what a history looks like: cluster check --help"),
            ),
        }
    }
    Ok(())
}

fn judge_in_time(
    args: &Check,
    global: &GlobalArgs,
    file: &str,
    bytes: Vec<u8>,
) -> Result<Printed, String> {
    let deadline = Instant::now() + args.budget;
    let warnings =
        vec!["the budget ended before the file was parsed, so no operation is counted".to_owned()];
    let unread = HistoryFile {
        warnings,
        ..HistoryFile::default()
    };
    let unread = CheckReport::new(&unread, args, file).printed();
    let (args, name) = (args.clone(), file.to_owned());
    watchdog::run(global, deadline, Ok(unread), move |progress| {
        let history = parse(&args, bytes)?;
        Ok(judge(&args, &name, &history, deadline, progress))
    })
}

fn parse(args: &Check, bytes: Vec<u8>) -> Result<HistoryFile, String> {
    let options = ReadOptions {
        failed_cas_observes: args.failed_cas_observes,
        has_independent_keys: args.independent,
        has_initial_value: args.initial.is_some(),
        memory_limit: memory::limit(),
    };
    let file = read::decode(&bytes).and_then(|text| read::read(&text, &options));
    let mut file = file.map_err(|error| error.to_string())?;
    check_model(args, &file)?;
    if let Some(initial) = &args.initial {
        set_initial(&mut file, initial, args.property == Property::Sequential);
    }
    Ok(file)
}

fn check_model(args: &Check, file: &HistoryFile) -> Result<(), String> {
    let Some(model) = args.model else {
        return Ok(());
    };
    let unexpected = file
        .history
        .operations
        .iter()
        .zip(file.lines.iter().flatten())
        .find(|(o, _)| !model.has(&o.call));
    let Some((operation, lines)) = unexpected else {
        return Ok(());
    };
    let value = model.to_possible_value();
    let name = value.as_ref().map_or("", |value| value.get_name());
    let operations = value.as_ref().and_then(|value| value.get_help());
    Err(format!(
        "line {}: process {} calls {}, which the model {name} does not have; expected {}",
        lines.invoked,
        operation.process,
        intervals::describe_call(&operation.call),
        operations.map_or_else(String::new, ToString::to_string)
    ))
}

fn judge(
    args: &Check,
    name: &str,
    file: &HistoryFile,
    deadline: Instant,
    progress: &Progress<Result<Printed, String>>,
) -> Printed {
    let mut report = CheckReport::new(file, args, name);
    progress.begin("checking", Ok(report.printed()));
    report.check(deadline);
    progress.begin("explaining", Ok(report.printed()));
    report.explain(deadline);
    progress.begin("drawing", Ok(report.printed()));
    Printed {
        page: args.html.is_some().then(|| page::page(&report, deadline)),
        ..report.printed()
    }
}

fn summary(args: &Check, global: &GlobalArgs, file: &str, report: Printed) -> Summary {
    for warning in &report.warnings {
        notices::warn(&clean(&format!("warning: {file}: {warning}")));
    }
    let drawn = match (&args.html, &report.page) {
        (Some(path), Some(page)) => write_page(Path::new(path), page, global),
        (Some(_), None) => {
            notices::warn(
                "warning: there was no time to draw the page; to allow more time: --budget 10m",
            );
            Ok(())
        }
        (None, _) => Ok(()),
    };

    let json_verdicts = match args.property {
        Property::Linearizable => ["linearizable", "not linearizable", "unknown"],
        Property::Sequential => [
            "sequentially consistent",
            "not sequentially consistent",
            "unknown",
        ],
        _ => ["holds", "does not hold", "unknown"],
    };
    Summary {
        json_verdicts,
        json_flag: Some("holds"),
        errors: Vec::from_iter(drawn.err().map(|error| error.with_exit(ending::USAGE))),
        ..Summary::new(file.to_owned(), report.record, report.text, &report.json)
    }
}
