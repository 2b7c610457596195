//! Frames, and the records in them.

use std::io::Cursor;
use std::path::Path;

use cluster::internals::replica::disk::codec::{LogRecord, Reader, Writer};
use cluster::internals::replica::disk::frame::{ALL, Frames, HEAD, Next, frame};
use cluster::internals::replica::kv::SnapshotItem;
use cluster::internals::replica::protocol::HardState;

use super::draw::Draw;
use super::make;

/// The first byte selects how the rest is used.
pub fn run(data: &[u8]) {
    let Some((kind, rest)) = data.split_first() else {
        return;
    };
    match kind % 5 {
        0 => check_frames(rest),
        1 => check_damaged_frames(rest),
        2 => check_log_records(rest),
        3 => check_snapshot_items(rest),
        _ => check_generated_records(&mut Draw::new(rest)),
    }
}

/// Returns the contents of the frames, and whether the last one was complete.
fn read(bytes: &[u8], may_be_torn: bool) -> Option<(Vec<Vec<u8>>, bool)> {
    let length = bytes.len() as u64;
    // A file that is empty although some of it was synced is damaged.
    let synced = if may_be_torn || bytes.is_empty() {
        0
    } else {
        ALL
    };
    let mut frames = Frames::of(Path::new("log"), Cursor::new(bytes), length, synced);
    let mut contents = Vec::new();
    loop {
        match frames.read_next().ok()? {
            Next::Frame(content, _) => contents.push(content),
            Next::End => return Some((contents, true)),
            Next::Torn(position) => {
                assert!(may_be_torn && position < length);
                return Some((contents, false));
            }
        }
    }
}

/// Reads arbitrary bytes and checks that the frames, written again, are the start of the file.
fn check_frames(bytes: &[u8]) {
    if let Some((contents, is_whole)) = read(bytes, true) {
        let written: Vec<u8> = contents.iter().flat_map(|content| frame(content)).collect();
        assert!(bytes.starts_with(&written));
        assert_eq!(is_whole, written.len() == bytes.len());
        let synced = read(bytes, false).map(|(contents, _)| contents);
        assert_eq!(synced, is_whole.then_some(contents));
    }
}

/// Changes one byte of valid frames, or cuts them, and checks that only contents that were written are read.
fn check_damaged_frames(bytes: &[u8]) {
    let mut draw = Draw::new(bytes);
    let (position, change) = (draw.u64() as usize, draw.byte());
    let contents: Vec<Vec<u8>> = make::several(&mut draw, 4, |draw| draw.bytes(40).to_vec());
    let mut file: Vec<u8> = contents.iter().flat_map(|content| frame(content)).collect();
    // A synced file is never empty.
    let Some(position) = position.checked_rem(file.len()) else {
        return;
    };
    assert_eq!(read(&file, false), Some((contents.clone(), true)));
    match change {
        0 => file.truncate(position),
        change => file[position] ^= change,
    }
    let last = file.len().saturating_sub(HEAD + 40 + 1);
    match read(&file, true) {
        Some((read, is_whole)) => {
            assert!(contents.starts_with(&read));
            assert!(!is_whole || change == 0, "a changed byte was not seen");
            assert!(
                change == 0 || position >= last,
                "damage before the last frame was truncated"
            );
        }
        None => assert_ne!(change, 0, "a torn end was rejected"),
    }
}

/// Reads log records from arbitrary bytes and checks that they survive a round trip.
fn check_log_records(bytes: &[u8]) {
    let mut reader = Reader::new(bytes, None);
    let mut all = Vec::new();
    while !reader.is_empty() {
        let Ok(record) = reader.log_record() else {
            break;
        };
        all.push(record);
    }
    assert_eq!(round_trip(&all), Ok(all));
}

fn round_trip(
    all: &[LogRecord],
) -> Result<Vec<LogRecord>, cluster::internals::replica::disk::codec::DecodeError> {
    let mut writer = Writer::default();
    all.iter().for_each(|record| writer.log_record(record));
    let mut reader = Reader::new(&writer.0, None);
    let mut read = Vec::new();
    while !reader.is_empty() {
        read.push(reader.log_record()?);
    }
    Ok(read)
}

/// Reads snapshot items from arbitrary bytes and checks that they survive a round trip.
fn check_snapshot_items(bytes: &[u8]) {
    let mut reader = Reader::new(bytes, None);
    let mut all: Vec<SnapshotItem> = Vec::new();
    while let Ok(item) = reader.snapshot_item() {
        all.push(item);
    }
    let mut writer = Writer::default();
    all.iter().for_each(|item| writer.snapshot_item(item));
    let mut reader = Reader::new(&writer.0, None);
    let read: Vec<SnapshotItem> = std::iter::from_fn(|| reader.snapshot_item().ok()).collect();
    assert_eq!(read, all);
}

fn check_generated_records(draw: &mut Draw) {
    let all = make::several(draw, 5, |draw| match draw.byte() % 5 {
        0 => LogRecord::HardState(HardState {
            term: draw.number(),
            vote: make::some(draw, make::node),
        }),
        1 => LogRecord::Commit(draw.number()),
        2 => LogRecord::Recovering(draw.chance()),
        3 => LogRecord::PreviousLogLength(draw.number()),
        _ => {
            let prev = draw.number();
            LogRecord::Append(make::entries(draw, prev))
        }
    });
    assert_eq!(round_trip(&all), Ok(all));
}
