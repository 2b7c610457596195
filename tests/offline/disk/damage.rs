//! Damaged synced data is rejected and never mistaken for an interrupted write. Directories of older versions can be
//! opened. Compaction writes no more than the workload did.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use cluster::internals::base::types::{DiskId, EntryId, Index, NodeId};
use cluster::internals::base::value::{Key, Value};
use cluster::internals::replica::disk::codec::{LogRecord, Writer};
use cluster::internals::replica::disk::files::FileDisk;
use cluster::internals::replica::disk::frame::frame;
use cluster::internals::replica::disk::io::Io;
use cluster::internals::replica::disk::meta::{Meta, read_meta};
use cluster::internals::replica::disk::{Disk, snapshot};
use cluster::internals::replica::kv::{Command, Store};
use cluster::internals::replica::protocol::log::Log;
use cluster::internals::replica::protocol::{Entry, HardState, Snapshot, WalOp};

use super::crashes::{DiskContents, contents, meta, open};
use super::{Folder, folder};

pub(super) fn entry(index: Index, size: usize) -> Entry {
    let id = EntryId {
        index,
        term: 1,
        leader: NodeId::nth(1),
        incarnation: 7,
    };
    let key = Key::new(&format!("k{}", index % 3));
    let command = Command::put(key, Value::string(&"v".repeat(size)));
    Entry { id, command }
}

/// A store and its log after applying some entries.
#[derive(Default)]
pub(super) struct Applied {
    log: Log,
    store: Store,
}

impl Applied {
    fn apply(&mut self, entry: Entry) {
        self.store.apply(&entry.id, &entry.command);
        self.log.push(entry);
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot {
            last: self.log.last(),
            history: self.log.history().clone(),
            members: None,
            store: self.store.clone(),
        }
    }

    pub(super) fn compact(&self) -> WalOp {
        WalOp::Compact {
            snapshot: Box::new(self.snapshot()),
            compacted: self.log.last().expect("an entry"),
        }
    }
}

/// Applies the entries up to `upto`, each with a value of `size` bytes.
pub(super) fn applied(upto: Index, size: usize) -> Applied {
    let mut applied = Applied::default();
    (1..=upto).for_each(|index| applied.apply(entry(index, size)));
    applied
}

fn files_in(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = fs::read_dir(directory).unwrap().flatten();
    let files = files.map(|file| (file.path(), fs::read(file.path()).unwrap()));
    files.collect()
}

/// Returns the files of a node, in its directory and beside it, by their paths in the data directory.
pub(super) fn files_of_node(folder: &Folder) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = files_in(folder.path());
    let mark = folder.data.path().join("node-1.synced");
    files.extend(fs::read(&mark).ok().map(|content| (mark, content)));
    let relative = |path: PathBuf| path.strip_prefix(folder.data.path()).unwrap().to_owned();
    files
        .into_iter()
        .map(|(path, content)| (relative(path), content))
        .collect()
}

/// Creates a disk with a snapshot and two logs after it, closed as at the end of a process.
fn used_disk() -> (Folder, DiskContents) {
    let folder = folder();
    let (mut files, _) = open(folder.path(), Io::default()).unwrap();
    let append = |indices: std::ops::RangeInclusive<Index>| {
        WalOp::Append(indices.map(|index| entry(index, 5)).collect())
    };
    files.write(&[append(1..=2)]).unwrap();
    files.write(&[applied(2, 5).compact()]).unwrap();
    files.wait_for_background();
    files.write(&[append(3..=4)]).unwrap();
    // Entry 4 is not applied, so its log stays beside the next one.
    files.write(&[applied(3, 5).compact()]).unwrap();
    files.write(&[append(5..=5)]).unwrap();
    files.write(&[append(6..=6)]).unwrap();
    drop(files);
    let names: Vec<String> = files_in(folder.path())
        .keys()
        .map(|path| path.file_name().unwrap().to_string_lossy().into_owned())
        .collect();
    let logs = ["log-000000000001", "log-000000000002"];
    assert_eq!(
        names,
        [
            &["lock"],
            &logs[..],
            &["meta.json", "snapshot-000000000001"]
        ]
        .concat()
    );
    let found = contents(&open(folder.path(), Io::default()).unwrap().1);
    (folder, found)
}

