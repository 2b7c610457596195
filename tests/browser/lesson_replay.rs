//! Stops the replay of a card, and compares what the page draws with the recording. Each test does so for a live lesson
//! and for a saved one.

use serde_json::{Value, json};

use crate::accessibility;
use crate::lessons::{close, on_projector, save};
use crate::student::{go_on, predict};
use crate::support::{Home, Up};
use crate::webdriver::Page;

/// The time is stopped, so that only one node asks for votes. With two candidates, the replay would be so long that the
/// page folds a request and its answer into one step. With pre-vote or check-quorum, node-3 would refuse its vote,
/// because it has just heard its leader.
const ELECTION: &str = r#"
name = "An election"

[cluster]
election = "raft"
replication = "quorum"
election-timeout = "1s"
pre-vote = false
check-quorum = false

[[step]]
after = "leader"
transfer = "node-1"

[[step]]
time = "stop"

[[step]]
after = { settled = true, leads = "node-1" }
say = "The leader stops."
kill = "node-1"

[step.question]
ask = "How many leaders are there afterwards?"

[[step.question.choice]]
text = "One"
state = { leaders = 1 }
why = "Two nodes are a majority."

[[step.question.choice]]
text = "None"
state = { leaders = 0 }
why = "One node is no majority."

[[step]]
time = "expire node-2"

[[step]]
eventually = { leaders = 1, up = 2, settled = true }
"#;

/// Defines `drawn`, which comes from the elements of the picture, and `recorded`, which comes from the records alone.
const PICTURE_AND_RECORDING: &str = r#"
if (scene?.progress !== 1 || scene.flights !== replay.steps[replay.at].flights) return null;
drawRing(scene.state, scene.t);

const texts = (parent, selector) => [...parent.querySelectorAll(selector)].map((one) => one.textContent);
const byNode = (read) => Object.fromEntries([...ring.drawn].map(([id, parts]) => [id, read(parts, id)]));
const tokens = [...document.querySelectorAll('#ring [data-from]:not(.faint)')].map((one) => ({
  link: `${one.dataset.from} ${one.dataset.to}`, label: texts(one, '.label').join(), fate: one.querySelector('.token').classList[1],
}));
const drawn = {
  values: byNode(({ group }) => texts(group, '.value').join()),
  struck: byNode(({ group }) => texts(group, 's').join()),
  leaders: Object.keys(byNode(() => 0)).filter((id) => ring.drawn.get(id).group.classList.contains('leader')),
  terms: byNode(({ term }) => term.textContent),
  answers: texts(document, '#ring .exchange b'),
  tokens,
};

const { card } = playback;
const end = recording.at(card.recorded.ended).copy();
const stored = (id) => end.views.get(id).data.keys.find((one) => one.key === card.keys[0]);
const recorded = {
  values: byNode((_, id) => JSON.parse(stored(id)?.value ?? '""')),
  leaders: end.leaders(),
  terms: byNode((_, id) => `term ${end.term(id)}`),
  messages: recording.messagesBetween(0, card.recorded.ended).map(({ from, to, fate, text }) => ({ link: `${from} ${to}`, fate, text })),
  operations: recording.run.operations.filter((one) => one.invoked <= card.recorded.ended).map((one) => one.text),
  losses: recording.losses.filter((one) => one.t <= card.recorded.ended).flatMap((one) => one.explained),
};
return { drawn, recorded };
"#;

/// Calls `check` with the first card of a lesson, once live and once in a saved file.
fn live_and_saved(lesson: &str, check: impl Fn(&Page)) {
    let (_up, address) = Up::exercise(Home::new(), &[lesson]);
    let page = on_projector(&address);
    check(&page);
    close(page);

    let home = Home::new();
    let page = on_projector(&save(home.path(), &[lesson]));
    check(&page);
    page.close();
}

fn drawn_and_recorded(page: &Page) -> (Value, Value) {
    let both = page.until("a still picture", PICTURE_AND_RECORDING, &[]);

    (both["drawn"].clone(), both["recorded"].clone())
}

