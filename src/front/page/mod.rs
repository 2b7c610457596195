//! The web page that shows a recording. It is one file that loads nothing. Its script is the same for a running cluster
//! and for a saved recording or lesson, which is inside the page: as tables (`columns.rs`), compressed with gzip.
//!
//! The script has these folders. Each imports only from the folders before it, and `main.js` joins them.
//!
//! 1. `base`: words, numbers and elements.
//! 2. `recording`: reads the typed fields of the records, and gives the state at any moment.
//! 3. `story`: turns a period of the recording into steps. It needs no browser, so `tests/page` tests it with Node.
//! 4. `picture`: draws one step, or the present.
//! 5. `panels`: the controls, the player of a replay, the timeline and the tables.
//! 6. `lessons`: the cards of a lesson.
//!
//! A new module begins with `// @ts-check`, which gives it strict types and the formatter.

pub(crate) mod columns;

use std::collections::BTreeSet;
use std::io::Write;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::StatusCode;
use serde_json::json;

use crate::base::event::event_text::Lang;
use crate::base::text::name_of;
use crate::front::sequence::Diagram;
use crate::front::words::FRENCH;
use crate::model::recording::Header;
use crate::model::wire::control::NodeAddress;
use crate::model::wire::outcome::Outcome;

const BODY: &str = include_str!("body.html");

const STYLE: &str = concat!(
    include_str!("page.css"),
    include_str!("picture/picture.css"),
    include_str!("panels/time.css"),
    include_str!("lessons/lesson.css"),
);

/// `scripts/page/join.rs` makes it from the modules.
const SCRIPT: &str = include_str!(concat!(env!("OUT_DIR"), "/page.js"));

/// The default level takes three times as long, and saves only 4%.
const COMPRESSION: Compression = Compression::new(4);

/// Returns the page of a running cluster.
pub(crate) fn live(lang: Lang) -> String {
    html(lang, &outcomes(), "")
}

/// Tells the live page what each status proves, so that its script needs no rules of its own.
fn outcomes() -> String {
    let [done, not_done] = [Outcome::Done, Outcome::NotDone].map(|outcome| {
        let statuses = (100..600).filter_map(|code| StatusCode::from_u16(code).ok());
        let statuses = statuses.filter(|status| Outcome::of_status(*status) == outcome);
        statuses.map(|status| status.as_u16()).collect::<Vec<_>>()
    });
    let statuses = json!({ "done": done, "notDone": not_done });
    format!("<meta id=outcomes name=outcomes content='{statuses}'>\n")
}

/// Returns the page with a recording inside it, in the language of the recorded cluster. It works from disk, and may
/// request nothing.
pub fn saved(recording: &str) -> String {
    let header = Header::of(recording);
    let lang = header.map_or(Lang::En, |header| Lang::named(&header.cluster.lang));

    let [file, screen] = Diagram::for_file_and_screen(recording);
    let diagrams =
        json!({ "mermaid": file.text, "outline": file.outline, "screen": screen.outline });
    let diagrams = packed("diagrams", &diagrams.to_string());
    let recording = packed("recording", &columns::of_records(recording));

    html(lang, &offline_policy(), &(diagrams + &recording))
}

/// Returns the page with a lesson inside it, which has a recording for each of its parts.
pub(crate) fn saved_lesson(lesson: &str, lang: Lang) -> String {
    let lesson = packed("saved-lesson", lesson);
    html(lang, &offline_policy(), &lesson)
}

fn offline_policy() -> String {
    format!(
        "<meta http-equiv=Content-Security-Policy content=\"{}\">\n",
        own_parts()
    )
}

/// Returns an element that holds `text` for `base/packed.js`. Base64 has no character that HTML takes as markup.
fn packed(id: &str, text: &str) -> String {
    let mut encoder = GzEncoder::new(Vec::new(), COMPRESSION);
    let gzip = encoder
        .write_all(text.as_bytes())
        .and_then(|()| encoder.finish());
    let data = STANDARD.encode(gzip.expect("a Vec takes all bytes"));

    format!("<script type=application/gzip id={id}>\n{data}\n</script>\n")
}

fn french_words() -> String {
    // HTML would take `</script>` and `<!--` as markup. In JSON, `<` occurs only in strings.
    let json = json!(*FRENCH).to_string().replace('<', "\\u003c");

    format!("<script type=application/json id=words>\n{json}</script>\n")
}

