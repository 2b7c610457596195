//! The variables that a user's command gets: those of this process, and those that `--env-file` adds. This module also
//! finds the secrets among them, so that no output shows one.
//!
//! As in Compose, the real environment (`own`) wins over a file (`added`). [`Environment::get`] returns these values as
//! the user gave them. The command gets other values for the addresses that we redirect:
//!
//! - `fixed` has those that are the same in each run, and [`Environment::added_with`] applies them.
//! - The variables of `--env`, and the `second_ways` to their server, depend on the address of a node.
//!   [`Environment::rewritten_for`] computes them.
//!
//! The secrets are the passwords in addresses, the tokens in the paths of URLs, and the values of some variables. In a
//! file, those are the variables whose names contain `PASS`, `PWD`, `SECRET`, `TOKEN` or `KEY`. In the shell, they are
//! passwords and the variables whose names end with `SECRET`, `TOKEN` or `KEY`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::parts::Parts;
use super::rewriting::Rewrite;
use super::{Guard, url, written};
use crate::base::secrets::{
    Secrets, is_password_name, is_public_name, is_secret_name, is_secret_variable,
};
use crate::external::programs::env_file;
use crate::hosts::cluster::StartError;

/// Values by the names of their variables.
type Values = BTreeMap<String, String>;

#[derive(Clone, Default)]
pub(crate) struct Environment {
    /// The variables of this process.
    pub(in crate::external) own: Values,
    /// What the files add.
    pub(crate) added: Values,
    files: Vec<PathBuf>,
    pub(crate) secrets: Secrets,
    /// Has `("URL", "x")` if a file says `URL=a$x`, and `x` is not set. Never print the second item: it may be a part
    /// of a password that contains a dollar sign.
    pub(crate) incomplete: Vec<(String, String)>,
    /// The variables of `--keep-env`.
    pub(crate) kept: Vec<String>,
    /// The ports to which the addresses in `fixed` lead.
    pub(crate) guard: Guard,
    /// The values with which `external/guard.rs` overrides variables, to keep the command away from the user's other
    /// servers.
    pub(in crate::external) fixed: Values,
    /// The further variables that lead to the server which we replace.
    pub(in crate::external) second_ways: Vec<Rewrite>,
}

impl Environment {
    /// A later file wins over an earlier one.
    pub(crate) fn read(files: &[PathBuf]) -> Result<Environment, StartError> {
        let own = env_file::shell_variables();
        let mut added = Values::new();
        let mut incomplete = Vec::new();

        for file in files {
            let unset = env_file::load_private(file, &own, &mut added).map_err(|error| {
                let hint = "--env-file takes a file with lines such as NAME=VALUE; \
                            put a value with $ in single quotes";
                StartError::invalid(format!("{error:#}"), hint)
            })?;
            incomplete.extend(unset);
        }

        Ok(Environment {
            files: files.to_vec(),
            incomplete,
            ..Environment::new(own, added)
        })
    }

    pub(super) fn new(own: Values, mut added: Values) -> Environment {
        // A value of a file is secret even if the real environment overrides it.
        let secrets = find_secrets(&own, &added);
        added.retain(|name, _| !own.contains_key(name));

        Environment {
            own,
            added,
            secrets,
            ..Environment::default()
        }
    }

    /// Returns what the files add once the variables of `--env` have these values. A URL that a file builds from
    /// `${DB_PORT}` must lead to the proxy too.
    pub(crate) fn added_with(&self, replaced: &[(String, String)]) -> Values {
        // A `${NAME}` in a file takes its value from these first. Here, a later source wins over an earlier one.
        let mut overriding = self.own.clone();
        overriding.extend(self.fixed.clone());
        overriding.extend(replaced.iter().cloned());

        let mut added = self.reload_files(&overriding);

        // No file may undo an override. The command inherits `own`, and the caller sets `replaced`, so only `fixed`
        // must be a part of the result.
        added.retain(|name, _| !overriding.contains_key(name));
        added.extend(self.fixed.clone());
        added
    }

    /// Reads the files again, so that each `${NAME}` in them expands to its value in `overriding`.
    fn reload_files(&self, overriding: &Values) -> Values {
        let mut added = self.added.clone();

        // A pipe gives its text only once, so its variables keep their first values.
        for file in self.files.iter().filter(|file| file.is_file()) {
            // If a file fails now, the variables that it has not set again keep their first values too.
            let _ = env_file::load_private(file, overriding, &mut added);
        }
        added
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.own.keys().chain(self.added.keys())
    }

    /// An empty variable counts as one that is not set, as in libpq.
    pub(crate) fn get(&self, name: &str) -> Option<String> {
        let value = self.own.get(name).or(self.added.get(name));
        value.filter(|value| !value.is_empty()).cloned()
    }

    pub(super) fn trimmed(&self, name: &str) -> Option<String> {
        self.get(name).map(|value| value.trim().to_owned())
    }
}

/// Collects the secrets in four ways. Only the second is limited to the variables of the files.
fn find_secrets(own: &Values, added: &Values) -> Secrets {
    let all = || own.iter().chain(added);

    // A secret that equals one of these values, such as the name of the user, is masked only in the place of a
    // password. To mask it everywhere would give it away.
    let public: Vec<&str> = all()
        .filter(|(name, _)| is_public_name(name))
        .map(|(_, value)| value.as_str())
        .collect();
    let mut secrets = Secrets::default();

    // 1. Whole values, by their names. A shell has many unrelated variables, so its names need the stricter test.
    let of_shell = own.iter().filter(|(name, _)| is_secret_variable(name));
    let of_files = added.iter().filter(|(name, _)| is_secret_name(name));
    for (name, value) in of_shell.chain(of_files) {
        secrets.add_variable(name, value, &public);
    }

    // 2. The password and the secret settings of a value that is one address.
    for parts in added.values().filter_map(|value| Parts::read(value).ok()) {
        parts.add_secrets(&mut secrets);
    }

    // 3. The password of any URL. `Parts` refuses many addresses, and reads none that stands among other text.
    for (_, value) in all() {
        add_passwords_of_urls(&mut secrets, value, &public);
    }

    // 4. The passwords in connection strings that are no URLs.
    for password in all().flat_map(|(_, value)| passwords_outside_urls(value)) {
        secrets.add(password.trim_matches(['\'', '"']), &public);
    }
    secrets
}

fn add_passwords_of_urls(secrets: &mut Secrets, text: &str, public: &[&str]) {
    for address in written::find_urls(text) {
        let (user, password) = address.userinfo.split_once(':').unwrap_or_default();

        // The user, the protocol and the database of this URL are printed anyway too.
        let mut public_here = public.to_vec();
        public_here.extend([user, address.protocol.as_str(), address.database.as_str()]);

        for spelling in url::spellings(password) {
            secrets.add(&spelling, &public_here);
        }
    }
}

/// Finds the passwords in `localhost:6379,password=…`, and in Go's `user:…@tcp(localhost)/shop`.
fn passwords_outside_urls(text: &str) -> Vec<&str> {
    let mut passwords = Vec::new();

    for setting in text.split([',', ';', '&', '?', ' ']) {
        if let Some((key, value)) = setting.split_once('=')
            && (is_password_name(key) || key.eq_ignore_ascii_case("pwd"))
        {
            passwords.push(value);
        }
    }

    if let Some((account, _)) = text.rsplit_once("@tcp(")
        && let Some((_, password)) = account.split_once(':')
    {
        passwords.push(password);
    }
    passwords
}
