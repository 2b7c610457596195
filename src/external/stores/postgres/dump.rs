//! Runs `pg_dumpall --schema-only`, and splits its output into objects.
//!
//! ```text
//! CREATE ROLE app;                                              a statement about the server
//! -- Database "shop" dump
//! -- Name: account; Type: TABLE; Schema: public; Owner: app     an object, up to the next such comment
//! CREATE TABLE public.account (…);
//! -- PostgreSQL database dump complete
//! ```

use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;

use tokio::process::Command;

use super::catalog::{DEFAULT_DATABASE, OWN_DATABASE};
use crate::external::stores::contents::{ContentsError, ContentsResult};

const END_OF_DATABASE: &str = "-- PostgreSQL database dump complete";

/// Outside of a definition, the lines with these beginnings only prepare the session of a restore.
const PREPARATIONS: [&str; 5] = ["--", "\\", "SET ", "SELECT pg_catalog.set_config(", "DROP "];
/// The body of a function may have comments and any statement, but no line that begins like this. `\restrict` has a
/// random key.
const BETWEEN_OBJECTS: [&str; 4] = [
    "SET default_table",
    "\\connect ",
    "\\restrict ",
    "\\unrestrict ",
];

/// The kinds of objects whose names begin with that of their table.
const NAMED_AFTER_TABLE: [&str; 13] = [
    "TABLE",
    "VIEW",
    "MATERIALIZED VIEW",
    "FOREIGN TABLE",
    "TABLE ATTACH",
    "CONSTRAINT",
    "FK CONSTRAINT",
    "CHECK CONSTRAINT",
    "DEFAULT",
    "TRIGGER",
    "RULE",
    "POLICY",
    "ROW SECURITY",
];

pub(super) enum Part<'a> {
    Object(Object<'a>),
    /// A line outside of objects. It describes a role or a database.
    ServerStatement {
        database: &'a str,
        line: &'a str,
    },
}

pub(super) struct Object<'a> {
    pub(super) database: &'a str,
    pub(super) schema: &'a str,
    pub(super) kind: &'a str,
    pub(super) name: &'a str,
    /// The SQL with which the dump creates the object.
    pub(super) lines: Vec<&'a str>,
}

/// `programs` is the directory of the server, whose version the dump must have.
pub(super) async fn run(
    programs: &Path,
    server: SocketAddr,
    password: Option<&str>,
) -> ContentsResult<String> {
    let mut command = command(programs, server);
    command.envs(password.map(|password| ("PGPASSWORD", password)));

    let why = match command.output().await {
        Ok(output) if output.status.success() => {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        Ok(output) => String::from_utf8_lossy(&output.stderr).into_owned(),
        Err(error) => error.to_string(),
    };

    Err(ContentsError::Server(format!(
        "pg_dumpall in {} failed: {}",
        programs.display(),
        why.trim()
    )))
}

fn command(programs: &Path, server: SocketAddr) -> Command {
    let mut command = Command::new(programs.join("pg_dumpall"));
    command.stdin(Stdio::null()).kill_on_drop(true);

    // With these, the dump could go to another server.
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"PG") {
            command.env_remove(name);
        }
    }

    let host = server.ip();
    let port = server.port();
    command.arg(format!(
        "--dbname=host={host} port={port} user=postgres \
         sslmode=disable gssencmode=disable application_name=cluster"
    ));
    command.args(["--database", OWN_DATABASE]);

    // Without `--clean`, the dump lacks the settings of the database `postgres`.
    command.args(["--schema-only", "--clean", "--no-sync", "--encoding=UTF8"]);
    command.args(["--lock-wait-timeout=30000", "--no-password"]);

    for database in ["template1", OWN_DATABASE, "cluster_start_*"] {
        command.arg(format!("--exclude-database={database}"));
    }
    command
}

pub(super) fn parts(dump: &str) -> Vec<Part<'_>> {
    let mut parts = Vec::new();
    let mut database = DEFAULT_DATABASE;
    let mut current: Option<Object> = None;

    for line in dump.lines().filter(|line| !line.trim().is_empty()) {
        if let Some(next) = Object::begin(database, line) {
            parts.extend(current.replace(next).map(Part::Object));
        } else if line == END_OF_DATABASE {
            parts.extend(current.take().map(Part::Object));
        } else if let Some(object) = &mut current {
            object.add_line(line);
        } else if let Some(rest) = line.strip_prefix("-- Database \"") {
            database = rest.strip_suffix("\" dump").unwrap_or(rest);
        } else if !starts_with_any(line, &PREPARATIONS) {
            parts.push(Part::ServerStatement { database, line });
        }
    }
    parts
}

fn starts_with_any(line: &str, beginnings: &[&str]) -> bool {
    beginnings.iter().any(|start| line.starts_with(start))
}

impl<'a> Object<'a> {
    /// Returns `None` unless `line` is the comment that begins an object.
    fn begin(database: &'a str, line: &'a str) -> Option<Object<'a>> {
        let (name, rest) = line.strip_prefix("-- Name: ")?.split_once("; Type: ")?;
        let (kind, rest) = rest.split_once("; Schema: ")?;

        Some(Object {
            database,
            schema: rest.split(';').next()?,
            kind,
            name,
            lines: Vec::new(),
        })
    }

    fn add_line(&mut self, line: &'a str) {
        if matches!(line, "--" | "\\") || starts_with_any(line, &BETWEEN_OBJECTS) {
            return;
        }

        // After it has created a database, the dump connects to it, and prepares that session.
        if self.kind.starts_with("DATABASE") && starts_with_any(line, &PREPARATIONS) {
            return;
        }
        self.lines.push(line);
    }

    /// Returns the table that it belongs to, without the schema.
    pub(super) fn table(&self) -> Option<&'a str> {
        let mut words = self.name.split(' ');

        let table = match self.kind {
            // CREATE INDEX by_email ON public.account USING …
            "INDEX" => {
                let (_, target) = self.lines.first()?.split_once(" ON ")?;
                let (_schema, rest) = target.split_once('.')?;
                rest.split(' ').next()?
            }
            // The name is `TABLE account` or `COLUMN account.email`.
            "ACL" | "COMMENT" => match words.next()? {
                "TABLE" | "COLUMN" => words.next()?.split('.').next()?,
                _ => return None,
            },
            kind if NAMED_AFTER_TABLE.contains(&kind) => words.next()?,
            _ => return None,
        };
        Some(table.trim_matches('"'))
    }
}
