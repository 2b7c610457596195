//! The `code` of each error of a command or of the control API. Scripts rely on these spellings, so none may change.
//!
//! The public types keep the code as a string, because a newer server may send one that this version does not know.
//! `manual/schemas/error-code.json` is made from this file.
//!
//! If the background process of `up --detach` cannot start, the code is always `boot-failed`, whatever the cause.

use std::fmt;

use serde::Serialize;

/// The field `code` of an error. A new version may add codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ErrorCode {
    /// The command of `--before` has failed.
    BeforeFailed,
    /// The nodes did not start, or did not become ready.
    BootFailed,
    /// The reader has closed the output. The command then ends without a message.
    BrokenPipe,
    /// The build of a Compose project has failed.
    BuildFailed,
    /// The system does not allow a server at that address.
    CannotListen,
    /// `chaos` could not carry out its run.
    ChaosFailed,
    /// The command of `--check` has failed.
    CheckFailed,
    /// The client closed its connection before the change began.
    ClientLeft,
    /// The clock of this machine shows a time before 1970.
    Clock,
    /// The command under test fails without any fault.
    CommandFailed,
    /// A node or the cluster has crashed.
    Crashed,
    /// Stored data is corrupt.
    Damaged,
    /// A data directory cannot be read or written.
    Disk,
    /// The command would replace a file.
    Exists,
    /// The command of a crash test fails without any fault.
    FailsWithoutFaults,
    /// The data directory belongs to another node, cluster or store.
    ForeignDisk,
    /// The control server does not accept that `Host` header.
    ForeignHost,
    /// Another cluster uses the data directory.
    InUse,
    /// An export could not get or write all keys.
    Incomplete,
    /// The server encountered an internal error.
    Internal,
    /// A signal has ended the command.
    Interrupted,
    /// The file to import is invalid.
    InvalidInput,
    /// The key is not valid for this store.
    InvalidKey,
    /// The value is not UTF-8.
    InvalidValue,
    /// Another cluster has that name.
    NameTaken,
    /// The command under test tries to use the terminal.
    NeedsTerminal,
    /// No browser could be opened.
    NoBrowser,
    /// The command of a crash test changes no data.
    NoChange,
    /// No such cluster is running.
    NoCluster,
    /// There is no leader.
    NoLeader,
    /// The system does not allow private networks.
    NoNamespaces,
    /// No node responds.
    NoNode,
    /// The run has no such point.
    NoPoint,
    /// The cluster records nothing.
    NoRecording,
    /// A sweep has found no request to try.
    NoRequest,
    /// The command of a crash test sends no request to a server.
    NoRequests,
    /// The directory for state files cannot be used.
    NoStateDirectory,
    /// The node does not have that key.
    NoSuchKey,
    /// No node currently has that role.
    NoSuchNode,
    /// The program of an engine is missing.
    NotInstalled,
    /// The node refuses the write, because it is not the leader.
    NotLeader,
    /// The data of a node could not be read.
    NotObserved,
    /// The node to resume is not paused.
    NotPaused,
    /// The command under test succeeds only once on the same data.
    NotRepeatable,
    /// The directory of a node is an older copy of itself.
    OldCopy,
    /// The data directory was made for other nodes.
    OtherMembers,
    /// The data was made in another kind of network.
    OtherNetwork,
    /// The cluster belongs to another user of this machine.
    OtherUser,
    /// The change may have taken effect, or may still do so.
    OutcomeUnknown,
    /// Another program uses the port.
    PortTaken,
    /// The precondition of the write does not hold.
    PreconditionFailed,
    /// The change is not possible now, or a node refuses the connection.
    Refused,
    /// A node does not accept the request.
    Rejected,
    /// The nodes do not respond as the routes file describes.
    RoutesFailed,
    /// A scenario could not be run.
    RunFailed,
    /// One of your servers does not respond.
    ServerDown,
    /// The data of a server could not be read or restored.
    ServerFailed,
    /// The request to the cluster timed out.
    Silent,
    /// A simulated run could not be carried out.
    SimulationFailed,
    /// The command of `--state` has failed.
    StateFailed,
    /// The cluster is stopping.
    Stopping,
    /// The cluster's response cannot be parsed.
    Strange,
    /// The process of the cluster is suspended.
    Suspended,
    /// A call to the operating system has failed.
    System,
    /// The cluster's virtual time is stopped or slowed down.
    TimeStopped,
    /// Waiting for the condition timed out.
    Timeout,
    /// The limit of open files is too low.
    TooFewDescriptors,
    /// The data is beyond a limit of the crash test.
    TooLarge,
    /// The command sends too many requests for a sweep.
    TooManyRequests,
    /// A newer version has written the data directory.
    TooNew,
    /// The request lacks the right token.
    Unauthorized,
    /// The node cannot serve the request now.
    Unavailable,
    /// An exercise did not run as its file describes.
    UnexpectedResult,
    /// No active fault has that name.
    UnknownFault,
    /// The project has no such network.
    UnknownNetwork,
    /// No node or service has that name.
    UnknownNode,
    /// The server has no such route.
    UnknownRoute,
    /// This store or mode cannot do that.
    Unsupported,
    /// The command line or the request is wrong.
    Usage,
    /// A command has tried to reach your own server.
    UsersServer,
    /// The route does not take that method.
    WrongMethod,
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(formatter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_schema_has_each_code() {
        let schema = schemars::schema_for!(ErrorCode).to_value();
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/src/manual/schemas/error-code.json"
        );
        if std::env::var_os("UPDATE_SCHEMAS").is_some() {
            std::fs::write(path, format!("{schema:#}\n")).expect("a writable file");
        }

        let stored = std::fs::read_to_string(path).expect("a schema");
        let stored: serde_json::Value = serde_json::from_str(&stored).expect("JSON");
        assert_eq!(
            stored, schema,
            "run: UPDATE_SCHEMAS=1 cargo test --lib schema"
        );
    }
}
