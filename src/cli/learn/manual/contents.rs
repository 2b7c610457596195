//! What the manual contains: its pages, the other names that open a part of a page, and the schemas.

macro_rules! pages {
    ($($group:literal: $($topic:literal)*;)*) => {
        &[$($(Source {
            group: $group,
            topic: $topic,
            text: include_str!(concat!("../../../manual/", $topic, ".md")),
        },)*)*]
    };
}

pub(super) struct Source {
    pub(super) group: &'static str,
    pub(super) topic: &'static str,
    pub(super) text: &'static str,
}

/// In the order in which a newcomer needs them.
pub(super) const PAGES: &[Source] = pages![
    "Start": "start" "concepts";
    "Guides": "own-store" "database" "migrations";
    "Use a cluster": "commands" "faults" "time" "rules" "data" "http" "testing";
    "Check guarantees": "verdicts" "chaos" "scenarios" "check" "sim";
    "Your node": "student" "grade" "compose" "routes";
    "Your database": "engines" "recipes";
    "Your application": "crashtest" "sweep" "servers";
    "Figures": "evidence" "speed";
];

/// A link, and the names that open it: those of commands, and other words for its topic.
pub(super) const OTHER_NAMES: &[(&str, &str)] = &[
    ("start#dockers-commands", "stop restart unpause ps"),
    ("start#exercises", "exercise exercises"),
    ("concepts#glossary", "glossary"),
    ("concepts#modes", "modes"),
    ("concepts#what-a-mode-costs", "compare"),
    ("commands#install", "install"),
    ("commands#get-help", "manual completions help"),
    ("commands#start-and-stop", "up down ls"),
    ("commands#read-and-write", "put get delete keys"),
    ("commands#steady-traffic", "load"),
    ("commands#wait", "wait"),
    ("commands#status-and-watch", "status watch lost"),
    ("commands#the-log", "logs"),
    ("commands#the-live-page", "open recordings"),
    ("commands#sequence-diagrams", "save mermaid diagram"),
    ("commands#add-and-remove-nodes", "add remove transfer"),
    ("commands#one-process-for-each-node", "node"),
    ("faults", "heal revive"),
    (
        "faults#the-faults",
        "kill pause resume partition isolate cut link client skew",
    ),
    ("faults#faults-at-a-request", "trigger"),
    ("faults#the-proxy", "proxy"),
    ("data", "disk"),
    ("data#export-and-import", "export import"),
    ("data#multi-leader-replication", "sites"),
    ("http", "api"),
    ("http#the-control-api", "control"),
    ("chaos#the-hunt", "hunt"),
    ("scenarios", "run"),
    ("student", "init"),
    ("engines#postgresql", "postgres"),
    ("engines#an-etcd-that-already-runs", "attach"),
];

pub(super) struct Schema {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    pub(super) text: &'static str,
}

macro_rules! schema {
    ($name:literal, $about:literal) => {
        schema!($name, $about, concat!("manual/schemas/", $name, ".json"))
    };
    ($name:literal, $about:literal, $file:expr) => {
        Schema {
            name: $name,
            about: $about,
            text: include_str!(concat!("../../../", $file)),
        }
    };
}

pub(super) const SCHEMAS: &[Schema] = &[
    schema!("scenario", "a file for `run`, a check or an exercise"),
    schema!("routes", "a file for --routes"),
    schema!("recipe", "a file for --engine"),
    schema!(
        "client-program",
        "what the client program of a recipe reads and writes"
    ),
    schema!("history", "a line of a file for `check`"),
    schema!("export", "a line of `export` and `import`"),
    schema!("recording", "the data of a saved page"),
    schema!(
        "node-api",
        "the HTTP API of a node",
        "hosts/tasks/http/openapi.json"
    ),
    schema!(
        "control-api",
        "the control API, and `status --json`",
        "front/control/openapi.json"
    ),
    schema!("error-code", "the `code` of an error"),
    schema!("chaos", "the result of `chaos --json`"),
    schema!("hunt", "the result of `chaos --hunt --json`"),
    schema!("crashtest", "the result of `crashtest --json`"),
    schema!("sweep", "the result of `sweep --json`"),
    schema!("grade", "the result of `grade --json`"),
    schema!("run", "the result of `run --json`"),
    schema!("check", "the result of `check --json`"),
    schema!("sim", "the result of `sim --json`"),
    schema!("compare", "the result of `compare --json`"),
    schema!("export-result", "the result of `export --json`"),
    schema!("error", "an error of any command with --json"),
];
