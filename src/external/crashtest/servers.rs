//! Gives each run servers that have the data which `--before` has left.
//!
//! PostgreSQL and Redis can go back to saved data. So `--before` runs once, on servers of its own, and each job then uses
//! one copy of those again and again. Any other subject starts anew for each run, and `--before` runs each time.

use std::cell::{Cell, RefCell};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use tokio::io::AsyncReadExt;
use tokio_util::sync::CancellationToken;

use super::Setup;
use super::comparison::{State, lines};
use crate::base::error_code::ErrorCode;
use crate::base::task::join_few;
use crate::client::registry::StateFile;
use crate::external::launch::{Launch, Nodes};
use crate::external::points::command::Running;
use crate::external::points::run::RunError;
use crate::external::stores::contents::{Contents, ContentsError, Saved, Table};
use crate::external::stores::known;
use crate::model::wire::triggers::Protocol;
use crate::os::process::Guardian;
use crate::trials::harness::temporary_cluster::TemporaryCluster;

const MAX_STATE_BYTES: u64 = 64 << 20;
const LOOPBACK: &str = "127.0.0.1:";

/// One engine or program that the command uses.
#[derive(Clone)]
pub(crate) struct UsedStore {
    pub(crate) launch: Launch,
    pub(crate) protocol: Protocol,
    /// Whether we can read and restore its data.
    pub(crate) has_contents: bool,
    saved: Saved,
}

impl UsedStore {
    pub(crate) fn new(mut launch: Launch) -> UsedStore {
        let protocol = launch.protocol();
        let plain = match (&mut launch.nodes, launch.options.nodes) {
            (Nodes::Processes(spec), None | Some(1)) => spec.make_plain_database(),
            _ => None,
        };
        UsedStore {
            launch,
            protocol,
            has_contents: plain.is_some(),
            saved: Saved::default(),
        }
    }

    pub(crate) fn name(&self) -> &str {
        self.launch
            .engine()
            .map_or("the cluster", |it| &it.recipe.name)
    }
}

impl From<ContentsError> for RunError {
    fn from(error: ContentsError) -> RunError {
        match error {
            ContentsError::TooLarge => RunError::failed(
                ErrorCode::TooLarge,
                error.to_string(),
                "let --before create less data, or choose tables and keys with --only",
            ),
            ContentsError::Server(_) => {
                RunError::new(ErrorCode::ServerFailed, error.to_string(), None)
            }
        }
    }
}

/// A port to which the command may connect.
pub(super) struct Node {
    /// The position of its subject.
    pub(super) subject: usize,
    pub(super) address: SocketAddr,
}

/// One running copy of each subject.
#[derive(Default)]
pub(super) struct ServerSet {
    clusters: Vec<TemporaryCluster>,
    pub(super) databases: Vec<Option<Box<dyn Contents>>>,
    pub(super) nodes: Vec<Node>,
    /// When they last got the data of the start.
    reset_at: Option<SystemTime>,
}

/// Returns the parts of a node's URL before and after its address, and the address.
fn split(url: &str) -> Option<(&str, SocketAddr, &str)> {
    let (before, rest) = url.split_once(LOOPBACK)?;
    let (port, after) = rest.split_at(
        rest.find(|c: char| !c.is_ascii_digit())
            .unwrap_or(rest.len()),
    );
    Some((
        before,
        (Ipv4Addr::LOCALHOST, port.parse().ok()?).into(),
        after,
    ))
}

impl ServerSet {
    async fn add(&mut self, subject: &UsedStore, setup: &Setup<'_>) -> Result<(), RunError> {
        self.clusters
            .push((setup.boot)(subject.launch.clone()).await?);
        let (position, mut database) = (self.databases.len(), None);
        for node in &self.clusters[position].state.nodes {
            let foreign = || {
                RunError::failed(
                    ErrorCode::Unsupported,
                    format!("{} does not listen on 127.0.0.1", node.id),
                    "leave out --host",
                )
            };
            let (_, mut address, _) = split(&node.url).ok_or_else(foreign)?;
            if subject.has_contents {
                database = known::contents(subject.protocol, address).await?;
                address = database.as_ref().map_or(address, |it| it.address());
            }
            self.nodes.push(Node {
                subject: position,
                address,
            });
        }
        self.databases.push(database);
        Ok(())
    }

    /// Describes the clusters for a command that finds their nodes at `addresses`.
    pub(super) fn seen_at(
        &self,
        addresses: impl IntoIterator<Item = SocketAddr>,
    ) -> Vec<StateFile> {
        let mut states = Vec::from_iter(self.clusters.iter().map(|it| it.state.clone()));
        for (node, address) in states
            .iter_mut()
            .flat_map(|it| &mut it.nodes)
            .zip(addresses)
        {
            let (before, _, after) = split(&node.url).expect("`add` has read it");
            node.url = format!("{before}{address}{after}");
        }
        states
    }

