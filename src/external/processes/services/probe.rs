//! Runs the command of a healthcheck once, inside its service, as `exec` would.
//!
//! The machine stands in for the image, so it may lack a program that the check needs. Such a failure says nothing about
//! the service. The exit code cannot show it, because the usual script ends in `|| exit 1`. So we look for the first
//! program before any probe, and for the shell's complaint about a further one in the output of each.

use std::io;
use std::process::{ExitStatus, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

use regex_lite::Regex;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::base::secrets;
use crate::base::text::{clean, cut, format_duration, join};
use crate::external::namespaces::OWN_EXECUTABLE;
use crate::external::processes::node::Environment;
use crate::external::programs::Healthcheck;
use crate::os::process::exit_code;

/// We keep the end of the output, and quote its last lines.
const KEPT_BYTES: usize = 4096;
const QUOTED_LINES: usize = 5;
const QUOTED_CHARACTERS: usize = 200;
/// A process that the command has left in the background keeps the pipe open.
const LAST_OUTPUT_TIMEOUT: Duration = Duration::from_millis(100);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// No failure to enter a service has this exit code.
const NOT_FOUND: i32 = 3;
/// A command of `exec` has its own list of processes, so these would never find the service.
const PROCESS_LISTERS: [&str; 3] = ["pgrep", "pidof", "ps"];

/// The line of dash or bash, such as `/bin/sh: 1: curl: not found`.
static COMPLAINT: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?m): (?:line )?\d+: (\S+): (?:command )?not found$").expect("it is valid")
});

/// Each text can follow the name of the service.
pub(super) enum Probe {
    Passed,
    Failed(String),
    CannotRun(String),
}

struct Ending {
    /// Absent after a timeout.
    code: Option<i32>,
    output: String,
}

impl Environment {
    /// Says why the check cannot run here, if that is known before a probe. The text can follow the name of the service.
    pub(super) async fn obstacle_to(&self, check: &Healthcheck, position: usize) -> Option<String> {
        if let Some(lister) = process_lister(&check.command) {
            return Some(cannot_run(&format!("{lister} cannot see its processes")));
        }

        let program = first_program(&check.command)?;
        let script = format!("command -v -- \"$0\" || exit {NOT_FOUND}");
        let lookup = ["/bin/sh", "-c", &script, program].map(str::to_owned);

        let ending = self.run_inside(position, &lookup, LOOKUP_TIMEOUT).await;
        (ending.ok()?.code == Some(NOT_FOUND)).then(|| lacks(program))
    }

    pub(super) async fn probe(&self, check: &Healthcheck, position: usize) -> Probe {
        let ending = self.run_inside(position, &check.command, check.timeout);
        let Ending { code, output } = match ending.await {
            Ok(ending) => ending,
            Err(error) => return Probe::Failed(format!("its healthcheck cannot start: {error}")),
        };

        let result = match (code, COMPLAINT.captures(&output)) {
            (Some(0), _) => return Probe::Passed,
            (_, Some(complaint)) => return Probe::CannotRun(lacks(&complaint[1])),
            (Some(code), None) => format!("exited with {code}"),
            (None, None) => format!("timed out after {}", format_duration(check.timeout)),
        };
        Probe::Failed(format!("its healthcheck {result}{}", quote(&output)))
    }

    async fn run_inside(
        &self,
        position: usize,
        words: &[String],
        limit: Duration,
    ) -> io::Result<Ending> {
        let (mut child, mut pipe) = self.spawn_inside(position, words)?;
        let mut bytes = Vec::new();

        let waiting = timeout(limit, wait_and_read(&mut child, &mut pipe, &mut bytes));
        let status = waiting.await.ok().transpose()?;

        // The kernel ends all processes of the command with this one.
        drop(child);
        let _ = timeout(LAST_OUTPUT_TIMEOUT, read_to_end(&mut pipe, &mut bytes)).await;

        Ok(Ending {
            code: status.map(exit_code),
            output: String::from_utf8_lossy(&bytes).into_owned(),
        })
    }

    /// The pipe has both streams of output.
    fn spawn_inside(&self, position: usize, words: &[String]) -> io::Result<(Child, Receiver)> {
        let entrance = self.entrance(position).map_err(io::Error::other)?;
        let (reader, writer) = io::pipe()?;

        let child = Command::new(OWN_EXECUTABLE)
            .args(&entrance.arguments)
            .arg(&entrance.directory)
            .args(words)
            .env_clear()
            .envs(&entrance.variables)
            .stdin(Stdio::null())
            .stdout(writer.try_clone()?)
            .stderr(writer)
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;

        Ok((child, Receiver::from_owned_fd(reader.into())?))
    }
}

async fn wait_and_read(
    child: &mut Child,
    pipe: &mut Receiver,
    bytes: &mut Vec<u8>,
) -> io::Result<ExitStatus> {
    tokio::select! {
        status = child.wait() => status,
        () = read_to_end(pipe, bytes) => child.wait().await,
    }
}

async fn read_to_end(pipe: &mut Receiver, bytes: &mut Vec<u8>) {
    let mut chunk = vec![0; KEPT_BYTES];

    while let Ok(count @ 1..) = pipe.read(&mut chunk).await {
        bytes.extend(&chunk[..count]);
        bytes.drain(..bytes.len().saturating_sub(KEPT_BYTES));
    }
}

fn process_lister(command: &[String]) -> Option<&str> {
    let ends_word = |c: char| c.is_whitespace() || "();|&`'\"".contains(c);
    let words = command.iter().flat_map(|text| text.split(ends_word));

    let mut programs = words.map(|word| word.rsplit_once("/bin/").map_or(word, |(_, name)| name));
    programs.find(|program| PROCESS_LISTERS.contains(program))
}

/// Returns `None` for a script that begins with anything but a plain word, such as an assignment.
fn first_program(command: &[String]) -> Option<&str> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./".contains(c);

    match command {
        [shell, flag, script, ..] if shell.ends_with("sh") && flag == "-c" => {
            let word = script.split_whitespace().next();
            word.filter(|word| word.chars().all(is_plain))
        }
        _ => command.first().map(String::as_str),
    }
}

fn lacks(program: &str) -> String {
    let program = clean(&cut(program, QUOTED_CHARACTERS));
    let why = format!("it finds no program {program:?}");
    format!("{}; install or copy that program", cannot_run(&why))
}

fn cannot_run(why: &str) -> String {
    format!("its healthcheck cannot run here, because {why}, so an open port counts as healthy")
}

fn quote(output: &str) -> String {
    let output = secrets::hidden().mask(output);

    let mut lines = Vec::from_iter(output.lines().map(str::trim));
    lines.retain(|line| !line.is_empty());
    if lines.is_empty() {
        return ", and printed nothing".to_owned();
    }

    let last = &lines[lines.len().saturating_sub(QUOTED_LINES)..];
    let last = last.iter().map(|line| cut(line, QUOTED_CHARACTERS));
    format!(", and printed: {}", clean(&join(last, " | ")))
}
