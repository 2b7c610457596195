//! The flags that say what is under test. Each is declared here once.
//!
//! `grade` takes [`ProgramArgs`], and `run` takes [`StoreArgs`], which include those. `up`, `chaos` and `sweep` take all
//! [`SubjectArgs`]. The last two also accept them inside `--up`, so `cli/shared/up_option.rs` checks the two parts
//! against each other.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Arg, Args, ValueEnum, ValueHint};
use clap_complete::engine::ArgValueCompleter;

use crate::base::secrets::mask_passwords;
use crate::base::shell::NO_VALUE;
use crate::base::text::clean_lines;
use crate::cli::shared::args::duration;
use crate::cli::shared::command_line::{CommandLine, format_duration, name_of};
use crate::cli::shared::files::Files;
use crate::cli::shared::notices::notify;
use crate::cli::shared::{CliError, GlobalArgs, candidates, out};
use crate::client::registry::ClusterName;
use crate::external::compose;
use crate::external::compose::{Building, Mounts, PlainRun};
use crate::external::processes::{EngineSpec, stored_network};
use crate::external::servers::{Environment, mask_addresses};
use crate::model::wire::programs::Networking;

const USUAL_FILE: &str = ".env";

/// Flags that need one of some other flags.
pub(super) const NEEDS: [(&str, &[&str]); 6] = [
    ("settings", &["engine"]),
    ("services", &["compose"]),
    ("network", &["compose"]),
    ("routes", &["exec", "compose"]),
    ("contract", &["exec", "compose"]),
    ("failover", &["exec", "compose"]),
];

/// Lets clap check [`NEEDS`], for a command that has no `--up`.
pub(crate) fn with_needs(arg: Arg) -> Arg {
    match NEEDS.iter().find(|(id, _)| arg.get_id() == id) {
        Some((_, [only])) => arg.requires(only),
        Some(_) => arg.requires("own"),
        None => arg,
    }
}

#[derive(Args, Clone)]
pub(crate) struct ProgramArgs {
    /// Run this shell command as each node
    ///
    /// Each node receives the environment variables NODE_ID, PORT, PEERS, PEER_IDS and DATA_DIR. The program runs with
    /// your user's permissions and is not sandboxed.
    #[arg(long, value_name = "COMMAND", group = "own", conflicts_with = "compose", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) exec: Option<String>,
    /// Run the services of a Compose file without Docker, with your user's permissions
    ///
    /// A directory stands for its Compose file and its override file. Repeat the option to merge several files.
    #[arg(long, value_name = "FILE", group = "own", value_hint = ValueHint::FilePath)]
    pub(crate) compose: Vec<PathBuf>,
    /// Build the --compose project first
    ///
    /// This runs the steps of the Dockerfile. If Linux namespaces are unavailable, the steps can modify your files.
    #[arg(long)]
    build: bool,
    /// For `cluster compose`: use the copy of the last --build, if there is one.
    #[arg(long, hide = true)]
    last_build: bool,
    /// For `cluster compose`: only run the project, under this name.
    #[arg(long, hide = true)]
    plain_run: Option<ClusterName>,
    /// For `cluster compose`: the mounts are real, with the volumes of this project.
    #[arg(long, hide = true)]
    volumes_of: Option<ClusterName>,
    /// For `cluster compose up SERVICE`: the other services do not start yet.
    #[arg(long, hide = true)]
    start_only: Vec<String>,
    /// Network mode of the --compose services [default: shared, or private if they require it]
    #[arg(long, value_name = "KIND")]
    network: Option<Networking>,
    /// Treat only these services of the Compose file as nodes
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    services: Vec<String>,
    /// Use the HTTP API described in this file instead of the course chapter's API
    ///
    /// `cluster init routes` generates a template.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) routes: Option<PathBuf>,
}

