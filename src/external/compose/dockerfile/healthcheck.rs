//! Reads the arguments of `HEALTHCHECK`: `NONE`, or flags, `CMD` and a command.

use anyhow::{Result, bail};

use super::syntax::{exec_form, first_word, split_flags};
use crate::external::compose::healthcheck::{DeclaredCheck, OPTIONS, Test};

pub(super) fn read(text: &str) -> Result<DeclaredCheck> {
    let (flags, rest) = split_flags(text);
    let mut check = DeclaredCheck::default();

    for flag in flags {
        let (name, value) = flag.split_once('=').unwrap_or((flag, ""));
        let is_meant = |option: &&str| name == format!("--{}", option.replace('_', "-"));
        let Some(option) = OPTIONS.into_iter().find(is_meant) else {
            let known = OPTIONS.join(", ").replace('_', "-");
            bail!("HEALTHCHECK has no flag {name:.40}; its flags are {known}");
        };

        check.set(option, value.trim_matches(['"', '\'']))?;
    }

    check.test = Some(test(rest)?);
    Ok(check)
}

fn test(text: &str) -> Result<Test> {
    let (kind, command) = first_word(text);

    match (kind.to_uppercase().as_str(), exec_form(command)) {
        ("NONE", _) if command.is_empty() => Ok(Test::Disabled),
        ("CMD", Some(words)) if !words.is_empty() => Ok(Test::Command(words)),
        ("CMD", None) if !command.is_empty() => Ok(Test::Script(vec![command.to_owned()])),
        _ => bail!(
            "HEALTHCHECK needs NONE, or CMD and a command; write it as HEALTHCHECK CMD curl localhost:8000"
        ),
    }
}
