//! `docker ps` and `compose ps`: list the services in the words of Docker, which scripts search for.

use std::time::{Duration, SystemTime};

use clap::Args;

use super::compose::without_container;
use super::containers::{self, id_of, short};
use super::listing::{Listing, Record};
use super::readiness;
use crate::base::error_code::ErrorCode;
use crate::base::shell::CommandLine;
use crate::base::text::{format_count, join};
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::model::wire::control::ClusterStatus;
use crate::model::wire::services::{Health, ServiceRow, ServiceState};
use crate::model::wire::visible::Visible;

const COLUMNS: [&str; 7] = [
    "ID",
    "Image",
    "Command",
    "RunningFor",
    "Status",
    "Ports",
    "Names",
];
const COLUMNS_OF_PROJECT: [&str; 7] = [
    "Name",
    "Image",
    "Command",
    "Service",
    "RunningFor",
    "Status",
    "Ports",
];

#[derive(Args)]
pub(super) struct Ps {
    /// Also show services that are not running
    #[arg(short, long)]
    all: bool,
    #[command(flatten)]
    listing: Listing,
}

#[derive(Args)]
pub(super) struct OfProject {
    #[command(flatten)]
    ps: Ps,
    /// Print only service names
    #[arg(long = "services")]
    only_names: bool,
    /// Show only services in this state, such as running or exited
    #[arg(long, value_name = "STATE")]
    status: Vec<String>,
    /// Show only these services
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

impl Ps {
    /// Whether a person reads the output.
    fn is_table(&self) -> bool {
        !self.listing.quiet && self.listing.format.is_none()
    }

    fn shows(&self, row: &ServiceRow) -> bool {
        let asks_for_state = self
            .listing
            .filter
            .iter()
            .any(|filter| filter.starts_with("status="));
        let runs = row.state.has_process() || row.state == ServiceState::Restarting;
        row.state != ServiceState::Removed && (runs || self.all || asks_for_state)
    }
}

pub(super) async fn print_all(args: &Ps) -> Result<(), CliError> {
    let mut records = Vec::new();
    let mut warnings = Vec::new();
    for container in containers::all().await? {
        let row = std::slice::from_ref(&container.row);
        if args.shows(&container.row) && without_container(&container.cluster, row).is_empty() {
            records.push(record(&container.cluster, &container.row));
            warnings.extend(readiness::health_warning(&container.row));
        }
    }

    args.listing.print(records, &COLUMNS, "CONTAINER ID")?;
    if args.is_table() && args.listing.filter.is_empty() {
        warnings.iter().for_each(|warning| out::warn(warning));
    }
    Ok(())
}

/// `compose` begins a command for the project.
pub(super) async fn print_project(
    args: &OfProject,
    cluster: &RunningCluster,
    compose: CommandLine,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let services = cluster.services().await?;
    let store = cluster.store().await?;
    if global.json {
        args.refuse_choices()?;

        let mut status = cluster.status().await?;
        status.store = store;
        status.services = Some(services);
        return out::print_json(&status);
    }

    let absent = without_container(cluster, &services);
    let mut rows = args.choose(&services)?;
    rows.retain(|row| !absent.contains(&row.service));

    let mut records = Vec::from_iter(rows.iter().map(|row| record(cluster, row)));
    if args.only_names {
        let records = args.ps.listing.filtered(records)?;
        return records
            .iter()
            .try_for_each(|record| out::print(&record["Service"]));
    }

    let is_table = args.ps.is_table();
    let mut columns = COLUMNS_OF_PROJECT.to_vec();
    if is_table && Visible::of(&store).roles {
        add_roles(&mut records, &rows, &cluster.status().await?);
        columns.push("Role");
    }
    args.ps.listing.print(records, &columns, "ID")?;

    if is_table && args.ps.listing.filter.is_empty() {
        for warning in rows.iter().copied().filter_map(readiness::health_warning) {
            out::note(global, &warning);
        }
    }

    if is_table
        && args.services.is_empty()
        && args.status.is_empty()
        && rows.len() < services.len()
        && !args.ps.all
    {
        let up = rows.len();
        let total = services.len();
        let rest = if up + absent.len() == total {
            "the others have no container".to_owned()
        } else {
            format!("to also see those that have ended or were killed: {compose} ps -a")
        };
        out::note(global, &format!("{up} of {total} up; {rest}"));
    }
    Ok(())
}

impl OfProject {
    /// The status of `--json` has all services, in one format.
    fn refuse_choices(&self) -> Result<(), CliError> {
        let listing = &self.ps.listing;
        let choices = [
            ("SERVICE", !self.services.is_empty()),
            ("--services", self.only_names),
            ("--status", !self.status.is_empty()),
            ("--filter", !listing.filter.is_empty()),
            ("--format", listing.format.is_some()),
            ("--quiet", listing.quiet),
        ];

        let Some((choice, _)) = choices.iter().find(|(_, is_given)| *is_given) else {
            return Ok(());
        };
        let message = format!("--json prints the whole status, so it takes no {choice}");
        Err(CliError::usage(message).hint("write ps --format json in place of --json"))
    }

