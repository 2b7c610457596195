//! Finds a request of one run again in another run.
//!
//! Its position in the log does not serve for that, because connections interleave differently in each run. So we name
//! a request as "the third `INSERT INTO orders` to node-1": by its *shape*, which is the request without its values,
//! and by its number among the requests of that shape.
//!
//! A shape can have a random part, such as a generated name in a key. Another run then lacks that shape. For this case,
//! each request is also counted by its method alone, as in "the fifth `SET` to node-1".

use std::collections::HashMap;

use crate::model::wire::triggers::{ClientRequest, Likeness};

/// The hash of a node and a method, with or without the shape of the request.
pub(super) type Shape = u64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Occurrence {
    pub(super) shape: Shape,
    /// Counts from 1 among the requests of this shape.
    pub(super) number: usize,
}

/// The two names of one request.
#[derive(Clone, Copy)]
pub(super) struct Identity {
    pub(super) exact: Occurrence,
    pub(super) by_method: Occurrence,
}

impl Identity {
    pub(super) fn matches(self, target: Occurrence) -> bool {
        self.exact == target || self.by_method == target
    }
}

/// Numbers the requests of one run.
#[derive(Default)]
pub(super) struct Occurrences {
    counts: HashMap<Shape, usize>,
    by_position: HashMap<usize, Identity>,
}

impl Occurrences {
    /// Names the request at `position` of the log. It counts only once, so its answer gets the same identity.
    pub(super) fn identify(&mut self, position: usize, request: &ClientRequest) -> Identity {
        if let Some(known) = self.by_position.get(&position) {
            return *known;
        }

        let hash = |shape: Option<u64>| Likeness::hash((&request.node, &request.method, shape));
        let identity = Identity {
            exact: self.next(hash(Some(request.shape()))),
            by_method: self.next(hash(None)),
        };
        self.by_position.insert(position, identity);
        identity
    }

    fn next(&mut self, shape: Shape) -> Occurrence {
        let count = self.counts.entry(shape).or_default();
        *count += 1;
        Occurrence {
            shape,
            number: *count,
        }
    }

    /// Returns how many requests of this shape the run has; `None` if it has none.
    pub(super) fn count(&self, shape: Shape) -> Option<usize> {
        self.counts.get(&shape).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::NodeId;
    use crate::model::wire::triggers::Protocol;

    #[test]
    fn request_counts_once_by_its_shape_and_once_by_its_method() {
        let mut occurrences = Occurrences::default();

        for (position, key, exact, by_method) in [
            (0, "user:1", 1, 1),
            (1, "cart:1", 1, 2),
            (0, "user:1", 1, 1),
            (2, "user:2", 2, 3),
        ] {
            let mut request = ClientRequest::new(&NodeId::nth(1), Protocol::Redis, "SET");
            request.key = Some(key.to_owned());

            let identity = occurrences.identify(position, &request);
            assert_eq!(identity.exact.number, exact, "{key}");
            assert_eq!(identity.by_method.number, by_method, "{key}");
        }
    }
}
