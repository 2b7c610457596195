//! `import` of the files that people have: JSON objects and arrays, the output of `etcdctl`, and sheets.

use std::io::Write;
use std::process::{Command, Stdio};

use predicates::prelude::*;
use predicates::str::contains;

use crate::support::{BINARY, Up, await_that, clean, signal};

const EXPORT: &str = r#"{"key":"age","value":30}
{"key":"empty","value":""}
{"key":"name","value":"Zoë, \"Z\"; 🙂"}
{"key":"price","value":1.10}
{"key":"tags","value":{"b":[12e4567],"a":"x \" y"}}
{"key":"zip","value":"007"}"#;

const OBJECT: &str = r#"{"age":30,"empty":"","name":"Zoë, \"Z\"; 🙂","price":1.10,"tags":{"b":[12e4567],"a":"x \" y"},"zip":"007"}"#;

/// The rows of [`EXPORT`], with `|` for the separator.
const ROWS: &str = r#"age|30
empty|
name|"Zoë, ""Z""; 🙂"
price|1.10
tags|"{""b"":[12e4567],""a"":""x \"" y""}"
zip|007
"#;

/// Imports each file with a prefix of its own before each key, and expects the keys of [`EXPORT`].
struct Importer {
    up: Up,
    count: usize,
}

impl Importer {
    fn start() -> Importer {
        let up = Up::start(&["--nodes", "1"]);
        Importer { up, count: 0 }
    }

    fn accepts(&mut self, text: &str) {
        self.accepts_encoded(text, |text| text.into());
    }

    fn accepts_encoded(&mut self, text: &str, encode: fn(&str) -> Vec<u8>) {
        self.count += 1;
        let prefix = format!("{}/", self.count);
        let bytes = encode(&with_prefix(text, &prefix));

        // Files and pipes take turns.
        let mut import = self.up.run(&["import"]);
        if self.count.is_multiple_of(2) {
            import.write_stdin(bytes);
        } else {
            let file = self.up.home.path().join("input");
            std::fs::write(&file, bytes).unwrap();
            import.arg(file);
        }

        import.assert().success().stdout("imported 6 keys\n");
        let exported = self.up.says(&["export", "--prefix", &prefix]);
        assert_eq!(exported, with_prefix(EXPORT, &prefix), "{text}");
    }
}

fn with_prefix(text: &str, prefix: &str) -> String {
    let keys = ["age", "empty", "name", "price", "tags", "zip"];
    let add = |text: String, key: &&str| text.replace(key, &format!("{prefix}{key}"));
    keys.iter().fold(text.to_owned(), add)
}

fn sheet(header: &str, separator: &str) -> String {
    format!("{header}\n{ROWS}").replace('|', separator)
}

