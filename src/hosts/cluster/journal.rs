//! Collects the inputs of a repeatable run. `model/journal` says what they are.
//!
//! An input needs a reproducible position, so inputs take turns: a write or a kill that arrives during a step waits for
//! the end of that step. A request has its turn until its node is idle again, and waits for its response without one.
//!
//! A cluster keeps the journal from its boot until something happens that no replay can repeat. After that, and in all
//! other clusters, inputs take no turns.
//!
//! A local read waits at most one second for its turn. After that, the node answers it, and the journal omits it. The
//! journal also omits malformed requests, and requests that wait at a paused node.

use std::hash::{DefaultHasher, Hasher};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use tokio::sync::Notify;

use crate::base::shell::CommandLine;
use crate::base::sync::Mutex;
use crate::hosts::cluster::boot::BootExtras;
use crate::hosts::cluster::host::NodeHost;
use crate::model::engine::EngineError;
use crate::model::faults::{DiskDamage, Fault, of_links};
use crate::model::journal::{Effect, Entry, Input};
use crate::model::wire::time::TimeState;

const MAX_ENTRIES: usize = 10_000;
const MAX_BYTES: usize = 16 << 20;

/// The action id with which a replay sends its requests. All others wait for its end.
pub(crate) const REPLAY: u64 = 0;

/// Why a cluster has no journal.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) enum Unrepeatable {
    #[default]
    NotOfUp,
    BeganRunning,
    DataDirectory,
    TimeRan,
    ClientFault,
    DiskFault,
    Trigger,
    RealTimeout,
    TooLong,
}

impl Unrepeatable {
    pub(crate) fn of_fault(fault: &Fault) -> Option<Unrepeatable> {
        match fault {
            Fault::Client { .. } => Some(Unrepeatable::ClientFault),
            Fault::SlowDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::FailSync { .. }
            | Fault::CorruptTail { .. }
            | Fault::Kill {
                disk: DiskDamage::TearTail,
                ..
            } => Some(Unrepeatable::DiskFault),
            Fault::Kill { .. }
            | Fault::Pause { .. }
            | Fault::ClockSkew { .. }
            | Fault::ClockJump { .. }
            | of_links!() => None,
        }
    }

    fn describe(self) -> &'static str {
        match self {
            Unrepeatable::NotOfUp => "`cluster up` has not started it",
            Unrepeatable::BeganRunning => "it began with running time",
            Unrepeatable::DataDirectory => "it keeps its data in a directory (--data-dir)",
            Unrepeatable::TimeRan => {
                "its time has run (`time run`, `time slow`, or a restart of all nodes)"
            }
            Unrepeatable::ClientFault => "it has had a client fault",
            Unrepeatable::DiskFault => "it has had a disk fault",
            Unrepeatable::Trigger => "it has had a trigger",
            Unrepeatable::RealTimeout => "a real timeout has interfered with a step",
            Unrepeatable::TooLong => {
                "it has exceeded the limit of the journal (10,000 inputs, or 16 MiB of keys and values)"
            }
        }
    }
}

/// Clones are the same journal.
#[derive(Debug, Clone, Default)]
pub(crate) struct Journal(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// Spares the requests to other clusters the lock.
    is_kept: AtomicBool,
    state: Mutex<State>,
    /// A fair lock could pass the turn to the frozen port of a paused node. So all waiters wake, and one wins.
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    host: Option<Weak<dyn NodeHost>>,
    /// The command that starts the same run.
    up: Option<CommandLine>,
    why_not_kept: Unrepeatable,
    entries: Vec<Entry>,
    bytes: usize,
    last_action_id: Option<u64>,
    turn: Option<TurnState>,
    is_replaying: bool,
    is_replaced: bool,
}

#[derive(Debug)]
struct TurnState {
    action_id: Option<u64>,
    /// The turn's first entry takes it.
    fingerprint: Option<u64>,
}

/// While it lives, no other input reaches the cluster.
pub(crate) struct Turn(Journal);

impl Drop for Turn {
    fn drop(&mut self) {
        self.0.change(|state| state.turn = None);
    }
}

/// What has become of an input.
#[derive(Clone, Copy)]
pub(crate) struct Outcome {
    pub(crate) has_changed: bool,
    pub(crate) has_failed: bool,
}

impl Outcome {
    pub(crate) const CHANGED: Outcome = Outcome::of_success(true);

    pub(crate) const fn of_success(has_changed: bool) -> Outcome {
        Outcome {
            has_changed,
            has_failed: false,
        }
    }
}

impl Journal {
    /// Call it before any port listens.
    pub(in crate::hosts) fn open(
        &self,
        host: Weak<dyn NodeHost>,
        extras: &BootExtras,
        has_directory: bool,
    ) {
        let mut state = self.0.state.lock();
        state.host = Some(host);
        state.up = extras.up_command();
        state.is_replaying = extras.is_replay;

        if has_directory {
            state.why_not_kept = Unrepeatable::DataDirectory;
        } else if !extras.is_stopped {
            state.why_not_kept = Unrepeatable::BeganRunning;
        } else {
            self.0.is_kept.store(state.up.is_some(), Ordering::SeqCst);
        }
    }

    pub(crate) fn is_kept(&self) -> bool {
        self.0.is_kept.load(Ordering::Relaxed)
    }

