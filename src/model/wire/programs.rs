//! The part of `GET /api/store` for nodes that are a user's own programs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::types::NodeId;
use crate::model::wire::store::StoreInfo;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Programs {
    /// Second names of nodes, such as the services of a compose file.
    pub(crate) aliases: BTreeMap<String, NodeId>,
    /// What is wrong with the programs, in sentences.
    pub(crate) warnings: Vec<String>,
}

impl StoreInfo {
    pub(crate) fn program_warnings(&self) -> &[String] {
        self.programs
            .as_ref()
            .map_or(&[], |programs| &programs.warnings)
    }
}
