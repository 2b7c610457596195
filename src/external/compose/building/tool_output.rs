//! Shows the output of a build that runs in a copy of the project, with the paths of the user's own files.
//!
//! A compiler's error names a file. If that were the copy, the next build would undo the user's correction.

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Command, ExitStatus};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use crate::base::debug_log::OrLog;
use crate::external::compose::service::Build;

/// A daemon of the build may keep the pipe open, so we wait only this long for the last lines.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Sends both streams of `command` to standard error, because standard output is for results.
pub(super) fn run(mut command: Command, build: &Build) -> io::Result<ExitStatus> {
    let (reader, writer) = io::pipe()?;
    let mut child = command.stdout(writer.try_clone()?).stderr(writer).spawn()?;
    drop(command);

    let (sender, lines) = mpsc::sync_channel(0);
    thread::spawn(move || {
        let mut lines = BufReader::new(reader).split(b'\n').map_while(Result::ok);
        lines.try_for_each(|line| sender.send(line))
    });

    let copy = build.context.display().to_string();
    let original = build.original_context.display().to_string();
    let mut end_of_wait = None;
    while end_of_wait.is_none_or(|end| Instant::now() < end) {
        match lines.recv_timeout(POLL_INTERVAL) {
            Ok(line) => {
                let line = String::from_utf8_lossy(&line).replace(&copy, &original);
                writeln!(io::stderr(), "{line}").or_log("show the output of the build");
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }

        if end_of_wait.is_none() && child.try_wait()?.is_some() {
            end_of_wait = Some(Instant::now() + LAST_LINES_TIMEOUT);
        }
    }
    child.wait()
}
