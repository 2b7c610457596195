//! The terminal, the JSON and the page of a chaos run agree on its lost writes, live and simulated.

use serde_json::Value;

use crate::saved;
use crate::support::{Home, Up, cluster_in};
use crate::webdriver::Page;

/// Each of these modes loses the writes of an isolated leader.
const MODES: [&str; 3] = [
    "--election lowest-id --replication async",
    "--election bully --replication async",
    "--election raft --replication async",
];

const END: &str = "\u{e010}";

/// Returns the texts of the page that have counts. "Why?" groups the writes by cause only if it cannot show all at once.
const COUNTS: &str = "
const texts = (selector) => [...document.querySelectorAll(selector)].map((one) => one.textContent);
return {
  header: texts('#lost')[0],
  report: texts('#report .measured')[0],
  groups: texts('#causes b'),
  stories: texts('#latest-losses h3').length,
  why: texts('#why-lost')[0],
  offersCommand: document.getElementById('lost-command').checkVisibility(),
};";

fn text(value: &Value) -> &str {
    value.as_str().expect("text")
}

/// Reads the last number before `noun`.
fn count_before(text: &str, noun: &str) -> u64 {
    let (before, _) = text.split_once(noun).expect("a count");
    let number = before.split_whitespace().next_back().expect("a number");
    number.replace(',', "").parse().expect("a number")
}

/// Runs chaos, checks all its counts, and returns the number of lost writes.
fn assert_one_count(mode: &str, options: &[&str]) -> u64 {
    let home = Home::new();
    let file = home.path().join("run.html");
    let path = file.to_str().expect("text");
    let up = format!("--nodes 3 --heartbeat 50ms --election-timeout 300ms {mode}");

    let mut chaos = cluster_in(home.path(), &["chaos", "--json", "--html", path]);
    let output = chaos.args(["--up", &up]).args(options).output();
    let report: Value = serde_json::from_slice(&output.expect("a run").stdout).expect("JSON");
    let lost = report["lost"].as_u64().expect("a count");

    let causes = report["lossCauses"].as_array().expect("causes");
    let counts = causes.iter().filter_map(|cause| cause["count"].as_u64());
    assert_eq!(counts.sum::<u64>(), lost, "{report:#}");

    // A stall of the machine is not recorded, so only a simulated run must decide each cause.
    let is_unknown = |cause: &Value| cause["cause"]["kind"] == "unknown";
    assert!(report["simulated"] == false || !causes.iter().any(is_unknown));

    let page = Page::open(&format!("file://{path}"));
    page.press("slider", "Moment", END);
    if lost > 0 {
        assert_page_counts(&page, lost);
    } else {
        assert_eq!(page.script(COUNTS)["header"], "");
    }
    page.close();

    lost
}

fn assert_page_counts(page: &Page, lost: u64) {
    let has_count = "const header = document.getElementById('lost').textContent;
        return header.replaceAll(',', '').startsWith(`✗ ${arguments[0]} `);";
    page.until("the count in the header", has_count, &[&lost.to_string()]);
    page.click("button", "Why?");
    let shown = page.script(COUNTS);

    // The page quotes the lines of the terminal.
    assert_eq!(count_before(text(&shown["report"]), "of them lost"), lost);

    let groups = shown["groups"].as_array().expect("groups");
    let counts = groups.iter().map(|one| count_before(text(one), "write"));
    if groups.is_empty() {
        assert_eq!(shown["stories"], lost);
    } else {
        assert_eq!(counts.sum::<u64>(), lost, "{shown:#}");
    }

    assert!(!text(&shown["why"]).contains("unknown causes"), "{shown:#}");
    assert_eq!(shown["offersCommand"], false);
}

#[test]
fn simulated_chaos_has_one_count_of_lost_writes_and_a_cause_for_each() {
    for mode in MODES {
        let run = ["--sim", "--seed=3", "--for=6s", "--rate=100"];
        let faults = ["--faults=partition,crash", "--target=leader"];

        assert!(assert_one_count(mode, &[&run[..], &faults].concat()) > 0);
    }
}

/// How many writes a live run loses depends on the machine.
#[test]
fn live_chaos_has_one_count_of_lost_writes_and_a_cause_for_each() {
    let run = ["--seed=3", "--for=5s", "--rate=50"];
    let options = [&run[..], &["--faults=partition", "--target=leader"]].concat();

    let counts = MODES.map(|mode| assert_one_count(mode, &options));
    assert!(counts.iter().sum::<u64>() > 0);
}

#[test]
fn why_begins_with_the_loss_in_the_picture_and_leads_to_the_others() {
    let up = Up::stopped(&[]);
    let page = Page::open(&up.says(&["open", "--print"]));
    up.play("isolate node-1; time step --until 2=leader");
    for key in ["a", "b", "c", "d", "e"] {
        up.play(&format!("put {key} 1 --to node-1"));
    }
    up.play("put b 2 --to node-2; heal; time step --until leader equal");

    page.await_one("status", "✗ 5 acknowledged writes lost");
    page.click("button", "Why?");
    page.await_text("after node-2 had become leader (isolate-1");
    page.await_text("More lost writes");

    let first = page.script("return document.querySelector('#latest-losses h3').textContent");
    assert_eq!(first, "✗ b = 1 is lost");
    page.close();
}

#[test]
fn saved_page_of_two_leaders_opens_with_the_lost_key() {
    let up = Up::start(&["--nodes", "4", "--leaders", "2"]);
    up.play("partition node-1,node-2 / node-3,node-4");
    up.play("put cart milk --to node-1; put cart eggs --to node-3; put other 1 --to node-1");
    up.play("heal --wait");

    let page = saved(&up);
    page.await_one("status", "✗ 1 acknowledged write lost");

    let picture = page.script("return document.getElementById('ring').textContent");
    assert!(text(&picture).contains("eggs"), "{picture}");
    let focus = page.script("return focusAt(recording, viewpoint.moment).keys");
    assert_eq!(focus[0], "cart");
    page.close();
}
