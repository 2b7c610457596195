//! The binary encoding of log records and snapshots. Numbers are little-endian, and strings start with their length.
//! Rare values are stored as JSON.

use std::sync::Arc;

use crate::base::types::{EntryId, NodeId};
use crate::base::value::{Key, Value};
use crate::replica::kv::{Command, KeyItem, SnapshotItem};
use crate::replica::protocol::{Entry, HardState};

/// A record of the write-ahead log.
#[derive(Debug, Clone, PartialEq)]
pub enum LogRecord {
    HardState(HardState),
    /// Entries from the index of the first one on. They replace older entries from there on.
    Append(Vec<Entry>),
    Commit(u64),
    /// Whether the node lost its disk and may not vote yet.
    Recovering(bool),
    /// The length of the previous log file when this one began.
    PreviousLogLength(u64),
}

/// The bytes are not a valid record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DecodeError;

#[derive(Debug, Default)]
pub struct Writer(pub Vec<u8>);

impl Writer {
    fn number(&mut self, number: u64) {
        self.0.extend(number.to_le_bytes());
    }

    fn text(&mut self, text: &str) {
        self.0.extend((text.len() as u32).to_le_bytes());
        self.0.extend(text.as_bytes());
    }

    fn json(&mut self, value: &impl serde::Serialize) {
        let json = serde_json::to_string(value).expect("what is stored is always JSON");
        self.text(&json);
    }

    fn id(&mut self, id: &EntryId) {
        self.number(id.index);
        self.number(id.term);
        self.number(id.incarnation);
        self.text(id.leader.as_str());
    }

    pub fn log_record(&mut self, record: &LogRecord) {
        match record {
            LogRecord::HardState(HardState { term, vote }) => {
                self.0.push(1);
                self.number(*term);
                self.text(vote.as_ref().map_or("", NodeId::as_str));
            }
            LogRecord::Append(entries) => {
                self.append(entries, usize::MAX);
            }
            LogRecord::Commit(index) => {
                self.0.push(3);
                self.number(*index);
            }
            LogRecord::Recovering(recovering) => self.0.extend([4, u8::from(*recovering)]),
            LogRecord::PreviousLogLength(length) => {
                self.0.push(5);
                self.number(*length);
            }
        }
    }

    /// Adds entries until all are written, or more than `limit` bytes. Returns how many were written, at least one.
    pub fn append(&mut self, entries: &[Entry], limit: usize) -> usize {
        self.0.push(2);
        let count_position = self.0.len();
        self.number(0);
        let mut count = 0;
        for entry in entries {
            self.id(&entry.id);
            self.command(&entry.command);
            count += 1;
            if self.0.len() > limit {
                break;
            }
        }
        self.0[count_position..count_position + 8].copy_from_slice(&(count as u64).to_le_bytes());
        count
    }

    fn command(&mut self, command: &Command) {
        match command {
            Command::Put {
                key,
                value,
                preconditions: None,
            } => {
                self.0.push(1);
                self.text(key.as_str());
                self.text(value.as_str());
            }
            Command::Delete {
                key,
                preconditions: None,
            } => {
                self.0.push(2);
                self.text(key.as_str());
            }
            other => {
                self.0.push(0);
                self.json(other);
            }
        }
    }

    pub fn snapshot_item(&mut self, item: &SnapshotItem) {
        match item {
            SnapshotItem::Key(item) => {
                self.0.push(1);
                self.number(item.place);
                self.id(&item.version);
                self.text(item.key.as_str());
                self.text(item.value.as_str());
            }
            SnapshotItem::Session(session) => {
                self.0.push(2);
                self.json(session);
            }
        }
    }
}

#[derive(Debug)]
pub struct Reader<'a> {
    bytes: &'a [u8],
    /// The last leader in an id. Most ids have the same leader, so they share one `NodeId` instead of allocating many.
    leader: Option<NodeId>,
}

impl<'a> Reader<'a> {
    /// Decodes `bytes`. `leader` is the leader that the first entry probably has.
    pub fn new(bytes: &'a [u8], leader: Option<NodeId>) -> Reader<'a> {
        Reader { bytes, leader }
    }

    /// Returns the last leader in an id.
    pub fn leader(self) -> Option<NodeId> {
        self.leader
    }

    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let (taken, rest) = self.bytes.split_at_checked(length).ok_or(DecodeError)?;
        self.bytes = rest;
        Ok(taken)
    }

    fn byte(&mut self) -> Result<u8, DecodeError> {
        Ok(self.take(1)?[0])
    }

    fn number(&mut self) -> Result<u64, DecodeError> {
        let bytes = self.take(8)?.try_into().map_err(|_| DecodeError)?;
        Ok(u64::from_le_bytes(bytes))
    }

