//! Checks the parameters and the conditional headers of a client's request to a node.
//!
//! An unknown parameter is no error, since clients add some to bypass caches, and the course chapter's nodes ignore
//! them. But a misspelled `consistency` gives a weaker read than the client expects, so the response has a warning. A
//! known parameter is honoured or refused.

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::response::Response;
use http::{HeaderValue, Method, StatusCode};

use crate::base::query;
use crate::hosts::tasks::http::conditions::{self, Honoured};
use crate::hosts::tasks::http::response;

const WARNING_HEADER: &str = "x-cluster-warning";

/// The longest quoted part of a parameter, in characters.
const MAX_QUOTED: usize = 80;

/// The input that a route takes.
struct Route {
    parameters: &'static [&'static str],
    /// Describes the parameters.
    advice: &'static str,
    conditions: Honoured,
}

impl Route {
    /// Returns `None` for an unknown route, and for those of other nodes.
    fn of(request: &Request) -> Option<Route> {
        let path = request.uri().path();
        let read = |parameters, advice| Route {
            parameters,
            advice,
            conditions: Honoured::None,
        };

        Some(match *request.method() {
            Method::PUT | Method::DELETE if path.starts_with("/key/") => Route {
                parameters: &[],
                advice: "a write takes no parameters",
                conditions: Honoured::OfWrite,
            },
            Method::GET | Method::HEAD => match path {
                _ if path.starts_with("/key/") => read(
                    &["consistency"],
                    "a read takes one consistency=local (the default), leader or linearizable",
                ),
                "/status" => read(&["keys"], "this route takes keys=no"),
                "/keys" => read(
                    &["prefix", "after", "limit", "values", "consistency"],
                    "this route takes prefix, after, limit, values and consistency",
                ),
                "/openapi.json" => read(&[], "this route takes no parameters"),
                _ => return None,
            },
            _ => return None,
        })
    }

    /// The handler checks the values of the parameters other than `keys`.
    fn check_parameters(&self, text: &str) -> Result<(), String> {
        let known =
            query::parameters(text).filter(|parameter| self.parameters.contains(&&*parameter.name));

        for parameter in known {
            let name = &*parameter.name;
            let why = match parameter.encoded_value() {
                None => "it has no value",
                value if value != query::encoded(Some(text), name) => "it has several values",
                Some(_) if name == "keys" && !["yes", "no"].contains(&&*parameter.value) => {
                    "it is yes or no"
                }
                Some(_) => continue,
            };
            return Err(format!("Invalid {name}: {why}"));
        }
        Ok(())
    }
}

/// Returns the response to a request with a known parameter or a conditional header that would have no effect.
pub(crate) fn refusal(request: &Request) -> Option<Response> {
    let route = Route::of(request)?;

    let mut checked = conditions::check(request.method(), request.headers(), route.conditions);
    if let Some(query) = request.uri().query() {
        checked = checked.and_then(|()| route.check_parameters(query));
    }

    let why = checked.err()?;
    Some(response::error(StatusCode::BAD_REQUEST, &why))
}

/// Returns a warning about the first parameter that the route does not know.
pub(crate) fn warning(request: &Request) -> Option<String> {
    let query = request.uri().query()?;
    let Route {
        parameters, advice, ..
    } = Route::of(request)?;

    let ignored =
        query::parameters(query).find(|parameter| !parameters.contains(&&*parameter.name))?;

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
