//! A program with all its descendants, as `cluster` sees it: sends orders to the supervisor, and follows its reports.

use std::io::{self, Read};
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::sync::watch;
use tracing::debug;

use super::guardian::Guardian;
use super::shared_memory;
use super::supervisor::{self, Invocation, Order, Report};
use crate::base::debug_log::OrLog;

/// How often a supervisor that owes an answer gets SIGCONT, in case someone has stopped it.
const WAKE_INTERVAL: Duration = Duration::from_secs(1);
/// The exit code of shells for a program that cannot start.
const CANNOT_START: i32 = 126;

/// Decides what the exit of a program means for its descendants.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    /// They are killed.
    Client,
    /// They are killed unless the program has succeeded, as one does that starts a daemon.
    Server,
    /// The caller decides. The program shares our process group, and with it the terminal.
    Foreground,
}

/// A running program and its descendants. Dropping it ends them as [`stop`](Process::stop) does without a grace period.
pub(crate) struct Process {
    pub(crate) stdin: Option<ChildStdin>,
    pub(crate) stdout: Option<ChildStdout>,
    pub(crate) stderr: Option<ChildStderr>,
    pub(super) supervisor: Arc<Supervisor>,
    _guardian: Option<Arc<Guardian>>,
}

pub(super) struct Supervisor {
    id: Pid,
    socket: UnixStream,
    /// How many orders have asked for [`Report::Done`].
    asked: AtomicU64,
    state: watch::Sender<State>,
}

#[derive(Default)]
struct State {
    /// The id of the program, once the supervisor has told it.
    id: Option<u32>,
    done: u64,
    program: Option<ExitStatus>,
    /// Set when the supervisor has ended.
    ended: Option<ExitStatus>,
    escapes: Vec<String>,
}

impl Process {
    /// Starts a program in our process group, with our input, with `stdout`, and with our standard error.
    pub(crate) fn foreground(command: &Command, stdout: BorrowedFd) -> io::Result<Process> {
        let (stdin, stderr) = (io::stdin(), io::stderr());
        let streams = [stdin.as_fd(), stdout, stderr.as_fd()];
        let invocation = Invocation::new(command.as_std(), None)?;
        let mut supervisor = Command::from(supervisor::command()?);
        supervisor.stderr(Stdio::null());
        Process::start(supervisor, (invocation, streams), Kind::Foreground, None)
    }

    /// Starts `supervisor`, and waits until that has started the program, unless the caller cannot
    /// need the answer. The wait blocks this thread, which a busy machine turns into a stall of the proxy.
    pub(super) fn start(
        mut supervisor: Command,
        (invocation, streams): (Invocation, [BorrowedFd; 3]),
        kind: Kind,
        guardian: Option<Arc<Guardian>>,
    ) -> io::Result<Process> {
        let (mut socket, other_end) = UnixStream::pair()?;
        let child = supervisor.stdin(OwnedFd::from(other_end)).spawn()?;
        drop(supervisor);
        debug!(supervisor = child.id(), program = %invocation.program().display(), "a program starts");
        invocation.send(&socket, streams)?;
        let mut state = State::default();
        if kind == Kind::Foreground || !invocation.is_sure_to_start() {
            let mut answer = [0; 4];
            let no_answer = |_| {
                io::Error::other(
                    "cluster could not start its own executable again, as the supervisor",
                )
            };
            socket.read_exact(&mut answer).map_err(no_answer)?;
            state.id = Some(program_id(answer)?);
        }
        socket.set_nonblocking(true)?;
        let reports = tokio::net::UnixStream::from_std(socket.try_clone()?)?;
        let pid = child.id().and_then(|id| Pid::from_raw(id as i32));
        let supervisor = Arc::new(Supervisor {
            id: pid.expect("a new child has an id"),
            socket,
            asked: AtomicU64::new(0),
            state: watch::Sender::new(state),
        });
        crate::base::task::spawn(supervisor.clone().follow(child, reports, kind));
        Ok(Process {
            stdin: None,
            stdout: None,
            stderr: None,
            supervisor,
            _guardian: guardian,
        })
    }

    /// Returns the ids of the program and of its supervisor, as far as they still run.
    pub(crate) fn ids(&self) -> Vec<u32> {
        let state = self.supervisor.state.borrow();
        let supervisor = self.supervisor.id.as_raw_nonzero().get().unsigned_abs();
        let ids = [(state.id, state.program), (Some(supervisor), state.ended)];
        let running = ids.into_iter().filter(|(_, status)| status.is_none());
        running.filter_map(|(id, _)| id).collect()
    }

    /// Whether the program has founded a process group of its own, as `timeout` does.
    pub(crate) fn has_left_our_group(&self) -> bool {
        use rustix::process::{getpgid, getpgrp};

        let id = self.supervisor.state.borrow().id;
        let program = id.and_then(|id| Pid::from_raw(id as i32));
        program.is_some() && getpgid(program).is_ok_and(|group| group != getpgrp())
    }

    /// Signals only the program.
    pub(crate) fn signal(&self, signal: i32) {
        self.supervisor.order(&Order::Signal(signal));
    }

    /// Returns when all threads of all descendants have stopped.
    pub(crate) async fn pause(&self) {
        self.supervisor.ask(&Order::Pause).await;
    }

    pub(crate) async fn resume(&self) {
        self.supervisor.ask(&Order::Resume).await;
    }

    /// Sends SIGKILL, and returns when all descendants are gone.
    pub(crate) async fn kill(&self) {
        self.supervisor.end(&Order::Kill).await;
    }

    /// Sends SIGTERM, and kills what remains after `grace`. Processes with shared memory get a few seconds in any case.
    pub(crate) async fn stop(&self, grace: Duration) {
        self.supervisor.end(&Order::Stop(grace)).await;
    }

