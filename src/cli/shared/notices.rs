//! What the user learns on stderr beside a result. A judge also puts these lines into its JUnit file.

use crate::base::sync::Mutex;
use crate::cli::shared::{GlobalArgs, out};
use crate::external::launch::Launch;
use crate::external::servers::Names;

/// Begins the lines that `up --detach` and `down` pass on from the log of the background process.
const NOTICE: &str = "notice: ";

static LINES: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Returns whether `line` is new.
fn keep(line: &str) -> bool {
    let mut lines = LINES.lock();
    let is_new = lines.iter().all(|known| known != line);
    lines.extend(is_new.then(|| line.to_owned()));
    is_new
}

pub(super) fn all() -> Vec<String> {
    LINES.lock().clone()
}

/// Prints `line` even with `-q`, and only once, however many clusters this process boots.
pub(crate) fn warn(line: &str) {
    if keep(line) {
        out::warn(line);
    }
}

/// Like [`warn`], but `-q` hides the line.
pub(crate) fn note(global: &GlobalArgs, line: &str) {
    if keep(line) {
        out::note(global, line);
    }
}

/// Like [`warn`], for a line that also reaches the user of a cluster in the background.
pub(crate) fn notify(sentence: String) {
    warn(&format!("{NOTICE}{sentence}"));
}

/// Prints the notices in a part of a log.
pub(crate) fn repeat_notices(log: &str) {
    let notices = log.lines().filter(|line| line.starts_with(NOTICE));
    notices.for_each(out::warn);
}

/// Names the user's servers before anything reaches them, because a local port may be a tunnel.
pub(crate) fn announce_servers(launch: &Launch, effect: &str) {
    let addresses = launch.address_variables();

    match (launch.servers(), Names::group(&addresses).as_slice()) {
        (Some(servers), _) => {
            for name in servers.names() {
                warn(&format!("target: {name}; {effect}"));
            }
        }
        (None, [_, _, ..]) => warn(&format!(
            "{} all lead to node-1; for a variable that names another server, use --keep-env instead: the command still gets it, but that server gets no faults",
            addresses.join(" and ")
        )),
        (None, _) => {}
    }
}
