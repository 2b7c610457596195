//! Turns the output of `pg_dumpall --schema-only` into tables: one for the definitions of each table, and one for all others.
//!
//! A comment such as `-- Name: account; Type: TABLE; Schema: public; Owner: app` begins each object. The statements
//! outside of objects describe roles and databases.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::sync::LazyLock;

use regex_lite::Regex;
use tokio::process::Command;

use super::contents::{OWN_DATABASE, names};
use crate::external::stores::contents::{ContentsError, ContentsResult, Table, TableKind};

/// The objects whose names begin with that of their table.
const OF_TABLES: &str = "TABLE,VIEW,MATERIALIZED VIEW,FOREIGN TABLE,TABLE ATTACH,CONSTRAINT,FK CONSTRAINT,CHECK CONSTRAINT,DEFAULT,TRIGGER,RULE,POLICY,ROW SECURITY";
/// The lines that only prepare the session of a restore. `\restrict` has a random key.
const PREPARATIONS: [&str; 5] = ["--", "\\", "SET ", "SELECT pg_catalog.set_config(", "DROP "];

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("a test uses it")
}

/// PostgreSQL adds a 1 to a name of its own choice if that name is taken, for example by the table of the last run.
static NUMBERED: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(_(?:pkey|key|idx|fkey|check|excl|seq|not_null))1\b"));
/// The hash has a random salt, and must not reach a report.
static PASSWORD: LazyLock<Regex> = LazyLock::new(|| pattern(" PASSWORD '[^']*'"));

#[derive(Default)]
pub(super) struct Schema(BTreeMap<String, Table>);

struct Object<'a> {
    name: &'a str,
    kind: &'a str,
    schema: &'a str,
    lines: Vec<&'a str>,
}

/// `programs` is the directory of the server, whose version the dump must have.
pub(super) async fn dump(programs: &Path, server: SocketAddr) -> ContentsResult<String> {
    let mut command = Command::new(programs.join("pg_dumpall"));
    // With these, the dump could go to another server.
    for (name, _) in std::env::vars_os().filter(|it| it.0.as_encoded_bytes().starts_with(b"PG")) {
        command.env_remove(name);
    }
    let (host, port) = (server.ip(), server.port());
    let place = format!(
        "--dbname=host={host} port={port} user=postgres sslmode=disable gssencmode=disable application_name=cluster"
    );
    // Without `--clean`, the dump lacks the settings of the database `postgres`.
    command.args([
        &place,
        "--database",
        OWN_DATABASE,
        "--schema-only",
        "--clean",
        "--no-sync",
        "--encoding=UTF8",
    ]);
    command.args(["--lock-wait-timeout=30000", "--no-password"]);
    command.args(
        ["template1", OWN_DATABASE, "cluster_start_*"].map(|it| format!("--exclude-database={it}")),
    );
    let failed = |why: String| {
        ContentsError::Server(format!(
            "pg_dumpall in {} failed: {}",
            programs.display(),
            why.trim()
        ))
    };
    let output = command
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output()
        .await;
    let output = output.map_err(|error| failed(error.to_string()))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(failed(String::from_utf8_lossy(&output.stderr).into_owned())),
    }
}

impl<'a> Object<'a> {
    fn begin(line: &'a str) -> Option<Object<'a>> {
        let (name, rest) = line.strip_prefix("-- Name: ")?.split_once("; Type: ")?;
        let (kind, rest) = rest.split_once("; Schema: ")?;
        let schema = rest.split(';').next()?;
        Some(Object {
            name,
            kind,
            schema,
            lines: Vec::new(),
        })
    }

    fn table(&self) -> Option<&'a str> {
        let mut words = self.name.split(' ');
        let name = match self.kind {
            "INDEX" => {
                let rest = self.lines.first()?.split_once(" ON ")?.1;
                rest.split_once('.')?.1.split(' ').next()?
            }
            "ACL" | "COMMENT" => {
                words.next().filter(|it| ["TABLE", "COLUMN"].contains(it))?;
                words.next()?.split('.').next()?
            }
            kind => words
                .next()
                .filter(|_| OF_TABLES.split(',').any(|it| it == kind))?,
        };
        Some(name.trim_matches('"'))
    }
}

