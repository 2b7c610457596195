//! The geometry of the page.

use serde_json::json;

use crate::support::Up;
use crate::webdriver::Page;
use crate::{accessibility, still};

const HELPERS: &str = "
const all = (selector) => [...document.querySelectorAll(selector)].filter((one) => one.checkVisibility());
const box = (one) => one.getBoundingClientRect();
const middle = (one) => ({ x: box(one).x + box(one).width / 2, y: box(one).y + box(one).height / 2 });
const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
const isInside = (a, b) => a.left >= b.left && a.right <= b.right && a.top >= b.top && a.bottom <= b.bottom;
const pairs = (items) => items.flatMap((one, at) => items.slice(at + 1).map((other) => [one, other]));
const name = (one) => one.id || one.textContent;
";

/// Returns what is covered or cut, once the drawing has the size of the window.
const PROBLEMS: &str = "
const [area] = all('#drawing');
if (ring.size.width !== area.clientWidth || Math.abs(ring.drawing.getAttribute('width') - area.clientWidth) + Math.abs(ring.drawing.getAttribute('height') - area.clientHeight) > 0) return null;
const problems = [];
const nodeParts = all('#ring :is(.plate, .detail, .writer)');
for (const [one, other] of [...pairs(all('header, section')), ...pairs(nodeParts)]) {
  const isOwn = one.parentNode === other.parentNode && one.closest('.node');
  if (!isOwn && overlap(box(one), box(other))) problems.push(`${name(one)} covers ${name(other)}`);
}
const within = (selector, outer) => problems.push(...all(selector).filter((one) => !isInside(box(one), outer)).map((one) => `${name(one)} is cut`));
within('main > section', new DOMRect(0, 0, innerWidth, innerHeight));
within('#ring .node', box(area));
within('#logs tbody th', box(byId('logs')));
return problems;
";

const SHARE_OF_WINDOW: &str = "
const { width, height } = box(byId('ring'));
return (width * height) / (innerWidth * innerHeight);
";

/// Returns the least height of a name or value in pixels, once each node shows its value.
const LEAST_FONT: &str = "
const size = (one) => parseFloat(getComputedStyle(one).fontSize) * (one.closest('svg') ? ring.frame.zoom : 1);
const texts = all('#ring :is(.name, .value, .slot b, .exchange b)');
return all('#ring .value').length === ring.drawn.size && Math.min(...texts.map(size));
";

/// Returns the nodes on the left of the line of a partition, and how many nodes and links touch the line.
const SIDES: &str = "
const lines = all('#ring .border');
if (lines.length !== 1) return null;
const left = all('#ring .node').filter((one) => box(one).right < box(lines[0]).left).map((one) => one.querySelector('.name').textContent);
const touching = all('#ring :is(.node, .link)').filter((one) => box(one).left <= box(lines[0]).right && box(one).right >= box(lines[0]).left);
return [left.sort(), touching.length];
";

/// Returns the texts that the frame of a node crosses, or would cross if the node were selected.
const CROSSED_TEXTS: &str = "
const grown = ({ x, y, width, height }, by) => new DOMRect(x - by, y - by, width + 2 * by, height + 2 * by);
const texts = all('#ring .node :is(text, .held > *, .slot > *)').filter((one) => one.textContent);
return all('#ring .halo').flatMap((halo) => {
  const reach = (parseFloat(getComputedStyle(halo).strokeWidth) / 2) * ring.frame.zoom;
  const [outer, inner] = [grown(box(halo), reach), grown(box(halo), -reach)];
  return texts.filter((one) => overlap(box(one), outer) && !isInside(box(one), inner)).map(name);
});
";

#[track_caller]
pub fn measure(page: &Page, what: &str, script: &str) -> serde_json::Value {
    page.until(what, &format!("{HELPERS}{script}"), &[])
}

#[test]
fn picture_has_half_of_a_projector_and_shows_the_value_of_each_node() {
    for (nodes, pixels) in [("3", 18.0), ("5", 18.0), ("9", 16.0), ("25", 14.0)] {
        let (up, page) = still(&["--nodes", nodes]);
        page.resize(1280, 720);
        up.says(&["put", "seat", "Ann"]);
        measure(&page, "each value", LEAST_FONT);

        assert_eq!(measure(&page, "its ring", PROBLEMS), json!([]), "{nodes}");

        let font = measure(&page, "each value", LEAST_FONT);
        assert!(font.as_f64() >= Some(pixels), "{nodes} nodes: {font} px");

        let share = measure(&page, "the picture", SHARE_OF_WINDOW);
        assert!(share.as_f64() >= Some(0.5), "{nodes} nodes: {share}");
        accessibility::check(&page);
        page.close();
    }
}

