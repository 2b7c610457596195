//! The metadata of data directories: `meta.json` for each node, `nodes.json` and `acknowledged.json` for
//! all of them, and the lock.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, TryLockError};
use std::path::Path;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::base::types::{ClusterId, DiskId, NodeId, TERM_LIMIT};
use crate::replica::disk::DiskError;
use crate::replica::disk::io::{Io, failed};

/// The version of the file format. A program rejects the files of later versions.
///
/// Version 1 had no checksums in JSON files and one log for each snapshot. It can still be read.
pub const FORMAT: u32 = 2;

/// The text before and after the checksum at the end of a JSON file.
const BEFORE_CHECKSUM: &[u8] = b",\n  \"checksum\": \"";
const AFTER_CHECKSUM: &[u8] = b"\"\n}";

/// Returns `value` as JSON whose last field is a checksum of everything before it.
pub fn sealed(value: &impl Serialize) -> Vec<u8> {
    let mut json = serde_json::to_vec_pretty(value).expect("what is stored is always JSON");
    json.truncate(json.len() - b"\n}".len());
    let sum = format!("{:08x}", crc32fast::hash(&json));
    json.extend([BEFORE_CHECKSUM, sum.as_bytes(), AFTER_CHECKSUM].concat());
    json
}

/// Whether `json` has a checksum. An error says that it is wrong.
fn verify_checksum(json: &[u8]) -> Result<bool, String> {
    let content = || {
        let rest = json.trim_ascii_end().strip_suffix(AFTER_CHECKSUM)?;
        let (rest, sum) = rest.split_at_checked(rest.len().checked_sub(8)?)?;
        Some((rest.strip_suffix(BEFORE_CHECKSUM)?, sum))
    };
    let Some((content, sum)) = content() else {
        return Ok(false);
    };
    let actual = format!("{:08x}", crc32fast::hash(content));
    match actual.as_bytes() == sum {
        true => Ok(true),
        false => Err(format!(
            "its checksum is {actual}, and should be {}",
            String::from_utf8_lossy(sum)
        )),
    }
}

/// The content of `meta.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meta {
    /// The version of the file format.
    pub format: u32,
    /// The node that owns the disk.
    pub id: NodeId,
    /// The members of the cluster when the disk was new.
    pub members: Vec<NodeId>,
    #[serde(rename = "boot")]
    pub disk_id: DiskId,
    /// The mode in which the disk was last used.
    pub mode: String,
    /// Whether the node lost an earlier disk and may not vote yet. A log overrides this value.
    #[serde(default)]
    pub recovering: bool,
    /// The cluster that the data belongs to. `None`: the nodes have not agreed on an identity yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterId>,
    /// Whether all voters have stored data of this cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_all_voters: bool,
    /// Whether the disk is being created or wiped. If a crash interrupts that, the next start continues it. Otherwise
    /// there is a log.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wiping: bool,
}

/// Closing the file would not unlock it while another thread starts a process, which has a copy of it until its `exec`.
#[derive(Debug)]
pub(super) struct Lock(File);

impl Drop for Lock {
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}

/// Locks the directory for this process.
pub(super) fn lock(directory: &Path) -> Result<Lock, DiskError> {
    let path = directory.join("lock");
    let file = File::create(&path).map_err(failed("create", &path))?;
    match file.try_lock() {
        Ok(()) => Ok(Lock(file)),
        Err(TryLockError::WouldBlock) => Err(DiskError::InUse {
            path: directory.to_owned(),
        }),
        Err(TryLockError::Error(error)) => Err(failed("lock", &path)(error)),
    }
}

/// Whether the error means that the file does not exist.
pub(super) fn is_none(error: &std::io::Error) -> bool {
    use std::io::ErrorKind::{NotADirectory, NotFound};
    matches!(error.kind(), NotFound | NotADirectory)
}

/// Reads `meta.json`; `None` if `directory` is not a node's disk.
pub fn read_meta(directory: &Path) -> Result<Option<Meta>, DiskError> {
    #[derive(Deserialize)]
    struct Version {
        format: u32,
    }
    let path = directory.join("meta.json");
    let text = match fs::read(&path) {
        Err(error) if is_none(&error) => return Ok(None),
        text => text.map_err(failed("read", &path))?,
    };
    let damaged = |what: &str| DiskError::Damaged {
        path: path.clone(),
        position: 0,
        what: what.to_owned().into(),
    };
    let has_checksum = verify_checksum(&text).map_err(|what| damaged(&what))?;
    let version: Version =
        serde_json::from_slice(&text).map_err(|_| damaged("it names no format"))?;
    if version.format > FORMAT {
        return Err(DiskError::TooNew {
            path: directory.to_owned(),
            format: version.format,
            known: FORMAT,
        });
    }
    if version.format > 1 && !has_checksum {
        return Err(damaged("it has no checksum"));
    }
    let meta: Meta = serde_json::from_slice(&text).map_err(|_| damaged("it is incomplete"))?;
    match meta.disk_id.0 < TERM_LIMIT {
        true => Ok(Some(meta)),
        false => Err(damaged("its disk id is too large")),
    }
}

