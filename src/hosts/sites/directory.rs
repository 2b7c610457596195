//! The data directory of a multi-leader cluster. Its manifest keeps the topology, and keeps other stores out.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::base::shell::quote_path;
use crate::hosts::sites::SitesError;
use crate::hosts::sites::disk::{Header, LogFile, log_path};
use crate::os::desktop_files;
use crate::replica::disk::io::{Io, failed};
use crate::replica::disk::{DiskError, SITES_MANIFEST};
use crate::replica::multi_leader::{Registers, Topology};

const FORMAT: u32 = 1;
const UNFINISHED: &str = "sites.json.new";

#[derive(Serialize, Deserialize)]
struct Manifest {
    format: u32,
    cluster: u64,
    topology: Topology,
}

pub(crate) fn stored_topology(directory: &Path) -> Result<Option<Topology>, DiskError> {
    Ok(read_manifest(directory)?.map(|manifest| manifest.topology))
}

fn read_manifest(directory: &Path) -> Result<Option<Manifest>, DiskError> {
    let path = directory.join(SITES_MANIFEST);
    if !path.exists() {
        return Ok(None);
    }
    let text = fs::read(&path).map_err(failed("read", &path))?;
    match serde_json::from_slice::<Manifest>(&text) {
        Ok(Manifest { format, .. }) if format > FORMAT => Err(DiskError::TooNew {
            path,
            format,
            known: FORMAT,
        }),
        Ok(manifest) => Ok(Some(manifest)),
        Err(error) => Err(DiskError::Damaged {
            path,
            position: 0,
            what: error.to_string().into(),
        }),
    }
}

/// Locks `directory`, and returns the lock and the id of its cluster. An empty directory gets `new_cluster`.
pub(super) fn claim(
    directory: &Path,
    topology: Topology,
    new_cluster: u64,
) -> Result<(File, u64), SitesError> {
    let io = Io::default();
    io.create_directory(directory)?;
    let lock = File::open(directory).map_err(failed("open", directory))?;
    lock.try_lock().map_err(|_| DiskError::InUse {
        path: directory.to_owned(),
    })?;
    let refuse =
        |what: &str| SitesError::ForeignDirectory(format!("{} {what}", quote_path(directory)));
    match read_manifest(directory)? {
        Some(manifest) if manifest.topology == topology => Ok((lock, manifest.cluster)),
        Some(Manifest {
            topology:
                Topology {
                    nodes,
                    leaders,
                    conflicts,
                },
            ..
        }) => Err(refuse(&format!(
            "holds the data of --nodes {nodes} --leaders {leaders} --conflicts {conflicts}"
        ))),
        None if is_empty(directory)? => {
            write_manifest(
                &io,
                directory,
                &Manifest {
                    format: FORMAT,
                    cluster: new_cluster,
                    topology,
                },
            )?;
            Ok((lock, new_cluster))
        }
        None => Err(refuse("is not empty, and holds no multi-leader cluster")),
    }
}

/// Fills the empty `directory` with the `disks` of a cluster that had its data in memory.
pub(super) fn write_new(
    directory: &Path,
    topology: Topology,
    cluster: u64,
    disks: Vec<(Header, Registers)>,
) -> Result<(), DiskError> {
    let manifest = Manifest {
        format: FORMAT,
        cluster,
        topology,
    };
    write_manifest(&Io::default(), directory, &manifest)?;

    for (header, registers) in disks {
        let mut log = LogFile::new(Io::default(), log_path(directory, header.node), header);
        log.save(&Registers::new(), || registers)?;
    }
    Ok(())
}

fn is_empty(directory: &Path) -> Result<bool, DiskError> {
    let names = desktop_files::other_names(directory).map_err(failed("list", directory))?;
    Ok(names.iter().all(|name| name == UNFINISHED))
}

fn write_manifest(io: &Io, directory: &Path, manifest: &Manifest) -> Result<(), DiskError> {
    let text = serde_json::to_vec_pretty(manifest).expect("numbers and names are JSON");
    let path = directory.join(UNFINISHED);
    let mut file = io.create(&path)?;
    io.write(&mut file, &path, &text)?;
    io.sync(&file, &path)?;
    io.rename(&path, &directory.join(SITES_MANIFEST))?;
    io.sync_directory(directory)
}

/// Removes a file that may be gone already.
pub(super) fn remove(path: &Path) -> Result<(), DiskError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(failed("remove", path)(error)),
        _ => Ok(()),
    }
}
