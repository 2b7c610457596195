//! `attach`, against etcd members that the tests start.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use predicates::prelude::*;
use predicates::str::contains;
use serde_json::Value;
use tokio::net::TcpSocket;

use crate::support::{BINARY, Home, await_that, clean, cluster_in, shown_on_failure, signal};

const PASSWORD: &str = "-s3cret:wörd";

/// A member, whose ports stay reserved while it is down.
struct Member {
    name: String,
    client: TcpSocket,
    peer: TcpSocket,
    process: Option<Child>,
}

fn reserve() -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    socket
}

impl Member {
    fn address(&self) -> String {
        self.client.local_addr().unwrap().to_string()
    }

    fn peer_url(&self) -> String {
        format!("http://{}", self.peer.local_addr().unwrap())
    }

    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
    }
}

struct Etcd {
    members: Vec<Member>,
    has_tls: bool,
    home: Home,
}

const CLIENT_TLS: &str = "--cacert ca.pem --cert client.pem --key client.key";

impl Etcd {
    fn start(count: usize, has_tls: bool) -> Etcd {
        let member = |k| Member {
            name: format!("db{k}"),
            client: reserve(),
            peer: reserve(),
            process: None,
        };
        let mut etcd = Etcd {
            members: (0..count).map(member).collect(),
            has_tls,
            home: Home::new(),
        };
        if has_tls {
            make_certificates(etcd.home.path());
        }
        (0..count).for_each(|k| etcd.spawn(k));
        etcd.await_health();
        etcd
    }

    fn spawn(&mut self, k: usize) {
        let all: Vec<_> = self
            .members
            .iter()
            .map(|member| format!("{}={}", member.name, member.peer_url()))
            .collect();
        let member = &mut self.members[k];
        let (scheme, tls) = if self.has_tls {
            (
                "https",
                "--client-cert-auth --trusted-ca-file ca.pem --cert-file server.pem --key-file server.key",
            )
        } else {
            ("http", "")
        };
        let (name, client, peer, all) = (
            &member.name,
            member.address(),
            member.peer_url(),
            all.join(","),
        );
        let line = format!(
            "etcd --name {name} --initial-cluster {all} --bcrypt-cost 4 {tls} \
            --listen-client-urls {scheme}://{client} --advertise-client-urls {scheme}://{client} \
            --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} \
            --heartbeat-interval 50 --election-timeout 500 --pre-vote"
        );
        member.process = Some(
            program(self.home.path(), &line)
                .stderr(Stdio::null())
                .spawn()
                .expect("etcd is installed"),
        );
    }

    fn await_health(&self) {
        await_that("healthy members", || {
            self.etcdctl("endpoint health")
                .output()
                .unwrap()
                .status
                .success()
        });
    }

    fn endpoints(&self) -> String {
        self.members
            .iter()
            .map(Member::address)
            .collect::<Vec<_>>()
            .join(",")
    }

    fn etcdctl(&self, line: &str) -> Command {
        let tls = if self.has_tls { CLIENT_TLS } else { "" };
        program(
            self.home.path(),
            &format!("etcdctl --endpoints {} {tls} {line}", self.endpoints()),
        )
    }

    fn ctl(&self, line: &str) -> String {
        succeed(self.etcdctl(line))
    }

    fn enable_authentication(&self) {
        for line in [
            "user add root:root",
            "user grant-role root root",
            "auth enable",
        ] {
            self.ctl(line);
        }
    }

    fn cluster(&self, line: &str) -> crate::support::Command {
        let mut command = cluster_in(
            self.home.path(),
            &line.split_whitespace().collect::<Vec<_>>(),
        );
        for variable in etcd_variables() {
            command.env_remove(variable);
        }
        command.current_dir(self.home.path());
        command
    }

    fn attach(&self, flags: &str) -> crate::support::Command {
        self.cluster(&format!(
            "attach --engine etcd --endpoints {} {flags}",
            self.endpoints()
        ))
    }

    fn says(&self, line: &str) -> String {
        let done = self.cluster(line).assert().success();
        String::from_utf8_lossy(&done.get_output().stdout)
            .trim()
            .to_owned()
    }

    fn refuses(&self, line: &str, why: &str) {
        self.cluster(line).assert().failure().stderr(contains(why));
    }

    fn json(&self, line: &str) -> Value {
        serde_json::from_slice(&self.cluster(line).arg("--json").output().unwrap().stdout).unwrap()
    }
}

fn etcd_variables() -> impl Iterator<Item = String> {
    std::env::vars()
        .map(|(name, _)| name)
        .filter(|name| name.starts_with("ETCDCTL_"))
}

fn program(directory: &Path, line: &str) -> Command {
    let mut words = line.split_whitespace();
    let mut command = Command::new(words.next().unwrap());
    for variable in etcd_variables() {
        command.env_remove(variable);
    }
    command.args(words).current_dir(directory);
    command
}

