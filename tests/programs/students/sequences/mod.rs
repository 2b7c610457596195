//! Plays the sequences of the model of Docker with real services.
//!
//! After each command, the services of the model must run, with its code and its variable. No marked file that the
//! model keeps may be gone. Then each running service writes a new mark into its container and each of its mounts,
//! and changes a file of its image.

mod image_files;
mod marks;
mod shell;
mod unsupported;

use std::collections::BTreeSet;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;

use super::volume_project::Network;
use crate::docker_differences::{Expected, started_by};
use crate::docker_model::folder::{Folder, Mount};
use crate::docker_model::generate::sequence;
use crate::docker_model::step::{Command, Edit, Flag, Step, Verb, describe};
use crate::docker_model::{Name, SERVICES};
use crate::support::{await_that, exit_code, signal};
use image_files::ImageFiles;
use marks::Marks;
use shell::{GREETING, Shell};

const NEW_PROCESS: [&str; 2] = ["all services start again", "a new start of all services"];
const STEPS: usize = 28;
const AT_ONCE: usize = 4;
const ONE_SEED: Range<u64> = 0..1;
const MANY_SEEDS: Range<u64> = 0..30;

struct Game {
    shell: Shell,
    folder: Folder,
    expected: Expected,
    marks: Marks,
    image_files: ImageFiles,
    /// `start` has warned that these run with the variables and mounts of an edited file.
    with_other_settings: BTreeSet<Name>,
}

impl Game {
    fn new(network: Network, steps: &[Step]) -> Game {
        Game {
            shell: Shell::new(network, unsupported::services_with_run(steps)),
            folder: Folder::default(),
            expected: Expected::default(),
            marks: Marks::default(),
            image_files: ImageFiles::default(),
            with_other_settings: BTreeSet::new(),
        }
    }

    fn play(&mut self, step: &Step) {
        assert!(self.folder.take(step));
        self.shell.save(&self.folder);

        if let Step::Touch = step {
            self.shell.touch(&self.folder);
        }
        if let Step::Run(command) = step {
            self.run(command);
            self.compare_and_mark();
        }
    }

    fn run(&mut self, command: &Command) {
        if command.ends_with_ctrl_c() {
            return self.run_until_ctrl_c(command);
        }

        let has_succeeded = self.shell.succeeds(&self.folder, &command.words());
        self.run_model(command, has_succeeded);
    }

    fn run_until_ctrl_c(&mut self, up: &Command) {
        let mut child = self.shell.spawn(&self.folder, &up.words());
        let mut has_ended = false;
        await_that("`up` ends, or shows the output of a service", || {
            has_ended = child.try_wait().unwrap().is_some();
            has_ended || self.shell.output().contains(GREETING)
        });

        self.run_model(up, !has_ended);
        if has_ended {
            return;
        }
        self.compare_and_mark();

        signal(child.id(), "INT");
        exit_code(&mut child);
        self.expected.ctrl_c(&self.folder, up);
    }

    /// The differences of a new process are allowed only if the command has told the user about it.
    fn run_model(&mut self, command: &Command, has_succeeded: bool) {
        if has_succeeded {
            self.note_other_settings(command);
        }

        let is_start_in_process = command.verb == Verb::Start && self.expected.has_process();
        let lacks_container = |name| !self.expected.engine.containers.contains_key(name);

        // `start` need not make a container. If it refuses, nothing may change.
        if command.verb == Verb::Start
            && !has_succeeded
            && command.services.iter().any(lacks_container)
        {
            return;
        }

        let output = self.shell.output();
        let succeeds = if NEW_PROCESS.iter().any(|note| output.contains(note)) {
            self.expected.run_in_new_process(&self.folder, command)
        } else if is_start_in_process && has_succeeded {
            return self.expected.start_in_process(&self.folder, command);
        } else {
            self.expected.run(&self.folder, command)
        };

        assert_eq!(has_succeeded, succeeds, "the success of the command");
    }

    fn note_other_settings(&mut self, command: &Command) {
        let output = self.shell.output();

        for service in started_by(&self.folder, command) {
            let warning = format!("service {service} keeps its files, but starts with");
            if command.verb == Verb::Up {
                self.with_other_settings.remove(service);
            } else if output.contains(&warning) {
                self.with_other_settings.insert(service);
            }
        }
    }