impl Schema {
    pub(super) fn read(dump: &str) -> Schema {
        let (mut schema, mut database, mut object) =
            (Schema::default(), "postgres", None::<Object>);
        for line in dump.lines().filter(|it| !it.trim().is_empty()) {
            let next = Object::begin(line);
            if next.is_some() || line == "-- PostgreSQL database dump complete" {
                let ended = std::mem::replace(&mut object, next);
                ended
                    .into_iter()
                    .for_each(|it| schema.add_object(database, &it));
            } else if let Some(object) = &mut object {
                // A body has no line that begins like this, and may have comments and any statement.
                let is_own = ["--", "\\"].contains(&line)
                    || [
                        "SET default_table",
                        "\\connect ",
                        "\\restrict ",
                        "\\unrestrict ",
                    ]
                    .iter()
                    .any(|it| line.starts_with(it));
                let is_of_session = object.kind.starts_with("DATABASE")
                    && PREPARATIONS.iter().any(|it| line.starts_with(it));
                object
                    .lines
                    .extend((!is_own && !is_of_session).then_some(line));
            } else if let Some(rest) = line.strip_prefix("-- Database \"") {
                database = rest.strip_suffix("\" dump").unwrap_or(rest);
            } else if !PREPARATIONS.iter().any(|it| line.starts_with(it)) {
                schema.add(
                    database,
                    None,
                    "server",
                    &PASSWORD.replace(line, " PASSWORD …"),
                );
            }
        }
        schema
    }

    fn add_object(&mut self, database: &str, object: &Object) {
        // The trigger that leaves gaps in the sequences is ours.
        if object.name == "cluster_advance" {
            return;
        }
        let (table, name) = (
            object.table().map(|it| (object.schema, it)),
            format!("{} {}", object.kind, object.name),
        );
        // Each column and each right is a definition of its own, whose position does not matter.
        if matches!(
            object.kind,
            "TABLE" | "ACL" | "DEFAULT ACL" | "DATABASE PROPERTIES"
        ) {
            for line in &object.lines {
                self.add(database, table, &name, line.trim().trim_end_matches(','));
            }
        } else {
            let lines = Vec::from_iter(object.lines.iter().map(|it| it.trim()));
            self.add(database, table, &name, &lines.join(" "));
        }
    }

    /// `table` has the schema and the name of the table that the object belongs to.
    pub(super) fn add(
        &mut self,
        database: &str,
        table: Option<(&str, &str)>,
        object: &str,
        definition: &str,
    ) {
        let (name, aliases) = match table.map(|(schema, table)| names(database, schema, table)) {
            Some((usual, full)) => (
                format!("schema of {usual}"),
                vec![usual, full, "schema".to_owned()],
            ),
            None if database == "postgres" => ("schema".to_owned(), Vec::new()),
            None => (format!("schema in {database}"), vec!["schema".to_owned()]),
        };
        let table = self.0.entry(name.clone()).or_insert_with(|| Table {
            aliases,
            ..Table::new(TableKind::Schema, name, &["object", "definition"])
        });
        // The pattern is slow, and the name of a column is the user's choice.
        let is_column = object.starts_with("TABLE ") && !definition.contains("CONSTRAINT ");
        let may_match = |text: &str| !is_column && text.contains('1');
        table
            .rows
            .push([object, definition].map(|it| match may_match(it) {
                true => NUMBERED.replace_all(it, "$1"),
                false => it.into(),
            }));
    }

    pub(super) fn tables(self) -> impl Iterator<Item = Table> {
        self.0.into_values()
    }
}
