//! What several groups of commands use: their common flags, their output, and the way to find or start a cluster.

pub(super) mod access_args;
pub(super) mod args;
pub(super) mod boot_errors;
pub(super) mod candidates;
pub(super) mod client_command;
pub(super) mod command_line;
pub(super) mod ending;
pub(super) mod error;
pub(super) mod files;
pub(super) mod kept_data;
mod log_args;
pub(super) mod mode_args;
mod node_numbers;
pub(super) mod notices;
mod other_version;
pub(super) mod out;
pub(super) mod output_file;
pub(super) mod progress;
pub(super) mod replay_wait;
pub(super) mod report;
pub(super) mod runtime;
pub(super) mod serving;
pub(super) mod shutdown_signal;
mod site_args;
pub(super) mod slow_build;
pub(super) mod starting;
pub(super) mod subject_args;
pub(super) mod subject_list;
pub(super) mod target;
pub(super) mod temporary_cluster;
pub(super) mod time_watch;
pub(super) mod typed_command;
pub(super) mod up_args;
pub(super) mod up_option;

pub(super) use args::GlobalArgs;
pub(super) use error::CliError;
