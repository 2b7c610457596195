//! Names a text of SQL, and takes its values out.
//!
//! This is a lexer (PostgreSQL's manual, section 4.1), not a parser. The names are for people and for grouping; the
//! server's answers decide what took effect. Where the lexer is in doubt about the end of a string, it drops the rest
//! of the text, so that no value reaches a report.

use std::hash::{DefaultHasher, Hash, Hasher};

/// The most characters of a statement, and of a name in it, that are kept.
const MAX_TEXT: usize = 200;
const MAX_NAME: usize = 63;

const ROW_WRITES: [&str; 4] = ["INSERT", "UPDATE", "DELETE", "MERGE"];
const SCHEMA_WRITES: [&str; 7] = [
    "ALTER", "COMMENT", "CREATE", "DROP", "GRANT", "REVOKE", "TRUNCATE",
];
/// Words that may stand before a bracket, and call nothing that writes. Any other name may be a function of the user.
const HARMLESS_CALLS: &str = include_str!("harmless_calls.txt");
/// The server gets more of a text of this length than the proxy has kept.
const MAY_BE_CUT: usize = 16_000;
/// The words between `CREATE`, `ALTER`, `DROP` or `TRUNCATE` and the name of the object.
const BEFORE_NAME: &str = "CONCURRENTLY DATABASE EXISTS EXTENSION FUNCTION IF INDEX MATERIALIZED NOT ONLY OR PROCEDURE \
    REPLACE ROLE SCHEMA SEQUENCE TABLE TEMP TEMPORARY TRIGGER TYPE UNIQUE UNLOGGED USER VIEW";

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Statement {
    /// The command in capitals. Synonyms have one name, such as `COMMIT` for `END`.
    pub(crate) verb: String,
    /// Such as `INSERT INTO payment`.
    pub(crate) name: String,
    pub(crate) table: Option<String>,
    /// The beginning of the text, with `?` for each value or list of values.
    pub(crate) text: String,
    /// Equal for texts that differ only in their values.
    pub(crate) shape: u64,
    /// Equal for equal texts.
    pub(crate) literals: u64,
    pub(crate) is_write: bool,
    /// Whether a rollback in it leaves the transaction open.
    pub(crate) keeps_transaction: bool,
    /// Whether it writes inside a `WITH` clause, whose rows the server does not count.
    pub(crate) has_uncounted_writes: bool,
    /// Whether it can write although its answer shows nothing of that, as in a `WITH` clause or a function.
    pub(crate) hides_writes: bool,
    /// Whether it only sets columns to the values that it carries.
    pub(crate) overwrites: bool,
    pub(crate) changes_schema: bool,
    /// Whether it commits in several steps, so that an error can leave it half done.
    pub(crate) has_steps: bool,
    /// Whether it changes the schema only `IF EXISTS` or `IF NOT EXISTS`.
    pub(crate) is_conditional: bool,
    /// The hashes of the names that it sets, releases or rolls back to, in their order.
    pub(crate) savepoints: Vec<u64>,
}

#[derive(Clone, Copy, PartialEq)]
enum Token<'a> {
    /// A key word or an identifier, with its quotes.
    Word(&'a [u8]),
    Value,
    Sign(u8),
}

impl Token<'_> {
    fn is(self, word: &str) -> bool {
        matches!(self, Token::Word(own) if own.eq_ignore_ascii_case(word.as_bytes()))
    }

    fn text(self) -> String {
        match self {
            Token::Word(word) => {
                String::from_utf8_lossy(&word[..word.len().min(MAX_NAME)]).into_owned()
            }
            Token::Value => "?".to_owned(),
            Token::Sign(sign) => char::from(sign).to_string(),
        }
    }
}

impl Statement {
    /// Returns a statement that no text stands for, such as the start of a session.
    pub(crate) fn named(verb: &str) -> Statement {
        Statement::parse(verb.as_bytes())
    }

