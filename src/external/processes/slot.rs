//! The place of one node in its host, or of a service beside the nodes: its processes, and whether it should run.

use std::sync::Arc;
use std::time::SystemTime;

use tokio::sync::{Mutex, MutexGuard};

use crate::base::event::Event;
use crate::base::sync::Mutex as SyncMutex;
use crate::base::text::rfc3339;
use crate::base::types::NodeId;
use crate::external::processes::failure::NodeFailure;
use crate::external::processes::node::NodeProcesses;
use crate::hosts::cluster::core::ClusterCore;
use crate::model::host::{Caller, DesiredState, HostError};
use crate::os::process::OutputLog;

pub(super) struct Slot {
    pub(super) id: NodeId,
    pub(super) position: usize,
    /// Where clients reach a node. A service beside the nodes has none.
    url: Option<String>,
    /// Held while the node starts or dies.
    pub(super) processes: Mutex<NodeProcesses>,
    pub(super) desired: SyncMutex<DesiredState>,
    output: OutputLog,
}

impl Slot {
    pub(super) fn new(processes: NodeProcesses, url: Option<String>) -> Arc<Slot> {
        let desired = DesiredState {
            id: processes.id.clone(),
            url: url.clone().unwrap_or_default(),
            alive: true,
            paused: false,
            since: rfc3339(SystemTime::now()),
            crash: None,
            cannot_start: None,
        };

        Arc::new(Slot {
            id: processes.id.clone(),
            position: processes.position,
            url,
            desired: SyncMutex::new(desired),
            output: processes.environment.output.clone(),
            processes: Mutex::new(processes),
        })
    }

    pub(super) fn is_node(&self) -> bool {
        self.url.is_some()
    }

    pub(super) fn set_desired(&self, alive: bool, crash: Option<String>) {
        let mut desired = self.desired.lock();
        (desired.alive, desired.crash) = (alive, crash);
        desired.since = rfc3339(SystemTime::now());
    }

    pub(super) async fn take_turn(
        &self,
        caller: &Caller,
    ) -> Result<MutexGuard<'_, NodeProcesses>, HostError> {
        let processes = caller.wait_for(self.processes.lock()).await?;
        if processes.is_stopped {
            return Err(HostError::Stopping);
        }
        Ok(processes)
    }

    /// Whether the node is dead, and no start is under way.
    pub(super) fn is_dead(&self) -> bool {
        let desired = self.desired.lock();
        (!desired.alive || desired.crash.is_some()) && self.processes.try_lock().is_ok()
    }

    /// The readers of events know only nodes. So what happens to another service becomes a line of its output.
    pub(super) fn report(&self, core: &ClusterCore, event: Event) {
        if self.is_node() {
            return core.report(Some(self.id.clone()), event);
        }

        match event {
            Event::Killed => self.note("killed"),
            Event::Revived => self.note("revived"),
            Event::Wiped => self.note("its files are wiped"),
            Event::Crashed { why, .. } => {
                self.note(why.split([';', '\n']).next().unwrap_or_default())
            }
            _ => {}
        }
    }

    pub(super) fn report_listening(&self, core: &ClusterCore) {
        if let Some(url) = self.url.clone() {
            self.report(core, Event::Listening { url });
        }
    }

    pub(super) fn note(&self, text: &str) {
        self.output.note(&self.id, text);
    }

    /// Ends the other processes of a node after one has failed, so that `revive` starts it as a whole. Returns the
    /// cause in words.
    pub(super) async fn crash(
        &self,
        core: &ClusterCore,
        processes: &mut NodeProcesses,
        why: &NodeFailure,
    ) -> String {
        let timed_out = why.is_timeout();
        let why = why.without_node(processes.environment.spec.lang);
        self.set_desired(true, Some(why.clone()));
        core.end_pause_of_killed(&self.id);
        processes.kill().await;

        processes.note_stop();
        self.report(
            core,
            Event::Crashed {
                why: why.clone(),
                timed_out,
            },
        );
        why
    }
}
