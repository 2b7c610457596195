//! Plays seeded sequences against the plan of Compose and against the model of Docker.
//!
//! After each command, both must have the same containers and named volumes, apart from the allowed differences. A
//! failure prints a shortened sequence for each kind of disagreement.

mod ours;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use crate::docker_differences::{Difference, Expected};
use crate::docker_model::engine::Storage;
use crate::docker_model::folder::Folder;
use crate::docker_model::generate::{sequence, shorten};
use crate::docker_model::step::{Command, Step, Verb, describe};
use crate::docker_model::{Name, OUTSIDE_VOLUME, SERVICES};
use cluster::internals::external::compose::plan::{Action, Plan};
use ours::Ours;

const SEQUENCES: u64 = 10_000;
const STEPS: usize = 24;

const ACTIONS: [(Verb, Action); 11] = [
    (Verb::Up, Action::Leave),
    (Verb::Up, Action::Start),
    (Verb::Up, Action::Restart),
    (Verb::Up, Action::Create),
    (Verb::Up, Action::Replace),
    (Verb::Up, Action::Remove),
    (Verb::Start, Action::Leave),
    (Verb::Start, Action::Start),
    (Verb::Rm, Action::Remove),
    (Verb::Down, Action::Remove),
    (Verb::Down, Action::Stop),
];

/// What the sequences have reached.
#[derive(Default)]
struct Seen {
    actions: Vec<(Verb, Action)>,
    has_removed_volume: bool,
    differences: BTreeSet<Difference>,
}

impl Seen {
    fn add(&mut self, verb: Verb, plan: &Plan) {
        self.has_removed_volume |= !plan.removed_volumes.is_empty();

        for &action in plan.actions.values() {
            if !self.actions.contains(&(verb, action)) {
                self.actions.push((verb, action));
            }
        }
    }
}

struct Disagreement {
    kind: String,
    values: String,
}

#[derive(Default)]
struct Game {
    folder: Folder,
    expected: Expected,
    ours: Ours,
}

impl Game {
    fn run(&mut self, command: &Command, seen: &mut Seen) -> Result<(), Disagreement> {
        let verb = command.verb;
        let is_accepted = if self.ours.needs_new_process(command) {
            self.expected.run_in_new_process(&self.folder, command)
        } else {
            self.expected.run(&self.folder, command)
        };
        let plan = self.ours.run(&self.folder, command);
        if self.expected.stop_reaches_all(&self.folder, command) {
            self.ours.stop(&SERVICES);
        }

        for service in SERVICES {
            self.compare_container(verb, service)?;
        }
        self.compare_volumes(verb)?;
        same(verb, "success", is_accepted, plan.is_ok())?;
        seen.add(verb, &plan.unwrap_or_default());

        if is_accepted && command.ends_with_ctrl_c() {
            self.expected.ctrl_c(&self.folder, command);
            let ends_project = self.expected.ctrl_c_ends_project(command);
            self.ours.stop(if ends_project {
                &SERVICES
            } else {
                &command.services
            });
        }
        Ok(())
    }

    fn compare_container(&self, verb: Verb, service: Name) -> Result<(), Disagreement> {
        let container = self.expected.engine.containers.get(service);
        let record = self.ours.records.get(service);
        let (Some(container), Some(record)) = (container, record) else {
            return same(verb, "existence", container.is_some(), record.is_some());
        };

        same(
            verb,
            "identity",
            container.created,
            self.ours.created[service],
        )?;
        same(verb, "running", container.running, record.is_running)?;
        same(verb, "image", container.image as u64, record.image)?;

        let mounted = named(container.storage.values());
        same(verb, "mounts", mounted, record.volumes.iter().collect())
    }

    fn compare_volumes(&self, verb: Verb) -> Result<(), Disagreement> {
        let volumes = named(self.expected.engine.volumes.iter());
        same(verb, "volumes", volumes, self.ours.volumes.iter().collect())
    }
}

fn named<'a>(all: impl Iterator<Item = &'a Storage>) -> BTreeSet<&'a String> {
    let names = all.filter_map(|storage| match storage {
        Storage::Named(name) => Some(name),
        _ => None,
    });
    names.collect()
}

fn same<T: PartialEq + Debug>(
    verb: Verb,
    what: &str,
    model: T,
    ours: T,
) -> Result<(), Disagreement> {
    if model == ours {
        return Ok(());
    }

    Err(Disagreement {
        kind: format!("{what} after {verb:?}"),
        values: format!("{model:?} in the model, {ours:?} in the plan"),
    })
}

fn play(steps: &[Step], seen: &mut Seen) -> Result<(), Disagreement> {
    let mut game = Game::default();
    game.ours.volumes.insert(OUTSIDE_VOLUME.to_owned());

    for step in steps {
        assert!(game.folder.take(step));
        if let Step::Run(command) = step {
            game.run(command, seen)?;
        }
    }

    seen.differences.extend(game.expected.used);
    Ok(())
}

fn explain(kind: &str, seeds: &[u64]) -> String {
    let failure = |steps: &[Step]| play(steps, &mut Seen::default()).err();
    let fails_alike = |steps: &[Step]| failure(steps).is_some_and(|found| found.kind == kind);

    let steps = shorten(sequence(seeds[0], STEPS), fails_alike);
    let values = failure(&steps).unwrap().values;
    let count = seeds.len();
    format!(
        "{kind}, in {count} sequences: {values}\n  {}\n",
        describe(&steps)
    )
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn plan_agrees_with_the_model_of_docker() {
    let mut seen = Seen::default();
    let mut failures: BTreeMap<String, Vec<u64>> = BTreeMap::new();

    for seed in 0..SEQUENCES {
        if let Err(found) = play(&sequence(seed, STEPS), &mut seen) {
            failures.entry(found.kind).or_default().push(seed);
        }
    }

    let report = String::from_iter(failures.iter().map(|(kind, seeds)| explain(kind, seeds)));
    assert!(report.is_empty(), "{report}");

    assert!(seen.has_removed_volume);
    for action in ACTIONS {
        assert!(seen.actions.contains(&action), "never seen: {action:?}");
    }
    assert_eq!(seen.differences, Difference::ALL.into());
}
