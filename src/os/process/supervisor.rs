//! The supervisor: this executable in a hidden mode, as the parent of one program.
//!
//! Its standard input is a socket. That brings the three streams of the program and an [`Invocation`], and the
//! supervisor answers with four bytes: the id of the program, or a negated error number. Then [`Order`]s and [`Report`]s
//! travel as lines of JSON. The end of the orders means that `cluster` is gone or has dropped the program.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use rustix::io::{Errno, FdFlags, fcntl_setfd};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, setpgid, setsid, wait};
use serde::{Deserialize, Serialize};
use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::iterator::Signals;

use super::shared_memory::{self, Segment};
use super::tree::{self, SIGNAL_TIMEOUT};

/// The name that selects this mode. It lacks the word "cluster", so that a kill by that name spares the supervisors.
const NAME: &str = "(supervisor)";
/// How long processes may take to stop while a kill would leave their shared memory behind.
const SHARED_MEMORY_TIMEOUT: Duration = Duration::from_secs(5);
/// A server that restarts itself has no shared memory for a moment.
const SHARED_MEMORY_GAP: Duration = Duration::from_millis(200);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A terminal sends these to its whole foreground process group.
const TERMINAL_SIGNALS: [i32; 2] = [SIGINT, SIGQUIT];

#[derive(Serialize, Deserialize)]
pub(super) struct Invocation {
    /// The program and its arguments.
    words: Vec<OsString>,
    /// The changes to the environment.
    variables: Vec<(OsString, Option<OsString>)>,
    directory: Option<OsString>,
    /// The process group that the supervisor joins after the start. Without one, it founds a session.
    other_group: Option<u32>,
    pub(super) user: Option<super::User>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Order {
    /// Signals only the program.
    Signal(i32),
    Pause,
    Resume,
    /// Sends SIGTERM, and kills what remains after this time.
    Stop(Duration),
    Kill,
    /// Ends the supervisor, and lets the descendants run on.
    Release,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Report {
    /// Answers [`Order::Pause`] and [`Order::Resume`].
    Done,
    /// The wait status of the program.
    Exited(i32),
    /// A sentence about a process that a signal has not reached.
    Escaped(String),
    Left(BTreeSet<Segment>),
    /// The last report. Holds the wait status of the last process that ended by itself.
    Ended(i32),
}

/// Returns the command that starts a supervisor.
pub(super) fn command() -> io::Result<Command> {
    let mut command = Command::new(if super::is_portable() {
        std::env::current_exe()?
    } else {
        // This link also leads to a file that was replaced or deleted.
        "/proc/self/exe".into()
    });
    command.arg0(NAME).stdout(Stdio::null());
    #[cfg(test)]
    command.args(["--ignored", "--exact", "os::process::tests::supervisor"]);
    Ok(command)
}

/// Supervises a program if this process was started for that, and then returns its exit code.
pub(crate) fn supervise_if_asked() -> Option<ExitCode> {
    let is_asked = std::env::args_os().next()? == NAME;
    is_asked.then(|| run().map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS))
}

pub(super) fn send(mut socket: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    socket.write_all(&line)
}

impl Invocation {
    pub(super) fn new(command: &Command, other_group: Option<u32>) -> io::Result<Invocation> {
        let words = std::iter::once(command.get_program()).chain(command.get_args());
        let words: Vec<OsString> = words.map(Into::into).collect();
        // `Command` keeps this text in place of such a word.
        if words.iter().any(|word| word == "<string-with-nul>") {
            return Err(io::Error::other("an argument contains a NUL byte"));
        }
        let variables = command.get_envs();
        Ok(Invocation {
            words,
            variables: variables
                .map(|(name, value)| (name.into(), value.map(Into::into)))
                .collect(),
            directory: command.get_current_dir().map(Into::into),
            other_group,
            user: None,
        })
    }

    pub(super) fn program(&self) -> &Path {
        Path::new(&self.words[0])
    }

    /// Whether the program is a binary that only a lack of resources can keep from starting.
    pub(super) fn is_sure_to_start(&self) -> bool {
        let (program, mut magic) = (Path::new(&self.words[0]), [0; 4]);
        program.is_absolute()
            && super::executable(program).is_some()
            && self.directory.iter().all(|path| Path::new(path).is_dir())
            && File::open(program).is_ok_and(|mut file| file.read_exact(&mut magic).is_ok())
            && magic == *b"\x7fELF"
    }

    pub(super) fn send(&self, socket: &UnixStream, streams: [BorrowedFd; 3]) -> io::Result<()> {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
        let mut rights = SendAncillaryBuffer::new(&mut space);
        rights.push(SendAncillaryMessage::ScmRights(&streams));
        let byte = [IoSlice::new(&[0])];
        sendmsg(socket, &byte, &mut rights, SendFlags::empty())?;
        send(socket, self)
    }

