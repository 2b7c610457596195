//! Asks the cluster each second for its events and for its lost writes.
//!
//! It follows the cluster through `stop` and `start`. The nodes of `--peers` have no control server, so it sees nothing
//! of those.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use tokio::time::{sleep, timeout};

use super::losses::{LossCount, Risk};
use crate::base::event::Event;
use crate::cli::shared::replay_wait;
use crate::cli::shared::target::{Peers, RunningCluster};
use crate::cli::shared::{CliError, GlobalArgs, target};
use crate::client::registry::{self, StateFile, stopped};
use crate::model::wire::control::{EventRecord, MissingWrites};
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::visible::Visible;
use crate::trials::load::tally::Outage;
use crate::trials::load::{Destination, Traffic};

/// The line of a second must appear even if the cluster hangs.
const LOOK_TIMEOUT: Duration = Duration::from_millis(700);

/// No later line can show what the last look misses, so that one waits for a slow cluster.
const LAST_LOOK_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the last line waits for a check of an engine that is under way.
const CHECK_TIME: Duration = Duration::from_secs(2);
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

const MOST_FAULTS: usize = 10_000;

/// A fault may begin this long before the last write that succeeds, as when a leader steps down only after a timeout.
const DELAY_OF_EFFECT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Observer {
    cluster: Option<RunningCluster>,
    store: StoreUnderTest,
    last_event: u64,
    data_dir: Option<DataDirectory>,
    /// Absent if the cluster counts no losses.
    lost: Option<LossCount>,
    /// Whether the latest look has read them.
    are_losses_current: bool,
    faults: VecDeque<EventRecord>,
    is_stopped: bool,
    /// A new process knows nothing of the writes that its predecessor had in memory.
    was_stopped: bool,
}

/// What has happened since the last look.
#[derive(Default)]
pub(super) struct News {
    pub(super) events: Vec<EventRecord>,
    pub(super) lost: Option<u64>,
}

pub(super) struct Losses {
    pub(super) count: u64,
    /// The further losses of the cluster in the same time.
    pub(super) others: u64,
    /// Whether some of those may be ours.
    pub(super) has_unnamed: bool,
    pub(super) risk: Option<Risk>,
    /// Without a status, the risk is unknown.
    pub(super) has_status: bool,
    /// Why more writes may be lost.
    pub(super) gap: Option<Gap>,
    /// The writes that the check of an engine has not decided.
    pub(super) unchecked: u64,
    pub(super) missing: Option<MissingWrites>,
}

impl Losses {
    pub(super) fn is_at_risk(&self) -> bool {
        self.risk.is_some() || self.missing.is_some()
    }
}

#[derive(Clone, Copy)]
pub(super) enum Gap {
    /// The cluster checks only the latest write of each key.
    OverwrittenWrites,
    /// It has stopped, or does not answer.
    Interruption,
    /// It has lost more writes than it can name.
    UnnamedWrites,
}

impl Observer {
    pub(super) async fn connect(global: &GlobalArgs, peers: &Peers) -> Result<Observer, CliError> {
        if !peers.peers.is_empty() {
            return Ok(Observer::default());
        }

        let cluster = target::find_running(global)?;
        let store = cluster.store().await?;
        let status = cluster.status().await?;

        // These are the stores for which `cluster lost` has an answer.
        let is_attached = store.subject().has_operator();
        let counts_losses = !is_attached && Visible::of(&store).roles;

        Ok(Observer {
            data_dir: data_dir_of(&cluster.state),
            cluster: Some(cluster),
            store,
            last_event: status.last_event,
            lost: counts_losses.then(|| LossCount::after(status.lost.count)),
            ..Observer::default()
        })
    }

    pub(super) fn store(&self) -> &StoreUnderTest {
        &self.store
    }

    pub(super) fn state(&self) -> Option<&StateFile> {
        self.cluster.as_ref().map(|cluster| &cluster.state)
    }

