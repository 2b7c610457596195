//! Recognizes the files that the Finder, Explorer and other file managers write into any folder that they show or copy.
//! They hold no data of a node, so they neither change a data directory nor make it non-empty.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::{fs, io};

const NAMES: [&str; 6] = [
    ".ds_store",
    ".localized",
    "icon\r",
    "thumbs.db",
    "desktop.ini",
    ".directory",
];

pub(crate) fn is_desktop_file(name: &OsStr) -> bool {
    let name = name.to_string_lossy().to_lowercase();

    // Where a file system cannot store the attributes of a file, macOS and WSL put them into a second file.
    let holds_attributes = name.starts_with("._") || name.ends_with(":zone.identifier");
    holds_attributes || NAMES.contains(&name.as_str())
}

/// Lists the names in `directory`, without those of desktop files.
pub(crate) fn other_names(directory: &Path) -> io::Result<Vec<OsString>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        names.push(entry?.file_name());
    }

    names.retain(|name| !is_desktop_file(name));
    Ok(names)
}
