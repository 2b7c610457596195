//! A teacher walks through a saved run with "Forward", the list of actions and the keys.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

use serde_json::json;

use crate::diagrams::CATCH;
use crate::layout::measure;
use crate::own_request::await_answer;
use crate::support::{BINARY, Home, Up, assert_has, clean, cluster_in};
use crate::webdriver::{ENTER, ESCAPE, Page};
use crate::{accessibility, still};

/// While the cluster goes back, it closes its ports and refuses requests.
pub const REBOOT: &str = "Failed to load resource";

fn run_script(home: &Home, script: &str) {
    let file = home.path().join("copy.sh");
    let on_free_ports = script.replace("--port-fallback", "--port 0 --control-port 0");
    fs::write(&file, on_free_ports).expect("a file");

    let directory = Path::new(BINARY).parent().expect("a directory");
    let path = env::var("PATH").expect("a PATH");

    let mut shell = Command::new("sh");
    clean(&mut shell, home.path());
    shell.env("PATH", format!("{}:{path}", directory.display()));

    let output = shell.arg(file).output().expect("a shell");
    assert!(output.status.success(), "{script}\n{output:?}");
}

fn says(home: &Home, words: &[&str]) -> String {
    let assertion = cluster_in(home.path(), words).assert().success();

    String::from_utf8_lossy(&assertion.get_output().stdout).into_owned()
}

fn open_stopped(url: &str) -> Page {
    let page = Page::open(url.trim());

    page.reduce_motion();
    page.await_one("heading", "Actions");
    page
}

/// Waits until the list marks this action as the present, and so many later ones as undone.
#[track_caller]
pub fn await_present(page: &Page, present: usize, undone: usize) {
    let is_marked = format!(
        "return all('#actions [aria-current] b')[0]?.textContent === '{present}'
           && all('#actions .undone').length === {undone};"
    );

    measure(
        page,
        &format!("action {present} as the present"),
        &is_marked,
    );
}

#[test]
fn counterexample_is_walked_through_changed_and_downloaded() {
    let home = Home::new();
    let file = home.path().join("split.sh");
    let mut search = cluster_in(home.path(), &["sim", "--exhaustive"]);
    search.args(["--invariant=election-safety", "--keep"]);
    search.arg(&file).assert().code(1);
    run_script(&home, &fs::read_to_string(file).expect("a script"));

    let page = open_stopped(&says(&home, &["open", "--print"]));
    await_present(&page, 4, 0);
    page.click("button", "0 the start");
    await_present(&page, 0, 4);
    page.await_one("heading", "No leader");

    page.click("button", "Forward");
    page.await_one("heading", "node-1 leads term 1");
    await_present(&page, 1, 3);
    accessibility::check(&page);

    page.click("button", "4 cluster time deliver");
    page.await_one("heading", "node-2 leads term 1");
    await_present(&page, 4, 0);

    // Each way back is a new run, and the picture can follow later than the list. Only the last run has no ping.
    page.type_keys(&["b", "b", "b"]);
    await_present(&page, 1, 3);
    let is_last_run = "return byId('leaders').textContent === 'node-1 leads term 1' && !byId('queued').textContent.includes('ping')";
    measure(&page, "the moment before the ping", is_last_run);

    page.type_keys(&["f"]);
    page.await_text("redone: cluster time expire node-2");
    await_present(&page, 2, 2);

    // In this future, node-1 lives to answer the ping.
    page.press("combobox", "A click fires a timer", "de");
    page.click(
        "button",
        "Deliver the message from node-2 to node-1: a ping",
    );
    await_present(&page, 3, 0);
    page.await_text("the answer to a ping");
    page.await_text("discarded 2 undone actions");

    page.script(CATCH);
    page.click("button", "Download script");
    let script = page.until("the script", "return window.downloaded", &[]);
    page.await_text("cluster down; sh lab.sh");
    page.close_despite(REBOOT);

    let other = Home::new();
    run_script(&other, script.as_str().expect("text"));
    for command in [&["time"][..], &["time", "history"]] {
        assert_eq!(says(&other, command), says(&home, command));
    }
}

#[test]
fn keys_do_nothing_in_a_field_or_with_a_modifier() {
    let up = Up::stopped(&[]);
    let page = open_stopped(&up.says(&["open", "--print"]));
    await_present(&page, 2, 0);

    page.script("document.querySelector('[name=key]').focus()");
    page.type_keys(&["b", "s"]);
    page.script(
        "document.activeElement.blur();
         for (const modifier of ['ctrlKey', 'altKey', 'metaKey', 'shiftKey', 'repeat'])
           document.body.dispatchEvent(new KeyboardEvent('keydown', { key: 'b', bubbles: true, [modifier]: true }));",
    );

    // The page sends its commands in order, so this one would come after any other.
    page.type_keys(&["f"]);
    page.await_text("there is no undone action");
    await_present(&page, 2, 0);

    page.type_keys(&["s"]);
    await_present(&page, 3, 0);
    page.close();
}

#[test]
fn key_steps_after_a_put_with_enter_and_in_a_list_box() {
    let up = Up::stopped(&[]);
    let page = open_stopped(&up.says(&["open", "--print"]));
    await_present(&page, 2, 0);

    page.press("textbox", "value", ENTER);
    await_present(&page, 3, 0);
    page.type_keys(&["s"]);
    await_present(&page, 4, 0);

    page.press("combobox", "A click fires a timer", "s");
    await_present(&page, 5, 0);
    page.close();
}

