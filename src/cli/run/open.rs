//! `open`: opens the live page in a browser.

use std::path::Path;
use std::process::{Command, Stdio};

use clap::Args;

use crate::base::error_code::ErrorCode;
use crate::cli::shared::{CliError, GlobalArgs, out, target};

/// Open the cluster's live web page in a browser
///
/// To select a browser, set the environment variable BROWSER to a colon-separated list of commands, which are tried in
/// order. The URL replaces %s if present, and is appended as the last argument otherwise.
///
/// On WSL without a Linux browser, the Windows browser is used.
///
/// Under heavy load, some operations and messages are only counted, so a replay can be incomplete.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster open
  cluster open --print        on a machine without a browser")]
pub(crate) struct Open {
    /// Print the URL instead; it can be used once and expires after two minutes
    #[arg(long)]
    print: bool,
}

pub(crate) async fn run(args: &Open, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let ticket = running.ask(running.control.ticket()).await?;
    let address = format!("{}/#ticket={ticket}", running.state.control);
    if args.print {
        return out::print(&address);
    }
    open_in_browser(&address).map_err(|why| {
        CliError::new(ErrorCode::NoBrowser, why)
            .hint(format!("open this address, within two minutes: {address}"))
    })?;
    out::note(global, &format!("opened {}", running.state.control));
    Ok(())
}

/// Returns why no browser has opened `address`. It may take as long as the browser runs.
pub(crate) fn open_in_browser(address: &str) -> Result<(), String> {
    match std::env::var("BROWSER") {
        Ok(browsers) if !browsers.trim().is_empty() => open_with(&browsers, address),
        _ => open_with_default(address),
    }
}

/// Tries the commands of `BROWSER`. They keep the terminal, which a text browser needs.
fn open_with(browsers: &str, address: &str) -> Result<(), String> {
    let mut commands = browsers
        .split(':')
        .filter_map(|browser| browser_command(browser, address));
    if commands.any(|mut command| succeeds(&mut command)) {
        return Ok(());
    }
    Err(format!(
        "BROWSER is {browsers:?}, which did not open the page"
    ))
}

fn browser_command(browser: &str, address: &str) -> Option<Command> {
    // The paths of programs on macOS often contain spaces.
    let words = match Path::new(browser).is_file() {
        true => vec![browser.to_owned()],
        false => shlex::split(browser)?,
    };
    let (program, arguments) = words.split_first()?;
    let mut command = Command::new(program);
    command.args(arguments.iter().map(|word| word.replace("%s", address)));
    if !arguments.iter().any(|word| word.contains("%s")) {
        command.arg(address);
    }
    Some(command)
}

fn open_with_default(address: &str) -> Result<(), String> {
    let opener = if cfg!(target_os = "macos") {
        "open"
    } else {
        "xdg-open"
    };
    let mut commands = vec![silent_command(opener, &[address])];
    commands.extend(windows_commands(address));

    if commands.iter_mut().any(succeeds) {
        return Ok(());
    }
    Err("the system has opened no browser, and BROWSER names none".to_owned())
}

/// Returns the commands that open the browser of Windows. Only WSL has them on its PATH.
///
/// `explorer.exe` is not among them: it shows a folder if the address contains `=`.
fn windows_commands(address: &str) -> Vec<Command> {
    // Each of them passes the address to a shell of Windows, which would obey `&`, `%`, `$` or a quote. Our addresses
    // need none of these.
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || ":/.[]#=-_".contains(letter);
    if !address.chars().all(is_plain) {
        return Vec::new();
    }

    let script = format!("Start-Process '{address}'");
    vec![
        silent_command("wslview", &[address]),
        silent_command(
            "powershell.exe",
            &["-NoProfile", "-NonInteractive", "-Command", &script],
        ),
        silent_command("cmd.exe", &["/d", "/c", "start", address]),
    ]
}

fn silent_command(program: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null());
    command.stdout(Stdio::null()).stderr(Stdio::null());
    command
}

fn succeeds(command: &mut Command) -> bool {
    command.status().is_ok_and(|status| status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_of_windows_gets_only_an_address_that_it_reads_as_text() {
        assert_eq!(windows_commands("http://[::1]:4000/#ticket=0a-_Z").len(), 3);

        for special in "&|<>^%!$`'\"’;,() \n".chars() {
            let address = format!("http://127.0.0.1:4000/#ticket=a{special}b");
            assert!(windows_commands(&address).is_empty(), "{address}");
        }
    }
}