    /// Only the first reason counts.
    pub(crate) fn end(&self, why: Unrepeatable) {
        self.change(|state| {
            if self.0.is_kept.swap(false, Ordering::SeqCst) {
                state.why_not_kept = why;
                state.entries = Vec::new();
            }
        });
    }

    /// Ends the journal of a cluster that `time back` has replaced.
    pub(in crate::hosts) fn retire(&self) {
        self.change(|state| {
            state.is_replaced = true;
            self.0.is_kept.store(false, Ordering::SeqCst);
        });
    }

    /// A request may have waited for its turn behind `time back`. The old cluster must not pretend to perform it.
    pub(crate) fn refuse_if_replaced(&self) -> Result<(), EngineError> {
        if !self.0.state.lock().is_replaced {
            return Ok(());
        }

        let why = "the cluster has just gone back in time, so this command did nothing; type it again if it still fits";
        Err(EngineError::Refused(why.to_owned()))
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.0.state.lock());
        self.0.changed.notify_waiters();
    }

    /// Waits until `attempt` succeeds. Returns false if the journal ends first.
    async fn wait_until(&self, attempt: impl Fn(&mut State) -> bool) -> bool {
        while self.is_kept() {
            let changed = self.0.changed.notified();
            if attempt(&mut self.0.state.lock()) {
                return true;
            }
            if self.is_kept() {
                changed.await;
            }
        }
        false
    }

    /// Returns `None` if the journal is not kept.
    pub(crate) async fn take_turn(&self, action_id: Option<u64>) -> Option<Turn> {
        let take = |state: &mut State| {
            let may_take =
                state.turn.is_none() && (!state.is_replaying || action_id == Some(REPLAY));
            if may_take {
                state.turn = Some(TurnState {
                    action_id,
                    fingerprint: None,
                });
            }
            may_take
        };
        let turn = self.wait_until(take).await.then(|| Turn(self.clone()))?;

        if action_id != Some(REPLAY) {
            let fingerprint = Some(self.fingerprint().await);
            self.0.state.lock().turn = Some(TurnState {
                action_id,
                fingerprint,
            });
        }
        Some(turn)
    }

    /// Hashes what `time` and `status --entries` show.
    pub(crate) async fn fingerprint(&self) -> u64 {
        let host = self.0.state.lock().host.as_ref().and_then(Weak::upgrade);
        let Some(host) = host else {
            return 0;
        };

        let time = TimeState {
            can_go_back: false,
            ..host.time_state().await.unwrap_or_default()
        };
        let logs = host.log_tails().await.ok();

        let mut hasher = DefaultHasher::new();
        hasher.write(&serde_json::to_vec(&(time, logs)).unwrap_or_default());
        hasher.finish()
    }

    /// Returns whether the state differs from that at the start of the present turn.
    pub(crate) async fn has_turn_changed_state(&self) -> bool {
        let before = self
            .0
            .state
            .lock()
            .turn
            .as_ref()
            .and_then(|turn| turn.fingerprint);

        match before {
            Some(before) => before != self.fingerprint().await,
            None => false,
        }
    }

    /// Adds an input of the present turn.
    pub(crate) fn add(&self, input: Input, outcome: Outcome) {
        let mut state = self.0.state.lock();
        if !self.is_kept() || state.is_replaying {
            return;
        }

        let Some(turn) = &mut state.turn else {
            return;
        };
        let action_id = turn.action_id;
        let fingerprint = turn.fingerprint.take();

        let is_same_turn = fingerprint.is_none();
        let is_same_command = action_id.is_some() && action_id == state.last_action_id;
        let effect = if !outcome.has_changed {
            Effect::None
        } else if is_same_turn || is_same_command {
            Effect::ContinuesAction
        } else {
            state.last_action_id = action_id;
            Effect::BeginsAction
        };

        state.bytes += input.size();
        state.entries.push(Entry {
            input,
            effect,
            has_failed: outcome.has_failed,
            fingerprint,
        });

        if state.entries.len() > MAX_ENTRIES || state.bytes > MAX_BYTES {
            drop(state);
            self.end(Unrepeatable::TooLong);
        }
    }

    pub(crate) fn has_action(&self) -> bool {
        let state = self.0.state.lock();
        state
            .entries
            .iter()
            .any(|entry| entry.effect == Effect::BeginsAction)
    }

    /// Returns the `up` and the inputs of the run, or says why it is not repeatable.
    pub(crate) fn read(&self) -> Result<(CommandLine, Vec<Entry>), EngineError> {
        self.refuse_if_replaced()?;
        let state = self.0.state.lock();

        let plain_up = || CommandLine::new("up").args("--detach --time stopped");
        let up = state.up.clone().unwrap_or_else(plain_up);
        if self.is_kept() {
            return Ok((up, state.entries.clone()));
        }

        let why = state.why_not_kept.describe();
        Err(EngineError::Refused(format!(
            "the run of this cluster is not repeatable, because {why}; for a repeatable run, end the cluster with `down` and type: {up}"
        )))
    }

    /// Takes over the entries that a replay has repeated, and lets other inputs in.
    pub(crate) fn end_replay(&self, entries: Vec<Entry>) {
        self.change(|state| {
            state.is_replaying = false;

            if self.is_kept() {
                state.bytes = entries.iter().map(|entry| entry.input.size()).sum();
                state.entries = entries;
            }
        });
    }

    pub(crate) async fn await_end_of_replay(&self) {
        self.wait_until(|state| !state.is_replaying).await;
    }
}
