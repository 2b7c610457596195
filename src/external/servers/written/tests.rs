//! Each line of a table has the value of a variable, and after ` | ` the expected result.

use super::{Target, find};
use crate::base::text::join;

const SERVERS: &str = r#"
postgres://app@DB.example/shop | db.example:5432
postgres://app:pass?word@db:7/shop | db:7
postgres://db/shop?user=me@corp&port=7 | db:7
mongodb://a:1,[::1]/shop | a:1 localhost:27017
["redis://a", "redis://b:7"] | a:6379 b:7
dbname=shop | localhost:5432
app:4711@tcp(db)/shop | db:3306
a:9092,b:9093 | a:9092 b:9093
postgres:15 | none
:6379 | localhost:6379
{"addr":":6379"} | localhost:6379
{"host":"db","port":5432,"user":"a"} | none
{"port" :5432} | none
{\"port\":5432} | none
{ttl:3600, nodes:[a:6379,b:6379]} | a:6379 b:6379
{\"url\":\"redis://a:7\"} | a:7
{urls: [redis://a:7]} | a:7
redis://a:7 --verbose | a:7
host:db,port:5432 | none
5432:5432 | none
see redis://a:7. | a:7
fix: host=a port=7 | none
mssql/server:2019-latest | none
--database=shop | none
redis://[::ffff:127.0.0.1],localhost. | localhost:6379 localhost:6379
Data Source=shop.db | none"#;

const FOR_POSTGRES: &str = "
postgres://app:pw@db/shop?sslmode=require&sslcert=c&x=1 | postgres://u@127.0.0.1:9/d?sslmode=disable&x=1
postgresql+asyncpg://app@db/shop | postgresql+asyncpg://u:not=used@127.0.0.1:9/d
jdbc:postgresql://db/shop?user=app&password=pw | jdbc:postgresql://127.0.0.1:9/d?user=u
user=app hostaddr=192.0.2.1 password=pw | user=u host=127.0.0.1 port=9 dbname=d
Server=db;User ID=app | Server=127.0.0.1;User ID=u;Port=9;Database=d
pgsql:host=db;dbname=shop | pgsql:host=127.0.0.1;dbname=d;port=9;user=u";

const WITH_PASSWORD: &str = "
postgres://app:pw@db/shop | postgres://u:new@127.0.0.1:9/d
postgresql+asyncpg://app:pw@db/shop | postgresql+asyncpg://u:new@127.0.0.1:9/d
jdbc:postgresql://db/shop?password=pw | jdbc:postgresql://127.0.0.1:9/d?user=u&password=new
host=db password=pw | host=127.0.0.1 port=9 dbname=d user=u password=new
Server=db;Pwd=pw | Server=127.0.0.1;Port=9;Database=d;Username=u;Password=new";

const FOR_GUARD: &str = "
rediss://:pw@cache/1 | rediss://:pw@127.0.0.1:9/1
unix:///run/redis.sock | redis://127.0.0.1:9
mongodb+srv://app@db/shop?replicaSet=r | mongodb://app@127.0.0.1:9/shop
Server=tcp:db,1433;Database=shop | Server=127.0.0.1,9;Database=shop
jdbc:sqlserver://db;encrypt=true | jdbc:sqlserver://127.0.0.1:9;encrypt=true
http://search/?host=a | http://127.0.0.1:9?host=a
app@unix(/run/mysql.sock)/shop | tcp(127.0.0.1:9)";

fn rows(table: &str) -> impl Iterator<Item = (&str, &str)> {
    table
        .trim()
        .lines()
        .map(|line| line.split_once(" | ").unwrap())
}

#[test]
fn servers_are_found_in_each_form() {
    for (value, expected) in rows(SERVERS) {
        let addresses = find(value);
        let servers = addresses.iter().flat_map(|address| address.servers());
        let found = join(
            servers.map(|(host, port)| format!("{host}:{}", port.unwrap())),
            " ",
        );

        assert_eq!(
            if found.is_empty() { "none" } else { &found },
            expected,
            "{value}"
        );
    }
}

#[test]
fn rewritten_address_keeps_its_form_and_loses_the_old_server() {
    for (url, table) in [
        ("postgresql://u@127.0.0.1:9/d", FOR_POSTGRES),
        ("postgresql://u:new@127.0.0.1:9/d", WITH_PASSWORD),
        ("tcp://127.0.0.1:9", FOR_GUARD),
    ] {
        let target = Target::parse(url).unwrap();
        for (value, expected) in rows(table) {
            assert_eq!(find(value)[0].rewritten_for(&target), expected, "{value}");
        }
    }
}

const MENTIONS: &str = r#"
valkey://me@127.0.0.1/3 | yes
--api http://shop --cache localhost:6379 | yes
-h 127.0.0.1 -p 6379 | yes
redis-cli -p6379 | yes
{"host": "::1", "port": 6379} | yes
to=redis%3A%2F%2Flocalhost%3A6379 | yes
redis://localhost:6380 | no
redis://cache:6379 | no
{"host":"db.example","port":6379} | no
[{"host":"db.example","port":7},{"port":6379}] | yes
redis-cli -h $HOST -p 6379 | yes
--host=localhost --port=6379 | yes
localhost 16379 | no
6379 | no"#;

#[test]
fn server_is_recognized_in_forms_that_cannot_be_rewritten() {
    let server = &find("redis://localhost")[0];
    for (text, expected) in rows(MENTIONS) {
        assert_eq!(server.is_mentioned_in(text), expected == "yes", "{text}");
    }

    assert!(!find("sqlite:///shop.db")[0].is_mentioned_in("file:///tmp"));
}