    fn compare_and_mark(&mut self) {
        self.marks.forget_removed(&self.expected.engine);
        for service in SERVICES {
            self.compare_and_mark_service(service);
        }

        self.marks.check_disk(&self.shell.project);
        assert_eq!(self.shell.project.read("papers/of-the-user/note"), "mine");
    }

    fn compare_and_mark_service(&mut self, service: Name) {
        let container = self.expected.engine.containers.get(service);
        let Some(container) = container.filter(|container| container.running) else {
            assert!(!self.shell.answers(service), "{service} must not run");
            return;
        };
        await_that(format!("{service} runs"), || self.shell.answers(service));

        let project = &self.shell.project;
        self.image_files.check(project, service, container);
        self.image_files.write(project, service, container);

        // Its marks must stay on the disk, and show again after the next `up`.
        if self.with_other_settings.contains(service) {
            return;
        }

        let number_in = |path| project.get(service, path).trim().parse();
        let variable = container.configuration.variable;
        assert_eq!(
            number_in("/app/version"),
            Ok(container.image),
            "the code of {service}"
        );
        assert_eq!(
            number_in("/app/variable"),
            Ok(variable),
            "the variable of {service}"
        );

        self.marks.check_service(project, service, container);
        self.marks.write(project, service, container);
    }
}

/// Returns the number of marks. After a failure, it prints the steps up to there, and returns nothing.
fn play_sequence(network: Network, seed: u64) -> Option<usize> {
    let steps = unsupported::avoid(sequence(seed, STEPS));
    let mut game = Game::new(network, &steps);

    for (index, step) in steps.iter().enumerate() {
        if catch_unwind(AssertUnwindSafe(|| game.play(step))).is_err() {
            let played = describe(&steps[..=index]);
            println!("seed {seed}: {played}\n{}", game.shell.output());
            return None;
        }
    }

    Some(game.marks.written)
}

fn check(network: Network, seeds: Range<u64>) {
    let seeds = Mutex::new(seeds);
    let next_seed = || seeds.lock().unwrap().next();
    let play_some = || {
        let seeds = std::iter::from_fn(next_seed);
        Vec::from_iter(seeds.map(|seed| play_sequence(network, seed)))
    };

    let results = std::thread::scope(|scope| {
        let threads = [(); AT_ONCE].map(|()| scope.spawn(play_some));
        threads.map(|thread| thread.join().unwrap()).concat()
    });

    let passed = results.iter().flatten().count();
    let marks: usize = results.iter().flatten().sum();
    println!(
        "{passed} of {} sequences agree, with {marks} marked files",
        results.len()
    );
    assert!(passed == results.len() && marks > 0);
}

#[test]
fn services_keep_what_docker_keeps() {
    check(Network::Shared, ONE_SEED);
}

#[test]
#[ignore = "takes minutes"]
fn services_keep_what_docker_keeps_at_length() {
    check(Network::Shared, MANY_SEEDS);
}

/// Plays these steps after a first `up`, in a shared network.
fn play_after_up(steps: &[Step]) {
    let mut game = Game::new(Network::Shared, steps);

    game.play(&command(Verb::Up, &[Flag::Detach], "b"));
    for step in steps {
        game.play(step);
    }
}

fn command(verb: Verb, flags: &[Flag], service: Name) -> Step {
    Step::Run(Command {
        verb,
        flags: flags.to_vec(),
        services: vec![service],
    })
}

#[test]
fn mount_keeps_its_data_when_its_source_is_mounted_again() {
    play_after_up(&[
        Step::Edit(Edit::Mount("b", "/data", Mount::Bind("papers"))),
        command(Verb::Up, &[Flag::Detach], "b"),
    ]);
}

#[test]
fn stop_accepts_a_service_that_is_new_in_the_file() {
    play_after_up(&[
        Step::Edit(Edit::AddService("d")),
        command(Verb::Stop, &[], "d"),
    ]);
}

mod private_networks {
    use super::*;

    #[test]
    #[ignore = "needs user namespaces"]
    fn services_keep_what_docker_keeps() {
        check(Network::Private, ONE_SEED);
    }

    #[test]
    #[ignore = "needs user namespaces, and takes minutes"]
    fn services_keep_what_docker_keeps_at_length() {
        check(Network::Private, MANY_SEEDS);
    }
}
