//! Each PostgreSQL that we start asks for a password, which only its user gets.
#![cfg(target_os = "linux")]

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output};

use predicates::prelude::PredicateBooleanExt;
use predicates::str::contains;
use tempfile::TempDir;

use crate::support::{
    Home, TIMEOUT, Up, ask, ask_with, assert_has, await_that, cluster_in, descendants, get,
};

/// The recipes of 0.7.0, which have no password.
const OLD_POSTGRES: &str = include_str!("old_recipes/postgres.toml");
const OLD_PATRONI: &str = include_str!("old_recipes/patroni.toml");

const LOGIN_HINT: &str = "--env DB_PASSWORD";

fn psql(url: &str, sql: &str) -> Output {
    let mut psql = Command::new("psql");
    psql.env_remove("PGPASSWORD")
        .args(["-XAtw", url, "-c", sql]);
    psql.output().unwrap()
}

fn select(url: &str, sql: &str) -> String {
    let output = psql(url, sql);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn password_in(url: &str) -> &str {
    let (account, _) = url.split_once('@').unwrap();
    account.strip_prefix("postgresql://postgres:").unwrap()
}

/// Tries the port of the proxy, and the server's own.
fn assert_needs_password(url: &str) {
    let front = url.rsplit([':', '/']).nth(1).unwrap();

    for port in [front, &select(url, "show port")] {
        for (account, error) in [
            ("user=postgres", "no password supplied"),
            ("user=postgres password=guess", "authentication failed"),
            ("user=replicator replication=true", "no password supplied"),
        ] {
            let output = psql(&format!("host=127.0.0.1 port={port} {account}"), "");
            assert_has(&String::from_utf8_lossy(&output.stderr), error);
        }
    }
    assert_eq!(select(url, "show unix_socket_directories"), "");
}

/// Under root, the servers run as another user, who must be able to enter it.
fn open_directory() -> TempDir {
    let directory = tempfile::tempdir_in("/tmp").unwrap();
    std::fs::set_permissions(&directory, PermissionsExt::from_mode(0o755)).unwrap();
    directory
}

fn write_recipe(directory: &Path, text: &str) -> String {
    let path = directory.join("recipe.toml");
    std::fs::write(&path, text).unwrap();
    path.display().to_string()
}

fn end(mut up: Up) {
    up.says(&["down"]);
    up.ended();
}

/// `|` separates the `flags`, so that one can have spaces.
fn judge(flags: &str, script: &str) -> assert_cmd::assert::Assert {
    let home = Home::new();
    let mut command = cluster_in(home.path(), &Vec::from_iter(flags.split('|')));
    command
        .args(["--", "sh", "-c", script])
        .timeout(5 * TIMEOUT);
    command.assert()
}

#[test]
fn only_the_urls_for_the_user_have_the_password() {
    let up = Up::start(&["--engine", "postgres"]);
    let url = up.url(1);
    let password = password_in(&url);
    assert_needs_password(&url);

    assert_has(&up.says(&["ls"]), &url);
    assert_eq!(up.json(&["status", "--json"])["nodes"][0]["url"], url);

    let state = up.state();
    let control = state["control"].as_str().unwrap();
    psql(&url, &format!("mistake '{password}'"));
    await_that("the server's log", || {
        get(&format!("{control}/api/output")).contains("mistake")
    });
    for route in "info status store log?follow=no output recording?follow=no".split(' ') {
        let answer = get(&format!("{control}/api/{route}"));
        assert!(!answer.is_empty(), "{route}");
        assert!(!answer.contains(password), "{route}: {answer}");
    }

    let processes = descendants(state["pid"].as_u64().unwrap() as u32);
    assert!(!processes.is_empty());
    for process in processes {
        let arguments = std::fs::read(format!("/proc/{process}/cmdline")).unwrap_or_default();
        assert!(!String::from_utf8_lossy(&arguments).contains(password));
    }
}

#[test]
fn stopped_cluster_keeps_its_password_until_it_is_removed() {
    let home = Home::new();
    let run = |words: &str| {
        let output = cluster_in(home.path(), &Vec::from_iter(words.split(' '))).unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let url_in = |text: String| {
        let mut words = text.split_whitespace();
        words.find(|word| word.contains('@')).unwrap().to_owned()
    };

    let url = url_in(run("up -d --engine=postgres --port=0 --control-port=0"));
    let data = select(&url, "show data_directory");
    run("stop");
    assert_eq!(url_in(run("start")), url);
    assert_needs_password(&url);

    run("down");
    let root = Path::new(&data).ancestors().nth(2).unwrap();
    assert!(!root.exists(), "{data}");
}

#[test]
fn directory_of_an_old_recipe_gets_a_password_and_keeps_it() {
    let directory = open_directory();
    let old = write_recipe(directory.path(), OLD_POSTGRES);
    let data = directory.path().join("data");
    let start = |engine| Up::start(&["--engine", engine, "--data-dir", data.to_str().unwrap()]);

    let up = start(&old);
    up.says(&["put", "name", "Alice"]);
    assert_has(&up.url(1), "//postgres@");
    end(up);

    let mut urls = Vec::new();
    for engine in ["postgres", "postgres", &old] {
        let up = start(engine);
        assert_needs_password(&up.url(1));
        assert_eq!(up.says(&["get", "name"]).trim(), "Alice");
        urls.push(up.url(1));
        end(up);
    }

    assert!(urls.iter().all(|url| *url == urls[0]), "{urls:?}");
    let file = data.join("engine.password").metadata().unwrap();
    assert_eq!(file.permissions().mode() & 0o777, 0o600);
}

fn assert_patroni_needs_password(up: &Up, data: &Path) {
    let manifest = std::fs::read(data.join("engine.json")).unwrap();
    let manifest: serde_json::Value = serde_json::from_slice(&manifest).unwrap();

    for (position, ports) in manifest["nodes"].as_array().unwrap().iter().enumerate() {
        let url = up.url(position + 1);
        await_that("a login", || psql(&url, "").status.success());
        assert_needs_password(&url);

        let private = |name: &str| format!("http://127.0.0.1:{}", ports[name]["private"]);
        assert_eq!(ask(&private("api"), "PATCH", "/config", b"{}").0, 401);

        let put = br#"{"key":"YQ==","value":"YQ=="}"#;
        let (status, _, body) = ask_with(&private("dcs"), "POST", "/v3/kv/put", "", put);
        assert_ne!(status, 200);
        assert_has(&body, "user name is empty");
    }
}

#[test]
fn patroni_and_its_etcd_ask_for_the_password() {
    let directory = open_directory();
    let data = directory.path().join("data");
    let up = Up::start(&["--engine", "patroni", "--data-dir", data.to_str().unwrap()]);

    assert_patroni_needs_password(&up, &data);
    let stored = "select rolpassword from pg_authid where rolname = 'postgres'";
    assert_has(&select(&up.url(1), stored), "SCRAM-SHA-256$1:");
}

#[test]
fn old_directory_of_patroni_gets_a_password() {
    let directory = open_directory();
    let old = write_recipe(directory.path(), OLD_PATRONI);
    let data = directory.path().join("data");
    let start = |engine| Up::start(&["--engine", engine, "--data-dir", data.to_str().unwrap()]);

    let up = start(&old);
    up.says(&["put", "name", "Alice"]);
    up.says(&["wait", "equal"]);
    end(up);

    let up = start("patroni");
    assert_patroni_needs_password(&up, &data);
    assert_eq!(up.says(&["get", "name"]).trim(), "Alice");
}

#[test]
fn command_gets_the_password_in_each_variable() {
    let script = r#"psql -Xwc '' && unset PGPASSWORD && psql -Xwc '' "$URL" &&
        psql -Xwc '' "$CLUSTER_URLS" && psql -Xwc '' "password=$DB_PASSWORD""#;
    let flags = "up|--engine=postgres|--env=PGHOST|--env=PGPORT|--env=URL|--env=DB_PASSWORD";

    judge(flags, script).success();
}

#[test]
fn failed_login_is_explained() {
    let silent = r#"PGPASSWORD=guess psql -Xwc '' 2>/dev/null"#;
    let without = r#"PGPASSWORD= psql -Xwc '' 2>/dev/null"#;
    let ignored = format!("{silent}; true");

    for name in ["sweep", "crashtest"] {
        let flags = format!("{name}|--engine=postgres|--env=PGHOST|--env=PGPORT");
        for script in [silent, without, &ignored] {
            judge(&flags, script).failure().stderr(contains(LOGIN_HINT));
        }

        let flags = format!("{flags}|--before=PGPASSWORD=guess psql -Xwc ''");
        judge(&flags, "true").failure().stderr(contains(LOGIN_HINT));
    }
}

#[test]
fn reports_mask_the_password() {
    for name in ["sweep", "crashtest"] {
        let flags = format!("{name}|--engine=postgres|--env=URL");
        let failed = judge(&flags, r#"echo "error: I have $PGPASSWORD here"; exit 1"#).failure();

        failed.stderr(contains("I have *** here"));
    }
}

#[test]
fn crash_test_reads_the_data_of_an_old_recipe() {
    let directory = open_directory();
    let old = write_recipe(directory.path(), OLD_POSTGRES);
    let flags = format!("crashtest|--engine={old}|--env=URL|--faults=crash");

    judge(&flags, "psql -Xq $URL -c 'create table if not exists t ()'").success();
}

#[test]
fn recipe_cannot_pass_the_password_as_an_argument() {
    let directory = open_directory();
    let text = OLD_POSTGRES.replace("fsync=off", "x={{password}}");
    let recipe = write_recipe(directory.path(), &text);

    let refused = cluster_in(Home::new().path(), &["engines", &recipe]).assert();
    refused.failure().stderr(contains("in `env` or `files`"));
}

#[test]
fn up_explains_the_failed_login_of_a_kept_password() {
    let home = Home::new();
    let script = "psql -w -U postgres && exit 0; until cluster logs | grep -q authentication; do :; done; exit 7";
    let flags = "up --engine postgres --env PGHOST --env PGPORT --keep-env PGPASSWORD -- sh -c";

    let mut up = cluster_in(home.path(), &Vec::from_iter(flags.split(' ')));
    let ended = up.arg(script).env("PGPASSWORD", "mine").assert().code(7);

    let errors = String::from_utf8_lossy(&ended.get_output().stderr);
    assert_has(&errors, "--env DB_PASSWORD");
}

#[test]
fn url_with_a_driver_works_without_it() {
    let home = Home::new();
    let script = r#"unset PGPASSWORD; case $URL in *\?*) exit 9;; esac
        psql -Xwc '' "postgresql:${URL#*:}" && psql -Xwc '' "${JDBC#jdbc:}""#;
    let flags = "up --engine postgres --env URL --env JDBC -- sh -c";

    let mut up = cluster_in(home.path(), &Vec::from_iter(flags.split(' ')));
    up.env("URL", "postgresql+psycopg://app@localhost/shop");
    up.env("JDBC", "jdbc:postgresql://localhost/shop");
    up.arg(script)
        .assert()
        .success()
        .stderr(contains("again").not());
}

#[test]
fn variables_get_the_user_and_the_database() {
    let flags = "crashtest|--engine=postgres|--faults=crash|--env=DB_HOST|--env=DB_PORT|\
        --env=DB_USER|--env=DB_NAME|--env=DB_PASSWORD";
    let script = "PGPASSWORD=$DB_PASSWORD psql -Xwq -h $DB_HOST -p $DB_PORT -U $DB_USER $DB_NAME \
        -c 'create table if not exists t ()'";

    judge(flags, script)
        .success()
        .stderr(contains("all lead").not());
}

#[test]
fn kept_address_keeps_its_password() {
    let home = Home::new();

    for (judge, name, value) in [
        ("crashtest --faults=crash", "PGHOST", "127.0.0.1"),
        ("up", "PGHOST", "127.0.0.1"),
        ("up", "PGSERVICE", "mine"),
        ("up", "REAL", "postgres://app@127.0.0.1:1/shop"),
    ] {
        let script = format!(
            "[ \"$PGPASSWORD ${name}\" = 'mine {value}' ] && psql -Xwq $URL -c 'create table if not exists t ()'"
        );
        let services = home.path().join("services");
        std::fs::write(&services, "[mine]\n").unwrap();

        let flags = format!("{judge} --engine=postgres --env=URL --keep-env={name} -- sh -c");
        let mut command = cluster_in(home.path(), &Vec::from_iter(flags.split(' ')));
        command.envs([(name, value), ("PGPASSWORD", "mine")]);
        command.env("PGSERVICEFILE", &services).timeout(5 * TIMEOUT);
        command.arg(&script).assert().success();
    }
}

const CHANGE_PASSWORD: &str = "alter role postgres password 'mine'";

#[test]
fn directory_opens_after_a_change_of_the_password() {
    let directory = open_directory();
    let data = directory.path().join("data");
    let start = || Up::start(&["--engine", "postgres", "--data-dir", data.to_str().unwrap()]);

    let up = start();
    select(&up.url(1), "create unlogged table t as select 7");
    select(&up.url(1), CHANGE_PASSWORD);
    end(up);

    let up = start();
    assert_needs_password(&up.url(1));
    assert_eq!(select(&up.url(1), "table t"), "7");
}

#[test]
fn crash_test_has_a_verdict_after_before_has_changed_the_password() {
    let flags = format!(
        "crashtest|--engine=postgres|--env=URL|--faults=crash|--before=psql -Xq $URL -c \"{CHANGE_PASSWORD}\""
    );

    judge(
        &flags,
        "psql -Xwq $URL -c 'create table if not exists t ()'",
    )
    .success();
}

#[test]
fn patroni_names_the_step_that_undoes_a_change_of_the_password() {
    let directory = open_directory();
    let data = directory.path().join("data");
    let flags = [
        "--engine",
        "patroni",
        "--nodes=1",
        "--data-dir",
        data.to_str().unwrap(),
    ];

    let up = Up::start(&flags);
    up.says(&["put", "name", "Alice"]);
    select(&up.url(1), CHANGE_PASSWORD);
    end(up);

    let home = Home::new();
    let mut refused = cluster_in(home.path(), &["up"]);
    refused
        .args(flags)
        .args(["--", "true"])
        .timeout(5 * TIMEOUT);
    let errors = String::from_utf8(refused.output().unwrap().stderr).unwrap();
    let (_, step) = errors.split_once("until then: ").expect(&errors);
    let step = step.lines().next().unwrap();
    assert!(
        Command::new("sh")
            .args(["-c", step])
            .status()
            .unwrap()
            .success()
    );

    let up = Up::start(&flags);
    assert_needs_password(&up.url(1));
    assert_eq!(up.says(&["get", "name"]).trim(), "Alice");
}
