//! Decides who may use the ports of our nodes and of the control server.
//!
//! Loopback keeps other machines out, but neither the other users of this machine nor the pages in a browser:
//!
//! | visitor | sign | unless |
//! |---|---|---|
//! | another user | the owner of the client's socket | the token, `--allow-other-users` |
//! | a foreign page | the header `Origin` | `--allow-origin` |
//! | a page whose domain now resolves to loopback (DNS rebinding) | that domain in the header `Host` | `--allow-origin` |
//!
//! A program such as curl sends no `Origin`, and names the server by its address, so it needs no option. The rules for
//! pages are those of Vite's development server (GHSA-vg6x-rcgg-rjx6).

use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use http::{HeaderMap, HeaderValue, header};

use crate::base::event::Event;
use crate::base::server::{ClientConnection, is_own_address};
use crate::base::shell::quote;
use crate::base::types::NodeId;
use crate::hosts::cluster::origin::{AllowedOrigin, Origin, host_of, ip_address, is_localhost};
use crate::os::socket_owner::{self, Owner};

/// The name under which a container of Docker Desktop reaches this machine.
const DOCKER_HOST: &str = "host.docker.internal";

/// Whom a cluster serves, besides its own user and the pages on loopback.
#[derive(Debug, Clone, Default)]
pub struct AccessRules {
    pub origins: Vec<AllowedOrigin>,
    pub allows_other_users: bool,
    /// The host names by which the nodes call each other.
    pub own_names: Vec<String>,
}

/// What the kernel has said about the client of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Visitor {
    Admitted,
    NeedsToken,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Refusal {
    OtherUser,
    /// With the origin, unless the header is malformed.
    ForeignOrigin(Option<Origin>),
    /// With the origin of a page on that host.
    ForeignHost(Option<Origin>),
}

impl Refusal {
    pub(crate) fn hint(&self) -> String {
        match self {
            Refusal::OtherUser => {
                "its owner can pass --allow-other-users to `cluster up` or `cluster node`; \
                for a cluster of your own, on free ports: cluster up --port-fallback"
                    .to_owned()
            }
            Refusal::ForeignOrigin(origin) | Refusal::ForeignHost(origin) => {
                let origin = origin.as_ref().map_or("ORIGIN".into(), Origin::to_string);
                let origin = quote(&origin);
                format!(
                    "use localhost, or pass --allow-origin {origin} to `cluster up` or `cluster node`"
                )
            }
        }
    }
}

struct ControlServer {
    address: SocketAddr,
    token: String,
}

/// Guards the ports that listen on one IP address.
pub struct AccessControl {
    rules: AccessRules,
    /// On a network, a server is open to everybody, and cannot know under which names.
    is_on_loopback: bool,
    /// It starts after the nodes, and `cluster node` has none.
    control: OnceLock<ControlServer>,
    has_reported: AtomicBool,
}

impl AccessControl {
    pub fn new(rules: AccessRules, listens_on: IpAddr) -> AccessControl {
        AccessControl {
            rules,
            is_on_loopback: listens_on.to_canonical().is_loopback(),
            control: OnceLock::new(),
            has_reported: AtomicBool::new(false),
        }
    }

    /// Admits the live page of the control server at `address`, and the clients that have its token.
    pub(crate) fn trust_control_server(&self, address: SocketAddr, token: &str) {
        let token = token.to_owned();

        self.control
            .get_or_init(|| ControlServer { address, token });
    }

    /// Asks the kernel, so call it once for each connection, and before its client can close it.
    pub(crate) fn identify(&self, client: &ClientConnection) -> Visitor {
        if !self.is_on_loopback || self.rules.allows_other_users {
            return Visitor::Admitted;
        }

        match socket_owner::of_peer(&client.stream()) {
            Owner::User(uid) if socket_owner::is_own_user(uid) => Visitor::Admitted,
            Owner::Unknown => Visitor::Admitted,
            Owner::User(_) | Owner::Nobody => Visitor::NeedsToken,
        }
    }

