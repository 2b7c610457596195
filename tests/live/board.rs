//! `cluster watch` in a terminal.

use std::fmt;
use std::io::{Read, Write};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use portable_pty::{Child, CommandBuilder, MasterPty, PtySize, native_pty_system};
use vt100::Parser;

use crate::stop_and_start::CALM;
use crate::support::{BINARY, PORTABLE, TIMEOUT, Up, ask, await_that, descendants, kill, signal};

/// A terminal in which a shell runs.
struct Terminal {
    master: Box<dyn MasterPty>,
    keyboard: Box<dyn Write + Send>,
    parser: Arc<Mutex<Parser>>,
    shell: Box<dyn Child + Send + Sync>,
}

fn size(cols: u16, rows: u16) -> PtySize {
    PtySize {
        rows,
        cols,
        ..PtySize::default()
    }
}

impl Terminal {
    fn open(home: &Path) -> Terminal {
        let pair = native_pty_system().openpty(size(80, 24));
        let pair = pair.expect("a terminal");
        let mut shell = CommandBuilder::new("bash");
        shell.args(["--norc", "--noprofile", "-i"]);
        shell.cwd(home);
        shell.env_clear();
        let path = std::env::var("PATH").expect("a path");
        for (name, value) in [("PATH", path.as_str()), ("TERM", "xterm"), ("PS1", "$ ")] {
            shell.env(name, value);
        }
        shell.env("XDG_RUNTIME_DIR", home);
        if let Some(value) = std::env::var_os(PORTABLE) {
            shell.env(PORTABLE, value);
        }

        // No test types a path: without a locale, the line editor may take an accent for a command.
        shell.env("BINARY", BINARY);

        let shell = pair.slave.spawn_command(shell).expect("bash");
        let parser = Arc::new(Mutex::new(Parser::default()));
        let mut output = pair.master.try_clone_reader().expect("its output");
        let screen = parser.clone();
        std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(count @ 1..) = output.read(&mut bytes) {
                screen.lock().expect("a screen").process(&bytes[..count]);
            }
        });
        Terminal {
            keyboard: pair.master.take_writer().expect("its input"),
            master: pair.master,
            parser,
            shell,
        }
    }

    fn watch(home: &Path) -> Terminal {
        let mut terminal = Terminal::open(home);
        terminal.types("\"$BINARY\" watch\r");
        terminal.shows("q quit");
        terminal
    }

    fn types(&mut self, keys: &str) {
        self.keyboard.write_all(keys.as_bytes()).expect("to type");
        self.keyboard.flush().expect("to type");
    }

    fn contents(&self) -> String {
        self.parser.lock().expect("a screen").screen().contents()
    }

    /// Waits until the screen shows a text.
    fn shows(&self, text: &str) {
        let what = format_args!("{text:?} on this screen:\n{self}");
        await_that(what, || self.contents().contains(text));
    }

    /// Waits until the board has left the terminal as it found it.
    fn is_restored(&mut self) {
        await_that(format_args!("the shell on this screen:\n{self}"), || {
            let parser = self.parser.lock().expect("a screen");
            let screen = parser.screen();
            let has_prompt = screen.contents().trim_end().ends_with('$');
            has_prompt && !screen.alternate_screen() && !screen.hide_cursor()
        });
        self.types("clear; stty -a; echo modes\r");
        self.shows("\nmodes");
        let contents = self.contents();
        for mode in ["isig", "icanon", "echo"] {
            let is_set = contents.split_whitespace().any(|word| word == mode);
            assert!(is_set, "{mode} on this screen:\n{contents}");
        }
    }
}

impl fmt::Display for Terminal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.contents())
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // The shell would only ask its jobs to end, and not wait for them.
        let jobs = self.shell.process_id().map(descendants).unwrap_or_default();
        jobs.into_iter().for_each(kill);
        let _ = self.shell.kill();
        let _ = self.shell.wait();
    }
}

