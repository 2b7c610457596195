//! Reads check files, and orders them from the simplest up.
//!
//! With routes, the checks adapt to what the store offers. Without a term, `old-entry` detects an election only if the
//! nodes report the role `candidate`. With `leader-only`, `caught-up` and `copied-delete` test replication by killing
//! the leader and reading from its successor.

use std::collections::BTreeMap;
use std::mem::discriminant;

use crate::external::grade::{Check, Exclusion};
use crate::external::processes::EngineSpec;
use crate::model::wire::data::Consistency;
use crate::model::wire::store::StoreInfo;
use crate::trials::hunt::shapes;
use crate::trials::scenario::check::{CheckTable, Feature, Level, Limit};
use crate::trials::scenario::engine::ScenarioSource;

macro_rules! embedded {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("checks/", $name)))),*]
    };
}

/// The name and the text of each built-in check file.
pub(crate) const BUILT_IN: &[(&str, &str)] = embedded![
    "01-starts.toml",
    "02-election.toml",
    "03-api.toml",
    "04-follower-refuses.toml",
    "05-replication.toml",
    "06-delete.toml",
    "07-failover.toml",
    "08-rejoin.toml",
    "10-no-minority-leader.toml",
    "11-one-leader-per-term.toml",
    "12-split-vote.toml",
    "13-no-disruption.toml",
    "20-majority-write.toml",
    "21-refused-write.toml",
    "22-restart.toml",
    "23-stale-candidate.toml",
    "24-stale-read.toml",
    "25-log-conflict.toml",
    "26-unreliable-network.toml",
    "27-linearizable.toml",
    "28-old-term.toml",
    "29-late-answer.toml",
    "30-late-append.toml",
    "31-stray-entries.toml",
    "32-repaired-log.toml",
    "33-old-entry.toml",
    "34-late-vote.toml",
    "35-vote-restart.toml",
    "36-late-candidate.toml",
    "37-late-confirmation.toml",
    "38-old-match.toml",
    "40-hunt.toml",
    "50-copies.toml",
    "51-kept-writes.toml",
    "52-fresh-reads.toml",
    "53-kept-deletes.toml",
    "54-caught-up.toml",
    "55-copied-delete.toml",
];

/// An id becomes the name of a file.
const MAX_ID_BYTES: usize = 64;

/// Returns `program` under the contract of `level`.
pub(crate) fn under_contract(program: &EngineSpec, level: Level) -> EngineSpec {
    match level {
        Level::Chapter | Level::Votes => program.clone(),
        Level::Raft => program.clone().with_raft_contract(),
    }
}

/// Parses files, given by name and text. Orders them by level and name, but each check after those that it needs.
pub(crate) fn parse(
    files: &[(String, String)],
    program: &EngineSpec,
    level: Level,
    seed: u64,
) -> Result<Vec<Check>, String> {
    let mut checks = Vec::new();
    for (file, text) in files {
        checks.push(
            parse_one(file, text, program, level, seed).map_err(|why| format!("{file}: {why}"))?,
        );
    }
    checks.sort_by(|a, b| (a.table.level, &a.file).cmp(&(b.table.level, &b.file)));
    for check in &checks {
        validate(check, &checks).map_err(|why| format!("{}: {why}", check.file))?;
    }
    order_by_needs(checks)
}

