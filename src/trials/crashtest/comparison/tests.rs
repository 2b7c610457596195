use std::time::{Duration, SystemTime};

use super::difference::Kind;
use super::filter::Filter;
use super::{Comparison, State, lines};
use crate::stores::contents::{Reference, Table, TableKind};

const UUIDS: [&str; 3] = [
    "0b0e7a52-9f0c-4c0e-8d55-1f6c8f6f0001",
    "0b0e7a52-9f0c-4c0e-8d55-1f6c8f6f0002",
    "0b0e7a52-9f0c-4c0e-8d55-1f6c8f6f0003",
];
/// 2027-01-15T08:00:00Z.
const BEGAN: Duration = Duration::from_secs(1_800_000_000);

/// Reads tables such as `account id name: 1 ann, 2 bob`. A column `id` is serial, and `@account` refers to that of
/// `account`. A name that begins with `=` is a key of Redis.
fn state(tables: &[&str]) -> State {
    let table = |text: &&str| {
        let (head, rows) = text.split_once(": ").unwrap();
        let head = Vec::from_iter(head.split(' '));
        let mut table = match head[0].strip_prefix('=') {
            Some(key) => Table::new(TableKind::Key, key.to_owned(), &["value"]),
            None => Table::new(TableKind::Table, head[0].to_owned(), &head[1..]),
        };
        for (position, column) in table.columns.iter_mut().enumerate() {
            column.is_serial = column.name == "id";
            let reference = |name: &str| Reference {
                columns: vec![position],
                table: name.to_owned(),
                targets: vec![0],
            };
            table
                .references
                .extend(column.name.strip_prefix('@').map(reference));
        }
        rows.split(", ")
            .for_each(|row| table.rows.push(row.split(' ')));
        table
    };
    of_tables(tables.iter().map(table).collect())
}

fn of_tables(tables: Vec<Table>) -> State {
    State {
        tables,
        read_at: SystemTime::UNIX_EPOCH + BEGAN + Duration::from_secs(60),
    }
}

fn comparison(filter: &Filter, start: State, [one, other]: [State; 2]) -> Comparison<'_> {
    let mut comparison = Comparison::new(filter, SystemTime::UNIX_EPOCH + BEGAN, start, true);
    comparison.accept(one);
    comparison.learn(&other);
    comparison
}

fn sentences(comparison: &Comparison, found: &State) -> Vec<String> {
    comparison
        .differences(found)
        .into_iter()
        .map(|it| it.what)
        .collect()
}

/// Compares with two equal runs without faults.
fn differences(start: &[&str], clean: &[&str], found: &[&str]) -> Vec<(Kind, String)> {
    let filter = Filter::new(&[], &[]);
    let found =
        comparison(&filter, state(start), [state(clean), state(clean)]).differences(&state(found));
    found.into_iter().map(|it| (it.kind, it.what)).collect()
}

#[test]
fn each_kind_of_difference_shows_its_values() {
    let (start, clean) = (
        ["t name cents: ann 1, bob 2"],
        ["t name cents: ann 100, bob 200"],
    );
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
            .starts_with("bill (@user = 1, cents = 10): a foreign key leads to another row"),
        "{swapped:?}"
    );
    let wrong_parent = differences(&[], &clean, &["user id name: 1 ann, 2 eve", clean[1]]);
    assert_eq!(wrong_parent.len(), 1, "{wrong_parent:?}");
}

#[test]
fn only_new_uuids_and_recent_times_are_masked() {
    let differs = |clean: &str, found: &str| {
        let [start, clean, found] =
            [UUIDS[0], clean, found].map(|value| format!("t value: x={value};"));
        !differences(&[&start], &[&clean], &[&found]).is_empty()
    };
    assert!(!differs(UUIDS[1], UUIDS[2]));
    assert!(differs(UUIDS[0], UUIDS[1]));
    assert!(!differs(
        "2027-01-15T08:00:01.25Z",
        "2027-01-15T13:30:30+05:30"
    ));
    assert!(!differs("1800000001.5", "1800000042000"));
    assert!(differs("2020-02-01T00:00:00Z", "2020-03-01T00:00:00Z"));
    assert!(differs("2027-01-15T09:00:00Z", "2027-01-15T10:00:00Z"));
    assert!(differs(
        "d41d8cd98f00b204e9800998ecf8427e",
        "0cc175b9c0f1b6a831c399e269772661"
    ));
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
    assert_eq!(Vec::from_iter(comparison.uncompared()), ["log", "t.token"]);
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
    let [start, one, other] = ["t token: a", "t token: b", "t token: c"].map(|it| state(&[it]));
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
        [run("a", "08:00:01", 100), run("b", "08:00:01", 100)],
    );
    assert!(sentences(&comparison, &run("c", "08:00:30", 100)).is_empty());
    assert!(
        sentences(&comparison, &run("c", "08:00:01", 200))[0]
            .starts_with(r#"--state: a line is "balance 200 at"#)
    );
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
            ]);
            state.tables.retain(|table| filter.wants(table));
            state
        };
        let found = comparison(&filter, state(&[]), [run(1), run(1)]).differences(&run(2));
        Vec::from_iter(found.into_iter().map(|it| it.pattern))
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
fn pattern_for_keys_of_a_library_spares_a_table() {
    assert_eq!(
        differences(&[], &["processes n: 1"], &["processes n: 1, 1"]).len(),
        1
    );
    assert!(Filter::new(&[], &[]).wants(&state(&["processes n: 1"]).tables[0]));
}
