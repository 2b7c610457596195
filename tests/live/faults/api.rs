//! Faults through the HTTP API of the control server.

use super::active_faults;
use crate::support::{Up, ask_with};
use serde_json::Value;

/// Sends a request to the control server, with or without the token.
pub fn call(up: &Up, method: &str, path: &str, body: &str, with_token: bool) -> (u16, Value) {
    let state = up.state();
    let url = state["control"].as_str().expect("a URL").to_owned();
    let authorization = if with_token {
        format!(
            "Authorization: Bearer {}\r\n",
            state["token"].as_str().expect("a token")
        )
    } else {
        String::new()
    };
    let (status, _, body) = ask_with(&url, method, path, &authorization, body.as_bytes());
    (status, serde_json::from_str(&body).unwrap_or(Value::Null))
}

#[test]
fn faults_can_be_injected_listed_and_healed() {
    let up = Up::steady(&[]);
    let request = r#"{"kind":"links","from":["leader"],"to":["follower"],"delayMs":2.5,"loss":0.5,"forMs":60000,"by":"a tool","seed":7}"#;
    assert_eq!(call(&up, "POST", "/api/faults", request, false).0, 401);
    let (status, injected) = call(&up, "POST", "/api/faults", request, true);
    assert_eq!(status, 200, "{injected}");
    let (status, listed) = call(&up, "GET", "/api/faults", "", false);
    assert_eq!((status, &listed["faults"]), (200, &injected["set"]));
    let fault = &listed["faults"][0];
    assert_eq!(fault["name"], "loss-1");
    assert_eq!(fault["by"], "a tool");
    assert_eq!(fault["from"][0], "node-1");
    assert_eq!(
        (&fault["delayMs"], &fault["loss"]),
        (&2.5.into(), &0.5.into())
    );
    assert_eq!(fault["links"].as_array().map(Vec::len), Some(2));
    assert!(fault["until"].is_string() && fault["undo"] == "cluster heal loss-1");
    assert_eq!(up.json(&["status", "--json"])["faults"], listed["faults"]);
    let (status, healed) = call(&up, "POST", "/api/heal", r#"{"names":["loss-1"]}"#, true);
    assert_eq!(
        (status, &healed["undone"][0]["name"]),
        (200, &"loss-1".into())
    );
    let (_, listed) = call(&up, "GET", "/api/faults", "", false);
    assert_eq!(listed["faults"].as_array().map(Vec::len), Some(0));
}

#[test]
fn invalid_request_is_refused_with_the_reason() {
    let up = Up::stopped(&[]);
    for (path, body, status, expected) in [
        ("/api/faults", "{", 400, "invalid request body"),
        (
            "/api/faults",
            r#"{"kind":"gossip"}"#,
            400,
            "unknown variant",
        ),
        (
            "/api/faults",
            r#"{"kind":"pause","nodes":["node-9"]}"#,
            404,
            "unknown node",
        ),
        (
            "/api/faults",
            r#"{"kind":"pause","nodes":["a b"]}"#,
            400,
            "is not a node id",
        ),
        (
            "/api/faults",
            r#"{"kind":"pause","nodes":[]}"#,
            400,
            "name at least one",
        ),
        (
            "/api/faults",
            r#"{"kind":"ring","forMs":0}"#,
            400,
            "lasts no time",
        ),
        (
            "/api/faults",
            r#"{"kind":"skew","nodes":["node-1"],"ratePpm":1}"#,
            400,
            "rate",
        ),
        (
            "/api/faults",
            r#"{"kind":"links","from":["node-1"],"to":["node-2"],"loss":500}"#,
            400,
            "between 0 and 100",
        ),
        ("/api/heal", r#"{"names":["x-1"]}"#, 404, "no active fault"),
        (
            "/api/heal",
            r#"{"name":"x-1"}"#,
            400,
            "invalid request body",
        ),
    ] {
        let (found, answer) = call(&up, "POST", path, body, true);
        let message = answer["error"]["message"].as_str().unwrap_or_default();
        assert!(
            found == status && message.contains(expected),
            "{body}: {found} {answer}"
        );
    }
    // Without a body, the request heals all faults.
    assert_eq!(call(&up, "POST", "/api/heal", "", true).0, 200);
}

#[test]
fn node_can_be_paused_and_resumed_by_its_own_routes() {
    let up = Up::stopped(&[]);
    for (action, changed, state) in [
        ("pause", true, "paused"),
        ("pause", false, "paused"),
        ("resume", true, "up"),
        ("resume", false, "up"),
    ] {
        let path = format!("/api/nodes/node-2/{action}");
        let (status, answer) = call(&up, "POST", &path, "", true);
        assert_eq!(status, 200, "{answer}");
        assert_eq!(
            (&answer["changed"], &answer["state"]),
            (&changed.into(), &state.into())
        );
    }
    assert_eq!(
        call(&up, "POST", "/api/nodes/node-9/pause", "", true).0,
        404
    );
}

#[test]
fn kill_resolves_roles_and_names_the_command_that_revives_the_node() {
    let up = Up::stopped(&[]);
    let kill = r#"{"kind":"kill","nodes":["follower"],"disk":"lose-unsynced"}"#;
    let (status, answer) = call(&up, "POST", "/api/faults", kill, true);
    assert_eq!(status, 200, "{answer}");
    let killed = &answer["set"][0];
    let node = killed["struck"][0].as_str().expect("a node");
    assert_eq!(killed["undo"], format!("cluster revive {node}"));
    assert_eq!(up.says(&["revive", node]), format!("{node} revived"));
}

#[test]
fn request_with_invalid_values_injects_nothing() {
    let up = Up::stopped(&[]);
    for (request, why) in [
        (r#"{"kind":"ring","forMs":0}"#, "no time"),
        (
            r#"{"kind":"ring","for":5000}"#,
            "ring has no \\\"for\\\", only kind, forMs",
        ),
        (
            r#"{"kind":"isolate","nodes":["node-1"],"forMs":300000000000000}"#,
            "at most a day",
        ),
        (
            r#"{"kind":"links","from":["all"],"to":["all"],"burst":0.5}"#,
            "set loss",
        ),
    ] {
        let (status, refused) = call(&up, "POST", "/api/faults", request, true);
        assert_eq!(status, 400, "{request}: {refused}");
        assert!(refused.to_string().contains(why), "{request}: {refused}");
    }
    let (_, listed) = call(&up, "GET", "/api/faults", "", false);
    assert_eq!(listed["faults"].as_array().map(Vec::len), Some(0));
}

#[test]
fn unknown_field_of_a_fault_is_refused() {
    let up = Up::stopped(&[]);
    for (request, why) in [
        (
            r#"{"kind":"isolate","nodes":["node-2"],"oneWay":true}"#,
            "isolate has no \"oneWay\"",
        ),
        (
            r#"{"kind":"pause","nodes":["node-2"],"loss":5}"#,
            "pause has no \"loss\"",
        ),
        (
            r#"{"kind":"client","nodes":["node-2"],"burst":50}"#,
            "set loss, too",
        ),
    ] {
        let (status, message) = call(&up, "POST", "/api/faults", request, true);
        assert_eq!(status, 400, "{message}");
        assert!(
            message.to_string().contains(&why.replace('"', "\\\"")),
            "{message}"
        );
    }
    assert!(active_faults(&up).is_empty());
}

#[test]
fn fault_is_removed_when_two_clients_heal_its_parts_at_the_same_time() {
    let up = Up::stopped(&[]);
    for _ in 0..10 {
        up.says(&["isolate", "node-1"]);
        std::thread::scope(|scope| {
            for other in ["node-2", "node-3"] {
                let request = format!(r#"{{"between":["node-1","{other}"]}}"#);
                let up = &up;
                scope.spawn(move || {
                    assert_eq!(call(up, "POST", "/api/heal", &request, true).0, 200);
                });
            }
        });
        assert!(active_faults(&up).is_empty(), "{:?}", active_faults(&up));
    }
}