pub(super) fn write_meta(io: &Io, directory: &Path, meta: &Meta) -> Result<(), DiskError> {
    write_atomically(io, directory, "meta", &sealed(meta))
}

/// What a data directory contains.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DataDirectory {
    /// The nodes that have a disk there, in order of their ids.
    pub nodes: Vec<NodeId>,
    /// Removed nodes, whose disks were renamed.
    pub removed: Vec<NodeId>,
    /// All members that any disk lists.
    pub members: BTreeSet<NodeId>,
    /// The content of `nodes.json`. It also lists nodes whose disks are gone.
    pub node_list: Option<NodeList>,
    /// The mode in which the disks were last used, if that is known.
    pub mode: Option<String>,
    /// The cluster that `nodes.json` names, if a disk belongs to it; otherwise that of most disks.
    pub cluster: Option<ClusterId>,
    /// Whether any node has a log. Before that, a missing disk only means that the first start was interrupted.
    pub has_begun: bool,
}

/// The content of `nodes.json`: all nodes of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeList {
    /// Includes nodes that are still joining.
    pub nodes: Vec<NodeId>,
    /// The highest number that any node ever had, so that no id is used twice.
    pub highest: usize,
    /// The identity of the cluster, for nodes that get a new disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterId>,
    /// The mode of the last run. The disk of a node that did not start in it names an earlier one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<String>,
}

pub(crate) fn write_node_list(directory: &Path, node_list: &NodeList) -> Result<(), DiskError> {
    let io = Io::default();
    io.create_directory(directory)?;
    write_atomically(&io, directory, "nodes", &sealed(node_list))
}

fn read_node_list(directory: &Path) -> Result<Option<NodeList>, DiskError> {
    let path = directory.join("nodes.json");
    let text = match fs::read(&path) {
        Err(error) if is_none(&error) => return Ok(None),
        text => text.map_err(failed("read", &path))?,
    };
    // Files of older versions have no checksum.
    let node_list = verify_checksum(&text).and_then(|_| {
        let node_list = serde_json::from_slice(&text);
        node_list.map_err(|_| "it lists no nodes".to_owned())
    });
    node_list.map(Some).map_err(|what| DiskError::Damaged {
        path,
        position: 0,
        what: what.into(),
    })
}

/// Stores which writes a cluster has acknowledged, when it stops.
pub(crate) fn write_acknowledged(
    directory: &Path,
    state: &impl Serialize,
) -> Result<(), DiskError> {
    write_atomically(&Io::default(), directory, "acknowledged", &sealed(state))
}

/// Returns what [`write_acknowledged`] stored. An unreadable file is no error: a crash leaves none either.
pub(crate) fn read_acknowledged<T: DeserializeOwned>(directory: &Path) -> Option<T> {
    // Without its list of nodes, the directory starts a new cluster.
    read_node_list(directory).ok()??;
    let text = fs::read(directory.join("acknowledged.json")).ok()?;
    let is_intact = verify_checksum(&text) == Ok(true);
    serde_json::from_slice(&text).ok().filter(|_| is_intact)
}

/// Removes what [`write_acknowledged`] stored, because it is out of date once the nodes run.
pub(crate) fn remove_acknowledged(directory: &Path) -> Result<(), DiskError> {
    Io::default().remove(&directory.join("acknowledged.json"))
}

/// Writes a JSON file under another name and renames it, so that a crash leaves either the old file or the new one.
fn write_atomically(io: &Io, directory: &Path, name: &str, json: &[u8]) -> Result<(), DiskError> {
    let path = directory.join(format!("{name}.json"));
    let partial = directory.join(format!("{name}.part"));
    let mut file = io.create(&partial)?;
    io.write(&mut file, &partial, json)?;
    io.sync(&file, &partial)?;
    io.rename(&partial, &path)?;
    io.sync_directory(directory)
}

/// Part of the name of a removed node's directory, between its id and the time of removal.
const REMOVED: &str = ".removed-";