    /// Lets the descendants outlive this process.
    pub(crate) async fn release(&self) {
        self.supervisor.end(&Order::Release).await;
    }

    /// Resolves when the program and all its descendants are gone.
    pub(crate) fn exited(&self) -> impl Future<Output = ExitStatus> + Send + 'static + use<> {
        let supervisor = self.supervisor.clone();
        async move { supervisor.until(|state| state.ended).await }
    }

    /// Resolves when the program has exited. Its descendants may run on.
    pub(crate) async fn program_exited(&self) -> ExitStatus {
        self.supervisor.until(|state| state.program).await
    }

    pub(crate) fn exit_status(&self) -> Option<ExitStatus> {
        self.supervisor.state.borrow().ended
    }

    /// Whether the program has succeeded and left descendants behind.
    pub(crate) fn is_daemon(&self) -> bool {
        let state = self.supervisor.state.borrow();
        state.ended.is_none() && state.program.is_some_and(|status| status.success())
    }

    /// Describes the processes that signals have not reached.
    pub(crate) fn escapes(&self) -> Vec<String> {
        self.supervisor.state.borrow().escapes.clone()
    }
}

fn program_id(answer: [u8; 4]) -> io::Result<u32> {
    let answer = i32::from_ne_bytes(answer);
    u32::try_from(answer).map_err(|_| io::Error::from_raw_os_error(-answer))
}

impl Drop for Process {
    fn drop(&mut self) {
        self.supervisor.hang_up();
    }
}

impl Supervisor {
    /// Fails only if the supervisor is ending.
    fn order(&self, order: &Order) {
        debug!(
            supervisor = self.id.as_raw_nonzero().get(),
            ?order,
            "a supervisor gets an order"
        );
        supervisor::send(&self.socket, order).or_log("send an order to a supervisor");
    }

    /// Does to the supervisor what the death of this process does.
    pub(super) fn hang_up(&self) {
        let _ = self.socket.shutdown(Shutdown::Write);
    }

    async fn ask(&self, order: &Order) {
        let number = self.asked.fetch_add(1, Ordering::Relaxed) + 1;
        self.order(order);
        self.answered(|state| state.done >= number).await;
    }

    async fn end(&self, order: &Order) {
        self.order(order);
        self.gone().await;
    }

    pub(super) async fn gone(&self) {
        self.answered(|_| false).await;
    }

    /// The supervisor limits each of its waits, so this needs no limit of its own.
    async fn answered(&self, has_answer: impl Fn(&State) -> bool) {
        let is_over = |state: &State| (state.ended.is_some() || has_answer(state)).then_some(());
        while (tokio::time::timeout(WAKE_INTERVAL, self.until(is_over)).await).is_err() {
            kill_process(self.id, Signal::CONT).or_log("wake a supervisor");
        }
    }

    async fn until<T>(&self, find: impl Fn(&State) -> Option<T>) -> T {
        let mut state = self.state.subscribe();
        let state = state.wait_for(|state| find(state).is_some()).await.ok();
        let found = state.and_then(|state| find(&state));
        found.expect("the supervisor holds the sender")
    }

    async fn follow(
        self: Arc<Self>,
        mut child: Child,
        mut socket: tokio::net::UnixStream,
        kind: Kind,
    ) {
        let (mut answer, mut last) = ([0; 4], None);
        if self.state.borrow().id.is_none() && socket.read_exact(&mut answer).await.is_ok() {
            let id = program_id(answer).ok();
            last = id
                .is_none()
                .then(|| ExitStatus::from_raw(CANNOT_START << 8));
            self.state
                .send_modify(|state| (state.id, state.program) = (id, last));
        }
        let mut lines = BufReader::new(socket).lines();
        while let Ok(Some(line)) = lines.next_line().await
            && let Ok(report) = serde_json::from_str(&line)
        {
            match report {
                Report::Done => self.state.send_modify(|state| state.done += 1),
                Report::Exited(status) => self.note_exit(ExitStatus::from_raw(status), kind),
                Report::Escaped(sentence) => self.note_escape(sentence),
                Report::Left(segments) if kind == Kind::Server => shared_memory::remember(segments),
                Report::Left(_) => {}
                Report::Ended(status) => last = Some(ExitStatus::from_raw(status)),
            }
        }
        if last.is_none() {
            // The group has the id of the supervisor, which stays ours until we reap that.
            kill_process_group(self.id, Signal::KILL).or_log("kill the group of a lost supervisor");
            self.note_escape("its supervisor was killed, so its processes may run on".to_owned());
        }
        child.wait().await.or_log("wait for a supervisor");
        debug!(
            supervisor = self.id.as_raw_nonzero().get(),
            "a supervisor has ended"
        );
        let killed = ExitStatus::from_raw(Signal::KILL.as_raw());
        self.state.send_modify(|state| {
            let program = *state.program.get_or_insert(killed);
            let is_daemon = kind == Kind::Server && program.success();
            state.ended = Some(last.filter(|_| is_daemon).unwrap_or(program));
        });
    }

    fn note_exit(&self, status: ExitStatus, kind: Kind) {
        debug!(supervisor = self.id.as_raw_nonzero().get(), %status, "a program has exited");
        if kind == Kind::Client || (kind == Kind::Server && !status.success()) {
            self.order(&Order::Kill);
        }
        self.state.send_modify(|state| state.program = Some(status));
    }

    fn note_escape(&self, sentence: String) {
        debug!(supervisor = self.id.as_raw_nonzero().get(), "{sentence}");
        self.state.send_modify(|state| state.escapes.push(sentence));
    }
}