    pub(crate) fn check_node_request(
        &self,
        node: &NodeId,
        visitor: Visitor,
        headers: &HeaderMap,
    ) -> Result<(), Refusal> {
        self.check_user(visitor, headers)?;

        if self.rules.origins.contains(&AllowedOrigin::Any) {
            return Ok(());
        }
        if let Some(origin) = headers.get(header::ORIGIN) {
            self.check_origin(origin)?;
        }
        if self.is_on_loopback {
            self.check_host(Some(node), headers)?;
        }
        Ok(())
    }

    /// The control server sends no CORS headers, so only DNS rebinding could let a foreign page read from it.
    pub(crate) fn check_control_request(
        &self,
        visitor: Visitor,
        headers: &HeaderMap,
    ) -> Result<(), Refusal> {
        self.check_user(visitor, headers)?;
        self.check_host(None, headers)
    }

    /// A browser hides a 403 from its page, so the log must name the option. Returns that event for the first refusal
    /// only, because any site can cause refusals.
    pub(crate) fn report_once(&self, refusal: &Refusal) -> Option<Event> {
        let (Refusal::ForeignOrigin(Some(origin)) | Refusal::ForeignHost(Some(origin))) = refusal
        else {
            return None;
        };

        let is_first = !self.has_reported.swap(true, Ordering::Relaxed);
        is_first.then(|| Event::OriginRefused {
            origin: origin.to_string(),
        })
    }

    fn check_user(&self, visitor: Visitor, headers: &HeaderMap) -> Result<(), Refusal> {
        let brings_token = |control: &ControlServer| has_token(headers, &control.token);

        if visitor == Visitor::Admitted || self.control.get().is_some_and(brings_token) {
            return Ok(());
        }
        Err(Refusal::OtherUser)
    }

    fn check_origin(&self, header: &HeaderValue) -> Result<(), Refusal> {
        let origin = header.to_str().ok().and_then(parse_origin);
        let origin = origin.ok_or(Refusal::ForeignOrigin(None))?;

        let is_allowed = self.allowed_origins().any(|allowed| *allowed == origin);
        if is_allowed || origin.is_on_loopback() || self.is_live_page(&origin) {
            return Ok(());
        }
        Err(Refusal::ForeignOrigin(Some(origin)))
    }

    fn is_live_page(&self, origin: &Origin) -> bool {
        let (Some(control), Origin::Site { scheme, host, port }) = (self.control.get(), origin)
        else {
            return false;
        };
        let Some(ip) = ip_address(host) else {
            return false;
        };

        // A site on another machine can use the same port.
        let listens_on = control.address.ip();
        let is_ours = ip == listens_on || listens_on.is_unspecified() && is_own_address(ip);
        scheme == "http" && port.unwrap_or(80) == control.address.port() && is_ours
    }

    /// Any port will do, because a forwarded one (`ssh -L 8000:localhost:4000`) has another number.
    fn check_host(&self, node: Option<&NodeId>, headers: &HeaderMap) -> Result<(), Refusal> {
        let Some(header) = headers.get(header::HOST) else {
            return Ok(());
        };
        let authority = header.to_str().unwrap_or_default();
        let host = host_of(authority).ok_or(Refusal::ForeignHost(None))?;
        if ip_address(host).is_some() || is_localhost(host) {
            return Ok(());
        }

        let own_names = self.rules.own_names.iter().map(String::as_str);
        let mut names = own_names
            .chain(node.map(NodeId::as_str))
            .chain([DOCKER_HOST])
            .chain(self.allowed_origins().filter_map(Origin::host));
        if names.any(|name| name.eq_ignore_ascii_case(host)) {
            return Ok(());
        }

        let origin = parse_origin(&format!("http://{authority}"));
        Err(Refusal::ForeignHost(origin))
    }

    fn allowed_origins(&self) -> impl Iterator<Item = &Origin> {
        self.rules
            .origins
            .iter()
            .filter_map(|allowed| match allowed {
                AllowedOrigin::Any => None,
                AllowedOrigin::One(origin) => Some(origin),
            })
    }
}

/// The origin may go into the log, so it must not be longer than a real one.
fn parse_origin(text: &str) -> Option<Origin> {
    const MAX_LENGTH: usize = 300;

    if text.len() > MAX_LENGTH {
        return None;
    }
    text.parse().ok()
}

