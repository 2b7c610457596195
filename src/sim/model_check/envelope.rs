//! A message on the wire, and its fingerprint.

use crate::base::types::NodeId;
use crate::replica::protocol::{Body, Message};
use crate::sim::model_check::fingerprint::Sketch;
use crate::sim::model_check::interner::Fingerprinted;

/// A message on the wire. Nodes are numbered from 0.
#[derive(Debug, Clone)]
pub(super) struct Envelope {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) message: Message,
}

impl Envelope {
    /// Returns the message as it would be if each node `k` were called `names[k]`.
    pub(super) fn renamed(&self, names: &[u8]) -> Envelope {
        let json = renamed_json(&self.message, names);
        Envelope {
            from: names[self.from].into(),
            to: names[self.to].into(),
            message: serde_json::from_str(&json).expect("other ids leave the JSON valid"),
        }
    }
}

/// Returns the JSON of a message in which each node `k` is called `names[k]`. It replaces ids in the text, which is
/// possible because no key or value looks like an id.
fn renamed_json(message: &Message, names: &[u8]) -> String {
    let mut json = serde_json::to_string(message).expect("a message is JSON");
    if names.is_sorted() {
        return json;
    }

    let quoted = |k: usize| format!("\"{}\"", NodeId::nth(k + 1));
    let placeholder = |k: usize| format!("\"placeholder {k}\"");

    // Without the placeholders, a node that is renamed already could be renamed again.
    for k in 0..names.len() {
        json = json.replace(&quoted(k), &placeholder(k));
    }
    for (k, name) in names.iter().enumerate() {
        json = json.replace(&placeholder(k), &quoted(usize::from(*name)));
    }
    json
}

impl Fingerprinted for Envelope {
    fn sketch(&self, sketch: &mut Sketch<'_>) {
        sketch.nth(self.from);
        sketch.nth(self.to);

        let mut message = self.message.clone();
        // The order of members depends on their names.
        if let Body::InstallSnapshot(chunk) = &mut message.body {
            sketch.maybe(chunk.members.take().as_deref(), Sketch::members);
        }
        sketch.text(&renamed_json(&message, sketch.names()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::{EntryId, LeaderTerm};
    use crate::base::value::{Key, Value};
    use crate::replica::kv::Command;
    use crate::replica::protocol::Entry;

    #[test]
    fn renamed_message_has_the_fingerprint_of_the_message_under_other_names() {
        let id = |index, k| EntryId {
            index,
            term: 3,
            leader: NodeId::nth(k),
            incarnation: 1,
        };
        let envelope = Envelope {
            from: 0,
            to: 2,
            message: Message {
                header: LeaderTerm {
                    term: 4,
                    leader: NodeId::nth(1),
                }
                .into(),
                body: Body::Append {
                    prev: Some(id(1, 2)),
                    entries: vec![Entry {
                        id: id(2, 1),
                        command: Command::put(Key::new("x"), Value::string("1")),
                    }],
                    commit: Some(id(1, 3)),
                },
            },
        };
        let (own, names) = ([0, 1, 2], [2, 0, 1]);
        let renamed = envelope.renamed(&names);
        assert_eq!((renamed.from, renamed.to), (2, 1));
        assert_eq!(renamed.fingerprint(&own), envelope.fingerprint(&names));
        assert_ne!(renamed.fingerprint(&own), envelope.fingerprint(&own));
        assert_eq!(
            envelope.renamed(&own).fingerprint(&own),
            envelope.fingerprint(&own)
        );
    }
}
