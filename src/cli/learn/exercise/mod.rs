//! `exercise`: the lessons of `front/lessons` in the terminal, in the live page, or in a file.

mod cluster;
mod in_page;
mod menu;
mod prompt;
mod questions;
mod terminal;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use tokio_util::sync::CancellationToken;

use crate::base::error_code::ErrorCode;
use crate::base::event::event_text::Lang;
use crate::base::text::{for_terminal, name_of};
use crate::base::types::Mode;
use crate::cli::judge::run::{invalid, read_file};
use crate::cli::learn::exercise::cluster::{ExerciseCluster, NAME};
use crate::cli::learn::exercise::prompt::Prompt;
use crate::cli::learn::exercise::terminal::{Terminal, paragraphs, width};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::files::Output;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::{CliError, GlobalArgs, out, output_file};
use crate::front::lessons::catalog::{Lesson, all_lessons};
use crate::front::lessons::desk::{Desk, MenuItem};
use crate::front::lessons::{self, LessonError, saved};
use crate::front::words::{say, say_with};

/// The name of a teacher's file in the menu.
const OWN_FILE: &str = "file";
const QUESTIONS: &str = "questions";

/// Work through the exercises of the course chapter
///
/// Each experiment asks for your prediction, shows a command and its output, and explains the result. Exercise 1 stops
/// two of three nodes, exercise 2 demonstrates stale reads from a follower, and exercise 3 improves the election.
///
/// The other lessons go beyond the chapter. In exercise 4, two leaders write the same key. split-brain, stale-read and
/// lost-write are shorter lessons, while cap, consistency and log introduce the following chapters.
///
/// Without an argument, the command shows a menu, and starts your choice step by step. Exercises run on a temporary
/// cluster. They are scenario files, so you can write your own.
///
/// Exit codes: 0 all results were as expected, or were changed by your own commands; 1 a result was unexpected.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster exercise                        shows the menu
  cluster exercise --open                 opens the lessons in a browser
  cluster exercise 2 --step               asks for your predictions
  cluster exercise 2                      runs without pausing
  cluster exercise 2 --html lesson.html   writes a self-contained page
  cluster exercise questions              answers the chapter's five questions
  cluster exercise 1 --mode lowest-id+sync
  cluster exercise 3 --lang fr --open     in French
  cluster exercise mine.toml --open       opens a scenario file as a lesson")]
pub(crate) struct Exercise {
    /// Exercise number, lesson name (split-brain, stale-read, lost-write, cap, consistency or log), questions, or scenario file
    #[arg(value_name = "1|2|3|4|NAME|FILE", value_parser = choice, value_hint = clap::ValueHint::FilePath)]
    exercise: Option<Choice>,
    /// Language of the explanations
    #[arg(long, value_enum, default_value_t)]
    lang: Lang,
    /// Open the lesson in a browser, or the menu if no lesson is specified
    #[arg(long, conflicts_with_all = ["step", "html"])]
    open: bool,
    /// Prompt for predictions and pause after each explanation; the prompt also accepts `cluster` commands
    #[arg(long)]
    step: bool,
    /// Write the questions and the recorded run to a self-contained HTML file that works offline
    #[arg(long, value_name = "FILE", requires = "exercise", conflicts_with = "step", value_hint = clap::ValueHint::FilePath)]
    html: Option<PathBuf>,
    /// Mode for exercise 1 or a file, such as raft or bully+quorum [default: lowest-id+async, as in the chapter]
    #[arg(long, value_name = "MODE", value_parser = mode)]
    mode: Option<Mode>,
}

/// An entry of the menu.
#[derive(Debug, Clone, PartialEq)]
enum Choice {
    Lesson(Selection),
    Questions,
}

fn choice(text: &str) -> Result<Choice, String> {
    if text == QUESTIONS && !Path::new(text).is_file() {
        return Ok(Choice::Questions);
    }

    selection(text).map(Choice::Lesson)
}

