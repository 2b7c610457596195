//! Reads the `healthcheck` of a service and the `HEALTHCHECK` of a Dockerfile, and combines them as Docker does.
//!
//! Each setting that the service lacks comes from the image, or else has Docker's default. A zero counts as missing.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde_json::Value;

use super::keys::Level;
use super::service::{text, texts};
use super::{Members, Project, scalars};
use crate::external::programs::{Condition, Healthcheck};

const DEFAULT_INTERVAL: Duration = Duration::from_secs(30);
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
const DEFAULT_START_INTERVAL: Duration = Duration::from_secs(5);
const DEFAULT_RETRIES: u32 = 3;
/// Docker refuses a shorter time.
const SHORTEST: Duration = Duration::from_millis(1);
const DEFAULT_SHELL: [&str; 2] = ["/bin/sh", "-c"];

/// A Dockerfile has these as flags, with a dash for the underscore.
pub(super) const OPTIONS: [&str; 5] = [
    "interval",
    "retries",
    "start_interval",
    "start_period",
    "timeout",
];

pub(super) const NOT_IN_SHARED_NETWORK: &str = "note: no healthcheck runs in a shared network, because the services have other ports there; \
    an open port counts as healthy";

/// What one file says about the check of a service.
#[derive(Debug, Clone, Default)]
pub(super) struct DeclaredCheck {
    pub(super) test: Option<Test>,
    interval: Option<Duration>,
    timeout: Option<Duration>,
    start_period: Option<Duration>,
    start_interval: Option<Duration>,
    retries: Option<u32>,
}

#[derive(Debug, Clone)]
pub(super) enum Test {
    Disabled,
    Command(Vec<String>),
    /// The words that follow the shell of the image.
    Script(Vec<String>),
}

impl DeclaredCheck {
    /// `entry` has the settings of a service.
    pub(super) fn of_service(entry: &Value, project: &mut Project) -> Result<DeclaredCheck> {
        let settings = &entry["healthcheck"];
        if !settings.is_object() && !settings.is_null() {
            bail!("`healthcheck` needs a map of settings, such as `test: curl -f localhost:8000`");
        }
        project.check_keys(settings, Level::Healthcheck)?;

        let mut check = DeclaredCheck::read(settings).context("`healthcheck`")?;
        if project.boolean(settings, "disable") == Some(true) {
            check.test = Some(Test::Disabled);
        }
        Ok(check)
    }

    fn read(settings: &Value) -> Result<DeclaredCheck> {
        let mut check = DeclaredCheck {
            test: test(settings)?,
            ..DeclaredCheck::default()
        };

        for option in OPTIONS {
            if let Some(value) = text(settings, option)? {
                check.set(option, &value)?;
            }
        }
        Ok(check)
    }

    /// `option` is one of [`OPTIONS`].
    pub(super) fn set(&mut self, option: &str, value: &str) -> Result<()> {
        match option {
            "interval" => self.interval = duration(option, value)?,
            "timeout" => self.timeout = duration(option, value)?,
            "start_period" => self.start_period = duration(option, value)?,
            "start_interval" => self.start_interval = duration(option, value)?,
            "retries" => self.retries = retries(value)?,
            _ => unreachable!("{option} is no option of a healthcheck"),
        }
        Ok(())
    }

    /// Returns the check that Docker would run, if any. `shell` is empty without a Dockerfile.
    pub(super) fn over(&self, image: &DeclaredCheck, shell: &[String]) -> Option<Healthcheck> {
        let default_shell = DEFAULT_SHELL.map(str::to_owned);
        let shell = if shell.is_empty() {
            &default_shell
        } else {
            shell
        };

        let command = match self.test.as_ref().or(image.test.as_ref())? {
            Test::Disabled => return None,
            Test::Command(words) => words.clone(),
            Test::Script(words) => [shell, words].concat(),
        };

        let start_interval = self.start_interval.or(image.start_interval);
        Some(Healthcheck {
            command,
            interval: self.interval.or(image.interval).unwrap_or(DEFAULT_INTERVAL),
            timeout: self.timeout.or(image.timeout).unwrap_or(DEFAULT_TIMEOUT),
            start_period: self.start_period.or(image.start_period).unwrap_or_default(),
            start_interval: start_interval.unwrap_or(DEFAULT_START_INTERVAL),
            retries: self.retries.or(image.retries).unwrap_or(DEFAULT_RETRIES),
        })
    }
}

fn test(settings: &Value) -> Result<Option<Test>> {
    let words = texts(settings, "test")?;
    let Some((kind, rest)) = words.split_first() else {
        return Ok(None);
    };
    if !settings["test"].is_array() {
        return Ok(Some(Test::Script(words)));
    }

    match kind.as_str() {
        "NONE" => Ok(Some(Test::Disabled)),
        "CMD" | "CMD-SHELL" if rest.is_empty() => bail!("`test` needs a command after {kind}"),
        "CMD" => Ok(Some(Test::Command(rest.to_vec()))),
        "CMD-SHELL" => Ok(Some(Test::Script(rest.to_vec()))),
        _ => bail!(
            "`test` begins with {kind:.60?}; begin the list with CMD, CMD-SHELL or NONE, as in [CMD, curl, -f, localhost]"
        ),
    }
}

fn duration(option: &str, value: &str) -> Result<Option<Duration>> {
    match humantime::parse_duration(value) {
        Ok(Duration::ZERO) => Ok(None),
        Ok(time) if time >= SHORTEST => Ok(Some(time)),
        _ => bail!("`{option}` is {value:.60?}; write a time such as 500ms, 10s or 1m30s"),
    }
}

fn retries(value: &str) -> Result<Option<u32>> {
    match scalars::whole_number(value) {
        Some(0) => Ok(None),
        Some(count) => Ok(Some(count)),
        None => bail!("`retries` is {value:.60?}; write a number such as 3"),
    }
}

impl Project {
    /// Docker refuses `service_healthy` for a service without a check. A base image may have one that we cannot see.
    pub(super) fn warn_of_missing_checks(&mut self, members: &Members) {
        let all = || members.nodes.iter().chain(&members.beside);
        let dependencies = all().flat_map(|service| &service.settings.dependencies);

        for (name, dependency) in dependencies {
            let other = all().find(|service| service.alias.as_ref() == Some(name));
            let lacks_check = other.is_some_and(|other| other.settings.healthcheck.is_none());

            if dependency.condition == Condition::Healthy && lacks_check {
                self.note(format!(
                    "warning: {name} has no healthcheck, so `service_healthy` waits for its port here, and fails in Docker; add a `healthcheck`"
                ));
            }
        }
    }
}
