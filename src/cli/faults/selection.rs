//! The options with which `time deliver` and `time drop` select a message without its number.

use std::num::NonZeroUsize;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap_complete::engine::ArgValueCandidates;

use crate::base::types::NodeId;
use crate::cli::shared::target::{RunningCluster, resolve_node};
use crate::cli::shared::{CliError, candidates};
use crate::model::wire::selection::{
    CLIENT, MessageChoice, MessageSelection, RequestSelection, kind_name,
};
use crate::model::wire::time::TimeRequest;
use crate::replica::protocol::MessageKind;

#[derive(Args)]
#[command(next_help_heading = "Select the only message that fits, in place of N")]
pub(super) struct SelectionArgs {
    /// Its sender
    #[arg(long, value_name = "NODE", add = ArgValueCandidates::new(candidates::one_node))]
    from: Option<String>,
    /// Its receiver
    #[arg(long, value_name = "NODE", add = ArgValueCandidates::new(candidates::one_node))]
    to: Option<String>,
    /// Its kind; append carries entries, probe is a ping, and -ack marks a response
    #[arg(long, value_name = "KIND", value_parser = kind_parser())]
    kind: Option<MessageKind>,
    /// Its position among those that fit; 1 is the oldest
    #[arg(long, value_name = "N")]
    position: Option<NonZeroUsize>,
}

fn kind_parser() -> impl TypedValueParser<Value = MessageKind> {
    // Clap takes only static names.
    let names = MessageKind::ALL.map(|kind| &*kind_name(kind).leak());
    PossibleValuesParser::new(names).try_map(|name| serde_json::from_value(name.into()))
}

impl SelectionArgs {
    fn is_of_client(&self) -> bool {
        self.from.as_deref() == Some(CLIENT)
    }

    pub(super) async fn message(
        &self,
        running: &RunningCluster,
    ) -> Result<MessageChoice, CliError> {
        if self.is_of_client() {
            let why = "the request of a client has reached its node already, and has no kind";
            return Err(CliError::usage(why)
                .hint("`time drop --from client` takes only --to and --position"));
        }

        Ok(MessageChoice::Selection(MessageSelection {
            from: resolve(self.from.as_deref(), running).await?,
            to: resolve(self.to.as_deref(), running).await?,
            kind: self.kind,
            position: self.position,
        }))
    }

    pub(super) async fn drop_request(
        &self,
        running: &RunningCluster,
    ) -> Result<TimeRequest, CliError> {
        if self.is_of_client() && self.kind.is_none() {
            let to = resolve(self.to.as_deref(), running).await?;
            let request = RequestSelection {
                to,
                position: self.position,
            };
            return Ok(TimeRequest::Abandon { request });
        }

        let message = self.message(running).await?;
        Ok(TimeRequest::Drop {
            message,
            also: Vec::new(),
        })
    }
}

async fn resolve(name: Option<&str>, running: &RunningCluster) -> Result<Option<NodeId>, CliError> {
    match name {
        Some(name) => resolve_node(name, running).await.map(Some),
        None => Ok(None),
    }
}
