//! The `{{variables}}` of a recipe.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::base::template::fill;
use crate::base::types::NodeId;
use crate::external::processes::recipe::{List, Recipe, Selection};
use crate::external::stores::postgres::access::scram_verifier;

/// The process listens on the private port, and everyone else connects to the front port of the proxy.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct PortPair {
    pub(super) private: u16,
    pub(super) front: u16,
}

/// The ports of one node, by their names.
pub(super) type NodePorts = BTreeMap<String, PortPair>;

/// The variables of the node at `position`.
#[derive(Clone, Copy)]
pub(super) struct Variables<'a> {
    pub(super) recipe: &'a Recipe,
    pub(super) recipe_directory: &'a Path,
    /// The directory that holds those of the nodes.
    pub(super) root: &'a Path,
    pub(super) nodes: &'a [NodePorts],
    pub(super) position: usize,
    /// `None` where the text becomes an argument of a program.
    pub(super) password: Option<&'a str>,
}

impl Variables<'_> {
    pub(super) fn fill(&self, template: &str) -> Result<String, String> {
        fill(template, |name| match self.recipe.lists.get(name) {
            Some(list) => self.list(list),
            None => self.value(name),
        })
    }

    fn list(&self, list: &List) -> Result<String, String> {
        let selected = (0..self.nodes.len()).filter(|other| match list.of {
            Selection::All => true,
            Selection::Others => *other != self.position,
            Selection::First => *other == 0,
            Selection::FirstUnlessSelf => *other == 0 && self.position != 0,
        });
        let part = |position| {
            fill(&list.each, |name| {
                Variables { position, ..*self }.value(name)
            })
        };
        let parts: Vec<String> = selected.map(part).collect::<Result<_, _>>()?;
        Ok(parts.join(list.join.as_deref().unwrap_or(",")))
    }

    fn value(&self, name: &str) -> Result<String, String> {
        let id = NodeId::nth(self.position + 1);
        let port = |prefix| self.nodes[self.position].get(name.strip_prefix(prefix)?);
        let port = port("port.")
            .map(|pair| pair.private)
            .or(port("front.").map(|pair| pair.front));
        Ok(match name {
            "id" => id.to_string(),
            "number" => (self.position + 1).to_string(),
            "nodes" => self.nodes.len().to_string(),
            "others" => (self.nodes.len() - 1).to_string(),
            "majority" => (self.nodes.len() / 2 + 1).to_string(),
            "dir" => self.root.join(id.as_str()).display().to_string(),
            "recipe-dir" => self.recipe_directory.display().to_string(),
            "password" => self.password(name)?.to_owned(),
            "scram-verifier" => scram_verifier(self.password(name)?),
            _ => port.ok_or_else(|| self.unknown(name))?.to_string(),
        })
    }

    fn password(&self, name: &str) -> Result<&str, String> {
        self.password.ok_or_else(|| {
            format!(
                "other users can read the arguments of a program, so pass {{{{{name}}}}} in `env` or `files`"
            )
        })
    }

    fn unknown(&self, name: &str) -> String {
        let ports = self
            .recipe
            .ports()
            .map(|port| format!(", port.{port}, front.{port}"));
        let lists = self.recipe.lists.keys().map(|list| format!(", {list}"));
        let own: String = ports.chain(lists).collect();
        format!(
            "unknown variable {name:?} (variables: id, number, nodes, others, majority, dir, recipe-dir, password, scram-verifier{own})"
        )
    }
}
