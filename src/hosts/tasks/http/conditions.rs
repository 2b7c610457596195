//! Refuses the conditional headers that a route would ignore, because their sender relies on them. All of our servers
//! apply this rule.
//!
//! Browsers and caches add `If-None-Match`, `If-Modified-Since` and `If-Range` to a read by themselves. Such a read gets
//! the whole response, and never 304: the response has more than the version names, such as the role of the node, and
//! versions are used again after `time back`.

use http::{HeaderMap, HeaderValue, Method};

use crate::hosts::tasks::http::preconditions::split_etags;
use crate::model::wire::siblings::CONTEXT_HEADER;

/// The conditional headers that the handler of a route reads.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Honoured {
    None,
    /// `If-Match`, `If-None-Match`, `Idempotency-Key` and `X-Cluster-Context`. A mode may still refuse them.
    OfWrite,
}

/// Returns why the request must be refused.
pub(crate) fn check(
    method: &Method,
    headers: &HeaderMap,
    honoured: Honoured,
) -> Result<(), String> {
    let is_read = method.is_safe();
    let is_write_of_key = honoured == Honoured::OfWrite;

    // Each PUT comes here. It has few headers, so one pass is faster than a lookup of each name.
    for (name, value) in headers {
        let (name, is_accepted) = match name.as_str() {
            "if-match" => ("If-Match", is_write_of_key),
            "if-none-match" if is_write_of_key && !is_star_or_tags(value) => {
                return Err(
                    "the header If-None-Match takes either * or a list of ETags in quotes"
                        .to_owned(),
                );
            }
            "if-none-match" => (
                "If-None-Match",
                is_write_of_key || (is_read && value != "*"),
            ),
            "if-modified-since" => ("If-Modified-Since", is_read),
            "if-range" => ("If-Range", is_read),
            // RFC 9110 §14.5: a server that ignored it would store the part as the whole value.
            "content-range" if !is_read => {
                return Err(
                    "the header Content-Range is not supported; send the whole body".to_owned(),
                );
            }
            // RFC 9110 §13.1.4: `If-Match` takes its place. Alone, it would leave the write unconditional.
            "if-unmodified-since" => (
                "If-Unmodified-Since",
                is_write_of_key && headers.contains_key("if-match"),
            ),
            "idempotency-key"
                if is_write_of_key && headers.get_all(name).iter().any(|other| other != value) =>
            {
                return Err("the header Idempotency-Key has several values; send one".to_owned());
            }
            "idempotency-key" => ("Idempotency-Key", is_write_of_key || is_read),
            CONTEXT_HEADER => ("X-Cluster-Context", is_write_of_key),
            _ => continue,
        };

        if !is_accepted {
            return Err(not_supported(name, honoured));
        }
    }
    Ok(())
}

/// An empty list, a star in a list or in quotes, and a malformed tag match nothing. They would make the write
/// unconditional.
fn is_star_or_tags(value: &HeaderValue) -> bool {
    let text = String::from_utf8_lossy(value.as_bytes());
    let tags = Vec::from_iter(split_etags(&text).filter(|tag| !tag.is_empty()));

    text == "*" || (!tags.is_empty() && tags.into_iter().all(is_tag))
}

/// RFC 9110 §8.8.3.
fn is_tag(tag: &str) -> bool {
    let tag = tag.strip_prefix("W/").unwrap_or(tag);
    let Some(opaque) = tag.strip_circumfix('"', '"') else {
        return false;
    };

    opaque != "*" && !opaque.contains(['"', ' ', '\t'])
}

fn not_supported(header: &str, honoured: Honoured) -> String {
    let advice = match honoured {
        Honoured::None => "leave it out",
        Honoured::OfWrite => "keys have no dates, so send an ETag in If-Match",
    };

    format!("this route does not support the header {header}; {advice}")
}
