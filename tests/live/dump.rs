//! `export`, `import` and `GET /keys` on the built-in store.

use predicates::prelude::*;
use predicates::str::contains;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::stop_and_start::Interrupter;
use crate::support::{Home, Up, ask, cluster_in};

fn import(up: &Up, lines: impl Into<Vec<u8>>) -> assert_cmd::assert::Assert {
    up.run(&["import"]).write_stdin(lines).assert()
}

#[test]
fn values_keep_their_text() {
    let lines = r#"{"key":"","value":null}
{"key":"a b+c/../%41?&#é\n","value":"30"}
{"key":"big","value":123456789012345678901234567890.10}
{"key":"indented","valueText":"{\n  \"a\": 1\n}"}
{"key":"twice","value":{"a":1, "a":"\u00e9"}}"#;
    let up = Up::steady(&[]);
    let from_windows = format!("\u{feff}{}", lines.replace('\n', "\r\n\r\n"));
    import(&up, from_windows)
        .success()
        .stdout("imported 5 keys\n");
    assert_eq!(up.says(&["export"]), lines);
    assert_eq!(up.says(&["get", "indented"]), "{\n  \"a\": 1\n}");
    assert_eq!(up.json(&["export", "--prefix", "a b+"])["value"], "30");
}

#[test]
fn last_line_of_a_key_wins_across_batches_and_pages() {
    let line = |key: u32, value: u32| format!("{{\"key\":\"k{key:04}\",\"value\":{value}}}\n");
    let up = Up::start(&["--nodes", "1"]);
    let file = up.home.path().join("keys.jsonl");
    std::fs::write(
        &file,
        (0..3300).map(|n| line(n % 1100, n)).collect::<String>(),
    )
    .unwrap();
    up.says(&["import", file.to_str().unwrap()]);
    assert_eq!(
        up.json(&["export", file.to_str().unwrap(), "--json"])["exported"],
        1100
    );
    let expected: String = (0..1100).map(|n| line(n, n + 2200)).collect();
    assert_eq!(std::fs::read_to_string(file).unwrap(), expected);
}

