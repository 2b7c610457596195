//! Finds the form in which each command of the user accepts the URL of a new PostgreSQL server.
//!
//! `psql` refuses `postgresql+asyncpg://…` and `?schema=app`, and the program beside it may need just that. So each
//! command gets either the user's form or the plain URL. If the runs without faults fail, they begin again on new
//! servers, with the first of these choices that has not failed yet:
//!
//! 1. the other form for the command that failed;
//! 2. the user's form for all commands;
//! 3. the plain URL for all commands.
//!
//! The forms never change after those runs.
//!
//! Go's lib/pq requires TLS unless it is told otherwise, and our server has none. Only a command that reports this gets
//! `sslmode=disable`, because other drivers refuse that parameter.
//!
//! `up` and `chaos` fall back to the plain URL only if no client has connected yet. With them, the user must set
//! `PGSSLMODE=disable` for lib/pq.

use std::cell::RefCell;
use std::collections::BTreeSet;

use crate::base::error_code::ErrorCode;
use crate::external::launch::Launch;
use crate::external::points::login;
use crate::external::points::run::RunError;
use crate::external::points::schedule::{Budget, Progress};
use crate::external::servers::written::is_url_of_libpq;
use crate::model::wire::control::NodeAddress;

/// Shows what the forms look like before a server runs. No command gets it.
const SAMPLE_URL: &str = "postgresql://postgres:password@127.0.0.1:1/postgres";
/// The error of lib/pq. Its programs give no other sign.
const NEEDS_TLS: &str = "SSL is not enabled";
const NO_TLS: &str = "sslmode=disable";

/// One of the user's commands. They first succeed in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    Before,
    Command,
    /// The command of `--state` or `--check`.
    Reader,
}

impl Role {
    fn name(self) -> &'static str {
        match self {
            Role::Before => "--before",
            Role::Command => "the command",
            Role::Reader => "reading the data",
        }
    }

    /// Returns the command that may have failed because of its URL.
    ///
    /// A command that succeeds without a request gets no further run, because it may have written to the user's server.
    fn of_error(code: ErrorCode) -> Option<Role> {
        match code {
            ErrorCode::BeforeFailed => Some(Role::Before),
            ErrorCode::FailsWithoutFaults | ErrorCode::CommandFailed => Some(Role::Command),
            ErrorCode::StateFailed | ErrorCode::CheckFailed | ErrorCode::NoChange => {
                Some(Role::Reader)
            }
            _ => None,
        }
    }
}

/// Runs without faults that have failed.
struct Attempt {
    /// The commands that had the plain URL.
    plain: BTreeSet<Role>,
    failed: Role,
    error: RunError,
}

impl Attempt {
    /// Whether this failure would come again if the commands in `plain` had the plain URL.
    fn rules_out(&self, plain: &BTreeSet<Role>) -> bool {
        // `--before` runs first, so the forms of the other commands cannot change its failure.
        let is_same_before = self.plain.contains(&Role::Before) == plain.contains(&Role::Before);

        self.plain == *plain || (self.failed == Role::Before && is_same_before)
    }

    /// Whether the command that failed had the plain URL.
    fn was_plain(&self) -> bool {
        self.plain.contains(&self.failed)
    }
}

/// Which form of the URL each command gets.
#[derive(Default)]
pub(crate) struct UrlForms {
    has_postgres: bool,
    /// The commands that have two forms to choose from.
    choosing: BTreeSet<Role>,
    /// The commands that get the plain URL. The others get the user's form.
    plain: RefCell<BTreeSet<Role>>,
    /// The commands that get [`NO_TLS`].
    without_tls: RefCell<BTreeSet<Role>>,
    attempts: RefCell<Vec<Attempt>>,
}

/// Whether `psql` refuses the user's `value`, and the plain URL leads to the same tables.
fn prefers_plain(value: &str) -> bool {
    let (address, query) = value.split_once('?').unwrap_or((value, ""));
    let is_keywords = !address.contains("://") && address.contains('=');
    let is_refused = !is_url_of_libpq(address) || query.contains("schema=");
    let mut parameters = query.split('&');
    let has_only_defaults =
        parameters.all(|parameter| ["", "schema=public", NO_TLS].contains(&parameter));

    is_refused && has_only_defaults && !is_keywords
}

/// Returns [`Launch::variables`] with the plain URL of a new PostgreSQL server, if the user's form differs from it.
pub(crate) fn plain_form(launch: &Launch, nodes: &[NodeAddress]) -> Option<Vec<(String, String)>> {
    let url = &nodes.first()?.url;
    if launch.engine().is_none() || !is_url_of_libpq(url) {
        return None;
    }

    let mut variables = launch.variables(nodes);
    let plain = launch.plain_variables(url);
    if plain.iter().all(|variable| variables.contains(variable)) {
        return None;
    }

    variables.extend(plain);
    Some(variables)
}

/// Prefers the URL to `PGSSLMODE`, which would also apply to the other servers of the command.
fn disable_tls(variables: &mut Vec<(String, String)>) {
    let mut has_url = false;
    for (_, value) in variables.iter_mut() {
        if !is_url_of_libpq(value) {
            continue;
        }

        has_url = true;
        if !value.contains(NO_TLS) {
            value.push(if value.contains('?') { '&' } else { '?' });
            value.push_str(NO_TLS);
        }
    }

    if !has_url {
        variables.push(("PGSSLMODE".to_owned(), "disable".to_owned()));
    }
}

