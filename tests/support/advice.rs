//! Checks the advice that a command has printed, in text or in JSON. There are two rules:
//!
//! 1. A line such as `to see it: cluster status --links` must parse. It begins after a colon, a semicolon or a
//!    backtick, or at the start of a row, and ends with its clause. If it has a placeholder such as `FILE`, or is
//!    part of a sentence in backticks, only its flags must exist.
//! 2. In an error, a hint or a note, a flag after a colon or after a verb such as `add` must be accepted by the command
//!    that printed it. If the clause names another command, as in "use `cluster client` with --cut", the flag may belong
//!    to that one.
//!
//! The binary itself judges each line, in a mode in which it runs nothing. Its answers are cached.

use std::collections::BTreeMap;
use std::process::{Command, Output};
use std::sync::Mutex;

use serde_json::Value;

use super::{BINARY, clean};

/// Their standard output is documentation, or the user's own data.
const NO_ADVICE_ON_STDOUT: [&str; 7] = [
    "manual",
    "completions",
    "engines",
    "exercise",
    "get",
    "keys",
    "export",
];
const VERBS: [&str; 12] = [
    "add", "ajoutez", "choose", "give", "name", "pass", "raise", "repeat", "start", "try", "use",
    "write",
];
/// They begin a row that gives advice.
const LABELS: [&str; 6] = ["cluster:", "hint:", "note:", "notice:", "warning:", "!"];
const ADVICE_IN_JSON: [&str; 5] = ["error", "hint", "notes", "warnings", "undo"];
/// The flags of `up` that a command with `--up` accepts, although its help does not list them.
const BESIDE_UP: [&str; 5] = [
    "--nodes",
    "--raft",
    "--election",
    "--replication",
    "--leaders",
];
const ENDS_OF_LINE: [&str; 13] = [
    ";", "`", "  ", ", ", ". ", " (", ")", " && ", " | ", " > ", " >> ", " or ", " and ",
];

/// Returns one sentence for each piece of advice that does not work.
pub fn mistakes(arguments: &[&str], stdout: &str, stderr: &str) -> Vec<String> {
    let wants_help = arguments
        .iter()
        .any(|word| ["help", "--help", "-h"].contains(word));
    let is_data = arguments
        .iter()
        .any(|word| NO_ADVICE_ON_STDOUT.contains(word));

    let mut rows = rows_of(stderr);
    if !wants_help && !is_data {
        rows.extend(rows_of(stdout));
    }

    let mut mistakes = Vec::new();
    for row in rows {
        let (lines, prose) = split(&row.text);
        let mut found: Vec<String> = lines.iter().filter_map(Line::mistake).collect();
        if row.is_advice {
            found.extend(refused_flags(arguments, &prose));
        }
        mistakes.extend(found.iter().map(|why| format!("{why}, in: {}", row.text)));
    }
    mistakes
}

/// Returns the words of each command that `output` tells the user to type.
pub fn commands_in(output: &str) -> Vec<Vec<String>> {
    let rows = rows_of(output);
    let lines = rows.iter().flat_map(|row| split(&row.text).0);

    Vec::from_iter(lines.filter(|line| !line.is_mention).map(|line| line.words))
}

struct Row {
    text: String,
    /// Whether the second rule applies. Other rows may come from the user's programs.
    is_advice: bool,
}

fn rows_of(output: &str) -> Vec<Row> {
    let mut rows = Vec::new();
    if let Ok(json) = serde_json::from_str(output) {
        add_json(&json, false, &mut rows);
        return rows;
    }

    let mut is_in_error = false;
    for text in output.lines() {
        if text.starts_with('{') {
            add_json(
                &serde_json::from_str(text).unwrap_or_default(),
                false,
                &mut rows,
            );
            continue;
        }

        is_in_error = text.starts_with("cluster:") || (is_in_error && text.starts_with("  "));
        let has_label = LABELS.iter().any(|label| text.trim().starts_with(label));
        rows.push(Row {
            text: text.trim().trim_start_matches("cluster:").to_owned(),
            is_advice: is_in_error || has_label,
        });
    }
    rows
}

