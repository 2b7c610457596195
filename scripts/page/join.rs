//! Joins the modules of the page to one script, so that a build needs no Node.
//!
//! It follows the imports from `main.js`, and writes each module after those that it imports, as a browser would run
//! them. It leaves out the imports and the word `export`. So two modules must not define the same name, and an import
//! must not rename anything.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

const MAIN: &str = "src/front/page/main.js";

pub fn write_script() -> io::Result<()> {
    let mut script = String::from("\"use strict\";\n");
    add_module(Path::new(MAIN), &mut BTreeSet::new(), &mut script)?;

    let output = PathBuf::from(std::env::var_os("OUT_DIR").expect("Cargo sets it"));
    fs::write(output.join("page.js"), script)
}

fn add_module(path: &Path, seen: &mut BTreeSet<PathBuf>, script: &mut String) -> io::Result<()> {
    let with_path = |error| io::Error::other(format!("{}: {error}", path.display()));
    if !seen.insert(path.canonicalize().map_err(with_path)?) {
        return Ok(());
    }
    println!("cargo::rerun-if-changed={}", path.display());

    let mut code = String::new();
    let mut is_import = false;
    for line in fs::read_to_string(path)?.lines() {
        if line.starts_with("/** @import ") {
            continue;
        }

        // An import may take several lines. Its last one names the module.
        is_import |= line.starts_with("import ");

        if !is_import {
            code += line.strip_prefix("export ").unwrap_or(line);
            code.push('\n');
        } else if let Some(imported) = line.split('"').nth(1) {
            add_module(&path.with_file_name(imported), seen, script)?;
            is_import = false;
        }
    }

    script.push_str(&code);
    Ok(())
}
