//! The samples are real output. The name of each begins with its cause; `lines.txt` has one connection error a line.

use std::fs;
use std::path::PathBuf;

use super::{Cause, StatedError};

fn samples() -> PathBuf {
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    root.join(file!()).with_file_name("samples")
}

fn sample(name: &str) -> String {
    fs::read_to_string(samples().join(name).with_extension("txt")).unwrap()
}

fn all_samples() -> impl Iterator<Item = (String, String)> {
    let names = fs::read_dir(samples())
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names
        .filter(|name| name != "lines.txt")
        .map(|name| (name.clone(), sample(&name)))
}

fn find_within(output: &str, limit: usize) -> StatedError {
    StatedError::find(
        &output.lines().map(str::to_owned).collect::<Vec<_>>(),
        limit,
    )
}

fn find(output: &str) -> StatedError {
    find_within(output, 10)
}

#[test]
fn each_sample_has_the_cause_in_its_name() {
    for (name, output) in all_samples() {
        let error = find(&output);
        assert!(
            name.starts_with(&format!("{:?}", error.cause).to_lowercase()),
            "{name}: {error:#?}"
        );
        assert!(
            !error.key.contains(|c: char| c.is_ascii_digit()),
            "{name}: {error:#?}"
        );
        for limit in 0..4 {
            let excerpt = find_within(&output, limit).excerpt;
            assert!(excerpt.len() <= limit, "{name}");
            assert!(
                limit == 0 || excerpt.iter().any(|line| line.contains(&error.line)),
                "{name}"
            );
        }
    }
}

#[test]
fn errors_of_client_libraries_are_connection_errors() {
    for line in sample("lines").lines() {
        let output = format!("  File \"/app/shop.py\", line 1, in <module>\n{line}");
        assert_eq!(find(&output).cause, Cause::Connection, "{line}");
    }
}

#[test]
fn lost_payment_wins_over_the_connection_error_of_another_test() {
    let error = find(&sample("assertion-pay"));
    assert_eq!(error.line, "AssertionError: PAYMENT LOST");
    let excerpt = error.excerpt.join("\n");
    for part in [
        "test_payment_is_stored",
        "assert stored == 1",
        "assert 0 == 1",
    ] {
        assert!(excerpt.contains(part), "{excerpt}");
    }
}

#[test]
fn unknown_text_after_a_connection_error_is_never_folded() {
    for (name, output) in all_samples().filter(|(name, _)| name.starts_with("connection")) {
        let error = find(&format!("{output}balance is wrong\n"));
        assert_eq!(
            (error.cause, &*error.line),
            (Cause::Unrecognized, "balance is wrong"),
            "{name}"
        );
    }
}

#[test]
fn failure_that_the_output_does_not_show_is_never_folded() {
    for (name, shown, counted) in [
        ("connection-pytest-short", "1 failed", "2 failed"),
        ("connection-pytest-short", "2 errors", "3 errors"),
        ("connection-django", "errors=2", "failures=1, errors=2"),
        (
            "connection-django",
            "django.db.utils.OperationalError: the connection is closed",
            "Declined",
        ),
        ("connection-node-tap", "# fail 2", "# fail 9"),
        ("connection-node-spec", "cancelled 0", "cancelled 1"),
        ("connection-jest", "2 failed", "3 failed"),
        ("connection-vitest", "2 failed", "3 failed"),
        ("connection-mocha", "2 failing", "3 failing"),
        ("connection-cargo", "3 failed", "4 failed"),
        (
            "connection-go",
            "--- FAIL: TestNetSub ",
            "FAIL other 0.1s\n--- FAIL: TestNetSub ",
        ),
    ] {
        assert_eq!(
            find(&sample(name).replace(shown, counted)).cause,
            Cause::Unrecognized,
            "{name}: {counted}"
        );
    }
}