    pub(crate) fn may_write(&self) -> bool {
        self.is_write || self.hides_writes
    }

    /// Of several statements in one text, a commit gives the name, or else the first write, or else the first.
    pub(crate) fn parse(sql: &[u8]) -> Statement {
        let tokens = tokens(sql);
        let parts = tokens.split(|token| *token == Token::Sign(b';'));
        let parts: Vec<Statement> = parts.filter_map(name_part).collect();
        let write = parts.iter().find(|part| part.is_write);
        let write = write.or(parts.iter().find(|part| part.hides_writes));
        let commit = parts.iter().find(|part| part.verb == "COMMIT");
        let mut main = match (commit, write) {
            (Some(commit), Some(write)) => Statement {
                verb: commit.verb.clone(),
                name: format!("{} with its COMMIT", write.name),
                ..write.clone()
            },
            _ => commit
                .or(write)
                .or(parts.first())
                .cloned()
                .unwrap_or(Statement {
                    verb: "EMPTY".to_owned(),
                    name: "an empty query".to_owned(),
                    ..Statement::default()
                }),
        };
        main.keeps_transaction = parts.iter().any(|part| part.keeps_transaction);
        main.hides_writes = parts.iter().any(|part| part.hides_writes)
            || (sql.len() >= MAY_BE_CUT && tokens.iter().any(|token| token.is("WITH")));
        main.overwrites &= parts.iter().all(|it| it.overwrites || !it.may_write());
        main.changes_schema = parts.iter().any(|part| part.changes_schema);
        main.savepoints = parts.into_iter().flat_map(|it| it.savepoints).collect();
        (main.text, main.shape) = (text_of(&tokens), shape_of(&tokens));
        let mut hasher = DefaultHasher::new();
        hasher.write(sql);
        main.literals = hasher.finish();
        main
    }
}

fn name_part(tokens: &[Token]) -> Option<Statement> {
    let start = tokens.iter().position(|it| matches!(it, Token::Word(_)))?;
    let (mut tokens, mut has_uncounted_writes) = (&tokens[start..], false);
    let calls_function = (1..tokens.len()).any(|at| is_unknown_call(tokens, at));
    if tokens[0].is("WITH") {
        let main = main_clause(tokens);
        let count = |sign| {
            tokens[..main]
                .iter()
                .filter(|it| **it == Token::Sign(sign))
                .count()
        };
        has_uncounted_writes = count(b'(') > count(b')');
        tokens = &tokens[main..];
    }
    let first = tokens[0].text().to_uppercase();
    let after = |word: &str| {
        let position = tokens.iter().position(|token| token.is(word))?;
        object(&tokens[position + 1..])
    };
    let has = |word: &str| tokens.iter().any(|token| token.is(word));
    let (words, table) = match &*first {
        "INSERT" | "MERGE" => (format!("{first} INTO"), after("INTO")),
        "DELETE" => ("DELETE FROM".to_owned(), after("FROM")),
        "SELECT" => match after("FROM") {
            Some(table) => ("SELECT … FROM".to_owned(), Some(table)),
            None => (first.clone(), object(&tokens[1..])),
        },
        "UPDATE" | "COPY" | "CALL" | "EXECUTE" => (first.clone(), object(&tokens[1..])),
        "CREATE" | "ALTER" | "DROP" | "TRUNCATE" => {
            let is_filler = |token: &&Token| BEFORE_NAME.split(' ').any(|word| token.is(word));
            let length = 1 + tokens[1..].iter().take_while(is_filler).count();
            let words: Vec<String> = tokens[..length].iter().map(|it| it.text()).collect();
            (words.join(" ").to_uppercase(), object(&tokens[length..]))
        }
        _ => (first.clone(), None),
    };
    let verb = match &*first {
        "END" => "COMMIT",
        "ABORT" => "ROLLBACK",
        "START" => "BEGIN",
        verb => verb,
    };
    let copies_in = verb == "COPY" && tokens.get(1) != Some(&Token::Sign(b'(')) && has("FROM");
    let has_write = || ROW_WRITES.iter().any(|verb| has(verb));
    let hides_writes = match verb {
        "CALL" | "DO" | "EXECUTE" | "FUNCTION" => true,
        "SELECT" | "VALUES" | "WITH" => calls_function || has("INTO"),
        "COPY" => calls_function || has_write(),
        "EXPLAIN" => has("ANALYZE") && (calls_function || has_write()),
        verb => ROW_WRITES.contains(&verb) && (calls_function || has_uncounted_writes),
    };
    let is_schema_write = SCHEMA_WRITES.contains(&verb);
    let keeps_transaction = verb == "ROLLBACK" && has("TO");
    let savepoint = (keeps_transaction || matches!(verb, "SAVEPOINT" | "RELEASE")).then(|| {
        let mut hasher = DefaultHasher::new();
        let name = object(&tokens[tokens.len() - 1..]);
        name.map(|it| it.to_lowercase()).hash(&mut hasher);
        hasher.finish()
    });
    Some(Statement {
        name: match &table {
            Some(table) => format!("{words} {table}"),
            None if first == verb => words,
            None => verb.to_owned(),
        },
        table,
        is_write: ROW_WRITES.contains(&verb)
            || matches!(verb, "CALL" | "DO")
            || is_schema_write
            || copies_in,
        overwrites: matches!(verb, "INSERT" | "UPDATE")
            && !(hides_writes || has("SELECT") || has("FROM"))
            && sets_only_values(tokens)
            && (verb == "UPDATE" || carries_its_key(tokens)),
        // A temporary table belongs to the work of an application.
        changes_schema: is_schema_write && !has("TEMP") && !has("TEMPORARY"),
        has_steps: (is_schema_write || verb == "REINDEX") && has("CONCURRENTLY"),
        is_conditional: is_schema_write && has("EXISTS"),
        savepoints: Vec::from_iter(savepoint),
        keeps_transaction,
        hides_writes,
        has_uncounted_writes,
        verb: verb.to_owned(),
        ..Statement::default()
    })
}

