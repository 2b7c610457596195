//! The prompt between two steps. Enter continues, a number is a prediction, `again` begins the part again, and
//! `cluster …` runs a command against the exercise's cluster, or several with `&&` between them. Anything else is refused.

use std::io::BufRead;

use clap::Parser;
use tokio::sync::mpsc::{Receiver, channel};

use crate::base::event::event_text::Lang;
use crate::cli::Cli;
use crate::cli::Command;
use crate::cli::learn::exercise::cluster::NAME;
use crate::front::words::{say, say_with};

pub(super) enum PromptInput {
    GoOn,
    /// The position of the choice. The student types 1 for position 0.
    Choice(usize),
    Again,
    /// The words of each command. They run until one fails.
    Commands(Vec<Vec<String>>),
    /// The reason in the language of the exercise.
    Refused(String),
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
            for line in std::io::stdin().lock().split(b'\n') {
                let Ok(line) = line else { return };
                let line = String::from_utf8_lossy(&line).into_owned();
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

    /// Reads the next line, while a question with so many `choices` is open.
    pub(super) async fn next(&mut self, choices: usize, lang: Lang) -> PromptInput {
        match self.line().await {
            Some(line) => parse_line(&line, choices, lang),
            None => PromptInput::End,
        }
    }
}

fn parse_line(line: &str, choices: usize, lang: Lang) -> PromptInput {
    let line = line.trim();
    if line.is_empty() {
        return PromptInput::GoOn;
    }
    if line == "again" {
        return PromptInput::Again;
    }

    match line.parse::<usize>() {
        Ok(number) if (1..=choices).contains(&number) => PromptInput::Choice(number - 1),
        Ok(_) if choices > 0 => {
            PromptInput::Refused(say_with(lang, "the choices are 1 to {n}", choices))
        }
        _ => parse_commands(line, lang).map_or_else(PromptInput::Refused, PromptInput::Commands),
    }
}

fn parse_commands(line: &str, lang: Lang) -> Result<Vec<Vec<String>>, String> {
    let words = shlex::split(line).ok_or_else(|| say(lang, "a closing quote is missing"))?;
    let commands = words.split(|word| word == "&&");

    commands.map(|words| parse_command(words, lang)).collect()
}

fn parse_command(words: &[String], lang: Lang) -> Result<Vec<String>, String> {
    if words.first().map(String::as_str) != Some("cluster") {
        let why = "you can type only cluster commands here, such as: cluster get name; to leave, press Ctrl-C";
        return Err(say(lang, why));
    }
    let mut words = words[1..].to_vec();

    // The exercise shows its commands with this name while another cluster runs.
    if let Some(position) = words
        .windows(2)
        .position(|pair| pair == ["--cluster", NAME])
    {
        words.drain(position..position + 2);
    }

    if is_refused(&words) {
        let why = "not here: this command starts or stops a cluster, or does not exit; to leave the lesson, press Ctrl-C";
        return Err(say(lang, why));
    }
    Ok(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_that_start_or_stop_clusters_are_refused() {
        let parse_line = |line| parse_line(line, 0, Lang::En);

        assert!(matches!(parse_line("  "), PromptInput::GoOn));
        for run in ["cluster status", "cluster put down up", "cluster nonsense"] {
            assert!(matches!(parse_line(run), PromptInput::Commands(_)), "{run}");
        }
        for refused in [
            "rm -rf /",
            "cluster --color never down",
            "cluster logs -f",
            "cluster status && cluster down",
            "cluster put 'a",
        ] {
            assert!(
                matches!(parse_line(refused), PromptInput::Refused(_)),
                "{refused}"
            );
        }
    }
}