    pub(super) fn state(&self, tables: Vec<Table>) -> State {
        State::new(tables, self.reset_at.unwrap_or_else(SystemTime::now))
    }

    fn seen_directly(&self) -> Vec<StateFile> {
        self.seen_at(self.nodes.iter().map(|it| it.address))
    }

    pub(super) fn each_database(&self) -> impl Iterator<Item = &dyn Contents> {
        self.databases.iter().flatten().map(|it| &**it)
    }

    pub(super) async fn end_sessions(&self) -> Result<(), RunError> {
        for database in self.each_database() {
            database.end_sessions().await?;
        }
        Ok(())
    }

    async fn stop(self) {
        join_few(self.clusters.into_iter().map(TemporaryCluster::stop)).await;
    }
}

pub(crate) struct ServerPool<'a> {
    pub(super) setup: &'a Setup<'a>,
    pub(super) guardian: Arc<Guardian>,
    pub(crate) interrupted: CancellationToken,
    /// Whether a copy of the command has opened its port.
    pub(super) has_listened: Cell<bool>,
    subjects: Vec<UsedStore>,
    /// The servers on which `--before` has run. New servers of PostgreSQL copy their directory.
    original: ServerSet,
    free: RefCell<Vec<ServerSet>>,
}

impl<'a> ServerPool<'a> {
    pub(crate) fn new(
        setup: &'a Setup<'a>,
        interrupted: CancellationToken,
    ) -> Result<ServerPool<'a>, RunError> {
        let guardian = Guardian::start()
            .map_err(|error| RunError::system("cannot start a process", &error))?;
        let (subjects, original, free) = (
            setup.subjects.to_vec(),
            ServerSet::default(),
            RefCell::default(),
        );
        Ok(ServerPool {
            setup,
            guardian,
            interrupted,
            has_listened: Cell::new(false),
            subjects,
            original,
            free,
        })
    }

    /// Whether all runs begin with a copy of the same data.
    pub(super) fn restores(&self) -> bool {
        self.subjects.iter().all(|it| it.has_contents)
    }

    /// Runs `--before`, if once is enough.
    pub(super) async fn prepare(&mut self) -> Result<(), RunError> {
        if !self.restores() || self.setup.before.is_none() {
            return Ok(());
        }
        for subject in &self.subjects {
            self.original.add(subject, self.setup).await?;
        }
        self.run_before(&self.original).await?;
        let running = self
            .original
            .clusters
            .iter()
            .zip(self.original.each_database());
        for (subject, (cluster, database)) in self.subjects.iter_mut().zip(running) {
            let directory = PathBuf::from(cluster.host().info().storage)
                .join(cluster.state.nodes[0].id.as_str());
            subject.saved = database.save(&directory).await?;
            if let (Nodes::Processes(spec), Saved::Directory) =
                (&mut subject.launch.nodes, &subject.saved)
            {
                spec.prepare_from(directory);
            }
        }
        Ok(())
    }

    async fn run_before(&self, servers: &ServerSet) -> Result<(), RunError> {
        let Some(before) = &self.setup.before else {
            return Ok(());
        };
        let running = Running::start(
            &self.guardian,
            before(&servers.seen_directly()),
            "the command of --before",
        )?;
        let hint =
            "it must succeed on an empty server, whose address it gets in the variables of --env";
        running
            .succeed(
                self.setup.budget.first_limit(),
                &|line| self.setup.mask(line),
                ErrorCode::BeforeFailed,
                hint,
            )
            .await
    }

    async fn reset(&self, servers: &mut ServerSet) -> Result<(), RunError> {
        for subject in &self.subjects[servers.clusters.len()..] {
            servers.add(subject, self.setup).await?;
        }
        for (database, subject) in servers.databases.iter().zip(&self.subjects) {
            if let Some(database) = database {
                database.end_sessions().await?;
                database.restore(&subject.saved).await?;
            }
        }
        if !self.restores() {
            self.run_before(servers).await?;
        }
        servers.reset_at = Some(SystemTime::now());
        Ok(())
    }

    /// Does `work` on servers that have the data of the start. An interruption is an error.
    pub(super) async fn with<T>(
        &self,
        work: impl AsyncFnOnce(&ServerSet) -> Result<T, RunError>,
    ) -> Result<T, RunError> {
        let mut servers = self.free.borrow_mut().pop().unwrap_or_default();
        let working = async {
            self.reset(&mut servers).await?;
            let value = work(&servers).await?;
            let mut is_reusable = self.restores();
            for database in servers.each_database() {
                is_reusable &= database.can_restore().await?;
            }
            Ok((value, is_reusable))
        };
        let result = self.interrupted.run_until_cancelled(working).await;
        match result {
            Some(Ok((_, true))) => self.free.borrow_mut().push(servers),
            _ => servers.stop().await,
        }
        let result = result.map(|it| it.map(|(value, _)| value));
        result.unwrap_or_else(|| {
            Err(RunError::new(
                ErrorCode::Interrupted,
                "interrupted".to_owned(),
                None,
            ))
        })
    }

    /// Stops all servers, and forgets the data of `--before`.
    pub(super) async fn clear(&mut self) {
        join_few(self.free.take().into_iter().map(ServerSet::stop)).await;
        std::mem::take(&mut self.original).stop().await;
        self.subjects = self.setup.subjects.to_vec();
    }

    pub(crate) async fn stop(self) {
        join_few(self.free.into_inner().into_iter().map(ServerSet::stop)).await;
        self.original.stop().await;
        self.guardian.stop().await;
    }

    /// Reads the data at the end of a run. The inner error says that the command of `--state` or `--check` has failed.
    pub(super) async fn read(
        &self,
        servers: &ServerSet,
    ) -> Result<Result<State, RunError>, RunError> {
        let Some(check) = &self.setup.check else {
            return self.read_data(servers, false).await;
        };
        let running = Running::start(
            &self.guardian,
            check(&servers.seen_directly()),
            "the command of --check",
        )?;
        let (hint, mask) = (
            "it must exit with 0 after a run without faults",
            |line: &str| self.setup.mask(line),
        );
        let ending = running
            .succeed(
                self.setup.budget.first_limit(),
                &mask,
                ErrorCode::CheckFailed,
                hint,
            )
            .await;
        Ok(ending.map(|()| servers.state(Vec::new())))
    }

    /// With `is_running`, the command may still change the data.
    pub(super) async fn read_data(
        &self,
        servers: &ServerSet,
        is_running: bool,
    ) -> Result<Result<State, RunError>, RunError> {
        if self.setup.state.is_some() {
            return Ok(self.read_lines(servers).await.map(|it| servers.state(it)));
        }
        let (mut all, wanted) = (Vec::new(), |table: &Table| self.setup.filter.wants(table));
        for (position, database) in servers.each_database().enumerate() {
            let mut tables = match is_running {
                true => database.glance(&wanted).await?,
                false => database.read(&wanted).await?,
            };
            if self.subjects[..position]
                .iter()
                .any(|it| it.protocol == self.subjects[position].protocol)
            {
                tables
                    .iter_mut()
                    .for_each(|table| add_prefix(table, position + 1));
            }
            all.extend(tables);
        }
        Ok(Ok(servers.state(all)))
    }

    async fn read_lines(&self, servers: &ServerSet) -> Result<Vec<Table>, RunError> {
        let command = self
            .setup
            .state
            .as_ref()
            .expect("the caller has checked it")(&servers.seen_directly());
        let mut process = self
            .guardian
            .spawn(command)
            .map_err(|error| RunError::system("cannot run --state", &error))?;
        let (stdout, mut output) = (process.stdout.take().expect("it has a pipe"), Vec::new());
        let running = Running::of(process, "the command of --state");
        let (hint, mask) = ("it must print the state, and exit with 0", |line: &str| {
            self.setup.mask(line)
        });
        let ending = running.succeed(
            self.setup.budget.first_limit(),
            &mask,
            ErrorCode::StateFailed,
            hint,
        );
        // The pipe closes at the limit, and that ends the command.
        let reading = async { stdout.take(MAX_STATE_BYTES).read_to_end(&mut output).await };
        let (ending, _) = tokio::join!(ending, reading);
        if output.len() as u64 == MAX_STATE_BYTES {
            let message = "the command of --state printed 64 MiB or more".to_owned();
            return Err(RunError::failed(
                ErrorCode::TooLarge,
                message,
                "let it print only what matters",
            ));
        }
        ending.map(|()| lines::tables(&String::from_utf8_lossy(&output)))
    }
}

/// Tells the tables of two servers of one kind apart.
fn add_prefix(table: &mut Table, engine: usize) {
    let names = table
        .references
        .iter_mut()
        .map(|it| &mut it.table)
        .chain(table.expiry.as_mut().map(|it| &mut it.key))
        .chain([&mut table.name]);
    names.for_each(|name| name.insert_str(0, &format!("engine{engine}/")));
}
