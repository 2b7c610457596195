//! The zeros at the end of a busy log change nothing that a node reads.

use std::fs;

use cluster::internals::base::types::Index;
use cluster::internals::replica::disk::Disk;
use cluster::internals::replica::disk::files::FileDisk;
use cluster::internals::replica::disk::io::Io;
use cluster::internals::replica::protocol::WalOp;

use super::crashes::{contents, open};
use super::damage::{applied, entry, files_of_node};
use super::{Folder, folder};

const FIRST_LOG: &str = "log-000000000000";
const VALUE_BYTES: usize = 1000;
const ENTRIES: Index = 100;

fn append(disk: &mut FileDisk, index: Index) {
    let entries = vec![entry(index, VALUE_BYTES)];
    disk.write(&[WalOp::Append(entries)]).unwrap();
}

fn has_zeros(folder: &Folder) -> bool {
    let log = fs::read(folder.path().join(FIRST_LOG)).unwrap();
    log.ends_with(&[0; 1000])
}

fn busy_disk() -> (Folder, FileDisk) {
    let folder = folder();
    let (mut disk, _) = open(folder.path(), Io::default()).unwrap();
    for index in 1..=ENTRIES {
        append(&mut disk, index);
    }

    assert!(has_zeros(&folder));
    (folder, disk)
}

/// Returns the files that a crash of the process would leave.
fn after_crash(folder: &Folder) -> Folder {
    let copy = super::folder();
    for (path, content) in files_of_node(folder) {
        fs::write(copy.data.path().join(path), content).unwrap();
    }
    copy
}

fn last_index(folder: &Folder) -> Index {
    let (_, found) = open(folder.path(), Io::default()).unwrap();
    contents(&found).last.unwrap().index
}

#[test]
fn log_goes_on_after_a_crash() {
    let (folder, _disk) = busy_disk();
    let crashed = after_crash(&folder);

    let (mut disk, _) = open(crashed.path(), Io::default()).unwrap();
    append(&mut disk, ENTRIES + 1);
    append(&mut disk, ENTRIES + 2);

    assert_eq!(last_index(&after_crash(&crashed)), ENTRIES + 2);
}

#[test]
fn damage_to_the_last_synced_frame_is_rejected() {
    let (folder, _disk) = busy_disk();
    let crashed = after_crash(&folder);

    let path = crashed.path().join(FIRST_LOG);
    let mut log = fs::read(&path).unwrap();
    let in_last_value = log.iter().rposition(|byte| *byte != 0).unwrap() - VALUE_BYTES / 2;
    log[in_last_value..].fill(0);
    fs::write(path, log).unwrap();

    let error = open(crashed.path(), Io::default()).unwrap_err().to_string();
    assert!(error.contains("had been synced"), "{error}");
}

#[test]
fn log_that_another_one_follows_has_no_zeros() {
    let (folder, mut disk) = busy_disk();

    // The last entry is not applied, so its log stays beside the next one.
    let compact = applied(ENTRIES - 1, VALUE_BYTES).compact();
    disk.write(&[compact]).unwrap();
    append(&mut disk, ENTRIES + 1);

    assert!(!has_zeros(&folder));
    assert_eq!(last_index(&after_crash(&folder)), ENTRIES + 1);
}

#[test]
fn closed_disk_has_no_zeros() {
    let (folder, disk) = busy_disk();

    drop(disk);

    assert!(!has_zeros(&folder));
    assert_eq!(last_index(&folder), ENTRIES);
}

#[test]
fn torn_write_is_cut_off() {
    let (folder, mut disk) = busy_disk();

    assert!(disk.tear().unwrap());
    disk.recover().unwrap();
    append(&mut disk, ENTRIES + 1);

    assert_eq!(last_index(&after_crash(&folder)), ENTRIES + 1);
}
