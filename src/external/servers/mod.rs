//! Puts the proxy in front of servers that the user runs. Each server is one node.
//!
//! They hold the user's data. So the proxy passes on what clients send, and nothing else ever sends them a byte.
//! `environment` has the user's variables, and `names` says which of them make one server. `address` decides which
//! servers the proxy may stand in front of, and `host` runs their fronts.
//!
//! If we start the servers instead, `external/guard.rs` keeps the command away from those of the user. `ways` finds the variables that
//! lead to them, and `written` changes their values.

mod address;
mod environment;
mod host;
mod keywords;
mod names;
#[cfg(test)]
mod tests;
mod url;
mod variables;
pub(super) mod ways;
pub(crate) mod written;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::sync::OnceCell;
use tokio::time::timeout;

use crate::base::error_code::ErrorCode;
use crate::base::secrets::Secrets;
use crate::base::sync::Mutex;
use crate::external::stores::postgres::protocol::Postgres;
use crate::hosts::cluster::StartError;
use crate::model::wire::control::NodeAddress;
use address::{Address, Parts};
pub(crate) use environment::Environment;
pub(crate) use names::Names;
use variables::{read_address, refused, source};

const MAX_SERVERS: usize = 25;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The servers of one command. Its clusters share them.
#[derive(Clone)]
pub(crate) struct Servers {
    all: Arc<[Server]>,
    pub(crate) secrets: Secrets,
}

struct Server {
    address: Address,
    /// The variables from which the address came, and in which the command gets it back.
    names: Option<Names>,
    backend: OnceCell<SocketAddr>,
    passes_encryption: AtomicBool,
    /// How the latest cluster has treated PostgreSQL's protocol.
    postgres: Mutex<Postgres>,
}

/// Masks the secrets of each address in `text`, which is one address or the flags of a command.
pub(crate) fn mask_addresses(text: &str) -> String {
    let (mut secrets, words) = (Secrets::default(), shlex::split(text).unwrap_or_default());
    for word in words.iter().map(String::as_str).chain([text]) {
        if let Ok(parts) = Parts::read(word.trim_start_matches("--server="))
            && !parts.host.is_empty()
        {
            parts.add_secrets(&mut secrets);
        }
    }
    secrets.mask(text)
}

impl Servers {
    /// Takes addresses, and then names of variables that hold addresses. Opens no connection.
    pub(crate) fn new(
        urls: &[String],
        names: &[String],
        environment: &Environment,
        is_remote_allowed: bool,
    ) -> Result<Servers, StartError> {
        let groups = Names::group(names);
        if urls.len() + groups.len() > MAX_SERVERS {
            return Err(StartError::invalid(
                format!("the proxy takes at most {MAX_SERVERS} servers"),
                "name fewer",
            ));
        }
        let variable = |name: &str| environment.get(name);
        let given = urls.iter().map(|url| {
            let address = Address::parse(url, &variable).map_err(|why| refused(None, why));
            (None, address)
        });
        let named = groups
            .iter()
            .map(|names| (Some(names), read_address(names, environment)));
        let (mut all, mut secrets) = (Vec::new(), environment.secrets.clone());
        for (names, address) in given.chain(named) {
            let server = Server::new(address?, names, environment, is_remote_allowed)?;
            server.address.add_secrets(&mut secrets);
            all.push(server);
        }
        Ok(Servers {
            all: all.into(),
            secrets,
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    /// Names each server without its secrets: `postgresql://localhost:5432/shop (DATABASE_URL)`.
    pub(crate) fn names(&self) -> Vec<String> {
        self.all.iter().map(Server::name).collect()
    }

    /// Returns the variables that lead a command through the fronts of `nodes`. They hold the passwords.
    pub(crate) fn variables(&self, nodes: &[NodeAddress]) -> Vec<(String, String)> {
        let (mut variables, mut urls) = (Vec::new(), Vec::new());
        for (Server { address, names, .. }, node) in self.all.iter().zip(nodes) {
            let front = Address::parse(&node.url, &|_| None).expect("the host has made this URL");
            let url = address.through(front.port);
            match names.clone() {
                Some(Names::Whole(name)) => variables.push((name, url.clone())),
                Some(Names::Pair { host, port }) => variables.extend([
                    (host, address.front_host().to_owned()),
                    (port, front.port.to_string()),
                ]),
                None => {}
            }
            urls.push(url);
        }
        variables.push(("CLUSTER_URLS".to_owned(), urls.join(",")));
        variables
    }

    /// Returns the variables that hold the address of a server, and reach the command unchanged.
    pub(crate) fn unchanged_ways(
        &self,
        named: &[String],
        environment: &Environment,
    ) -> Vec<String> {
        let is_way = |value: &str| {
            let other = Address::parse(value, &|_| None)
                .ok()
                .filter(|it| it.is_loopback());
            let mut own = self.all.iter().map(|server| &server.address);
            other.is_some_and(|other| own.any(|it| it.is_loopback() && it.port == other.port))
        };
        let replaced = Vec::from_iter(named.iter().map(|name| (name.clone(), "0".to_owned())));
        let all = environment
            .added_with(&replaced)
            .into_iter()
            .chain(environment.own.clone());
        let ways = all.filter(|(name, value)| !named.contains(name) && is_way(value));
        ways.map(|(name, _)| name).collect()
    }

    /// Lets later clusters pass encryption where the latest one has met a refusal. Returns whether that is anywhere.
    pub(crate) fn accept_refusals(&self) -> bool {
        let is_new = |server: &&Server| {
            matches!(&*server.postgres.lock(), Postgres::Declining(it) if it.is_refused())
                && !server.passes_encryption.swap(true, Ordering::Relaxed)
        };
        self.all.iter().filter(is_new).count() > 0
    }
}

impl Server {
    fn new(
        address: Address,
        names: Option<&Names>,
        environment: &Environment,
        is_remote_allowed: bool,
    ) -> Result<Server, StartError> {
        if !address.is_loopback() && !is_remote_allowed {
            let message = format!(
                "{} leads to {}, which is no loopback address",
                source(names),
                address.host
            );
            let hint = "faults make a command repeat its writes; if that server holds only test data, add --remote";
            return Err(StartError::invalid(message, hint));
        }
        let is_required = address.requires_encryption(&|name| environment.get(name));
        Ok(Server {
            // With `--remote`, a local port may be a tunnel, whose traffic leaves this machine.
            passes_encryption: (is_remote_allowed || is_required).into(),
            address,
            names: names.cloned(),
            backend: OnceCell::new(),
            postgres: Mutex::default(),
        })
    }

    fn name(&self) -> String {
        let url = self.address.public(&self.address.host, self.address.port);
        match &self.names {
            Some(names) => format!("{url} ({names})"),
            None => url,
        }
    }

    /// Returns how a new front treats PostgreSQL's protocol.
    fn postgres(&self) -> Postgres {
        let mut postgres = self.postgres.lock();
        *postgres = match self.passes_encryption.load(Ordering::Relaxed) {
            true => Postgres::Read,
            false => Postgres::Declining(Arc::default()),
        };
        postgres.clone()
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
                ErrorCode::ServerDown,
                message,
                "start that server, or correct its host and its port",
            )
        })
    }

    async fn connect(&self) -> std::io::Result<SocketAddr> {
        let Address { host, port, .. } = &self.address;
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
