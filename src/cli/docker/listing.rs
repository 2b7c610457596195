//! Prints the lists of `ps` and `network ls`, with Docker's `--filter` and `--format`.
//!
//! A format is a template such as `table {{.Names}}\t{{.Status}}`, or `json`. We know only the fields of a template, and
//! none of its functions but `json`.

use std::collections::BTreeMap;

use clap::Args;
use regex_lite::Regex;

use crate::base::template;
use crate::base::text::{clean, join};
use crate::cli::shared::{CliError, out};
use crate::front::views::table::plain_table;

const COLUMN_GAP: u16 = 3;

/// The fields of one container or network, by their names in a template.
pub(super) type Record = BTreeMap<&'static str, String>;

#[derive(Args)]
pub(super) struct Listing {
    /// Print only the ids
    #[arg(short, long)]
    pub(super) quiet: bool,
    /// Filter the output, for example by name=node, status=exited or label=com.docker.compose.service=db
    #[arg(short, long, value_name = "KEY=VALUE")]
    pub(super) filter: Vec<String>,
    /// Output format: json, or a template such as '{{.Names}} {{.Status}}'
    #[arg(long, value_name = "TEMPLATE")]
    pub(super) format: Option<String>,
    /// Nothing is cut in any case.
    #[arg(long, hide = true)]
    no_trunc: bool,
}

impl Listing {
    /// `columns` are the fields of the usual table.
    pub(super) fn print(
        &self,
        records: Vec<Record>,
        columns: &[&str],
        id_header: &str,
    ) -> Result<(), CliError> {
        let records = self.filtered(records)?;
        let usual = join(
            columns.iter().map(|field| format!("{{{{.{field}}}}}")),
            "\t",
        );

        let format = match self.format.as_deref() {
            _ if self.quiet => "{{.ID}}".to_owned(),
            None | Some("table") => format!("table {usual}"),
            Some("json") => "{{json .}}".to_owned(),
            Some(format) => format.replace("\\t", "\t").replace("\\n", "\n"),
        };

        if let Some(row) = format.strip_prefix("table") {
            return out::print_unwrapped(&table(row.trim_start(), &records, id_header)?);
        }
        for record in &records {
            out::print_exactly(&fill(&format, record)?, str::to_owned)?;
        }
        Ok(())
    }

    /// A record must match one filter of each key.
    pub(super) fn filtered(&self, mut records: Vec<Record>) -> Result<Vec<Record>, CliError> {
        let mut by_key: BTreeMap<&str, Vec<Filter>> = BTreeMap::new();
        for filter in &self.filter {
            let (key, value) = filter.split_once('=').unwrap_or((filter, ""));
            // Each label must match.
            let group = if key == "label" { filter } else { key };
            by_key
                .entry(group)
                .or_default()
                .push(Filter::new(key, value)?);
        }

        for filters in by_key.values() {
            records.retain(|record| filters.iter().any(|filter| filter.matches(record)));
        }
        Ok(records)
    }
}

struct Filter {
    field: &'static str,
    pattern: Regex,
}

impl Filter {
    fn new(key: &str, value: &str) -> Result<Filter, CliError> {
        let exact = regex_lite::escape(value);
        let (field, pattern) = match key {
            // Docker matches a name with and without a slash before it.
            "name" => ("Name", value.replacen("^/", "^", 1)),
            "id" => (
                "ID",
                format!("^{}", exact.chars().take(12).collect::<String>()),
            ),
            "status" => ("State", format!("^{exact}$")),
            "health" if value == "none" => ("Health", "^$".to_owned()),
            "health" => ("Health", format!("^{exact}$")),
            "label" => ("Labels", format!("(^|,){exact}(=|,|$)")),
            "network" => ("Networks", format!("(^|,){exact}(,|$)")),
            _ => {
                let known = "name, id, status, health, label and network";
                return Err(CliError::usage(format!(
                    "there is no filter {key} here; the filters are {known}"
                )));
            }
        };

        let pattern = Regex::new(&pattern)
            .map_err(|error| CliError::usage(format!("the filter {key}={value}: {error}")))?;
        Ok(Filter { field, pattern })
    }

    fn matches(&self, record: &Record) -> bool {
        record
            .get(self.field)
            .is_some_and(|text| self.pattern.is_match(text))
    }
}

fn fill(format: &str, record: &Record) -> Result<String, CliError> {
    let value = |action: &str| match action.trim() {
        "json ." => serde_json::to_string(record).map_err(|error| error.to_string()),
        action => {
            let value = action.strip_prefix('.').and_then(|field| record.get(field));
            let fields = || join(record.keys(), ", ");
            value
                .map(|text| clean(text))
                .ok_or_else(|| format!("--format has {action:?}, but the fields are {}", fields()))
        }
    };
    template::fill(format, value).map_err(CliError::usage)
}

fn table(row: &str, records: &[Record], id_header: &str) -> Result<String, CliError> {
    let header = |action: &str| {
        Ok(match action.trim().trim_start_matches('.') {
            "ID" => id_header.to_owned(),
            "RunningFor" => "CREATED".to_owned(),
            field => field.to_uppercase(),
        })
    };
    let headers = template::fill(row, header).map_err(CliError::usage)?;

    let mut table = plain_table(&Vec::from_iter(headers.split('\t')));
    for record in records {
        table.add_row(fill(row, record)?.split('\t'));
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, COLUMN_GAP));
    }
    Ok(table.trim_fmt())
}