fn items(list: &Value) -> &[Value] {
    list.as_array().expect("a list")
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

/// Returns whether the recording has a message on the link of `token`, with its fate and with these words.
fn is_recorded(token: &Value, words: &str, recorded: &Value) -> bool {
    items(&recorded["messages"]).iter().any(|message| {
        let has_same_way = message["link"] == token["link"] && message["fate"] == token["fate"];
        has_same_way && text(&message["text"]).contains(words)
    })
}

#[test]
fn stale_read_stops_with_the_old_value_and_the_dropped_copy_in_view() {
    live_and_saved("stale-read", |page| {
        predict(page, "Yes");
        go_on(page);
        predict(page, "apple");

        let (drawn, recorded) = drawn_and_recorded(page);
        assert_eq!(drawn["values"], recorded["values"]);

        let read = items(&recorded["operations"]).last().expect("a read");
        assert!(text(read).starts_with(r#"get demo-fruit → "apple""#));
        assert_eq!(drawn["answers"], json!(["apple"]));

        let is_dropped = |token: &&Value| token["fate"] == "lost";
        let copy = items(&drawn["tokens"]).iter().find(is_dropped);
        let copy = copy.expect("the dropped copy");
        assert_eq!(copy["label"], "demo-fruit = kiwi");
        assert!(is_recorded(copy, r#"demo-fruit="kiwi""#, &recorded));

        let (leader, follower) = text(&copy["link"]).split_once(' ').expect("a link");
        assert_eq!(drawn["values"][leader], "kiwi");
        assert_eq!(drawn["values"][follower], "apple");

        accessibility::check(page);
    });
}

#[test]
fn lost_write_stays_struck_out_at_the_node_that_had_it() {
    live_and_saved("lost-write", |page| {
        for choice in ["Yes", "Eve"] {
            predict(page, choice);
            go_on(page);
        }
        predict(page, "Eve");

        let (drawn, recorded) = drawn_and_recorded(page);
        assert_eq!(drawn["values"], recorded["values"]);

        let [loss] = items(&recorded["losses"]) else {
            panic!("one lost write in {recorded}");
        };
        assert_eq!(loss["value"], r#""Ann""#);
        assert_eq!(loss["entry"]["leader"], "node-1");
        assert_eq!(
            drawn["struck"],
            json!({ "node-1": "Ann", "node-2": "", "node-3": "" })
        );

        accessibility::check(page);
    });
}

#[test]
fn election_draws_only_recorded_votes_and_stops_at_its_winner() {
    let home = Home::new();
    let file = home.path().join("election.toml");
    std::fs::write(&file, ELECTION).expect("a file");

    live_and_saved(file.to_str().expect("text"), |page| {
        predict(page, "One");

        let (drawn, recorded) = drawn_and_recorded(page);
        assert_eq!(drawn["leaders"], recorded["leaders"]);
        assert_eq!(drawn["terms"], recorded["terms"]);
        accessibility::check(page);

        // The winner's vote comes last, so the way back passes it first.
        let winner = text(&recorded["leaders"][0]);
        let term = text(&recorded["terms"][winner]);
        for (label, words) in [
            ("vote, ", "vote granted for "),
            ("vote? ", "vote request for "),
        ] {
            let token = step_back_to(page, &format!("{label}{term}"));
            assert!(is_recorded(&token, &format!(": {words}{term}"), &recorded));
        }
    });
}

/// Steps back until the picture has a message with this label, and returns it. No node may lead there yet.
fn step_back_to(page: &Page, label: &str) -> Value {
    let sentences = page.script("return replay.steps.map((step) => step.text)");

    loop {
        let position = page.script("return replay.at");
        assert_ne!(position, 0, "no {label:?} is drawn in {sentences:#}");
        page.click("button", "◂ Step back");

        let (drawn, _) = drawn_and_recorded(page);
        let tokens = items(&drawn["tokens"]);
        if let Some(token) = tokens.iter().find(|token| token["label"] == label) {
            assert_eq!(drawn["leaders"], json!([]));
            return token.clone();
        }
    }
}
