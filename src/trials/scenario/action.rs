//! What a step does. `format` has the tables from which each action is read.

use crate::base::value::{Key, Value};
use crate::model::faults::Fault;
use crate::model::faults::target::Target;
use crate::model::wire::data::Consistency;
use crate::trials::scenario::Condition;
use crate::trials::scenario::clients::ClientsTable;
use crate::trials::scenario::format::{ExpectedReply, TriggerTable};
use crate::trials::scenario::http::HttpTable;
use crate::trials::scenario::time::TimeAction;

#[derive(Debug, Clone, Default)]
pub(crate) enum Action {
    /// The step only speaks, waits, or gives names to nodes.
    #[default]
    Wait,
    Fault(Fault),
    Resume(Vec<Target>),
    /// Heals the fault with this name, or all faults.
    Heal(Option<String>),
    /// With `true` the nodes may vote even if their disks were lost.
    Revive(Vec<Target>, bool),
    Add,
    Remove(Target),
    Transfer(Target),
    Operation(ExpectedOperation),
    Eventually(Condition),
    Always(Condition),
    Time(TimeAction),
    Trigger(TriggerTable),
    /// Lets later messages through the hold with this name.
    Pass(String),
    /// Delivers the messages of the hold with this name.
    Release(String),
    /// Waits until one of these nodes leads.
    Elects(Vec<Target>),
    Http(HttpTable),
    Clients(ClientsTable),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ExpectedOperation {
    pub(crate) key: Key,
    pub(crate) node: Target,
    pub(crate) call: Call,
    /// The read asks for `read_your_writes`, so the store chooses the level in `call`.
    pub(super) wants_strongest_read: bool,
    pub(super) expect: Option<Vec<ExpectedReply>>,
}

impl ExpectedOperation {
    /// Returns the accepted results, or none if any is accepted. By default, a write must be acknowledged.
    pub(crate) fn expected(&self) -> &[ExpectedReply] {
        match &self.expect {
            Some(replies) => replies,
            None if self.call.is_read() => &[],
            None => &[ExpectedReply::Applied],
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Call {
    Read(Consistency),
    Put(Value),
    /// Compare and set: the expected value, or `None` if the key must not exist, and the new value.
    Cas(Option<Value>, Value),
    Delete,
}

impl Call {
    pub(super) fn is_read(&self) -> bool {
        matches!(self, Call::Read(_))
    }
}

impl Action {
    pub(crate) fn only_waits(&self) -> bool {
        matches!(self, Action::Wait)
    }

    pub(super) fn fault(&self) -> Option<&Fault> {
        match self {
            Action::Fault(fault) => Some(fault),
            _ => None,
        }
    }

    /// Returns the condition of `eventually` or `always`.
    pub(super) fn condition(&self) -> Option<&Condition> {
        match self {
            Action::Eventually(condition) | Action::Always(condition) => Some(condition),
            _ => None,
        }
    }

    /// Whether the action changes the faults or the members, or is an operation. `measure` counts from the last one.
    pub(super) fn is_fault_or_operation(&self) -> bool {
        matches!(
            self,
            Action::Fault(_)
                | Action::Resume(_)
                | Action::Heal(_)
                | Action::Revive(..)
                | Action::Add
                | Action::Remove(_)
                | Action::Transfer(_)
                | Action::Operation(_)
        )
    }
}
