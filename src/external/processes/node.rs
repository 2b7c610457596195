//! The processes of one node: starts, pauses and ends them, and opens and closes their fronts.
//!
//! At shutdown, the processes get SIGTERM, and SIGKILL after 2 s. A checker skips that wait, unless the cluster has a
//! `--data-dir`. On Linux, they also end if this process dies of SIGKILL. If a killed server leaves shared memory
//! behind, a message names the command that removes it.
//!
//! We cannot signal a process of another user. A node with such a process escapes its faults, so the run gets no
//! verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use tokio::process::{ChildStdin, Command};
use tokio::sync::watch;
use tracing::debug;

use crate::base::secrets::{MASK, keep_visible};
use crate::base::sync::Mutex;
use crate::base::task::join_few;
use crate::base::text::{clean, cut};
use crate::base::types::NodeId;
use crate::external::processes::EngineSpec;
use crate::external::processes::failure::{Cause, NodeFailure};
use crate::external::processes::layout::{Layout, ReservedFronts, link_port, loopback};
use crate::external::processes::own_program::is_further_port;
use crate::external::processes::private::{PortSearch, Private};
use crate::external::processes::programs::{create_directory, create_file};
use crate::external::processes::recipe::{CLIENT_PORT, ProcessRecipe, SETTINGS};
use crate::external::processes::secrets;
use crate::external::processes::services::Services;
use crate::external::processes::startup::{Boot, Progress, Step, listens};
use crate::external::programs::Program;
use crate::external::proxy::{Front, Proxy, Senders};
use crate::external::stores::postgres::protocol::Postgres;
use crate::hosts::cluster::sockets::{self, ReservedPort};
use crate::hosts::cluster::warnings::Warning;
use crate::model::wire::services::DEFAULT_STOP_GRACE;
use crate::os::process::{
    Guardian, OutputLog, Process, User, exit_code_on_linux, reaches_descendants,
};

/// How much of the output of a process an error quotes: lines, and characters of each.
const QUOTED: (usize, usize) = (8, 300);
const QUOTED_AROUND_STACK: usize = 14;
/// A mistake is often in the caller of the function that fails.
const QUOTED_FRAMES: usize = 3;
const MAX_USAGE_LINES: usize = 200;

/// What all nodes of a cluster share.
pub(super) struct Environment {
    pub(super) spec: EngineSpec,
    pub(super) layout: Layout,
    pub(super) guardian: Arc<Guardian>,
    /// As whom the processes run, unless that is our own user.
    pub(super) user: Option<User>,
    pub(super) proxy: Arc<Proxy>,
    pub(super) private: Option<Private>,
    pub(super) services: Services,
    pub(super) output: OutputLog,
    /// Where each node listens for clients at present.
    pub(super) backends: Vec<watch::Sender<SocketAddr>>,
    pub(super) warnings: watch::Sender<Vec<Warning>>,
    /// The names of the ports that have listened on any node.
    pub(super) listened: watch::Sender<BTreeSet<String>>,
    /// One sentence for each process that signals have not reached.
    pub(super) escapes: watch::Sender<BTreeSet<String>>,
    /// The positions of the programs whose tmpfs mounts hold only files of this cluster.
    pub(super) emptied: Mutex<BTreeSet<usize>>,
    /// Tells the user a sentence.
    pub(super) notify: fn(String),
}

impl Environment {
    /// Keeps only the first warning of each topic.
    pub(super) fn warn(&self, warning: Warning) {
        self.warnings.send_modify(|all| {
            if let Err(place) = all.binary_search_by_key(&warning.topic(), Warning::topic) {
                all.insert(place, warning);
            }
        });
    }

    /// Routes that need no token show the output of the nodes, and a server logs each statement that fails.
    pub(super) fn mask_password(&self, output: &mut String) {
        if let Some(password) = &self.layout.password {
            *output = output.replace(password, MASK);
        }
    }

    fn front(
        &self,
        position: usize,
        name: &str,
        port: ReservedPort,
        backend: SocketAddr,
    ) -> std::io::Result<Front> {
        if let Some(private) = &self.private {
            // The start of the node finds its port.
            return private.switch.publish(position, port, 0);
        }
        let to = self.spec.id(position);
        if self.spec.own_programs.is_none() {
            let postgres = Postgres::of(self.spec.recipe.protocol());
            let senders = if name == CLIENT_PORT {
                Senders::All
            } else {
                Senders::MostlyNodes
            };
            return self.proxy.front(senders, &to, port, backend, postgres);
        }
        let from = (0..self.layout.nodes.len()).find(|from| name.ends_with(&link_port(*from)));
        self.proxy.link(
            from.map(|from| self.spec.id(from)).as_ref(),
            &to,
            port,
            backend,
        )
    }

