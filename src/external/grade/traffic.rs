//! Says what the messages between the nodes show about a failure.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::SystemTime;

use crate::base::event::event_text::{Lang, say};
use crate::base::text::{cut, join, rfc3339};
use crate::base::types::NodeId;
use crate::model::wire::store::HttpMessage;
use crate::trials::scenario::failure::Concern;

const MAX_PATHS: usize = 5;
const QUOTED_CHARACTERS: usize = 160;

/// Describes nodes that have sent each other no HTTP request. `has_talked` tells whether anything else has passed.
pub(super) fn describe_no_http(has_talked: bool, lang: Lang) -> String {
    match has_talked {
        true => say!(
            lang,
            "the nodes talk over another protocol than HTTP/1, whose messages cluster does not read",
            "les nœuds utilisent un autre protocole que HTTP/1, dont cluster ne lit pas les messages"
        ),
        false => say!(
            lang,
            "no node has sent anything to the address of a peer",
            "aucun nœud n'a rien envoyé à l'adresse d'un pair"
        ),
    }
}

/// Describes the messages of `period`, which reaches from the last action to the failure.
pub(super) fn describe(
    all: &[HttpMessage],
    period: Range<SystemTime>,
    nodes: &[NodeId],
    concern: &Concern,
    lang: Lang,
) -> Vec<String> {
    // The proxy keeps only recent messages, so nothing is known of the time before them.
    let oldest = all
        .iter()
        .filter_map(|message| humantime::parse_rfc3339(&message.time).ok())
        .min();
    let start = period.start.max(oldest.unwrap_or(period.start));
    let times = rfc3339(start)..=rfc3339(period.end);
    let messages: Vec<&HttpMessage> = all
        .iter()
        .filter(|message| times.contains(&message.time))
        .collect();
    let seconds = period
        .end
        .duration_since(start)
        .unwrap_or_default()
        .as_secs_f64();
    let count = messages.len();
    let mut lines = vec![say!(
        lang,
        "{count} between the nodes in the last {seconds:.2} s",
        "{count} entre les nœuds pendant les dernières {seconds:.2} s",
        count,
        seconds
    )];
    lines.extend(by_path(&messages));
    lines.extend(dropped(&messages, lang));
    match concern {
        Concern::Key { node, key, absent } => {
            lines.extend(about_key(&messages, node, key, *absent, lang))
        }
        Concern::Roles => {
            lines.extend(silence(&messages, nodes, lang));
            lines.extend(last_exchanges(&messages, lang));
        }
        _ => {}
    }
    lines
}

/// Groups the messages for which `key` returns something. The largest group comes first.
fn groups<'a, K: Ord>(
    messages: &[&'a HttpMessage],
    key: impl Fn(&'a HttpMessage) -> Option<K>,
) -> Vec<(K, Vec<&'a HttpMessage>)> {
    let mut groups: BTreeMap<K, Vec<_>> = BTreeMap::new();
    for message in messages {
        if let Some(key) = key(message) {
            groups.entry(key).or_default().push(*message);
        }
    }
    let mut groups: Vec<_> = groups.into_iter().collect();
    groups.sort_by_key(|(_, group)| Reverse(group.len()));
    groups
}

fn route(message: &HttpMessage) -> String {
    let path = message.path.split('?').next().unwrap_or_default();
    quote(&format!("{} {path}", message.method))
}

fn quote(text: &str) -> String {
    cut(
        &text.split_whitespace().collect::<Vec<_>>().join(" "),
        QUOTED_CHARACTERS,
    )
}

fn by_path(messages: &[&HttpMessage]) -> impl Iterator<Item = String> {
    let paths = groups(messages, |message| Some(route(message)));
    paths.into_iter().take(MAX_PATHS).map(|(route, group)| {
        let links = groups(&group, |message| Some((&message.from, &message.to)));
        let links: Vec<String> = links
            .iter()
            .map(|((from, to), sent)| format!("{from}→{to} ×{}", sent.len()))
            .collect();
        format!("{route}: {}", links.join(", "))
    })
}

fn dropped(messages: &[&HttpMessage], lang: Lang) -> Option<String> {
    let dropped = messages.iter().filter(|message| message.was_dropped);
    let count = dropped.count();

    (count > 0).then(|| {
        say!(
            lang,
            "the faults of the check dropped {count}",
            "les pannes de la vérification en ont supprimé {count}",
            count
        )
    })
}

/// Quotes the last successful exchange of each route. A field that the receiver spells differently shows only there.
pub(crate) fn last_exchanges(messages: &[&HttpMessage], lang: Lang) -> Vec<String> {
    let succeeded = groups(messages, |message| {
        matches!(message.status, Some(200..300)).then(|| route(message))
    });

    let describe = |(route, group): &(String, Vec<&HttpMessage>)| {
        let last = group.last().expect("a group has a message");
        let request = format!("{route} {}", quote(&last.body));
        let request = request.trim_end();
        let response = quote(&last.response);

        say!(
            lang,
            "the last successful {request} got {response}",
            "le dernier {request} réussi a reçu {response}"
        )
    };
    succeeded.iter().take(MAX_PATHS).map(describe).collect()
}

fn silence(messages: &[&HttpMessage], nodes: &[NodeId], lang: Lang) -> Option<String> {
    let silent = nodes
        .iter()
        .filter(|node| messages.iter().all(|message| message.from != **node));
    let silent = silent.map(NodeId::as_str).collect::<Vec<_>>().join(", ");
    (!silent.is_empty()).then(|| {
        say!(
            lang,
            "no request came from {silent}",
            "aucune requête n'est venue de {silent}"
        )
    })
}

/// Tells a leader that sends no data from a follower that does not apply it.
fn about_key(
    messages: &[&HttpMessage],
    node: &NodeId,
    key: &str,
    absent: bool,
    lang: Lang,
) -> Vec<String> {
    let mut received = groups(messages, |message| {
        (message.to == *node && !message.was_dropped).then(|| route(message))
    });
    received.truncate(MAX_PATHS);
    if received.is_empty() {
        return vec![say!(
            lang,
            "no request reached {node}",
            "aucune requête n'a atteint {node}"
        )];
    }
    let count = |(route, group): &(_, Vec<_>)| format!("{route} ×{}", group.len());
    let counts = join(received.iter().map(count), ", ");
    let mut lines = vec![if absent {
        say!(
            lang,
            "{node} still has the key {key} after {counts}",
            "{node} a encore la clé {key} après {counts}"
        )
    } else {
        say!(
            lang,
            "{node} lacks the expected value of {key} after {counts}",
            "{node} n'a pas la valeur attendue de {key} après {counts}"
        )
    }];
    lines.extend(received.iter().filter_map(|(route, group)| {
        let body = quote(&group.last()?.body);
        (!body.is_empty()).then(|| {
            say!(
                lang,
                "the last {route} carried {body}",
                "le dernier {route} contenait {body}"
            )
        })
    }));
    lines
}
