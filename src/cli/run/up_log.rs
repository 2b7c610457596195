//! Prints the log of a cluster that runs in this process.
//!
//! JSON and the lines of `--course` have only events. Otherwise the lines are those of `cluster logs`, but the file of a
//! cluster in the background gets no keys and no values from them.

use std::sync::Arc;
use std::time::Duration;

use crate::base::event::Event;
use crate::base::secrets::with_password;
use crate::cli::run::up::WithControl;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::client::registry::StateFile;
use crate::front::views::lines::EventFormatter;
use crate::front::views::log_lines::LogStyle;
use crate::hosts::cluster::events::EventLog;
use crate::hosts::cluster::host::NodeHost;
use crate::model::wire::control::{EventRecord, password_of_nodes};
use crate::model::wire::log::{LogPosition, gathering_time};

/// The most events that are read at once.
const PAGE: usize = 1000;

enum Format {
    Json,
    Chapter(EventFormatter),
    Lines(LogStyle),
}

pub(super) struct UpLog<'a> {
    log: Arc<EventLog>,
    state: &'a StateFile,
    format: Format,
    gathering_time: Duration,
    printed: LogPosition,
}

impl<'a> UpLog<'a> {
    pub(super) fn new(
        cluster: &dyn NodeHost,
        state: &'a StateFile,
        events: EventFormatter,
        global: &GlobalArgs,
    ) -> UpLog<'a> {
        let info = cluster.info();
        let format = if global.json {
            Format::Json
        } else if events.is_chapter {
            Format::Chapter(events)
        } else {
            Format::Lines(LogStyle::of(&info, global.verbose))
        };

        UpLog {
            log: cluster.core().events.clone(),
            state,
            format,
            gathering_time: gathering_time(info.nodes.len()),
            printed: LogPosition::default(),
        }
    }

    /// Changes to the log of another cluster, from `position` on.
    pub(super) fn go_on_with(&mut self, cluster: &dyn NodeHost, position: LogPosition) {
        self.log = cluster.core().events.clone();
        self.printed = position;
    }

    /// Waits until there is more to print.
    pub(super) async fn wait(&self) {
        if let Format::Lines(_) = self.format {
            self.log.wait_beyond(self.printed).await;
            tokio::time::sleep(self.gathering_time).await;
        } else {
            self.log.wait_after(self.printed.events).await;
        }
    }

    pub(super) fn print_news(&mut self) -> Result<(), CliError> {
        match self.format {
            Format::Lines(style) => self.print_lines(style),
            Format::Json | Format::Chapter(_) => self.print_events(),
        }
    }

    fn print_lines(&mut self, style: LogStyle) -> Result<(), CliError> {
        loop {
            let page = match self.state.log {
                Some(_) => self.log.page_without_writes(self.printed),
                None => self.log.page(self.printed),
            };
            self.printed = page.next;

            for line in style.page_lines(&page, &[]) {
                out::print(&style.format(&line))?;
            }
            if !page.is_full() {
                return Ok(());
            }
        }
    }

    /// A program takes the addresses of the nodes from these events.
    fn print_json(&self, mut record: EventRecord) -> Result<(), CliError> {
        if let Event::Listening { url } = &mut record.event {
            *url = with_password(url, password_of_nodes(&self.state.nodes));
        }

        out::print_json(&WithControl::new(&record, self.state))
    }

    fn print_events(&mut self) -> Result<(), CliError> {
        loop {
            let page = self.log.after(self.printed.events, PAGE);
            let Some(last) = page.last() else {
                return Ok(());
            };
            self.printed.events = last.seq;

            for record in &page {
                let Format::Chapter(formatter) = &mut self.format else {
                    self.print_json(record.clone())?;
                    continue;
                };
                if let Some(line) = formatter.format(record) {
                    out::print(&line)?;
                }
            }
        }
    }
}
