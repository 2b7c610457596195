//! Checks recorded histories of operations: could one correct store have produced them?
//!
//! Clients record what they invoke and which results they get ([`history`]). The checker then decides whether the
//! history is [`linearizable`](mod@linearizable) or [`sequentially consistent`](mod@sequential), and whether it has one
//! of the weaker properties in [`session`]. If it violates a property, [`mod@explain`] finds a few operations that
//! contradict each other, and `witness` puts them into words. A check that runs out of its [`Budget`] is undecided; it
//! never guesses. `evidence` finds the operations that could have violated a property. The caller gives the verdict.
//!
//! The checker has its own model of a store and imports no other folder, so that a bug of the store under test cannot
//! hide itself.
//!
//! `read` turns files into histories, and `short_cases` finds common violations without a search.
//! For the search, start with [`history`] and `model`, which translates operations into effects on numbered states.
//! Then read `search`, the depth-first search that both consistency checks share, and
//! [`linearizable`](mod@linearizable), which lists the rules that make it fast. `pruning` holds the two largest of
//! these rules. [`sequential`](mod@sequential) adds the ordering constraints from `reads_from` and `precedence`.

mod collections;
pub(crate) mod evidence;
pub(crate) mod explain;
pub(crate) mod history;
pub(crate) mod initial;
pub(crate) mod linearizable;
mod model;
mod precedence;
mod property;
mod pruning;
pub(crate) mod read;
mod reads_from;
mod search;
pub(crate) mod sequential;
pub(crate) mod session;
pub(crate) mod short_cases;
pub(crate) mod witness;

pub use explain::explain;
pub use explain::explain_sequential;
pub(crate) use explain::{Explanation, Stuck};
pub use history::History;
pub use linearizable::linearizable;
pub use linearizable::linearizable_key;
pub use property::{Contradiction, Decision, Property, check_property};
pub use search::Budget;
pub use sequential::sequential;
