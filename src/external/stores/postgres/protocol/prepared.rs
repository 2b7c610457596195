//! Remembers the prepared statements and the portals of a connection, because an Execute has only the name of a portal.
//!
//! ```text
//! Parse(name, SQL) ─▶ statement ── Bind(portal, name, values) ─▶ portal ─▶ Execute(portal)
//! ```
//!
//! A connection remembers at most 4,096 statements.

use std::collections::HashMap;
use std::sync::Arc;

use super::statement::Statement;

/// The most prepared statements and portals that are remembered. Further ones have no name in reports.
const MAX_NAMES: usize = 4096;
/// The server ignores the rest of a name.
const MAX_NAME_BYTES: usize = 63;

/// The name in reports of a statement that is not remembered.
const UNKNOWN: &str = "EXECUTE";

/// A statement with its values.
#[derive(Clone)]
pub(super) struct Bound {
    pub(super) statement: Arc<Statement>,
    /// A hash of the values.
    pub(super) values: u64,
}

impl Bound {
    pub(super) fn new(statement: Statement, values: u64) -> Bound {
        let statement = Arc::new(statement);
        Bound { statement, values }
    }

    /// Returns a request that has neither a text nor values.
    pub(super) fn named(verb: &str) -> Bound {
        Bound::new(Statement::named(verb), 0)
    }
}

#[derive(Default)]
pub(super) struct Prepared {
    statements: HashMap<Vec<u8>, Arc<Statement>>,
    portals: HashMap<Vec<u8>, Bound>,
}

impl Prepared {
    pub(super) fn parse(&mut self, name: &[u8], sql: &[u8]) {
        remember(&mut self.statements, name, Arc::new(Statement::parse(sql)));
    }

    /// `values` is a hash of the parameters.
    pub(super) fn bind(&mut self, portal: &[u8], statement: &[u8], values: u64) {
        let statement = match self.statements.get(significant(statement)) {
            Some(known) => known.clone(),
            None => Arc::new(Statement::named(UNKNOWN)),
        };

        // The text of the statement may have values too.
        let values = values ^ statement.literals;
        remember(&mut self.portals, portal, Bound { statement, values });
    }

    pub(super) fn portal(&self, name: &[u8]) -> Bound {
        let known = self.portals.get(significant(name)).cloned();
        known.unwrap_or_else(|| Bound::named(UNKNOWN))
    }

    /// `target` is the body of a Close: `S` for a statement or `P` for a portal, and the name.
    pub(super) fn close(&mut self, target: &[u8]) {
        match target {
            [b'S', name @ ..] => drop(self.statements.remove(name)),
            [_, name @ ..] => drop(self.portals.remove(name)),
            [] => {}
        }
    }
}

fn significant(name: &[u8]) -> &[u8] {
    &name[..name.len().min(MAX_NAME_BYTES)]
}

/// Most clients use the empty name for every statement, so it always has room.
fn remember<V>(names: &mut HashMap<Vec<u8>, V>, name: &[u8], value: V) {
    let name = significant(name);
    if names.len() < MAX_NAMES || name.is_empty() || names.contains_key(name) {
        names.insert(name.to_vec(), value);
    }
}
