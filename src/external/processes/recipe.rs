//! The format of a recipe, and the checks that need no running process.
//!
//! The doc comments of the types are the descriptions in `manual/schemas/recipe.json`, so they are written for users.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Deserializer};

use crate::base::pasted::describe_toml_error;
use crate::base::template;
use crate::model::wire::data::Consistency;
use crate::model::wire::store::{ClientCapabilities, Promise, Timers};
use crate::model::wire::triggers::Protocol;

/// A TOML file for `--engine`, in UTF-8, or UTF-16 with a byte order mark, and of at most 1 MiB. It describes how to start
/// the nodes of a database. A recipe runs programs with your privileges, so read a recipe from someone else before you use
/// it.
///
/// `command`, `prepare`, `setup`, `env`, `files`, `creates` and `ready` may contain variables. `{{port.NAME}}` is the
/// private port on which a process listens. `{{front.NAME}}` is the proxy port that leads to it. Give only proxy ports
/// to other nodes and to clients, because no network fault reaches a private port. `{{id}}` is the id of the node, such
/// as `node-1`, and `{{number}}` is its number, such as 1. `{{dir}}` is the directory of the node, and `{{recipe-dir}}`
/// is that of the recipe. `{{nodes}}` is the number of nodes, `{{others}}` is one less, and `{{majority}}` is the
/// number of nodes that form a majority. `lists` defines more variables. Two opening braces always begin a variable.
/// The empty variable `{{}}` gives the text `{{`.
///
/// `{{password}}` is a random password, which a data directory keeps. `{{scram-verifier}}` is the form in which
/// PostgreSQL stores it. Neither may be in a command, whose arguments other users can read.
#[derive(Debug, Clone, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(title = "The recipe of an engine"))]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Recipe {
    /// The name of the engine, made of ASCII letters, digits, `-`, `_` and `.`.
    pub(crate) name: String,
    /// Any text about the engine.
    #[serde(default)]
    pub(crate) description: String,
    /// A command that prints the version of the database, such as `["etcd", "--version"]`. The report of a hunt shows
    /// the first line of its output.
    #[serde(default)]
    pub(super) version: Vec<String>,
    /// The URL scheme of the addresses that `up` prints. Default: `tcp`, for `tcp://…`.
    #[serde(default = "tcp")]
    pub(super) scheme: String,
    /// The URL that `up` prints for a port, if `scheme` is not enough. `{{address}}` is the host and the port, as in `{
    /// client = "postgresql://postgres@{{address}}/postgres" }`. If the recipe uses `{{password}}`, a URL with a user
    /// gets that password.
    #[serde(default)]
    pub(super) urls: BTreeMap<String, String>,
    /// The number of nodes, if the recipe works only with this number.
    #[cfg_attr(test, schemars(range(min = 1)))]
    pub(crate) nodes: Option<usize>,
    /// Directories in which `cluster` searches for programs, after `PATH`. A `*` stands for the name of one directory,
    /// as in `/usr/lib/postgresql/*/bin`. If several directories match, the highest version comes first.
    #[serde(default)]
    pub(super) path: Vec<String>,
    /// The user that runs the programs if `cluster` runs as root. This user also owns the directories of the nodes.
    pub(super) user: Option<String>,
    /// A command that runs once, when all nodes are up for the first time. It runs in the directory of the first node.
    #[serde(default)]
    pub(super) setup: Vec<String>,
    /// The ports whose addresses `up` prints, in addition to the port `client`.
    #[serde(default)]
    pub(super) show_ports: Vec<String>,
    /// Why a node cannot start again without its data. `cluster` then refuses `kill --wipe`, and gives this reason.
    pub(super) no_wipe: Option<String>,
    /// The processes of each node. `cluster` starts the first process on all nodes, and waits until these are ready.
    /// Then it starts the second process on all nodes, and so on.
    #[serde(rename = "process")]
    pub(crate) processes: Vec<ProcessRecipe>,
    /// Your own variables, by their names. Use them for the addresses of the other nodes.
    #[serde(default)]
    pub(super) lists: BTreeMap<String, List>,
    /// How `cluster` reads and writes. Without it, faults and logs work, but `put`, `get` and `chaos` do not, and
    /// `cluster` cannot show which node leads.
    pub(super) client: Option<Client>,
    /// The guarantees that `cluster chaos` checks. Set each one that the database provides to true.
    #[serde(default)]
    pub(super) promise: PromiseRecipe,
    /// The failover time and the timeouts. Each is from `1ms` to `1h`.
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

