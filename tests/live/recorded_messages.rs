//! What a lesson replays: the messages and the data of several leaders, and the messages that wait when a card ends.

use serde_json::{Value, json};

use crate::support::{Home, Up, ask, await_that, cluster_in, get, saved_page};

const ONE_LEADER: &str = "nodes = 3\nelection-timeout = \"5s\"";
const TWO_LEADERS: &str = "nodes = 4\nleaders = 2\nelection-timeout = \"5s\"";

fn with_siblings() -> Up {
    Up::steady(&["--nodes", "4", "--leaders", "2", "--conflicts", "siblings"])
}

/// Runs commands that must succeed. Their words contain no spaces.
fn run_all(up: &Up, commands: &[&str]) {
    for command in commands {
        up.says(&command.split(' ').collect::<Vec<_>>());
    }
}

/// Returns the content of each record of this kind in the text of a recording.
fn records_in(recording: &str, kind: &str) -> Vec<Value> {
    let lines = recording.lines().map(str::parse::<Value>);
    let contents = lines.filter_map(|line| line.ok()?.get(kind).cloned());

    contents.collect()
}

fn records(up: &Up, kind: &str) -> Vec<Value> {
    let state = up.state();
    let control = state["control"].as_str().expect("a URL");

    records_in(&get(&format!("{control}/api/recording?follow=no")), kind)
}

/// Waits until the recording has a message with this text and this fate.
fn await_message(up: &Up, text: &str, fate: &str) -> Value {
    let find = || {
        let mut messages = records(up, "message").into_iter();
        messages.find(|message| message["text"] == text && message["fate"] == fate)
    };

    await_that(format!("{text} is {fate}"), || find().is_some());
    find().expect("the message")
}

/// Returns the writes of a copy without their timestamps, which differ in each run.
fn writes_of(copy: &Value) -> Value {
    let mut writes = copy["writes"].clone();

    for write in writes.as_array_mut().expect("a list") {
        let stamp = write.as_object_mut().expect("an object").remove("stamp");
        assert!(stamp.is_some(), "{copy}");
    }
    writes
}

