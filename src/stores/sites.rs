//! The store client of a multi-leader cluster. With siblings, a write first reads what its node holds, and so replaces
//! exactly that.

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::base::task::{BoxFuture, boxed};
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::client::data::{
    DataClient, RequestError, WriteOptions, WriteOutcome, encode_key, send, text, unavailable,
};
use crate::model::wire::control::NodeAddress;
use crate::model::wire::data::{Consistency, NodeStatus};
use crate::model::wire::dump::{EntryPage, name_key};
use crate::model::wire::siblings;
use crate::model::wire::store::ClientCapabilities;
use crate::stores::bytes::to_stored;
use crate::stores::{
    Page, RawEntry, ReadResult, Scan, SiblingsResult, StoreClient, StoreClients, WriteResult,
};

/// The callers have shorter timeouts of their own.
const TIMEOUT: Duration = Duration::from_secs(60);

struct SitesClient {
    nodes: Vec<NodeAddress>,
    http: DataClient,
    /// Reads the context of a write, so that a write meets `client` faults and triggers once. `None` without siblings.
    context_reader: Option<DataClient>,
}

#[derive(Deserialize)]
struct Listed {
    key: Key,
    /// `None` stands for `null` too. Siblings are two levels deeper than a [`Value`] may be.
    value: Option<Box<RawValue>>,
}

pub(crate) fn capabilities() -> ClientCapabilities {
    ClientCapabilities {
        reads: vec![Consistency::Local, Consistency::Leader],
        leaders: true,
        scan: true,
        ..ClientCapabilities::default()
    }
}

pub(crate) fn connect(
    nodes: &[NodeAddress],
    has_siblings: bool,
) -> Result<StoreClients, reqwest::Error> {
    let observer = DataClient::shared(TIMEOUT, true)?;
    let client = |http| {
        Arc::new(SitesClient {
            nodes: nodes.to_vec(),
            http,
            context_reader: has_siblings.then(|| observer.clone()),
        })
    };
    Ok(StoreClients {
        client: client(DataClient::shared(TIMEOUT, false)?),
        observer: client(observer.clone()),
    })
}

impl SitesClient {
    fn url(&self, node: &NodeId) -> Result<&str, RequestError> {
        let found = self.nodes.iter().find(|address| address.id == *node);
        Ok(&found.ok_or(RequestError::ConnectionRefused)?.url)
    }

    async fn write(
        &self,
        node: &NodeId,
        key: &Key,
        value: Option<&Value>,
    ) -> Result<WriteOutcome, RequestError> {
        let not_sent = |error| match error {
            RequestError::OutcomeUnknown(why) | RequestError::UnexpectedResponse(why) => {
                RequestError::Unavailable(format!("the read before the write failed: {why}"))
            }
            error => error,
        };
        let url = self.url(node)?;
        let context = match &self.context_reader {
            Some(reader) => {
                reader
                    .get_siblings(url, key, Consistency::Local)
                    .await
                    .map_err(not_sent)?
                    .1
            }
            None => None,
        };
        self.http
            .write_after(url, key, value, context.as_deref())
            .await
    }

    /// Returns the exported siblings in `entry`, if they are too large or too deep for one value.
    async fn oversized_siblings(
        &self,
        node: &NodeId,
        entry: &RawEntry,
    ) -> Option<(Key, Vec<Value>)> {
        let observer = self.context_reader.as_ref()?;
        let key = str::from_utf8(&entry.key).ok()?;
        let values = siblings::split(str::from_utf8(&entry.value).ok()?)?;

        let max_value = observer.max_value(self.url(node).ok()?).await?;
        let fits = entry.value.len() <= max_value && Value::parse(&entry.value).is_ok();
        (!fits).then(|| (Key::new(key), values))
    }

    /// The first value replaces what the node holds. The others have no context, so each adds a sibling.
    async fn put_siblings(
        &self,
        node: &NodeId,
        key: &Key,
        values: &[Value],
    ) -> Result<(), RequestError> {
        let url = self.url(node)?;

        for (index, value) in values.iter().enumerate() {
            let outcome = if index == 0 {
                self.write(node, key, Some(value)).await?
            } else {
                self.http.write_after(url, key, Some(value), None).await?
            };
            let why = match outcome {
                WriteOutcome::Applied { .. } => continue,
                WriteOutcome::Rejected(_, why) => why,
                _ => "the node does not lead".to_owned(),
            };

            let key = name_key(key.as_str().as_bytes());
            let message = format!("cannot write all siblings of {key}: {why}");
            return Err(RequestError::OutcomeUnknown(message));
        }
        Ok(())
    }
}

impl StoreClient for SitesClient {
    fn capabilities(&self) -> ClientCapabilities {
        capabilities()
    }

    fn probe<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Result<NodeStatus, RequestError>> {
        boxed(async move { self.http.status(self.url(node)?, false).await })
    }

    fn get<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        consistency: Consistency,
    ) -> BoxFuture<'a, ReadResult> {
        boxed(async move { self.http.get(self.url(node)?, key, consistency).await })
    }

    fn get_siblings<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        consistency: Consistency,
    ) -> BoxFuture<'a, SiblingsResult> {
        boxed(async move {
            self.http
                .get_siblings(self.url(node)?, key, consistency)
                .await
        })
    }

    fn put<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        value: &'a Value,
        _: &'a WriteOptions,
    ) -> BoxFuture<'a, WriteResult> {
        boxed(async move { self.write(node, key, Some(value)).await })
    }

    fn delete<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        _: &'a WriteOptions,
    ) -> BoxFuture<'a, WriteResult> {
        boxed(async move { self.write(node, key, None).await })
    }

    fn scan<'a>(
        &'a self,
        node: &'a NodeId,
        scan: &'a Scan,
    ) -> BoxFuture<'a, Result<Page, RequestError>> {
        boxed(async move {
            let encode = |text: &str| encode_key(&Key::new(text));
            let values = if scan.keys_only { "no" } else { "yes" };
            let prefix = encode(&String::from_utf8_lossy(&scan.prefix));
            let after = scan
                .cursor
                .as_ref()
                .map(|after| format!("&after={}", encode(after)));
            let path = format!(
                "/keys?values={values}&prefix={prefix}{}",
                after.unwrap_or_default()
            );
            let response = send(self.http.request(Method::GET, self.url(node)?, &path)).await?;
            let (status, body) = (response.status(), text(response).await?);
            let page = serde_json::from_str::<EntryPage<Listed>>(&body).ok();
            let page = page
                .filter(|_| status == StatusCode::OK)
                .ok_or_else(|| unavailable(&body))?;
            let entry = |listed: &Listed| RawEntry {
                key: listed.key.as_str().into(),
                value: match listed
                    .value
                    .as_ref()
                    .and_then(|json| Value::stored(json.get()))
                {
                    Some(value) => to_stored(&value),
                    None if scan.keys_only => Vec::new(),
                    None => "null".into(),
                },
            };
            Ok(Page {
                entries: page.entries.iter().map(entry).collect(),
                next: page.next,
                run: page.run,
                omitted: Vec::new(),
            })
        })
    }

    fn put_all<'a>(
        &'a self,
        node: &'a NodeId,
        entries: &'a [RawEntry],
    ) -> BoxFuture<'a, Result<(), RequestError>> {
        boxed(async move {
            for entry in entries {
                match self.oversized_siblings(node, entry).await {
                    Some((key, values)) => self.put_siblings(node, &key, &values).await?,
                    None => {
                        super::put_each(self, node, slice::from_ref(entry), "the chapter's API")
                            .await?
                    }
                }
            }
            Ok(())
        })
    }
}