/// Opens a copy of `files` in which the file `changed` contains `bytes`. Returns whether it was rejected. Checks that a
/// rejected disk is not modified, and that an accepted one has the contents `expected`.
fn is_rejected(
    files: &BTreeMap<PathBuf, Vec<u8>>,
    changed: &Path,
    bytes: &[u8],
    expected: &DiskContents,
) -> bool {
    let folder = folder();
    for (path, content) in files {
        let content = if path == changed { bytes } else { content };
        fs::write(folder.data.path().join(path), content).unwrap();
    }
    let before = files_of_node(&folder);
    match open(folder.path(), Io::default()) {
        Ok((_, found)) => {
            assert_eq!(contents(&found), *expected, "{}", changed.display());
            false
        }
        Err(error) => {
            let message = error.to_string();
            assert!(
                message.contains(&*folder.path().to_string_lossy()),
                "{message}"
            );
            assert_eq!(
                files_of_node(&folder),
                before,
                "{message}: a file was changed"
            );
            true
        }
    }
}

#[test]
fn file_cut_at_any_position_is_rejected_unless_it_is_optional() {
    let (folder, expected) = used_disk();
    let files = files_of_node(&folder);
    for (path, content) in &files {
        let is_required = !path.ends_with("node-1.synced");
        for length in 0..content.len() {
            let is_rejected = is_rejected(&files, path, &content[..length], &expected);
            assert_eq!(is_rejected, is_required, "{}, {length}", path.display());
        }
    }
}

#[test]
fn file_with_any_changed_byte_is_rejected_unless_it_is_optional() {
    let (folder, expected) = used_disk();
    let files = files_of_node(&folder);
    for (path, content) in &files {
        let is_required = !path.ends_with("node-1.synced");
        for at in 0..content.len() {
            let mut damaged = content.clone();
            damaged[at] ^= 1 << (at % 8);
            let is_rejected = is_rejected(&files, path, &damaged, &expected);
            assert_eq!(is_rejected, is_required, "{}, byte {at}", path.display());
        }
    }
}

#[test]
fn missing_log_is_detected_even_if_it_was_the_only_one() {
    let folder = folder();
    let (mut files, _) = open(folder.path(), Io::default()).unwrap();
    files.write(&[WalOp::Append(vec![entry(1, 5)])]).unwrap();
    drop(files);
    fs::remove_file(folder.path().join("log-000000000000")).unwrap();
    let error = open(folder.path(), Io::default()).unwrap_err().to_string();
    assert!(error.contains("log-000000000000"), "{error}");
    assert!(error.contains("it is missing"), "{error}");
}

#[test]
fn directory_without_its_logs_is_rejected_even_if_no_mark_says_what_was_synced() {
    let (folder, _) = used_disk();
    fs::remove_file(folder.data.path().join("node-1.synced")).unwrap();
    let is_data = |path: &PathBuf| {
        let name = path.file_name().unwrap().to_string_lossy();
        name.starts_with("log-") || name.starts_with("snapshot-")
    };
    let data: Vec<PathBuf> = files_in(folder.path())
        .into_keys()
        .filter(is_data)
        .collect();
    for path in &data {
        fs::write(path, "").unwrap();
    }
    let error = open(folder.path(), Io::default()).unwrap_err().to_string();
    assert!(error.contains("is damaged"), "{error}");
    for path in &data {
        fs::remove_file(path).unwrap();
    }
    let error = open(folder.path(), Io::default()).unwrap_err().to_string();
    assert!(error.contains("it is missing"), "{error}");
    // The only log lost its content.
    fs::write(folder.path().join("log-000000000000"), "").unwrap();
    let error = open(folder.path(), Io::default()).unwrap_err().to_string();
    assert!(error.contains("it is empty"), "{error}");
}