#[test]
fn several_leaders_record_each_message_with_its_fate() {
    let up = with_siblings();
    run_all(&up, &["put color green --to node-1", "wait equal"]);

    let copy = await_message(
        &up,
        r#"node-1 → node-3: copy of "color"="green""#,
        "arrived",
    );
    assert_eq!(copy["kind"], "entries");
    assert_eq!(
        writes_of(&copy),
        json!([{"key": "color", "value": "\"green\""}])
    );
    let receipt = await_message(&up, "node-3 → node-1: copy stored", "arrived");
    assert_eq!(receipt["kind"], "others");
    assert!(copy["arrives"].as_u64() <= receipt["sent"].as_u64());

    run_all(&up, &["isolate node-2", "delete color --to node-1"]);
    let delete = await_message(&up, r#"node-1 → node-2: copy of delete "color""#, "lost");
    assert_eq!(writes_of(&delete), json!([{"key": "color"}]));

    run_all(&up, &["kill node-4"]);
    let heartbeat = await_message(&up, "node-3 → node-4: heartbeat", "unheard");
    assert_eq!(heartbeat["kind"], "heartbeats");
    assert_eq!(heartbeat.get("writes"), None);
}

#[test]
fn copy_has_three_writes_at_most_and_cuts_long_values() {
    let up = with_siblings();
    let long = format!("put a {} --to node-1", "é".repeat(50));
    run_all(&up, &["kill node-2", &long]);
    for key in ["b", "c", "d", "e"] {
        up.says(&["put", key, "1", "--to", "node-1"]);
    }
    run_all(&up, &["revive node-2"]);

    let value = format!("\"{}…", "é".repeat(39));
    let text = format!(r#"node-1 → node-2: copy of "a"={value} "b"=1 "c"=1 and 2 more"#);
    let copy = await_message(&up, &text, "arrived");
    let writes = json!([
        {"key": "a", "value": value},
        {"key": "b", "value": "1"},
        {"key": "c", "value": "1"},
    ]);
    assert_eq!(writes_of(&copy), writes);
}

#[test]
fn siblings_are_in_the_copy_and_in_the_read() {
    let up = with_siblings();
    run_all(
        &up,
        &[
            "partition node-1,node-2 / node-3,node-4",
            "put cart milk --to node-1",
            "put cart eggs --to node-3",
            "heal",
            "wait leader equal",
        ],
    );

    // After a long partition, node-3 may hear node-2 first. Then node-2 gets eggs before its leader does.
    let copies = ["node-1 → node-2", "node-2 → node-1"]
        .map(|link| format!(r#"{link}: copy of "cart"="milk" "cart"="eggs""#));
    let has_siblings = |message: &Value| {
        message["fate"] == "arrived" && copies.iter().any(|copy| message["text"] == *copy)
    };
    await_that("a copy with both siblings", || {
        records(&up, "message").iter().any(has_siblings)
    });

    assert_eq!(ask(&up.url(2), "GET", "/key/cart", b"").0, 200);
    let text = r#"get cart → {"siblings":["milk","eggs"]}"#;
    let is_the_read = |read: &Value| read["text"] == text && read["node"] == "node-2";
    assert!(records(&up, "operation").iter().any(is_the_read));
}

#[test]
fn views_of_a_leader_show_each_quick_write_and_the_last_of_many() {
    let up = with_siblings();
    let url = up.url(1);
    let put_keys = |numbers: std::ops::RangeInclusive<u64>| {
        for number in numbers {
            assert_eq!(ask(&url, "PUT", &format!("/key/k{number}"), b"1").0, 200);
        }
    };
    let recorded_counts = || {
        let views = records(&up, "view");
        let own = views.iter().filter(|view| view["node"] == "node-1");
        let counts = own.filter_map(|view| view["changes"]["data"]["count"].as_u64());
        Vec::from_iter(counts.filter(|count| *count > 0))
    };

    put_keys(1..=5);
    assert_eq!(recorded_counts(), [1, 2, 3, 4, 5]);

    put_keys(6..=100);
    await_that("the last view", || recorded_counts().last() == Some(&100));
}

/// What a saved lesson with one part has.
struct PlayedLesson {
    cards: Vec<Value>,
    messages: Vec<Value>,
}

/// Plays a lesson. After a first write of red, `steps` follow.
fn play(cluster: &str, steps: &str) -> PlayedLesson {
    let home = Home::new();
    let (file, page) = (home.path().join("wait.toml"), home.path().join("wait.html"));
    let lesson = format!(
        r#"
        name = "a copy waits"
        [cluster]
        {cluster}
        [[step]]
        after = "leader"
        put = {{ key = "color", value = "red", node = "node-1" }}
        [[step]]
        eventually = "equal"
        {steps}"#
    );
    std::fs::write(&file, lesson).expect("a file");

    let mut command = cluster_in(home.path(), &["exercise"]);
    command
        .arg(&file)
        .arg("--html")
        .arg(&page)
        .assert()
        .success();

    let saved = saved_page::lesson(page);
    let recording = saved["recordings"][0].as_str().expect("a recording");
    PlayedLesson {
        cards: saved["cards"].as_array().expect("cards").clone(),
        messages: records_in(recording, "message"),
    }
}

impl PlayedLesson {
    fn card(&self, title: &str) -> &Value {
        let card = self.cards.iter().find(|card| card["title"] == title);
        card.expect("the card")
    }

    fn recorded(&self, title: &str) -> &Value {
        &self.card(title)["recorded"]
    }

    /// Returns the first message with `text` that waits at the end of a card.
    fn waiting(&self, title: &str, text: &str) -> &Value {
        let all = self.recorded(title)["waiting"].as_array().expect("a list");
        for message in all {
            assert_eq!(message["fate"], "waiting");
            assert_eq!(message.get("arrives"), Some(&Value::Null));
            assert_ne!(message["kind"], "heartbeats");
        }

        let has_text = |message: &&Value| message["text"].as_str().expect("text").contains(text);
        let found = all.iter().find(has_text);
        found.unwrap_or_else(|| panic!("no {text} in {all:?}"))
    }

    /// Returns the record of a message that has waited.
    fn end_of(&self, waiting: &Value) -> &Value {
        let is_same = |message: &&Value| {
            message["sent"] == waiting["sent"] && message["text"] == waiting["text"]
        };
        self.messages.iter().find(is_same).expect("its record")
    }
}

/// Returns two cards. In the first, `fault` hits a write of green, which node-2 gets. The second only reads.
fn cards_with(fault: &str) -> String {
    format!(
        r##"
        [[step]]
        say = "# Write"
        {fault}
        [[step]]
        put = {{ key = "color", value = "green", node = "node-1" }}
        [[step]]
        eventually = {{ key = "color", node = "node-2", value = "green" }}
        [[step]]
        say = "# Wait"
        get = {{ key = "color", node = "node-2" }}
        "##
    )
}

#[test]
fn delayed_copy_waits_until_it_is_recorded_with_its_real_arrival() {
    let delay = cards_with(
        r#"link = { from = "node-1", to = "node-3", only = ["replicate"], delay = "1s" }"#,
    );
    let arrive = r##"
        [[step]]
        eventually = "equal"
        [[step]]
        say = "# Arrived"
        get = { key = "color", node = "node-3" }
        "##;
    let lesson = play(ONE_LEADER, &(delay + arrive));

    let is_the_copy = |message: &&Value| {
        let text = message["text"].as_str().expect("text");
        message["to"] == "node-3" && text.contains(r#"color="green""#)
    };
    let copy = lesson.messages.iter().find(is_the_copy).expect("a copy");
    let [sent, arrives] = ["sent", "arrives"].map(|time| copy[time].as_u64().expect("a time"));
    assert_eq!(copy["fate"], "arrived");
    assert!(arrives >= sent + 1_000_000, "{copy}");

    let waits_after = |title: &str| {
        let waiting = lesson.recorded(title)["waiting"]
            .as_array()
            .expect("a list");
        waiting.iter().any(|message| message["sent"] == sent)
    };
    // On a slow machine, the first card can end at a time when the copy is not on its way. It ends between its last
    // record and the beginning of the next card.
    let last_record = lesson.recorded("Write")["ended"].as_u64().expect("a time");
    let next_card = lesson.card("Wait")["began"].as_u64().expect("a time");
    let ended_during_delay = sent < last_record && next_card < sent + 1_000_000;
    assert!(waits_after("Write") || !ended_during_delay);
    assert!(!waits_after("Arrived"));
}

#[test]
fn delayed_copy_and_delayed_response_wait() {
    // With both delays, the repeat under Raft would wait half a minute for a commit.
    let delay = cards_with(
        r#"link = { from = "node-1", to = "node-3", only = ["replicate"], delay = "60s" }
        [[step]]
        only-in = ["lowest-id"]
        link = { from = "node-2", to = "node-1", only = ["replicate"], delay = "60s" }"#,
    );
    let lesson = play(ONE_LEADER, &delay);

    assert_eq!(lesson.waiting("Wait", r#"color="green""#)["to"], "node-3");
    assert_eq!(lesson.waiting("Wait", "append response")["from"], "node-2");
}

#[test]
fn delayed_copy_between_sites_waits_and_is_lost_with_its_sender() {
    let delay = cards_with(
        r#"link = { from = "node-1", to = "node-3", only = ["replicate"], delay = "60s" }"#,
    );
    let kill = r##"
        [[step]]
        say = "# Kill"
        kill = "node-1"
        "##;
    let lesson = play(TWO_LEADERS, &(delay + kill));

    let copy = lesson.waiting("Wait", r#"node-1 → node-3: copy of "color"="green""#);
    assert_eq!(
        writes_of(copy),
        json!([{"key": "color", "value": "\"green\""}])
    );
    assert_eq!(lesson.end_of(copy)["fate"], "lost");
    assert_eq!(lesson.recorded("Kill")["waiting"], json!([]));
}

#[test]
fn saved_files_mask_a_secret_of_the_shell_and_a_script_keeps_it() {
    // It is longer than the recorded part of a key or a value.
    const TOKEN: &str = "Zq81Lm7Xw92Rt-Jk38Vb61Ty05Qs-Hd47Pc20Ne93Ua";
    let home = Home::new();
    let run = |words: &str| {
        let mut command = cluster_in(home.path(), &Vec::from_iter(words.split(' ')));
        command.current_dir(home.path());
        command.envs([("API_TOKEN", TOKEN), ("DB_PASSWORD", "follower")]);
        String::from_utf8(command.unwrap().stdout).unwrap()
    };
    let saved = |name: &str| {
        run(&format!("save {name}"));
        std::fs::read_to_string(home.path().join(name)).unwrap()
    };

    run(&format!(
        "up -d {} --time=stopped --seed=1",
        crate::support::owned()
    ));
    run("time step --until leader");
    run(&format!("put {TOKEN} x{TOKEN}"));
    run("time step --until equal");
    run("save run.html");
    let [diagram, script] = ["run.mmd", "run.sh"].map(saved);
    let stored = run(&format!("get {TOKEN}"));
    run("down");

    let page = saved_page::read(home.path().join("run.html"));
    assert!(page.contains("x***") && !page.contains("Zq81"));
    assert!(diagram.contains("PUT") && !diagram.contains("Zq81"));
    assert!(page.contains(r#""role":"follower""#));
    assert!(script.contains(TOKEN) && stored.contains(TOKEN));
}
