//! The user's command after `--`, which runs as a client of a cluster.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::fd::AsFd;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;

use futures_util::future::OptionFuture;
use rustix::fs::SeekFrom;
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use tokio::process::Command;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::base::secrets::{password_of, with_password};
use crate::cli::shared::notices::notify;
use crate::cli::shared::{CliError, out};
use crate::client::control::ControlClient;
use crate::client::registry::StateFile;
use crate::external::crashtest::ClientOfAll;
use crate::external::crashtest::servers::UsedStore;
use crate::external::launch::Launch;
use crate::external::points::runner::ClientOf;
use crate::external::points::urls::{self, Role, UrlForms};
use crate::external::servers::Guard;
use crate::external::stores::known;
use crate::model::wire::subject::StoreUnderTest;
use crate::os::process::{Process, STOP_GRACE, find_program};
use crate::os::signals::{IGNORES_HANGUP, TerminalKeys};

/// The exit codes of shells for a program that cannot start, and for one that does not exist.
const CANNOT_START: u8 = 126;
const NOT_FOUND: u8 = 127;

/// The exit codes of `timeout`, and of a shell whose command was killed by SIGKILL or SIGTERM.
const TIMED_OUT: [i32; 3] = [124, 128 + 9, 128 + 15];

#[derive(Clone, Copy)]
pub(crate) struct ClientCommand<'a> {
    words: &'a [OsString],
}

impl<'a> ClientCommand<'a> {
    /// Returns `None` without words. Fails if the program does not exist, so that no cluster boots for it.
    pub(crate) fn new(words: &'a [OsString]) -> Result<Option<ClientCommand<'a>>, CliError> {
        let Some(program) = words.first() else {
            return Ok(None);
        };
        match program.to_str() {
            Some(name) if name != "cluster" && find_program(name).is_none() => {
                let hint = if name.contains(' ') {
                    "no shell reads the command: leave out the quotes, or write -- sh -c '…'"
                } else {
                    "check its spelling, PATH, and that the file is executable"
                };
                Err(CliError::usage(format!(
                    "cannot run {name:?}: there is no such executable file"
                ))
                .hint(hint))
            }
            _ => Ok(Some(ClientCommand { words })),
        }
    }

    /// Returns the exit code of a shell for `words` that did not start.
    pub(crate) fn exit_code_of_shell(words: &[OsString]) -> u8 {
        let program = words[0].to_string_lossy();
        let exists = find_program(&program).is_some()
            || (program.contains('/') && Path::new(&words[0]).exists());
        if exists { CANNOT_START } else { NOT_FOUND }
    }

    /// `launch` is `None` if the cluster ran before.
    pub(crate) fn direct(
        self,
        launch: Option<&Launch>,
        state: &StateFile,
        store: &StoreUnderTest,
    ) -> ForegroundCommand {
        let command_with = |replaced| {
            let mut command = Command::new(&self.words[0]);
            command.args(&self.words[1..]);
            set_variables(&mut command, launch, replaced, state, store);
            command
        };

        let users_form = launch.map_or(Vec::new(), |launch| launch.variables(&state.nodes));
        let plain_form = launch.and_then(|launch| urls::plain_form(launch, &state.nodes));
        let second_try = plain_form.and_then(|variables| {
            Some(SecondTry {
                command: command_with(variables),
                control: ControlClient::new(&state.control, &state.token).ok()?,
            })
        });
        ForegroundCommand {
            command: command_with(users_form),
            second_try,
            guard: launch.map_or(Guard::default(), |launch| launch.environment.guard.clone()),
            prints_to_stderr: false,
        }
    }

    /// Puts a shell above the command. That gives it no input, and joins its two outputs.
    pub(crate) fn client_of(
        self,
        launch: &'a Launch,
        urls: &'a UrlForms,
        role: Role,
    ) -> ClientOf<'a> {
        Box::new(move |cluster| {
            let mut command = Command::new("/bin/sh");
            let script = "exec </dev/null 2>/dev/null; \"$@\" 2>&1; exit $?";
            command.args(["-c", script, "sh"]).args(self.words);
            let store = cluster.host().store();
            let replaced = urls.variables(role, launch, &cluster.state.nodes);
            set_variables(&mut command, Some(launch), replaced, &cluster.state, &store);
            command
        })
    }
}

/// Keeps a command that runs once away from the user's servers, if `--env` says that it is to use another one.
pub(crate) fn guard(launch: &mut Launch, words: &[OsString]) -> Result<(), CliError> {
    if !words.is_empty() && !launch.variables.is_empty() {
        Launch::guard(vec![launch], words, notify)?;
    }
    Ok(())
}