#[test]
fn older_copy_of_a_directory_is_rejected() {
    let folder = folder();
    let restore = |copy: &BTreeMap<PathBuf, Vec<u8>>| {
        fs::remove_dir_all(folder.path()).unwrap();
        fs::create_dir(folder.path()).unwrap();
        for (path, content) in copy {
            fs::write(path, content).unwrap();
        }
        open(folder.path(), Io::default())
    };
    let error = |copy| restore(copy).unwrap_err().to_string();
    let (mut files, _) = open(folder.path(), Io::default()).unwrap();
    files.write(&[WalOp::Append(vec![entry(1, 5)])]).unwrap();
    let first = files_in(folder.path());
    let append = |index| WalOp::Append(vec![entry(index, 5)]);
    files.write(&[append(2)]).unwrap();
    let second = files_in(folder.path());
    drop(files);
    let shorter = error(&first);
    assert!(shorter.contains("had been synced"), "{shorter}");
    let (mut files, _) = restore(&second).unwrap();
    files.write(&[applied(2, 5).compact(), append(3)]).unwrap();
    files.wait_for_background();
    drop(files);
    let without_last_log = error(&second);
    assert!(
        without_last_log.contains("log-000000000001"),
        "{without_last_log}"
    );
    // The node starts without its directory, and later the user puts the directory back.
    fs::remove_dir_all(folder.path()).unwrap();
    let new = Meta {
        disk_id: DiskId(8),
        ..meta()
    };
    let files = FileDisk::open(folder.path(), new, Io::default());
    assert_eq!(files.unwrap().recover().unwrap().disk_id, DiskId(8));
    let replaced = error(&second);
    assert!(replaced.contains("is an old copy"), "{replaced}");
}

#[test]
fn large_batch_is_split_into_frames_and_read_back() {
    const MIB: usize = 1 << 20;
    let folder = folder();
    let (mut files, _) = open(folder.path(), Io::default()).unwrap();
    let sizes = [5 * MIB, 5 * MIB, 5 * MIB, 5 * MIB, 32 * MIB, 5];
    let entries = sizes.into_iter().zip(1..);
    let entries: Vec<Entry> = entries.map(|(size, index)| entry(index, size)).collect();
    files.write(&[WalOp::Append(entries.clone())]).unwrap();
    drop(files);
    let log = fs::read(folder.path().join("log-000000000000")).unwrap();
    let mut frames = Vec::new();
    let mut rest = &log[..];
    while let Some((length, _)) = rest.split_first_chunk::<4>() {
        let length = u32::from_le_bytes(*length) as usize;
        frames.push(length / MIB);
        rest = &rest[12 + length..];
    }
    // The head of the log, then frames of about 16 MiB; the entry of 32 MiB has a frame of its own.
    assert_eq!(frames, [0, 20, 32, 0]);
    assert_eq!(
        open(folder.path(), Io::default()).unwrap().1.entries,
        entries
    );
}

