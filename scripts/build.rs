//! Tells the program and its tests how they are built, which Cargo says only to this script: `cfg(unoptimized)` without
//! the optimizer, and `cfg(checked)` in the profile of that name and for the fuzzers. It also joins the modules of the
//! page.
//!
//! With the feature `planted`, it makes the copy of the source that has the deliberate bugs.

#[path = "page/join.rs"]
mod join;
#[cfg(feature = "planted")]
#[path = "../tests/planted/mod.rs"]
mod planted;

fn main() {
    println!("cargo::rerun-if-changed=scripts/build.rs");
    println!("cargo::rustc-check-cfg=cfg(unoptimized, checked)");

    // A profile that inherits from `dev` has the name `debug` here, too.
    let is_release = variable("PROFILE") == "release";
    let opt_level = variable("OPT_LEVEL");
    let is_fuzzing = std::env::var_os("CARGO_CFG_FUZZING").is_some();

    if opt_level == "0" {
        println!("cargo::rustc-cfg=unoptimized");
    }
    if (opt_level == "1" && !is_release) || is_fuzzing {
        println!("cargo::rustc-cfg=checked");
    }
    if !is_release {
        link_at_fixed_address();
    }

    join::write_script().expect("each import of the page names a module");

    #[cfg(feature = "planted")]
    copy::with_bugs().expect("the build directory takes a copy of the source");
}

fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_default()
}

/// Without the optimizer, the program has about 300,000 addresses of functions. If it is position-independent, the
/// loader relocates them at each start, which takes a third of the time of a command such as `put`.
fn link_at_fixed_address() {
    // macOS requires a position-independent program, and the flag would cancel that of a static link.
    let has_glibc = variable("TARGET").ends_with("-linux-gnu");
    let is_static = variable("CARGO_CFG_TARGET_FEATURE").contains("crt-static");

    if has_glibc && !is_static {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}

#[cfg(feature = "planted")]
mod copy {
    use std::path::{Path, PathBuf};
    use std::{fs, io};

    use super::planted::{self, plant::plant};

    /// The folders that have bugs, as `src/lib.rs` declares them.
    const FOLDERS: [(&str, &str); 3] = [
        ("base", "mod base;"),
        ("replica", "mod replica;"),
        ("sim", "mod sim;"),
    ];

    /// Writes the folders, and the file `planted.rs` that declares them in place of the real ones.
    pub fn with_bugs() -> io::Result<()> {
        let output = PathBuf::from(std::env::var_os("OUT_DIR").expect("Cargo sets it"));
        let mut declarations = String::new();

        for (folder, declaration) in FOLDERS {
            println!("cargo::rerun-if-changed=src/{folder}");
            copy_folder(Path::new(folder), &output)?;

            // The lints are for the real source.
            let path = output.join(folder).join("mod.rs");
            declarations += &format!("#[allow(warnings)] #[path = {path:?}] {declaration}\n");
        }

        fs::write(output.join("planted.rs"), declarations)
    }

    /// Copies a folder below `src`.
    fn copy_folder(folder: &Path, output: &Path) -> io::Result<()> {
        let copy = output.join(folder);
        if copy.exists() {
            fs::remove_dir_all(&copy)?;
        }
        fs::create_dir_all(&copy)?;

        for entry in fs::read_dir(Path::new("src").join(folder))? {
            let entry = entry?;
            let path = folder.join(entry.file_name());

            if entry.file_type()?.is_dir() {
                copy_folder(&path, output)?;
            } else {
                fs::write(output.join(&path), with_its_bugs(&path)?)?;
            }
        }
        Ok(())
    }

    fn with_its_bugs(path: &Path) -> io::Result<Vec<u8>> {
        let original = Path::new("src").join(path);
        let Some(file) = planted::files().find(|file| Path::new(file.path) == path) else {
            return fs::read(original);
        };

        let source = fs::read_to_string(original)?;
        let changed = plant(file, &source).unwrap_or_else(|mistakes| {
            for mistake in mistakes {
                println!("cargo::error={}", mistake.replace('\n', "\\n"));
            }
            source
        });
        Ok(changed.into_bytes())
    }
}