#[test]
fn keys_kill_the_leader_and_revive_it() {
    let up = Up::steady(&[]);
    let mut terminal = Terminal::watch(up.home.path());
    terminal.shows("♛ node-1 leads term 1");
    terminal.types("x");
    terminal.shows("♛ node-2 leads term 2");
    terminal.shows("✗ node-1  KILLED");
    terminal.shows("2 of 3 up");
    terminal.types("r");
    terminal.shows("3 of 3 up");
    terminal.types("ji");
    terminal.shows("✗ all others");
    terminal.types("h");
    terminal.shows("1 fault healed");
    terminal.types("kp");
    terminal.shows("‖ node-1  PAUSED");
    terminal.types("p");
    terminal.shows("3 of 3 up");
    terminal.types("?");
    terminal.shows("revive it");
    terminal.types("q");
    terminal.is_restored();
}

#[test]
fn key_starts_and_stops_the_load_that_another_board_shows() {
    let up = Up::steady(&[]);
    let mut first = Terminal::watch(up.home.path());
    let mut second = Terminal::watch(up.home.path());

    first.types("l");
    first.shows("load started");
    first.shows("● load runs");
    second.shows("● load runs");
    second.shows(" took ");
    assert!(
        up.says(&["status"])
            .contains("a workload is running in this cluster")
    );

    second.types("l");
    second.shows("load stopped");
    assert!(!up.says(&["status"]).contains("a workload is running"));
    await_that(format_args!("no load on this screen:\n{first}"), || {
        !first.contents().contains("● load runs")
    });
}

#[test]
fn many_writes_share_one_line_and_the_kill_stays() {
    let up = Up::steady(&[CALM]);
    let terminal = Terminal::watch(up.home.path());
    up.says(&["kill", "node-3"]);
    terminal.shows("killed: its port refuses connections");

    let leader = up.url(1);
    let put = |n: usize| {
        let (status, ..) = ask(&leader, "PUT", &format!("/key/k{n}"), b"1");
        assert!((200..300).contains(&status), "{status}");
    };
    put(0);
    terminal.shows("stores k0 = 1 from node-1");

    // The log names a write that follows a pause, so the writes go on until the board has only their count.
    let has_only_count = || {
        let contents = terminal.contents();
        contents.matches("node-1 took ").count() == 1
            && !contents.contains("stores")
            && contents.contains("killed: its port refuses connections")
    };
    let deadline = Instant::now() + TIMEOUT;
    let mut next = 1..;

    while !has_only_count() {
        assert!(Instant::now() < deadline, "not one line:\n{terminal}");
        next.by_ref().take(5).for_each(put);
    }
}

#[test]
fn board_follows_the_size_of_the_terminal() {
    let up = Up::steady(&[]);
    let terminal = Terminal::watch(up.home.path());
    for (cols, rows) in [(30, 8), (120, 40)] {
        let mut parser = terminal.parser.lock().expect("a screen");
        let (height, width) = (rows.try_into(), cols.try_into());
        let (height, width) = (height.expect("not 0"), width.expect("not 0"));
        parser.screen_mut().set_size(height, width);
        parser.process(b"\x1b[2J");
        drop(parser);
        terminal.master.resize(size(cols, rows)).expect("a size");
        terminal.shows("♛ node-1 leads term 1");
        terminal.shows("▶♛ node-1  LEADER");
    }
}

#[test]
fn signals_restore_the_terminal() {
    let up = Up::steady(&[]);
    let mut terminal = Terminal::watch(up.home.path());
    // Ctrl-Z, and Ctrl-C after the return.
    terminal.types("\x1a");
    terminal.shows("Stopped");
    terminal.is_restored();
    terminal.types("clear; fg\r");
    terminal.shows("q quit");
    terminal.types("\x03");
    terminal.shows("$ ");
    terminal.types("echo code $?\r");
    terminal.shows("code 130");
    terminal.is_restored();
    let file = up.home.path().join("pid");
    let script = r#"echo $$ > pid; exec "$BINARY" watch"#;
    terminal.types(&format!("clear; sh -c '{script}'; echo code $?\r"));
    terminal.shows("q quit");
    let pid = std::fs::read_to_string(file).expect("a file");
    signal(pid.trim().parse().expect("a process"), "TERM");
    terminal.shows("code 143");
    terminal.is_restored();
}

