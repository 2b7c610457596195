//! Frames, the units of all log and snapshot files. A frame has the length of its content, a checksum of the content, a
//! checksum of these two numbers, and the content.
//!
//! Each frame is synced before the next one is written, so a crash can only tear the last frame. Nothing relied on that
//! one, and it is truncated. Damage anywhere else, or in a part known to be synced, affects acknowledged data and is an
//! error.

use std::borrow::Cow;
use std::fs::File;
use std::io::{BufReader, Error, ErrorKind, Read, Seek};
use std::path::{Path, PathBuf};

use crate::replica::disk::DiskError;
use crate::replica::disk::io::failed;

/// The size of a frame's header, in bytes.
pub const HEAD: usize = 12;

/// The longest content, in bytes: the limit of the length field. Reading never allocates more than the file has,
/// because the header's checksum detects a damaged length.
pub(crate) const LONGEST: usize = u32::MAX as usize;

/// Returns a frame with `content`, which may have at most [`LONGEST`] bytes.
pub fn frame(content: &[u8]) -> Vec<u8> {
    let mut frame = Vec::with_capacity(HEAD + content.len());
    frame.extend((content.len() as u32).to_le_bytes());
    frame.extend(crc32fast::hash(content).to_le_bytes());
    frame.extend(crc32fast::hash(&frame[..8]).to_le_bytes());
    frame.extend(content);
    frame
}

/// Reads the frames of a file in order.
#[derive(Debug)]
pub struct Frames<F> {
    path: PathBuf,
    file: F,
    position: u64,
    length: u64,
    /// The length that is known to be synced. Only a frame that begins after it may be torn.
    synced: u64,
}

/// A value for `synced`: the whole file, whatever its length.
pub const ALL: u64 = u64::MAX;

/// The result of reading a frame.
#[derive(Debug, PartialEq, Eq)]
pub enum Next {
    /// The content of a frame, and its position in the file.
    Frame(Vec<u8>, u64),
    /// The end of the file.
    End,
    /// The file ends with an incomplete frame at this position.
    Torn(u64),
}

impl Frames<BufReader<File>> {
    /// Opens the file at `path`, whose first `synced` bytes are known to be synced.
    pub fn open(path: &Path, synced: u64) -> Result<Self, DiskError> {
        let file = File::open(path).map_err(failed("open", path))?;
        let length = file.metadata().map_err(failed("look at", path))?.len();
        let file = BufReader::with_capacity(1 << 20, file);
        Ok(Frames::of(path, file, length, synced))
    }
}

impl<F: Read + Seek> Frames<F> {
    /// Reads from `file`, which has `length` bytes. `path` is its name in errors.
    pub fn of(path: &Path, file: F, length: u64, synced: u64) -> Frames<F> {
        Frames {
            path: path.to_owned(),
            file,
            position: 0,
            length,
            synced,
        }
    }

    pub fn length(&self) -> u64 {
        self.length
    }

    pub fn read_next(&mut self) -> Result<Next, DiskError> {
        let rest = self.length - self.position;
        if self.length == 0 && self.synced > 0 {
            return Err(self.damaged("it is empty"));
        }
        if rest == 0 && self.synced != ALL && self.synced > self.length {
            return Err(self.damaged(format!(
                "it ends here, and {} bytes of it had been synced",
                self.synced
            )));
        }
        if rest == 0 {
            return Ok(Next::End);
        }
        if rest < HEAD as u64 {
            return self.torn("it ends within a frame's header");
        }
        let mut head = [0; HEAD];
        self.fill(&mut head)?;
        let number = |start: usize| {
            u32::from_le_bytes([
                head[start],
                head[start + 1],
                head[start + 2],
                head[start + 3],
            ])
        };
        let (length, content_sum, head_sum) = (number(0), number(4), number(8));
        // After a crash, a file may have its new length but zeros instead of the new data.
        if head == [0; HEAD] && self.is_zero_from_here()? {
            return self.torn("it ends in zeros");
        }
        if crc32fast::hash(&head[..8]) != head_sum {
            let what = "a frame's header has the wrong checksum";
            // The last write may have reached the device in part, without its header. Then no complete frame follows.
            return match self.is_followed()? {
                true => Err(self.damaged(what)),
                false => self.torn(what),
            };
        }
        if u64::from(length) > rest - HEAD as u64 {
            return self.torn("it ends within a frame");
        }
        let mut content = vec![0; length as usize];
        self.fill(&mut content)?;
        let end = self.position + HEAD as u64 + u64::from(length);
        if crc32fast::hash(&content) != content_sum {
            let what = "a frame's content has the wrong checksum";
            // Only preallocated zeros may follow the last frame.
            return match self.is_zero_from_here()? {
                true => self.torn(what),
                false => Err(self.damaged(what)),
            };
        }
        let start = self.position;
        self.position = end;
        Ok(Next::Frame(content, start))
    }

    /// An incomplete frame is an error if it lies in the synced part.
    fn torn(&self, what: &'static str) -> Result<Next, DiskError> {
        match self.synced {
            ALL => Err(self.damaged(what)),
            synced if self.position < synced => Err(self.damaged(format!(
                "{what}; the file has {} bytes, and {synced} had been synced",
                self.length
            ))),
            _ => Ok(Next::Torn(self.position)),
        }
    }

