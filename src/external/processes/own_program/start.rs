//! Starts a user's program, and names the cause if it does not become a node.

use std::ffi::{OsStr, OsString};
use std::io;
use std::net::{Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::process::{ChildStdin, Command};
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

use crate::base::debug_log::OrLog;
use crate::base::types::NodeId;
use crate::base::{own_connections, task};
use crate::external::processes::boot::{Side, routes_client};
use crate::external::processes::failure::{Cause, NodeFailure};
use crate::external::processes::layout::{claim_port, is_unused, link_port, loopback};
use crate::external::processes::node::{Environment, NodeProcesses, command_for};
use crate::external::processes::recipe::{CLIENT_PORT, ProcessRecipe};
use crate::external::programs::inherited::Heir;
use crate::external::programs::{Part, Program, Rewritten, Text, files, home};
use crate::hosts::cluster::warnings::Warning;
use crate::os::sockets;
use crate::stores::ProbeFailure;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The search for the ports of a program reads much of `/proc`.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);
/// A program may open another port first, such as that of a debugger.
const MAX_SEARCHES_WITH_OTHER_PORT: usize = 8;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// A program may answer with errors while it prepares itself.
const WRONG_ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// A program may listen a moment before it knows its routes. Each start of a store with other routes takes this time.
const OTHER_ROUTES_TIMEOUT: Duration = Duration::from_millis(500);
const ANSWER_INTERVAL: Duration = Duration::from_millis(100);
/// A program that has opened no port after a second gets this line, and then the end of its input.
const MAELSTROM_INIT: &[u8] =
    br#"{"src":"c0","dest":"n0","body":{"type":"init","msg_id":1,"node_id":"n0","node_ids":["n0"]}}
"#;
const SLOW_START: Duration = Duration::from_secs(5);

impl NodeProcesses {
    fn recipe(&self) -> &ProcessRecipe {
        &self.environment.spec.recipe.processes[0]
    }

    /// Starts the program, and opens its fronts as soon as it listens.
    pub(in crate::external::processes) async fn start_program(
        &mut self,
        node: &Program,
        rewritten: &Rewritten,
    ) -> Result<(), NodeFailure> {
        let (environment, began) = (self.environment.clone(), Instant::now());
        let recipe = &environment.spec.recipe.processes[0];
        let is_fresh = !self.directory().exists();
        let is_boot = environment.proxy.leaks.private_port(&self.id).is_none();
        if is_boot {
            self.free_further_fronts();
        }
        let address = loop {
            let address = self.run_until_listening(node, rewritten).await?;
            let mark = if self.shared_front(self.position) == Some(address.port()) {
                self.binding_mark()
            } else if is_boot && let Some(port) = self.find_bound_front(rewritten).await? {
                self.further_mark(port)
            } else {
                break address;
            };
            self.undo_start(is_fresh, &mark)
                .await
                .map_err(|error| self.problem(format!("cannot use its directory: {error}")))?;
        };
        // This keeps what has reached the former private port, which a new one replaces.
        environment.proxy.leaks.findings().await;
        self.declare_ports(address.port());
        self.move_fronts(address)
            .await
            .map_err(|error| self.problem(format!("cannot keep its ports: {error}")))?;
        if environment.spec.only_runs() {
            if self.has_two_addresses(rewritten) {
                environment.warn_about(self.position, Warning::OwnAddressDiffers);
            }

            // Its runner sends the setup once the program listens.
            return self.open_fronts(recipe).await;
        }

        if began.elapsed() > SLOW_START {
            let (node, seconds) = (self.id.clone(), began.elapsed().as_secs());
            environment.warn(Warning::SlowStart { node, seconds });
        }
        self.open_fronts(recipe).await?;
        Ok(self.send_setup(address.port()).await?)
    }

