//! Writes with preconditions (compare-and-set), and with an idempotency key.

use serde_json::Value;

use crate::support::{Up, ask_with};

struct Answer {
    status: u16,
    body: Value,
    etag: Option<String>,
    head: String,
}

fn send(url: &str, method: &str, path: &str, headers: &str, body: &str) -> Answer {
    let (status, head, body) = ask_with(url, method, path, headers, body.as_bytes());
    let tag = head.lines().find_map(|line| line.strip_prefix("etag: "));
    Answer {
        status,
        body: serde_json::from_str(&body).unwrap_or(Value::Null),
        etag: tag.map(str::to_owned),
        head,
    }
}

#[test]
fn write_with_an_old_version_is_refused() {
    for flags in [&["--raft"][..], &[]] {
        let up = Up::steady(flags);
        let leader = up.json(&["status", "--json"])["leader"].clone();
        let n: usize = leader.as_str().and_then(|id| id[5..].parse().ok()).unwrap();
        let url = &up.url(n);
        let put = |headers: &str, body: &str| send(url, "PUT", "/key/k", headers, body);
        // The key does not exist, so only If-None-Match succeeds.
        let none = put("If-Match: *\r\n", "1");
        assert_eq!((none.status, &none.body["version"]), (412, &Value::Null));
        assert_eq!(none.body["error"], "Precondition failed");
        let first = put("If-None-Match: *\r\n", "1");
        let first_tag = first.etag.expect("a written value has a version");
        assert_eq!(first.status, 200);
        // The key exists, so only its current version succeeds. A refusal returns this version.
        let again = put("If-None-Match: *\r\n", "2");
        assert_eq!((again.status, again.etag.as_ref()), (412, Some(&first_tag)));
        let version = again.body["version"].as_str().expect("a version");
        assert_eq!(format!("\"{version}\""), first_tag);
        let second = put(&format!("If-Match: {first_tag}\r\n"), "2");
        let second_tag = second.etag.expect("a version");
        assert_eq!(second.status, 200);
        assert_ne!(second_tag, first_tag);
        let stale = put(&format!("If-Match: {first_tag}\r\n"), "3");
        assert_eq!(
            (stale.status, stale.etag.as_ref()),
            (412, Some(&second_tag))
        );
        // GET returns the same version on every node.
        up.run(&["wait", "equal"]).assert().success();
        for n in 1..=3 {
            let found = send(&up.url(n), "GET", "/key/k", "", "");
            assert_eq!(
                (found.body["value"].as_i64(), found.etag.as_ref()),
                (Some(2), Some(&second_tag))
            );
        }
        // DELETE has the same preconditions.
        let delete = |headers: &str| send(url, "DELETE", "/key/k", headers, "").status;
        assert_eq!(delete(&format!("If-Match: {first_tag}\r\n")), 412);
        assert_eq!(delete(&format!("If-Match: {second_tag}\r\n")), 200);
        assert_eq!(delete("If-Match: *\r\n"), 412);
        assert_eq!(put("If-Match: *\r\nIf-None-Match: *\r\n", "1").status, 400);
    }
}

#[test]
fn version_survives_snapshots_and_a_change_of_leader() {
    let up = Up::steady(&["--raft", "--snapshot-every", "5"]);
    up.says(&["put", "k", "first"]);
    let version = up.says(&["get", "k", "--only-version"]);
    let leader = crate::faults::leader(&up);
    for n in 0..40 {
        up.put_at(leader, "other", &n.to_string());
    }
    up.play("kill leader");
    up.fast_forward("leader equal");
    assert_eq!(up.says(&["get", "k", "--only-version"]), version);
    up.says(&["put", "k", "second", "--if-version", &version]);
    let stale = up
        .run(&["put", "k", "third", "--if-version", &version])
        .assert();
    let printed = String::from_utf8_lossy(&stale.code(1).get_output().stderr).into_owned();
    assert!(
        printed.contains("not written: the version of \"k\" is"),
        "{printed}"
    );
    up.run(&["put", "k", "third", "--if-absent"])
        .assert()
        .code(1);
    up.run(&["delete", "k", "--if-version", &version])
        .assert()
        .code(1);
    up.says(&["put", "new", "1", "--if-absent"]);
    assert_eq!(up.says(&["get", "k"]), "second");
}

#[test]
fn write_with_idempotency_key_takes_effect_once_despite_a_new_leader() {
    let up = Up::steady(&["--raft"]);
    up.says(&["put", "n", "0"]);
    let version = up.says(&["get", "n", "--only-version"]);
    let write = [
        "put",
        "n",
        "1",
        "--if-version",
        &version,
        "--idempotency-key",
        "w-1",
    ];
    up.says(&write);
    let written = up.says(&["get", "n", "--only-version"]);
    // Repeated writes get the answer of the first one and have no effect, even at another leader.
    up.says(&write);
    up.play("kill leader");
    up.fast_forward("leader equal");
    up.says(&write);
    assert_eq!(up.says(&["get", "n", "--only-version"]), written);
    up.says(&["put", "n", "2"]);
    up.says(&write);
    assert_eq!(up.says(&["get", "n"]), "2");
    // Another write with the same idempotency key is refused.
    let other = up
        .run(&["put", "n", "7", "--idempotency-key", "w-1"])
        .assert();
    let printed = String::from_utf8_lossy(&other.code(1).get_output().stderr).into_owned();
    assert!(
        printed.contains("422") && printed.contains("Idempotency-Key"),
        "{printed}"
    );
    up.run(&["delete", "n", "--idempotency-key", "w-1"])
        .assert()
        .code(1);
    assert_eq!(up.says(&["get", "n"]), "2");
}

#[test]
fn cors_allows_the_headers_of_conditional_writes() {
    let up = Up::steady(&[]);
    let preflight = send(
        &up.url(1),
        "OPTIONS",
        "/key/k",
        "Origin: http://localhost:3000\r\n",
        "",
    );
    assert_eq!(preflight.status, 200);
    for header in ["if-match", "if-none-match", "idempotency-key"] {
        let allowed = preflight
            .head
            .lines()
            .find(|line| line.starts_with("access-control-allow-headers"));
        assert!(
            allowed.is_some_and(|line| line.contains(header)),
            "{}",
            preflight.head
        );
    }
    let put = send(
        &up.url(1),
        "PUT",
        "/key/k",
        "Origin: http://localhost:3000\r\n",
        "1",
    );
    assert!(
        put.etag.is_some() && put.head.contains("access-control-expose-headers: etag"),
        "{}",
        put.head
    );
}

#[test]
fn version_in_the_spelling_of_the_page_is_a_condition() {
    let up = Up::steady(&[]);
    let put_if = |version: &str| up.run(&["put", "a", "2", "--if-version", version]).assert();
    up.says(&["put", "a", "1"]);
    up.says(&["put", "b", "1"]);

    for other in [
        "2@1:node-1",
        "1@2:node-1",
        "1@1:node-2",
        "9@1:node-1",
        "0@1:node-1",
        "1@",
    ] {
        put_if(other).code(1);
    }
    put_if("1@1:node-1").success();
    put_if("1@1:node-1").code(1);

    put_if(&up.says(&["get", "a", "--only-version"])).success();
    up.says(&["delete", "a", "--if-version", "4@1:node-1"]);
}
