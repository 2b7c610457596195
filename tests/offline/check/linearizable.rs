//! Linearizability: known verdicts, small histories that were once judged wrong, and long ones.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use cluster::internals::base::rng::Rng;
use cluster::internals::check::{
    Budget, Contradiction, Decision, History, explain, linearizable, linearizable_key,
};

use super::exhaustive::{is_linearizable, is_linearizable_with_unlimited};
use super::generate::{MODELS, Shape, assert_balanced, cases, history};
use super::{deadline, event, history_of_steps, shared_histories};

/// Reads the known histories, each with its name and whether it is linearizable.
fn read_known_histories() -> Vec<(String, History, bool)> {
    let folder = shared_histories();
    let expected = std::fs::read_to_string(folder.join("expected.tsv")).expect("the verdicts");
    let read = |line: &str| {
        let (name, verdict) = line.split_once('\t').expect("NAME<tab>VERDICT");
        let text = std::fs::read_to_string(folder.join(format!("{name}.jsonl")));
        let history = History::from_json_lines(&text.expect("a history"));
        let is_linearizable = verdict.trim() == "true";
        (name.to_owned(), history.expect(name), is_linearizable)
    };
    expected.lines().map(read).collect()
}

#[test]
#[ignore = "needs the folder that SHARED_HISTORIES names; see tests/offline/check/mod.rs"]
fn published_histories_get_their_known_verdicts() {
    let histories = read_known_histories();
    assert!(!histories.is_empty());
    for (name, history, expected) in &histories {
        match linearizable(history, deadline()) {
            Decision::Holds(orders) => {
                assert!(expected, "{name}");
                let distinct: HashSet<usize> = orders.iter().flatten().copied().collect();
                let count: usize = orders.iter().map(Vec::len).sum();
                assert_eq!(distinct.len(), count, "{name}: each operation once");
            }
            Decision::Violated(_) => assert!(!expected, "{name}"),
            Decision::Undecided { keys, .. } => panic!("{name}: unknown for keys {keys:?}"),
        }
    }
}

#[test]
fn an_explanation_is_a_violation_and_without_any_one_of_its_operations_it_is_none() {
    let own = ["named-process.edn", "failed-cas-is-read.edn"].map(|name| {
        let bytes = std::fs::read(super::case(name)).expect("a file");
        (
            name.to_owned(),
            History::from_bytes(&bytes).expect("a history"),
            false,
        )
    });
    check_explanations(own.into());
}

#[test]
#[ignore = "needs the folder that SHARED_HISTORIES names; see tests/offline/check/mod.rs"]
fn published_histories_get_the_smallest_explanations() {
    check_explanations(read_known_histories());
}