fn add_json(json: &Value, is_advice: bool, rows: &mut Vec<Row>) {
    match json {
        Value::String(text) => rows.extend(text.lines().map(|text| Row {
            text: text.trim().to_owned(),
            is_advice,
        })),
        Value::Array(items) => items
            .iter()
            .for_each(|item| add_json(item, is_advice, rows)),
        Value::Object(fields) => {
            for (name, field) in fields {
                add_json(
                    field,
                    is_advice || ADVICE_IN_JSON.contains(&name.as_str()),
                    rows,
                );
            }
        }
        _ => {}
    }
}

/// A command line in a row, without its first word `cluster`.
struct Line {
    words: Vec<String>,
    /// Whether the text only speaks of the command, so that arguments may be missing.
    is_mention: bool,
}

/// Returns the command lines of a row, and the rest of it. There, `cluster:NAME` stands for each line.
fn split(row: &str) -> (Vec<Line>, String) {
    let mut lines = Vec::new();
    let mut prose = String::new();
    let mut rest = row;

    while let Some((before, after)) = rest.split_once("cluster ") {
        prose.push_str(before);
        let text = &after[..length_of_line(after)];
        let words = shlex::split(text).unwrap_or_default();

        let starts = [": ", "; ", "`", "&& ", "| ", "$ ", "  "];
        let may_begin = prose.is_empty() || starts.iter().any(|start| prose.ends_with(start));
        let is_promised = prose.ends_with(": ") || prose.ends_with('`');
        let is_name = after[text.len()..].starts_with(" (pid ");
        if may_begin && !is_name && is_command_line(&words, is_promised) {
            // A table of faults names the command that injected each, such as `cluster link`.
            let is_mention = prose.ends_with('`') || (words.len() == 1 && !is_promised);
            prose.push_str(&format!(" cluster:{} ", command_of(&words).join(":")));
            lines.push(Line { words, is_mention });
            rest = &after[text.len()..];
        } else {
            prose.push_str("cluster ");
            rest = after;
        }
    }
    (lines, prose + rest)
}

fn length_of_line(text: &str) -> usize {
    let mut quote = None;
    for (at, character) in text.char_indices() {
        let rest = &text[at..];
        // The point in `--compose . --build` is a directory.
        let is_directory = character == '.' && text[..at].ends_with(' ');
        let is_end = rest == "." || ENDS_OF_LINE.iter().any(|end| rest.starts_with(end));
        match quote {
            None if is_end && !is_directory => return at,
            None if character == '\'' || character == '"' => quote = Some(character),
            Some(open) if character == open => quote = None,
            _ => {}
        }
    }
    text.len()
}

/// Tells `cluster down second` from the sentence `cluster second is down`.
fn is_command_line(words: &[String], is_promised: bool) -> bool {
    let Some(first) = words.first() else {
        return false;
    };
    let is_sentence = words
        .get(1)
        .is_some_and(|verb| ["is", "runs", "has"].contains(&verb.as_str()));
    // No command has a digit, but the id of an etcd cluster does.
    let is_id = !first.starts_with('-') && first.contains(|letter: char| letter.is_ascii_digit());
    if is_sentence || is_id {
        return false;
    }

    let looks_like_one = words.len() == 1 || words[1].starts_with("--");
    first.starts_with('-') || (is_promised && looks_like_one) || is_command(first)
}

impl Line {
    fn mistake(&self) -> Option<String> {
        let is_placeholder = |word: &String| {
            word.contains('…')
                || word
                    .chars()
                    .all(|c| c.is_ascii_uppercase() || "_=,/".contains(c))
        };
        let line = self.words.join(" ");
        let command = command_of(&self.words);

        let is_partial = self.is_mention || self.words.iter().any(is_placeholder);
        if is_partial && !command.is_empty() {
            let own = self.words.iter().take_while(|word| *word != "--");
            let flags = own
                .filter(|word| !word.contains(' '))
                .filter_map(|word| flag_in(word));
            let mut refused = flags.filter(|flag| *flag != "--cluster" && !accepts(&command, flag));
            // The value of `--up` may be a flag of `up`.
            let flag = refused.find(|flag| !(line.contains("--up ") && accepts(&["up"], flag)))?;
            return Some(format!("`cluster {line}` has the unknown flag {flag}"));
        }
        if self.words.first().is_some_and(is_placeholder) {
            return None;
        }

        let parsed = parse(&self.words);
        let why = String::from_utf8_lossy(&parsed.stderr);
        (!parsed.status.success())
            .then(|| format!("`cluster {line}` does not parse ({})", why.trim()))
    }
}

