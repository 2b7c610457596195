//! The rules about one step alone: which of its keys need another key, or a certain action.

use crate::model::faults::{Fault, MessageSelector};
use crate::trials::scenario::clients::{ClientsTable, MAX_CLIENTS, MAX_READERS};
use crate::trials::scenario::extras::StepExtras;
use crate::trials::scenario::parse_error::KeyError;
use crate::trials::scenario::script::{Call, Step, StepAction};

pub(super) fn check_hint(extras: &StepExtras) -> Result<(), KeyError> {
    if extras.hint_fr.is_some() && extras.hint.is_none() {
        return Err(KeyError::new("hint-fr", "expected hint, too"));
    }
    Ok(())
}

pub(super) fn check_clients(clients: &ClientsTable) -> Result<(), String> {
    if clients.count > MAX_CLIENTS {
        return Err(format!("expected a count from 0 to {MAX_CLIENTS}"));
    }
    if clients.readers > MAX_READERS {
        return Err(format!("expected 0 to {MAX_READERS} readers"));
    }
    if clients.keys.is_empty() || clients.keys.iter().any(String::is_empty) {
        return Err("expected at least one key, and no empty one".to_owned());
    }
    Ok(())
}

/// Checks `background`, `spare-leader` and `grow`, each of which changes a certain action.
pub(super) fn check_modifiers(step: &Step, extras: &StepExtras) -> Result<(), KeyError> {
    if extras.background && !is_get_or_put(&step.action) {
        let why = "only put and get can run in the background";
        return Err(KeyError::new("background", why));
    }

    let duplicates = matches!(&step.action, StepAction::Fault(fault) if fault.duplicates());
    if extras.spare_leader && !duplicates {
        let why = "expected link with duplicate, too";
        return Err(KeyError::new("spare-leader", why));
    }

    if let StepAction::Fault(fault) = &step.action {
        extras
            .of_links()
            .check(fault)
            .map_err(KeyError::of("grow"))?;
    } else if extras.grow.is_some() {
        return Err(KeyError::new("grow", "expected link with a delay, too"));
    }
    Ok(())
}

pub(super) fn check_paths(step: &Step, extras: &StepExtras) -> Result<(), String> {
    let is_of_links = matches!(step.action, StepAction::Fault(Fault::Links { .. }));
    if !extras.paths.is_empty() && !is_of_links {
        return Err("only link and cut select messages by path, and so does hold".to_owned());
    }

    for path in &extras.paths {
        if let MessageSelector::Class(_) = path.parse::<MessageSelector>()? {
            return Err(format!("{path} is a kind of message: write it in only"));
        }
    }
    Ok(())
}

/// Checks `at-least` and `for`. A trigger has its own rules, which include the duration of its fault.
pub(super) fn check_durations(step: &Step, extras: &StepExtras) -> Result<(), KeyError> {
    let only_waits = step.action == StepAction::Nothing && extras.actions().next().is_none();
    if step.at_least.is_some() && only_waits {
        let why = "this step only waits: expected an action that takes this long";
        return Err(KeyError::new("at-least", why));
    }

    if let Some(table) = &extras.trigger {
        return table.trigger(step).check().map_err(KeyError::of("trigger"));
    }

    let can_last = is_healable(&step.action) || matches!(step.action, StepAction::Always(_));
    if step.duration.is_some() && !can_last {
        let why = "only a fault or always can have a duration";
        return Err(KeyError::new("for", why));
    }
    Ok(())
}

/// Returns whether the action is a fault that `heal` ends. A kill ends with `revive`.
pub(super) fn is_healable(action: &StepAction) -> bool {
    match action {
        StepAction::Fault(fault) => !matches!(fault, Fault::Kill { .. }),
        _ => false,
    }
}

fn is_get_or_put(action: &StepAction) -> bool {
    match action {
        StepAction::Operation(operation) => matches!(operation.call, Call::Read(_) | Call::Put(_)),
        _ => false,
    }
}
