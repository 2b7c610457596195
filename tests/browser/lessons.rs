//! The lessons of `exercise --open` and `exercise --html`.

use std::path::Path;

use serde_json::json;

use crate::accessibility;
use crate::layout::measure;
use crate::student::{
    Seen, card_text, go_on, is_not_too_wide, needs_no_scrolling, predict, work_through,
};
use crate::support::{Home, Up, cluster_in};
use crate::webdriver::{ENTER, Page, TAB};

/// The label of the last button of a live lesson.
const END: &str = "Choose another lesson";

/// The question is the same in each mode, and so are its choices.
const OWN: &str = r#"
name = "</script><b>mine</b>"

[cluster]
write-timeout = "1s"

[[step]]
after = "leader"
say = """
# <img src=x onerror=alert(1)>

No copy leaves the leader. <!-- </script> $& {n}
"""
link = { from = "leader", only = ["replicate"], loss = "100%" }

[step.question]
ask = "Is <i>it</i> acknowledged?"

[[step.question.choice]]
text = "<u>yes</u>"
reply = "done"
why = "The leader waits for no copy."

[[step.question.choice]]
text = "no {choice}"
reply = ["unknown", "refused", "not-leader"]
why = "The leader waits for a majority."

[[step]]
put = { key = "<s>k</s>", value = "v", expect = ["done", "unknown", "refused", "not-leader"] }
"#;

pub fn on_projector(address: &str) -> Page {
    let page = Page::open(address);
    page.resize(1280, 720);
    page.reduce_motion();
    page
}

fn open_lesson(arguments: &[&str]) -> (Up, Page) {
    let (up, address) = Up::exercise(Home::new(), arguments);
    (up, on_projector(&address))
}

/// Between two parts, the page asks a server that has no cluster.
pub fn close(page: Page) {
    page.close_despite("Failed to load resource");
}

fn play_live(arguments: &[&str], last: &str) -> Seen {
    let (_up, page) = open_lesson(arguments);
    let seen = work_through(&page, last, needs_no_scrolling);

    close(page);
    seen
}

pub fn save(home: &Path, arguments: &[&str]) -> String {
    let file = home.join("lesson.html");
    let mut command = cluster_in(home, &["exercise", "--html"]);
    command.arg(&file).args(arguments).assert().success();

    format!("file://{}", file.display())
}

fn write_own(home: &Path) -> String {
    let file = home.join("own.toml");
    std::fs::write(&file, OWN).expect("a file");
    file.display().to_string()
}

#[test]
fn exercise_1_shows_that_raft_refuses_the_write_of_a_single_node() {
    let seen = play_live(&["1"], END);

    seen.has_text("✓ You were right");
    seen.has_text("✗ You predicted");
    assert!(seen.buttons.contains(&"Repeat under Raft".to_owned()));
    seen.has_row(" | lowest-id + async | raft + quorum");
    seen.has_row("Refused writes | none | city = NYC-1");
}

#[test]
fn exercise_2_has_old_reads_without_raft() {
    let seen = play_live(&["2"], END);

    seen.has_row("Stale reads (older than an acknowledged write) | fruit = mango, fruit = apple | none | fruit = apple");
}

#[test]
fn exercise_3_loses_a_write_without_votes_and_leads_to_an_own_node() {
    let seen = play_live(&["3"], END);

    let is_loss = |row: &&String| row.starts_with("Acknowledged, then lost | balance");
    let loss = seen.rows.iter().find(is_loss).expect("a lost write");
    assert!(loss.ends_with("| none"), "{loss}");
    seen.has_text("cluster init");
    seen.has_text("--level votes");
}

#[test]
fn exercise_4_in_french_compares_two_leaders_with_raft() {
    let (_up, page) = open_lesson(&["4", "--lang", "fr"]);

    let seen = work_through(&page, "Choisir une autre leçon", |page| {
        needs_no_scrolling(page);
        let text = page.script("return document.body.innerText").to_string();
        for english in [
            "What happened",
            "You predicted",
            " leads ",
            "follows ",
            "FOLLOWER",
        ] {
            assert!(!text.contains(english), "{english}: {text}");
        }
    });

    assert_eq!(page.script("return document.documentElement.lang"), "fr");
    seen.has_row(" | last-write-wins | siblings | raft + quorum sans check-quorum");
    seen.has_text("Ce que cela signifie");
    close(page);
}

#[test]
fn menu_and_lesson_work_by_keyboard_and_outlive_a_reload() {
    let (_up, page) = open_lesson(&[]);
    page.await_one("heading", "Choose a lesson");
    accessibility::check(&page);

    page.press("button", "Stale read", ENTER);
    page.await_text("Does the leader acknowledge kiwi?");
    page.press("button", "Run the experiment", ENTER);
    page.await_text("First choose your prediction.");
    accessibility::check(&page);

    page.script("document.getElementById('lesson-title').focus()");
    page.type_keys(&[TAB, " ", TAB, ENTER]);
    page.await_text("step 1 of");
    page.reload();
    page.await_text("step 1 of");
    page.press("button", "Skip to the result", ENTER);
    page.await_text("✗ You predicted: No: it waits for that follower");
    page.await_text("What happened: Yes, although one replica lacks it");
    page.reload();
    page.await_text("What happened: Yes, although one replica lacks it");
    accessibility::check(&page);

    page.press("button", "Next", ENTER);
    page.await_text("What does the follower return?");
    page.type_keys(&[TAB, " ", TAB, ENTER]);
    page.await_text("step 1 of");
    page.press("button", "Skip to the result", ENTER);
    page.await_text("What happened: apple, the old value");
    page.type_keys(&[TAB, ENTER]);
    page.await_one("heading", "Heal the link");

    page.click("button", "Menu");
    page.await_one("heading", "Choose a lesson");
    close(page);
}

