//! The operator, who asks the leader to add a member, to remove one, or to hand over. The operator starts a new node
//! before the request, and stops a node once a reply shows that it is no member. A request is never retried.

use crate::model::plan::{AdminOperation, MAX_NODES, NodeIndex, node_id};
use crate::replica::protocol::{MemberChange, Reply};
use crate::sim::clients::Requester;
use crate::sim::replica::{NodeInput, NodeRequest};
use crate::sim::stats::Coverage;
use crate::sim::trace::TraceEventKind;
use crate::sim::world::World;

/// A plan removes no member from a cluster with so many voters. With fewer, a majority needs every single node.
const FEWEST_VOTERS: usize = 3;

impl World {
    /// Sends a request to the leader. Does nothing if no node leads, or if the mode has no such requests.
    pub(in crate::sim) fn operate(&mut self, operation: AdminOperation, target: Option<NodeIndex>) {
        if !self.plan.mode.is_linearizable() {
            return;
        }
        let Some(leader) = self.leader() else {
            return;
        };

        match operation {
            AdminOperation::Add => {
                if let Some(new) = self.start_new_node(leader) {
                    let request = NodeRequest::ChangeMembership(MemberChange::Add(node_id(new)));
                    self.send_admin_request(leader, operation, Some(new), request);
                }
            }
            AdminOperation::Remove => {
                if let Some(member) = target
                    && self.can_spare_a_member(leader)
                {
                    self.request_removal(leader, member);
                }
            }
            AdminOperation::Transfer => {
                // A transfer excuses the change of the leader, as a fault does.
                self.faulty_until = self.faulty_until.max(self.now);

                let request = NodeRequest::TransferLeadership(target.map(node_id));
                self.send_admin_request(leader, operation, target, request);
            }
        }
    }

    pub(in crate::sim) fn request_removal(&mut self, leader: NodeIndex, member: NodeIndex) {
        let request = NodeRequest::ChangeMembership(MemberChange::Remove(node_id(member)));
        self.send_admin_request(leader, AdminOperation::Remove, Some(member), request);
    }

    fn send_admin_request(
        &mut self,
        leader: NodeIndex,
        operation: AdminOperation,
        target: Option<NodeIndex>,
        request: NodeRequest,
    ) {
        self.trace(leader, || TraceEventKind::Operated { operation, target });

        let requester = Requester::Operator {
            operation,
            node_index: target,
        };
        self.deliver_input(leader, NodeInput::Request(requester, request));
    }

    /// Whether the cluster still tolerates a fault after a removal. While a disk is lost, it may not.
    fn can_spare_a_member(&self, leader: NodeIndex) -> bool {
        let has_spare_voter = self
            .running_node(leader)
            .is_some_and(|node| node.members().voters.len() > FEWEST_VOTERS);
        let has_lost_disk = self
            .node_indices()
            .any(|node| !self.replica(node).is_removed && self.disk_is_lost(node));

        has_spare_voter && !has_lost_disk
    }

    /// Starts a node that knows the leader's voters. Returns `None` if the run has the most nodes already.
    fn start_new_node(&mut self, leader: NodeIndex) -> Option<NodeIndex> {
        if self.replicas.len() == MAX_NODES {
            return None;
        }
        let new = self.replicas.len() as NodeIndex;
        let voters = self.running_node(leader)?.members().voters.clone();

        self.extend_link_faults(new);
        self.add_replica(new, voters);
        self.restart(new);
        Some(new)
    }

    /// Handles the reply to an operator; `None`: the connection broke.
    pub(in crate::sim) fn on_operator_reply(
        &mut self,
        operation: AdminOperation,
        target: Option<NodeIndex>,
        reply: Option<Reply>,
    ) {
        self.operator_reply.clone_from(&reply);
        let Some(reply) = reply else {
            return;
        };
        self.trace(target.unwrap_or(0), || TraceEventKind::OperatorAnswered {
            reply: reply.clone(),
        });

        if let Some(coverage) = coverage_of(operation, &reply) {
            self.stats.cover(coverage);
        }
        if let Some(node) = target
            && leaves_target_outside(operation, &reply)
        {
            self.retire(node);
        }
    }

    /// Stops a node that is no member. It never starts again.
    pub(in crate::sim) fn retire(&mut self, node: NodeIndex) {
        self.replica_mut(node).is_removed = true;
        self.kill_process(node);
        self.trace(node, || TraceEventKind::Removed);
    }
}

/// Whether the reply proves that the target is no member: it was removed, or it never entered a log.
fn leaves_target_outside(operation: AdminOperation, reply: &Reply) -> bool {
    match operation {
        AdminOperation::Add => matches!(reply, Reply::Rejected { .. } | Reply::NotLeader { .. }),
        AdminOperation::Remove => *reply == Reply::Completed,
        AdminOperation::Transfer => false,
    }
}

fn coverage_of(operation: AdminOperation, reply: &Reply) -> Option<Coverage> {
    use AdminOperation::{Add, Remove, Transfer};

    match (operation, reply) {
        (Add, Reply::Completed) => Some(Coverage::MemberAdded),
        (Remove, Reply::Completed) => Some(Coverage::MemberRemoved),
        (Add | Remove, Reply::Rejected { .. } | Reply::NotLeader { .. }) => {
            Some(Coverage::MemberRefused)
        }
        (Transfer, Reply::Completed) => Some(Coverage::Transferred),
        (Transfer, Reply::Rejected { .. }) => Some(Coverage::TransferRefused),
        _ => None,
    }
}
