//! A map with node ids as keys.

use crate::base::types::NodeId;

/// A sorted list: there are few nodes, and a leader looks one up several times for each response.
#[derive(Debug, Clone)]
pub(crate) struct Peers<T>(Vec<(NodeId, T)>);

impl<T> Peers<T> {
    /// Returns the position of `id`, or where to insert it.
    #[inline]
    fn at(&self, id: &NodeId) -> Result<usize, usize> {
        // Usually the list holds node-1 to node-n without the leader, so node-k is in one of two places.
        let k = id.number().unwrap_or(0);
        for at in [k.wrapping_sub(2), k.wrapping_sub(1)] {
            if self.0.get(at).is_some_and(|(other, _)| other == id) {
                return Ok(at);
            }
        }
        self.search(id)
    }

    #[cold]
    fn search(&self, id: &NodeId) -> Result<usize, usize> {
        self.0.binary_search_by(|(other, _)| other.cmp(id))
    }

    #[inline]
    pub(super) fn get(&self, id: &NodeId) -> Option<&T> {
        self.at(id).ok().map(|at| &self.0[at].1)
    }

    #[inline]
    pub(super) fn get_mut(&mut self, id: &NodeId) -> Option<&mut T> {
        self.at(id).ok().map(|at| &mut self.0[at].1)
    }

    pub(super) fn contains(&self, id: &NodeId) -> bool {
        self.at(id).is_ok()
    }

    pub(super) fn insert(&mut self, id: NodeId, value: T) {
        match self.at(&id) {
            Ok(at) => self.0[at].1 = value,
            Err(at) => self.0.insert(at, (id, value)),
        }
    }

    pub(super) fn remove(&mut self, id: &NodeId) -> Option<T> {
        self.at(id).ok().map(|at| self.0.remove(at).1)
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&NodeId) -> bool) {
        self.0.retain(|(id, _)| keep(id));
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&NodeId, &T)> {
        self.0.iter().map(|(id, value)| (id, value))
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&NodeId, &mut T)> {
        self.0.iter_mut().map(|(id, value)| (&*id, value))
    }
}

impl<T> FromIterator<(NodeId, T)> for Peers<T> {
    fn from_iter<I: IntoIterator<Item = (NodeId, T)>>(all: I) -> Peers<T> {
        let mut peers = Peers(Vec::new());
        for (id, value) in all {
            peers.insert(id, value);
        }
        peers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_are_found_in_any_place() {
        let mut peers = Peers(Vec::new());
        for k in (1..=40).rev() {
            peers.insert(NodeId::nth(k), k);
        }
        for k in 1..=40 {
            assert_eq!(peers.get(&NodeId::nth(k)), Some(&k));
        }
        assert!(!peers.contains(&NodeId::nth(41)));
        assert_eq!(peers.remove(&NodeId::nth(3)), Some(3));
        assert_eq!(peers.get(&NodeId::nth(3)), None);
        peers.remove(&NodeId::nth(4));
        assert_eq!(peers.get(&NodeId::nth(5)), Some(&5));
        assert!(peers.iter().map(|(_, k)| *k).is_sorted());
    }
}
