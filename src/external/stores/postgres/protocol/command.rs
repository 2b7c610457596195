//! Examines one command of SQL: what it is called, and whether it can write.
//!
//! This is no parser. It looks for key words and for short patterns of tokens. A sweep does not warn of a repeated
//! command that only reads or overwrites. So an unknown function may write, and only a few forms count as overwriting.
//!
//! The text does not show what a trigger or a view does. A verb that this file does not name, such as `REFRESH`, is no
//! write here; `tag` counts its change when the server answers.

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};

use super::lexer::Token::{self, Sign, Value, Word};

const ROW_WRITES: [&str; 4] = ["INSERT", "UPDATE", "DELETE", "MERGE"];
const SCHEMA_WRITES: [&str; 7] = [
    "ALTER", "COMMENT", "CREATE", "DROP", "GRANT", "REVOKE", "TRUNCATE",
];
/// Words that may stand before a bracket, and call nothing that writes. Any other name may be a function of the user.
const HARMLESS_CALLS: &str = include_str!("harmless_calls.txt");
/// The words between `CREATE`, `ALTER`, `DROP` or `TRUNCATE` and the name of the object.
const BEFORE_NAME: &str = "CONCURRENTLY DATABASE EXISTS EXTENSION FUNCTION IF INDEX MATERIALIZED NOT ONLY OR PROCEDURE \
    REPLACE ROLE SCHEMA SEQUENCE TABLE TEMP TEMPORARY TRIGGER TYPE UNIQUE UNLOGGED USER VIEW";

/// The tokens between two semicolons. `Statement` combines the properties of the commands of one text.
pub(super) struct Command<'a> {
    /// They begin with the verb. For a `WITH` query, that is the verb of its first write, or else of its main query.
    tokens: &'a [Token<'a>],
    /// The first token in capitals.
    keyword: String,
    /// Whether it calls a function that may write.
    calls_function: bool,
    /// Whether it writes inside a `WITH` clause, whose rows the server does not count.
    pub(super) has_uncounted_writes: bool,
}

/// A name such as `INSERT INTO payment`.
pub(super) struct Name {
    action: String,
    /// A table, a function or another object.
    pub(super) object: Option<String>,
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.object {
            Some(object) => write!(f, "{} {object}", self.action),
            None => f.write_str(&self.action),
        }
    }
}

