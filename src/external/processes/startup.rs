//! Brings the processes of a recipe up, and opens each front when its port listens.
//!
//! Nothing here waits: the boot, `revive` and the host poll. So a node that needs other nodes holds no lock while it
//! waits for them, and a port that listens late gets its front whenever it does.
//!
//! The boot waits for all ports except the `late-ports` of the recipe. While other nodes are unavailable, `revive` may
//! return before a slow node listens.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::MutexGuard;
use tokio::time::{Instant, timeout};

use crate::base::own_connections;
use crate::external::processes::failure::{Cause, NodeFailure};
use crate::external::processes::node::NodeProcesses;
use crate::external::processes::recipe::{CLIENT_PORT, ProcessRecipe};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The poll intervals of a node that has started: with a closed front, and without.
const IDLE_INTERVALS: (Duration, Duration) =
    (Duration::from_millis(20), Duration::from_millis(500));
/// How long one check waits for a connection, or for more of the answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(200);
/// The most bytes of that answer that are searched.
const MAX_ANSWER: usize = 64 << 10;
const MIN_SLACK: Duration = Duration::from_secs(1);

/// What a new process has to do, in this order.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Step {
    /// Create the path in `creates`. Its fronts stay closed meanwhile.
    Create,
    Listen,
    /// Give the answer in `ready`. Only the boot asks for this, because it may need the other nodes.
    Answer,
}

/// How far a node has come since it was last dead.
#[derive(Default)]
pub(super) struct Progress {
    /// The step of the newest process and its beginning; `None` once the node has started.
    step: Option<(Step, Instant)>,
    /// When the step stops waiting for ports that may listen only on other nodes.
    gives_up: Option<Instant>,
    /// The names of the ports whose fronts are open.
    pub(super) open: BTreeSet<String>,
    /// The positions of the processes that are known to run as daemons.
    daemons: BTreeSet<usize>,
}

/// What the boot has shown of a node.
pub(super) struct Boot {
    began: Instant,
    took: Option<Duration>,
    /// The ports that listened on every node, and so must listen after a `revive`.
    common_ports: BTreeSet<String>,
}

impl Boot {
    pub(super) fn begin() -> Boot {
        Boot {
            began: Instant::now(),
            took: None,
            common_ports: BTreeSet::new(),
        }
    }
}