#[test]
fn compaction_writes_no_more_than_the_workload_with_unapplied_entries() {
    const SIZE: usize = 100_000;
    const UNAPPLIED: u64 = 30;
    let folder = folder();
    let (mut files, _) = open(folder.path(), Io::default()).unwrap();
    // The greatest length of each file. Files only grow, so this is what was written.
    let mut written: BTreeMap<PathBuf, u64> = BTreeMap::new();
    let mut applied = Applied::default();
    for index in 1..=200 {
        files
            .write(&[WalOp::Append(vec![entry(index, SIZE)])])
            .unwrap();
        if index > UNAPPLIED {
            applied.apply(entry(index - UNAPPLIED, SIZE));
            files.write(&[applied.compact()]).unwrap();
        }
        files.wait_for_background();
        for file in fs::read_dir(folder.path()).unwrap().flatten() {
            let length = file.metadata().unwrap().len();
            let longest = written.entry(file.path()).or_default();
            *longest = length.max(*longest);
        }
    }
    let entries = 200 * SIZE as u64;
    let all: u64 = written.values().sum();
    assert!(all < 5 * entries, "{all} bytes for {entries}");
    // Compaction also frees space.
    let remaining: u64 = files_in(folder.path())
        .values()
        .map(|f| f.len() as u64)
        .sum();
    assert!(
        remaining < 2 * (UNAPPLIED + 3) * SIZE as u64,
        "{remaining} bytes"
    );
    drop(files);
    let (_, found) = open(folder.path(), Io::default()).unwrap();
    assert_eq!(contents(&found).last, Some(entry(200, SIZE).id));
}

#[test]
fn truncated_entries_do_not_return_from_an_older_log() {
    let folder = folder();
    let (mut files, _) = open(folder.path(), Io::default()).unwrap();
    let append = |indices: std::ops::RangeInclusive<Index>| {
        WalOp::Append(indices.map(|index| entry(index, 5)).collect())
    };
    let mut applied = applied(1, 5);
    for entries in [append(1..=2), append(3..=6)] {
        files.write(&[entries, applied.compact()]).unwrap();
    }
    // Another leader replaces the last three entries by one, which is applied.
    let mut other = entry(4, 5);
    other.id.term = 2;
    files.write(&[WalOp::Append(vec![other.clone()])]).unwrap();
    for entry in [entry(2, 5), entry(3, 5), other.clone()] {
        applied.apply(entry);
    }
    files.write(&[applied.compact()]).unwrap();
    drop(files);
    // The snapshot replaces the first log. The second log still contains entries 5 and 6.
    assert!(folder.path().join("snapshot-000000000001").exists());
    assert!(folder.path().join("log-000000000001").exists());
    let (_, found) = open(folder.path(), Io::default()).unwrap();
    assert_eq!(contents(&found).last, Some(other.id));
}

#[test]
fn directory_of_format_1_can_be_opened_and_written() {
    let folder = folder();
    // Written by the last version with this format: 15 writes to six keys, a snapshot every five, a delete, `kill -9`.
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/offline/disk/format-1");
    for (path, content) in files_in(&fixture) {
        fs::write(folder.path().join(path.file_name().unwrap()), content).unwrap();
    }
    let open = || {
        let mut files = FileDisk::open(folder.path(), meta(), Io::default()).unwrap();
        let found = files.recover().unwrap();
        (files, found)
    };
    let (mut files, found) = open();
    assert_eq!(found.disk_id, DiskId(6_985_883_107_589_871));
    assert_eq!((found.hard_state.term, found.commit), (1, 16));
    let store = &found.snapshot.store;
    let keys: Vec<&str> = store.keys().map(Key::as_str).collect();
    assert_eq!(keys, ["k1", "k2", "k3", "k4", "k5", "k0"]);
    let last: Vec<Index> = found.entries.iter().map(|entry| entry.id.index).collect();
    assert_eq!(last, [17]);
    files.write(&[WalOp::Append(vec![entry(18, 5)])]).unwrap();
    drop(files);
    assert_eq!(read_meta(folder.path()).unwrap().unwrap().format, 2);
    assert_eq!(open().1.entries.len(), 2);
}