    fn text(&mut self) -> Result<&'a str, DecodeError> {
        let length = self.take(4)?.try_into().map_err(|_| DecodeError)?;
        let text = self.take(u32::from_le_bytes(length) as usize)?;
        std::str::from_utf8(text).map_err(|_| DecodeError)
    }

    fn json<T: serde::de::DeserializeOwned>(&mut self) -> Result<T, DecodeError> {
        serde_json::from_str(self.text()?).map_err(|_| DecodeError)
    }

    fn id(&mut self) -> Result<EntryId, DecodeError> {
        let (index, term, incarnation) = (self.number()?, self.number()?, self.number()?);
        let name = self.text()?;
        let leader = match &self.leader {
            Some(leader) if leader.as_str() == name => leader.clone(),
            _ => NodeId::new(name).map_err(|_| DecodeError)?,
        };
        self.leader = Some(leader.clone());
        Ok(EntryId {
            index,
            term,
            leader,
            incarnation,
        })
    }

    pub fn log_record(&mut self) -> Result<LogRecord, DecodeError> {
        match self.byte()? {
            1 => {
                let term = self.number()?;
                let vote = match self.text()? {
                    "" => None,
                    name => Some(NodeId::new(name).map_err(|_| DecodeError)?),
                };
                Ok(LogRecord::HardState(HardState { term, vote }))
            }
            2 => {
                let count = self.number()?;
                let entries = (0..count).map(|_| self.entry());
                entries.collect::<Result<_, _>>().map(LogRecord::Append)
            }
            3 => Ok(LogRecord::Commit(self.number()?)),
            4 => Ok(LogRecord::Recovering(self.byte()? != 0)),
            5 => Ok(LogRecord::PreviousLogLength(self.number()?)),
            _ => Err(DecodeError),
        }
    }

    fn entry(&mut self) -> Result<Entry, DecodeError> {
        let id = self.id()?;
        let command = match self.byte()? {
            1 => Command::put(Key::new(self.text()?), self.value()?),
            2 => Command::delete(Key::new(self.text()?)),
            0 => self.json()?,
            _ => return Err(DecodeError),
        };
        Ok(Entry { id, command })
    }

    fn value(&mut self) -> Result<Value, DecodeError> {
        Value::stored(self.text()?).ok_or(DecodeError)
    }

    pub fn snapshot_item(&mut self) -> Result<SnapshotItem, DecodeError> {
        match self.byte()? {
            1 => {
                let (place, version) = (self.number()?, Arc::new(self.id()?));
                let (key, value) = (Key::new(self.text()?), self.value()?);
                Ok(SnapshotItem::Key(KeyItem {
                    place,
                    key,
                    value,
                    version,
                }))
            }
            2 => self.json().map(SnapshotItem::Session),
            _ => Err(DecodeError),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::Members;
    use crate::replica::kv::{Condition, IdempotencyKey, Preconditions};

    #[test]
    fn log_records_survive_a_round_trip_and_a_cut_record_is_an_error() {
        let id = |index| EntryId {
            index,
            term: 3,
            leader: NodeId::nth(2),
            incarnation: 7,
        };
        let preconditions = Preconditions {
            condition: Some(Condition::VersionIn(vec![id(1)])),
            idempotency_key: IdempotencyKey::new("t"),
        };
        let key = || Key::new("é");
        let commands = [
            Command::put(key(), Value::parse(b"[1e400, \"x\"]").unwrap()),
            Command::delete(key()),
            Command::Put {
                key: key(),
                value: Value::string("v"),
                preconditions: Some(Arc::new(preconditions)),
            },
            Command::Noop,
            Command::Members(Members::new(vec![NodeId::nth(1)])),
        ];
        let entries = commands.into_iter().zip(5..);
        let entries = entries.map(|(command, index)| Entry {
            id: id(index),
            command,
        });
        let records = [
            LogRecord::HardState(HardState {
                term: 9,
                vote: Some(NodeId::nth(1)),
            }),
            LogRecord::Append(entries.collect()),
            LogRecord::Commit(4),
            LogRecord::Recovering(true),
            LogRecord::PreviousLogLength(12),
        ];
        let mut writer = Writer::default();
        records.iter().for_each(|record| writer.log_record(record));
        let mut reader = Reader::new(&writer.0, None);
        let read: Vec<LogRecord> = std::iter::from_fn(|| reader.log_record().ok()).collect();
        assert_eq!(read, records);
        assert!(reader.is_empty());
        let cut = &writer.0[..writer.0.len() - 1];
        let mut reader = Reader::new(cut, None);
        while !reader.is_empty() {
            if reader.log_record().is_err() {
                return;
            }
        }
        panic!("a cut record was read without an error");
    }
}
