//! `open` finds a browser. Small scripts stand in for the programs of each system.

use std::path::Path;

use predicates::str::contains;

use crate::support::Up;

const OWN_OPENER: &str = if cfg!(target_os = "macos") {
    "open"
} else {
    "xdg-open"
};

/// Writes a program that adds its name and its arguments to the file `calls`.
fn install(folder: &Path, name: &str, exit_code: u8) {
    let record = format!(r#"(IFS='|'; echo "{name}|$*") >> "$PATH/calls""#);
    let program = folder.join(name);

    // Linux refuses to run a file that is open for writing. If this process opened it, a child that another test is just
    // starting could keep it open.
    let mut shell = assert_cmd::Command::new("sh");
    shell
        .args(["-c", r#"cat > "$0" && chmod 755 "$0""#])
        .arg(program);
    shell.write_stdin(format!("#!/bin/sh\n{record}\nexit {exit_code}\n"));
    shell.assert().success();
}

#[test]
fn open_tries_the_commands_of_browser() {
    let up = Up::steady(&[]);
    let open = |browser| up.run(&["open"]).env("BROWSER", browser).assert();
    for (browser, start) in [
        ("echo", "http://"),
        ("false::echo 'a b' url=%s", "a b url=http://"),
    ] {
        let opened = open(browser).success();
        let printed = String::from_utf8_lossy(&opened.get_output().stdout);
        assert!(printed.starts_with(start), "{printed}");
        assert_eq!(printed.matches("#ticket=").count(), 1);
    }
    open("false").code(1);
}

#[test]
fn open_falls_back_to_the_programs_of_wsl_until_one_succeeds() {
    let up = Up::steady(&[]);
    let control = up.state()["control"].as_str().unwrap().to_owned();
    let address = regex_lite::Regex::new(&format!(r"{control}/#ticket=[\w-]+")).unwrap();

    let own = &*format!("{OWN_OPENER}|URL");
    let powershell = "powershell.exe|-NoProfile|-NonInteractive|-Command|Start-Process 'URL'";
    let cmd = "cmd.exe|/d|/c|start|URL";
    for (programs, expected) in [
        (vec![(OWN_OPENER, 0), ("wslview", 0)], vec![own]),
        (
            vec![(OWN_OPENER, 3), ("wslview", 0), ("cmd.exe", 0)],
            vec![own, "wslview|URL"],
        ),
        (
            vec![("powershell.exe", 0), ("cmd.exe", 0)],
            vec![powershell],
        ),
        (
            vec![("powershell.exe", 1), ("cmd.exe", 0)],
            vec![powershell, cmd],
        ),
    ] {
        let folder = tempfile::tempdir().unwrap();
        for (name, exit_code) in programs {
            install(folder.path(), name, exit_code);
        }

        up.run(&["open"])
            .env("PATH", folder.path())
            .assert()
            .success();

        let calls = std::fs::read_to_string(folder.path().join("calls")).unwrap();
        let calls = address.replace_all(&calls, "URL");
        assert_eq!(Vec::from_iter(calls.lines()), expected);
    }

    let without_programs = up.run(&["open"]).env("PATH", up.home.path()).assert();
    without_programs
        .code(1)
        .stderr(contains(format!("{control}/#ticket=")));
}
