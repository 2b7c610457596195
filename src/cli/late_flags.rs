//! Keeps the keys and values that later became flags.
//!
//! A key or a value may begin with a hyphen, so version 0.5.0 stores `put option --header`. Version 0.6.0 has a flag
//! with that name. If the parser refuses a line, it therefore reads it once more without such flags. No line has both
//! meanings, because these commands take a fixed number of operands.

use clap::Command;

/// Commands, and the flag of each that an earlier release took as a key or a value.
const LATE_FLAGS: [(&str, &str); 3] = [("put", "header"), ("delete", "header"), ("get", "no_wait")];

/// Gives each late flag a name that no argument can have.
pub(super) fn without_late_flags(mut root: Command) -> Command {
    for (name, flag) in LATE_FLAGS {
        root = root.mut_subcommand(name, |command| command.mut_arg(flag, |arg| arg.long("\0")));
    }
    root
}

#[cfg(test)]
mod tests {
    use clap::{Arg, CommandFactory};

    use super::*;
    use crate::cli::Cli;

    const FLAGS_OF_0_5_0: [&str; 5] = [
        "delete: -vqhV cluster color help idempotency-key if-version json no-wait peers quiet retry timeout to verbose version",
        "get: -vqhV cluster color consistency from help json only-version peers quiet verbose version",
        "keys: -vqhV cluster color from help json peers quiet verbose version",
        "lost: -vqhV cluster color help json quiet verbose version",
        "put: -vqhV cluster color help idempotency-key if-absent if-version json no-wait peers quiet retry string timeout to verbose version",
    ];

    #[test]
    fn no_other_flag_takes_a_key_or_a_value_of_0_5_0() {
        let mut root = without_late_flags(Cli::command());
        root.build();

        let takes_hyphens = |command: &&Command| {
            command
                .get_positionals()
                .any(|arg| arg.is_allow_hyphen_values_set() && !arg.is_trailing_var_arg_set())
        };
        let flags = root.get_subcommands().filter(takes_hyphens).map(|command| {
            let longs = command
                .get_arguments()
                .filter_map(Arg::get_long_and_visible_aliases)
                .flatten();
            let shorts = command.get_arguments().filter_map(Arg::get_short);

            let mut longs = Vec::from_iter(longs.filter(|long| *long != "\0"));
            longs.sort_unstable();
            format!(
                "{}: -{} {}",
                command.get_name(),
                String::from_iter(shorts),
                longs.join(" ")
            )
        });

        let mut flags = Vec::from_iter(flags);
        flags.sort_unstable();
        assert_eq!(flags, FLAGS_OF_0_5_0);
    }
}