fn parse_one(
    file: &str,
    text: &str,
    program: &EngineSpec,
    level: Level,
    seed: u64,
) -> Result<Check, String> {
    let parse = |text| ScenarioSource::parse(text).map_err(|error| error.to_string());
    let table = parse(text)?
        .check()
        .cloned()
        .ok_or("it needs a table [check] with id, level and title")?;
    let hunt = if table.hunt {
        shapes::one_of_each(seed)
    } else {
        String::new()
    };
    let text = format!("{text}{hunt}");
    let source = || {
        let mut source = ScenarioSource::parse(&text).map_err(|error| error.to_string())?;
        if let Some(nodes) = program.listed_nodes() {
            source.set_nodes(nodes.len());
        }
        source
            .refuse_store_keys()
            .map_err(|error| error.to_string())?;
        Ok::<_, String>(source)
    };
    let chapter = under_contract(&program.clone().without_routes(), table.level).store();
    let mut scenario = source()?
        .for_store(&chapter)
        .map_err(|it| it.error.to_string())?;

    let mut left_out = Vec::new();
    let exclusion = if !program.has_routes() {
        None
    } else if scenario.remove_http() && !table.http_is_optional {
        Some(Exclusion::ChapterApi)
    } else {
        let offer = offer_of_routes(program, level, &table);
        if table.optional.contains(&Feature::Delete) && lacks_delete(&program.store()) {
            scenario.remove_deleted_keys();
            left_out.push(Limit::NoDelete);
        }
        let refused = source()?.for_store(&offer);
        refused.err().and_then(|it| it.lack).map(Exclusion::Lacks)
    };
    let nodes = program.listed_nodes();
    let has_too_few = nodes.is_some_and(|nodes| nodes.len() < table.min_nodes);
    let exclusion = exclusion.or(has_too_few.then_some(Exclusion::Nodes(table.min_nodes)));
    Ok(Check {
        file: file.to_owned(),
        is_demanded: !(table.beyond_raft && program.has_routes()),
        table,
        scenario,
        exclusion,
        left_out,
    })
}

fn lacks_delete(store: &StoreInfo) -> bool {
    store.client().is_some_and(|client| client.no_delete)
}

/// Returns what the routes offer, together with what `check` can do without.
fn offer_of_routes(program: &EngineSpec, level: Level, check: &CheckTable) -> StoreInfo {
    let mut store = under_contract(program, level.max(check.level)).store();
    let is_optional = |feature| check.optional.contains(&feature);
    if let Some(client) = &mut store.capabilities.client {
        // The checks that name a leader all rest on elections.
        client.leaders &= program.has_elections();
        client.terms |= client.leaders && is_optional(Feature::Terms);
        client.no_delete &= !is_optional(Feature::Delete);
        // At the level raft, every read is played as a linearizable one.
        if check.level == Level::Raft || is_optional(Feature::FollowerReads) {
            client.reads.push(Consistency::Local);
        }
    }
    store
}

/// Keeps the checks with the ids in `only`, or without any, those that `level` demands.
pub(crate) fn select(checks: &mut Vec<Check>, only: &[String], level: Level) {
    let reason = |check: &Check| {
        check.exclusion.as_ref().map(|exclusion| match exclusion {
            Exclusion::ChapterApi | Exclusion::Nodes(_) => None,
            Exclusion::Lacks(lack) => Some(discriminant(lack)),
        })
    };
    let lacking = (checks.iter()).filter_map(|it| Some((it.table.id.clone(), reason(it)?)));
    let lacking: BTreeMap<_, _> = lacking.collect();
    checks.retain(|check| match only {
        [_, ..] => only.contains(&check.table.id),
        [] => {
            // A substitute that is ruled out for the same reason would only repeat that reason.
            let may_replace = |id| lacking.get(id).is_some_and(|it| Some(*it) != reason(check));
            check.table.level <= level && check.table.instead_of.iter().all(may_replace)
        }
    });
    for check in checks {
        check.is_demanded |= !only.is_empty();
    }
}

fn validate(check: &Check, all: &[Check]) -> Result<(), String> {
    let CheckTable {
        id, level, needs, ..
    } = &check.table;
    let is_plain = |c: char| c.is_alphanumeric() || "-_.".contains(c);
    if !(1..=MAX_ID_BYTES).contains(&id.len()) || !id.chars().all(is_plain) {
        return Err(format!(
            "the id {id:?} needs 1 to {MAX_ID_BYTES} bytes of letters, digits, '-', '_' and '.'"
        ));
    }
    if let Some(other) = find(all, id).filter(|other| other.file != check.file) {
        return Err(format!("{} has the id {id}, too", other.file));
    }
    if let Some(key) = check.table.missing_original() {
        return Err(format!("[check] has {key}-fr: expected {key}, too"));
    }
    if let Some(other) = &check.table.instead_of
        && find(all, other).is_none()
    {
        return Err(format!(
            "instead-of names the unknown check {other:?} (checks: {})",
            ids(all)
        ));
    }
    needs.iter().try_for_each(|need| match find(all, need) {
        None => Err(format!(
            "it needs the unknown check {need:?} (checks: {})",
            ids(all)
        )),
        Some(needed) if needed.table.level > *level => {
            Err(format!("it needs {need}, which has a higher level"))
        }
        Some(_) => Ok(()),
    })
}

