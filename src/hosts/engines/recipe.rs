//! The format of a recipe, and the checks that need no running process.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Deserializer};

use crate::base::template;
use crate::model::wire::data::Consistency;
use crate::model::wire::store::{ClientCapabilities, Promise, Timers};
use crate::model::wire::triggers::Protocol;

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Recipe {
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) description: String,
    /// A command whose first line of output names the version.
    #[serde(default)]
    pub(super) version: Vec<String>,
    /// The scheme of the URLs that `up` prints.
    #[serde(default = "tcp")]
    pub(super) scheme: String,
    /// Templates with `{{address}}`, for the ports that need more than that scheme.
    #[serde(default)]
    pub(super) urls: BTreeMap<String, String>,
    /// The only number of nodes that works.
    pub(crate) nodes: Option<usize>,
    /// Where programs may be besides `PATH`.
    #[serde(default)]
    pub(super) path: Vec<String>,
    /// As whom root runs the programs.
    pub(super) user: Option<String>,
    /// A command that runs once all nodes are up for the first time.
    #[serde(default)]
    pub(super) setup: Vec<String>,
    /// The ports that `up` prints besides `client`.
    #[serde(default)]
    pub(super) show_ports: Vec<String>,
    /// Why a node cannot return with an empty directory.
    pub(super) no_wipe: Option<String>,
    /// In the order of their start.
    #[serde(rename = "process")]
    pub(crate) processes: Vec<ProcessRecipe>,
    #[serde(default)]
    pub(super) lists: BTreeMap<String, List>,
    pub(super) client: Option<Client>,
    #[serde(default)]
    pub(super) promise: PromiseRecipe,
    #[serde(default)]
    pub(super) timers: TimersRecipe,
}

/// The port whose address is the URL of a node.
pub(super) const CLIENT_PORT: &str = "client";

/// Where a file gets the lines of `--set`.
pub(super) const SETTINGS: &str = "{{settings}}";

fn tcp() -> String {
    "tcp".to_owned()
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub(crate) struct ProcessRecipe {
    pub(super) name: String,
    pub(crate) command: Vec<String>,
    /// How to get the program.
    pub(crate) install: Option<String>,
    pub(super) ports: Vec<String>,
    /// Those of `ports` that no start waits for.
    late_ports: Vec<String>,
    pub(super) env: BTreeMap<String, String>,
    /// Inherited variables with these prefixes do not reach the process.
    pub(super) unset: Vec<String>,
    /// Templates of files in the directory of the node, by their names.
    pub(super) files: BTreeMap<String, String>,
    /// The arguments that one `--set` adds.
    pub(super) setting: Vec<String>,
    /// Or the line that it adds to `{{settings}}` in the files.
    pub(super) setting_line: Option<String>,
    /// The names that `--set` accepts; empty: all.
    pub(super) settings: Vec<String>,
    /// Further programs that the process runs.
    pub(super) needs: Vec<String>,
    /// A command that runs in the directory of the node before the first start.
    pub(super) prepare: Vec<String>,
    /// Whether that runs only once, in an empty directory, of which each node gets a copy.
    pub(super) prepare_once: bool,
    /// A path that must exist before the front ports open.
    pub(super) creates: Option<String>,
    pub(super) ready: Option<Ready>,
}

/// An answer that the first port of a process gives on every node before the boot continues.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Ready {
    #[serde(default)]
    pub(super) send: String,
    /// The answer must contain one of these.
    pub(super) expect: Vec<String>,
}

/// A text with one part for each of some nodes.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct List {
    pub(super) each: String,
    #[serde(default)]
    pub(super) of: Selection,
    pub(super) join: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Selection {
    #[default]
    All,
    Others,
    First,
    FirstUnlessSelf,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(tag = "kind", deny_unknown_fields, rename_all = "kebab-case")]
