//! Starts and stops what runs beside the steps: the concurrent clients of `clients`, and the operations with
//! `background = true`. Both need a live cluster.

use std::time::Duration;

use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::base::rng::{Rng, mix};
use crate::base::task;
use crate::base::text::format_count;
use crate::model::faults::target::Target;
use crate::model::plan::Micros;
use crate::model::wire::data::Consistency;
use crate::model::wire::outcome::Outcome;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::final_reads::strongest_read;
use crate::trials::scenario::clients::{Client, ClientsTable, Kinds, Request, Session};
use crate::trials::scenario::conditions::has_linearizable_reads_only;
use crate::trials::scenario::player::operations::describe_call;
use crate::trials::scenario::player::{Player, StepError};
use crate::trials::scenario::{Call, ExpectedOperation};

const MIN_CLIENT_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Workload {
    clients: Vec<Task<Kinds>>,
    background: Vec<Task<Outcome>>,
    /// What the clients of the whole cluster were to send. Clients of chosen nodes do not count, because their purpose
    /// is often to show that those nodes refuse them.
    requested: Kinds,
    /// What has succeeded for any client that has stopped.
    served: Kinds,
}

impl Workload {
    pub(super) fn has_clients(&self) -> bool {
        !self.clients.is_empty()
    }

    pub(super) async fn stop_clients(&mut self) {
        for client in std::mem::take(&mut self.clients) {
            self.served.add(client.stop().await);
        }
    }

    pub(super) async fn stop_background(&mut self) {
        for operation in std::mem::take(&mut self.background) {
            operation.stop().await;
        }
    }
}

/// A task that is asked to stop when it is dropped.
struct Task<T> {
    guard: DropGuard,
    handle: JoinHandle<T>,
}

impl<T> Task<T> {
    fn new(stop: CancellationToken, handle: JoinHandle<T>) -> Task<T> {
        Task {
            guard: stop.drop_guard(),
            handle,
        }
    }

    async fn stop(self) -> T {
        drop(self.guard);
        self.handle.await.expect("a client does not panic")
    }
}

impl<D: ClusterDriver> Player<'_, D> {
    /// Sends an operation, and does not wait for its answer.
    pub(super) async fn start_operation(
        &mut self,
        operation: &ExpectedOperation,
    ) -> Result<String, StepError> {
        let node = self.resolve_one(&operation.node).await?;
        let driver = self.live()?.clone();
        let call = if operation.call.is_read() && has_linearizable_reads_only(&driver) {
            Call::Read(Consistency::Linearizable)
        } else {
            operation.call.clone()
        };
        let description = describe_call(&operation.key, &call);
        let description = format!("{description} at {node}, in the background");

        let request = Request {
            process: self.processes.next(),
            node,
            key: operation.key.clone(),
            call,
        };
        let session = Session {
            driver,
            recorder: self.recorder.clone(),
            stop: CancellationToken::new(),
        };
        let stop = session.stop.clone();
        let handle = task::spawn(async move { session.execute(&request).await });
        self.workload.background.push(Task::new(stop, handle));

        Ok(description)
    }

    /// Replaces the running clients. `pause` is the mean time between two operations of a client.
    pub(super) async fn start_clients(
        &mut self,
        table: &ClientsTable,
        pause: Micros,
        within: Micros,
    ) -> Result<String, StepError> {
        self.workload.stop_clients().await;
        self.spawn_clients(table, pause).await?;

        let count = self.workload.clients.len();
        let clients = format_count(count, "concurrent client", "concurrent clients");
        let Some(operations) = table.operations else {
            return Ok(format!("{clients} from now on"));
        };

        self.finish_clients(within).await?;
        Ok(format!("{clients} sent up to {operations} operations each"))
    }

    async fn spawn_clients(
        &mut self,
        table: &ClientsTable,
        pause: Micros,
    ) -> Result<(), StepError> {
        let observed = self.observe().await?;
        let targets = match &table.node {
            Some(names) => names.0.as_slice(),
            None => &[Target::All],
        };
        let nodes = self.selectors.resolve_all(targets, &observed)?;
        if nodes.is_empty() {
            return Err("the clients have no node".to_owned().into());
        }

        let driver = self.live()?.clone();
        if table.node.is_none() && table.count > 0 {
            self.workload.requested.add(Kinds::of(table));
        }

        // A client that waits for an isolated node must come back in time for the next leader.
        let timeout = Duration::from_micros(2 * self.failover()).max(MIN_CLIENT_TIMEOUT);
        for (number, assignment) in table.assignments(&nodes).into_iter().enumerate() {
            let own_driver = driver.for_another_client(timeout);
            let stop = CancellationToken::new();
            let client = Client {
                session: Session {
                    driver: own_driver.map_err(|error| error.to_string())?,
                    recorder: self.recorder.clone(),
                    stop: stop.clone(),
                },
                processes: self.processes.clone(),
                assignment,
                reads: strongest_read(self.driver.store(), self.setup.mode),
                pause,
                rng: Rng::new(mix(self.seed ^ mix(number as u64))),
            };
            self.workload
                .clients
                .push(Task::new(stop, task::spawn(client.run())));
        }
        Ok(())
    }

    /// Waits until each client has sent its operations, and stops those that need longer than `within`.
    async fn finish_clients(&mut self, within: Micros) -> Result<(), StepError> {
        let deadline = self.node_time() + within;
        let is_running = |client: &Task<Kinds>| !client.handle.is_finished();

        while self.node_time() < deadline && self.workload.clients.iter().any(is_running) {
            self.poll().await?;
        }
        self.workload.stop_clients().await;
        Ok(())
    }

    /// Fails if the concurrent clients were never served, because their history then shows nothing. A check needs each
    /// kind of operation that they were to send.
    pub(super) fn check_clients_were_served(&self) -> Result<(), StepError> {
        let Workload {
            requested, served, ..
        } = self.workload;

        let unserved = if requested.any() && !served.any() {
            "operation"
        } else if self.is_check && requested.reads && !served.reads {
            "read"
        } else if self.is_check && requested.writes && !served.writes {
            "write"
        } else {
            return Ok(());
        };

        let why = format!("no node served any {unserved} of the concurrent clients");
        Err(StepError::unobserved(why))
    }
}
