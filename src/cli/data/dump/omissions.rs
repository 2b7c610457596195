//! Adds up what the pages of an export have left out, and puts it into words.

use std::collections::BTreeMap;

use crate::base::text::{clean, format_count};
use crate::cli::shared::report::shortened;
use crate::model::wire::omission::{Omission, OmissionKind};

/// By kind and name.
#[derive(Default)]
pub(super) struct Omissions(BTreeMap<(OmissionKind, Option<String>), Omission>);

impl Omissions {
    pub(super) fn add(&mut self, found: Vec<Omission>) {
        for omission in found {
            let identity = (omission.kind, omission.name.clone());
            let earlier_keys = self.0.get(&identity).and_then(|earlier| earlier.keys);

            let keys = omission.keys.map(|keys| keys + earlier_keys.unwrap_or(0));
            self.0.insert(identity, Omission { keys, ..omission });
        }
    }

    pub(super) fn list(&self) -> Vec<&Omission> {
        self.0.values().collect()
    }

    /// Returns a line for each kind.
    pub(super) fn lines(&self) -> Vec<String> {
        let line = |group: &[&Omission]| {
            let texts = Vec::from_iter(group.iter().map(|omission| describe(omission)));
            format!("not exported: {}", shortened(&texts))
        };

        let list = self.list();
        let groups = list.chunk_by(|one, next| one.kind == next.kind);
        groups.map(line).collect()
    }
}

fn describe(omission: &Omission) -> String {
    let name = clean(omission.name.as_deref().unwrap_or_default());
    let keys = format_count(omission.keys.unwrap_or(0), "key", "keys");

    match omission.kind {
        OmissionKind::Database if omission.keys.is_some() => format!("database {name} ({keys})"),
        OmissionKind::Database => format!("database {name}"),
        OmissionKind::Table => format!("table {name}"),
        OmissionKind::Type => format!("{keys} of type {name}"),
        OmissionKind::Expiry => format!("the expiry of {keys}"),
        OmissionKind::Lease => format!("the lease, and so the expiry, of {keys}"),
        OmissionKind::Unreadable => "any keys that the user may not read".to_owned(),
    }
}
