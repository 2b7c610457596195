//! Reads addresses and variables. Nothing here opens a connection.

use super::*;
use crate::base::text::join;
use crate::base::types::NodeId;

fn parse(text: &str) -> Result<Address, parts::Refusal> {
    Address::parse(text, &|_| None)
}

fn words(text: &str) -> Vec<String> {
    shlex::split(text).unwrap()
}

/// Takes the variables of the shell and of a file, each as words such as `A=1`.
fn environment(own: &str, file: &str) -> Environment {
    let entry = |word: String| {
        word.split_once('=')
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
    };
    let [own, file] = [own, file].map(|text| words(text).into_iter().filter_map(entry).collect());
    Environment::new(own, file)
}

fn servers(names: &str, own: &str, file: &str) -> Result<Servers, StartError> {
    Servers::new(&[], &words(names), &environment(own, file), false)
}

fn joined(variables: Vec<(String, String)>) -> String {
    let assignments = variables
        .iter()
        .map(|(name, value)| format!("{name}={value}"));
    join(assignments, " ")
}

/// Each line has the user's text, what the command gets for the port 9, and the name of the server.
const ACCEPTED: &str = r#"
postgresql+psycopg://a:p%40w@localhost/shop?x=1 | postgresql+psycopg://a:p%40w@localhost:9/shop?x=1 | postgresql://localhost:5432/shop
jdbc:postgresql://[::1]:7/d?password=x | jdbc:postgresql://127.0.0.1:9/d?password=x | postgresql://[::1]:7/d
jdbc:postgresql://localhost:7/d?user=me@corp | jdbc:postgresql://localhost:9/d?user=me%40corp | postgresql://localhost:7/d
postgres://a:p#a?ss@localhost/d | postgres://a:p%23a%3Fss@localhost:9/d | postgresql://localhost:5432/d
postgres://a@0.0.0.0:7 | postgres://a@127.0.0.1:9 | postgresql://127.0.0.1:7
redis://:#1@127.0.0.2/0 | redis://:%231@127.0.0.1:9/0 | redis://127.0.0.2:6379/0
amqp://g:g@localhost// | amqp://g:g@localhost:9// | amqp://localhost:5672
mysql2://root@localhost/d | mysql2://root@127.0.0.1:9/d | mysql://localhost:3306/d
mongodb://localhost/?replicaSet=r&directConnection=true | mongodb://localhost:9/?replicaSet=r&directConnection=true | mongodb://localhost:27017
jdbc:sqlserver://localhost;password=p@/w | jdbc:sqlserver://localhost:9;password=p@/w | sqlserver://localhost:1433
https://localhost/@me | https://localhost:9/@me | https://localhost:443
localhost:6380 | localhost:9 | tcp://localhost:6380
host=localhost port=7 dbname=d | host=localhost port=9 dbname=d | postgresql://localhost:7/d
port = '7' password='a\' host=b' host = ::1 | port = 9 password='a\' host=b' host = 127.0.0.1 | postgresql://[::1]:7
host=localhost password=a;b://c | host=localhost port=9 password=a;b://c | postgresql://localhost:5432
password=a;b=c host=localhost | password=a;b=c host=localhost port=9 | postgresql://localhost:5432
Host=localhost; Port=7; Database=d; | Host=localhost; Port=9; Database=d; | postgresql://localhost:7/d
User ID=a;Password="b"";Host=c";Host=localhost:7 | User ID=a;Password="b"";Host=c";Host=localhost;port=9 | postgresql://localhost:7
Server=localhost;Port=7;Password=a b | Server=127.0.0.1;Port=9;Password=a b | tcp://localhost:7
Server=localhost;Username=a | Server=localhost;port=9;Username=a | postgresql://localhost:5432
mysql:host=localhost;dbname=d | mysql:host=127.0.0.1;port=9;dbname=d | mysql://localhost:3306/d"#;

#[test]
fn only_the_host_and_the_port_change() {
    for line in ACCEPTED.trim().lines() {
        let given = line.split(" | ").next().unwrap();
        let address = parse(&format!("{given}\r\n")).expect(given);
        assert!(address.is_loopback(), "{given}");
        let name = address.public(&address.host, address.port);
        assert_eq!(format!("{given} | {} | {name}", address.through(9)), line);
    }
}

#[test]
fn name_that_only_looks_local_is_not_loopback() {
    for text in [
        "postgres://db.example/d",
        "postgres://localhost.example/d",
        "postgres://127.0.0.1.example/d",
        "postgres://192.0.2.1/d",
        "postgres://2130706433/d",
        "postgres://localhost@example/d",
        "postgres://localhost:a#@example/d",
        "postgres://example/d?user=a@localhost",
        "http://example/@localhost",
        "password='a host=localhost' host=example",
        "Password='a;Host=localhost';Host=example",
    ] {
        assert!(!parse(text).expect(text).is_loopback(), "{text}");
    }
}

