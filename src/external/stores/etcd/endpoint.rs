//! Reads the endpoints that a user gives, and suggests what to change if one does not work.

use reqwest::Url;

use super::failure::Failure;

/// Returns `scheme://host:port`. An endpoint without a scheme uses TLS if any flag for TLS is given, as in etcdctl.
pub(crate) fn url_of(endpoint: &str, has_tls_flags: bool) -> Result<String, String> {
    // This comes first, because the other error quotes the endpoint.
    let endpoint = endpoint.trim();
    if endpoint.contains('@') {
        return Err("an endpoint holds a user or a password; give them with --user".to_owned());
    }

    let usual = if has_tls_flags { "https" } else { "http" };
    let (scheme, address) = endpoint.split_once("://").unwrap_or((usual, endpoint));
    let url = if address.starts_with(':') {
        format!("{scheme}://127.0.0.1{address}")
    } else {
        format!("{scheme}://{address}")
    };

    normalize(&url).ok_or_else(|| {
        format!(
            "{endpoint:?} is not an endpoint; \
             write HOST:PORT, http://HOST:PORT or https://HOST:PORT"
        )
    })
}

/// Returns `None` unless `url` is that of an HTTP server, without a path or a query.
fn normalize(url: &str) -> Option<String> {
    let url = Url::parse(url).ok()?;
    let scheme = url.scheme();
    if !matches!(scheme, "http" | "https") || url.path() != "/" || url.query().is_some() {
        return None;
    }

    let host = url.host_str()?;
    let port = url.port_or_known_default()?;
    Some(format!("{scheme}://{host}:{port}"))
}

/// Describes a failure to attach, with advice if there is any. `url` is the endpoint, if the failure concerns one.
pub(super) fn explain(failure: &Failure, url: Option<&str>) -> String {
    let message = failure.to_string();
    let scheme = url.and_then(|url| url.split(':').next());

    match advice(&message, scheme) {
        Some(advice) => format!("{message}; {advice}"),
        None => message,
    }
}

/// Most causes arrive only as text, from rustls, from hyper, or from etcd's gateway. A miss costs only the advice.
fn advice(message: &str, scheme: Option<&str>) -> Option<&'static str> {
    let says = |text| message.contains(text);

    let advice = if says("not valid for name") {
        "use a name that the certificate lists"
    } else if says("invalid peer certificate") {
        "check --cacert"
    } else if says("corrupt message") || says("handshake eof") {
        "if it has no TLS, begin the endpoint with http://"
    } else if scheme == Some("https") && (says("fatal alert") || says("connection broke")) {
        "check --cert and --key"
    } else if scheme == Some("http") && (says("connection broke") || says("400 Bad Request")) {
        "if it has TLS, begin the endpoint with https://"
    } else if says("authentication failed") {
        "check --user and the password"
    } else if says("permission denied") {
        "this version of etcd tells its status only to users with the role root"
    } else if says("bad certificate") || says("connection error") || says("connection closed") {
        "the JSON gateway cannot reach its own member: \
         the server's certificate must also allow clientAuth"
    } else {
        return None;
    };
    Some(advice)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_read_as_etcdctl_reads_them() {
        for (endpoint, has_tls_flags, url) in [
            ("localhost:2379", false, "http://localhost:2379"),
            (" [::1]:2379", true, "https://[::1]:2379"),
            (":2379", false, "http://127.0.0.1:2379"),
            ("http://localhost:2379/", true, "http://localhost:2379"),
            ("HTTPS://localhost", false, "https://localhost:443"),
        ] {
            assert_eq!(url_of(endpoint, has_tls_flags).unwrap(), url);
        }
        for endpoint in [
            "",
            "unix://etcd:1",
            "localhost:99999",
            "localhost:1/v3",
            "http://root:secret@localhost:1",
        ] {
            assert!(!url_of(endpoint, false).unwrap_err().contains("secret"));
        }
    }
}
