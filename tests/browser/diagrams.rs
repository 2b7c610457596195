//! The list and both diagrams read one recording, and Mermaid draws what `save` writes.

use serde_json::{Value, json};

use crate::layout::measure;
use crate::lessons::{on_projector, save};
use crate::student::predict;
use crate::support::{Home, Up};
use crate::webdriver::{ENTER, Page};
use crate::{accessibility, saved};

const MERMAID: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/scripts/page/node_modules/mermaid/dist/mermaid.min.js"
);

/// Returns the text of the picture without spaces, because Mermaid breaks lines at them.
const RENDER: &str = "
const [text, done] = arguments;
mermaid.render('picture', text).then(({ svg }) => {
  document.body.innerHTML = svg;
  const texts = [...document.querySelectorAll('svg text')].map((one) => one.textContent);
  done({ text: texts.join('').replaceAll(' ', ''), foreign: document.querySelectorAll('body :is(img, script, a, math)').length });
}, (error) => done({ error: error.message }));
";

const HOSTILE: [&str; 9] = [
    "a;b#c%%d",
    "end",
    "<img src=x onerror=alert(1)><br/>",
    "$$x^2$$ style a:#f;",
    "%%{init:{'theme':'dark'}}%%",
    "```",
    "wrap:ﬂ°lt¶ß &amp; #59;",
    "--> -x ->> 'é' 😀",
    "one\nNote over C: two",
];

/// Catches what the buttons of the diagram hand over.
pub const CATCH: &str = "
navigator.clipboard.writeText = async (text) => { window.copied = text; };
URL.createObjectURL = (blob) => { blob.text().then((text) => { window.downloaded = text; }); return '#'; };
HTMLAnchorElement.prototype.click = () => {};
";

const LIST: &str = "return all('#events li').map(name).join('\\n')";

fn saved_text(up: &Up, options: &[&str]) -> String {
    let file = up.home.path().join("run.mmd");
    up.says(&[&["save", file.to_str().expect("text")], options].concat());

    std::fs::read_to_string(file).expect("a file")
}

fn copy_mermaid(page: &Page) -> Value {
    page.script(CATCH);
    page.click("button", "Copy Mermaid");
    page.until("the text", "return window.copied", &[])
}

/// Returns the height of the downloaded SVG, and its texts with one on each line.
pub fn download_svg(page: &Page) -> (u64, String) {
    page.script(CATCH);
    page.script("window.downloaded = null");
    page.click("button", "Download SVG");

    let read_file = "const file = window.downloaded && new DOMParser().parseFromString(downloaded, 'image/svg+xml');
        return file && [+file.documentElement.getAttribute('height'), [...file.querySelectorAll('text')].map((one) => one.textContent).join('\\n')]";
    serde_json::from_value(page.until("the file", read_file, &[])).expect("a height and texts")
}

fn open_diagram(up: &Up) -> Page {
    let page = Page::open(&up.says(&["open", "--print"]));
    page.resize(1280, 720);
    page.click("button", "Diagram");
    page
}

#[test]
fn mermaid_draws_hostile_keys_and_values_as_text() {
    let up = Up::led_by_node_1(&["--raft", "--lang", "fr"]);
    for text in HOSTILE {
        up.says(&["put", "--no-wait", "--string", "--", text, text]);
    }
    up.says(&["put", "--no-wait", &"k".repeat(500), &"<".repeat(5000)]);
    up.play("time step 100ms; kill leader; time step --until leader");

    let empty = up.home.path().join("empty.html");
    std::fs::write(&empty, "<!doctype html><meta charset=utf-8><body>").expect("a file");
    let page = Page::open(&format!("file://{}", empty.display()));
    let mermaid = std::fs::read_to_string(MERMAID)
        .expect("mermaid; install it: npm --prefix scripts/page ci");
    page.script_async("(0, eval)(arguments[0]); arguments[1]()", json!([mermaid]));

    for options in [&[][..], &["-v"]] {
        let picture = page.script_async(RENDER, json!([saved_text(&up, options)]));
        assert_eq!(picture["foreign"], 0, "{picture}");

        let drawn = picture["text"].as_str().expect("text");
        for text in HOSTILE {
            let shown = text.replace('\n', "\\n").replace(' ', "");
            assert!(
                drawn.contains(&format!("PUT{shown}=\"{shown}\"")),
                "{text} in {drawn}"
            );
        }
    }
    page.close();
}