    /// Returns `None` unless the cluster runs a user's programs.
    pub(super) fn program(&self, position: usize) -> Option<Arc<Program>> {
        if let Some(service) = self.services.get(position) {
            return Some(service.description);
        }

        let own_programs = self.spec.own_programs.as_ref()?;
        Some(own_programs.node(position, self.layout.nodes.len()).into())
    }

    /// The services beside the nodes have the positions after theirs.
    pub(super) fn directory(&self, position: usize) -> PathBuf {
        // An id from a compose file could name any path.
        self.layout.root.join(NodeId::nth(position + 1).as_str())
    }

    /// Returns the folder that stands for the `/` of a container. It lies beside the data directory.
    pub(super) fn root(&self, position: usize) -> PathBuf {
        self.directory(position).with_extension("files")
    }

    pub(super) fn is_node(&self, position: usize) -> bool {
        position < self.layout.nodes.len()
    }

    /// Whether the service at `position` runs as under Docker. Otherwise it is a node that must serve its clients.
    pub(super) fn has_runner(&self, position: usize) -> bool {
        self.spec.only_runs() || !self.is_node(position)
    }

    pub(super) fn stop_grace(&self, position: usize) -> Duration {
        let service = self.services.get(position);
        let own = service.and_then(|service| service.description.settings.stop_grace);
        own.unwrap_or(DEFAULT_STOP_GRACE)
    }

    pub(super) fn fill(&self, position: usize, template: &str) -> String {
        let Layout {
            root,
            nodes,
            password,
            ..
        } = &self.layout;
        let variables = self
            .spec
            .variables(root, nodes, position, password.as_deref());
        variables
            .fill(template)
            .expect("loading the recipe has checked its templates")
    }
}

/// Returns a command without the variables that `recipe` unsets.
pub(super) fn command_for(program: impl AsRef<OsStr>, recipe: &ProcessRecipe) -> Command {
    let mut command = Command::new(program);
    remove_unset(&mut command, recipe);
    command
}

pub(super) fn remove_unset(command: &mut Command, recipe: &ProcessRecipe) {
    for (name, _) in std::env::vars_os() {
        if recipe
            .unset
            .iter()
            .any(|prefix| name.to_string_lossy().starts_with(prefix))
        {
            command.env_remove(name);
        }
    }
}

pub(super) struct NodeProcesses {
    pub(super) environment: Arc<Environment>,
    pub(super) id: NodeId,
    pub(super) position: usize,
    /// Claims a private port that replaces the one of the layout.
    pub(super) claim: Option<UdpSocket>,
    pub(super) fronts: BTreeMap<String, Front>,
    /// In the order of the recipe; empty while the node is dead.
    pub(super) running: Vec<Process>,
    /// In a private network, the port for clients that the first start has found.
    pub(super) client_port: Option<u16>,
    /// The next start must make the files of its container.
    pub(super) needs_copy: bool,
    pub(super) is_paused: bool,
    /// It has ended for good, with its cluster.
    pub(super) is_stopped: bool,
    /// That of its last death.
    pub(super) exit_code: Option<i32>,
    /// How often the node has died.
    pub(super) deaths: u64,
    pub(super) progress: Progress,
    pub(super) boot: Boot,
}

impl NodeProcesses {
    pub(super) fn new(
        environment: Arc<Environment>,
        position: usize,
        reserved: ReservedFronts,
    ) -> std::io::Result<NodeProcesses> {
        let id = environment.spec.id(position);
        keep_visible(id.as_str());
        let mut fronts = BTreeMap::new();
        for (name, port) in reserved {
            let backend = loopback(environment.layout.nodes[position][&name].private);
            let front = environment.front(position, &name, port, backend)?;
            fronts.insert(name, front);
        }
        Ok(NodeProcesses {
            environment,
            id,
            position,
            fronts,
            running: Vec::new(),
            claim: None,
            client_port: None,
            needs_copy: true,
            is_paused: false,
            is_stopped: false,
            exit_code: None,
            deaths: 0,
            progress: Progress::default(),
            boot: Boot::begin(),
        })
    }

