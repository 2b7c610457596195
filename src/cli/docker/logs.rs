//! `docker logs` and `docker compose logs`: print only what the services have printed, so that a script can parse it.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use clap::Args;
use tokio::time::sleep;

use crate::base::text::clean;
use crate::cli::run::watch::{self, OutputReader};
use crate::cli::shared::args::duration;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::model::wire::services::ServiceRow;
use crate::model::wire::store::OutputLine;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Args)]
pub(super) struct Logs {
    #[command(flatten)]
    pub(super) selection: Selection,
    pub(super) container: String,
}

#[derive(Args)]
pub(super) struct Selection {
    /// Follow the output until the service exits
    #[arg(short, long)]
    pub(super) follow: bool,
    /// Show only the last N lines of existing output
    #[arg(short = 'n', long, value_name = "N", value_parser = watch::tail)]
    pub(super) tail: Option<usize>,
    /// Show only lines since this time, either relative (10s) or absolute (2030-01-31T12:00:00Z)
    #[arg(long, value_name = "TIME", value_parser = since)]
    pub(super) since: Option<SystemTime>,
    /// Show timestamps
    #[arg(short, long)]
    pub(super) timestamps: bool,
    /// Each line begins with the name of its container.
    #[arg(skip)]
    pub(super) has_prefix: bool,
}

fn since(text: &str) -> Result<SystemTime, String> {
    if let Ok(seconds) = text.parse() {
        let time = Duration::try_from_secs_f64(seconds).map_err(|error| error.to_string())?;
        return SystemTime::UNIX_EPOCH
            .checked_add(time)
            .ok_or("it is too late".to_owned());
    }
    if let Ok(time) = humantime::parse_rfc3339_weak(text) {
        return Ok(time);
    }

    duration(text).map(time_before)
}

pub(super) fn time_before(time: Duration) -> SystemTime {
    let earlier = SystemTime::now().checked_sub(time);
    earlier.unwrap_or(SystemTime::UNIX_EPOCH)
}

impl Selection {
    pub(super) async fn print(
        &self,
        cluster: &RunningCluster,
        services: &[&ServiceRow],
    ) -> Result<(), CliError> {
        let mut reader = OutputReader::default();
        reader.follows = self.follow;

        let mut past = self.read(&mut reader, cluster).await?;
        keep_last_of_each(&mut past, self.tail.unwrap_or(usize::MAX));
        self.print_lines(&past, cluster, services)?;

        if !self.follow {
            return Ok(());
        }
        tokio::select! {
            followed = self.follow(&mut reader, cluster, services) => followed,
            () = out::stdout_closed() => Ok(()),
        }
    }

    async fn follow(
        &self,
        reader: &mut OutputReader,
        cluster: &RunningCluster,
        services: &[&ServiceRow],
    ) -> Result<(), CliError> {
        loop {
            // A project that is gone has ended its services.
            let present = cluster.services().await.unwrap_or_default();
            let is_followed =
                |row: &ServiceRow| services.iter().any(|service| service.id == row.id);
            let runs = present
                .iter()
                .any(|row| is_followed(row) && row.state.is_active());

            sleep(POLL_INTERVAL).await;
            let lines = self.read(reader, cluster).await.unwrap_or_default();
            self.print_lines(&lines, cluster, services)?;
            if !runs {
                return Ok(());
            }
        }
    }

    async fn read(
        &self,
        reader: &mut OutputReader,
        cluster: &RunningCluster,
    ) -> Result<Vec<OutputLine>, CliError> {
        let global = GlobalArgs::default();
        let mut lines = cluster.ask(reader.read(&cluster.control, &global)).await?;

        let is_too_old = |line: &OutputLine| {
            let time = humantime::parse_rfc3339(&line.time).ok();
            time.zip(self.since)
                .is_some_and(|(time, since)| time < since)
        };
        // A line without a process is one of ours.
        lines.retain(|line| !line.process.is_empty() && !is_too_old(line));
        Ok(lines)
    }

    fn print_lines(
        &self,
        lines: &[OutputLine],
        cluster: &RunningCluster,
        services: &[&ServiceRow],
    ) -> Result<(), CliError> {
        let project = format!("{}-", cluster.state.name);

        for line in lines {
            let Some(service) = services.iter().find(|service| service.id == line.node) else {
                continue;
            };

            let mut text = String::new();
            if self.has_prefix {
                let name = &service.container;
                text += &format!("{}  | ", name.strip_prefix(&project).unwrap_or(name));
            }
            if self.timestamps {
                text += &format!("{} ", line.time);
            }
            out::print_exactly(&(text + &line.text), clean)?;
        }
        Ok(())
    }
}

/// Keeps the last `count` lines of each service.
fn keep_last_of_each(lines: &mut Vec<OutputLine>, count: usize) {
    let mut seen = BTreeMap::new();

    lines.reverse();
    lines.retain(|line| {
        let later = seen.entry(line.node.clone()).or_insert(0);
        *later += 1;
        *later <= count
    });
    lines.reverse();
}
