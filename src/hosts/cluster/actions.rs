//! Kills, revives and heals for a user. The host makes the change, and a repeatable run adds it to its journal. What
//! the cluster does by itself, such as a kill by a trigger, goes to the host directly, because a replay causes it
//! again.

use crate::base::types::NodeId;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::journal::Outcome;
use crate::hosts::cluster::unrepeatable::Unrepeatable;
use crate::model::faults::{DiskDamage, Fault};
use crate::model::host::{Caller, HostError, Revived};
use crate::model::journal::Input;
use crate::model::wire::faults::{HealRequest, Healed};

pub(crate) async fn kill(
    host: &dyn NodeHost,
    caller: &Caller,
    id: &NodeId,
    disk: DiskDamage,
) -> Result<bool, HostError> {
    let nodes = vec![id.clone().into()];
    let fault = Fault::Kill { nodes, disk };
    host.core().check_supported(&fault)?;

    let has_changed = host.kill(caller, id, disk).await?;

    let journal = host.core().net.journal();
    if let Some(why) = Unrepeatable::of_fault(&fault) {
        journal.end(why);
    } else if has_changed || disk != DiskDamage::None {
        // The disk of a dead node can still lose its unsynced data.
        journal.add(Input::Kill(id.clone(), disk), Outcome::CHANGED);
    }
    Ok(has_changed)
}

pub(crate) async fn revive(
    host: &dyn NodeHost,
    caller: &Caller,
    id: &NodeId,
    force_voter: bool,
) -> Result<Revived, HostError> {
    let revived = host.revive(caller, id, force_voter).await?;

    if revived.changed {
        let node = id.clone();
        host.core()
            .net
            .journal()
            .add(Input::Revive { node, force_voter }, Outcome::CHANGED);
    }
    Ok(revived)
}

pub(crate) async fn heal(
    host: &dyn NodeHost,
    caller: &Caller,
    request: HealRequest,
) -> Result<Healed, HostError> {
    let healed = host.core().heal_faults(caller, request.clone()).await?;

    let resumed = match healed.healed.as_slice() {
        [only] if request.names.is_some() && matches!(only.fault, Fault::Pause { .. }) => {
            only.affected_nodes.first().cloned()
        }
        _ => None,
    };
    if !healed.healed.is_empty() || !healed.reduced.is_empty() {
        host.core()
            .net
            .journal()
            .add(Input::Heal { request, resumed }, Outcome::CHANGED);
    }
    Ok(healed)
}
