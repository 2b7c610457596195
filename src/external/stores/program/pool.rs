//! The processes of a client program that serve one node.
//!
//! A process handles one request at a time. A request takes an idle one, or else waits while the pool starts another. A
//! process that gives no valid response is killed, so that a late line cannot answer the next request.

use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout, Command};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};

use super::protocol::{Request, Response};
use crate::base::sync::Mutex;
use crate::base::task;
use crate::client::data::RequestError;
use crate::os::process::{Guardian, OutputLog, Process, describe_exit};
use crate::stores::Endpoint;

const MAX_PROCESSES: usize = 8;
const MAX_LINE_BYTES: u64 = 16 << 20;
const START_TIMEOUT: Duration = Duration::from_secs(15);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);
/// Ends before the timeouts of callers, so that they learn that the request was not sent.
const QUEUE_TIMEOUT: Duration = Duration::from_millis(500);
const EXIT_TIMEOUT: Duration = Duration::from_millis(250);
/// Keeps the restarts of a broken program from taking the processor from the nodes.
const RESTART_DELAY: Duration = Duration::from_millis(250);
/// The name of the program's standard error in the logs.
const LOG_NAME: &str = "client";

/// How to start the program.
pub(super) struct Program {
    pub(super) path: PathBuf,
    pub(super) arguments: Vec<String>,
    pub(super) directory: PathBuf,
    pub(super) node_count: usize,
    pub(super) guardian: Arc<Guardian>,
    pub(super) output: OutputLog,
}

pub(super) struct Pool {
    program: Arc<Program>,
    endpoint: Endpoint,
    /// Each process holds one.
    permits: Arc<Semaphore>,
    state: Mutex<State>,
    /// Wakes the requests that wait for a process.
    changed: Notify,
}

#[derive(Default)]
struct State {
    idle: Vec<Worker>,
    /// Processes start one by one. Otherwise slow starts would cause more starts, and slow each other further.
    is_starting: bool,
    /// Why the latest start failed, until the next may begin.
    start_error: Option<String>,
}

/// One process of the program. Dropping it kills the process.
struct Worker {
    process: Process,
    requests: ChildStdin,
    responses: BufReader<ChildStdout>,
    last_id: u64,
    _permit: OwnedSemaphorePermit,
}

impl Pool {
    pub(super) fn new(program: Arc<Program>, endpoint: Endpoint) -> Arc<Pool> {
        let permits = Arc::new(Semaphore::new(MAX_PROCESSES));
        Arc::new(Pool {
            program,
            endpoint,
            permits,
            state: Mutex::default(),
            changed: Notify::new(),
        })
    }

    /// Gives `request` to one process, once.
    pub(super) async fn call(
        self: &Arc<Self>,
        request: &Request,
    ) -> Result<Response, RequestError> {
        let worker = self
            .take()
            .await
            .map_err(|why| RequestError::Unavailable(format!("the request was not sent: {why}")))?;

        // The task outlives a caller that gives up, so a slow node costs no restart of the program.
        let pool = self.clone();
        let request = request.clone();
        let exchange =
            task::spawn(async move { pool.complete(worker, &request, RESPONSE_TIMEOUT).await });

        let response = exchange
            .await
            .unwrap_or_else(|error| Err(error.to_string()));
        response.map_err(RequestError::OutcomeUnknown)
    }

    /// Starts a process. Any valid response to a probe shows that it is ready.
    pub(super) async fn grow(&self) -> Result<(), String> {
        let Ok(permit) = self.permits.clone().try_acquire_owned() else {
            return Ok(());
        };

        let path = self.program.path.display();
        let worker = self
            .spawn(permit)
            .map_err(|error| format!("the client program {path} cannot start: {error}"))?;
        self.complete(worker, &Request::Probe, START_TIMEOUT)
            .await
            .map(drop)
    }

    async fn take(self: &Arc<Self>) -> Result<Worker, String> {
        loop {
            // This comes before the look at the state, so that no change in between is missed.
            let changed = self.changed.notified();
            if let Some(worker) = self.take_or_grow()? {
                return Ok(worker);
            }

            // While the pool can still grow, the request waits for the start, however slow.
            let has_timed_out = timeout(QUEUE_TIMEOUT, changed).await.is_err();
            if has_timed_out && self.permits.available_permits() == 0 {
                return Err(format!(
                    "all {MAX_PROCESSES} processes of the client program are busy"
                ));
            }
        }
    }