#[test]
fn steps_of_a_terminal_stay_in_the_list_and_the_diagram_of_a_saved_page() {
    let up = Up::led_by_node_1(&["--raft"]);
    up.play("time step 100ms; put x pear --no-wait; time step 20ms");
    let mermaid = saved_text(&up, &[]);

    let live = Page::open(&up.says(&["open", "--print"]));
    live.resize(1280, 720);
    live.await_text("put x = pear ✓");
    let list = measure(&live, "the list", LIST);
    assert_eq!(
        live.script("return timeline.canvas.checkVisibility()"),
        true
    );

    // The latest comes first.
    let text = list.as_str().expect("text");
    let parts = [
        "put x = pear ✓",
        "commits x",
        "stores x",
        "proposes x",
        "receives PUT x",
    ];
    let positions = parts.map(|part| text.find(part));
    assert!(positions.is_sorted() && positions[0].is_some(), "{text}");

    live.click("button", "Diagram");
    live.await_text("] copy of entry 2 (x = \"pear\")");
    accessibility::check(&live);
    assert_eq!(copy_mermaid(&live), mermaid);
    live.close();

    let page = saved(&up);
    page.await_text("put x = pear ✓");
    assert_eq!(measure(&page, "the list", LIST), list);
    assert_eq!(copy_mermaid(&page), mermaid);

    page.click("button", "Download SVG");
    let read_file = "const file = window.downloaded && new DOMParser().parseFromString(downloaded, 'image/svg+xml');
        const style = (text) => [text.textContent, text.getAttribute('fill') ?? getComputedStyle(text).fill].join();
        const inFile = file && [...file.querySelectorAll('text')].map(style);
        return file && { missing: [...document.querySelectorAll('.area svg text')].map(style).filter((one) => !inFile.includes(one)),
          hasLanes: inFile.some((one) => one.startsWith('node-3,')), classes: file.querySelectorAll('[class]').length };";
    let expected = json!({"missing": [], "hasLanes": true, "classes": 0});
    assert_eq!(page.until("the file", read_file, &[]), expected);
    page.close();
}

#[test]
fn svg_of_a_split_brain_folds_its_reads_and_marks_the_stale_read() {
    let up = Up::seeded(&[], 7);
    up.play("time step 100ms; partition node-1; time step 3s");

    let page = open_diagram(&up);
    page.await_text("passes over node-1");
    let (_, without_clients) = download_svg(&page);
    assert!(!without_clients.contains("client"), "{without_clients}");

    up.play("put owner Ann --to node-1; time step 3s; put owner Bob --to node-2; time step 3s");
    up.play(&["get owner --from node-1"; 3].join("; "));
    up.play("heal; time step 1s");
    page.await_text("installs it, up to entry");

    let (height, texts) = download_svg(&page);
    assert!(height < 2000, "{height}");
    for part in ["repeated", "stale read", "leads term 2", "] heartbeat"] {
        assert!(texts.contains(part), "{part} in {texts}");
    }

    page.script("document.querySelector('#messages .heartbeats input').click()");
    let (lower, texts) = download_svg(&page);
    assert!(lower < height && !texts.contains("heartbeat"), "{texts}");
    page.close();
}

/// Reads the downloaded file by its geometry, and returns its arrows and notes as statements of Mermaid.
const SVG_AS_MERMAID: &str = "
const file = new DOMParser().parseFromString(downloaded, 'image/svg+xml');
const numbers = (path) => path.getAttribute('d').match(/[\\d.]+/g).map(Number);
const lanes = [...file.querySelectorAll('path[d*=\" 0V\"]')].map((path) => numbers(path)[0]);
const near = (x) => lanes.findIndex((lane) => Math.abs(lane - x) < 40);
const frames = [...file.querySelectorAll('text')].filter((text) => text.textContent === 'repeated')
  .map((text) => text.parentNode.firstChild).map((frame) => ['y', 'height'].map((name) => +frame.getAttribute(name)));

return [...file.querySelectorAll('[data-shape]')].map((row) => {
  const texts = [...row.querySelectorAll('text')];
  const y = +texts[0].getAttribute('y');
  const indent = frames.some(([top, height]) => top < y && y < top + height) ? 'in loop ' : '';
  const label = texts.map((text) => text.textContent).join('<br/>');

  const arrow = { request: '->>', response: '-->>', lost: '-x' }[row.dataset.shape];
  if (!arrow) return `${indent}Note: ${label}`;

  const [from, , to] = numbers(row.querySelector('path')).map((x) => (near(x) === 0 ? 'C' : `N${near(x)}`));
  return `${indent}${from}${arrow}${to}: ${label}`;
});
";

fn statements(mermaid: &str) -> Vec<String> {
    let entity = regex_lite::Regex::new(r"#(\d+);").expect("a pattern");
    let plain = |captures: &regex_lite::Captures| {
        let code = captures[1].parse().expect("a number");
        char::from_u32(code).expect("a character").to_string()
    };

    let rows = mermaid.lines().filter_map(|line| line.split_once(": "));
    Vec::from_iter(rows.map(|(place, label)| {
        let indent = if place.starts_with("     ") {
            "in loop "
        } else {
            ""
        };
        let place = place.trim().split(" over ").next().expect("a first part");

        format!("{indent}{place}: {}", entity.replace_all(label, plain))
    }))
}

