//! The words that all other folders speak in: ids, values, events and text, and small helpers for tasks and
//! connections. Nothing here knows how a cluster works. This folder imports no other, and each module imports only
//! those below it.
//!
//! | module | contents |
//! |---|---|
//! | `server` | HTTP connections and their limits |
//! | `task` | starts Tokio tasks, and joins futures |
//! | `own_connections` | tells the connections of this process from those of other programs |
//! | `debug_log` | the log of `CLUSTER_LOG=debug` |
//! | `event` | events and facts that nodes and clusters report, and their description |
//! | `error_code` | the codes of errors |
//! | `shell` | builds the commands that hints suggest, and quotes them |
//! | `secrets` | masks passwords |
//! | `spelling` | finds a text in which some characters are escaped |
//! | `waiting` | says what a slow command waits for |
//! | `notes` | prints notes, or holds them for an error in JSON |
//! | `query` | reads query strings |
//! | `glob` | matches names against patterns with `*` |
//! | `template` | fills in variables |
//! | `types` | node ids, terms, log positions, modes, configuration |
//! | `rules` | the rules of Raft that a cluster can run without |
//! | `text` | escapes text for terminals; formats numbers and lists |
//! | `french_number` | writes a quantity as French does |
//! | `wrap` | breaks prose into lines that fit a terminal |
//! | `value` | keys and values |
//! | `encoding` | recognizes JSON that is not plain UTF-8 |
//! | `pasted` | names the odd spaces and quotes of pasted text |
//! | `memory` | how much memory an allocation takes |
//! | `rng` | a seeded random generator |
//! | `sync` | a mutex that ignores poison |
//! | `mutants` | deliberate bugs for testing the tests |

pub(crate) mod debug_log;
pub(crate) mod encoding;
pub(crate) mod error_code;
pub(crate) mod event;
pub(crate) mod french_number;
pub(crate) mod glob;
pub(crate) mod memory;
pub(crate) mod mutants;
pub(crate) mod notes;
pub(crate) mod own_connections;
pub(crate) mod pasted;
pub(crate) mod query;
pub(crate) mod rng;
pub(crate) mod rules;
pub(crate) mod secrets;
pub(crate) mod server;
pub(crate) mod shell;
mod spelling;
pub(crate) mod sync;
pub(crate) mod task;
pub(crate) mod template;
pub(crate) mod text;
pub(crate) mod types;
pub(crate) mod value;
pub(crate) mod waiting;
pub(crate) mod wrap;
