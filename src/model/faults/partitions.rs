//! Which links a partition blocks, for each shape of partition.

/// No message from a node of the first list reaches a node of the second.
pub(crate) type BlockedLinks<N> = (Vec<N>, Vec<N>);

/// Separates the groups from each other. With `one_way`, only messages from a group to later groups are lost.
pub(crate) fn partition_groups<N: Clone>(groups: &[Vec<N>], one_way: bool) -> Vec<BlockedLinks<N>> {
    let mut blocks = Vec::new();
    for (position, group) in groups.iter().enumerate() {
        let later: Vec<N> = groups[position + 1..].concat();
        if !later.is_empty() {
            blocks.push((group.clone(), later.clone()));
            if !one_way {
                blocks.push((later, group.clone()));
            }
        }
    }
    blocks
}

/// Separates two halves that both hear `bridge`, and that `bridge` hears.
pub(crate) fn partition_with_bridge<N: Clone + PartialEq>(
    all: &[N],
    bridge: &N,
) -> Vec<BlockedLinks<N>> {
    let others: Vec<N> = all.iter().filter(|n| *n != bridge).cloned().collect();
    let (one, other) = others.split_at(others.len() / 2);
    partition_groups(&[one.to_vec(), other.to_vec()], false)
}

/// Arranges the nodes in a ring where each hears only its nearest neighbours, as many as form a majority with it.
/// Returns `None` if those would be all nodes, as with fewer than four.
pub(crate) fn ring<N: Clone>(all: &[N]) -> Option<Vec<BlockedLinks<N>>> {
    let n = all.len();
    let majority = n / 2 + 1;
    let reach = (majority - 1).div_ceil(2);
    if n < 4 || 2 * reach + 1 >= n {
        return None;
    }
    let distant = |node: usize| (reach + 1..n - reach).map(move |ahead| (node + ahead) % n);
    let block = |node: usize| {
        let receivers = distant(node).map(|other| all[other].clone()).collect();
        (vec![all[node].clone()], receivers)
    };
    Some((0..n).map(block).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hears(blocks: &[BlockedLinks<u8>], receiver: u8, sender: u8) -> bool {
        !blocks
            .iter()
            .any(|(from, to)| from.contains(&sender) && to.contains(&receiver))
    }

    #[test]
    fn nodes_in_a_ring_each_hear_a_different_majority() {
        assert!(ring(&[1, 2, 3]).is_none());
        for n in 4..12u8 {
            let all: Vec<u8> = (0..n).collect();
            let blocks = ring(&all).expect("a ring");
            let heard = |by: &u8| -> Vec<u8> {
                let heard = all.iter().filter(|from| hears(&blocks, *by, **from));
                heard.copied().collect()
            };
            let mut sets: Vec<Vec<u8>> = all.iter().map(heard).collect();
            assert!(sets.iter().all(|set| 2 * set.len() > all.len()), "{sets:?}");
            sets.sort();
            sets.dedup();
            assert_eq!(sets.len(), all.len());
        }
    }

    #[test]
    fn bridge_hears_all_and_the_halves_hear_only_the_bridge() {
        let blocks = partition_with_bridge(&[1, 2, 3, 4, 5], &3);
        assert!(
            [1, 2, 4, 5]
                .iter()
                .all(|n| hears(&blocks, 3, *n) && hears(&blocks, *n, 3))
        );
        assert!(hears(&blocks, 1, 2) && hears(&blocks, 5, 4));
        assert!(!hears(&blocks, 1, 4) && !hears(&blocks, 5, 2));
    }

    #[test]
    fn one_way_partition_loses_messages_of_the_first_group() {
        let blocks = partition_groups(&[vec![1], vec![2, 3]], true);
        assert!(!hears(&blocks, 2, 1) && hears(&blocks, 1, 2) && hears(&blocks, 2, 3));
    }
}
