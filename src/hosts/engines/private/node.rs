//! Starts a node in its private network, and leads its fronts to the port on which it serves clients.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Phase, Private, isolation, text};
use crate::hosts::cluster::sockets::ReservedPort;
use crate::hosts::cluster::warnings::Warning;
use crate::hosts::engines::failure::{Cause, NodeFailure};
use crate::hosts::engines::layout::loopback;
use crate::hosts::engines::node::NodeProcesses;
use crate::hosts::engines::recipe::CLIENT_PORT;
use crate::os::namespaces::EntryFailure;

/// The front through which `cluster` itself observes the node, whatever the faults of clients are.
const OBSERVER: &str = "observer";
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long a program may listen only elsewhere, before we take that port in place of an unpublished one.
const OTHER_PORT_DELAY: Duration = Duration::from_secs(1);
const MAX_ATTEMPTS: u32 = 5;
const RESTART_DELAY: Duration = Duration::from_millis(300);
/// What programs print when they fail to change their user or the owner of a file.
const USER_CHANGES: [&str; 11] = [
    "chown",
    "gosu",
    "initgroups",
    "runuser",
    "setgid",
    "setgroups",
    "setresuid",
    "setuid",
    "su-exec",
    "su: ",
    "setpriv",
];

impl NodeProcesses {
    pub(in crate::hosts::engines) async fn start_private(
        &mut self,
        private: &Private,
    ) -> Result<(), NodeFailure> {
        let (environment, position) = (self.environment.clone(), self.position);
        let is_boot = self.client_port.is_none();
        if is_boot {
            private.await_dependencies(position).await;
        }
        let mut attempts = 1;
        let backend = loop {
            self.spawn_private(private, is_boot && attempts == 1)
                .await?;
            let may_restart = is_boot
                && attempts < MAX_ATTEMPTS
                && isolation(&private.services[position]).restarts;
            match self.await_port(private).await {
                // Such a project may rely on its restart, because a peer is not ready yet.
                Err(failure) if may_restart && matches!(*failure.cause, Cause::Ended(_)) => {
                    self.running.clear()
                }
                found => break found?,
            }
            sleep(RESTART_DELAY * attempts).await;
            attempts += 1;
        };
        self.client_port = Some(backend.port());
        if backend.ip().is_loopback() {
            environment.warn(Warning::OnlyLoopback);
        }
        let opened = self.open_private_fronts(private, backend).await;
        opened.map_err(|error| self.problem(format!("cannot open its ports: {error}")))?;
        private.reach(position, Phase::Listening);
        Ok(self.send_setup(backend.port()).await?)
    }

    async fn spawn_private(&mut self, private: &Private, is_boot: bool) -> Result<(), NodeFailure> {
        let (environment, position) = (self.environment.clone(), self.position);
        let command = environment.container(private, position, is_boot).await;
        let command =
            command.map_err(|error| self.problem(format!("cannot make its files: {error}")))?;
        private.switch.open(position).await;
        let spawned = self.spawn(command, &environment.spec.recipe.processes[0]);
        spawned.map_err(|error| self.problem(format!("cannot start a process: {error}")))?;
        private.reach(position, Phase::Started);
        Ok(())
    }

    async fn open_private_fronts(
        &mut self,
        private: &Private,
        backend: SocketAddr,
    ) -> io::Result<()> {
        let position = self.position;
        if !self.fronts.contains_key(OBSERVER) {
            let outer = ReservedPort::rebind(loopback(self.private_port(CLIENT_PORT))).await?;
            self.fronts.insert(
                OBSERVER.to_owned(),
                private.switch.publish(position, outer, 0, false)?,
            );
            // With `--port`, the ports of the file do not count.
            let own = private.services[position].published_port;
            let others = own
                .map(|own| self.environment.publish(private, position, Some(own)))
                .unwrap_or_default();
            self.fronts.extend(
                others
                    .into_iter()
                    .map(|front| (front.address().to_string(), front)),
            );
        }
        for name in [CLIENT_PORT, OBSERVER] {
            self.fronts[name].lead_to(backend);
        }
        for front in self.fronts.values() {
            front.open().await?;
        }
        self.progress.open.insert(CLIENT_PORT.to_owned());
        Ok(())
    }

    /// Returns the address for clients once it listens.
    async fn await_port(&self, private: &Private) -> Result<SocketAddr, NodeFailure> {
        let (isolation, position) = (isolation(&private.services[self.position]), self.position);
        let port = self.client_port.or(isolation.port);
        let is_certain = self.client_port.is_some() || isolation.is_port_certain;
        let (began, limit) = (Instant::now(), self.environment.spec.recipe.timers.start);
        let mut first_port = None;
        while began.elapsed() < limit {
            if let Some(backend) = port.and_then(|port| private.switch.backend(position, port)) {
                return Ok(backend);
            }
            if self.exit().is_some() {
                return Err(self.early_end(private).await);
            }
            if !is_certain && let Some(&other) = private.backends(position).first() {
                let waited = first_port.get_or_insert_with(Instant::now).elapsed();
                if port.is_none() || waited > OTHER_PORT_DELAY {
                    return Ok(other);
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        let cause = Cause::Unreachable {
            port,
            listeners: private.switch.listeners(position),
            waited: began.elapsed(),
        };
        Err(self.program_failure(cause).await)
    }

    async fn early_end(&self, private: &Private) -> NodeFailure {
        let service = &private.services[self.position];
        match EntryFailure::read(&self.environment.plan_file(self.position)) {
            Some(EntryFailure::Program(code)) => {
                let place = format!(
                    "{} in {}",
                    text(&service.command[0]),
                    service.directory.display()
                );
                self.failure(Cause::CannotStart(
                    place,
                    io::Error::from_raw_os_error(code),
                ))
            }
            Some(EntryFailure::Namespaces(why)) => self.problem(why),
            None => {
                let mut failure = self.check_running(None).await.expect_err("it has ended");
                let output = failure
                    .output
                    .iter()
                    .flatten()
                    .map(|line| line.to_lowercase());
                if output
                    .into_iter()
                    .any(|line| USER_CHANGES.iter().any(|it| line.contains(it)))
                {
                    *failure.cause = Cause::ChangesUser;
                }
                failure
            }
        }
    }
}
