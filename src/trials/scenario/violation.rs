//! Shows a violation of the guarantee to a student, as a short list of operations:
//!
//! ```text
//! PUT x = 1 (node-1, 0.210–0.214 s) was acknowledged; GET x (node-2, 1.502–1.503 s) found no key
//! ```

use crate::base::event::event_text::{Lang, say};
use crate::check::history::{Call, Completion};
use crate::trials::harness::recorded_run::{RecordedOperation, RecordedRun};
use crate::trials::record::Witness;
use crate::trials::scenario::failure::{Basis, Concern, Mismatch};
use crate::trials::scenario::narration::Narration;

/// A longer list loses its beginning, because the wrong answer comes last.
const MAX_SHOWN: usize = 8;
/// What a read of a missing key returns in a history.
const NO_VALUE: &str = "null";

impl Mismatch {
    /// Lists the operations that show a violation, if there are any.
    pub(super) fn history(run: &RecordedRun, broken: &Witness) -> Option<Mismatch> {
        let cited = cited_operations(run, broken)?;
        let example = if broken.is_loss() {
            example_of_loss(run, &cited)?
        } else {
            cited.clone()
        };

        let mut seen = list_operations(run, &example);
        if broken.is_loss() && cited.len() > 1 {
            let lost = cited.len();
            let count = Narration::new(|lang| {
                say!(
                    lang,
                    "{lost} acknowledged writes are lost. For example:",
                    "{lost} écritures confirmées sont perdues. Par exemple :",
                    lost
                )
            });
            seen = Narration::join(&[count, seen], " ");
        }

        let expected = Narration::new(|lang| {
            say!(
                lang,
                "each read to return the latest acknowledged write, and never a refused one",
                "chaque lecture renvoie la dernière écriture confirmée, \
                et jamais une écriture refusée"
            )
        });
        let shown = shown_operations(run, &example);
        Some(Mismatch {
            basis: Basis::Operations(shown.iter().map(|operation| operation.invoked).collect()),
            ..Mismatch::new(Concern::History, expected, seen)
        })
    }
}

/// Returns the operations that the verdict cites, or else a read of a value that no accepted write explains.
fn cited_operations<'r>(
    run: &'r RecordedRun,
    broken: &Witness,
) -> Option<Vec<&'r RecordedOperation>> {
    let all = || run.operations.iter();

    let cited =
        Vec::from_iter(all().filter(|operation| broken.events.contains(&operation.invoked)));
    if !cited.is_empty() {
        return Some(cited);
    }

    let is_explained =
        |read: &RecordedOperation| all().any(|write| !write.is_rejected && is_source(write, read));
    let unexplained = all().find(|read| returns_value(read) && !is_explained(read))?;
    Some(vec![unexplained])
}

/// Returns the last of the `lost` writes, which is nearest to the fault, and the final read that shows its loss.
fn example_of_loss<'r>(
    run: &'r RecordedRun,
    lost: &[&'r RecordedOperation],
) -> Option<Vec<&'r RecordedOperation>> {
    let write = *lost.iter().max_by_key(|write| write.returned)?;
    let mut all = run.operations.iter();
    let read = all.find(|read| read.is_final && read.key == write.key && read.is_answered());

    Some([write].into_iter().chain(read).collect())
}

/// The verdict cites no refused write, although one of them may be the source of a value.
fn shown_operations<'r>(
    run: &'r RecordedRun,
    cited: &[&RecordedOperation],
) -> Vec<&'r RecordedOperation> {
    let is_shown = |operation: &&RecordedOperation| {
        let mut cited = cited.iter();
        cited.any(|other| other.invoked == operation.invoked || is_source(operation, other))
    };

    let mut shown = Vec::from_iter(run.operations.iter().filter(is_shown));
    shown.drain(..shown.len().saturating_sub(MAX_SHOWN));
    shown
}

fn list_operations(run: &RecordedRun, cited: &[&RecordedOperation]) -> Narration {
    let mut parts = Vec::new();
    for operation in shown_operations(run, cited) {
        parts.push(Narration::new(|lang| describe(run, operation, lang)));
    }

    // No read shows the loss of this write, so a sentence must.
    if let [only] = cited
        && matches!(only.call, Call::Write(_) | Call::Delete)
    {
        parts.push(Narration::new(|lang| {
            say!(
                lang,
                "in the end, that is undone",
                "à la fin, cela est annulé"
            )
        }));
    }
    Narration::join(&parts, "; ")
}

fn returns_value(read: &RecordedOperation) -> bool {
    matches!(&read.end, Completion::Ok(Some(value)) if &**value != NO_VALUE)
}

/// Returns whether `read` has returned the value of `write`.
fn is_source(write: &RecordedOperation, read: &RecordedOperation) -> bool {
    match (&write.call, &read.end) {
        (Call::Write(written), Completion::Ok(Some(seen))) => {
            write.key == read.key && written == seen
        }
        (Call::Cas(_, written), Completion::Ok(Some(seen))) => {
            write.key == read.key && written == seen && write.end != Completion::Fail
        }
        _ => false,
    }
}

fn describe(run: &RecordedRun, operation: &RecordedOperation, lang: Lang) -> String {
    let call = describe_call(run, operation, lang);
    let text = match &operation.end {
        Completion::Ok(Some(value)) if &**value == NO_VALUE => {
            say!(lang, "{call} found no key", "{call} n'a pas trouvé la clé")
        }
        Completion::Ok(Some(value)) => {
            say!(lang, "{call} returned {value}", "{call} a renvoyé {value}")
        }
        Completion::Ok(None) => say!(lang, "{call} was acknowledged", "{call} a été confirmé"),
        Completion::Fail => say!(lang, "{call} was refused", "{call} a été refusé"),
        Completion::Unknown => say!(
            lang,
            "{call} has an unknown outcome",
            "{call} a un résultat inconnu"
        ),
    };

    if operation.is_final {
        say!(lang, "in the end, {text}", "à la fin, {text}")
    } else {
        text
    }
}

fn describe_call(run: &RecordedRun, operation: &RecordedOperation, lang: Lang) -> String {
    let key = &run.keys[operation.key];
    let call = match &operation.call {
        Call::Read => format!("GET {key}"),
        Call::Delete => format!("DELETE {key}"),
        Call::Write(value) | Call::Cas(_, value) | Call::Append(value) | Call::Add(value) => {
            format!("PUT {key} = {value}")
        }
    };

    let [from, to] = [operation.invoked_at, operation.returned_at].map(|at| at as f64 / 1e6);
    let period = say!(lang, "{from:.3}–{to:.3} s", "{from:.3}–{to:.3} s", from, to);

    match &operation.asked {
        Some(node) => format!("{call} ({node}, {period})"),
        None => format!("{call} ({period})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn swap_is_the_source_of_a_read_unless_it_was_refused() {
        let operation = |call, end| RecordedOperation {
            end,
            ..RecordedOperation::new(0, 0, call, None, 0)
        };
        let swap = |end| operation(Call::Cas("1".into(), "2".into()), end);
        let read = operation(Call::Read, Completion::Ok(Some("2".into())));

        assert!(is_source(&swap(Completion::Ok(None)), &read));
        assert!(is_source(&swap(Completion::Unknown), &read));
        assert!(!is_source(&swap(Completion::Fail), &read));
    }
}
