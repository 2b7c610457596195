//! The short lessons on a user's own cluster, and what the page says about the writes that they lose.

use crate::student::{Seen, work_through};
use crate::webdriver::Page;
use crate::{live, saved, still};

fn tour(page: &Page, name: &str) -> Seen {
    page.click("button", name);
    let seen = work_through(page, "Back to the cluster", |_| ());

    page.click("button", "Back to the cluster");
    page.await_one("button", "Kill the leader");
    seen
}

#[test]
fn follower_without_the_copy_answers_with_the_old_value() {
    let (up, page) = live();
    up.says(&["put", "fruit", "mine"]);

    let seen = tour(&page, "Stale read");

    seen.has_row("Stale reads (older than an acknowledged write) | demo-fruit = apple");
    assert_eq!(up.says(&["get", "fruit"]), "mine");
    page.close();
}

#[test]
fn lost_write_is_counted_and_explained() {
    let (up, page) = live();
    tour(&page, "Lost write");
    page.await_one("status", "✗ 1 acknowledged write lost");
    page.await_text("LOST 1 acknowledged write: demo-owner; the log of node-2 replaced it");
    page.close();

    let page = saved(&up);
    page.click("button", "Why?");
    page.await_text("demo-owner = \"Ann\" is lost");
    page.await_text("node-2 had demo-owner = \"Eve\"");
    page.await_text("not replicated from node-1 before the failover");
    let offers_command = "return document.getElementById('lost-command').checkVisibility()";
    assert_eq!(page.script(offers_command), false);
    page.close();
}

#[test]
fn write_that_a_split_brain_lost_stays_in_its_log_and_has_a_cure() {
    let (_up, page) = live();
    tour(&page, "Split brain");

    page.click("button", "Keys and logs");
    let struck = "const [one, ...others] = document.querySelectorAll('#logs s:not([hidden])');
        return one && others.length === 0 && `${one.closest('tr').firstChild.textContent}: ${one.textContent}`;";
    assert_eq!(
        page.until("a lost entry", struck, &[]),
        "node-1: demo-seat Ann"
    );
    let dot = "return lostWrites(recording, Infinity)[0].operation?.text";
    let dot = page.until("the operation of the lost write", dot, &[]);
    assert_eq!(dot, "put demo-seat=\"Ann\" ✓, version 2@1:node-1");

    page.click("button", "Why?");
    page.await_text("demo-seat = \"Ann\" is lost");
    page.await_text("node-2 had demo-seat = \"Bob\"");
    page.await_text("starting the cluster with --raft");
    page.await_text("cluster lost demo-seat");
    page.close();
}

#[test]
fn tours_under_raft_lose_no_acknowledged_write() {
    // By default, a stall of 300 ms would elect another leader.
    let (up, page) = still(&["--raft", "--election-timeout=1s", "--write-timeout=2s"]);

    tour(&page, "Split brain").has_text("What happened: It does not acknowledge the write");
    tour(&page, "Stale read").has_text("a local read bypasses Raft's read protocol");
    let unknown = "Writes with an unknown outcome | demo-owner = Ann (it did not take effect)";
    tour(&page, "Lost write").has_row(unknown);

    assert!(
        up.says(&["lost"])
            .contains("no acknowledged write was lost")
    );
    page.close();
}