#[test]
fn svg_and_mermaid_have_the_same_arrows_and_loops() {
    let failover = "put name Alice; time step 100ms; kill node-1; time step 3s; put name Bob; revive node-1; time step 3s";
    let lag = "put name Ann; time step 100ms; link from leader --only replicate --delay 2s; \
        put name Alice; get name --from node-2; \
        get name --from node-2; get name --from node-2; time step 3s; get name --from node-2";
    let split_brain = "partition node-1; time step 5s; put name Ann --to node-1; put name Bob --to node-2; \
        time step 3s; heal; time step 2s";

    for (exercise, part) in [
        (failover, "was killed"),
        (lag, "in loop Note: stale read"),
        (split_brain, "leads term 2"),
    ] {
        let up = Up::seeded(&[], 7);
        up.play(&format!("time step 100ms; {exercise}"));

        let page = open_diagram(&up);
        download_svg(&page);
        let expected = statements(&saved_text(&up, &[]));
        assert_eq!(page.script(SVG_AS_MERMAID), json!(expected));
        assert!(
            expected.iter().any(|row| row.contains(part)),
            "{expected:?}"
        );
        page.close();
    }
}

#[test]
fn restart_that_takes_no_time_leaves_a_gap_in_its_lane() {
    let up = Up::led_by_node_1(&["--raft"]);
    up.play("restart node-3; time step 100ms");

    let page = open_diagram(&up);
    let gap = "const [gap] = all('.area .gap rect').map(box);
        const [lane] = all('.heads b').slice(-1).map(box);
        return gap?.height > 20 && gap.left < lane.right && lane.left < gap.right;";
    measure(&page, "the gap of node-3", gap);
    page.close();
}

#[test]
fn notes_of_five_nodes_fit_a_small_projector_and_the_svg_ignores_the_selection() {
    let up = Up::led_by_node_1(&["--raft", "--nodes", "5"]);
    up.play("link 3,4,5 all --hold; put x pear --no-wait; time step 20ms");

    let page = open_diagram(&up);
    page.await_text("] held for ");
    page.resize(1024, 768);
    let notes_fit = "const notes = all('.area .note rect').map(box);
        return notes.length > 3 && notes.every((note) => note.right <= box(diagram.area).right)
          && !pairs(notes).some(([one, other]) => overlap(one, other));";
    measure(&page, "whole notes", notes_fit);

    page.press("button", "node-2, term 1", ENTER);
    let has_pale_arrows = "return all('.message.pale').length > 0";
    measure(&page, "pale arrows", has_pale_arrows);

    download_svg(&page);
    let is_faded = page.script("return downloaded.includes('opacity=\"0.2\"')");
    assert_eq!(is_faded, false);
    measure(&page, "pale arrows", has_pale_arrows);
    page.close();
}

#[test]
fn svg_has_the_beginning_of_a_run_that_is_too_long_for_the_page() {
    let up = Up::led_by_node_1(&["--raft"]);
    up.play("put name Alice --no-wait; time step 100ms; kill node-1 node-2");
    up.play("time step 60s; time step 60s; time step 60s; revive node-1");

    let page = open_diagram(&up);
    let notes = "const text = diagram.stops.map(({ says }) => says).join();
        return text.includes('was revived') && text;";
    let shown = page.until("the last note", notes, &[]);
    assert!(!shown.to_string().contains("✗ was killed"), "{shown}");

    let (height, texts) = download_svg(&page);
    assert!(height < 2000, "{height}");
    for part in ["PUT name = \"Alice\"", "✗ was killed", "repeated"] {
        assert!(texts.contains(part), "{part} in {texts}");
    }
    assert_eq!(page.script(notes), shown);
    page.close();
}

#[test]
fn lesson_offers_the_diagram_of_a_card_only_after_its_answer() {
    let home = Home::new();
    let page = on_projector(&save(home.path(), &["stale-read"]));

    page.await_one("button", "Run the experiment");
    assert_eq!(
        page.script("return byId('show-diagram').checkVisibility()"),
        false
    );

    predict(&page, "No: it waits for that follower");
    page.click("button", "Diagram");
    page.await_text("= \"kiwi\")");

    let mermaid = copy_mermaid(&page);
    assert!(
        mermaid
            .as_str()
            .is_some_and(|text| text.contains("C->>N1: PUT ")),
        "{mermaid}"
    );
    page.close();
}
