//! The log file of a node: a header, then one frame for each save. The last state of a key counts.

use std::fs::File;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::base::debug_log::OrLog;
use crate::hosts::sites::node_id;
use crate::replica::disk::DiskError;
use crate::replica::disk::frame::{Frames, Next, frame};
use crate::replica::disk::io::Io;
use crate::replica::multi_leader::Registers;

/// A log is rewritten once it has doubled, and grown by at least so many bytes.
const MIN_GROWTH: u64 = 4 << 20;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Header {
    pub(super) cluster: u64,
    pub(super) node: usize,
    pub(super) disk: u64,
}

pub(super) struct LogFile {
    io: Io,
    path: PathBuf,
    header: Header,
    /// `None` after an error: the state of the file is unknown, so only a rewrite can follow.
    file: Option<File>,
    length: u64,
    rewritten_length: u64,
}

pub(super) fn log_path(directory: &Path, node: usize) -> PathBuf {
    directory.join(format!("{}.log", node_id(node)))
}

/// Returns the id of the disk and its data, and changes nothing. A missing or torn log gets the id in `new`: a damaged
/// last frame looks like a torn one, and its counters may have left the node.
pub(super) fn read(path: &Path, new: Header) -> Result<(u64, Registers), DiskError> {
    let mut registers = Registers::new();
    if !path.exists() {
        return Ok((new.disk, registers));
    }
    let mut frames = Frames::open(path, 1)?;
    let header: Option<Header> = match frames.read_next()? {
        Next::Frame(content, _) => serde_json::from_slice(&content).ok(),
        Next::End | Next::Torn(_) => None,
    };
    let header = header.ok_or_else(|| frames.damaged("it has no header"))?;
    check_owner(path, header, new)?;
    loop {
        match frames.read_next()? {
            Next::Frame(content, _) => {
                let saved = serde_json::from_slice::<Registers>(&content);
                registers.extend(saved.map_err(|error| frames.damaged(error.to_string()))?);
            }
            Next::End => return Ok((header.disk, registers)),
            Next::Torn(_) => return Ok((new.disk, registers)),
        }
    }
}

fn check_owner(path: &Path, found: Header, wanted: Header) -> Result<(), DiskError> {
    let path = path.to_owned();
    if found.cluster != wanted.cluster {
        Err(DiskError::WrongCluster {
            path,
            found: found.cluster,
            wanted: wanted.cluster,
        })
    } else if found.node != wanted.node {
        let what = format!("it is the log of {}", node_id(found.node)).into();
        Err(DiskError::Damaged {
            path,
            position: 0,
            what,
        })
    } else {
        Ok(())
    }
}

/// Leaves half a frame at the end of the log, as a power failure can.
pub(super) fn tear(path: &Path) -> Result<(), DiskError> {
    let (io, torn) = (Io::default(), frame(&[b' '; 64]));
    if !path.exists() {
        return Ok(());
    }
    // A torn tail stays until the next save. With more bytes behind it, it would look like damage in the middle.
    let mut frames = Frames::open(path, 1)?;
    loop {
        match frames.read_next()? {
            Next::Frame(..) => {}
            Next::End => break,
            Next::Torn(_) => return Ok(()),
        }
    }
    io.write(&mut io.append_to(path)?, path, &torn[..torn.len() / 2])
}

fn encode(content: &impl Serialize) -> Vec<u8> {
    frame(&serde_json::to_vec(content).expect("keys and values are JSON"))
}

impl LogFile {
    /// The first save rewrites the file, which also drops a torn tail.
    pub(super) fn new(io: Io, path: PathBuf, header: Header) -> LogFile {
        LogFile {
            io,
            path,
            header,
            file: None,
            length: 0,
            rewritten_length: 0,
        }
    }

    /// Returns once `changed` is on the device. `saved` returns all that was saved before.
    pub(super) fn save(
        &mut self,
        changed: &Registers,
        saved: impl FnOnce() -> Registers,
    ) -> Result<(), DiskError> {
        let has_grown = self.length > 2 * self.rewritten_length + MIN_GROWTH;
        let mut file = match self.file.take() {
            Some(file) if !has_grown && self.io.is_in_place(&file, &self.path) => file,
            _ => self.rewrite(&saved())?,
        };
        let (io, path, bytes) = (&self.io, &self.path, encode(changed));
        if let Err(error) = io
            .write(&mut file, path, &bytes)
            .and_then(|()| io.sync(&file, path))
        {
            // If this fails too, a restart may find writes whose outcome was reported as unknown.
            io.truncate(path, self.length)
                .or_log("cut off a failed write");
            return Err(error);
        }
        self.length += bytes.len() as u64;
        self.file = Some(file);
        Ok(())
    }

    fn rewrite(&mut self, registers: &Registers) -> Result<File, DiskError> {
        let (io, path) = (&self.io, self.path.with_extension("new"));
        let (mut file, mut length) = (io.create(&path)?, 0);
        let mut all = registers.iter().peekable();
        let mut bytes = encode(&self.header);
        loop {
            io.write(&mut file, &path, &bytes)?;
            length += bytes.len() as u64;
            if all.peek().is_none() {
                break;
            }
            // Few keys share a frame, so that large values fit.
            let some = all
                .by_ref()
                .take(64)
                .map(|(key, register)| (key.clone(), register.clone()));
            bytes = encode(&some.collect::<Registers>());
        }
        io.sync(&file, &path)?;
        io.rename(&path, &self.path)?;
        io.sync_directory(self.path.parent().expect("a log lies in a directory"))?;
        (self.length, self.rewritten_length) = (length, length);
        Ok(file)
    }
}
