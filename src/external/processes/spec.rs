//! Finds a recipe by name or path, and applies the user's settings to it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use crate::base::event::event_text::Lang;
use crate::base::template;
use crate::base::text::cut;
use crate::external::processes::commands::Prepared;
use crate::external::processes::recipe::{Client, ProcessRecipe, Recipe, SETTINGS};
use crate::external::processes::template::{NodePorts, PortPair, Variables};
use crate::external::processes::{Fallback, Rereader};
use crate::external::programs::{Copier, OwnPrograms, Program};
use crate::external::stores::known::{self, BUILT_IN};
use crate::external::stores::routes::Routes;
use crate::hosts::cluster::StartError;
use crate::os::text_file;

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
    /// The same for the lines that they add to files.
    pub(super) setting_lines: BTreeMap<String, String>,
    pub(super) prepared: Prepared,
    /// Replaces the command of the recipe with a user's own programs.
    pub(super) own_programs: Option<OwnPrograms>,
    /// The services of a Compose file that run although they are no nodes.
    pub(super) beside: Vec<Program>,
    /// Present if the user has left the network of a Compose project open, and it begins as a shared one.
    pub(crate) fallback: Option<Arc<Fallback>>,
    /// Present under `cluster compose`, which only runs the services.
    pub(crate) rereader: Option<Rereader>,
    pub(crate) copier: Option<Arc<dyn Copier>>,
    /// What the client of the kind `Chapter` sends.
    pub(super) routes: Arc<Routes>,
    /// Whether programs that lack the chapter's status run without a store client.
    pub(crate) may_lack_status: bool,
    /// The language of the causes that leave the host as text: crashes, and wrong answers.
    pub(crate) lang: Lang,
}

impl EngineSpec {
    pub(super) fn new(recipe: Recipe, text: String, directory: PathBuf) -> EngineSpec {
        EngineSpec {
            recipe,
            text,
            directory,
            arguments: BTreeMap::new(),
            setting_lines: BTreeMap::new(),
            prepared: Prepared::default(),
            own_programs: None,
            beside: Vec::new(),
            fallback: None,
            rereader: None,
            copier: None,
            routes: Routes::chapter().into(),
            may_lack_status: false,
            lang: Lang::En,
        }
    }

