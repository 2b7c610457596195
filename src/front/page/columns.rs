//! Writes the records of a recording as tables, which compress better and which a browser reads faster.
//!
//! Records with the same fields form a table, whatever those fields mean. The first line lists the table of each
//! record. Each later line is a table: its shape, and then a column for each number and each string in that shape.
//!
//! ```text
//! {"t":100,"key":"a"}             [0,1,0,0]
//! {"t":105,"up":true}       →     [{"t":"n0","key":"s1"},[100,20,10],["a",0,"b"]]
//! {"t":120,"key":"a"}             [{"t":"n0","up":true},[105]]
//! {"t":130,"key":"b"}
//! ```
//!
//! A number is written as its difference from the one above it. So 0 repeats a number, and it repeats a string too. A
//! column omits the zeros at its end. Strings stay whole, so that a user can search for a key or a value.
//!
//! `recording/columns.js` reads the tables.

use std::collections::HashMap;
use std::fmt::Write;

use crate::base::text::join;

/// JavaScript computes exactly up to here. Greater numbers, fractions and negative numbers stay in the shape.
const MAX_NUMBER: u64 = (1 << 53) - 1;

/// These mark the cells of a shape until it is written. JSON has no control characters.
const NUMBER_MARK: char = '\u{1}';
const STRING_MARK: char = '\u{2}';

#[derive(Clone, Copy, PartialEq)]
enum Cell<'a> {
    Number(i64),
    /// With its quotes and escapes.
    String(&'a str),
}

/// Takes lines of JSON.
pub(crate) fn of_records(records: &str) -> String {
    let mut tables: Vec<Table> = Vec::new();
    let mut table_of_shape: HashMap<String, usize> = HashMap::new();
    let mut order = Vec::new();

    let mut row = Row::default();
    for record in records.lines().filter(|line| !line.is_empty()) {
        row.read(record);

        if let Some(&number) = table_of_shape.get(&row.shape) {
            tables[number].add(&row);
            order.push(number);
        } else {
            table_of_shape.insert(row.shape.clone(), tables.len());
            order.push(tables.len());
            tables.push(Table::new(&row));
        }
    }

    let mut text = format!("[{}]\n", join(order, ","));
    for table in tables {
        table.write(&mut text);
    }
    text
}

/// One record. The next one uses the same buffers.
#[derive(Default)]
struct Row<'a> {
    shape: String,
    cells: Vec<Cell<'a>>,
}

impl<'a> Row<'a> {
    /// Works on the text, because parsing would take several times as long.
    fn read(&mut self, record: &'a str) {
        self.shape.clear();
        self.cells.clear();

        let mut copied = 0;
        let mut start = 0;
        while start < record.len() {
            let (length, cell) = token(&record[start..]);

            if let Some(cell) = cell {
                self.shape.push_str(&record[copied..start]);
                self.shape.push(cell.mark());
                self.cells.push(cell);
                copied = start + length;
            }
            start += length;
        }
        self.shape.push_str(&record[copied..]);
    }
}

/// Returns the length of the token with which `json` begins, and its cell unless it belongs to the shape.
fn token(json: &str) -> (usize, Option<Cell<'_>>) {
    let bytes = json.as_bytes();

    match bytes[0] {
        b'"' => {
            let (string, rest) = json.split_at(string_length(bytes));
            let is_name = rest.trim_ascii_start().starts_with(':');

            (string.len(), (!is_name).then_some(Cell::String(string)))
        }
        b'-' | b'0'..=b'9' => {
            let is_part = |byte: &&u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
            let length = bytes.iter().take_while(is_part).count();

            let number = json[..length].parse::<u64>().ok();
            let exact = number.filter(|number| *number <= MAX_NUMBER);
            (length, exact.map(|number| Cell::Number(number as i64)))
        }
        _ => (json.ceil_char_boundary(1), None),
    }
}

fn string_length(json: &[u8]) -> usize {
    let mut position = 1;

    while let Some(byte) = json.get(position) {
        match byte {
            b'"' => return position + 1,
            b'\\' => position += 2,
            _ => position += 1,
        }
    }
    json.len()
}

impl Cell<'_> {
    fn mark(self) -> char {
        match self {
            Cell::Number(_) => NUMBER_MARK,
            Cell::String(_) => STRING_MARK,
        }
    }
}

struct Table<'a> {
    shape: String,
    columns: Vec<Column<'a>>,
}

impl<'a> Table<'a> {
    fn new(first: &Row<'a>) -> Table<'a> {
        Table {
            shape: first.shape.clone(),
            columns: first.cells.iter().copied().map(Column::new).collect(),
        }
    }

    fn add(&mut self, row: &Row<'a>) {
        for (column, cell) in self.columns.iter_mut().zip(&row.cells) {
            column.add(*cell);
        }
    }

    fn write(self, text: &mut String) {
        text.push('[');

        // A browser may reorder the fields of an object, so each cell names its column.
        let mut parts = self.shape.split([NUMBER_MARK, STRING_MARK]);
        for (number, (column, before)) in self.columns.iter().zip(&mut parts).enumerate() {
            let kind = match column.last {
                Cell::Number(_) => 'n',
                Cell::String(_) => 's',
            };
            let _ = write!(text, "{before}\"{kind}{number}\"");
        }
        text.extend(parts);

        for column in self.columns {
            text.extend([",[", column.text.trim_end_matches(",0"), "]"]);
        }
        text.push_str("]\n");
    }
}

struct Column<'a> {
    /// The cells so far, with commas between them.
    text: String,
    last: Cell<'a>,
}

impl<'a> Column<'a> {
    fn new(first: Cell<'a>) -> Column<'a> {
        let text = match first {
            Cell::Number(number) => number.to_string(),
            Cell::String(string) => string.to_owned(),
        };

        Column { text, last: first }
    }

    fn add(&mut self, cell: Cell<'a>) {
        match (self.last, cell) {
            (last, _) if last == cell => self.text.push_str(",0"),
            (Cell::Number(last), Cell::Number(number)) => {
                let _ = write!(self.text, ",{}", number - last);
            }
            (_, Cell::String(string)) => self.text.extend([",", string]),
            (Cell::String(_), Cell::Number(_)) => unreachable!("the shape has the type of a cell"),
        }
        self.last = cell;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_with_the_same_fields_form_a_table() {
        let records = r#"{"t":100,"key":"a","n":7}
{"t":105,"up":true}
{"t":120,"key":"a","n":7}
{"t":110,"key":"b\",0","n":7}
"#;
        let tables = r#"[0,1,0,0]
[{"t":"n0","key":"s1","n":"n2"},[100,20,-10],["a",0,"b\",0"],[7]]
[{"t":"n0","up":true},[105]]
"#;
        assert_eq!(of_records(records), tables);
    }

    #[test]
    fn number_that_a_browser_would_round_stays_in_the_shape() {
        let record = "[0.0,-0,1e3,9007199254740992,9007199254740991]";
        let tables = "[0]\n[[0.0,-0,1e3,9007199254740992,\"n0\"],[9007199254740991]]\n";

        assert_eq!(of_records(record), tables);
    }
}
