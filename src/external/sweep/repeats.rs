//! Finds a request that had taken effect or may have, and that the client sent again after a fault.
//!
//! The next round of a loop, or the next test of a suite, looks like a repeat. So a request counts as repeated only if
//! the run has more of its kind than the run without faults. A command that ends early can therefore hide a repeat.

use std::collections::{BTreeMap, BTreeSet};

use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::effect::{Access, Effect};
use crate::model::wire::triggers::Likeness;

#[derive(Clone, Copy)]
pub(super) struct Repeat {
    /// The position of the first request.
    pub(super) of: usize,
    /// What is known of the change that the first one made.
    pub(super) effect: Effect,
    /// Whether both have changed the data. `None` if the server refused the second one, it found nothing to change, or it
    /// set the same values.
    pub(super) doubling: Effect,
}

/// Returns for each request whether it made a change that lasts. A commit lends that to the writes before it.
fn lasting(log: &[LoggedRequest]) -> Vec<Effect> {
    let effective = log.iter().filter(|it| it.request.effect() > Effect::None);
    let committed: BTreeSet<_> = effective.filter_map(LoggedRequest::transaction).collect();
    let mut keys = BTreeSet::new();
    let lasts = |logged: &LoggedRequest| match (logged.transaction(), logged.request.effect()) {
        (Some(own), _) if committed.contains(&own) => logged.effect.on_rows,
        (Some(_), _) | (None, Effect::None) => Effect::None,
        // A service answers a known idempotency key with its first answer.
        (None, effect) => match logged.request.likeness.idempotency_key {
            Some(key) if !keys.insert(key) => Effect::None,
            _ => effect,
        },
    };
    let mut effects: Vec<Effect> = log.iter().map(lasts).collect();
    for (position, rollback) in log
        .iter()
        .enumerate()
        .filter(|(_, it)| it.effect.undone > 0)
    {
        let earlier = (0..position).rev();
        let own = earlier.filter(|at| log[*at].transaction() == rollback.transaction());
        own.take(rollback.effect.undone as usize)
            .for_each(|at| effects[at] = Effect::None);
    }
    effects
}

/// Whether the request at `of` came again after the fault at `position` only to set what was already there.
fn is_harmless(run: &[LoggedRequest], lasts: &[Effect], of: usize, position: usize) -> bool {
    let place = |at: usize| (&run[at].request.key, &run[at].request.path);
    let is_write = |at: &usize| lasts[*at] > Effect::None && place(*at) == place(of);
    let content = |at: usize| (run[at].request.shape(), values(&run[at]));
    if run[of].request.access != Access::Overwrites {
        return false;
    }
    // A write between the two would be undone, unless that is itself a repeat.
    let earlier: BTreeSet<_> = (0..=position).filter(is_write).map(content).collect();
    let later = (position + 1..run.len()).filter(is_write).map(content);
    let mut repeated = later.take_while(|it| earlier.contains(it));
    repeated.any(|it| it == content(of))
}

fn values(logged: &LoggedRequest) -> u64 {
    let request = &logged.request;
    let key = request.key.as_ref().filter(|_| request.sql.is_none());
    Likeness::hash((key, request.likeness.values))
}

/// Counts some requests of a log: for each shape, how often each set of values occurs.
struct Counts(BTreeMap<u64, BTreeMap<u64, usize>>);

impl Counts {
    fn of(log: &[LoggedRequest], is_counted: impl Fn(usize) -> bool) -> Counts {
        let mut shapes = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (_, logged) in log.iter().enumerate().filter(|(at, _)| is_counted(*at)) {
            let of_shape = shapes.entry(logged.request.shape()).or_default();
            *of_shape.entry(values(logged)).or_default() += 1;
        }
        Counts(shapes)
    }

    fn of_shape(&self, logged: &LoggedRequest) -> impl Iterator<Item = usize> {
        let shape = self.0.get(&logged.request.shape());
        shape.into_iter().flat_map(BTreeMap::values).copied()
    }

    fn of_equals(&self, logged: &LoggedRequest) -> Option<usize> {
        self.0
            .get(&logged.request.shape())?
            .get(&values(logged))
            .copied()
    }

    /// Values that the baseline lacks are random, and may occur as often as any values of their shape did there.
    fn has_more_equals(&self, baseline: &Counts, logged: &LoggedRequest) -> bool {
        let usual = baseline
            .of_equals(logged)
            .or(baseline.of_shape(logged).max());
        self.of_equals(logged) > usual.or(Some(1))
    }

    /// A second attempt may have a new id, or a new time.
    fn has_more_alike(&self, baseline: &Counts, logged: &LoggedRequest) -> bool {
        self.of_shape(logged).sum::<usize>() > baseline.of_shape(logged).sum::<usize>().max(1)
    }
}

impl Repeat {
    /// The fault has met the request at `position` of `run`.
    pub(super) fn find(
        run: &[LoggedRequest],
        position: usize,
        baseline: &[LoggedRequest],
    ) -> Option<Repeat> {
        let (lasts, lasted) = (lasting(run), lasting(baseline));
        let effects = [Effect::Certain, Effect::Possible].map(|least| {
            let own = Counts::of(run, |at| lasts[at] >= least);
            (least, [own, Counts::of(baseline, |at| lasted[at] >= least)])
        });
        let sent = [Counts::of(run, |_| true), Counts::of(baseline, |_| true)];
        let later = Counts::of(run, |at| at > position);
        let met = &run[position];
        let repeat = |of: usize| {
            let first = &run[of];
            let is_met = of == position
                || (first.transaction().is_some() && first.transaction() == met.transaction());
            let has_more = |[own, usual]: &[Counts; 2]| {
                (later.of_equals(first).is_some() && own.has_more_equals(usual, first))
                    || (is_met
                        && later.of_shape(first).next().is_some()
                        && own.has_more_alike(usual, first))
            };
            let twice = effects.iter().find(|(_, counts)| has_more(counts));
            // Elsewhere a client sends a request to one node after the other, until one takes it.
            let was_sent_again = is_met && first.request.sql.is_some() && has_more(&sent);
            (twice.is_some() || was_sent_again).then(|| Repeat {
                of,
                effect: lasts[of],
                doubling: twice
                    .filter(|_| !is_harmless(run, &lasts, of, position))
                    .map_or(Effect::None, |(least, _)| lasts[of].min(*least)),
            })
        };
        let repeats = (0..=position)
            .filter(|at| lasts[*at] > Effect::None)
            .filter_map(repeat);
        repeats.max_by_key(|repeat| (repeat.doubling, repeat.effect, repeat.of))
    }
}
