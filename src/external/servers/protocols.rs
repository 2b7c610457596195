//! The names and the default ports of the protocols that an address may mention.

/// The protocol of a server whose address does not tell it.
pub(super) const UNKNOWN: &str = "tcp";

/// ClickHouse has this port, but so do many web servers.
const AMBIGUOUS_PORT: u16 = 9000;

const DEFAULT_PORTS: [(&str, u16); 36] = [
    ("amqp", 5672),
    ("amqps", 5671),
    ("beanstalkd", 11300),
    ("bolt", 7687),
    ("cassandra", 9042),
    ("clickhouse", 9000),
    ("cockroachdb", 26257),
    ("couchdb", 5984),
    ("elasticsearch", 9200),
    ("etcd", 2379),
    ("http", 80),
    ("https", 443),
    ("imap", 143),
    ("kafka", 9092),
    ("ldap", 389),
    ("ldaps", 636),
    ("mariadb", 3306),
    ("memcached", 11211),
    ("mongodb", 27017),
    ("mqtt", 1883),
    ("mqtts", 8883),
    ("mysql", 3306),
    ("nats", 4222),
    ("neo4j", 7687),
    ("oracle", 1521),
    ("postgres", 5432),
    ("pulsar", 6650),
    ("redis", 6379),
    ("rediss", 6379),
    ("smtp", 25),
    ("smtps", 465),
    ("sqlserver", 1433),
    ("valkey", 6379),
    ("valkeys", 6379),
    ("ws", 80),
    ("wss", 443),
];

/// Gives each protocol one name, whatever a library calls it.
pub(super) fn canonical(name: &str) -> &str {
    match name {
        "postgresql" | "postgis" | "pgsql" | "psql" | "pg" | "pgx" | "ecto" => "postgres",
        "mysql2" | "mysqlgis" | "trilogy" => "mysql",
        "mssql" => "sqlserver",
        "mongo" => "mongodb",
        "memcache" | "pymemcache" => "memcached",
        "pyamqp" | "rabbitmq" => "amqp",
        "" => UNKNOWN,
        name => name,
    }
}

/// Like [`canonical`], but also merges the variants of a protocol, such as the one with TLS.
pub(super) fn family(name: &str) -> &str {
    match canonical(name) {
        "rediss" | "valkey" | "valkeys" | "sentinel" => "redis",
        "https" => "http",
        "unix" => UNKNOWN,
        name => name,
    }
}

pub(super) fn default_port(protocol: &str) -> Option<u16> {
    let found = DEFAULT_PORTS.iter().find(|(name, _)| *name == protocol);
    found.map(|(_, port)| *port)
}

pub(super) fn is_known(protocol: &str) -> bool {
    default_port(protocol).is_some()
}

/// Returns the protocols that `port` suggests, because it is their default.
pub(super) fn suggested_by(port: u16) -> impl Iterator<Item = &'static str> {
    DEFAULT_PORTS
        .iter()
        .filter(move |(_, default)| *default == port && port != AMBIGUOUS_PORT)
        .map(|(name, _)| *name)
}

/// Whether `c` may be a part of a URL's scheme, such as `jdbc:postgresql` or `postgresql+psycopg`.
pub(super) fn is_scheme_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || "+-._:".contains(c)
}