#[test]
fn step_asks_before_it_discards_undone_actions() {
    let up = Up::stopped(&[]);
    up.play("put x 1; put x 2; time back 2");
    let page = open_stopped(&up.says(&["open", "--print"]));
    await_present(&page, 2, 2);

    page.click("button", "Step");
    page.await_text("Discard 2 undone actions?");
    page.click("button", "Cancel");
    page.click("button", "Forward");
    await_present(&page, 3, 1);

    page.click("button", "Step");
    page.click("button", "Discard and step");
    await_present(&page, 4, 0);
    page.await_text("discarded 1 undone action");
    page.close();
}

#[test]
fn step_ends_while_the_copies_of_a_write_are_in_flight() {
    let up = Up::seeded(&["--raft", "--nodes", "5"], 7);
    up.play("time step --until leader");
    let page = open_stopped(&up.says(&["open", "--print"]));
    page.await_text(" leads term ");

    // The leader sends the write only once its followers have confirmed its no-op.
    page.click("button", "Put");
    await_present(&page, 2, 0);

    let copies = "return [...byId('queued').children].filter((row) => row.textContent.includes('apple')).length";
    for action in 3.. {
        if page.script(copies) == 4 {
            break;
        }
        assert!(action < 7, "no step has ended with the four copies");

        page.click("button", "Step");
        await_present(&page, action, 0);
        let now = up.says(&["time", "--json"]);
        let is_drawn = "return recording.latest.time.nowUs === JSON.parse(arguments[0]).nowUs && messageList.causes[0]?.nowUs === recording.latest.time.nowUs";
        page.until("the end of the step", is_drawn, &[&now]);
    }
    page.close();
}

#[test]
fn client_waits_for_its_request_after_going_back_and_forward_and_after_a_reload() {
    let up = Up::led_by_node_1(&["--raft"]);
    up.play("time step 100ms");
    let page = open_stopped(&up.says(&["open", "--print"]));
    let await_only_request = |answer: &str| {
        await_answer(&page, answer);
        let requests = measure(
            &page,
            "the requests",
            "return all('#exchanges .request').map(name)",
        );
        assert_eq!(requests, json!(["put x = apple"]));
    };

    page.click("button", "Put");
    await_present(&page, 4, 0);
    await_only_request("waiting for a step …");
    page.reload();
    await_only_request("waiting for a step …");

    page.click("button", "Kill the leader");
    await_answer(&page, "no response");
    page.click("button", "Go back");
    await_present(&page, 4, 1);
    await_only_request("waiting for a step …");

    page.click("button", "Go back");
    page.await_text("no request");
    page.click("button", "Forward");
    await_only_request("waiting for a step …");

    up.play("time step 50ms");
    await_only_request("OK");
    page.close_despite(REBOOT);
}

#[test]
fn step_after_an_asynchronous_put_replicates_it() {
    let up = Up::stopped(&[]);
    let page = open_stopped(&up.says(&["open", "--print"]));

    page.click("button", "Put");
    await_answer(&page, "OK");
    page.click("button", "Step");
    await_present(&page, 4, 0);
    page.await_text("stores x = \"apple\" from node-1");
    page.close();
}

#[test]
fn page_follows_again_after_a_replay_has_refused_the_recording() {
    let up = Up::stopped(&[]);
    let page = open_stopped(&up.says(&["open", "--print"]));
    page.script(
        "const real = fetch;
         window.fetch = async (url, options) => {
           if (!url.startsWith('/api/recording')) return real(url, options);
           window.fetch = real;
           return Response.json({ error: { message: 'a replay runs' } }, { status: 409 });
         };",
    );

    up.play("time back --to 0");
    page.await_one("heading", "No leader");
    page.close_despite(REBOOT);
}

#[test]
fn going_back_after_time_has_run_asks_first() {
    let up = Up::stopped(&[]);
    up.play("put x early");
    let page = open_stopped(&up.says(&["open", "--print"]));

    page.click("button", "Run");
    page.await_text("time has run since");
    up.play("put x late");

    page.click("button", "Go back");
    page.await_text("discards all later writes");
    page.await_text("cluster time back --to 3");
    accessibility::check(&page);
    page.type_keys(&[ESCAPE]);
    assert_eq!(up.play("get x"), "late");

    page.click("button", "Go back");
    page.click("button", "Discard and go back");
    page.await_text("time is stopped");
    assert_eq!(up.play("get x --from 1"), "early");
    page.close_despite(REBOOT);
}

#[test]
fn page_says_why_it_cannot_go_back_and_what_to_type() {
    let (_up, page) = still(&["--nodes", "4"]);
    let explanation = "You cannot go back, because this run began with running time";

    page.click("button", "More controls");
    page.await_text(explanation);
    page.click("button", "More controls");
    measure(&page, "no note", "return all('#no-way-back').length === 0");

    page.click("button", "Stop time");
    page.await_text(explanation);

    let command = measure(
        &page,
        "a command",
        "return name(all('#no-way-back code')[0])",
    );
    for part in ["cluster up ", "--nodes 4", "--time stopped"] {
        assert_has(command.as_str().expect("text"), part);
    }
    page.close();
}
