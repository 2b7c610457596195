//! Names and numbers in the words of a story.

use crate::base::text::join_names;
use crate::base::types::NodeId;
use crate::model::plan::NodeIndex;
use crate::replica::protocol::Entry;
use crate::sim::words;

pub(in crate::front::views) fn node(index: NodeIndex) -> String {
    NodeId::nth(usize::from(index) + 1).to_string()
}

pub(super) fn nodes(indices: &[NodeIndex]) -> String {
    join_names(
        &indices
            .iter()
            .map(|index| node(*index))
            .collect::<Vec<String>>(),
    )
}

/// Joins the first few names, and counts the others.
pub(super) fn some(names: &[String]) -> String {
    const FEW: usize = 4;
    match names.len() {
        n if n > FEW + 1 => format!("{} and {} more", names[..FEW].join(", "), n - FEW),
        _ => join_names(names),
    }
}

/// Formats a count: `once`, `twice`, `3 times`.
pub(super) fn times(count: usize) -> String {
    match count {
        1 => "once".to_owned(),
        2 => "twice".to_owned(),
        n => format!("{n} times"),
    }
}

/// Formats a duration, with fewer digits for longer durations.
pub(in crate::front::views) fn span(nanos: u64) -> String {
    match nanos {
        0..10_000_000 => format!("{} ms", (nanos / 10_000) as f64 / 100.0),
        10_000_000..10_000_000_000 => format!("{} ms", (nanos + 500_000) / 1_000_000),
        _ => format!("{:.1} s", nanos as f64 / 1e9),
    }
}

/// Capitalizes the text, unless it begins with a name.
pub(super) fn capitalized(text: &str) -> String {
    let is_word = text.starts_with(|c: char| c.is_lowercase()) && !text.starts_with("node-");
    let first_word = text.split(' ').next().unwrap_or_default();
    match is_word && !first_word.contains(['=', '@']) {
        true => text[..1].to_uppercase() + &text[1..],
        false => text.to_owned(),
    }
}

/// Describes the effect of a log entry.
pub(super) fn effect(entry: &Entry) -> String {
    words::effect(&entry.id, &entry.command)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_are_as_exact_as_one_wants_to_read_them() {
        let spans = [912_000, 1_824_000, 136_124_000, 14_836_217_000].map(span);
        assert_eq!(spans, ["0.91 ms", "1.82 ms", "136 ms", "14.8 s"]);
    }

    #[test]
    fn many_names_are_cut() {
        let names: Vec<String> = (1..=7).map(|n| format!("k{n}")).collect();
        assert_eq!(some(&names[..5]), "k1, k2, k3, k4 and k5");
        assert_eq!(some(&names), "k1, k2, k3, k4 and 3 more");
    }
}
