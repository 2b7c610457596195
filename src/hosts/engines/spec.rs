//! Finds a recipe by name or path, and applies the user's settings to it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use crate::base::text::cut;
use crate::hosts::engines::StartError;
use crate::hosts::engines::recipe::{Client, Recipe};
use crate::hosts::engines::student::Students;
use crate::hosts::engines::template::{self, NodePorts, PortPair, Variables};
use crate::hosts::process::find_program;

pub(crate) const BUILT_IN: [&str; 3] = ["etcd", "redis", "valkey"];

/// The longest recipe, in bytes.
const MAX_RECIPE: u64 = 1 << 20;
const VERSION_TIMEOUT: Duration = Duration::from_secs(5);
const EXAMPLE_HINT: &str = "for a recipe to start from, type: cluster engines etcd";

/// A checked recipe with its settings.
#[derive(Debug, Clone)]
pub(crate) struct EngineSpec {
    pub(crate) recipe: Recipe,
    pub(crate) text: String,
    /// The directory of the recipe, in which relative paths of programs begin.
    pub(super) directory: PathBuf,
    /// The arguments that settings add, by the name of the process.
    pub(super) arguments: BTreeMap<String, Vec<String>>,
    /// Replaces the command of the recipe with a user's own programs.
    pub(super) students: Option<Students>,
}

impl EngineSpec {
    /// Loads a built-in recipe or a file. A setting is `NAME=VALUE` or `NAME VALUE`.
    pub(crate) fn load(source: &str, settings: &[String]) -> Result<EngineSpec, StartError> {
        let invalid = |why| StartError::invalid(format!("{source}: {why}"), EXAMPLE_HINT);
        let text = built_in(source).map_or_else(|| read(source), Ok)?;
        let mut directory = std::path::absolute(source).unwrap_or_default();
        directory.pop();
        let recipe = Recipe::parse(&text).map_err(invalid)?;
        let mut spec = EngineSpec {
            recipe,
            text,
            directory,
            arguments: BTreeMap::new(),
            students: None,
        };
        spec.check_templates().map_err(invalid)?;
        for setting in settings {
            spec.set(setting).map_err(|why| {
                StartError::invalid(
                    format!("--set {setting:?}: {why}"),
                    "see the recipe: cluster engines NAME",
                )
            })?;
        }
        Ok(spec)
    }

    /// Returns the version that the program reports, if the recipe says how to ask.
    pub(crate) async fn version(&self) -> Option<String> {
        let (program, arguments) = self.recipe.version.split_first()?;
        let program = match program.contains('/') {
            true => self.directory.join(program),
            false => find_program(program)?,
        };
        let mut command = tokio::process::Command::new(program);
        let running = command
            .args(arguments)
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .output();
        let output = tokio::time::timeout(VERSION_TIMEOUT, running)
            .await
            .ok()?
            .ok()?;
        let printed = String::from_utf8_lossy(&output.stdout);
        printed
            .lines()
            .next()
            .filter(|_| output.status.success())
            .map(|line| cut(line.trim(), 200))
    }

    /// Fills in every template for the second of two nodes, which no list leaves empty.
    fn check_templates(&self) -> Result<(), String> {
        let ports: NodePorts = self
            .recipe
            .ports()
            .map(|name| (name.clone(), PortPair::default()))
            .collect();
        let nodes = [ports.clone(), ports];
        let variables = self.variables(Path::new(""), &nodes, 1);
        let client = match &self.recipe.client {
            Some(Client::Program(program)) => program.command.as_slice(),
            _ => &[],
        };
        let templates = self
            .recipe
            .processes
            .iter()
            .flat_map(|process| process.templates());
        templates
            .chain(client)
            .try_for_each(|template| variables.fill(template).map(drop))
    }

    pub(super) fn variables<'a>(
        &'a self,
        root: &'a Path,
        nodes: &'a [NodePorts],
        position: usize,
    ) -> Variables<'a> {
        Variables {
            recipe: &self.recipe,
            recipe_directory: &self.directory,
            root,
            nodes,
            position,
        }
    }

    fn set(&mut self, setting: &str) -> Result<(), String> {
        let parts = setting
            .trim()
            .trim_start_matches('-')
            .split_once(['=', ' ']);
        let (name, value) = parts
            .filter(|(name, _)| !name.is_empty())
            .ok_or("write it as NAME=VALUE")?;
        if setting.contains(char::is_control) {
            return Err("it contains a control character".to_owned());
        }
        let processes = &self.recipe.processes;
        let named = processes.iter().find_map(|process| {
            Some((
                process,
                name.strip_prefix(&process.name)?.strip_prefix('.')?,
            ))
        });
        let (process, name) = named.unwrap_or((&processes[0], name));
        if process.setting.is_empty() {
            return Err(format!(
                "the process {} has no `setting` in its recipe",
                process.name
            ));
        }
        for template in &process.setting {
            let argument = template::fill(template, |variable| match variable {
                "name" => Ok(name.to_owned()),
                "value" => Ok(value.trim().to_owned()),
                _ => Err(format!(
                    "`setting` knows only the variables name and value, not {variable:?}"
                )),
            })?;
            self.arguments
                .entry(process.name.clone())
                .or_default()
                .push(argument);
        }
        Ok(())
    }
}

fn built_in(name: &str) -> Option<String> {
    let redis = include_str!("recipes/redis.toml");
    match name {
        "etcd" => Some(include_str!("recipes/etcd.toml").to_owned()),
        "redis" => Some(redis.to_owned()),
        // Valkey differs only in its names.
        "valkey" => Some(
            redis
                .replace("name = \"redis\"", "name = \"valkey\"")
                .replace("redis-", "valkey-")
                .replace("install redis", "install valkey")
                .replace("Redis", "Valkey"),
        ),
        _ => None,
    }
}

fn read(path: &str) -> Result<String, StartError> {
    let invalid = |why: String| StartError::invalid(why, "list the recipes: cluster engines");
    let mut bytes = Vec::new();
    match File::open(path).and_then(|file| file.take(MAX_RECIPE + 1).read_to_end(&mut bytes)) {
        Err(_) if !path.contains(['/', '.']) => Err(invalid(format!(
            "unknown engine {path:?} (engines: {}, or a FILE.toml)",
            BUILT_IN.join(", ")
        ))),
        Err(error) => Err(invalid(format!("cannot read {path}: {error}"))),
        Ok(size) if size as u64 > MAX_RECIPE => {
            Err(invalid(format!("{path} is longer than {MAX_RECIPE} bytes")))
        }
        // The templates become files, whose readers may not expect the line ends of Windows.
        Ok(_) => String::from_utf8(bytes)
            .map(|text| text.replace("\r\n", "\n"))
            .map_err(|_| StartError::invalid(format!("{path} is not UTF-8"), "save it as UTF-8")),
    }
}
