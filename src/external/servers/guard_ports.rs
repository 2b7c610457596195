//! The ports that a command gets in place of the user's other servers. A connection to one of them stops the command.
//!
//! Nothing accepts a connection before [`Guard::check`], so the kernel remembers even one that the command has closed
//! at once.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;

use tokio::io::unix::AsyncFd;
use tokio_util::sync::CancellationToken;

use crate::base::debug_log::OrLog;
use crate::base::error_code::ErrorCode;
use crate::base::task;
use crate::hosts::cluster::StartError;

/// The ports, each with the variables that lead to it.
#[derive(Clone, Default)]
pub(crate) struct Guard(Vec<(Vec<String>, Arc<AsyncFd<TcpListener>>)>);

impl Guard {
    #[expect(
        deprecated,
        reason = "it is unsound only for types that do not own their descriptor"
    )]
    pub(in crate::external) fn listen(&mut self, names: Vec<String>) -> std::io::Result<u16> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        self.0.push((names, Arc::new(AsyncFd::new(listener)?)));
        Ok(port)
    }

    /// Returns a token that is cancelled with `interrupted`, and at the first connection to one of the ports.
    pub(crate) fn watch(&self, interrupted: CancellationToken) -> CancellationToken {
        let stopped = interrupted.child_token();
        for (_, listener) in &self.0 {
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
        let is_used = |listener: &TcpListener| {
            !listener
                .accept()
                .is_err_and(|it| it.kind() == ErrorKind::WouldBlock)
        };
        let Some((names, _)) = self.0.iter().find(|(_, it)| is_used(it.get_ref())) else {
            return Ok(());
        };
        let message = format!(
            "a command tried to connect to your own server in {}; we had replaced that address, so the connection did not reach it",
            names.join(" and ")
        );
        let hint = format!(
            "to test with that server too, add --env {}, after an --engine of that kind if you use one; or, if the command may write to your server, add --keep-env {}",
            names.join(" --env "),
            names[0]
        );
        Err(StartError::failed(ErrorCode::UsersServer, message, hint))
    }
}
