//! The flags of `up`, which other commands take in `--up`, and the [`Launch`] that they ask for.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::path::PathBuf;

use clap::{Args, ValueEnum};

use crate::base::event::Event;
use crate::base::event::event_text::with_sign;
use crate::base::rules::MissingRules;
use crate::base::text::name_of;
use crate::base::types::{Config, Election, Mode, NodeId};
use crate::cli::shared::access_args::AccessArgs;
use crate::cli::shared::args::{Timing, bytes, recording_size, seed_or_random};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::log_args::{LogFlags, OtherFlags};
use crate::cli::shared::mode_args::{ProtocolArgs, RuleFlags};
use crate::cli::shared::site_args::SiteArgs;
use crate::cli::shared::subject_args::{NEEDS, SubjectArgs, with_needs};
use crate::cli::shared::{CliError, GlobalArgs, kept_data, out};
use crate::external::compose;
use crate::external::launch::{Launch, Nodes};
use crate::external::processes::EngineSpec;
use crate::external::servers::{Environment, Servers};
use crate::hosts::cluster::ClusterOptions;
use crate::hosts::cluster::descriptors::{self, ClientLimit};
use crate::hosts::tasks::layout::ClusterLayout;
use crate::model::recording::Recorder;

const DEFAULT_PORT: u16 = 4001;
const DEFAULT_CONTROL_PORT: u16 = 4000;

/// The most nodes that elect a leader in `raft` within a few seconds, on 2 cores and with the default timeouts.
const LARGEST_RAFT_CLUSTER: usize = 50;

/// The options that have no effect on other programs.
pub(super) const BUILT_IN_ONLY: [&str; 17] = [
    "allow_origin",
    "port_fallback",
    "host",
    "election",
    "replication",
    "raft",
    "fixed_timeout",
    "no_pre_vote",
    "no_check_quorum",
    "without",
    "logs",
    "write_timeout",
    "snapshot_every",
    "heartbeat",
    "election_timeout",
    "course",
    "max_value",
];

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum InitialTime {
    Running,
    Stopped,
}

/// Start a cluster of N nodes in this process
///
/// Each node listens on its own port. The command prints the addresses and suggests next steps. Ctrl-C stops the
/// cluster. Without --data-dir, data is kept in memory or a temporary directory, and is lost at shutdown.
///
/// With a COMMAND after --, the cluster starts on free ports under a unique name and runs until COMMAND exits. COMMAND
/// receives the environment variables CLUSTER_URLS, CLUSTER_NAME, CLUSTER_CONTROL_URL and CLUSTER_TOKEN, and `up`
/// returns its exit code. If COMMAND fails or receives a signal, the processes that it started are also stopped.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster up --nodes 3
  cluster up -d --raft          in the background; stop it with: cluster down
  cluster up --raft --time stopped --logs '1 1 2 / 1 3 / 1'

For all options: cluster up --help")]
#[command(after_long_help = "Examples:
  cluster up --nodes 3
  cluster up --raft --nodes 5          linearizable: Raft elections and quorum replication
  cluster up --nodes 5 --port 4201 --control-port 4200 --cluster second
  cluster up --raft --data-dir data    persists data; the same command reloads it
  cluster up --time stopped --seed 7   a deterministic run, for `cluster time step`
  cluster up --raft --without no-op    Raft without one of its safety rules
  cluster up --raft --time stopped --logs '1 1 2 / 1 3 / 1'
  cluster up --nodes 4 --leaders 2     two sites, each with a leader that accepts writes
  cluster up --course --lang fr        the course chapter's timing and log lines
  cluster up --engine etcd             real etcd processes, from PATH
  cluster up --exec 'python3 node.py'  your own program as each node
  cluster up --compose compose.yml     the services of a Compose file, without Docker
  cluster up --env DATABASE_URL        a proxy for your own server, for manual fault injection
  cluster up --raft -- pytest tests/   runs on free ports until pytest exits
  cluster up -d --owner 4242 --json    for a test: ends when process 4242 does
  cluster up -d                        in the background; stop it with: cluster down")]
