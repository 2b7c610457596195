//! Puts the proxy in front of servers that the user runs. Each server is one node.
//!
//! They hold the user's data. So the proxy passes on what clients send, and nothing else ever sends them a byte. `url`
//! decides which servers it may stand in front of, and `host` runs their fronts.

mod host;
mod url;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::sync::OnceCell;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::base::secrets::Secrets;
use crate::base::sync::Mutex;
use crate::hosts::engines::StartError;
use crate::hosts::proxy::Postgres;
use crate::model::wire::control::NodeAddress;
pub(crate) use url::OTHER_WAYS_OF_LIBPQ;
use url::{Refusal, ServerUrl};

const MAX_SERVERS: usize = 25;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The servers of one command. Its clusters share them.
#[derive(Clone)]
pub(crate) struct Servers(Arc<[Server]>);

struct Server {
    url: ServerUrl,
    /// The variable from which the URL came, and in which the command gets it back.
    variable: Option<String>,
    backend: OnceCell<SocketAddr>,
    passes_encryption: AtomicBool,
    /// Cancelled if, in the latest cluster, one side refused a connection that the proxy had kept unencrypted.
    refusal: Mutex<CancellationToken>,
}

/// An empty variable counts as one that is not set, as in libpq.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

impl Servers {
    /// Takes URLs, and then names of variables that hold URLs. Opens no connection.
    pub(crate) fn new(
        urls: &[String],
        names: &[String],
        is_remote_allowed: bool,
    ) -> Result<Servers, StartError> {
        if urls.len() + names.len() > MAX_SERVERS {
            return Err(StartError::invalid(
                format!("the proxy takes at most {MAX_SERVERS} servers"),
                "name fewer",
            ));
        }
        let given = urls
            .iter()
            .map(|url| Server::new(url, None, is_remote_allowed));
        let named = names.iter().map(|name| {
            let url = variable(name).ok_or_else(|| {
                let hint = format!("export {name} with the URL of your server; or start one: --engine postgres --env {name}");
                StartError::invalid(format!("the variable {name} is not set"), hint)
            })?;
            Server::new(&url, Some(name), is_remote_allowed)
        });
        given.chain(named).collect::<Result<_, _>>().map(Servers)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Names each server without its secrets: `postgresql://localhost:5432/shop (DATABASE_URL)`.
    pub(crate) fn names(&self) -> Vec<String> {
        self.0.iter().map(Server::name).collect()
    }

    pub(crate) fn secrets(&self) -> Secrets {
        let passwords = self
            .0
            .iter()
            .flat_map(|server| server.url.passwords(&variable));
        Secrets::new(passwords)
    }

    /// Returns the variables that lead a command through the fronts of `nodes`. They hold the passwords.
    pub(crate) fn variables(&self, nodes: &[NodeAddress]) -> Vec<(String, String)> {
        let through = |(server, node): (&Server, &NodeAddress)| {
            let front = ServerUrl::parse(&node.url, &|_| None).expect("the host has made this URL");
            server.url.through(front.port)
        };
        let urls: Vec<String> = self.0.iter().zip(nodes).map(through).collect();
        let named = self.0.iter().zip(&urls);
        let named = named.filter_map(|(server, url)| Some((server.variable.clone()?, url.clone())));
        named
            .chain([("CLUSTER_URLS".to_owned(), urls.join(","))])
            .collect()
    }

    /// Lets later clusters pass encryption where the latest one has met a refusal. Returns whether that is anywhere.
    pub(crate) fn accept_refusals(&self) -> bool {
        let is_new = |server: &&Server| {
            let refusal = server.refusal.lock();
            refusal.is_cancelled() && !server.passes_encryption.swap(true, Ordering::Relaxed)
        };
        self.0.iter().filter(is_new).count() > 0
    }
}

impl Server {
    fn new(
        text: &str,
        name: Option<&String>,
        is_remote_allowed: bool,
    ) -> Result<Server, StartError> {
        let source = name.map_or("the URL of --server".to_owned(), |name| {
            format!("the URL in {name}")
        });
        let url = ServerUrl::parse(text, &variable)
            .map_err(|Refusal(what, hint)| StartError::invalid(format!("{source} {what}"), hint))?;
        if !url.is_loopback() && !is_remote_allowed {
            let message = format!(
                "{source} leads to {}, which is no loopback address",
                url.host
            );
            let hint = "faults make a command repeat its writes; if that server holds only test data, add --remote";
            return Err(StartError::invalid(message, hint));
        }
        Ok(Server {
            // With `--remote`, a local port may be a tunnel, whose traffic leaves this machine.
            passes_encryption: (is_remote_allowed || url.requires_encryption(&variable)).into(),
            url,
            variable: name.cloned(),
            backend: OnceCell::new(),
            refusal: Mutex::default(),
        })
    }

    fn name(&self) -> String {
        let url = self.url.public(&self.url.host, self.url.port);
        match &self.variable {
            Some(name) => format!("{url} ({name})"),
            None => url,
        }
    }

    /// Returns how a new front treats PostgreSQL's protocol.
    fn postgres(&self) -> Postgres {
        if self.passes_encryption.load(Ordering::Relaxed) {
            return Postgres::Read;
        }
        let mut refusal = self.refusal.lock();
        *refusal = CancellationToken::new();
        Postgres::Declining(refusal.clone())
    }

    /// Returns the address at which the server listens. The first call finds it by a connection without any bytes.
    async fn backend(&self) -> Result<SocketAddr, StartError> {
        let found = self.backend.get_or_try_init(async || {
            let found = timeout(CONNECT_TIMEOUT, self.connect()).await;
            found.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()))
        });
        found.await.copied().map_err(|error| {
            let message = format!(
                "the server at {} accepts no connection: {error}",
                self.name()
            );
            StartError::failed(
                "server-down",
                message,
                "start that server, or correct the host and the port in the URL",
            )
        })
    }

    async fn connect(&self) -> std::io::Result<SocketAddr> {
        let ServerUrl { host, port, .. } = &self.url;
        let addresses: Vec<SocketAddr> = match &**host {
            "localhost" => [
                IpAddr::from(Ipv4Addr::LOCALHOST),
                Ipv6Addr::LOCALHOST.into(),
            ]
            .map(|ip| (ip, *port).into())
            .into(),
            host => lookup_host((host, *port)).await?.collect(),
        };
        let mut first_error = None;
        for address in addresses {
            match TcpStream::connect(address).await {
                Ok(_) => return Ok(address),
                Err(error) => _ = first_error.get_or_insert(error),
            }
        }
        Err(first_error.unwrap_or_else(|| std::io::ErrorKind::NotFound.into()))
    }
}
