//! Gives the variables of a [`Way`] the values that lead to another server.
//!
//! With `--env PGHOST --env PGPORT`, the command also gets `PGUSER` and `PGDATABASE` for the new server.

use super::protocols::UNKNOWN;
use super::ways::Way;
use super::written::{self, Target, Written};
use super::{Environment, Names};

/// A way, and how to point it at another server.
#[derive(Clone)]
pub(in crate::external) struct Rewrite {
    pub(in crate::external) way: Way,
    pub(in crate::external) form: NewForm,
    /// Whether the way names another database than the variables of `--env`.
    pub(in crate::external) keeps_database: bool,
}

/// The form of the new value of a single variable. A pair always gets a host and a port.
#[derive(Clone)]
pub(in crate::external) enum NewForm {
    /// The user's text, in which only these addresses change.
    UsersForm(Vec<Written>),
    PlainUrl,
}

impl Rewrite {
    /// Takes a way that `--env` names, and the protocol of the new server.
    fn of_named(way: Way, protocol: &str) -> Rewrite {
        let fits = |address: &Written| address.protocol == protocol || address.protocol == UNKNOWN;
        let addresses = way.addresses();

        // The form of another protocol would not work.
        let form = if !addresses.is_empty() && addresses.iter().all(fits) {
            NewForm::UsersForm(addresses.to_vec())
        } else {
            NewForm::PlainUrl
        };
        Rewrite {
            way,
            form,
            keeps_database: false,
        }
    }

    /// Returns the names and values for the server at `url`.
    pub(in crate::external) fn apply(&self, url: &str) -> Vec<(String, String)> {
        if let Way::Variable { name, text, .. } = &self.way
            && let NewForm::UsersForm(addresses) = &self.form
            && let Some(mut target) = Target::parse(url)
        {
            if self.keeps_database {
                target.database = None;
            }
            return vec![(name.clone(), replace_addresses(text, addresses, &target))];
        }

        let mut variables = self.way.names().leading_to(url);
        if self.keeps_database {
            variables.retain(|(name, _)| name != "PGDATABASE");
        }
        variables
    }
}

fn replace_addresses(text: &str, addresses: &[Written], target: &Target) -> String {
    // From right to left, so that the other spans stay valid.
    let mut text = text.to_owned();
    for address in addresses.iter().rev() {
        text.replace_range(address.span.clone(), &address.rewritten_for(target));
    }
    text
}

impl Environment {
    /// Returns the variables `named`, and the further addresses of their server, for the node at `url`.
    pub(crate) fn rewritten_for(&self, named: &[String], url: &str) -> Vec<(String, String)> {
        let protocol = written::parse_url(url).unwrap_or_default().protocol;

        let mut rewrites = self.second_ways.clone();
        for names in Names::group(named) {
            rewrites.push(Rewrite::of_named(Way::of(names, self), &protocol));
        }
        rewrites
            .iter()
            .flat_map(|rewrite| rewrite.apply(url))
            .filter(|(name, _)| !self.kept.contains(name))
            .collect()
    }
}
