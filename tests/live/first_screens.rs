//! What a student of the course meets first: the help, and the requests of the chapter on a single node.

use serde_json::{Value, json};

use crate::stop_and_start::User;
use crate::support::{Home, Up, ask, assert_has, assert_has_all, raw};

/// Returns the names of the commands in each group of `help`.
fn groups(help: &str) -> Vec<Vec<&str>> {
    let (commands, _) = help.split_once("Global options:").unwrap_or((help, ""));
    let paragraphs = commands
        .split("\n\n")
        .skip(2)
        .filter(|text| !text.is_empty());

    let groups = paragraphs.map(|group| {
        let rows = group.lines().skip(1);
        rows.filter_map(|row| row.split_whitespace().next())
            .collect()
    });
    groups.collect()
}

#[test]
fn help_begins_with_the_course_and_ends_with_other_programs() {
    let user = User(Home::new());

    for flag in ["-h", "--help"] {
        let help = user.says(flag);
        assert_has(&groups(&help)[0].join(" "), "exercise init grade");
    }

    let last = groups(&user.says("--help")).pop().unwrap().join(" ");
    assert_eq!(last, "engines attach crashtest sweep");

    let of_up = user.says("up --help");
    let place = |heading| of_up.find(heading).expect(heading);
    assert!(place("Elections and replication:") < place("Your own program:"));
}

#[test]
fn request_for_a_node_at_the_control_port_names_the_nodes() {
    let up = Up::stopped(&[]);
    let control = up.state()["control"].as_str().unwrap().to_owned();

    for (method, path) in [
        ("PUT", "/key/name"),
        ("GET", "/key/a/b?consistency=leader"),
        ("DELETE", "/key/name"),
        ("GET", "/keys"),
        ("GET", "/status"),
    ] {
        let (status, _, body) = ask(&control, method, path, b"");

        assert_eq!(status, 404, "{method} {path}");
        assert_has_all(&body, &["control port", "node-2", &up.url(2)]);
    }
    assert_has(&ask(&control, "GET", "/keyring", b"").2, "unknown route");

    let foreign = b"GET /keys HTTP/1.1\r\nHost: evil.example\r\nConnection: close\r\n\r\n";
    let refusal = raw(&control, foreign);
    assert!(
        refusal.starts_with("HTTP/1.1 403") && !refusal.contains("node-2"),
        "{refusal}"
    );

    up.says(&["kill", "all"]);
    assert_has(&ask(&control, "GET", "/keys", b"").2, &up.url(1));
}

#[test]
fn list_of_keys_has_the_fields_of_the_course() {
    for flags in [&["--nodes=1"][..], &["--nodes=2", "--leaders=2"]] {
        let up = Up::steady(flags);
        let list = |query: &str| {
            let (_, _, body) = ask(&up.url(1), "GET", &format!("/keys{query}"), b"");
            let page: Value = serde_json::from_str(&body).unwrap();
            json!([page["totalKeys"], page["keys"]])
        };
        assert_eq!(list(""), json!([0, []]));

        for key in ["name", "age", "gone", "city"] {
            up.put_at(1, key, "1");
        }
        ask(&up.url(1), "DELETE", "/key/gone", b"");

        assert_eq!(list(""), json!([3, ["age", "city", "name"]]));
        assert_eq!(list("?after=age&limit=1&values=yes"), json!([3, ["city"]]));
        assert_eq!(list("?prefix=n"), json!([3, ["name"]]));
    }
}

#[test]
fn french_writes_its_own_numbers_but_not_those_of_the_user() {
    let up = Up::stopped(&["--lang=fr", "--heartbeat=2s"]);
    up.play("link from leader --only replicate --delay 1500ms; put price 1234.5");

    let step = up.play("time step --until equal");

    assert_has_all(&step, &["+1\u{202f}5", "price = 1234.5"]);
}
