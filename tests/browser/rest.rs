//! A page draws nothing while nothing changes, and what it then shows is up to date.

use serde_json::json;

use crate::lessons::{on_projector, save};
use crate::support::{Home, Up, cluster_in};
use crate::webdriver::{HOME, Page};
use crate::{saved, still};

/// Holds once the page has asked for no frame and drawn no part during 100 frames of the browser. The polls of a live
/// page come more often than that.
const IS_AT_REST: &str = "
if (!window.calm) {
  window.calm = { frames: 0 };
  const counted = (draw) => (...given) => {
    calm.frames = 0;
    draw(...given);
  };

  frameLoop.draw = counted(frameLoop.draw);
  for (const turn of turns) turn.draw = counted(turn.draw);
}
return ++calm.frames > 100;
";

/// Draws all parts again, and returns the tags that this has changed.
const OUTDATED_TAGS: &str = r#"
const tags = () => {
  const markup = byId("stage").outerHTML + byId("messages").outerHTML;
  const pixels = timeline.canvas.checkVisibility() ? timeline.canvas.toDataURL() : "";

  // The end of a live timeline follows the real time, also while it is hidden.
  return [...markup.replace(/aria-valuemax="\d+"/, "").split("<"), document.body.className, location.hash, pixels];
};

const before = tags();
drawnChoice = "another";
diagram.followDue = 0;
addressDue = 0;
frame(performance.now());

return tags().filter((tag, at) => tag !== before[at]).slice(0, 5);
"#;

#[track_caller]
fn assert_rests_up_to_date(page: &Page) {
    page.until("a picture", "return hasPicture", &[]);
    page.until("a picture at rest", IS_AT_REST, &[]);

    assert_eq!(page.script(OUTDATED_TAGS), json!([]));
    page.script("calm.frames = 0");
}

#[test]
fn saved_page_draws_only_after_a_change() {
    let home = Home::new();
    let file = home.path().join("run.html");
    let run = ["chaos", "--sim", "--up=--raft", "--seed=1", "--for=5s"];
    let mut chaos = cluster_in(home.path(), &run);
    chaos.arg("--html").arg(&file).assert().success();

    let page = Page::open(&format!("file://{}", file.display()));
    assert_rests_up_to_date(&page);

    // The second change comes before the address may be written again.
    page.press("slider", "Moment", HOME);
    page.click("button", "Next");
    page.click("button", "Keys and logs");
    assert_rests_up_to_date(&page);

    let dark = json!({ "name": "prefers-color-scheme", "value": "dark" });
    page.chromium("Emulation.setEmulatedMedia", json!({ "features": [dark] }));
    assert_rests_up_to_date(&page);

    page.resize(1000, 700);
    assert_rests_up_to_date(&page);
    page.close();
}

#[test]
fn paused_replay_finishes_its_step_and_rests() {
    let up = Up::stopped(&[]);
    up.play("kill leader; time step --until leader");
    let page = saved(&up);
    page.chromium("Emulation.setEmulatedMedia", json!({ "features": [] }));

    page.click("button", "Replay the election");
    page.click("button", "Forward");
    assert_rests_up_to_date(&page);

    assert_eq!(page.script("return scene.progress"), 1);
    page.close();
}

#[test]
fn saved_lesson_rests_before_and_after_its_experiment() {
    let home = Home::new();
    let page = on_projector(&save(home.path(), &["stale-read"]));
    assert_rests_up_to_date(&page);

    page.script("lesson.send({ do: 'act', prediction: 0 })");
    assert_rests_up_to_date(&page);
    page.close();
}

#[test]
fn live_page_rests_while_time_is_stopped_and_follows_each_command() {
    let up = Up::stopped(&[]);
    let page = Page::open(&up.says(&["open", "--print"]));

    // A wider window also has the timeline, which grows with the real time.
    page.resize(1100, 800);
    page.await_one("heading", "Actions");
    page.click("button", "Diagram");
    assert_rests_up_to_date(&page);

    up.play("put name Alice; time step --until equal");
    page.await_text("Alice");
    assert_rests_up_to_date(&page);

    page.click("button", "Put");
    page.await_text("apple");
    assert_rests_up_to_date(&page);

    page.click("button", "Timeline");
    let later = page.script("return String(present() + 500_000)");
    let has_grown = "return timeline.end > Number(arguments[0])";
    page.until(
        "a longer timeline",
        has_grown,
        &[later.as_str().expect("a time")],
    );
    page.close();
}

#[test]
fn live_page_rests_once_its_cluster_has_ended() {
    let (up, page) = still(&[]);

    up.says(&["down"]);
    page.await_text("the cluster is not responding");

    assert_rests_up_to_date(&page);
    page.close_despite("net::ERR_");
}