impl UrlForms {
    /// `launches` are those that start PostgreSQL. `helpers` are the user's commands besides the one under test.
    pub(crate) fn new<'a>(
        launches: impl IntoIterator<Item = &'a Launch>,
        helpers: impl IntoIterator<Item = Role>,
    ) -> UrlForms {
        let mut forms = UrlForms::default();
        let mut own_forms = Vec::new();
        for launch in launches {
            forms.has_postgres = true;
            let plain = launch.plain_variables(SAMPLE_URL);
            let users = launch.variables_for(SAMPLE_URL);
            own_forms.extend(users.into_iter().filter(|variable| {
                launch.variables.contains(&variable.0) && !plain.contains(variable)
            }));
        }
        if own_forms.is_empty() {
            return forms;
        }

        // A helper is mostly `psql`, and a pipe can hide its failure. So it begins with the plain URL where that is safe.
        forms.choosing.extend(helpers);
        if own_forms.iter().all(|(_, value)| prefers_plain(value)) {
            forms.plain.replace(forms.choosing.clone());
        }
        forms.choosing.insert(Role::Command);
        forms
    }

    /// Returns [`Launch::variables`] in the form for `role`. If a name comes twice, the later value counts.
    pub(crate) fn variables(
        &self,
        role: Role,
        launch: &Launch,
        nodes: &[NodeAddress],
    ) -> Vec<(String, String)> {
        let mut variables = launch.variables(nodes);
        if !is_url_of_libpq(&nodes[0].url) {
            return variables;
        }

        if self.plain.borrow().contains(&role) {
            variables.extend(launch.plain_variables(&nodes[0].url));
        }
        if self.without_tls.borrow().contains(&role) {
            disable_tls(&mut variables);
        }
        variables
    }

    /// Changes the forms after the runs without faults have ended with `error`. Fails if no change can help.
    pub(crate) fn change_after(
        &self,
        error: RunError,
        budget: Budget,
        progress: &dyn Progress,
    ) -> Result<(), RunError> {
        let error = match self.has_postgres {
            true => login::explain_output(error),
            false => error,
        };
        let RunError::Failed { code, message, .. } = &error else {
            return Err(error);
        };
        let failed = match Role::of_error(*code) {
            Some(role) if self.has_postgres => role,
            _ => return Err(error),
        };

        let has_time = !budget.is_spent();
        if has_time && message.contains(NEEDS_TLS) && self.without_tls.borrow_mut().insert(failed) {
            progress.tell(&format!(
                "a command asks for TLS, which the new server does not have; \
                 we begin again with {NO_TLS}"
            ));
            return Ok(());
        }

        let plain = self.plain.borrow().clone();
        self.attempts.borrow_mut().push(Attempt {
            plain,
            failed,
            error,
        });
        let next = next_choice(&self.attempts.borrow(), &self.choosing);
        let next = match next {
            Some(next) if has_time => next,
            _ => return Err(final_error(self.attempts.take())),
        };

        self.plain.replace(next);
        progress.tell(&format!(
            "{} failed without faults; \
             we begin again on a new server, with another form of its URL",
            failed.name()
        ));
        Ok(())
    }
}

/// Returns the commands that get the plain URL after the last of `attempts`; `None` if every choice would fail again.
fn next_choice(attempts: &[Attempt], choosing: &BTreeSet<Role>) -> Option<BTreeSet<Role>> {
    let last = attempts.last()?;
    let mut switched = last.plain.clone();
    if last.was_plain() {
        switched.remove(&last.failed);
    } else if choosing.contains(&last.failed) {
        switched.insert(last.failed);
    }

    let none_plain = BTreeSet::new();
    let all_plain = choosing.clone();
    [switched, none_plain, all_plain]
        .into_iter()
        .find(|plain| !attempts.iter().any(|attempt| attempt.rules_out(plain)))
}

/// Reports the attempt that came furthest. We cannot tell which form its command wants, so the error shows both.
fn final_error(mut attempts: Vec<Attempt>) -> RunError {
    let furthest = attempts.iter().map(|attempt| attempt.failed).max();
    attempts.retain(|attempt| Some(attempt.failed) == furthest);

    let mut first = attempts.remove(0);
    let other = attempts.iter().find(|attempt| {
        attempt.was_plain() != first.was_plain()
            && attempt.error.to_string() != first.error.to_string()
    });
    if let (Some(other), RunError::Failed { message, .. }) = (other, &mut first.error) {
        let form = if other.was_plain() {
            "the plain URL"
        } else {
            "your form of the URL"
        };
        *message = format!("{message}\n  with {form} instead: {}", other.error);
    }
    first.error
}

#[cfg(test)]
mod tests {
    use super::Role::{Before, Command};
    use super::*;

    /// Returns all choices, from `first` on, if the command `failed` fails with each.
    fn choices(first: &[Role], failed: Role) -> Vec<Vec<Role>> {
        let choosing = BTreeSet::from([Before, Command]);
        let mut attempts = Vec::new();
        let mut next: Option<BTreeSet<Role>> = Some(first.iter().copied().collect());

        while let Some(plain) = next {
            let error = RunError::new(ErrorCode::CommandFailed, String::new(), None);
            attempts.push(Attempt {
                plain,
                failed,
                error,
            });
            next = next_choice(&attempts, &choosing);
        }
        attempts
            .into_iter()
            .map(|attempt| Vec::from_iter(attempt.plain))
            .collect()
    }

    #[test]
    fn command_that_failed_changes_its_form_first() {
        let expected = [vec![Before], vec![Before, Command], vec![], vec![Command]];
        assert_eq!(choices(&[Before], Command), expected);
    }

    #[test]
    fn failure_of_before_does_not_change_the_other_commands() {
        assert_eq!(choices(&[Before], Before), [vec![Before], vec![]]);
    }
}