fn utf16_little(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn utf16_big(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

fn indented(json: &str) -> String {
    let opened = json.replace("{\"", "{\r\n  \"");
    opened.replace(",\"", ",\r\n  \"").replace("\":", "\": ")
}

#[test]
fn json_gives_the_same_keys_in_each_layout() {
    let mut importer = Importer::start();
    let array = format!("[{}]", EXPORT.replace('\n', ","));

    for json in [OBJECT, &array, EXPORT] {
        importer.accepts(json);
        importer.accepts(&format!("\u{feff}\n{}\n", indented(json)));
        importer.accepts_encoded(&format!("\u{feff}{json}"), utf16_little);
    }
}

#[test]
fn long_utf16_keeps_the_characters_between_two_buffers() {
    let up = Up::start(&["--nodes", "1"]);
    let value = "a🙂".repeat(20_000);
    let bytes = utf16_little(&format!("\u{feff}key,value\nlong,{value}"));

    up.run(&["import"]).write_stdin(bytes).assert().success();
    assert_eq!(up.says(&["get", "long"]), value);
}

#[test]
fn sheet_gives_the_same_keys_in_each_layout() {
    let mut importer = Importer::start();
    let plain = sheet("key|value", ",");
    let swap = |row: &str| {
        let (key, value) = row.split_once(',').unwrap();
        format!("{value},{key}\n")
    };

    for text in [
        plain.clone(),
        plain.trim_end().to_owned(),
        plain.replace('\n', "\r"),
        plain.replace('\n', ",,\r\n,,,\r\n\r\n"),
        plain.lines().map(swap).collect(),
        plain.lines().map(|row| format!(",{row}\n")).collect(),
        sheet("\u{feff}\"Key\"|\"VALUE\"", ";"),
        sheet("key|value|comment", "\t"),
        sheet("key|value", "|"),
        sheet("sep=:\nkey|value", ":"),
        sheet("Customers, March\nkey|value", ","),
        sheet("[draft] 12\" disks|\nmade by|Bob\n|\nkey|value", ";"),
    ] {
        importer.accepts(&text);
    }
    importer.accepts_encoded(&sheet("\u{feff}key|value", "\t"), utf16_little);
    importer.accepts_encoded(&sheet("\u{feff}key|value", ","), utf16_big);

    let up = importer.up;
    let padded = "key, value\npadded, two words\nlines,\" a\r\nb\"\n";
    up.run(&["import"]).write_stdin(padded).assert().success();
    assert_eq!(up.says(&["get", "padded"]), "two words");
    assert_eq!(up.says(&["get", "lines"]), " a\r\nb");
}

#[test]
fn output_of_etcdctl_is_decoded() {
    let up = Up::start(&["--nodes", "1"]);
    let header = r#""header":{"cluster_id":14841639068965178418,"revision":4,"raft_term":2}"#;
    let empty = r#"{"key":"YQ==","create_revision":2,"mod_revision":2,"version":1}"#;
    let zip = r#"{"key":"emlw","create_revision":4,"mod_revision":4,"version":1,"value":"MDA3"}"#;
    let import = |arguments: &[&str], text: String, count: &'static str| {
        let imported = up.run(arguments).write_stdin(text).assert();
        imported.success().stdout(contains(count));
    };

    import(&["import"], format!("{{{header}}}\n"), "0 keys");
    let listed = format!("{{{header},\"kvs\":[{empty},{zip}],\"count\":2}}\n");
    import(&["import"], listed.repeat(2), "2 keys");
    import(&["import"], indented(&listed), "2 keys");
    let only_empty = format!("{{{header},\"kvs\":[{empty}]}}");
    import(&["import", "--format", "etcd"], only_empty, "1 key");

    let expected = "{\"key\":\"a\",\"value\":\"\"}\n{\"key\":\"zip\",\"value\":\"007\"}";
    assert_eq!(up.says(&["export"]), expected);
}

/// Imports `text`, and returns the result and the notes.
fn result_and_notes(up: &Up, flags: &[&str], text: &str) -> (String, String) {
    let mut import = up.run(&["import"]);
    let done = import.args(flags).write_stdin(text).assert().success();

    let output = done.get_output();
    let read = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    (
        read(&output.stdout),
        without_progress(&read(&output.stderr)),
    )
}

/// Removes the lines that an import prints if it takes over two seconds.
fn without_progress(stderr: &str) -> String {
    let is_progress = |line: &str| line.starts_with("checked ") || line.starts_with("imported ");

    let lines = stderr.split_inclusive('\n');
    lines.filter(|line| !is_progress(line)).collect()
}

#[test]
fn repeated_key_counts_once_and_is_named_in_each_format() {
    let up = Up::start(&["--nodes", "1"]);
    let lines = r#"{"key":"a","value":1}
{"key":"b","value":2}
{"keyBase64":"YQ==","value":3}"#;
    let array = format!("[{}]", lines.replace('\n', ","));
    let etcd = r#"{"kvs":[{"key":"YQ==","value":"MQ=="},{"key":"Yg=="}]}
{"kvs":[{"key":"YQ==","value":"Mw=="}]}"#;

    for (text, places) in [
        ("key,value\na,1\n\nb,\"x\ny\"\na,3\n", "lines 2 and 6"),
        ("key,value\na,1\rb,2\ra,3\n", "lines 2 and 4"),
        (&lines.replace('\n', "\n\n"), "lines 1 and 5"),
        (&indented(lines), "items 1 and 3"),
        (&array, "items 1 and 3"),
        (r#"{"a":1,"b":2,"a":3}"#, "items 1 and 3"),
        (etcd, "items 1 and 3"),
    ] {
        up.says(&["put", "a", "0"]);
        let (result, notes) = result_and_notes(&up, &[], text);
        assert_eq!(result, "imported 2 keys\n", "{text}");
        assert!(
            notes.ends_with(&format!("key \"a\": {places}\n")),
            "{notes}"
        );
        assert_eq!(up.says(&["get", "a"]), "3");
    }
}

#[test]
fn note_of_many_repeats_is_short() {
    let up = Up::start(&["--nodes", "1"]);
    let rows: String = (0..10_000).map(|n| format!("k{},{n}\n", n % 50)).collect();
    let (result, notes) = result_and_notes(&up, &["--json"], &format!("key,value\n{rows}"));

    let expected = serde_json::json!({"imported": 50, "repeatedKeys": 50, "guessedCells": 0});
    assert_eq!(result, format!("{expected}\n"));
    assert!(notes.contains("\"k0\": lines 2, 52, 102, 152, 195 others and 9952\n"));
    assert!(notes.ends_with("and 40 more\n"), "{notes}");
    assert_eq!(notes.lines().count(), 12);
    assert_eq!(up.says(&["get", "k49"]), "9999");
}

#[test]
fn guessed_cell_is_named_and_stays_text_with_the_flag() {
    let up = Up::start(&["--nodes", "1"]);
    for (cell, guess) in [
        ("1.234", "decimal point"),
        ("1,5", "stays a string"),
        ("-1.234,50", "stays a string"),
        ("+49", "stays a string"),
        ("2310009E13", "exponent"),
        ("\"75001\"", "it is quoted"),
        ("\" 42 \"", "without its spaces"),
        ("\"\"\"a\"\"\"", "without its quotes"),
        ("12345678901234567890", "may round"),
        ("007", "begins with 0"),
        ("true", "boolean"),
        ("TRUE", "lower case"),
        ("null", "JSON null"),
        ("[1]", "as JSON"),
    ] {
        let sheet = format!("key;value\nk;{cell}\n");
        let (_, notes) = result_and_notes(&up, &[], &sheet);
        let is_named = ["line 2: ", guess, "--string"].map(|part| notes.contains(part));
        assert_eq!(is_named, [true; 3], "{cell}: {notes}");

        assert_eq!(result_and_notes(&up, &["--string"], &sheet).1, "");
        let unquoted = cell
            .strip_prefix('"')
            .and_then(|cell| cell.strip_suffix('"'));
        let text = unquoted.unwrap_or(cell).replace("\"\"", "\"");
        assert_eq!(up.json(&["export"])["value"], text);
    }
}

#[test]
fn note_of_guesses_skips_plain_cells_and_names_each_kind() {
    let up = Up::start(&["--nodes", "1"]);
    let plain = "key;value\na;0\nb;-42\nc;Eve\nd;\ne;1.10.2026\nf;10.0.0.1\ng;\"x; y\"\nh;.\n";
    assert_eq!(result_and_notes(&up, &[], plain).1, "");

    let prices: String = (0..100).map(|n| format!("k{n};{n}.5\n")).collect();
    let (_, notes) = result_and_notes(&up, &[], &format!("key;value\n{prices}z;1,5\n"));
    assert!(notes.contains("line 102: \"1,5\""), "{notes}");
    assert!(notes.contains("and 90 more"), "{notes}");
}

#[test]
fn string_flag_is_refused_for_json() {
    let up = Up::start(&["--nodes", "1"]);
    let refused = up.run(&["import", "--string"]).write_stdin(OBJECT).assert();
    refused.code(2).stderr(contains("cells of a sheet"));
    assert_eq!(up.says(&["keys"]), "");
}

#[test]
fn no_hint_leads_to_base64_as_a_value() {
    let up = Up::start(&["--nodes", "1"]);
    for (text, advice) in [
        (r#"[{"key":"a","flags":0,"value":"QWw="}]"#, "Consul"),
        (r#"{"flags":0,"key":"a","value":"QWw="}"#, "Consul"),
        (r#"[{"Key":"a","Flags":0,"Value":null}]"#, "Consul"),
        (
            r#"{"LockIndex":0,"Key":"a","Flags":0,"Value":"QWw="}"#,
            "Consul",
        ),
        (
            r#"{"create_revision":2,"key":"YQ==","value":"QWw="}"#,
            "keyBase64",
        ),
        (r#"[{"kvs":[{"key":"YQ==","value":"QWw="}]}]"#, "keyBase64"),
        (r#"{"key":"a","value":"QWw=","lease":1}"#, "needs the name"),
        (r#"{"key":"a","valueBase64":"QWw"}"#, "needs the name"),
        (r#"{"key":"a","valueBase64":"/w=="}"#, "hold any bytes"),
        (
            r#"{"header":{"cluster_id":1,"revision":2},"prev_kvs":[]}"#,
            "etcdctl get ''",
        ),
        (
            r#"{"Header":{"cluster_id":1,"revision":2},"Events":[]}"#,
            "etcdctl get ''",
        ),
        ("key,valueBase64\na,QWw=", "decode its cells"),
    ] {
        let misleads = contains("correct or remove").or(contains("--format object"));
        let refused = up.run(&["import"]).write_stdin(text).assert().code(1);
        refused.stderr(contains(advice).and(misleads.not()));
    }
    assert_eq!(up.says(&["keys"]), "");

    for text in [
        r#"[{"key":"a","value":"QWw="}]"#,
        "key,flags,value\na,0,QWw=",
    ] {
        assert!(result_and_notes(&up, &[], text).1.contains("base64"));
    }
}

#[test]
fn refused_key_is_named_with_the_true_count() {
    let up = Up::steady(&["--nodes", "2", "--leaders", "2", "--max-value", "1KiB"]);

    // Each sibling fits, so only the store, which keeps no siblings, can refuse this cell.
    let sibling = "1".repeat(1000);
    let large = format!(r#""{{""siblings"":[{sibling},{sibling}]}}""#);

    for (prefix, rows, line) in [
        ("a", format!("a1,1\na2,{large}\na3,3"), "line 3"),
        ("b", format!("b1,{large}\nb2,2\nb3,3"), "line 2"),
    ] {
        let mut import = up.run(&["import"]);
        let stopped = import.write_stdin(format!("key,value\n{rows}")).assert();
        let stopped = stopped.code(1).stderr(contains("after 1 of 3 keys: "));
        stopped.stderr(contains(format!("remove {line}")).and(contains("safe to retry").not()));
        assert_eq!(up.says(&["export", "--prefix", prefix]).lines().count(), 1);
    }
}

#[test]
fn interrupted_import_says_how_far_it_got() {
    let up = Up::start(&["--nodes", "1"]);
    let file = up.home.path().join("keys.csv");

    for name in ["INT", "TERM"] {
        let rows: String = (0..30_000).map(|n| format!("{name}{n},1\n")).collect();
        std::fs::write(&file, format!("key,value\n{rows}")).unwrap();

        // With this delay, the import needs far longer than the test.
        up.says(&["client", "all", "--delay", "200ms"]);
        let mut command = Command::new(BINARY);
        clean(&mut command, up.home.path());
        command.arg("import").arg(&file).stderr(Stdio::piped());
        let child = command.spawn().unwrap();

        await_that("a key is written", || !up.says(&["keys", name]).is_empty());
        signal(child.id(), name);

        let output = child.wait_with_output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(130), "{error}");
        assert!(error.contains("interrupted after"), "{error}");
        assert!(error.contains("of 30,000 keys"), "{error}");
    }
}

#[test]
fn ambiguous_file_is_refused_before_any_write() {
    let up = Up::start(&["--nodes", "1"]);
    let cases: &[(&[u8], &str)] = &[
        (b"name,Alice\nage,30\n", "no row names the columns"),
        (b"age,30\r\nkey,value\r\nname,Alice", "above the header"),
        (b"a,1\nb,\nkey,value\nz,3\n", "above the header"),
        (b"key,value,Value\na,1,2", "several columns"),
        (
            b"key,value\r\n\r\na,1\r\nb,1,5",
            "line 4: it has more cells",
        ),
        (
            b"T\nkey,value\na,\"1\n\"\nb,\"2\nc,3",
            "line 5: a cell that",
        ),
        (b"key,value\na,\"x\" y", "line 2: a cell that"),
        (b"key,value\na,1\nb;2", "no cell for its value"),
        (b"key,value\na,1\n,2", "line 3: it has no key"),
        (b"key,value\na,1\nkey,value", "second header"),
        (b"key,value\na,1\nb,caf\xe9", "line 3: invalid UTF-8"),
        (b"\xff\xfek\0\x00\xd8", "UTF-16 is damaged"),
        (b"\xff\xfe{\0}\0\n", "UTF-16 is damaged"),
        (b"{\0}\0", "save the file as UTF-8"),
        (b"key,value\n a ,1", "spaces around it"),
        (b"// a comment\n{\"a\":1}", "before its JSON"),
        (b"PK\x03\x04", "workbook"),
        (br#"{"a":1,"value":2}"#, "--format object"),
        (br#"{"a":1,"kvs":[]}"#, "--format object"),
        (br#"{"key":"a","vaule":2}"#, "unknown field `vaule`"),
        (b"{\"a\":1}\n{\"b\":2}", "line 2: more text follows"),
        (br#"{"a":1,"b":"\ud800"}"#, "surrogate"),
        (br#"{"a":1,"b":"#, "ends within"),
        (
            br#"[{"key":"a","value":1},2]"#,
            "item 2: expected an object",
        ),
        (br#"[{"key":"YQ==","mod_revision":2}]"#, "whole output"),
        (br#"{"header":{"revision":2},"count":3}"#, "not listed"),
        (br#"{"kvs":[{"key":"YQ=="}]}"#, "only the keys"),
        (br#"{"kvs":[{"key":"YQ==","value":"?"}]}"#, "not base64"),
        (
            br#"{"kvs":[{"key":"YQ==","value":"YQ=="}],"more":true}"#,
            "only some",
        ),
    ];

    for (text, cause) in cases {
        let refused = up.run(&["import"]).write_stdin(*text).assert();
        refused.code(1).stderr(contains(*cause));
    }
    assert_eq!(up.says(&["keys"]), "");

    let mut chosen = up.run(&["import", "--format", "object"]);
    let object = r#"{"key":"a","value":2}"#;
    chosen.write_stdin(object).assert().success();
    assert_eq!(up.says(&["get", "key"]), "a");
}

/// Feeds a command with `beginning` and then with `filler` without end. Returns its error.
fn refusal_of_endless(up: &Up, arguments: &[&str], beginning: &str, filler: &str) -> String {
    let mut command = Command::new(BINARY);
    clean(&mut command, up.home.path());
    command.args(arguments).stderr(Stdio::piped());
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();

    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(beginning.as_bytes()).unwrap();
    let piece = filler.repeat(1 << 16);
    let mut pieces = std::iter::repeat_n(piece.as_bytes(), 2000);
    let has_stopped = pieces.any(|piece| stdin.write_all(piece).is_err());
    drop(stdin);

    let output = child.wait_with_output().unwrap();
    assert!(has_stopped, "{arguments:?} read all after {beginning:?}");
    assert_eq!(output.status.code(), Some(1));
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn endless_input_is_refused() {
    let up = Up::start(&["--nodes", "1"]);
    let error = refusal_of_endless(&up, &["put", "k", "-"], "", "\0");
    assert!(error.contains("no cluster takes"), "{error}");

    for (beginning, filler, cause) in [
        ("", "\0", "binary"),
        ("", "y\n", "no row names"),
        ("{\"a\":\"", "x", "longer than"),
        ("key,value\na,\"", "x", "longer than"),
    ] {
        let error = refusal_of_endless(&up, &["import"], beginning, filler);
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn flag_that_is_taken_as_a_key_is_explained() {
    let up = Up::start(&["--nodes", "1"]);
    up.run(&["keys", "--all"])
        .assert()
        .success()
        .stderr(contains("as a prefix").and(contains("all keys: cluster keys\n")));

    for (command, line) in [
        (&["get", "--all"][..], "cluster export"),
        (&["get", "-a", "--from", "all"], "cluster export"),
        (&["delete", "--all"], "cluster keys"),
    ] {
        let explained = contains("no such flag").and(contains(line));
        up.run(command).assert().code(1).stderr(explained);
    }

    up.says(&["put", "--all", "1"]);
    let found = up.run(&["keys", "--all"]).assert();
    found.stdout("--all\n").stderr("");
}
