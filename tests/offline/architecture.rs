//! Rules of the code that the compiler does not check: modules import only from their own layer or lower ones and not
//! each other, and the protocol is pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the path below `src` and the text of every source file.
fn sources() -> Vec<(String, String)> {
    let mut files = Vec::new();
    let mut folders = vec![root().join("src")];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).expect("a folder of src").flatten() {
            let path = entry.path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = fs::read_to_string(&path).expect("source is text");
                let name = path.strip_prefix(root().join("src")).expect("below src");
                files.push((name.to_string_lossy().into_owned(), text));
            }
        }
    }
    files.sort();
    files
}

/// Reads the layer of each module from the table in `lib.rs`, with rows such as `// | 3 | `faults`, `wire` | … |`.
fn layers(lib: &str) -> BTreeMap<String, u32> {
    let rows = lib.lines().filter_map(|line| line.strip_prefix("// | "));
    let row = |row: &str| {
        let mut cells = row.split('|');
        let layer: u32 = cells.next()?.trim().parse().ok()?;
        let modules: Vec<String> = cells
            .next()?
            .split('`')
            .skip(1)
            .step_by(2)
            .map(str::to_owned)
            .collect();
        Some((layer, modules))
    };
    let rows = rows.filter_map(row);
    rows.flat_map(|(layer, modules)| modules.into_iter().map(move |module| (module, layer)))
        .collect()
}

/// Returns the top-level module of a file.
fn module(file: &str) -> &str {
    file.split(['/', '.']).next().unwrap_or(file)
}

/// Returns the top-level modules that the code in `text` uses as `crate::module`. Links in comments do not count.
fn imports(text: &str) -> Vec<String> {
    let name = |rest: &str| {
        rest.chars()
            .take_while(|c| c.is_alphanumeric() || *c == '_')
            .collect()
    };
    let code = text
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"));
    code.flat_map(|line| line.split("crate::").skip(1))
        .map(name)
        .collect()
}

fn import_violations(file: &str, text: &str, layers: &BTreeMap<String, u32>) -> Vec<String> {
    let own = module(file);
    let Some(layer) = layers.get(own) else {
        return vec![format!("{file}: the module {own} has no layer in lib.rs")];
    };
    let is_higher = |imported: &String| {
        let other = layers.get(imported).copied().unwrap_or(u32::MAX);
        imported != own && (other > *layer || imported == "cli")
    };
    let upward = imports(text).into_iter().filter(is_higher);
    upward
        .map(|imported| format!("{file} imports {imported}, which is in a higher layer"))
        .collect()
}

fn impurities(file: &str, text: &str) -> Vec<String> {
    const IMPURE: [&str; 8] = [
        "tokio",
        "std::net",
        "Instant",
        "SystemTime",
        "HashMap",
        "HashSet",
        "getrandom",
        "std::fs",
    ];
    let code = text
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"));
    let code: Vec<&str> = code.collect();
    let used = IMPURE
        .iter()
        .filter(|word| code.iter().any(|line| line.contains(**word)));
    used.map(|word| format!("{file} uses {word}")).collect()
}

