//! Disks with arbitrary files: a node either refuses to start and says why, or it starts, writes, and finds its state
//! again after a restart.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use cluster::internals::base::types::{Config, DiskId, EntryId, Mode, NodeId, Time, index_of};
use cluster::internals::replica::disk::codec::{LogRecord, Writer};
use cluster::internals::replica::disk::files::FileDisk;
use cluster::internals::replica::disk::frame::frame;
use cluster::internals::replica::disk::io::Io;
use cluster::internals::replica::disk::meta::{FORMAT, Meta, scan_data_directory, sealed};
use cluster::internals::replica::disk::{Disk, DiskError};
use cluster::internals::replica::kv::Store;
use cluster::internals::replica::protocol::log::Log;
use cluster::internals::replica::protocol::{
    DurableState, HardState, Input, Node, RequestId, Snapshot, WriteOp,
};

use super::draw::Draw;
use super::make;
use super::peer::mode;
use super::snapshot::bytes;

pub fn run(data: &[u8]) {
    static RUNS: AtomicUsize = AtomicUsize::new(0);
    let shared = Path::new("/dev/shm");
    let parent = match shared.is_dir() {
        true => shared.to_owned(),
        false => std::env::temp_dir(),
    };
    let run = RUNS.fetch_add(1, Ordering::Relaxed);
    let parent = parent.join(format!("cluster-fuzz-{}-{run}", std::process::id()));
    let directory = parent.join("node-1");
    fs::create_dir_all(&directory).expect("a directory");
    let mut draw = Draw::new(data);
    let mode = mode(draw.below(9));
    fill(&mut draw, &parent, &directory, mode);
    // Scanned before the node writes its own files.
    drop(scan_data_directory(&parent).map_err(|error| error.to_string()));
    check_node_on_disk(&mut draw, &directory, mode);
    fs::remove_dir_all(&parent).expect("the directory belongs to this test");
}

fn fresh(mode: Mode) -> Meta {
    Meta {
        format: FORMAT,
        id: NodeId::nth(1),
        members: vec![NodeId::nth(1)],
        disk_id: DiskId(1),
        mode: mode.to_string(),
        recovering: false,
        cluster: None,
        has_all_voters: false,
        wiping: false,
    }
}

fn fill(draw: &mut Draw, parent: &Path, directory: &Path, mode: Mode) {
    let write = |path: PathBuf, bytes: &[u8]| fs::write(path, bytes).expect("a file");
    match draw.byte() {
        0..=79 => {}
        80..=199 => {
            let stored_mode = super::peer::mode(draw.below(9));
            let stored_mode = if draw.chance() { stored_mode } else { mode };
            let meta = Meta {
                disk_id: DiskId(make::incarnation(draw)),
                recovering: draw.chance(),
                has_all_voters: false,
                wiping: false,
                ..fresh(stored_mode)
            };
            write(directory.join("meta.json"), &sealed(&meta));
        }
        200..=239 => write(directory.join("meta.json"), draw.long()),
        240.. => write(parent.join("nodes.json"), draw.long()),
    }
    let mut next = 0;
    for _ in 0..draw.below(4) {
        let number = draw.below(4);
        let (name, content) = match draw.chance() {
            true => ("log", log(draw, &mut next)),
            false => ("snapshot", snapshot(draw)),
        };
        write(directory.join(format!("{name}-{number:012}")), &content);
    }
}

/// Returns a log file: frames of records, and sometimes arbitrary bytes.
fn log(draw: &mut Draw, next: &mut u64) -> Vec<u8> {
    let mut file = Vec::new();
    for _ in 0..draw.below(4) {
        file.extend(match draw.byte() {
            0..=199 => frame(&records(draw, next)),
            200..=239 => frame(draw.long()),
            240.. => draw.bytes(40).to_vec(),
        });
    }
    file
}

fn records(draw: &mut Draw, next: &mut u64) -> Vec<u8> {
    let mut writer = Writer::default();
    for _ in 0..draw.below(4) {
        writer.log_record(&match draw.byte() % 8 {
            0 => LogRecord::HardState(HardState {
                term: draw.number(),
                vote: make::some(draw, make::node),
            }),
            1 => LogRecord::Commit(draw.number()),
            2 => LogRecord::Recovering(draw.chance()),
            3 => LogRecord::PreviousLogLength(draw.number()),
            _ => {
                let prev = if draw.byte() < 200 {
                    *next
                } else {
                    draw.number()
                };
                let entries = make::entries(draw, prev);
                *next = entries.last().map_or(*next, |entry| entry.id.index);
                LogRecord::Append(entries)
            }
        });
    }
    writer.0
}

