//! Names a text of SQL, and takes its values out.
//!
//! The text may have several commands. `lexer` splits it into tokens, `command` examines each command, and this file
//! combines them. The names are for people and for grouping; the server's answers decide what took effect.
//!
//! The tokens may lack the end of the text: `framing` keeps only its beginning, and `lexer` stops at a string such as
//! `'C:\'`. The fields describe the part before that, and a text that `framing` may have cut never counts as
//! overwriting.

use std::hash::{DefaultHasher, Hash, Hasher};

use super::command::Command;
use super::lexer::{Token, tokens};

/// The verb of the request that starts a session, with its authentication.
pub(crate) const CONNECT: &str = "CONNECT";
/// The verb of a Sync that is a request.
pub(crate) const SYNC: &str = "SYNC";

/// [`Statement::text`] ends with the first token that reaches this length.
const MAX_TEXT_BYTES: usize = 200;
/// A text of this length may be cut off: `framing` keeps 16 KiB of a message, which may begin with a statement's name.
const MAY_BE_CUT_BYTES: usize = 16_000;

/// Of several commands, `verb`, `name`, `table`, `has_uncounted_writes`, `has_steps` and `is_conditional` describe only
/// the main one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Statement {
    /// The command in capitals. Synonyms have one name, such as `COMMIT` for `END`. It is also `COMMIT` for a text with
    /// both a write and a commit.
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
    pub(crate) creates_or_drops_database: bool,
    /// Whether it commits in several steps, so that an error can leave it half done.
    pub(crate) has_steps: bool,
    /// Whether it changes the schema only `IF EXISTS` or `IF NOT EXISTS`.
    pub(crate) is_conditional: bool,
    /// The hashes of the names that it sets, releases or rolls back to, in their order.
    pub(crate) savepoints: Vec<u64>,
}

impl Statement {
    /// Returns a statement that no text stands for, such as the start of a session.
    pub(crate) fn named(verb: &str) -> Statement {
        Statement::parse(verb.as_bytes())
    }

    pub(crate) fn may_write(&self) -> bool {
        self.is_write || self.hides_writes
    }

    pub fn parse(sql: &[u8]) -> Statement {
        let tokens = tokens(sql);
        let parts = tokens.split(|token| *token == Token::Sign(b';'));
        let commands: Vec<Command> = parts.filter_map(Command::new).collect();

        // The write of a long `WITH` query may be in the part that was cut off.
        let may_be_cut = sql.len() >= MAY_BE_CUT_BYTES;
        let may_have_lost_write = may_be_cut && tokens.iter().any(|token| token.is("WITH"));

        let mut writes = commands.iter().filter(|command| command.may_write());
        let main = Statement::of_main_command(&commands);

        Statement {
            text: text_of(&tokens),
            shape: shape_of(&tokens),
            literals: hash_of(sql),
            keeps_transaction: commands.iter().any(Command::keeps_transaction),
            hides_writes: may_have_lost_write || commands.iter().any(Command::hides_writes),
            overwrites: main.overwrites && !may_be_cut && writes.all(Command::overwrites),
            changes_schema: commands.iter().any(Command::changes_schema),
            savepoints: commands.iter().filter_map(Command::savepoint).collect(),
            ..main
        }
    }

    /// Of several commands, the first write gives the name, or else a commit, or else the first.
    fn of_main_command(commands: &[Command]) -> Statement {
        let commit = commands.iter().find(|command| command.verb() == "COMMIT");
        let write = commands
            .iter()
            .find(|command| command.is_write())
            .or_else(|| commands.iter().find(|command| command.hides_writes()));

        let Some(main) = write.or(commit).or(commands.first()) else {
            return Statement {
                verb: "EMPTY".to_owned(),
                name: "an empty query".to_owned(),
                ..Statement::default()
            };
        };

        let mut statement = Statement::of_command(main);
        if write.is_some() && commit.is_some() {
            statement.verb = "COMMIT".to_owned();
            statement.name += " with its COMMIT";
        }
        statement
    }

    /// Fills the fields that come from the main command.
    fn of_command(command: &Command) -> Statement {
        let name = command.name();

        Statement {
            verb: command.verb().to_owned(),
            name: name.to_string(),
            table: name.object,
            is_write: command.is_write(),
            has_uncounted_writes: command.has_uncounted_writes,
            overwrites: command.overwrites(),
            creates_or_drops_database: command.creates_or_drops_database(),
            has_steps: command.has_steps(),
            is_conditional: command.is_conditional(),
            ..Statement::default()
        }
    }
}

fn text_of(tokens: &[Token]) -> String {
    let mut text = String::new();
    let mut previous = None;

    for &token in tokens {
        if text.len() >= MAX_TEXT_BYTES {
            return text + " …";
        }
        if previous.is_some_and(|previous| needs_space(previous, token)) {
            text.push(' ');
        }
        text += &token.text();
        previous = Some(token);
    }
    text
}

fn needs_space(left: Token, right: Token) -> bool {
    use Token::Sign;

    match (left, right) {
        (Sign(b'(' | b'.' | b':'), _) | (_, Sign(b')' | b'.' | b',' | b';' | b':')) => false,
        // An operator such as `<=` or `<>` is two tokens.
        (Sign(b'<' | b'>' | b'!'), Sign(b'=' | b'>')) => false,
        _ => true,
    }
}

fn shape_of(tokens: &[Token]) -> u64 {
    let mut hasher = DefaultHasher::new();

    for token in tokens {
        match *token {
            Token::Word(word) if has_digit(word) => stable_prefix(word).hash(&mut hasher),
            Token::Word(word) => word.hash(&mut hasher),
            Token::Value => 0_u8.hash(&mut hasher),
            Token::Sign(sign) => sign.hash(&mut hasher),
        }
    }
    hasher.finish()
}

/// Returns `test` for a name such as `test_9f3a`, whose rest differs in each run.
fn stable_prefix(word: &[u8]) -> Option<&[u8]> {
    let prefix = word.split(|byte| *byte == b'_').next()?;
    (!has_digit(prefix)).then_some(prefix)
}

fn has_digit(word: &[u8]) -> bool {
    word.iter().any(u8::is_ascii_digit)
}

fn hash_of(sql: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(sql);
    hasher.finish()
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

        let cut_off = format!("update t set doc = '{}", "x".repeat(MAY_BE_CUT_BYTES));
        assert!(!parse(&cut_off).overwrites);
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
