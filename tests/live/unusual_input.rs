//! Input that is easy to misread: operands that look like flags, malformed selections, and file descriptors.

use std::fs;
use std::net::TcpListener;
use std::process::Command;

use crate::support::{BINARY, Home, Up, ask_with, assert_has, clean, cluster_in, quoted};

#[test]
fn flag_is_a_key_or_a_value_only_after_two_hyphens() {
    let up = Up::stopped(&["--nodes=1"]);

    assert_eq!(up.play("put k -- --header; get k"), "--header");
    assert_eq!(up.play("put -- --no-wait 1; get -- --no-wait"), "1");

    up.run(&["put", "k", "--header"]).assert().code(2);
    up.run(&["get", "--no-wait"]).assert().code(2);
}

#[test]
fn malformed_selection_changes_nothing_and_names_its_cause() {
    let up = Up::stopped(&["--nodes=2", "--replication=quorum"]);
    up.play("put a 1 --no-wait");
    let before = up.play("time");

    let state = up.state();
    let control = state["control"].as_str().unwrap();
    let token = format!(
        "Authorization: Bearer {}\r\n",
        state["token"].as_str().unwrap()
    );

    for (route, body, cause) in [
        (
            "time",
            r#"{"do":"drop","message":[]}"#,
            "invalid type: sequence, expected u64",
        ),
        (
            "time",
            r#"{"do":"deliver","message":[null,null,null,1]}"#,
            "invalid type: sequence",
        ),
        ("time", r#"["drop",[]]"#, "invalid type: sequence"),
        (
            "time",
            r#"{"do":"abandon","request":[]}"#,
            "invalid type: sequence",
        ),
        (
            "time",
            r#"{"do":"drop","message":"7"}"#,
            r#"invalid type: string \"7\", expected u64"#,
        ),
        (
            "time",
            r#"{"do":"drop","message":-1}"#,
            "invalid value: integer `-1`",
        ),
        (
            "time",
            r#"{"do":"drop","message":{"id":7}}"#,
            "unknown field `id`",
        ),
        (
            "time",
            r#"{"do":"drop","message":{"kind":"x"}}"#,
            "unknown variant `x`",
        ),
        ("time/back", "[]", "invalid type: sequence"),
    ] {
        let (status, _, error) = ask_with(
            control,
            "POST",
            &format!("/api/{route}"),
            &token,
            body.as_bytes(),
        );

        assert_eq!(status, 400, "{body}");
        assert_has(&error, cause);
    }
    assert_eq!(up.play("time"), before);
}

/// Starts one node in the background, with the shell's `redirection`.
fn up_in_background(home: &Home, flags: &str, redirection: &str) {
    let mut shell = Command::new("sh");
    clean(&mut shell, home.path());

    let up = format!("\"$0\" up -d --nodes 1 --port 0 --control-port 0 {flags} {redirection}");
    shell.current_dir(home.path()).args(["-c", &up, BINARY]);
    let output = shell.output().unwrap();

    assert!(output.status.success(), "{output:?}");
}

#[test]
fn background_process_keeps_the_descriptor_that_exec_names() {
    let home = Home::new();

    let node = format!(
        "{} node --host 127.0.0.1 --port $PORT --peers http://127.0.0.1:$PORT",
        quoted(BINARY)
    );
    let flags = format!(
        "--contract none --exec {}",
        quoted(format!("echo started >&7 && exec {node}"))
    );
    up_in_background(&home, &flags, "7>log");

    assert_eq!(
        fs::read_to_string(home.path().join("log")).unwrap(),
        "started\n"
    );
    cluster_in(home.path(), &["down"]).assert().success();
}

/// Only Linux has paths below a descriptor.
#[cfg(target_os = "linux")]
#[test]
fn background_process_keeps_the_descriptor_that_an_option_names() {
    let home = Home::new();
    let directory = home.path().join("data");
    fs::create_dir(&directory).unwrap();

    up_in_background(&home, "--data-dir /dev/fd/3/below", "3<data");

    assert!(directory.join("below/node-1").is_dir());
}

#[test]
fn attach_reads_a_certificate_from_a_descriptor() {
    let home = Home::new();
    fs::write(home.path().join("ca.pem"), "no certificate").unwrap();
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = server.local_addr().unwrap();

    let error_with = |file: &str| {
        let mut shell = Command::new("sh");
        clean(&mut shell, home.path());

        let flags = format!("--engine etcd --control-port 0 --endpoints https://{address}");
        let attach = format!("\"$0\" attach {flags} --cacert {file} 7<ca.pem");
        shell.current_dir(home.path()).args(["-c", &attach, BINARY]);

        let error = String::from_utf8(shell.output().unwrap().stderr).unwrap();
        error.replace(file, "FILE")
    };

    let of_contents = error_with("ca.pem");
    assert_has(&of_contents, "certificate");
    assert_eq!(error_with("/dev/fd/7"), of_contents);
}

#[test]
fn seed_is_refused_for_the_data_of_an_earlier_cluster() {
    let home = Home::new();
    let data = home.path().join("data");
    let data = data.to_str().expect("a path");
    Up::stopped(&["--nodes=1", "--data-dir", data]).says(&["down"]);

    let again = [
        "up",
        "--port=0",
        "--seed=1",
        "--data-dir",
        data,
        "--",
        "true",
    ];
    let output = cluster_in(home.path(), &again)
        .output()
        .expect("the binary");

    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert_has(
        &String::from_utf8_lossy(&output.stderr),
        "--seed has no effect",
    );
}
