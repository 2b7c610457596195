//! Reads the variables of a service: first each file of `env_file`, and then `environment`, which wins over them.

use anyhow::{Result, bail};
use serde_json::Value;

use super::values::{items, scalar, text, texts};
use crate::external::compose::keys::Level;
use crate::external::compose::{Env, Project, env_file, paths};

pub(super) fn read(entry: &Value, project: &mut Project) -> Result<Env> {
    // A value in a file may use the variables of `environment`, so these are also read before the files.
    let mut own = Env::new();
    assign(entry, "environment", &project.variables, &mut own)?;

    let mut env = Env::new();
    for file in items(&entry["env_file"]) {
        load_file(file, &own, &mut env, project)?;
    }
    assign(entry, "environment", &project.variables, &mut env)?;

    if let Some(name) = text(entry, "hostname")? {
        env.entry("HOSTNAME".to_owned()).or_insert(name);
    }
    Ok(env)
}

/// Adds the variables of one item of `env_file` to `env`. The item is a path, or a map with a `path`.
fn load_file(file: &Value, own: &Env, env: &mut Env, project: &mut Project) -> Result<()> {
    let written = scalar(file.get("path").unwrap_or(file), "env_file")?;
    let path = paths::join(&project.directory, written);

    project.check_keys(file, Level::EnvFile)?;
    let is_optional = project.boolean(file, "required") == Some(false);
    if is_optional && !path.exists() {
        return Ok(());
    }

    if file["format"] == "raw" {
        return env_file::load_raw(&path, &project.variables, env);
    }
    env_file::load(
        &path,
        &[&project.variables, own],
        env,
        &mut project.interpolator,
    )
}

/// Applies a list of `NAME=VALUE`, or a map, to `env`. A name without a value takes that of `outer`.
pub(super) fn assign(entry: &Value, key: &str, outer: &Env, env: &mut Env) -> Result<()> {
    let mut set = |name: &str, value: Option<String>| -> Result<()> {
        check_name(name, key)?;
        match value.or_else(|| outer.get(name).cloned()) {
            Some(value) => env.insert(name.to_owned(), value),
            None => env.remove(name),
        };
        Ok(())
    };

    let setting = &entry[key];
    if let Value::Object(map) = setting {
        for name in map.keys() {
            set(name, text(setting, name)?)?;
        }
        return Ok(());
    }

    let is_list = setting.is_array() || setting.is_null();
    if !is_list || items(setting).iter().any(Value::is_object) {
        bail!("`{key}` needs lines of `- NAME=VALUE` or of `NAME: VALUE`");
    }

    for line in texts(entry, key)? {
        match line.split_once('=') {
            Some((name, value)) => set(name, Some(value.to_owned()))?,
            None => set(&line, None)?,
        }
    }
    Ok(())
}

fn check_name(name: &str, key: &str) -> Result<()> {
    if name.is_empty() || name.contains(|c: char| c == '=' || c.is_whitespace()) {
        bail!("`{key}` has the invalid name {name:?}; write `- NAME=VALUE` or `NAME: VALUE`");
    }
    Ok(())
}
