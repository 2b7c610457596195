//! Turns the schema of a server into tables, so that the comparison of rows also compares definitions.
//!
//! Each table of the user gets one, such as `schema of account`, and all other objects of a database share one. A row
//! has an object and its definition. Most come from a `dump`. `schema.sql` adds the [`Fact`]s that a dump omits.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex_lite::Regex;

use super::catalog::{DEFAULT_DATABASE, TableName, finds_rows, rows};
use super::connection::Pool;
use super::dump::{self, Object, Part};
use crate::external::stores::contents::{ContentsResult, Table, TableKind};

/// In these kinds of objects, each line is a definition of its own whose position does not matter: a column, or a
/// right.
const UNORDERED_KINDS: [&str; 4] = ["TABLE", "ACL", "DEFAULT ACL", "DATABASE PROPERTIES"];
/// The trigger that leaves gaps in the sequences.
const OWN_TRIGGER: &str = "cluster_advance";

/// PostgreSQL adds a 1 to a name of its own choice if that name is taken, for example by the table of the last run.
static NUMBERED: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(_(?:pkey|key|idx|fkey|check|excl|seq|not_null))1\b"));
/// The hash has a random salt, and must not reach a report.
static PASSWORD: LazyLock<Regex> = LazyLock::new(|| pattern(" PASSWORD '[^']*'"));

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("a test uses it")
}

/// What an object belongs to.
#[derive(Clone)]
pub(super) enum Owner {
    Table(TableName),
    Database(String),
}

/// A row of `schema.sql`.
pub(super) enum Fact {
    /// For example, that an index is invalid.
    Definition {
        owner: Owner,
        object: String,
        definition: String,
    },
    /// A sequence is behind the highest value of the column that it fills.
    LaggingSequence { table: TableName, object: String },
}

pub(super) async fn read_facts(pool: &Pool, database: &str) -> ContentsResult<Vec<Fact>> {
    let listed = rows::<5>(pool, include_str!("schema.sql")).await?;

    let mut facts = Vec::new();
    for [schema, table, object, definition, lag_query] in listed {
        let name = TableName::new(database, &schema, &table);

        if lag_query.is_empty() {
            let owner = if table.is_empty() {
                Owner::Database(database.to_owned())
            } else {
                Owner::Table(name)
            };
            facts.push(Fact::Definition {
                owner,
                object,
                definition,
            });
        } else if finds_rows(pool, &lag_query).await? {
            facts.push(Fact::LaggingSequence {
                table: name,
                object,
            });
        }
    }
    Ok(facts)
}

#[derive(Default)]
pub(super) struct Schema {
    /// By their names.
    definitions: BTreeMap<String, Table>,
    /// Each has a table of its own, so that it hides nothing else if gaps in the sequences make it vary.
    lagging_sequences: Vec<Table>,
}

impl Schema {
    pub(super) fn of_dump(dump: &str) -> Schema {
        let mut schema = Schema::default();

        for part in dump::parts(dump) {
            match part {
                Part::Object(object) if object.name == OWN_TRIGGER => {}
                Part::Object(object) => schema.add_object(&object),
                Part::ServerStatement { database, line } => {
                    let owner = Owner::Database(database.to_owned());
                    schema.add(owner, "server", &PASSWORD.replace(line, " PASSWORD …"));
                }
            }
        }
        schema
    }

    pub(super) fn add_fact(&mut self, fact: Fact) {
        match fact {
            Fact::Definition {
                owner,
                object,
                definition,
            } => self.add(owner, &object, &definition),
            Fact::LaggingSequence { table, object } => self.add_lagging_sequence(table, &object),
        }
    }

    pub(super) fn into_tables(self) -> impl Iterator<Item = Table> {
        let sequences = self.lagging_sequences.into_iter();
        sequences.chain(self.definitions.into_values())
    }

    fn add_object(&mut self, object: &Object) {
        let owner = match object.table() {
            Some(table) => Owner::Table(TableName::new(object.database, object.schema, table)),
            None => Owner::Database(object.database.to_owned()),
        };
        let name = format!("{} {}", object.kind, object.name);
        let lines = object.lines.iter().map(|line| line.trim());

        if UNORDERED_KINDS.contains(&object.kind) {
            for line in lines {
                self.add(owner.clone(), &name, line.trim_end_matches(','));
            }
        } else {
            self.add(owner, &name, &Vec::from_iter(lines).join(" "));
        }
    }

    fn add(&mut self, owner: Owner, object: &str, definition: &str) {
        let rows = &mut self.table_of(owner).rows;

        // The name of a column is the user's choice, even if it ends like a numbered one.
        let is_column = object.starts_with("TABLE ") && !definition.contains("CONSTRAINT ");
        if is_column {
            rows.push([object, definition]);
        } else {
            rows.push([object, definition].map(without_numbering));
        }
    }

    fn table_of(&mut self, owner: Owner) -> &mut Table {
        let (name, aliases) = match owner {
            Owner::Table(table) => (format!("schema of {}", table.usual), table.schema_aliases()),
            Owner::Database(name) if name == DEFAULT_DATABASE => ("schema".to_owned(), Vec::new()),
            Owner::Database(name) => (format!("schema in {name}"), vec!["schema".to_owned()]),
        };

        let entry = self.definitions.entry(name.clone());
        entry.or_insert_with(|| Table {
            aliases,
            ..Table::new(TableKind::Schema, name, &["object", "definition"])
        })
    }

    fn add_lagging_sequence(&mut self, filled: TableName, object: &str) {
        let name = format!("sequence of {}", filled.usual);
        let mut table = Table::new(TableKind::Schema, name, &["object", "state"]);
        table.aliases = filled.schema_aliases();

        let state = "behind its column, so an insert can get an id that is taken";
        table.rows.push([object, state]);
        self.lagging_sequences.push(table);
    }
}

fn without_numbering(text: &str) -> Cow<'_, str> {
    // The pattern is slow.
    if !text.contains('1') {
        return Cow::Borrowed(text);
    }
    NUMBERED.replace_all(text, "$1")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::external::stores::contents::Rows;

    const DUMP: &str = r#"
SET client_encoding = 'UTF8';
ALTER ROLE app PASSWORD 'secret';
-- Database "shop" dump
-- Name: account; Type: TABLE; Schema: public; Owner: app
--
CREATE TABLE public.account (
    api_key1 text,
);
-- Name: account_idx1; Type: INDEX; Schema: public; Owner: app
CREATE INDEX account_idx1 ON public.account
    USING btree (a);
-- PostgreSQL database dump complete
"#;

    #[test]
    fn dump_becomes_rows_without_what_differs_between_runs() {
        let mut lines = Vec::new();
        for table in Schema::of_dump(DUMP).into_tables() {
            lines.push(table.name);
            for row in table.rows.iter() {
                lines.push(Vec::from_iter(Rows::cells(row)).join(": "));
            }
        }

        assert_eq!(
            lines,
            [
                "schema",
                "server: ALTER ROLE app PASSWORD …;",
                "schema of shop.account",
                "TABLE account: CREATE TABLE public.account (",
                "TABLE account: api_key1 text",
                "TABLE account: );",
                "INDEX account_idx: CREATE INDEX account_idx ON public.account USING btree (a);",
            ]
        );
    }
}
