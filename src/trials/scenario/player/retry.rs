//! Decides whether a request is sent again after an answer that its step does not expect.
//!
//! A step such as `put = { key = "a", value = 1 }` is meant for whichever node leads. It should not fail only because
//! an election is under way, so the player retries it until the step's timeout:
//!
//! | answer | retried |
//! |---|---|
//! | not the leader, refused, unreachable | yes, because the request had no effect |
//! | unknown outcome | only in a check; a correct leader that is deposed during a write cannot tell its outcome |
//! | anything else, such as a wrong value | no |
//!
//! A write with an unknown outcome may have taken effect. The retry of a `delete` then gets 404, which counts as
//! done. That of a `cas` gets `unmet`, and the step fails unless it expects that answer, too.
//!
//! A step that names another target, such as `node = "node-2"`, asks what that node answers, and is never retried.

use crate::stores::Badness;
use crate::trials::harness::cluster_driver::OperationResult;

/// How often a request is sent again after it got no answer. It may have taken effect each time.
pub(super) const MAX_UNANSWERED_RETRIES: usize = 4;

/// What is the same for all attempts of one operation.
#[derive(Debug, Clone, Copy)]
pub(super) struct Policy {
    pub(super) routing: Routing,
    pub(super) retries_unknown: bool,
}

/// How an attempt chooses its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Routing {
    /// The step has a target other than `leader`.
    Fixed,
    /// The node that leads at the time of the attempt.
    Leader,
    /// The step is for the leader, but the store reports no roles. The attempts try the running nodes in turn.
    RoundRobin,
}

/// An attempt that got an unexpected answer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Attempt {
    pub(super) cause: Cause,
    /// How many earlier attempts ended with [`Cause::NoAnswer`].
    pub(super) unanswered_before: usize,
    /// It began after the step's timeout.
    pub(super) is_late: bool,
}

/// Why an attempt has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The request had no effect, and another leader may accept it.
    Refused,
    /// The outcome is unknown, for example after a timeout or a broken connection.
    NoAnswer,
    /// The outcome is unknown, because the node gave an answer that its contract does not define.
    BadAnswer,
    /// Another attempt would get the same answer.
    Definite,
}

impl Cause {
    /// `badness` is what the store client thinks of the answer, if it objects to it.
    pub(super) fn of(result: &OperationResult, badness: Option<Badness>) -> Cause {
        match result {
            OperationResult::NotLeader(_)
            | OperationResult::Unreachable
            | OperationResult::Refused(_) => Cause::Refused,
            OperationResult::Unknown(_) if badness.is_some() => Cause::BadAnswer,
            OperationResult::Unknown(_) => Cause::NoAnswer,
            OperationResult::Value(_)
            | OperationResult::Applied(_)
            | OperationResult::NotFound
            | OperationResult::PreconditionFailed
            | OperationResult::Rejected(_) => Cause::Definite,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retry {
    GiveUp,
    AtNextPoll,
    /// A bad answer comes at once, and each write with an unknown outcome makes the history harder to check. A pause
    /// keeps their number small.
    AfterBackoff,
}

pub(super) fn next(attempt: Attempt, policy: Policy) -> Retry {
    if policy.routing == Routing::Fixed || attempt.is_late {
        return Retry::GiveUp;
    }

    match attempt.cause {
        Cause::Refused => Retry::AtNextPoll,
        Cause::Definite => Retry::GiveUp,
        Cause::NoAnswer | Cause::BadAnswer if !policy.retries_unknown => Retry::GiveUp,
        Cause::NoAnswer if attempt.unanswered_before < MAX_UNANSWERED_RETRIES => Retry::AtNextPoll,
        Cause::NoAnswer => Retry::GiveUp,
        // `bad_answers` decides when these have lasted too long.
        Cause::BadAnswer => Retry::AfterBackoff,
    }
}

#[cfg(test)]
mod tests {
    use super::Cause::{BadAnswer, Definite, NoAnswer, Refused};
    use super::Retry::{AfterBackoff, AtNextPoll, GiveUp};
    use super::*;

    const SCENARIO: Policy = Policy {
        routing: Routing::Leader,
        retries_unknown: false,
    };
    const CHECK: Policy = Policy {
        retries_unknown: true,
        ..SCENARIO
    };
    const WITHOUT_ROLES: Policy = Policy {
        routing: Routing::RoundRobin,
        ..SCENARIO
    };
    const FIXED: Policy = Policy {
        routing: Routing::Fixed,
        ..CHECK
    };

    #[test]
    fn retry_depends_on_cause_and_policy_and_ends_at_the_timeout() {
        for (policy, cause, unanswered_before, expected) in [
            (SCENARIO, Refused, 0, AtNextPoll),
            (SCENARIO, NoAnswer, 0, GiveUp),
            (SCENARIO, BadAnswer, 0, GiveUp),
            (WITHOUT_ROLES, Refused, 0, AtNextPoll),
            (CHECK, Definite, 0, GiveUp),
            (CHECK, NoAnswer, 3, AtNextPoll),
            (CHECK, NoAnswer, 4, GiveUp),
            (CHECK, Refused, 4, AtNextPoll),
            (CHECK, BadAnswer, 4, AfterBackoff),
            (FIXED, Refused, 0, GiveUp),
            (FIXED, NoAnswer, 0, GiveUp),
        ] {
            let mut attempt = Attempt {
                cause,
                unanswered_before,
                is_late: false,
            };
            assert_eq!(next(attempt, policy), expected, "{attempt:?}, {policy:?}");

            attempt.is_late = true;
            assert_eq!(next(attempt, policy), GiveUp, "{attempt:?}, {policy:?}");
        }
    }

    #[test]
    fn rejection_is_definite_and_refusal_is_not() {
        let why = String::new;

        for (result, badness, expected) in [
            (OperationResult::Rejected(why()), None, Definite),
            (OperationResult::Refused(why()), None, Refused),
            (OperationResult::Unknown(why()), None, NoAnswer),
            (
                OperationResult::Unknown(why()),
                Some(Badness::Temporary),
                BadAnswer,
            ),
        ] {
            assert_eq!(Cause::of(&result, badness), expected, "{result:?}");
        }
    }
}