/// Makes `words` a client of all `subjects`. It gets no input, and with `joins_outputs` its errors go to its output.
pub(crate) fn client_of_all<'a>(
    words: Vec<OsString>,
    subjects: &'a [UsedStore],
    urls: &'a UrlForms,
    role: Role,
    joins_outputs: bool,
) -> ClientOfAll<'a> {
    Box::new(move |states| {
        let mut command = Command::new("/bin/sh");
        let script = format!(
            "exec </dev/null; exec \"$@\"{}",
            if joins_outputs { " 2>&1" } else { "" }
        );
        command.args(["-c", &script, "sh"]).args(&words);
        let replaced = subjects
            .iter()
            .zip(states)
            .flat_map(|(subject, state)| urls.variables(role, &subject.launch, &state.nodes));
        let replaced = Vec::from_iter(replaced);
        command.envs(subjects[0].launch.environment.added_with(&replaced));

        let mut of_cluster = environment(&states[0], &StoreUnderTest::BuiltIn);
        of_cluster.retain(|(name, _)| !subjects[0].launch.keeps(name));
        command.envs(of_cluster);

        for subject in subjects {
            remove_other_ways(&mut command, &subject.launch);
        }
        command.envs(replaced);
        command
    })
}

/// A command that shares our terminal.
pub(crate) struct ForegroundCommand {
    command: Command,
    second_try: Option<SecondTry>,
    guard: Guard,
    /// Sends its standard output to our standard error, which keeps a report in JSON apart from it.
    pub(crate) prints_to_stderr: bool,
}

/// The same command with the plain URL of our PostgreSQL server, because `psql` refuses the user's form.
///
/// It runs only if the first one has failed without a connection. The server is then still new.
struct SecondTry {
    command: Command,
    control: ControlClient,
}

impl SecondTry {
    async fn is_server_unused(&self) -> bool {
        matches!(self.control.traffic().await, Ok(Some(traffic)) if traffic.of_clients == 0)
    }
}

/// How much of our standard input a command has yet to read.
enum InputPosition {
    File { offset: u64 },
    Stream { unread_bytes: u64 },
}

impl InputPosition {
    fn now() -> InputPosition {
        match rustix::fs::tell(std::io::stdin()) {
            Ok(offset) => InputPosition::File { offset },
            Err(_) => InputPosition::Stream {
                unread_bytes: unread_input(),
            },
        }
    }

    /// Returns whether another command can read the same input.
    fn restore(self) -> bool {
        match self {
            InputPosition::File { offset } => {
                rustix::fs::seek(std::io::stdin(), SeekFrom::Start(offset)).is_ok()
            }
            InputPosition::Stream { unread_bytes } => unread_input() >= unread_bytes,
        }
    }
}

fn unread_input() -> u64 {
    rustix::io::ioctl_fionread(std::io::stdin()).unwrap_or(0)
}

struct Ended {
    status: ExitStatus,
    /// A signal or a timeout may have ended it.
    is_disturbed: bool,
}

fn set_variables(
    command: &mut Command,
    launch: Option<&Launch>,
    replaced: Vec<(String, String)>,
    state: &StateFile,
    store: &StoreUnderTest,
) {
    command.envs(
        launch
            .iter()
            .flat_map(|launch| launch.environment.added_with(&replaced)),
    );

    let mut of_cluster = environment(state, store);
    if let Some(launch) = launch {
        of_cluster.retain(|(name, _)| !launch.keeps(name));
    }
    command.envs(of_cluster);

    let Some(launch) = launch else { return };
    remove_other_ways(command, launch);
    command.envs(replaced);
}

fn remove_other_ways(command: &mut Command, launch: &Launch) {
    for name in known::other_ways(launch.protocol()) {
        if !launch.keeps(name) {
            command.env_remove(name);
        }
    }
}

fn environment(state: &StateFile, store: &StoreUnderTest) -> Vec<(String, OsString)> {
    let mut urls: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for node in &state.nodes {
        urls.entry("CLUSTER_URLS".to_owned())
            .or_default()
            .push(node.url.clone());
        for (name, url) in store.addresses_of(&node.id).into_iter().flatten() {
            let name = name
                .to_uppercase()
                .replace(|c: char| !c.is_ascii_alphanumeric(), "_");
            urls.entry(format!("CLUSTER_{name}_URLS"))
                .or_default()
                .push(with_password(url, password_of(&node.url)));
        }
    }
    let texts = [
        ("CLUSTER_NAME", &state.name),
        ("CLUSTER_CONTROL_URL", &state.control),
        ("CLUSTER_TOKEN", &state.token),
    ];
    let texts = texts
        .into_iter()
        .map(|(name, text)| (name.to_owned(), text.into()));
    let urls = urls
        .into_iter()
        .map(|(name, urls)| (name, urls.join(",").into()));
    let password = state
        .nodes
        .first()
        .and_then(|node| known::password_variable(&node.url));
    let password = password.map(|(name, password)| (name, password.into()));

    let all = texts.chain(urls).chain(password);
    all.chain(path_with_this_program()).collect()
}

/// Lets the command call `cluster`, also after `cargo run`.
fn path_with_this_program() -> Option<(String, OsString)> {
    let directory = std::env::current_exe().ok()?.parent()?.to_owned();
    let path = std::env::var_os("PATH")?;
    let path = std::env::join_paths(std::env::split_paths(&path).chain([directory]));
    Some(("PATH".to_owned(), path.ok()?))
}

