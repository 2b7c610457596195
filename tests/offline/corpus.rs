//! Runs the fuzz targets on the inputs that earlier fuzzing found, without a fuzzer.

#[path = "../fuzz/src/lib.rs"]
mod fuzz;

use std::path::Path;

/// Returns the inputs for `target` with their file names, sorted.
fn inputs(target: &str) -> Vec<(String, Vec<u8>)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fuzz/corpus");
    let files = std::fs::read_dir(folder.join(target)).expect("a corpus for every target");
    let mut inputs: Vec<(String, Vec<u8>)> = files
        .flatten()
        .map(|file| {
            let bytes = std::fs::read(file.path()).expect("a file of the corpus");
            (file.file_name().to_string_lossy().into_owned(), bytes)
        })
        .collect();
    inputs.sort();
    inputs
}

fn replay(target: &str) {
    let (name, run) = fuzz::TARGETS
        .into_iter()
        .find(|(name, _)| *name == target)
        .expect(target);
    let inputs = inputs(name);
    assert!(!inputs.is_empty(), "the corpus has no inputs for {name}");
    for (file, bytes) in inputs {
        println!("{name}/{file}");
        run(&bytes);
    }
}

#[test]
fn http_requests_are_parsed_or_rejected() {
    replay("http");
}

#[test]
fn peer_messages_keep_their_meaning_when_encoded_again() {
    replay("peer");
}

#[test]
fn node_neither_panics_nor_forgets_on_arbitrary_messages() {
    replay("step");
}

#[test]
fn checker_agrees_with_trying_every_order() {
    replay("history");
}

#[test]
fn records_are_read_as_written_or_rejected() {
    replay("records");
}

#[test]
fn store_restored_from_a_snapshot_is_equal() {
    replay("snapshot");
}

#[test]
fn node_starts_on_a_disk_or_rejects_it_with_a_reason() {
    replay("disk");
}

#[test]
fn control_characters_in_answers_are_escaped() {
    replay("answers");
}

#[test]
fn reader_of_postgres_ends_each_request_at_most_once() {
    replay("postgres");
}
