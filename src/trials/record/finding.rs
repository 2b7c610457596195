//! The three results of a check: held with its evidence, violated with its witness, or not checked with its cause.

use std::fmt;
use std::num::NonZeroU64;

use crate::base::text::format_count;
use crate::check::witness::Witness;
use crate::trials::record::Verdict;

/// A check of `grade` has a richer witness than `Witness`.
#[derive(Debug, Clone)]
pub(crate) enum Finding<W = Witness> {
    Held(Evidence),
    Violated(W),
    NotChecked { cause: Cause, why: String },
}

/// Why a claim is not checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// Nothing in this run could have violated it.
    Untested,
    /// It may have been violated where the run could not look.
    Unobserved,
    /// No run on this store can show it.
    Unsupported,
}

/// What a check has examined without finding a violation.
#[derive(Debug, Clone)]
pub(crate) struct Evidence {
    count: NonZeroU64,
    singular: &'static str,
    plural: &'static str,
    /// What the check has not examined, or has allowed as an exception.
    left_out: Vec<String>,
}

impl Evidence {
    /// Returns `None` if the check has examined nothing.
    pub(crate) fn of(
        count: impl TryInto<u64>,
        singular: &'static str,
        plural: &'static str,
    ) -> Option<Evidence> {
        Some(Evidence {
            count: NonZeroU64::new(count.try_into().ok()?)?,
            singular,
            plural,
            left_out: Vec::new(),
        })
    }

    /// Returns the evidence of a check that examines a single thing, such as an exit code.
    pub(crate) fn one(what: &'static str) -> Evidence {
        Evidence {
            count: NonZeroU64::MIN,
            singular: what,
            plural: what,
            left_out: Vec::new(),
        }
    }

    pub(super) fn count(&self) -> u64 {
        self.count.get()
    }

    pub(crate) fn left_out(&self) -> &[String] {
        &self.left_out
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format_count(self.count(), self.singular, self.plural))
    }
}

impl Finding {
    pub(crate) fn violated(invariant: &str, description: String) -> Finding {
        Finding::Violated(Witness::new(invariant, description))
    }

    /// Returns the finding on a part that has its own verdict, for the reason in `why`.
    pub(crate) fn of_part(verdict: Verdict, why: String) -> Finding {
        match verdict {
            Verdict::Passed => Finding::Held(Evidence::one("pass")),
            Verdict::Failed => Finding::violated("each part passes", why),
            Verdict::Unknown => Finding::unobserved(why),
        }
    }
}

impl<W: Clone> Finding<W> {
    /// Returns the finding of a check without a violation. `why_untested` is the cause if it has no evidence.
    pub(crate) fn held_if(evidence: Option<Evidence>, why_untested: impl Into<String>) -> Self {
        match evidence {
            Some(evidence) => Finding::Held(evidence),
            None => Finding::untested(why_untested),
        }
    }

    pub(crate) fn untested(why: impl Into<String>) -> Self {
        Finding::not_checked(Cause::Untested, why)
    }

    pub(crate) fn unobserved(why: impl Into<String>) -> Self {
        Finding::not_checked(Cause::Unobserved, why)
    }

    pub(crate) fn unsupported(why: impl Into<String>) -> Self {
        Finding::not_checked(Cause::Unsupported, why)
    }

    fn not_checked(cause: Cause, why: impl Into<String>) -> Self {
        let why = why.into();
        Finding::NotChecked { cause, why }
    }

    /// Adds limits to the evidence. Any other finding stays as it is.
    pub(crate) fn leaving_out(mut self, limits: impl IntoIterator<Item = String>) -> Self {
        if let Finding::Held(evidence) = &mut self {
            evidence.left_out.extend(limits);
        }
        self
    }

    pub(super) fn forget_limits(&mut self) {
        if let Finding::Held(evidence) = self {
            evidence.left_out.clear();
        }
    }

    /// Adds the evidence of another run. A limit remains if both runs have it.
    pub(super) fn merge(&mut self, other: &Self) {
        match (&mut *self, other) {
            (Finding::Held(own), Finding::Held(more)) => {
                own.count = own.count.saturating_add(more.count());
                own.left_out.retain(|limit| more.left_out.contains(limit));
            }
            (Finding::NotChecked { .. }, Finding::Held(_)) => *self = other.clone(),
            _ => {}
        }
    }

    pub(crate) fn is_held(&self) -> bool {
        matches!(self, Finding::Held(_))
    }

    pub(crate) fn is_violated(&self) -> bool {
        self.witness().is_some()
    }

    pub(crate) fn witness(&self) -> Option<&W> {
        match self {
            Finding::Violated(witness) => Some(witness),
            Finding::Held(_) | Finding::NotChecked { .. } => None,
        }
    }

    /// Returns `None` unless the claim is not checked.
    pub(crate) fn cause(&self) -> Option<Cause> {
        match self {
            Finding::NotChecked { cause, .. } => Some(*cause),
            Finding::Held(_) | Finding::Violated(_) => None,
        }
    }
}