#[derive(Args, Clone)]
pub(crate) struct StoreArgs {
    /// Run a real database as the nodes: etcd, redis, valkey, postgres, patroni, or FILE.toml
    ///
    /// See `cluster manual recipes` for the file format.
    #[arg(long, value_name = "NAME|FILE", conflicts_with_all = ["exec", "compose", "routes", "contract", "failover"])]
    #[arg(add = ArgValueCompleter::new(candidates::engines))]
    pub(crate) engine: Option<String>,
    /// Pass a setting to the database started by --engine
    ///
    /// The setting applies to the first process of each node. Use PROCESS.NAME=VALUE for a different process.
    #[arg(long = "set", value_name = "NAME=VALUE", conflicts_with_all = ["exec", "compose"])]
    pub(crate) settings: Vec<String>,
    #[command(flatten)]
    program: ProgramArgs,
    /// API and guarantees of your own program [default: chapter]
    #[arg(long)]
    pub(crate) contract: Option<Contract>,
    /// Time that your own program needs for a failover [default: 8s]
    ///
    /// Fault durations and timeouts are derived from this value.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    failover: Option<Duration>,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub(crate) enum Contract {
    /// Any service that listens on PORT, on one node by default; tested only by your command
    None,
    /// The course chapter's API, with eventual consistency
    Chapter,
    /// The course chapter's API, with linearizable reads and no lost writes
    Raft,
}

#[derive(Args, Clone)]
pub(crate) struct SubjectArgs {
    #[command(flatten)]
    pub(crate) store: StoreArgs,
    /// Inject faults between your client and this existing server
    ///
    /// The client connects to a proxy that forwards traffic to the server. Repeat the option for multiple servers.
    #[arg(long = "server", value_name = "URL")]
    pub(super) urls: Vec<String>,
    /// Like --server, but read the URL from this environment variable
    ///
    /// Your command receives the same variable, rewritten to the host and port of the proxy. If the host and port are
    /// in separate variables, specify both: --env DB_HOST --env DB_PORT.
    ///
    /// With --engine or --exec, no existing server is used, and the variable is set to the address of the first node.
    /// Variables such as DB_USER, DB_PASSWORD and DB_NAME are set to its user, its password and its database.
    #[arg(long = "env", value_name = "NAME")]
    pub(super) variables: Vec<String>,
    /// Read environment variables for --env and for your command from this file, such as .env
    ///
    /// Variables that are already set take precedence.
    #[arg(long = "env-file", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(super) files: Vec<PathBuf>,
    /// Allow a server whose address is not a loopback address such as 127.0.0.1
    #[arg(long)]
    pub(super) remote: bool,
    /// Pass this environment variable to your command unchanged, even though it points to your own server (can be
    /// repeated)
    ///
    /// Otherwise, a second address of a server that --env replaces leads to the new server too, and a connection to
    /// another database or broker in your shell or in --env-file stops the command. With this option, the command may
    /// write to that server. Keeping PGHOST, PGPORT, PGHOSTADDR or PGSERVICE also keeps PGPASSWORD.
    #[arg(long = "keep-env", value_name = "NAME")]
    kept: Vec<String>,
}