    /// Returns an error for damage in the current frame.
    pub fn damaged(&self, what: impl Into<Cow<'static, str>>) -> DiskError {
        DiskError::Damaged {
            path: self.path.clone(),
            position: self.position,
            what: what.into(),
        }
    }

    fn fill(&mut self, buffer: &mut [u8]) -> Result<(), DiskError> {
        self.file
            .read_exact(buffer)
            .map_err(|error: Error| match error.kind() {
                ErrorKind::UnexpectedEof => self.damaged("it is shorter than it was"),
                _ => failed("read", &self.path)(error),
            })
    }

    /// Whether a complete frame begins anywhere after the start of this one.
    fn is_followed(&mut self) -> Result<bool, DiskError> {
        let mut rest = Vec::new();
        let next = std::io::SeekFrom::Start(self.position + 1);
        let read = self
            .file
            .seek(next)
            .and_then(|_| self.file.read_to_end(&mut rest));
        read.map_err(failed("read", &self.path))?;
        let is_frame = |start: usize| {
            let head = rest.get(start..start + HEAD)?;
            let number = |at: usize| {
                u32::from_le_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]])
            };
            if crc32fast::hash(&head[..8]) != number(8) {
                return None;
            }
            let content = rest.get(start + HEAD..start + HEAD + number(0) as usize)?;
            (crc32fast::hash(content) == number(4)).then_some(())
        };
        Ok((0..rest.len()).any(|start| is_frame(start).is_some()))
    }

    fn is_zero_from_here(&mut self) -> Result<bool, DiskError> {
        let mut buffer = [0; 4096];
        loop {
            match self.file.read(&mut buffer) {
                Ok(0) => return Ok(true),
                Ok(read) if buffer[..read].iter().all(|byte| *byte == 0) => {}
                Ok(_) => return Ok(false),
                Err(error) => return Err(failed("read", &self.path)(error)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_all(bytes: &[u8]) -> Result<(Vec<Vec<u8>>, Option<u64>), DiskError> {
        read_synced(bytes, 0)
    }

    fn read_synced(bytes: &[u8], synced: u64) -> Result<(Vec<Vec<u8>>, Option<u64>), DiskError> {
        let file = std::io::Cursor::new(bytes);
        let mut frames = Frames::of(Path::new("file"), file, bytes.len() as u64, synced);
        let mut all = Vec::new();
        loop {
            match frames.read_next()? {
                Next::Frame(content, _) => all.push(content),
                Next::End => return Ok((all, None)),
                Next::Torn(position) => return Ok((all, Some(position))),
            }
        }
    }

    #[test]
    fn torn_end_is_truncated_at_the_last_complete_frame() {
        let (first, second) = (frame(b"one"), frame(b"two and more"));
        let whole = [first.clone(), second.clone()].concat();
        assert_eq!(
            read_all(&whole).unwrap(),
            (vec![b"one".to_vec(), b"two and more".to_vec()], None)
        );
        for length in first.len() + 1..whole.len() {
            let (frames, torn) = read_all(&whole[..length]).unwrap();
            assert_eq!(
                (frames.len(), torn),
                (1, Some(first.len() as u64)),
                "{length}"
            );
        }
        let zeros = [first.clone(), vec![0; 5000]].concat();
        assert_eq!(read_all(&zeros).unwrap().1, Some(first.len() as u64));
    }

    #[test]
    fn frame_that_is_torn_in_preallocated_space_is_truncated() {
        let first = frame(b"one");
        let second = frame(b"two and more");
        let synced = first.len() as u64;

        for lost in 1..second.len() {
            let mut without_start = second.clone();
            without_start[..lost].fill(0);
            let without_end = &second[..second.len() - lost];

            for torn in [&without_start[..], without_end] {
                let log = [&first, torn, &[0; 5000]].concat();
                let read = read_synced(&log, synced).unwrap();

                assert_eq!(read, (vec![b"one".to_vec()], Some(synced)), "{lost}");
                assert!(read_synced(&log, synced + 1).is_err(), "{lost}");
            }
        }
    }

    #[test]
    fn torn_frame_in_the_synced_part_is_an_error() {
        let (first, second) = (frame(b"one"), frame(b"two and more"));
        let whole = [first.clone(), second].concat();
        let synced = whole.len() as u64;
        assert_eq!(read_synced(&whole, synced).unwrap().1, None);
        for length in 1..whole.len() {
            let error = read_synced(&whole[..length], synced).unwrap_err();
            assert!(error.to_string().contains("had been synced"), "{error}");
        }
        for synced in [1, ALL] {
            let error = read_synced(b"", synced).unwrap_err();
            assert!(error.to_string().contains("it is empty"), "{error}");
        }
        for bit in 0..whole.len() * 8 {
            let mut damaged = whole.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(read_synced(&damaged, synced).is_err(), "bit {bit}");
        }
        // A frame after the synced part may be torn.
        let synced = first.len() as u64;
        let torn = read_synced(&whole[..whole.len() - 1], synced).unwrap();
        assert_eq!(torn, (vec![b"one".to_vec()], Some(synced)));
    }

    #[test]
    fn damaged_frame_before_the_last_is_an_error_with_its_position() {
        let (first, second) = (frame(b"one"), frame(b"two"));
        let whole = [first.clone(), second].concat();
        for bit in 0..first.len() * 8 {
            let mut damaged = whole.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            match read_all(&damaged) {
                Err(DiskError::Damaged { position: 0, .. }) => {}
                other => panic!("bit {bit}: {other:?}"),
            }
        }
    }
}
