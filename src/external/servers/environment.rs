//! The variables that a user's command gets: ours, and those of `--env-file` that we lack. So the real environment wins,
//! as in Compose.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::address::Parts;
use super::ways::Way;
use super::{url, written};
use crate::base::secrets::{Secrets, is_password_name, is_secret_name, is_secret_variable};
use crate::external::programs::env_file;
use crate::hosts::cluster::StartError;

#[derive(Clone, Default)]
pub(crate) struct Environment {
    pub(super) own: BTreeMap<String, String>,
    /// What the files add.
    pub(crate) added: BTreeMap<String, String>,
    files: Vec<PathBuf>,
    pub(crate) secrets: Secrets,
    /// Each variable of the files that uses a `$name` without a value, with that name. The name may be a part of a password.
    pub(crate) incomplete: Vec<(String, String)>,
    /// The guard's values for variables of the files.
    pub(in crate::external) fixed: BTreeMap<String, String>,
    /// The further variables that lead to the server which we replace.
    pub(in crate::external) second_ways: Vec<Way>,
}

/// Finds passwords in other places than a URL: `localhost:6379,password=…`, and Go's `user:…@tcp(localhost)/shop`.
fn passwords_in(value: &str) -> impl Iterator<Item = &str> {
    let settings = value
        .split([',', ';', '&', '?', ' '])
        .filter_map(|it| it.split_once('='));
    let account = value
        .rsplit_once("@tcp(")
        .and_then(|it| it.0.split_once(':'));
    let found = settings
        .filter(|(key, _)| is_password_name(key) || key.eq_ignore_ascii_case("pwd"))
        .chain(account);
    found.map(|(_, password)| password.trim_matches(['\'', '"']))
}

impl Environment {
    /// A later file wins over an earlier one.
    pub(crate) fn read(files: &[PathBuf]) -> Result<Environment, StartError> {
        let (own, mut added) = (env_file::shell_variables(), BTreeMap::new());
        let mut incomplete = Vec::new();
        for file in files {
            let unset = env_file::load_private(file, &own, &mut added).map_err(|why| {
                let hint = "--env-file takes a file with lines such as NAME=VALUE; put a value with $ in single quotes";
                StartError::invalid(format!("{why:#}"), hint)
            })?;
            incomplete.extend(unset);
        }
        Ok(Environment {
            files: files.to_vec(),
            incomplete,
            ..Environment::new(own, added)
        })
    }

    /// Returns what the files add once the variables of `--env` have these values. A URL that a file builds from
    /// `${DB_PORT}` must lead to the proxy too.
    pub(crate) fn added_with(&self, replaced: &[(String, String)]) -> BTreeMap<String, String> {
        let (mut outer, mut added) = (self.own.clone(), self.added.clone());
        outer.extend(self.fixed.clone().into_iter().chain(replaced.to_vec()));
        // A pipe gives its text only once.
        for file in self.files.iter().filter(|file| file.is_file()) {
            let _ = env_file::load_private(file, &outer, &mut added);
        }
        added.retain(|name, _| !outer.contains_key(name));
        added.extend(self.fixed.clone());
        added
    }

    pub(super) fn new(
        own: BTreeMap<String, String>,
        mut added: BTreeMap<String, String>,
    ) -> Environment {
        let is_public = |name: &str| {
            ["USER", "NAME", "DATABASE", "DB"]
                .iter()
                .any(|end| name.ends_with(end))
        };
        let all = own.iter().chain(&added);
        let public =
            Vec::from_iter(all.filter_map(|(name, value)| is_public(name).then_some(&**value)));
        let mut secrets = Secrets::default();
        let passwords = own.iter().filter(|(name, _)| is_secret_variable(name));
        for (_, value) in passwords.chain(added.iter().filter(|(name, _)| is_secret_name(name))) {
            secrets.add(value, &public);
        }
        for parts in added.values().filter_map(|value| Parts::read(value).ok()) {
            parts.add_secrets(&mut secrets);
        }
        // `Parts` refuses many addresses, and reads none that stands among other text.
        for url in own
            .values()
            .chain(added.values())
            .flat_map(|it| written::urls(it))
        {
            let (user, password) = url.account.split_once(':').unwrap_or_default();
            let public = [&public[..], &[user, &url.protocol, &url.database]].concat();
            url::spellings(password)
                .iter()
                .for_each(|it| secrets.add(it, &public));
        }
        for password in own
            .values()
            .chain(added.values())
            .flat_map(|it| passwords_in(it))
        {
            secrets.add(password, &public);
        }
        added.retain(|name, _| !own.contains_key(name));
        Environment {
            own,
            added,
            secrets,
            ..Environment::default()
        }
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.own.keys().chain(self.added.keys())
    }

    /// An empty variable counts as one that is not set, as in libpq.
    pub(crate) fn get(&self, name: &str) -> Option<String> {
        let value = self.own.get(name).or(self.added.get(name));
        value.filter(|value| !value.is_empty()).cloned()
    }
}
