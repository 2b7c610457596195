//! Snapshot files: a frame with a header, frames of keys, and an empty frame at the end.

use std::io::{Read, Seek};
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::types::{EntryId, Members};
use crate::replica::disk::DiskError;
use crate::replica::disk::codec::{Reader, Writer};
use crate::replica::disk::frame::{ALL, Frames, Next, frame};
use crate::replica::disk::io::Io;
use crate::replica::kv::Store;
use crate::replica::protocol::log::is_history_of;
use crate::replica::protocol::{LeaderEpoch, Snapshot};

/// The approximate size of a frame of keys, in bytes.
const FRAME: usize = 256 << 10;

/// The number of bytes after which a snapshot is synced. A sync of the log waits for all data written to the device
/// before it: up to 208 ms for a snapshot of 300 MB written at once, and 15 to 34 ms with these smaller steps.
const SYNC_EVERY: usize = 1 << 20;

#[derive(Serialize, Deserialize)]
struct Head {
    last: Option<EntryId>,
    history: Vec<LeaderEpoch>,
    members: Option<Members>,
    keys: usize,
    sessions: usize,
}

/// Writes `snapshot` to `path`. The file has another name until it is complete and synced, so that `path` is never
/// incomplete.
pub fn write(io: &Io, path: &Path, snapshot: &Snapshot) -> Result<(), DiskError> {
    let partial = path.with_extension("part");
    let mut file = io.create(&partial)?;
    let mut unsynced = 0;
    write_to(snapshot, |bytes| {
        io.write(&mut file, &partial, bytes)?;
        unsynced += bytes.len();
        if unsynced < SYNC_EVERY {
            return Ok(());
        }
        unsynced = 0;
        io.sync(&file, &partial)
    })?;
    io.sync(&file, &partial)?;
    io.rename(&partial, path)?;
    match path.parent() {
        Some(directory) => io.sync_directory(directory),
        None => Ok(()),
    }
}

/// Passes the bytes of a snapshot's file to `write` in parts, so that the whole file is never in memory.
pub fn write_to<E>(
    snapshot: &Snapshot,
    mut write: impl FnMut(&[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let head = Head {
        last: snapshot.last.clone(),
        history: snapshot.history.to_vec(),
        members: snapshot.members.clone(),
        keys: snapshot.store.len(),
        sessions: snapshot.store.sessions(),
    };
    let head = serde_json::to_vec(&head).expect("what is stored is always JSON");
    let mut buffer = frame(&head);
    let mut items = Writer::default();
    for item in snapshot.store.snapshot_items_after(None) {
        items.snapshot_item(&item);
        if items.0.len() >= FRAME {
            buffer.extend(frame(&items.0));
            items.0.clear();
            write(&buffer)?;
            buffer.clear();
        }
    }
    if !items.0.is_empty() {
        buffer.extend(frame(&items.0));
    }
    // An empty frame marks the end.
    buffer.extend(frame(&[]));
    write(&buffer)
}

pub(crate) fn read(path: &Path) -> Result<Snapshot, DiskError> {
    read_from(Frames::open(path, ALL)?)
}

pub fn read_from<F: Read + Seek>(mut frames: Frames<F>) -> Result<Snapshot, DiskError> {
    let Next::Frame(head, _) = frames.read_next()? else {
        return Err(frames.damaged("it is empty"));
    };
    let Ok(head) = serde_json::from_slice::<Head>(&head) else {
        return Err(frames.damaged("its header cannot be read"));
    };
    if !is_history_of(&head.history, head.last.as_ref()) {
        return Err(frames.damaged("its history does not match its last entry"));
    }
    let mut store = Store::default();
    let mut leader = None;
    loop {
        match frames.read_next()? {
            Next::Frame(content, _) if content.is_empty() => break,
            Next::Frame(content, _) => {
                let mut reader = Reader::new(&content, leader.take());
                while !reader.is_empty() {
                    let item = reader.snapshot_item();
                    if !item.is_ok_and(|item| store.restore(item)) {
                        return Err(frames.damaged("a key cannot be read"));
                    }
                }
                leader = reader.leader();
            }
            Next::End | Next::Torn(_) => return Err(frames.damaged("its end is missing")),
        }
    }
    if (store.len(), store.sessions()) != (head.keys, head.sessions) {
        return Err(frames.damaged("keys are missing"));
    }
    Ok(Snapshot {
        last: head.last,
        history: Arc::new(head.history),
        members: head.members,
        store,
    })
}
