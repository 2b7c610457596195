//! Files with correct checksums and impossible content, written by another program or by hand. A node does not start
//! with them, and the error names the file.

use std::fs;
use std::path::Path;

use cluster::internals::base::types::{DiskId, EntryId, NodeId, TERM_LIMIT};
use cluster::internals::replica::disk::codec::{LogRecord, Writer};
use cluster::internals::replica::disk::files::FileDisk;
use cluster::internals::replica::disk::frame::frame;
use cluster::internals::replica::disk::io::Io;
use cluster::internals::replica::disk::meta::{FORMAT, Meta, sealed};
use cluster::internals::replica::disk::{Disk, snapshot};
use cluster::internals::replica::kv::{Command, Store};
use cluster::internals::replica::protocol::{Entry, HardState, LeaderEpoch, Snapshot, WalOp};

use super::{Folder, folder};

fn meta(disk_id: u64) -> Meta {
    Meta {
        format: FORMAT,
        id: NodeId::nth(1),
        members: vec![NodeId::nth(1)],
        disk_id: DiskId(disk_id),
        mode: "raft + quorum".to_owned(),
        recovering: false,
        cluster: None,
        has_all_voters: false,
        wiping: false,
    }
}

/// Returns the error of starting a node in `directory`.
fn recovery_error(directory: &Path) -> String {
    let files = FileDisk::open(directory, meta(7), Io::default());
    let found = files.and_then(|mut files| files.recover());
    found.expect_err("the files were accepted").to_string()
}

/// Creates a disk that was used once.
fn used_disk() -> Folder {
    let folder = folder();
    let mut files = FileDisk::open(folder.path(), meta(7), Io::default()).unwrap();
    files.recover().unwrap();
    folder
}

fn id(index: u64, term: u64) -> EntryId {
    EntryId {
        index,
        term,
        leader: NodeId::nth(1),
        incarnation: 7,
    }
}

fn log_error(record: &LogRecord) -> String {
    let folder = used_disk();
    let mut writer = Writer::default();
    writer.log_record(record);
    fs::write(folder.path().join("log-000000000000"), frame(&writer.0)).unwrap();
    recovery_error(folder.path())
}

fn entries_error(ids: &[EntryId]) -> String {
    let entry = |id: &EntryId| Entry {
        id: id.clone(),
        command: Command::Noop,
    };
    log_error(&LogRecord::Append(ids.iter().map(entry).collect()))
}

#[test]
fn log_with_entries_that_are_not_consecutive_is_rejected() {
    for ids in [
        vec![id(1, 1), id(3, 1)],
        vec![id(1, 1), id(1, 1)],
        vec![id(0, 1), id(1, 1)],
        vec![id(1, u64::MAX)],
        vec![id(u64::MAX, 1)],
    ] {
        let error = entries_error(&ids);
        assert!(
            error.contains("log-000000000000 is damaged at byte "),
            "{error}"
        );
        assert!(error.contains("are not consecutive"), "{error}");
    }
    let error = entries_error(&[id(2, 1)]);
    assert!(
        error.contains("entries before these are missing"),
        "{error}"
    );
}

#[test]
fn log_with_a_term_at_the_limit_is_rejected() {
    let (term, vote) = (TERM_LIMIT, None);
    let error = log_error(&LogRecord::HardState(HardState { term, vote }));
    assert!(error.contains("its term is too large"), "{error}");
}

#[test]
fn snapshot_whose_history_does_not_match_its_last_entry_is_rejected() {
    let epoch = |first, term| LeaderEpoch {
        first,
        term,
        leader: NodeId::nth(1),
        incarnation: 7,
    };
    let histories = [
        vec![],
        vec![epoch(1, 2)],
        vec![epoch(4, 1), epoch(1, 1)],
        vec![epoch(0, 1)],
        vec![epoch(1, u64::MAX), epoch(2, 1)],
    ];
    for history in histories {
        let folder = used_disk();
        let forged = Snapshot {
            last: Some(id(5, 1)),
            history: history.into(),
            members: None,
            store: Store::default(),
        };
        let path = folder.path().join("snapshot-000000000000");
        snapshot::write(&Io::default(), &path, &forged).unwrap();
        let error = recovery_error(folder.path());
        assert!(
            error.contains("snapshot-000000000000 is damaged"),
            "{error}"
        );
        assert!(error.contains("does not match its last entry"), "{error}");
    }
}

#[test]
fn directory_with_logs_but_without_metadata_is_rejected() {
    let folder = used_disk();
    fs::remove_file(folder.path().join("meta.json")).unwrap();
    let error = recovery_error(folder.path());
    assert!(error.contains("meta.json is damaged"), "{error}");
    assert!(error.contains("it is missing"), "{error}");
}

#[test]
fn metadata_with_an_impossible_disk_id_is_rejected() {
    let folder = folder();
    fs::write(folder.path().join("meta.json"), sealed(&meta(u64::MAX))).unwrap();
    let error = recovery_error(folder.path());
    assert!(error.contains("its disk id is too large"), "{error}");
}

fn append(index: u64) -> [WalOp; 1] {
    let (id, command) = (id(index, 1), Command::Noop);
    [WalOp::Append(vec![Entry { id, command }])]
}

#[test]
fn moved_disk_accepts_no_writes_and_does_not_touch_its_replacement() {
    let folder = folder();
    let [directory, away] = ["node-1", "away"].map(|name| folder.path().join(name));
    let mut files = FileDisk::open(&directory, meta(7), Io::default()).unwrap();
    files.recover().unwrap();
    files.write(&append(1)).unwrap();
    fs::rename(&directory, &away).unwrap();
    let error = files
        .write(&append(2))
        .expect_err("the directory was moved")
        .to_string();
    assert!(error.contains("deleted or moved away"), "{error}");
    // Another copy of the directory takes its place. Its log is longer than the synced part of this disk's log.
    fs::create_dir(&directory).unwrap();
    let log = directory.join("log-000000000000");
    fs::copy(away.join("meta.json"), directory.join("meta.json")).unwrap();
    fs::write(&log, [7; 9000]).unwrap();
    files
        .write(&append(2))
        .expect_err("it is not the same disk");
    files.recover().expect_err("it is not the same disk");
    assert_eq!(fs::metadata(&log).unwrap().len(), 9000);
}

#[test]
fn disk_whose_files_were_deleted_is_not_a_new_disk() {
    let folder = folder();
    let mut files = FileDisk::open(folder.path(), meta(7), Io::default()).unwrap();
    files.recover().unwrap();
    files.write(&append(1)).unwrap();
    for file in fs::read_dir(folder.path()).unwrap() {
        fs::remove_file(file.unwrap().path()).unwrap();
    }
    for _ in 0..2 {
        files.recover().expect_err("the files were deleted");
    }
}