#[test]
fn board_waits_for_a_cluster_that_has_stopped() {
    let mut up = Up::steady(&[]);
    let terminal = Terminal::watch(up.home.path());
    up.says(&["down"]);
    terminal.shows("cluster default has stopped");
    up.ended();
    up.says(&[
        "up",
        "--nodes",
        "2",
        "--port",
        "0",
        "--control-port",
        "0",
        "--detach",
    ]);
    terminal.shows("♛ node-1 leads");
    terminal.shows("2 of 2 up");
    up.says(&["down"]);
}

#[test]
fn without_the_token_keys_say_why_they_do_nothing() {
    let up = Up::steady(&[]);
    let file = up.home.path().join("cluster/default.json");
    let state = std::fs::read_to_string(&file).expect("a state file");
    let token = up.state()["token"].as_str().expect("a token").to_owned();
    std::fs::write(&file, state.replace(&token, "another")).expect("a state file");
    let mut terminal = Terminal::watch(up.home.path());
    terminal.shows("♛ node-1 leads term 1");
    terminal.types("x");
    terminal.shows("needs its token");
    terminal.types("q");
    terminal.is_restored();
}

#[test]
fn lines_replace_the_board_on_request_and_without_a_recording() {
    let up = Up::steady(&["--record", "0"]);
    let mut terminal = Terminal::open(up.home.path());
    terminal.types("\"$BINARY\" watch\r");
    terminal.shows("this cluster records nothing");
    terminal.shows("node-1 leads term 1");
    terminal.types("\x03");
    let up = Up::steady(&[]);
    let mut terminal = Terminal::open(up.home.path());
    terminal.types("\"$BINARY\" watch --plain\r");
    terminal.shows("node-1 leads term 1");
    up.says(&["kill", "node-1"]);
    terminal.shows("killed: its port refuses connections");
    assert!(!terminal.contents().contains('♛'), "{terminal}");
}

#[test]
fn board_follows_an_exercise_and_ends_with_it() {
    let home = crate::support::Home::new();
    let exercise = crate::watched_exercise::WaitingExercise::start(home.path());
    let mut terminal = Terminal::watch(home.path());
    terminal.shows("4 of 4 up");

    exercise.finish();
    terminal.is_restored();
}

#[test]
fn keys_stop_step_and_run_the_time() {
    let up = Up::steady(&[CALM]);
    up.says(&["put", "name", "Alice"]);
    up.says(&["wait", "equal"]);
    let mut terminal = Terminal::watch(up.home.path());
    terminal.shows("node-3");

    terminal.types("t");
    terminal.shows("(cluster time stop)");
    up.says(&["put", "name", "Bob"]);
    assert_eq!(up.says(&["get", "name", "--from=node-2"]), "Alice");

    terminal.types("s");
    terminal.shows(" ms  node-");

    terminal.types("c");
    terminal.shows("the time runs");
}

#[test]
fn key_goes_back_and_the_board_follows() {
    let up = Up::stopped(&[]);
    let mut terminal = Terminal::watch(up.home.path());
    up.play("kill 3");
    terminal.shows("was killed");

    terminal.types("b");
    terminal.shows("undone: cluster kill node-3");
    await_that("a board without the kill", || {
        !terminal.contents().contains("was killed")
    });

    up.play("kill 2");
    terminal.shows("was killed");
}

#[test]
fn key_says_how_many_undone_actions_it_discards() {
    let up = Up::stopped(&[]);
    up.play("time step 1ms; time step 1ms; time back 2");
    let mut terminal = Terminal::watch(up.home.path());
    terminal.shows("▶");

    terminal.types("x");
    terminal.shows("discarded 2 undone actions; node-1 killed");
}

#[test]
fn lag_is_that_of_status() {
    let up = Up::stopped(&[]);
    up.play("isolate 1; put a 1 --to 1; put b 1 --to 1; put c 1 --to 1");
    up.play("time step --until 2=leader; put d 1 --to 2");
    let terminal = Terminal::watch(up.home.path());

    // The term, the log and the lag of node-1.
    await_that(format_args!("the lag on this screen:\n{terminal}"), || {
        let contents = terminal.contents();
        let words = Vec::from_iter(contents.split_whitespace());
        words.join(" ").contains("OLD LEADER 1 3 1 ")
    });
}
