//! The page with its table of French words.

use serde_json::json;

use crate::own_request::send;
use crate::saved;
use crate::support::Up;
use crate::webdriver::Page;

/// Returns the texts that the script says, but the table lacks.
const UNTRANSLATED: &str = r#"
const script = [...document.scripts].map((one) => one.textContent).join("\n");
const texts = [...script.matchAll(/\bsay\(\s*("(?:[^"\\]|\\.)*")/g)].map((found) => JSON.parse(found[1]));
return texts.length > 0 && texts.filter((text) => !WORDS.has(text));
"#;

#[test]
fn labels_numbers_and_the_cause_of_a_loss_are_french() {
    let up = Up::steady(&["--nodes", "3", "--lang", "fr"]);
    let live = Page::open(&up.says(&["open", "--print"]));
    live.await_one("heading", "node-1 est leader du terme 1");

    up.says(&["isolate", "node-1"]);
    live.await_one("heading", "2 leaders");
    up.says(&["put", "x", "1", "--to", "node-1"]);
    up.says(&["heal"]);
    live.await_text("1 écriture confirmée perdue");
    live.close();

    let page = saved(&up);
    page.script("show(null)");
    page.await_one("heading", "node-2 est leader du terme 2");
    page.await_one("button", "node-3, terme 2, SUIVEUR");
    page.await_text("les écritures sont confirmées avant d'être répliquées");
    page.await_text("1 écriture confirmée perdue");
    assert_eq!(page.script("return duration(2100000)"), "2,1 s");

    page.click("button", "Pourquoi");
    page.await_text("alors que node-2 était déjà leader (panne isolate-1)");

    assert_eq!(page.script(UNTRANSLATED), json!([]));
    page.close();
}

#[test]
fn reason_of_a_node_or_the_control_server_is_french_or_a_quotation() {
    let up = Up::steady(&["--replication=sync", "--write-timeout=100ms", "--lang=fr"]);
    let page = Page::open(&up.says(&["open", "--print"]));
    page.await_one("heading", "node-1 est leader du terme 1");
    up.says(&["kill", "node-3"]);

    send(&page, "Put", "node-1");
    page.await_text("il manque node-3");
    send(&page, "Put", "node-2");
    page.await_text("il n'est pas le leader");

    page.script("controls.perform('', () => post('/api/nodes/node-3/pause'))");
    page.await_text("node-3 ne tourne pas");

    page.script("controls.perform('', () => post('/api/nothing'))");
    page.await_text("message en anglais");
    let quotation = page.script("return document.querySelector('#result [lang=en]').textContent");
    assert_eq!(quotation, "unknown route");
    page.close_despite("Failed to load resource");
}
