//! Prints the log of built-in nodes, with its writes and votes, for `logs` and `watch --plain`.
//!
//! JSON, the lines of `--course` and the nodes of other programs have only events, which `mod.rs` prints.

use crate::base::types::NodeId;
use crate::cli::run::watch::replays::ReplayWatch;
use crate::cli::run::watch::{Logs, exercise, follow_while_read};
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::front::views::log_lines::{Line, LogStyle};
use crate::model::wire::log::{LogPage, LogPosition};

pub(super) struct FactPrinter<'a> {
    running: &'a RunningCluster,
    style: LogStyle,
    /// Empty for all nodes.
    nodes: &'a [NodeId],
    position: LogPosition,
    replays: ReplayWatch,
}

impl<'a> FactPrinter<'a> {
    /// Returns a printer that stands at the end of the log; `None` if there are only events to print.
    pub(super) async fn open(
        running: &'a RunningCluster,
        nodes: &'a [NodeId],
        global: &GlobalArgs,
    ) -> Result<Option<FactPrinter<'a>>, CliError> {
        let info = running.ask(running.control.info()).await?;
        let replays = ReplayWatch::since(&info);

        let store = running.store().await?;
        let is_built_in = store.subject().is_in_process();
        if global.json || info.course || !is_built_in {
            return Ok(None);
        }

        let style = LogStyle::of(&info, global.verbose);
        let position = running.ask(running.control.log_end()).await?;
        Ok(Some(FactPrinter {
            running,
            style,
            nodes,
            position,
            replays,
        }))
    }

    /// Prints the past lines that `args` selects, and follows the log if it says so.
    pub(super) async fn print_log(mut self, args: &Logs) -> Result<(), CliError> {
        let pages = self.running.control.log(LogPosition::default(), false);
        let mut pages = self.running.ask(pages).await?;

        let mut lines = Vec::new();
        while let Some(page) = pages.next().await {
            self.position = page.next;
            lines.extend(self.lines(&page));
        }
        self.print(&args.select_past(lines, |line| Some(line.at)))?;

        if args.follow {
            self.follow().await?;
        }
        Ok(())
    }

    /// Prints new lines until the cluster stops, and reconnects if the connection breaks.
    pub(super) async fn follow(mut self) -> Result<(), CliError> {
        follow_while_read(async {
            while !self.print_stream().await? {
                if !self.replays.await_retry(self.running).await? {
                    break;
                }
            }
            Ok(())
        })
        .await
    }

    /// Prints what one connection brings. Returns whether the cluster has stopped.
    async fn print_stream(&mut self) -> Result<bool, CliError> {
        let Ok(mut pages) = self.running.control.log(self.position, true).await else {
            return Ok(false);
        };
        if exercise::is_replaced(self.running).await {
            return Ok(true);
        }
        if self.replays.has_gone_back(self.running).await {
            self.position = LogPosition::default();
            return Ok(false);
        }

        while let Some(page) = pages.next().await {
            self.position = page.next;
            self.print(&self.lines(&page))?;

            if page.is_last() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn lines(&self, page: &LogPage) -> Vec<Line> {
        self.style.page_lines(page, self.nodes)
    }

    fn print(&self, lines: &[Line]) -> Result<(), CliError> {
        lines
            .iter()
            .try_for_each(|line| out::print(&self.style.format(line)))
    }

    pub(super) fn rewound(mut self) -> FactPrinter<'a> {
        self.position = LogPosition::default();
        self
    }
}
