//! Groups the findings that have one cause, so that the report shows each bug once.
//!
//! Equal findings have one cause. So do findings at the same kind of request that have the same kinds of differences,
//! in whichever tables. For example, a tool that takes no lock runs each of its migrations twice, each in another
//! table.

use std::collections::{BTreeMap, BTreeSet};

use super::comparison::difference::Kind;
use super::finding::Signature;
use super::point::{CommandFault, Point};
use super::result::FoundAt;
use super::trace::Trace;
use crate::model::wire::triggers::ClientRequest;

pub(crate) struct FindingGroup<'a> {
    /// The finding of its first point, which stands for all.
    pub(crate) first: FoundAt<'a>,
    /// In ascending order, including the first.
    pub(crate) points: Vec<Point>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Cause<'a> {
    Exact(Signature),
    /// Wrong data, without the names of its tables.
    Similar {
        fault: CommandFault,
        method: &'a str,
        /// For a commit, the verb of the last write of its transaction, such as `INSERT`.
        last_write: Option<&'a str>,
        kinds: BTreeSet<Kind>,
        places: usize,
    },
}

/// Groups `findings`, which must be sorted by point. Groups with wrong data come first, because a failed command is
/// visible in production, and wrong data is not.
pub(super) fn group<'a>(
    findings: impl Iterator<Item = FoundAt<'a>>,
    trace: &Trace,
) -> Vec<FindingGroup<'a>> {
    let mut groups = Vec::<FindingGroup>::new();
    let mut index_by_cause = BTreeMap::new();

    for found in findings {
        let causes = causes(found, trace.request_at(found.point));

        let known = causes.iter().find_map(|cause| index_by_cause.get(cause));
        let index = known.copied().unwrap_or(groups.len());
        match groups.get_mut(index) {
            Some(group) => group.points.push(found.point),
            None => groups.push(FindingGroup {
                first: found,
                points: vec![found.point],
            }),
        }

        for cause in causes {
            index_by_cause.entry(cause).or_insert(index);
        }
    }

    groups.sort_by_key(|group| (!group.first.finding.is_about_data(), group.first.point));
    groups
}

/// Returns what a finding may share with another one, the most specific cause first.
fn causes<'a>(found: FoundAt, request: &'a ClientRequest) -> Vec<Cause<'a>> {
    let fault = found.point.fault;
    let signature = found.finding.signature(fault, found.story);
    if signature.places.is_empty() {
        return vec![Cause::Exact(signature)];
    }

    let similar = Cause::Similar {
        fault,
        method: &request.method,
        last_write: verb_of_last_write(request),
        kinds: signature.places.iter().map(|(kind, _)| *kind).collect(),
        places: signature.places.len(),
    };
    vec![Cause::Exact(signature), similar]
}

fn verb_of_last_write(request: &ClientRequest) -> Option<&str> {
    let statement = request.sql.as_ref()?.after.as_ref()?;
    statement.split(' ').next()
}

#[cfg(test)]
mod tests {
    use super::super::faults::Story;
    use super::super::finding::Finding;
    use super::super::finding::tests::difference;
    use super::super::trace::tests::trace;
    use super::*;

    #[test]
    fn findings_share_a_group_by_their_table_or_by_their_method() {
        let wrong = |kind, table| Finding::WrongData(vec![difference(kind, table)]);
        let (methods, findings): (Vec<_>, Vec<_>) = [
            ("SET", Finding::Hangs),
            ("SET", wrong(Kind::Twice, "a")),
            ("GET", wrong(Kind::Twice, "a")),
            ("SET", wrong(Kind::Twice, "b")),
            ("DEL", wrong(Kind::Twice, "c")),
            ("SET", wrong(Kind::Missing, "a")),
        ]
        .into_iter()
        .unzip();

        let story = Story::default();
        let found = findings.iter().zip(1..).map(|(finding, request)| FoundAt {
            point: Point {
                request,
                fault: CommandFault::Crash,
            },
            story: &story,
            finding,
        });

        let mut requests = Vec::new();
        for group in group(found, &trace(&methods)) {
            requests.push(Vec::from_iter(group.points.iter().map(|at| at.request)));
        }
        assert_eq!(requests, [vec![2, 3, 4], vec![5], vec![6], vec![1]]);
    }
}