pub(crate) fn has_token(headers: &HeaderMap, token: &str) -> bool {
    let given = headers
        .get(header::AUTHORIZATION)
        .and_then(|given| given.to_str().ok()?.split_once(' '));

    // The case of a scheme does not matter (RFC 9110, §11.1).
    given.is_some_and(|(scheme, given)| {
        scheme.eq_ignore_ascii_case("Bearer")
            && is_equal_in_constant_time(given.trim_start().as_bytes(), token.as_bytes())
    })
}

/// Compares in constant time, so that the duration reveals nothing about the token.
pub(crate) fn is_equal_in_constant_time(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && a.iter().zip(b).fold(0, |all, (x, y)| all | (x ^ y)) == 0
}

#[cfg(test)]
mod tests {
    use http::HeaderName;

    use super::*;

    fn access(listens_on: &str, origins: &[&str]) -> AccessControl {
        let rules = AccessRules {
            origins: origins.iter().map(|text| text.parse().unwrap()).collect(),
            ..AccessRules::default()
        };
        AccessControl::new(rules, listens_on.parse().unwrap())
    }

    fn with(name: HeaderName, value: &str) -> HeaderMap {
        HeaderMap::from_iter([(name, value.parse().unwrap())])
    }

    fn node_serves(access: &AccessControl, name: HeaderName, value: &str) -> bool {
        let headers = with(name, value);
        let checked = access.check_node_request(&NodeId::nth(1), Visitor::Admitted, &headers);

        checked.is_ok()
    }

    fn control_serves(access: &AccessControl, host: &str) -> bool {
        let checked = access.check_control_request(Visitor::Admitted, &with(header::HOST, host));

        checked.is_ok()
    }

    #[test]
    fn name_that_a_site_can_own_is_a_foreign_host() {
        let (local, open) = (access("127.0.0.1", &[]), access("0.0.0.0", &[]));

        for host in [
            "127.0.0.1:4000",
            "192.168.1.5",
            "[::1]",
            "[::1]:4000",
            "LOCALHOST:8000",
            "app.localhost",
            "host.docker.internal:4001",
        ] {
            assert!(node_serves(&local, header::HOST, host), "{host}");
            assert!(control_serves(&local, host), "{host}");
        }
        for host in [
            "site.example:4000",
            "127.0.0.1.site.example",
            "localhost.site.example",
            "notlocalhost",
            "localhost:site.example",
            "",
        ] {
            assert!(!node_serves(&local, header::HOST, host), "{host}");
            assert!(node_serves(&open, header::HOST, host), "{host}");
            assert!(!control_serves(&local, host), "{host}");
            assert!(!control_serves(&open, host), "{host}");
        }
    }

    #[test]
    fn only_pages_on_loopback_are_served_on_any_address() {
        for access in [access("127.0.0.1", &[]), access("0.0.0.0", &[])] {
            for origin in [
                "http://localhost:3000",
                "https://app.localhost",
                "http://127.0.0.2:1",
                "http://[::1]:5173",
            ] {
                assert!(node_serves(&access, header::ORIGIN, origin), "{origin}");
            }
            for origin in [
                "null",
                "",
                "http://192.168.1.5",
                "http://localhost.site.example",
                "http://localhost@site.example",
                "http://site.example/localhost",
                "app://localhost",
            ] {
                assert!(!node_serves(&access, header::ORIGIN, origin), "{origin}");
            }
        }
    }

    #[test]
    fn live_page_is_known_by_its_address_and_its_port() {
        let exact = access("192.0.2.7", &[]);
        exact.trust_control_server("192.0.2.7:4000".parse().unwrap(), "token");
        assert!(node_serves(&exact, header::ORIGIN, "http://192.0.2.7:4000"));
        assert!(!node_serves(&exact, header::ORIGIN, "http://192.0.2.7:80"));

        let any = access("0.0.0.0", &[]);
        any.trust_control_server("0.0.0.0:4000".parse().unwrap(), "token");
        assert!(!node_serves(
            &any,
            header::ORIGIN,
            "http://203.0.113.9:4000"
        ));
    }

    #[test]
    fn star_opens_the_nodes_but_not_the_control_server() {
        let access = access("127.0.0.1", &["*"]);

        assert!(node_serves(&access, header::ORIGIN, "null"));
        assert!(node_serves(&access, header::HOST, "site.example"));
        assert!(!control_serves(&access, "site.example"));
    }
}
