//! A command that runs on servers of ours must not reach those of the user. A listener stands for each of them.

use std::net::TcpListener;

use crate::support::{Home, assert_has, cluster_in};

const POSTGRES: &str = "crashtest --engine postgres --faults crash --env-file .env";
const REDIS: &str = "crashtest --engine redis --faults crash --env-file .env --env REDIS_URL";
const WRITE: &str = r#"redis-cli -u "$REDIS_URL" set a 1"#;

struct Project {
    home: Home,
    servers: [TcpListener; 2],
    shell: Vec<(&'static str, String)>,
}

impl Project {
    /// `{1}` and `{2}` in the `lines` of the `.env` are the ports of the user's servers.
    fn new(lines: &str) -> Project {
        let project = Project {
            home: Home::new(),
            servers: [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap()),
            shell: Vec::new(),
        };
        std::fs::write(project.home.path().join(".env"), project.fill(lines)).unwrap();
        project
    }

    fn fill(&self, text: &str) -> String {
        let port = |at: usize| self.servers[at].local_addr().unwrap().port().to_string();
        text.replace("{1}", &port(0)).replace("{2}", &port(1))
    }

    /// Returns all output. No run may connect to a server of the user.
    fn run(&self, flags: &str, script: &str, exit: i32) -> String {
        let (code, text) = self.run_to_end(flags, script);
        assert_eq!(code, Some(exit), "{flags}: {text}");
        text
    }

    fn run_to_end(&self, flags: &str, script: &str) -> (Option<i32>, String) {
        let words = Vec::from_iter(flags.split(' ').chain(["--", "sh", "-c", script]));
        let mut command = cluster_in(self.home.path(), &words);
        command.envs(self.shell.clone());
        let output = command.current_dir(self.home.path()).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        for server in &self.servers {
            server.set_nonblocking(true).unwrap();
            assert!(server.accept().is_err(), "{text}");
        }
        (output.status.code(), text)
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.home.path().join(file)).unwrap()
    }
}