/// Options with their values, for a command that repeats a run.
type Given = Vec<(&'static str, String)>;

fn given(options: impl IntoIterator<Item = (&'static str, Option<String>)>) -> Given {
    let options = options.into_iter();
    Vec::from_iter(options.filter_map(|(name, value)| Some((name, value?))))
}

impl ProgramArgs {
    pub(crate) fn list_inputs(&self, files: &mut Files) {
        files.reads(&self.routes);
        files.reads(&self.compose);
        files.runs(&self.exec);

        // The project consists of the files beside the Compose file.
        let file = self.compose.first().filter(|path| path.is_file());
        files.reads(file.map(|file| file.with_file_name(".")));
    }

    fn building(&self) -> Building {
        if self.build {
            Building::Now
        } else if self.last_build {
            Building::Last
        } else {
            Building::No
        }
    }

    fn plain_run(&self) -> Option<PlainRun> {
        // A stopped cluster may have stored only `--volumes-of`.
        let name = self.plain_run.clone().or(self.volumes_of.clone())?;
        let mounts = match self.volumes_of {
            Some(_) => Mounts::Real,
            None => Mounts::Copied,
        };
        Some(PlainRun {
            name,
            mounts,
            scope: Default::default(),
        })
    }

    /// With `keeps_ports`, clients get the ports that a Compose file publishes.
    pub(crate) fn spec(
        &self,
        keeps_ports: bool,
        global: &GlobalArgs,
    ) -> Result<Option<EngineSpec>, CliError> {
        let spec = match (&self.exec, self.compose.as_slice()) {
            (Some(command), _) => EngineSpec::exec(command),
            (None, []) => return Ok(None),
            (None, paths) => {
                let request = compose::Request {
                    paths: paths.to_vec(),
                    chosen: self.services.clone(),
                    building: self.building(),
                    variables: compose::shell_variables(),
                    plain_run: self.plain_run(),
                };
                let mut compose = request.load(self.network)?;
                for note in &compose.notes {
                    out::note(global, &clean_lines(note));
                }
                compose.start_only(&self.start_only)?;
                compose.into_spec(keeps_ports)
            }
        };
        Ok(Some(match &self.routes {
            Some(file) => spec.with_routes(file)?,
            None => spec,
        }))
    }

    pub(crate) fn given(&self) -> Given {
        let path = |file: &Option<PathBuf>| file.as_ref().map(|it| it.display().to_string());
        let services = (!self.services.is_empty()).then(|| self.services.join(","));
        let files = self.compose.iter();
        let files = files.map(|file| ("compose", Some(file.display().to_string())));
        given(files.chain([
            ("exec", self.exec.clone()),
            ("build", self.build.then(|| NO_VALUE.to_owned())),
            ("network", self.network.map(name_of)),
            ("services", services),
            ("routes", path(&self.routes)),
        ]))
    }
}

impl StoreArgs {
    pub(crate) fn list_inputs(&self, files: &mut Files) {
        files.reads(self.engine.iter().filter(|name| name.contains(['/', '.'])));
        self.program.list_inputs(files);
    }

    /// Whether the user has given `--build` out of the habit of Docker, and no project that it could build.
    pub(super) fn builds_nothing(&self) -> bool {
        self.program.build && self.program.compose.is_empty()
    }

    /// The nodes may have stored each other's addresses, so the data in `directory` keeps its kind of network.
    pub(super) fn for_data_in(&self, directory: Option<&Path>) -> StoreArgs {
        let mut args = self.clone();
        let stored = directory.and_then(stored_network);
        args.program.network = self.program.network.or(stored);
        args
    }

    /// Returns the user's program under its contract; `None` without `--exec` and `--compose`.
    pub(crate) fn program(
        &self,
        keeps_ports: bool,
        global: &GlobalArgs,
    ) -> Result<Option<EngineSpec>, CliError> {
        if self.contract == Some(Contract::None) && self.program.routes.is_some() {
            let error = CliError::usage("with --contract none, cluster sends no request");
            return Err(error.hint("leave out --routes"));
        }
        let spec = self.program.spec(keeps_ports, global)?;
        let spec = spec.map(|spec| {
            self.failover
                .into_iter()
                .fold(spec, EngineSpec::with_failover)
        });
        Ok(spec.map(|spec| match self.contract {
            Some(Contract::Raft) => spec.with_raft_contract(),
            Some(Contract::None) => spec.without_contract(self.failover),
            Some(Contract::Chapter) | None => spec,
        }))
    }

    pub(crate) fn given(&self) -> Given {
        let mut all = given([("engine", self.engine.clone())]);
        all.extend(self.settings.iter().map(|it| ("set", it.clone())));
        all.extend(self.program.given());
        all.extend(given([
            ("contract", self.contract.map(name_of)),
            ("failover", self.failover.map(format_duration)),
        ]));
        all
    }
}

impl SubjectArgs {
    pub(crate) fn exec_command(&self) -> Option<&str> {
        self.store.program.exec.as_deref()
    }

    pub(super) fn list_inputs(&self, files: &mut Files) {
        files.reads(&self.files);
        self.store.list_inputs(files);
    }

    /// A mistaken value may be a URL with its password, so no error quotes it.
    pub(super) fn check_variables(&self) -> Result<(), CliError> {
        let is_name = |name: &String| {
            !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        };
        if !self.variables.iter().all(is_name) {
            let hint = "write --env DATABASE_URL, without $ or a value; or give the URL itself with --server";
            return Err(CliError::usage("--env takes the name of a variable").hint(hint));
        }

        let is_no_name = |name: &String| name.is_empty() || name.contains(['=', ':', '$', ',']);
        if self.kept.iter().any(is_no_name) {
            let hint = "write --keep-env REDIS_URL, without $ or a value, once for each variable";
            return Err(CliError::usage("--keep-env takes the name of a variable").hint(hint));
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

    /// Reads the variables of the shell, and the files of `--env-file`.
    pub(super) fn environment(&self) -> Result<Environment, CliError> {
        if self.urls.is_empty() && self.variables.is_empty() && !self.files.is_empty() {
            let error =
                CliError::usage("--env-file does not say which variable leads to the server");
            return Err(error.hint("name that too, such as: --env DATABASE_URL"));
        }
        let mut environment = Environment::read(&self.files)?;
        environment.kept.clone_from(&self.kept);

        let incomplete = environment.incomplete.iter();
        for (name, _) in incomplete.filter(|(name, unset)| {
            environment.added.contains_key(name) && !self.variables.contains(unset)
        }) {
            notify(format!(
                "in --env-file, the value of {name} has a $ before a name that is not set, so the command gets the value without that part; for a dollar sign, put the value in single quotes"
            ));
        }
        Ok(environment)
    }

    /// Fails if a variable of `--env` is only in `./.env`. That file may name a real database, so the user must ask for it.
    pub(super) fn check_set(&self, environment: &Environment) -> Result<(), CliError> {
        let is_missing = |name: &&String| environment.get(name).is_none();
        let only_in_file = self.variables.iter().filter(is_missing).find_map(|name| {
            let files = [&*self.files, &[USUAL_FILE.into()]].concat();
            let with_file = Environment::read(&files).ok()?;
            with_file.get(name).map(|_| (name, with_file))
        });
        let Some((name, with_file)) = only_in_file else {
            return Ok(());
        };
        let mask = |word: OsString| {
            mask_flags(
                &with_file.secrets.mask_known("", &word.to_string_lossy()),
                true,
            )
        };
        let mut words = Vec::from_iter(std::env::args_os().skip(1).map(mask));
        let end = words
            .iter()
            .position(|it| it == "--")
            .unwrap_or(words.len());
        words.splice(end..end, ["--env-file", USUAL_FILE].map(str::to_owned));
        let command = words[1..]
            .iter()
            .fold(CommandLine::new(&words[0]), CommandLine::arg);
        let error = CliError::usage(format!(
            "the variable {name} is not set, but {USUAL_FILE} has it"
        ));
        Err(error.hint(format!(
            "if that file names a server with test data: {command}"
        )))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.given().is_empty() && !self.remote
    }

    /// Leaves out `--remote`, which has no value, and masks the secrets.
    pub(super) fn given(&self) -> Given {
        let urls = self.urls.iter().map(|url| ("server", mask_addresses(url)));
        let names = self.variables.iter().map(|name| ("env", name.clone()));
        let files = self
            .files
            .iter()
            .map(|file| ("env-file", file.display().to_string()));
        let others = files.chain(names).chain(self.store.given());
        urls.chain(others.map(|(name, value)| (name, mask_passwords(&value))))
            .collect()
    }

    /// Adds these options, and the flags of `--up`, to a command that repeats a run.
    pub(crate) fn repeat(&self, up: Option<&str>, command: CommandLine) -> CommandLine {
        repeat_up(up, command)
            .options(self.given())
            .options(self.given_kept())
            .flag("remote", self.remote)
    }

    /// `--keep-env` does not say what is under test, so [`SubjectArgs::given`] leaves it out.
    pub(super) fn given_kept(&self) -> Given {
        Vec::from_iter(self.kept.iter().map(|name| ("keep-env", name.clone())))
    }

    /// Adds the flags of `other`. The caller has checked that no flag with one value is in both.
    pub(super) fn merge(&mut self, other: SubjectArgs) {
        let (
            store,
            StoreArgs {
                engine,
                settings,
                program,
                contract,
                failover,
            },
        ) = (&mut self.store, other.store);
        store.engine = store.engine.take().or(engine);
        store.settings.extend(settings);
        store.program.exec = store.program.exec.take().or(program.exec);
        store.program.compose.extend(program.compose);
        store.program.network = store.program.network.or(program.network);
        store.program.build |= program.build;
        store.program.services.extend(program.services);
        store.program.routes = store.program.routes.take().or(program.routes);
        (store.contract, store.failover) =
            (store.contract.or(contract), store.failover.or(failover));
        self.urls.extend(other.urls);
        self.variables.extend(other.variables);
        self.files.extend(other.files);
        self.kept.extend(other.kept);
        self.remote |= other.remote;
    }
}

pub(super) fn repeat_up(up: Option<&str>, command: CommandLine) -> CommandLine {
    up.into_iter().fold(command, |command, flags| {
        command.option_with_flags("up", &mask_flags(flags, false))
    })
}

/// Returns flags of `up` that may be printed. With `has_servers`, further flags name the user's servers.
pub(super) fn mask_flags(flags: &str, has_servers: bool) -> String {
    match has_servers || flags.contains("--server") || flags.contains("--env") {
        true => mask_addresses(flags),
        false => mask_passwords(flags),
    }
}