impl Exercise {
    fn selection(&self) -> Option<&Selection> {
        match &self.exercise {
            Some(Choice::Lesson(selection)) => Some(selection),
            Some(Choice::Questions) | None => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
enum Selection {
    Number(u8),
    Named(&'static str),
    File(PathBuf),
}

fn selection(text: &str) -> Result<Selection, String> {
    let known = all_lessons().into_iter().find(|(name, _)| *name == text);

    match (text.parse(), known) {
        (Ok(number @ 1..=4), _) => Ok(Selection::Number(number)),
        (Ok(_), _) => Err("there are the exercises 1, 2, 3 and 4".to_owned()),
        (Err(_), Some((name, _))) if !Path::new(text).is_file() => Ok(Selection::Named(name)),
        (Err(_), _) => Ok(Selection::File(PathBuf::from(text))),
    }
}

impl Selection {
    /// Returns its name in the menu of the page.
    fn name(&self) -> String {
        match self {
            Selection::Number(number) => number.to_string(),
            Selection::Named(name) => (*name).to_owned(),
            Selection::File(_) => OWN_FILE.to_owned(),
        }
    }

    fn lesson(&self, args: &Exercise) -> Result<Lesson, CliError> {
        let Selection::File(path) = self else {
            let lesson = Lesson::built_in(&self.name(), args.mode, args.lang);
            return Ok(lesson.expect("the parser accepts only lessons that exist"));
        };

        Lesson::of_file(&read_file(path)?, args.mode).map_err(|mistake| invalid(path, &mistake))
    }

    fn command(&self, lang: Lang) -> CommandLine {
        let command = CommandLine::new("exercise");
        let command = match self {
            Selection::File(path) => command.path(path),
            Selection::Number(_) | Selection::Named(_) => command.arg(self.name()),
        };

        command.option_unless_default("lang", name_of(lang), name_of(Lang::En))
    }
}

/// Parses `raft`, or an election and a replication such as `bully+quorum`.
fn mode(text: &str) -> Result<Mode, String> {
    if text == "raft" {
        return Ok(Mode::RAFT);
    }
    let parts: Vec<&str> = text.split('+').map(str::trim).collect();
    parts.join(" + ").parse().map_err(|()| {
        "write raft, or lowest-id, bully or raft with +async, +quorum or +sync".to_owned()
    })
}

pub(crate) async fn run(args: &Exercise, global: &GlobalArgs) -> Result<(), CliError> {
    check_options(args, global)?;
    let mut shutdown = ShutdownSignal::new()?;
    if shutdown.is_received() {
        return Err(CliError::silent(130));
    }

    if args.exercise.is_some() || args.open {
        let prompt = args.step.then(Prompt::new);
        return run_choice(args, prompt, &mut shutdown, global).await;
    }

    let chosen = tokio::select! {
        chosen = menu::choose(args.lang) => chosen?,
        () = shutdown.wait() => return Err(CliError::silent(130)),
    };
    let Some((args, prompt)) = chosen else {
        return Ok(());
    };
    run_choice(&args, Some(prompt), &mut shutdown, global).await
}

async fn run_choice(
    args: &Exercise,
    prompt: Option<Prompt>,
    shutdown: &mut ShutdownSignal,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    if args.exercise == Some(Choice::Questions) {
        return tokio::select! {
            shown = questions::show(args.lang, prompt) => shown,
            () = shutdown.wait() => Err(CliError::silent(130)),
        };
    }

    let lesson = args.selection().map(|chosen| chosen.lesson(args));
    let lesson = lesson.transpose()?;
    let desk = Arc::new(desk_for(args, lesson.as_ref()));

    // If a branch ends the exercise early, the cluster and its state file are removed when `run_lesson` is dropped.
    let down = CancellationToken::new();
    let why = tokio::select! {
        result = run_lesson(args, lesson, prompt, &desk, &down) => return result,
        () = down.cancelled() => "another command stopped the cluster",
        () = shutdown.wait() => "interrupted",
    };

    if args.open && !desk.is_in_use() {
        return Ok(());
    }
    out::note(global, &format!("{why}; the exercise is not complete"));
    Err(CliError::silent(130))
}

fn check_options(args: &Exercise, global: &GlobalArgs) -> Result<(), CliError> {
    if global.json {
        return Err(
            CliError::usage("exercises are for people and do not support --json")
                .hint("programs can use the exit code, or: cluster run FILE, cluster chaos"),
        );
    }

    if global
        .typed_cluster()
        .is_some_and(|name| name.as_str() != NAME)
    {
        let message = format!("an exercise starts a cluster of its own, called {NAME}");
        return Err(CliError::usage(message).hint("leave out --cluster"));
    }

    if args.exercise == Some(Choice::Questions) && (args.open || args.html.is_some()) {
        return Err(CliError::usage("the questions have no page")
            .hint("to read them here: cluster exercise questions"));
    }

    let takes_mode = matches!(
        args.selection(),
        Some(Selection::Number(1) | Selection::File(_))
    );
    if args.mode.is_some() && !takes_mode {
        return Err(CliError::usage("--mode is for exercise 1")
            .hint("leave it out: the other exercises show several modes"));
    }

    if let (Some(Selection::File(input)), Some(output)) = (args.selection(), &args.html)
        && output
            .canonicalize()
            .is_ok_and(|output| input.canonicalize().is_ok_and(|input| input == output))
    {
        return Err(CliError::usage("--html would replace the scenario").hint("name another file"));
    }
    if let Some(file) = &args.html {
        Output::HTML.warn_if_misnamed(file);
    }
    output_file::check_writable(args.html.as_ref())
}

/// Returns the lessons that the page offers. While the terminal leads the exercise, it offers none.
fn desk_for(args: &Exercise, chosen: Option<&Lesson>) -> Desk {
    if !args.open {
        return Desk::new(Vec::new(), false, args.lang);
    }

    let mut menu = MenuItem::list(&all_lessons(), args.lang);
    if let (Some(Selection::File(_)), Some(lesson)) = (args.selection(), chosen) {
        let own = MenuItem {
            name: OWN_FILE.to_owned(),
            title: lesson.title.clone(),
        };
        menu.insert(0, own);
    }
    Desk::new(menu, true, args.lang)
}

async fn run_lesson(
    args: &Exercise,
    lesson: Option<Lesson>,
    prompt: Option<Prompt>,
    desk: &Arc<Desk>,
    down: &CancellationToken,
) -> Result<(), CliError> {
    let new_cluster = || ExerciseCluster::new(args.lang, desk.clone(), down.clone());

    let (selection, lesson) = match (args.selection(), lesson) {
        (Some(selection), Some(lesson)) if !args.open => (selection, lesson),
        (selection, lesson) => {
            let first = selection.map(Selection::name);
            let find = |name: &str| match &first {
                Some(first) if first == name => lesson.clone(),
                _ => Lesson::built_in(name, None, args.lang),
            };
            return in_page::serve(desk, &new_cluster()?, first.as_deref(), &find).await;
        }
    };

    if let Some(file) = &args.html {
        let cluster = ExerciseCluster::unlisted(args.lang, desk.clone(), down.clone())?;
        return save(&lesson, args.lang, &cluster, file).await;
    }
    play(selection, lesson, args.lang, &new_cluster()?, prompt).await
}

async fn save(
    lesson: &Lesson,
    lang: Lang,
    cluster: &ExerciseCluster,
    file: &Path,
) -> Result<(), CliError> {
    let page = saved::record(lesson, lang, cluster).await;
    cluster.down().await;

    output_file::write(file, &page.map_err(|error| lesson_error(error, lang))?)?;
    out::print_unwrapped(&format!("saved in {}", file.display()))
}

async fn play(
    selection: &Selection,
    lesson: Lesson,
    lang: Lang,
    cluster: &ExerciseCluster,
    prompt: Option<Prompt>,
) -> Result<(), CliError> {
    let in_browser = selection.command(lang).arg("--open");
    let in_browser = say_with(lang, "This lesson in your browser: {command}", in_browser);
    greet(&in_browser, lang)?;

    let is_stepped = prompt.is_some();
    let terminal = Terminal::new(lang, prompt);
    let played = lessons::play(&lesson.without_added_repeats(), lang, cluster, &terminal).await;
    cluster.down().await;
    played.map_err(|error| {
        terminal
            .take_error()
            .unwrap_or_else(|| lesson_error(error, lang))
    })?;

    let farewell = farewell(selection, terminal.has_surprised(), is_stepped, lang);
    out::print(&for_terminal(&format!("\n{farewell}"), width()))?;
    out::print(&in_browser)
}

fn greet(in_browser: &str, lang: Lang) -> Result<(), CliError> {
    out::print(in_browser)?;

    let watch = CommandLine::new("watch").option("cluster", NAME);
    out::print(&say_with(
        lang,
        "The nodes in another terminal: {command}",
        watch,
    ))?;

    if lang != Lang::En {
        out::print(&paragraphs(&say(lang, "Command output is in English.")))?;
    }
    Ok(())
}

fn farewell(
    selection: &Selection,
    has_changed_results: bool,
    is_stepped: bool,
    lang: Lang,
) -> String {
    let verdict = if has_changed_results {
        say(lang, "The exercise is complete, with your own changes.")
    } else {
        say(lang, "All results are as expected.")
    };

    let next = match selection {
        Selection::Number(number @ 1..=3) => Selection::Number(number + 1),
        Selection::Number(_) => Selection::Named(QUESTIONS),
        Selection::Named("cap") => Selection::Named("consistency"),
        Selection::Named("consistency") => Selection::Named("log"),
        Selection::Named(_) | Selection::File(_) => return verdict,
    };
    let next = next.command(lang).flag("step", is_stepped);

    format!("{verdict} {}", say_with(lang, "Next: {command}", next))
}

fn lesson_error(error: LessonError, lang: Lang) -> CliError {
    match error {
        LessonError::Start(error) => (*error).into(),
        LessonError::Unexpected(what) => {
            let message = say_with(lang, "this is not the expected result: {what}", what);
            CliError::new(ErrorCode::UnexpectedResult, message)
        }
        LessonError::Cluster(_) | LessonError::Left => {
            CliError::new(ErrorCode::RunFailed, error.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::Cli;
    use crate::front::lessons::catalog::Part;
    use crate::front::lessons::commands;
    use crate::trials::scenario::Narration;
    use crate::trials::scenario::play_simulated;

    fn parts_of(name: &str, mode: Option<Mode>) -> Vec<Part> {
        let lesson = Lesson::built_in(name, mode, Lang::En).expect("a lesson");
        lesson.groups.concat()
    }

    fn built_in() -> Vec<Part> {
        let lessons = all_lessons().into_iter();
        lessons.flat_map(|(name, _)| parts_of(name, None)).collect()
    }

    #[test]
    fn exercise_1_goes_as_written_in_every_mode() {
        for mode in Mode::all() {
            let parts = parts_of("1", Some(mode));
            for seed in 1..=4 {
                let played = play_simulated(&parts[0].scenario, seed, &|_| ());
                assert_eq!(played.failed(), None, "{mode}, seed {seed}");
            }
        }
    }

    #[test]
    fn exercises_show_commands_that_exist() {
        for part in built_in() {
            let actions = part.scenario.steps.iter().map(|step| &step.action);
            let typed = actions
                .filter_map(commands::action)
                .chain([cluster::up(&part.scenario.setup, part.sites)]);
            for command in typed {
                let words = shlex::split(&command.to_string()).expect("words");
                let parsed = Cli::try_parse_from(words);
                assert!(parsed.is_ok(), "{command}: {:?}", parsed.err());
            }
        }
    }

    #[test]
    fn each_part_asks_a_question_and_exists_in_both_languages() {
        for part in built_in() {
            let steps = &part.scenario.steps;
            let questions = Vec::from_iter(steps.iter().filter_map(|step| step.question.as_ref()));
            assert!(!questions.is_empty(), "{}", part.scenario.name);

            let mut texts: Vec<Narration> =
                steps.iter().filter_map(|step| step.narration()).collect();
            for question in questions {
                texts.push(question.text());
                texts.extend(
                    question
                        .choices
                        .iter()
                        .flat_map(|choice| [choice.text(), choice.reason()]),
                );
            }
            for text in texts {
                assert!(text.french.is_some(), "{}", text.english);
            }
        }
    }
}