    pub(super) fn directory(&self) -> PathBuf {
        self.environment.directory(self.position)
    }

    pub(super) fn fill(&self, template: &str) -> String {
        self.environment.fill(self.position, template)
    }

    pub(super) fn private_port(&self, name: &str) -> u16 {
        self.environment.layout.nodes[self.position][name].private
    }

    pub(super) fn backend(&self, port: &str) -> SocketAddr {
        match self.environment.spec.own_programs {
            Some(_) => *self.environment.backends[self.position].borrow(),
            None => loopback(self.private_port(port)),
        }
    }

    /// Starts the next process. Only for a user's own program does this wait until it listens.
    pub(super) async fn start(&mut self, recipe: &ProcessRecipe) -> Result<(), NodeFailure> {
        if let Some(service) = self.environment.isolated(self.position) {
            return self.start_private(&service).await;
        }
        if let Some(program) = self.environment.program(self.position)
            && let Some(rewritten) = program.rewritten()
        {
            return self.start_program(&program, rewritten).await;
        }
        let cannot_start = |error| Cause::CannotStart(recipe.command[0].clone(), error);
        self.write_files(recipe)
            .map_err(|error| self.failure(cannot_start(error)))?;
        self.prepare(recipe).await?;
        let mut command = self.command(recipe, &recipe.command, &self.directory())?;
        command.args(
            self.environment
                .spec
                .arguments
                .get(&recipe.name)
                .into_iter()
                .flatten(),
        );
        self.spawn(command, recipe)
            .map_err(|error| self.failure(cannot_start(error)))?;
        self.begin(match recipe.creates {
            Some(_) => Step::Create,
            None => Step::Listen,
        });
        Ok(())
    }

    /// Starts a service for its runner. With a shared network, this also waits a while for its port.
    pub(super) async fn start_service(&mut self) -> Result<(), NodeFailure> {
        let environment = self.environment.clone();
        match environment.isolated(self.position) {
            Some(service) => self.start_private_service(&service).await,
            None => self.start(&environment.spec.recipe.processes[0]).await,
        }
    }

    /// Returns whether a service listens, and then leads its fronts there.
    pub(super) async fn open_if_listening(&mut self, search: &mut PortSearch) -> bool {
        let environment = self.environment.clone();
        let port = match environment.isolated(self.position) {
            Some(service) => self.open_found_port(&service, search).await,
            None => self.find_shared_port().await,
        };
        let Some(port) = port else {
            return false;
        };

        if environment.is_node(self.position)
            && let Err(why) = self.send_setup(port).await
        {
            (environment.notify)(why);
        }
        true
    }

    /// The program must have ended.
    pub(super) async fn explain_end(&self) -> NodeFailure {
        if let Some(service) = self.environment.isolated(self.position) {
            return self.explain_private_end(&service).await;
        }
        self.check_running(None).await.expect_err("it has ended")
    }

    pub(super) async fn explain_closed_port(&self, waited: Duration) -> NodeFailure {
        let cause = match self.environment.isolated(self.position) {
            Some(service) => self.unreachable(&service, waited),
            None => self.cause_of_closed_port(waited).await,
        };
        self.program_failure(cause).await
    }

    /// Tells the table of services that the last death is final.
    pub(super) fn note_stop(&self) {
        let services = &self.environment.services;
        services.note_stop(self.position, self.exit_code);
    }

    /// Keeps existing files, because engines store state in their configuration.
    fn write_files(&self, recipe: &ProcessRecipe) -> std::io::Result<()> {
        let Environment { spec, user, .. } = &*self.environment;
        create_directory(&self.directory(), *user)?;
        let lines = spec
            .setting_lines
            .get(&recipe.name)
            .map_or("", String::as_str);
        for (name, template) in &recipe.files {
            let path = self.directory().join(name);
            let parts: Vec<String> = match recipe.setting_line {
                Some(_) => template
                    .split(SETTINGS)
                    .map(|part| self.fill(part))
                    .collect(),
                None => vec![self.fill(template)],
            };
            if !path.exists() {
                create_file(&path, &parts.join(lines), *user)?;
            } else if parts.len() > 1 && !std::fs::read_to_string(path)?.contains(lines) {
                let why = format!(
                    "{name} keeps the settings of its first start; leave out --set, or choose a new --data-dir"
                );
                return Err(std::io::Error::other(why));
            }
        }
        Ok(())
    }

