//! Adding and removing members, and transferring leadership. The [`Cluster`] starts and stops nodes; the leader changes
//! the members in its log.
//!
//! A link fault on `all` also affects a node that is added later.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::base::debug_log::OrLog;
use crate::base::event::Event;
use crate::base::types::{NodeId, Role, Term};
use crate::hosts::cluster::boot::{node_number, reserve_node_port};
use crate::hosts::cluster::clock::timestamp;
use crate::hosts::cluster::faults::members::FaultLinks;
use crate::hosts::tasks::cluster::Cluster;
use crate::hosts::tasks::node_task::RunningNode;
use crate::hosts::tasks::slot::{Slot, SlotState};
use crate::model::host::{Caller, HostError};
use crate::model::wire::control::NodeAddress;
use crate::replica::disk::files::mark_path;
use crate::replica::disk::meta;
use crate::replica::protocol::{MemberChange, Rejection, Reply};

/// How long a change may take, including elections.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(90);

/// A change fails if there is no leader for this many election timeouts.
const MAX_LEADERLESS_TIMEOUTS: u32 = 10;

const NO_LEADER: &str = "the cluster has no leader";

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Why a change of members failed, or why its outcome is unknown.
struct ChangeError {
    reason: String,
    /// The change may have been made, or may still be made.
    is_unknown: bool,
}

impl ChangeError {
    fn refused(reason: &str) -> ChangeError {
        ChangeError {
            reason: reason.to_owned(),
            is_unknown: false,
        }
    }

    fn unknown(reason: &str) -> ChangeError {
        ChangeError {
            is_unknown: true,
            ..ChangeError::refused(reason)
        }
    }

    fn without_leader(mut self, cluster: &Cluster) -> ChangeError {
        if self.reason != NO_LEADER {
            self.reason = format!("{}; {NO_LEADER}", self.reason);
        }
        if !self.is_unknown {
            self.reason += &format!(": see {}", cluster.command("status"));
        }
        self
    }
}

impl From<ChangeError> for HostError {
    fn from(error: ChangeError) -> HostError {
        HostError::Refused(error.reason)
    }
}

struct NewNode {
    id: NodeId,
    slot: Arc<Slot>,
    has_old_directory: bool,
}

/// The state before an `add`, to which a refusal returns.
struct Addition {
    id: NodeId,
    /// Such a directory may hold files of the user, so it is only renamed. The name of the node is then used up.
    has_old_directory: bool,
    highest_number: usize,
    fault_links: FaultLinks,
}

fn creation_error(id: &NodeId, error: impl std::error::Error + Send + Sync + 'static) -> HostError {
    HostError::System {
        node: id.clone(),
        what: "cannot be created",
        source: std::io::Error::other(error),
    }
}

impl Cluster {
    /// Returns the node that believes it leads. If there are several, returns the one with the highest term.
    pub(super) async fn leader(&self) -> Option<(NodeId, Arc<Slot>)> {
        let mut best: Option<(Term, NodeId, Arc<Slot>)> = None;
        for (id, slot) in self.slots() {
            // A paused node does not lead.
            if self.core.is_paused(&id) {
                continue;
            }
            let Some((role, term)) = role_and_term(&slot).await else {
                continue;
            };
            if role == Role::Leader && best.as_ref().is_none_or(|(known, ..)| *known < term) {
                best = Some((term, id, slot.clone()));
            }
        }
        best.map(|(_, id, slot)| (id, slot))
    }

    fn check_members_can_change(&self) -> Result<(), HostError> {
        if self.mode().is_linearizable() {
            Ok(())
        } else {
            Err(HostError::Unsupported(format!(
                "the members of a cluster in mode {} cannot change; `cluster up --raft` starts one whose members can",
                self.mode()
            )))
        }
    }

