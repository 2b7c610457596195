//! Finds what a step needs, and a store does not offer.
//!
//! A scenario is refused before its store starts. For example, `eventually = { term = 2 }` needs a store client that
//! reports terms, and `kill = "leader"` one that reports roles.

use crate::base::text::join;
use crate::model::faults::Fault;
use crate::model::faults::target::Target;
use crate::model::wire::data::Consistency;
use crate::model::wire::store::{ClientCapabilities, LinkControl, StoreInfo};
use crate::trials::scenario::format::Condition;
use crate::trials::scenario::question::Question;
use crate::trials::scenario::step::StepKey;
use crate::trials::scenario::{Action, Call, ExpectedOperation, Step};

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
    pub(super) key: StepKey,
    pub(super) lack: Lack,
}

impl Refusal {
    pub(super) fn of_modes() -> Refusal {
        Refusal {
            key: StepKey::OnlyIn,
            lack: other("only the built-in store has modes"),
        }
    }

    pub(super) fn explain(&self, store: &StoreInfo) -> String {
        let advice = match (&self.lack, self.key) {
            (Lack::Leaders, _) => ": name the nodes",
            (Lack::Terms, StepKey::After | StepKey::Eventually | StepKey::Always) => {
                ": use leads or not-leading"
            }
            _ => "",
        };
        self.lack.describe(store) + advice
    }
}

/// What a store can do.
pub(super) struct Offer<'a> {
    pub(super) store: &'a StoreInfo,
}

impl Offer<'_> {
    pub(super) fn check_step(&self, step: &Step) -> Result<(), Refusal> {
        for key in step.keys() {
            let checked = self.check_key(key, step);
            checked.map_err(|lack| Refusal { key, lack })?;
        }
        Ok(())
    }

    fn check_key(&self, key: StepKey, step: &Step) -> Result<(), Lack> {
        let check_condition = |condition| self.check_condition(condition);

        match key {
            StepKey::After => step.after.iter().try_for_each(check_condition),
            StepKey::Given => step.given.iter().try_for_each(check_condition),
            StepKey::Remember if step.remember => self.check_leaders(),
            StepKey::Bind => self.check_leaders(),
            StepKey::MaxTerms | StepKey::OneLeaderPerTerm => {
                require(self.client()?.terms, Lack::Terms)
            }
            StepKey::Paths => require(
                self.store.capabilities.links == LinkControl::Messages,
                other("its links carry no HTTP messages"),
            ),
            StepKey::Question => {
                let mut states = step.question.iter().flat_map(Question::states);
                states.try_for_each(check_no_log)
            }
            key if key.is_action() => self.check_action(&step.action),
            _ => Ok(()),
        }
    }

    fn check_action(&self, action: &Action) -> Result<(), Lack> {
        match action {
            Action::Wait
            | Action::Heal(_)
            | Action::Pass(_)
            | Action::Release(_)
            | Action::Http(_) => Ok(()),
            Action::Fault(fault) => {
                self.check_fault(fault)?;
                unless_refused(fault.hold().and_then(|hold| self.store.hold_refusal(hold)))
            }
            Action::Trigger(table) => unless_refused(self.store.trigger_refusal(table.at)),
            Action::Elects(_) => self.check_leaders(),
            Action::Clients(_) => self.client().map(drop),
            Action::Time(_) => Err(other(
                "only the built-in store with one leader can stop its time",
            )),
            Action::Revive(_, true) => Err(other("only the built-in store has bootstrap")),
            Action::Resume(nodes) | Action::Revive(nodes, false) => self.check_targets(nodes),
            Action::Add | Action::Remove(_) => Err(other(
                "cluster does not change the members of an external store",
            )),
            Action::Transfer(_) => require(self.client()?.transfer, Lack::Transfer),
            Action::Operation(operation) => self.check_operation(operation),
            Action::Eventually(condition) | Action::Always(condition) => {
                self.check_condition(condition)
            }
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

    fn check_condition(&self, condition: &Condition) -> Result<(), Lack> {
        check_no_log(condition)?;

        let counts_leaders = condition.leaders.is_some() || condition.max_leaders.is_some();
        let names_leaders = condition.leads.is_some() || condition.not_leading.is_some();
        let reads_at_leader = condition.key.is_some() && condition.node.is_none();
        let is_about_settling = condition.settled.is_some();
        if is_about_settling || counts_leaders || names_leaders || reads_at_leader {
            self.check_leaders()?;
        }

        if condition.term.is_some() {
            require(self.client()?.terms, Lack::Terms)?;
        }
        if condition.equal.is_some() || condition.key.is_some() {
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

fn check_no_log(condition: &Condition) -> Result<(), Lack> {
    require(
        condition.log.is_none(),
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