impl<'a> Command<'a> {
    /// Returns `None` if the tokens have no word. It skips brackets before the first one, as in `(SELECT 1)`.
    pub(super) fn new(tokens: &'a [Token<'a>]) -> Option<Command<'a>> {
        let start = tokens.iter().position(|token| token.is_word())?;
        let whole = &tokens[start..];
        let (before_verb, from_verb) = whole.split_at(verb_position(whole));

        // A write inside the brackets of a `WITH` clause is not the main query, whose rows the tag counts.
        let count = |sign| before_verb.iter().filter(|token| **token == sign).count();
        let has_uncounted_writes = count(Sign(b'(')) > count(Sign(b')'));

        Some(Command {
            tokens: from_verb,
            keyword: from_verb[0].text().to_uppercase(),
            calls_function: (1..whole.len()).any(|position| is_unknown_call(whole, position)),
            has_uncounted_writes,
        })
    }

    pub(super) fn verb(&self) -> &str {
        match self.keyword.as_str() {
            "END" => "COMMIT",
            "ABORT" => "ROLLBACK",
            "START" => "BEGIN",
            verb => verb,
        }
    }

    pub(super) fn name(&self) -> Name {
        let verb = self.verb();
        let name = |action: &str, object| Name {
            action: action.to_owned(),
            object,
        };

        match verb {
            "INSERT" | "MERGE" => name(&format!("{verb} INTO"), self.object_after("INTO")),
            "DELETE" => name("DELETE FROM", self.object_after("FROM")),
            "SELECT" => match self.object_after("FROM") {
                Some(table) => name("SELECT … FROM", Some(table)),
                // Without a table, a function may give the name.
                None => name(verb, object_name(&self.tokens[1..])),
            },
            "UPDATE" | "COPY" | "CALL" | "EXECUTE" => name(verb, object_name(&self.tokens[1..])),
            "CREATE" | "ALTER" | "DROP" | "TRUNCATE" => self.name_of_schema_write(),
            _ => name(verb, None),
        }
    }

    /// Returns a name such as `CREATE UNIQUE INDEX by_email`.
    fn name_of_schema_write(&self) -> Name {
        let is_before_name = |token: &&Token| BEFORE_NAME.split(' ').any(|word| token.is(word));
        let length = 1 + self.tokens[1..].iter().take_while(is_before_name).count();
        let (action, rest) = self.tokens.split_at(length);

        let words: Vec<String> = action.iter().map(|token| token.text()).collect();
        Name {
            action: words.join(" ").to_uppercase(),
            object: object_name(rest),
        }
    }

    /// Whether its verb changes rows or the schema.
    pub(super) fn is_write(&self) -> bool {
        match self.verb() {
            "CALL" | "DO" => true,
            // `COPY (SELECT … FROM t) TO` only reads.
            "COPY" => self.has("FROM") && self.tokens.get(1) != Some(&Sign(b'(')),
            verb => ROW_WRITES.contains(&verb) || self.is_schema_write(),
        }
    }

    /// Whether it can write although the server's answer shows nothing of that, as in `SELECT pay(5)`.
    pub(super) fn hides_writes(&self) -> bool {
        let contains_write = || ROW_WRITES.iter().any(|verb| self.has(verb));

        match self.verb() {
            // `FUNCTION` stands for a FunctionCall message, and `EXECUTE` also for a portal that is not remembered.
            "CALL" | "DO" | "EXECUTE" | "FUNCTION" => true,
            // `SELECT … INTO` creates a table.
            "SELECT" | "VALUES" | "WITH" => self.calls_function || self.has("INTO"),
            "COPY" => self.calls_function || contains_write(),
            // Only with `ANALYZE` does it run its statement.
            "EXPLAIN" => self.has("ANALYZE") && (self.calls_function || contains_write()),
            verb if ROW_WRITES.contains(&verb) => self.calls_function || self.has_uncounted_writes,
            _ => false,
        }
    }

    pub(super) fn may_write(&self) -> bool {
        self.is_write() || self.hides_writes()
    }

    /// Whether it only sets columns to values that it carries: `SET n = 1`, but not `SET n = n + 1`.
    pub(super) fn overwrites(&self) -> bool {
        let targets_same_rows = match self.verb() {
            "UPDATE" => true,
            "INSERT" => carries_its_key(self.tokens),
            _ => return false,
        };

        // A second run could read other data than the first. We assume that any other `WHERE` selects no new rows the
        // second time, which is wrong for `WHERE random() < 0.5`. A sweep names each retry for which it assumes that.
        let depends_on_data = self.hides_writes() || self.has("SELECT") || self.has("FROM");
        targets_same_rows && !depends_on_data && sets_only_values(self.tokens)
    }

    /// A temporary table belongs to the work of an application, not to its schema.
    pub(super) fn changes_schema(&self) -> bool {
        self.is_schema_write() && !self.has("TEMP") && !self.has("TEMPORARY")
    }

    pub(super) fn creates_or_drops_database(&self) -> bool {
        let names_database = self.tokens.get(1).is_some_and(|token| token.is("DATABASE"));
        matches!(self.verb(), "CREATE" | "DROP") && names_database
    }

    /// Whether it commits in several steps, so that an error can leave it half done.
    pub(super) fn has_steps(&self) -> bool {
        (self.is_schema_write() || self.verb() == "REINDEX") && self.has("CONCURRENTLY")
    }

    /// Looks for the `IF EXISTS` or `IF NOT EXISTS` of a schema change. The `EXISTS` of a subquery matches too.
    pub(super) fn is_conditional(&self) -> bool {
        self.is_schema_write() && self.has("EXISTS")
    }

    /// Whether it rolls back to a savepoint, which leaves the transaction open.
    pub(super) fn keeps_transaction(&self) -> bool {
        self.verb() == "ROLLBACK" && self.has("TO")
    }

    /// Returns a hash of the name of the savepoint that it sets, releases or rolls back to. The name is its last token.
    pub(super) fn savepoint(&self) -> Option<u64> {
        if !matches!(self.verb(), "SAVEPOINT" | "RELEASE") && !self.keeps_transaction() {
            return None;
        }

        let name = object_name(&self.tokens[self.tokens.len() - 1..]);
        let mut hasher = DefaultHasher::new();
        name.map(|name| name.to_lowercase()).hash(&mut hasher);
        Some(hasher.finish())
    }

    fn is_schema_write(&self) -> bool {
        SCHEMA_WRITES.contains(&self.verb())
    }

    fn has(&self, word: &str) -> bool {
        self.tokens.iter().any(|token| token.is(word))
    }

    fn object_after(&self, word: &str) -> Option<String> {
        let position = self.tokens.iter().position(|token| token.is(word))?;
        object_name(&self.tokens[position + 1..])
    }
}

