//! Options that several commands share, and parsers for option values.

use std::ffi::OsString;
use std::num::IntErrorKind;
use std::time::Duration;

use anstream::ColorChoice;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};

use crate::base::event::event_text::Lang;
use crate::base::value::MAX_VALUE;
use crate::cli::shared::CliError;
use crate::client::registry::ClusterName;
use crate::hosts::cluster::boot::{BootError, random_seed};

pub(crate) const GLOBAL: &str = "Global options";

/// The options that every command takes.
#[derive(Args, Clone, Default)]
pub(crate) struct GlobalArgs {
    /// Name of the cluster, if several are running
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "NAME", env = "CLUSTER_NAME")]
    pub(crate) cluster: Option<ClusterName>,
    /// Print results as JSON, and errors as JSON on stderr
    #[arg(long, global = true, help_heading = GLOBAL)]
    pub(crate) json: bool,
    /// Print more details
    #[arg(short, long, global = true, help_heading = GLOBAL)]
    pub(crate) verbose: bool,
    /// Print only results and errors, no notes
    #[arg(short, long, global = true, help_heading = GLOBAL, conflicts_with = "verbose")]
    pub(crate) quiet: bool,
    /// When to use colours
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "WHEN", value_enum, default_value_t)]
    pub(crate) color: Colour,
}

#[derive(Clone, Copy, Default, ValueEnum)]
pub(crate) enum Colour {
    #[default]
    Auto,
    Always,
    Never,
}

impl GlobalArgs {
    /// Returns the name of `--cluster`. One in the environment may belong to another cluster, such as that of an outer
    /// command.
    pub(crate) fn typed_cluster(&self) -> Option<&ClusterName> {
        let inherited = std::env::var("CLUSTER_NAME").ok();
        let is_typed = |name: &&ClusterName| Some(name.as_str()) != inherited.as_deref();

        self.cluster.as_ref().filter(is_typed)
    }

    pub(crate) fn cluster_name(&self) -> Option<&str> {
        self.cluster.as_ref().map(ClusterName::as_str)
    }

    /// Returns these options with the name of a cluster that has chosen it itself.
    pub(crate) fn naming(&self, name: &str) -> GlobalArgs {
        GlobalArgs {
            cluster: name.parse().ok(),
            ..self.clone()
        }
    }

    pub(crate) fn new_cluster_name(&self) -> String {
        self.cluster.clone().unwrap_or_default().as_str().to_owned()
    }
}

impl Colour {
    /// Reads `--color` from a line for which the parser returns only help or an error.
    pub(crate) fn among(words: &[OsString]) -> Colour {
        let name = flag_value(words, "--color").unwrap_or_default();
        Colour::from_str(name, false).unwrap_or_default()
    }

    pub(crate) fn apply(self) {
        match self {
            // The `anstream` crate then respects NO_COLOR, and prints colours only to a terminal.
            Colour::Auto => ColorChoice::Auto,
            Colour::Always => ColorChoice::Always,
            Colour::Never => ColorChoice::Never,
        }
        .write_global();
    }
}

/// Finds `FLAG VALUE` or `FLAG=VALUE` in a line that is wrong or incomplete.
pub(super) fn flag_value<'a>(words: &'a [OsString], flag: &str) -> Option<&'a str> {
    let texts = words.iter().filter_map(|word| word.to_str());
    let mut own_words = texts.take_while(|word| *word != "--");

    let found = own_words.find(|word| word.split('=').next() == Some(flag))?;
    match found.split_once('=') {
        Some((_, value)) => Some(value),
        None => own_words.next(),
    }
}

/// A random seed has at most six digits, so that it is easy to type.
pub(crate) fn seed_or_random(seed: Option<u64>) -> Result<u64, BootError> {
    seed.map_or_else(|| Ok(random_seed()? % 1_000_000), Ok)
}

/// Parses a duration above zero and up to a day, such as `50ms` or `2s`.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    match humantime::parse_duration(text) {
        Ok(duration) if duration.is_zero() => Err("it must be above zero".to_owned()),
        Ok(duration) if duration > Duration::from_secs(24 * 3600) => {
            Err("it must be at most a day".to_owned())
        }
        Ok(duration) => Ok(duration),
        Err(error) => Err(format!("{error}; write it as 50ms or 2s")),
    }
}

