//! Tells which variables of `--env` ask for the user, the password or the database of our server, and not its address.
//!
//! The last word of the name decides, as in `DB_USER`, `PGPASSWORD` and `POSTGRES_DB`. A name such as `TEST_DB` may as
//! well stand for a URL, so there the user's own value decides.

use crate::base::secrets::{is_password_name, password_of, user_of};

/// After one of these words, `NAME`, `DB` and `DATABASE` mean the name of a database.
const STORE_WORDS: [&str; 8] = [
    "DB",
    "DATABASE",
    "PG",
    "POSTGRES",
    "POSTGRESQL",
    "SQL",
    "REDIS",
    "VALKEY",
];

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum AccountPart {
    User,
    Password,
    Database,
}

impl AccountPart {
    /// `value` is the one that the user has set. Returns `None` for a variable that gets an address.
    pub(super) fn of_variable(name: &str, value: Option<&str>) -> Option<AccountPart> {
        let words = significant_words(name);
        let (last, earlier) = words.split_last()?;
        let previous = earlier.last().map_or("", String::as_str);

        if is_password_name(last) || last == "PWD" || last == "PW" {
            return Some(AccountPart::Password);
        }
        if last.ends_with("USER") || last.ends_with("USERNAME") {
            return Some(AccountPart::User);
        }

        let is_address = value.is_some_and(|value| value.contains([':', '=', '/']));
        let follows_store = STORE_WORDS.contains(&previous);
        let is_database = match last.as_str() {
            "NAME" if previous == "USER" => return Some(AccountPart::User),
            "NAME" => follows_store,
            "DBNAME" | "PGDATABASE" => true,
            "DB" | "DATABASE" => follows_store || value.is_some(),
            _ => false,
        };
        (is_database && !is_address).then_some(AccountPart::Database)
    }

    /// Returns an empty text if the server at `url` has no such part.
    pub(super) fn in_url(self, url: &str) -> &str {
        let part = match self {
            AccountPart::User => user_of(url),
            AccountPart::Password => password_of(url),
            AccountPart::Database => database_of(url),
        };
        part.unwrap_or_default()
    }
}

/// Returns the words of `name` in upper case, without a suffix as in `DB_USER_2` or `DB_NAME_TEST`.
fn significant_words(name: &str) -> Vec<String> {
    let is_suffix = |word: &mut String| word == "TEST" || word.chars().all(|c| c.is_ascii_digit());

    let mut words = Vec::from_iter(name.split('_').map(str::to_ascii_uppercase));
    while words.pop_if(is_suffix).is_some() {}
    words
}

fn database_of(url: &str) -> Option<&str> {
    let (scheme, rest) = url.split_once("://")?;
    let address = rest.split('?').next()?;

    match address.split_once('/') {
        Some((_, database)) => Some(database),
        None => (scheme == "redis").then_some("0"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes `NAME` or `NAME=VALUE`.
    fn value_for(variable: &str, url: &'static str) -> Option<&'static str> {
        let mut sides = variable.splitn(2, '=');
        let part = AccountPart::of_variable(sides.next()?, sides.next())?;
        Some(part.in_url(url))
    }

    #[test]
    fn name_and_value_tell_what_a_variable_asks_for() {
        for (expected, variables) in [
            (
                Some("u"),
                "DB_USER PGUSER DB_USERNAME DB_USER_NAME db_user_2",
            ),
            (Some("a=b"), "DB_PASSWORD=x:y PGPASSWORD DB_PWD DB_PASS_2"),
            (
                Some("d"),
                "DB_NAME PGDATABASE POSTGRES_DB DB_NAME_TEST APP_DB=shop",
            ),
            (
                None,
                "URL TEST_DB POSTGRES_DB=pg://h/d DB_HOST_NAME USER_DB_URL",
            ),
        ] {
            for variable in variables.split(' ') {
                let value = value_for(variable, "postgresql://u:a=b@127.0.0.1:9/d");
                assert_eq!(value, expected, "{variable}");
            }
        }
    }

    #[test]
    fn redis_has_no_account_and_the_database_0() {
        assert_eq!(value_for("REDIS_PASSWORD", "redis://127.0.0.1:9"), Some(""));
        assert_eq!(value_for("REDIS_DB", "redis://127.0.0.1:9"), Some("0"));
    }
}