/// Returns 0, except for a `WITH` query. There it finds the first write, or else the main `SELECT`.
fn verb_position(tokens: &[Token]) -> usize {
    if !tokens[0].is("WITH") {
        return 0;
    }

    // A query begins after a bracket, which tells it from the `UPDATE` in `FOR UPDATE`.
    let is_write =
        |pair: &[Token]| matches!(pair[0], Sign(b'(' | b')')) && pair[1].is_any(&ROW_WRITES);
    let is_main_read = |pair: &[Token]| pair[0] == Sign(b')') && pair[1].is("SELECT");

    let bracket = tokens
        .windows(2)
        .position(is_write)
        .or_else(|| tokens.windows(2).position(is_main_read));
    bracket.map_or(0, |bracket| bracket + 1)
}

/// Whether the token at `position`, which is not 0, is the name of a function that may write.
fn is_unknown_call(tokens: &[Token], position: usize) -> bool {
    let [name @ Word(_), Sign(b'('), ..] = tokens[position..] else {
        return false;
    };
    let (previous, schema) = match tokens[..position] {
        [.., previous, schema, Sign(b'.')] => (previous, Some(schema)),
        _ => (tokens[position - 1], None),
    };

    // The bracket holds a size in `::numeric(3)`, and columns in `INTO t (a)` or in the alias of `unnest($1) u(n)`. The
    // rule for such an alias also hides the call in `DISTINCT ON (a) pay(a)`.
    let is_type = previous == Sign(b':');
    let has_column_list = previous.is_any(&["INTO", "COPY", "AS", "WITH", "RECURSIVE"]);
    let is_alias = previous == Sign(b')');
    if is_type || has_column_list || is_alias {
        return false;
    }

    // `shop.count()` is a function of the user, despite its name.
    if schema.is_some_and(|schema| !schema.is("pg_catalog")) {
        return true;
    }

    let name = name.text().to_lowercase();
    let mut harmless = HARMLESS_CALLS.split_ascii_whitespace();
    !harmless.any(|word| word == name)
}

/// Whether an `INSERT` gives a value of the request to each column of its `ON CONFLICT`. Otherwise the server makes a
/// new key each time.
///
/// Only `DEFAULT` and a call count as generated. A key that is `CURRENT_TIMESTAMP` or `NULL` passes, although a second
/// run adds a row.
fn carries_its_key(tokens: &[Token]) -> bool {
    // INSERT INTO t (columns) VALUES (values) ON CONFLICT (key) DO …
    let clauses = Vec::from_iter(tokens.split(|token| token.is_any(&["VALUES", "CONFLICT", "DO"])));
    let [columns, values, key, ..] = clauses[..] else {
        return false;
    };

    let is_generated =
        |pair: &[Token]| pair[0].is("DEFAULT") || matches!(pair, [Word(_), Sign(b'(')]);
    let mut key_columns = key.iter().filter(|token| token.is_word());
    !values.windows(2).any(is_generated) && key_columns.all(|column| columns.contains(column))
}

/// Whether there is a `SET`, and each of its columns gets a value of the request.
fn sets_only_values(tokens: &[Token]) -> bool {
    let Some(clause) = tokens.split(|token| token.is("SET")).nth(1) else {
        return false;
    };
    let end = clause
        .iter()
        .position(|token| token.is_any(&["WHERE", "RETURNING"]));

    let mut assignments = clause[..end.unwrap_or(clause.len())].split(|token| *token == Sign(b','));
    assignments.all(assigns_value)
}

fn assigns_value(assignment: &[Token]) -> bool {
    match assignment {
        // a = $1::int
        [Word(_), Sign(b'='), Value, cast @ ..] => cast
            .iter()
            .all(|token| matches!(token, Sign(b':') | Word(_))),
        // a = EXCLUDED.a
        [Word(_), Sign(b'='), row, Sign(b'.'), Word(_)] => row.is("EXCLUDED"),
        _ => false,
    }
}

/// Reads a name such as `public."order"`, without its quotes. After `ONLY`, it returns just the next token as it is.
fn object_name(tokens: &[Token]) -> Option<String> {
    let name = match tokens {
        [only, rest @ ..] if only.is("ONLY") => return rest.first().map(|name| name.text()),
        [schema @ Word(_), Sign(b'.'), name @ Word(_), ..] => {
            format!("{}.{}", schema.text(), name.text())
        }
        [name @ Word(_), ..] => name.text(),
        _ => return None,
    };
    Some(name.replace('"', ""))
}