    fn receive(socket: &UnixStream) -> io::Result<(Invocation, [OwnedFd; 3])> {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
        let (mut rights, mut byte) = (RecvAncillaryBuffer::new(&mut space), [0]);
        let byte = &mut [IoSliceMut::new(&mut byte)];
        recvmsg(socket, byte, &mut rights, RecvFlags::empty())?;
        let streams: Vec<OwnedFd> = match rights.drain().next() {
            Some(RecvAncillaryMessage::ScmRights(streams)) => streams.collect(),
            _ => Vec::new(),
        };
        for stream in &streams {
            fcntl_setfd(stream, FdFlags::CLOEXEC)?;
        }
        let streams = streams.try_into().map_err(|_| Errno::BADF)?;
        let mut line = String::new();
        io::stdin().read_line(&mut line)?;
        Ok((serde_json::from_str(&line)?, streams))
    }

    fn spawn(&self, [stdin, stdout, stderr]: [OwnedFd; 3]) -> io::Result<Pid> {
        #[cfg(target_os = "linux")]
        if super::reaches_descendants() {
            rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?;
        }
        let mut command = Command::new(&self.words[0]);
        command.args(&self.words[1..]);
        for (name, value) in &self.variables {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        if let Some(directory) = &self.directory {
            command.current_dir(directory);
        }
        if let Some(user) = self.user {
            command.uid(user.uid).gid(user.gid);
        }
        let child = command.stdin(stdin).stdout(stdout).stderr(stderr).spawn()?;
        // The program keeps our process group, and signals to that group must not reach us.
        let _ = match self.other_group {
            Some(group) => setpgid(None, Pid::from_raw(group as i32)),
            None => setsid().map(drop),
        };
        Ok(Pid::from_child(&child))
    }
}

fn run() -> io::Result<()> {
    let mut socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let (invocation, streams) = Invocation::receive(&socket)?;
    let signals = Signals::new([SIGCHLD, SIGTERM, SIGUSR1, SIGUSR2])?;
    let handle = signals.handle();
    let events = listen(signals)?;
    let errors = File::from(streams[2].try_clone()?);

    // Until `spawn` has left the program's group, Ctrl-C reaches both of us. Passing it on would deliver it twice.
    for signal in TERMINAL_SIGNALS {
        signal_hook::flag::register(signal, Arc::default())?;
    }
    let program = invocation.spawn(streams);
    for signal in TERMINAL_SIGNALS {
        let _ = handle.add_signal(signal);
    }

    if let Err(error) = &program
        && invocation.other_group.is_some()
    {
        // `cluster` may not wait for the answer, but it quotes the output of the program.
        let _ = writeln!(
            &errors,
            "cannot start {}: {error}",
            invocation.words[0].display()
        );
    }
    drop(errors);
    let answer = match &program {
        Ok(pid) => pid.as_raw_nonzero().get(),
        Err(error) => -error.raw_os_error().unwrap_or(Errno::INVAL.raw_os_error()),
    };
    // From here on, no error may end the supervisor before its descendants.
    let _ = socket.write_all(&answer.to_ne_bytes());
    // This comes late because under `nohup` the program must inherit that the signal is ignored.
    let _ = handle.add_signal(SIGHUP);
    // The system calls this process "exe".
    let _ = std::fs::write("/proc/self/comm", NAME);
    let supervisor = Supervisor {
        program: Some(program?),
        socket,
        events,
        last_status: 0,
    };
    supervisor.serve();
    Ok(())
}

enum Event {
    Order(Order),
    ChildChanged,
}

/// A signal to the supervisor counts as an order to pass it on.
fn listen(mut signals: Signals) -> io::Result<Receiver<Event>> {
    let (orders, events) = mpsc::channel();
    let signalled = orders.clone();
    std::thread::Builder::new().spawn(move || {
        for signal in &mut signals {
            let _ = signalled.send(match signal {
                SIGCHLD => Event::ChildChanged,
                other => Event::Order(Order::Signal(other)),
            });
        }
    })?;
    std::thread::Builder::new().spawn(move || {
        let lines = io::stdin().lock().lines();
        let given = lines.map_while(|line| serde_json::from_str(&line.ok()?).ok());
        for order in given.chain([Order::Stop(Duration::ZERO)]) {
            let _ = orders.send(Event::Order(order));
        }
    })?;
    Ok(events)
}

struct Supervisor {
    /// `None` once it is reaped.
    program: Option<Pid>,
    socket: UnixStream,
    events: Receiver<Event>,
    last_status: i32,
}

impl Supervisor {
    fn serve(mut self) {
        let mut last_order = Order::Kill;
        while self.reap() {
            match self.events.recv().expect("the threads never end") {
                Event::ChildChanged => {}
                Event::Order(Order::Signal(signal)) => self.signal(Signal::from_named_raw(signal)),
                Event::Order(Order::Pause) => {
                    self.check_group();
                    if let Some(name) = tree::pause(|| _ = self.reap()) {
                        self.report_escape(&name, "SIGSTOP");
                    }
                    self.report(&Report::Done);
                }
                Event::Order(Order::Resume) => {
                    tree::send_to_all(&tree::members(), Signal::CONT);
                    self.report(&Report::Done);
                }
                Event::Order(order) => {
                    last_order = order;
                    break;
                }
            }
        }
        let ended = Report::Ended(self.last_status);
        match last_order {
            Order::Release => {}
            Order::Stop(grace) => self.stop(grace),
            _ => {
                self.check_group();
                self.kill(BTreeSet::new());
            }
        }
        self.report(&ended);
    }