    /// Returns `Ok(None)` if the caller must wait, and an error if the program has just failed to start.
    fn take_or_grow(self: &Arc<Self>) -> Result<Option<Worker>, String> {
        let mut state = self.state.lock();
        state
            .idle
            .retain(|worker| worker.process.exit_status().is_none());
        if let Some(worker) = state.idle.pop() {
            return Ok(Some(worker));
        }

        if !state.is_starting && self.permits.available_permits() > 0 {
            state.is_starting = true;
            task::spawn(self.clone().grow_for_waiters());
        }

        match &state.start_error {
            Some(why) => Err(why.clone()),
            None => Ok(None),
        }
    }

    async fn grow_for_waiters(self: Arc<Self>) {
        if let Err(why) = self.grow().await {
            self.state.lock().start_error = Some(why);
            self.changed.notify_waiters();
            sleep(RESTART_DELAY).await;
        }

        let mut state = self.state.lock();
        state.is_starting = false;
        state.start_error = None;
        self.changed.notify_waiters();
    }

    fn spawn(&self, permit: OwnedSemaphorePermit) -> std::io::Result<Worker> {
        let program = &self.program;
        let node = &self.endpoint.id;
        let addresses = self.endpoint.dial.iter();

        let mut command = Command::new(&program.path);
        command
            .args(&program.arguments)
            .current_dir(&program.directory)
            .env("NODE_ID", node.as_str())
            .env("NODE_COUNT", program.node_count.to_string())
            .envs(addresses.map(|(port, address)| (address_variable(port), address)))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());

        let mut process = program.guardian.spawn(command)?;
        let requests = process.stdin.take().expect("it is piped");
        let responses = BufReader::new(process.stdout.take().expect("it is piped"));
        program.output.capture(node, LOG_NAME, &mut process);

        Ok(Worker {
            process,
            requests,
            responses,
            last_id: 0,
            _permit: permit,
        })
    }

    /// Keeps the worker only after a valid response. The error says what the program did instead.
    async fn complete(
        &self,
        mut worker: Worker,
        request: &Request,
        limit: Duration,
    ) -> Result<Response, String> {
        let response = match timeout(limit, worker.exchange(request)).await {
            Ok(Some(line)) if line.len() as u64 > MAX_LINE_BYTES => Err(format!(
                "printed a line of more than {MAX_LINE_BYTES} bytes"
            )),
            Ok(Some(line)) => Response::parse(&line, worker.last_id),
            Ok(None) => Err(self.describe_end(&worker.process).await),
            Err(_) => Err(format!(
                "printed no line within {} s: it must flush each response, \
                 and limit its wait for the node",
                limit.as_secs()
            )),
        };

        match &response {
            Ok(_) => self.state.lock().idle.push(worker),
            Err(_) => drop(worker),
        }
        self.changed.notify_waiters();
        response.map_err(|what| format!("the client program {what}"))
    }

    async fn describe_end(&self, process: &Process) -> String {
        let Ok(status) = timeout(EXIT_TIMEOUT, process.exited()).await else {
            return "closed its standard input or output".to_owned();
        };

        let last_lines = self
            .program
            .output
            .last_lines(&self.endpoint.id, LOG_NAME, 1);
        match last_lines.await.pop() {
            Some(line) => format!("{}: {line}", describe_exit(status)),
            None => describe_exit(status),
        }
    }
}

impl Worker {
    /// Returns the next line of the program; `None` if it has closed a pipe.
    async fn exchange(&mut self, request: &Request) -> Option<Vec<u8>> {
        self.last_id += 1;
        self.requests
            .write_all(&request.line(self.last_id))
            .await
            .ok()?;

        let mut line = Vec::new();
        let mut limited = (&mut self.responses).take(MAX_LINE_BYTES + 1);
        let length = limited.read_until(b'\n', &mut line).await.ok()?;
        (length > 0).then_some(line)
    }
}

/// Returns `CLIENT_ADDRESS` for the port `client`.
fn address_variable(port: &str) -> String {
    format!("{}_ADDRESS", port.to_uppercase().replace('-', "_"))
}
