//! What a user does: an edit, or a command of `docker compose`.

use std::fmt;

use super::Name;
use super::folder::{Declaration, Mount};

#[derive(Clone, Debug)]
pub enum Step {
    Edit(Edit),
    EditCode(Name),
    /// All code gets new timestamps, as after `git checkout`. Docker's build cache ignores them.
    Touch,
    /// Later steps use the other Compose file.
    SwitchFile,
    /// Sets or unsets `COMPOSE_PROFILES`.
    SwitchProfile,
    Run(Command),
}

/// A change of the Compose file. The first field is the service, or the key of the volume.
#[derive(Clone, Copy, Debug)]
pub enum Edit {
    Variable(Name, usize),
    Mount(Name, Name, Mount),
    Unmount(Name, Name),
    DependsOn(Name, Option<Name>),
    ToggleProfile(Name),
    ToggleSharedImage(Name),
    AddService(Name),
    RemoveService(Name),
    Declare(Name, Declaration),
    Undeclare(Name),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    Build,
    /// Without `-d`, the user presses Ctrl-C when the services run.
    Up,
    Stop,
    Start,
    Rm,
    Down,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flag {
    Detach,
    Build,
    NoDeps,
    ForceRecreate,
    RemoveOrphans,
    Stop,
    Volumes,
}

#[derive(Clone, Debug)]
pub struct Command {
    pub verb: Verb,
    pub flags: Vec<Flag>,
    pub services: Vec<Name>,
}

impl Command {
    pub fn has(&self, flag: Flag) -> bool {
        self.flags.contains(&flag)
    }

    pub fn ends_with_ctrl_c(&self) -> bool {
        self.verb == Verb::Up && !self.has(Flag::Detach)
    }

    /// What follows `docker compose`.
    pub fn words(&self) -> Vec<Name> {
        let mut words = match self.verb {
            Verb::Build => vec!["build"],
            Verb::Up => vec!["up"],
            Verb::Stop => vec!["stop"],
            Verb::Start => vec!["start"],
            Verb::Rm => vec!["rm", "-f"],
            Verb::Down => vec!["down"],
        };

        words.extend(self.flags.iter().map(|flag| match flag {
            Flag::Detach => "-d",
            Flag::Build => "--build",
            Flag::NoDeps => "--no-deps",
            Flag::ForceRecreate => "--force-recreate",
            Flag::RemoveOrphans => "--remove-orphans",
            Flag::Stop => "-s",
            Flag::Volumes => "-v",
        }));

        words.extend(&self.services);
        words
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Self::Run(command) if command.ends_with_ctrl_c() => {
                write!(out, "{}, Ctrl-C", command.words().join(" "))
            }
            Self::Run(command) => write!(out, "{}", command.words().join(" ")),
            Self::Edit(edit) => write!(out, "{edit:?}"),
            other => write!(out, "{other:?}"),
        }
    }
}

/// A sequence on one line.
pub fn describe(steps: &[Step]) -> String {
    let steps: Vec<_> = steps.iter().map(Step::to_string).collect();
    steps.join("; ")
}
