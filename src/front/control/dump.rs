//! `/api/nodes/{id}/keys`: reads and writes many keys of another store at once, byte for byte.

use axum::body::{Body, to_bytes};
use axum::response::Response;
use http::StatusCode;
use serde::Deserialize;

use crate::base::types::NodeId;
use crate::client::data::RequestError;
use crate::front::control::gateway::Call;
use crate::front::control::input::Query;
use crate::front::control::response::{bad_request, json};
use crate::model::wire::dump::{Content, Entry, EntryPage, MAX_ENTRY_BYTES, as_text, too_large};
use crate::stores::bytes::{from_stored, to_stored};
use crate::stores::{RawEntry, Scan, StoreClient};

const MAX_BODY: usize = 2 * MAX_ENTRY_BYTES;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ExportQuery {
    prefix: Option<String>,
    after: Option<String>,
    /// `export` sends the same query to a built-in node, where it needs `values=yes`.
    values: Option<bool>,
}

pub(super) async fn export(call: Call, Query(query): Query<ExportQuery>) -> Response {
    if query.values == Some(false) {
        return bad_request("this route always sends the values; leave out values=no".to_owned());
    }

    call.answer(read(&*call.client, &call.node, query)).await
}

pub(super) async fn import(call: Call, body: Body) -> Response {
    call.answer(write(&*call.client, &call.node, body)).await
}

async fn read(
    client: &dyn StoreClient,
    node: &NodeId,
    query: ExportQuery,
) -> Result<Response, RequestError> {
    let scan = Scan {
        prefix: query.prefix.unwrap_or_default().into_bytes(),
        cursor: query.after,
        keys_only: false,
        is_latest: true,
        with_omissions: true,
    };
    let page = client.scan(node, &scan).await?;
    if let Some(large) = page
        .entries
        .iter()
        .find(|raw| raw.key.len() + raw.value.len() > MAX_ENTRY_BYTES)
    {
        return Err(RequestError::Unavailable(too_large(&large.key)));
    }
    let page = EntryPage {
        entries: page.entries.into_iter().map(from_raw).collect(),
        next: page.next,
        max_value: None,
        run: page.run,
        lacks_writes_of: None,
        omitted: page.omitted,
    };
    Ok(json(StatusCode::OK, &page))
}

async fn write(
    client: &dyn StoreClient,
    node: &NodeId,
    body: Body,
) -> Result<Response, RequestError> {
    let Ok(body) = to_bytes(body, MAX_BODY).await else {
        return Ok(bad_request(format!(
            "the body is incomplete, or longer than {MAX_BODY} bytes"
        )));
    };
    let entries: Vec<RawEntry> = match serde_json::from_slice::<Vec<Entry>>(&body) {
        Ok(entries) => entries.into_iter().map(to_raw).collect(),
        Err(error) => {
            return Ok(bad_request(format!(
                "the body is no array of entries: {error}"
            )));
        }
    };
    client.put_all(node, &entries).await?;
    Ok(json(
        StatusCode::OK,
        &serde_json::json!({"written": entries.len()}),
    ))
}

/// Uses JSON, which people can read, wherever it leads back to the same bytes.
fn from_raw(RawEntry { key, value }: RawEntry) -> Entry {
    let json = as_text(&value).and_then(|text| from_stored(text.as_bytes()));
    let exact = json.filter(|json| to_stored(json) == value);
    let content = exact.map_or(Content::Bytes(value), Content::Json);
    Entry { key, content }
}

fn to_raw(Entry { key, content }: Entry) -> RawEntry {
    let value = match content {
        Content::Json(value) => to_stored(&value),
        Content::Bytes(bytes) => bytes,
    };
    RawEntry { key, value }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Bytes that are often JSON, or nearly.
    fn bytes() -> impl Strategy<Value = Vec<u8>> {
        let pieces: &[&[u8]] = &[
            b"\"",
            b"\"a\"",
            b"1",
            b"null",
            b"[\n1]",
            b" ",
            b"\r",
            b"\\",
            b"\"\\u0031\"",
            b"\"\\ud800\"",
            b"\0",
            b"\xff",
            b"\xc3\xa9",
        ];
        prop::collection::vec(prop::sample::select(pieces.to_vec()), 0..4)
            .prop_map(|pieces| pieces.concat())
    }

    proptest! {
        #[test]
        fn any_bytes_survive_on_one_line(key in bytes(), value in bytes()) {
            let raw = RawEntry { key, value };
            let line = serde_json::to_string(&from_raw(raw.clone())).unwrap();
            prop_assert!(!line.contains(['\n', '\r']));
            prop_assert_eq!(to_raw(serde_json::from_str(&line).unwrap()), raw);
        }
    }
}
