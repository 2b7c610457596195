//! Services with one build share the list of its files only if each would make the same list.

use super::*;

#[test]
fn service_gets_the_ignored_result_that_its_own_command_names() {
    let yaml = "services:
      a: {build: ., command: [./first]}
      b: {build: ., command: [./second]}
      c: {build: ., command: [./first, --verbose]}";
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in [
        ("compose.yml", yaml),
        (
            "Dockerfile",
            "FROM x\nWORKDIR /app\nCOPY . .\nRUN make\nEXPOSE 4000\n",
        ),
        (".dockerignore", "first\nsecond\n"),
        ("first", ""),
        ("second", ""),
    ] {
        fs::write(directory.path().join(name), text).unwrap();
    }

    let project = load_with(&directory.path().join("compose.yml"), Env::new(), &[]).unwrap();

    let results = project.nodes.iter().map(|node| {
        let files = node.files.as_ref().unwrap();
        ["/app/first", "/app/second"].map(|path| files.contains(Path::new(path)))
    });
    assert_eq!(
        Vec::from_iter(results),
        [[true, false], [false, true], [true, false]]
    );
}