fn refused_flags(arguments: &[&str], prose: &str) -> Vec<String> {
    let mut mistakes = Vec::new();
    for clause in prose.split(';').filter(|clause| clause.contains("--")) {
        let mut commands = vec![command_of(arguments)];
        commands.extend(clause.split_whitespace().filter_map(named_command));

        let mut is_advised = false;
        let mut previous = "";
        for word in clause.split_whitespace() {
            let is_verb = VERBS.contains(&word) && previous != "the";
            is_advised |= is_verb || (previous.ends_with(':') && word.starts_with("--"));
            is_advised &= !["leave", "without"].contains(&word);
            previous = word;

            let Some(flag) = flag_in(word).filter(|_| is_advised) else {
                continue;
            };
            let is_typed = arguments
                .iter()
                .flat_map(|word| word.split([' ', '=']))
                .any(|word| word == flag);
            if !is_typed && !commands.iter().any(|command| accepts(command, flag)) {
                mistakes.push(format!(
                    "`cluster {}` refuses {flag}",
                    commands[0].join(" ")
                ));
            }
        }
    }
    mistakes
}

/// Returns the other command that a word of a clause brings in. "Start the nodes with --raft" means `up`.
fn named_command(word: &str) -> Option<Vec<&str>> {
    match word {
        "--up" | "start" => Some(vec!["up"]),
        _ => Some(word.strip_prefix("cluster:")?.split(':').collect()),
    }
}

/// Finds `--port` in `(--port=0),`.
fn flag_in(word: &str) -> Option<&str> {
    let word = word.trim_start_matches(['(', '\'', '`']);
    let end = word.find(|c: char| !c.is_ascii_alphanumeric() && c != '-');
    let flag = &word[..end.unwrap_or(word.len())];
    let name = flag.strip_prefix("--")?;
    name.starts_with(|c: char| c.is_ascii_lowercase())
        .then_some(flag)
}

/// Returns the command among `words`: one word, or two for `compose up`.
fn command_of(words: &[impl AsRef<str>]) -> Vec<&str> {
    let mut plain = Vec::new();
    let mut previous = "";
    for word in words.iter().map(AsRef::as_ref) {
        let is_value = ["--cluster", "--color", "--network", "-f", "-p"].contains(&previous);
        if !is_value && !word.starts_with('-') {
            plain.push(word);
        }
        previous = word;
    }

    match plain.first() {
        Some(&"compose") => plain.truncate(2),
        Some(first) if is_command(first) => plain.truncate(1),
        _ => plain.clear(),
    }
    plain
}

fn is_command(word: &str) -> bool {
    let is_name = word.chars().all(|c| c.is_ascii_lowercase());
    is_name && parse(&[word, "--help"]).status.success()
}

/// Looks for `flag` at the start of a row of the command's help.
fn accepts(command: &[&str], flag: &str) -> bool {
    let help = ask(&[command, &["--help"]].concat(), Mode::Run);
    let help = String::from_utf8_lossy(&help.stdout);
    let has = |flag: &str| {
        let mut rows = help.lines().filter(|row| !row.starts_with("        "));
        rows.any(|row| {
            row.split_whitespace()
                .take(2)
                .any(|word| flag_in(word) == Some(flag))
        })
    };
    has(flag) || (BESIDE_UP.contains(&flag) && has("--up"))
}

fn parse(words: &[impl AsRef<str>]) -> Output {
    let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
    ask(&words, Mode::Parse)
}

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    Parse,
    /// Only for `--help`.
    Run,
}

fn ask(words: &[&str], mode: Mode) -> Output {
    static ANSWERS: Mutex<BTreeMap<String, Output>> = Mutex::new(BTreeMap::new());

    let question = format!("{words:?} {}", mode == Mode::Run);
    if let Some(answer) = ANSWERS.lock().expect("a lock").get(&question) {
        return answer.clone();
    }

    // In an empty directory, the parser finds no cluster whose nodes it could ask for their names.
    let home = tempfile::tempdir().expect("a directory");
    let mut process = Command::new(BINARY);
    clean(&mut process, home.path());
    if mode == Mode::Parse {
        process.env("CLUSTER_TEST_PARSE_ONLY", "1");
    }
    let answer = process.args(words).output().expect("the binary");

    ANSWERS
        .lock()
        .expect("a lock")
        .insert(question, answer.clone());
    answer
}
