//! An `If-Match` that allows several versions: a star, or a list (RFC 9110, §13.1.1).
//!
//! The client of a store compares only one version. So the gateway reads the key, and makes the version that it finds
//! the condition of the write. If another write comes in between, it starts again.

use http::{HeaderMap, header};

use crate::hosts::tasks::http::preconditions::split_etags;

pub(super) enum AllowedVersions {
    Any,
    These(Vec<String>),
}

impl AllowedVersions {
    /// Returns `None` without the header, and for a single version.
    pub(super) fn of(headers: &HeaderMap) -> Option<AllowedVersions> {
        let values = headers.get_all(header::IF_MATCH).iter();
        let lines = values.filter_map(|value| value.to_str().ok());
        let tags = Vec::from_iter(lines.flat_map(split_etags));

        if tags == ["*"] {
            return Some(AllowedVersions::Any);
        }

        // A weak tag keeps its `W/`, and so never matches.
        let versions = tags.iter().map(|tag| tag.trim_matches('"').to_owned());
        (tags.len() > 1).then(|| AllowedVersions::These(versions.collect()))
    }

    pub(super) fn contains(&self, version: &str) -> bool {
        match self {
            AllowedVersions::Any => true,
            AllowedVersions::These(versions) => versions.iter().any(|allowed| allowed == version),
        }
    }
}
