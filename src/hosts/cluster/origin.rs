//! The origin of a web page (RFC 6454), as the header `Origin` and `--allow-origin` give it.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use reqwest::Url;

/// The origin of a local file, and of a sandboxed frame of any site.
const OPAQUE: &str = "null";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    Opaque,
    Site {
        scheme: String,
        /// In lower case. An IPv6 address has its brackets.
        host: String,
        /// `None` for the default port of the scheme.
        port: Option<u16>,
    },
}

impl Origin {
    pub(super) fn host(&self) -> Option<&str> {
        match self {
            Origin::Opaque => None,
            Origin::Site { host, .. } => Some(host),
        }
    }

    pub(super) fn is_on_loopback(&self) -> bool {
        let Origin::Site { scheme, host, .. } = self else {
            return false;
        };

        let is_web = scheme == "http" || scheme == "https";
        let is_loopback = ip_address(host).is_some_and(|ip| ip.is_loopback());
        is_web && (is_loopback || is_localhost(host))
    }
}

impl FromStr for Origin {
    type Err = InvalidOrigin;

    fn from_str(text: &str) -> Result<Origin, InvalidOrigin> {
        if text == OPAQUE {
            return Ok(Origin::Opaque);
        }

        let url = Url::parse(text).map_err(|_| InvalidOrigin::NoUrl)?;
        let host = url.host_str().ok_or(InvalidOrigin::NoUrl)?;
        if host.contains('*') {
            return Err(InvalidOrigin::Wildcard);
        }

        let origin = Origin::Site {
            scheme: url.scheme().to_owned(),
            host: host.to_ascii_lowercase(),
            port: url.port(),
        };

        // A browser never sends the rest, so it could not restrict anything.
        let has_path = !matches!(url.path(), "" | "/");
        let has_user = !url.username().is_empty() || url.password().is_some();
        if has_path || has_user || url.query().is_some() || url.fragment().is_some() {
            return Err(InvalidOrigin::Page(origin));
        }
        Ok(origin)
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Origin::Site { scheme, host, port } = self else {
            return f.write_str(OPAQUE);
        };

        write!(f, "{scheme}://{host}")?;
        port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

#[derive(Debug, thiserror::Error)]
pub enum InvalidOrigin {
    #[error(
        "write a scheme and a host, such as https://example.org; null for local files; or '*' in quotes for every site"
    )]
    NoUrl,
    #[error("an origin has no wildcard; name each site, or write '*' for every site")]
    Wildcard,
    #[error("an origin stands for all pages of a site; write {0}")]
    Page(Origin),
}

/// A value of `--allow-origin`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AllowedOrigin {
    Any,
    One(Origin),
}

impl FromStr for AllowedOrigin {
    type Err = InvalidOrigin;

    fn from_str(text: &str) -> Result<AllowedOrigin, InvalidOrigin> {
        match text.trim() {
            "*" => Ok(AllowedOrigin::Any),
            origin => origin.parse().map(AllowedOrigin::One),
        }
    }
}

/// Returns the address, if the host of a URL is one.
pub(super) fn ip_address(host: &str) -> Option<IpAddr> {
    let unbracketed = host
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'));

    unbracketed.unwrap_or(host).parse().ok()
}

/// Browsers resolve these names to loopback themselves (RFC 6761, §6.3), so no site can own one.
pub(super) fn is_localhost(host: &str) -> bool {
    let last_label = host.rsplit('.').next().unwrap_or(host);

    last_label.eq_ignore_ascii_case("localhost")
}

/// Returns the host of `host:port` or of `host`; `None` if the port is no number.
pub(crate) fn host_of(authority: &str) -> Option<&str> {
    match authority.rsplit_once(':') {
        Some((host, port)) if !authority.ends_with(']') => port.parse::<u16>().ok().map(|_| host),
        _ => Some(authority),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origin_is_written_as_a_browser_sends_it() {
        for (typed, sent) in [
            ("HTTPS://Example.org:443/", "https://example.org"),
            ("http://[::1]:3000", "http://[::1]:3000"),
            ("chrome-extension://abc", "chrome-extension://abc"),
            ("null", "null"),
        ] {
            assert_eq!(typed.parse::<Origin>().unwrap().to_string(), sent);
        }
    }

    #[test]
    fn text_that_no_browser_sends_is_refused() {
        for text in [
            "",
            "example.org",
            "localhost:3000",
            "file:///index.html",
            "https://*.example.org",
            "https://example.org/app",
            "http://localhost@example.org",
        ] {
            assert!(text.parse::<AllowedOrigin>().is_err(), "{text}");
        }
    }
}