pub(super) enum Client {
    Etcd {},
    Redis {},
    Postgres {},
    Chapter {
        #[serde(default)]
        raft: bool,
    },
    Program(ClientProgram),
    /// Loading the recipe reads the file, and turns this into `Chapter` with those routes.
    Routes {
        file: String,
    },
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub(super) struct ClientProgram {
    pub(super) command: Vec<String>,
    reads: Vec<Consistency>,
    compare_and_set: bool,
    forwards_writes: bool,
    leaders: bool,
    terms: bool,
}

impl ClientProgram {
    pub(super) fn capabilities(&self) -> ClientCapabilities {
        let mut reads = self.reads.clone();
        reads.sort_by_key(|level| *level as u8);
        ClientCapabilities {
            reads,
            compare_and_set: self.compare_and_set,
            forwards_writes: self.forwards_writes,
            leaders: self.leaders,
            terms: self.terms,
            ..ClientCapabilities::default()
        }
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub(super) struct PromiseRecipe {
    pub(super) linearizable: bool,
    no_lost_acks: bool,
    pub(super) one_leader_per_term: bool,
    pub(super) converges: bool,
    pub(super) text: Option<String>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct TimersRecipe {
    /// The longest time that one process may take to get ready.
    #[serde(deserialize_with = "duration")]
    pub(super) start: Duration,
    #[serde(deserialize_with = "duration")]
    pub(super) failover: Duration,
    #[serde(deserialize_with = "duration")]
    pub(super) settle: Duration,
}

impl Default for TimersRecipe {
    fn default() -> TimersRecipe {
        TimersRecipe {
            start: Duration::from_secs(25),
            failover: Duration::from_secs(5),
            settle: Duration::from_secs(60),
        }
    }
}

fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    let time = humantime::parse_duration(&String::deserialize(deserializer)?).ok();
    let time = time.filter(|time| (1..=3_600_000).contains(&time.as_millis()));
    time.ok_or_else(|| serde::de::Error::custom("write a time from 1ms to 1h, such as \"500ms\""))
}

impl Recipe {
    pub(super) fn parse(text: &str) -> Result<Recipe, String> {
        let recipe: Recipe =
            toml::from_str(text).map_err(|error| error.to_string().trim_end().to_owned())?;
        check_names("engine", [&recipe.name])?;
        check_names(
            "process",
            recipe.processes.iter().map(|process| &process.name),
        )?;
        check_names("port", recipe.ports())?;
        check_names(
            "file",
            recipe
                .processes
                .iter()
                .flat_map(|process| process.files.keys()),
        )?;
        recipe.processes.iter().try_for_each(ProcessRecipe::check)?;
        recipe.check_client()?;
        Ok(recipe)
    }

    fn check_client(&self) -> Result<(), String> {
        let mut needed: Vec<&str> = self.show_ports.iter().map(String::as_str).collect();
        needed.extend(self.urls.keys().map(String::as_str).chain([CLIENT_PORT]));
        if self.nodes == Some(0) {
            return Err("`nodes` counts from 1".to_owned());
        }
        match &self.client {
            Some(Client::Redis {}) if self.ports().all(|port| port != "sentinel") => {
                return Err("no process lists \"sentinel\" in its `ports`, which the client of the kind redis needs".to_owned());
            }
            Some(Client::Program(program))
                if program.command.is_empty() || program.reads.is_empty() =>
            {
                return Err(
                    "a client program needs `command`, and `reads` such as [\"local\"]".to_owned(),
                );
            }
            _ => {}
        }
        match needed
            .iter()
            .find(|name| self.ports().all(|port| port != *name))
        {
            Some(name) => Err(format!("no process lists {name:?} in its `ports`")),
            None => Ok(()),
        }
    }

    pub(super) fn ports(&self) -> impl Iterator<Item = &String> {
        self.processes.iter().flat_map(|process| &process.ports)
    }

    /// PostgreSQL's protocol is read only if this names it. Otherwise it goes by turns, by which older sweeps have
    /// numbered their points.
    pub(crate) fn protocol(&self) -> Protocol {
        match self.client {
            Some(Client::Postgres {}) => Protocol::Postgres,
            Some(Client::Redis {}) => Protocol::Redis,
            None
            | Some(
                Client::Etcd {}
                | Client::Chapter { .. }
                | Client::Program(_)
                | Client::Routes { .. },
            ) => Protocol::Tcp,
        }
    }

    /// Returns the URL of `port` at `address`.
    pub(super) fn url(&self, port: &str, address: &str) -> Result<String, String> {
        let Some(url) = self.urls.get(port) else {
            return Ok(format!("{}://{address}", self.scheme));
        };
        template::fill(url, |name| match name {
            "address" => Ok(address.to_owned()),
            _ => Err(format!(
                "`urls` accepts only the variable address, not {name:?}"
            )),
        })
    }

    /// Each process has up to five steps, counting `setup`, and each step has the limit `start`.
    pub(crate) fn longest_boot(&self) -> Duration {
        5 * self.timers.start * self.processes.len() as u32
    }

    pub(super) fn is_late(&self, port: &String) -> bool {
        (self.processes.iter()).any(|process| process.late_ports.contains(port))
    }

    pub(crate) fn promise(&self) -> Promise {
        let promise = &self.promise;
        let parts = [
            (promise.linearizable, "linearizable"),
            (promise.no_lost_acks, "no acknowledged write is lost"),
            (promise.one_leader_per_term, "one leader for each term"),
            (promise.converges, "the nodes converge"),
        ];
        let parts: Vec<&str> = parts
            .iter()
            .filter_map(|(holds, text)| holds.then_some(*text))
            .collect();
        let listed = if parts.is_empty() {
            "its recipe promises nothing".to_owned()
        } else {
            parts.join("; ")
        };
        Promise {
            siblings: false,
            linearizable: promise.linearizable,
            no_lost_acks: promise.no_lost_acks || promise.linearizable,
            one_leader_per_term: promise.one_leader_per_term,
            converges: promise.converges,
            text: promise.text.clone().unwrap_or(listed),
        }
    }

    pub(crate) fn timers(&self) -> Timers {
        Timers {
            failover_ms: self.timers.failover.as_millis() as u64,
            settle_ms: self.timers.settle.as_millis() as u64,
        }
    }
}

impl ProcessRecipe {
    fn check(&self) -> Result<(), String> {
        let name = &self.name;
        if self.command.is_empty() {
            return Err(format!("the process {name} has no `command`"));
        }
        if self.prepare_once
            && self
                .prepare
                .iter()
                .any(|word| word.replace("{{recipe-dir}}", "").contains("{{"))
        {
            return Err(format!(
                "with `prepare-once`, `prepare` of the process {name} can have no variable of a node"
            ));
        }
        if self.setting_line.is_some() && !self.files.values().any(|text| text.contains(SETTINGS)) {
            return Err(format!(
                "`setting-line` of the process {name} needs {SETTINGS} in one of its files"
            ));
        }
        if let Some(port) = (self.late_ports.iter()).find(|port| !self.ports.contains(port)) {
            return Err(format!(
                "the process {name} lists {port:?} in `late-ports`, but not in `ports`"
            ));
        }
        if self
            .ready
            .as_ref()
            .is_some_and(|ready| self.ports.is_empty() || ready.expect.is_empty())
        {
            return Err(format!(
                "`ready` of the process {name} needs a port, and a text in `expect`"
            ));
        }
        Ok(())
    }

    pub(super) fn templates(&self) -> impl Iterator<Item = &String> {
        let ready = self
            .ready
            .iter()
            .flat_map(|ready| ready.expect.iter().chain([&ready.send]));
        let texts = self.env.values().chain(self.files.values());
        self.command
            .iter()
            .chain(&self.prepare)
            .chain(texts)
            .chain(&self.creates)
            .chain(ready)
    }
}

/// Names appear in paths and templates, so they are plain and unique.
fn check_names<'a>(kind: &str, names: impl IntoIterator<Item = &'a String>) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for name in names {
        let is_plain = name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        if !is_plain || name.trim_matches('.').is_empty() {
            return Err(format!(
                "the {kind} name {name:?} must consist of ASCII letters, digits, -, _ and ."
            ));
        }
        if !seen.insert(name) {
            return Err(format!("the {kind} name {name:?} occurs twice"));
        }
    }
    Ok(())
}
