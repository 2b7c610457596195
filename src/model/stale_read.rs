//! Decides whether a read is stale: whether it misses a write that was acknowledged before the read began.
//!
//! ```text
//! put x = 1   ├──┤
//! put x = 2         ├──┤
//! get x                    ├──┤ → 1     stale: it has missed x = 2
//! get x               ├──┤ → 1          not stale: x = 2 was still open
//! ```
//!
//! A read that returns another value than that write is stale only if we know that its value is older. So this may miss
//! a stale read under concurrent writes, and never calls a correct read stale. `check` has a definition of its own.

use crate::base::types::EntryId;

/// What a read has returned, or a write has left. Values may be cut, or unknown.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Content {
    Absent,
    Value(Option<String>),
}

/// A write that may have had an effect. All times are on one clock.
#[derive(Debug, Clone)]
pub(crate) struct Write {
    pub(crate) content: Content,
    pub(crate) invoked: u64,
    /// When the client had its acknowledgement.
    pub(crate) acknowledged: Option<u64>,
    /// The entry that it has made.
    pub(crate) entry: Option<EntryId>,
    /// The entry that its response names. That of a deduplicated retry is the entry of the first attempt.
    pub(crate) version: Option<EntryId>,
}

/// A read that has succeeded.
#[derive(Debug, Clone)]
pub(crate) struct Read {
    pub(crate) content: Content,
    pub(crate) invoked: u64,
    pub(crate) ended: u64,
    pub(crate) version: Option<EntryId>,
}

impl Write {
    fn precedes(&self, moment: u64) -> bool {
        self.acknowledged.is_some_and(|at| at < moment)
    }

    fn has_own_effect(&self) -> bool {
        self.version.is_none() || self.entry == self.version
    }
}

impl Read {
    /// Returns the latest acknowledged write that this read has missed. `writes` are all those of its key, in the order
    /// in which they began.
    pub(crate) fn missed<'a>(&self, writes: &'a [Write]) -> Option<&'a Write> {
        self.missed_among(writes, 0, |_| true)
    }

    /// The same if `writes` lacks some, which were over by `complete_from`. An acknowledgement counts only if it
    /// `has_arrived` at its client.
    pub(crate) fn missed_among<'a>(
        &self,
        writes: &'a [Write],
        complete_from: u64,
        has_arrived: impl Fn(&Write) -> bool,
    ) -> Option<&'a Write> {
        let begun = writes.partition_point(|write| write.invoked < self.ended);
        let writes = &writes[..begun];

        let latest = writes.iter().rfind(|write| {
            write.precedes(self.invoked) && write.has_own_effect() && has_arrived(write)
        })?;

        let is_stale = self.is_older_than(latest, writes, complete_from);
        is_stale.then_some(latest)
    }

    fn is_older_than(&self, latest: &Write, writes: &[Write], complete_from: u64) -> bool {
        // No client can tell an older write of the same value from this one.
        if self.content == latest.content && self.content != Content::Value(None) {
            return false;
        }

        // One leader has put both into its log.
        if let Some((found, written)) = self.version.as_ref().zip(latest.version.as_ref())
            && found.same_origin(written)
        {
            return found.index < written.index;
        }

        // The source of a correct read is among the latest writes, so this rarely visits them all.
        let latest_first = writes.iter().rev();
        let mut sources = latest_first
            .filter(|write| self.may_come_from(write))
            .peekable();
        let has_source = sources.peek().is_some();

        // A key is absent at first. Any other result needs a known source, and an unknown write could be one.
        let is_known = if self.version.is_some() {
            has_source
        } else {
            complete_from <= latest.invoked && (has_source || self.content == Content::Absent)
        };
        is_known && sources.all(|source| source.precedes(latest.invoked))
    }

    fn may_come_from(&self, write: &Write) -> bool {
        match (&self.version, &write.entry) {
            (Some(found), Some(entry)) if self.content != Content::Absent => found == entry,
            _ => write.content == self.content,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(index: u64, leader: &str) -> EntryId {
        let entry = serde_json::json!({"index": index, "term": 1, "leader": leader, "boot": 7});
        serde_json::from_value(entry).expect("an entry")
    }

    fn put(invoked: u64, acknowledged: Option<u64>, entry: &EntryId) -> Write {
        Write {
            content: Content::Value(None),
            invoked,
            acknowledged,
            entry: Some(entry.clone()),
            version: acknowledged.map(|_| entry.clone()),
        }
    }

    fn get(version: Option<&EntryId>) -> Read {
        Read {
            content: version.map_or(Content::Absent, |_| Content::Value(None)),
            invoked: 20,
            ended: 21,
            version: version.cloned(),
        }
    }

    #[test]
    fn read_is_stale_only_if_it_returns_something_older_than_an_acknowledged_write() {
        let [first, second, third] = [1, 2, 3].map(|index| entry(index, "node-1"));
        let of_rival = entry(2, "node-2");
        let is_stale = |later: &[Write], read: &Read, complete_from| {
            let writes = [&[put(1, Some(2), &first)], later].concat();
            read.missed_among(&writes, complete_from, |_| true)
                .is_some()
        };
        let stale = |later: &[Write], found| is_stale(later, &get(found), 0);

        assert!(stale(&[put(3, Some(4), &second)], Some(&first)));
        assert!(stale(&[put(3, Some(4), &of_rival)], Some(&first)));
        assert!(!stale(&[put(3, Some(4), &second)], Some(&second)));

        // The write is concurrent, or has no acknowledgement.
        assert!(!stale(&[put(3, Some(22), &second)], Some(&first)));
        assert!(!stale(&[put(3, None, &second)], Some(&first)));

        // A write without an acknowledgement may take effect late.
        let late = [put(3, None, &of_rival), put(5, Some(6), &third)];
        assert!(!stale(&late, Some(&of_rival)));

        let retry = Write {
            version: Some(first.clone()),
            ..put(5, Some(6), &third)
        };
        assert!(!stale(
            &[put(3, Some(4), &of_rival), retry],
            Some(&of_rival)
        ));

        let open_delete = Write {
            content: Content::Absent,
            ..put(3, None, &second)
        };
        assert!(stale(&[], None));
        assert!(!stale(&[open_delete], None));
        assert!(!is_stale(&[], &get(None), 9));

        let content = Content::Value(Some("1".to_owned()));
        let same_value = Write {
            content: content.clone(),
            ..put(3, Some(4), &second)
        };
        let read = Read {
            content,
            ..get(Some(&first))
        };
        assert!(!is_stale(&[same_value], &read, 0));
    }
}
