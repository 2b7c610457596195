//! Every [`Fault`] that can be injected into a cluster, its name and effect in words ([`fault_text`]), and the nodes
//! that it targets ([`target`]).
//!
//! Live clusters (`hosts::cluster::faults`) and the simulator (`sim::nemesis`) turn faults of links into [`DeliveryRules`],
//! which decide what happens to each message.

pub(crate) mod clock;
pub(crate) mod command;
mod delivery;
pub(crate) mod description;
mod fault;
pub(crate) mod fault_text;
mod json;
mod link_fault;
mod message_name;
pub(crate) mod partitions;
pub(crate) mod prediction;
pub(crate) mod selector;
pub(crate) mod target;

pub use delivery::Topic;
pub use delivery::{Delivery, DeliveryRules, DiskDamage, MessageClass};
pub(crate) use delivery::{MessageMeta, UNBREAKABLE};
pub use fault::{Direction, Fault};
pub(crate) use fault::{Link, endpoints, list_links};
pub(crate) use link_fault::Cargo;
pub use link_fault::LinkFault;
pub(crate) use link_fault::{Hold, Permille};
pub(crate) use message_name::MessageName;
pub(crate) use selector::MessageSelector;

pub(crate) use fault::{of_links, of_nodes};
