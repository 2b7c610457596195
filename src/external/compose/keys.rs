//! The one table of what `cluster` does with each key of a Compose file. It ignores a key that is not in the table, and
//! a note lists such keys. The keys inside a volume or a mount have stricter rules, in `storage`.

use anyhow::{Result, bail};
use serde_json::Value;

use super::Project;

#[derive(Clone, Copy)]
pub(super) enum Level {
    File,
    Service,
    Build,
    Dependency,
    EnvFile,
    Healthcheck,
    Port,
}

#[derive(Clone, Copy)]
enum Treatment {
    Read,
    /// It has an effect only with private networks.
    ReadIfPrivate,
    /// It has an effect only with private networks, or under `cluster compose`.
    ReadUnlessSharedAndJudged,
    /// With this advice.
    Refused(&'static str),
}

use Treatment::{Read, ReadIfPrivate, ReadUnlessSharedAndJudged, Refused};

const NO_MOUNTS: &str = "a process has no mounts, so pass the values in `environment`";

const OF_FILE: &[(&str, Treatment)] = &[
    (
        "include",
        Refused("name each file with -f, or put all services into one file"),
    ),
    ("name", Read),
    ("networks", ReadIfPrivate),
    ("services", Read),
    ("version", Read),
    ("volumes", Read),
];

const OF_SERVICE: &[(&str, Treatment)] = &[
    ("attach", Read),
    ("build", Read),
    ("command", Read),
    ("configs", Refused(NO_MOUNTS)),
    ("container_name", Read),
    ("depends_on", ReadUnlessSharedAndJudged),
    ("entrypoint", Read),
    ("env_file", Read),
    ("environment", Read),
    ("expose", Read),
    (
        "extends",
        Refused("share settings with a YAML anchor and `<<`"),
    ),
    ("healthcheck", Read),
    ("hostname", Read),
    ("image", Read),
    ("links", Read),
    ("networks", ReadIfPrivate),
    ("ports", Read),
    ("profiles", Read),
    ("read_only", Read),
    ("restart", ReadUnlessSharedAndJudged),
    ("scale", Read),
    ("secrets", Refused(NO_MOUNTS)),
    ("stdin_open", Read),
    ("stop_grace_period", Read),
    ("tmpfs", Read),
    ("tty", Read),
    ("volumes", Read),
    (
        "volumes_from",
        Refused("each node has a DATA_DIR of its own"),
    ),
    ("working_dir", Read),
];

const OF_BUILD: &[(&str, Treatment)] = &[
    ("args", Read),
    ("context", Read),
    ("dockerfile", Read),
    ("dockerfile_inline", Read),
    ("target", Read),
];

const OF_DEPENDENCY: &[(&str, Treatment)] = &[("condition", Read), ("required", Read)];

const OF_ENV_FILE: &[(&str, Treatment)] = &[("format", Read), ("path", Read), ("required", Read)];

const OF_HEALTHCHECK: &[(&str, Treatment)] = &[
    ("disable", Read),
    ("interval", Read),
    ("retries", Read),
    ("start_interval", Read),
    ("start_period", Read),
    ("test", Read),
    ("timeout", Read),
];

const OF_PORT: &[(&str, Treatment)] = &[
    ("host_ip", Read),
    ("protocol", Read),
    ("published", Read),
    ("target", Read),
];

impl Level {
    fn treatment_of(self, key: &str) -> Option<Treatment> {
        let table = match self {
            Level::File => OF_FILE,
            Level::Service => OF_SERVICE,
            Level::Build => OF_BUILD,
            Level::Dependency => OF_DEPENDENCY,
            Level::EnvFile => OF_ENV_FILE,
            Level::Healthcheck => OF_HEALTHCHECK,
            Level::Port => OF_PORT,
        };

        let (_, treatment) = table.iter().find(|(known, _)| *known == key)?;
        Some(*treatment)
    }

    fn warning_of_lost_volumes(self, key: &str) -> String {
        let effect = match self {
            Level::File => "it declares nothing; write `volumes`",
            _ => {
                "it mounts nothing, so `down` removes the data; write `volumes` directly below the service"
            }
        };

        format!(
            "warning: Docker refuses the key `{}`, and here {effect}",
            self.spell(key)
        )
    }

    fn spell(self, key: &str) -> String {
        match self {
            Level::File | Level::Service => key.to_owned(),
            Level::Build => format!("build.{key}"),
            Level::Dependency => format!("depends_on.{key}"),
            Level::EnvFile => format!("env_file.{key}"),
            Level::Healthcheck => format!("healthcheck.{key}"),
            Level::Port => format!("ports.{key}"),
        }
    }
}

/// Whether `key` differs from `known`, but only by its case or by a few letters.
pub(super) fn is_misspelling(key: &str, known: &str) -> bool {
    let distance = strsim::damerau_levenshtein(&key.to_lowercase(), known);
    key != known && !key.starts_with("x-") && distance <= known.len() / 3
}

impl Project {
    /// Fails if `map` has a key that we refuse. Otherwise notes the keys that we ignore.
    pub(super) fn check_keys(&mut self, map: &Value, level: Level) -> Result<()> {
        let mut ignored = Vec::new();

        for (key, value) in map.as_object().into_iter().flatten() {
            let is_read = match level.treatment_of(key) {
                Some(Refused(advice)) if !value.is_null() => {
                    bail!("`{key}` is not supported: {advice}");
                }
                Some(Read) => true,
                Some(ReadIfPrivate) => self.is_private,
                Some(ReadUnlessSharedAndJudged) => self.is_private || self.only_runs,
                None if key == "volumes" || key == "mounts" || is_misspelling(key, "volumes") => {
                    self.note(level.warning_of_lost_volumes(key));
                    continue;
                }
                Some(Refused(_)) | None => false,
            };

            // Compose keeps the keys with `x-` for the user's anchors.
            if !is_read && !key.starts_with("x-") {
                ignored.push(level.spell(key));
            }
        }

        self.ignored.extend(ignored);
        Ok(())
    }
}
