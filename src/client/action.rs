//! Marks the requests of one command, so that `time back` undoes them together: `kill 1 2` sends two. They also
//! say in which run the command began, so that they cannot enter a run that `time back` restores meanwhile.

use std::num::NonZeroU64;
use std::sync::OnceLock;

use reqwest::header::HeaderMap;

use crate::model::wire::replay::{ACTION_HEADER, ACTION_VARIABLE, REPLAYS_HEADER};

static ACTION_ID: OnceLock<NonZeroU64> = OnceLock::new();
static REPLAYS: OnceLock<u64> = OnceLock::new();

/// Takes the action that a saved script has named for several of its commands.
pub(crate) fn continue_from_environment() {
    let text = std::env::var(ACTION_VARIABLE).unwrap_or_default();

    if let Ok(id) = text.parse() {
        ACTION_ID.get_or_init(|| id);
    }
}

/// Makes one action of all that this process sends from now on, unless it has an action already.
pub(crate) fn begin() {
    if let Some(id) = getrandom::u64().ok().and_then(NonZeroU64::new) {
        ACTION_ID.get_or_init(|| id);
    }
}

/// Ties the clients that this process creates from now on to the run that has gone back `replays` times.
pub(crate) fn join_run(replays: u64) {
    REPLAYS.get_or_init(|| replays);
}

/// Returns the argument of [`join_run`].
pub(crate) fn joined_run() -> Option<u64> {
    REPLAYS.get().copied()
}

pub(super) fn headers() -> HeaderMap {
    let mut headers = HeaderMap::new();

    if let Some(id) = ACTION_ID.get() {
        headers.insert(ACTION_HEADER, id.get().into());
    }
    if let Some(replays) = joined_run() {
        headers.insert(REPLAYS_HEADER, replays.into());
    }
    headers
}
