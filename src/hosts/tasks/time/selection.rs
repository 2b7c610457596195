//! Finds the message or the waiting request that `time deliver` and `time drop` name.

use std::sync::Arc;

use crate::base::shell::option;
use crate::base::text::join;
use crate::hosts::cluster::time::{QueuedMessage, WaitingRequest};
use crate::hosts::tasks::Cluster;
use crate::model::faults::MessageName;
use crate::model::host::HostError;
use crate::model::recording::outcome_text::request_text;
use crate::model::wire::selection::{
    MessageChoice, MessageSelection, RequestSelection, SelectionOptions, pick, position_among,
};

const MAX_CANDIDATES: usize = 20;

impl Cluster {
    /// Returns the messages that fit, oldest first. It ignores the position.
    fn messages_that_fit(&self, selection: &MessageSelection) -> Vec<QueuedMessage> {
        let MessageSelection { from, to, kind, .. } = selection;

        let mut messages = self.time().messages();
        messages.retain(|QueuedMessage { envelope, .. }| {
            from.as_ref().is_none_or(|from| *from == envelope.from)
                && to.as_ref().is_none_or(|to| *to == envelope.to)
                && kind
                    .as_ref()
                    .is_none_or(|name| name.selects(&envelope.message))
        });
        messages.sort_by_key(|message| message.number);
        messages
    }

    /// Returns the selection that fits only this message.
    pub(super) fn selection_of(&self, message: &QueuedMessage) -> MessageSelection {
        let mut selection = MessageSelection {
            from: Some(message.envelope.from.clone()),
            to: Some(message.envelope.to.clone()),
            kind: Some(MessageName::of_kind(message.envelope.message.kind())),
            position: None,
        };

        let alike = self.messages_that_fit(&selection);
        selection.position = position_among(&alike, |other| other.number == message.number);
        selection
    }

    pub(super) fn find_message(&self, choice: &MessageChoice) -> Result<QueuedMessage, HostError> {
        match choice {
            MessageChoice::Number(number) => self.message_with_number(*number),
            MessageChoice::Selection(selection) => self.selected_message(selection),
        }
    }

    pub(super) fn message_with_number(&self, number: u64) -> Result<QueuedMessage, HostError> {
        let mut queued = self.time().messages().into_iter();

        queued
            .find(|message| message.number == number)
            .ok_or_else(|| {
                let list = self.core.command("time");
                HostError::Refused(format!(
                    "message {number} is not on its way; list the messages with: {list}"
                ))
            })
    }

    fn selected_message(&self, selection: &MessageSelection) -> Result<QueuedMessage, HostError> {
        let fitting = self.messages_that_fit(selection);
        if let Some(message) = pick(&fitting, selection.position) {
            return Ok(message.clone());
        }

        let is_ambiguous = selection.position.is_none() && !fitting.is_empty();
        let mut candidates = fitting;
        if candidates.is_empty() {
            candidates = self.messages_that_fit(&MessageSelection::default());
            candidates.sort_by_key(|message| message.envelope.is_idle());
        }

        let lines = candidates.iter().take(MAX_CANDIDATES).map(|message| {
            let text = self.describe_message(message).text;
            format!("{}: {text}", as_typed(self.selection_of(message).options()))
        });
        Err(refusal(
            "message",
            selection.options(),
            is_ambiguous,
            lines.collect(),
            candidates.len(),
        ))
    }

    pub(super) fn find_request(
        &self,
        selection: &RequestSelection,
    ) -> Result<Arc<WaitingRequest>, HostError> {
        let all = self.time().requests();
        let mut fitting = all.clone();
        fitting.retain(|request| {
            selection
                .to
                .as_ref()
                .is_none_or(|to| *to == request.summary.node)
        });
        if let Some(request) = pick(&fitting, selection.position) {
            return Ok(request.clone());
        }

        let is_ambiguous = selection.position.is_none() && !fitting.is_empty();
        let candidates = if fitting.is_empty() { all } else { fitting };

        let lines = candidates.iter().take(MAX_CANDIDATES).map(|request| {
            let text = request_text(&request.summary.call, self.lang());
            format!(
                "{}: {text}",
                as_typed(self.time().selection_of(request).options())
            )
        });
        Err(refusal(
            "waiting request",
            selection.options(),
            is_ambiguous,
            lines.collect(),
            candidates.len(),
        ))
    }
}

fn as_typed(options: SelectionOptions) -> String {
    join(options.iter().map(|(name, value)| option(name, value)), " ")
}

/// `lines` describe the first of `count` candidates.
fn refusal(
    noun: &str,
    selection: SelectionOptions,
    is_ambiguous: bool,
    mut lines: Vec<String>,
    count: usize,
) -> HostError {
    let selection = as_typed(selection);
    let problem = if is_ambiguous {
        format!("{count} {noun}s fit {selection}")
    } else {
        format!("no {noun} fits {selection}")
    };

    if lines.is_empty() {
        return HostError::Refused(format!("{problem}, because there is none at all"));
    }
    if count > lines.len() {
        lines.push(format!("and {} more", count - lines.len()));
    }
    HostError::Refused(format!(
        "{problem}, so nothing has changed; choose one of these:\n  {}",
        lines.join("\n  ")
    ))
}