    /// Returns the command of `words`, with the environment of `recipe`.
    pub(super) fn command(
        &self,
        recipe: &ProcessRecipe,
        words: &[String],
        directory: &Path,
    ) -> Result<Command, String> {
        let spec = &self.environment.spec;
        let program = spec
            .program(recipe, &words[0])
            .map_err(|error| error.to_string())?;
        let mut command = command_for(program, recipe);
        command
            .args(words[1..].iter().map(|argument| self.fill(argument)))
            .envs(spec.search_path().map(|path| ("PATH", path)))
            // Another user cannot read the home of root.
            .envs(self.environment.user.map(|_| ("HOME", directory)))
            .envs(
                recipe
                    .env
                    .iter()
                    .map(|(name, value)| (name, self.fill(value))),
            )
            .current_dir(directory);
        Ok(command)
    }

    pub(super) fn spawn(
        &mut self,
        command: Command,
        recipe: &ProcessRecipe,
    ) -> std::io::Result<Option<ChildStdin>> {
        let Environment {
            guardian,
            proxy,
            output,
            user,
            ..
        } = &*self.environment;
        debug!(node = %self.id, process = %recipe.name, "a node starts a process");
        let program = self.environment.program(self.position);
        secrets::hide_those_of(&command, program.as_deref());

        let _starting = proxy.starting();
        let mut process = guardian.spawn_server(command, *user)?;
        let input = process.stdin.take();
        output.capture(&self.id, &recipe.name, &mut process);
        self.running.push(process);
        self.register();
        self.set_disturbed(false);
        Ok(input)
    }

    /// Tells the proxy which processes make up the node.
    pub(super) fn register(&self) {
        let ids = self.running.iter().flat_map(Process::ids);
        self.environment.proxy.set_groups(&self.id, ids.collect());
    }

    /// Leads all fronts, which must be closed, to `backend`.
    pub(super) async fn move_fronts(&mut self, backend: SocketAddr) -> std::io::Result<()> {
        let present = &self.environment.backends[self.position];
        let ports = &self.environment.layout.nodes[self.position];
        if present.send_replace(backend) == backend && self.fronts.len() == ports.len() {
            return Ok(());
        }
        for (name, pair) in ports {
            if *name == link_port(self.position) && self.shared_front(self.position).is_none() {
                self.fronts.remove(name);
                continue;
            }
            let backend = if is_further_port(name) {
                loopback(pair.private)
            } else {
                backend
            };
            // A front may keep held messages for this start.
            if let Some(front) = self.fronts.get(name) {
                front.lead_to(backend);
                continue;
            }
            let port = ReservedPort::rebind(loopback(pair.front)).await?;
            self.fronts.insert(
                name.clone(),
                self.environment.front(self.position, name, port, backend)?,
            );
        }
        Ok(())
    }

    /// Opens the fronts of a process whose ports all listen.
    pub(super) async fn open_fronts(&mut self, recipe: &ProcessRecipe) -> Result<(), NodeFailure> {
        for port in &recipe.ports {
            self.open_port(port).await?;
        }
        Ok(())
    }

    /// Opens the fronts that lead to `port`, which listens. Fails if the listener is not this node.
    pub(super) async fn open_port(&mut self, port: &str) -> Result<(), NodeFailure> {
        // By now the id of the program is known.
        self.register();
        let (environment, backend) = (&self.environment, self.backend(port));
        if (environment.proxy.has_foreign_listener(&self.id, backend)).await {
            let holder = sockets::owner(backend.port());
            let holder = clean(holder.as_deref().unwrap_or("another program"));
            return Err(self.problem(format!(
                "its port {port} ({backend}) is held by {holder}, which is not a process of this \
                node, so no fault would reach it"
            )));
        }
        let has_links = environment.spec.own_programs.is_some();
        for (_, front) in (self.fronts.iter()).filter(|(name, _)| has_links || *name == port) {
            front.open().await.map_err(|error| {
                self.problem(format!("cannot listen on {}: {error}", front.address()))
            })?;
        }
        self.progress.open.insert(port.to_owned());
        environment.listened.send_modify(|ports| {
            ports.insert(port.to_owned());
        });
        Ok(())
    }

    pub(super) fn failure(&self, cause: Cause) -> NodeFailure {
        NodeFailure {
            node: Some(self.id.clone()),
            cause: Box::new(cause),
            output: None,
            advice: Box::default(),
        }
    }

    /// Returns a failure that is not the fault of the program.
    pub(super) fn problem(&self, why: String) -> NodeFailure {
        self.failure(Cause::Other(why))
    }