/// Each line has the user's text, and a part of the refusal.
const REFUSED: &str = r"
postgres://u:secret@localhost:1,localhost:2/d | several hosts
mongodb+srv://u:secret@localhost/d | several hosts
mongodb://u:secret@localhost/d?replicaSet=r | replicaset=
postgres://u:secret@localhost/d?host=example | host=
postgres://u:secret@localhost/d?a=1&%68ostaddr=192.0.2.1 | hostaddr=
postgres://u:secret@localhost/d?service=live | service=
postgres://u:secret@localhost/d?port=1 | port=
mysql://u:secret@localhost/d?unix_socket=/s | unixsocket=
jdbc:postgresql://localhost/d?PGHOST=example | pghost=
jdbc:sqlserver://localhost;serverName=example | servername=
postgres://u:my secret@localhost/d | a space
postgres://u:secret@/d | Unix socket
postgres:///d?host=/run/postgresql | Unix socket
postgres://u:secret@%2Frun%2Fpostgresql/d | Unix socket
redis+unix://localhost/r.sock | Unix socket
sqlite:///secret.db | a file
postgres://secret:1/x@localhost/d | an @
postgres://u:a@secret@localhost/d | an @
postgres://example:1#secret@localhost/d | an @
postgres://example?a=b:secret@localhost/d | an @
postgres://localhost:1?secret@example/d | an @
postgres://localhost:1/?secret@example/d | an @
http://example\@localhost | an @
postgres://u:secret | no valid port
postgres://localhost:0 | no valid port
thing://localhost | no port
DATABASE_URL | name of a variable
dbname=d password=secret | no host
host=/run/postgresql password=secret | Unix socket
host=localhost,example password=secret | several hosts
host=localhost password=secret host=example | several hosts
Host=localhost;Password=secret;Server=example | several hosts
host=localhost hostaddr=192.0.2.1 | hostaddr=
host=localhost service=live | service=
host=localhost port=1 port=2 | port=
host=localhost;password=secret host=example | another host
host=localhost password=secret;host=example | several hosts
host=localhost password='secret | no URL
Server=localhost;Password=secret | no port";

#[test]
fn refusal_names_the_cause_and_never_the_password() {
    for line in REFUSED.trim().lines().chain([" | no URL"]) {
        let (text, cause) = line.split_once(" | ").unwrap();
        let problem = parse(text).err().expect(text).problem;
        assert!(
            problem.contains(cause) && !problem.contains("secret"),
            "{text}: {problem}"
        );
    }
}

#[test]
fn hosts_and_ports_make_pairs_in_any_order() {
    let own = "PGHOST=localhost DB_HOST=localhost DB_PORT=1 U=redis://localhost Cache__Port=2 Cache__Host=::1";
    let servers = servers(
        "DB_PORT PGHOST U Cache__Host DB_HOST PGPORT Cache__Port",
        own,
        "DB_PORT=3",
    )
    .unwrap();
    assert_eq!(
        servers.names(),
        [
            "tcp://localhost:1 (DB_HOST and DB_PORT)",
            "postgresql://localhost:5432 (PGHOST and PGPORT)",
            "redis://localhost:6379 (U)",
            "tcp://[::1]:2 (Cache__Host and Cache__Port)"
        ]
    );
    let node = |n| NodeAddress {
        id: NodeId::nth(n),
        url: format!("tcp://127.0.0.1:9{n}"),
    };
    let variables = joined(servers.variables(&[1, 2, 3, 4].map(node)));
    let expected =
        "DB_HOST=127.0.0.1 DB_PORT=91 PGHOST=localhost PGPORT=92 U=redis://localhost:93 ";
    assert!(variables.starts_with(expected), "{variables}");
}

#[test]
fn pair_gets_the_host_and_the_port_of_a_new_node() {
    let variables =
        |names| joined(Names::group(&words(names))[0].leading_to("postgresql://u@127.0.0.1:9/d"));
    assert_eq!(variables("DB_PORT DB_HOST"), "DB_HOST=127.0.0.1 DB_PORT=9");
    assert_eq!(
        variables("PGHOST PGPORT"),
        "PGHOST=127.0.0.1 PGPORT=9 PGUSER=u PGDATABASE=d"
    );
}

