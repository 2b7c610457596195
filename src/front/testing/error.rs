//! The errors of a [`TestCluster`](super::TestCluster). The kind of an error follows from the type of its cause, or from
//! the code with which the control server has refused the request.

use std::fmt;

use crate::base::error_code::ErrorCode;
use crate::client::control::ControlError;
use crate::model::faults::target::TargetError;
use crate::trials::harness::observer::describe_error;

/// Why a [`TestCluster`](super::TestCluster) did not start, refused a change, or did not reach a condition.
///
/// The message is for people, and can change in any release. A test matches on the [`kind`](Self::kind).
#[derive(thiserror::Error)]
#[error("{message}")]
pub struct TestClusterError {
    kind: TestClusterErrorKind,
    message: String,
}

/// The cause of a [`TestClusterError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum TestClusterErrorKind {
    /// An argument or an option is invalid, such as a misspelled condition or a value that is not JSON.
    InvalidInput,
    /// No node has this name.
    UnknownNode,
    /// The call is not possible in the present state, for example because no node has the role. Nothing was changed.
    Refused,
    /// A condition did not hold within the limit of `start`, `leader`, `wait` or `step_until`.
    Timeout,
    /// A condition of `leader` or `wait` does not hold, and only a step can change that, because the time is stopped.
    TimeStopped,
    /// The call has not finished. It may have taken effect, or may still do so.
    OutcomeUnknown,
    /// The nodes did not start, for example because another cluster uses the data directory.
    BootFailed,
    /// The operating system or the cluster itself has failed.
    System,
}

/// The kinds of the control server's errors. Any other code is a failure of the cluster itself.
const KINDS_OF_CODES: [(ErrorCode, TestClusterErrorKind); 7] = [
    (ErrorCode::Usage, TestClusterErrorKind::InvalidInput),
    (ErrorCode::UnknownNode, TestClusterErrorKind::UnknownNode),
    (ErrorCode::Refused, TestClusterErrorKind::Refused),
    (ErrorCode::Unsupported, TestClusterErrorKind::Refused),
    (ErrorCode::Timeout, TestClusterErrorKind::Timeout),
    (ErrorCode::TimeStopped, TestClusterErrorKind::TimeStopped),
    (
        ErrorCode::OutcomeUnknown,
        TestClusterErrorKind::OutcomeUnknown,
    ),
];

impl TestClusterError {
    /// Returns the cause of the error.
    ///
    /// ```
    /// use cluster::{TestCluster, TestClusterErrorKind};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), cluster::TestClusterError> {
    /// let cluster = TestCluster::builder().start().await?;
    ///
    /// let error = cluster.kill("node-9").await.unwrap_err();
    /// assert_eq!(error.kind(), TestClusterErrorKind::UnknownNode);
    /// # Ok(())
    /// # }
    /// ```
    pub fn kind(&self) -> TestClusterErrorKind {
        self.kind
    }

    pub(super) fn of_control(error: ControlError) -> TestClusterError {
        let kind = match &error {
            ControlError::Rejected(detail) => KINDS_OF_CODES
                .into_iter()
                .find(|(code, _)| detail.has(*code))
                .map(|(_, kind)| kind),
            _ => None,
        };

        let kind = kind.unwrap_or(TestClusterErrorKind::System);
        kind.error(describe_error(error))
    }

    pub(super) fn of_target(error: TargetError) -> TestClusterError {
        let kind = match error {
            TargetError::Unknown(_) => TestClusterErrorKind::UnknownNode,
            TargetError::NoMatch(_) => TestClusterErrorKind::Refused,
            TargetError::Invalid(_) => TestClusterErrorKind::InvalidInput,
        };

        kind.error(error)
    }

    pub(super) fn of_system(error: impl fmt::Display) -> TestClusterError {
        TestClusterErrorKind::System.error(error)
    }
}

impl TestClusterErrorKind {
    pub(super) fn error(self, message: impl fmt::Display) -> TestClusterError {
        TestClusterError {
            kind: self,
            message: message.to_string(),
        }
    }
}

/// A test that returns an error prints this form.
impl fmt::Debug for TestClusterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}