#[command(mut_args(with_needs))]
#[command(mut_arg("engine", |arg| arg.conflicts_with_all(BUILT_IN_ONLY)))]
#[command(mut_arg("exec", |arg| arg.conflicts_with_all(BUILT_IN_ONLY)))]
#[command(mut_arg("compose", |arg| arg.conflicts_with_all(BUILT_IN_ONLY).conflicts_with("nodes")))]
#[command(mut_arg("urls", |arg| arg.conflicts_with_all(BUILT_IN_ONLY).conflicts_with_all(["engine", "exec", "compose"])))]
#[command(mut_arg("variables", |arg| arg.conflicts_with_all(BUILT_IN_ONLY)))]
pub(crate) struct Up {
    /// Number of nodes, 1 to 1000 [default: 3]
    ///
    /// With --data-dir, the default is the set of nodes stored in that directory.
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub(crate) nodes: Option<u16>,
    /// Store data in this directory instead of in memory
    #[arg(long, value_name = "DIR", value_hint = clap::ValueHint::DirPath)]
    pub(crate) data_dir: Option<PathBuf>,
    /// Port of the first node [default: 4001]
    ///
    /// The other nodes use consecutive ports. With 0, every node uses an arbitrary free port.
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Port of the control server that other commands connect to (0: any free port) [default: 4000]
    ///
    /// With --port 0, a free port replaces the default one if that is taken.
    #[arg(long, value_name = "PORT")]
    control_port: Option<u16>,
    /// Use any free port in place of one that is taken
    #[arg(long)]
    port_fallback: bool,
    /// Address that the nodes listen on
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1", value_parser = host)]
    host: IpAddr,
    /// Address that the control server listens on [default: --host if that is a loopback address, otherwise 127.0.0.1]
    #[arg(long, value_name = "ADDRESS", value_parser = host)]
    control_host: Option<IpAddr>,
    #[command(flatten)]
    access: AccessArgs,
    #[command(flatten)]
    pub(crate) subject: SubjectArgs,
    #[command(flatten)]
    pub(crate) rules: ProtocolArgs,
    #[command(flatten)]
    without: RuleFlags,
    #[command(flatten)]
    logs: LogFlags,
    #[command(flatten)]
    sites: SiteArgs,
    #[command(flatten)]
    pub(crate) timing: Timing,
    /// Whether time is running, or stopped before the first election
    #[arg(long, value_enum, value_name = "PACE", default_value = "running")]
    time: InitialTime,
    /// Seed for timeouts and faults; with --time stopped, the run is deterministic [default: random]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Maximum size of a value
    #[arg(long, value_name = "SIZE", default_value = "1MiB", value_parser = bytes)]
    max_value: usize,
    /// Memory limit for recording recent events (0: disable recording)
    ///
    /// `cluster open` and `cluster save` display the recording. `cluster status -v` shows the period that it covers.
    #[arg(long, value_name = "SIZE", default_value = "64MiB", value_parser = recording_size)]
    record: usize,
    /// Has no effect. Saved scripts and the records of stopped clusters can contain it, and must still start.
    #[arg(long, hide = true)]
    record_inputs: bool,
    /// Run in the background; return once a leader is elected
    ///
    /// The background process closes the file descriptors of its caller, except those that an option, an environment
    /// variable or a recipe names, as in /dev/fd/3 or --exec './node.sh 3>&3'.
    #[arg(short, long, alias = "wait", overrides_with = "detach")]
    pub(crate) detach: bool,
    /// End the cluster within two seconds of this process, and remove what `cluster down` would
    ///
    /// The cluster takes free ports and a unique name, unless they are given. Other commands reach it only by that
    /// name, which --json prints in the field `cluster`.
    #[arg(long, value_name = "PID", conflicts_with = "command", value_parser = clap::value_parser!(u32).range(1..=i64::from(i32::MAX)))]
    pub(crate) owner: Option<u32>,
    /// Save the recording as an HTML page when COMMAND exits
    #[arg(long, value_name = "FILE", requires = "command", value_hint = clap::ValueHint::FilePath)]
    pub(crate) html: Option<PathBuf>,
    /// Run this command, and stop the cluster when it exits
    #[arg(last = true, value_name = "COMMAND", conflicts_with_all = ["detach", "control_port", "control_host"])]
    pub(crate) command: Vec<OsString>,
    /// For `cluster start`: the options come from the record of a stopped cluster, and the user has not typed them.
    #[arg(long, hide = true)]
    pub(crate) of_record: bool,
    /// The flags with which `cluster start` brings this cluster back.
    #[arg(skip)]
    pub(crate) lasting_flags: Vec<OsString>,
    /// The command with which a saved script starts this cluster, without its time and its seed.
    #[arg(skip)]
    pub(crate) repeating_command: Option<CommandLine>,
}

