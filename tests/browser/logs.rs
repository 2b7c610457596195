//! The table of logs shows all that the recording has of each log.

use serde_json::json;

use crate::layout::measure;
use crate::support::{Up, ask};
use crate::webdriver::Page;
use crate::{accessibility, still};

const FIGURE_7: &str = "1114455666/111445566/1114/11144556666/111445566677/1114444/11122233333";

/// Finds the terms of the cells that are in sight, as `--logs` takes them.
const TERMS_IN_SIGHT: &str = "
const isInSight = (cell) => isInside(box(cell), box(byId('logs')));
const terms = (row) => [...row.querySelectorAll('.entry small')].filter(isInSight).map(name).join('');
const inSight = all('#logs tbody tr').map(terms).join('/');
";

fn open_logs(logs: &str) -> (Up, Page) {
    let up = Up::seeded(&["--raft", "--logs", logs], 1);
    let page = Page::open(&up.says(&["open", "--print"]));

    page.resize(1366, 768);
    page.click("button", "Keys and logs");
    (up, page)
}

#[test]
fn node_whose_log_is_as_long_as_the_leaders_does_not_look_up_to_date() {
    let (up, page) = open_logs(FIGURE_7);
    up.play("time expire 1; time step --until 1=leader");

    page.await_text("log ends at #11 t3");
    page.close();
}

#[test]
fn logs_of_figure_7_fit_on_a_laptop() {
    let (_up, page) = open_logs(FIGURE_7);

    // The table knows its room only after its first drawing.
    let has_all = format!("{TERMS_IN_SIGHT} return inSight === '{FIGURE_7}'");
    measure(&page, "all terms", &has_all);
    accessibility::check(&page);
    page.close();
}

#[test]
fn longest_given_log_has_every_entry_and_shows_that_it_scrolls() {
    let (_up, page) = open_logs(&format!("{}/11/-", "1".repeat(100)));

    measure(
        &page,
        "each entry",
        "return all('#logs .entry').length === 102",
    );
    page.await_text("◂ index ▸");

    let has_start =
        format!("byId('logs').scrollLeft = 0; {TERMS_IN_SIGHT} return inSight.endsWith('1/11/')");
    measure(&page, "the first terms", &has_start);
    page.close();
}

#[test]
fn long_log_has_one_column_for_the_entries_that_are_not_recorded() {
    let (up, page) = still(&["--nodes", "1"]);
    for _ in 0..130 {
        ask(&up.url(1), "PUT", "/key/x", b"1");
    }
    page.click("button", "Keys and logs");

    let heads = "const heads = all('#logs thead div').map(name);
        return heads.at(-1) === '130' && heads.slice(0, 2);";
    assert_eq!(measure(&page, "the heads", heads), json!(["1–110", "111"]));
    page.close();
}
