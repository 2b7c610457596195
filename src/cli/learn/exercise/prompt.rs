//! The prompt between two steps. Enter continues, `cluster …` runs a command against the exercise's cluster, and
//! anything else is refused.

use std::io::BufRead;

use clap::Parser;
use tokio::sync::mpsc::{Receiver, channel};

use crate::cli::Cli;
use crate::cli::Command;
use crate::cli::learn::exercise::words::Words;

pub(super) enum PromptInput {
    GoOn,
    Command(Vec<String>),
    /// The reason in the words of the exercise.
    Refused(fn(&Words) -> &'static str),
    End,
}

/// The lines of stdin. A thread reads them, so that Ctrl-C can interrupt a task that waits for a line.
pub(super) struct Prompt(Receiver<String>);

/// Returns whether a command starts or stops a cluster, or may run for ever.
fn is_refused(words: &[String]) -> bool {
    let flags = ["-f", "--follow"];
    if words
        .iter()
        .any(|word| flags.contains(&word.as_str()) || word.starts_with("--cluster"))
    {
        return true;
    }
    let program = std::iter::once("cluster");
    let line = program.chain(words.iter().map(String::as_str));
    // A wrong command line is allowed: the command itself prints the error.
    Cli::try_parse_from(line).is_ok_and(|cli| {
        words == ["stop"]
            || words == ["stop", "exercise"]
            || matches!(
                cli.command,
                Command::Up(_)
                    | Command::Compose(_)
                    | Command::Node(_)
                    | Command::Down(_)
                    | Command::Watch(_)
                    | Command::Exercise(_)
                    | Command::Chaos(_)
                    | Command::Sim(_)
            )
    })
}

impl Prompt {
    pub(super) fn new() -> Prompt {
        let (send, receive) = channel(1);
        std::thread::spawn(move || {
            for line in std::io::stdin().lock().lines() {
                let Ok(line) = line else { return };
                if send.blocking_send(line).is_err() {
                    return;
                }
            }
        });
        Prompt(receive)
    }

    /// Returns the next line, or `None` at the end of the input.
    pub(super) async fn line(&mut self) -> Option<String> {
        self.0.recv().await
    }

    pub(super) async fn next(&mut self) -> PromptInput {
        match self.line().await {
            Some(line) => parse_line(&line),
            None => PromptInput::End,
        }
    }
}

fn parse_line(line: &str) -> PromptInput {
    if line.trim().is_empty() {
        return PromptInput::GoOn;
    }
    let Some(mut words) = shlex::split(line) else {
        return PromptInput::Refused(|words| words.open_quote);
    };
    if words.first().map(String::as_str) != Some("cluster") {
        return PromptInput::Refused(|words| words.only_cluster);
    }
    words.remove(0);
    match is_refused(&words) {
        true => PromptInput::Refused(|words| words.not_here),
        false => PromptInput::Command(words),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_that_start_or_stop_clusters_are_refused() {
        assert!(matches!(parse_line("  "), PromptInput::GoOn));
        for run in ["cluster status", "cluster put down up", "cluster nonsense"] {
            assert!(matches!(parse_line(run), PromptInput::Command(_)), "{run}");
        }
        for refused in [
            "rm -rf /",
            "cluster --color never down",
            "cluster logs -f",
            "cluster put 'a",
        ] {
            assert!(
                matches!(parse_line(refused), PromptInput::Refused(_)),
                "{refused}"
            );
        }
    }
}
