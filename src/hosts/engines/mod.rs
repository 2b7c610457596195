//! Runs other stores as processes behind the proxy. A recipe says how.

pub(crate) mod attached;
mod boot;
mod commands;
pub(crate) mod compose;
mod description;
mod host;
mod layout;
mod node;
mod preview;
mod programs;
pub(crate) mod recipe;
mod servers;
mod spec;
mod startup;
mod student;
mod template;

pub(crate) use boot::boot;
pub(crate) use layout::stored_engine;
pub(crate) use servers::{OTHER_WAYS_OF_LIBPQ, Servers};
pub(crate) use spec::{BUILT_IN, EngineSpec};
pub(crate) use student::{ELECTION_HINT, Entry, Files, Part, StudentNode, Text};

use crate::hosts::cluster::BootError;

/// Why an engine did not start. No process is left running.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StartError {
    #[error(transparent)]
    Boot(#[from] BootError),
    /// The recipe or the command line is wrong.
    #[error("{message}")]
    Invalid { message: String, hint: String },
    #[error("{message}")]
    Failed {
        code: &'static str,
        message: String,
        hint: String,
    },
}

impl StartError {
    fn invalid(message: String, hint: impl Into<String>) -> StartError {
        StartError::Invalid {
            message,
            hint: hint.into(),
        }
    }

    fn failed(code: &'static str, message: String, hint: impl Into<String>) -> StartError {
        StartError::Failed {
            code,
            message,
            hint: hint.into(),
        }
    }
}