/// Parses an IP address, or `localhost`.
pub(crate) fn host(text: &str) -> Result<IpAddr, String> {
    match text {
        "localhost" => Ok(IpAddr::from([127, 0, 0, 1])),
        _ => text
            .parse()
            .map_err(|_| "write an IP address, such as 127.0.0.1".to_owned()),
    }
}

impl Up {
    fn port(&self) -> u16 {
        self.port
            .unwrap_or(if self.is_for_test() { 0 } else { DEFAULT_PORT })
    }

    fn control_port(&self) -> u16 {
        let default = if self.is_for_test() {
            0
        } else {
            DEFAULT_CONTROL_PORT
        };
        self.control_port.unwrap_or(default)
    }

    /// Such a cluster leaves the default ports to the user's own.
    fn is_for_test(&self) -> bool {
        self.owner.is_some() || !self.command.is_empty()
    }

    /// Returns the options with which a hint reaches this cluster, once it has the name `name`.
    pub(crate) fn for_hints(&self, name: &str, global: &GlobalArgs) -> GlobalArgs {
        match self.owner {
            Some(_) => global.naming(name),
            None => global.clone(),
        }
    }

    /// Returns the number of nodes, if a flag gives it.
    fn given_nodes(&self) -> Option<usize> {
        let of_logs = || self.logs.valid().map(|logs| logs.nodes());
        self.nodes.map(usize::from).or_else(of_logs)
    }

    /// Returns the number of nodes, and the mode in which their disks were last used.
    fn nodes_and_last_mode(&self) -> (usize, Option<Mode>) {
        let found = self.data_dir.as_deref().map(ClusterLayout::from_disk);
        // An unreadable directory is reported when the nodes open it.
        let found = found.and_then(|found| found.ok().flatten());
        let mode = found.as_ref().and_then(|found| found.mode);
        let count = match (self.given_nodes(), &found) {
            (Some(nodes), _) => nodes,
            (None, Some(found)) => found.nodes.len(),
            (None, None) => 3,
        };
        (count, mode)
    }

    pub(crate) fn launch(&self, global: &GlobalArgs) -> Result<Launch, CliError> {
        // A refusal must come before the data directory changes hands. A stopped cluster starts with any flags it had.
        if !self.of_record {
            self.check_needs()?;
            self.check_seed()?;
        }
        let mode = self.rules.mode(None);
        let missing_rules = self.missing_rules(mode)?;
        let given_logs = self.logs.check(&OtherFlags {
            mode,
            is_stopped: self.time == InitialTime::Stopped,
            has_directory: self.data_dir.is_some(),
            nodes: self.nodes.map(usize::from),
        })?;

        if let Some(typed) = self.data_dir.as_ref().filter(|_| !self.of_record) {
            kept_data::hand_over(typed)?;
        }

        let environment = self.subject.environment()?;
        let nodes = self.read_nodes(&environment, global)?;
        let site_nodes = match &nodes {
            Nodes::Sites(sites) => Some(sites.nodes),
            Nodes::BuiltIn | Nodes::Processes(_) | Nodes::Servers(_) => None,
        };

        let seed = self.seed_for(&nodes)?;
        let mut options = ClusterOptions {
            seed,
            is_stopped: self.time == InitialTime::Stopped,
            given_logs,
            earlier_ports: self.preferred_ports(site_nodes),
            up: self.repeating_command.clone(),
            ..self.options(global, site_nodes)?
        };
        options.raft.missing_rules = missing_rules;

        Ok(Launch {
            nodes,
            options,
            variables: self.subject.variables.clone(),
            environment,
        })
    }

