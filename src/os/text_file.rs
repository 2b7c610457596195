//! Reads a small file of settings, whichever editor has saved it.

use std::fs::File;
use std::io::Read;
use std::path::Path;

/// In bytes.
const MAX_FILE: u64 = 256 << 10;

pub(crate) fn read(path: &Path) -> Result<String, String> {
    let failed = |why: String| format!("cannot read {}: {why}", path.display());
    // Opening a named pipe would wait for ever.
    if path.exists() && !path.is_file() {
        return Err(failed("it is not a regular file".to_owned()));
    }
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(MAX_FILE + 1).read_to_end(&mut bytes))
        .map_err(|error| failed(error.to_string()))?;
    if bytes.len() as u64 > MAX_FILE {
        return Err(failed(format!("it is longer than {MAX_FILE} bytes")));
    }
    let text = match bytes.as_slice() {
        // PowerShell writes UTF-16.
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
            crate::check::read::decode(&bytes).ok().map(String::from)
        }
        _ => String::from_utf8(bytes).ok(),
    };
    let text = text.filter(|text| !text.contains('\0'));
    let text = text.ok_or_else(|| failed("it is not UTF-8 text; save it as UTF-8".to_owned()))?;
    Ok(text
        .trim_start_matches('\u{feff}')
        .replace("\r\n", "\n")
        .replace('\r', "\n"))
}
