//! A project as it is: its `.env`, its secrets, and a command that asks for a password. The server speaks HTTP.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use super::{PYTHON, files_below, run};
use crate::support::{Home, assert_has, saved_page};

/// Returns a project whose `.env` has these `lines`, with the port of a server in place of `{port}`.
fn project(lines: &str) -> Home {
    let (home, listener) = (Home::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    let port = listener.local_addr().unwrap().port().to_string();
    std::fs::write(home.path().join(".env"), lines.replace("{port}", &port)).unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
            if lines.any(|line| line.is_empty()) {
                let _ = stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n");
            }
        }
    });
    home
}

fn cluster(home: &Home, words: &str, script: &str, exit: i32) -> String {
    let words = Vec::from_iter(words.split(' ').chain(["--", "sh", "-c", script]));
    let (stdout, stderr) = run(home, &words, exit);
    stdout + &stderr
}

#[test]
fn file_is_used_only_when_asked_for_and_the_hint_asks_for_it() {
    let home = project(
        "SHOP_HOST=localhost\nexport SHOP_PORT={port}\nGREETING='a $b'\nSHOP=http://${SHOP_HOST}\nPATH=/nowhere",
    );
    let script = "echo $GREETING $SHOP_HOST $SHOP; curl -sf --noproxy \\* $SHOP_HOST:$SHOP_PORT";
    let up = "up --env SHOP_PORT --env SHOP_HOST";
    let asking = format!("{up} --env-file .env");
    assert_has(
        &cluster(&home, up, script, 2),
        &format!("cluster {asking} -- sh -c 'echo $GREETING"),
    );
    let text = cluster(&home, &asking, script, 0);
    assert_has(&text, "a $b 127.0.0.1 http://127.0.0.1");
    assert_has(&text, "(SHOP_HOST and SHOP_PORT)");
    assert_has(
        &cluster(&home, "up --env-file .env", "", 2),
        "--env DATABASE_URL",
    );

    std::fs::write(home.path().join("bad.env"), "A=1\nPASSWORD=a${hidden!}").unwrap();
    let text = cluster(&home, &format!("{up} --env-file bad.env"), "", 2);
    assert!(
        text.contains("bad.env, line 2") && !text.contains("hidden"),
        "{text}"
    );
}

#[test]
fn secrets_are_masked_everywhere_and_ordinary_words_nowhere() {
    let home = project(
        "HOOK=http://app:test@127.0.0.1:{port}/api/v1/bot123456:HIDDEN-TOKEN/send\nAPI_KEY=HIDDEN-key-1",
    );
    let script = "echo $HOOK $API_KEY 1 test failed; echo $API_KEY | cut -c-9 | sed s/$/.../; curl -sf --noproxy \\* $HOOK";
    let sweep = "sweep --env-file .env --env HOOK --point 1:applied:reset --junit j.xml --pages .";
    let text = cluster(&home, sweep, script, 1);
    assert_has(&text, "GET /api/v1/***/send");
    assert_has(&text, "/api/v1/***/send *** 1 test failed");
    assert_has(&text, "cluster sweep --env-file .env --env HOOK");
    assert_has(&text, "$API_KEY 1 test failed;");
    let json = cluster(&home, &format!("{sweep} --json"), script, 1);
    let trigger = "cluster trigger reset --key /${HOOK#*//*/} && ! curl -sf --noproxy \\* $HOOK && cluster trigger";
    let triggers = cluster(
        &home,
        "up --env-file .env --env HOOK --html up.html",
        trigger,
        0,
    );
    let page = saved_page::read(home.path().join("up.html"));
    assert_has(&page, "/api/v1/***/send");

    let files = files_below(home.path())
        .into_iter()
        .filter(|it| !it.ends_with(".env"));
    let files = files.filter_map(|path| saved_page::read_any_file(&path));
    for written in files.chain([text, json, triggers]) {
        assert!(
            !written.contains("HIDDEN-") && !written.contains(":test@"),
            "{written}"
        );
    }
}

#[test]
#[cfg(target_os = "linux")]
fn command_that_waits_for_the_terminal_ends_the_sweep() {
    let home = project("HOOK=http://127.0.0.1:{port}");
    let on_terminal =
        "import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))";
    // `timeout` gives its command a process group of its own.
    for (rest, cause) in [
        (
            &["--", "timeout", "60", "cat", "/dev/tty"][..],
            "the command waits for the terminal, as for a password (cat",
        ),
        (
            &["--before", "stty -echo </dev/tty", "--", "true"],
            "--before waits for the terminal",
        ),
    ] {
        let output = assert_cmd::Command::new(PYTHON)
            .args(["-c", on_terminal, env!("CARGO_BIN_EXE_cluster")])
            .args("sweep --env-file .env --env HOOK".split(' '))
            .args(rest)
            .env("XDG_RUNTIME_DIR", home.path())
            .env("TMPDIR", home.path())
            .current_dir(home.path())
            .timeout(crate::support::TIMEOUT)
            .output()
            .unwrap();
        assert_has(&String::from_utf8_lossy(&output.stdout), cause);
        assert_eq!(output.status.code(), Some(4));
    }
}
