//! Names the cause if a service in a private network has ended.

use std::io;

use super::Isolated;
use crate::external::namespaces::EntryFailure;
use crate::external::processes::failure::{Cause, NodeFailure};
use crate::external::processes::node::NodeProcesses;

/// The programs and the system calls that change the user, or the owner of a file.
const USER_CHANGES: [&str; 11] = [
    "chown",
    "gosu",
    "initgroups",
    "runuser",
    "setgid",
    "setgroups",
    "setpriv",
    "setresuid",
    "setuid",
    "su-exec",
    "su: ",
];
/// What they print when they fail. A trace of a shell also names those that have worked.
const REFUSALS: [&str; 8] = [
    "cannot",
    "does not exist",
    "einval",
    "eperm",
    "fail",
    "invalid",
    "not found",
    "not permitted",
];

impl NodeProcesses {
    pub(in crate::external::processes) async fn explain_private_end(
        &self,
        service: &Isolated,
    ) -> NodeFailure {
        match EntryFailure::read(&self.environment.plan_file(self.position)) {
            Some(EntryFailure::Program(code)) => {
                let first_word = &service.isolation.command[0];
                let place = format!("{first_word} in {}", service.program.directory.display());
                self.failure(Cause::CannotStart(
                    place,
                    io::Error::from_raw_os_error(code),
                ))
            }
            Some(EntryFailure::Namespaces(why)) => self.problem(why),
            None => {
                let mut failure = self.check_running(None).await.expect_err("it has ended");
                let mut lines = failure.output.iter().flatten();
                if lines.any(|line| tells_of_user_change(line)) {
                    *failure.cause = Cause::ChangesUser;
                }
                failure
            }
        }
    }
}

fn tells_of_user_change(line: &str) -> bool {
    let line = line.to_lowercase();
    let has_any = |signs: &[&str]| signs.iter().any(|sign| line.contains(sign));
    has_any(&USER_CHANGES) && has_any(&REFUSALS)
}
