//! Gives the comparison small states that are written as text, so that no test needs a server.

use std::time::{Duration, SystemTime};

use super::difference::Kind;
use super::filter::Filter;
use super::repeats::Repeat;
use super::times::Period;
use super::{Comparison, Start, State, lines};
use crate::external::stores::contents::{Expiry, NULL, Reference, Table, TableKind};

const UUIDS: [&str; 3] = [
    "0b0e7a52-9f0c-4c0e-8d55-1f6c8f6f0001",
    "0b0e7a52-9f0c-4c0e-8d55-1f6c8f6f0002",
    "0b0e7a52-9f0c-4c0e-8d55-1f6c8f6f0003",
];
/// 2027-01-15T08:00:00Z.
const BEGAN: Duration = Duration::from_secs(1_800_000_000);

fn state(tables: &[&str]) -> State {
    of_tables(tables.iter().copied().map(table).collect())
}

/// Reads a table such as `account id name: 1 ann, 2 bob`. A column `id` is serial, and `@account` refers to that of
/// `account`. A name that begins with `=` is a key of Redis.
fn table(text: &str) -> Table {
    let (head, rows) = text.split_once(": ").unwrap();
    let head = Vec::from_iter(head.split(' '));
    let mut table = match head[0].strip_prefix('=') {
        Some(key) => Table::new(TableKind::Key, key.to_owned(), &["value"]),
        None => Table::new(TableKind::Table, head[0].to_owned(), &head[1..]),
    };

    for (position, column) in table.columns.iter_mut().enumerate() {
        column.is_serial = column.name == "id";
        if let Some(target) = column.name.strip_prefix('@') {
            table.references.push(Reference {
                columns: vec![position],
                table: target.to_owned(),
                targets: vec![0],
            });
        }
    }

    for row in rows.split(", ") {
        table.rows.push(row.split(' '));
    }
    table
}

fn of_tables(tables: Vec<Table>) -> State {
    State {
        tables,
        period: Period {
            began: SystemTime::UNIX_EPOCH + BEGAN,
            ended: SystemTime::UNIX_EPOCH + BEGAN + Duration::from_secs(60),
        },
    }
}

/// Returns a comparison that has learned from two runs without faults.
fn comparison(filter: &Filter, start: State, [one, other]: [State; 2]) -> Comparison<'_> {
    let mut comparison = Comparison::new(filter, Start::Copied(start), Duration::ZERO);
    comparison.accept(one);
    comparison.learn(&other);
    comparison
}

fn sentences(comparison: &Comparison, found: &State) -> Vec<String> {
    let (differences, _) = comparison.differences(found);
    differences
        .into_iter()
        .map(|difference| difference.what)
        .collect()
}

/// Compares with two equal runs without faults.
fn differences(start: &[&str], clean: &[&str], found: &[&str]) -> Vec<(Kind, String)> {
    let filter = Filter::new(&[], &[]);
    let comparison = comparison(&filter, state(start), [state(clean), state(clean)]);

    let (differences, _) = comparison.differences(&state(found));
    differences
        .into_iter()
        .map(|difference| (difference.kind, difference.what))
        .collect()
}

#[test]
fn each_kind_of_difference_shows_its_values() {
    let start = ["t name cents: ann 1, bob 2"];
    let clean = ["t name cents: ann 100, bob 200"];

    for (found, kind, what) in [
        (
            "ann 100",
            Kind::Missing,
            r#"t: 1 row missing (name = "bob", cents = 200)"#,
        ),
        (
            "ann 100, bob 2",
            Kind::Missing,
            r#"t (name = "bob"): cents is 2, and 200 without faults"#,
        ),
        (
            "ann 100, bob 200, ann 100",
            Kind::Twice,
            r#"t: 1 row there twice (name = "ann", cents = 100)"#,
        ),
        (
            "bob 20000, ann 10000",
            Kind::Differs,
            r#"t (name = "bob"): cents is 20000, and 200 without faults; 2 rows differ"#,
        ),
        (
            "ann 100, bob 200, \x1b 3",
            Kind::Differs,
            r#"t: 1 row too many (name = "\u{1b}", cents = 3)"#,
        ),
    ] {
        assert_eq!(
            differences(&start, &clean, &[&format!("t name cents: {found}")]),
            [(kind, what.to_owned())]
        );
    }

    // The order of rows and columns does not count.
    assert_eq!(
        differences(&start, &clean, &["t cents name: 200 bob, 100 ann"]),
        []
    );
}

