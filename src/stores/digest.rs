//! Compares the data of nodes. Each node's keys become a digest, which depends neither on their order nor on how often
//! a scan lists them.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;

use super::StoreClient;
use crate::base::types::NodeId;
use crate::client::data::RequestError;

/// The hash of each key, with the hash of its value and the time at which it expires.
#[derive(Debug, Default)]
pub(crate) struct Digest(HashMap<u64, (u64, Option<Instant>)>);

/// Replicas may differ by so much in when they let a key expire.
const EXPIRY_SKEW: Duration = Duration::from_secs(5);

impl Digest {
    pub(crate) fn add(&mut self, key: impl Hash, value: impl Hash, expiry: Option<Instant>) {
        self.0.insert(hash(key), (hash(value), expiry));
    }

    /// `other` may lack a key that had expired when the comparison reached its `end`.
    fn is_within(&self, other: &Digest, end: Instant) -> bool {
        self.0
            .iter()
            .all(|(key, (value, expiry))| match other.0.get(key) {
                Some((other_value, _)) => other_value == value,
                None => expiry.is_some_and(|expiry| expiry < end + EXPIRY_SKEW),
            })
    }
}

fn hash(data: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    data.hash(&mut hasher);
    hasher.finish()
}

/// Returns whether `nodes` hold the same data, or why one of them could not be read.
pub(crate) async fn are_equal(client: &dyn StoreClient, nodes: &[NodeId]) -> Result<bool, String> {
    let digests = try_join_all(nodes.iter().map(|node| async move {
        client.digest(node).await.map_err(|error| match error {
            RequestError::ConnectionRefused => format!("the port of {node} refuses connections"),
            RequestError::Unavailable(why)
            | RequestError::OutcomeUnknown(why)
            | RequestError::UnexpectedResponse(why) => {
                format!("the keys of {node} cannot be read: {why}")
            }
        })
    }));
    let digests = digests.await?;

    let end = Instant::now();
    let is_everywhere = |one: &Digest| {
        let mut others = digests.iter().filter(|other| !std::ptr::eq(one, *other));
        others.all(|other| one.is_within(other, end))
    };
    Ok(!digests.is_empty() && digests.iter().all(is_everywhere))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_key_is_excused_only_if_it_expired_during_the_comparison() {
        let start = Instant::now();
        let mut digest = Digest::default();
        digest.add("key", "value", Some(start + Duration::from_mins(1)));

        let is_excused_after = |time| digest.is_within(&Digest::default(), start + time);

        assert!(!is_excused_after(Duration::from_secs(10)));
        assert!(is_excused_after(Duration::from_mins(2)));
    }
}
