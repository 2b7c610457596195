//! Marks the requests of one command, so that `time back` undoes them together: `kill 1 2` sends two.

use std::num::NonZeroU64;
use std::sync::OnceLock;

use reqwest::header::HeaderMap;

use crate::model::wire::replay::ACTION_HEADER;

static ACTION_ID: OnceLock<NonZeroU64> = OnceLock::new();

/// Makes one action of all that this process sends from now on.
pub(crate) fn begin() {
    if let Some(id) = getrandom::u64().ok().and_then(NonZeroU64::new) {
        ACTION_ID.get_or_init(|| id);
    }
}

pub(super) fn headers() -> HeaderMap {
    let mut headers = HeaderMap::new();

    if let Some(id) = ACTION_ID.get() {
        headers.insert(ACTION_HEADER, id.get().into());
    }
    headers
}
