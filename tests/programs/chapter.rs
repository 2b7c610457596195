//! The course chapter's own `curl` commands.

use crate::support::await_that;
use crate::support::{Up, curl};

#[test]
fn steps_1_to_5_of_the_chapter_work_with_its_curl_commands() {
    // Step 1: the nodes elect a leader.
    let up = Up::start(&["--nodes", "3", "--course", "--lang", "fr"]);
    let (one, two, three) = (up.url(1), up.url(2), up.url(3));
    let port = one.rsplit(':').next().expect("a port");
    await_that("the compose log's lines", || {
        up.printed().contains("[node-3] En attente de node-1")
    });
    for line in [
        format!("[node-1] Store Node écoutant sur le port {port}"),
        "[node-1] 👑 Devenu LEADER pour le terme 1".to_owned(),
        "[node-2] En attente de node-1 pour devenir leader".to_owned(),
    ] {
        assert!(up.printed().contains(&line), "{line}\n{}", up.printed());
    }
    // Step 2: each node reports its role.
    let leader = curl(&[&format!("{one}/status")]);
    let fields = r#"{"nodeId":"node-1","role":"leader","term":1,"leaderId":"node-1","totalKeys":0,"keys":[],"#;
    assert!(leader.starts_with(fields), "{leader}");
    let follower = curl(&[&format!("{two}/status")]);
    let fields = r#"{"nodeId":"node-2","role":"follower","term":1,"leaderId":"node-1","totalKeys":0,"keys":[],"#;
    assert!(follower.starts_with(fields), "{follower}");
    // Step 3: write to the leader.
    let put = |url: &str, key: &str, value: &str| {
        curl(&[
            "-X",
            "PUT",
            &format!("{url}/key/{key}"),
            "-H",
            "Content-Type: application/json",
            "-d",
            value,
        ])
    };
    let written = r#"{"success":true,"key":"name","value":"Alice","leaderId":"node-1"}"#;
    assert_eq!(put(&one, "name", "\"Alice\""), written);
    put(&one, "age", "30");
    put(&one, "city", "\"NYC\"");
    // Step 4: read from the followers.
    up.run(&["wait", "equal"]).assert().success();
    let read = r#"{"key":"name","value":"Alice","nodeRole":"follower"}"#;
    assert_eq!(curl(&[&format!("{two}/key/name")]), read);
    assert!(curl(&[&format!("{three}/key/city")]).contains("NYC"));
    // Step 5: a follower refuses a write.
    let refusal = format!(
        r#"{{"error":"Not the leader","currentRole":"follower","leaderId":"node-1","leaderUrl":"{}"}}"#,
        up.url(1)
    );
    assert_eq!(put(&two, "test", "\"should fail\""), refusal);
}
