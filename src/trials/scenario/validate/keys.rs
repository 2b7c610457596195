//! The rules about one step alone: which of its keys need another key, or a certain action.

use crate::model::faults::Fault;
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

/// Checks the keys that change a certain action.
pub(super) fn check_modifiers(step: &Step) -> Result<(), ParseError> {
    if step.background && !is_get_or_put(&step.action) {
        let why = "only put and get can run in the background";
        return Err(step.error(StepKey::Background, why));
    }
    if step.background
        && matches!(&step.action, Action::Operation(operation) if operation.expect.is_some())
    {
        let why = "nothing waits for the result: remove background, or expect";
        return Err(step.error(StepKey::Background, why));
    }
    if step.scaled && !has_scalable_time(step) {
        let why = "expected a time to scale: wait, for, the delay or jitter of a link, or clients";
        return Err(step.error(StepKey::Scaled, why));
    }
    if step.max_terms.is_some() && !matches!(step.action, Action::Elects(_)) {
        return Err(step.error(StepKey::MaxTerms, "expected elects, too"));
    }

    let duplicates = step.action.fault().is_some_and(Fault::duplicates);
    if step.has(StepKey::SpareLeader) && !duplicates {
        return Err(step.error(StepKey::SpareLeader, "expected link with duplicate, too"));
    }

    if let Action::Fault(fault @ Fault::Links { .. }) = &step.action {
        fault.check().map_err(step.blame(StepKey::Grow))
    } else if step.has(StepKey::Grow) {
        Err(step.error(StepKey::Grow, "expected link with a delay, too"))
    } else if step.has(StepKey::Paths) {
        let why = "only link and cut select messages by path, and so does hold";
        Err(step.error(StepKey::Paths, why))
    } else {
        Ok(())
    }
}

/// Checks `within`, `at-least` and `for`. A trigger has its own rules, which include the duration of its fault.
pub(super) fn check_durations(step: &Step) -> Result<(), ParseError> {
    if step.has(StepKey::Within) && !uses_timeout(step) {
        let why = "this step waits for nothing: remove within; a fault or always lasts for the time in for";
        return Err(step.error(StepKey::Within, why));
    }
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
        let why = "only always, or a fault that can be healed, can have a duration";
        return Err(step.error(StepKey::For, why));
    }
    Ok(())
}

/// Returns whether the action is a fault that `heal` ends. A kill ends with `revive`, and a clock jump is over at once.
pub(super) fn is_healable(action: &Action) -> bool {
    action.fault().is_some_and(Fault::lasts)
}

fn uses_timeout(step: &Step) -> bool {
    let in_action = match &step.action {
        Action::Operation(_) => !step.background,
        Action::Clients(clients) => clients.operations.is_some(),
        Action::Eventually(_) | Action::Elects(_) | Action::Release(_) | Action::Http(_) => true,
        _ => false,
    };
    let before_action = step.after.is_some() || step.awaits.is_some() || !step.bind.is_empty();
    // The first step of a schedule also limits the recovery after each attempt.
    let begins_schedule = step.section.is_some_and(|section| section.schedule);

    in_action || before_action || begins_schedule
}

fn has_scalable_time(step: &Step) -> bool {
    let in_action = match step.action.fault() {
        Some(Fault::Links { fault, .. }) => !fault.delay.is_zero() || !fault.jitter.is_zero(),
        _ => matches!(step.action, Action::Clients(_)),
    };
    in_action || step.wait.is_some() || step.duration.is_some()
}

fn is_get_or_put(action: &Action) -> bool {
    match action {
        Action::Operation(operation) => matches!(operation.call, Call::Read(_) | Call::Put(_)),
        _ => false,
    }
}
