//! Finds the secrets that a node gets in its variables and its arguments, so that no recording shows them.

use std::collections::BTreeMap;
use std::ffi::OsStr;

use percent_encoding::percent_decode_str;
use tokio::process::Command;

use crate::base::secrets::{self, Secrets, is_secret_name, is_secret_variable, password_of};
use crate::external::programs::{Isolation, Program};

/// `command` starts a process of the node. In a private network, only `program` says what runs there.
pub(super) fn hide_those_of(command: &Command, program: Option<&Program>) {
    let text = |text: &OsStr| text.to_string_lossy().into_owned();
    let command = command.as_std();

    let mut words = Vec::from_iter(command.get_args().map(text));
    let mut variables = BTreeMap::new();
    for (name, value) in command.get_envs() {
        variables.extend(value.map(|value| (text(name), text(value))));
    }
    if let Some(Isolation { command, env, .. }) = program.and_then(Program::isolation) {
        words.extend(command.iter().cloned());
        variables.extend(env.clone());
    }

    // Any value may be a list of addresses, or a connection string.
    for value in variables.values() {
        words.extend(value.split([',', ';', '&', '?']).map(str::to_owned));
    }

    let mut found = Secrets::of_variables(&variables, is_secret_name);
    add_secret_arguments(&mut found, &words);
    secrets::hide(&found);
}

/// Adds the values in `API_TOKEN=value`, `--password value` and `://user:value@`, also in the script of a shell.
fn add_secret_arguments(found: &mut Secrets, words: &[String]) {
    let split = |word: &String| shlex::split(word).unwrap_or_else(|| vec![word.clone()]);
    let words = Vec::from_iter(words.iter().flat_map(split));

    for (position, word) in words.iter().enumerate() {
        let next = words
            .get(position + 1)
            .filter(|next| !next.starts_with('-'));
        let option = next.filter(|_| word.starts_with("--"));
        let option = option.map(|value| (word.as_str(), value.as_str()));

        if let Some((name, value)) = word.split_once('=').or(option)
            && is_secret_variable(&name.replace('-', "_"))
        {
            found.add_variable(name, value.trim_end_matches(';'), &[]);
        }
        if let Some(password) = password_of(word) {
            found.add(&percent_decode_str(password).decode_utf8_lossy(), &[]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assignments_and_options_have_secrets() {
        let script = "export API_TOKEN=a1; DB_PASSWORD='b 2' node --api-key=c3 --keys 9 --token --quiet --sort-key greeting";
        let words = [
            "-c",
            script,
            "--requirepass",
            "d4",
            "--db=pg://app:e%2F5@db/shop",
        ]
        .map(str::to_owned);

        let mut found = Secrets::default();
        add_secret_arguments(&mut found, &words);

        assert_eq!(
            found.mask("a1, b 2, c3, d4, e/5, --quiet, greeting"),
            "***, ***, ***, ***, ***, --quiet, greeting"
        );
    }
}