fn succeed(mut command: Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

fn make_certificates(directory: &Path) {
    let openssl = |line: String| succeed(program(directory, &format!("openssl {line}")));
    let request = "req -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256";
    for name in ["ca", "other"] {
        openssl(format!(
            "{request} -x509 -subj /CN={name} -keyout {name}.key -out {name}.pem"
        ));
    }
    fs::write(directory.join("names"), "subjectAltName=IP:127.0.0.1").unwrap();
    for (name, subject, extensions) in [
        ("server", "/CN=server", "-extfile names"),
        ("client", "/CN=root", ""),
        ("nameless", "/O=tests", ""),
    ] {
        openssl(format!(
            "{request} -subj {subject} -keyout {name}.key -out request"
        ));
        openssl(format!(
            "x509 -req -in request -CA ca.pem -CAkey ca.key -CAcreateserial {extensions} -out {name}.pem"
        ));
    }
}

#[test]
fn commands_work_over_tls_and_down_only_detaches() {
    let etcd = Etcd::start(1, true);
    for (flags, hint) in [
        ("", "https://"),
        ("--cacert ca.pem", "--cert"),
        (
            "--cacert other.pem --cert client.pem --key client.key",
            "--cacert",
        ),
        (
            "--cacert ca.pem --cert server.pem --key other.key",
            "is not the key",
        ),
    ] {
        etcd.attach(flags).assert().code(1).stderr(contains(hint));
    }
    etcd.attach(CLIENT_TLS).assert().success().stderr("");
    assert_eq!(etcd.json("status")["leader"], "db0");
    etcd.refuses("put name Alice --if-version 0", "name");
    etcd.says("put name Alice --if-absent");
    etcd.refuses("put name Bob --if-absent", "name");
    etcd.refuses("delete name --if-version 1", "name");
    etcd.says("put name Carol --if-version 2");
    etcd.ctl("put age 30");
    assert_eq!(etcd.says("get age"), "30");
    assert_eq!(etcd.says("keys"), "age\nname");
    etcd.says("delete age");
    etcd.refuses("delete age", "age");
    for fault in ["kill db0", "pause db0"] {
        etcd.refuses(fault, "attached");
    }
    assert!(etcd.says("down").contains("detached"));
    assert_eq!(etcd.ctl("get a z"), "name\nCarol");

    etcd.enable_authentication();
    etcd.attach(CLIENT_TLS)
        .assert()
        .code(1)
        .stderr(contains("Common Name"));
    etcd.attach(
        "--insecure-skip-tls-verify --cert nameless.pem --key nameless.key --user root:root",
    )
    .assert()
    .success();
    assert!(etcd.says("get name").contains("Carol"));
}

#[test]
fn load_leaves_no_key_and_claims_no_count_of_losses() {
    let etcd = Etcd::start(1, false);
    etcd.attach("").assert().success();
    etcd.says("put mine 1");

    let mut command = Command::new(BINARY);
    clean(&mut command, etcd.home.path());
    command.stderr(shown_on_failure());
    command.args(["load", "--for", "1m", "--json"]);
    let mut load = command.stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(load.stdout.take().unwrap()).lines();
    let mut records = lines.map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap());

    let has_written = records.any(|second| second["acknowledged"].as_u64() > Some(0));
    signal(load.id(), "TERM");
    let last = records.last();
    assert!(load.wait().unwrap().success() && has_written);

    let last = last.unwrap();
    assert!(last["summary"]["acknowledged"].as_u64().unwrap() > 0);
    assert!(last["summary"]["lost"].is_null());
    assert_eq!(etcd.says("keys"), "mine");
}

#[test]
fn limited_user_logs_in_again_and_leaks_no_secret() {
    let etcd = Etcd::start(1, false);
    etcd.ctl(&format!("user add alice --new-user-password={PASSWORD}"));
    for line in [
        "put hidden 1",
        "role add app",
        "role grant-permission app readwrite app/ --prefix",
        "user grant-role alice app",
    ] {
        etcd.ctl(line);
    }
    etcd.enable_authentication();
    let no_secret = || contains("s3cret").not();
    for flags in [
        "",
        "--user alice:s3cret",
        "--user alice s3cret",
        "--user alice",
    ] {
        etcd.attach(flags)
            .assert()
            .failure()
            .stderr(contains("--user").and(no_secret()));
    }
    let user = format!("alice:{PASSWORD}");
    etcd.attach("--help")
        .env("ETCDCTL_USER", &user)
        .env("ETCDCTL_PASSWORD", PASSWORD)
        .assert()
        .success()
        .stdout(no_secret());
    etcd.attach("")
        .env("ETCDCTL_USER", &user)
        .assert()
        .success();
    etcd.says("down");
    etcd.attach("--user alice")
        .write_stdin(format!("{PASSWORD}\n"))
        .assert()
        .success();
    etcd.says("down");
    etcd.attach(&format!("--user alice --password {PASSWORD}"))
        .env("ETCDCTL_PASSWORD", PASSWORD)
        .assert()
        .success()
        .stderr(contains("only the prefix \"app/\""));

    // Turning authentication off ends all tokens.
    etcd.ctl("--user root:root auth disable");
    etcd.ctl("auth enable");
    etcd.says("put app/a s3cret-value");
    assert!(etcd.says("get app/a").contains("s3cret-value"));
    assert_eq!(etcd.says("keys"), "app/a");
    assert_eq!(etcd.json("status")["leader"], "db0");
    etcd.refuses("put hidden 2", "permission denied");
    etcd.refuses("get hidden", "permission denied");

    let states = etcd.home.path().join("cluster");
    let state: Value =
        serde_json::from_slice(&fs::read(states.join("default.json")).unwrap()).unwrap();
    let mut files: Vec<_> = fs::read_dir(states)
        .unwrap()
        .map(|file| file.unwrap().path())
        .collect();
    if cfg!(target_os = "linux") {
        files.extend(
            ["cmdline", "environ"].map(|file| format!("/proc/{}/{file}", state["pid"]).into()),
        );
    }
    for file in files {
        assert!(
            !String::from_utf8_lossy(&fs::read(&file).unwrap()).contains("s3cret"),
            "{file:?}"
        );
    }
    assert_open_routes_hide_values(state["control"].as_str().unwrap());
}

