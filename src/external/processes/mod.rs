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
mod preview;
mod private;
mod programs;
pub(crate) mod recipe;
#[cfg(test)]
mod schema;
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
pub(crate) use services::Rereader;
pub(crate) use spec::EngineSpec;

use crate::base::error_code::ErrorCode;
use crate::client::registry::RegistryError;
use crate::hosts::cluster::BootError;

/// Why a cluster did not start. No process is left running.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StartError {
    #[error(transparent)]
    Boot(#[from] BootError),
    #[error(transparent)]
    Registry(#[from] RegistryError),
    #[error("{failure}")]
    Node { failure: NodeFailure, hint: String },
    /// The recipe or the command line is wrong.
    #[error("{message}")]
    Invalid { message: String, hint: String },
    #[error("{message}")]
    Failed {
        code: ErrorCode,
        message: String,
        hint: Option<String>,
    },
}

impl StartError {
    pub(crate) fn invalid(message: String, hint: impl Into<String>) -> StartError {
        let hint = hint.into();
        StartError::Invalid { message, hint }
    }

    pub(crate) fn new(code: ErrorCode, message: String, hint: Option<&str>) -> StartError {
        let hint = hint.map(str::to_owned);
        StartError::Failed {
            code,
            message,
            hint,
        }
    }

    pub(crate) fn failed(code: ErrorCode, message: String, hint: impl AsRef<str>) -> StartError {
        StartError::new(code, message, Some(hint.as_ref()))
    }

    pub(crate) fn no_namespaces(why: &str) -> StartError {
        let message = format!("this system does not allow private networks: {why}");
        let hint =
            "use --network shared; for the systems that allow them, see: cluster manual compose";
        StartError::failed(ErrorCode::NoNamespaces, message, hint)
    }

    /// Wraps an error of the operating system. `failure` says what did not work.
    pub(crate) fn system(failure: &str, error: &dyn std::fmt::Display) -> StartError {
        StartError::new(ErrorCode::System, format!("{failure}: {error}"), None)
    }
}
