//! Runs and grades nodes as students write them.

mod blame;
mod build_files;
mod builds;
mod compose;
mod container_files;
mod evidence;
mod exec;
mod fallback;
mod grade;
mod images;
mod init;
mod links;
mod private_networks;
mod replication;
mod reports;
mod routes;
mod sequences;
mod storage;
mod stored_ports;
mod tcp_cuts;
mod volume_commands;
mod volume_migration;
mod volume_plans;
mod volume_project;
mod volume_removal;
mod volumes;