#[test]
fn modules_import_only_from_their_own_or_lower_layers() {
    let lib = fs::read_to_string(root().join("src/lib.rs")).expect("lib.rs");
    let layers = layers(&lib);
    let inside = sources()
        .into_iter()
        .filter(|(file, _)| file != "lib.rs" && file != "main.rs");
    let found: Vec<String> = inside
        .flat_map(|(file, text)| import_violations(&file, &text, &layers))
        .collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn import_from_a_higher_layer_is_detected() {
    let lib = "// | 0 | `types` | names |\n// | 2 | `protocol`, `wire` | pure |\n// | 8 | `cli` | one |\n";
    let layers = layers(lib);
    let check = |file: &str, text: &str| import_violations(file, text, &layers).len();
    assert_eq!(
        check(
            "protocol/node.rs",
            "use crate::types::Term;\nuse crate::wire::data;"
        ),
        0
    );
    assert_eq!(check("types.rs", "fn f(_: crate::wire::Data) {}"), 1);
    assert_eq!(check("wire/peer.rs", "use crate::cli;"), 1);
    assert_eq!(check("attic.rs", ""), 1);
}

/// Returns a cycle of imports, such as `a → b → a`. `imports` has the modules that each module imports.
fn find_import_cycle(mut imports: BTreeMap<String, BTreeSet<String>>) -> Option<String> {
    // A module that imports none of the others is in no cycle.
    while let Some(leaf) = imports
        .iter()
        .find(|(_, used)| !used.iter().any(|module| imports.contains_key(module)))
        .map(|(module, _)| module.clone())
    {
        imports.remove(&leaf);
    }
    // Each module left imports another one that is left, so this path comes back to a module.
    let mut path = vec![imports.keys().next()?];
    loop {
        let used = &imports[path[path.len() - 1]];
        let next = used.iter().find(|module| imports.contains_key(*module))?;
        let start = path.iter().position(|module| *module == next);
        path.push(next);
        if let Some(start) = start {
            let cycle: Vec<&str> = path[start..].iter().map(|module| module.as_str()).collect();
            return Some(cycle.join(" → "));
        }
    }
}

#[test]
fn modules_do_not_import_each_other() {
    let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (file, text) in sources() {
        let own = module(&file).to_owned();
        let others = imports(&text).into_iter().filter(|other| *other != own);
        all.entry(own.clone()).or_default().extend(others);
    }
    assert_eq!(find_import_cycle(all), None);
}

#[test]
fn import_cycle_is_detected() {
    let find = |imports: &[(&str, &str)]| {
        let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (module, used) in imports {
            let entry = all.entry((*module).to_owned()).or_default();
            entry.insert((*used).to_owned());
        }
        find_import_cycle(all)
    };
    assert_eq!(find(&[("a", "b"), ("a", "c"), ("b", "c")]), None);
    let cycle = find(&[("a", "b"), ("b", "c"), ("c", "b"), ("c", "d")]);
    assert_eq!(cycle.as_deref(), Some("b → c → b"));
}

#[test]
fn module_with_a_folder_is_in_its_mod_rs() {
    let beside = |file: &&String| {
        root()
            .join("src")
            .join(file.trim_end_matches(".rs"))
            .is_dir()
    };
    let files: Vec<String> = sources().into_iter().map(|(file, _)| file).collect();
    let found: Vec<&String> = files.iter().filter(beside).collect();
    assert!(
        found.is_empty(),
        "beside a folder of the same name: {found:?}"
    );
}

#[test]
fn protocol_is_pure() {
    let pure = [
        "protocol",
        "multi_leader",
        "store",
        "types",
        "value",
        "rng",
        "faults",
    ];
    let files = sources()
        .into_iter()
        .filter(|(file, _)| pure.contains(&module(file)));
    let found: Vec<String> = files
        .flat_map(|(file, text)| impurities(&file, &text))
        .collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
    assert_eq!(
        impurities("x.rs", "let m: HashMap<u8, u8>;\n// tokio").len(),
        1
    );
}

/// Reads the table at the end of `src/protocol/README.md`, whose rows name functions and their files: ``| question |
/// `a` and `b` in `file.rs` |``.
#[test]
fn protocol_readme_names_functions_that_exist() {
    let folder = root().join("src/protocol");
    let readme = fs::read_to_string(folder.join("README.md")).expect("README.md");
    let (_, table) = readme
        .split_once("## Find it in the code")
        .expect("the table");
    let mut checked = 0;
    for row in table.lines().filter(|line| line.contains(".rs`")) {
        let mut functions = Vec::new();
        for word in row.split('`').skip(1).step_by(2) {
            if !word.ends_with(".rs") {
                functions.push(word);
                continue;
            }
            let source = fs::read_to_string(folder.join(word)).expect(word);
            for function in functions.drain(..).filter(|name| !name.contains('-')) {
                let definition = format!("fn {function}(");
                assert!(source.contains(&definition), "{word} has no {function}");
                checked += 1;
            }
        }
    }
    assert!(checked > 0, "the table is empty");
}

/// Returns the source files that a comment names in backticks and that do not exist, such as `protocol/nodes.rs`. A path
/// starts at the root, at `src`, or at the folder of the file.
fn missing_files(file: &str, text: &str) -> Vec<String> {
    let source = root().join("src");
    let folder = source.join(file).parent().map(Path::to_owned);
    let starts = [Some(root()), Some(source), folder];
    let exists = |path: &str| {
        starts
            .iter()
            .flatten()
            .any(|start| start.join(path).exists())
    };
    let comments = text.lines().filter_map(|line| line.split_once("//"));
    let words = comments.flat_map(|(_, comment)| comment.split('`').skip(1).step_by(2));
    let paths = words.filter(|word| word.ends_with(".rs") && !word.contains(' '));
    let missing = paths.filter(|path| !exists(path));
    missing.map(|path| format!("{file} names {path}")).collect()
}

#[test]
fn comments_name_source_files_that_exist() {
    let found: Vec<String> = sources()
        .into_iter()
        .flat_map(|(file, text)| missing_files(&file, &text))
        .collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
    let map = "//! `protocol/node.rs`, `driver.rs`, `src/lib.rs` and `protocol/nodes.rs`";
    assert_eq!(missing_files("lib.rs", map).len(), 1);
}

#[test]
fn checker_imports_no_other_module() {
    let checker = sources()
        .into_iter()
        .filter(|(file, _)| module(file) == "check");
    let shared: Vec<String> = checker
        .flat_map(|(file, text)| {
            let others = imports(&text)
                .into_iter()
                .filter(|module| module != "check");
            let named = others.map(|module| format!("{file} imports {module}"));
            named.collect::<Vec<String>>()
        })
        .collect();
    assert!(shared.is_empty(), "{}", shared.join("\n"));
}

#[test]
fn source_has_no_marks_of_unfinished_work() {
    let marks = [
        concat!("TO", "DO"),
        concat!("FIX", "ME"),
        concat!("todo", "!("),
        concat!("unimplemented", "!("),
    ];
    let found = sources()
        .into_iter()
        .filter(|(_, text)| marks.iter().any(|mark| text.contains(mark)));
    let found: Vec<String> = found.map(|(file, _)| file).collect();
    assert!(found.is_empty(), "unfinished: {}", found.join(", "));
}

#[test]
fn ci_runs_what_a_developer_runs() {
    let run = fs::read_to_string(root().join(".ci/run")).expect(".ci/run");
    let commands: Vec<&str> = run
        .lines()
        .filter(|line| !line.starts_with('#') && !line.is_empty())
        .collect();
    assert_eq!(commands.len(), 1);
    assert!(commands[0].contains("scripts/test"));
    assert!(Path::new(&root().join("scripts/test")).exists());
}