/// Returns the exit code that a shell would report.
pub(crate) fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or(status.signal().map(|signal| 128 + signal));
    code.unwrap_or(1) as u8
}

/// The signals that this process receives from now on.
pub(crate) struct Signals(mpsc::UnboundedReceiver<Received>);

struct Received {
    signal: i32,
    /// The terminal signals the whole process group, so the command has got this one already.
    is_from_keys: bool,
}

impl Signals {
    pub(crate) fn listen() -> Result<Signals, CliError> {
        let mut wanted = vec![SIGINT, SIGTERM, SIGQUIT, SIGUSR1, SIGUSR2];
        // Under `nohup`, the command must inherit that this signal is ignored.
        wanted.extend((!*IGNORES_HANGUP).then_some(SIGHUP));
        let signals = signal_hook::iterator::Signals::new(wanted);
        let mut signals =
            signals.map_err(|error| CliError::system("cannot listen for signals", &error))?;

        let mut keys = TerminalKeys::watch();
        let (sender, received) = mpsc::unbounded_channel();
        std::thread::spawn(move || {
            for signal in &mut signals {
                let _ = sender.send(Received {
                    signal,
                    is_from_keys: matches!(signal, SIGINT | SIGQUIT) && keys.were_pressed(),
                });
            }
        });
        Ok(Signals(received))
    }

    /// Waits for a signal, and returns the exit code of a process that it has ended.
    pub(crate) async fn exit_code(&mut self) -> u8 {
        self.0
            .recv()
            .await
            .map_or(1, |received| (128 + received.signal) as u8)
    }

    /// Runs `command` with our terminal, and passes on all signals. `terminate` sends it SIGTERM.
    ///
    /// Its descendants end with it. They run on only after an undisturbed success, since one may be the user's browser
    /// or build server.
    pub(crate) async fn run(
        self,
        command: ForegroundCommand,
        terminate: Option<&CancellationToken>,
    ) -> Result<ExitStatus, CliError> {
        let guard = command.guard.clone();
        let terminate = guard.watch(terminate.cloned().unwrap_or_default());

        let status = self.run_until_connected(command, Some(&terminate)).await;
        guard.check()?;
        status
    }

    /// Runs `command`, and its [`SecondTry`] if it needs one.
    async fn run_until_connected(
        mut self,
        command: ForegroundCommand,
        terminate: Option<&CancellationToken>,
    ) -> Result<ExitStatus, CliError> {
        let prints_to_stderr = command.prints_to_stderr;
        let input = InputPosition::now();
        let first = self
            .run_once(&command.command, prints_to_stderr, terminate)
            .await?;

        let Some(second_try) = command.second_try else {
            return Ok(first.status);
        };
        if first.is_disturbed || !second_try.is_server_unused().await {
            return Ok(first.status);
        }
        if first.status.success() || !input.restore() {
            out::warn(
                "warning: the command never connected to the server; if psql has refused your form of the URL, give it $CLUSTER_URLS",
            );
            return Ok(first.status);
        }

        out::warn(
            "note: the command failed before it connected, so it runs again, with the plain URL of the server",
        );
        let second = self
            .run_once(&second_try.command, prints_to_stderr, terminate)
            .await?;
        Ok(second.status)
    }

    async fn run_once(
        &mut self,
        command: &Command,
        prints_to_stderr: bool,
        mut terminate: Option<&CancellationToken>,
    ) -> Result<Ended, CliError> {
        let (stdout, stderr) = (std::io::stdout(), std::io::stderr());
        let output = if prints_to_stderr {
            stderr.as_fd()
        } else {
            stdout.as_fd()
        };
        let process = Process::foreground(command, output).map_err(|error| {
            CliError::system("cannot run the command", &error)
                .hint("a script needs a first line that names its interpreter, such as #!/bin/sh")
        })?;
        let mut is_disturbed = false;
        let status = loop {
            let signal = tokio::select! {
                biased;
                Some(received) = self.0.recv() => {
                    let has_got_it = received.is_from_keys && !process.has_left_our_group();
                    (!has_got_it).then_some(received.signal)
                }
                Some(()) = OptionFuture::from(terminate.map(CancellationToken::cancelled)) => {
                    terminate = None;
                    Some(SIGTERM)
                }
                status = process.program_exited() => break status,
            };
            is_disturbed = true;
            if let Some(signal) = signal {
                process.signal(signal);
            }
        };
        // After any other end, a descendant such as `tee` may still have output to write.
        let has_timed_out = status.code().is_none_or(|code| TIMED_OUT.contains(&code));
        is_disturbed |= has_timed_out;
        if is_disturbed {
            process.stop(STOP_GRACE).await;
        } else {
            process.release().await;
        }

        Ok(Ended {
            status,
            is_disturbed,
        })
    }
}
