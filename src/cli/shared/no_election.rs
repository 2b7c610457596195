//! Explains why a user's own nodes have not agreed on a leader. What they did wrong comes first, then what they believe.

use crate::base::event::event_text::Lang;
use crate::base::text::join;
use crate::client::control::ControlClient;
use crate::external::grade::traffic;
use crate::model::wire::control::ClusterStatus;
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::harness::cluster_observation::ClusterObservation;

/// Returns lines that each begin with a line break.
pub(crate) async fn explain(
    control: &ControlClient,
    status: &ClusterStatus,
    store: &StoreUnderTest,
) -> String {
    // The rest is worth showing even if the cluster has just ended, or has no recording.
    let errors = control.program_errors().await.unwrap_or_default();
    let messages = control.http_messages().await.unwrap_or_default();

    let mut lines = vec![ClusterObservation::of(status, store).describe()];
    lines.extend(traffic::last_exchanges(
        &Vec::from_iter(&messages),
        Lang::En,
    ));
    lines.extend_from_slice(store.program_warnings());
    lines.extend(errors.advice(Lang::En));

    format!("{}\n  {}", errors.indented(), join(lines, "\n  "))
}