/// Ends the boot. Returns a sentence for each port that listens on only some nodes, unless the recipe expects that.
pub(super) fn finish_boot(nodes: &mut [MutexGuard<'_, NodeProcesses>]) -> Vec<String> {
    let (environment, mut notices) = (nodes[0].environment.clone(), Vec::new());
    let (mut common, recipe) = (BTreeSet::new(), &environment.spec.recipe);
    for port in recipe.ports().filter(|port| !recipe.is_late(port)) {
        let closed = nodes.iter().filter(|it| !it.progress.open.contains(port));
        let closed: Vec<&str> = closed.map(|node| node.id.as_str()).collect();
        if closed.is_empty() {
            common.insert(port.clone());
        } else {
            notices.push(format!(
                "the port {port} does not listen on {}; if that is right, list it in `late-ports`",
                closed.join(", ")
            ));
        }
    }
    for node in nodes {
        node.progress.step = None;
        node.boot.took = Some(node.boot.began.elapsed());
        node.boot.common_ports.clone_from(&common);
    }
    notices
}

impl NodeProcesses {
    pub(super) fn begin(&mut self, step: Step) {
        self.progress.step = Some((step, Instant::now()));
        self.progress.gives_up = None;
    }

    /// Returns a time after which this node is no longer merely slow.
    pub(super) fn slack(&self) -> Duration {
        let took = self.boot.took.unwrap_or_else(|| self.boot.began.elapsed());
        let limit = self.environment.spec.recipe.timers.start;
        (2 * took).max(MIN_SLACK).min(limit / 2)
    }

    pub(super) fn poll_interval(&self) -> Duration {
        let ports = self.environment.spec.recipe.ports().count();
        match self.progress.step {
            Some(_) => POLL_INTERVAL,
            None if self.progress.open.len() < ports => IDLE_INTERVALS.0,
            None => IDLE_INTERVALS.1,
        }
    }

    /// Takes a revived node as far as it goes now, and returns what it waits for. While it `may_need_others`, its time
    /// does not run.
    pub(super) async fn advance(
        &mut self,
        may_need_others: bool,
    ) -> Result<Option<String>, NodeFailure> {
        let environment = self.environment.clone();
        loop {
            self.look_after().await?;
            let Some((step, began)) = &mut self.progress.step else {
                return Ok(None);
            };
            if may_need_others {
                *began = Instant::now();
            }
            let step = *step;
            let awaited = self.awaited().await?;
            if awaited.is_some() || self.is_paused {
                return Ok(awaited);
            }
            match environment.spec.recipe.processes.get(self.running.len()) {
                _ if step == Step::Create => self.begin(Step::Listen),
                Some(next) => self.start(next).await?,
                None => self.progress.step = None,
            }
        }
    }

    /// Fails if a process has ended. Opens the fronts of the ports that have begun to listen.
    pub(super) async fn look_after(&mut self) -> Result<(), NodeFailure> {
        self.end_orphans().await;
        if let Some((status, recipe)) = self.exit() {
            let cause = Cause::Crashed(recipe.name.clone(), status);
            return Err(self.with_output(recipe, cause).await);
        }
        let environment = self.environment.clone();
        let is_held = matches!(self.progress.step, Some((Step::Create, _)));
        let started =
            &environment.spec.recipe.processes[..self.running.len() - usize::from(is_held)];
        for port in started.iter().flat_map(|process| &process.ports) {
            if !self.progress.open.contains(port) && listens(self.backend(port)).await {
                self.open_port(port).await?;
            }
        }
        Ok(())
    }

    async fn has_listener(&self, port: &str) -> bool {
        match self.environment.private.as_ref().zip(self.client_port) {
            Some((private, port)) => private.switch.backend(self.position, port).is_some(),
            None => listens(self.backend(port)).await,
        }
    }

    /// Tells a daemon from what a server leaves behind when it shuts down: a daemon keeps a port.
    async fn end_orphans(&mut self) {
        let recipes = &self.environment.spec.recipe.processes;
        for (position, (process, recipe)) in self.running.iter().zip(recipes).enumerate() {
            if !process.is_daemon() || !self.progress.daemons.insert(position) {
                continue;
            }
            // The id of its program is free for reuse.
            self.register();
            let (mut had_port, mut has_port) = (false, false);
            for port in (recipe.ports.iter()).filter(|port| self.progress.open.contains(*port)) {
                (had_port, has_port) = (true, has_port || self.has_listener(port).await);
            }
            if had_port && !has_port && !self.is_paused {
                process.kill().await;
            }
        }
    }

    /// Returns what the newest process has yet to do for its step. Fails when its time is over.
    pub(super) async fn awaited(&mut self) -> Result<Option<String>, NodeFailure> {
        let Some((step, began)) = self.progress.step else {
            return Ok(None);
        };
        let environment = self.environment.clone();
        let recipe = &environment.spec.recipe;
        let (mut process, limit) = (
            &recipe.processes[self.running.len() - 1],
            recipe.timers.start,
        );
        let what = match step {
            Step::Create => self.missing_path(process),
            Step::Answer => self.missing_answer(process).await,
            Step::Listen => self.missing_port().map(|(position, port)| {
                process = &recipe.processes[position];
                format!("listen on its port {port} ({})", self.backend(&port))
            }),
        };
        let Some(what) = what else { return Ok(None) };
        if began.elapsed() < limit || self.progress.gives_up.is_some() {
            return Ok(Some(format!("{} has yet to {what}", process.name)));
        }
        let limit = humantime::format_duration(limit);
        let why = format!("{} did not {what} within {limit}", process.name);
        Err(self.with_output(process, Cause::Other(why)).await)
    }

    fn missing_path(&self, process: &ProcessRecipe) -> Option<String> {
        let path = self.directory().join(self.fill(process.creates.as_ref()?));
        (!path.exists()).then(|| format!("create {}", path.display()))
    }

    async fn missing_answer(&self, process: &ProcessRecipe) -> Option<String> {
        let ready = process.ready.as_ref()?;
        let (port, request) = (&process.ports[0], self.fill(&ready.send));
        let expected: Vec<String> = ready.expect.iter().map(|text| self.fill(text)).collect();
        let limit = self.environment.spec.recipe.timers.start;
        let answer = timeout(limit, answer_with(self.backend(port), &request, &expected)).await;
        let what = || format!("answer with {:?} on its port {port}", expected[0]);
        (answer != Ok(Some(()))).then(what)
    }

    /// Returns a port to wait for, and the position of its process.
    ///
    /// A port that listens on another node may listen only there, as on a leader. A port that listens nowhere may need
    /// the next process. The node waits for these only for its slack. The last process answers for all ports.
    fn missing_port(&mut self) -> Option<(usize, String)> {
        let (recipe, open) = (&self.environment.spec.recipe, &self.progress.open);
        let newest = self.running.len() - 1;
        let is_last = newest + 1 == recipe.processes.len();
        let is_alive = recipe.processes[newest]
            .ports
            .iter()
            .any(|port| open.contains(port));
        let mut doubtful = None;
        for position in (if is_last { 0 } else { newest }..=newest).rev() {
            let ports = recipe.processes[position].ports.iter();
            for port in ports.filter(|port| !open.contains(*port) && !recipe.is_late(port)) {
                let is_needed = port == CLIENT_PORT || self.boot.common_ports.contains(port);
                let is_known = self.environment.listened.borrow().contains(port);
                if is_needed || !(is_known || (is_alive && !is_last)) {
                    return Some((position, port.clone()));
                }
                doubtful = Some((position, port.clone()));
            }
        }
        // A revived node is unlikely to lead.
        if is_alive && self.boot.took.is_some() {
            return None;
        }
        let end = Instant::now() + self.slack();
        doubtful.filter(|_| Instant::now() < *self.progress.gives_up.get_or_insert(end))
    }
}

pub(super) async fn listens(address: SocketAddr) -> bool {
    matches!(
        timeout(ANSWER_TIMEOUT, own_connections::connect(address)).await,
        Ok(Ok(_))
    )
}

async fn answer_with(address: SocketAddr, request: &str, expected: &[String]) -> Option<()> {
    let mut stream = TcpStream::connect(address).await.ok()?;
    stream.write_all(request.as_bytes()).await.ok()?;
    let mut answer = Vec::with_capacity(MAX_ANSWER);
    while answer.len() < MAX_ANSWER
        && timeout(ANSWER_TIMEOUT, stream.read_buf(&mut answer))
            .await
            .ok()?
            .ok()?
            > 0
    {
        let answer = String::from_utf8_lossy(&answer);
        if expected.iter().any(|text| answer.contains(text)) {
            return Some(());
        }
    }
    None
}
