//! The processes of one node: starts them, waits until they are ready, and ends them.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::engines::layout::{Layout, ReservedFronts, link_port, loopback};
use crate::engines::recipe::ProcessRecipe;
use crate::engines::{EngineSpec, StartError};
use crate::process::{Guardian, OutputLog, Process, describe_exit, find_program};
use crate::proxy::{Front, Proxy};
use crate::runtime::sockets::ReservedPort;
use crate::text::{clean, cut};
use crate::types::NodeId;

const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long one check of readiness waits for more of the answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(200);
/// The most bytes of that answer that are searched.
const MAX_ANSWER: usize = 64 << 10;
/// How much of the output of a process an error quotes: lines, and characters of each.
const QUOTED: (usize, usize) = (5, 300);
const QUOTED_AROUND_STACK: usize = 12;
const MAX_USAGE_LINES: usize = 200;

/// What all nodes of a cluster share.
pub(super) struct Environment {
    pub(super) spec: EngineSpec,
    pub(super) layout: Layout,
    pub(super) guardian: Arc<Guardian>,
    pub(super) proxy: Arc<Proxy>,
    pub(super) output: OutputLog,
    /// Where each node listens for clients at present.
    pub(super) backends: Vec<watch::Sender<SocketAddr>>,
    /// One sentence for each topic.
    pub(super) warnings: watch::Sender<BTreeMap<&'static str, String>>,
}

impl Environment {
    pub(super) fn warn(&self, topic: &'static str, sentence: impl FnOnce() -> String) {
        self.warnings.send_modify(|warnings| {
            warnings.entry(topic).or_insert_with(sentence);
        });
    }

    fn front(
        &self,
        position: usize,
        name: &str,
        port: ReservedPort,
        backend: SocketAddr,
    ) -> std::io::Result<Front> {
        let to = self.spec.id(position);
        if self.spec.students.is_none() {
            return self.proxy.front(&to, port, backend);
        }
        let from = (0..self.layout.nodes.len()).find(|from| link_port(*from) == name);
        self.proxy.link(
            from.map(|from| self.spec.id(from)).as_ref(),
            &to,
            port,
            backend,
        )
    }

    pub(super) fn fill(&self, position: usize, template: &str) -> String {
        let variables = self
            .spec
            .variables(&self.layout.root, &self.layout.nodes, position);
        variables
            .fill(template)
            .expect("loading the recipe has checked its templates")
    }
}

/// Finds the program of `process`. A relative path begins in the directory of the recipe.
pub(crate) fn program(spec: &EngineSpec, process: &ProcessRecipe) -> Result<PathBuf, StartError> {
    let name = process.command[0].replace("{{recipe-dir}}", ".");
    let found = if name.contains('/') {
        Some(spec.directory.join(&name)).filter(|path| path.is_file())
    } else {
        find_program(&name)
    };
    found.ok_or_else(|| {
        let message = format!(
            "{} needs the program {name}, which was not found",
            spec.recipe.name
        );
        let hint = process.install.as_ref().map_or(
            "install it, or add its directory to PATH".to_owned(),
            |how| format!("install it: {how}"),
        );
        StartError::failed("not-installed", message, hint)
    })
}

/// Returns a command without the variables that `recipe` unsets.
pub(super) fn command_for(program: impl AsRef<OsStr>, recipe: &ProcessRecipe) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        if recipe
            .unset
            .iter()
            .any(|prefix| name.to_string_lossy().starts_with(prefix))
        {
            command.env_remove(name);
        }
    }
    command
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
}