#[test]
fn log_of_format_1_that_overlaps_its_snapshot_can_be_opened() {
    let folder = folder();
    let old = Meta {
        format: 1,
        ..meta()
    };
    let json = serde_json::to_vec_pretty(&old).unwrap();
    fs::write(folder.path().join("meta.json"), json).unwrap();
    let mut head = Writer::default();
    let hard_state = HardState {
        term: 4,
        vote: None,
    };
    head.log_record(&LogRecord::HardState(hard_state.clone()));
    head.log_record(&LogRecord::Recovering(false));
    head.log_record(&LogRecord::Commit(3));
    head.log_record(&LogRecord::Append(
        (4..=9).map(|index| entry(index, 5)).collect(),
    ));
    let log = folder.path().join("log-000000000001");
    let whole = frame(&head.0);
    // The last write was interrupted. This format has no file `synced` that could contradict.
    fs::write(&log, [&whole[..], &whole[..20]].concat()).unwrap();
    let path = folder.path().join("snapshot-000000000001");
    snapshot::write(&Io::default(), &path, &applied(3, 5).snapshot()).unwrap();
    let (_, found) = open(folder.path(), Io::default()).unwrap();
    assert_eq!((found.entries.len(), found.commit), (6, 3));
    assert_eq!(found.hard_state, hard_state);
}

#[test]
fn entries_applied_in_an_earlier_mode_stay_committed_after_a_change_of_mode() {
    let lowest_id = Meta {
        mode: "lowest-id + async".to_owned(),
        ..meta()
    };
    for operations in 0.. {
        let folder = folder();
        let mut files = FileDisk::open(folder.path(), lowest_id.clone(), Io::default()).unwrap();
        files.recover().unwrap();
        files
            .write(&[WalOp::Append(
                (1..=3).map(|index| entry(index, 5)).collect(),
            )])
            .unwrap();
        drop(files);
        // The first start in raft mode may crash; the second completes the change.
        let done = open(folder.path(), Io::failing_after(operations)).is_ok();
        let (_, found) = open(folder.path(), Io::default()).unwrap();
        assert_eq!(found.commit, 3, "operation {operations}");
        if done {
            assert!(operations > 5, "{operations}");
            return;
        }
    }
}

#[test]
fn node_that_lost_its_disk_does_not_vote_after_a_crash_in_its_first_start() {
    let lost = Meta {
        recovering: true,
        ..meta()
    };
    for operations in 0.. {
        let folder = folder();
        let files = FileDisk::open(folder.path(), lost.clone(), Io::failing_after(operations));
        let done = files.and_then(|mut files| files.recover()).is_ok();
        let has_meta = folder.path().join("meta.json").exists();
        let (_, found) = open(folder.path(), Io::default()).unwrap();
        assert_eq!(found.recovering, has_meta, "operation {operations}");
        if done {
            assert!(operations > 0, "no start crashed");
            assert!(found.recovering, "the node may vote");
            return;
        }
    }
}

#[test]
fn last_commit_is_known_after_a_normal_exit() {
    let folder = folder();
    let (mut files, _) = open(folder.path(), Io::default()).unwrap();
    files.write(&[WalOp::Append(vec![entry(1, 5)])]).unwrap();
    // This record needs no sync, so it waits for the next one that does.
    let commit = WalOp::Commit {
        index: 1,
        must_sync: false,
    };
    files.write(&[commit]).unwrap();
    drop(files);
    let (_, found) = open(folder.path(), Io::default()).unwrap();
    assert_eq!(found.commit, 1);
}

#[test]
fn directory_of_another_cluster_is_rejected_and_one_without_identity_adopts_it() {
    let folder = folder();
    let of = |cluster| {
        let meta = Meta { cluster, ..meta() };
        FileDisk::open(folder.path(), meta, Io::default())?.recover()
    };
    assert_eq!(of(None).unwrap().cluster, None);
    assert_eq!(
        of(Some(5)).unwrap().cluster.map(|cluster| cluster.id),
        Some(5)
    );
    assert_eq!(of(None).unwrap().cluster.map(|cluster| cluster.id), Some(5));
    let error = of(Some(6)).unwrap_err().to_string();
    assert!(error.contains("another cluster (5, not 6)"), "{error}");
}
