//! Every [`Fault`] that can be injected into a cluster, its name and effect in words ([`fault_text`]), and the nodes
//! that it targets ([`target`]).
//!
//! Live clusters (`hosts::cluster::faults`) and the simulator (`sim::nemesis`) turn faults of links into [`DeliveryRules`],
//! which decide what happens to each message.

pub mod clock;
mod delivery;
pub(crate) mod description;
mod extras;
mod fault;
pub mod fault_text;
mod json;
mod message_name;
pub mod partitions;
pub(crate) mod prediction;
pub(crate) mod selector;
pub mod target;

pub(crate) use delivery::Topic;
pub use delivery::{
    Delivery, DeliveryRules, DiskDamage, LinkFault, MessageClass, MessageMeta, Permille,
    UNBREAKABLE,
};
pub(crate) use extras::{Cargo, Hold, LinkExtras};
pub use fault::{AffectedLinks, Direction, Fault, Link, endpoints, list_links};
pub(crate) use message_name::MessageName;
pub(crate) use selector::MessageSelector;

pub(crate) use fault::{of_links, of_nodes};
