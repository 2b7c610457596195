//! Follows the symbolic links of a path as a program would that has a folder as its root directory.
//!
//! A link in an image may lead to `/etc`. Outside the program's namespace, that would be the `/etc` of the machine.

use std::path::{Component, Path, PathBuf};
use std::{fs, io};

use super::Bind;

/// Linux has the same limit.
const MAX_LINKS: usize = 40;

/// Returns the path of the machine at which the program finds `path`. It need not exist, and is always inside `root`.
pub(crate) fn resolve_in(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let mut resolved = PathBuf::new();
    let mut rest = path.to_owned();
    let mut links = 0;

    loop {
        let mut components = rest.components();
        let Some(first) = components.next() else {
            return Ok(root.iter().chain(&resolved).collect());
        };
        let mut later = components.as_path().to_owned();

        match first {
            Component::RootDir => resolved.clear(),
            Component::ParentDir => drop(resolved.pop()),
            Component::CurDir | Component::Prefix(_) => {}
            Component::Normal(name) => match fs::read_link(root.join(&resolved).join(name)) {
                Ok(_) if links == MAX_LINKS => return Err(rustix::io::Errno::LOOP.into()),
                Ok(target) => {
                    links += 1;
                    later = target.join(later);
                }
                Err(_) => resolved.push(name),
            },
        }
        rest = later;
    }
}

/// Makes the empty file or folder at which `bind` will appear, and returns it.
pub(crate) fn make_mount_point(root: &Path, bind: &Bind) -> io::Result<PathBuf> {
    let point = resolve_in(root, &bind.target)?;
    if bind.origin.is_dir() {
        fs::create_dir_all(&point)?;
    } else if !point.exists() {
        fs::create_dir_all(point.parent().unwrap_or(root))?;
        fs::File::create(&point)?;
    }
    Ok(point)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn no_link_leads_out_of_the_root() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        symlink("/etc", root.join("absolute")).unwrap();
        symlink("../../usr", root.join("relative")).unwrap();
        symlink("circle", root.join("circle")).unwrap();

        for (path, inside) in [
            ("/absolute/hosts", "etc/hosts"),
            ("/relative/../absolute", "etc"),
            ("/../../new", "new"),
        ] {
            assert_eq!(resolve_in(root, path.as_ref()).unwrap(), root.join(inside));
        }
        assert!(resolve_in(root, "/circle".as_ref()).is_err());
    }
}