    /// The variables of a setup are the id of this node, and the address of each node by its id or its service.
    pub(in crate::external::processes) async fn send_setup(&self, port: u16) -> Result<(), String> {
        let (spec, count) = (&self.environment.spec, self.environment.layout.nodes.len());
        if !spec.has_routes() {
            return Ok(());
        }
        let alias = |at: usize| spec.listed_nodes()?[at].alias.as_deref();
        let variable = |name: &str| match (0..count)
            .find(|at| spec.id(*at).as_str() == name || alias(*at) == Some(name))
        {
            Some(to) => Ok(
                match spec.listed_nodes().and_then(|nodes| nodes[to].isolation()) {
                    Some(other) => format!("{}:{}", other.hosts[0], other.port.unwrap_or(port)),
                    None => self.address_of(to, port).to_string(),
                },
            ),
            None if name == "id" => Ok(self.id.to_string()),
            None => Err(format!(
                "[setup] has the variable {{{{{name}}}}}, but no node has that name"
            )),
        };
        let client = routes_client(&self.environment, Side::Private, false)?;
        client.set_up(&self.id, &variable).await
    }

    /// Returns the address on which the program listens.
    async fn run_until_listening(
        &mut self,
        node: &Program,
        rewritten: &Rewritten,
    ) -> Result<SocketAddr, NodeFailure> {
        let environment = self.environment.clone();
        let former = environment.proxy.leaks.private_port(&self.id);
        environment
            .copy_files(node, self.position, former.is_none() || self.needs_copy)
            .await
            .map_err(|error| self.problem(format!("cannot make its directory: {error}")))?;
        self.needs_copy = false;
        self.empty_tmpfs(node).await?;
        let former_claim = self.claim.take();
        let port = self.unused_port()?;
        let mut ports = vec![port];
        if node.files.is_some() {
            // An earlier start may have written its port into a file of the copy.
            ports.extend([self.private_port(CLIENT_PORT)].into_iter().chain(former));
        }
        if let Some(own) = self
            .shared_front(self.position)
            .filter(|_| former.is_none())
        {
            // The port stays free until the program listens, to see whether the program binds it.
            self.fronts.remove(&link_port(self.position));
            ports.push(own);
        }
        if former.is_none() {
            self.declare_ports(port);
        }
        let command = self.program_command(node, rewritten, port)?;
        let program = command.as_std().get_program().to_owned();
        let input = self
            .spawn(command, &environment.spec.recipe.processes[0])
            .map_err(|error| {
                let program = Path::new(&program);
                let inside = program
                    .strip_prefix(self.root())
                    .map(|path| Path::new("/").join(path));
                let program = inside.as_deref().unwrap_or(program).display();
                let place = format!("{program} in {}", node.directory.display());
                self.failure(Cause::CannotStart(place, error))
            })?;
        ports.dedup();
        debug!(node = %self.id, ?ports, "waiting until the program listens on one of its ports");
        let input = self.keep_input(input, node);
        let address = if environment.spec.only_runs() {
            drop(input);
            self.wait_a_while_for_port(&ports).await?
        } else {
            self.wait_until_listening(&ports, input).await?
        };
        if former == Some(address.port()) {
            self.claim = former_claim;
        }
        Ok(address)
    }

    async fn empty_tmpfs(&self, node: &Program) -> Result<(), NodeFailure> {
        let emptied = self.environment.empty_tmpfs(node, self.position).await;
        let skipped =
            emptied.map_err(|error| self.problem(format!("cannot empty its tmpfs: {error}")))?;

        for target in skipped {
            (self.environment.notify)(format!(
                "the tmpfs {} of {} keeps its files, because a link leads to it; use --network private",
                target.display(),
                self.id
            ));
        }
        Ok(())
    }

    /// With `stdin_open`, the program never reads the end of its input. Otherwise the caller gets `input` back.
    pub(in crate::external::processes) fn keep_input(
        &mut self,
        input: Option<ChildStdin>,
        node: &Program,
    ) -> Option<ChildStdin> {
        if !node.settings.keeps_input {
            return input;
        }

        self.running[0].stdin = input;
        None
    }

    fn root(&self) -> PathBuf {
        self.environment.root(self.position)
    }