    /// Refuses a flag whose subject is missing. Clap does not, if another flag excludes that subject.
    fn check_needs(&self) -> Result<(), CliError> {
        let given = self.subject.store.given();
        let is_given = |flag: &str| given.iter().any(|(name, _)| *name == flag);
        for (id, needed) in NEEDS {
            let flag = if id == "settings" { "set" } else { id };
            if is_given(flag) && !needed.iter().any(|need| is_given(need)) {
                let message = format!("--{flag} needs --{}", needed.join(" or --"));
                return Err(CliError::usage(message).hint(format!("leave out --{flag}")));
            }
        }
        Ok(())
    }

    /// Refuses the flags that only act on a COMMAND, if there is none.
    pub(crate) fn check_flags_of_command(&self) -> Result<(), CliError> {
        if self.of_record || !self.command.is_empty() {
            return Ok(());
        }

        let flag = if self.html.is_some() {
            "--html"
        } else if !self.subject.given_kept().is_empty() {
            "--keep-env"
        } else {
            return Ok(());
        };
        let message = format!("{flag} needs a COMMAND after --");
        Err(CliError::usage(message).hint(format!("leave out {flag}")))
    }

    fn missing_rules(&self, mode: Mode) -> Result<MissingRules, CliError> {
        let missing = self.without.missing_rules(mode)?;

        // A later run would take such data for that of a safe cluster.
        if !missing.is_empty() && self.data_dir.is_some() {
            let message = "a cluster with --without is unsafe, so it stores nothing in --data-dir";
            return Err(CliError::usage(message)
                .hint("leave out --data-dir; a killed node still keeps its disk, in memory"));
        }

        Ok(missing)
    }

    /// With `--port-fallback`, the cluster takes any free ports, and tries these first.
    fn preferred_ports(&self, site_nodes: Option<usize>) -> BTreeMap<NodeId, u16> {
        if !self.port_fallback || self.port() == 0 {
            return BTreeMap::new();
        }

        let count = site_nodes.unwrap_or_else(|| self.nodes_and_last_mode().0);
        (1..=count)
            .map(NodeId::nth)
            .zip(self.port()..=u16::MAX)
            .collect()
    }

    /// Returns the address of the control server, and the port to try first if any will do.
    pub(crate) fn control_address(&self) -> (SocketAddr, Option<u16>) {
        let (host, port) = (self.control_host(), self.control_port());
        let wants_free_ports = self.port() == 0 && self.control_port.is_none();

        if self.port_fallback || wants_free_ports {
            (SocketAddr::new(host, 0), Some(port))
        } else {
            (SocketAddr::new(host, port), None)
        }
    }

    /// A cluster on earlier data draws random numbers, so that a new disk cannot get the id of an earlier one.
    fn check_seed(&self) -> Result<(), CliError> {
        let Some(directory) = self.seed.and(self.data_dir.as_deref()) else {
            return Ok(());
        };

        // The boot reports a directory that cannot be read.
        let found = ClusterLayout::from_disk(directory).unwrap_or_default();
        if found.is_some_and(|layout| layout.cluster.is_some()) {
            return Err(
                CliError::usage("--seed has no effect on the data of an earlier cluster")
                    .hint("leave out --seed, or choose an empty --data-dir"),
            );
        }
        Ok(())
    }

