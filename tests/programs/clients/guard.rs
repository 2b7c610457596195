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
        let words = Vec::from_iter(flags.split(' ').chain(["--", "sh", "-c", script]));
        let mut command = cluster_in(self.home.path(), &words);
        command.envs(self.shell.clone());
        let output = command.current_dir(self.home.path()).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(exit), "{text}");
        for server in &self.servers {
            server.set_nonblocking(true).unwrap();
            assert!(server.accept().is_err(), "{text}");
        }
        text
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

#[test]
fn address_of_the_shell_stays_with_a_warning_and_the_usual_one_is_refused() {
    let mut project = Project::new("SECRET_KEY=abc$def9-xyz");
    let source = project.fill("postgres://localhost:{2}/shop");
    project.shell.push(("SOURCE_URL", source.clone()));
    let script = format!("{WRITE}; echo $SOURCE_URL >seen");
    let text = project.run(&format!("{REDIS} --junit j.xml"), &script, 0);
    assert_eq!(project.read("seen").trim(), source);
    for written in [text, project.read("j.xml")] {
        assert_has(&written, "the address of a server in SOURCE_URL");
        assert_has(&written, "the value of SECRET_KEY has a $");
    }
    project.shell = vec![("REDIS_URL", project.fill("redis://localhost:{1}"))];
    let text = project.run("crashtest --engine valkey --env V", WRITE, 2);
    assert_has(&text, "REDIS_URL");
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
