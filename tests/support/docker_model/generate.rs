//! Makes sequences: it draws random steps, and keeps those that fit the file. A seed always gives the same sequence.

use super::folder::{Declaration, Folder, Mount};
use super::step::{Command, Edit, Flag, Step, Verb};
use super::{BOUND_FOLDERS, BUILDER, OUTSIDE_VOLUME, SERVICES, TARGETS, VOLUME_KEYS};

pub fn sequence(seed: u64, length: usize) -> Vec<Step> {
    let mut dice = Dice(seed);
    let mut folder = Folder::default();

    let drawn = std::iter::repeat_with(|| dice.step());
    let fitting = drawn.filter(|step| folder.take(step));
    fitting.take(length).collect()
}

/// Leaves out steps, flags and names for as long as the sequence still fails.
pub fn shorten(mut steps: Vec<Step>, fails: impl Fn(&[Step]) -> bool) -> Vec<Step> {
    loop {
        let mut candidates = (0..steps.len()).flat_map(|index| simpler_at(&steps, index));

        match candidates.find(|candidate| fits(candidate) && fails(candidate)) {
            Some(shorter) => steps = shorter,
            None => return steps,
        }
    }
}

fn fits(steps: &[Step]) -> bool {
    let mut folder = Folder::default();
    steps.iter().all(|step| folder.take(step))
}

fn simpler_at(steps: &[Step], index: usize) -> Vec<Vec<Step>> {
    let with = |middle: &[Step]| [&steps[..index], middle, &steps[index + 1..]].concat();
    let mut candidates = vec![with(&[])];

    let Step::Run(command) = &steps[index] else {
        return candidates;
    };

    for flag in command.flags.iter().filter(|flag| **flag != Flag::Detach) {
        let mut simpler = command.clone();
        simpler.flags.retain(|other| other != flag);
        candidates.push(with(&[Step::Run(simpler)]));
    }

    let mut simpler = command.clone();
    if simpler.services.pop().is_some() {
        candidates.push(with(&[Step::Run(simpler)]));
    }

    candidates
}

/// A linear congruential generator. Only its high bits are good.
struct Dice(u64);

impl Dice {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(1).wrapping_mul(6364136223846793005);
        (self.0 >> 33) as usize % limit
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    fn step(&mut self) -> Step {
        match self.below(40) {
            0..13 => Step::Edit(self.edit()),
            13..15 => Step::EditCode(self.pick(&SERVICES)),
            15 => Step::SwitchFile,
            16 => Step::SwitchProfile,
            17 => self.command(Verb::Build),
            18..20 => self.command(Verb::Stop),
            20..22 => self.command(Verb::Start),
            22 => self.command(Verb::Rm),
            23..25 => self.command(Verb::Down),
            25..28 => Step::Touch,
            28..31 => Step::Edit(Edit::ToggleSharedImage(self.pick(&SERVICES))),
            31 => Step::EditCode(BUILDER),
            _ => self.command(Verb::Up),
        }
    }

    fn edit(&mut self) -> Edit {
        let service = self.pick(&SERVICES);

        match self.below(20) {
            0..2 => Edit::Variable(service, self.below(3)),
            2..6 => Edit::Mount(service, self.pick(&TARGETS), self.mount()),
            6 => Edit::Unmount(service, self.pick(&TARGETS)),
            7..12 => Edit::DependsOn(service, SERVICES.get(self.below(5)).copied()),
            12 => Edit::ToggleProfile(service),
            13..15 => Edit::AddService(service),
            15..17 => Edit::RemoveService(service),
            17..19 => Edit::Declare(self.pick(&VOLUME_KEYS), self.declaration()),
            _ => Edit::Undeclare(self.pick(&VOLUME_KEYS)),
        }
    }

    fn mount(&mut self) -> Mount {
        match self.below(3) {
            0 => Mount::Anonymous,
            1 => Mount::Named(self.pick(&VOLUME_KEYS)),
            _ => Mount::Bind(self.pick(&BOUND_FOLDERS)),
        }
    }

    /// `lab_one` is the full name of the plain volume `one`, but the full name `one` is another volume.
    fn declaration(&mut self) -> Declaration {
        self.pick(&[
            Declaration::Plain,
            Declaration::Renamed("one"),
            Declaration::Renamed("lab_one"),
            Declaration::External("lab_one"),
            Declaration::External(OUTSIDE_VOLUME),
        ])
    }

    fn command(&mut self, verb: Verb) -> Step {
        let percentages: &[(Flag, usize)] = match verb {
            Verb::Up => &[
                (Flag::Detach, 80),
                (Flag::Build, 30),
                (Flag::NoDeps, 20),
                (Flag::ForceRecreate, 15),
                (Flag::RemoveOrphans, 15),
            ],
            Verb::Rm => &[(Flag::Stop, 40), (Flag::Volumes, 30)],
            Verb::Down => &[(Flag::Volumes, 50), (Flag::RemoveOrphans, 30)],
            Verb::Build | Verb::Stop | Verb::Start => &[],
        };
        let drawn = percentages
            .iter()
            .filter(|(_, percent)| self.below(100) < *percent);
        let flags = drawn.map(|(flag, _)| *flag).collect();

        let mut services = SERVICES.to_vec();
        services.retain(|_| verb != Verb::Down && self.below(5) == 0);

        Step::Run(Command {
            verb,
            flags,
            services,
        })
    }
}