#[test]
fn bad_line_is_named_and_nothing_is_written() {
    let up = Up::start(&["--nodes", "1", "--max-value", "1024"]);
    let large = json!({"key": "large", "value": "x".repeat(1023)}).to_string();
    for (line, why) in [
        (r#"{"key":"a","value":"#, "ends within"),
        ("{\"key\":\"a\",\"value\":1}\r{}", "CR alone"),
        (r#"{"key":"a"}"#, "exactly one"),
        (r#"{"key":"a","value":null,"valueText":""}"#, "exactly one"),
        (
            r#"{"key":"YQ==","value":"YQ==","version":1}"#,
            "unknown field `version`",
        ),
        (r#"["a",null,1,null,null]"#, "expected an object"),
        (r#"{"key":"a","valueBase64":"?"}"#, "not base64"),
        (r#"{"key":"image","valueBase64":"/w=="}"#, r#"key "image""#),
        (r#"{"keyBase64":"/w==","value":1}"#, r#"key "\xff""#),
        (r#"{"key":"..","value":1}"#, "cannot be a key"),
        (&large, "--max-value 1024"),
        (&"x".repeat(8 << 20), "longer than"),
    ] {
        import(&up, format!("{{\"key\":\"good\",\"value\":1}}\n\n{line}\n"))
            .code(1)
            .stderr(contains("line 3: ").and(contains(why)));
    }
    assert_eq!(up.says(&["keys"]), "");
}

#[test]
fn failed_export_leaves_the_old_file() {
    let up = Up::steady(&[]);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("keys.jsonl");
    std::fs::write(&file, "old").unwrap();
    up.says(&["kill", "node-3"]);
    up.run(&["export", "--from", "node-3"])
        .arg(&file)
        .assert()
        .code(1)
        .stderr(contains("was not written"));
    assert_eq!(std::fs::read_to_string(file).unwrap(), "old");
    assert_eq!(folder.path().read_dir().unwrap().count(), 1);
}

#[test]
#[cfg_attr(not(target_env = "gnu"), ignore = "it preloads a library")]
fn interrupted_export_leaves_only_the_old_file() {
    let up = Up::start(&["--nodes", "1"]);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("keys.jsonl");
    let files = || folder.path().read_dir().unwrap().count();
    std::fs::write(&file, "old").unwrap();

    // These values fill several pages, and the signal comes as the first one goes into the file.
    let line = |n| {
        format!(
            "{{\"key\":\"{n}\",\"value\":\"{}\"}}\n",
            "x".repeat(900_000)
        )
    };
    import(&up, (0..10).map(line).collect::<String>()).success();
    let interrupter = Interrupter::new(&up.home);

    for signal in [Signal::INT, Signal::TERM] {
        let variables = interrupter.at(r#"{"key":"0""#, signal);
        up.run(&["export"])
            .arg(&file)
            .envs(variables)
            .assert()
            .code(130);

        assert_eq!(std::fs::read_to_string(&file).unwrap(), "old");
        assert_eq!(files(), 1);
    }
}

#[test]
#[cfg_attr(not(target_env = "gnu"), ignore = "it preloads a library")]
fn interrupted_save_leaves_the_old_page_or_the_whole_new_one() {
    let up = Up::start(&["--nodes", "1"]);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("run.html");
    let page = || std::fs::read_to_string(&file).unwrap();

    let interrupter = Interrupter::new(&up.home);
    let save = |text, signal| {
        let variables = interrupter.at(text, signal);
        up.run(&["save"]).arg(&file).envs(variables).assert()
    };

    for signal in [Signal::INT, Signal::TERM] {
        std::fs::write(&file, "old").unwrap();

        save("GET /api/recording", signal).interrupted();
        assert_eq!(page(), "old");

        // At this moment, the old page is gone already.
        save("<!doctype html>", signal).success();
        assert!(page().starts_with("<!doctype html>"));
        assert!(page().trim_end().ends_with("</html>"));
        assert_eq!(folder.path().read_dir().unwrap().count(), 1);
    }
}

#[test]
#[cfg_attr(not(target_env = "gnu"), ignore = "it preloads a library")]
fn tests_can_interrupt_a_command_even_in_a_background_job() {
    let tests = std::env::current_exe().unwrap();
    let script = r#""$0" dump::interrupted_save & wait $!"#;

    let mut shell = assert_cmd::Command::new("sh");
    shell.args(["-c", script]).arg(tests);

    shell.assert().success().stdout(contains(" 1 passed"));
}

#[test]
fn export_says_that_it_writes_only_json_lines() {
    let up = Up::start(&["--nodes", "1"]);
    let export = |name| up.run(&["export"]).arg(up.home.path().join(name)).assert();

    for name in ["out.csv", "out.TSV", "out.xlsx", "out.json", "out.jsonl.gz"] {
        export(name).success().stderr(contains("holds JSON lines"));
    }
    for name in ["out.jsonl", "out"] {
        export(name).success().stderr(contains("note:").not());
    }

    for flags in [&["--csv"][..], &["--tsv"], &["--format", "csv"]] {
        let refused = up.run(&["export"]).args(flags).assert();
        refused.code(2).stderr(contains("only JSON lines"));
    }
}

#[test]
fn error_of_a_size_says_what_is_wrong() {
    let home = Home::new();
    let up = |flag, size| cluster_in(home.path(), &["up", flag, size, "--", "true"]).assert();

    up("--record", "1GiB").success();
    for (size, why) in [
        ("1GiB", "at most 32MiB"),
        ("2MB", "not MB; write 2MiB"),
        ("64k", "write 64KiB"),
        ("1TiB", "and GiB, not TiB"),
        ("1.5MiB", "whole number"),
        ("99999999999999999999", "larger than"),
    ] {
        up("--max-value", size).code(2).stderr(contains(why));
    }
}

#[test]
fn node_lists_its_keys_in_pages() {
    let up = Up::start(&["--nodes", "1"]);
    for key in ["c", "b 2", "b", "a", "b 1"] {
        up.says(&["put", key, "1"]);
    }
    let get = |query| ask(&up.url(1), "GET", &format!("/keys?{query}"), b"");
    for (query, entries, next) in [
        (
            "prefix=b&after=&limit=2",
            json!([{"key": "b"}, {"key": "b 1"}]),
            Some("b 1"),
        ),
        (
            "limit=1&prefix=b&after=b+1&values=yes",
            json!([{"key": "b 2", "value": 1}]),
            None,
        ),
        ("prefix=b&after=c", json!([]), None),
    ] {
        let page: Value = serde_json::from_str(&get(query).2).unwrap();
        assert_eq!((&page["entries"], page["next"].as_str()), (&entries, next));
        assert_eq!(page["warning"], Value::Null);
    }
    assert!(get("prefx=b").2.contains("'prefx=b' is ignored"));
    for query in ["limit=0", "limit=x", "values=1", "prefix=%ff"] {
        assert_eq!(get(query).0, 400, "{query}");
    }
}