/// Whether the token at `at` is the name of a function that may write. `at` is not 0.
fn is_unknown_call(tokens: &[Token], at: usize) -> bool {
    let [name @ Token::Word(_), Token::Sign(b'('), ..] = tokens[at..] else {
        return false;
    };
    let (previous, is_ours) = match tokens[..at] {
        [.., previous, schema, Token::Sign(b'.')] => (previous, !schema.is("pg_catalog")),
        _ => (tokens[at - 1], false),
    };
    // After these, the bracket holds the columns of a table or the size of a type.
    let is_no_call = matches!(previous, Token::Sign(b':' | b')'))
        || ["INTO", "COPY", "AS", "WITH", "RECURSIVE"]
            .iter()
            .any(|word| previous.is(word));
    let name = name.text().to_lowercase();
    let is_harmless = |word: &str| name == word;
    !is_no_call && (is_ours || !HARMLESS_CALLS.split_ascii_whitespace().any(is_harmless))
}

/// Whether an `INSERT` gives a value of the request to each column of its `ON CONFLICT`. Otherwise the server makes a
/// new key each time.
fn carries_its_key(tokens: &[Token]) -> bool {
    let is_end = |it: &Token| it.is("VALUES") || it.is("CONFLICT") || it.is("DO");
    let [columns, values, key, ..] = tokens.split(is_end).collect::<Vec<_>>()[..] else {
        return false;
    };
    let is_made = |pair: &[Token]| {
        pair[0].is("DEFAULT") || matches!(pair, [Token::Word(_), Token::Sign(b'(')])
    };
    let mut key = key.iter().filter(|it| matches!(it, Token::Word(_)));
    !values.windows(2).any(is_made) && key.all(|column| columns.contains(column))
}

