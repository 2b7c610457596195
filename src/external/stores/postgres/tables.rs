//! Reads the tables of one database. `tables.sql` lists them with their columns and foreign keys, and one query for
//! each wanted table then reads its rows.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::catalog::{TableName, rows};
use super::connection::Pool;
use super::messages::Row;
use crate::client::data::RequestError;
use crate::external::stores::contents::{
    Column, ContentsResult, MAX_ROWS, NULL, Reference, Size, Table, TableKind, Wanted,
};

/// A row of `tables.sql`.
#[derive(Deserialize)]
struct Listed {
    id: u32,
    schema: String,
    name: String,
    /// What follows `FROM`; null if the table is known to be empty.
    source: Option<String>,
    /// Whether a row may have been updated or deleted.
    changed: bool,
    columns: Vec<ListedColumn>,
    references: Vec<ForeignKey>,
}

/// The JSON is an array of these fields.
#[derive(Deserialize)]
struct ListedColumn {
    /// A dropped column leaves a gap, so this is not its position.
    number: i16,
    name: String,
    is_serial: bool,
}

/// The JSON is an array of these fields. It names columns by their numbers.
#[derive(Deserialize)]
struct ForeignKey {
    columns: Vec<i16>,
    table_id: u32,
    targets: Vec<i16>,
}

/// `size` counts the rows of all databases together.
pub(super) async fn read(
    pool: &Pool,
    database: &str,
    wanted: Wanted<'_>,
    size: &mut Size,
) -> ContentsResult<Vec<Table>> {
    let all = list(pool).await?;

    let mut tables = Vec::new();
    for listed in all.values() {
        let mut table = listed.describe(database, &all);
        if wanted(&table) {
            listed.read_rows(pool, &mut table, size).await?;
            tables.push(table);
        }
    }
    Ok(tables)
}

/// Returns the tables by their ids.
async fn list(pool: &Pool) -> ContentsResult<BTreeMap<u32, Listed>> {
    let rows = rows::<1>(pool, include_str!("tables.sql")).await?;

    let tables = rows.iter().map(|[json]| {
        let table: Listed = serde_json::from_str(json).expect("tables.sql gives this form");
        (table.id, table)
    });
    Ok(tables.collect())
}

impl Listed {
    /// Returns the table without its rows.
    fn describe(&self, database: &str, all: &BTreeMap<u32, Listed>) -> Table {
        let name = self.name_in(database);
        let columns = self.columns.iter().map(|column| Column {
            name: column.name.clone(),
            is_serial: column.is_serial,
        });
        let references = self
            .references
            .iter()
            .filter_map(|key| self.reference(key, all.get(&key.table_id)?, database));

        Table {
            aliases: vec![name.full, self.name.clone()],
            columns: columns.collect(),
            references: references.collect(),
            has_only_grown: !self.changed,
            ..Table::new(TableKind::Table, name.usual, &[""; 0])
        }
    }

    fn name_in(&self, database: &str) -> TableName {
        TableName::new(database, &self.schema, &self.name)
    }

    fn reference(&self, key: &ForeignKey, target: &Listed, database: &str) -> Option<Reference> {
        Some(Reference {
            columns: self.positions(&key.columns)?,
            table: target.name_in(database).usual,
            targets: target.positions(&key.targets)?,
        })
    }

    fn positions(&self, numbers: &[i16]) -> Option<Vec<usize>> {
        numbers
            .iter()
            .map(|number| self.position(*number))
            .collect()
    }

    fn position(&self, number: i16) -> Option<usize> {
        let mut columns = self.columns.iter();
        columns.position(|column| column.number == number)
    }

    async fn read_rows(
        &self,
        pool: &Pool,
        table: &mut Table,
        size: &mut Size,
    ) -> ContentsResult<()> {
        let Some(source) = &self.source else {
            return Ok(());
        };

        // A query cannot stop halfway, so it only counts the rows beyond the limits.
        let mut take = |row: Row| {
            let bytes = row.iter().flatten().map(String::len).sum();
            if size.add(1, bytes).is_ok() {
                let cells = row.iter().map(|cell| cell.as_deref().unwrap_or(NULL));
                table.rows.push(cells);
            }
        };

        let sql = format!("select * from {source} limit {}", MAX_ROWS + 1);
        let answer = pool.for_each_row(&sql, &[], &mut take).await;
        answer.map_err(RequestError::from)?;
        size.check()
    }
}
