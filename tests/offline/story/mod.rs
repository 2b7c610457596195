//! Explanations of simulated runs, as sentences and as a page.

mod page;
mod plans;
mod recorded;
mod sentences;