    pub(super) fn is_own_store(&self) -> bool {
        self.cluster.is_some() && !self.store().subject().has_operator()
    }

    pub(super) async fn has_gone_back(&self) -> bool {
        match &self.cluster {
            Some(cluster) => replay_wait::has_gone_back(&cluster.control).await,
            None => false,
        }
    }

    pub(super) fn sees_all_losses(&self) -> bool {
        self.store().subject().shows_logs()
    }

    /// What this cannot read in time belongs to the next line.
    pub(super) async fn look(&mut self, traffic: &Traffic) -> News {
        self.look_within(LOOK_TIMEOUT, traffic).await
    }

    pub(super) async fn last_look(&mut self, traffic: &Traffic) -> News {
        self.await_check().await;
        self.look_within(LAST_LOOK_TIMEOUT, traffic).await
    }

    async fn look_within(&mut self, limit: Duration, traffic: &Traffic) -> News {
        let mut news = News::default();

        let looking = async {
            news.events.extend(self.notice_stop());
            self.find_cluster_again(traffic).await;

            // Another cluster may answer on the port of ours.
            if self.is_stopped {
                return None;
            }

            news.events.extend(self.new_events().await?);
            news.lost = self.new_losses(traffic).await;
            Some(())
        };
        timeout(limit, looking).await.unwrap_or_default();

        self.are_losses_current = news.lost.is_some();
        news
    }

    /// A cluster that has stopped cannot report that any more, so this makes the event.
    fn notice_stop(&mut self) -> Option<EventRecord> {
        let state = &self.cluster.as_ref()?.state;
        if self.is_stopped || registry::is_running(state) {
            return None;
        }
        self.is_stopped = true;
        self.was_stopped = true;

        let record = EventRecord {
            seq: self.last_event + 1,
            time: humantime::format_rfc3339_millis(SystemTime::now()).to_string(),
            node: None,
            event: Event::Stopping,
        };
        self.faults.push_back(record.clone());
        Some(record)
    }

    /// The cluster may have other nodes by now, or run in a new process.
    async fn find_cluster_again(&mut self, traffic: &Traffic) -> Option<()> {
        let known = &self.cluster.as_ref()?.state;
        let found = target::find_again(&known.name).ok()?;
        if found.state == *known {
            self.is_stopped = false;
            return Some(());
        }

        // Another cluster may have taken the name, and that must not get our keys.
        let store = found.store().await.ok()?;
        let is_new = found.state.nonce != known.nonce;
        let is_same_kind = store.subject() == self.store().subject();
        if is_new && !(is_same_kind && self.is_own_store() && self.is_continued_by(&found.state)) {
            return None;
        }
        let nodes = found.data_nodes().await.ok()?;
        traffic.send_to(Destination::new(nodes, &store, Some(&found.state)));

        if is_new {
            self.is_stopped = false;
            self.last_event = 0;
            self.data_dir = data_dir_of(&found.state);
            if let Some(lost) = &mut self.lost {
                lost.restart();
            }
        }
        self.cluster = Some(found);
        Some(())
    }

    /// Whether the process `later` runs on the data of our cluster.
    fn is_continued_by(&self, later: &StateFile) -> bool {
        let Some(options) = registry::start_options(later) else {
            return false;
        };
        let has_same_directory = self.data_dir.is_some() && self.data_dir == data_dir_of(later);

        // `stop` moves data from memory into a directory, and records that.
        let nonce = self.state().map(|state| &state.nonce);
        let record = stopped::find(&later.name);
        let record = record.filter(|record| record.nonce.as_ref() == nonce);

        has_same_directory || record.is_some_and(|record| record.is_continued_by(&options))
    }

