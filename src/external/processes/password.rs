//! The random password of an engine whose recipe uses `{{password}}`.
//!
//! A data directory keeps its password in a file that only we can read, so a URL stays valid after a restart. All new
//! directories of one process get the same password. They copy one result of `prepare-once`, and a command that uses
//! several of them has only one `PGPASSWORD`.
//!
//! The host describes its nodes without the password, so no route and no recording has it. The state file adds it to
//! their URLs, and commands take it from there.

use std::io;
use std::path::Path;
use std::sync::OnceLock;

use crate::base::secrets::{self, Secrets};
use crate::external::processes::programs::create_file;

const FILE: &str = "engine.password";

static OF_NEW_DIRECTORIES: OnceLock<String> = OnceLock::new();

/// Returns the password of the data directory `root`. If it has none and `is_needed`, it gets one.
pub(super) fn of_directory(root: &Path, is_needed: bool) -> io::Result<Option<String>> {
    let path = root.join(FILE);
    let password = match std::fs::read_to_string(&path) {
        Ok(stored) => checked(stored.trim())?,
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Err(_) if is_needed => create(&path)?,
        Err(_) => return Ok(None),
    };

    let mut secret = Secrets::default();
    secret.add(&password, &[]);
    secrets::hide(&secret);
    Ok(Some(password))
}

/// URLs and the files of recipes get the password without escapes.
fn checked(stored: &str) -> io::Result<String> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'=';
    if stored.is_empty() || !stored.bytes().all(is_allowed) {
        let why = format!("its file `{FILE}` must hold only ASCII letters, digits and `=`");
        return Err(io::Error::other(why));
    }
    Ok(stored.to_owned())
}

/// The `=` makes libpq refuse `postgresql+asyncpg://…`, which it would otherwise take for the name of a database on the
/// user's default server. Its error quotes the text up to the `=`, so the part after it is long enough alone.
fn create(path: &Path) -> io::Result<String> {
    let prefix = getrandom::u32()? as u16;
    let rest = format!("{:016x}{:08x}", getrandom::u64()?, getrandom::u32()?);
    let random = format!("{prefix:04x}={rest}");
    let password = OF_NEW_DIRECTORIES.get_or_init(|| random);

    create_file(path, password, None)?;
    Ok(password.clone())
}