/// One process of a node. It starts in the directory of the node.
#[derive(Debug, Clone, Default, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Process"))]
#[cfg_attr(test, schemars(extend("required" = ["name", "command"])))]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub(crate) struct ProcessRecipe {
    /// The name of the process, made of ASCII letters, digits, `-`, `_` and `.`. No two processes have the same name.
    pub(super) name: String,
    /// The program and its arguments. A relative path to the program, such as `./server`, starts at the directory of
    /// the recipe. No shell reads the command, so `$HOME`, `*` and `>` have no special meaning.
    pub(crate) command: Vec<String>,
    /// The hint that `cluster` prints if the program is missing.
    pub(crate) install: Option<String>,
    /// The names of its TCP ports. A name occurs only once in a recipe. One process must have the port `client`, at
    /// which clients reach the node. `up` waits until `client` listens on every node, and each other port on at least
    /// one node.
    pub(super) ports: Vec<String>,
    /// Those of `ports` that may open late. `cluster` never waits for them.
    late_ports: Vec<String>,
    /// Environment variables for the process. No shell reads them.
    pub(super) env: BTreeMap<String, String>,
    /// The process does not inherit environment variables whose names begin with one of these prefixes.
    pub(super) unset: Vec<String>,
    /// The text of each file that `cluster` writes into the directory of the node, if the file is missing. The name of
    /// a file is made of ASCII letters, digits, `-`, `_` and `.`.
    pub(super) files: BTreeMap<String, String>,
    /// The arguments that each `--set NAME=VALUE` adds to the command, such as `["--{{name}}", "{{value}}"]`.
    /// `{{json}}` is the value for JSON or YAML: a number stays a number, `true`, `on` and `yes` become true, `false`,
    /// `off` and `no` become false, and any other text gets quotes.
    pub(super) setting: Vec<String>,
    /// In place of `setting`, and with the same variables: the line that each `--set` adds to a file, such as
    /// `"{{name}}: {{json}}"`. One of `files` must contain `{{settings}}`, which `cluster` replaces with these lines.
    pub(super) setting_line: Option<String>,
    /// The names that `--set` accepts. Default: all names.
    pub(super) settings: Vec<String>,
    /// Further programs that must be installed.
    pub(super) needs: Vec<String>,
    /// A command that runs in the directory of the node before its first start, and again after a wipe.
    pub(super) prepare: Vec<String>,
    /// With true, `prepare` runs only once, in an empty directory, and each node gets a copy of that directory.
    /// `prepare` can then use no variable except `{{recipe-dir}}`.
    pub(super) prepare_once: bool,
    /// A file or directory that the process creates when it starts, such as `data/member/wal`. The proxy ports of the
    /// process stay closed until it exists, so that no other node connects too early. When the cluster starts, it must
    /// exist on every node.
    pub(super) creates: Option<String>,
    /// A test that shows when the process is ready.
    pub(super) ready: Option<Ready>,
}

/// When the cluster starts, `cluster` sends a text to the first port of the process on every node.
#[derive(Debug, Clone, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Ready {
    /// The text to send. Default: nothing.
    #[serde(default)]
    pub(super) send: String,
    /// The process is ready when its response contains one of these strings.
    pub(super) expect: Vec<String>,
}

/// A text with one part for each selected node.
#[derive(Debug, Clone, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct List {
    /// The part for one node, with the variables of that node, such as `"127.0.0.1:{{front.peer}}"`.
    pub(super) each: String,
    /// The selected nodes. Default: `all`.
    #[serde(default)]
    pub(super) of: Selection,
    /// The text between the parts. Default: a comma.
    pub(super) join: Option<String>,
}

/// Which nodes a list selects.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(super) enum Selection {
    /// Every node.
    #[default]
    All,
    /// Every node except the node that gets the text.
    Others,
    /// The first node.
    First,
    /// The first node, but no node on the first node itself. Use it if all other nodes must connect to the first node.
    FirstUnlessSelf,
}