fn snapshot(draw: &mut Draw) -> Vec<u8> {
    match draw.byte() {
        0..=119 => {
            let (mut store, mut log) = (Store::default(), Log::default());
            for entry in make::entries(draw, 0).into_iter().zip(1..) {
                let (mut entry, index) = entry;
                entry.id.index = index;
                store.apply(&entry.id, &entry.command);
                log.push(entry);
            }
            bytes(&Snapshot {
                last: log.last(),
                history: log.history().clone(),
                members: log.members_upto(log.last_index()).cloned(),
                store,
            })
        }
        120..=199 => {
            let mut store = Store::default();
            for item in make::several(draw, 3, make::snapshot_item) {
                store.restore(item);
            }
            bytes(&Snapshot {
                last: make::some(draw, make::id),
                history: make::several(draw, 3, make::leader_epoch).into(),
                members: make::some(draw, make::members),
                store,
            })
        }
        200.. => {
            let parts = [draw.long(), draw.long(), &[]];
            parts.iter().flat_map(|part| frame(part)).collect()
        }
    }
}

fn open(directory: &Path, mode: Mode) -> Result<(FileDisk, DurableState), DiskError> {
    let mut files = FileDisk::open(directory, fresh(mode), Io::default())?;
    let found = files.recover()?;
    Ok((files, found))
}

fn check_node_on_disk(draw: &mut Draw, directory: &Path, mode: Mode) {
    let (files, found) = match open(directory, mode) {
        Ok(opened) => opened,
        Err(error) => {
            assert!(error.to_string().contains(&*directory.to_string_lossy()));
            return;
        }
    };
    drop(files);
    let (mut files, again) = open(directory, mode).expect("it was opened before");
    assert_same_state(&found, &again, mode);
    let config = Config {
        mode,
        log_window: 2,
        ..Config::new(NodeId::nth(1), vec![NodeId::nth(1)])
    };
    let mut node = Node::new(config.clone(), again, 7);
    let mut now = Time::ZERO;
    step(
        &mut node,
        &mut files,
        now,
        Input::Start { new_cluster: true },
    );
    for request in 0..4 {
        if let Some(due) = node.next_deadline() {
            now = now.max(due);
        }
        step(&mut node, &mut files, now, Input::Tick);
        let change = match draw.byte() % 4 {
            0 => WriteOp::Delete,
            _ => WriteOp::Put(make::value(draw)),
        };
        let write = Input::Write {
            request: RequestId(request),
            key: make::key(draw),
            change,
            preconditions: make::preconditions(draw),
        };
        step(&mut node, &mut files, now, write);
        now = now + Duration::from_millis(draw.number());
    }
    drop(files);
    let (files, found) = open(directory, mode).expect("this program wrote it");
    assert_state_recovered(&node, &Node::new(config, found, 7), now);
    drop(files);
    check_cut_log(draw, directory, mode);
}

/// Checks that a log without its end is rejected. All of it was synced, so this cannot be an interrupted write.
fn check_cut_log(draw: &mut Draw, directory: &Path, mode: Mode) {
    let files = fs::read_dir(directory).expect("a directory").flatten();
    let is_log = |path: &PathBuf| path.to_string_lossy().contains("/log-");
    // Only the last log is checked: earlier ones may have a format that does not record their length.
    let last = files.map(|file| file.path()).filter(is_log).max();
    let path = last.expect("a log");
    let whole = fs::read(&path).expect("a log");
    let length = draw.number() as usize % whole.len();
    fs::write(&path, &whole[..length]).expect("the log is writable");
    let error = open(directory, mode).expect_err("a cut log was accepted");
    assert!(error.to_string().contains("is damaged at byte "), "{error}");
}

fn step(node: &mut Node, files: &mut FileDisk, now: Time, input: Input) {
    let output = node.step(now, input);
    files.write(&output.persist).expect("the disk is not full");
}

fn assert_same_state(a: &DurableState, b: &DurableState, mode: Mode) {
    assert_eq!(
        (a.disk_id, &a.hard_state, a.recovering),
        (b.disk_id, &b.hard_state, b.recovering)
    );
    assert!(a.snapshot == b.snapshot);
    assert_eq!((&a.compacted, &a.entries), (&b.compacted, &b.entries));
    // After the first start in a mode that applies entries at once, the whole log counts as committed.
    let last = index_of(b.compacted.as_ref()) + b.entries.len() as u64;
    let commit = if mode.waits_for_commit() {
        a.commit
    } else {
        last
    };
    assert_eq!(b.commit, commit);
    assert_consistent(a);
}

/// Checks what a node relies on.
fn assert_consistent(state: &DurableState) {
    let base = index_of(state.compacted.as_ref());
    let ids: Vec<&EntryId> = state.entries.iter().map(|entry| &entry.id).collect();
    for (id, index) in ids.iter().zip(base + 1..) {
        assert_eq!(id.index, index, "entries are not consecutive");
    }
    assert!(state.commit <= base + state.entries.len() as u64);
}

/// Checks that the node `second`, started from the disk of `first`, has the state that `first` persisted.
fn assert_state_recovered(first: &Node, second: &Node, now: Time) {
    let (a, b) = (first.status(now), second.status(now));
    assert_eq!(
        (a.term, a.vote, a.recovering),
        (b.term, b.vote, b.recovering)
    );
    assert_eq!((&a.last, a.incarnation), (&b.last, b.incarnation));
    // The commit index need not be synced, so the second node may have to learn it again.
    assert!(b.applied <= a.applied);
    if a.applied == b.applied {
        assert!(first.store() == second.store());
    }
}
