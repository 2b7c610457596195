//! `--server` and `--env`, in front of a real PostgreSQL that asks for a password by SCRAM.

use std::process::Output;

use super::{PYTHON, file, files_below, json, run};
use crate::support::{self, Home, assert_has, cluster_in, saved_page};

const PASSWORD: &str = "hunter/2-secret";

/// Another cluster runs the server. To the cluster under test, it is the user's.
struct Server {
    owner: Home,
    home: Home,
    admin: String,
    url: String,
}

impl Server {
    fn start() -> Server {
        let owner = Home::new();
        let up = "up --engine postgres --port 0 --control-port 0 --detach --json";
        let (nodes, _) = run(&owner, &Vec::from_iter(up.split(' ')), 0);
        let admin = json(&nodes)[0]["url"].as_str().unwrap().to_owned();
        let (_, place) = admin.split_once('@').unwrap();
        let url = format!("postgresql://app:{}@{place}", PASSWORD.replace('/', "%2F"));
        let server = Server {
            owner,
            home: Home::new(),
            admin,
            url,
        };
        server.sql(&format!(
            "create role app superuser login password '{PASSWORD}'; create table payment (id text)"
        ));
        server.set_rules("host all app all scram-sha-256");
        server
    }

    fn sql(&self, sql: &str) -> String {
        let output = std::process::Command::new("psql")
            .args(["-XAt", &self.admin, "-c", sql])
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    fn set_rules(&self, rule: &str) {
        let hba = self.sql("show hba_file");
        self.sql(&format!("copy (values ('host all postgres all trust'), ('{rule}')) to '{hba}'; select pg_reload_conf()"));
    }

    fn require_tls(&self) {
        let data = self.sql("show data_directory");
        let make = format!(
            "cd {data} && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout server.key -out server.crt 2>/dev/null && chmod 600 server.key"
        );
        self.sql(&format!("copy (select where false) to program '{make}'"));
        self.sql("alter system set ssl = on");
        self.set_rules("hostssl all app all scram-sha-256");
        support::await_that("TLS", || self.sql("show ssl") == "on");
    }

    /// Returns both outputs. Neither they nor any file may hold the password or a value.
    fn cluster(&self, words: &str, command: &[&str], exit: i32) -> String {
        let arguments = Vec::from_iter(words.split(' ').chain(command.iter().copied()));
        let mut cluster = cluster_in(self.home.path(), &arguments);
        cluster
            .timeout(5 * support::TIMEOUT)
            .current_dir(self.home.path())
            .env("DATABASE_URL", &self.url);
        let Output {
            status,
            stdout,
            stderr,
        } = cluster.output().unwrap();
        let text = String::from_utf8([stdout, stderr].concat()).unwrap();
        assert_eq!(status.code(), Some(exit), "{text}");
        let files = files_below(self.home.path())
            .into_iter()
            .filter_map(|path| saved_page::read_any_file(&path));
        for written in files.chain([text.clone()]) {
            assert!(!written.contains("2-secret"), "{written}");
        }
        text
    }

    fn sweep(&self, options: &str, manner: &str, exit: i32) -> String {
        let words = format!("sweep --env DATABASE_URL --for 200ms --junit sweep.xml {options} --");
        let text = self.cluster(
            &words,
            &[PYTHON, "-B", &file("postgres_client.py"), manner],
            exit,
        );
        assert!(!text.contains("value-"), "{text}");
        text
    }
}

#[test]
fn sweep_finds_a_transaction_that_is_repeated_after_a_lost_commit() {
    let server = Server::start();
    let text = server.sweep("--faults drop --at applied", "plain", 1);
    assert_has(&text, "target: postgresql://127.0.0.1:");
    assert_has(
        &text,
        "At 1 point, the command repeated a request that had taken effect",
    );
    assert_has(
        &text,
        "request 4, COMMIT after INSERT INTO payment …, took effect and its answer was lost; the client sent INSERT INTO payment again; the command exited 1",
    );
    let warned = server.sweep("--point 4:applied:reset", "unchecked", 0);
    assert_has(&warned, "a repeated request took effect twice");
    for point in ["3:applied:reset", "4:applied:outage", "4:before:delay"] {
        assert!(
            !server
                .sweep(&format!("--point {point}"), "careful", 0)
                .contains("Warning")
        );
    }
    let plain = server.sweep("--point 3:applied:reset", "gives-up", 1);
    assert_has(&plain, "failed with another error");
    assert_has(
        &plain,
        "ran inside a transaction and its connection was reset, so it is rolled back",
    );
    assert_has(&plain, "cannot reach postgresql://app:***@127.0.0.1:");
}

#[test]
fn test_that_cannot_be_repeated_is_named_and_before_resets_it() {
    let server = Server::start();
    let test = [
        "sh",
        "-c",
        "psql -X \"$DATABASE_URL\" -c 'create table once ()'",
    ];
    let text = server.cluster("sweep --env DATABASE_URL --", &test, 4);
    assert_has(&text, "the test cannot be repeated");
    let before = [
        "psql -X \"$DATABASE_URL\" -c 'drop table if exists once'",
        "--",
    ];
    let text = server.cluster(
        "sweep --env DATABASE_URL --point 2:applied:reset --before",
        &[&before[..], &test].concat(),
        1,
    );
    assert_has(&text, "CREATE TABLE once …, took effect in autocommit");
    assert_has(
        &server.cluster("sweep --env DATABASE_URL -- true", &[], 4),
        "never used the proxy",
    );
}

#[test]
fn every_round_of_a_loop_gets_its_points() {
    let server = Server::start();
    let test = [
        "sh",
        "-c",
        "seq 5 | sed 's/.*/select &;/' | psql -X \"$DATABASE_URL\"",
    ];
    let text = server.cluster(
        "sweep --env DATABASE_URL --faults delay --for 1ms --at applied --",
        &test,
        0,
    );
    assert_has(&text, "succeeded at 6 of 6 points (6 requests)");
}

#[test]
fn server_that_requires_tls_is_swept_by_turns() {
    let server = Server::start();
    let test = ["sh", "-c", "psql -X \"$DATABASE_URL\" -c 'select 1'"];
    server.require_tls();
    let text = server.cluster(
        "sweep --env DATABASE_URL --point 1:before:reset --",
        &test,
        1,
    );
    assert_has(&text, "refused a connection without encryption");
    assert_has(&text, "turns in TLS");
}

/// The proxy waits a second for the next connection. On a busy machine, a second process may take longer to start.
const DIALS_AGAIN: &str = "
import os, psycopg2
try:
    connection = psycopg2.connect(os.environ['DATABASE_URL'], sslmode='require')
except psycopg2.OperationalError:
    connection = psycopg2.connect(os.environ['DATABASE_URL'], sslmode='disable')
connection.autocommit = True
connection.cursor().execute('select 1')
";

#[test]
fn client_that_dials_again_without_tls_is_read_and_one_that_insists_is_not() {
    let server = Server::start();
    server.require_tls();
    server.set_rules("host all app all scram-sha-256");
    let sweep = "sweep --env DATABASE_URL --point 2:before:reset --";

    let text = server.cluster(sweep, &[PYTHON, "-c", DIALS_AGAIN], 1);
    assert_has(&text, "request 2, SELECT");
    assert!(!text.contains("notice"), "{text}");

    let insists = "PGSSLMODE=require psql -X \"$DATABASE_URL\" -c 'select 1'";
    let text = server.cluster(sweep, &["sh", "-c", insists], 1);
    assert_has(&text, "turns in TLS");

    let twice = format!("{insists} || {insists}");
    let text = server.cluster("up --env DATABASE_URL -- sh -c", &[&twice], 0);
    assert_has(&text, "refused a connection without encryption");
}

#[test]
fn proxy_takes_faults_of_connections_and_no_request_of_ours() {
    let server = Server::start();
    let nodes = server.cluster(
        "up --env DATABASE_URL --port 0 --control-port 0 --detach --json",
        &[],
        0,
    );
    let front = json(nodes.lines().next().unwrap())[0]["url"]
        .as_str()
        .unwrap()
        .to_owned();
    let address = front.split('/').nth(2).unwrap();
    for refused in ["put a 1", "kill node-1", "pause node-1", "trigger kill"] {
        assert_has(&server.cluster(refused, &[], 1), "server");
    }
    assert_has(&server.cluster("chaos", &[], 2), "no request of its own");
    server.cluster("client node-1 --outage", &[], 0);
    assert!(std::net::TcpStream::connect(address).is_err());
    server.cluster("heal", &[], 0);
    assert!(std::net::TcpStream::connect(address).is_ok());
    server.cluster("down", &[], 0);
    assert_eq!(
        server.sql("select count(*) from pg_tables where schemaname = 'cluster'"),
        "0"
    );
    run(&server.owner, &["down"], 0);
    assert_has(
        &server.cluster("sweep --env DATABASE_URL -- true", &[], 4),
        "accepts no connection",
    );
}

#[test]
fn chaos_gives_no_verdict_on_a_command_that_met_no_fault() {
    let server = Server::start();
    let options = format!(
        "chaos --server {} --env DATABASE_URL --for 3s --seed 1",
        server.url
    );
    let one_of_two = ["for n in $(seq 40); do psql -Xq \"$DATABASE_URL\" -c ''; sleep 0.1; done"];
    let text = server.cluster(&format!("{options} -- sh -c"), &one_of_two, 4);
    assert_has(&text, "did not use the proxy for each server");
    let text = server.cluster(&format!("{options} -- false"), &[], 4);
    assert_has(&text, "failed before the first fault");
    for option in ["--engine", "--remote", "--for"] {
        let words = ["sweep", option, &server.url, "--", "true"];
        let output = cluster_in(server.home.path(), &words).output().unwrap();
        assert_has(&String::from_utf8_lossy(&output.stderr), "app:***@");
    }
}

#[test]
fn service_without_a_contract_is_killed_at_its_requests() {
    let serve = "exec /usr/bin/python3 -m http.server -b 127.0.0.1 $PORT";
    let test = "curl -sf --noproxy '*' \"$SHOP\"";
    let words = [
        "sweep",
        "--exec",
        serve,
        "--contract",
        "none",
        "--env",
        "SHOP",
        "--point",
        "1:applied:kill",
        "--",
        "sh",
        "-c",
        test,
    ];
    assert_has(
        &run(&Home::new(), &words, 1).0,
        "GET /, was executed and node-1 was killed",
    );
}
