//! The time of a cluster, which a user can stop. The clocks of the nodes, the delays of links and the ends of faults all
//! follow it.
//!
//! A task that waits for a moment takes a [`Ticket`] in one queue. While the time runs, each task sleeps until its
//! moment. While it stands still, a step dispatches one ticket after the other (`hosts/tasks/time`). The task drops its
//! ticket when its work is done, so the step knows when to go on.
//!
//! ```text
//! enqueue ──┬──────────────────► scheduled ──► dispatched ──► done
//!           └──► held ── heal ──────┘
//! ```
//!
//! The user can drop or dispatch a message that is scheduled or held.

mod envelope;
mod incidents;
mod queue;
mod requests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::base::sync::Mutex;
use crate::base::types::{NodeId, Time};
use crate::model::recording::Recorder;
use crate::model::wire::time::TimePace;

pub(crate) use envelope::{Blocker, Envelope, QueuedMessage};
pub(crate) use incidents::Incident;
pub(crate) use queue::{Ticket, TicketId, TicketState, Work};
pub(crate) use requests::WaitingRequest;

use incidents::Incidents;
use queue::Queue;

/// Tokio's timer cannot represent times that are too far away.
const NEVER: Duration = Duration::from_secs(365 * 24 * 3600);

/// Clones are the same time.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClusterTime(Arc<SharedTime>);

#[derive(Debug)]
struct SharedTime {
    start: Instant,
    /// Until the first stop, the time is real time, and nobody needs the lock to read it.
    was_stopped: AtomicBool,
    stands_still: AtomicBool,
    state: Mutex<Timetable>,
    /// Notified when dispatched work is done.
    done: Notify,
}

#[derive(Debug)]
struct Timetable {
    pace: TimePace,
    stops: u64,
    /// The time at `resumed`, or the present one while it stands still.
    shown: Time,
    resumed: Instant,
    resumed_at: SystemTime,
    /// The shortest way of a message while the time stands still.
    travel_time: Duration,
    queue: Queue,
    incidents: Incidents,
    /// The oldest comes first.
    requests: Vec<Arc<WaitingRequest>>,
    /// For each leader at which a read waits, the sequence number of its last message before that read.
    last_seq_before_reads: BTreeMap<NodeId, u64>,
    dead_nodes: BTreeSet<NodeId>,
    recorder: Option<Recorder>,
}

impl Default for SharedTime {
    fn default() -> SharedTime {
        let start = Instant::now();
        let timetable = Timetable {
            pace: TimePace::Running,
            stops: 0,
            shown: Time::ZERO,
            resumed: start,
            resumed_at: SystemTime::now(),
            travel_time: Duration::ZERO,
            queue: Queue::default(),
            incidents: Incidents::default(),
            requests: Vec::new(),
            last_seq_before_reads: BTreeMap::new(),
            dead_nodes: BTreeSet::new(),
            recorder: None,
        };

        SharedTime {
            start,
            was_stopped: AtomicBool::new(false),
            stands_still: AtomicBool::new(false),
            state: Mutex::new(timetable),
            done: Notify::new(),
        }
    }
}

impl Timetable {
    fn runs(&self) -> bool {
        self.pace == TimePace::Running
    }

    fn latency(&self, delay: Duration) -> Duration {
        if self.runs() {
            delay
        } else {
            delay.max(self.travel_time)
        }
    }

    fn now(&self) -> Time {
        if self.runs() {
            self.shown + self.resumed.elapsed()
        } else {
            self.shown
        }
    }

    /// Call it after each change of `pace`.
    fn show(&mut self, time: Time) {
        self.shown = time;

        if let Some(recorder) = &self.recorder {
            recorder.set_virtual_time((!self.runs()).then_some(time));
        }
    }

    fn instant(&self, time: Time) -> Instant {
        let from = if self.runs() {
            self.resumed
        } else {
            Instant::now()
        };

        from + (time - self.shown).min(NEVER)
    }
}

impl ClusterTime {
    /// Gives the records their virtual time, and records what becomes of each message while time does not run.
    pub(crate) fn record_into(&self, recorder: Option<Recorder>) {
        self.0.state.lock().recorder = recorder;
    }

    pub(crate) fn now(&self) -> Time {
        // A stop sets its flag before it reads the clock. In this order, no reader sees a later time than the stop.
        let elapsed = self.0.start.elapsed();
        if !self.was_stopped() {
            return Time::after(elapsed);
        }

        self.0.state.lock().now()
    }

    /// Returns when `time` comes if the time runs from now on.
    pub(crate) fn instant(&self, time: Time) -> Instant {
        if !self.was_stopped() {
            return self.0.start + time.elapsed().min(NEVER);
        }

        self.0.state.lock().instant(time)
    }

    /// Like [`ClusterTime::instant`], as a time of day.
    pub(crate) fn wall_clock(&self, time: Time) -> SystemTime {
        let state = self.0.state.lock();
        let from = if state.runs() {
            state.resumed_at
        } else {
            SystemTime::now()
        };

        from + (time - state.shown)
    }

    pub(crate) fn was_stopped(&self) -> bool {
        self.0.was_stopped.load(Ordering::SeqCst)
    }

    /// Whether the time moves only in steps. Slow time does that, too.
    pub(crate) fn stands_still(&self) -> bool {
        self.0.stands_still.load(Ordering::SeqCst)
    }

    pub(crate) fn pace(&self) -> TimePace {
        self.0.state.lock().pace
    }

    pub(crate) fn stops(&self) -> u64 {
        self.0.state.lock().stops
    }

    /// Returns how long a message travels on a link with this delay.
    pub(crate) fn travel_time(&self, delay: Duration) -> Duration {
        if !self.stands_still() {
            return delay;
        }

        self.0.state.lock().latency(delay)
    }

    /// Returns the pace before. The caller must wake the nodes, whose timers depend on it.
    pub(crate) fn set_pace(&self, pace: TimePace, travel_time: Duration) -> TimePace {
        let mut state = self.0.state.lock();
        let before = state.pace;
        if before == pace {
            return before;
        }

        self.0.was_stopped.store(true, Ordering::SeqCst);
        let now = state.now();
        state.resumed = Instant::now();
        state.resumed_at = SystemTime::now();

        state.stops += u64::from(state.runs());
        state.pace = pace;
        state.show(now);
        state.travel_time = travel_time;
        self.0.stands_still.store(!state.runs(), Ordering::SeqCst);

        state.incidents = Incidents::default();
        state.last_seq_before_reads.clear();
        state.queue.wake_all();
        before
    }

    pub(crate) fn set_dead(&self, node: &NodeId, is_dead: bool) {
        let dead_nodes = &mut self.0.state.lock().dead_nodes;

        if is_dead {
            dead_nodes.insert(node.clone());
        } else {
            dead_nodes.remove(node);
        }
    }

    /// Whether a step knows that `node` is dead. It must not try the port, which on some systems does not refuse.
    pub(crate) fn is_known_dead(&self, node: &NodeId) -> bool {
        self.stands_still() && self.0.state.lock().dead_nodes.contains(node)
    }

    /// Forgets the real time that a boot took before its stop. No node may run yet.
    pub(crate) fn reset(&self) {
        self.0.state.lock().show(Time::ZERO);
    }

    /// Moves a time that stands still. It never goes back.
    pub(crate) fn advance_to(&self, time: Time) {
        let mut state = self.0.state.lock();

        if !state.runs() {
            let later = state.shown.max(time);
            state.show(later);
        }
    }
}

pub(crate) fn as_micros(span: Duration) -> u64 {
    span.as_micros() as u64
}
