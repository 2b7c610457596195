//! Runs the Rust examples of `src/manual/testing.md`. They are files, because a doctest runs no `#[test]` function.

mod library;

mod commands {
    use super::installed as assert_cmd;

    include!("commands.rs");
}

/// assert_cmd as a user has it, with `cluster` on `PATH`. A test cannot safely change its own environment, so each
/// command gets that `PATH`, and the private state directory of its test.
mod installed {
    use std::path::Path;

    pub use assert_cmd::assert;

    use crate::support::{BINARY, Home, TIMEOUT, clean};

    thread_local! {
        static HOME: Home = Home::new();
    }

    pub struct Command;

    impl Command {
        #[allow(clippy::new_ret_no_self, reason = "it returns the real command")]
        pub fn new(program: &str) -> assert_cmd::Command {
            let directory = Path::new(BINARY).parent().expect("a directory");
            let path = std::env::var("PATH").unwrap_or_default();

            let mut process = std::process::Command::new(program);
            process.env("PATH", format!("{}:{path}", directory.display()));
            HOME.with(|home| clean(&mut process, home.path()));

            let mut command = assert_cmd::Command::from_std(process);
            command.timeout(TIMEOUT);
            command
        }
    }
}

#[test]
fn page_shows_exactly_the_examples_that_run() {
    let page = include_str!("../../../src/manual/testing.md");
    let blocks = page.split("```");
    let shown = Vec::from_iter(blocks.filter_map(|block| block.strip_prefix("rust\n")));

    let tested = [include_str!("commands.rs"), include_str!("library.rs")];
    assert_eq!(shown, tested);
}
