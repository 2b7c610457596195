//! The menu of the lessons. It fits a terminal of 80 × 24, and asks until it gets an entry or an empty line.
//!
//! An answer is a command line whose beginning may be missing: `2`, `exercise 2` and `cluster exercise 2 --open` all work.

use std::io::IsTerminal;

use clap::Parser;

use crate::base::event::event_text::Lang;
use crate::base::text::{clean, name_of};
use crate::cli::learn::exercise::prompt::Prompt;
use crate::cli::learn::exercise::{Choice, Exercise, Selection, check_options, questions};
use crate::cli::shared::error::clap_message;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::front::words::{say, say_with};

const WORDS_TO_LEAVE: [&str; 4] = ["", "q", "quit", "exit"];

#[derive(Parser)]
struct Answer {
    #[command(flatten)]
    exercise: Exercise,
}

/// Prints the menu. In a terminal, returns what the user chooses. The exercise must continue with the same prompt, which
/// may already have read the next line.
pub(super) async fn choose(lang: Lang) -> Result<Option<(Exercise, Prompt)>, CliError> {
    let menu = match lang {
        Lang::En => include_str!("menu.en.txt"),
        Lang::Fr => include_str!("menu.fr.txt"),
    };
    out::print(menu)?;

    if !std::io::stdout().is_terminal() {
        return questions::show(lang, None).await.map(|()| None);
    }
    if !std::io::stdin().is_terminal() {
        return Ok(None);
    }

    let invitation = "[type a number or a name to begin, or press Enter to leave]";
    let mut prompt = Prompt::new();
    loop {
        out::print(&say(lang, invitation))?;

        let line = prompt.line().await.unwrap_or_default();
        if WORDS_TO_LEAVE.contains(&line.trim()) {
            return Ok(None);
        }

        match read_answer(line.trim(), lang) {
            Ok(chosen) => return Ok(Some((chosen, prompt))),
            Err(why) => out::print(&clean(&why))?,
        }
    }
}

fn read_answer(line: &str, lang: Lang) -> Result<Exercise, String> {
    let unknown = || {
        let text = "there is no lesson {name}; type one from the list, such as 1 or split-brain";
        say_with(lang, text, format!("\"{line}\""))
    };

    let words = shlex::split(line).ok_or_else(unknown)?;
    let chosen = match Answer::try_parse_from(command_line(&words, lang)) {
        Ok(answer) => answer.exercise,
        Err(error) if error.use_stderr() && line.contains("--") => {
            return Err(clap_message(&error));
        }
        Err(_) => return Err(unknown()),
    };

    match &chosen.exercise {
        None if !chosen.open => return Err(unknown()),
        Some(Choice::Lesson(Selection::File(path))) if !path.is_file() => return Err(unknown()),
        _ => {}
    }

    check_options(&chosen, &GlobalArgs::default()).map_err(|error| error.line())?;
    Ok(chosen)
}

/// Completes the `words` of an answer. `Split brain` means `split-brain`.
fn command_line(words: &[String], lang: Lang) -> Vec<String> {
    let is_command = |word: &&String| {
        ["cluster", "exercise", "exercice"].contains(&word.to_lowercase().as_str())
    };
    let words = &words[words.iter().take_while(is_command).count()..];

    let first_flag = words.iter().position(|word| word.starts_with('-'));
    let (name, flags) = words.split_at(first_flag.unwrap_or(words.len()));
    let name = name.join("-");

    let mut line = vec!["exercise".to_owned()];
    if std::path::Path::new(&name).is_file() {
        line.push(name);
    } else if !name.is_empty() {
        line.push(name.to_lowercase());
    }

    line.extend_from_slice(flags);
    if !flags.iter().any(|flag| flag.starts_with("--lang")) {
        line.push(format!("--lang={}", name_of(lang)));
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::front::lessons::catalog::all_lessons;

    #[test]
    fn answer_may_be_any_end_of_a_command() {
        for (line, expected) in [
            ("2", Selection::Number(2)),
            ("Exercise 2", Selection::Number(2)),
            ("cluster exercise 1 --step", Selection::Number(1)),
            ("Split brain", Selection::Named("split-brain")),
        ] {
            let chosen = read_answer(line, Lang::Fr).expect(line);

            assert_eq!(chosen.selection(), Some(&expected));
            assert!(chosen.lang == Lang::Fr);
        }
    }

    #[test]
    fn wrong_answer_gets_a_reason() {
        for (line, reason) in [
            ("5", "there is no lesson \"5\""),
            ("raft", "there is no lesson \"raft\""),
            ("cluster status", "there is no lesson"),
            ("cluster exercise", "there is no lesson"),
            ("it's", "there is no lesson"),
            ("1 --fast", "unexpected argument '--fast'"),
            ("2 --mode raft", "--mode is for exercise 1"),
        ] {
            let why = read_answer(line, Lang::En).err().expect(line);

            assert!(why.contains(reason), "{why}");
        }
    }

    #[test]
    fn menu_has_every_lesson_and_leaves_room_for_a_wrong_answer() {
        for menu in [include_str!("menu.en.txt"), include_str!("menu.fr.txt")] {
            for (name, _) in all_lessons() {
                assert!(
                    menu.contains(&format!("cluster exercise {name} --step ")),
                    "{name}"
                );
            }

            assert!(menu.lines().count() <= 18);
            assert_eq!(menu.lines().find(|line| line.chars().count() > 80), None);
        }
    }
}