/// Whether there is a `SET`, and each of its columns gets a value of the request.
fn sets_only_values(tokens: &[Token]) -> bool {
    use Token::{Sign, Value, Word};
    let mut clauses = tokens.split(|it| it.is("SET")).skip(1);
    let list = clauses.next().unwrap_or_default();
    let mut list = list.split(|it| it.is("WHERE") || it.is("RETURNING"));
    let mut assignments = list
        .next()
        .unwrap_or_default()
        .split(|it| *it == Sign(b','));
    assignments.all(|assignment| match assignment {
        [Word(_), Sign(b'='), Value, cast @ ..] => {
            cast.iter().all(|it| matches!(it, Sign(b':') | Word(_)))
        }
        [Word(_), Sign(b'='), row, Sign(b'.'), Word(_)] => row.is("EXCLUDED"),
        _ => false,
    })
}

/// Returns where the first write of a `WITH` query begins, or else its main query.
fn main_clause(tokens: &[Token]) -> usize {
    let follows_bracket = |at: &usize| matches!(tokens[at - 1], Token::Sign(b'(' | b')'));
    let starts = || (1..tokens.len()).filter(follows_bracket);
    let write = starts().find(|at| ROW_WRITES.iter().any(|verb| tokens[*at].is(verb)));
    let read =
        || starts().find(|at| tokens[at - 1] == Token::Sign(b')') && tokens[*at].is("SELECT"));
    write.or_else(read).unwrap_or(0)
}

/// Reads a name such as `public."order"`, without its quotes.
fn object(tokens: &[Token]) -> Option<String> {
    let name = match tokens {
        [only, rest @ ..] if only.is("ONLY") => return rest.first().map(|it| it.text()),
        [
            schema @ Token::Word(_),
            Token::Sign(b'.'),
            name @ Token::Word(_),
            ..,
        ] => {
            format!("{}.{}", schema.text(), name.text())
        }
        [name @ Token::Word(_), ..] => name.text(),
        _ => return None,
    };
    Some(name.replace('"', ""))
}

fn text_of(tokens: &[Token]) -> String {
    let (mut text, mut previous) = (String::new(), Token::Sign(b'('));
    for &token in tokens {
        if text.len() >= MAX_TEXT {
            return text + " …";
        }
        let is_joined = matches!(previous, Token::Sign(b'(' | b'.' | b':'))
            || matches!(token, Token::Sign(b')' | b'.' | b',' | b';' | b':'))
            || matches!(
                (previous, token),
                (Token::Sign(b'<' | b'>' | b'!'), Token::Sign(b'=' | b'>'))
            );
        text.extend((!is_joined).then_some(' '));
        text += &token.text();
        previous = token;
    }
    text
}

/// A word with a digit counts only up to its first `_`, since names such as `test_9f3a` differ in each run.
fn shape_of(tokens: &[Token]) -> u64 {
    let mut hasher = DefaultHasher::new();
    for token in tokens {
        match *token {
            Token::Word(word) if word.iter().any(u8::is_ascii_digit) => {
                let parts = word.split(|byte| *byte == b'_');
                let mut stable = parts.take_while(|part| !part.iter().any(u8::is_ascii_digit));
                stable.next().hash(&mut hasher);
            }
            Token::Word(word) => word.hash(&mut hasher),
            Token::Value => 0_u8.hash(&mut hasher),
            Token::Sign(sign) => sign.hash(&mut hasher),
        }
    }
    hasher.finish()
}

/// Returns the tokens without comments. A list of values counts as one value, and so does a list of such rows.
fn tokens(mut sql: &[u8]) -> Vec<Token<'_>> {
    use Token::{Sign, Value};
    let mut tokens = Vec::new();
    while let Some((length, token)) = next_token(sql) {
        sql = &sql[length.min(sql.len())..];
        tokens.extend(token);
        let dropped = match tokens[..] {
            [.., Value, Sign(b','), Value] => 2,
            [
                ..,
                Sign(b'('),
                Value,
                Sign(b')'),
                Sign(b','),
                Sign(b'('),
                Value,
                Sign(b')'),
            ] => 4,
            _ => 0,
        };
        tokens.truncate(tokens.len() - dropped);
    }
    tokens
}

