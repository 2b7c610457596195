//! The short lessons that the live page offers on a user's running cluster.
//!
//! They are the same files as in `cluster exercise split-brain`, and run in the mode that the cluster has. Another mode would
//! need another cluster, so the ending names the command for the repeat under Raft.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use crate::base::event::event_text::Lang;
use crate::base::task::{LocalBoxFuture, boxed_local};
use crate::base::types::Mode;
use crate::client::control::{ControlClient, ControlError};
use crate::front::lessons::catalog::{Ending, Lesson, Part, TOURS, tour_text};
use crate::front::lessons::desk::{Desk, MenuItem};
use crate::front::lessons::play::{LessonError, Stage, Staged};
use crate::front::words::{say, say_with};
use crate::hosts::cluster::host::NodeHost;
use crate::model::wire::faults::HealRequest;

/// With fewer nodes, the followers are no majority without their leader.
const MIN_NODES: usize = 3;

/// Returns a desk with the tours that work on `host`, which may be none.
pub(in crate::front) fn desk_for(host: &dyn NodeHost) -> Desk {
    let info = host.info();
    let is_known_mode = [Mode::default(), Mode::RAFT].contains(&info.mode.mode());
    let has_tours = host.store().is_built_in() && is_known_mode && info.nodes.len() >= MIN_NODES;
    let tours: &[_] = if has_tours { &TOURS } else { &[] };

    let lang = Lang::named(&info.lang);
    Desk::new(MenuItem::list(tours, lang), false, lang)
}

/// Plays the tours that the page begins, until `stop`. A lesson cannot move between threads, so it gets one of its own.
pub(in crate::front) fn serve_in_thread(
    desk: Arc<Desk>,
    host: Arc<dyn NodeHost>,
    control: ControlClient,
    stop: CancellationToken,
) -> std::io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mode = host.info().mode.mode();
    let stage = OwnCluster { host, control };

    let serve = move || {
        let find = |name: &str| tour(name, mode, desk.lang);
        runtime.block_on(stop.run_until_cancelled(desk.serve(&stage, &find)));
    };
    std::thread::Builder::new()
        .name("lessons".to_owned())
        .spawn(serve)
        .map(drop)
}

fn tour(name: &str, mode: Mode, lang: Lang) -> Option<Lesson> {
    let (_, title) = TOURS.iter().find(|(known, _)| *known == name)?;
    let part = Part::read(tour_text(name)?, Some(mode)).ok()?;

    Some(Lesson {
        title: say(lang, title),
        groups: vec![vec![part]],
        ending: Some(Ending {
            text: say(
                lang,
                "This command runs the same experiment with and without Raft, on temporary clusters:",
            ),
            commands: vec![say_with(lang, "cluster exercise {name} --open", name)],
        }),
    })
}

struct OwnCluster {
    host: Arc<dyn NodeHost>,
    control: ControlClient,
}

impl OwnCluster {
    async fn heal_and_revive(&self) -> Result<(), ControlError> {
        let heal_all = HealRequest {
            by: "a lesson".to_owned(),
            ..HealRequest::default()
        };
        self.control.heal(&heal_all).await?;

        for node in self.host.desired_states() {
            self.control.revive(&node.id, false).await?;
        }
        Ok(())
    }
}

impl Stage for OwnCluster {
    /// The first step of each tour waits for a leader.
    fn prepare<'a>(&'a self, _: &'a Part) -> LocalBoxFuture<'a, Result<Staged, LessonError>> {
        boxed_local(async move {
            let repaired = self.heal_and_revive().await;
            repaired.map_err(|error| {
                LessonError::Cluster(format!("the cluster was not repaired: {error:?}"))
            })?;

            Ok(Staged {
                control: self.control.clone(),
                host: self.host.clone(),
                mode: self.host.info().mode.mode().to_string(),
                up: None,
            })
        })
    }
}
