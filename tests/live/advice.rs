//! Advice that works: usage errors name the right line, and the runner of the tests notices a wrong hint.

use std::net::TcpListener;

use crate::support::advice::mistakes;
use crate::support::{Home, Up, cluster_in};

/// Runs a line that must be a usage error, and returns the error.
fn refusal(home: &Home, line: &str) -> String {
    let words = shlex::split(line).expect("a line");
    let refused = cluster_in(home.path(), &[])
        .args(words)
        .assert()
        .code(2)
        .stdout("");
    String::from_utf8_lossy(&refused.get_output().stderr).into_owned()
}

/// Each row of `table` has what the user types, ` -> `, and the line that the error must name.
fn assert_lines(table: &str) {
    let home = Home::new();
    let mut wrong = Vec::new();
    for row in table.trim().lines() {
        let (typed, right) = row.trim().split_once(" -> ").expect("a row");
        let error = refusal(&home, typed);
        let advice = error.lines().nth(1).unwrap_or_default();
        if !advice.ends_with(&format!(": cluster {right}")) {
            wrong.push(format!("{}\n{error}", row.trim()));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn stray_node_or_port_gets_the_line_with_from_or_to() {
    assert_lines(
        "
        get a node2 -> get a --from node-2
        get node2 a -> get a --from node-2
        get a from node 2 -> get a --from node-2
        get a --port 4002 -> get a --from node-2
        get a --to node-2 -> get a --from node-2
        get a --all -> get a --from all
        -p 4002 GET a -> get a --from node-2
        node-3 get a -> get a --from node-3
        put a 1 --node 2 -> put a 1 --to node-2
        put a -1 follower -> put a -1 --to follower
        --endpoints=localhost:4002 put a 1 -> put a 1 --to node-2
        --endpoints=localhost:2379 put a 1 -> put a 1
        --cluster two del a http://127.0.0.1:4003/ -> delete a --cluster two --to node-3
        keys --node 3 -> keys --from node-3
        logs --node 2 -> logs node-2
        ",
    );
}

#[test]
fn port_of_a_running_node_names_that_node() {
    let up = Up::steady(&[]);
    let error = refusal(&up.home, &format!("get a --endpoints {}", up.url(3)));
    assert!(
        error.contains("type: cluster get a --from node-3\n"),
        "{error}"
    );
}

#[test]
fn flags_and_operands_are_fitted_to_the_command() {
    assert_lines(
        "
        SET a 1 -> put a 1
        put a hello world -> put a 'hello world'
        put a=1 -> put a 1
        del a b -> delete a; cluster delete b
        get a -w json -> get a --json
        kill -9 leader -> kill leader
        kill -s KILL node1 -> kill node-1
        revive --all -> revive all
        up 3 -> up --nodes 3
        up 5 raft -> up --nodes 5 --raft
        up --replicas 5 -p 5000 -> up --nodes 5 --port 5000
        up --scale node=5 -p 5000:80 -> up --nodes 5 --port 5000
        get a -p4002 -> get a --from node-2
        KEYS 'user/*' -> keys user/
        export -o keys.jsonl -> export keys.jsonl
        start -a node1 -> start node-1
        logs --lines 5 -> logs --tail 5
        ps --format json -> ls --json
        watch a -> watch
        chaos --raft --sed 3 -> chaos --raft --seed 3
        container stop node1 -> stop node-1
        docker compose up -d -> compose up -d
        ",
    );
}

#[test]
fn commands_of_other_programs_get_our_line() {
    assert_lines(
        "
        version -> --version
        top -> status --json
        PING -> status
        leader -> status
        member list -> status
        member remove node3 -> remove node-3
        move-leader node2 -> transfer node-2
        endpoint status --cluster two -> status --cluster two
        get --prefix user/ -> export --prefix user/
        get a --prefix --keys-only -> keys a
        mget a b -> get a; cluster get b
        exists a -> get a
        set a 1 NX -> put a 1 --if-absent
        setex a 10 x -> put a x
        expire a 10 -> delete a
        snapshot save b.db -> export b.db
        rm -f node1 -> kill node-1 --wipe
        rm -f a -> delete a
        --lang fr delete a -> delete a
        kill -STOP node1 -> pause node-1
        network disconnect net node3 -> isolate node-3
        delay 100 -> link all --delay 100ms
        delay node1 50ms -> link to node-1 --delay 50ms
        run -d --name x redis -> up --engine redis --detach --cluster x
        exec -it node1 sh -> get name --from node-1
        scale node=7 -> up --nodes 7
        ",
    );
}

#[test]
fn no_line_drops_a_word_that_may_limit_a_change() {
    let home = Home::new();
    for (line, word) in [
        ("down --dry-run", "--dry-run"),
        ("down --port 5000", "--port"),
        ("heal --node 2", "--node"),
        ("put a 1 --if-not-exists", "--if-not-exists"),
        ("kill -s USR1 node1", "-s"),
        ("put a 1 —if-absent", "—if-absent"),
        ("--endpoints db:2379 del a", "--endpoints"),
        ("reset user/", "user/"),
        ("member remove 8e9e05c5", "8e9e05c5"),
    ] {
        let error = refusal(&home, line);
        assert!(error.contains(word), "{error}");
        assert!(error.contains("nothing was changed; see: "), "{error}");
        assert!(error.trim_end().ends_with(" --help"), "{error}");
        assert!(error.lines().count() <= 3, "{error}");
    }

    assert_lines(
        "
        shutdown node1 -> stop node-1
        wipe node2 -> kill node-2 --wipe
        network connect net node3 -> faults
        set a 1 EX 10 XX -> get a --only-version
        start --port 5000 -> start
        status --dry-run -> status
        ",
    );
}

#[test]
fn compose_advises_nothing_wider_than_the_refused_line() {
    let home = Home::new();
    for (line, advice) in [
        ("down -v n1", ": cluster compose rm -s n1"),
        (
            "-f b.yml -p b down n1",
            ": cluster compose -f b.yml -p b rm -s n1",
        ),
        ("-p b volumes", ": cluster compose -p b down -v"),
        ("up -V n1", ": cluster compose rm -s SERVICE;"),
        ("--dry-run up", "here; nothing was changed;"),
        ("up --no-recreate", "here; nothing was changed;"),
        ("down --service=n1", "here; nothing was changed;"),
        ("up --no-log-prefix", "here; leave it out"),
        ("--ansi never down", "here; leave it out"),
    ] {
        let error = refusal(&home, &format!("compose {line}"));
        assert!(error.contains(advice), "{line}: {error}");
    }
}

#[test]
fn suggestion_by_spelling_is_close() {
    assert_lines(
        "
        stauts -> status
        isol node1 -> isolate node-1
        get a --form node-2 -> get a --from node-2
        ",
    );

    let home = Home::new();
    for word in ["frobnicate", "sink", "trade", "grape2"] {
        let error = refusal(&home, word);
        assert!(
            !error.contains("type:") && error.contains("cluster --help"),
            "{error}"
        );
    }
}

#[test]
fn usage_error_shows_examples_of_its_command() {
    let home = Home::new();
    for (line, example) in [
        ("revive", "cluster revive all --wait"),
        ("put a", "cluster put name Alice"),
        ("put a 1 node2", "cluster put name Bob --to node-2"),
        ("up --nodes three", "cluster up --nodes 3"),
    ] {
        let error = refusal(&home, line);
        assert!(error.contains(&format!("\n    {example}\n")), "{error}");
    }
}

#[test]
fn corrected_line_repeats_no_secret() {
    let home = Home::new();
    for line in [
        "attach --user alice:hunter2 --endpoint db:2379",
        "attach --user alice --password hunter2",
        "up --engine redis --set requirepass=hunter2 --nodez 3",
        "chaos --server postgres://alice:hunter2@db --sed 3",
    ] {
        let error = refusal(&home, line);
        assert!(!error.contains("hunter2"), "{error}");
    }
}

#[test]
fn usage_error_in_json_has_the_words_of_the_parser() {
    assert_eq!(
        refusal(&Home::new(), "get a node2 --json").trim(),
        r#"{"error":{"code":"usage","message":"unexpected argument 'node2' found","hint":"cluster --help"}}"#
    );
}

#[test]
fn short_help_fits_a_small_terminal() {
    let home = Home::new();
    let asked = cluster_in(home.path(), &["-h"])
        .assert()
        .success()
        .stderr("");
    let help = String::from_utf8_lossy(&asked.get_output().stdout);

    assert_eq!(refusal(&home, ""), help);
    assert!(help.lines().count() <= 24, "{help}");
    assert!(help.lines().all(|row| row.chars().count() <= 80), "{help}");
    assert!(
        help.contains("  revive ") && help.contains("cluster --help"),
        "{help}"
    );
}

#[test]
fn hint_for_a_taken_port_fits_the_command() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = taken.local_addr().expect("an address").port().to_string();
    let inside_up = format!("--nodes 1 --port {port}");

    let home = Home::new();
    for (arguments, hint) in [
        (
            &["up", "--port", "0", "--control-port", &port][..],
            ": --port 4201 --control-port 4200;",
        ),
        (&["node", "--port", &port], ": --port 4201\n"),
        (&["chaos", "--up", &inside_up], ": --up '--port 4201'\n"),
    ] {
        let failed = cluster_in(home.path(), arguments).assert().failure();
        let error = String::from_utf8_lossy(&failed.get_output().stderr);
        assert!(error.contains(hint), "{error}");
    }
}

#[test]
fn checker_finds_advice_that_does_not_work() {
    for (command, error) in [
        (
            "status",
            "cluster: no\n  see: cluster faults --peers http://a",
        ),
        ("status", "cluster: no\n  to start it: cluster revive"),
        ("status", "cluster: no\n  type: cluster revvie --wait"),
        ("status", "note: `cluster up --rafd` starts one"),
        ("status", "note: for a file: cluster export FILE --to NODE"),
        (
            "status",
            "its volumes stay; to remove them: cluster compose down --all",
        ),
        (
            "node",
            "cluster: no\n  choose another port: --control-port 0",
        ),
        ("compose up", "warning: a port is taken; add --port"),
        ("put a 1", r#"{"error":{"hint":"raise --max-value"}}"#),
        ("put a 1", r#"{"error":{"hint":"see: cluster get"}}"#),
    ] {
        let arguments: Vec<&str> = command.split(' ').collect();
        assert_eq!(mistakes(&arguments, "", error).len(), 1, "{error}");
    }
}

#[test]
fn checker_accepts_advice_that_works() {
    for (command, error) in [
        (
            "status",
            "cluster: no\n  see: cluster --cluster two faults; or: cluster heal",
        ),
        ("status", "cluster: cluster default is suspended"),
        ("status", "note: use `cluster client` with --cut"),
        ("up", "cluster: no\n  choose another port: --control-port 0"),
        (
            "chaos",
            "cluster: no\n  add --raft; choose: --up '--port 0'",
        ),
        ("compose up", "note: the project runs; add --build"),
    ] {
        let arguments: Vec<&str> = command.split(' ').collect();
        assert_eq!(mistakes(&arguments, "", error), [""; 0]);
    }
}
