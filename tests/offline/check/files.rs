//! Files as other programs save them: their forms, what their events mean, and their limits.

use assert_cmd::Command;
use serde_json::Value;

use super::{case, event, rounds, shared_histories};

/// Runs `check`, asserts its exit code, and returns all that it printed.
#[track_caller]
fn check(arguments: &[&str], input: impl Into<Vec<u8>>, exit: i32) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_cluster"));
    let run = command
        .arg("check")
        .args(arguments)
        .write_stdin(input)
        .assert()
        .code(exit);
    let output = run.get_output();
    String::from_utf8_lossy(&[&*output.stdout, &output.stderr].concat()).into_owned()
}

#[track_caller]
fn says(text: String, expected: &str) {
    assert!(text.contains(expected), "{expected:?} is not in: {text}");
}

/// Writes operations of one client as EDN. Each has a function, the value of its invocation and that of its `ok`.
fn edn(operations: &[(&str, &str, &str)]) -> String {
    let line = |kind, f, value| format!("{{:process 0 :type :{kind} :f :{f} :value {value}}}\n");
    operations
        .iter()
        .flat_map(|(f, asked, got)| [line("invoke", f, asked), line("ok", f, got)])
        .collect()
}

#[test]
fn each_case_gets_its_verdict() {
    for row in include_str!("cases/expected.tsv").lines().skip(1) {
        let cells: Vec<&str> = row.split('\t').collect();
        check(
            &[&case(cells[0])],
            "",
            cells[1].parse().expect("an exit code"),
        );
    }
    says(
        check(&[&case("all-failed.edn")], "", 4),
        "no read followed an acknowledged write",
    );
    says(
        check(&[&case("long-explanation.edn")], "", 1),
        "write 1: no answer  (lines 1, 2)",
    );
    says(
        check(&[&case("named-process.edn")], "", 1),
        "read → 10  (lines 5, 6)",
    );
    says(
        check(&[&case("sentinel-losses.jsonl")], "", 1),
        "these 2 operations",
    );
}

#[test]
#[ignore = "needs the folder that SHARED_HISTORIES names; see tests/offline/check/mod.rs"]
fn published_histories_of_knossos_get_the_verdicts_of_its_authors() {
    // Every write of these has failed, so they test nothing.
    let without_evidence = [
        "mongodb-v0-ack-rollback-9.edn",
        "mongodb-v0-ack-rollback-10.edn",
    ];

    let shared = shared_histories();
    for (folder, exit) in [("knossos/good", 0), ("knossos/bad", 1)] {
        for file in std::fs::read_dir(shared.join(folder)).expect("a directory") {
            let path = file.expect("a file").path();
            let is_unknown = without_evidence.iter().any(|name| path.ends_with(name));

            let exit = if is_unknown { 4 } else { exit };
            check(&[&path.to_string_lossy()], "", exit);
        }
    }
}

#[test]
fn values_of_edn_are_equal_as_its_specification_says_and_numbers_by_magnitude() {
    for (written, read, exit) in [
        ("1", "1.0", 0),
        ("100N", "+1e2M", 0),
        ("-0", "0", 0),
        ("0.05", "5E-2", 0),
        ("9007199254740993", "9007199254740992.0", 1),
        ("1e400", "1e401", 1),
        ("{:a #{1 [2]} :b 1}", "{:b 1, :a #{(2) 1}}", 0),
        ("#{1 2}", "[1 2]", 1),
        (":a", "\"a\"", 1),
        (":a", "a", 1),
        ("\\a", "\"a\"", 1),
        ("{1 2}", "{\"1\" 2}", 1),
        ("[\\} \\\" \\space]", "[\\u007d\\\"\\u0020]", 0),
        ("\"a\tb\n\"", "\"a\\tb\\n\"", 0),
        ("#a/b 1", "#a/c 1", 1),
        ("#uuid \"AB\"", "#uuid \"ab\"", 0),
        (
            "#inst \"2020-01-01T01:00:00+01:00\"",
            "#inst \"2020-01-01T00:00:00.000Z\"",
            0,
        ),
        ("010", "8", 2),
        ("1/2", "0.5", 2),
        ("#:a{:b 1}", "{:a/b 1}", 0),
        ("[1 ...]", "[1 ...]", 2),
    ] {
        check(
            &["-"],
            edn(&[("write", written, written), ("read", "nil", read)]),
            exit,
        );
    }
}

