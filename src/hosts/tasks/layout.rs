//! The nodes that a cluster starts with, from its options or from its data directory.

use std::collections::BTreeSet;
use std::path::Path;

use crate::base::types::{ClusterId, Mode, NodeId};
use crate::hosts::cluster::boot::{BootError, ClusterOptions, node_number};
use crate::replica::disk::DiskError;
use crate::replica::disk::files::{self, last_synced_entry};
use crate::replica::disk::meta::{self, DataDirectory};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ClusterLayout {
    /// The nodes to start, in order of their ids.
    pub nodes: Vec<NodeId>,
    /// The members when the cluster was new. The logs contain later changes.
    pub members: Vec<NodeId>,
    /// Nodes whose disks are gone although other disks exist.
    pub missing_disks: Vec<NodeId>,
    /// The missing disks were never in the data directory: the user has put kept disks into a new one.
    pub is_restored: bool,
    /// The highest number that a node name ever had. The name of a removed node is not reused.
    pub highest_number: usize,
    /// The cluster that the disks belong to.
    pub cluster: Option<ClusterId>,
    /// The mode in which the disks were last used, if that is known.
    pub mode: Option<Mode>,
}

impl ClusterLayout {
    fn new(members: Vec<NodeId>, found: &DataDirectory) -> ClusterLayout {
        let node_list = found.node_list.as_ref();
        let listed = node_list.map_or(&members, |node_list| &node_list.nodes);
        let remaining = listed.iter().filter(|id| !found.removed.contains(id));
        let nodes: BTreeSet<NodeId> = remaining.chain(&found.nodes).cloned().collect();
        let missing = nodes.iter().filter(|id| !found.nodes.contains(id));
        let known = nodes.iter().chain(&found.removed).chain(&members);
        ClusterLayout {
            missing_disks: if found.has_begun {
                missing.cloned().collect()
            } else {
                Vec::new()
            },
            is_restored: false,
            highest_number: known
                .filter_map(node_number)
                .chain(node_list.map(|node_list| node_list.highest))
                .max()
                .unwrap_or(0),
            cluster: found.cluster,
            mode: found.mode.as_ref().and_then(|mode| mode.parse().ok()),
            nodes: nodes.into_iter().collect(),
            members,
        }
    }

    /// Reads the layout from `directory`. Returns `None` if it holds no disk, nor the mark of a lost one.
    pub(crate) fn from_disk(directory: &Path) -> Result<Option<ClusterLayout>, DiskError> {
        let mut found = meta::scan_data_directory(directory)?;
        let was_here = |id: &NodeId| last_synced_entry(&directory.join(id.as_str())).is_some();
        let listed = found.node_list.iter().flat_map(|list| &list.nodes);
        if found.nodes.is_empty() && !listed.clone().any(was_here) {
            return Ok(None);
        }
        if found.members.is_empty() {
            // Every disk is lost or unreadable. It is still the same cluster, with its nodes and its mode.
            found.members = listed.cloned().collect();
            found.has_begun = true;
        }
        let members = found.members.iter().filter(|id| !id.is_address());
        let layout = ClusterLayout::new(members.cloned().collect(), &found);
        let is_restored = found.node_list.is_none() && !layout.missing_disks.iter().any(was_here);
        Ok(Some(ClusterLayout {
            is_restored,
            ..layout
        }))
    }

    /// Lets the mode change on all disks or on none. A node that missed the change would bring entries back that were
    /// written under other rules.
    fn check_mode_change(&self, options: &ClusterOptions) -> Result<(), BootError> {
        let was = self.mode.filter(|was| *was != options.mode);
        let (Some(was), Some(directory)) = (was, &options.data_dir) else {
            return Ok(());
        };
        self.nodes.iter().try_for_each(|node| {
            files::verify(&directory.join(node.as_str())).map_err(|source| match source {
                DiskError::InUse { .. } => BootError::Disk(source),
                _ => BootError::ModeChange {
                    was,
                    node: node.clone(),
                    source,
                },
            })
        })
    }

    /// Returns the nodes in the data directory if there are any, otherwise as many new nodes as requested.
    pub(crate) fn from_options(options: &ClusterOptions) -> Result<ClusterLayout, BootError> {
        let on_disk = match &options.data_dir {
            Some(directory) => ClusterLayout::from_disk(directory)?,
            None => None,
        };
        match (on_disk, options.nodes) {
            (Some(layout), Some(wanted)) if wanted != layout.nodes.len() => {
                let names: Vec<&str> = layout.nodes.iter().map(NodeId::as_str).collect();
                Err(BootError::MemberMismatch {
                    directory: options.data_dir.clone().unwrap_or_default(),
                    found: names.join(", "),
                    wanted,
                })
            }
            (Some(layout), _) => layout.check_mode_change(options).map(|()| layout),
            (None, wanted) => {
                let members = (1..=wanted.unwrap_or(3)).map(NodeId::nth).collect();
                Ok(ClusterLayout::new(members, &DataDirectory::default()))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::disk::meta::NodeList;

    fn ids(numbers: &[usize]) -> Vec<NodeId> {
        numbers.iter().copied().map(NodeId::nth).collect()
    }

    #[test]
    fn added_nodes_start_removed_nodes_do_not_and_lost_disks_are_known() {
        let found = DataDirectory {
            nodes: ids(&[1, 4]),
            removed: ids(&[2, 5]),
            members: ids(&[1, 2, 3]).into_iter().collect(),
            has_begun: true,
            ..DataDirectory::default()
        };
        let layout = ClusterLayout::new(ids(&[1, 2, 3]), &found);
        assert_eq!(layout.nodes, ids(&[1, 3, 4]));
        assert_eq!(layout.members, ids(&[1, 2, 3]));
        assert_eq!(layout.missing_disks, ids(&[3]));
        assert_eq!(layout.highest_number, 5);
        // The node list names nodes whose disks are gone, even if they were added later.
        let node_list = NodeList {
            nodes: ids(&[1, 3, 4, 6]),
            highest: 7,
            cluster: None,
            mode: None,
        };
        let found = DataDirectory {
            node_list: Some(node_list),
            ..found
        };
        let layout = ClusterLayout::new(ids(&[1, 2, 3]), &found);
        assert_eq!(layout.nodes, ids(&[1, 3, 4, 6]));
        assert_eq!(
            (layout.missing_disks, layout.highest_number),
            (ids(&[3, 6]), 7)
        );
        // An interrupted first boot left some disks without a log. The other disks were never created, so none is lost.
        let found = DataDirectory {
            has_begun: false,
            ..found
        };
        assert_eq!(
            ClusterLayout::new(ids(&[1, 2, 3]), &found).missing_disks,
            []
        );
    }
}