    /// Returns the seed of a run that is to be repeatable.
    fn seed_for(&self, nodes: &Nodes) -> Result<Option<u64>, CliError> {
        let is_stopped = self.time == InitialTime::Stopped;
        if !is_stopped && self.seed.is_none() {
            return Ok(None);
        }
        if !matches!(nodes, Nodes::BuiltIn) {
            return Err(CliError::usage(
                "only the built-in store with one leader takes --time stopped and --seed; leave them out",
            ));
        }

        Ok(Some(seed_or_random(self.seed)?))
    }

    /// Returns the seed of `launch`, unless the user has given it.
    pub(crate) fn chosen_seed(&self, launch: &Launch) -> Option<u64> {
        launch.options.seed.filter(|_| self.seed.is_none())
    }

    /// Says that the time is stopped. A seed that the user has not given is printed even with `-q`.
    pub(crate) fn announce_stopped_time(
        &self,
        launch: &Launch,
        global: &GlobalArgs,
    ) -> Result<(), CliError> {
        let Some(seed) = launch.options.seed.filter(|_| launch.options.is_stopped) else {
            return Ok(());
        };
        let step = CommandLine::for_cluster(global, "time")
            .arg("step")
            .option("until", "leader");
        let line =
            format!("the time is stopped, with --seed {seed}; for the first election: {step}");

        let owns_stdout = !global.json && !global.quiet && self.command.is_empty();
        if owns_stdout {
            return out::print(&line);
        }
        if self.seed.is_none() {
            out::warn(&line);
        }
        Ok(())
    }

    /// Decides what is under test.
    fn read_nodes(
        &self,
        environment: &Environment,
        global: &GlobalArgs,
    ) -> Result<Nodes, CliError> {
        let SubjectArgs {
            store,
            urls,
            variables,
            remote,
            ..
        } = &self.subject;
        let spec = match &store.engine {
            Some(engine) => Some(EngineSpec::load(engine, &store.settings)?),
            None => {
                let store = store.for_data_in(self.data_dir.as_deref());
                store.program(self.port() == DEFAULT_PORT, global)?
            }
        };
        self.subject.check_variables()?;
        if spec.is_none() && !(urls.is_empty() && variables.is_empty()) {
            if self.nodes.is_some() || self.data_dir.is_some() {
                let message = "each server is one node, and keeps its own data";
                return Err(CliError::usage(message).hint("leave out --nodes and --data-dir"));
            }
            self.subject.check_set(environment)?;
            let servers = Servers::new(urls, variables, environment, *remote)?;
            return Ok(Nodes::Servers(servers));
        }
        if *remote {
            return Err(
                CliError::usage("--remote is for a server that already runs").hint(
                    "leave it out, or give --server URL or --env NAME without --engine, \
                    --exec or --compose",
                ),
            );
        }
        if let Some(spec) = spec {
            return Ok(spec.into());
        }
        let sites = self
            .sites
            .topology(self.nodes, self.data_dir.as_deref(), &self.rules)?;
        Ok(sites.map_or(Nodes::BuiltIn, Nodes::Sites))
    }

