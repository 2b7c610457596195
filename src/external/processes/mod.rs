//! Runs nodes as processes behind the proxy: another store such as etcd, or the programs of a user.
//!
//! An [`EngineSpec`] says what to run. For a store, it has a `recipe`. `boot` chooses the ports and directories (`layout`)
//! and starts the processes of each `node`. From then on, `host` kills, pauses and revives them.
//!
//! `own_program` starts a user's program on the shared network, and `private` starts it in a private one. `services`
//! tracks the services of a Compose project. `attached` starts nothing: it watches a store that runs already.

pub(crate) mod attached;
mod boot;
mod commands;
mod description;
mod failure;
mod fallback;
mod host;
pub(crate) mod layout;
mod node;
mod own_program;
mod password;
mod postgres_login;
mod preview;
mod private;
mod programs;
pub(crate) mod recipe;
#[cfg(test)]
mod schema;
mod secrets;
mod services;
mod slot;
mod spec;
mod startup;
mod stored_range;
mod tasks;
mod template;

pub(crate) use failure::NodeFailure;
pub(crate) use fallback::{Fallback, PrivateProject, boot};
pub(crate) use layout::{stored_engine, stored_network};
pub(crate) use own_program::is_worth_quoting;
pub(crate) use services::Rereader;
pub(crate) use spec::EngineSpec;
