//! `save FILE.sh`, and the script of a counterexample.
//!
//! `scripts/` has files that version 0.6.0 wrote. Each later version must accept their commands, so never edit them.
//! `UPDATE_OUTPUTS=1` rewrites what they print.

use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Output};
use std::{env, fs};

use super::{messages, refusal, saved, state, stopped};
use crate::support::{BINARY, Home, Up, ask_with, assert_has, clean, cluster_in, free_ports};

pub(super) fn save(up: &Up) -> String {
    saved(up, "lab.sh")
}

/// Runs a script on free ports, and hides what its `up` prints.
fn run(home: &Home, script: &str, name: Option<&str>) -> Output {
    let on_free_ports = "--port 0 --control-port 0 --quiet >/dev/null";
    let file = home.path().join("copy.sh");
    fs::write(&file, script.replace("--port-fallback", on_free_ports)).expect("a file");

    let directory = Path::new(BINARY).parent().expect("a directory");
    let path = env::var("PATH").expect("a PATH");

    let mut shell = Command::new("sh");
    clean(&mut shell, home.path());
    shell.env("PATH", format!("{}:{path}", directory.display()));
    shell.envs(name.map(|name| ("CLUSTER_NAME", name)));
    shell.current_dir(home.path()).arg(file);
    shell.output().expect("a shell")
}

/// Returns the output of a script that must succeed.
#[track_caller]
pub(super) fn play(home: &Home, script: &str) -> String {
    let output = run(home, script, None);
    assert!(output.status.success(), "{script}\n{output:?}");

    String::from_utf8(output.stdout).expect("text")
}

pub(super) fn says(home: &Home, words: &[&str]) -> String {
    let assertion = cluster_in(home.path(), words).assert().success();

    String::from_utf8_lossy(&assertion.get_output().stdout).into_owned()
}

/// The table of `status` has addresses, whose lengths also move its columns.
fn without_addresses(output: &str) -> String {
    let is_kept = |line: &&str| !line.contains("http://") && !line.contains(" address ");

    String::from_iter(output.split_inclusive('\n').filter(is_kept))
}

#[test]
fn scripts_of_0_6_0_print_what_they_printed_and_can_be_walked() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/live/time/scripts");

    for name in ["figure8", "clients", "counterexample"] {
        let file = directory.join(name);
        let script = fs::read_to_string(file.with_extension("sh")).expect("a script");
        let home = Home::new();
        let printed = without_addresses(&play(&home, &script));

        if env::var_os("UPDATE_OUTPUTS").is_some() {
            fs::write(file.with_extension("txt"), &printed).expect("a file");
        }
        let expected = fs::read_to_string(file.with_extension("txt")).expect("its output");
        assert_eq!(printed, expected, "{name}");

        assert_can_be_walked(&home, &printed);
    }
}

/// Goes from the start of a run to its end. Each line of a step must be one that the script has `printed`.
fn assert_can_be_walked(home: &Home, printed: &str) {
    let history = says(home, &["time", "history"]);
    let end = says(home, &["time", "-v"]);
    let actions = says(home, &["time", "back", "--to", "0"]).lines().count();

    let redone = says(home, &["time", "forward", &actions.to_string()]);
    let is_of_step = |line: &&str| line.trim_start().starts_with('+');
    assert_eq!(
        Vec::from_iter(redone.lines().filter(is_of_step)),
        Vec::from_iter(printed.lines().filter(is_of_step)),
    );

    assert_eq!(says(home, &["time", "-v"]), end);
    assert_eq!(says(home, &["time", "history"]), history);
}

#[test]
fn script_has_the_same_actions_with_the_same_numbers() {
    let up = stopped(&["--raft"]);
    up.play("time step 20ms; time step 20ms; kill 2 3; revive all; get name; restart 2");
    up.play("time step 20ms; put a 1 --no-wait");

    let first_two = messages(&up).into_iter().take(2);
    let numbers = Vec::from_iter(first_two.map(|message| message["number"].to_string()));
    up.play(&format!("time drop {}; time step 20ms", numbers.join(" ")));

    let home = Home::new();
    play(&home, &save(&up));

    let history = says(&home, &["time", "history"]);
    assert_eq!(history.trim_end(), up.play("time history"));
}

#[test]
fn script_with_the_flag_record_inputs_runs() {
    let up = stopped(&[]);
    let script = save(&up).replace("--port-fallback", "--record-inputs --port-fallback");
    let home = Home::new();

    let output = run(&home, &script, None);

    assert!(output.status.success(), "{output:?}");
    let warning = String::from_utf8_lossy(&output.stderr);
    assert_has(&warning, "--record-inputs has no effect");
}

