//! One server of the user, and what the proxy learns about it: where it listens, and whether it needs encryption.
//!
//! The proxy can read PostgreSQL's protocol only without encryption. So it declines a client's request for TLS, until
//! the client or the server refuses to go on like that. Later clusters then pass encrypted connections unread.
//!
//! If the server requires TLS, the first connection therefore fails. A sweep repeats that run, but under `up` and
//! `chaos` the client sees the error. With `--remote`, the proxy always passes TLS on. It never changes `sslmode`.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::sync::OnceCell;
use tokio::time::timeout;

use super::address::Address;
use super::variables::source;
use super::{Environment, Names};
use crate::base::error_code::ErrorCode;
use crate::base::sync::Mutex;
use crate::external::stores::postgres::protocol::Postgres;
use crate::hosts::cluster::StartError;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Server {
    pub(super) address: Address,
    /// The variables from which the address came, and in which the command gets it back. `None` for `--server`.
    pub(super) names: Option<Names>,
    backend: OnceCell<SocketAddr>,
    passes_encryption: AtomicBool,
    /// How the latest cluster has treated PostgreSQL's protocol.
    postgres: Mutex<Postgres>,
}

impl Server {
    pub(super) fn new(
        address: Address,
        names: Option<Names>,
        environment: &Environment,
        is_remote_allowed: bool,
    ) -> Result<Server, StartError> {
        if !address.is_loopback() && !is_remote_allowed {
            let message = format!(
                "{} leads to {}, which is no loopback address",
                source(names.as_ref()),
                address.host
            );
            let hint = "faults make a command repeat its writes; \
                        if that server holds only test data, add --remote";
            return Err(StartError::invalid(message, hint));
        }

        let requires_encryption = address.requires_encryption(&|name| environment.get(name));
        Ok(Server {
            // With `--remote`, a local port may be a tunnel, whose traffic leaves this machine.
            passes_encryption: AtomicBool::new(is_remote_allowed || requires_encryption),
            address,
            names,
            backend: OnceCell::new(),
            postgres: Mutex::default(),
        })
    }

    /// Names the server without its secrets: `postgresql://localhost:5432/shop (DATABASE_URL)`.
    pub(super) fn name(&self) -> String {
        let url = self.address.public(&self.address.host, self.address.port);
        match &self.names {
            Some(names) => format!("{url} ({names})"),
            None => url,
        }
    }

    /// Decides how a new front treats PostgreSQL's protocol, and keeps the result for [`Server::accept_refusal`].
    pub(super) fn begin_postgres(&self) -> Postgres {
        let mut postgres = self.postgres.lock();
        *postgres = if self.passes_encryption.load(Ordering::Relaxed) {
            Postgres::Read
        } else {
            Postgres::Declining(Arc::default())
        };
        postgres.clone()
    }

    /// Lets later clusters pass encryption, if a connection without it was refused. Returns whether that is a change.
    pub(super) fn accept_refusal(&self) -> bool {
        let is_refused = matches!(&*self.postgres.lock(), Postgres::Declining(declining) if declining.is_refused());
        if !is_refused {
            return false;
        }

        let passed_already = self.passes_encryption.swap(true, Ordering::Relaxed);
        !passed_already
    }

    /// Returns the address at which the server listens. The first call finds it by a connection without any bytes.
    pub(super) async fn backend(&self) -> Result<SocketAddr, StartError> {
        let found = self.backend.get_or_try_init(async || {
            let connected = timeout(CONNECT_TIMEOUT, self.connect()).await;
            connected.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))
        });

        found.await.copied().map_err(|error| {
            let name = self.name();
            let message = format!("the server at {name} accepts no connection: {error}");
            let hint = "start that server, or correct its host and its port";
            StartError::failed(ErrorCode::ServerDown, message, hint)
        })
    }

    /// Returns what [`Server::backend`] has found.
    pub(super) fn known_backend(&self) -> Option<SocketAddr> {
        self.backend.get().copied()
    }

    /// Returns the first address of the host that accepts a connection, or else the first error.
    async fn connect(&self) -> io::Result<SocketAddr> {
        let mut first_error = None;
        for address in self.resolve().await? {
            match TcpStream::connect(address).await {
                Ok(_) => return Ok(address),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or_else(|| ErrorKind::NotFound.into()))
    }

    /// `localhost` counts as a loopback address, so the resolver has no say in what it means.
    async fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        let port = self.address.port;
        match &*self.address.host {
            "localhost" => Ok(vec![
                (Ipv4Addr::LOCALHOST, port).into(),
                (Ipv6Addr::LOCALHOST, port).into(),
            ]),
            host => Ok(lookup_host((host, port)).await?.collect()),
        }
    }
}
