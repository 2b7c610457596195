//! The lessons for the chapters after ours: `cap`, `consistency` and `log`.

use serde_json::Value as Json;
use tempfile::TempDir;

use crate::support::{cluster_in, saved_page};

const MAX_SAVED_BYTES: u64 = 2_000_000;

/// Runs `cluster exercise`, which must succeed, and returns what it prints with single spaces.
fn exercise(arguments: &[&str]) -> String {
    let home = TempDir::new().expect("a directory");
    let mut command = cluster_in(home.path(), &["exercise"]);

    let assert = command.args(arguments).assert().success();
    let printed = String::from_utf8_lossy(&assert.get_output().stdout);

    Vec::from_iter(printed.split_whitespace()).join(" ")
}

/// Saves a lesson, and returns the text of the right choice of each question.
fn right_choices(name: &str) -> Vec<String> {
    let folder = TempDir::new().expect("a directory");
    let file = folder.path().join("lesson.html");
    exercise(&[name, "--html", file.to_str().expect("a path")]);

    let size = std::fs::metadata(&file).expect("the page").len();
    assert!(size <= MAX_SAVED_BYTES, "{size} bytes");

    let lesson = saved_page::lesson(&file);
    let cards = lesson["cards"].as_array().expect("cards").iter();
    let questions = cards.filter(|card| !card["question"].is_null());
    questions.map(right_choice).collect()
}

fn right_choice(card: &Json) -> String {
    let right = card["answer"]["right"].as_u64().expect("a right choice");
    let text = &card["question"]["choices"][right as usize];

    text.as_str().expect("its text").to_owned()
}

#[test]
fn minority_refuses_under_raft_and_answers_with_two_leaders() {
    let under_raft = [
        "Yes, once node-2 has replicated it",
        "An error, and no value",
        "It refuses mango",
        "kiwi on all three",
    ];
    let with_two_leaders = [
        "Yes, without waiting for replication",
        "apple, from its own replica",
        "It acknowledges mango",
        "mango, the later write",
    ];

    let expected = [under_raft, with_two_leaders].concat();
    assert_eq!(right_choices("cap"), expected);
}

#[test]
fn only_a_linearizable_read_never_misses_the_own_write() {
    let expected = [
        "No: node-3 returns apple",
        "An error, then kiwi",
        "kiwi, once it has been replicated",
        "node-1 and a new leader",
        "No: node-1 returns apple",
        "An error, after a wait",
        "An error: it is not the leader",
    ];

    assert_eq!(right_choices("consistency"), expected);
}

#[test]
fn committed_entry_survives_and_uncommitted_entry_is_removed() {
    let expected = [
        "It stores kiwi, but does not acknowledge it",
        "apple",
        "Yes: two of three nodes have it",
        "node-2, even if node-3 asks first",
        "They elect a leader for a higher term",
        "It stores kiwi, but cannot commit it",
        "Yes, once its follower has replicated it",
        "node-1 removes it from its log",
    ];

    assert_eq!(right_choices("log"), expected);
}

#[test]
fn lesson_in_the_terminal_speaks_french_and_names_the_next_one() {
    let printed = exercise(&["cap", "--lang", "fr"]);

    let next = "cluster exercise consistency --lang fr";
    for text in ["Il refuse mango", "théorème CAP", next] {
        assert!(printed.contains(text), "{text}: {printed}");
    }
}

#[test]
fn menu_tells_the_exercises_of_the_chapter_from_the_additions() {
    for (lang, heading) in [("en", "Our additions"), ("fr", "Nos ajouts")] {
        let printed = exercise(&["--lang", lang]);
        let (chapter, additions) = printed.split_once(heading).expect("a heading");

        for name in ["1", "2", "3"] {
            assert!(chapter.contains(&format!("exercise {name} ")), "{printed}");
        }
        for name in ["4", "split-brain", "cap", "consistency", "log"] {
            let command = format!("exercise {name} ");
            assert!(additions.contains(&command), "{printed}");
            assert!(!chapter.contains(&command), "{printed}");
        }
    }
}
