//! The faults and the branches of the protocol that runs should exercise.
//!
//! A search that finds no violation proves little if, say, no vote was ever refused in it. So each line of the table
//! below names one such case, its text for `sim --stats`, and the modes and faults with which it must be expected.
//! `sim --resume` saves the counts in the order of the table.

use crate::base::types::{Election, Mode, Replication};
use crate::model::plan::FaultKind;

/// Defines [`Coverage`] from lines of the form `Variant "text" reach;`.
macro_rules! coverage {
    ($($name:ident $text:literal $reach:expr;)*) => {
        /// Something that a run should exercise.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Coverage { $($name,)* }

        impl Coverage {
            pub const ALL: &'static [Coverage] = &[$(Coverage::$name,)*];

            pub fn text(self) -> &'static str {
                match self { $(Coverage::$name => $text,)* }
            }

            /// In which modes and with which faults it can happen.
            fn reach(self) -> Reach {
                match self { $(Coverage::$name => $reach,)* }
            }
        }
    };
}

/// When a case must be expected. It needs one of the listed faults, or no fault if the list is empty.
#[derive(Debug, Clone, Copy)]
enum Reach {
    Always,
    /// In all modes.
    With(&'static [FaultKind]),
    /// In linearizable modes.
    Raft(&'static [FaultKind]),
    /// In modes where votes depend on the log.
    Votes(&'static [FaultKind]),
    /// In modes where clients wait for a commit.
    Commits(&'static [FaultKind]),
    /// In modes where acknowledged writes can be lost.
    Lossy(&'static [FaultKind]),
    /// With the election `lowest-id`.
    LowestId(&'static [FaultKind]),
    /// Too seldom to be expected.
    Rare,
}

use FaultKind::*;
use Reach::*;

const ANY_OUTAGE: &[FaultKind] = &[Crash, Partition, Pause, Drop];

coverage! {
    Killed "a node killed" With(&[Crash]);
    PowerCut "a power cut" With(&[Crash]);
    TornWrite "a write interrupted by a power cut" With(&[Crash]);
    DiskLost "a damaged disk replaced" With(&[Disk]);
    SyncFailed "a sync that failed" With(&[Disk]);
    DiskSlow "a slow disk" With(&[Disk]);
    Paused "a paused node" With(&[Pause]);
    Resumed "a node that noticed its pause" With(&[Pause]);
    Skewed "a clock at the wrong speed" With(&[Skew]);
    Jumped "a clock that jumped" With(&[Skew]);
    Partitioned "a partition" With(&[Partition]);
    Isolated "a node cut off" With(&[Partition]);
    CutOneWay "a node cut off one way" With(&[Partition]);
    Cut "a message lost to a cut" With(&[Partition]);
    Dropped "a message lost by chance" With(&[Drop]);
    Delayed "a message delayed" With(&[Delay, Reorder]);
    Duplicated "a duplicated message" With(&[Duplicate]);
    MemberAdded "a member added" Raft(&[Membership]);
    MemberRemoved "a member removed" Raft(&[Membership]);
    MemberRefused "a change of members refused" Raft(&[Membership]);
    Transferred "leadership handed over" Raft(&[Membership]);
    TransferRefused "a transfer that failed" Raft(&[Membership]);
    PortRefused "a message to a closed port" With(&[Crash]);
    Election "an election" With(ANY_OUTAGE);
    Leader "a leader" Always;
    SteppedDown "a leader that stepped down" With(&[Partition, Pause]);
    NoQuorum "a leader that heard no majority" Raft(&[Partition]);
    SplitVote "a split vote" Votes(ANY_OUTAGE);
    VoteGranted "a vote given" Votes(ANY_OUTAGE);
    VoteRefused "a vote refused" Votes(ANY_OUTAGE);
    PreVoteGranted "a pre-vote given" Votes(ANY_OUTAGE);
    PreVoteRefused "a pre-vote refused" Votes(ANY_OUTAGE);
    Waited "a node that waited for a better leader" LowestId(ANY_OUTAGE);
    StaleHeartbeat "a heartbeat of an outdated leader" With(&[Partition, Pause]);
    StaleAppend "an append of an outdated leader" With(&[Partition, Pause]);
    StaleSnapshot "a snapshot of an outdated leader" Rare;
    Mismatch "an append that did not match the log" With(ANY_OUTAGE);
    Truncated "truncated entries" Commits(&[Partition, Crash, Pause]);
    SnapshotSent "a snapshot sent" With(ANY_OUTAGE);
    SnapshotInPieces "a snapshot in several pieces" With(ANY_OUTAGE);
    SnapshotInstalled "a snapshot installed" With(ANY_OUTAGE);
    SnapshotOverDiverged "a snapshot over a log of another history" With(ANY_OUTAGE);
    Lost "acknowledged or applied writes lost, and reported" Lossy(ANY_OUTAGE);
    Restored "a node recovered from the loss of its disk" With(&[Disk]);
    StaleRead "a stale read" With(ANY_OUTAGE);
    NotLeader "a request refused by a node that does not lead" With(ANY_OUTAGE);
    OutcomeUnknown "a write with an unknown outcome" Commits(ANY_OUTAGE);
    Unavailable "a read refused" Raft(ANY_OUTAGE);
    Readable "a linearizable read" Raft(&[]);
    Unmet "a condition that did not hold" Always;
    NoSuchKey "a delete of what was not there" Always;
    NamedRepeat "a write retried with its idempotency key" With(&[Crash, Pause]);
    ClientTimeout "a client without an answer" With(&[Pause]);
}

impl Coverage {
    /// Whether enough runs of `mode` with these faults should cover it.
    pub(crate) fn is_expected(self, mode: Mode, faults: &[FaultKind]) -> bool {
        let any = |kinds: &[FaultKind]| {
            kinds.is_empty() || kinds.iter().any(|kind| faults.contains(kind))
        };
        let is_raft = mode.election == Election::Raft;
        let is_lossy = !mode.is_linearizable() && mode.replication != Replication::Sync;

        match self.reach() {
            Always => true,
            With(kinds) => any(kinds),
            Raft(kinds) => mode.is_linearizable() && any(kinds),
            Votes(kinds) => is_raft && any(kinds),
            Commits(kinds) => mode.waits_for_commit() && any(kinds),
            Lossy(kinds) => is_lossy && any(kinds),
            LowestId(kinds) => mode.election == Election::LowestId && any(kinds),
            Rare => false,
        }
    }
}
