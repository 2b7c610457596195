//! Refuses the conditional headers that a route would ignore, because their sender relies on them. All of our servers
//! apply this rule.
//!
//! Browsers and caches add `If-None-Match`, `If-Modified-Since` and `If-Range` to a read by themselves. Such a read gets
//! the whole response, and never 304: the response has more than the version names, such as the role of the node, and
//! versions are used again after `time back`.

use http::{HeaderMap, Method};

/// The conditional headers that the handler of a route reads.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Honoured {
    None,
    /// `If-Match`, `If-None-Match` and `Idempotency-Key`.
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
            "if-none-match" => (
                "If-None-Match",
                is_write_of_key || (is_read && value != "*"),
            ),
            "if-modified-since" => ("If-Modified-Since", is_read),
            "if-range" => ("If-Range", is_read),
            "if-unmodified-since" => ("If-Unmodified-Since", false),
            "idempotency-key"
                if is_write_of_key && headers.get_all(name).iter().any(|other| other != value) =>
            {
                return Err("the header Idempotency-Key has several values; send one".to_owned());
            }
            "idempotency-key" => ("Idempotency-Key", is_write_of_key),
            _ => continue,
        };

        if !is_accepted {
            return Err(not_supported(name, honoured));
        }
    }
    Ok(())
}

fn not_supported(header: &str, honoured: Honoured) -> String {
    let advice = match honoured {
        Honoured::None => "leave it out",
        Honoured::OfWrite => "keys have no dates, so send an ETag in If-Match",
    };

    format!("this route does not support the header {header}; {advice}")
}