fn is_in_word(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || *byte == b'_' || *byte >= 0x80
}

/// Returns the length of the next token, and the token unless it is white space or a comment.
fn next_token(sql: &[u8]) -> Option<(usize, Option<Token<'_>>)> {
    let run = |from: usize, belongs: &dyn Fn(&u8) -> bool| {
        from + sql[from..].iter().take_while(|byte| belongs(byte)).count()
    };
    let value = Some(Token::Value);
    Some(match sql {
        [] => return None,
        [byte, ..] if byte.is_ascii_whitespace() || *byte == 0x0b => (1, None),
        [b'-', b'-', ..] => (run(2, &|byte| !b"\r\n".contains(byte)), None),
        [b'/', b'*', ..] => (comment_length(sql), None),
        [b'e' | b'E', b'\'', ..] => (1 + string_length(&sql[1..], true), value),
        [b'\'', ..] => (string_length(sql, false), value),
        [b'"', ..] => {
            let length = sql.len().min(run(1, &|byte| *byte != b'"') + 1);
            (length, Some(Token::Word(&sql[..length])))
        }
        [b'0'..=b'9', ..] | [b'$' | b'.' | b'-', b'0'..=b'9', ..] => {
            (run(1, &|byte| is_in_word(byte) || *byte == b'.'), value)
        }
        [b'$', ..] => {
            let tag = &sql[..sql.len().min(run(1, &is_in_word) + 1)];
            let end = sql[tag.len()..].windows(tag.len()).position(|it| it == tag);
            (end.map_or(sql.len(), |end| end + 2 * tag.len()), value)
        }
        [byte, ..] if is_in_word(byte) => {
            let length = run(1, &|byte| is_in_word(byte) || *byte == b'$');
            let word = Token::Word(&sql[..length]);
            let is_value = ["TRUE", "FALSE", "NULL"].iter().any(|it| word.is(it));
            (length, if is_value { value } else { Some(word) })
        }
        [byte, ..] => (1, Some(Token::Sign(*byte))),
    })
}

/// Comments nest.
fn comment_length(sql: &[u8]) -> usize {
    let (mut depth, mut at) = (1, 2);
    while depth > 0 && at < sql.len() {
        (depth, at) = match sql[at..] {
            [b'/', b'*', ..] => (depth + 1, at + 2),
            [b'*', b'/', ..] => (depth - 1, at + 2),
            _ => (depth, at + 1),
        };
    }
    at
}

