//! Warns of query parameters without effect. They are no error, since clients add some to bypass caches. But a
//! misspelled `consistency` gives a weaker read than the client expects.

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::response::Response;
use http::{HeaderValue, Method};

use crate::base::query;

const WARNING_HEADER: &str = "x-cluster-warning";

/// The longest quoted part of a parameter, in characters.
const MAX_QUOTED: usize = 80;

/// Returns a warning about the first parameter that the route ignores: an unknown one, or a repeated one.
pub(crate) fn warning(request: &Request) -> Option<String> {
    let (query, path) = (request.uri().query()?, request.uri().path());
    let (known, advice): (&[&str], _) = match *request.method() {
        Method::GET | Method::HEAD if path == "/status" => (&["keys"], "this route takes keys=no"),
        Method::GET | Method::HEAD if path.starts_with("/key/") => (
            &["consistency"],
            "a read takes one consistency=local (the default), leader or linearizable",
        ),
        Method::GET | Method::HEAD if path == "/keys" => (
            &["prefix", "after", "limit", "values", "consistency"],
            "this route takes prefix, after, limit, values and consistency",
        ),
        Method::PUT | Method::DELETE if path.starts_with("/key/") => {
            (&[], "a write takes no parameters")
        }
        _ => return None,
    };

    // Each known name may occur once.
    let mut unused = known.to_vec();
    let ignored = query::parameters(query).find(|parameter| {
        let position = unused.iter().position(|name| *name == parameter.name);
        let (Some(position), Some(_)) = (position, parameter.encoded_value()) else {
            return true;
        };

        unused.remove(position);
        false
    })?;

    let ignored: String = ignored.text.escape_default().take(MAX_QUOTED).collect();
    Some(format!("the parameter '{ignored}' is ignored: {advice}"))
}

/// Adds `warning` as a header, and as the last field of the body, where a user of `curl` sees it.
pub(crate) async fn with_warning(response: Response, warning: &str) -> Response {
    let (mut head, body) = response.into_parts();
    let header = HeaderValue::from_str(warning).expect("the warning is printable ASCII");
    head.headers.insert(WARNING_HEADER, header);
    let body = to_bytes(body, usize::MAX)
        .await
        .expect("the body is in memory");
    // The body is not parsed, so that the value keeps its text.
    let field = format!(",\"warning\":{}}}", serde_json::Value::from(warning));
    let body = match body.strip_suffix(b"}") {
        Some(fields) => Body::from([fields, field.as_bytes()].concat()),
        None => Body::from(body),
    };
    Response::from_parts(head, body)
}
