//! Compares the data of nodes. Each node's keys become a digest, which depends neither on their order nor on how often
//! a scan lists them.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use futures_util::future::try_join_all;

use super::StoreClient;
use crate::base::types::NodeId;
use crate::client::data::RequestError;

/// The hash of each key, with the hash of its value and whether it expires soon.
#[derive(Debug, Default)]
pub(crate) struct Digest(HashMap<u64, (u64, bool)>);

impl Digest {
    /// A key that `expires_soon` may be gone from a node that is read a moment later.
    pub(crate) fn add(&mut self, key: impl Hash, value: impl Hash, expires_soon: bool) {
        self.0.insert(hash(key), (hash(value), expires_soon));
    }

    fn is_within(&self, other: &Digest) -> bool {
        self.0.iter().all(|(key, (value, expires_soon))| {
            let found = other.0.get(key);
            found.map_or(*expires_soon, |(other, _)| other == value)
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
    let is_everywhere = |one: &Digest| digests.iter().all(|other| one.is_within(other));
    Ok(!digests.is_empty() && digests.iter().all(is_everywhere))
}
