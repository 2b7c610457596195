//! Runs and grades nodes as students write them.

mod compose;
mod exec;
mod grade;
mod init;
mod links;
mod reports;
mod routes;
