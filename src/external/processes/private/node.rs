//! Starts a service in its private network, and lets the clients of this machine reach it.
//!
//! A *backend* is an address on which the service listens, inside its network. A *front* is a port of the machine, from
//! which the switch leads each connection to a backend.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::anyhow;
use tokio::time::{Instant, sleep};
use tracing::debug;

use super::Isolated;
use crate::base::task;
use crate::external::namespaces::RunningMark;
use crate::external::processes::failure::{Cause, NodeFailure};
use crate::external::processes::layout::{explain_published_port, loopback};
use crate::external::processes::node::NodeProcesses;
use crate::external::processes::recipe::CLIENT_PORT;
use crate::external::programs::Restart;
use crate::hosts::cluster::boot::reserve_port;
use crate::hosts::cluster::sockets::ReservedPort;
use crate::hosts::cluster::warnings::Warning;
use crate::model::wire::services::PublishedPort;

/// The front through which `cluster` itself observes the node, whatever the faults of clients are.
const OBSERVER: &str = "observer";
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long a program may listen only elsewhere, before we stop waiting for the port that its files name.
const OTHER_PORT_DELAY: Duration = Duration::from_secs(1);
const MAX_ATTEMPTS: u32 = 5;
const RESTART_DELAY: Duration = Duration::from_millis(300);

/// What the search for the port for clients has seen during one start, while that port was still closed.
#[derive(Default)]
pub(in crate::external::processes) struct PortSearch {
    /// Since when the program listens on any other port.
    any_port: Option<Instant>,
    /// Since when it listens on another port that the file publishes.
    published_port: Option<Instant>,
}

impl PortSearch {
    /// Whether the service has served another of its published ports for a while. Its start then counts as complete,
    /// although the port that we took for the one of its clients is closed.
    pub(in crate::external::processes) fn has_other_published_port(&self) -> bool {
        self.published_port
            .is_some_and(|since| since.elapsed() > OTHER_PORT_DELAY)
    }
}

impl NodeProcesses {
    /// Starts a node that must serve its clients, and returns once it does.
    pub(in crate::external::processes) async fn start_private(
        &mut self,
        service: &Isolated,
    ) -> Result<(), NodeFailure> {
        let environment = self.environment.clone();
        let is_boot = self.client_port.is_none();
        if is_boot {
            let awaited = environment.await_dependencies(self.position).await;
            awaited.map_err(|why| self.problem(why))?;
        }

        // A service with `restart:` may end while a peer is not ready yet, and rely on its next start.
        let may_restart = is_boot && service.program.settings.restart != Restart::No;
        let mut attempts = 1;
        let backend = loop {
            self.spawn_private(service).await?;
            environment.services.note_start(self.position);

            match self.await_port(service).await {
                Err(failure)
                    if may_restart
                        && attempts < MAX_ATTEMPTS
                        && matches!(*failure.cause, Cause::Ended(_)) =>
                {
                    self.running.clear();
                }
                found => break found?,
            }
            sleep(RESTART_DELAY * attempts).await;
            attempts += 1;
        };

        self.open_other_ports(service).await;
        let opened = self.open_client_port(service, backend).await;
        opened.map_err(|error| self.problem(format!("cannot open its ports: {error}")))?;

        environment.services.note_listening(self.position);

        // A file of routes may have a request that tells each node its peers.
        Ok(self.send_setup(backend.port()).await?)
    }

    /// Starts a service, and does not wait for its port.
    pub(in crate::external::processes) async fn start_private_service(
        &mut self,
        service: &Isolated,
    ) -> Result<(), NodeFailure> {
        self.spawn_private(service).await?;
        self.open_other_ports(service).await;
        Ok(())
    }

    /// Returns the port of a service if it listens, and then opens the way to it.
    pub(in crate::external::processes) async fn open_found_port(
        &mut self,
        service: &Isolated,
        search: &mut PortSearch,
    ) -> Option<u16> {
        let backend = self.find_backend(service, search)?;

        if self.environment.is_node(self.position)
            && let Err(error) = self.open_client_port(service, backend).await
        {
            self.environment
                .output
                .note(&self.id, &format!("cannot open its ports: {error}"));
        }
        Some(backend.port())
    }

    async fn spawn_private(&mut self, service: &Isolated) -> Result<(), NodeFailure> {
        let environment = self.environment.clone();
        let command = environment
            .container(service, self.position, self.needs_copy)
            .await;
        let command =
            command.map_err(|error| self.problem(format!("cannot make its files: {error}")))?;
        self.needs_copy = false;

        let mark = RunningMark::new(&environment.plan_file(self.position));
        let mark = mark.map_err(|error| self.problem(format!("cannot make its files: {error}")))?;

        debug!(service = %self.id, port = service.isolation.port, "the files are ready, and the service starts");
        service.networks.switch.open(self.position).await;
        let spawned = self.spawn(command, &environment.spec.recipe.processes[0]);
        let input =
            spawned.map_err(|error| self.problem(format!("cannot start a process: {error}")))?;

        self.keep_input(input, &service.program);
        self.keep_while_running(mark);
        Ok(())
    }

