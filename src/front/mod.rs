//! The ways in and out besides the command line. Programs and the live page reach a cluster through `control`, tests in
//! Rust start one with `testing`, and `views` turns what was seen into text and pages for people. This folder imports
//! `trials` and the folders below it, and each module imports only those below it.
//!
//! | module | contents |
//! |---|---|
//! | `testing` | `TestCluster`, the library for tests in Rust |
//! | `views` | tables, event lines, explanations, web pages, and the board of `cluster watch` |
//! | `control` | the control server |

pub mod control;
pub(crate) mod testing;
pub mod views;