#[tokio::main(flavor = "current_thread")]
async fn assert_open_routes_hide_values(control: &str) {
    let client = reqwest::Client::builder()
        .no_proxy()
        .timeout(crate::support::TIMEOUT)
        .build()
        .unwrap();
    let get = async |path: &str| {
        client
            .get(format!("{control}/api/{path}"))
            .send()
            .await
            .unwrap()
    };
    for path in ["nodes/db0/key/app%2Fa", "nodes/db0/status"] {
        assert_eq!(get(path).await.status(), 401, "{path}");
    }
    for path in ["info", "status", "store", "lost", "lost/app%2Fa", "output"] {
        assert!(
            !get(path).await.text().await.unwrap().contains("s3cret"),
            "{path}"
        );
    }
    let (mut recording, mut text) = (get("recording").await, String::new());
    while !text.contains("put hidden") {
        text += &String::from_utf8_lossy(&recording.chunk().await.unwrap().unwrap());
    }
    assert!(text.contains("app/a") && !text.contains("s3cret"), "{text}");
}

#[test]
fn member_that_was_down_takes_part_and_chaos_leaves_no_keys() {
    let mut etcd = Etcd::start(3, false);
    etcd.ctl("put mine 1");
    let subset = format!("attach --endpoints {}", etcd.members[0].address());
    etcd.cluster(&subset)
        .assert()
        .success()
        .stderr(contains("db1 and db2"));
    assert_eq!(etcd.says("get mine --consistency linearizable"), "1");
    etcd.says("down");

    etcd.members[2].kill();
    etcd.attach("")
        .assert()
        .success()
        .stdout(contains("db2"))
        .stderr(contains("refuses connections"));
    etcd.spawn(2);
    etcd.await_health();
    etcd.says("wait leader");
    etcd.says("transfer db2");
    assert_eq!(etcd.json("status")["leader"], "db2");
    assert!(etcd.says("chaos --for 2s").contains("PASSED: "));
    assert_eq!(etcd.ctl("get ! --from-key"), "mine\n1");
}

#[test]
fn endpoint_of_another_cluster_gets_no_write() {
    let (ours, mut other) = (Etcd::start(1, false), Etcd::start(1, false));
    let both = format!("--endpoints {}", other.endpoints());
    ours.attach(&both)
        .assert()
        .code(1)
        .stderr(contains("different clusters"));
    other.members[0].kill();
    ours.attach(&both).assert().success();
    other.spawn(0);
    other.await_health();
    ours.refuses("put name Alice --to endpoint-2", "another etcd cluster");
    assert_eq!(other.ctl("get name"), "");
}

#[test]
fn scan_returns_each_key_once_whatever_the_sizes() {
    let etcd = Etcd::start(1, false);
    etcd.attach("").assert().success();
    // Enough keys for a narrow window, then values that overflow a page, then the last possible prefix.
    let line = |key: String, value: &str| format!("{{\"key\":\"{key}\",\"value\":\"{value}\"}}\n");
    let small = (0..21_000).map(|k| line(format!("a/{k:05}"), "x"));
    let large = (0..6).map(|k| line(format!("b/{k}"), &"x".repeat(900_000)));
    let all =
        small.chain(large).collect::<String>() + r#"{"keyBase64":"//8=","valueBase64":"/w=="}"#;
    let overwritten = line("a/00000".to_owned(), "old");
    etcd.cluster("import")
        .write_stdin(overwritten + &all)
        .assert()
        .success();
    assert!(
        etcd.says("export") == all,
        "the export differs from the import"
    );
    assert_eq!(etcd.says("export --prefix a/001").lines().count(), 100);
    let too_large = line("huge".to_owned(), &"x".repeat(3 << 20));
    etcd.cluster("import")
        .write_stdin(too_large)
        .assert()
        .failure()
        .stderr(contains("\"huge\""));
}
