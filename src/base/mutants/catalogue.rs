//! The deliberate bugs, in two lists.
//!
//! The first tells what is wrong, which property that breaks, in which modes, and which project had the bug. Properties
//! are named as in figure 3 of the Raft paper. *Liveness* means that progress stops, is late, or needs too many
//! elections.
//!
//! The authors of the second list did not know what the simulator checks. So the share that it finds shows how well it
//! finds unexpected bugs. No mutant is removed because it was found, or because it was not. Each has a case in
//! `tests/offline/sim/planted/main.rs` that shows its wrong behaviour.

/// The flags of `cluster sim` that select the modes of a mutant, one string for each mode.
type Flags = &'static [&'static str];

const RAFT: Flags = &["--raft"];
const RAFT_WITHOUT_PRE_VOTE: Flags = &["--raft --no-pre-vote"];
const RAFT_WITH_FOUR_NODES: Flags = &["--raft --nodes 4"];
const RAFT_SYNC: Flags = &["--election raft --replication sync"];
const LOWEST_ID: Flags = &[
    "--election lowest-id --replication async",
    "--election lowest-id --replication quorum",
];
const BULLY: Flags = &[
    "--election bully --replication async",
    "--election bully --replication quorum",
];
const VOTED: Flags = &["--raft", "--election bully --replication quorum"];
const REPORTING: Flags = &[
    "--election lowest-id --replication async",
    "--election bully --replication async",
    "--election raft --replication async",
];
const ANY: Flags = &["--raft", "--election lowest-id --replication async"];

