//! Finds what a step needs, and a store does not offer.
//!
//! A scenario is refused before its store starts. For example, `eventually = { term = 2 }` needs a store client that
//! reports terms, and `kill = "leader"` one that reports roles.

use crate::base::text::join;
use crate::model::faults::Fault;
use crate::model::faults::target::Target;
use crate::model::wire::data::Consistency;
use crate::model::wire::store::{ClientCapabilities, LinkControl, StoreInfo};
use crate::trials::scenario::extras::StepExtras;
use crate::trials::scenario::format::ConditionTable;
use crate::trials::scenario::parse_error::KeyError;
use crate::trials::scenario::question::Question;
use crate::trials::scenario::script::{Call, ExpectedOperation, Step, StepAction};
use crate::trials::scenario::written_condition::Flag;

/// What a step needs, and the store does not offer.
pub(crate) enum Lack {
    Leaders,
    Terms,
    Delete,
    CompareAndSet,
    Transfer,
    /// This level of reads, and those that the store has.
    Reads(Consistency, Vec<Consistency>),
    /// The text is the whole reason, and is not about the store client.
    Other(String),
}

impl Lack {
    pub(crate) fn what(&self) -> String {
        match self {
            Lack::Leaders => "does not tell which node leads".to_owned(),
            Lack::Terms => "reports no terms".to_owned(),
            Lack::Delete => "cannot delete".to_owned(),
            Lack::CompareAndSet => "has no compare-and-set".to_owned(),
            Lack::Transfer => "cannot transfer the leadership".to_owned(),
            Lack::Reads(level, offered) => {
                let offered = join(offered.iter().map(|level| level.as_str()), ", ");
                format!("has no {} reads (it has: {offered})", level.as_str())
            }
            Lack::Other(why) => why.clone(),
        }
    }

    pub(crate) fn describe(&self, store: &StoreInfo) -> String {
        let engine = &store.engine;
        match self {
            Lack::Other(why) => format!("not possible with {engine}: {why}"),
            _ => format!(
                "not possible with {engine}: its store client {}",
                self.what()
            ),
        }
    }
}

/// A key of a step that the store cannot play.
pub(super) struct Refusal {
    pub(super) key: &'static str,
    pub(super) lack: Lack,
}

impl Refusal {
    pub(super) fn of_modes() -> Refusal {
        Refusal {
            key: "only-in",
            lack: other("only the built-in store has modes"),
        }
    }

    pub(super) fn explain(&self, store: &StoreInfo) -> KeyError {
        let advice = match (&self.lack, self.key) {
            (Lack::Leaders, _) => ": name the nodes",
            (Lack::Terms, "after" | "eventually" | "always") => ": use leads or not-leading",
            _ => "",
        };
        KeyError::new(self.key, self.lack.describe(store) + advice)
    }
}

/// What a store can do.
pub(super) struct Offer<'a> {
    pub(super) store: &'a StoreInfo,
}

