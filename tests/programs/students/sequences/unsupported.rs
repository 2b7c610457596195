//! Leads a sequence around three things that work only in Docker. Each is in `src/manual/compose.md`, or in the
//! help texts or the module comment of `src/cli/docker/compose/mod.rs`.

use crate::docker_model::folder::{Declaration, Folder};
use crate::docker_model::step::{Edit, Step, Verb};
use crate::docker_model::{Name, OUTSIDE_VOLUME};

pub fn avoid(steps: Vec<Step>) -> Vec<Step> {
    let mut folder = Folder::default();
    let mut accepted = Vec::new();

    for step in steps.into_iter().map(with_separate_external_volume) {
        let mut changed = folder.clone();
        if !changed.take(&step) {
            continue;
        }
        folder = changed;

        if needs_profile(&folder, &step) {
            accepted.extend([Step::SwitchProfile, step, Step::SwitchProfile]);
        } else {
            accepted.push(step);
        }
    }

    accepted
}

/// Without a `RUN`, an edit arrives before its build. So the services whose code changes get one, and only those.
pub fn services_with_run(steps: &[Step]) -> Vec<Name> {
    let edited = steps.iter().filter_map(|step| match step {
        Step::EditCode(service) => Some(*service),
        _ => None,
    });
    edited.collect()
}

/// Here, an external volume is never the project's own volume of that name.
fn with_separate_external_volume(mut step: Step) -> Step {
    if let Step::Edit(Edit::Declare(_, Declaration::External(name))) = &mut step {
        *name = OUTSIDE_VOLUME;
    }
    step
}

/// Whether the step builds or starts a service whose profile is off.
fn needs_profile(folder: &Folder, step: &Step) -> bool {
    let Step::Run(command) = step else {
        return false;
    };

    let enabled = folder.selected(&[]);
    let names_other = command.services.iter().any(|name| !enabled.contains(name));
    names_other && matches!(command.verb, Verb::Build | Verb::Up | Verb::Start)
}
