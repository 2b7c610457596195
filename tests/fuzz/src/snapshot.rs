//! Snapshot files with arbitrary content, and stores restored from snapshots.

use std::convert::Infallible;
use std::io::Cursor;
use std::path::Path;
use std::sync::Arc;

use cluster::internals::base::types::EntryId;
use cluster::internals::replica::disk::frame::{ALL, Frames, frame};
use cluster::internals::replica::disk::snapshot::{read_from, write_to};
use cluster::internals::replica::kv::Store;
use cluster::internals::replica::protocol::log::Log;
use cluster::internals::replica::protocol::{Entry, Snapshot};

use super::draw::Draw;
use super::make;

/// The first byte decides whether the rest is a file, the contents of frames, or the commands of a store.
pub fn run(data: &[u8]) {
    let Some((kind, rest)) = data.split_first() else {
        return;
    };
    match kind % 3 {
        0 => check_file(rest),
        1 => check_frames(rest),
        _ => check_restored_store(&mut Draw::new(rest)),
    }
}

fn read(bytes: &[u8]) -> Option<Snapshot> {
    let (file, length) = (Cursor::new(bytes), bytes.len() as u64);
    read_from(Frames::of(Path::new("snapshot"), file, length, ALL)).ok()
}

pub fn bytes(snapshot: &Snapshot) -> Vec<u8> {
    let mut bytes = Vec::new();
    let written: Result<(), Infallible> = write_to(snapshot, |part| {
        bytes.extend(part);
        Ok(())
    });
    written.expect("writing to memory cannot fail");
    bytes
}

/// Checks that a snapshot which can be read is the same after writing and reading it again.
fn check_file(file: &[u8]) {
    let Some(snapshot) = read(file) else {
        return;
    };
    assert!(read(&bytes(&snapshot)).is_some_and(|again| again == snapshot));
    // A log that starts from this snapshot must be usable.
    let log = Log::after(&snapshot);
    assert_eq!(log.last(), snapshot.last);
    assert!(log.contains(snapshot.last.as_ref()));
    assert_consistent(&snapshot.store);
}

/// Puts arbitrary bytes into frames with correct checksums: a header, two frames of items, and the end.
fn check_frames(bytes: &[u8]) {
    let mut draw = Draw::new(bytes);
    let (head, first) = (draw.long(), draw.long());
    let parts = [head, first, draw.rest(), &[]];
    let parts = parts
        .iter()
        .enumerate()
        .filter(|(number, part)| *number == 3 || !part.is_empty());
    check_file(&parts.flat_map(|(_, part)| frame(part)).collect::<Vec<u8>>());
}

fn assert_consistent(store: &Store) {
    let sum = store
        .iter()
        .map(|(key, versioned)| key.as_str().len() + versioned.value.as_str().len());
    assert_eq!(store.bytes(), sum.sum::<usize>());
    assert_eq!(store.keys().count(), store.len());
    let items = store.snapshot_items_after(None).count();
    assert_eq!(items, store.items());
}

/// Checks that a store restored from a snapshot stays equal to the original under the same commands.
fn check_restored_store(draw: &mut Draw) {
    let (mut first, mut second) = (Store::default(), None::<Store>);
    let mut log = Log::default();
    for index in 1..200 {
        if draw.is_empty() {
            break;
        }
        if draw.byte() >= 230 {
            second = Some(copy(&first, &log));
        }
        let id = EntryId {
            index,
            term: 1,
            leader: make::node(draw),
            incarnation: 1,
        };
        let command = make::command(draw);
        let applied = first.apply(&id, &command);
        if let Some(second) = &mut second {
            assert_eq!(second.apply(&id, &command), applied);
        }
        log.push(Entry { id, command });
    }
    assert_consistent(&first);
    if let Some(second) = second {
        assert_consistent(&second);
        assert!(first == second, "the stores differ: {first:#?} {second:#?}");
    }
}

fn copy(store: &Store, log: &Log) -> Store {
    let last = log.last_index();
    let snapshot = Snapshot {
        last: log.last(),
        history: Arc::clone(log.history()),
        members: log.members_upto(last).cloned(),
        store: store.clone(),
    };
    let read = read(&bytes(&snapshot)).expect("a written snapshot can be read");
    assert!(read == snapshot);
    read.store
}