impl NodeProcesses {
    pub(super) fn new(
        environment: Arc<Environment>,
        position: usize,
        reserved: ReservedFronts,
    ) -> std::io::Result<NodeProcesses> {
        let id = environment.spec.id(position);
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
        })
    }

    pub(super) fn directory(&self) -> PathBuf {
        // An id from a compose file could name any path.
        self.environment
            .layout
            .root
            .join(NodeId::nth(self.position + 1).as_str())
    }

    fn fill(&self, template: &str) -> String {
        self.environment.fill(self.position, template)
    }

    pub(super) fn private_port(&self, name: &str) -> u16 {
        self.environment.layout.nodes[self.position][name].private
    }

    /// Starts the next process, and waits until it listens.
    pub(super) async fn start(&mut self, recipe: &ProcessRecipe) -> Result<(), String> {
        if let Some(students) = &self.environment.clone().spec.students {
            return self.start_student(students).await;
        }
        let program = program(&self.environment.spec, recipe).map_err(|error| error.to_string())?;
        let spawned = self
            .write_files(recipe)
            .and_then(|()| self.spawn(self.command(&program, recipe), recipe));
        spawned
            .map_err(|error| format!("{}: cannot start {}: {error}", self.id, program.display()))?;
        if let Some(path) = &recipe.creates {
            let path = self.directory().join(self.fill(path));
            self.wait_until(recipe, &format!("create {}", path.display()), || async {
                path.exists()
            })
            .await?;
        }
        for port in recipe.ports.iter().map(|name| self.private_port(name)) {
            let listens = || async { TcpStream::connect(loopback(port)).await.is_ok() };
            self.wait_until(recipe, &format!("listen on {}", loopback(port)), listens)
                .await?;
        }
        Ok(())
    }

    /// Keeps existing files, because engines store state in their configuration.
    fn write_files(&self, recipe: &ProcessRecipe) -> std::io::Result<()> {
        std::fs::create_dir_all(self.directory())?;
        for (name, template) in &recipe.files {
            let path = self.directory().join(name);
            if !path.exists() {
                std::fs::write(path, self.fill(template))?;
            }
        }
        Ok(())
    }

    fn command(&self, program: &Path, recipe: &ProcessRecipe) -> Command {
        let spec = &self.environment.spec;
        let mut command = command_for(program, recipe);
        command
            .args(
                recipe.command[1..]
                    .iter()
                    .map(|argument| self.fill(argument)),
            )
            .args(spec.arguments.get(&recipe.name).into_iter().flatten())
            .envs(
                recipe
                    .env
                    .iter()
                    .map(|(name, value)| (name, self.fill(value))),
            )
            .current_dir(self.directory());
        command
    }

    pub(super) fn spawn(
        &mut self,
        mut command: Command,
        recipe: &ProcessRecipe,
    ) -> std::io::Result<()> {
        let Environment {
            guardian,
            proxy,
            output,
            ..
        } = &*self.environment;
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let _starting = proxy.starting();
        let mut process = guardian.spawn(command)?;
        output.capture(&self.id, &recipe.name, &mut process);
        self.running.push(process);
        proxy.set_groups(
            &self.id,
            self.running
                .iter()
                .flat_map(|process| [process.id(), process.group()])
                .collect(),
        );
        Ok(())
    }

    /// Leads all fronts, which must be closed, to `backend`.
    pub(super) async fn move_fronts(&mut self, backend: SocketAddr) -> std::io::Result<()> {
        let present = &self.environment.backends[self.position];
        let ports = &self.environment.layout.nodes[self.position];
        if present.send_replace(backend) == backend && self.fronts.len() == ports.len() {
            return Ok(());
        }
        for (name, pair) in ports {
            self.fronts.remove(name);
            if *name == link_port(self.position) && self.shared_front(self.position).is_none() {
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

    pub(super) async fn open_fronts(&self, recipe: &ProcessRecipe) -> Result<(), String> {
        let has_links = self.environment.spec.students.is_some();
        for (_, front) in self
            .fronts
            .iter()
            .filter(|(name, _)| has_links || recipe.ports.contains(name))
        {
            front.open().await.map_err(|error| {
                format!("{}: cannot listen on {}: {error}", self.id, front.address())
            })?;
        }
        Ok(())
    }

    pub(super) async fn wait_until_ready(&self, recipe: &ProcessRecipe) -> Result<(), String> {
        let Some(ready) = &recipe.ready else {
            return Ok(());
        };
        let (port, request) = (self.private_port(&recipe.ports[0]), self.fill(&ready.send));
        let expected: Vec<String> = ready.expect.iter().map(|text| self.fill(text)).collect();
        let is_ready = || async { answer_with(port, &request, &expected).await.is_some() };
        self.wait_until(recipe, &format!("answer with {:?}", expected[0]), is_ready)
            .await
    }

    async fn wait_until<F: Future<Output = bool>>(
        &self,
        recipe: &ProcessRecipe,
        what: &str,
        holds: impl Fn() -> F,
    ) -> Result<(), String> {
        let limit = self.environment.spec.recipe.timers.start;
        let deadline = Instant::now() + limit;
        while !timeout(limit, holds()).await.unwrap_or(false) {
            if let Some(why) = self.exit().await {
                return Err(format!("{}: {why}", self.id));
            }
            if Instant::now() >= deadline {
                let (limit, lines) = (
                    humantime::format_duration(limit),
                    self.last_lines(recipe).await,
                );
                return Err(format!(
                    "{}: {} did not {what} within {limit}{lines}",
                    self.id, recipe.name
                ));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Describes the first process that has ended by itself.
    pub(super) async fn exit(&self) -> Option<String> {
        let mut processes = self
            .running
            .iter()
            .zip(&self.environment.spec.recipe.processes);
        let (status, recipe) =
            processes.find_map(|(process, recipe)| Some((process.exit_status()?, recipe)))?;
        Some(format!(
            "{} {}{}",
            recipe.name,
            describe_exit(status),
            self.last_lines(recipe).await
        ))
    }

    pub(super) async fn last_lines(&self, recipe: &ProcessRecipe) -> String {
        let mut lines = self
            .environment
            .output
            .last_lines(&self.id, &recipe.name, MAX_USAGE_LINES)
            .await;
        if lines.is_empty() {
            return ", and printed nothing".to_owned();
        }
        // Node.js and Java print an error above its stack, and Node.js its fields below that.
        let is_frame =
            |line: &String| line.starts_with([' ', '\t']) && line.trim_start().starts_with("at ");
        let count = if lines.iter().any(is_frame) {
            QUOTED_AROUND_STACK
        } else {
            QUOTED.0
        };
        lines.dedup_by(|line, former| is_frame(line) && is_frame(former));
        // A program that rejects an option names it first, and then prints its usage.
        let is_usage = lines
            .get(1)
            .is_some_and(|line| line.to_lowercase().starts_with("usage"));
        let first = usize::from(is_usage);
        lines.drain(first..lines.len().saturating_sub(count).max(first));
        let lines = lines
            .iter()
            .map(|line| format!("\n    {}", clean(&cut(line, QUOTED.1))));
        format!("; its last lines:{}", lines.collect::<String>())
    }

    /// Closes the fronts first, so that a client never connects to a node that is already dead.
    pub(super) async fn kill(&mut self) {
        join_all(self.fronts.values().map(Front::close)).await;
        join_all(self.running.iter().map(Process::kill)).await;
        self.running.clear();
        self.environment.proxy.set_groups(&self.id, Vec::new());
    }

    /// Kills the node for good, and frees its ports.
    pub(super) async fn stop(&mut self) {
        self.kill().await;
        self.fronts.clear();
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.fronts.is_empty()
    }
}

async fn answer_with(port: u16, request: &str, expected: &[String]) -> Option<()> {
    let mut stream = TcpStream::connect(loopback(port)).await.ok()?;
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
