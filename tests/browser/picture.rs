//! The picture of a lesson: when it tells the result, how large it is, and which card an address shows.

use serde_json::json;

use crate::layout::{measure, off_screen};
use crate::lessons::{close, on_projector, save};
use crate::own_request::{await_answer, send};
use crate::student::{card_text, go_on, predict, run_experiment};
use crate::support::{Home, Up};
use crate::webdriver::Page;
use crate::{accessibility, still};

/// The timeouts are long, so that a slow machine cannot change the answer. The first election does not wait for them.
const LESSON: &str = r#"
name = "Two writes"

[cluster]
nodes = 5
election = "raft"
replication = "quorum"
election-timeout = "10s"
write-timeout = "10s"

[[step]]
after = "leader"
say = "The client writes Ann."
put = { key = "seat", value = "Ann" }

[step.question]
ask = "Is Ann acknowledged?"

[[step.question.choice]]
text = "Yes"
reply = "done"
why = "A majority has the write."

[[step.question.choice]]
text = "No"
reply = ["unknown", "refused", "not-leader"]
why = "No majority has the write."

[[step]]
say = "The client writes Bob."
put = { key = "seat", value = "Bob" }
"#;

const REASON: &str = "A majority has the write.";

/// Returns the texts that are lower than 18 px on the screen.
const SMALL_TEXTS: &str = "
const size = (one) => parseFloat(getComputedStyle(one).fontSize) * (one.closest('svg') ? ring.frame.zoom : 1);
const texts = all('#ring :is(.name, .value, .slot b, .exchange > *), #sentence, #lesson :is(h3, .answer)');
return all('#ring .value').length > 0 && texts.filter((one) => size(one) < 18).map(name);
";

const COVERED_PLATES: &str = "
const covered = pairs(all('#ring :is(.plate, .token, .writer)')).filter(([one, other]) => overlap(box(one), box(other)));
return covered.map((pair) => pair.map(name));
";

fn write_lesson(home: &Home) -> String {
    let file = home.path().join("two.toml");
    std::fs::write(&file, LESSON).expect("a file");
    file.display().to_string()
}

fn saved_lesson(home: &Home) -> String {
    save(home.path(), &[&write_lesson(home)])
}

fn live_lesson() -> (Up, Page) {
    let home = Home::new();
    let file = write_lesson(&home);
    let (up, address) = Up::exercise(home, &[&file]);

    (up, on_projector(&address))
}

#[test]
fn replay_plays_until_the_deciding_step_and_only_then_the_card_answers() {
    let home = Home::new();
    let page = Page::open(&saved_lesson(&home));
    page.script("document.getElementById('speed').value = 4");
    run_experiment(&page, "Yes");

    let answered = "return document.getElementById('lesson-outcome')
        && { decides: replay.steps[replay.at].decides, progress: scene.progress, isPlaying: replay.isPlaying }";
    let moment = page.until("the answer", answered, &[]);
    assert_eq!(
        moment,
        json!({ "decides": true, "progress": 1, "isPlaying": false })
    );

    // One script presses both buttons, because the replay could end between two clicks.
    page.await_one("button", "Play again");
    let label = page.script(
        "byId('replay-again').click();
         const label = byId('play').textContent;
         byId('play').click();
         return label;",
    );
    assert_eq!(label, "Pause");

    let is_paused = "return scene.flights === replay.steps[0].flights && !replay.isPlaying";
    page.until("the first step", is_paused, &[]);
    assert!(card_text(&page).contains(REASON));
    page.close();
}

#[test]
fn reduced_motion_only_steps_and_the_first_step_gives_nothing_away() {
    let (_up, page) = live_lesson();
    run_experiment(&page, "No");
    page.await_text("step 1 of");

    let card = card_text(&page);
    assert!(card.contains("Your prediction: No"), "{card}");
    assert!(!card.contains(REASON), "{card}");
    let shown = measure(&page, "the values", "return all('#ring .held i').map(name)");
    assert_eq!(shown, json!(vec!["no value"; 5]));
    assert_eq!(page.script("return replay.isPlaying"), false);
    accessibility::check(&page);

    let step_on = "if (document.getElementById('lesson-outcome')) return true;
        document.getElementById('step-on').click();
        return null;";
    page.until("the answer", step_on, &[]);
    page.await_text(REASON);

    page.click("button", "Close the replay");
    page.await_text("The live cluster.");
    close(page);
}

