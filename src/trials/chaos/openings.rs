//! Decides whether a failure may come from connections that opened during a cut.
//!
//! The shared network lets `connect()` succeed during a cut, and may then drop what the node sends. A node that takes
//! this success for a free link can lose a message, or lead for too long, although it works on a real network. So we
//! doubt each failure of such a run, apart from these:
//!
//! - A node has crashed. On a real network too, a peer can accept a connection and never answer.
//! - Two nodes lead one term. A vote needs an answer, and such a connection brings none.
//! - A client has read a value that no client wrote.
//! - The operations before the first fault of a link already break the promise.
//!
//! A judge repeats a doubted run with private networks if it can. Otherwise the verdict is unknown.

use crate::base::event::event_text::{Lang, say};
use crate::check::history::Completion;
use crate::model::wire::store::StoreInfo;
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::chaos::reach::affects_links;
use crate::trials::chaos::run_facts::has_crash;
use crate::trials::chaos::verdict::Judge;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::record::{Claim, Record, Witness};

impl Judge<'_> {
    /// Whether connections of a user's nodes opened during a cut, and may explain a failure of `run`.
    pub(crate) fn has_doubtful_openings(&self, run: &RecordedRun) -> bool {
        let has_openings =
            matches!(self.store, StoreUnderTest::Other(store) if store.opened_in_cuts > 0);
        has_openings && self.subject().is_users_program() && !has_crash(run)
    }

    /// Returns a violation of `record` that such connections cannot explain.
    pub(crate) fn sure_violation(
        &self,
        run: &RecordedRun,
        record: &Record,
    ) -> Option<(Claim, Witness)> {
        let first = first_violation(record)?;

        // Other clients of a shared cluster write values of their own.
        let has_invented_value = !run.is_shared && run.foreign_value().is_some();
        if has_invented_value || first.0 == Claim::OneLeader {
            return Some(first);
        }

        let mut early = Record::default();
        self.assess_reads(&self.promise(run), &before_link_faults(run)?, &mut early);
        first_violation(&early)
    }
}

fn first_violation(record: &Record) -> Option<(Claim, Witness)> {
    let entries = record.entries().iter();
    entries
        .filter(|entry| entry.claim.is_guarantee())
        .find_map(|entry| Some((entry.claim, entry.finding.witness()?.clone())))
}

/// Returns `run` with the operations as they stood at its first fault of a link.
fn before_link_faults(run: &RecordedRun) -> Option<RecordedRun> {
    let faults = run.faults.iter().filter(|fault| affects_links(fault));
    let first_fault = faults.map(|fault| fault.from).min()?;

    let mut early = run.clone();
    early
        .operations
        .retain(|operation| operation.invoked_at < first_fault);
    for operation in &mut early.operations {
        if operation.returned_at >= first_fault {
            operation.end = Completion::Unknown;
            operation.is_rejected = false;
        }
    }
    Some(early)
}

/// Says why a failure on `store` has no verdict, and what to do next.
pub(crate) fn describe_doubt(store: &StoreInfo, lang: Lang) -> String {
    let cause = say!(
        lang,
        "a correct node can fail in this way here, because connect() succeeded during a cut, \
        which a real network does not allow",
        "un nœud correct peut échouer ainsi ici, car connect() a réussi pendant une coupure, ce \
        qu'un vrai réseau ne permet pas"
    );

    match store
        .programs
        .as_ref()
        .and_then(|programs| programs.network)
    {
        Some(_) => say!(
            lang,
            "{cause}; for a verdict, judge the project with --network private (only on Linux)",
            "{cause} ; pour un verdict, jugez le projet avec --network private (seulement sous Linux)"
        ),
        None => say!(
            lang,
            "{cause}; for a verdict, list the nodes in a Compose file, and use --compose . \
            --network private (only on Linux)",
            "{cause} ; pour un verdict, décrivez les nœuds dans un fichier Compose, et utilisez \
            --compose . --network private (seulement sous Linux)"
        ),
    }
}