/// The field `kind` chooses the client.
#[derive(Debug, Clone, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "kind", deny_unknown_fields, rename_all = "kebab-case")]
pub(super) enum Client {
    /// The built-in client for etcd.
    Etcd {},
    /// The built-in client for Redis with Sentinel. The recipe needs a port with the name `sentinel`.
    Redis {},
    /// The built-in client for PostgreSQL. It logs in as `postgres`, by the method `trust` or `password`. If the recipe
    /// uses `{{password}}`, each start replaces `trust` in `data/pg_hba.conf` by that password.
    Postgres {},
    /// The HTTP API that your own node offers by default.
    Chapter {
        /// Whether the nodes also offer linearizable reads, as the `raft` level requires.
        #[serde(default)]
        raft: bool,
    },
    /// Your own program. `cluster manual --schema client-program` describes its requests and responses.
    Program(ClientProgram),
    // Loading the recipe reads the file, and turns this into `Chapter` with those routes.
    /// The HTTP requests that you describe in a file. `cluster manual --schema routes` describes that file.
    Routes {
        /// The path of the file, relative to the directory of the recipe.
        file: String,
    },
}

#[derive(Debug, Clone, Default, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(extend("required" = ["command", "reads"])))]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub(super) struct ClientProgram {
    /// The program and its arguments. It runs in the directory of the recipe.
    pub(super) command: Vec<String>,
    /// The kinds of reads that the program offers. `local` returns the node's own data. `leader` returns the data of a
    /// node that believes that it leads. `linearizable` includes every write that finished before the read began.
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    #[cfg_attr(test, schemars(extend("items" = {"enum": ["local", "leader", "linearizable"]})))]
    reads: Vec<Consistency>,
    /// The program supports compare-and-set on the version of a key. It then gets `cas` requests,
    /// and its responses to reads and writes have `version`.
    compare_and_set: bool,
    /// The program can write at any node, and not only at the leader.
    forwards_writes: bool,
    /// The response to a probe has `leader`, so `cluster` knows which node leads.
    leaders: bool,
    /// The response to a probe has `term`, so chaos can check that no two nodes lead in the same term.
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
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Promise"))]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub(super) struct PromiseRecipe {
    /// Linearizability: the database behaves as if it had a single replica. This includes `no-lost-acks`.
    pub(super) linearizable: bool,
    /// No acknowledged write is lost.
    no_lost_acks: bool,
    /// No two nodes lead in the same term. A term is a number that grows with each election.
    pub(super) one_leader_per_term: bool,
    /// Eventual consistency: the replicas converge after the last fault.
    pub(super) converges: bool,
    /// The guarantees in your own words. Default: a list of those that are true.
    pub(super) text: Option<String>,
}

#[derive(Debug, Clone, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Timers"))]
#[serde(deny_unknown_fields, default)]
pub(super) struct TimersRecipe {
    /// The time limit for the start of a process, and for `prepare` and `setup`. Default: `25s`.
    #[serde(deserialize_with = "duration")]
    #[cfg_attr(test, schemars(with = "String"))]
    pub(super) start: Duration,
    /// The time that the database usually needs to replace its leader. Default: `5s`.
    #[serde(deserialize_with = "duration")]
    #[cfg_attr(test, schemars(with = "String"))]
    pub(super) failover: Duration,
    /// The time limit for the replicas to converge after the last fault. Default: `60s`.
    #[serde(deserialize_with = "duration")]
    #[cfg_attr(test, schemars(with = "String"))]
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
            toml::from_str(text).map_err(|error| describe_toml_error(text, &error))?;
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
                return Err("no process lists \"sentinel\" in its `ports`, \
                    which the client of the kind redis needs"
                    .to_owned());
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

    /// Returns the templates of all processes that do not become arguments.
    pub(super) fn texts(&self) -> impl Iterator<Item = &String> {
        self.processes.iter().flat_map(ProcessRecipe::texts)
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

    /// Returns the templates that other users can read in the list of processes.
    pub(super) fn arguments(&self) -> impl Iterator<Item = &String> {
        self.command.iter().chain(&self.prepare)
    }

    /// Returns all other templates.
    fn texts(&self) -> impl Iterator<Item = &String> {
        let ready = self
            .ready
            .iter()
            .flat_map(|ready| ready.expect.iter().chain([&ready.send]));
        let texts = self.env.values().chain(self.files.values());
        texts.chain(&self.creates).chain(ready)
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