impl Offer<'_> {
    pub(super) fn check_step(&self, step: &Step, extras: &StepExtras) -> Result<(), Refusal> {
        let refuse = |key| move |lack| Refusal { key, lack };

        if let Some(after) = &step.after {
            self.check_condition(after).map_err(refuse("after"))?;
        }
        if step.remember {
            self.check_leaders().map_err(refuse("remember"))?;
        }
        if let Some(key) = step.action.key() {
            self.check_action(&step.action).map_err(refuse(key))?;
        }
        for key in &extras.keys {
            self.check_extra(key.name, extras)
                .map_err(refuse(key.name))?;
        }
        Ok(())
    }

    fn check_action(&self, action: &StepAction) -> Result<(), Lack> {
        match action {
            StepAction::Nothing | StepAction::Heal(_) => Ok(()),
            StepAction::Fault(fault) => self.check_fault(fault),
            StepAction::Revive(_, true) => Err(other("only the built-in store has bootstrap")),
            StepAction::Resume(nodes) | StepAction::Revive(nodes, false) => {
                self.check_targets(nodes)
            }
            StepAction::Add | StepAction::Remove(_) => Err(other(
                "cluster does not change the members of an external store",
            )),
            StepAction::Transfer(_) => require(self.client()?.transfer, Lack::Transfer),
            StepAction::Operation(operation) => self.check_operation(operation),
            StepAction::Eventually(condition) | StepAction::Always(condition) => {
                self.check_condition(condition)
            }
        }
    }

    /// Checks one of the keys that `extras` has.
    fn check_extra(&self, key: &str, extras: &StepExtras) -> Result<(), Lack> {
        match key {
            "bind" | "elects" => self.check_leaders(),
            "max-terms" | "one-leader-per-term" => require(self.client()?.terms, Lack::Terms),
            "clients" => self.client().map(drop),
            "paths" => require(
                self.store.capabilities.links == LinkControl::Messages,
                other("its links carry no HTTP messages"),
            ),
            "time" => Err(other(
                "only the built-in store with one leader can stop its time",
            )),
            "trigger" => {
                let trigger = extras.trigger.as_ref();
                unless_refused(trigger.and_then(|table| self.store.trigger_refusal(table.at)))
            }
            "hold" => {
                let hold = extras.hold.as_ref();
                unless_refused(hold.and_then(|table| self.store.hold_refusal(table.messages)))
            }
            "given" => extras
                .given
                .iter()
                .try_for_each(|given| self.check_condition(given)),
            "question" => {
                let mut states = extras.question.iter().flat_map(Question::states);
                states.try_for_each(check_no_log)
            }
            _ => Ok(()),
        }
    }

    fn check_fault(&self, fault: &Fault) -> Result<(), Lack> {
        unless_refused(self.store.refusal(fault))?;

        for target in fault.clone().targets_mut() {
            self.check_target(target)?;
        }
        Ok(())
    }

    fn check_operation(&self, operation: &ExpectedOperation) -> Result<(), Lack> {
        let client = self.client()?;
        match operation.call {
            Call::Read(level) => check_read(client, level)?,
            Call::Put(_) => {}
            Call::Delete => require(!client.no_delete, Lack::Delete)?,
            Call::Cas(..) => require(client.compare_and_set, Lack::CompareAndSet)?,
        }

        // Without roles, an operation for the leader goes to the node that takes it.
        if operation.node == Target::Leader {
            return Ok(());
        }
        self.check_target(&operation.node)
    }

    fn check_condition(&self, condition: &ConditionTable) -> Result<(), Lack> {
        check_no_log(condition)?;

        let counts_leaders = condition.leaders.is_some() || condition.max_leaders.is_some();
        let names_leaders = condition.leads.is_some() || condition.not_leading.is_some();
        let reads_at_leader = condition.key.is_some() && condition.node.is_none();
        let is_about_settling = condition.flag(Flag::Settled).is_some();
        if is_about_settling || counts_leaders || names_leaders || reads_at_leader {
            self.check_leaders()?;
        }

        if condition.term.is_some() {
            require(self.client()?.terms, Lack::Terms)?;
        }
        if condition.flag(Flag::Equal).is_some() || condition.key.is_some() {
            check_read(self.client()?, Consistency::Local)?;
        }
        if let Some(names) = &condition.node {
            self.check_targets(&names.0)?;
        }
        Ok(())
    }

    fn check_targets(&self, targets: &[Target]) -> Result<(), Lack> {
        targets
            .iter()
            .try_for_each(|target| self.check_target(target))
    }

    fn check_target(&self, target: &Target) -> Result<(), Lack> {
        match target {
            Target::Leader | Target::Follower => self.check_leaders(),
            _ => Ok(()),
        }
    }

    fn check_leaders(&self) -> Result<(), Lack> {
        require(self.client()?.leaders, Lack::Leaders)
    }

    fn client(&self) -> Result<&ClientCapabilities, Lack> {
        let client = self.store.client();
        client.ok_or_else(|| other("its recipe names no store client"))
    }
}

fn check_read(client: &ClientCapabilities, level: Consistency) -> Result<(), Lack> {
    let offered = &client.reads;
    require(
        offered.contains(&level),
        Lack::Reads(level, offered.clone()),
    )
}

fn check_no_log(condition: &ConditionTable) -> Result<(), Lack> {
    require(
        condition.log().is_none(),
        other("only the built-in store with one leader shows its log: use key and value"),
    )
}

fn require(is_offered: bool, lack: Lack) -> Result<(), Lack> {
    if is_offered { Ok(()) } else { Err(lack) }
}

fn unless_refused(refusal: Option<&str>) -> Result<(), Lack> {
    match refusal {
        Some(why) => Err(other(why)),
        None => Ok(()),
    }
}

fn other(why: &str) -> Lack {
    Lack::Other(why.to_owned())
}
