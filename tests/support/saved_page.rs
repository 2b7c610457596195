//! Reads saved pages. Their data is compressed, so a search in the file itself would find no key and no secret.
//!
//! A search for what must be absent would also pass if it saw nothing, so [`read`] insists on a known text of the data.
#![allow(dead_code, reason = "each test crate uses a part")]

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::read::GzDecoder;
use serde_json::Value;
use serde_json::value::RawValue;

/// How each element with data begins. The next line is that data.
const PACKED_TAG: &str = "<script type=application/gzip id=";

const HEADER_START: &str = r#"{"format":1,"cluster":"#;

/// Returns the whole page of a recording, followed by all of its data as plain text.
#[track_caller]
pub fn read(file: impl AsRef<Path>) -> String {
    let page = std::fs::read_to_string(file).expect("a page");
    assert_eq!(
        page.matches(PACKED_TAG).count(),
        2,
        "the page has other data"
    );

    let recording = records_of(&unpack(&page, "recording"));
    assert!(
        recording.starts_with(HEADER_START),
        "the page has no recording"
    );

    let diagrams = unpack(&page, "diagrams");
    page + &recording + &diagrams
}

/// Like [`read`] for a page, and else the content of the file. `None` if that is no text.
#[track_caller]
pub fn read_any_file(path: &str) -> Option<String> {
    if path.ends_with(".html") {
        return Some(read(path));
    }
    std::fs::read_to_string(path).ok()
}

/// Returns the lines of the recording.
#[track_caller]
pub fn recording(file: impl AsRef<Path>) -> String {
    let page = std::fs::read_to_string(file).expect("a page");

    records_of(&unpack(&page, "recording"))
}

/// Returns the lesson, with the lines of each of its recordings.
#[track_caller]
pub fn lesson(file: impl AsRef<Path>) -> Value {
    let page = std::fs::read_to_string(file).expect("a page");
    let mut lesson: Value = unpack(&page, "saved-lesson").parse().expect("JSON");

    for recording in lesson["recordings"].as_array_mut().expect("recordings") {
        *recording = records_of(recording.as_str().expect("tables")).into();
    }
    lesson
}

#[track_caller]
fn unpack(page: &str, id: &str) -> String {
    let (_, rest) = page.split_once(&format!("{PACKED_TAG}{id}>\n")).expect(id);
    let gzip = STANDARD.decode(rest.lines().next().expect("data"));

    std::io::read_to_string(GzDecoder::new(&gzip.expect("base64")[..])).expect("gzip")
}

/// Undoes `front/page/columns.rs`, byte for byte.
fn records_of(tables: &str) -> String {
    let mut lines = tables.lines();
    let order: Vec<usize> = serde_json::from_str(lines.next().expect("a line")).expect("numbers");
    let mut tables = Vec::from_iter(lines.map(Table::parse));

    String::from_iter(order.into_iter().map(|table| tables[table].next_record()))
}

struct Table<'a> {
    columns: Vec<Column<'a>>,
    /// The shape after its last cell.
    end: &'a str,
}

struct Column<'a> {
    /// The shape between the cell before and this one.
    before: &'a str,
    cells: std::vec::IntoIter<&'a RawValue>,
    value: String,
}

impl Table<'_> {
    fn parse(line: &str) -> Table<'_> {
        let parts: Vec<&RawValue> = serde_json::from_str(line).expect("a table");
        let mut shape = parts[0].get();

        let mut columns = Vec::new();
        for (number, cells) in parts[1..].iter().enumerate() {
            let kind = if cells.get().starts_with("[\"") {
                's'
            } else {
                'n'
            };
            let (before, after) = shape
                .split_once(&format!("\"{kind}{number}\""))
                .expect("a cell");
            shape = after;

            let cells: Vec<&RawValue> = serde_json::from_str(cells.get()).expect("a column");
            columns.push(Column {
                before,
                cells: cells.into_iter(),
                value: "0".to_owned(),
            });
        }
        Table {
            columns,
            end: shape,
        }
    }

    fn next_record(&mut self) -> String {
        let mut record = String::new();

        for column in &mut self.columns {
            column.advance();
            record.extend([column.before, &column.value]);
        }
        record + self.end + "\n"
    }
}

impl Column<'_> {
    fn advance(&mut self) {
        let cell = self.cells.next().map_or("0", RawValue::get);

        self.value = match cell.parse::<i64>() {
            Ok(0) => return,
            Ok(change) => (self.value.parse::<i64>().expect("a number") + change).to_string(),
            Err(_) => cell.to_owned(),
        };
    }
}