    fn choose<'a>(&self, all: &'a [ServiceRow]) -> Result<Vec<&'a ServiceRow>, CliError> {
        let is_unknown = |name: &&String| all.iter().all(|row| row.service != **name);
        if let Some(name) = self.services.iter().find(is_unknown) {
            return Err(CliError::new(
                ErrorCode::UnknownNode,
                format!("no such service: {name}"),
            ));
        }

        let is_named =
            |row: &&ServiceRow| self.services.is_empty() || self.services.contains(&row.service);
        let has_state = |row: &&ServiceRow| match self.status.as_slice() {
            [] => self.ps.shows(row),
            states => states.iter().any(|state| state == state_of(row)),
        };
        Ok(all.iter().filter(is_named).filter(has_state).collect())
    }
}

fn add_roles(records: &mut [Record], rows: &[&ServiceRow], status: &ClusterStatus) {
    for (record, row) in records.iter_mut().zip(rows) {
        let node = status.nodes.iter().find(|node| node.id == row.id);
        let answer = node.and_then(|node| node.answer.as_ref());
        let role = answer.map(|answer| answer.role.to_string());
        record.insert("Role", role.unwrap_or_default());
    }
}

fn record(cluster: &RunningCluster, row: &ServiceRow) -> Record {
    let project = &cluster.state.name;
    let service = &row.service;
    let open_ports = if row.state.has_process() {
        row.ports.as_slice()
    } else {
        &[]
    };
    let ports = open_ports
        .iter()
        .map(|port| format!("127.0.0.1:{}->{}/tcp", port.outer, port.inner));

    let exit_code = if row.state.has_process() {
        None
    } else {
        row.exit_code
    };

    Record::from([
        ("ID", short(&id_of(project, service)).to_owned()),
        ("Name", row.container.clone()),
        ("Names", row.container.clone()),
        ("Project", project.clone()),
        ("Service", service.clone()),
        ("Image", row.image.clone()),
        ("Command", format!("{:?}", row.command)),
        (
            "RunningFor",
            format!("{} ago", time_since(&cluster.state.started_at)),
        ),
        ("State", state_of(row).to_owned()),
        ("Status", status_of(row)),
        ("Health", health_of(row).unwrap_or_default().to_owned()),
        // Docker has a number here, but every field of a record is text.
        ("ExitCode", exit_code.unwrap_or_default().to_string()),
        ("Ports", join(ports, ", ")),
        ("Networks", row.networks.join(",")),
        (
            "Labels",
            format!("com.docker.compose.project={project},com.docker.compose.service={service}"),
        ),
    ])
}

fn state_of(row: &ServiceRow) -> &'static str {
    match row.state {
        ServiceState::Created | ServiceState::Waiting => "created",
        ServiceState::Starting | ServiceState::Running => "running",
        ServiceState::Paused => "paused",
        ServiceState::Restarting => "restarting",
        ServiceState::Exited => "exited",
        ServiceState::Removed => "removed",
    }
}

fn health_of(row: &ServiceRow) -> Option<&'static str> {
    row.health.as_ref()?.status()
}

fn status_of(row: &ServiceRow) -> String {
    let time = time_since(&row.since);
    let code = row.exit_code.unwrap_or_default();

    match row.state {
        ServiceState::Created | ServiceState::Waiting | ServiceState::Removed => {
            "Created".to_owned()
        }
        ServiceState::Starting | ServiceState::Running => match health_of(row) {
            Some(status) if row.health == Some(Health::Starting) => {
                format!("Up {time} (health: {status})")
            }
            Some(status) => format!("Up {time} ({status})"),
            None => format!("Up {time}"),
        },
        ServiceState::Paused => format!("Up {time} (Paused)"),
        ServiceState::Restarting => format!("Restarting ({code}) {time} ago"),
        ServiceState::Exited => format!("Exited ({code}) {time} ago"),
    }
}

fn time_since(moment: &str) -> String {
    let moment = humantime::parse_rfc3339(moment).unwrap_or(SystemTime::now());
    let seconds = moment.elapsed().unwrap_or(Duration::ZERO).as_secs();

    match seconds {
        0 => "Less than a second".to_owned(),
        1..60 => format_count(seconds, "second", "seconds"),
        60..3600 => format_count(seconds / 60, "minute", "minutes"),
        _ => format_count(seconds / 3600, "hour", "hours"),
    }
}