#[test]
fn own_command_changes_the_right_choice_and_the_part_can_begin_again() {
    let (up, page) = open_lesson(&["stale-read"]);
    predict(&page, "Yes");
    go_on(&page);
    page.await_text("What does the follower return?");

    up.says(&["heal"]);
    up.says(&["wait", "equal"]);
    let card = predict(&page, "apple");
    assert!(card.contains("What happened: kiwi"), "{card}");
    assert!(
        card.contains("You have changed the cluster yourself"),
        "{card}"
    );
    assert!(!card.contains("this is a stale read"), "{card}");

    page.click("button", "Restart this part");
    predict(&page, "Yes");
    go_on(&page);
    let card = predict(&page, "apple");
    assert!(card.contains("✓ You were right: apple"), "{card}");
    close(page);
}

#[test]
fn click_on_a_node_does_not_end_the_lesson() {
    let (_up, page) = open_lesson(&["split-brain"]);
    page.await_text("What does this leader do with the write?");

    for node in ["node-2", "node-3"] {
        page.click("button", &format!("{node}, term 1, FOLLOWER"));
        page.click("button", "Kill and wipe");
        page.await_one("button", &format!("{node}, term"));
        page.await_one("button", "Revive");
    }
    let card = predict(&page, "It acknowledges the write");

    assert!(card.contains("✓ You were right: It acknowledges"), "{card}");
    assert!(card.contains("cluster kill node-2"), "{card}");
    page.await_one("button", "Restart this part");
    close(page);
}

#[test]
fn saved_lesson_has_both_runs_and_works_on_a_phone() {
    let home = Home::new();
    let address = save(home.path(), &["lost-write"]);
    let page = on_projector(&address);
    page.resize(390, 844);

    page.await_text("Does the leader acknowledge Ann?");
    let before = page.script("return document.body.innerText").to_string();
    assert!(!before.contains("\\\"Ann\\\""), "{before}");
    accessibility::check(&page);

    let seen = work_through(&page, "Restart the lesson", is_not_too_wide);
    seen.has_row("Acknowledged, then lost | demo-owner = Ann | none");
    seen.has_text("✓ You were right: Yes, although no follower has it");
    seen.has_text("✗ You predicted: Yes, although no follower has it");
    accessibility::check(&page);

    let requests = page.script("return performance.getEntriesByType('resource').length");
    assert_eq!(requests, 0);
    page.close();
}

#[test]
fn text_of_a_teacher_stays_text_and_the_mode_decides_the_answer() {
    let home = Home::new();
    let file = write_own(home.path());
    let saved = save(home.path(), &[&file]);
    let (_up, live) = Up::exercise(home, &[&file]);

    for address in [saved, live] {
        let page = on_projector(&address);
        page.await_text("Is <i>it</i> acknowledged?");
        let card = card_text(&page);
        for text in [
            "</script><b>mine</b>",
            "<img src=x",
            "<!-- </script> $& {n}",
        ] {
            assert!(card.contains(text), "{card}");
        }

        let card = predict(&page, "<u>yes</u>");
        assert!(card.contains("✓ You were right: <u>yes</u>"), "{card}");
        let elements =
            page.script("return document.querySelectorAll('img, u, #lesson :is(i, s)').length");
        assert_eq!(elements, json!(0));

        go_on(&page);
        let card = predict(&page, "<u>yes</u>");
        assert!(card.contains("What happened: no {choice}"), "{card}");
        close(page);
    }
}

#[test]
fn experiment_says_that_its_cluster_has_ended() {
    let (up, page) = open_lesson(&["stale-read"]);
    predict(&page, "Yes");
    go_on(&page);
    page.await_text("What does the follower return?");

    let history = "return performance.getEntriesByType('resource').some(({ name }) => name.endsWith('/api/history'))";
    assert_eq!(page.script(history), false);

    drop(up);
    page.click("radio", "apple");
    page.click("button", "Run the experiment");
    page.await_text("The cluster is not responding. If it has ended");
    close(page);
}

#[test]
fn small_phone_shows_the_right_answer_and_the_terms_also_after_a_reload() {
    let home = Home::new();
    let page = on_projector(&format!("{}#card=5", save(home.path(), &["stale-read"])));
    page.resize(360, 640);

    page.await_text("What does the follower return?");
    let headline = page.script("return byId('headline').textContent");
    assert!(!headline.to_string().contains("stopped"), "{headline}");

    predict(&page, "kiwi");
    page.reload();
    page.await_text("✗ You predicted: kiwi");

    let covered = "const [answer] = all('#lesson .right b');
        const labels = all('#ring .token rect').map(box);
        const hidden = all('#ring .term').filter((term) => labels.some((label) => overlap(label, box(term))));
        return labels.length > 0 && [answer.contains(document.elementFromPoint(middle(answer).x, middle(answer).y)), hidden.length];";
    assert_eq!(measure(&page, "the answer", covered), json!([true, 0]));
    page.close();
}