    pub(super) async fn with_output(&self, recipe: &ProcessRecipe, cause: Cause) -> NodeFailure {
        NodeFailure {
            output: Some(self.last_lines(recipe).await),
            ..self.failure(cause)
        }
    }

    /// Returns the first process that has ended by itself.
    pub(super) fn exit(&self) -> Option<(ExitStatus, &ProcessRecipe)> {
        let recipes = &self.environment.spec.recipe.processes;
        let mut processes = self.running.iter().zip(recipes);
        processes.find_map(|(process, recipe)| Some((process.exit_status()?, recipe)))
    }

    async fn last_lines(&self, recipe: &ProcessRecipe) -> Vec<String> {
        let mut lines = self
            .environment
            .output
            .last_lines(&self.id, &recipe.name, MAX_USAGE_LINES)
            .await;
        for line in &mut lines {
            self.environment.mask_password(line);
        }

        // Node.js and Java print an error above its stack, and Node.js its fields below that.
        let is_frame =
            |line: &String| line.starts_with([' ', '\t']) && line.trim_start().starts_with("at ");
        let count = if lines.iter().any(is_frame) {
            QUOTED_AROUND_STACK
        } else {
            QUOTED.0
        };
        let mut depth = 0;
        lines.retain(|line| {
            depth = if is_frame(line) { depth + 1 } else { 0 };
            depth <= QUOTED_FRAMES
        });
        // A program that rejects an option names it first, and then prints its usage.
        let is_usage = lines
            .get(1)
            .is_some_and(|line| line.to_lowercase().starts_with("usage"));
        let first = usize::from(is_usage);
        lines.drain(first..lines.len().saturating_sub(count).max(first));
        Vec::from_iter(lines.iter().map(|line| clean(&cut(line, QUOTED.1))))
    }

    pub(super) async fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
        self.set_disturbed(is_paused);
        if is_paused {
            join_few(self.running.iter().map(Process::pause)).await;
        } else {
            join_few(self.running.iter().map(Process::resume)).await;
        }
        self.note_escapes();
    }

    /// While we pause or end a node, the proxy does not blame it for a missing response.
    pub(super) fn set_disturbed(&self, is_disturbed: bool) {
        let failures = &self.environment.proxy.failures;
        failures.set_disturbed(&self.id, is_disturbed);
    }

    fn note_escapes(&self) {
        let recipes = &self.environment.spec.recipe.processes;
        for (process, ProcessRecipe { name, .. }) in self.running.iter().zip(recipes) {
            let describe = |why: String| {
                format!(
                    "faults miss a part of {name} on {}: {}",
                    self.id,
                    clean(&why)
                )
            };
            let sentences = process.escapes().into_iter().map(describe);
            (self.environment.escapes).send_modify(|escapes| escapes.extend(sentences));
        }
    }

    async fn close_fronts(&self) {
        self.set_disturbed(true);
        if let Some(private) = &self.environment.private {
            private.switch.close(self.position).await;
        }
        join_few(self.fronts.values().map(Front::close)).await;
    }

    /// Closes the fronts first, so that a client never connects to a node that is already dead.
    pub(super) async fn kill(&mut self) {
        self.close_fronts().await;
        join_few(self.running.iter().map(Process::kill)).await;
        // Without a subreaper, only its port reveals a daemon.
        if !reaches_descendants() && listens(self.backend(CLIENT_PORT)).await {
            let sentence = format!("a process of {} still listens after its kill", self.id);
            (self.environment.escapes).send_modify(|escapes| _ = escapes.insert(sentence));
        }
        self.forget_processes();
    }

    /// Ends the processes, which have `grace` to stop by themselves.
    pub(super) async fn end(&mut self, grace: Duration) {
        self.close_fronts().await;
        join_few(self.running.iter().map(|process| process.stop(grace))).await;
        self.forget_processes();
    }

    /// Ends the node for good, and frees its ports.
    pub(super) async fn stop(&mut self, grace: Duration) {
        self.end(grace).await;
        self.fronts.clear();
        self.is_stopped = true;
    }

    fn forget_processes(&mut self) {
        self.note_escapes();
        let status = self.running.first().and_then(Process::exit_status);
        self.exit_code = status.map(exit_code_on_linux).or(self.exit_code);
        self.running.clear();
        self.register();
        (self.is_paused, self.progress) = (false, Progress::default());
        self.deaths += 1;
    }
}
