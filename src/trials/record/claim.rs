//! What a run can be asked to show.

/// The subject of one entry in a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Claim {
    // The parts of a promise.
    LinearizableReads,
    /// Sequential consistency, read-your-writes or monotonic reads.
    OrderOfReads,
    /// Each value that was read had been written.
    WrittenValues,
    /// After the faults, each node returns the same value of each key.
    FinalReads,
    LostWrites,
    /// Where a mode may lose writes, its nodes report them.
    ReportedLosses,
    OverwrittenWrites,
    OneLeader,
    Convergence,
    Availability,
    /// What the simulator checks inside the nodes.
    Invariants,

    // What the test must have achieved for a promise to be tested.
    /// No traffic has bypassed the faults.
    Reach,
    Faults,
    Failover,
    /// Not only the final reads have tested the promise.
    ReadsDuringFaults,
    /// Enough operations were answered.
    Workload,
    /// The writes went from node to node over the network.
    Replication,
    /// The cluster could be observed at the end.
    FinalState,
    /// The run has met the harm of the rules that the cluster lacks.
    MissingRules,
    /// The user's command has met the faults.
    CommandRequests,
    /// Connections fail during a cut, as on a real network.
    Connecting,
    /// A failure in the shared network was in doubt, so the record is that of a second run.
    FirstRun,

    // What the user demands besides.
    Command,
    MinAvailability,
    /// The step in this line goes as written.
    Step(usize),
    /// The schedule that begins in this line happens.
    Schedule(usize),
    /// The promise is violated, or writes are lost, as the file says.
    ExpectedVerdict,
    /// A point of a sweep or a crash test, a check of a grading, or one of several input files.
    Part,
    /// The points or checks that a pass needs were tried.
    Coverage,
    /// The checker could do its work, and write its files.
    Execution,
    /// The run was not interrupted. Only an interrupted run has this entry.
    Completion,
}

impl Claim {
    /// Returns the name in a report and in the JSON.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Claim::LinearizableReads => "linearizable reads",
            Claim::OrderOfReads => "order of reads",
            Claim::WrittenValues => "written values",
            Claim::FinalReads => "final reads",
            Claim::LostWrites => "lost writes",
            Claim::ReportedLosses => "reports of losses",
            Claim::OverwrittenWrites => "overwritten writes",
            Claim::OneLeader => "one leader",
            Claim::Convergence => "convergence",
            Claim::Availability => "availability",
            Claim::Invariants => "invariants",
            Claim::Reach => "reach of the faults",
            Claim::Faults => "faults",
            Claim::Failover => "failover",
            Claim::ReadsDuringFaults => "reads during faults",
            Claim::Workload => "workload",
            Claim::Replication => "replication",
            Claim::FinalState => "final state",
            Claim::MissingRules => "missing rules",
            Claim::CommandRequests => "requests of the command",
            Claim::Connecting => "failures to connect",
            Claim::FirstRun => "first run",
            Claim::Command => "success of the command",
            Claim::MinAvailability => "share of answers",
            Claim::Step(_) => "step",
            Claim::Schedule(_) => "schedule",
            Claim::ExpectedVerdict => "expected verdict",
            Claim::Part => "part",
            Claim::Coverage => "coverage",
            Claim::Execution => "execution",
            Claim::Completion => "completion",
        }
    }

    pub(super) fn line(self) -> Option<usize> {
        match self {
            Claim::Step(line) | Claim::Schedule(line) => Some(line),
            _ => None,
        }
    }

    /// Whether the claim is a part of a promise.
    pub(crate) fn is_guarantee(self) -> bool {
        matches!(
            self,
            Claim::LinearizableReads
                | Claim::OrderOfReads
                | Claim::WrittenValues
                | Claim::FinalReads
                | Claim::LostWrites
                | Claim::ReportedLosses
                | Claim::OverwrittenWrites
                | Claim::OneLeader
                | Claim::Convergence
                | Claim::Availability
                | Claim::Invariants
        )
    }

    /// Whether the claim is about the course of the run, so that the verdict on the promise does not depend on it.
    pub(crate) fn is_expectation(self) -> bool {
        matches!(
            self,
            Claim::Step(_) | Claim::Schedule(_) | Claim::ExpectedVerdict | Claim::Completion
        )
    }
}
