//! Finds out after a run whether its faults can have reached the traffic between the nodes.

use crate::hosts::client::control::{ControlClient, ControlError};
use crate::model::faults::Fault;
use crate::model::wire::store::StoreInfo;
use crate::trials::harness::recorded_run::{RecordedAction, RecordedFault, RecordedRun};

/// The check for bypasses sees only TCP connections that last.
pub(crate) const NO_PEER_TRAFFIC: &str = "no message between the nodes passed the proxy: they send none, or use UDP, \
    Unix sockets or short direct connections";

/// Describes the store with all that the faults of `run` have missed; `None` for the built-in store.
pub(crate) async fn store_after(
    control: &ControlClient,
    run: &RecordedRun,
) -> Result<Option<StoreInfo>, ControlError> {
    let mut store = control.store().await?;
    if let Some(store) = store.as_mut().filter(|it| !it.subject().is_in_process())
        && store.bypasses.is_empty()
        && run.faults.iter().any(affects_links)
        && control
            .traffic()
            .await?
            .is_some_and(|seen| seen.of_nodes == 0)
    {
        store.bypasses.push(NO_PEER_TRAFFIC.to_owned());
    }
    Ok(store)
}

fn affects_links(recorded: &RecordedFault) -> bool {
    let RecordedAction::Fault(fault) = &recorded.action else {
        return false;
    };
    recorded.skip_reason.is_none()
        && (fault.nodes().is_none() || matches!(fault, Fault::Isolate { .. }))
}
