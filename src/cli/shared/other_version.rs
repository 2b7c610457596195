//! Explains a failure on a cluster that another version of this program runs.
//!
//! No command adapts to such a cluster: it sends its usual requests, and most of them work. The search for a cluster
//! only notes that the versions differ. If the command then fails, its first error ends with the advice.

use crate::base::shell::{CommandLine, unless_default};
use crate::base::sync::Mutex;
use crate::client::registry::{self, StateFile};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The advice for the cluster that the command has found, until an error takes it.
static ADVICE: Mutex<Option<String>> = Mutex::new(None);

pub(super) fn note(state: &StateFile) {
    *ADVICE.lock() = (state.version != VERSION).then(|| advice(state));
}

pub(super) fn take_advice() -> Option<String> {
    ADVICE.lock().take()
}

fn advice(state: &StateFile) -> String {
    let StateFile { name, version, .. } = state;
    let way = way_to_upgrade(state);

    format!(
        "cluster {name} runs version {version}, and this command has version {VERSION}; if that is the cause, {way}"
    )
}

/// Says how this version can take over the cluster without a loss.
fn way_to_upgrade(state: &StateFile) -> String {
    let name = unless_default(&state.name);
    let command = |verb| CommandLine::new(verb).in_cluster(name);

    // Without the options of the cluster, `stop` would keep no data.
    if registry::start_options(state).is_none() {
        let export = command("export").arg("FILE");
        return format!("start the cluster anew, but first save its keys: {export}");
    }

    let restart = format!("{} && {}", command("stop"), command("start"));
    if registry::engine(state).is_some() {
        return format!("restart the cluster: {restart}");
    }

    // `stop` keeps the keys, but ends a repeatable run.
    let save = command("save").arg("FILE.sh");
    let variable = name.map(|name| format!("CLUSTER_NAME={name} "));
    let replay = format!("{}sh FILE.sh", variable.unwrap_or_default());
    format!(
        "restart the cluster: {restart}; or, to keep a run that began with --time stopped: {save} && {} && {replay}",
        command("down"),
    )
}
