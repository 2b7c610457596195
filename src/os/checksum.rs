//! Computes the checksum of a file, piece by piece, because the file may be larger than the memory.
//!
//! All services of a project ask for the same files of the user. So [`of_original`] reads each once, and then compares
//! only its metadata, as Git does.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io::{self, BufRead, BufReader};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crc32fast::Hasher;

use crate::base::sync::Mutex;

/// The coarsest timestamps of a file system. A file that is younger could change again without a new timestamp.
const TIMESTAMP_RESOLUTION: Duration = Duration::from_secs(2);

static ORIGINALS: Mutex<BTreeMap<PathBuf, (Version, Checksum)>> = Mutex::new(BTreeMap::new());

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Checksum {
    pub(crate) length: u64,
    pub(crate) crc: u32,
}

/// Each change of a file gives it another version. No program can set the time of the last change.
#[derive(Clone, Copy, PartialEq)]
struct Version {
    device: u64,
    inode: u64,
    length: u64,
    changed: SystemTime,
}

impl Checksum {
    /// Has the same effect as adding the contents of the file.
    pub(crate) fn add_to(self, hasher: &mut Hasher) {
        hasher.combine(&Hasher::new_with_initial_len(self.crc, self.length));
    }
}

impl Version {
    fn of(file: &Metadata) -> Version {
        let since_1970 = Duration::new(file.ctime().max(0) as u64, file.ctime_nsec() as u32);

        Version {
            device: file.dev(),
            inode: file.ino(),
            length: file.len(),
            changed: UNIX_EPOCH + since_1970,
        }
    }
}

pub(crate) fn of_file(path: &Path) -> io::Result<Checksum> {
    let mut reader = BufReader::with_capacity(1 << 16, File::open(path)?);
    let mut hasher = Hasher::new();
    let mut length = 0;

    loop {
        let bytes = reader.fill_buf()?;
        if bytes.is_empty() {
            let crc = hasher.finalize();
            return Ok(Checksum { length, crc });
        }

        hasher.update(bytes);
        let count = bytes.len();
        length += count as u64;
        reader.consume(count);
    }
}

/// Like [`of_file`], for a file that we copy. The copy of a service needs `of_file`, because a program that writes
/// through a memory map may leave the timestamps alone.
pub(crate) fn of_original(path: &Path, file: &Metadata) -> io::Result<Checksum> {
    of_version(path, Version::of(file), SystemTime::now())
}

fn of_version(path: &Path, version: Version, now: SystemTime) -> io::Result<Checksum> {
    if let Some((known, checksum)) = ORIGINALS.lock().get(path)
        && *known == version
    {
        return Ok(*checksum);
    }

    let checksum = of_file(path)?;
    if version.changed + TIMESTAMP_RESOLUTION < now {
        let mut originals = ORIGINALS.lock();
        originals.insert(path.to_owned(), (version, checksum));
    }
    Ok(checksum)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn adding_a_checksum_equals_adding_the_contents() {
        let file = tempfile::NamedTempFile::new().unwrap();

        for contents in [String::new(), "x".repeat(70_000)] {
            fs::write(&file, &contents).unwrap();
            let mut hasher = Hasher::new();

            hasher.update(b"before");
            of_file(file.path()).unwrap().add_to(&mut hasher);
            hasher.update(b"after");

            let whole = format!("before{contents}after");
            assert_eq!(hasher.finalize(), crc32fast::hash(whole.as_bytes()));
        }
    }

    #[test]
    fn original_is_read_again_only_if_it_is_young_or_has_changed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let first = Version::of(&file.path().metadata().unwrap());
        let later = first.changed + 2 * TIMESTAMP_RESOLUTION;

        let read = |contents: &str, version, now| {
            fs::write(&file, contents).unwrap();
            of_version(file.path(), version, now).unwrap().crc
        };

        assert_eq!(read("a", first, first.changed), crc32fast::hash(b"a"));
        assert_eq!(read("b", first, later), crc32fast::hash(b"b"));
        assert_eq!(read("c", first, later), crc32fast::hash(b"b"));

        let second = Version {
            changed: later,
            ..first
        };
        assert_eq!(read("d", second, later), crc32fast::hash(b"d"));
    }
}