#[test]
fn nodes_keep_their_sides_in_a_partition() {
    let (up, page) = still(&["--nodes", "3"]);
    let sides = "const x = (id) => middle(ring.drawn.get(id).group).x;
        return all('#ring .border').length === 1 && [x('node-3') < x('node-2')];";

    for node in ["node-1", "node-2", "node-3"] {
        up.says(&["isolate", node]);
        assert_eq!(measure(&page, "a line", sides), json!([true]), "{node}");

        up.says(&["heal"]);
        measure(&page, "no line", "return all('#ring .border').length === 0");
    }
    page.close();
}

#[test]
fn five_nodes_and_their_tables_cover_nothing() {
    let (up, page) = still(&["--nodes", "5"]);
    up.says(&["put", "a-rather-long-key", "1"]);
    page.click("button", "Keys and logs");
    for (width, height) in [(1280, 800), (1920, 1080)] {
        page.resize(width, height);
        let whole = "return all('#logs td span').filter((one) => one.textContent === 'a-rather-long-key').length === 5";
        measure(&page, "the whole key in each log", whole);
        assert_eq!(measure(&page, "its ring", PROBLEMS), json!([]), "{width}");
    }
    let start = page.script("return timeline.end - timeline.span - recording.first");
    assert!(start.as_f64().expect("a time") < 1.0, "{start}");
    up.says(&["partition", "node-1,node-4"]);
    let sides = measure(&page, "one line", SIDES);
    assert_eq!(sides, json!([["node-1", "node-4"], 0]));
    page.close();
}

#[test]
fn partition_of_25_nodes_is_one_line_between_two_groups() {
    let (up, page) = still(&["--nodes", "25"]);
    up.says(&["partition", "node-1,node-14,node-20,node-23"]);
    let sides = measure(&page, "one line", SIDES);
    assert_eq!(
        sides,
        json!([["node-1", "node-14", "node-20", "node-23"], 0])
    );
    page.close();
}

/// Returns the elements of `selector` that the user sees only after scrolling.
pub fn off_screen(page: &Page, selector: &str) -> serde_json::Value {
    let script = format!(
        "const found = all('{selector}');
         const screen = new DOMRect(0, -scrollY, innerWidth, innerHeight);
         return found.length > 0 && found.filter((one) => !isInside(box(one), screen)).map(name);"
    );
    measure(page, selector, &script)
}

#[test]
fn page_fits_a_small_laptop_and_the_actions_of_a_node_fit_a_phone() {
    let stores: [&[&str]; 2] = [&["--nodes", "5", "--raft"], &["--leaders", "2"]];
    for options in stores {
        let up = Up::steady(options);
        let page = Page::open(&up.says(&["open", "--print"]));
        page.reduce_motion();
        page.resize(1280, 720);
        up.says(&["put", "color", "red"]);
        page.await_text("put color");

        // Its result is the longest text of the panel.
        page.click("button", "Isolate the leader");
        let answered = "return /[^…]$/.test(all('#result')[0].textContent)";
        measure(&page, "the effect of the fault", answered);
        let cut = off_screen(&page, "main > section");
        assert_eq!(cut, json!([]), "{options:?}");
        page.click("button", "Heal all faults");
        page.await_one("status", "Heal all faults: done");

        page.resize(390, 844);
        page.click("button", "node-4");
        page.await_one("button", "Kill and wipe disk");
        let cut = off_screen(&page, "#ring, #choices button");
        assert_eq!(cut, json!([]), "{options:?}");
        let width = page.script("return document.documentElement.scrollWidth - innerWidth");
        assert!(width.as_i64().expect("a width") <= 0, "{options:?}");
        accessibility::check(&page);
        page.close();
    }
}

#[test]
fn frame_of_a_selected_node_crosses_no_text() {
    for nodes in ["3", "9"] {
        let up = Up::seeded(&["--raft", "--nodes", nodes], 7);
        up.says(&["time", "step", "--until", "leader"]);
        up.says(&["isolate", "node-1"]);
        up.says(&["time", "step", "1s"]);

        let page = Page::open(&up.says(&["open", "--print"]));
        page.reduce_motion();
        let has_note = "return byId('drawing').textContent.includes('pre-votes, needs')";
        page.until("the count of votes", has_note, &[]);

        for (width, height) in [(1280, 720), (1920, 1080)] {
            page.resize(width, height);
            measure(&page, "its ring", PROBLEMS);

            let crossed = measure(&page, "the frames", CROSSED_TEXTS);
            assert_eq!(crossed, json!([]), "{nodes} nodes at {width}");
        }
        page.close();
    }
}
