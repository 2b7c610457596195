//! The requests of `export` and `import`, which carry many keys at once.

use reqwest::{Method, RequestBuilder, StatusCode};
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::base::value::Key;
use crate::client::data::{DataClient, RequestError, encode_key, send, text, unavailable};
use crate::model::wire::data::Consistency;
use crate::model::wire::dump::{COMPARE_HEADER, Entry, EntryPage};

impl DataClient {
    /// Returns the page that follows the one whose `next` is `after`.
    pub(crate) async fn entries(
        &self,
        url: &str,
        prefix: &str,
        after: Option<&str>,
        consistency: Consistency,
    ) -> Result<EntryPage, RequestError> {
        let mut path = listing_path(prefix, consistency) + "&values=yes";
        if let Some(after) = after {
            path += &format!("&after={}", encode_key(&Key::new(after)));
        }

        answer(self.request(Method::GET, url, &path)).await
    }

    /// Returns a page with at most one key, in which the built-in node at `url` says whose writes it lacks.
    pub(crate) async fn compare(
        &self,
        url: &str,
        prefix: &str,
        consistency: Consistency,
    ) -> Result<EntryPage<IgnoredAny>, RequestError> {
        let path = listing_path(prefix, consistency) + "&limit=1";
        let request = self.request(Method::GET, url, &path);

        answer(request.header(COMPARE_HEADER, "yes")).await
    }

    /// Fails unless the built-in node at `url` leads, and has applied all that earlier leaders left in its log.
    pub(crate) async fn check_complete_leader(&self, url: &str) -> Result<(), RequestError> {
        let request = self.request(Method::GET, url, "/keys?limit=1&consistency=leader");
        answer::<IgnoredAny>(request).await.map(drop)
    }

    /// Returns the largest value that a built-in node accepts, in bytes, if the node tells.
    pub(crate) async fn max_value(&self, url: &str) -> Option<usize> {
        let request = self.request(Method::GET, url, "/keys?limit=1");
        answer::<EntryPage<IgnoredAny>>(request)
            .await
            .ok()?
            .max_value
    }

    /// Writes `entries` to a node behind the gateway. After an error any of them may have been written.
    pub(crate) async fn put_all(&self, url: &str, entries: &[Entry]) -> Result<(), RequestError> {
        let request = self.request(Method::PUT, url, "/keys").json(entries);
        answer::<IgnoredAny>(request).await.map(drop)
    }
}

fn listing_path(prefix: &str, consistency: Consistency) -> String {
    let mut path = format!("/keys?prefix={}", encode_key(&Key::new(prefix)));
    if consistency != Consistency::Local {
        path += &format!("&consistency={}", consistency.as_str());
    }
    path
}

async fn answer<T: DeserializeOwned>(request: RequestBuilder) -> Result<T, RequestError> {
    let response = send(request).await?;
    let (status, body) = (response.status(), text(response).await?);
    match status {
        StatusCode::OK => serde_json::from_str(&body).map_err(|_| unavailable(&body)),
        StatusCode::NOT_FOUND => Err(RequestError::Unavailable(
            "it runs a program that has no route /keys".to_owned(),
        )),
        _ => Err(unavailable(&body)),
    }
}
