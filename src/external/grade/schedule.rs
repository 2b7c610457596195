//! Plays checks side by side, and reports them in their order.

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio_util::sync::CancellationToken;

use crate::external::grade::{Check, Graded};

/// Plays at most `jobs` checks at a time, and passes each result to `report`. `play` must return soon after its token
/// is cancelled. After `stop`, the remaining checks get no result.
///
/// A check starts ahead of those that it needs, because most of its time goes to waiting for the program's timers.
pub(crate) async fn play_all<'a>(
    checks: &'a [Check],
    jobs: usize,
    stop: &CancellationToken,
    play: impl AsyncFn(&'a Check, &CancellationToken) -> Graded<'a>,
    mut report: impl FnMut(Graded<'a>),
) {
    let tokens: Vec<_> = checks.iter().map(|_| stop.child_token()).collect();
    let mut results: Vec<Option<Graded>> = checks.iter().map(|_| None).collect();
    let mut waiting = (0..checks.len()).filter(|index| !tokens[*index].is_cancelled());
    let mut running = FuturesUnordered::new();
    let mut reported = 0;
    loop {
        // The first check runs alone: the program may compile itself first, or not start at all.
        let free = if reported == 0 { 1 } else { jobs } - running.len();
        for index in waiting.by_ref().take(free) {
            let played = play(&checks[index], &tokens[index]);
            running.push(async move { (index, played.await) });
        }
        let Some((index, graded)) = running.next().await else {
            return;
        };
        if tokens[index].is_cancelled() {
            continue;
        }
        if !graded.has_passed() && !graded.is_missed && graded.check.exclusion.is_none() {
            for dependent in dependents(checks, index) {
                tokens[dependent].cancel();
                results[dependent] = Some(Graded::blocked(&checks[dependent], graded.check));
            }
        }
        results[index] = Some(graded);
        while let Some(next) = results.get_mut(reported).and_then(Option::take) {
            report(next);
            reported += 1;
        }
    }
}

/// Returns the checks that rest on the one at `index`, also through others. Needs always point to earlier checks.
fn dependents(checks: &[Check], index: usize) -> Vec<usize> {
    let mut found = vec![index];
    for (later, check) in checks.iter().enumerate().skip(index + 1) {
        if found
            .iter()
            .any(|it| check.table.needs.contains(&checks[*it].table.id))
        {
            found.push(later);
        }
    }
    found.split_off(1)
}
