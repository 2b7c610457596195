//! Translates between the signals of this machine and the names and numbers that Docker uses.
//!
//! A container always runs on Linux, so a number means Linux's signal: 10 is SIGUSR1, although macOS has SIGBUS there.

use rustix::process::Signal;
use signal_hook::low_level::signal_name;

/// Linux's signals from number 1 on. `|` separates the names of one signal.
const OF_LINUX: [&str; 31] = [
    "HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT|IOT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2",
    "PIPE", "ALRM", "TERM", "STKFLT", "CHLD|CLD", "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG",
    "XCPU", "XFSZ", "VTALRM", "PROF", "WINCH", "IO|POLL", "PWR", "SYS",
];

/// Takes `15`, `TERM` or `SIGTERM`, in any case. Returns the number on this machine.
pub(crate) fn parse(text: &str) -> Option<i32> {
    parse_for(text, signal_name).filter(|number| Signal::from_named_raw(*number).is_some())
}

/// `local_name` names the signals of the machine.
fn parse_for(text: &str, local_name: fn(i32) -> Option<&'static str>) -> Option<i32> {
    let text = text.to_ascii_uppercase();
    let name = text.strip_prefix("SIG").unwrap_or(&text);
    let linux_number = text.parse().ok().or(number_on_linux(name));

    let position = linux_number.and_then(|number| usize::try_from(number).ok()?.checked_sub(1));
    let names = position.and_then(|position| OF_LINUX.get(position));
    let is_meant = |local: &str| has_name(names.unwrap_or(&name), local.trim_start_matches("SIG"));
    let local =
        (1..=OF_LINUX.len() as i32).find(|number| local_name(*number).is_some_and(is_meant));

    // The library has no name for the signals that only Linux has.
    local.or(linux_number.filter(|number| local_name(*number).is_none()))
}

/// Returns Linux's number for a signal of this machine.
pub(crate) fn to_linux(signal: i32) -> i32 {
    let name = signal_name(signal).map(|name| name.trim_start_matches("SIG"));
    name.and_then(number_on_linux).unwrap_or(signal)
}

fn number_on_linux(name: &str) -> Option<i32> {
    let position = OF_LINUX.iter().position(|names| has_name(names, name))?;
    Some(position as i32 + 1)
}

fn has_name(names: &str, name: &str) -> bool {
    names.split('|').any(|known| known == name)
}

#[cfg(test)]
mod tests {
    use signal_hook::consts::{SIGCHLD, SIGTERM, SIGUSR1};

    use super::*;

    fn name_on_macos(number: i32) -> Option<&'static str> {
        const NAMES: &str = "SIGHUP SIGINT SIGQUIT SIGILL SIGTRAP SIGABRT SIGEMT SIGFPE SIGKILL SIGBUS SIGSEGV SIGSYS \
            SIGPIPE SIGALRM SIGTERM SIGURG SIGSTOP SIGTSTP SIGCONT SIGCHLD SIGTTIN SIGTTOU SIGIO SIGXCPU SIGXFSZ \
            SIGVTALRM SIGPROF SIGWINCH SIGINFO SIGUSR1 SIGUSR2";
        NAMES.split(' ').nth(usize::try_from(number - 1).ok()?)
    }

    #[test]
    fn number_means_the_signal_of_linux_on_a_mac() {
        for (text, local) in [
            ("10", 30),
            ("usr1", 30),
            ("19", 17),
            ("18", 19),
            ("15", 15),
            ("INFO", 29),
        ] {
            assert_eq!(parse_for(text, name_on_macos), Some(local), "{text}");
        }
        for only_on_linux in ["30", "PWR", "16"] {
            assert_eq!(parse_for(only_on_linux, name_on_macos), None);
        }
    }

    #[test]
    fn names_and_numbers_of_docker_are_signals_of_this_machine() {
        assert_eq!(parse("sigterm"), Some(SIGTERM));
        assert_eq!(parse("CLD"), Some(SIGCHLD));
        assert_eq!(parse("10"), Some(SIGUSR1));
        assert_eq!(to_linux(SIGUSR1), 10);

        for wrong in ["0", "-1", "99", "SIG15", "NOPE", ""] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }
}