    /// Fails only if `cluster` is gone, which the end of the orders tells too.
    fn report(&self, report: &Report) {
        let _ = send(&self.socket, report);
    }

    fn report_escape(&self, name: &str, signal: &str) {
        self.report(&Report::Escaped(format!(
                "{name} ran on after {signal}, because it belongs to another user, hangs in the kernel or forks too fast"
            )));
    }

    /// Reports a process that the next signal will miss, on a system where signals reach only the group.
    fn check_group(&self) {
        let program = self
            .program
            .map(|pid| pid.as_raw_nonzero().get().unsigned_abs());
        if !super::reaches_descendants()
            && let Some(pid) = tree::outside_group(std::process::id(), program)
        {
            self.report(&Report::Escaped(format!(
                "process {pid} has left its process group"
            )));
        }
    }

    fn signal(&self, signal: Option<Signal>) {
        if let Some((program, signal)) = self.program.zip(signal) {
            let _ = kill_process(program, signal);
        }
    }

    /// Returns whether a child remains. Orphans become our children, so without a child there is no descendant.
    fn reap(&mut self) -> bool {
        loop {
            let (pid, status) = match wait(WaitOptions::NOHANG) {
                Ok(Some(ended)) => ended,
                other => return !matches!(other, Err(Errno::CHILD)),
            };
            self.last_status = status.as_raw();
            if self.program.take_if(|program| *program == pid).is_some() {
                self.report(&Report::Exited(self.last_status));
            }
        }
    }

    /// Signals all descendants, because a wrapper passes nothing on and PostgreSQL would wait for its sessions.
    fn stop(&mut self, mut grace: Duration) {
        let (began, mut segments, mut asked) = (Instant::now(), BTreeSet::new(), BTreeSet::new());
        let mut limit = grace;
        while self.reap() {
            let mut members = tree::members();
            segments.extend(shared_memory::mapped_by(&members));
            let elapsed = began.elapsed();
            if segments.iter().any(Segment::exists) {
                limit = grace.max(SHARED_MEMORY_TIMEOUT.min(elapsed + SHARED_MEMORY_GAP));
            }
            if elapsed >= limit {
                tree::kill(&members);
                break;
            }
            if asked.is_empty() {
                tree::send_to_all(&members, Signal::TERM);
                tree::send_to_all(&members, Signal::CONT);
                asked.extend(
                    members
                        .iter()
                        .map(|member| member.pid)
                        .chain([std::process::id()]),
                );
            }
            // PostgreSQL may replace a worker that we have asked, and then waits for the new one for good. Other new
            // processes are left alone, because they may be part of the clean-up.
            members.retain(|member| {
                !asked.contains(&member.pid)
                    && !shared_memory::mapped_by(std::slice::from_ref(member)).is_empty()
            });
            if !members.is_empty() {
                tree::send_to_all(&members, Signal::TERM);
            }

            match self.events.recv_timeout(POLL_INTERVAL) {
                Ok(Event::Order(Order::Kill)) => break,
                // If `cluster` is gone, a service with a long `stop_grace_period` must not run on for all that time.
                Ok(Event::Order(Order::Stop(_))) => {
                    grace = grace.min(began.elapsed() + super::STOP_GRACE);
                    limit = grace;
                }
                _ => {}
            }
        }
        self.kill(segments);
    }

    /// `segments` is the shared memory that the descendants had earlier.
    fn kill(&mut self, mut segments: BTreeSet<Segment>) {
        let began = Instant::now();
        while self.reap() || tree::has_group() {
            // Most descendants are in the group, and must not work on during the listing.
            tree::send_to_group(Signal::STOP);
            let members = tree::members();
            if began.elapsed() > SIGNAL_TIMEOUT {
                let name = members.first().map_or("a process", |member| &member.name);
                self.report_escape(name, "SIGKILL");
                break;
            }
            segments.extend(shared_memory::mapped_by(&members));
            tree::kill(&members);
            self.signal(Some(Signal::KILL));
            if began.elapsed() > POLL_INTERVAL {
                tree::stop_newcomers(&members);
            }
            let _ = self.events.recv_timeout(POLL_INTERVAL);
        }
        if !segments.is_empty() {
            self.report(&Report::Left(segments));
        }
    }
}