#[test]
fn rules_hold_for_pairs_and_for_the_variables_of_a_file() {
    for (names, file, cause) in [
        (
            "DB_HOST DB_PORT",
            "DB_HOST=example DB_PORT=1",
            "no loopback",
        ),
        (
            "DB_HOST DB_PORT",
            "DB_HOST=localhost,example DB_PORT=1",
            "several hosts",
        ),
        (
            "DB_HOST DB_PORT",
            "DB_HOST=localhost/@example DB_PORT=1",
            "no valid host",
        ),
        (
            "DB_HOST DB_PORT",
            "DB_HOST=localhost:2 DB_PORT=1",
            "more than a host",
        ),
        ("DB_HOST DB_PORT", "DB_HOST=localhost", "DB_PORT is not set"),
        (
            "DB_HOST DB_PORT",
            "DB_HOST=localhost DB_PORT=1 DB_SOCKET=/s",
            "DB_SOCKET",
        ),
        (
            "DB_HOST DB_PORT",
            "DB_HOST=localhost DB_PORT=1 PGSERVICE=live",
            "PGSERVICE",
        ),
        ("PGHOST PGPORT", "PGHOST=/run/postgresql", "Unix socket"),
        ("PGHOST", "PGHOST=localhost", "a part of an address"),
        (
            "U",
            "U=postgres://localhost PGHOSTADDR=192.0.2.1",
            "PGHOSTADDR",
        ),
        ("U", "U=host=localhost PGSERVICE=live", "PGSERVICE"),
    ] {
        let error = servers(names, "", file).err().expect(file).to_string();
        assert!(error.contains(cause), "{file}: {error}");
    }
    let servers = servers(
        "U",
        "PGSERVICE=",
        "U=postgres://localhost PGPORT=7 PGSERVICE=live",
    );
    assert_eq!(servers.unwrap().names(), ["postgresql://localhost:7 (U)"]);
}

#[test]
fn address_or_else_a_variable_may_require_encryption() {
    let requires = |text: &str, mode: &str| {
        let variable = |name: &str| (name == "PGSSLMODE").then(|| mode.to_owned());
        parse(text).unwrap().requires_encryption(&variable)
    };
    assert!(requires("postgres://h", "require"));
    assert!(requires("postgres://h?sslmode=verify-ca", "disable"));
    assert!(requires("postgres://h?ssl=true", "prefer"));
    assert!(requires("Host=h;SSL Mode=Require", "prefer"));
    assert!(!requires("postgres://h", "prefer") && !requires("host=h sslmode=disable", "require"));
}

#[test]
fn secrets_are_known_in_each_spelling() {
    let own = r#"A='pg://u:a%2Fb#1@localhost/d?api_key=k-1' B="host=localhost password='b\' 2'" PGPASSWORD=c-3 PWD=/home/me"#;
    let file =
        "SECRET_KEY=d-4 OTHER=https://example/api/v1/bot12:E5E5E5 DB_USER=app_1 DB_PASS=app_1";
    let secrets = servers("A B", own, file).unwrap().secrets;
    for secret in [
        "a%2Fb#1",
        "a/b#1",
        "a%2Fb%231",
        "k-1",
        "b' 2",
        r"b\' 2",
        "c-3",
        "d-4",
        "bot12%3AE5E5E5",
        "E5E5E5",
    ] {
        assert_eq!(secrets.mask(secret), "***");
    }
    let public = "/home/me app_1 /api/v1";
    assert_eq!(secrets.mask(public), public);
    assert_eq!(
        mask_addresses(
            "--server=http://h/v1/T0123ABCD --server 'host=h password=a-1' --set keys=b-2"
        ),
        "--server=http://h/v1/*** --server 'host=h password=***' --set keys=b-2"
    );
}

#[test]
fn each_other_way_to_the_server_is_a_bypass() {
    let own = "REDIS_URL=redis://127.0.0.1:6379";

    for (other, file, expected) in [
        ("CACHE=redis://localhost/2", "", "CACHE"),
        (
            "REDIS_HOST=localhost REDIS_PORT=6379",
            "",
            "REDIS_HOST and REDIS_PORT",
        ),
        ("REDIS_HOST=localhost", "", "REDIS_HOST and REDIS_PORT"),
        ("NODES=redis://other:7000,localhost:6379", "", "NODES"),
        ("QUEUE=redis+unix:///run/redis.sock", "", "QUEUE"),
        ("", "BROKER=redis://[::1]:6379", "BROKER"),
        ("REDIS_HOST=localhost REDIS_PORT=6380", "", ""),
        ("CACHE=redis://other:6379 DB_HOST=localhost", "", ""),
    ] {
        let own = format!("{own} {other}");
        let servers = servers("REDIS_URL", &own, file).unwrap();

        let found = servers.bypassing_variables(&words("REDIS_URL"), &environment(&own, file));
        assert_eq!(join(found, ", "), expected, "{other}");
    }
}