    /// Ends a program that has bound its shared front. It may have stored addresses that its next start does not get.
    async fn undo_start(&mut self, is_fresh: bool, mark: &Path) -> io::Result<()> {
        self.kill().await;
        if is_fresh {
            self.environment.remove_files(self.position).await?;
            tokio::fs::remove_dir_all(self.directory()).await?;
        }
        std::fs::write(mark, "")
    }

    /// The connections of a killed program linger, and keep one without `SO_REUSEADDR` from its former port.
    fn unused_port(&mut self) -> Result<u16, String> {
        let first = self.private_port(CLIENT_PORT);
        if is_unused(first) {
            return Ok(first);
        }
        let (port, _, claim) = claim_port().map_err(|error| error.to_string())?;
        self.claim = Some(claim);
        Ok(port)
    }

    fn program_command(
        &self,
        node: &Program,
        rewritten: &Rewritten,
        port: u16,
    ) -> Result<Command, NodeFailure> {
        let mut words = rewritten.command.iter().map(|word| self.expand(word, port));
        let program = words
            .next()
            .ok_or_else(|| format!("{} has no command", self.id))?;
        let mut command = command_for(&program, self.recipe());
        if node.files.is_some() {
            Heir::Service.withhold_others(&mut command);

            let directory = files::within(&self.root(), &node.directory);
            command
                .current_dir(&directory)
                .env("PWD", directory)
                .env("CONTAINER_ROOT", self.root());
            home::confine(&mut command, &self.root());
        }
        command
            .args(words)
            .env("NODE_ID", self.id.as_str())
            .env("PYTHONUNBUFFERED", "1")
            .envs(
                std::env::var_os("PATH")
                    .and_then(|it| with_own_directory(&it))
                    .map(|path| ("PATH", path)),
            )
            .envs(self.peer_ids(rewritten, port).map(|ids| ("PEER_IDS", ids)))
            .envs(
                rewritten
                    .env
                    .iter()
                    .map(|(name, text)| (name, self.expand(text, port))),
            )
            .env("PORT", port.to_string())
            .env("DATA_DIR", self.directory());
        if let Some(files) = &node.files {
            if let Some(tools) = &files.tools {
                home::use_tools(&mut command, tools);
            }
            home::install_into_copy(&mut command, files, &self.root())
                .map_err(|error| self.problem(format!("cannot make its directory: {error}")))?;
        }
        Ok(command)
    }

    fn expand(&self, text: &Text, port: u16) -> String {
        let expand = |part: &Part| match part {
            Part::Literal(text) => text.clone(),
            Part::OwnPort => port.to_string(),
            Part::DataDir => self.directory().display().to_string(),
            Part::Root => self.root().display().to_string(),
            Part::LinkTo(to) => self.address_of(*to, port).to_string(),
            Part::PortOf(to) => self.address_of(*to, port).port().to_string(),
            Part::FurtherPortOf(to, port) => self.further_port_of(*to, *port).to_string(),
            Part::OwnFurtherPort(port) => {
                self.further_pair(self.position, *port).private.to_string()
            }
            Part::ClosedPort => self.environment.layout.closed_port.to_string(),
        };
        text.iter().map(expand).collect()
    }

    /// Returns `None` unless each entry of `PEERS` is a node.
    fn peer_ids(&self, rewritten: &Rewritten, port: u16) -> Option<String> {
        let peers = rewritten.env.get("PEERS")?;
        let ids = peers.iter().filter_map(|part| match part {
            Part::LinkTo(to) => Some(self.environment.spec.id(*to).to_string()),
            _ => None,
        });
        let (ids, peers): (Vec<_>, _) = (ids.collect(), self.expand(peers, port));
        let entries = peers.split(',').filter(|entry| !entry.trim().is_empty());
        (entries.count() == ids.len()).then(|| ids.join(","))
    }

