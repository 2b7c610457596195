//! Runs real engines: `scripts/test` installs them.

mod attach;
mod client_programs;
mod descendants;
mod dump;
mod gateway;
mod links;
mod passwords;
mod postgres;
mod postgres_engines;
mod processes;
mod recipes;
mod redis;
mod restarts;
mod scenarios;
mod secrets;
mod startup;
mod verdicts;
mod watching;
mod workload;
