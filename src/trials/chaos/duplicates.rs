//! Decides which requests between a user's nodes chaos duplicates.
//!
//! Our proxy duplicates a request by sending it a second time. If a follower forwards the write of a client in it, the
//! leader applies that write twice, although no node and no network has repeated anything. So the default faults
//! duplicate only what the leader sends. If the user names the fault, a violation comes with a [`doubt`].

use crate::base::event::event_text::{Lang, say};
use crate::model::wire::subject::StoreUnderTest;

/// Why the default faults have no duplicates on a store whose leader is unknown.
pub(super) const NO_ROLES: &str = "the nodes report no leader, so a duplicate could repeat a \
    write that a follower forwards; to get duplicates anyway, name them in --faults";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Duplicates {
    /// They are messages of a protocol that must cope with them, or the store has none.
    Harmless,
    /// Only the requests of the leader are sent twice.
    FromLeader,
    /// The user asked for duplicates, so the requests of any node are sent twice.
    AnyRequest,
}

impl Duplicates {
    /// `names_faults`: the user gave `--faults`.
    pub(crate) fn of(store: &StoreUnderTest, names_faults: bool) -> Duplicates {
        if !store.duplicates_are_requests() {
            Duplicates::Harmless
        } else if names_faults {
            Duplicates::AnyRequest
        } else {
            Duplicates::FromLeader
        }
    }
}

/// Says why a violation under duplicates of any request may be no mistake of the nodes.
pub(crate) fn doubt(lang: Lang) -> String {
    say!(
        lang,
        "this verdict may depend on a repeated request: cluster was asked to send requests \
        twice, also a write that a follower forwards to the leader, which no network does",
        "cela peut venir d'une requête répétée : cluster devait envoyer des requêtes deux fois, \
        même une écriture qu'un suiveur transmet au leader, ce qu'aucun réseau ne fait"
    )
}
