//! The Tab key in real shells that have no other settings.

use std::fs;
use std::path::Path;

use crate::support::{BINARY, TIMEOUT, Up};

/// What the user types before Tab, and the last argument after it.
const LINES: [(&str, &str); 15] = [
    ("cluster revi", "revive"),
    ("cluster kill le", "leader"),
    ("cluster kill no", "node-1"),
    ("cluster kill --cluster other no", "no"),
    ("cluster revive lea", "lea"),
    ("cluster get 'a b' --from al", "all"),
    ("cluster wait node-1=fo", "node-1=follower"),
    ("cluster up --engine re", "redis"),
    ("cluster up --engine=re", "--engine=redis"),
    ("cluster import my", "my file.json"),
    (r"cluster import my\ f", "my file.json"),
    ("cluster import 'my f", "my file.json"),
    ("cluster import \"my f", "my file.json"),
    ("cluster import ~/my", "~/my file.json"),
    ("cluster import ol\tit", "old data/it's $1:2.json"),
];

fn completes_all_lines(shell: &str) {
    let up = Up::start(&["--nodes", "1"]);
    let home = up.home.path().canonicalize().unwrap();
    fs::create_dir(home.join("old data")).unwrap();
    fs::write(home.join("old data/it's $1:2.json"), "").unwrap();
    fs::write(home.join("my file.json"), "").unwrap();

    let programs = Path::new(BINARY).parent().unwrap().display();
    let path = format!("{programs}:{}", std::env::var("PATH").unwrap());

    for (line, argument) in LINES {
        let mut python = assert_cmd::Command::new("python3");
        python.args(["-c", include_str!("press_tab.py"), shell, line]);
        python
            .current_dir(&home)
            .env("PATH", &path)
            .timeout(TIMEOUT);

        let argument = argument.replace('~', home.to_str().unwrap());
        python.assert().success().stdout(argument + "\n");
    }
}

#[test]
fn bash_completes_names_and_paths() {
    completes_all_lines("bash");
}

#[test]
fn zsh_completes_names_and_paths() {
    completes_all_lines("zsh");
}

#[test]
fn fish_completes_names_and_paths() {
    completes_all_lines("fish");
}
