//! A model of the rules by which Docker Compose keeps, replaces and removes containers and volumes.
//!
//! It follows the source of docker/compose (v5), whose functions the comments name, and knows nothing about `cluster`.
//! So change it only if it is wrong about Docker. A test that allows a difference says so in its own code.
//!
//! `folder` is what the user edits, and `step` is what the user does. `engine` has the rules. `generate` makes a
//! sequence of steps from a seed.

// Each group of tests uses only a part.
#![allow(dead_code)]

pub mod engine;
pub mod folder;
pub mod generate;
pub mod step;

/// The name of a service, a file, a path or a volume.
pub type Name = &'static str;

pub const PROJECT: Name = "lab";
pub const PROFILE: Name = "extra";
pub const FILES: [Name; 2] = ["compose.yaml", "second.yaml"];
pub const SERVICES: [Name; 4] = ["a", "b", "c", "d"];
pub const TARGETS: [Name; 3] = ["/data", "/srv/notes", "/var/lib/shop"];
pub const VOLUME_KEYS: [Name; 2] = ["one", "two"];
pub const BOUND_FOLDERS: [Name; 2] = ["data", "papers"];

/// The service whose image has a name, so that others can use it.
pub const BUILDER: Name = "b";

/// A volume that exists before the first step.
pub const OUTSIDE_VOLUME: Name = "outside";
