//! The page on a projector of 1024 × 768.

use serde_json::json;

use crate::accessibility;
use crate::layout::measure;
use crate::support::Up;
use crate::webdriver::{ENTER, Page, SHIFT_ENTER};

/// Returns what is cut off or covered, once the drawing has the size of its box.
const PROBLEMS: &str = "
const [area] = all('#drawing');
if (Number(ring.drawing.getAttribute('width')) !== area.clientWidth) return null;
if (Number(ring.drawing.getAttribute('height')) !== area.clientHeight) return null;

const inner = (one) => new DOMRect(box(one).x + 1, box(one).y + 1, box(one).width - 2, box(one).height - 2);
const labels = all('#ring .pill.flight').filter((one) => one.querySelector('text').textContent);
const parts = [...labels, ...all('#ring :is(.plate, .fault-label rect, .token rect, .log-legend span:not(.slot))')];
const timers = all('#ring .timer');
const boxes = all('main > section, #pace, #queued, #actions, #exchanges span, .log-legend');

const covered = [...pairs([...parts, ...all('#ring .writer')]), ...pairs([...labels, ...timers])]
  .filter(([one, other]) => overlap(inner(one), inner(other)) && !one.contains(other));
const cut = [
  ...[...parts, ...timers].filter((one) => !isInside(inner(one), box(area))),
  ...all('main > section').filter((one) => !isInside(box(one), new DOMRect(0, 0, innerWidth, innerHeight))),
  ...boxes.filter((one) => one.scrollWidth > one.clientWidth + 1),
];
return [...covered.map((pair) => pair.map(name).join(' covers ')), ...cut.map((one) => `${name(one)} is cut`)];
";

fn open_on_projector(up: &Up) -> Page {
    let page = Page::open(&up.says(&["open", "--print"]));

    page.reduce_motion();
    page.resize(1024, 768);
    page
}

#[track_caller]
fn assert_all_visible(page: &Page) {
    assert_eq!(measure(page, "its picture", PROBLEMS), json!([]));
}

#[test]
fn five_nodes_and_twenty_held_messages_cover_nothing() {
    for lang in ["en", "fr"] {
        let up = Up::led_by_node_1(&["--raft", "--nodes=5", "--lang", lang]);
        up.play("time step 100ms; link all --hold; put x apple --no-wait");
        up.play("time expire 2; time expire 3; time expire 4; time expire 5");

        let page = open_on_projector(&up);
        let is_listed = "return all('#queued .on-hold:not(.idle)').length === 20 && all('#actions').length === 1";
        measure(&page, "20 held messages", is_listed);
        assert_all_visible(&page);

        page.press("button", "node-1,", ENTER);
        page.press("button", "node-2,", SHIFT_ENTER);
        page.await_one("heading", "node-1 ↔ node-2");
        assert_all_visible(&page);
        accessibility::check(&page);
        page.close();
    }
}

#[test]
fn legend_and_the_controls_of_a_link_fit_while_time_runs() {
    for options in [["--raft", "--lang=en"], ["--nodes=5", "--lang=fr"]] {
        let up = Up::steady(&options);
        up.play("put x apple");

        let page = open_on_projector(&up);
        page.await_text("put x = apple");
        assert_all_visible(&page);

        page.press("button", "node-1,", ENTER);
        page.press("button", "node-2,", SHIFT_ENTER);
        page.await_one("heading", "node-1 ↔ node-2");
        assert_all_visible(&page);
        page.close();
    }
}

#[test]
fn list_has_the_names_of_cluster_time_and_shows_the_focused_message_in_the_picture() {
    let up = Up::led_by_node_1(&["--raft"]);
    up.play("time step 100ms; put x apple --no-wait; time step 10ms; time expire 2");
    let page = open_on_projector(&up);

    let time = up.json(&["time", "--json"]);
    let messages = time["messages"].as_array().expect("a list");
    for message in messages {
        let [from, to, name] =
            ["from", "to", "text"].map(|field| message[field].as_str().expect("text"));
        page.await_text(name);

        // A key that does nothing gives the row the focus.
        let row = format!("Drop the message from {from} to {to}: {name}");
        page.press("button", &row, "x");

        let is_shown =
            "return document.querySelector('.spotlight text')?.textContent === arguments[0]";
        page.until(
            name,
            is_shown,
            &[&format!("{} · {name}", message["number"])],
        );
    }

    assert!(messages.len() >= 4, "{time}");
    page.close();
}