#[test]
fn other_server_of_the_file_stops_only_a_command_that_uses_it() {
    let project = Project::new(
        "REDIS_URL=redis://localhost:{1}\nCACHE_URL=redis://127.0.0.1:{1}\nJOBS=redis://localhost:{2}",
    );
    let second = r#"redis-cli -u "$CACHE_URL" set b 1"#;
    project.run(REDIS, &format!("{WRITE}; {second}"), 0);
    let script = format!(r#"{WRITE}; redis-cli -u "$JOBS" incr a"#);
    for flags in [
        REDIS,
        "sweep --engine redis --env-file .env --env REDIS_URL",
    ] {
        assert_has(&project.run(flags, &script, 4), "--keep-env JOBS");
    }
    let script = format!("{WRITE}; echo $JOBS >seen");
    project.run(&format!("{REDIS} --keep-env JOBS"), &script, 0);
    assert_eq!(
        project.read("seen"),
        project.fill("redis://localhost:{2}\n")
    );
}

#[test]
fn second_addresses_of_postgres_lead_to_the_new_server_in_their_own_form() {
    let project = Project::new(
        "PGHOST=localhost\nPGPORT={1}\nDATABASE_URL=postgres://app@localhost:{1}/shop
ASYNC_URL=postgresql+asyncpg://app:pw@localhost:{1}/shop?schema=app
NPGSQL='Host=localhost;Port={1};Database=shop;Username=app;Pooling=false'",
    );
    let script = r#"echo "$ASYNC_URL $NPGSQL $PGPORT" >seen; psql -Xq "$DATABASE_URL" -c 'create table if not exists t ()'"#;
    project.run(&format!("{POSTGRES} --env PGHOST --env PGPORT"), script, 0);
    let seen = project.read("seen");
    let port = seen.trim().rsplit(' ').next().unwrap();
    for part in [
        "postgresql+asyncpg://",
        &format!("127.0.0.1:{port}/"),
        &format!("?schema=app Host=127.0.0.1;Port={port};Database="),
        "Pooling=false",
    ] {
        assert_has(&seen, part);
    }
}

#[test]
fn other_forms_of_addresses_are_replaced_or_named_and_other_values_stay() {
    let project = Project::new(
        "ODBC='Driver={ODBC Driver 18 for SQL Server};Server=tcp:127.0.0.1,{2};Database=shop'
GO='app:pw@unix(/run/shop.sock)/shop'\nKAFKA_BROKERS=localhost\nRDS_HOSTNAME=localhost\nRDS_PORT={2}
DB_PASSWORD=Winter:2024\nCACHE_PREFIX=shop:2024\nDB_SERVER_VERSION=16.2",
    );
    let script = format!(
        r#"{WRITE}; echo "$ODBC $GO $KAFKA_BROKERS $DB_PASSWORD $CACHE_PREFIX $DB_SERVER_VERSION" >seen"#
    );
    let text = project.run(REDIS, &script, 0);
    assert_has(&text, "the addresses in RDS_HOSTNAME unchanged");
    for part in [
        ";Server=127.0.0.1,",
        ";Database=shop app:pw@tcp(127.0.0.1:",
        ")/shop cluster.invalid Winter:2024 shop:2024 16.2",
    ] {
        assert_has(&project.read("seen"), part);
    }
}

/// Returns a project whose shell has these variables, with ports as in [`Project::new`].
fn with_shell(variables: &[(&'static str, &str)]) -> Project {
    let mut project = Project::new("");
    for (name, value) in variables {
        project.shell.push((name, project.fill(value)));
    }
    project
}

/// Each command that gives a command a new Redis, with the exit code of an error of ours.
const ALL_COMMANDS: [(&str, i32); 4] = [
    (REDIS, 4),
    (
        "sweep --engine redis --env REDIS_URL --point 1:before:reset",
        4,
    ),
    ("up --engine redis --env REDIS_URL", 1),
    ("chaos --engine redis --env REDIS_URL --for 1s", 4),
];

#[test]
fn each_spelling_of_the_replaced_server_in_the_shell_leads_to_the_new_one() {
    let project = with_shell(&[
        ("REDIS_URL", "redis://127.0.0.1:{1}"),
        ("DIRECT", "valkey://me:pw@localhost:{1}/2"),
        ("NODE", "[::1]:{1}"),
        ("CLUSTER_REDIS_URL", "redis://127.0.0.1:{1}"),
        ("CLUSTER_URLS", "redis://127.0.0.1:{1}"),
        ("JOBS_HOST", "localhost"),
        ("JOBS_PORT", "{1}"),
    ]);
    let script = format!(
        r#"echo "$CLUSTER_REDIS_URL $DIRECT $NODE $JOBS_HOST:$JOBS_PORT ${{REDIS_URL##*:}}" >>seen; {WRITE} || {WRITE}"#
    );

    // The verdict of `chaos` depends on its faults, so only the variables count.
    for (flags, _) in ALL_COMMANDS {
        let (_, text) = project.run_to_end(flags, &script);
        assert_has(
            &text,
            "in JOBS_HOST, JOBS_PORT, CLUSTER_REDIS_URL, DIRECT, NODE too",
        );
        assert_eq!(text.matches("your shell names").count(), 1, "{text}");

        for line in project.read("seen").lines() {
            let port = line.rsplit(' ').next().unwrap();
            let new = format!("127.0.0.1:{port}");
            assert_eq!(
                line,
                format!("redis://{new} valkey://{new}/2 {new} {new} {port}")
            );
        }
        std::fs::remove_file(project.home.path().join("seen")).unwrap();
    }
}

#[test]
fn helpers_get_the_new_postgres_in_the_variables_of_libpq() {
    let project = with_shell(&[
        ("DATABASE_URL", "postgres://app:pw@localhost:{1}/shop"),
        ("KEYWORDS", "host=127.0.0.1 port={1} dbname=shop user=app"),
        ("PGPORT", "{1}"),
        ("PGDATABASE", "shop"),
    ]);
    for (file, script) in [
        ("before", "psql -Xqc 'create table t as select 1 as a'"),
        ("check", r#"psql -XAt "$KEYWORDS" -c 'table t' | grep 2"#),
    ] {
        std::fs::write(project.home.path().join(file), script).unwrap();
    }

    let flags = format!("{POSTGRES} --env DATABASE_URL --before .\t./before --check .\t./check");
    project.run(&flags, "psql -Xqc 'update t set a = 2'", 0);
}

#[test]
fn other_server_of_the_shell_stops_each_command_unless_it_is_kept() {
    let mut project = with_shell(&[("JOBS", "redis://localhost:{2}")]);

    for (flags, exit) in ALL_COMMANDS {
        let text = project.run(flags, r#"redis-cli -u "$JOBS" incr a"#, exit);
        assert_has(&text, "--keep-env JOBS");
    }
    let without_env = "crashtest --engine redis";
    project.run(without_env, r#"redis-cli -u "$JOBS" incr a"#, 4);

    let source = project.fill("redis://localhost:{1}");
    project.shell = vec![("REDIS_URL", source.clone()), ("SOURCE", source.clone())];
    for flags in [REDIS, "up --engine redis --env REDIS_URL"] {
        let script = format!("{WRITE}; echo $SOURCE >seen");
        project.run(&format!("{flags} --keep-env SOURCE"), &script, 0);
        assert_eq!(project.read("seen").trim(), source);
    }
}

#[test]
fn proxy_for_one_server_keeps_the_command_from_the_others() {
    let proxied = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("redis://{}", proxied.local_addr().unwrap());
    let project = with_shell(&[
        ("REDIS_URL", &url),
        ("SAME", &url),
        ("JOBS", "redis://localhost:{2}"),
    ]);

    let script = r#"echo $SAME >seen; redis-cli -u "$JOBS" incr a"#;
    let text = project.run("up --env REDIS_URL", script, 1);

    assert_has(&text, "--keep-env JOBS");
    assert_eq!(project.read("seen").trim(), url);
}

#[test]
fn address_that_cannot_be_redirected_is_refused_before_anything_runs() {
    let mut project = with_shell(&[("REDIS_URL", "redis://localhost:{1}")]);

    let expanded = project.fill("touch ran; redis-cli -u redis://localhost:{1} incr a");
    for (flags, _) in ALL_COMMANDS {
        assert_has(&project.run(flags, &expanded, 2), "in single quotes");
    }
    let before = project.fill("--before redis-cli\t-p\t{1}\tflushall");
    project.run(&format!("{REDIS} {before}"), "touch ran", 2);

    let options = project.fill("-h 127.0.0.1 -p {1}");
    project.shell.push(("OPTIONS", options));
    assert_has(&project.run(REDIS, "touch ran", 2), "--keep-env OPTIONS");

    assert!(!project.home.path().join("ran").exists());
}

#[test]
fn port_of_the_replaced_server_is_refused_under_any_name() {
    let project = with_shell(&[
        ("REDIS_URL", "redis://localhost:{1}"),
        ("STORE_ADDRESS", "127.0.0.1"),
        ("STORE_TCP", "{1}"),
        ("CONFIG", r#"{"host":"localhost","port":{1}}"#),
        ("OPTIONS", "--host=localhost --port={1}"),
    ]);

    let keep = "--keep-env CONFIG --keep-env OPTIONS --keep-env STORE_TCP";
    for (flags, _) in ALL_COMMANDS {
        assert_has(&project.run(flags, WRITE, 2), keep);
    }
    project.run(&format!("{REDIS} {keep}"), WRITE, 0);
}

#[cfg(target_os = "linux")]
#[test]
fn unix_socket_of_the_replaced_server_is_refused() {
    let mut project = with_shell(&[("REDIS_URL", "redis://localhost:{1}")]);
    let path = |name: &str| project.home.path().join(name).display().to_string();
    let (own, link, other) = (path("kv"), path("link"), path("other"));

    // This process holds both the port and the socket. The other socket is a file that no process holds.
    let _socket = std::os::unix::net::UnixListener::bind(&own).unwrap();
    drop(std::os::unix::net::UnixListener::bind(&other).unwrap());
    std::os::unix::fs::symlink(&own, &link).unwrap();

    project.shell.push(("AGENT", other));
    project.run(REDIS, WRITE, 0);
    let script = format!("redis-cli -s {own} incr a");
    assert_has(&project.run(REDIS, &script, 2), "the command line has");

    project.shell.push(("KV_SOCKET", own));
    project
        .shell
        .push(("KV_URL", format!("unix://{link}?db=1")));
    let text = project.run(REDIS, WRITE, 2);
    assert_has(&text, "add --keep-env KV_SOCKET --keep-env KV_URL");
}

#[test]
fn ordinary_variables_and_unknown_forms_stay_as_they_are() {
    let variables = [
        ("CFG", r#"{"host":"db.example","port":5432,"user":"a"}"#),
        ("OTHER_CFG", r#"{"host":"db.example","port":{1}}"#),
        ("CACHE_OPTIONS", "{ttl:3600}"),
        ("DB_PORTS", "5432:5432"),
        ("DB_IMAGE", "mssql/server:2019-latest"),
        ("UVICORN_OPTIONS", "--host=0.0.0.0 --port=8000"),
        ("LS_COLORS", "rs=0:di=01;34:*.db=00;90:"),
        ("DISPLAY", "localhost:{1}.0"),
        ("SSH_CONNECTION", "192.0.2.1 {1} 127.0.0.1 22"),
        ("SSH_AGENT_PID", "{1}"),
        ("DOCKER_HOST", "tcp://localhost:2375"),
        ("http_proxy", "http://localhost:9200"),
        ("NO_PROXY", "localhost,127.0.0.1:{1},db:5432"),
        ("PS1", r"\u@\h:\w\$ "),
        ("GITHUB_RUN_NUMBER", "{1}"),
        ("GITHUB_REF", "refs/pull/{1}/merge"),
        ("ACTIONS_CACHE_URL", "https://cache.example/a/"),
        (
            "CI_COMMIT_MESSAGE",
            "Use redis://localhost:{1}\n\nNot postgres://db/shop.",
        ),
        ("KUBERNETES_PORT", "tcp://192.0.2.1:443"),
        ("KUBERNETES_SERVICE_HOST", "192.0.2.1"),
        ("KUBERNETES_SERVICE_PORT", "443"),
    ];
    let mut project = with_shell(&variables);
    let url = project.fill("redis://localhost:{1}");
    project.shell.push(("REDIS_URL", url));

    // A shell would change PS1, so `env` runs without one.
    let words = Vec::from_iter("up --engine redis --env REDIS_URL -- env".split(' '));
    let mut command = cluster_in(project.home.path(), &words);
    let output = command.envs(project.shell.clone()).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();

    for (name, value) in variables {
        assert_has(&text, &format!("{name}={}\n", project.fill(value)));
    }
    assert!(!text.contains("notice:"), "{text}");
}

#[test]
fn hint_fits_the_command_and_names_all_variables_of_the_server() {
    let proxied = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("redis://{}", proxied.local_addr().unwrap());
    let project = with_shell(&[
        ("JOBS", "redis://localhost:{2}"),
        ("MAILS", "redis://127.0.0.1:{2}/1"),
        ("OTHER", &url),
    ]);
    let script = format!(r#"{WRITE}; redis-cli -u "$JOBS" set a 1; redis-cli -u "$MAILS" set a 1"#);

    for (flags, exit) in ALL_COMMANDS {
        let text = project.run(flags, &script, exit);
        assert_has(
            &text,
            "with test data, and add --keep-env JOBS --keep-env MAILS\n",
        );
        assert_eq!(
            text.contains("add --engine redis --env JOBS;"),
            flags == REDIS,
            "{text}"
        );
    }
    project.run(&format!("{REDIS} --engine redis --env JOBS"), &script, 0);

    let text = project.run("up --env OTHER", r#"redis-cli -u "$JOBS" ping"#, 1);
    assert_has(&text, "add --env JOBS --env MAILS;");
}

#[test]
fn notices_are_in_the_junit_file_too() {
    let mut project = Project::new("SECRET_KEY=abc$def9-xyz\nREDIS_URL=redis://localhost:{1}");
    let second = project.fill("redis://localhost:{1}");
    project.shell.push(("SOURCE_URL", second));

    let text = project.run(&format!("{REDIS} --junit j.xml"), WRITE, 0);
    for written in [text, project.read("j.xml")] {
        assert_has(&written, "the replaced server in SOURCE_URL");
        assert_has(&written, "the value of SECRET_KEY has a $");
    }
}

#[test]
fn secrets_are_masked_in_a_difference_of_data() {
    let mut project = Project::new("PAY_KEY=HIDDEN-4711\nMAIL=smtp://shop:HIDDEN-99@localhost");
    project.shell.push(("SHOP_TOKEN", "HIDDEN-\"12".into()));
    let script = r#"r() { redis-cli -u "$REDIS_URL" "$@"; }
        [ "$(r setnx done 1)" = 0 ] || r set setting "$PAY_KEY $MAIL $SHOP_TOKEN""#;
    for format in ["-v", "--json"] {
        let text = project.run(&format!("{REDIS} {format} --junit j.xml"), script, 1);
        for written in [text, project.read("j.xml")] {
            assert!(
                written.contains("smtp://shop:***@") && !written.contains("HIDDEN"),
                "{written}"
            );
        }
    }
}