#[test]
fn values_of_json_are_compared_exactly_also_as_elements_of_sets() {
    for (written, read, exit) in [
        ("1", "1.00", 0),
        ("18446744073709551616", "18446744073709551617", 1),
        ("0.10000000000000000001", "0.10000000000000000001", 0),
        ("0.10000000000000000001", "0.1", 1),
        (r#"{"a":1, "b":"\u0041"}"#, r#"{"b":"A","a":1.0}"#, 0),
    ] {
        for (f, read) in [("write", read.to_owned()), ("add", format!("[{read}]"))] {
            let events = [
                event(0, "invoke", f, written),
                event(0, "ok", f, written),
                event(0, "invoke", "read", "null"),
                event(0, "ok", "read", &read),
            ];
            check(&["-"], events.join("\n"), exit);
        }
    }
}

#[test]
fn failed_cas_observes_only_in_json_lines_and_an_option_changes_that() {
    let events = [
        event(0, "invoke", "cas", "[null,2]"),
        event(0, "fail", "cas", "[null,2]"),
    ];
    says(
        check(&["-"], events.join("\n"), 1),
        "--failed-cas-observes no",
    );
    check(&["-", "--failed-cas-observes", "no"], events.join("\n"), 4);
    let array = format!("[{}]", events.join(","));
    check(&["-"], &*array, 4);
    check(&["-", "--failed-cas-observes", "yes"], array, 1);
}

#[test]
fn initial_value_comes_before_all_operations() {
    let file = case("initial-zero.edn");
    says(check(&[&file], "", 1), "--initial VALUE");
    // The client that reads the write has done nothing before, so it does not test its own order.
    for (property, exit) in [("linearizable", 0), ("sequential", 4)] {
        let with = |file| [file, "--initial", "0", "--property", property];
        says(check(&with(&file), "", exit), "3 operations, 1 key");
        check(
            &with("-"),
            edn(&[("write", "1", "1"), ("read", "nil", "0")]),
            1,
        );
        check(&with("-"), edn(&[("read", "nil", "nil")]), 1);
    }
}

#[test]
fn absent_key_reads_as_the_empty_text_only_with_get() {
    let (get, put) = (("get", "nil", "\"\""), ("put", "\"a\"", "\"a\""));
    check(&["-"], edn(&[get, put, ("get", "nil", "\"a\"")]), 0);
    check(&["-"], edn(&[put, get]), 1);
    check(&["-"], edn(&[("read", "nil", "\"\"")]), 1);
    check(
        &["-"],
        edn(&[("put", "\"\"", "\"\""), ("get", "nil", "nil")]),
        1,
    );
}

#[test]
fn other_models_and_forms_are_refused_by_name() {
    for (text, name) in [
        (
            edn(&[("add", "[1 2]", "[1 2]"), ("read", "[1 nil]", "[1 2]")]),
            "a counter",
        ),
        (edn(&[("add", "1", "1"), ("add", "1", "1")]), "a counter"),
        (edn(&[("transfer", "{}", "{}")]), "a bank"),
        (edn(&[("read", "nil", "{0 10, 1 5}")]), "a bank"),
        (edn(&[("txn", "[]", "[]")]), "transactions"),
        (
            edn(&[("read", "[[:r 1 nil]]", "[[:r 1 2]]")]),
            "transactions",
        ),
        (
            "{:type :ok :value [[:append 1 2]]}".to_owned(),
            "transactions",
        ),
        (edn(&[("acquire", "nil", "nil")]), "a lock"),
        ("process,type,f\n0,ok,read".to_owned(), "CSV"),
        ("{:valid? true}".to_owned(), "results"),
        ("JEPSEN\0\0".to_owned(), "test.jepsen"),
        ("PK\x03\x04".to_owned(), "zip"),
        ("0 :invoke :read nil\n0 :ko :read 1".to_owned(), "line 2"),
        ("0 :invoke :read nil\nok read 1".to_owned(), "line 2"),
    ] {
        says(check(&["-"], text, 2), name);
    }
}

#[test]
fn directory_of_a_run_and_utf16_are_read() {
    let run = tempfile::tempdir().expect("a directory");
    let path = run.path().to_string_lossy();
    says(check(&[&path], "", 2), "history.edn");
    std::fs::copy(case("history.edn.gz"), run.path().join("history.edn.gz")).expect("a copy");
    check(&[&path], "", 0);
    let text = format!("\u{feff}{}", rounds(2, 1));
    let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    says(check(&["-"], bytes, 0), "4 operations");
}

#[test]
fn unmarked_or_damaged_utf16_is_refused() {
    let utf16 = |text: &str| Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
    let unmarked = utf16(&rounds(2, 1));
    let marked = [utf16("\u{feff}"), unmarked.clone()].concat();

    let with_half_a_unit = [&marked[..], b"\n"].concat();
    let with_half_a_pair = [&marked[..], b"\0\xd8"].concat();
    for bytes in [unmarked, with_half_a_unit, with_half_a_pair] {
        says(check(&["-"], bytes, 2), "save the file as UTF-8");
    }
}

#[test]
fn event_beyond_the_limit_is_refused() {
    let value = format!("\"{}\"", "x".repeat(16 << 20));
    for text in [
        event(0, "invoke", "write", &value),
        edn(&[("write", &value, "1")]),
        format!("0 :invoke :write {value}"),
    ] {
        says(check(&["-"], text, 2), "more than 16777216 bytes");
    }
}

#[test]
fn lost_writes_of_all_keys_are_counted() {
    let read = |key: &str| {
        ["invoke", "ok"]
            .map(|kind| event(9, kind, "read", key).replace("\"k\"", key))
            .concat()
    };
    let history = rounds(10, 2) + &read("0") + &read("1");
    let report = check(&["-", "--json", "--property", "no-lost-acks"], history, 1);
    let report: Value = serde_json::from_str(&report).expect("JSON");
    assert_eq!(report["lost"], 8);
    assert_eq!(
        report["explanation"]["operations"][0]["lines"],
        serde_json::json!([9, 10])
    );
}

#[test]
fn stale_read_after_a_long_history_is_explained_by_three_operations() {
    let stale = ["invoke", "ok"].map(|kind| event(9, kind, "read", "9990").replace("\"k\"", "0"));
    let text = check(&["-"], rounds(10_000, 1) + &stale.join("\n"), 1);
    says(text.clone(), "these 3 operations");
    says(text, "read → 9990  (lines 40001, 40002)");
}

#[test]
fn log_in_a_code_page_of_windows_keeps_its_values_apart() {
    for (read, exit) in [(0xe4, 0), (0xf6, 1)] {
        let events = [
            (":invoke\t:write", 0xe4),
            (":ok\t:write", 0xe4),
            (":invoke\t:read", read),
            (":ok\t:read", read),
        ];
        let line = |(event, byte)| {
            [
                format!("INFO\t[jepsen worker 0] jepsen.util: 0\t{event}\t\"").as_bytes(),
                &[byte],
                b"\"\r\n",
            ]
            .concat()
        };
        check(&["-"], events.map(line).concat(), exit);
    }
}

#[test]
fn columns_lose_no_event_and_no_part_of_a_value() {
    says(
        check(&["-"], "0\t:invoke\t:write\thello world", 2),
        "several words",
    );
    says(
        check(
            &["-"],
            "INFO jepsen.util - 0 :invoke :read nil\nINFO jepsen.util 0 :ok :read 2",
            2,
        ),
        "line 2",
    );
    let failed = "0\t:invoke\t:read\tnil\n0\t:fail\t:read\tnil\tan error\nof two lines\n";
    check(&["-"], failed, 4);
    check(
        &["-"],
        format!("{failed}1 :invoke :read nil\n1 ok :read 7"),
        1,
    );
    says(
        check(&["-"], failed.to_owned() + &edn(&[("read", "nil", "7")]), 2),
        "line 4",
    );
}

#[test]
fn initial_set_counts_for_keys_with_and_without_adds() {
    for property in ["linearizable", "no-lost-acks"] {
        let arguments = ["-", "--initial", "#{1 2}", "--property", property];
        check(&arguments, edn(&[("read", "nil", "#{2 1}")]), 4);
        check(
            &arguments,
            edn(&[("add", "3", "3"), ("read", "nil", "#{1 2 3}")]),
            0,
        );
        check(
            &arguments,
            edn(&[("add", "3", "3"), ("read", "nil", "#{1 2}")]),
            1,
        );
    }
}

#[test]
fn history_without_any_value_gets_a_warning() {
    let misnamed = edn(&[("write", "1", "1"), ("read", "nil", "2")]).replace(":value", ":val");
    says(check(&["-"], misnamed, 0), "no event has a value");
}