    /// Loads a built-in recipe or a file. A setting is `NAME=VALUE` or `NAME VALUE`.
    pub(crate) fn load(source: &str, settings: &[String]) -> Result<EngineSpec, StartError> {
        let invalid = |why| StartError::invalid(format!("{source}: {why}"), EXAMPLE_HINT);
        let text = known::recipe(source).map_or_else(|| read(source), Ok)?;
        let mut directory = std::path::absolute(source).unwrap_or_default();
        directory.pop();
        let recipe = Recipe::parse(&text).map_err(invalid)?;
        let mut spec = EngineSpec::new(recipe, text, directory);
        if let Some(Client::Routes { file }) = &spec.recipe.client {
            spec.routes = read_routes(&spec.directory.join(file))?;
            let raft = spec.recipe.promise.linearizable;
            spec.recipe.client = Some(Client::Chapter { raft });
        }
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

    /// If this is the built-in recipe of a database with contents, reduces it to one server that only its users write to.
    pub(crate) fn make_plain_database(&mut self) -> Option<()> {
        known::is_built_in(&self.recipe.name, &self.text).then_some(())?;
        let settings = known::plain_database(&self.recipe.name)?;
        for setting in settings {
            self.set(setting).expect("the recipe takes any setting");
        }
        // Without a client there are no probes.
        (self.recipe.client, self.recipe.nodes) = (None, Some(1));
        self.recipe.processes.truncate(1);
        self.recipe.show_ports.clear();
        Some(())
    }

    /// Lets later nodes begin with a copy of `directory`, in place of the result of `prepare-once`.
    pub(crate) fn prepare_from(&mut self, directory: PathBuf) {
        self.prepared = Prepared::of(&self.recipe.processes[0].name, directory);
    }

    /// Returns the number of nodes without `--nodes`.
    pub(crate) fn default_nodes(&self) -> usize {
        self.recipe
            .nodes
            .unwrap_or(if self.is_service() { 1 } else { 3 })
    }

    /// Returns the version that the program reports, if the recipe says how to ask.
    pub(crate) async fn version(&self) -> Option<String> {
        let (program, arguments) = self.recipe.version.split_first()?;
        let mut command = tokio::process::Command::new(self.find_program(program)?);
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

    fn check_templates(&self) -> Result<(), String> {
        let recipe = &self.recipe;
        recipe
            .urls
            .keys()
            .try_for_each(|port| recipe.url(port, "").map(drop))?;

        let client = match &recipe.client {
            Some(Client::Program(program)) => program.command.as_slice(),
            _ => &[],
        };
        let arguments = recipe.processes.iter().flat_map(ProcessRecipe::arguments);
        self.try_templates(arguments.chain(client).chain(&recipe.setup), None)?;

        self.try_templates(recipe.texts(), Some(""))
    }

    /// Whether the recipe has `{{password}}` or `{{scram-verifier}}`. Its templates have no other error.
    pub(super) fn uses_password(&self) -> bool {
        self.try_templates(self.recipe.texts(), None).is_err()
    }

    /// Fills in `templates` for the second of two nodes, which no list leaves empty.
    fn try_templates<'a>(
        &self,
        mut templates: impl Iterator<Item = &'a String>,
        password: Option<&str>,
    ) -> Result<(), String> {
        let ports: NodePorts = self
            .recipe
            .ports()
            .map(|name| (name.clone(), PortPair::default()))
            .collect();
        let nodes = [ports.clone(), ports];
        let variables = self.variables(Path::new(""), &nodes, 1, password);

        // A list of an older recipe may have the name of the settings.
        let mut processes = self.recipe.processes.iter();
        let has_lines = processes.any(|process| process.setting_line.is_some());
        let fill = |template: &String| match has_lines {
            true => variables.fill(&template.replace(SETTINGS, "")),
            false => variables.fill(template),
        };
        templates.try_for_each(|template| fill(template).map(drop))
    }

    pub(super) fn variables<'a>(
        &'a self,
        root: &'a Path,
        nodes: &'a [NodePorts],
        position: usize,
        password: Option<&'a str>,
    ) -> Variables<'a> {
        Variables {
            recipe: &self.recipe,
            recipe_directory: &self.directory,
            root,
            nodes,
            position,
            password,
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
        let takes_settings = |process: &&ProcessRecipe| {
            !process.setting.is_empty() || process.setting_line.is_some()
        };
        let first = processes
            .iter()
            .find(takes_settings)
            .unwrap_or(&processes[0]);
        let (process, name) = named.unwrap_or((first, name));
        if !takes_settings(&process) {
            return Err(format!(
                "the process {} has no `setting` in its recipe",
                process.name
            ));
        }
        if !process.settings.is_empty() && !process.settings.iter().any(|known| known == name) {
            return Err(format!(
                "{} has only the settings {}",
                process.name,
                process.settings.join(", ")
            ));
        }
        let fill = |template| {
            template::fill(template, |variable| {
                setting_variable(variable, name, value.trim())
            })
        };
        for template in &process.setting {
            let arguments = self.arguments.entry(process.name.clone()).or_default();
            arguments.push(fill(template)?);
        }
        if let Some(template) = &process.setting_line {
            if !name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
            {
                return Err(
                    "a name in a file consists of ASCII letters, digits, -, _ and .".to_owned(),
                );
            }
            *self.setting_lines.entry(process.name.clone()).or_default() +=
                &(fill(template)? + "\n");
        }
        Ok(())
    }
}

fn setting_variable(variable: &str, name: &str, value: &str) -> Result<String, String> {
    let is_number = || value.parse::<serde_json::Number>().is_ok();
    match variable {
        "name" => Ok(name.to_owned()),
        "value" => Ok(value.to_owned()),
        // YAML would read these words as booleans too, but not in quotes.
        "json" if ["true", "on", "yes"].contains(&&*value.to_lowercase()) => Ok("true".to_owned()),
        "json" if ["false", "off", "no"].contains(&&*value.to_lowercase()) => {
            Ok("false".to_owned())
        }
        "json" if is_number() => Ok(value.to_owned()),
        "json" => Ok(serde_json::Value::from(value).to_string()),
        _ => Err(format!(
            "`setting` accepts only the variables name, value and json, not {variable:?}"
        )),
    }
}

pub(super) fn read_routes(path: &Path) -> Result<Arc<Routes>, StartError> {
    let hint = "for a file to start from, type: cluster init routes";
    let text = text_file::read_small(path).map_err(|why| StartError::invalid(why, hint))?;
    let name = path.display().to_string();
    let routes = Routes::parse(&name, &text);
    routes
        .map(Arc::new)
        .map_err(|why| StartError::invalid(format!("{name}: {why}"), hint))
}

fn read(source: &str) -> Result<String, StartError> {
    let hint = "list the recipes: cluster engines";
    let path = Path::new(source);

    if !source.contains(['/', '.']) && !path.is_file() {
        let engines = BUILT_IN.join(", ");
        let why = format!("unknown engine {source:?} (engines: {engines}, or a FILE.toml)");
        return Err(StartError::invalid(why, hint));
    }

    text_file::read_at_most(path, MAX_RECIPE).map_err(|why| StartError::invalid(why, hint))
}
