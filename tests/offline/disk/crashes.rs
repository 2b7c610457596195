//! Simulates a crash at every file operation of a random workload. After recovery, the disk contains exactly the data
//! that was acknowledged. Damaged files are rejected, not repaired.

use std::collections::BTreeMap;
use std::path::Path;

use cluster::internals::base::rng::Rng;
use cluster::internals::base::types::{DiskId, EntryId, Index, NodeId};
use cluster::internals::base::value::{Key, Value};
use cluster::internals::replica::disk::files::FileDisk;
use cluster::internals::replica::disk::io::Io;
use cluster::internals::replica::disk::meta::{FORMAT, Meta, sealed};
use cluster::internals::replica::disk::{Disk, DiskError};
use cluster::internals::replica::kv::{Command, Store};
use cluster::internals::replica::protocol::log::Log;
use cluster::internals::replica::protocol::{DurableState, Entry, HardState, Snapshot, WalOp};

use super::folder;

pub(super) fn meta() -> Meta {
    Meta {
        format: FORMAT,
        id: NodeId::nth(1),
        members: vec![NodeId::nth(1)],
        disk_id: DiskId(7),
        mode: "raft + quorum".to_owned(),
        recovering: false,
        cluster: None,
        has_all_voters: false,
        wiping: false,
    }
}

pub(super) fn open(directory: &Path, io: Io) -> Result<(FileDisk, DurableState), DiskError> {
    let mut files = FileDisk::open(directory, meta(), io)?;
    let found = files.recover()?;
    Ok((files, found))
}

/// The expected content of a disk: all entries from the first one on.
#[derive(Clone, Default)]
struct ExpectedDisk {
    hard_state: HardState,
    recovering: bool,
    entries: Vec<Entry>,
    /// The last entry in a snapshot.
    applied: Index,
}

impl ExpectedDisk {
    fn store(&self, upto: Index) -> Store {
        let mut store = Store::default();
        for entry in self.entries.iter().take(upto as usize) {
            store.apply(&entry.id, &entry.command);
        }
        store
    }

    fn snapshot(&self, upto: Index) -> Snapshot {
        let mut log = Log::default();
        let entries = self.entries.iter().take(upto as usize).cloned();
        entries.for_each(|entry| log.push(entry));
        Snapshot {
            last: log.last(),
            history: log.history().clone(),
            members: None,
            store: self.store(upto),
        }
    }

    /// Returns a random batch of records, and the expected content after it was written.
    fn next(&self, rng: &mut Rng) -> (Vec<WalOp>, ExpectedDisk) {
        let mut next = self.clone();
        let last = self.entries.len() as Index;
        let records = match rng.below(10) {
            0 => {
                next.hard_state.term += 1;
                next.hard_state.vote = (rng.below(2) == 0).then(|| NodeId::nth(2));
                vec![WalOp::HardState(next.hard_state.clone())]
            }
            1 => {
                next.recovering = !self.recovering;
                vec![WalOp::Recovering(next.recovering)]
            }
            2 if last > self.applied + 2 => {
                next.applied = self.applied + 1 + rng.below(last - self.applied);
                let snapshot = self.snapshot(next.applied);
                let compacted = self.entries[next.applied as usize / 2].id.clone();
                vec![WalOp::Compact {
                    snapshot: Box::new(snapshot),
                    compacted,
                }]
            }
            3 => {
                // A snapshot from another node that is ahead of this log.
                let more = 1 + rng.below(3);
                (0..more).for_each(|_| next.push(rng));
                next.applied = next.entries.len() as Index;
                vec![WalOp::InstallSnapshot(Box::new(
                    next.snapshot(next.applied),
                ))]
            }
            4 if last > self.applied => {
                // A new leader replaces entries that were not committed.
                let kept = self.applied + rng.below(last - self.applied);
                next.entries.truncate(kept as usize);
                next.hard_state.term += 1;
                next.push(rng);
                let entries = next.entries[kept as usize..].to_vec();
                vec![
                    WalOp::HardState(next.hard_state.clone()),
                    WalOp::Append(entries),
                ]
            }
            _ => {
                (0..=rng.below(3)).for_each(|_| next.push(rng));
                let entries = next.entries[last as usize..].to_vec();
                let index = last;
                vec![
                    WalOp::Append(entries),
                    WalOp::Commit {
                        index,
                        must_sync: false,
                    },
                ]
            }
        };
        (records, next)
    }

    fn push(&mut self, rng: &mut Rng) {
        let id = EntryId {
            index: self.entries.len() as Index + 1,
            term: self.hard_state.term,
            leader: NodeId::nth(1),
            incarnation: 7,
        };
        let key = Key::new(&format!("k{}", rng.below(4)));
        let command = match rng.below(4) {
            0 => Command::delete(key),
            _ => Command::put(key, Value::string(&"v".repeat(rng.below(200) as usize))),
        };
        self.entries.push(Entry { id, command });
    }
}

