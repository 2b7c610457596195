//! The options that put the proxy in front of a user's servers, and those of `up` that `sweep` and `chaos` take directly.

use clap::Args;

use crate::base::secrets::{mask_passwords, mask_urls};
use crate::cli::shared::CliError;
use crate::cli::shared::command_line::CommandLine;

#[derive(Args, Clone)]
pub(crate) struct ServerArgs {
    /// Put the proxy in front of this server, which already runs; repeat it for several
    #[arg(long = "server", value_name = "URL")]
    pub(crate) urls: Vec<String>,
    /// Like --server, with the URL in this variable; the command gets it with another host and port. With --engine or
    /// --exec, it only sets the variable
    #[arg(long = "env", value_name = "NAME")]
    pub(crate) variables: Vec<String>,
    /// Allow a server that is not at a loopback address
    #[arg(long)]
    pub(crate) remote: bool,
}

impl ServerArgs {
    /// A mistaken value may be a URL with its password, so no error quotes it.
    pub(crate) fn check_variables(&self) -> Result<(), CliError> {
        let is_name = |name: &String| {
            !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        };
        if !self.variables.iter().all(is_name) {
            let hint = "write --env DATABASE_URL, without $ or a value; or give the URL itself with --server";
            return Err(CliError::usage("--env takes the name of a variable").hint(hint));
        }
        match (self.variables.iter().enumerate())
            .find(|(at, name)| self.variables[..*at].contains(name))
        {
            Some((_, name)) => {
                Err(CliError::usage(format!("--env {name} is given twice")).hint("give it once"))
            }
            None => Ok(()),
        }
    }
}

/// These mean the same inside `--up`, where they would need quotes within quotes.
#[derive(Args, Clone)]
pub(crate) struct UpShortcuts {
    #[command(flatten)]
    servers: ServerArgs,
    /// Start this engine, such as postgres (see: cluster engines)
    #[arg(long, value_name = "NAME|FILE")]
    engine: Option<String>,
    /// Pass a setting to the engine
    #[arg(long = "set", value_name = "NAME=VALUE")]
    settings: Vec<String>,
    /// Start your own program, which listens on PORT
    #[arg(long, value_name = "COMMAND")]
    exec: Option<String>,
    /// Start the services of a Compose file, without Docker
    #[arg(long, value_name = "FILE")]
    compose: Option<String>,
    /// Start only these of them
    #[arg(long, value_name = "NAMES")]
    services: Option<String>,
    /// Talk to your program as this file says (see: cluster init routes)
    #[arg(long, value_name = "FILE")]
    routes: Option<String>,
    /// How long your program takes to replace a leader [default: 8s]
    #[arg(long, value_name = "DURATION")]
    failover: Option<String>,
    /// What your program offers: none, chapter or raft [default: chapter]
    #[arg(long, value_name = "CONTRACT")]
    contract: Option<String>,
}

impl UpShortcuts {
    fn given(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let options = [
            ("server", self.servers.urls.as_slice()),
            ("env", &self.servers.variables),
            ("engine", self.engine.as_slice()),
            ("set", &self.settings),
            ("exec", self.exec.as_slice()),
            ("compose", self.compose.as_slice()),
            ("services", self.services.as_slice()),
            ("routes", self.routes.as_slice()),
            ("failover", self.failover.as_slice()),
            ("contract", self.contract.as_slice()),
        ];
        options
            .into_iter()
            .flat_map(|(name, values)| values.iter().map(move |value| (name, value)))
    }

    /// Returns the flags of `up`: those in `up`, and these options. Returns `None` without any.
    pub(crate) fn flags(&self, up: Option<&str>) -> Option<String> {
        // An argument cannot contain the only character that has no quoted form.
        let quote = |(name, value): (&str, &String)| {
            format!("--{name}={}", shlex::try_quote(value).unwrap_or_default())
        };
        let mut words = Vec::from_iter(up.map(str::to_owned));
        words.extend(self.given().map(quote));
        words.extend(self.servers.remote.then(|| "--remote".to_owned()));
        (!words.is_empty()).then(|| words.join(" "))
    }

    /// Adds `up` and these options to a command that repeats a run.
    pub(crate) fn repeat(&self, up: Option<&str>, command: CommandLine) -> CommandLine {
        let command = up.into_iter().fold(command, |command, flags| {
            command.option_with_flags("up", &mask_servers(flags))
        });
        let add = |command: CommandLine, (name, value): (&str, &String)| match name {
            "server" => command.option(name, mask_urls(value)),
            _ => command.option(name, mask_passwords(value)),
        };
        self.given()
            .fold(command, add)
            .flag("remote", self.servers.remote)
    }
}

/// Returns flags of `up` that may be printed.
pub(crate) fn mask_servers(flags: &str) -> String {
    match flags.contains("--server") || flags.contains("--env") {
        true => mask_urls(flags),
        false => mask_passwords(flags),
    }
}
