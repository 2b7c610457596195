//! `/api/nodes/{id}/keys`: reads and writes many keys of another store at once, byte for byte.

use axum::body::{Body, to_bytes};
use axum::extract::{Path, Request, State};
use axum::response::Response;
use http::{Method, StatusCode};

use crate::base::error_code::ErrorCode;
use crate::base::query;
use crate::base::server::ClientConnection;
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::client::data::RequestError;
use crate::front::control::gateway::{REQUEST_TIMEOUT, failure, not_offered, within};
use crate::front::control::response::{error_response, json, unknown_node};
use crate::front::control::{Shared, auth};
use crate::hosts::tasks::http::key;
use crate::model::wire::dump::{Content, Entry, EntryPage, MAX_ENTRY_BYTES, as_text, too_large};
use crate::stores::bytes::{from_stored, to_stored};
use crate::stores::{RawEntry, Scan, StoreClient};

const MAX_BODY: usize = 2 * MAX_ENTRY_BYTES;

pub(super) async fn serve(
    State(shared): Shared,
    Path(name): Path<String>,
    request: Request,
) -> Response {
    if !auth::has_token(&request, &shared.access.token) {
        return auth::missing_token("a request for the data of an external store");
    }
    let mut ids = shared.host.info().nodes.into_iter().map(|node| node.id);
    let Some(node) = ids.find(|id| id.as_str() == name) else {
        return unknown_node(&shared, &name);
    };
    let no_key = Key::new("");
    let Some(clients) = shared.host.store_clients() else {
        return not_offered(&no_key, shared.operation_refusal());
    };
    if let Some(connection) = request.extensions().get::<ClientConnection>() {
        connection.set_busy(true);
    }
    let (head, body) = request.into_parts();
    let answer = async {
        match head.method {
            Method::PUT => write(&*clients.client, &node, body).await,
            _ => read(&*clients.client, &node, head.uri.query()).await,
        }
    };
    within(REQUEST_TIMEOUT, answer)
        .await
        .unwrap_or_else(|error| failure(&no_key, error))
}

async fn read(
    client: &dyn StoreClient,
    node: &NodeId,
    query: Option<&str>,
) -> Result<Response, RequestError> {
    let parameter = |name| {
        query::encoded(query, name)
            .map(key::decode_parameter)
            .transpose()
    };
    let (Ok(prefix), Ok(cursor)) = (parameter("prefix"), parameter("after")) else {
        return Ok(bad_request(
            "prefix and after must be percent-encoded UTF-8".to_owned(),
        ));
    };
    let scan = Scan {
        prefix: prefix.unwrap_or_default().into_bytes(),
        cursor,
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

fn bad_request(message: String) -> Response {
    error_response(StatusCode::BAD_REQUEST, ErrorCode::Usage, message, None)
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