fn check_explanations(histories: Vec<(String, History, bool)>) {
    for (name, history, expected) in histories {
        let Decision::Violated(Contradiction { key: Some(key), .. }) =
            linearizable(&history, deadline())
        else {
            assert!(expected);
            continue;
        };
        let explanation = explain(&history, key, deadline()).expect("an explanation");
        let operations = &explanation.operations;
        assert!(
            (1..=20).contains(&operations.len()),
            "{name}: {} operations",
            operations.len()
        );
        let all = &explanation.history.operations;
        let split = |kept: &[usize]| {
            let (mut inside, mut outside) = (Vec::new(), Vec::new());
            for (number, operation) in all.iter().enumerate() {
                match kept.contains(&number) {
                    true => inside.push(operation.clone()),
                    false => outside.push(operation.clone()),
                }
            }
            (inside, outside)
        };
        let (inside, outside) = split(operations);
        assert!(!is_linearizable(&inside), "{name}: alone");
        assert!(
            !is_linearizable_with_unlimited(&inside, &outside),
            "{name}: whatever the others did"
        );
        for left_out in operations {
            let others = operations.iter().copied().filter(|n| n != left_out);
            let (inside, outside) = split(&others.collect::<Vec<usize>>());
            assert!(
                is_linearizable_with_unlimited(&inside, &outside),
                "{name}: without {left_out}"
            );
        }
    }
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn on_20000_small_histories_the_verdict_equals_that_of_an_exhaustive_search() {
    let deadline = Instant::now() + Duration::from_secs(6000);
    for model in MODELS {
        let (mut holds, mut violated) = (0, 0);
        for seed in 0..cases(3_000) {
            let mut rng = Rng::new(seed);
            let shape = Shape {
                model,
                clients: 7,
                keys: 1,
                operations: 4,
                has_stale_reads: false,
                wrong_results: 3,
                has_unique_values: false,
            };
            let history = history(&mut rng, shape);
            let expected = is_linearizable(&history.operations);
            match linearizable(&history, deadline) {
                Decision::Holds(_) => {
                    assert!(expected, "{model:?} {seed}: {history:#?}");
                    holds += 1;
                }
                Decision::Violated(_) => {
                    assert!(!expected, "{model:?} {seed}: {history:#?}");
                    let explanation = explain(&history, 0, deadline).expect("an explanation");
                    assert!(!explanation.operations.is_empty());
                    violated += 1;
                }
                Decision::Undecided { .. } => panic!("{model:?} {seed}: unknown"),
            }
        }
        assert_balanced(holds, violated);
    }
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn short_cases_convict_only_what_the_search_convicts() {
    let (mut valid, mut violated) = (0, 0);
    for (seed, model) in (0..cases(7_000)).zip(MODELS.into_iter().cycle()) {
        let shape = Shape {
            model,
            clients: 4,
            keys: 1,
            operations: 14,
            has_stale_reads: seed % 3 != 0,
            wrong_results: 0,
            has_unique_values: seed % 2 == 0,
        };
        let history = history(&mut Rng::new(seed), shape);
        let by_search = matches!(
            linearizable_key(&history, 0, deadline()),
            Decision::Holds(_)
        );
        assert_eq!(holds(&history), by_search, "{seed}: {history:#?}");
        *(if by_search { &mut valid } else { &mut violated }) += 1;
    }
    assert!(valid > 500 && violated > 500, "{valid} {violated}");
}

fn holds(history: &History) -> bool {
    matches!(linearizable(history, deadline()), Decision::Holds(_))
}

/// Checks a history of one key from events like `1 invoke append "a"`, and compares with the exhaustive search.
fn events_are_linearizable(events: &[&str]) -> bool {
    let line = |text: &&str| {
        let [process, event_type, f, value] = text.splitn(4, ' ').collect::<Vec<&str>>()[..] else {
            panic!("expected CLIENT TYPE OPERATION VALUE, got {text:?}");
        };
        event(process.parse().expect("a number"), event_type, f, value)
    };
    let lines: Vec<String> = events.iter().map(line).collect();
    let history = History::from_json_lines(&lines.join("\n")).expect("a history");
    let holds = holds(&history);
    assert_eq!(holds, is_linearizable(&history.operations));
    holds
}

#[test]
fn an_indeterminate_cas_can_write_the_text_that_an_append_extends() {
    // write "x", cas "x" to "a" and append "a" are all indeterminate, and the read shows that all took effect.
    assert!(events_are_linearizable(&[
        r#"0 invoke cas ["x","a"]"#,
        r#"0 info cas ["x","a"]"#,
        r#"1 invoke read null"#,
        r#"2 invoke write "x""#,
        r#"3 invoke append "a""#,
        r#"1 ok read "aa""#,
    ]));
}

#[test]
fn a_write_of_null_is_a_delete_and_may_complete_as_either() {
    let completes_as = |completion: &str| {
        let completion = format!("0 ok {completion}");
        events_are_linearizable(&[
            "0 invoke write 1",
            "0 ok write 1",
            "0 invoke write null",
            &completion,
        ])
    };
    assert!(completes_as("write null") && completes_as("delete null"));
}

#[test]
fn the_order_of_the_elements_of_a_set_does_not_count() {
    let holds = |steps: &[&str]| holds(&history_of_steps(steps));
    assert!(holds(&["1 add 1", "2 add 2", "3 read [2,1]"]));
    let again = ["1 add 1", "2 delete", "3 add 2", "4 add 1", "5 read [2,1]"];
    assert!(holds(&again));
    assert!(holds(&["1 write [3,1]", "2 add 2", "3 read [1,3,2]"]));
    let deleted = ["1 add 1", "2 delete", "3 add 2", "4 read [2,1]"];
    assert!(!holds(&deleted));
    // Without an `add`, the value is an array.
    assert!(!holds(&["1 write [1,2]", "2 read [2,1]"]));
}

#[test]
fn an_empty_set_equals_an_absent_key() {
    let holds = |steps: &[&str]| holds(&history_of_steps(steps));
    assert!(holds(&["1 read []", "2 read null"]));
    assert!(holds(&["1 add 1", "2 delete", "3 read []"]));
    assert!(!holds(&["1 add 1", "2 read []"]));
    assert!(!holds(&["1 write 1", "2 read []"]));
}

/// Builds a history with a key that takes longer than any test to decide, and a key that is clearly not linearizable.
fn hard_and_easy_key() -> History {
    let mut lines = Vec::new();
    let mut event = |process: usize, event_type: &str, f: &str, key: &str, value: String| {
        lines.push(format!(
            r#"{{"process":{process},"type":"{event_type}","f":"{f}","key":"{key}","value":{value}}}"#
        ));
    };
    // Forty concurrent cas operations in a ring, and then a read that none of their orders explains.
    let ring = |n: usize| format!("[{},{}]", n % 5, (n + 1) % 5);
    for event_type in ["invoke", "ok"] {
        (0..40).for_each(|n| event(n, event_type, "cas", "hard", ring(n)));
        event(50, event_type, "write", "hard", "0".to_owned());
    }
    for (event_type, value) in [("invoke", "null"), ("ok", "3")] {
        event(60, event_type, "read", "hard", value.to_owned());
    }
    for (f, value) in [("write", "1"), ("read", "2")] {
        for event_type in ["invoke", "ok"] {
            event(70, event_type, f, "easy", value.to_owned());
        }
    }
    History::from_json_lines(&lines.join("\n")).expect("a history")
}

#[test]
fn a_hard_key_leaves_time_for_the_other_keys() {
    let history = hard_and_easy_key();
    let within = |milliseconds| Instant::now() + Duration::from_millis(milliseconds);
    let hard = linearizable_key(&history, 0, within(500));
    assert!(matches!(hard, Decision::Undecided { keys, .. } if keys == [0]));
    let verdict = linearizable(&history, within(2_000));
    assert!(matches!(
        verdict,
        Decision::Violated(Contradiction { key: Some(1), .. })
    ));
}

#[test]
fn an_explanation_stays_within_its_budget_of_steps() {
    let history = hard_and_easy_key();
    assert_eq!(explain(&history, 0, Budget::steps(10_000)), None);
    let easy = explain(&history, 1, Budget::steps(10_000)).expect("an explanation");
    assert!(easy.is_smallest);
}

/// The lines of a long history of one key, whose operations run one after the other.
#[derive(Default)]
struct Lines(Vec<String>);

impl Lines {
    fn complete(&mut self, f: &str, value: &str) {
        self.0.push(event(0, "invoke", f, value));
        self.0.push(event(0, "ok", f, value));
    }

    fn history(&self) -> History {
        History::from_json_lines(&self.0.join("\n")).expect("a history")
    }
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn a_single_append_does_not_make_a_long_history_hard() {
    let mut lines = Lines::default();
    lines.complete("append", r#""a""#);
    for n in 0..40_000 {
        let value = format!(r#""{n} is written""#);
        lines.complete("write", &value);
        lines.complete("read", &value);
    }
    assert!(holds(&lines.history()));
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn sets_and_texts_that_grow_for_long_are_decided() {
    let (mut sets, mut texts) = (Lines::default(), Lines::default());
    let (mut set, mut text) = (Vec::new(), String::new());
    for n in 0..1_500 {
        sets.complete("add", &n.to_string());
        set.push(n.to_string());
        sets.complete("read", &format!("[{}]", set.join(",")));
        texts.complete("append", &format!(r#""<{n}>""#));
        text += &format!("<{n}>");
        texts.complete("read", &format!(r#""{text}""#));
    }
    assert!(holds(&sets.history()) && holds(&texts.history()));
    // Now a read lacks all elements, and all texts, but one.
    sets.complete("read", "[7]");
    texts.complete("read", r#""<0>""#);
    assert!(!holds(&sets.history()) && !holds(&texts.history()));
}

#[test]
fn the_deadline_holds_with_thousands_of_indeterminate_operations() {
    let mut lines = Lines::default();
    for n in 0..2_000 {
        let append = event(10 + n, "invoke", "append", &format!(r#""<{n}>""#));
        lines.0.push(append);
    }
    for n in 0..4_000 {
        let value = format!(r#""{n}""#);
        lines.complete("write", &value);
        let appended = format!(r#""{n}<{}><{}>""#, n % 2_000, (n + 1) % 2_000);
        lines.complete("read", &appended);
    }
    let history = lines.history();
    let start = Instant::now();
    let verdict = linearizable(&history, start + Duration::from_secs(2));
    assert!(!matches!(verdict, Decision::Holds(_)));
    let elapsed = start.elapsed();
    assert!(elapsed < Duration::from_secs(30), "{elapsed:?}");
}
