//! Random choices that [`Rng`] does not offer itself.

use crate::base::rng::Rng;

/// Draws a number from `least` to `most` whose logarithm is about evenly distributed: 1 to 10 is as likely as 100 to
/// 1,000. It first draws one of the ranges `least..=2 * least`, `2 * least..=4 * least` and so on.
pub(super) fn log_uniform(rng: &mut Rng, least: u64, most: u64) -> u64 {
    let ratio = most / least.max(1);
    let doublings = u64::BITS - ratio.leading_zeros();

    let low = least << rng.below(u64::from(doublings.max(1)));
    rng.between(low, (2 * low).min(most)).min(most)
}

/// Draws one of `items`, which must not be empty.
pub(super) fn pick<T: Copy>(rng: &mut Rng, items: &[T]) -> T {
    items[rng.below(items.len() as u64) as usize]
}
