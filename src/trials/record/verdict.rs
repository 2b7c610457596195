//! The three verdicts, and the line with which every checker ends:
//!
//! ```text
//! PASSED: the replicas converged; 95 acknowledged writes were lost, which async allows
//! FAILED: not linearizable: node-3 returned x = 1 after x = 2 was acknowledged
//! UNKNOWN: no client read a key that it had written; add a get after the put
//! ```
//!
//! A violation has its witness, and an unknown result its cause. The checker says what a pass has shown.

use serde::Serialize;

use crate::base::secrets::mask_passwords;
use crate::base::text::{MAX_ERROR_LINE, abridge_lines, clean};
use crate::check::Property;
use crate::trials::record::{Claim, Conclusion, Record, Witness};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    Passed,
    Failed,
    Unknown,
}

impl Verdict {
    /// Returns the one of three values that stands for this verdict.
    pub(crate) fn choose<T>(self, [passed, failed, unknown]: [T; 3]) -> T {
        match self {
            Verdict::Passed => passed,
            Verdict::Failed => failed,
            Verdict::Unknown => unknown,
        }
    }

    /// Returns the verdict with the first line of `reason`. The word is the same in all languages, for scripts.
    pub(crate) fn line(self, reason: &str) -> String {
        let word = self.choose(["PASSED", "FAILED", "UNKNOWN"]);
        let reason = mask_passwords(reason.lines().next().unwrap_or_default());

        format!("{word}: {}", abridge_lines(&clean(&reason), MAX_ERROR_LINE))
    }
}

impl Record {
    pub(crate) fn verdict(&self) -> Verdict {
        self.conclusion().verdict()
    }

    /// Gives the reason for a result of `verdict`. It does not choose the result.
    pub(crate) fn explain(&mut self, verdict: Verdict, reason: String) {
        self.reasons.push((verdict, reason));
    }

    /// Returns why the run has its result. Further lines may quote a program.
    pub(crate) fn reason(&self) -> String {
        let conclusion = self.conclusion();
        let mut given = self.reasons.iter();
        if let Some((_, reason)) = given.rfind(|(verdict, _)| *verdict == conclusion.verdict()) {
            return reason.clone();
        }

        match conclusion {
            Conclusion::Passed => self.describe_evidence().unwrap_or_default(),
            Conclusion::Failed(entry, witness) => describe_violation(entry.claim, witness),
            Conclusion::Unknown(why) => why.to_owned(),
        }
    }

    pub(crate) fn last_line(&self) -> String {
        self.verdict().line(&self.reason())
    }
}

impl Conclusion<'_> {
    pub(crate) fn verdict(&self) -> Verdict {
        match self {
            Conclusion::Passed => Verdict::Passed,
            Conclusion::Failed(..) => Verdict::Failed,
            Conclusion::Unknown(_) => Verdict::Unknown,
        }
    }
}

pub(crate) fn describe_violation(claim: Claim, witness: &Witness) -> String {
    let Witness {
        invariant,
        description,
        ..
    } = witness;

    let what = match claim {
        Claim::Step(_) | Claim::ExpectedVerdict | Claim::MinAvailability | Claim::Part => {
            return description.clone();
        }
        Claim::Command => "the command failed",
        Claim::Convergence => "the replicas did not converge",
        Claim::ReportedLosses => "no node reported a lost write",
        _ if witness.is_loss() => "lost write",
        _ if invariant == Property::Linearizable.invariant() => "not linearizable",
        // Some of these have a whole sentence as their name.
        Claim::Invariants | Claim::WrittenValues => &format!("violation of \"{invariant}\""),
        _ => &format!("violation of {invariant}"),
    };
    format!("{what}: {description}")
}
