//! `engines`: lists the built-in recipes, or prints one.

use clap::Args;
use clap_complete::engine::ArgValueCompleter;
use serde::Serialize;

use crate::base::text::clean_lines;
use crate::cli::shared::{CliError, GlobalArgs, candidates, out};
use crate::external::processes::EngineSpec;
use crate::external::stores::known::BUILT_IN;

/// List the databases supported by `up --engine`, or print a recipe
///
/// An engine is a real database, such as etcd or Redis, that cluster runs as its nodes. A recipe is a TOML file that
/// describes how to start an engine. See `cluster manual database` for a guide.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster engines
  cluster engines etcd > mine.toml     copies a recipe; then: cluster up --engine mine.toml")]
pub(crate) struct Engines {
    /// Validate and print this recipe
    #[arg(value_name = "NAME|FILE", add = ArgValueCompleter::new(candidates::engines))]
    name: Option<String>,
}

#[derive(Serialize)]
struct Row {
    name: String,
    description: String,
    promise: String,
    installed: bool,
    /// How to get the first missing program.
    install: Option<String>,
    recipe: String,
}

fn row(source: &str) -> Result<Row, CliError> {
    let spec = EngineSpec::load(source, &[])?;
    let missing = spec
        .recipe
        .processes
        .iter()
        .find(|process| spec.check_programs(process).is_err());
    Ok(Row {
        installed: missing.is_none(),
        install: missing.and_then(|process| process.install.clone()),
        promise: spec.recipe.promise().text,
        name: spec.recipe.name,
        description: spec.recipe.description,
        recipe: spec.text,
    })
}

pub(crate) fn run(args: &Engines, global: &GlobalArgs) -> Result<(), CliError> {
    match &args.name {
        Some(name) if global.json => out::print_json(&row(name)?),
        Some(name) => out::print_exactly(row(name)?.recipe.trim_end(), clean_lines),
        None => list(global),
    }
}

fn list(global: &GlobalArgs) -> Result<(), CliError> {
    let rows: Vec<Row> = BUILT_IN.into_iter().map(row).collect::<Result<_, _>>()?;
    if global.json {
        return out::print_json(&rows);
    }
    for Row {
        name,
        description,
        promise,
        install,
        ..
    } in rows
    {
        let state = install.map_or("installed".to_owned(), |how| {
            format!("not installed: {how}")
        });
        out::print(&format!(
            "{name} ({state})\n  {description}\n  what to expect: {promise}"
        ))?;
    }
    out::print(
        "\nto run one: cluster up --engine etcd\nto write your own: cluster engines etcd > mine.toml",
    )
}
