//! The ports that a command gets in place of the user's other servers. A connection to one of them stops the command.
//!
//! Nothing accepts a connection before [`Guard::check`], so the kernel remembers even one that the command has closed
//! at once.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;

use tokio::io::unix::AsyncFd;
use tokio_util::sync::CancellationToken;

use super::ways::Way;
use super::written::Written;
use crate::base::debug_log::OrLog;
use crate::base::error_code::ErrorCode;
use crate::base::task;
use crate::base::text::join;
use crate::hosts::cluster::StartError;

/// The protocols of the engines whose data a crash test can read.
const ENGINES: [&str; 2] = ["postgres", "redis"];

#[derive(Clone, Default)]
pub(crate) struct Guard {
    ports: Vec<Port>,
    pub(crate) remedy: Remedy,
}

/// How the running command of ours can include a further server in its test.
#[derive(Clone, Copy, Default)]
pub(crate) enum Remedy {
    /// It cannot, so the user must provide a server with test data.
    #[default]
    TestData,
    FurtherProxy,
    FurtherEngine,
}

#[derive(Clone)]
struct Port {
    listener: Arc<AsyncFd<TcpListener>>,
    way: Way,
    /// The variables of `way` that the user has set.
    names: Vec<String>,
    /// The addresses that this port stands for.
    stores: Vec<Written>,
}

impl Port {
    fn is_used(&self) -> bool {
        let accepted = self.listener.get_ref().accept();
        !accepted.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }

    fn shares_server(&self, other: &Port) -> bool {
        let is_shared = |own: &Written| other.stores.iter().any(|store| own.is_same_server(store));
        self.names == other.names || self.stores.iter().any(is_shared)
    }

    fn env_options(&self) -> String {
        format!("--env {}", self.way.names().each().join(" --env "))
    }

    fn is_remote(&self) -> bool {
        self.stores
            .iter()
            .any(|store| store.local_ports().is_empty())
    }
}

impl Guard {
    #[expect(
        deprecated,
        reason = "it is unsound only for types that do not own their descriptor"
    )]
    pub(in crate::external) fn listen(
        &mut self,
        way: Way,
        names: Vec<String>,
        stores: Vec<Written>,
    ) -> std::io::Result<u16> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();

        self.ports.push(Port {
            listener: Arc::new(AsyncFd::new(listener)?),
            way,
            names,
            stores,
        });
        Ok(port)
    }

    /// Returns a token that is cancelled with `interrupted`, and at the first connection to one of the ports.
    pub(crate) fn watch(&self, interrupted: CancellationToken) -> CancellationToken {
        let stopped = interrupted.child_token();
        for Port { listener, .. } in &self.ports {
            let (listener, stopped) = (listener.clone(), stopped.clone());
            task::spawn(async move {
                listener.readable().await.or_log("wait for a connection");
                stopped.cancel();
            });
        }
        stopped
    }

    /// Fails if a command has connected to one of the ports. Call it before any other result counts.
    pub(crate) fn check(&self) -> Result<(), StartError> {
        let Some(used) = self.ports.iter().find(|port| port.is_used()) else {
            return Ok(());
        };

        // With only the variable that was used first, the next run would stop at the second.
        let of_server = Vec::from_iter(self.ports.iter().filter(|port| port.shares_server(used)));
        let names = Vec::from_iter(of_server.iter().flat_map(|port| port.names.clone()));
        let listed = names.join(" and ");
        let message = format!(
            "a command tried to connect to your own server in {listed}; we had replaced that address, so the connection did not reach it"
        );

        let keep = format!(
            "point {listed} at a server with test data, and add --keep-env {}",
            names.join(" --keep-env ")
        );
        let hint = match self.remedy.options(used, &of_server) {
            Some(options) => format!("to test with that server too, add {options}; or {keep}"),
            None => keep,
        };
        Err(StartError::failed(ErrorCode::UsersServer, message, hint))
    }
}

impl Remedy {
    /// Returns the options that include the server of `used` in the test. `of_server` are all its ports.
    fn options(self, used: &Port, of_server: &[&Port]) -> Option<String> {
        match self {
            Remedy::TestData => None,
            Remedy::FurtherProxy => {
                let options = join(of_server.iter().map(|port| port.env_options()), " ");
                let remote = if used.is_remote() { " --remote" } else { "" };
                Some(options + remote)
            }
            // The other variables follow by themselves, and so keep their own databases.
            Remedy::FurtherEngine => {
                let mut stores = of_server.iter().flat_map(|port| &port.stores);
                let store = stores.find(|store| ENGINES.contains(&&*store.protocol))?;
                Some(format!(
                    "--engine {} {}",
                    store.protocol,
                    used.env_options()
                ))
            }
        }
    }
}
