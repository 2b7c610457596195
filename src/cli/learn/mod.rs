//! The commands for students and teachers, and the manual.

pub(super) mod completions;
pub(super) mod exercise;
pub(super) mod grade;
pub(super) mod init;
pub(super) mod manual;