#[test]
fn picture_is_readable_on_a_projector_and_stays_beside_the_question_on_a_phone() {
    let home = Home::new();
    let page = on_projector(&saved_lesson(&home));
    predict(&page, "Yes");

    assert_eq!(measure(&page, "the values", SMALL_TEXTS), json!([]));
    assert_eq!(measure(&page, "the plates", COVERED_PLATES), json!([]));
    assert_eq!(
        measure(&page, "the page", "return all('#time, #story')"),
        json!([])
    );

    page.click("button", "Timeline and events");
    assert_eq!(off_screen(&page, "#ring, #time, #story"), json!([]));
    accessibility::check(&page);

    page.click("button", "Restart this part");
    page.reload();
    page.resize(390, 844);
    assert_eq!(off_screen(&page, "#ring, #lesson legend"), json!([]));

    predict(&page, "Yes");
    assert_eq!(off_screen(&page, "#lesson .primary"), json!([]));
    let spread = "const heights = all('#replay button').map((one) => middle(one).y);
        return Math.max(...heights) - Math.min(...heights) < 8;";
    measure(&page, "one row of buttons", spread);
    accessibility::check(&page);
    page.close();
}

#[test]
fn reload_of_a_saved_lesson_stays_on_its_card() {
    let home = Home::new();
    let page = on_projector(&saved_lesson(&home));
    predict(&page, "Yes");
    go_on(&page);
    page.until("the address", "return location.hash === '#card=2'", &[]);

    page.reload();
    page.await_text("The client writes Bob.");
    page.close();
}

#[test]
fn second_tab_shows_the_same_card_and_can_go_on() {
    let (_up, page) = live_lesson();
    page.await_text("Is Ann acknowledged?");
    let address = page.script("return location.href");

    page.open_tab(address.as_str().expect("an address"));
    let card = predict(&page, "Yes");
    assert!(card.contains(REASON), "{card}");
    close(page);
}

#[test]
fn isolated_raft_node_asks_for_pre_votes_and_is_no_candidate() {
    let (up, page) = still(&["--raft", "--nodes", "3"]);
    up.says(&["put", "x", "1"]);
    up.says(&["wait", "equal"]);
    let leader = page.until("a leader", "return recording.latest.leaders()[0]", &[]);
    let leader = leader.as_str().expect("a node");

    // It has voted for itself in its term, as a real candidate has.
    up.says(&["isolate", leader]);
    let caption =
        "return ring.drawn.get(arguments[0]).caption.textContent === 'ASKS FOR PRE-VOTES'";
    page.until("the caption", caption, &[leader]);

    send(&page, "Get", leader);
    page.await_one("status", &format!("{leader} (asks for pre-votes): x = 1"));
    page.close();
}

#[test]
fn timeouts_that_take_turns_have_one_line_for_each_node() {
    let (_up, page) = still(&["--nodes", "3"]);

    page.script(
        "for (const node of ['node-2', 'node-3', 'node-2', 'node-3']) {
           recording.events.push({ t: recording.last + 1, event: 'election', node, text: 'hears no leader' });
         }",
    );

    page.await_text("node-2 hears no leader (2 times)");
    page.await_text("node-3 hears no leader (2 times)");
    page.close();
}

#[test]
fn student_writes_and_reads_in_a_live_lesson() {
    let (up, page) = live_lesson();
    page.await_text("Is Ann acknowledged?");
    let leader = page.until("a leader", "return recording.latest.leaders()[0]", &[]);

    page.click(
        "button",
        &format!("{}, term", leader.as_str().expect("a node")),
    );
    page.click("button", "Put");
    await_answer(&page, "OK");
    assert_eq!(up.says(&["get", "seat"]), "apple");

    page.click("button", "Get");
    await_answer(&page, "apple");
    accessibility::check(&page);
    close(page);
}
