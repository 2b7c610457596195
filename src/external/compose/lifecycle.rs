//! Reads the [`ServiceSettings`] of a service: its names in Docker, and how it starts, restarts and stops.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, bail};
use serde_json::Value;

use super::keys::Level;
use super::service::{items, text};
use super::{PROJECT_NAME, Project, scalars};
use crate::external::programs::{Condition, Dependency, Restart, ServiceSettings};

/// The caller adds what depends on the image.
pub(super) fn read(name: &str, entry: &Value, project: &mut Project) -> Result<ServiceSettings> {
    let dependencies = dependencies(&entry["depends_on"], project)?;

    // A terminal has no end of input either.
    let inputs = ["stdin_open", "tty"].map(|key| project.boolean(entry, key));
    let keeps_input = inputs.contains(&Some(true));

    let prefix = project.variables.get(PROJECT_NAME);
    let prefix = prefix.map_or("", String::as_str);

    let own_name = text(entry, "container_name")?;
    let former_container = own_name.is_none().then(|| format!("{prefix}_{name}_1"));

    Ok(ServiceSettings {
        container: own_name.unwrap_or(format!("{prefix}-{name}-1")),
        former_container,
        image: text(entry, "image")?.unwrap_or(format!("{prefix}-{name}")),
        networks: networks(&entry["networks"], prefix, project),
        dependencies,
        restart: restart(text(entry, "restart")?.as_deref())?,
        stop_signal: text(entry, "stop_signal").unwrap_or_default(),
        stop_grace: stop_grace(text(entry, "stop_grace_period")?.as_deref())?,
        keeps_input,
        ..ServiceSettings::default()
    })
}

/// Returns the names that the top-level `networks` gives, by their keys. Docker takes these as they are.
pub(super) fn named_networks(networks: &Value, project: &mut Project) -> BTreeMap<String, String> {
    let mut names = BTreeMap::new();

    for (key, entry) in networks.as_object().into_iter().flatten() {
        let external = &entry["external"];
        let is_external = external.is_object() || project.boolean(entry, "external") == Some(true);

        let given = entry["name"].as_str().or(external["name"].as_str());
        if let Some(name) = given.or(is_external.then_some(key)) {
            names.insert(key.clone(), name.to_owned());
        }
    }
    names
}

fn networks(entry: &Value, prefix: &str, project: &Project) -> Vec<String> {
    let mut keys: Vec<&str> = match entry {
        Value::Object(map) => map.keys().map(String::as_str).collect(),
        list => items(list).iter().filter_map(Value::as_str).collect(),
    };
    if keys.is_empty() {
        keys.push("default");
    }

    let name = |key: &str| match project.named_networks.get(key) {
        Some(name) => name.clone(),
        None => format!("{prefix}_{key}"),
    };
    keys.into_iter().map(name).collect()
}

fn dependencies(entry: &Value, project: &mut Project) -> Result<BTreeMap<String, Dependency>> {
    let mut all = BTreeMap::new();

    // The entry is a list of names, or a map that gives each name its settings.
    for name in items(entry).iter().filter_map(Value::as_str) {
        all.insert(name.to_owned(), dependency(&Value::Null, project));
    }
    for (name, settings) in entry.as_object().into_iter().flatten() {
        project.check_keys(settings, Level::Dependency)?;
        all.insert(name.clone(), dependency(settings, project));
    }
    Ok(all)
}

fn dependency(settings: &Value, project: &mut Project) -> Dependency {
    let condition = match settings["condition"].as_str() {
        Some("service_healthy") => Condition::Healthy,
        Some("service_completed_successfully") => Condition::Completed,
        _ => Condition::Started,
    };

    Dependency {
        condition,
        is_required: project.boolean(settings, "required").unwrap_or(true),
    }
}

fn restart(policy: Option<&str>) -> Result<Restart> {
    let policy = policy.unwrap_or("no");

    if let Some(count) = policy.strip_prefix("on-failure:")
        && let Some(count) = scalars::whole_number::<u32>(count)
    {
        // A count of 0 sets no limit.
        let most = if count == 0 { None } else { Some(count) };
        return Ok(Restart::OnFailure { most });
    }

    match policy {
        "" | "no" | "false" => Ok(Restart::No),
        "always" => Ok(Restart::Always),
        "unless-stopped" => Ok(Restart::UnlessStopped),
        "on-failure" => Ok(Restart::OnFailure { most: None }),
        _ => bail!(
            "`restart` is {policy:.60?}; write no, always, unless-stopped, on-failure or on-failure:3"
        ),
    }
}

fn stop_grace(period: Option<&str>) -> Result<Option<Duration>> {
    let Some(period) = period else {
        return Ok(None);
    };

    let Ok(duration) = humantime::parse_duration(period) else {
        bail!("`stop_grace_period` is {period:.60?}; write a time such as 30s or 1m30s");
    };
    Ok(Some(duration))
}
