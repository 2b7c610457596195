//! [`SubjectArgs`] that may name several engines. Each `--env` and `--set` then belongs to the `--engine` before it.

use clap::{ArgAction, ArgMatches, Args, Command, FromArgMatches};

use crate::cli::shared::CliError;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::subject_args::{SubjectArgs, repeat_up};

/// Always has at least one element.
pub(crate) struct SubjectList(pub(crate) Vec<SubjectArgs>);

/// Returns the values of an option, each with its position in the command line.
fn placed(matches: &ArgMatches, id: &str) -> Vec<(usize, String)> {
    let values = matches
        .get_many::<String>(id)
        .into_iter()
        .flatten()
        .cloned();
    matches
        .indices_of(id)
        .into_iter()
        .flatten()
        .zip(values)
        .collect()
}

impl FromArgMatches for SubjectList {
    fn from_arg_matches(matches: &ArgMatches) -> Result<SubjectList, clap::Error> {
        let (whole, engines) = (
            SubjectArgs::from_arg_matches(matches)?,
            placed(matches, "engine"),
        );
        if engines.len() < 2 {
            return Ok(SubjectList(vec![whole]));
        }
        let own = |id: &str, position: usize| {
            // What precedes all engines belongs to the first.
            let owner = |at: usize| {
                engines
                    .iter()
                    .rposition(|(engine, _)| *engine < at)
                    .unwrap_or(0)
            };
            let values = placed(matches, id)
                .into_iter()
                .filter(|(at, _)| owner(*at) == position);
            Vec::from_iter(values.map(|(_, value)| value))
        };
        let one = |position: usize| {
            let mut subject = whole.clone();
            subject.store.engine = Some(engines[position].1.clone());
            (subject.variables, subject.store.settings) =
                (own("variables", position), own("settings", position));
            subject
        };
        Ok(SubjectList((0..engines.len()).map(one).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        SubjectList::from_arg_matches(matches).map(|list| *self = list)
    }
}

impl Args for SubjectList {
    fn augment_args(command: Command) -> Command {
        SubjectArgs::augment_args(command)
            .mut_arg("engine", |arg| {
                arg.action(ArgAction::Append)
                    .help("Start this database for your command: postgres or redis")
                    .long_help(
                        "Start this database for your command: postgres or redis\n\n\
                        To start both, repeat the option. With --state, \
                        you can use any engine that `cluster engines` lists, or a recipe: \
                        a TOML file that describes how to start a database.",
                    )
            })
            .mut_arg("variables", |arg| {
                arg.help("Pass the server address to your command in this environment variable")
                    .long_help(
                        "Pass the server address to your command in this environment variable\n\n\
                        Each --env applies to the preceding --engine. \
                        If your command reads the host and the port from separate variables, \
                        specify both: --env DB_HOST --env DB_PORT. \
                        Variables such as DB_USER, DB_PASSWORD and DB_NAME \
                        are set to the user, the password and the database.",
                    )
            })
            .mut_arg("urls", |arg| arg.hide(true))
            .mut_arg("remote", |arg| arg.hide(true))
    }

    fn augment_args_for_update(command: Command) -> Command {
        SubjectList::augment_args(command)
    }
}

impl SubjectList {
    /// Whether the options lead to a server that the user runs.
    pub(crate) fn names_users_server(&self, has_up: bool) -> bool {
        let first = &self.0[0];
        !first.urls.is_empty()
            || first.remote
            || (!has_up && first.store.given().is_empty() && !first.variables.is_empty())
    }

    pub(crate) fn check_variables(&self) -> Result<(), CliError> {
        let mut all = self.0[0].clone();
        all.variables = self.0.iter().flat_map(|it| it.variables.clone()).collect();
        all.check_variables()?;
        match self
            .0
            .iter()
            .find(|it| self.0.len() > 1 && it.variables.is_empty())
        {
            Some(_) => Err(
                CliError::usage("with several engines, each needs an --env after it").hint(
                    "for example: --engine postgres --env DATABASE_URL \
                    --engine redis --env REDIS_URL",
                ),
            ),
            None => Ok(()),
        }
    }

    /// Adds these options, and the flags of `--up`, to a command that repeats a run.
    pub(crate) fn repeat(&self, up: Option<&str>, mut command: CommandLine) -> CommandLine {
        command = repeat_up(up, command);
        for (position, subject) in self.0.iter().enumerate() {
            let mut given = subject.given();
            given.retain(|(name, _)| position == 0 || *name != "env-file");
            given.sort_by_key(|(name, _)| name.starts_with("env"));
            command = command.options(given);
        }
        command.options(self.0[0].given_kept())
    }
}