#[test]
fn line_that_only_quotes_or_resembles_a_connection_error_is_never_folded() {
    for output in [
        "PAYMENT LOST: connection reset by peer",
        "balance is 160, last error: read ECONNRESET",
        "Connection reset by peer, retrying",
        "RuntimeError: paid two times after connection reset",
        "Error: expected 1 order, found 2 (read ECONNRESET)",
        "KeyError: 'connection reset'",
        "ParseError: unexpected EOF",
        "shop.ParseError: connection closed",
        "LedgerError: broken pipe",
        "Error: connection closed with an open order",
        "Error: unexpected EOF",
        "panic: decode order: unexpected EOF",
        "zlib.error: EOF detected",
        "psycopg.errors.InvalidTextRepresentation: invalid input syntax for type integer: \"connection reset\"",
        "doc.rb:3:in `read': end of file reached (EOFError)",
        "EOFError: EOF when reading a line",
        "psycopg.OperationalError: deadlock detected",
        "django.db.utils.OperationalError: canceling statement due to lock timeout",
        "Error: timeout exceeded when trying to connect",
        "TypeError: fetch failed\n  [cause]: Error: redirect count exceeded",
        "Error: payment lost, expected 1 order: fetch failed\n  [cause]: Error: read ECONNRESET",
        "wrong\nException ignored in: <function close>\nConnectionResetError: Connection reset by peer",
        "--- FAIL: TestPay (0.00s)\n    pay_test.go:7: got 2, want 1: unexpected EOF\nFAIL\nFAIL shop 0.1s",
    ] {
        assert_ne!(find(output).cause, Cause::Connection, "{output}");
    }
}

#[test]
fn key_of_an_assertion_follows_its_place_and_not_its_values() {
    for (name, place) in [
        ("assertion-pytest-qq", ".py:17"),
        ("assertion-pytest-line", ".py:17"),
        ("assertion-pytest-native", "line 17"),
        ("assertion-unittest", "line 6"),
        ("assertion-node-tap", ".js:7"),
        ("assertion-node-spec", ".js:7"),
        ("assertion-jest", ".js:6"),
        ("assertion-go-v", ".go:7"),
        ("assertion-testify", ".go:8"),
        ("assertion-cargo", ".rs:7"),
    ] {
        let output = sample(name);
        let key = find(&output).key;
        assert_eq!(find(&output.replace(" 160", " None")).key, key, "{name}");
        assert_ne!(
            find(&output.replace(place, &format!("{place}0"))).key,
            key,
            "{name}"
        );
    }
}

#[test]
fn key_of_another_error_has_no_values_of_one_run() {
    let key = |output| find(output).key;
    assert_eq!(
        key(
            "OSError: 0a1b2c3d-abcd-4bcd-8bcd-0123456789ab in /tmp/abc/log at 127.0.0.1:4000 took 1.5s"
        ),
        key(
            "OSError: ffffffff-1234-4321-9999-0123456789ab in /tmp/xyz/log at 127.0.0.2:51 took 20 ms"
        )
    );
    assert_ne!(key("KeyError: 'total'"), key("KeyError: 'owner'"));
}

#[test]
fn output_without_a_known_error_gives_its_last_lines() {
    let error = find_within("one\ntwo\n balance: expected 130, found 160\n\n", 3);
    assert_eq!(
        (error.cause, &*error.line),
        (Cause::Unrecognized, "balance: expected 130, found 160")
    );
    assert_eq!(
        error.excerpt,
        ["two", " balance: expected 130, found 160", ""]
    );
    assert_eq!(find("").line, "");
}

#[test]
fn cut_or_wide_output_causes_no_panic() {
    for (_, output) in all_samples() {
        let lines: Vec<_> = output.lines().map(str::to_owned).collect();
        for cut in (0..lines.len()).step_by(7) {
            StatedError::find(&lines[..cut], 5);
            StatedError::find(&lines[cut..], 5);
        }
    }
    assert_eq!(
        find(&format!("Error: {}", "✖".repeat(1300))).cause,
        Cause::Other
    );
}

#[test]
fn bug_behind_a_failed_clean_up_or_beside_a_quoted_error_is_no_connection_error() {
    let traceback = |error| {
        format!(
            "Traceback (most recent call last):\n  File \"a.py\", line 1, in f\n    f()\n{error}\n"
        )
    };
    let chain = [
        traceback("TypeError: 'NoneType' object is not subscriptable"),
        traceback("ConnectionResetError: [Errno 104] Connection reset by peer"),
    ];
    let error =
        find(&chain.join("During handling of the above exception, another exception occurred:\n"));
    assert!(error.line.starts_with("TypeError"), "{error:?}");
    let quoted = traceback("RuntimeError: balance is 0 (last error: Connection reset by peer)");
    assert_eq!(find(&quoted).cause, Cause::Other);
}
