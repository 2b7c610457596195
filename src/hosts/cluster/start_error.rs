//! The error that all hosts give for a failed start.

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
    /// Only the host of the node knows the type of `failure`.
    #[error("{failure}")]
    Node {
        failure: Box<dyn std::error::Error + Send + Sync>,
        hint: String,
    },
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
