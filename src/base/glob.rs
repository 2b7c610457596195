//! Matches names against patterns with `*`, `?` and `[a-z]`.

pub(crate) fn name_matches(pattern: &[u8], name: &[u8]) -> bool {
    wildcard(pattern, name, &b'*', |pattern, byte| {
        let class = pattern.strip_prefix(b"[");
        let Some(set) = class.and_then(|rest| rest.get(..rest.iter().position(|c| *c == b']')?))
        else {
            return [b'?', *byte].contains(&pattern[0]).then_some(1);
        };
        let spans = |three: &[u8]| three[1] == b'-' && (three[0]..=three[2]).contains(byte);
        let has = set.contains(byte) || set.windows(3).any(spans);
        (has != set.starts_with(b"^")).then_some(set.len() + 2)
    })
}

/// `step` returns how much of the pattern one item uses up. Only the latest star is retried, which bounds the time.
pub(crate) fn wildcard<T: PartialEq>(
    mut pattern: &[T],
    mut items: &[T],
    star: &T,
    step: impl Fn(&[T], &T) -> Option<usize>,
) -> bool {
    let mut retry = None;
    while let [item, rest @ ..] = items {
        if pattern.first() == Some(star) {
            pattern = &pattern[1..];
            retry = Some((pattern, items));
        } else if let Some(used) = pattern.first().and_then(|_| step(pattern, item)) {
            (pattern, items) = (&pattern[used..], rest);
        } else if let Some((after_star, [_, later @ ..])) = retry {
            (pattern, items) = (after_star, later);
            retry = Some((pattern, items));
        } else {
            return false;
        }
    }
    pattern.iter().all(|part| part == star)
}
