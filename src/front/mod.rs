//! The ways in and out besides the command line. Programs and the live page reach a cluster through `control`, tests in
//! Rust start one with `testing`, and `views` turns what was seen into text and pages for people. This folder imports
//! `trials` and the folders below it, and each module imports only those below it.
//!
//! | module | contents |
//! |---|---|
//! | `testing` | `TestCluster`, the library for tests in Rust |
//! | `control` | the control server |
//! | `views` | tables, event lines, explanations, pages of reports, and the board of `cluster watch` |
//! | `lessons` | plays a lesson with its questions, for the page, a file or the terminal |
//! | `page` | the page that shows a recording or a lesson, live or from a file |
//! | `sequence` | draws a recording as a sequence diagram in Mermaid |
//! | `words` | the French words of lessons and of their page |

pub(crate) mod control;
pub(crate) mod lessons;
pub(crate) mod page;
pub(crate) mod sequence;
pub(crate) mod testing;
pub(crate) mod views;
pub(crate) mod words;
