//! Collects the inputs of a repeatable run. `model/journal` says what they are.
//!
//! An input needs a reproducible position, so inputs take turns: a write or a kill that arrives during a step waits for
//! the end of that step. A request has its turn until its node is idle again, and waits for its response without one.
//!
//! A cluster keeps the journal from its boot until something happens that no replay can repeat. After that, and in all
//! other clusters, inputs take no turns. If that was running time, the entries up to then stay, because a new cluster
//! on the same ports can still repeat them. A change of members rules that out, because it changes the ports.
//!
//! A local read waits at most one second for its turn. After that, the node answers it, and the journal omits it. The
//! journal also omits requests with an invalid key or header, and requests that wait at a paused node.

use std::hash::{DefaultHasher, Hasher};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use tokio::sync::Notify;

use crate::base::shell::CommandLine;
use crate::base::sync::Mutex;
use crate::hosts::cluster::boot::ClusterOptions;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::unrepeatable::{NotRepeatable, Unrepeatable};
use crate::model::host::HostError;
use crate::model::journal::timeline::Timeline;
use crate::model::journal::{Effect, Entry, Input};
use crate::model::wire::replay::ReplayDirection;
use crate::model::wire::time::TimeState;

const MAX_ENTRIES: usize = 10_000;
const MAX_BYTES: usize = 16 << 20;

/// The action id with which a replay sends its requests. Only these pass `replay_gate.rs` meanwhile.
pub(crate) const REPLAY: u64 = 0;

/// Clones are the same journal.
#[derive(Debug, Clone, Default)]
pub(crate) struct Journal(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// Spares the requests to other clusters the lock.
    is_kept: AtomicBool,
    /// The run has begun as a repeatable one, and its time has never run.
    is_stepped: AtomicBool,
    /// How often the run has gone back in time before this cluster.
    replays: AtomicU64,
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
    timeline: Timeline,
    /// The undone actions that `timeline` has lost.
    discarded_actions: usize,
    last_action_id: Option<u64>,
    turn: Option<TurnState>,
    /// The changes of members that are under way, or may have been made.
    member_changes: usize,
    /// A cluster that was replaced keeps it for good.
    replay: Option<ReplayDirection>,
    is_replaced: bool,
}

impl State {
    fn has_time_run(&self) -> bool {
        self.why_not_kept == Unrepeatable::TimeRan
    }

    fn refusal(&self, reason: Unrepeatable) -> NotRepeatable {
        match self.up.clone() {
            Some(up) => NotRepeatable { reason, up },
            None => NotRepeatable::plain(reason),
        }
    }

    fn refuse_during_replay(&self) -> Result<(), HostError> {
        match self.replay {
            Some(direction) => Err(HostError::Refused(direction.refusal())),
            None => Ok(()),
        }
    }
}

#[derive(Debug)]
struct TurnState {
    action_id: Option<u64>,
    /// The turn's first entry takes it.
    fingerprint: Option<u64>,
    /// The timestamp of the recording at the start of the turn.
    at: Option<u64>,
}

/// What a journal has of its run.
pub(crate) struct Run {
    /// The command that starts the same run.
    pub(crate) up: CommandLine,
    pub(crate) timeline: Timeline,
    /// The cluster has gone on from the present of `timeline` with running time.
    pub(crate) has_time_run: bool,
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
    pub(in crate::hosts) fn open(&self, host: Weak<dyn NodeHost>, options: &ClusterOptions) {
        let mut state = self.0.state.lock();
        state.host = Some(host);
        state.up = options.up_command();
        state.replay = (options.replays > 0).then_some(ReplayDirection::Back);
        self.0.replays.store(options.replays, Ordering::SeqCst);

        if options.data_dir.is_some() {
            state.why_not_kept = Unrepeatable::DataDirectory;
        } else if !options.is_stopped {
            state.why_not_kept = Unrepeatable::BeganRunning;
        } else {
            self.0.is_kept.store(state.up.is_some(), Ordering::SeqCst);
            self.0
                .is_stepped
                .store(state.up.is_some(), Ordering::SeqCst);
        }
    }

    pub(crate) fn is_kept(&self) -> bool {
        self.0.is_kept.load(Ordering::Relaxed)
    }

    pub(crate) fn is_in_turn(&self) -> bool {
        self.0.state.lock().turn.is_some()
    }

    /// Unlike [`Journal::is_kept`], this stays true after a fault that a replay cannot repeat.
    pub(crate) fn is_stepped(&self) -> bool {
        self.0.is_stepped.load(Ordering::Relaxed)
    }

    /// Only the first reason counts.
    pub(crate) fn end(&self, why: Unrepeatable) {
        if why == Unrepeatable::TimeRan {
            self.0.is_stepped.store(false, Ordering::SeqCst);
        }

        self.change(|state| {
            if !self.0.is_kept.swap(false, Ordering::SeqCst) {
                return;
            }

            state.why_not_kept = why;
            if !state.has_time_run() {
                state.discarded_actions += state.timeline.undone_actions();
                state.timeline = Timeline::default();
            }
        });
    }

    /// From now on, the cluster cannot go back. Fails if it is already doing so.
    pub(in crate::hosts) fn begin_change_of_members(&self) -> Result<(), HostError> {
        let mut state = self.0.state.lock();
        state.refuse_during_replay()?;

        state.member_changes += 1;
        Ok(())
    }

    /// For a change that was refused.
    pub(in crate::hosts) fn cancel_change_of_members(&self) {
        self.0.state.lock().member_changes -= 1;
    }

