//! What a student sees in a terminal of 80 × 24.

use std::io::{Read, Write};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use portable_pty::{Child, CommandBuilder, MasterPty, PtySize, native_pty_system};

use crate::stop_and_start::{User, printed};
use crate::support::{BINARY, Home, assert_has, assert_has_all, await_that, clean};

/// This is also the default size of `vt100::Parser`.
const ROWS: u16 = 24;
const COLUMNS: u16 = 80;

/// One command in its own terminal.
struct Terminal {
    child: Box<dyn Child + Send + Sync>,
    keyboard: Box<dyn Write + Send>,
    output: Arc<Mutex<Vec<u8>>>,
    reader: Option<JoinHandle<()>>,
    _master: Box<dyn MasterPty + Send>,
}

impl Terminal {
    fn open(home: &Home, line: &str) -> Terminal {
        let mut process = Command::new(BINARY);
        clean(&mut process, home.path());

        let mut command = CommandBuilder::new(BINARY);
        command.args(shlex::split(line).unwrap());
        command.cwd(home.path());
        for (name, value) in process.get_envs() {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            }
        }
        command.env("NO_COLOR", "1");

        let size = PtySize {
            rows: ROWS,
            cols: COLUMNS,
            ..PtySize::default()
        };
        let pair = native_pty_system().openpty(size).unwrap();
        let child = pair.slave.spawn_command(command).unwrap();

        let output = Arc::new(Mutex::new(Vec::new()));
        let (mut screen, shared) = (pair.master.try_clone_reader().unwrap(), output.clone());
        let reader = std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(count @ 1..) = screen.read(&mut buffer) {
                shared.lock().unwrap().extend_from_slice(&buffer[..count]);
            }
        });

        Terminal {
            child,
            keyboard: pair.master.take_writer().unwrap(),
            output,
            reader: Some(reader),
            _master: pair.master,
        }
    }

    /// Returns all that the command prints until its end.
    fn finish(mut self) -> String {
        self.child.wait().unwrap();
        self.reader.take().unwrap().join().unwrap();

        String::from_utf8_lossy(&self.output.lock().unwrap()).replace("\r\n", "\n")
    }

    /// Returns the screen once it shows `text`.
    fn screen_with(&self, text: &str) -> String {
        let mut screen = String::new();

        await_that(text, || {
            let mut parser = vt100::Parser::default();
            parser.process(&self.output.lock().unwrap());
            screen = parser.screen().contents();
            screen.contains(text)
        });
        screen
    }

    fn type_line(&mut self, line: &str) {
        writeln!(self.keyboard, "{line}").unwrap();
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        if self.reader.is_some() {
            self.child.kill().unwrap();
            self.child.wait().unwrap();
        }
    }
}

fn assert_fits(shown: &str) {
    let is_wide = |line: &&str| line.chars().count() > COLUMNS.into();

    assert_eq!(shown.lines().find(is_wide), None, "{shown}");
}

#[test]
fn prose_fits_a_terminal_and_keeps_its_lines_in_a_pipe() {
    let flags = "--time stopped --seed 7";
    let (in_terminal, in_pipe) = (User::with_cluster(flags), User::with_cluster(flags));

    for (line, whole) in [
        ("time step 100ms", "leads term 1"),
        ("kill node-3", "cluster kill node-3 --wipe"),
        (
            "link from leader --only replicate --loss 100%",
            "heal loss-1",
        ),
        ("put name 'Alice, who has a long name'", "Alice"),
        ("time step 30ms", "name = \"Alice, who has a long name\""),
        ("pause leader", "cluster heal pause-1"),
        ("chaos --sim --up --raft --for 1s --seed 7", "--up '--raft'"),
    ] {
        let shown = Terminal::open(&in_terminal.0, line).finish();
        let piped = printed(&in_pipe.run(line));

        assert_fits(&shown);
        assert_has(&shown, whole);

        // A terminal also shows a progress line, and mixes the two streams.
        let words = Vec::from_iter(shown.split_whitespace()).join(" ");
        for line in piped.lines() {
            assert_has(&words, &Vec::from_iter(line.split_whitespace()).join(" "));
        }
    }

    let note = printed(&in_pipe.run("status"));
    assert_has(
        &note,
        "a failover can lose them, and a partition can cause split brain\n",
    );
}

#[test]
fn first_output_of_up_fits() {
    let home = Home::new();
    let terminal = Terminal::open(&home, "up --port 0 --control-port 0");

    let screen = terminal.screen_with("cluster open");

    assert_has(&screen, "what to expect");
    assert_fits(&screen);
}

#[test]
fn long_value_stays_on_one_line() {
    let user = User::with_cluster("--nodes 1");
    let value = "many words ".repeat(12) + "end";

    for line in [&format!("put key '{value}'"), "get key"] {
        assert_has(&Terminal::open(&user.0, line).finish(), &value);
    }
}

#[test]
fn help_keeps_its_examples_whole() {
    let shown = Terminal::open(&Home::new(), "chaos -h").finish();

    assert_has_all(
        &shown,
        &[
            "  cluster chaos\n      tests the running cluster for a minute\n",
            "  cluster chaos --up '--nodes 3' --faults crash --target leader --expect no-lost-acks\n",
        ],
    );
}

#[test]
fn menu_fits_answers_a_wrong_choice_and_starts_a_lesson_step_by_step() {
    let home = Home::new();
    let mut terminal = Terminal::open(&home, "exercise");
    terminal.screen_with("press Enter to leave");

    terminal.type_line("5");
    let screen = terminal.screen_with("such as 1 or split-brain\n[type");
    assert_has_all(
        &screen,
        &["The chapter's exercises", "cluster exercise log"],
    );

    // The prompt of the menu may already have read the next line.
    terminal.type_line("cluster exercise 2\ncluster keys\nls");
    let screen = terminal.screen_with("only cluster commands");
    assert_has_all(&screen, &["type your prediction", "    fruit\n"]);
}

#[test]
fn questions_of_the_menu_wait_before_each_answer() {
    let home = Home::new();
    let mut terminal = Terminal::open(&home, "exercise --lang fr");
    terminal.screen_with("Entrée pour finir");

    terminal.type_line("questions");
    let screen = terminal.screen_with("Entrée pour voir la réponse");
    assert_has(&screen, "1. Pourquoi");
    assert!(!screen.contains("[exercice 1"), "{screen}");

    terminal.type_line("\n\n\n\n");
    let shown = terminal.finish();
    assert_has(&shown, "5. Quel est le compromis");
    assert_fits(&shown);
}
