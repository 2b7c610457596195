//! The page while clients write all the time.

use serde_json::json;

use crate::layout::{measure, off_screen};
use crate::support::{Up, ask};
use crate::webdriver::Page;
use crate::{accessibility, saved, still};

/// Returns the texts of the timeline's next drawing that begin on the bars of the writes.
const TEXTS_ON_BARS: &str = "
const covering = [];
timeline.pen.fillText = (text, x, y) => x >= GUTTER && y > timeline.height - 26 && covering.push(text);
drawTimeline();
delete timeline.pen.fillText;
return covering;
";

/// Waits for the count of 60 writes. A stall of the machine would part their series, so this takes the pauses out of
/// the recording.
const SERIES_WITHOUT_STALLS: &str = "
const { operations } = recording.run;
if (operations.length < 60) return false;

recording.order();
for (const [at, one] of operations.entries()) one.invoked = operations[0].invoked + at;

return byId('folded').innerText.startsWith('Not listed: 60 operations since ');
";

/// Adds the events of followers that time out one after the other, which need more rows than the list can show.
const LONG_ELECTION: &str = "
for (let term = 2; term < 12; term++) {
  recording.events.push({ t: recording.last, event: 'election', node: 'node-3', text: `hears no leader in term ${term}` });
}
";

fn put_many(url: &str, count: usize) {
    for n in 0..count {
        let (status, ..) = ask(url, "PUT", &format!("/key/k{}", n % 3), b"1");
        assert!((200..300).contains(&status), "{status}");
    }
}

fn control_url(up: &Up) -> String {
    up.state()["control"].as_str().expect("a URL").to_owned()
}

#[test]
fn button_starts_and_stops_the_load_and_needs_the_token() {
    let (up, page) = still(&["--nodes", "3"]);
    page.click("button", "More controls");
    page.click("button", "Start the load");
    page.await_one("button", "Stop the load");
    page.await_text(" operations since ");

    let visitor = Page::open(&control_url(&up));
    visitor.click("button", "More controls");
    visitor.click("button", "Stop the load");
    visitor.await_text("this page cannot inject faults, or control the time or the load");

    page.click("button", "Stop the load");
    page.await_one("status", "the load has stopped");
    visitor.await_one("button", "Start the load");
    visitor.close();
    page.close();

    let page = saved(&up);
    page.await_one("heading", "Saved recording");
    assert_eq!(page.script("return byId('load') === null"), true);
    page.close();
}

#[test]
fn operations_without_a_row_are_counted_and_listed_on_request() {
    let (up, page) = still(&["--nodes", "3"]);
    for key in 0..20 {
        ask(&up.url(1), "PUT", &format!("/key/k{key}"), b"1");
    }

    // With such pauses, they are no series.
    let spread = "const { operations } = recording;
        for (const [at, one] of operations.entries()) one.invoked = operations[0].invoked - 3e6 * at;
        operations.reverse();";
    let has_all = "return recording.operations.length === 20";
    page.until("20 operations", has_all, &[]);
    page.script(spread);
    page.await_text("Not listed: 5 operations since ");

    page.click("button", "List them");
    let rows = "return all('#events .operation').length === 20";
    measure(&page, "a row for each", rows);
    page.close();
}

#[test]
fn kill_and_all_logs_stay_in_sight_under_load_on_a_small_laptop() {
    for nodes in ["3", "5"] {
        let (up, page) = still(&["--nodes", nodes]);
        page.resize(1280, 720);
        page.click("button", "Keys and logs");
        page.click("button", "Kill the leader");
        let is_answered = "return /[^…]$/.test(byId('result').textContent)";
        page.until("the result of the kill", is_answered, &[]);
        page.await_one("heading", "node-2 leads term 2");

        put_many(&up.url(2), 60);
        page.until("60 operations", SERIES_WITHOUT_STALLS, &[]);
        assert_eq!(
            page.script("return byId('events').querySelector('.operation')"),
            json!(null)
        );

        let in_sight = "const kill = all('#events .killed')[0];
            const isInLogs = (name) => isInside(box(name), box(byId('logs')));
            return box(kill).top + 16 <= box(byId('events')).bottom && all('#logs tbody th').every(isInLogs);";
        measure(&page, "the kill and each log", in_sight);

        page.script(LONG_ELECTION);
        page.await_text("hears no leader in term 11");
        measure(&page, "the kill after a long election", in_sight);

        assert_eq!(off_screen(&page, "main > section"), json!([]), "{nodes}");
        assert_eq!(page.script(TEXTS_ON_BARS), json!([]), "{nodes}");
        accessibility::check(&page);
        page.close();
    }
}
