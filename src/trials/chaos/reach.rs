//! Finds out after a run whether its faults can have reached the traffic between the nodes.
//!
//! A fault of a link acts in our proxy. Nodes that talk past it, which is called a bypass, never feel a partition, so
//! their run proves nothing.

use crate::base::event::event_text::{Lang, say};
use crate::client::control::{ControlClient, ControlError};
use crate::model::faults::Fault;
use crate::model::wire::store::StoreInfo;
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::harness::recorded_run::{RecordedAction, RecordedFault, RecordedRun};

/// Says that faults have missed these connections or processes; `None` without any.
pub(crate) fn describe_bypasses(bypasses: &[String], lang: Lang) -> Option<String> {
    let all = bypasses.join("; ");
    if all.is_empty() {
        return None;
    }

    Some(say!(
        lang,
        "faults cannot reach the whole cluster: {all}",
        "les pannes n'atteignent pas tout le cluster : {all}"
    ))
}

/// Says that connections between the nodes could open during cuts; `None` if none did.
pub(crate) fn describe_openings_in_cuts(store: &StoreInfo, lang: Lang) -> Option<String> {
    let count = store.opened_in_cuts;
    if count == 0 {
        return None;
    }

    let fact = say!(
        lang,
        "connections between the nodes could open during a cut ({count} did), and delivered \
        nothing if they closed before its end. A real network lets connect() time out",
        "des connexions entre les nœuds ont pu s'ouvrir pendant une coupure ({count} en tout), \
        et n'ont rien livré si elles se sont fermées avant sa fin. Sur un vrai réseau, connect() \
        expire",
        count
    );
    if !store.subject().is_users_program() {
        return Some(fact);
    }

    Some(say!(
        lang,
        "{fact}, so this can hide a bug. A Compose project avoids that with private networks: \
        see `cluster manual faults`",
        "{fact} : cela peut donc cacher un bogue. Un projet Compose l'évite avec les réseaux \
        privés : voir `cluster manual faults`"
    ))
}

/// Describes the store with all that the faults of `run` have missed; `None` for the built-in store.
pub(crate) async fn store_after(
    control: &ControlClient,
    run: &RecordedRun,
    lang: Lang,
) -> Result<StoreUnderTest, ControlError> {
    let StoreUnderTest::Other(mut store) = control.store().await? else {
        return Ok(StoreUnderTest::BuiltIn);
    };

    // The check for bypasses sees only TCP connections that last. A silent proxy reveals the other kinds.
    let relied_on_proxy = !store.subject().is_in_process() && run.faults.iter().any(affects_links);
    if relied_on_proxy && store.bypasses.is_empty() {
        let traffic = control.traffic().await?;
        if traffic.is_some_and(|seen| seen.of_nodes == 0) {
            store.bypasses.push(describe_silent_proxy(lang));
        }
    }
    Ok(StoreUnderTest::Other(store))
}

fn describe_silent_proxy(lang: Lang) -> String {
    say!(
        lang,
        "no message between the nodes passed the proxy: they send none, or use a service beside \
        them, UDP, Unix sockets or short direct connections",
        "aucun message entre les nœuds n'est passé par le proxy : ils n'en envoient pas, ou \
        utilisent un service voisin, UDP, des sockets Unix ou de brèves connexions directes"
    )
}

/// Whether `recorded` took effect on the links between nodes.
pub(super) fn affects_links(recorded: &RecordedFault) -> bool {
    let RecordedAction::Fault(fault) = &recorded.action else {
        return false;
    };

    // Of all faults of links, only an isolation has a list of nodes.
    let is_of_links = fault.nodes().is_none() || matches!(fault, Fault::Isolate { .. });
    is_of_links && recorded.skip_reason.is_none()
}