fn string_length(sql: &[u8], has_escapes: bool) -> usize {
    let mut at = 1;
    loop {
        at += match sql[at.min(sql.len())..] {
            [b'\'', b'\'', ..] | [b'\\', b'\\', ..] => 2,
            [b'\\', b'\'', ..] if has_escapes => 2,
            // A setting of the server, or an `E` on an earlier line, decides whether this quote ends the string.
            [] | [b'\\', b'\'', ..] => return sql.len(),
            [b'\'', ..] => return at + 1,
            _ => 1,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(sql: &str) -> Statement {
        Statement::parse(sql.as_bytes())
    }

    #[test]
    fn statement_is_named_by_its_command_and_table() {
        for (sql, verb, name, is_write) in [
            (
                "insert into \"pay\" values (1)",
                "INSERT",
                "INSERT INTO pay",
                true,
            ),
            (
                "/* a /* b */ c */ UPDATE s.t SET n = 1",
                "UPDATE",
                "UPDATE s.t",
                true,
            ),
            (
                "(select 1 from t for update)",
                "SELECT",
                "SELECT … FROM t",
                false,
            ),
            ("select pay($1)", "SELECT", "SELECT pay", false),
            (
                "with d as (delete from q returning *) select * from d",
                "DELETE",
                "DELETE FROM q",
                true,
            ),
            (
                "with a as (select 1 for update) select * from a",
                "SELECT",
                "SELECT … FROM a",
                false,
            ),
            ("copy t (a) from stdin", "COPY", "COPY t", true),
            ("copy (select a from t) to stdout", "COPY", "COPY", false),
            (
                "create table if not exists t ()",
                "CREATE",
                "CREATE TABLE IF NOT EXISTS t",
                true,
            ),
            ("end;", "COMMIT", "COMMIT", false),
            (
                "begin; delete from t; commit",
                "COMMIT",
                "DELETE FROM t with its COMMIT",
                true,
            ),
            ("-- ping", "EMPTY", "an empty query", false),
        ] {
            let found = parse(sql);
            assert_eq!(
                (&*found.verb, &*found.name, found.is_write),
                (verb, name, is_write)
            );
        }
    }

    #[test]
    fn only_a_clause_or_a_function_that_can_write_hides_writes() {
        for sql in [
            "with p as (insert into t values (1) returning n) select count(*) from p",
            "with p as (with v as (select 5) insert into t table v returning n) table p",
            "select to_ledger(5)",
            "select json_import_order(5)",
            "select pg_charge(5)",
            "select st_book(5)",
            "select array_store(5)",
            "call pay(5)",
            "select * from shop.pay($1)",
            "select 1; select pg_notify('a', 'b')",
            "explain analyze delete from t",
            "copy (delete from t returning n) to stdout",
            "insert into t select pay(5) where false",
        ] {
            assert!(parse(sql).hides_writes, "{sql}");
        }
        for sql in [
            "select count(*), pg_catalog.version() from t where a in (1) and (b or not (c))",
            "select n::numeric(3) from unnest($1) as u(n) for update",
            "insert into s.t (a) values (now()) on conflict (a) do nothing",
            "explain delete from t",
        ] {
            assert!(!parse(sql).hides_writes, "{sql}");
        }
    }

    #[test]
    fn statement_overwrites_only_if_it_sets_its_own_values() {
        for (sql, overwrites) in [
            ("update t set a = $1::int, b = 'x' where id = 3", true),
            (
                "insert into t (a, b) values (1, 2) on conflict (a) do update set b = excluded.b",
                true,
            ),
            (
                "insert into t (b) values (1) on conflict (a) do update set b = 1",
                false,
            ),
            (
                "insert into t (a) values (nextval('s')) on conflict (a) do update set b = 1",
                false,
            ),
            ("update t set a = a + 1", false),
            ("update t set a = 1 + a", false),
            (
                "update t set a = 1 where id = (select min(id) from t where a = 0)",
                false,
            ),
            ("update t set a = 1; insert into t values (1)", false),
            ("insert into t values (1)", false),
        ] {
            assert_eq!(parse(sql).overwrites, overwrites, "{sql}");
        }
    }

    #[test]
    fn no_value_stays_in_the_text() {
        for sql in [
            "alter user a password 'it''s; secret'",
            r"select E'\'; secret', 'b'",
            r"select 'a\' secret'",
            r"select 'a\', 'secret'",
            "select $x$ $$ secret $x$, $$secret$$",
            "select 1 /* secret",
            "select 'cut off, secret",
            "select 0xsecret, -1.5 -- secret",
        ] {
            let found = parse(sql);
            assert!(!format!("{found:?}").contains("secret"), "{found:?}");
        }
        let text = parse("INSERT INTO t (a, b) VALUES (1, 'x'), ($1, null) -- c").text;
        assert_eq!(text, "INSERT INTO t (a, b) VALUES (?)");
    }

    #[test]
    fn shape_ignores_values_and_generated_names_but_not_columns() {
        let shape = |sql| parse(sql).shape;
        let one = shape("select a from test_9f where a in (1)");
        assert_eq!(one, shape("select a  from test_e7_x where a in (2, '3')"));
        assert_ne!(one, shape("select b from test_9f where a in (1)"));
    }
}
