//! `completions`: prints a script with which a shell completes commands, options and the names of running nodes.

use clap::Args;
use clap_complete::env::Shells;

use crate::cli::shared::{CliError, out};

/// Print a script for tab completion in your shell
#[derive(Args)]
#[command(after_help = "Examples:
  cluster completions bash >> ~/.bashrc
  cluster completions zsh >> ~/.zshrc
  cluster completions fish > ~/.config/fish/completions/cluster.fish")]
pub(crate) struct Completions {
    /// Name of your shell
    #[arg(value_parser = ["bash", "zsh", "fish"])]
    shell: String,
}

pub(crate) fn run(args: &Completions) -> Result<(), CliError> {
    let shells = Shells::builtins();
    let Some(shell) = shells.completer(&args.shell) else {
        return Err(CliError::usage(format!(
            "no completions for the shell {}",
            args.shell
        )));
    };
    let mut script = Vec::new();
    shell.write_registration("COMPLETE", "cluster", "cluster", "cluster", &mut script)?;
    out::print(String::from_utf8_lossy(&script).trim_end())
}