#[test]
fn foreign_key_counts_by_the_row_that_it_leads_to() {
    let clean = [
        "user id name: 1 ann, 2 bob",
        "bill id @user cents: 1 1 10, 2 2 20",
    ];
    assert_eq!(
        differences(
            &[],
            &clean,
            &[
                "user id name: 7 bob, 9 ann",
                "bill id @user cents: 3 9 10, 4 7 20"
            ]
        ),
        []
    );

    let swapped = differences(&[], &clean, &["user id name: 1 bob, 2 ann", clean[1]]);
    assert!(
        swapped[0]
            .1
            .starts_with("bill (@user = 1, cents = 10): an id does not lead to the same row"),
        "{swapped:?}"
    );

    let wrong_parent = differences(&[], &clean, &["user id name: 1 ann, 2 eve", clean[1]]);
    assert_eq!(wrong_parent.len(), 1, "{wrong_parent:?}");
}

/// Whether the comparison reports a cell. Takes its value at the start, after two runs without faults, and after a
/// fault.
fn differs([start, one, other]: [&str; 3], found: &str) -> bool {
    let filter = Filter::new(&[], &[]);
    let cell = |value: &str| {
        let mut table = Table::new(TableKind::Table, "t".to_owned(), &["value"]);
        table.rows.push([value]);
        of_tables(vec![table])
    };
    let comparison = comparison(&filter, cell(start), [cell(one), cell(other)]);
    !sentences(&comparison, &cell(found)).is_empty()
}

#[test]
fn varying_value_must_be_new() {
    assert!(!differs(UUIDS, "0b0e7a52-9f0c-4c0e-8d55-1f6c8f6f0004"));
    for wrong in [UUIDS[0], NULL, ""] {
        assert!(differs(UUIDS, wrong), "{wrong:?}");
    }
    assert!(differs(["000000", "271828", "314159"], "000000"));

    // The id of the order may vary, but its amount may not.
    let texts = ["", "order 1 paid 500", "order 1001 paid 500"];
    assert!(!differs(texts, "order 500 paid 500"));
    assert!(differs(texts, "order 3 paid 1000"));
}

#[test]
fn varying_time_counts_by_its_distance_in_any_zone() {
    for hour in ["08:00", "09:00", "13:45"] {
        let [old, one, other, right] =
            ["00.1", "01.5", "20.5", "40.5"].map(|seconds| format!("2027-01-15 {hour}:{seconds}"));
        let times = [&*old, &one, &other];
        assert!(!differs(times, &right));
        for wrong in [&old, NULL, "2027-02-15 08:00:40.5"] {
            assert!(differs(times, wrong), "{hour} {wrong:?}");
        }
    }

    // The same moments, in other formats.
    assert!(!differs(
        ["", "1800000001.5", "2027-01-15T13:30:30+05:30"],
        "1800000042000"
    ));

    // A time that does not vary is compared exactly.
    assert!(differs(
        ["", "2020-02-01T00:00:00Z", "2020-02-01T00:00:00Z"],
        "2020-03-01T00:00:00Z"
    ));
}