    fn keep_while_running(&self, mark: RunningMark) {
        let process = self.running.last().expect("it has just started");
        let exited = process.exited();

        task::spawn(async move {
            exited.await;
            drop(mark);
        });
    }

    async fn open_client_port(
        &mut self,
        service: &Isolated,
        backend: SocketAddr,
    ) -> io::Result<()> {
        debug!(service = %self.id, %backend, "the service listens for clients");
        self.client_port = Some(backend.port());
        if backend.ip().is_loopback() {
            self.environment
                .warn_about(self.position, Warning::OnlyLoopback);
        }

        if !self.fronts.contains_key(OBSERVER) {
            let outer = ReservedPort::rebind(loopback(self.private_port(CLIENT_PORT))).await?;
            let front = service.networks.switch.observe(self.position, outer)?;
            self.fronts.insert(OBSERVER.to_owned(), front);
        }

        // Each node has had its front for clients since the cluster reserved its ports.
        for name in [CLIENT_PORT, OBSERVER] {
            self.fronts[name].lead_to(backend);
            self.fronts[name].open().await?;
        }

        self.progress.open.insert(CLIENT_PORT.to_owned());
        Ok(())
    }

    /// Opens each published port but the one for the clients of a node. A port that we cannot get costs only a warning,
    /// because the nodes do not need it.
    async fn open_other_ports(&mut self, service: &Isolated) {
        // With `--port`, the ports of the file do not count.
        if !service.networks.opens_all_ports {
            return;
        }
        // The main port is one of the published ones, so a service without it publishes none.
        let Some(main_port) = service.program.published_port else {
            return;
        };

        let is_node = self.environment.is_node(self.position);
        for port in &service.program.settings.publications {
            if is_node && port.outer == main_port {
                continue;
            }
            if let Err(why) = self.open_published_port(service, *port).await {
                (self.environment.notify)(format!(
                    "the port {} is not published: {why}",
                    port.outer
                ));
            }
        }
    }

    async fn open_published_port(
        &mut self,
        service: &Isolated,
        port: PublishedPort,
    ) -> anyhow::Result<()> {
        let name = port.outer.to_string();
        if !self.fronts.contains_key(&name) {
            let reserved = reserve_port(loopback(port.outer), self.id.as_str());
            let reserved = reserved
                .map_err(|error| anyhow!("{error}; {}", explain_published_port(port.outer)))?;

            let front = service
                .networks
                .switch
                .publish(self.position, reserved, port.inner)?;
            self.fronts.insert(name.clone(), front);
        }

        self.fronts[&name].open().await?;
        Ok(())
    }

    /// Returns the address for clients once it listens.
    async fn await_port(&self, service: &Isolated) -> Result<SocketAddr, NodeFailure> {
        let began = Instant::now();
        let mut search = PortSearch::default();

        while began.elapsed() < self.environment.spec.recipe.timers.start {
            if let Some(backend) = self.find_backend(service, &mut search) {
                return Ok(backend);
            }
            if self.exit().is_some() {
                return Err(self.explain_private_end(service).await);
            }
            sleep(POLL_INTERVAL).await;
        }

        let cause = self.unreachable(service, began.elapsed());
        Err(self.program_failure(cause).await)
    }

    /// Returns the address on which the service listens for clients. That is the port that its files name. If they name
    /// none, or one that may be outdated and stays closed, it is the lowest port on which it listens.
    fn find_backend(&self, service: &Isolated, search: &mut PortSearch) -> Option<SocketAddr> {
        let backend_at = |port| service.networks.switch.backend(self.position, port);
        let port = self.client_port.or(service.isolation.port);
        if let Some(backend) = port.and_then(backend_at) {
            return Some(backend);
        }

        let mut published = service.program.settings.publications.iter();
        if published.any(|port| backend_at(port.inner).is_some()) {
            search.published_port.get_or_insert_with(Instant::now);
        }
        if self.client_port.is_some() || service.isolation.is_port_certain {
            return None;
        }

        let other = *service.networks.backends(self.position).first()?;
        let waited = search.any_port.get_or_insert_with(Instant::now).elapsed();
        (port.is_none() || waited > OTHER_PORT_DELAY).then_some(other)
    }

    pub(in crate::external::processes) fn unreachable(
        &self,
        service: &Isolated,
        waited: Duration,
    ) -> Cause {
        Cause::Unreachable {
            port: self.client_port.or(service.isolation.port),
            listeners: service.networks.switch.listeners(self.position),
            waited,
        }
    }
}
