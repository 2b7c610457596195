//! What a [`NodeHost`](super::host::NodeHost) can also do if it starts its nodes as processes.

use std::time::Duration;

use crate::base::task::BoxFuture;
use crate::base::types::NodeId;
use crate::hosts::cluster::warnings::Warning;
use crate::model::host::{Caller, HostError};
use crate::model::wire::program_errors::ProgramErrors;
use crate::model::wire::services::{Entrance, Replaced, Replacement, ServiceExit, ServiceRow};
use crate::model::wire::store::OutputLine;

/// Watches and ends the processes of the nodes.
pub(crate) trait ProcessControl: Sync {
    /// Returns at most `limit` stored lines of the processes with a number above `seq`, oldest first.
    fn output_after(&self, seq: u64, limit: usize) -> Vec<OutputLine>;

    /// Returns what is wrong with a user's own programs.
    fn warnings(&self) -> Vec<Warning>;

    /// Returns the failed requests between the nodes, and their last lines of standard error.
    fn errors(&self) -> ProgramErrors;

    /// Fails if a connection between two nodes has bypassed the proxy.
    fn check_bypasses(&self) -> BoxFuture<'_, Result<(), HostError>>;

    /// Returns the time that the processes of a node get after SIGTERM, unless the user gives another one.
    fn stop_grace(&self, node: &NodeId) -> Option<Duration>;

    /// Lets the processes of a node end by themselves within `grace`, and then kills it. Returns whether it had any.
    fn terminate<'a>(
        &'a self,
        caller: &'a Caller,
        node: &'a NodeId,
        grace: Duration,
    ) -> BoxFuture<'a, Result<bool, HostError>>;

    /// Stops the cluster, and kills the processes at once if that loses nothing and leaves nothing behind. Otherwise
    /// they get the time `grace`.
    fn stop_quickly(&self, grace: Duration) -> BoxFuture<'_, ()>;
}

/// Manages the services of a Compose project. Every method of a host that takes a node also takes a service.
pub(crate) trait ServiceControl: Sync {
    /// Returns an empty list if the processes do not come from a Compose file.
    fn services(&self) -> Vec<ServiceRow>;

    /// Waits until there is an exit with a number above `seq`, and returns all such.
    fn exits_after(&self, seq: u64) -> BoxFuture<'_, Vec<ServiceExit>>;

    fn replace_services<'a>(
        &'a self,
        caller: &'a Caller,
        request: Replacement,
    ) -> BoxFuture<'a, Result<Replaced, HostError>>;

    fn entrance(&self, service: &NodeId) -> Result<Entrance, HostError>;

    /// Sends a signal to the main process of a service. Returns whether it counts as a stop, which cancels `restart`.
    fn signal<'a>(
        &'a self,
        caller: &'a Caller,
        service: &'a NodeId,
        signal: i32,
    ) -> BoxFuture<'a, Result<bool, HostError>>;

    /// Opens or closes the published ports of a service. Only `cluster compose` ever closes them.
    fn set_published<'a>(
        &'a self,
        service: &'a NodeId,
        is_published: bool,
    ) -> BoxFuture<'a, Result<(), HostError>>;
}