/// The content of a disk, whether it is in a snapshot or in the log.
#[derive(Debug, PartialEq)]
pub(super) struct DiskContents {
    hard_state: HardState,
    recovering: bool,
    pub(super) last: Option<EntryId>,
    keys: BTreeMap<String, String>,
}

pub(super) fn contents(state: &DurableState) -> DiskContents {
    let log = Log::recover(state);
    let mut store = state.snapshot.store.clone();
    for entry in &state.entries {
        store.apply(&entry.id, &entry.command);
    }
    DiskContents {
        hard_state: state.hard_state.clone(),
        recovering: state.recovering,
        last: log.last(),
        keys: keys(&store),
    }
}

fn expected_contents(model: &ExpectedDisk) -> DiskContents {
    DiskContents {
        hard_state: model.hard_state.clone(),
        recovering: model.recovering,
        last: model.entries.last().map(|entry| entry.id.clone()),
        keys: keys(&model.store(model.entries.len() as Index)),
    }
}

fn keys(store: &Store) -> BTreeMap<String, String> {
    let pairs = store.iter();
    pairs
        .map(|(key, versioned)| (key.as_str().to_owned(), versioned.value.as_str().to_owned()))
        .collect()
}

/// Writes batches until an operation fails. Returns the possible contents of the disk: with or without the failed
/// batch.
fn write_until_failure(directory: &Path, io: Io, seed: u64) -> Vec<DiskContents> {
    let mut model = ExpectedDisk::default();
    let Ok((mut files, _)) = open(directory, io.clone()) else {
        return vec![expected_contents(&model)];
    };
    let mut rng = Rng::new(seed);
    for _ in 0..40 {
        let (records, next) = model.next(&mut rng);
        if files.write(&records).is_err() {
            return vec![expected_contents(&model), expected_contents(&next)];
        }
        model = next;
        // Waiting for the background thread makes every run fail at the same operation.
        files.wait_for_background();
    }
    vec![expected_contents(&model)]
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn crash_at_any_operation_keeps_exactly_the_acknowledged_data() {
    for seed in 0..6 {
        let mut operations = 0;
        loop {
            let folder = folder();
            let io = Io::failing_after(operations);
            let possible = write_until_failure(folder.path(), io.clone(), seed);
            let (_, found) = open(folder.path(), Io::default())
                .unwrap_or_else(|error| panic!("seed {seed}, operation {operations}: {error}"));
            let found = contents(&found);
            assert!(
                possible.contains(&found),
                "seed {seed}, operation {operations}: {found:?}\nis none of {possible:?}"
            );
            if !io.has_failed() {
                break;
            }
            operations += 1;
        }
        assert!(operations > 50, "only {operations} operations");
    }
}

#[test]
fn after_a_failed_sync_only_earlier_synced_data_remains() {
    let folder = folder();
    let (mut files, _) = open(folder.path(), Io::default()).unwrap();
    let mut model = ExpectedDisk::default();
    model.push(&mut Rng::new(1));
    files
        .write(&[WalOp::Append(model.entries.clone())])
        .unwrap();
    drop(files);

    // With a small number, opening fails; then the write; then its sync.
    let mut failed_writes = 0;
    for operations in 0..60 {
        let io = Io::failing_after(operations);
        let Ok((mut files, _)) = open(folder.path(), io) else {
            continue;
        };
        let mut more = model.clone();
        more.push(&mut Rng::new(2));
        if files
            .write(&[WalOp::Append(more.entries[1..].to_vec())])
            .is_ok()
        {
            assert!(failed_writes > 0, "no write failed");
            return;
        }
        failed_writes += 1;

        assert!(
            files.write(&[WalOp::Recovering(true)]).is_err(),
            "it accepted a write after a failure"
        );
        drop(files);
        let (_, found) = open(folder.path(), Io::default()).unwrap();
        assert_eq!(found.entries.first(), Some(&model.entries[0]));
        assert!(found.entries.len() <= 2 && !found.recovering);
    }
    panic!("no write succeeded");
}

#[test]
fn damage_in_the_middle_of_a_log_is_rejected_with_its_position_and_not_repaired() {
    let folder = folder();
    let (mut files, _) = open(folder.path(), Io::default()).unwrap();
    let mut model = ExpectedDisk::default();
    for seed in 0..5 {
        model.push(&mut Rng::new(seed));
        let entries = model.entries[seed as usize..].to_vec();
        files.write(&[WalOp::Append(entries)]).unwrap();
    }
    drop(files);
    let log = folder.path().join("log-000000000000");
    let mut bytes = std::fs::read(&log).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0x10;
    std::fs::write(&log, &bytes).unwrap();
    let error = open(folder.path(), Io::default()).unwrap_err().to_string();
    assert!(
        error.contains("log-000000000000 is damaged at byte "),
        "{error}"
    );
    assert_eq!(std::fs::read(&log).unwrap(), bytes);
}

#[test]
fn disk_in_use_or_of_a_newer_version_is_rejected() {
    let folder = folder();
    let (files, _) = open(folder.path(), Io::default()).unwrap();
    let second = open(folder.path(), Io::default()).unwrap_err();
    assert!(matches!(second, DiskError::InUse { .. }), "{second}");
    drop(files);
    let path = folder.path().join("meta.json");
    let newer = sealed(&Meta {
        format: 99,
        ..meta()
    });
    std::fs::write(&path, &newer).unwrap();
    let error = open(folder.path(), Io::default()).unwrap_err();
    assert!(
        matches!(error, DiskError::TooNew { format: 99, .. }),
        "{error}"
    );
    assert_eq!(std::fs::read(&path).unwrap(), newer);
}

#[test]
fn commit_index_goes_back_with_an_older_snapshot() {
    let folder = folder();
    let (mut files, _) = open(folder.path(), Io::default()).unwrap();
    let mut model = ExpectedDisk::default();
    (0..9).for_each(|seed| model.push(&mut Rng::new(seed)));
    let commit = |index| WalOp::Commit {
        index,
        must_sync: true,
    };
    files
        .write(&[WalOp::Append(model.entries.clone()), commit(9)])
        .unwrap();
    // With lowest-id and bully, a new leader may have committed less.
    files
        .write(&[WalOp::InstallSnapshot(Box::new(model.snapshot(5)))])
        .unwrap();
    files
        .write(&[WalOp::Append(model.entries[5..].to_vec())])
        .unwrap();
    drop(files);
    let (files, found) = open(folder.path(), Io::default()).unwrap();
    assert_eq!((found.entries.len(), found.commit), (4, 5));
    drop(files);
    assert_eq!(open(folder.path(), Io::default()).unwrap().1.commit, 5);
}

/// Creates a disk with a snapshot of five entries and four more entries in its log.
fn create_disk_with_snapshot(directory: &Path) -> DiskContents {
    let (mut files, _) = open(directory, Io::default()).unwrap();
    let mut model = ExpectedDisk::default();
    (0..9).for_each(|seed| model.push(&mut Rng::new(seed)));
    let snapshot = model.snapshot(5);
    files
        .write(&[WalOp::InstallSnapshot(Box::new(snapshot))])
        .unwrap();
    let rest = model.entries[5..].to_vec();
    files.write(&[WalOp::Append(rest)]).unwrap();
    drop(files);
    contents(&open(directory, Io::default()).unwrap().1)
}

#[test]
fn log_without_its_snapshot_is_rejected() {
    let folder = folder();
    create_disk_with_snapshot(folder.path());
    std::fs::remove_file(folder.path().join("snapshot-000000000001")).unwrap();
    let error = open(folder.path(), Io::default()).unwrap_err().to_string();
    assert!(error.contains("snapshot-000000000001"), "{error}");
    assert!(error.contains("missing"), "{error}");
}

#[test]
fn snapshot_without_its_log_is_rejected() {
    let folder = folder();
    create_disk_with_snapshot(folder.path());
    std::fs::remove_file(folder.path().join("log-000000000001")).unwrap();
    let error = open(folder.path(), Io::default()).unwrap_err().to_string();
    assert!(error.contains("log-000000000001"), "{error}");
}

#[test]
fn interrupted_wipe_leaves_all_data_or_an_empty_disk_that_does_not_vote() {
    let (mut whole, mut empty) = (0, 0);
    for operations in 0.. {
        let folder = folder();
        let before = create_disk_with_snapshot(folder.path());
        let io = Io::failing_after(operations);
        let wiped = open(folder.path(), io).and_then(|(mut files, _)| files.wipe(DiskId(9), true));
        let (files, found) = open(folder.path(), Io::default())
            .unwrap_or_else(|error| panic!("operation {operations}: {error}"));
        drop(files);
        if contents(&found) == before {
            whole += 1;
            assert!(wiped.is_err(), "operation {operations}: nothing was wiped");
        } else {
            empty += 1;
            assert!(
                found.recovering,
                "operation {operations}: the node may vote"
            );
            assert_eq!((found.entries.len(), found.disk_id), (0, DiskId(9)));
            assert!(found.compacted.is_none(), "operation {operations}");
        }
        if wiped.is_ok() {
            break;
        }
    }
    assert!(whole > 2 && empty > 3, "{whole} and {empty}");
}
