//! Reads a scenario file, and chooses the store that plays it.
//!
//! `--exec` and `--compose` come first, then `--engine`, and then the file's own `engine`. Without any of them, the
//! built-in store plays it, with several leaders if the file has `leaders`.

use std::path::{Path, PathBuf};

use crate::cli::judge::run::Run;
use crate::cli::shared::{CliError, GlobalArgs, notices};
use crate::external::launch::Nodes;
use crate::external::processes::EngineSpec;
use crate::os::text_file;
use crate::trials::scenario::engine::ScenarioSource;
use crate::trials::scenario::{ParseError, Scenario};

/// Reads the scenario for the store that the command line or the file chooses.
pub(super) fn read_scenario(
    args: &Run,
    file: &Path,
    global: &GlobalArgs,
) -> Result<(Scenario, Nodes), CliError> {
    let invalid = |mistake| invalid(file, &mistake);
    let text = read_argument(file)?;
    let mut source = ScenarioSource::parse(&text).map_err(invalid)?;

    let engine = match args.store.program(false, global)? {
        Some(program) => {
            source.refuse_settings().map_err(invalid)?;
            Some(program)
        }
        None => load_engine(args, file, &source)?,
    };
    let sites = source.take_topology().map_err(invalid)?;

    match (sites, engine) {
        (None, None) => Ok((source.for_built_in(None).map_err(invalid)?, Nodes::BuiltIn)),
        (None, Some(engine)) => {
            let scenario = for_engine(source, &engine, global).map_err(invalid)?;
            Ok((scenario, engine.into()))
        }
        (Some(_), _) if args.sim => {
            let message = "--sim is not possible with leaders: \
                the simulator runs only the modes with one leader";
            Err(CliError::usage(message).hint("leave --sim out"))
        }
        (Some(_), Some(_)) => {
            let message = "the scenario has leaders in [cluster], \
                so it runs only on the built-in store";
            Err(CliError::usage(message).hint("leave out --engine, --exec and --compose"))
        }
        (Some(sites), None) => {
            let scenario = source.for_sites(sites).map_err(invalid)?;
            Ok((scenario, Nodes::Sites(sites)))
        }
    }
}

/// Reads a file that the command line names. A user who knows Docker may have typed `cluster run redis`.
fn read_argument(file: &Path) -> Result<String, CliError> {
    match read_file(file) {
        Err(error) if !file.exists() => Err(error.hint(
            "`run` takes a scenario file; to start a cluster: cluster up; \
            or a database: cluster up --engine redis",
        )),
        result => result,
    }
}

fn for_engine(
    mut source: ScenarioSource,
    engine: &EngineSpec,
    global: &GlobalArgs,
) -> Result<Scenario, ParseError> {
    if let Some(nodes) = engine.listed_nodes() {
        if source.nodes().is_some_and(|count| count != nodes.len()) {
            let count = nodes.len();
            let note = format!(
                "note: the Compose file has {count} nodes, which replace nodes in [cluster]"
            );
            notices::note(global, &note);
        }
        source.set_ids(nodes.iter().map(|node| node.id.clone()).collect());
    }
    let ignored = source.built_in_keys().join(", ");
    let scenario = source
        .for_store(&engine.store())
        .map_err(|unplayable| unplayable.error)?;

    if !ignored.is_empty() {
        let note = format!("note: only the built-in store uses {ignored} in [cluster]");
        notices::note(global, &note);
    }
    Ok(scenario)
}

fn load_engine(
    args: &Run,
    file: &Path,
    source: &ScenarioSource,
) -> Result<Option<EngineSpec>, CliError> {
    let name = match (&args.store.engine, source.engine()) {
        (Some(name), _) => name.clone(),
        (None, Some(name)) => match recipe_path(file, name) {
            Some(path) => path.display().to_string(),
            None => name.to_owned(),
        },
        (None, None) if args.store.settings.is_empty() => return Ok(None),
        (None, None) => {
            return Err(CliError::usage("--set needs an engine")
                .hint("add --engine NAME, or leave --set out"));
        }
    };

    if args.sim {
        let message = format!(
            "--sim is not possible with {name}: only the built-in store runs in virtual time"
        );
        return Err(CliError::usage(message).hint("simulate a scenario of the built-in store"));
    }

    let settings = [source.settings(), &args.store.settings].concat();
    Ok(Some(EngineSpec::load(&name, &settings)?))
}

/// Returns the recipe file that a scenario names as its engine, if it names one.
pub(super) fn recipe_of(file: &Path) -> Option<PathBuf> {
    // A pipe can be read only once.
    if !file.is_file() {
        return None;
    }

    let text = text_file::read(file).ok()?;
    let source = ScenarioSource::parse(&text).ok()?;
    recipe_path(file, source.engine()?)
}

/// An `engine` with a slash or a dot is a path, which starts in the folder of the scenario.
fn recipe_path(scenario: &Path, engine: &str) -> Option<PathBuf> {
    engine
        .contains(['/', '.'])
        .then(|| scenario.with_file_name(engine))
}

pub(crate) fn invalid(path: &Path, mistake: &ParseError) -> CliError {
    CliError::usage(format!("{}: {mistake}", path.display()))
        .hint("for the format: cluster manual scenarios")
}

pub(crate) fn read_file(path: &Path) -> Result<String, CliError> {
    text_file::read(path).map_err(CliError::usage)
}
