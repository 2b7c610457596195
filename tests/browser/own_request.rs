//! What the live picture shows of a user's requests, without a replay.

use serde_json::json;

use crate::layout::measure;
use crate::webdriver::Page;
use crate::{accessibility, live, still};

/// Stops the page's clock, and presses Put. So the request cannot arrive before the recording has it.
const PUT_WITH_STOPPED_CLOCK: &str = "
window.clock = performance.now();
window.links = new Set();
performance.now = () => clock;
document.querySelector('[value=put]').click();
";

const IS_RECORDED: &str = "
const { operation, exchange } = clientForm.requests[0];
const flights = operation ? travelSteps(recording, operation).flatMap((step) => step.flights) : [];
return exchange.answer !== null && flights.filter((one) => one.label === 'x = apple').length === 2;
";

/// Moves the clock on, and returns the links on which messages were drawn until the picture stood still.
const TRAVELLED_LINKS: &str = "
do {
  drawRing(null, present());
  for (const { dataset } of document.querySelectorAll('#ring [data-from]')) links.add(`${dataset.from} > ${dataset.to}`);
  clock += 100;
} while (ring.isMoving);
return [...links].sort();
";

pub fn send(page: &Page, button: &str, node: &str) {
    page.script(&format!(
        "document.querySelector('[name=node]').value = '{node}'"
    ));
    page.click("button", button);
}

#[track_caller]
pub fn await_answer(page: &Page, answer: &str) {
    let is_shown = "return document.querySelector('.exchange:last-child > :last-child')?.textContent === arguments[0]";
    page.until(answer, is_shown, &[answer]);
}

#[test]
fn write_travels_with_its_answer_and_copies_and_is_not_called_committed() {
    let (up, page) = live();
    up.says(&["put", "x", "0"]);
    measure(
        &page,
        "each value",
        "return all('#ring .value').length === 3",
    );

    page.script(PUT_WITH_STOPPED_CLOCK);
    page.until("the recorded write", IS_RECORDED, &[]);
    page.await_text("— slow motion");
    page.await_text("use “Stop time” before Put");

    let links = [
        "a client > node-1",
        "node-1 > a client",
        "node-1 > node-2",
        "node-1 > node-3",
    ];
    assert_eq!(page.script(TRAVELLED_LINKS), json!(links));
    assert_eq!(page.script("return replay.isOpen"), false);
    await_answer(&page, "OK");

    page.click("button", "Keys and logs");
    page.click("button", "Legend");
    measure(&page, "the logs", "return all('#logs .entry').length === 6");
    assert_eq!(
        page.script("return byId('stage').innerHTML.includes('committed')"),
        false
    );
    page.close();
}

#[test]
fn client_is_seen_to_wait_until_its_answer_comes() {
    let (_up, page) = still(&["--nodes", "3"]);
    page.script(
        "const real = window.fetch;
         const held = new Promise((resolve) => (window.release = resolve));
         window.fetch = (url, options) => (options?.method === 'PUT' ? held.then(() => real(url, { ...options, signal: null })) : real(url, options));",
    );

    page.click("button", "Put");
    await_answer(&page, "waiting …");
    let tokens = measure(&page, "the request", "return all('#ring .token').map(name)");
    assert_eq!(tokens, json!(["put x = apple"]));
    accessibility::check(&page);

    page.script("release()");
    await_answer(&page, "OK");
    page.close();
}

#[test]
fn stale_answer_is_marked_and_long_values_show_where_they_differ() {
    let (up, page) = still(&["--nodes", "3"]);
    up.says(&["put", "x", r#"{"name":"Alice Martin","age":30}"#]);
    up.says(&["wait", "equal"]);
    up.says(&[
        "link",
        "leader",
        "node-3",
        "--only=replicate",
        "--loss=100%",
    ]);
    up.says(&["put", "x", r#"{"name":"Alice Martin","age":31}"#]);

    send(&page, "Get", "node-3");

    page.await_text("⚠ stale");
    let ends =
        "const whole = all('#ring .value').filter((one) => one.scrollWidth <= one.clientWidth);
        return whole.map((one) => name(one).slice(-3)).join() === '31},31},30}';";
    measure(&page, "the ends of the values", ends);
    measure(
        &page,
        "the dropped copy",
        "return all('#ring .token.lost').length === 1",
    );
    accessibility::check(&page);
    page.close();
}

#[test]
fn entry_without_effect_is_marked_in_the_boxes_and_in_the_table() {
    let (_up, page) = still(&["--raft", "--nodes", "3"]);

    page.click("button", "More controls");
    page.click("button", "Delete");
    measure(&page, "the marks", "return all('#ring .void').length === 3");
    accessibility::check(&page);

    page.click("button", "Keys and logs");
    measure(&page, "the marks", "return all('#logs .void').length === 3");
    accessibility::check(&page);
    page.close();
}

#[test]
fn write_without_a_leader_gets_its_own_line() {
    let (up, page) = still(&["--nodes", "1"]);
    page.click("button", "Put");
    await_answer(&page, "OK");

    up.says(&["kill", "node-1"]);
    page.await_one("button", "node-1, term 1, KILLED");
    page.click("button", "Put");
    await_answer(&page, "no leader");
    page.close();
}

#[test]
fn retry_after_a_lost_answer_takes_effect_once() {
    let (_up, page) = still(&["--raft", "--nodes", "3"]);
    page.script(
        "const real = window.fetch;
         window.fetch = async (url, options) => {
           const response = await real(url, options);
           if (options?.method !== 'PUT') return response;

           window.fetch = real;
           throw new TypeError('Failed to fetch');
         };",
    );

    page.click("button", "Put");
    page.await_one("button", "Retry");
    assert_eq!(page.script("return clientForm.fields.value.value"), "apple");

    page.click("button", "Retry");
    measure(&page, "the marks", "return all('#ring .void').length === 3");
    let has_counted = "return clientForm.fields.value.value === 'pear'";
    page.until("the next value", has_counted, &[]);
    page.close();
}