fn html(lang: Lang, meta: &str, data: &str) -> String {
    let words = match lang {
        Lang::En => String::new(),
        Lang::Fr => french_words(),
    };
    let lang = name_of(lang);

    format!(
        "<!doctype html>\n<html lang={lang}>\n<meta charset=utf-8>\n{meta}<title>cluster</title>\n\
         <meta name=viewport content=\"width=device-width,initial-scale=1\">\n\
         <link rel=icon href=\"data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'%3E%3Ccircle cx='8' cy='8' r='6' fill='%23d97706'/%3E%3C/svg%3E\">\n\
         <style>{STYLE}</style>\n{BODY}{words}{data}<script>{SCRIPT}</script>\n</html>\n"
    )
}

/// Returns the Content-Security-Policy of the live page: only its own script and style, and requests only to the
/// control server and the nodes.
pub(crate) fn policy(nodes: &[NodeAddress]) -> String {
    // A host and not its ports, because nodes can be added while the page is open.
    let host = |node: &NodeAddress| Some(node.url.rsplit_once(':')?.0.to_owned());
    let mut hosts: BTreeSet<String> = nodes
        .iter()
        .filter_map(host)
        .filter(|host| !host.contains('@'))
        .collect();
    if hosts.remove("http://0.0.0.0") {
        // The page reaches such nodes where it was opened itself.
        hosts.extend(["http://127.0.0.1", "http://localhost"].map(str::to_owned));
    }
    let nodes: String = hosts.iter().map(|host| format!(" {host}:*")).collect();
    format!(
        "{}; connect-src 'self'{nodes}; frame-ancestors 'none'",
        own_parts()
    )
}

/// Returns the part of the policy that allows only the page's own script and style.
fn own_parts() -> String {
    format!(
        "default-src 'none'; script-src '{}'; style-src '{}'; img-src data:; \
         base-uri 'none'; form-action 'none'",
        hash(SCRIPT),
        hash(STYLE)
    )
}

fn hash(text: &str) -> String {
    let digest = hmac_sha256::Hash::hash(text.as_bytes());
    format!("sha256-{}", STANDARD.encode(digest))
}

#[cfg(test)]
mod tests {
    use flate2::read::GzDecoder;

    use super::*;

    #[test]
    fn page_is_one_file_whose_script_nothing_ends_early() {
        let page = live(Lang::En);
        assert_eq!(page.matches("<script").count(), 1);
        assert_eq!(page.matches("</script").count(), 1);
        assert_eq!(page.matches("</style").count(), 1);
        for loaded in [" src=", "@import", "url("] {
            assert!(!page.contains(loaded), "{loaded}");
        }
    }

    /// JavaScript lets the later function replace the earlier one, and says nothing.
    #[test]
    fn no_two_parts_define_the_same_function() {
        let definitions = SCRIPT
            .lines()
            .filter_map(|line| line.strip_prefix("function "));
        let mut names = BTreeSet::new();

        for name in definitions.filter_map(|rest| rest.split('(').next()) {
            assert!(names.insert(name), "{name}");
        }
        assert!(names.contains("say"));
    }

    #[test]
    fn saved_page_holds_hostile_texts_and_requests_nothing() {
        let texts = [
            "</script><script>alert(1)</script>",
            "<!--<script>",
            "\u{2028}\u{2029}\r\n\0",
        ];
        let lines: Vec<String> = texts
            .iter()
            .map(|text| format!("{}\n", json!({"t": 1, text.to_owned(): text})))
            .collect();
        let page = saved(&lines.concat());
        assert_eq!(page.matches("</script").count(), 3);
        assert_eq!(page.matches("<!--").count(), 0);
        assert!(!page.contains("connect-src") && !page.contains("unsafe"));

        let (_, rest) = page.split_once("id=recording>\n").expect("a recording");
        let gzip = STANDARD.decode(rest.lines().next().expect("its data"));
        let inside = std::io::read_to_string(GzDecoder::new(&gzip.expect("base64")[..]));
        assert_eq!(inside.expect("gzip"), columns::of_records(&lines.concat()));
    }

    #[test]
    fn policy_allows_only_the_own_script_and_the_nodes() {
        let node = |k, url: &str| NodeAddress {
            id: crate::base::types::NodeId::nth(k),
            url: url.to_owned(),
        };
        let nodes = [
            node(1, "http://127.0.0.1:4001"),
            node(2, "http://127.0.0.1:4002"),
        ];
        let policy = policy(&nodes);
        assert!(!policy.contains("unsafe"), "{policy}");
        assert!(
            policy.contains("connect-src 'self' http://127.0.0.1:*;"),
            "{policy}"
        );
        let empty = "sha256-47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=";
        assert_eq!(hash(""), empty);
    }
}
