//! Tells the user what has started in the background: its warnings, its addresses, and the next commands.

use serde::Serialize;

use crate::base::event::event_text::Lang;
use crate::base::text::{clean, join};
use crate::cli::run::up::{USE_PROXY, WithControl, addresses, control_address};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::notices::repeat_notices;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::up_args::Up;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::client::registry::Purpose;
use crate::client::registry::stopped::Ports;
use crate::front::views::table::site_leaders;
use crate::model::wire::control::{ClusterStatus, NodeAddress};
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;

pub(crate) struct Started {
    pub(super) running: RunningCluster,
    pub(super) store: StoreUnderTest,
    pub(super) status: ClusterStatus,
}

/// A node in `up --detach --json`.
#[derive(Serialize)]
struct NodeWithPort<'a> {
    #[serde(flatten)]
    address: &'a NodeAddress,
    port: Option<u16>,
}

/// Where the user sees the output of a project.
#[derive(Clone, Copy)]
pub(crate) enum Place {
    Foreground,
    Background,
}

impl Started {
    pub(crate) async fn observe(running: RunningCluster) -> Result<Started, CliError> {
        // In this order, a status has the roles that its store promises.
        let store = running.store().await?;
        let status = running.status().await?;
        Ok(Started {
            running,
            store,
            status,
        })
    }

    /// Prints the result of `up --detach`.
    pub(super) fn print_cluster(
        &self,
        up: &Up,
        subject: Subject,
        global: &GlobalArgs,
    ) -> Result<(), CliError> {
        self.print_warnings(global);
        // The background process warns only in its log.
        up.warn(global);
        if global.json {
            return self.print_json();
        }

        let is_incomplete = self.status.up < self.status.total;
        let missing = self.status.warnings.iter().filter(|_| is_incomplete);
        let missing = Vec::from_iter(missing.map(|warning| format!("! {}", clean(warning))));
        if global.quiet {
            // `-q` must not hide that a node is missing.
            missing.iter().for_each(|warning| out::warn(warning));
            return Ok(());
        }

        let mut lines = vec![self.headline(subject)];
        lines.extend(missing);
        lines.extend(self.addresses_of_nodes());
        lines.push(format!("  {}", control_address(&self.running.state)));
        lines.extend(self.describe_store());
        lines.push(next_steps(up, subject, global));
        out::print(&lines.join("\n"))
    }

    /// Prints the result of `compose up`. `compose` begins a command for the project.
    pub(crate) async fn print_project(
        &self,
        place: Place,
        compose: CommandLine,
        global: &GlobalArgs,
    ) -> Result<(), CliError> {
        self.print_warnings(global);
        if global.json {
            return self.print_json();
        }
        if global.quiet {
            return Ok(());
        }

        let (headline, next_steps) = match place {
            Place::Foreground => (
                format!("cluster {} runs", self.running.state.name),
                "to stop it, press Ctrl-C".to_owned(),
            ),
            Place::Background => (
                self.headline(self.store.subject()),
                format!(
                    "to see its output: {compose} logs -f; to stop and remove it: {compose} down"
                ),
            ),
        };

        let mut lines = vec![headline];
        for row in self.running.services().await? {
            let ports = row
                .ports
                .iter()
                .map(|port| format!("127.0.0.1:{}", port.outer));
            if row.state.is_active() && !row.ports.is_empty() {
                lines.push(format!(
                    "  {}  ({})",
                    join(ports, "  "),
                    clean(&row.service)
                ));
            }
        }
        lines.push(format!("  {}", control_address(&self.running.state)));

        let network = self.store.network();
        lines.extend(network.map(|network| format!("network: {}", network.name())));
        lines.push(next_steps);
        out::print(&lines.join("\n"))
    }

    fn print_warnings(&self, global: &GlobalArgs) {
        for warning in self.store.program_warnings() {
            out::note(global, &format!("warning: {warning}"));
        }

        let log = self.running.state.log.as_ref().map(std::fs::read_to_string);
        repeat_notices(&log.and_then(Result::ok).unwrap_or_default());
    }

    fn print_json(&self) -> Result<(), CliError> {
        let state = &self.running.state;
        let ports = Ports::of(state).nodes;

        let nodes = state.nodes.iter().map(|address| NodeWithPort {
            address,
            port: ports.get(&address.id).copied(),
        });
        let nodes = nodes.map(|node| WithControl::new(node, state));
        out::print_json(&Vec::from_iter(nodes))
    }

    fn headline(&self, subject: Subject) -> String {
        let leader = match &self.status.leader {
            Some(_) if subject.has_sites() => format!("; {}", site_leaders(&self.status)),
            Some(leader) => format!("; {leader} leads"),
            None => String::new(),
        };

        let state = &self.running.state;
        let end = match state.purpose {
            Purpose::Owner { pid } => format!(" until process {pid} ends"),
            _ => String::new(),
        };
        format!(
            "cluster {} runs in the background (pid {}){end}{leader}",
            state.name, state.pid
        )
    }

    fn addresses_of_nodes(&self) -> Vec<String> {
        let store = &self.store;
        // The nodes of a Compose file have names of their own.
        let has_names = store.network().is_some();

        let mut lines = Vec::new();
        for node in &self.running.state.nodes {
            let name = if has_names {
                format!("  ({})", node.id)
            } else {
                String::new()
            };
            lines.push(format!("  {}{name}", addresses(node, store)));
        }
        lines
    }

    fn describe_store(&self) -> Vec<String> {
        let mut lines = Vec::from_iter(self.store.describe_network(Lang::En));
        if let StoreUnderTest::Other(store) = &self.store {
            lines.push(clean(&format!("{}: {}", store.engine, store.promise.text)));
        }
        if let Some(mode) = &self.status.info.mode {
            lines.push(format!("{}: {}", mode.mode(), mode.promise));
        }
        lines
    }
}

fn next_steps(up: &Up, subject: Subject, global: &GlobalArgs) -> String {
    let data = match &up.data_dir {
        Some(directory) if subject.is_users_program() => {
            format!("its nodes can keep files in {}", directory.display())
        }
        Some(directory) => format!("its data is in {}", directory.display()),
        None if subject.faults_only_connections() => USE_PROXY.to_owned(),
        None if subject.is_behind_gateway() => "its data is in a temporary directory".to_owned(),
        None => "its data is in memory".to_owned(),
    };

    let (purpose, command) = way_to_end(up.data_dir.is_some() && up.owner.is_none());
    format!(
        "{data}; to see its events: {}; {purpose}: {}",
        CommandLine::for_cluster(global, "logs").arg("-f"),
        CommandLine::for_cluster(global, command)
    )
}

/// Returns the purpose and the name of the command that ends a cluster. Without a data directory, `stop` would make
/// one, which the next `up` leaves behind. It refuses the cluster of an owner.
pub(super) fn way_to_end(is_worth_stopping: bool) -> (&'static str, &'static str) {
    if is_worth_stopping {
        ("to stop it", "stop")
    } else {
        ("to end and remove it", "down")
    }
}
