//! Tests with real processes, ports and timers, which need no other program than a shell.
//!
//! They are one program, because each program costs a build of its own, and `cargo test` runs programs one after
//! another. Most of them wait, so `.cargo/config.toml` runs more of them at a time than there are cores. To run one file:
//! `cargo test --test live chaos::`.

#[path = "../support/mod.rs"]
mod support;

mod access;
mod advice;
mod api;
mod beside;
mod board;
mod bounds;
mod causes;
mod chaos;
mod cli_errors;
mod commands;
mod compare;
mod complete_exports;
mod conditional_writes;
mod control;
mod control_input;
mod data_model;
mod debug_log;
mod differing_copies;
mod dump;
mod durability;
mod everyday;
mod exercise;
mod faults;
mod first_screens;
mod fixture;
mod hints;
mod http_habits;
mod hunt;
mod import;
mod interop;
mod limits;
mod load;
mod log;
mod macos_ports;
mod members;
mod modes;
mod multi_leader;
mod narrow_status;
mod next_chapters;
mod node_data;
mod node_input;
mod node_numbers;
mod open;
mod output;
mod output_files;
mod owner;
mod platform;
mod recorded_messages;
mod replay;
mod saved_pages;
mod scenarios;
mod scripts;
mod separate_nodes;
mod sequence_diagrams;
mod soak;
mod state_at_hand;
mod stop_and_start;
mod stopped_commands;
mod stories;
mod terminal;
mod test_cluster;
mod testing_page;
mod time;
mod typed_lessons;
mod unusual_input;
mod values;
mod verdicts;
mod watched_exercise;