#[test]
fn json_is_compared_leaf_by_leaf() {
    let doc =
        |cents: u32, took: u32| format!(r#"{{"cents": {cents}, "steps": [{{"ms": {took}}}]}}"#);
    let docs = ["{}", &doc(500, 3), &doc(500, 4)];
    assert!(!differs(docs, &doc(500, 500)));
    assert!(differs(docs, &doc(1000, 3)));
    assert!(differs(docs, r#"{"cents": 500, "steps": []}"#));

    // A random key does not hide its value.
    let by_id = UUIDS.map(|id| format!(r#"{{"{id}": 5}}"#));
    assert!(!differs(["{}", &by_id[0], &by_id[1]], &by_id[2]));
    assert!(differs(
        ["{}", &by_id[0], &by_id[1]],
        &by_id[2].replace(": 5", ": 6")
    ));
}

#[test]
fn secret_among_settings_hides_no_other_setting() {
    let filter = Filter::new(&[], &[]);
    let run = |secret: &str, version: u32| {
        state(&[&format!(
            "setting name value: secret {secret}, version {version}"
        )])
    };
    let comparison = comparison(&filter, state(&[]), [run(UUIDS[0], 3), run(UUIDS[1], 3)]);

    assert!(sentences(&comparison, &run(UUIDS[2], 3)).is_empty());
    assert_eq!(
        sentences(&comparison, &run(UUIDS[2], 4)),
        [r#"setting (name = "version"): value is 4, and 3 without faults"#]
    );
}

#[test]
fn values_in_other_rows_reduce_only_their_column() {
    let filter = Filter::new(&[], &[]);
    let [one, other] =
        ["ann t, bob f", "ann f, bob t"].map(|rows| state(&[&format!("t name flag: {rows}")]));
    let comparison = comparison(&filter, state(&[]), [one, other]);

    assert!(sentences(&comparison, &state(&["t name flag: ann t, bob t"])).is_empty());
    assert_eq!(
        sentences(&comparison, &state(&["t name flag: ann t, ann f"])).len(),
        1
    );
}

#[test]
fn new_id_must_lead_to_its_row() {
    let filter = Filter::new(&[], &[]);
    let run = |order: &str, copy: &str| {
        state(&[&format!("orders key: {order}"), &format!("=cart: {copy}")])
    };
    let clean = [UUIDS[0], UUIDS[1]].map(|id| run(id, id));
    let by_uuid = comparison(&filter, state(&[]), clean);
    assert!(sentences(&by_uuid, &run(UUIDS[2], UUIDS[2])).is_empty());
    assert!(!sentences(&by_uuid, &run(UUIDS[2], UUIDS[0])).is_empty());

    let run = |ann: u32, bob: u32, boss: u32| {
        state(&[
            &format!("user id name: {ann} ann, {bob} bob"),
            &format!("team boss: {boss}"),
        ])
    };
    let by_serial = comparison(&filter, state(&[]), [run(1, 2, 1), run(1001, 1002, 1001)]);
    assert!(sentences(&by_serial, &run(2, 3, 2)).is_empty());
    assert!(!sentences(&by_serial, &run(2, 3, 3)).is_empty());
}

#[test]
fn key_that_lasts_is_compared_but_a_lock_that_remains_is_not() {
    let filter = Filter::new(&[], &[]);
    let run = |keys: &[&str]| {
        let mut state = state(keys);
        for table in &mut state.tables {
            let left = Duration::from_secs(if table.name == "beat" { 30 } else { 86_400 });
            table.expiry = Some(Expiry {
                key: table.name.clone(),
                left,
            });
        }
        state
    };
    let clean = ["=usage: 2", "=beat: 1"];
    let comparison = comparison(&filter, run(&["=cache: 1"]), [run(&clean), run(&clean)]);

    assert!(sentences(&comparison, &run(&["=usage: 2", "=lock: 1"])).is_empty());
    assert_eq!(
        sentences(&comparison, &run(&["=usage: 3", "=cache: 1"])).len(),
        2
    );

    // The key `beat` may have expired above. A run that has it must have the right value.
    assert!(sentences(&comparison, &run(&clean)).is_empty());
    assert_eq!(
        sentences(&comparison, &run(&["=usage: 2", "=beat: 2"])).len(),
        1
    );
}

#[test]
fn write_to_an_unreadable_type_is_found_in_either_run() {
    let filter = Filter::new(&[], &[]);
    let untouched = || state(&["=points: vectorset"]);
    let written = || {
        let mut state = untouched();
        state.tables[0].unreadable_type = Some("vectorset".to_owned());
        state
    };

    let writing = comparison(&filter, untouched(), [written(), written()]);
    assert!(writing.sees_a_change());
    assert!(writing.unreadable_write(&untouched()).is_some());

    let reading = comparison(&filter, untouched(), [untouched(), untouched()]);
    assert!(reading.unreadable_write(&untouched()).is_none());
    assert!(reading.unreadable_write(&written()).is_some());
}

/// Takes one table at the start, after one run without faults, and after two in a row.
fn after_two_runs<'a>(filter: &'a Filter, [start, first, second]: [&str; 3]) -> Comparison<'a> {
    let mut comparison = Comparison::new(filter, Start::Copied(state(&[start])), Duration::ZERO);
    comparison.accept(state(&[first]));
    comparison.accept(state(&[second]));
    comparison.learn(&state(&[first]));
    comparison
}

#[test]
fn second_run_explains_only_what_it_does() {
    let transfer = [
        "t name cents: a 10, b 0",
        "t name cents: a 9, b 1",
        "t name cents: a 8, b 2",
    ];
    let batches = [
        "t n runs: 1 0, 2 0, 3 0",
        "t n runs: 1 1, 2 0, 3 0",
        "t n runs: 1 1, 2 1, 3 1",
    ];
    let list = ["=list: a", "=list: a, b", "=list: a, b, c"];

    for (runs, found, expected) in [
        (transfer, transfer[2], Some(Repeat::Again)),
        (transfer, "t name cents: a 8, b 1", None),
        (batches, "t n runs: 1 1, 2 1, 3 0", Some(Repeat::Partly)),
        (batches, "t n runs: 1 2, 2 1, 3 0", None),
        (list, "=list: b", None),
    ] {
        let filter = Filter::new(&[], &[]);
        let (differences, repeat) = after_two_runs(&filter, runs).differences(&state(&[found]));

        assert!(!differences.is_empty(), "{found}");
        assert_eq!(repeat, expected, "{found}");
    }
}

#[test]
fn time_that_only_a_second_run_writes_is_no_difference() {
    let filter = Filter::new(&[], &[]);
    let start = format!("t n at: 0 {NULL}");
    let first = format!("t n at: 1 {NULL}");
    let comparison = after_two_runs(&filter, [&start, &first, "t n at: 1 1800000001.5"]);

    assert!(sentences(&comparison, &state(&["t n at: 1 1800000030.5"])).is_empty());
}

#[test]
fn noise_is_left_out_and_named_but_hides_nothing_else() {
    let filter = Filter::new(&[], &[]);
    let run = |token: &str, cents: u32, log: &str| {
        state(&[
            &format!("t token cents: {token} {cents}"),
            &format!("log line: {log}"),
            &format!("=job:{token}: {cents}"),
        ])
    };
    let comparison = comparison(
        &filter,
        state(&[]),
        [run("abc", 1, "a"), run("xyz", 1, "a, a")],
    );

    let noisy = comparison.noisy_parts();
    assert_eq!(
        Vec::from_iter(noisy.reduced),
        ["t.token", "the name of job:*"]
    );
    assert_eq!(Vec::from_iter(noisy.uncompared), ["log"]);

    assert!(sentences(&comparison, &run("new", 1, "b")).is_empty());
    assert_eq!(
        sentences(&comparison, &run("new", 2, "b")),
        [
            "t: cents is 2, and 1 without faults",
            "job:*: value is 2, and 1 without faults"
        ]
    );
}

#[test]
fn change_that_is_only_noise_is_no_change() {
    let filter = Filter::new(&[], &[]);
    let [start, one, other] =
        ["t token: a", "t token: b", "t token: c"].map(|table| state(&[table]));
    assert!(!comparison(&filter, start, [one, other]).sees_a_change());
}

#[test]
fn random_word_in_one_line_does_not_hide_another_line() {
    let filter = Filter::new(&[], &[]);
    let run = |token: &str, time: &str, balance: u32| {
        of_tables(lines::tables(&format!(
            "token {token}\nbalance {balance} at 2027-01-15 {time}\n"
        )))
    };
    let comparison = comparison(
        &filter,
        state(&[]),
        [run("a", "08:00:01", 100), run("b", "08:00:02", 100)],
    );

    assert!(sentences(&comparison, &run("c", "08:00:30", 100)).is_empty());
    assert!(
        sentences(&comparison, &run("c", "08:00:01", 200))[0]
            .starts_with(r#"--state: a line is "balance 200 at"#)
    );
}

#[test]
fn lines_that_begin_with_an_id_are_one_table() {
    let filter = Filter::new(&[], &[]);
    let run = |text: &str| of_tables(lines::tables(text));

    for (one, other, right, wrong) in [
        // A flag that has varied in one row may vary in all.
        (
            "1 ann t\n2 bob f",
            "1 ann f\n2 bob f",
            "1 ann f\n2 bob t",
            "1 ann f",
        ),
        // A random id may also lack digits.
        ("7a1c9 ann", "f03b2 ann", "beefd ann", "beefd bob"),
    ] {
        let comparison = comparison(&filter, state(&[]), [run(one), run(other)]);

        assert_eq!(sentences(&comparison, &run(right)), [""; 0]);
        assert_eq!(sentences(&comparison, &run(wrong)).len(), 1, "{wrong}");
    }
}

#[test]
fn patterns_choose_tables_and_columns() {
    let found = |only: &[&str], ignore: &[&str]| {
        let [only, ignore] =
            [only, ignore].map(|all| Vec::from_iter(all.iter().map(ToString::to_string)));
        let filter = Filter::new(&only, &ignore);
        let run = |value: u32| {
            let mut state = state(&[
                &format!("t a b: 1 {value}"),
                &format!("=rq:workers: {value}"),
                "=rq:queues: default",
            ]);
            state.tables.retain(|table| filter.wants(table));
            state
        };

        let comparison = comparison(&filter, state(&[]), [run(1), run(1)]);
        let (differences, _) = comparison.differences(&run(2));
        Vec::from_iter(differences.into_iter().map(|difference| difference.pattern))
    };

    assert_eq!(found(&[], &[]), ["t.b"]);
    assert_eq!(found(&["rq:*"], &[]), ["rq:workers"]);
    assert_eq!(found(&["t.b"], &[]), ["t.b"]);

    for (only, ignore) in [
        (&["t.a"][..], &[][..]),
        (&[], &["t.b"]),
        (&[], &["*.b"]),
        (&["t"], &["t"]),
    ] {
        assert!(found(only, ignore).is_empty(), "{only:?} {ignore:?}");
    }
}

#[test]
fn id_in_the_name_of_a_key_is_noise_although_another_key_has_that_number() {
    let filter = Filter::new(&[], &[]);
    let one = state(&["=user:1: ann", "=job:1: send", "=job:2: send"]);
    let other = state(&["=user:1: ann", "=job:1001: send", "=job:1002: send"]);
    let comparison = comparison(&filter, state(&[]), [one, other]);
    let found = sentences(&comparison, &state(&["=user:1: ann", "=job:3: send"]));
    assert_eq!(found, [r#"job:*: 1 value missing (value = "send")"#]);
}

#[test]
fn foreign_keys_with_the_same_first_column_are_told_apart() {
    let with_transfer = |row: &str| {
        let mut transfer = table(&format!("transfer tenant sender receiver: {row}"));
        for column in [1, 2] {
            transfer.references.push(Reference {
                columns: vec![0, column],
                table: "account".to_owned(),
                targets: vec![0, 1],
            });
        }
        of_tables(vec![table("account tenant name: t ann, t bob"), transfer])
    };
    let filter = Filter::new(&[], &[]);
    let clean = [with_transfer("t ann bob"), with_transfer("t ann bob")];
    let comparison = comparison(&filter, state(&[]), clean);

    assert_eq!(sentences(&comparison, &with_transfer("t ann bob")), [""; 0]);
    assert_eq!(sentences(&comparison, &with_transfer("t bob ann")).len(), 1);
}

#[test]
fn row_in_another_table_is_not_the_same_count() {
    let filter = Filter::new(&[], &[]);
    let order = || state(&["orders item: book"]);
    let comparison = comparison(&filter, state(&[]), [order(), order()]);

    assert!(comparison.has_same_counts(&state(&["orders item: pen"])));
    assert!(!comparison.has_same_counts(&state(&["failed_orders item: book"])));
}

#[test]
fn null_foreign_key_leads_to_no_row() {
    let child = "child @parent: \u{1e}";
    let parents = [
        "parent code name: \u{1e} a, \u{1e} b",
        "parent code name: \u{1e} b, \u{1e} a",
    ];
    assert_eq!(
        differences(&[], &[parents[0], child], &[parents[1], child]),
        []
    );
}

#[test]
fn pattern_of_a_library_needs_its_signs() {
    assert_eq!(
        differences(&[], &["processes n: 1"], &["processes n: 1, 1"]).len(),
        1
    );

    let is_record = |keys: &[&str]| {
        let filter = Filter::new(&[], &[]);
        let state = state(keys);
        assert!(state.tables.iter().all(|table| filter.wants(table)));
        filter.is_record_of_library(&state.tables[0])
    };
    assert!(!is_record(&["=processes: a"]));
    assert!(!is_record(&[
        "processes n: a",
        "=queues: a",
        "=stat:processed:2027-01-15: 1"
    ]));
    assert!(is_record(&[
        "=processes: a",
        "=queues: a",
        "=stat:processed:2027-01-15: 1"
    ]));
}
