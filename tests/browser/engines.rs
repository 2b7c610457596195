//! The live page of a real engine.

use crate::live;
use crate::own_request::await_answer;
use crate::support::Up;
use crate::webdriver::{ENTER, Page, SHIFT_ENTER};

#[test]
fn page_of_redis_writes_through_the_gateway_and_invents_nothing() {
    let up = Up::start(&["--engine", "redis"]);
    let page = Page::open(&up.says(&["open", "--print"]));
    page.await_one("heading", "node-1 leads");
    page.click("button", "Put");
    page.await_one("status", "node-1 acknowledged: x = \"apple\"");
    await_answer(&page, "OK");
    assert_eq!(up.says(&["get", "x"]), "apple");
    page.click("button", "Get");
    page.await_text("get x → \"apple\"");
    page.press("button", "node-1, LEADER, 1 key", ENTER);
    page.press("button", "node-2, FOLLOWER, 1 key", SHIFT_ENTER);
    page.await_one("button", "Cut the link");
    let text = page.script("return document.body.innerText;").to_string();
    for absent in [
        "50% packet loss",
        "Split brain",
        "lowest-id",
        "term",
        "index",
        "linearizable",
    ] {
        assert!(!text.contains(absent), "{absent}: {text}");
    }
    page.click("button", "Back");
    page.click("button", "Isolate the leader");
    page.await_one("heading", "2 leaders");
    page.close();
}

#[test]
fn sites_are_drawn_as_groups_and_only_two_leaders_of_one_site_are_a_split() {
    let up = Up::start(&["--nodes", "4", "--leaders", "2", "--election-timeout", "2s"]);
    let page = Page::open(&up.says(&["open", "--print"]));
    page.await_one("heading", "node-1 leads site 1, node-3 leads site 2");
    page.click("button", "Partition the sites");
    crate::support::await_that("a line parts the sites", || {
        page.script("return document.querySelectorAll('#ring .border').length;") == 1
    });
    let drawn = page.script(
        "const isIn = (box, { x, y }) => box.left < x && x < box.right && box.top < y && y < box.bottom;
         const members = (site) => [...document.querySelectorAll('#ring .name')]
           .filter((name) => isIn(site.getBoundingClientRect(), name.getBoundingClientRect()));
         const sites = [...document.querySelectorAll('.site')].map((site) => [site, ...members(site)].map((one) => one.textContent));
         return [sites, document.querySelectorAll('#ring .border').length, document.querySelectorAll('h1.bad, #ring .old').length];",
    );
    let sites = serde_json::json!([
        ["site 1", "node-1", "node-2"],
        ["site 2", "node-3", "node-4"]
    ]);
    assert_eq!(drawn, serde_json::json!([sites, 1, 0]));
    up.says(&["cut", "node-1", "node-2"]);
    page.await_one("heading", "site 1 is split between ");
    page.close();
}

#[test]
fn read_shows_its_siblings() {
    let (_up, page) = live();
    page.script(
        "const real = window.fetch;
         const siblings = async () => Response.json({ value: 'a', siblings: ['a', 2] });
         window.fetch = (url, options) => (String(url).includes('/key/') ? siblings() : real(url, options));",
    );
    page.click("button", "Get");
    page.await_one("status", r#"node-1: x has 2 siblings: "a", 2"#);
    page.close();
}

/// The probe of an engine may or may not forget the term of a dead node, so the test adds that record itself.
#[test]
fn one_kill_is_shown_once_although_a_probe_forgets_the_term() {
    let (_up, page) = live();
    page.click("button", "Kill the leader");
    page.await_one("heading", "node-2 leads term 2");
    let forget = "const view = { node: 'node-1', changes: { role: null, term: null } };
        recording.add(JSON.stringify({ t: recording.last + 1, view }));
        return String(recording.last);";
    let t = page.script(forget);
    let is_drawn = "return timeline.end > Number(arguments[0])";
    page.until("the record", is_drawn, &[t.as_str().expect("a time")]);
    page.click("button", "More controls");
    page.click("button", "Table");
    for id in ["periods", "events"] {
        let text = page.script(&format!("return document.getElementById('{id}').innerText"));
        assert_eq!(text.to_string().matches("killed").count(), 1, "{text}");
    }
    page.close();
}