    async fn new_events(&mut self) -> Option<Vec<EventRecord>> {
        let control = &self.cluster.as_ref()?.control;
        let stream = control.events(self.last_event, false).await.ok()?;

        let mut events = stream.collect().await;
        self.last_event = events.last().map_or(self.last_event, |record| record.seq);
        events.retain(|record| is_fault(&record.event) || is_recovery(&record.event));

        let faults = events.iter().filter(|record| is_fault(&record.event));
        self.faults.extend(faults.cloned());
        let excess = self.faults.len().saturating_sub(MOST_FAULTS);
        self.faults.drain(..excess);

        Some(events)
    }

    async fn new_losses(&mut self, traffic: &Traffic) -> Option<u64> {
        let count = self.lost.as_mut()?;
        let lost = self.cluster.as_ref()?.control.lost(None).await.ok()?;

        Some(count.update(&lost, traffic.key_prefix()))
    }

    /// Gives the monitor of an engine time to read the writes back, as `cluster lost` does.
    async fn await_check(&self) {
        let Some(cluster) = self.cluster.as_ref().filter(|_| !self.store.is_built_in()) else {
            return;
        };

        let waiting = async {
            while let Ok(Some(writes)) = cluster.control.unchecked_writes().await
                && writes.waiting > 0
            {
                sleep(CHECK_INTERVAL).await;
            }
        };
        timeout(CHECK_TIME, waiting).await.unwrap_or_default();
    }

    /// Returns `None` if the cluster counts no losses.
    pub(super) async fn losses(&self) -> Option<Losses> {
        let (lost, cluster) = self.lost.as_ref().zip(self.cluster.as_ref())?;
        let status = cluster.status().await.ok().filter(|_| !self.is_stopped);

        let gap = if self.was_stopped || status.is_none() || !self.are_losses_current {
            Some(Gap::Interruption)
        } else if lost.has_unnamed {
            Some(Gap::UnnamedWrites)
        } else {
            (!self.sees_all_losses()).then_some(Gap::OverwrittenWrites)
        };
        let unchecked = cluster.control.unchecked_writes().await.ok().flatten();

        Some(Losses {
            count: lost.own,
            has_status: status.is_some(),
            others: lost.others(),
            has_unnamed: lost.has_unnamed,
            risk: status
                .as_ref()
                .and_then(|status| Risk::of(status, self.store())),
            gap,
            unchecked: unchecked.map_or(0, |writes| writes.waiting + writes.changed),
            missing: status.and_then(|status| status.lost.missing),
        })
    }

    /// Returns the first fault at the beginning of the outage, or else the last one shortly before it.
    pub(super) fn fault_before(&self, outage: &Outage) -> Option<EventRecord> {
        let time_of = |record: &EventRecord| humantime::parse_rfc3339(&record.time).ok();
        let is_between = |record: &EventRecord, from: SystemTime, to: SystemTime| {
            time_of(record).is_some_and(|time| (from..=to).contains(&time))
        };

        let began = outage.began;
        let beginning = outage.length.min(outage.usual_gap + DELAY_OF_EFFECT);

        let mut faults = self.faults.iter();
        let during = faults
            .clone()
            .find(|it| is_between(it, began, began + beginning));
        let before = faults.rfind(|it| is_between(it, began - DELAY_OF_EFFECT, began));

        during.or(before).cloned()
    }
}

#[derive(PartialEq)]
struct DataDirectory {
    path: PathBuf,
    /// The user may remove the directory, and give its path to a new cluster.
    created: Option<SystemTime>,
}

fn data_dir_of(state: &StateFile) -> Option<DataDirectory> {
    let path = registry::start_options(state)?.data_dir?;
    let created = path.metadata().ok()?.created().ok();

    Some(DataDirectory { path, created })
}

fn is_fault(event: &Event) -> bool {
    use Event::*;

    matches!(
        event,
        Killed | Crashed { .. } | Wiped | Removed | DiskFailed { .. } | FaultInjected { .. }
    )
}

fn is_recovery(event: &Event) -> bool {
    use Event::*;

    matches!(
        event,
        Leader { .. } | Revived | DiskRecovered | FaultHealed { .. }
    )
}