    fn options(
        &self,
        global: &GlobalArgs,
        site_nodes: Option<usize>,
    ) -> Result<ClusterOptions, CliError> {
        let (count, last_mode) =
            site_nodes.map_or_else(|| self.nodes_and_last_mode(), |nodes| (nodes, None));
        let mode = self.rules.mode(last_mode);
        let (heartbeat, election_timeout) = self.timing.resolve(count)?;
        let nodes = count as u32;
        let last = u32::from(self.port()) + nodes - 1;
        if self.port() != 0 && last > 65535 {
            return Err(CliError::usage(format!(
                "{} nodes from port {} on need ports up to {last}, but the highest port is 65535",
                nodes,
                self.port()
            ))
            .hint(format!(
                "choose --port {} or lower, or --port 0 for any free ports",
                65536 - nodes
            )));
        }
        let control = u32::from(self.control_port());
        if self.port() != 0 && control != 0 && (self.port().into()..=last).contains(&control) {
            return Err(CliError::usage(format!(
                "port {control} is needed by a node, so the control server cannot use it"
            ))
            .hint("choose another --control-port"));
        }
        Ok(ClusterOptions {
            name: global.new_cluster_name(),
            nodes: self.given_nodes(),
            data_dir: self.data_dir.clone(),
            mode,
            raft: self.rules.raft_options(mode)?,
            write_timeout: self.rules.write_timeout,
            snapshot_every: self.rules.snapshot_every(),
            host: self.host,
            access: self.access.rules(),
            port: if self.port_fallback { 0 } else { self.port() },
            heartbeat,
            election_timeout,
            max_value: self.max_value,
            log_requests: self.timing.course,
            lang: name_of(self.timing.lang),
            ..ClusterOptions::default()
        })
    }

    /// Like [`Up::launch`], with the recording that `--record` asks for.
    pub(crate) fn recorded_launch(&self, global: &GlobalArgs) -> Result<Launch, CliError> {
        let (mut launch, lang) = (self.launch(global)?, self.timing.lang);
        if let Nodes::Processes(spec) = &mut launch.nodes {
            spec.may_lack_status = self.subject.store.contract.is_none();
        }

        let sentence = lang.recorded_words(launch.options.mode, launch.options.raft);
        let words = move |event: &Event| with_sign(event, &sentence(event));
        let recorder = (self.record > 0).then(|| Recorder::new(self.record, words));

        launch.options.recorder = recorder.map(|recorder| recorder.in_language(lang));
        Ok(launch)
    }

    /// The control server can kill nodes and destroy disks, so it listens on a network only if `--control-host` says
    /// so.
    pub(crate) fn control_host(&self) -> IpAddr {
        let loopback = match self.host.is_loopback() {
            true => self.host,
            false => Ipv4Addr::LOCALHOST.into(),
        };
        self.control_host.unwrap_or(loopback)
    }

    /// Warns if other machines can reach the nodes or the control server, if clients get few connections, or if
    /// elections may fail.
    pub(crate) fn warn(&self, global: &GlobalArgs) {
        // The chapter types `up --build`, so the flag is no error here.
        if self.subject.store.builds_nothing()
            && let Some(file) = compose::file_in("".as_ref())
        {
            let warning = format!(
                "warning: this does not run the project in {}; for that, type: cluster compose up --build",
                file.display()
            );
            out::note(global, &warning);
        }

        // The usual output has this warning in place of the promise of the mode.
        let omits_promise = global.json || !self.command.is_empty();
        let missing_rules = self
            .missing_rules(self.rules.mode(None))
            .unwrap_or_default();
        if omits_promise && !missing_rules.is_empty() {
            out::note(global, &format!("warning: {}", missing_rules.warning()));
        }
        if !missing_rules.is_empty() && self.time == InitialTime::Running {
            let note = "note: a violation of a safety property is named only with --time stopped";
            out::note(global, note);
        }

        if self.record_inputs && !self.of_record {
            out::warn("warning: --record-inputs has no effect; leave it out");
        }
        self.logs.warn();

        let (nodes, last_mode) = self.nodes_and_last_mode();
        if let Some(warning) = self.size_warning(nodes, self.rules.mode(last_mode)) {
            out::note(global, &warning);
        }
        // If the limit is too low for any clients, the boot fails and says so.
        if let Ok(limit) = descriptors::reserve(nodes, self.data_dir.is_some()) {
            warn_about_descriptors(global, limit);
        }
        warn_about_network(global, self.host);
        if !self.control_host().is_loopback() {
            let text = format!(
                "warning: the control server listens on {}: other machines can read its state. With \
                the token from the state file, which is sent unencrypted, they can also change it",
                listening_on(self.control_host())
            );
            out::note(global, &text);
        }
    }

