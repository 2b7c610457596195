//! Hands a recording to its readers: the header, and the records from some time on. [`Records`] shares its blocks with
//! the recording, so the lock is held only briefly.

use crate::base::event::event_text::Lang;
use crate::base::types::Time;
use crate::model::recording::layer::Batches;
use crate::model::recording::lines::{FORMAT, line};
use crate::model::recording::masking::mask;
use crate::model::recording::messages::AnyMessage;
use crate::model::recording::node_view::micros;
use crate::model::recording::operations::PortOperation;
use crate::model::recording::tape::Excerpt;
use crate::model::recording::{ClientWrite, Header, Recorder, Recording, missing_rules_warning};
use crate::model::wire::control::{ClusterInfo, RecordingReach};
use crate::model::wire::subject::StoreUnderTest;

/// Records that were read. It takes time to put messages into words, so this happens when the recording is not locked
/// any more.
#[derive(Debug)]
pub struct Records {
    lines: Excerpt,
    messages: Batches<AnyMessage>,
    operations: Batches<PortOperation>,
    lang: Lang,
}

impl Records {
    pub(crate) fn without_traffic(self) -> Records {
        Records {
            messages: Vec::new(),
            operations: Vec::new(),
            ..self
        }
    }

    /// Returns the records as lines of JSON.
    pub fn into_lines(self) -> Vec<u8> {
        let mut lines = self.lines.to_vec();
        let operations = self
            .operations
            .iter()
            .flat_map(|batch| batch.records(self.lang));
        let messages = self
            .messages
            .iter()
            .flat_map(|batch| batch.records(self.lang));
        for (at, record) in operations.chain(messages) {
            lines.extend(line(at, &record));
            lines.push(b'\n');
        }
        mask(lines)
    }
}

impl Recorder {
    /// Returns how far back the recording reaches.
    pub fn reach(&self) -> RecordingReach {
        let now = micros(self.now());
        let millis = |from: u64| now.saturating_sub(from) / 1000;
        self.read(|recording| RecordingReach {
            views_ms: millis(recording.reach().0),
            operations_ms: millis(recording.operations.first()),
            messages_ms: millis(recording.messages.first()),
        })
    }

    /// Returns the first line of the recording.
    pub(crate) fn header(&self, cluster: &ClusterInfo, store: &StoreUnderTest) -> Vec<u8> {
        let now = self.now();
        self.read(|recording| recording.header(cluster, store, self.0.started_at, now))
    }
}

impl Recording {
    /// Returns the header and all records. `started_at` is in milliseconds since 1970, or 0 if the time is virtual.
    pub fn text(&self, cluster: &ClusterInfo, started_at: u64, now: Time) -> String {
        let mut text = self.header(cluster, &StoreUnderTest::BuiltIn, started_at, now);
        text.extend(self.from(0).into_lines());
        String::from_utf8(text).expect("JSON is UTF-8")
    }

    /// Returns the first line of the recording.
    fn header(
        &self,
        cluster: &ClusterInfo,
        store: &StoreUnderTest,
        started_at: u64,
        now: Time,
    ) -> Vec<u8> {
        let header = Header {
            format: FORMAT,
            cluster: cluster.clone(),
            started_at,
            first: self.reach().0,
            messages_from: self.messages.first(),
            operations_from: self.operations.first(),
            now: micros(now),
            active_messages_from: Some(self.old_messages.first()),
            without: self.missing_rules,
            without_text: missing_rules_warning(self.missing_rules, self.lang),
            store: store.clone(),
        };

        let mut line = serde_json::to_vec(&header).expect("headers are always JSON");
        line.push(b'\n');
        mask(line)
    }

    /// Returns the records from the last full state before `at` on.
    pub fn from(&self, at: u64) -> Records {
        self.with_traffic(self.tape.from(at), at)
    }

    /// Returns the records after the one at `at`. If some of them were dropped, the first one is a full state.
    pub fn after(&self, at: u64) -> Records {
        self.with_traffic(self.tape.after(at), at)
    }

    /// Returns the acknowledged writes among the records after the one at `at`.
    pub(crate) fn writes_after(&self, at: u64) -> Vec<ClientWrite> {
        let batches = self.operations.after(at);
        let operations = batches.iter().flat_map(|batch| &batch.items);

        operations
            .filter_map(PortOperation::acknowledged_write)
            .collect()
    }

    fn with_traffic(&self, lines: Excerpt, at: u64) -> Records {
        Records {
            lines,
            messages: [self.old_messages.after(at), self.messages.after(at)].concat(),
            operations: self.operations.after(at),
            lang: self.lang,
        }
    }

    /// Returns the times of the oldest and the latest record.
    pub fn reach(&self) -> (u64, u64) {
        (self.tape.first(), self.tape.last())
    }
}
