//! The rules about one step alone: which of its keys need another key, or a certain action.

use crate::model::faults::{Fault, MessageSelector};
use crate::trials::scenario::clients::{ClientsTable, MAX_CLIENTS, MAX_READERS};
use crate::trials::scenario::step::StepKey;
use crate::trials::scenario::{Action, Call, ParseError, Step};

/// A step has at most one action. Without any, it must speak, wait, or give names.
pub(super) fn check_action_count(step: &Step) -> Result<(), ParseError> {
    let mut actions = step.keys().filter(|key| key.is_action());
    if let (Some(first), Some(second)) = (actions.next(), actions.next()) {
        let why = format!(
            "a step does one thing, and this one already has {first}: begin another [[step]]"
        );
        return Err(step.error(second, why));
    }

    let waits =
        step.at.is_some() || step.awaits.is_some() || step.wait.is_some() || step.after.is_some();
    let notes =
        step.remember || !step.bind.is_empty() || step.given.is_some() || step.one_leader_per_term;
    if step.action.only_waits() && step.say.is_none() && !waits && !notes {
        let why = "this step does nothing: expected a fault, an operation, eventually or always";
        return Err(ParseError {
            line: step.line,
            key: None,
            message: why.to_owned(),
        });
    }
    Ok(())
}

pub(super) fn check_translations(step: &Step) -> Result<(), ParseError> {
    for (french, english) in [
        (StepKey::SayFr, StepKey::Say),
        (StepKey::HintFr, StepKey::Hint),
    ] {
        if step.has(french) && !step.has(english) {
            return Err(step.error(french, format!("expected {english}, too")));
        }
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

/// Checks the keys that change a certain action.
pub(super) fn check_modifiers(step: &Step) -> Result<(), ParseError> {
    if step.background && !is_get_or_put(&step.action) {
        let why = "only put and get can run in the background";
        return Err(step.error(StepKey::Background, why));
    }
    if step.max_terms.is_some() && !matches!(step.action, Action::Elects(_)) {
        return Err(step.error(StepKey::MaxTerms, "expected elects, too"));
    }

    let duplicates = step.action.fault().is_some_and(Fault::duplicates);
    if step.has(StepKey::SpareLeader) && !duplicates {
        return Err(step.error(StepKey::SpareLeader, "expected link with duplicate, too"));
    }

    if let Action::Fault(fault, extras) = &step.action {
        extras.check(fault).map_err(step.blame(StepKey::Grow))?;
    } else if step.has(StepKey::Grow) {
        return Err(step.error(StepKey::Grow, "expected link with a delay, too"));
    }

    if step.has(StepKey::Paths) {
        check_paths(&step.action).map_err(step.blame(StepKey::Paths))?;
    }
    Ok(())
}

fn check_paths(action: &Action) -> Result<(), String> {
    let Action::Fault(Fault::Links { .. }, extras) = action else {
        return Err("only link and cut select messages by path, and so does hold".to_owned());
    };

    for path in &extras.paths {
        if let MessageSelector::Class(_) = path.parse::<MessageSelector>()? {
            return Err(format!("{path} is a kind of message: write it in only"));
        }
    }
    Ok(())
}

/// Checks `at-least` and `for`. A trigger has its own rules, which include the duration of its fault.
pub(super) fn check_durations(step: &Step) -> Result<(), ParseError> {
    if step.at_least.is_some() && step.action.only_waits() {
        let why = "this step only waits: expected an action that takes this long";
        return Err(step.error(StepKey::AtLeast, why));
    }

    if let Action::Trigger(table) = &step.action {
        let trigger = table.trigger(step.duration);
        return trigger.check().map_err(step.blame(StepKey::Trigger));
    }

    let can_last = is_healable(&step.action) || matches!(step.action, Action::Always(_));
    if step.duration.is_some() && !can_last {
        let why = "only a fault or always can have a duration";
        return Err(step.error(StepKey::For, why));
    }
    Ok(())
}

/// Returns whether the action is a fault that `heal` ends. A kill ends with `revive`.
pub(super) fn is_healable(action: &Action) -> bool {
    match action {
        Action::Fault(fault, _) => !matches!(fault, Fault::Kill { .. }),
        _ => false,
    }
}

fn is_get_or_put(action: &Action) -> bool {
    match action {
        Action::Operation(operation) => matches!(operation.call, Call::Read(_) | Call::Put(_)),
        _ => false,
    }
}