/// Finds the disks in `directory` and ignores all other files.
pub fn scan_data_directory(directory: &Path) -> Result<DataDirectory, DiskError> {
    refuse_sites(directory)?;
    let mut found = DataDirectory::default();
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(found),
        entries => entries.map_err(failed("read", directory))?,
    };
    let (mut modes, mut unreadable) = (BTreeSet::new(), Vec::new());
    let mut misnamed = None;
    let mut clusters: BTreeMap<ClusterId, usize> = BTreeMap::new();
    for entry in entries.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if let Some((id, _)) = name.split_once(REMOVED) {
            found.removed.extend(NodeId::new(id));
            continue;
        }
        match read_meta(&entry.path()) {
            // A damaged disk must not keep the others from starting. Its own node reports the error.
            Err(DiskError::Damaged { .. } | DiskError::Io { .. }) => {
                found.has_begun = true;
                unreadable.push(name);
            }
            Err(error) => return Err(error),
            Ok(Some(meta)) if meta.id.as_str() == name => {
                found.has_begun |= has_log(&entry.path());
                modes.insert(meta.mode);
                if let Some(cluster) = meta.cluster {
                    *clusters.entry(cluster).or_default() += 1;
                }
                found.nodes.push(meta.id);
                found.members.extend(meta.members);
            }
            Ok(Some(meta)) => {
                misnamed = Some(DiskError::WrongNode {
                    path: entry.path(),
                    found: meta.id.to_string(),
                    wanted: name,
                });
            }
            Ok(None) if has_log(&entry.path()) => {
                found.has_begun = true;
                unreadable.push(name);
            }
            Ok(None) => {}
        }
    }
    found.node_list = read_node_list(directory)?;
    // The user wants to start this disk. Without it, a new cluster would start.
    if let Some(error) = misnamed
        && found.nodes.is_empty()
        && unreadable.is_empty()
        && found.node_list.is_none()
    {
        return Err(error);
    }
    let listed = found.node_list.as_ref().and_then(|list| list.cluster);
    let most_common = clusters
        .into_iter()
        .max_by_key(|(id, disks)| (Some(*id) == listed, *disks));
    found.cluster = most_common.map(|(id, _)| id).or(listed);
    let is_node = |name: &str| {
        name.strip_prefix("node-")
            .is_some_and(|n| n.parse::<u32>().is_ok())
    };
    let unreadable = unreadable.iter().filter(|name| is_node(name));
    found
        .nodes
        .extend(unreadable.flat_map(|name| NodeId::new(name)));
    found.mode = match modes.len() {
        1 => modes.pop_first(),
        _ => found.node_list.as_ref().and_then(|list| list.mode.clone()),
    };
    found.nodes.sort();
    found.removed.sort();
    Ok(found)
}

/// Whether `directory` contains a node's log.
fn has_log(directory: &Path) -> bool {
    let mut files = fs::read_dir(directory).into_iter().flatten().flatten();
    files.any(|file| file.file_name().to_string_lossy().starts_with("log-"))
}

/// Renames the disk of a removed node, so that it is not a member at the next start. `when` makes the new name unique.
pub(crate) fn set_aside(directory: &Path, id: &NodeId, when: &str) -> std::io::Result<()> {
    fs::rename(
        directory.join(id.as_str()),
        directory.join(format!("{id}{REMOVED}{when}")),
    )
}

/// Keeps a node with one leader out of the directory of a multi-leader cluster.
pub(super) fn refuse_sites(directory: &Path) -> Result<(), DiskError> {
    if !directory.join(super::SITES_MANIFEST).exists() {
        return Ok(());
    }
    let why = "it holds a multi-leader cluster, which only `cluster up` starts";
    Err(failed("use it", directory)(std::io::Error::other(why)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flipped_bit_in_a_json_file_is_an_error_or_changes_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("nodes.json");
        let node_list = NodeList {
            nodes: vec![NodeId::nth(1), NodeId::nth(2)],
            highest: 2,
            cluster: Some(7),
            mode: None,
        };
        write_node_list(directory.path(), &node_list).unwrap();
        let whole = fs::read(&path).unwrap();
        let read = |bytes: &[u8]| {
            fs::write(&path, bytes).unwrap();
            read_node_list(directory.path())
        };
        assert_eq!(read(&whole).unwrap(), Some(node_list.clone()));
        let mut refused = 0;
        for bit in 0..whole.len() * 8 {
            let mut damaged = whole.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            match read(&damaged) {
                Ok(found) => assert_eq!(found, Some(node_list.clone()), "bit {bit}"),
                Err(error) => {
                    assert!(error.to_string().contains("nodes.json"), "{error}");
                    refused += 1;
                }
            }
        }
        // A change of the checksum field's name goes unnoticed, because the field is then ignored.
        assert!(refused > (whole.len() - 10) * 8, "{refused}");
        // Older versions wrote no checksum.
        let old = serde_json::to_vec_pretty(&node_list).unwrap();
        assert_eq!(read(&old).unwrap(), Some(node_list));
    }
}