macro_rules! mutants {
    (@flags) => { &[] };
    (@flags $flags:ident) => { $flags };
    ($($(#[$doc:meta])+ $mutant:ident = $name:literal $(breaks $property:literal in $flags:ident)?;)+) => {
        /// A deliberate bug. The variants say what is wrong.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum Mutant {
            $($(#[$doc])+ $(#[doc = concat!("\n\nBreaks ", $property, ".")])? $mutant,)+
        }

        impl Mutant {
            pub const ALL: &[Mutant] = &[$(Mutant::$mutant),+];

            /// The name that the environment variable `PLANTED` takes.
            pub fn name(self) -> &'static str {
                match self {
                    $(Mutant::$mutant => $name),+
                }
            }

            /// Returns the flags of `cluster sim` with which tests look for the mutant, one string for each mode. Empty
            /// for those of the second list, which are tried in all modes.
            pub fn flags(self) -> Flags {
                match self {
                    $(Mutant::$mutant => mutants!(@flags $($flags)?)),+
                }
            }
        }
    };
}

mutants! {
    // Elections.

    /// A vote is not persisted: after a restart the node votes again in the same term (akka-raft#62).
    VoteNotPersisted = "vote-not-persisted" breaks "election safety" in VOTED;
    /// A higher term is not persisted: after a restart the node takes part in an older term.
    TermNotPersisted = "term-not-persisted" breaks "election safety" in ANY;
    /// A node sends its vote before the vote is on disk.
    BallotUnsynced = "ballot-unsynced" breaks "election safety" in VOTED;
    /// A node votes for two candidates in one term.
    TwoVotesInATerm = "two-votes-in-a-term" breaks "election safety" in VOTED;
    /// A leader or candidate that steps down forgets that it voted for itself in that term (hazelcast#16643).
    SteppingDownClearsVote = "stepping-down-clears-vote" breaks "election safety" in RAFT;
    /// A vote that arrives twice counts twice (coyote-samples#8).
    RepeatedVoteCounts = "repeated-vote-counts" breaks "election safety" in RAFT;
    /// A vote of an earlier term counts in this one (akka-raft#47).
    StaleVoteCounts = "stale-vote-counts" breaks "election safety" in RAFT;
    /// A late response to a pre-vote counts as a vote (canonical/raft#196).
    PreVoteCountsAsVote = "pre-vote-counts-as-vote" breaks "election safety" in RAFT;
    /// A node votes for a candidate with a shorter log if the last terms are equal.
    VotesForShorterLog = "votes-for-shorter-log" breaks "leader completeness" in RAFT;
    /// Voters compare the lengths of logs, not their last terms (Raft, §5.4.1).
    VoteComparesLength = "vote-compares-length" breaks "leader completeness" in RAFT;
    /// A leader that sees a higher term adopts it and continues to lead.
    LeadsAfterHigherTerm = "leads-after-higher-term" breaks "election safety" in RAFT;
    /// A follower accepts messages of a leader whose term is over.
    StaleLeaderObeyed = "stale-leader-obeyed" breaks "leader completeness" in RAFT;
    /// A leadership transfer does not wait until the new leader has all entries, and voters ignore its log.
    TransferWithoutCatchUp = "transfer-without-catch-up" breaks "leader completeness" in RAFT;
    /// A voter that lost its disk votes as if it were a new node.
    WipedVoterVotes = "wiped-voter-votes" breaks "leader completeness" in RAFT;
    /// A voter that refuses a vote resets its election timeout, so that a candidate that cannot win delays those that
    /// can. With pre-votes, such a candidate never asks for votes.
    RefusedVoteResetsTimer = "refused-vote-resets-timer" breaks "liveness" in RAFT_WITHOUT_PRE_VOTE;
    /// A voter that grants a pre-vote resets its election timeout (hashicorp/raft#609).
    GrantedPreVoteResetsTimer = "granted-pre-vote-resets-timer" breaks "liveness" in RAFT;
    /// A pre-vote changes the voter's term, which deposes leaders.
    PreVoteChangesTerm = "pre-vote-changes-term" breaks "liveness" in RAFT;
    /// A voter grants a pre-vote to a candidate whose log is too old to win (NuRaft#134).
    PreVoteIgnoresLog = "pre-vote-ignores-log" breaks "liveness" in RAFT;
    /// A node that returns starts an election at once, so it takes over if the response of the leader is late.
    RevivedLowerIdTakesOver = "revived-lower-id-takes-over" breaks "liveness" in LOWEST_ID;
    /// Two leaders of one term do not step down when they meet, and their followers do not change sides.
    EqualTermsUnresolved = "equal-terms-unresolved" breaks "liveness" in LOWEST_ID;
    /// The highest reachable id leads without the votes of a majority.
    BullyLeadsWithoutMajority = "bully-leads-without-majority" breaks "election safety" in BULLY;

    // The log and commits.

    /// A leader commits an entry of an older term as soon as a majority holds it (Raft, figure 8; logcabin#44).
    OldTermCommits = "old-term-commits" breaks "leader completeness" in RAFT;
    /// A leader counts entries as stored when it has sent them.
    SentCountsAsStored = "sent-counts-as-stored" breaks "leader completeness" in RAFT;
    /// A follower commits up to the leader's commit index without comparing its own log.
    CommitBeyondMatch = "commit-beyond-match" breaks "state-machine safety" in RAFT;
    /// A follower does not compare the log position of an empty append, and commits unchecked entries (copycat#265,
    /// scylladb#9965).
    EmptyAppendUnchecked = "empty-append-unchecked" breaks "state-machine safety" in RAFT;
    /// A follower rewrites entries that it already has and truncates those after them: a late, shorter append removes
    /// acknowledged entries (akka-raft#66).
    MatchingEntriesTruncated = "matching-entries-truncated" breaks "leader completeness" in RAFT;
    /// A follower truncates its log after an append that contains nothing new.
    DuplicateTruncates = "duplicate-truncates" breaks "leader completeness" in RAFT;
    /// A follower overwrites conflicting entries but keeps the old entries after them (mofa#1151).
    ConflictKeepsTail = "conflict-keeps-tail" breaks "log matching" in RAFT;
    /// A follower takes a compacted previous entry for a conflict and truncates entries that it has not applied
    /// (openraft#511).
    PurgedPrevConflicts = "purged-prev-conflicts" breaks "leader completeness" in RAFT;
    /// A leader does not start its term with a no-op entry, but answers reads as if it had.
    NoNoop = "no-noop" breaks "linearizability" in RAFT;
    /// Only the leader applies a delete (the course chapter's programs).
    DeleteNotReplicated = "delete-not-replicated" breaks "state-machine safety" in ANY;
    /// With `sync`, a write is acknowledged when it is committed, before every voter holds it.
    SyncAnswersEarly = "sync-answers-early" breaks "durability" in RAFT_SYNC;
    /// A deposed leader reports a failure for a write in its log, although another leader may still commit it.
    UnknownCalledFailed = "unknown-called-failed" breaks "linearizability" in RAFT;
    /// A node does not report acknowledged writes that it discards.
    LostUnreported = "lost-unreported" breaks "durability" in REPORTING;

    // Disks.

    /// A follower acknowledges entries before they are on disk.
    AppendUnsynced = "append-unsynced" breaks "leader completeness" in RAFT;
    /// A node does not sync no-op entries, because no client waits for them (yugabyte-db#32875 did not sync empty
    /// appends).
    NoopUnsynced = "noop-unsynced" breaks "leader completeness" in RAFT;
    /// After a failed sync the node trusts the next one (rostam#94). This bug is in the host of the node, not in the
    /// protocol.
    FailedSyncTrusted = "failed-sync-trusted" breaks "leader completeness" in RAFT;
    /// After a restart, committed entries count as applied although they are not (horizontal-scaling-convex#145).
    AppliedFromCommit = "applied-from-commit" breaks "state-machine safety" in RAFT;

    // Snapshots.

    /// A node compacts entries that its snapshot does not contain yet.
    CompactsUnapplied = "compacts-unapplied" breaks "state-machine safety" in RAFT;
    /// A late snapshot replaces a store that is newer.
    LateSnapshotRewinds = "late-snapshot-rewinds" breaks "state-machine safety" in RAFT;
    /// A snapshot lacks the idempotency keys, so that a repeated write is applied again.
    SnapshotForgetsSessions = "snapshot-forgets-sessions" breaks "linearizability" in RAFT;
    /// A snapshot lacks the members, so that the initial members count again.
    SnapshotForgetsMembers = "snapshot-forgets-members" breaks "disjoint majorities" in RAFT;
    /// A snapshot contains the members before the last change (openraft#1808).
    SnapshotKeepsOldMembers = "snapshot-keeps-old-members" breaks "disjoint majorities" in RAFT;
    /// Versions start again after a snapshot, so that a key can have the same version twice.
    VersionRestarts = "version-restarts" breaks "linearizability" in RAFT;

    // Members.

    /// A change of members stays in force after its entry was truncated (rafter#34).
    TruncatedMembersStay = "truncated-members-stay" breaks "election safety" in RAFT;
    /// A leader changes members before it has committed an entry of its term (Ongaro on raft-dev, 2015).
    MembersBeforeOwnCommit = "members-before-own-commit" breaks "disjoint majorities" in RAFT;
    /// A leader starts a change of members before the previous one is committed.
    TwoChangesAtOnce = "two-changes-at-once" breaks "disjoint majorities" in RAFT;
    /// A leader counts majorities over the initial members.
    QuorumOfOldMembers = "quorum-of-old-members" breaks "disjoint majorities" in RAFT;
    /// Half of an even number of voters counts as a majority.
    HalfIsMajority = "half-is-majority" breaks "disjoint majorities" in RAFT_WITH_FOUR_NODES;
    /// A learner's copy counts towards a majority of the voters.
    LearnerCounts = "learner-counts" breaks "leader completeness" in RAFT;
    /// A leader that is being removed counts itself (etcd's confchange_v1_remove_leader).
    RemovedLeaderCounts = "removed-leader-counts" breaks "leader completeness" in RAFT;

    // Reads and repeated writes.

    /// A new leader answers reads before it has committed an entry of its term (etcd#7331).
    ReadBeforeOwnCommit = "read-before-own-commit" breaks "linearizability" in RAFT;
    /// A leader answers reads without asking whether it still leads (d-engine#381).
    ReadWithoutRound = "read-without-round" breaks "linearizability" in RAFT;
    /// A follower answers a read before it has applied the entries up to the read index.
    ReadBeforeApplied = "read-before-applied" breaks "linearizability" in RAFT;
    /// A repeated write with an idempotency key is applied again, so that a compare-and-set fails because of itself
    /// (etcd#18424).
    NamedWriteTwice = "named-write-twice" breaks "linearizability" in RAFT;

    // The second list. Safety of raft.

    /// The leader commits an entry when one copy less than a majority holds it, so that an acknowledged write can be
    /// lost.
    CommitOneCopyEarly = "commit-one-copy-early";
    /// A follower that was sent nothing new confirms its whole log, also the tail that the leader never checked, so
    /// that the leader commits entries without a majority.
    AckNamesWholeLog = "ack-names-whole-log";
    /// A heartbeat names the last entry of the log as committed, so that followers apply entries which can still be
    /// overwritten.
    HeartbeatCommitsEnd = "heartbeat-commits-end";
    /// The answer to a heartbeat that left right before a read confirms that read, so that a deposed leader answers
    /// from an old store.
    ReadRoundInclusive = "read-round-inclusive";
    /// The answers of learners count when a leader confirms reads, so that a leader which is cut off from the voters
    /// answers from an old store.
    LearnerConfirmsReads = "learner-confirms-reads";
    /// A follower takes the leader's late answer to an earlier read index for the answer to its present one, and reads
    /// a store that is too old.
    OldReadAnswerBelieved = "old-read-answer-believed";
    /// The leader answers deletes and conditional writes that would change nothing from its own store, without a
    /// majority, so that a deposed leader reports what is no longer true.
    ObservedBeforeCommit = "observed-before-commit";
    /// A voter whose whole log is compacted takes its log for empty and votes for any candidate, which then overwrites
    /// committed entries.
    SnapshotForgottenInVote = "snapshot-forgotten-in-vote";
    /// A voter that lost its disk may vote again before it has caught up, so that a majority can elect a leader without
    /// the committed entries.
    RestoredBeforeCaughtUp = "restored-before-caught-up";
    /// A follower repeats the number of a heartbeat that it refused, which the present leader takes for the answer to a
    /// message of its own, and confirms reads with it.
    RejectionKeepsSeq = "rejection-keeps-seq";
    /// A restarted node applies one entry more than was committed, and keeps its effect even if a new leader overwrites
    /// the entry.
    RestartAppliesOneMore = "restart-applies-one-more";
    /// A node that restarts from a snapshot goes back to the members that it was configured with, and counts majorities
    /// of the wrong nodes.
    MembersForgottenAtRestart = "members-forgotten-at-restart";
    /// A vote that a leadership transfer asks for is given although the node has voted in this term already, so that a
    /// term can have two leaders.
    TransferredVoteUnchecked = "transferred-vote-unchecked";
    /// The leader compares only the index of a follower's last entry with its own log, not the term, and commits
    /// entries that the follower does not hold.
    MatchComparesIndexOnly = "match-compares-index-only";

    // Liveness, availability, and what must work after healing.

    /// A node that learns of a higher term keeps the vote it gave in the old one, so that after the leader's death the
    /// others refuse each other forever.
    VoteOutlivesTerm = "vote-outlives-term";
    /// A node grants a pre-vote although it hears the leader, so that a node which missed a few heartbeats deposes a
    /// healthy leader.
    PreVoteIgnoresLeader = "pre-vote-ignores-leader";
    /// The random part of the election timeout is drawn in milliseconds and used as nanoseconds, so that nodes start
    /// elections at the same time and split the votes.
    JitterInMillis = "jitter-in-millis";
    /// Each heartbeat adds a whole election timeout to the deadline instead of starting it anew, so that the longer a
    /// leader led, the longer its failover takes.
    DeadlineAccumulates = "deadline-accumulates";
    /// A follower that waits for a read index does not ask again for the reads that arrive meanwhile, so that they get
    /// no answer until another read comes.
    ReadsDuringRequestLost = "reads-during-request-lost";
    /// A learner is promoted only when it has every entry, which under a steady load of writes never happens, so that
    /// no member can be added.
    LearnerMustHaveAll = "learner-must-have-all";
    /// A committed change of members counts as pending until another entry is committed, so that an idle cluster
    /// refuses the next change forever.
    ChangePendingUntilNextWrite = "change-pending-until-next-write";
    /// The leader schedules no heartbeat for a member that joins while it leads, so that the new member never catches
    /// up and cannot be added.
    NewMemberNeverContacted = "new-member-never-contacted";
    /// The leader waits forever for the answer to an append that was lost, so that after healing the follower gets no
    /// more entries.
    LostAppendsStayInFlight = "lost-appends-stay-in-flight";
    /// After each lost message the leader sends the follower its log from the first entry, or a whole snapshot, instead
    /// of what is missing.
    LossResendsWholeLog = "loss-resends-whole-log";
    /// A candidate that is refused because of its old term does not take the higher one over, so that if only its log
    /// is complete, no leader is ever elected.
    RefusedCandidateKeepsTerm = "refused-candidate-keeps-term";
    /// A log whose tail is overwritten still lists the leader of the overwritten entries in its history, so that later
    /// all nodes refuse its snapshots and a follower that needs one never catches up.
    HistoryOutlivesTail = "history-outlives-tail";
    /// The leader compacts the entries behind a snapshot that a follower is still receiving, so that under load the
    /// follower needs one snapshot after another.
    CompactsPastSnapshotUnderWay = "compacts-past-snapshot-under-way";
    /// A node that was paused does not notice it and blames the silence on its leader, so that each pause causes an
    /// election.
    SuspensionUnnoticed = "suspension-unnoticed";
    /// A leader that was removed from the cluster keeps leading after the change is committed.
    RemovedLeaderLeadsOn = "removed-leader-leads-on";
    /// The leader never counts its first round of heartbeats for reads as finished, so that every later read waits for
    /// the next regular heartbeats.
    ReadRoundNeverEnds = "read-round-never-ends";
    /// The limit on how far a term may jump is measured from zero instead of from the node's own term, so that a
    /// cluster stops forever once its term reaches the limit.
    TermJumpFromZero = "term-jump-from-zero";

    // Storage, limits, snapshots, the store, lowest-id, bully and sync.

    /// A new log file does not repeat the term and the vote, so that a node forgets both at its first restart after a
    /// snapshot, and can vote twice in a term.
    BallotLostWithOldLog = "ballot-lost-with-old-log";
    /// When log files are read, an entry that a later record overwrote wins over its successor, so that a restart
    /// brings discarded entries back and loses committed ones.
    OverwrittenTailReturns = "overwritten-tail-returns";
    /// The torn end of a log file is skipped but not cut off, so that what is written behind it is unreadable after the
    /// next restart.
    TornEndStays = "torn-end-stays";
    /// A disk that takes over a leader's older snapshot keeps its higher commit index, so that after a restart the node
    /// applies entries that were never committed.
    OldCommitOutlivesSnapshot = "old-commit-outlives-snapshot";
    /// Between two pieces of a snapshot one item is skipped, so that a follower that catches up lacks some keys.
    SnapshotSkipsAKey = "snapshot-skips-a-key";
    /// The limit on the size of an append is ignored, so that a follower that was away is sent all it lacks in one
    /// message.
    AppendUnbounded = "append-unbounded";
    /// The limit on the log's size in bytes is ignored, so that a few thousand large values fill the memory.
    LogBytesUnbounded = "log-bytes-unbounded";
    /// Overwritten entries still count towards the log's size, so that the log seems too large forever, compacts at
    /// every write, and followers need snapshots.
    TruncatedBytesStillCount = "truncated-bytes-still-count";
    /// A node that discards writes does not report the first of them as lost.
    FirstLostWriteUnreported = "first-lost-write-unreported";
    /// Once the store remembers as many idempotency keys as it may, it forgets the newest instead of the oldest, so
    /// that a repeated write is applied twice.
    KeysBeyondLimitForgotten = "keys-beyond-limit-forgotten";
    /// Two writes of different values under one idempotency key count as the same write, so that the second is
    /// acknowledged and never applied.
    FingerprintWithoutValue = "fingerprint-without-value";
    /// A write whose precondition failed is not remembered under its idempotency key, so that a late repetition of it
    /// is applied after its client was told that it failed.
    UnmetWriteForgotten = "unmet-write-forgotten";
    /// A put of the value that a key already has leaves the key's version as it was, so that the version in the answer
    /// fails the next compare-and-set.
    SameValueKeepsVersion = "same-value-keeps-version";
    /// With sync a voter that the present leader never heard counts as having everything, so that writes are
    /// acknowledged which a dead node lacks.
    SyncSkipsSilentVoter = "sync-skips-silent-voter";
    /// The leader still counts the entries that a follower held before it lost its disk, so that sync acknowledges
    /// writes which the follower no longer has.
    WipedFollowerStillMatched = "wiped-follower-still-matched";
    /// Without votes by log, a second confirmation that was asked for one write with sync also acknowledges the writes
    /// that came after it.
    CopiesConfirmedTooFar = "copies-confirmed-too-far";
    /// With lowest-id a node whose nearest lower neighbour is dead leads at once, without asking the other lower ids,
    /// so that the wrong node leads.
    LowestIdAsksNearestOnly = "lowest-id-asks-nearest-only";
    /// With bully the highest id does not take the leadership back after it returned, as long as the lower leader
    /// lives.
    BullyNeverTakesBack = "bully-never-takes-back";
    /// With bully a candidate waits the write timeout instead of a heartbeat for higher ids that do not answer, so that
    /// failover takes several times as long.
    BullyWaitsForTheDead = "bully-waits-for-the-dead";
}

impl Mutant {
    pub fn from_name(name: &str) -> Option<Mutant> {
        Mutant::ALL
            .iter()
            .copied()
            .find(|mutant| mutant.name() == name)
    }
}
