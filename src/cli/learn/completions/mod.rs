//! `completions`: prints a script with which a shell completes commands, options and the names of running nodes.
//!
//! Each script removes the shell's quotes from the words before the cursor, and passes them to this program. It then lets
//! the shell quote the answers. The scripts of `clap_complete` leave that out, so they fail on a path with a space. All
//! shells ask with `COMPLETE=fish`, whose format is the simplest: each line has a value, and may have a tab and its help.

use clap::{Args, ValueEnum};

use crate::cli::shared::{CliError, out};

/// Generate a shell completion script
#[derive(Args)]
#[command(after_help = "Examples:
  cluster completions bash >> ~/.bashrc
  cluster completions zsh >> ~/.zshrc
  mkdir -p ~/.config/fish/completions
  cluster completions fish > ~/.config/fish/completions/cluster.fish")]
pub(crate) struct Completions {
    /// Shell to generate the script for
    shell: Shell,
}

#[derive(Clone, Copy, ValueEnum)]
enum Shell {
    Bash,
    Zsh,
    Fish,
}

pub(crate) fn run(args: &Completions) -> Result<(), CliError> {
    let script = match args.shell {
        Shell::Bash => include_str!("cluster.bash"),
        Shell::Zsh => include_str!("cluster.zsh"),
        Shell::Fish => include_str!("cluster.fish"),
    };
    out::print_unwrapped(script.trim_end())
}