    /// In an election each node may ask every other one, so twice the nodes need four times the timeout.
    fn size_warning(&self, nodes: usize, mode: Mode) -> Option<String> {
        if mode.election != Election::Raft || nodes <= LARGEST_RAFT_CLUSTER {
            return None;
        }

        let (_, timeout) = self.timing.resolve(nodes).ok()?;
        let usual =
            Config::default_election_timeout(Config::default_heartbeat(LARGEST_RAFT_CLUSTER));
        let needed = usual * nodes.pow(2) as u32 / LARGEST_RAFT_CLUSTER.pow(2) as u32;
        if timeout >= needed {
            return None;
        }

        let seconds = needed.as_secs_f64().ceil();
        Some(format!(
            "warning: on 2 cores, raft works well with up to {LARGEST_RAFT_CLUSTER} nodes; {nodes} nodes may stay \
            without a leader for a long time. Start fewer nodes, or give them more time: --election-timeout {seconds}s"
        ))
    }

    /// Replaces the default ports by any free ones.
    pub(crate) fn on_free_ports(self) -> Up {
        Up {
            port: self.port.or(Some(0)),
            control_port: Some(0),
            ..self
        }
    }
}

/// Says that clients get fewer connections because the process may open few files.
pub(crate) fn warn_about_descriptors(global: &GlobalArgs, limit: ClientLimit) {
    if let Some(allowed) = limit.reduced_by {
        let enough = (2 * allowed).max(4096);
        let text = format!(
            "note: this process may open only {allowed} files, so clients get {} connections; for more: ulimit -n {enough}",
            limit.connections
        );
        out::note(global, &text);
    }
}

/// Returns `host` in words. If it stands for all addresses, names the one that other machines probably reach.
fn listening_on(host: IpAddr) -> String {
    match network_address(host) {
        Some(address) => format!("{host}, which other machines reach as {address}"),
        None => host.to_string(),
    }
}

/// Returns this machine's address in the network if `host` stands for all addresses.
fn network_address(host: IpAddr) -> Option<IpAddr> {
    // An address for documentation (RFC 5737 and 3849). Nothing is sent to it: to connect a UDP socket only chooses the
    // route.
    let elsewhere: IpAddr = match host {
        IpAddr::V4(_) => Ipv4Addr::new(192, 0, 2, 1).into(),
        IpAddr::V6(_) => Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into(),
    };
    let socket = UdpSocket::bind((host, 0)).ok()?;
    socket.connect((elsewhere, 9)).ok()?;
    let address = socket.local_addr().ok()?.ip();
    host.is_unspecified().then_some(address)
}

/// Warns if other machines can reach nodes that listen on `host`.
pub(crate) fn warn_about_network(global: &GlobalArgs, host: IpAddr) {
    if !host.is_loopback() {
        let text = format!(
            "warning: the nodes listen on {}: every machine that reaches their ports can read and write \
            all keys, and can replace all data through /internal. Do this only in a network that you trust",
            listening_on(host)
        );
        out::note(global, &text);
    }
}

#[cfg(test)]
mod tests {
    use crate::cli::shared::up_option::of_words;

    #[test]
    fn default_control_port_gives_way_only_beside_free_ports() {
        for (flags, required, preferred) in [
            ("--nodes=3", 4000, None),
            ("--port=4201", 4000, None),
            ("--port=0", 0, Some(4000)),
            ("--port=0 --control-port=4000", 4000, None),
            ("--owner=1", 0, Some(0)),
            ("--owner=1 --port=4201", 0, None),
            ("--owner=1 --control-port=4200", 4200, None),
        ] {
            let words = Vec::from_iter(flags.split(' ').map(Into::into));
            let Ok(up) = of_words(&words) else {
                panic!("{flags}");
            };

            let (address, first_try) = up.control_address();
            assert_eq!(
                (address.port(), first_try),
                (required, preferred),
                "{flags}"
            );
        }
    }
}