    /// Ends the journal of a cluster that `time back` has replaced.
    pub(in crate::hosts) fn retire(&self) {
        self.change(|state| {
            state.is_replaced = true;
            self.0.is_kept.store(false, Ordering::SeqCst);
        });
    }

    /// A request may have waited for its turn behind `time back`. The old cluster must not pretend to perform it.
    pub(crate) fn refuse_if_replaced(&self) -> Result<(), HostError> {
        if !self.0.state.lock().is_replaced {
            return Ok(());
        }

        let why = "the cluster has just gone back in time, so this command did nothing; type it again if it still fits";
        Err(HostError::Refused(why.to_owned()))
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
                state.turn.is_none() && (state.replay.is_none() || action_id == Some(REPLAY));
            if may_take {
                state.turn = Some(TurnState {
                    action_id,
                    fingerprint: None,
                    at: None,
                });
            }
            may_take
        };
        let turn = self.wait_until(take).await.then(|| Turn(self.clone()))?;

        // The action before this one gets its own moment, however quickly this one follows.
        if let Some(host) = self.host() {
            host.record_moment().await;
        }

        if action_id != Some(REPLAY) {
            let at = self.timestamp();
            let fingerprint = Some(self.fingerprint().await);
            self.0.state.lock().turn = Some(TurnState {
                action_id,
                fingerprint,
                at,
            });
        }
        Some(turn)
    }

    fn host(&self) -> Option<Arc<dyn NodeHost>> {
        self.0.state.lock().host.as_ref().and_then(Weak::upgrade)
    }

    /// Returns the present in the recording, if there is one.
    pub(crate) fn timestamp(&self) -> Option<u64> {
        Some(self.host()?.core().timestamp()?.at)
    }

    /// Hashes what `time` and `status --entries` show.
    pub(crate) async fn fingerprint(&self) -> u64 {
        let Some(host) = self.host() else {
            return 0;
        };

        // These fields depend on the way by which the cluster has come to its state.
        let time = TimeState {
            can_go_back: false,
            can_go_forward: false,
            undone_actions: 0,
            discarded_actions: 0,
            stops: 0,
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
        if !self.is_kept() || state.replay.is_some() {
            return;
        }

        let Some(turn) = &mut state.turn else {
            return;
        };
        let TurnState { action_id, at, .. } = *turn;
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

        let discarded = state.timeline.add(Entry {
            input,
            effect,
            has_failed: outcome.has_failed,
            fingerprint,
            at,
        });
        state.discarded_actions += discarded;

        let timeline = &state.timeline;
        if timeline.entries().len() > MAX_ENTRIES || timeline.bytes() > MAX_BYTES {
            drop(state);
            self.end(Unrepeatable::TooLong);
        }
    }

    pub(crate) fn can_go_back(&self) -> bool {
        self.is_kept() && self.0.state.lock().timeline.present() > 0
    }

    /// Returns how many actions `time forward` can redo.
    pub(crate) fn undone_actions(&self) -> usize {
        if !self.is_kept() {
            return 0;
        }

        self.0.state.lock().timeline.undone_actions()
    }

    pub(crate) fn discarded_actions(&self) -> usize {
        self.0.state.lock().discarded_actions
    }

    /// Returns the run up to its present state, or says why it is not repeatable.
    pub(crate) fn read(&self) -> Result<Run, NotRepeatable> {
        let state = self.0.state.lock();

        match &state.up {
            Some(up) if self.is_kept() => Ok(Run {
                up: up.clone(),
                timeline: state.timeline.clone(),
                has_time_run: false,
            }),
            _ => Err(state.refusal(state.why_not_kept)),
        }
    }

    /// Like [`read`](Self::read). If time has run, returns the run up to that moment.
    pub(crate) fn read_repeatable_part(&self) -> Result<Run, NotRepeatable> {
        let refusal = match self.read() {
            Err(refusal) if refusal.reason == Unrepeatable::TimeRan => refusal,
            other => return other,
        };

        let state = self.0.state.lock();
        if state.member_changes > 0 {
            return Err(state.refusal(Unrepeatable::MembersChanged));
        }

        Ok(Run {
            up: refusal.up,
            timeline: state.timeline.clone(),
            has_time_run: true,
        })
    }

    /// Whether the cluster may ever replay actions.
    pub(crate) fn may_replay(&self) -> bool {
        self.is_kept() || self.0.state.lock().has_time_run()
    }

    pub(crate) fn replays(&self) -> u64 {
        self.0.replays.load(Ordering::Relaxed)
    }

    pub(crate) fn replay(&self) -> Option<ReplayDirection> {
        self.0.state.lock().replay
    }

    /// Keeps all other inputs out. After time has run, no turn does that, so this can fail.
    pub(crate) fn begin_replay(&self, direction: ReplayDirection) -> Result<(), HostError> {
        let mut state = self.0.state.lock();
        state.refuse_during_replay()?;
        if state.member_changes > 0 {
            return Err(state.refusal(Unrepeatable::MembersChanged).into());
        }

        state.replay = Some(direction);
        Ok(())
    }

    /// Takes over the timeline whose present a replay has reached, and lets other inputs in.
    pub(crate) fn end_replay(&self, timeline: Timeline) {
        self.change(|state| {
            state.replay = None;
            state.last_action_id = None;

            if self.is_kept() || state.has_time_run() {
                state.timeline = timeline;
            }
        });
    }

    /// Also returns when the cluster is replaced, because the replay then goes on in another one.
    pub(crate) async fn await_end_of_replay(&self) {
        let has_ended = |state: &State| state.replay.is_none() || state.is_replaced;

        loop {
            let changed = self.0.changed.notified();
            if has_ended(&self.0.state.lock()) {
                return;
            }
            changed.await;
        }
    }
}