/// Parses a percentage, such as `10%` or `0.5%`. A number without the sign is a percentage too. It gets a note, because
/// the user may have meant `0.1` as a probability.
pub(crate) fn percent(text: &str) -> Result<f64, String> {
    let number = text.trim().trim_end_matches('%').trim();
    let percent: f64 = number.parse().map_err(|_| "write it as 10% or 0.5%")?;
    if !(0.0..=100.0).contains(&percent) {
        return Err("it must be between 0% and 100%".to_owned());
    }
    if !text.contains('%') {
        // A line with second names of nodes is parsed twice, and this prints the note only once.
        crate::cli::shared::notices::warn(&format!(
            "note: {number} has no unit, and is read as {percent}%"
        ));
    }
    Ok(percent)
}

/// Parses a size from 1 byte to 32 MiB, such as `65536`, `64KiB` or `1MiB`.
pub(crate) fn bytes(text: &str) -> Result<usize, String> {
    let size = size(text)?;
    match (1..=MAX_VALUE).contains(&size) {
        true => Ok(size),
        false => Err("it must be at least 1 byte, and at most 32MiB".to_owned()),
    }
}

/// Parses the size of a recording: 0 for none, or at least 1 MiB.
pub(crate) fn recording_size(text: &str) -> Result<usize, String> {
    match size(text)? {
        size if size == 0 || size >= 1 << 20 => Ok(size),
        _ => Err("it must be at least 1MiB, or 0 for no recording".to_owned()),
    }
}

fn size(text: &str) -> Result<usize, String> {
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = &text[number.len()..];

    let number: usize = match number.trim().parse() {
        Ok(number) => number,
        Err(error) if *error.kind() == IntErrorKind::PosOverflow => return Err(too_large()),
        Err(_) => return Err("write a whole number, as in 65536, 64KiB or 1MiB".to_owned()),
    };
    let factor: usize = match unit {
        "" | "B" => 1,
        "KiB" => 1 << 10,
        "MiB" => 1 << 20,
        "GiB" => 1 << 30,
        _ => return Err(unknown_unit(number, unit)),
    };
    number.checked_mul(factor).ok_or_else(too_large)
}

fn too_large() -> String {
    "it is larger than the memory of any machine".to_owned()
}

/// `MB` can mean 1,000,000 or 1,048,576 bytes, so the user must choose.
fn unknown_unit(number: usize, unit: &str) -> String {
    let units = format!("the units are B, KiB, MiB and GiB, not {unit}");
    match unit.to_ascii_lowercase().as_str() {
        "k" | "kb" | "ki" | "kib" => format!("{units}; write {number}KiB"),
        "m" | "mb" | "mi" | "mib" => format!("{units}; write {number}MiB"),
        "g" | "gb" | "gi" | "gib" => format!("{units}; write {number}GiB"),
        _ => units,
    }
}

#[derive(Args)]
pub(crate) struct Timing {
    /// Heartbeat interval of the leader [default: 50ms, or 1ms per node if that is longer]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    heartbeat: Option<Duration>,
    /// How long a follower waits for a heartbeat before it starts an election [default: six heartbeats]
    ///
    /// Elections can fail repeatedly if the round-trip time exceeds half of this timeout. If an fsync takes this long,
    /// the first elections fail. Increase the timeout for slow links or disks.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    election_timeout: Option<Duration>,
    /// Use the timing (2s and 6s) and the exact log lines of the course chapter
    #[arg(long)]
    pub(crate) course: bool,
    /// Language of the log and the web page
    #[arg(long, value_enum, default_value_t)]
    pub(crate) lang: Lang,
}

impl Timing {
    /// Returns the heartbeat interval and the election timeout for a cluster of `nodes` nodes.
    pub(crate) fn resolve(&self, nodes: usize) -> Result<(Duration, Duration), CliError> {
        let default = match self.course {
            true => Duration::from_secs(2),
            false => crate::base::types::Config::default_heartbeat(nodes),
        };
        let heartbeat = self.heartbeat.unwrap_or(default);
        let has_course_heartbeat = self.course && self.heartbeat.is_none();
        let default = match has_course_heartbeat {
            true => Duration::from_secs(6),
            false => crate::base::types::Config::default_election_timeout(heartbeat),
        };
        let timeout = self.election_timeout.unwrap_or(default);
        if timeout <= heartbeat {
            let (timeout, heartbeat) = (
                humantime::format_duration(timeout),
                humantime::format_duration(heartbeat),
            );
            return Err(CliError::usage(format!(
                "the election timeout ({timeout}) must be longer than the heartbeat \
                ({heartbeat}); otherwise followers start elections while the leader is alive"
            ))
            .hint("make --election-timeout a few times --heartbeat"));
        }
        Ok((heartbeat, timeout))
    }
}

/// Parses some of the values of an enum.
pub(crate) fn one_of<T: ValueEnum + Send + Sync + 'static>(
    values: &[T],
) -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(values.iter().filter_map(T::to_possible_value))
        .try_map(|name| T::from_str(&name, false))
}
