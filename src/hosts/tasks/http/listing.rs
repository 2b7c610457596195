//! `GET /keys`: the node's keys in pages, ordered by their bytes.
//!
//! With `consistency`, the node refuses a page that may lack acknowledged writes. `export` relies on that.

use axum::extract::Request;
use axum::response::Response;
use http::StatusCode;
use serde::Serialize;

use crate::base::query;
use crate::base::server::ClientConnection;
use crate::base::value::{Key, Value};
use crate::hosts::tasks::http::operation::Operation;
use crate::hosts::tasks::http::reads::{self, INVALID_CONSISTENCY, Read, consistency};
use crate::hosts::tasks::http::writes::reject_unless_leader;
use crate::hosts::tasks::http::{Service, key, response};
use crate::hosts::tasks::view::ReadView;
use crate::model::wire::data::Consistency;
use crate::model::wire::dump::EntryPage;

const DEFAULT_LIMIT: usize = 1000;
const MAX_LIMIT: usize = 10_000;
/// A page ends with the entry that reaches this size.
const PAGE_BYTES: usize = 1 << 20;

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Listed<'a> {
    /// The name of the key.
    key: &'a Key,
    /// The value of the key; present only with `values=yes`.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Value>,
}

pub(crate) struct Listing {
    pub(crate) prefix: Key,
    pub(crate) after: Option<Key>,
    limit: usize,
    with_values: bool,
}

impl Listing {
    pub(crate) fn parse(request: &Request) -> Result<Listing, &'static str> {
        let query = request.uri().query();
        let key = |name| {
            query::encoded(query, name)
                .map(key::decode_parameter)
                .transpose()
                .map_err(|_| "Invalid key")
        };
        Ok(Listing {
            prefix: Key::new(&key("prefix")?.unwrap_or_default()),
            after: key("after")?.as_deref().map(Key::new),
            limit: match query::encoded(query, "limit").map(str::parse::<usize>) {
                None => DEFAULT_LIMIT,
                Some(Ok(limit @ 1..)) => limit.min(MAX_LIMIT),
                Some(_) => return Err("Invalid limit: it is a whole number above 0"),
            },
            with_values: match query::word(query, "values").as_deref() {
                None | Some("no") => false,
                Some("yes") => true,
                Some(_) => return Err("Invalid values: it is yes or no"),
            },
        })
    }

    /// Returns the first page of the `matching` keys.
    pub(crate) fn respond<'a>(
        &self,
        mut matching: impl Iterator<Item = (&'a Key, Value)>,
        max_value: usize,
    ) -> Response {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        while entries.len() < self.limit
            && bytes < PAGE_BYTES
            && let Some((key, value)) = matching.next()
        {
            let value = self.with_values.then_some(value);
            bytes += key.as_str().len() + value.as_ref().map_or(0, |value| value.as_str().len());
            entries.push(Listed { key, value });
        }
        let last = matching.next().and(entries.last());
        let page = EntryPage {
            next: last.map(|entry| entry.key.as_str().to_owned()),
            entries,
            max_value: Some(max_value),
        };
        response::json(StatusCode::OK, &page)
    }
}

pub(super) async fn keys(
    service: &Service,
    request: Request,
    client: &ClientConnection,
) -> Response {
    let listing = match Listing::parse(&request) {
        Ok(listing) => listing,
        Err(why) => return response::error(StatusCode::BAD_REQUEST, why),
    };

    let level = Consistency::of_query(&consistency(&request), service.strongest_read());
    let refusal = match level {
        Ok(Consistency::Local) => None,
        Ok(Consistency::Leader) => reject_unless_complete_leader(service, &listing.prefix),
        Ok(Consistency::Linearizable) => {
            let read = Read::linearizable_page(listing);
            let mut operation = Operation::begin(service, &request);
            return reads::execute(service, read, client, &mut operation).await;
        }
        Err(()) => Some(response::error(
            StatusCode::BAD_REQUEST,
            INVALID_CONSISTENCY,
        )),
    };
    refusal.unwrap_or_else(|| page(service, &listing))
}

pub(super) fn page(service: &Service, listing: &Listing) -> Response {
    // The copy shares its memory with the store, and the node goes on writing meanwhile.
    let store = service.view.read(|view| view.store.read_view());
    let matching = store.with_prefix(&listing.prefix, listing.after.as_ref());
    let entries = matching.map(|(key, slot)| (key, slot.value.clone()));
    listing.respond(entries, service.context.max_value)
}

fn reject_unless_complete_leader(service: &Service, prefix: &Key) -> Option<Response> {
    if let Some(refusal) = reject_unless_leader(service) {
        return Some(refusal);
    }

    let why = service.view.read(ReadView::why_incomplete)?;
    Some(response::unavailable(prefix, why))
}
