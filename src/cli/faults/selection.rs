//! The options with which `time deliver` and `time drop` select a message without its number.

use std::ffi::OsStr;
use std::num::NonZeroUsize;
use std::sync::LazyLock;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Arg, Args, Command};
use clap_complete::engine::ArgValueCandidates;

use crate::base::types::NodeId;
use crate::cli::shared::target::{RunningCluster, resolve_node};
use crate::cli::shared::{CliError, candidates};
use crate::model::faults::MessageName;
use crate::model::wire::selection::{CLIENT, MessageChoice, MessageSelection, RequestSelection};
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
    ///
    /// The names of `link --only`, of a diagram and of the Raft paper work too, such as copy, 'vote granted' or
    /// AppendEntries. vote and pre-vote select the requests.
    #[arg(long, value_name = "KIND", value_parser = KindParser)]
    kind: Option<MessageName>,
    /// Its position among those that fit; 1 is the oldest
    #[arg(long, value_name = "N")]
    position: Option<NonZeroUsize>,
}

/// Takes any name of a message. Its help and its error list only those of JSON.
#[derive(Clone)]
struct KindParser;

static LISTED_NAMES: LazyLock<[MessageName; MessageKind::ALL.len()]> =
    LazyLock::new(|| MessageKind::ALL.map(MessageName::of_kind));

fn listed_names() -> impl Iterator<Item = PossibleValue> {
    LISTED_NAMES.iter().map(|name| name.as_str().into())
}

impl TypedValueParser for KindParser {
    type Value = MessageName;

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
    ) -> Result<MessageName, clap::Error> {
        if let Some(name) = value.to_str().and_then(MessageName::find) {
            return Ok(name);
        }

        let listed = PossibleValuesParser::new(listed_names()).parse_ref(command, arg, value);
        Err(listed.expect_err("each listed name is known"))
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(listed_names()))
    }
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
                .hint("only `time drop` takes --from client, with at most --to and --position"));
        }

        Ok(MessageChoice::Selection(MessageSelection {
            from: resolve(self.from.as_deref(), running).await?,
            to: resolve(self.to.as_deref(), running).await?,
            kind: self.kind.clone(),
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
