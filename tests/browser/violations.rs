//! The page says that a cluster is unsafe, and names each violation of a safety property.

use crate::diagrams::download_svg;
use crate::support::{Up, assert_has_all};
use crate::webdriver::Page;
use crate::{accessibility, saved};

const WARNING: &str =
    "this cluster is unsafe: without election-restriction, a voter ignores the candidate's log";
const LACKS_X: &str = "violates Leader Completeness: it was elected in term 2 without entry 2 of term 1 (x = 1), \
    which node-1 committed in term 1";

/// Returns a cluster in which the next step elects node-2, although it lacks the committed write `x = 1`.
fn before_stale_leader(language: &str) -> Up {
    let flags = "--raft --no-pre-vote --no-check-quorum --without election-restriction --lang";
    let up = Up::led_by_node_1(&Vec::from_iter(flags.split(' ').chain([language])));

    up.play("time step --until equal; isolate 2; put x 1 --no-wait; time step 40ms");
    up.play("kill 1; heal; time expire 2");
    up
}

fn await_in_header(page: &Page, count: usize) {
    let has_count = "return document.querySelectorAll('#violations p').length === +arguments[0]";

    page.until("the violations", has_count, &[&count.to_string()]);
}

#[test]
fn live_page_follows_a_violation_back_and_forward_and_a_saved_page_keeps_it() {
    let up = before_stale_leader("en");
    let live = Page::open(&up.says(&["open", "--print"]));
    live.await_text(WARNING);
    await_in_header(&live, 0);

    up.play("time step --until 2=leader");
    live.await_text(&format!("✗ node-2 {LACKS_X}"));
    live.await_text(&format!("node-2 ✗ {LACKS_X}"));
    accessibility::check(&live);

    live.click("button", "Go back");
    await_in_header(&live, 0);
    up.play("time forward; time step 100ms");
    await_in_header(&live, 2);
    live.close();

    let page = saved(&up);
    await_in_header(&page, 2);

    let (_, texts) = download_svg(&page);
    let texts = texts.replace("-\n", "-").replace('\n', " ");
    let words = Vec::from_iter(texts.split_whitespace()).join(" ");
    assert_has_all(&words, &[WARNING, LACKS_X, "violates State Machine Safety"]);
    page.close();
}

#[test]
fn french_page_has_the_warning_and_the_violation_in_french() {
    let up = before_stale_leader("fr");
    up.play("time step --until 2=leader");

    let page = saved(&up);
    page.await_text("sans election-restriction, un votant ignore le journal du candidat");
    page.await_text("✗ node-2 viole la propriété Leader Completeness");
    page.close();
}