    /// The first of `ports` is `PORT`.
    async fn wait_until_listening(
        &self,
        ports: &[u16],
        mut input: Option<ChildStdin>,
    ) -> Result<SocketAddr, NodeFailure> {
        let port = ports[0];
        let (began, limit) = (Instant::now(), self.environment.spec.recipe.timers.start);
        let (mut searched, mut findings) = (began, 0);
        while began.elapsed() < limit {
            for port in ports {
                if let Some(address) =
                    listening_address(*port, !self.environment.spec.is_service()).await
                {
                    return Ok(address);
                }
            }
            if let Some(mut input) = input.take_if(|_| began.elapsed() > SEARCH_INTERVAL) {
                // The pipe is empty, so this does not block. It fails if the program has closed its input.
                input
                    .write_all(MAELSTROM_INIT)
                    .await
                    .or_log("write to the input of a program");
            }
            let running = self.check_running(Some(port)).await;
            self.refuse_maelstrom()?;
            running?;
            if searched.elapsed() > SEARCH_INTERVAL {
                searched = Instant::now();
                let others = self.environment.proxy.listeners(&self.id).await;
                debug!(node = %self.id, port, ?others, "the program does not listen on its port yet");
                findings += usize::from(!others.is_empty());
                if findings == MAX_SEARCHES_WITH_OTHER_PORT {
                    let cause = self.cause_of_other_ports(port, &others, began.elapsed());
                    return Err(self.program_failure(cause).await);
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(self.program_failure(Cause::NotListening(port, limit)).await)
    }

    /// Like [`Self::wait_until_listening`], for a service that need not listen. It then gets the first of `ports`.
    async fn wait_a_while_for_port(&self, ports: &[u16]) -> Result<SocketAddr, NodeFailure> {
        let deadline = Instant::now() + self.environment.patience(self.position);

        while Instant::now() < deadline && !self.environment.services.is_stop_wanted(self.position)
        {
            for port in ports {
                if let Some(address) = find_listener(*port).await {
                    return Ok(address);
                }
            }

            self.check_running(Some(ports[0])).await?;
            sleep(POLL_INTERVAL).await;
        }
        Ok(loopback(ports[0]))
    }

    /// Returns the port of a service in a shared network, if it listens.
    pub(in crate::external::processes) async fn find_shared_port(&self) -> Option<u16> {
        let address = find_listener(self.backend(CLIENT_PORT).port()).await?;
        self.warn_if_public().await;
        Some(address.port())
    }

    pub(in crate::external::processes) async fn cause_of_closed_port(
        &self,
        waited: Duration,
    ) -> Cause {
        let port = self.backend(CLIENT_PORT).port();
        let others = self.environment.proxy.listeners(&self.id).await;

        if others.is_empty() {
            return Cause::NotListening(port, Duration::from_secs(waited.as_secs()));
        }
        self.cause_of_other_ports(port, &others, waited)
    }

    fn refuse_maelstrom(&self) -> Result<(), NodeFailure> {
        let lines = self
            .environment
            .output
            .latest(&self.id, &self.recipe().name, 20);
        if lines.iter().any(|line| line.contains("\"init_ok\"")) {
            return Err(self.failure(Cause::SpeaksMaelstrom));
        }
        Ok(())
    }

    /// Fails if the program has ended. With the `port` that it should open, looks for a complaint about another one.
    pub(in crate::external::processes) async fn check_running(
        &self,
        port: Option<u16>,
    ) -> Result<(), NodeFailure> {
        let Some((status, recipe)) = self.exit() else {
            return Ok(());
        };
        let mut failure = self.with_output(recipe, Cause::Ended(status)).await;
        let output = failure.output.clone().unwrap_or_default().join("\n");
        let is_port_taken = ["already in use", "eaddrinuse", "addrinuse", "is in use"]
            .iter()
            .any(|sign| output.to_lowercase().contains(sign));
        if let Some(port) = port.filter(|port| is_port_taken && !output.contains(&port.to_string()))
        {
            *failure.cause = match self.further_ports() {
                further if further.is_empty() => Cause::PortTaken(port, status),
                further => Cause::SomePortTaken(further, status),
            };
        }
        Err(failure)
    }

    /// Waits for a status that the store client can read. Returns a warning instead, if the program may go without.
    pub(in crate::external::processes) async fn wait_for_status(
        &self,
    ) -> Result<Option<Warning>, NodeFailure> {
        let answer = tokio::select! {
            answer = ask_for_status(&self.environment, &self.id) => answer,
            _ = self.running[0].exited() => Err(ProbeFailure::Closed),
        };
        if answer.is_err() {
            self.check_running(None).await?;
        }

        let lack = match answer {
            Ok(()) => None,
            Err(ProbeFailure::OtherRoutes(answer)) if self.environment.spec.may_lack_status => {
                let node = self.id.clone();
                Some(Warning::OtherRoutes { node, answer })
            }
            Err(failure) => return Err(self.program_failure(Cause::NoStatus(failure)).await),
        };
        self.warn_if_public().await;
        Ok(lack)
    }

    pub(in crate::external::processes) async fn warn_if_public(&self) {
        let listeners = self.environment.proxy.listeners(&self.id).await;
        if let Some(public) = listeners
            .iter()
            .find(|address| address.ip().is_unspecified())
        {
            self.environment
                .warn_about(self.position, Warning::AllAddresses(public.ip()));
        }
    }

    pub(in crate::external::processes) async fn program_failure(
        &self,
        cause: Cause,
    ) -> NodeFailure {
        self.with_output(self.recipe(), cause).await
    }
}

/// Asks a node for the chapter's status until it gives one, or has had enough time for that.
pub(in crate::external::processes) async fn ask_for_status(
    environment: &Environment,
    node: &NodeId,
) -> Result<(), ProbeFailure> {
    let observer = routes_client(environment, Side::Private, false).map_err(ProbeFailure::Wrong)?;
    let began = Instant::now();

    loop {
        let failure = match timeout(ANSWER_TIMEOUT, observer.examine(node)).await {
            Ok(Ok(Ok(_))) => return Ok(()),
            Ok(Ok(Err(failure))) => failure,
            Ok(Err(error)) => error.into(),
            Err(_) => ProbeFailure::Silent(ANSWER_TIMEOUT),
        };
        debug!(%node, "the node has not given a status yet");

        let limit = match failure {
            ProbeFailure::OtherRoutes(_) if environment.spec.may_lack_status => {
                OTHER_ROUTES_TIMEOUT
            }
            _ => WRONG_ANSWER_TIMEOUT,
        };
        if began.elapsed() > limit {
            return Err(failure);
        }
        sleep(ANSWER_INTERVAL).await;
    }
}

/// Asks the kernel where it can, because a connection without a request crashes some hand-written servers.
async fn find_listener(port: u16) -> Option<SocketAddr> {
    let Ok(sockets) = sockets::listening() else {
        return listening_address(port, false).await;
    };

    let mut addresses = sockets.iter().map(|socket| socket.local);
    let address = addresses.find(|address| address.port() == port)?;
    Some(if address.ip() == Ipv6Addr::LOCALHOST {
        address
    } else {
        loopback(port)
    })
}

/// Appends the directory of this program, so that `cluster node` works before `cluster` is installed.
pub(in crate::external::processes) fn with_own_directory(path: &OsStr) -> Option<OsString> {
    let own = std::env::current_exe().ok()?.parent()?.to_owned();
    std::env::join_paths(std::env::split_paths(path).chain([own])).ok()
}

/// A program that listens on `localhost` may get either address.
async fn listening_address(port: u16, has_status: bool) -> Option<SocketAddr> {
    for address in [loopback(port), (Ipv6Addr::LOCALHOST, port).into()] {
        if let Ok(Ok(mut stream)) =
            timeout(SEARCH_INTERVAL, own_connections::connect(address)).await
        {
            // A connection without a request crashes some hand-written servers.
            let request =
                format!("GET /status HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
            if has_status {
                task::spawn(timeout(WRONG_ANSWER_TIMEOUT, async move {
                    stream.write_all(request.as_bytes()).await?;
                    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
                }));
            }
            return Some(address);
        }
    }
    None
}
