//! `docker logs`: prints the lines of one service without any prefix, so that a script can parse them.

use std::time::{Duration, SystemTime};

use clap::Args;
use tokio::time::sleep;

use super::containers::Container;
use crate::base::text::clean;
use crate::cli::run::watch::{self, OutputReader};
use crate::cli::shared::args::duration;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::model::wire::store::OutputLine;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Args)]
pub(super) struct Logs {
    /// Show new lines until the service ends
    #[arg(short, long)]
    follow: bool,
    /// Show only the last N past lines
    #[arg(short = 'n', long, value_name = "N", value_parser = watch::tail)]
    tail: Option<usize>,
    /// Show only lines since a time such as 10s or 2030-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = since)]
    since: Option<SystemTime>,
    /// Put its time before each line
    #[arg(short, long)]
    timestamps: bool,
    pub(super) container: String,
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

    let earlier = SystemTime::now().checked_sub(duration(text)?);
    Ok(earlier.unwrap_or(SystemTime::UNIX_EPOCH))
}

impl Logs {
    pub(super) async fn print(&self, container: &Container) -> Result<(), CliError> {
        let mut reader = OutputReader::default();
        let past = self.read(&mut reader, container).await?;
        let skipped = self.tail.map_or(0, |tail| past.len().saturating_sub(tail));
        self.print_lines(&past[skipped..])?;

        if !self.follow {
            return Ok(());
        }
        tokio::select! {
            followed = self.follow(&mut reader, container) => followed,
            () = out::stdout_closed() => Ok(()),
        }
    }

    async fn follow(
        &self,
        reader: &mut OutputReader,
        container: &Container,
    ) -> Result<(), CliError> {
        loop {
            // A project that is gone has ended its services.
            let services = container.cluster.services().await.unwrap_or_default();
            let runs = services
                .iter()
                .any(|row| row.id == container.row.id && row.state.is_active());

            sleep(POLL_INTERVAL).await;
            self.print_lines(&self.read(reader, container).await.unwrap_or_default())?;
            if !runs {
                return Ok(());
            }
        }
    }

    async fn read(
        &self,
        reader: &mut OutputReader,
        container: &Container,
    ) -> Result<Vec<OutputLine>, CliError> {
        let cluster = &container.cluster;
        let global = GlobalArgs::default();
        let mut lines = cluster.ask(reader.read(&cluster.control, &global)).await?;

        let is_too_old = |line: &OutputLine| {
            let time = humantime::parse_rfc3339(&line.time).ok();
            time.zip(self.since)
                .is_some_and(|(time, since)| time < since)
        };
        // A line without a process is one of ours.
        lines.retain(|line| {
            line.node == container.row.id && !line.process.is_empty() && !is_too_old(line)
        });
        Ok(lines)
    }

    fn print_lines(&self, lines: &[OutputLine]) -> Result<(), CliError> {
        for line in lines {
            if self.timestamps {
                out::print_exactly(&format!("{} {}", line.time, line.text), clean)?;
            } else {
                out::print_exactly(&line.text, clean)?;
            }
        }
        Ok(())
    }
}