    /// Sends `change` to the leader, and again to its successors until one of them completes it. The reply of an
    /// earlier leader may have been lost, so a leader may reject the change as already done. That counts as success if
    /// a majority confirms that this node still leads.
    async fn change_members(
        &self,
        caller: &Caller,
        change: MemberChange,
    ) -> Result<(), ChangeError> {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        let mut last = ChangeError::refused(NO_LEADER);
        let mut leaderless = Instant::now();
        let leader_timeout = MAX_LEADERLESS_TIMEOUTS * self.options().election_timeout;
        while Instant::now() < deadline {
            // If the outcome of an earlier attempt is unknown, the change may have begun. The next attempt finds that
            // out, even for a caller that has left.
            if caller.has_left() && !last.is_unknown {
                return Err(ChangeError::refused(&HostError::Abandoned.to_string()));
            }
            if let Some((id, slot)) = self.leader().await {
                let since = role_and_term(&slot).await;
                let asker = match last.is_unknown {
                    true => Caller::default(),
                    false => caller.clone(),
                };
                let send = |node: &RunningNode| node.change_members(asker, change.clone());
                let Some(response) = slot.with_node(send).await else {
                    continue;
                };
                // A leader that is paused or isolated may never answer.
                let Ok(reply) = timeout_at(deadline, response).await else {
                    return Err(ChangeError::unknown(&format!(
                        "{id} did not answer in time"
                    )));
                };
                leaderless = Instant::now();
                match reply {
                    Reply::Completed => return Ok(()),
                    Reply::Rejected {
                        rejection: Rejection::AlreadyDone,
                        reason,
                    } => match self.is_still_leader(&slot, since, deadline).await {
                        Some(true) => return Ok(()),
                        Some(false) => {}
                        None => {
                            last.reason = format!(
                                "{id} replied: {reason}; but no majority confirms that it leads: see {}",
                                self.command("status")
                            );
                            return Err(last);
                        }
                    },
                    Reply::Rejected {
                        rejection: Rejection::Denied,
                        reason,
                    } => {
                        // An earlier attempt may have succeeded.
                        let is_unknown = last.is_unknown;
                        return Err(ChangeError { reason, is_unknown });
                    }
                    Reply::Rejected { reason, .. } | Reply::Unavailable { reason } => {
                        last.reason = reason;
                    }
                    Reply::TimedOut { reason } => return Err(ChangeError::unknown(&reason)),
                    Reply::Unknown { reason } => last = ChangeError::unknown(&reason),
                    _ => {}
                }
            }
            if leaderless.elapsed() > leader_timeout {
                return Err(last.without_leader(self));
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(last)
    }

    /// Checks that the node has led since `since`, because a deposed leader may know only old members. Returns `None`
    /// if no majority confirms it.
    async fn is_still_leader(
        &self,
        slot: &Slot,
        since: Option<(Role, Term)>,
        end: Instant,
    ) -> Option<bool> {
        let Some(response) = slot.with_node(RunningNode::confirm_leadership).await else {
            return Some(false);
        };
        let end =
            end.min(Instant::now() + MAX_LEADERLESS_TIMEOUTS * self.options().election_timeout);
        let reply = timeout_at(end, response).await.ok();
        let now = role_and_term(slot).await;
        let leads = now == since && now.is_some_and(|(role, _)| role == Role::Leader);
        match (leads, reply) {
            (true, Some(Reply::ReadReady)) => Some(true),
            (true, _) => None,
            (false, _) => Some(false),
        }
    }

    /// Starts a new node and makes it a member. Returns once it votes. If the outcome is unknown, the node stays up,
    /// because a member that is missing still counts for every majority.
    pub(super) async fn add_node(&self, caller: &Caller) -> Result<NodeAddress, HostError> {
        self.check_members_can_change()?;
        let mut unusable = caller.wait_for(self.membership_lock.lock()).await?;
        self.make_room_for_node().map_err(|few| {
            let advice = format!("start the cluster again after: ulimit -n {}", few.needed);
            HostError::Refused(format!("{few}; {advice}"))
        })?;

        let NewNode {
            id,
            slot,
            has_old_directory,
        } = self.create_next_node(&mut unusable)?;
        let addition = Addition {
            id: id.clone(),
            has_old_directory,
            highest_number: self.use_up(&id),
            fault_links: self.join_faults(&id, &slot).await,
        };

        if let Err(error) = self.start_node(&id, &slot).await {
            self.undo(addition).await;
            return Err(error);
        }

        let url = slot.url.clone();
        let change = MemberChange::Add(id.clone());
        match self.change_members(caller, change).await {
            Ok(()) => Ok(NodeAddress { id, url }),
            Err(error) if error.is_unknown => Err(HostError::OutcomeUnknown(format!(
                "{}; {id} stays up at {url} and may still become a member: \
                see {}, or type {} to undo this",
                error.reason,
                self.command("status"),
                self.command("remove").operand(&id)
            ))),
            Err(error) => {
                self.undo(addition).await;
                Err(error.into())
            }
        }
    }

    /// The name decides the port and the directory. A name for which they are taken fails one `add`, and enters
    /// `unusable`. Later ones skip it, unless it has become free.
    fn create_next_node(&self, unusable: &mut BTreeSet<NodeId>) -> Result<NewNode, HostError> {
        let mut number = self.highest_number.load(Ordering::Relaxed);

        loop {
            number += 1;
            let id = NodeId::nth(number);
            let has_old_directory = self.directory_of(&id).is_some_and(|path| path.exists());

            match self.create_slot(&id) {
                Ok(slot) => {
                    return Ok(NewNode {
                        id,
                        slot,
                        has_old_directory,
                    });
                }
                Err(_) if unusable.contains(&id) => {}
                Err(error) => {
                    unusable.insert(id);
                    return Err(error);
                }
            }
        }
    }

    /// No later node gets this name, so that the events of a removed node do not seem to concern a new one. Returns the
    /// highest number before it.
    fn use_up(&self, id: &NodeId) -> usize {
        let number = node_number(id).expect("an added node has a number");
        self.highest_number.swap(number, Ordering::Relaxed)
    }

    fn create_slot(&self, id: &NodeId) -> Result<Arc<Slot>, HostError> {
        let reserved = reserve_node_port(self.options(), id, self.slots().len());
        let (reserved, address) = reserved.map_err(|error| creation_error(id, error))?;

        let disk = self.new_disk(id, false);
        let disk = disk.map_err(|error| creation_error(id, error))?;
        let clock = self.context.clock.accurate_copy();
        Ok(Arc::new(Slot::new(disk, reserved, address, clock)))
    }

    /// Lists a new node, and extends the active faults to it before it sends its first message. Returns their earlier
    /// links.
    async fn join_faults(&self, id: &NodeId, slot: &Arc<Slot>) -> FaultLinks {
        let _fault_lock = self.core.fault_registry.change_lock.lock().await;
        let earlier = self.core.fault_links();

        self.insert_slot(id, slot.clone());
        self.core.adapt_faults_to_members();
        earlier
    }

    /// Takes back an addition that no log knows of, so that the next `add` gets the same name and port.
    async fn undo(&self, addition: Addition) {
        let id = &addition.id;
        self.end_node(id).await;

        // What a user has aimed at this node meanwhile must not hit the next one.
        let keeps_name = addition.has_old_directory || self.core.is_named_by_fault_or_trigger(id);
        if !keeps_name {
            self.highest_number
                .store(addition.highest_number, Ordering::Relaxed);
            self.disk_faults.lock().remove(id);
        }

        self.write_node_list().or_log("write the list of nodes");
        if addition.has_old_directory {
            self.move_data_aside(id);
        } else {
            self.delete_new_directory(id);
        }

        let _fault_lock = self.core.fault_registry.change_lock.lock().await;
        self.core.remove_faults_of(id);
        self.core.restore_link_faults(&addition.fault_links);
    }

    fn directory_of(&self, id: &NodeId) -> Option<PathBuf> {
        let directory = self.options().data_dir.as_ref()?;
        Some(directory.join(id.as_str()))
    }

    /// Deletes a directory that this `add` has created, and that has no entry of the log.
    fn delete_new_directory(&self, id: &NodeId) {
        if let Some(directory) = self.directory_of(id) {
            fs::remove_file(mark_path(&directory)).or_log("remove the mark of a refused node");
            fs::remove_dir_all(directory).or_log("remove the directory of a refused node");
        }
    }

    async fn start_node(&self, id: &NodeId, slot: &Slot) -> Result<(), HostError> {
        let node_list = self.write_node_list();
        node_list.map_err(|error| creation_error(id, error))?;
        let mut state = slot.state.lock().await;
        let started = self.start(id, slot, &mut state, None).await;
        started.map_err(|error| creation_error(id, error))?;
        if let SlotState::Running(node) = &*state {
            node.start(false).await;
        }
        Ok(())
    }

    /// Removes a node from the members and ends it.
    pub(super) async fn remove_node(&self, caller: &Caller, id: &NodeId) -> Result<(), HostError> {
        self.check_members_can_change()?;
        let _membership_lock = caller.wait_for(self.membership_lock.lock()).await?;
        self.slot(id)?;
        let change = MemberChange::Remove(id.clone());
        let removed = self.change_members(caller, change).await;
        removed.map_err(|error| {
            if error.is_unknown {
                HostError::OutcomeUnknown(format!(
                    "{}; {id} may have been removed: see {}, or type {} to try again",
                    error.reason,
                    self.command("status"),
                    self.command("remove").operand(id)
                ))
            } else {
                error.into()
            }
        })?;
        self.retire(id).await;
        self.core.report(Some(id.clone()), Event::Removed);
        Ok(())
    }

    /// Ends a node permanently: frees its port and moves its data aside.
    async fn retire(&self, id: &NodeId) {
        self.end_node(id).await;

        // If this fails, the node starts again with the cluster, but is not a member.
        self.write_node_list().or_log("write the list of nodes");
        self.move_data_aside(id);

        let _fault_lock = self.core.fault_registry.change_lock.lock().await;
        self.core.remove_faults_of(id);
        self.core.adapt_faults_to_members();
    }

    /// Stops a node, and frees its port and its disk.
    async fn end_node(&self, id: &NodeId) {
        let Some(slot) = self.remove_slot(id) else {
            return;
        };
        let _fast_disk = self.suspend_slow_disk(id);
        let state = std::mem::replace(&mut *slot.state.lock().await, SlotState::Gone);
        let disk = match state {
            SlotState::Running(node) => node.kill().await,
            SlotState::Killed(disk, _) => Some(disk),
            SlotState::Gone => None,
        };
        drop(disk);
        self.core.events.record_removal(id);
        self.report_lost_disk(id, None);
    }

    /// Renames the directory of a removed node, so that the node does not start with the cluster again.
    fn move_data_aside(&self, id: &NodeId) {
        if let Some(directory) = &self.options().data_dir {
            // If this fails, the node starts again with the cluster, and a message names its directory.
            meta::set_aside(directory, id, &timestamp().replace(':', ""))
                .or_log("set the data of a node aside");
        }
    }

    /// Transfers leadership to `to`, or to the node that has most data. Returns the new leader.
    pub(super) async fn transfer_to(
        &self,
        caller: &Caller,
        to: Option<NodeId>,
    ) -> Result<NodeId, HostError> {
        if let Some(id) = &to {
            self.slot(id)?;
        }
        let Some((old, slot)) = self.leader().await else {
            return Err(HostError::Refused(NO_LEADER.to_owned()));
        };
        let send = |node: &RunningNode| node.transfer(caller.clone(), to.clone());
        let Some(response) = slot.with_node(send).await else {
            return Err(HostError::Refused(format!("{old} does not lead any more")));
        };
        let leader_timeout =
            (MAX_LEADERLESS_TIMEOUTS * self.options().election_timeout).min(CHANGE_TIMEOUT);
        let Ok(reply) = timeout(leader_timeout, response).await else {
            return Err(HostError::OutcomeUnknown(format!(
                "the leader {old} did not answer within {}, and may still hand over; \
                see {} and {}, or type {} to force an election",
                humantime::format_duration(leader_timeout),
                self.command("status"),
                self.command("faults"),
                self.command("kill").operand(&old)
            )));
        };
        match reply {
            Reply::Completed => {}
            Reply::Unsupported => {
                return Err(HostError::Unsupported(format!(
                    "in mode {}, the node ids decide who leads",
                    self.mode()
                )));
            }
            Reply::Rejected { reason, .. }
            | Reply::Unknown { reason }
            | Reply::Unavailable { reason } => {
                return Err(HostError::Refused(reason));
            }
            _ => {
                return Err(HostError::Refused(format!("{old} does not lead any more")));
            }
        }
        let deadline = Instant::now() + 4 * self.options().election_timeout;
        loop {
            match self.leader().await {
                Some((now, _)) if to.as_ref().map_or(now != old, |to| now == *to) => {
                    return Ok(now);
                }
                _ if Instant::now() > deadline => {
                    let reason = format!("no other node leads yet: see {}", self.command("status"));
                    return Err(HostError::Refused(reason));
                }
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }
}

/// Returns the role and the term of a running node.
pub(super) async fn role_and_term(slot: &Slot) -> Option<(Role, Term)> {
    let role_and_term = |node: &RunningNode| {
        let view = node.view();
        view.read(|view| (view.status.role, view.status.term))
    };
    slot.with_node(role_and_term).await
}