#[test]
fn keys_and_values_stay_text() {
    let up = stopped(&[]);
    let long = format!("\"{}\"", "'".repeat(200_000));
    let lines = format!("[{}0]", "\r\n\t1,".repeat(2_000));
    for (key, value) in [
        ("%24(touch%20planted)", r#""`touch planted`; $HOME \\ \"""#),
        ("--json", r#""--help""#),
        ("two%0Alines%0A", r#""7""#),
        ("%23%20%2A", r#"{"a": [1.50, "\n"]}"#),
        ("-", r#""-""#),
        ("long", &long),
        ("lines", &lines),
    ] {
        up.put_at(1, key, value);
    }
    let conditions = "If-Match: *\r\nIdempotency-Key: $(touch planted)\r\n";
    ask_with(&up.url(1), "DELETE", "/key/name", conditions, b"");

    let script = save(&up);
    let home = Home::new();
    play(&home, &script);

    // The first line names the time of the export.
    let entries = |export: &str| {
        export
            .trim_end()
            .split_once('\n')
            .map(|(_, rest)| rest.to_owned())
    };
    let repeated = entries(&says(&home, &["export"]));
    assert_eq!(repeated, entries(&up.play("export")));
    assert_has(&repeated.expect("entries"), "touch planted");
    assert!(!home.path().join("planted").exists());

    let token = up.state()["token"].as_str().expect("a token").to_owned();
    for private in [&token, up.home.path().to_str().expect("text"), "127.0.0.1"] {
        assert!(!script.contains(private), "{private}");
    }
}

#[test]
fn script_repeats_a_write_whose_key_put_cannot_name() {
    let up = stopped(&[]);
    up.put_at(1, "a%00b", r#""it's 100%""#);
    up.put_at(1, "%2E", "1");

    let home = Home::new();
    play(&home, &save(&up));

    let exported = says(&home, &["export"]);
    assert_has(&exported, r#"{"key":"a\u0000b","value":"it's 100%"}"#);
    assert_has(&exported, r#"{"key":".","value":1}"#);
}

fn inject(up: &Up, fault: &str) {
    post(up, "/api/faults", fault);
}

fn post(up: &Up, route: &str, request: &str) {
    let state = up.state();
    let token = format!(
        "Authorization: Bearer {}\r\n",
        state["token"].as_str().expect("a token")
    );
    let control = state["control"].as_str().expect("a URL");

    let (status, _, body) = ask_with(control, "POST", route, &token, request.as_bytes());
    assert_eq!(status, 200, "{body}");
}

#[test]
fn fault_of_the_api_is_a_command_that_runs_or_has_a_way_out() {
    let up = stopped(&[]);
    inject(&up, r#"{"kind":"partition","groups":[[],["node-1"],[]]}"#);
    up.play("link to 1,2,3 --delay 5ms");

    for field in [r#""bytesPerSecond":2199023255552"#, r#""growMs":86400001"#] {
        inject(
            &up,
            &format!(r#"{{"kind":"links","from":["all"],"to":["all"],"delayMs":1,{field}}}"#),
        );

        let error = refusal(&up, &format!("save {}/lab.sh", up.home.path().display()));
        assert_has(&error, "cluster time back 1");
        post(&up, "/api/time/back", r#"{"actions":1}"#);
    }

    let script = save(&up);
    assert_has(&script, "cluster link to node-1,node-2,node-3 --delay 5ms");
    assert_has(&play(&Home::new(), &script), "node-1 / node-2, node-3");
}

#[test]
fn request_that_changes_no_key_never_blocks_the_script() {
    let up = stopped(&["--raft"]);
    ask_with(&up.url(1), "GET", "/key/%00", "", b"");
    ask_with(&up.url(2), "PUT", "/key/%2E%2E", "", b"1");

    let waiting = "X-Cluster-No-Wait: yes\r\n";
    let linearizable = "/key/%00?consistency=linearizable";
    assert_eq!(
        ask_with(&up.url(1), "GET", linearizable, waiting, b"").0,
        202
    );

    let home = Home::new();
    play(&home, &save(&up));

    let messages = |state: String| {
        let state: serde_json::Value = serde_json::from_str(&state).expect("JSON");
        state["messages"].clone()
    };
    assert_eq!(
        messages(says(&home, &["time", "--json"])),
        messages(up.play("time --json"))
    );
}

#[test]
fn past_values_need_the_token_only_without_a_recording() {
    for (flags, status) in [(&[][..], 200), (&["--record=0"], 401)] {
        let up = stopped(flags);
        let state = up.state();
        let control = state["control"].as_str().expect("a URL");

        assert_eq!(ask_with(control, "GET", "/api/script", "", b"").0, status);
        assert_has(&save(&up), "Alice");

        let (_, _, entries) = ask_with(control, "GET", "/api/entries", "", b"");
        assert_has(&entries, "isCommitted");
        assert_eq!(entries.contains("Alice"), status == 200);
        assert_has(&up.play("status --entries"), "Alice");
    }
}

#[test]
fn script_runs_beside_its_original_under_another_name() {
    let up = stopped(&["--raft"]);
    up.play("put name Bob --no-wait; time drop --to 2; time step 4ms; time step 6ms");
    let script = save(&up);
    assert_has(&script, "\ncluster time step 4ms\ncluster time step 6ms\n");

    let before = state(&up);
    assert!(run(&up.home, &script, Some("copy")).status.success());

    assert_eq!(
        up.play("time --cluster copy"),
        up.play("time --cluster default")
    );
    up.play("down --cluster copy");
    assert_eq!(state(&up), before);
}

#[test]
fn edited_script_stops_at_the_first_line_that_no_longer_fits() {
    let script = include_str!("scripts/figure8.sh").replace("cluster put", "# cluster put");
    let script = script.replace("step 100ms", "step 200ms");

    let output = run(&Home::new(), &script, None);

    assert_eq!(output.status.code(), Some(1));
    assert_has(
        &String::from_utf8_lossy(&output.stderr),
        "no message fits --from node-1 --to node-2 --kind append",
    );
    assert!(!String::from_utf8_lossy(&output.stdout).contains("killed"));
}

#[test]
fn edited_script_stops_at_a_write_that_no_longer_fails() {
    let up = stopped(&[]);
    up.play("put lock first");
    refusal(&up, "put lock second --if-absent");
    let script = save(&up);
    play(&Home::new(), &script);

    let edited = script.replace("cluster put lock first", "# ");
    let output = run(&Home::new(), &edited, None);

    assert_eq!(output.status.code(), Some(1));
    assert_has(
        &String::from_utf8_lossy(&output.stderr),
        "failed in the saved run",
    );
}

#[test]
fn kill_of_a_random_node_does_not_shift_later_faults() {
    let up = stopped(&["--nodes=5"]);
    inject(&up, r#"{"kind":"kill","nodes":["minority"]}"#);
    up.play("link all --loss 40% --jitter 20ms; time step 20s");

    let home = Home::new();
    play(&home, &save(&up));
    assert_eq!(says(&home, &["time"]).trim_end(), up.play("time"));
}

#[test]
fn port_fallback_replaces_only_the_ports_that_are_taken() {
    let control = free_ports(4);
    let _taken =
        [control, control + 2].map(|port| TcpListener::bind(("127.0.0.1", port)).expect("a port"));

    let home = Home::new();
    let ports = [
        format!("--control-port={control}"),
        format!("--port={}", control + 1),
    ];
    says(
        &home,
        &[
            "up",
            "-d",
            "--time=stopped",
            "--port-fallback",
            &ports[0],
            &ports[1],
        ],
    );

    let status = says(&home, &["ls", "--json"]);
    let is_used = [0, 1, 2, 3].map(|offset| status.contains(&format!(":{}\"", control + offset)));
    assert_eq!(is_used, [false, true, false, true], "{status}");
}

/// Returns the report, and the script if there is one.
fn search(home: &Home, flags: &str) -> (Output, Option<String>) {
    let file = home.path().join("found.sh");
    let mut sim = cluster_in(home.path(), &["sim", "--exhaustive", "--keep"]);

    let output = sim.arg(&file).args(flags.split(' ')).output();
    (output.expect("the binary"), fs::read_to_string(file).ok())
}

#[test]
fn counterexample_has_two_leaders_in_a_live_cluster() {
    let home = Home::new();
    let (report, script) = search(&home, "--invariant election-safety");
    assert_eq!(report.status.code(), Some(1));
    assert_has(&String::from_utf8_lossy(&report.stdout), "found.sh");

    let script = script.expect("a script");
    assert_has(
        &script,
        "# 3. node-1 is not running: its port refuses node-2's",
    );
    assert_has(&script, ": node-2 leads term 1");

    let printed = play(&home, &script);
    assert_has(&printed, "[node-1] 👑 leads term 1");
    assert_has(&printed, "[node-2] 👑 leads term 1");
}

#[test]
fn counterexample_has_a_leader_without_a_committed_entry() {
    let home = Home::new();
    let (_, script) = search(&home, "--invariant leader-completeness");

    let printed = play(&home, &script.expect("a script"));
    assert_has(&printed, "x = 1 ✓");
    assert_has(&printed, "(leader)");
}

#[track_caller]
fn assert_live_run_names(rule: &str, property: &str) {
    let home = Home::new();
    let (_, script) = search(&home, &format!("--raft --without {rule}"));

    let script = script.expect("a script");
    assert_has(&script, &format!("--without {rule} --time stopped"));
    assert_has(&play(&home, &script), property);
}

#[test]
fn counterexample_without_the_persistent_vote_violates_election_safety() {
    assert_live_run_names("persistent-vote", "Election Safety");
}

#[test]
#[cfg_attr(unoptimized, ignore = "each search takes seconds")]
fn counterexamples_without_the_log_or_the_restriction_violate_leader_completeness() {
    assert_live_run_names("persistent-log", "Leader Completeness");
    assert_live_run_names("election-restriction", "Leader Completeness");
}

#[test]
fn proof_writes_no_script() {
    let (report, script) = search(&Home::new(), "--raft --depth 3");

    assert!(report.status.success());
    assert_eq!(script, None);
}
