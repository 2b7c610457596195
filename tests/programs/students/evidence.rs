//! `grade` claims only the copies that it saw, and quotes the responses on which a failure rests.

use std::fs;

use serde_json::Value;

use crate::support::{Home, TIMEOUT, assert_has_all, cluster_in, saved_page};

const STORE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/programs/students/nodes/primary.py"
);
const ROUTES: &str = "[put]\nrequest = 'PUT /kv/{{key}}'\njson = '{{value}}'
[get]\nrequest = 'GET /kv/{{key}}'
[status]\nrequest = 'GET /role'\nrole = '/leads'\nelections = false
[answers]\nnot-done = [409]\n";
const CHECK: &str = "[check]\nid = 'mine'\nlevel = 'chapter'\ntitle = 'Mine'";

const READ_AT_ALL: &str = "[[step]]\nput = { key = 'n', value = 1 }
    [[step]]\neventually = { key = 'n', value = 1, node = 'all' }\nwithin = '1s'";
/// The second write finds no follower.
const WRITE_IN_CUT: &str = "[[step]]\nput = { key = 'n', value = 1 }
    [[step]]\nisolate = 'node-1'
    [[step]]\nput = { key = 'n', value = 2, node = 'node-1', expect = ['done', 'refused'] }
    [[step]]\nheal = true";
const FORWARDED: &str = "the reads may have been forwarded, so no own copy was seen";

/// A store of `primary.py` with its routes.
struct Store {
    home: Home,
    shape: &'static str,
}

impl Store {
    fn new(shape: &'static str) -> Store {
        let store = Store {
            home: Home::new(),
            shape,
        };
        store.write("routes", ROUTES);
        store
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.home.path().join(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.home.path().join(name)).unwrap()
    }

    /// Returns stdout.
    #[track_caller]
    fn grade(&self, options: &str, exit: i32) -> String {
        let program = format!("python3 -B '{STORE}' {}", self.shape);
        let mut command = cluster_in(self.home.path(), &["grade", "--exec", &program]);
        command
            .args(["--routes=routes", "--pages=."])
            .args(options.split_whitespace())
            .current_dir(self.home.path())
            .timeout(3 * TIMEOUT);

        let output = command.output().unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr].map(String::from_utf8);
        let stdout = stdout.unwrap();
        assert_eq!(output.status.code(), Some(exit), "{stdout}{stderr:?}");
        stdout
    }

    /// Plays `steps` as the only check. `top` has the keys before the first table.
    #[track_caller]
    fn play(&self, top: &str, steps: &str, options: &str, exit: i32) -> String {
        self.write("a.toml", &format!("name = 'a'\n{top}\n{CHECK}\n{steps}"));
        self.grade(&format!("--checks=. {options}"), exit)
    }
}

fn first_check(report: &str) -> Value {
    serde_json::from_str::<Value>(report).unwrap()["checks"][0].clone()
}

#[test]
fn followers_with_own_copies_pass_without_a_limit() {
    let text = Store::new("copies").grade("--check=copies", 0);

    assert_has_all(&text, &["Each write reaches every node"]);
    assert_eq!(text.lines().count(), 2, "{text}");
}

#[test]
fn followers_that_forward_reads_pass_without_a_claim_of_copies() {
    let text = Store::new("forwards").grade("--check=copies", 0);

    assert_has_all(&text, &["Reads at all nodes", "in copies", FORWARDED]);
    assert!(!text.contains("reaches every node"), "{text}");
}

#[test]
fn cache_of_earlier_reads_is_no_copy() {
    let check = first_check(&Store::new("caches").play("", READ_AT_ALL, "--json", 0));

    assert_eq!(check["title"], "Mine, as far as reads show");
    assert_has_all(check["limits"][0].as_str().unwrap(), &[FORWARDED]);
}

#[test]
fn follower_that_lacks_a_key_while_cut_off_gets_no_verdict() {
    let text = Store::new("falls-back").play("", READ_AT_ALL, "", 4);

    assert_has_all(
        &text,
        &["no own copy at node-2", "gives 1 there, but no such key"],
    );
}

#[test]
fn other_signs_of_a_single_copy_get_no_verdict() {
    for (shape, sign) in [
        ("prefetches", "no own copy at node-2"),
        ("exits", "exited while we cut it off"),
        ("shares", "although the network between them was cut"),
    ] {
        assert_has_all(&Store::new(shape).play("", READ_AT_ALL, "", 4), &[sign]);
    }
}

#[test]
fn lost_write_quotes_what_was_taken_for_its_acknowledgement() {
    let store = Store::new("rejects");
    let promise = "promise = 'no-lost-acks'";
    let check = first_check(&store.play(promise, WRITE_IN_CUT, "--json --junit=out.xml", 1));

    let assumed = check["assumed"].to_string();
    let page = saved_page::read(store.home.path().join(check["page"].as_str().unwrap()));
    for text in [assumed, store.read("out.xml"), page] {
        assert_has_all(
            &text,
            &["no quorum", "an acknowledgement", "the default of `done`"],
        );
    }
}

#[test]
fn refused_write_that_appears_names_not_done() {
    let store = Store::new("times-out");
    store.write("routes", &ROUTES.replace("[409]", "[409, 503]"));
    // The last write makes the nodes equal again.
    let rest = "[[step]]\nget = { key = 'n' }\n[[step]]\nput = { key = 'n', value = 3 }";
    let steps = format!("{WRITE_IN_CUT}\n{rest}");
    let text = store.play("promise = 'linearizable'", &steps, "", 1);

    let quote = "PUT n = 2 at node-1 got 503 Service Unavailable: timeout";
    assert_has_all(
        &text,
        &[
            quote,
            "a refusal, by `not-done` in [answers] (routes, line 11)",
        ],
    );
}

#[test]
fn failed_step_quotes_the_write_before_it_in_french() {
    let read = "[[step]]\nget = { key = 'n', expect = { value = 2 } }";
    let text = Store::new("rejects").play("", &format!("{WRITE_IN_CUT}\n{read}"), "--lang=fr", 1);

    assert_has_all(
        &text,
        &["supposé :", "no quorum", "une confirmation", "`done`"],
    );
}

#[test]
fn pass_names_a_node_that_gave_no_status() {
    let steps = "[[step]]\nput = { key = 'hush', value = 1 }
        [[step]]\neventually = { leaders = 1 }";
    let store = Store::new("hushes");
    store.write("routes", &ROUTES.replace("false", "true"));
    let text = store.play("", steps, "", 0);

    assert_has_all(&text, &["- limit: in mine, a node did not respond"]);
}