fn order_by_needs(mut waiting: Vec<Check>) -> Result<Vec<Check>, String> {
    let mut ordered = Vec::new();
    while !waiting.is_empty() {
        let is_ready = |check: &Check| {
            check
                .table
                .needs
                .iter()
                .all(|need| find(&ordered, need).is_some())
        };
        let Some(next) = waiting.iter().position(is_ready) else {
            return Err(format!(
                "the needs of these checks form a cycle: {}",
                ids(&waiting)
            ));
        };
        ordered.push(waiting.remove(next));
    }
    Ok(ordered)
}

fn find<'a>(checks: &'a [Check], id: &str) -> Option<&'a Check> {
    checks.iter().find(|check| check.table.id == id)
}

pub(crate) fn ids(checks: &[Check]) -> String {
    let ids: Vec<&str> = checks.iter().map(|check| check.table.id.as_str()).collect();
    ids.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the checks of the level raft that these keys of `[get]` and `[status]` rule out, and those that run.
    fn selected(get: &str, status: &str) -> (String, String) {
        let file = tempfile::NamedTempFile::new().unwrap();
        let routes = format!(
            "[put]\nrequest = 'PUT /{{{{key}}}}/{{{{value}}}}'\n[get]\nrequest = 'GET /{{{{key}}}}'\n{get}\n\
            [status]\nrequest = 'GET /'\nrole = '/role'\n{status}"
        );
        std::fs::write(&file, routes).unwrap();
        let program = EngineSpec::exec("node").with_routes(file.path()).unwrap();
        let files = BUILT_IN.iter().map(|(a, b)| (a.to_string(), b.to_string()));
        let mut checks = parse(&Vec::from_iter(files), &program, Level::Raft, 1).unwrap();
        select(&mut checks, &[], Level::Raft);
        let (skipped, played): (Vec<_>, Vec<_>) =
            checks.into_iter().partition(|it| it.exclusion.is_some());
        (ids(&skipped), ids(&played))
    }

    #[test]
    fn substitute_of_an_unknown_check_is_refused() {
        let files = BUILT_IN.iter().map(|(name, text)| {
            let text = text.replace("instead-of = \"delete\"", "instead-of = \"erase\"");
            (name.to_string(), text)
        });

        let parsed = parse(
            &Vec::from_iter(files),
            &EngineSpec::exec("node"),
            Level::Raft,
            1,
        );
        let error = parsed.err().expect("a refusal");
        assert!(error.contains("unknown check \"erase\""), "{error}");
    }

    #[test]
    fn routes_rule_out_only_the_checks_that_they_cannot_express() {
        let (leader_only, terms, no_terms) =
            ("leader-only = true", "term = '/t'", "elections = true");
        let of_terms = "one-leader-per-term, split-vote, late-vote, vote-restart, late-candidate";
        let at_any_node = "starts, api, follower-refuses, delete";
        let at_leader = "starts, api, follower-refuses, replication, delete, copied-delete";
        assert_eq!(selected("", terms).0, at_any_node);
        assert_eq!(
            selected("", no_terms).0,
            format!("{at_any_node}, {of_terms}")
        );
        assert_eq!(selected(leader_only, terms).0, at_leader);
        let (skipped, played) = selected(leader_only, no_terms);
        assert_eq!(skipped, format!("{at_leader}, {of_terms}"));
        assert!(played.starts_with("election, failover, rejoin, caught-up"));
    }
}
