//! Follows whether the present transaction of a connection has changed anything.
//!
//! Each savepoint keeps the answer of its moment, and a rollback to it brings that answer back.

/// The most savepoints that are remembered. A rollback to an older one undoes an unknown part.
const MAX_SAVEPOINTS: usize = 4096;

/// The transaction status in a ReadyForQuery.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Status {
    Idle,
    /// In a transaction block, which may have failed.
    InBlock,
}

impl Status {
    pub(crate) fn of(body: &[u8]) -> Status {
        match body {
            b"I" => Status::Idle,
            _ => Status::InBlock,
        }
    }
}

/// How sure it is that something has changed. The order matters: `max` combines two commands.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Change {
    #[default]
    None,
    Possible,
    Certain,
}

#[derive(Default)]
pub(crate) struct Transaction {
    /// Counts the transactions of the connection.
    pub(crate) number: u64,
    pub(crate) change: Change,
    savepoints: Vec<Savepoint>,
}

struct Savepoint {
    /// A hash. `None` if the name was beyond the part of the text that the proxy has kept.
    name: Option<u64>,
    change: Change,
    /// The number of the request that has set it.
    request: u64,
}

impl Transaction {
    pub(crate) fn end(&mut self) {
        self.number += 1;
        self.change = Change::None;
        self.savepoints.clear();
    }

    pub(crate) fn has_savepoint(&self) -> bool {
        !self.savepoints.is_empty()
    }

    pub(crate) fn save(&mut self, name: Option<u64>, request: u64) {
        if self.savepoints.len() == MAX_SAVEPOINTS {
            self.savepoints.drain(..MAX_SAVEPOINTS / 2);
        }
        self.savepoints.push(Savepoint {
            name,
            change: self.change,
            request,
        });
    }

    /// A name that is used again means the latest of its savepoints.
    fn find(&self, name: Option<u64>) -> Option<usize> {
        let mut savepoints = self.savepoints.iter();
        savepoints.rposition(|savepoint| name.is_some() && savepoint.name == name)
    }

    pub(crate) fn release(&mut self, name: Option<u64>) {
        if let Some(position) = self.find(name) {
            self.savepoints.truncate(position);
        }
    }

    /// Returns the request that has set the savepoint, if it is known.
    pub(crate) fn roll_back_to(&mut self, name: Option<u64>) -> Option<u64> {
        let Some(position) = self.find(name) else {
            self.change = self.change.min(Change::Possible);
            return None;
        };

        // The savepoint itself stays.
        self.savepoints.truncate(position + 1);
        self.change = self.savepoints[position].change;
        Some(self.savepoints[position].request)
    }
}
