//! An error names its true cause.

use std::fs;

use crate::support::{Home, assert_has, cluster_in};

fn error_of(home: &Home, words: &[&str]) -> String {
    let mut command = cluster_in(home.path(), words);
    let refused = command.current_dir(home.path()).assert().code(2);

    String::from_utf8_lossy(&refused.get_output().stderr).into_owned()
}

#[test]
fn hint_denies_no_option_that_exists() {
    let home = Home::new();

    for (line, advice) in [
        ("time drop --kind nothing", "cluster time drop --help"),
        ("time drop --position 0", "cluster time drop --help"),
        ("time step --until nothing", "cluster time step --help"),
        ("time step —until leader", "a typographic dash"),
        ("time step leader", "cluster time step --until leader"),
        ("time deliver --knd append", "did you mean --kind?"),
        (
            "time --kind append",
            "--kind belongs to `time drop` and `time deliver`",
        ),
        ("kill 1 --wipe=false", "cluster kill --help"),
    ] {
        let error = error_of(&home, &Vec::from_iter(line.split(' ')));

        assert_has(&error, advice);
        assert!(!error.contains("type:"), "{error}");
    }
}

#[test]
fn no_break_space_is_named_in_each_kind_of_file_and_in_a_command() {
    let home = Home::new();
    fs::write(home.path().join("pasted.toml"), "name =\u{a0}\"x\"\n").unwrap();

    for words in [
        &["run", "--check", "pasted.toml"][..],
        &["exercise", "pasted.toml"],
        &["up", "--engine", "pasted.toml"],
        &["up", "--exec", "true", "--routes", "pasted.toml"],
        &["kill\u{a0}node-1"],
        &["up", "--nodes\u{a0}3"],
    ] {
        assert_has(&error_of(&home, words), "a no-break space (U+00A0)");
    }
}
