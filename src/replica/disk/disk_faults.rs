//! Faults of one disk: slow syncs, no space, failing syncs. They can be changed while the node runs. Disks in files
//! apply them in [`Io`](crate::replica::disk::io::Io), and [`FaultyDisk`] applies them to a disk in memory.

use std::io::Error;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use crate::base::types::DiskId;
use crate::replica::disk::io::failed;
use crate::replica::disk::memory::MemoryDisk;
use crate::replica::disk::{Disk, DiskError};
use crate::replica::protocol::{DurableState, WalOp};

/// `ENOSPC`, the error of a full disk on Linux and macOS.
const NO_SPACE: i32 = 28;

/// `EIO`, the error of a disk that cannot be written.
const INPUT_OUTPUT: i32 = 5;

/// The active faults of one disk. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct DiskFaults(Arc<Switches>);

#[derive(Debug, Default)]
struct Switches {
    sync_delay_micros: AtomicU64,
    is_full: AtomicBool,
    next_sync_fails: AtomicBool,
    /// How many callers have asked to skip the delay.
    skip_delay: AtomicUsize,
    /// No write or sync fails while this is set.
    skips_failures: AtomicBool,
}

/// How often a delayed sync checks whether the delay has ended early.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl DiskFaults {
    /// Delays every sync by this time.
    pub(crate) fn set_sync_delay(&self, delay: Duration) {
        let micros = delay.as_micros().min(u64::MAX.into()) as u64;
        self.0.sync_delay_micros.store(micros, Ordering::Relaxed);
    }

    pub(crate) fn sync_delay(&self) -> Duration {
        Duration::from_micros(self.0.sync_delay_micros.load(Ordering::Relaxed))
    }

    pub(crate) fn set_full(&self, is_full: bool) {
        self.0.is_full.store(is_full, Ordering::Relaxed);
    }

    /// Sets whether the next sync fails. The fault ends with that sync.
    pub(crate) fn set_failing(&self, fails: bool) {
        self.0.next_sync_fails.store(fails, Ordering::Relaxed);
    }

    pub(crate) fn is_failing(&self) -> bool {
        self.0.next_sync_fails.load(Ordering::Relaxed)
    }

    /// Ends delays early while at least one caller asks for it, for example to kill a node whose disk is slow. A caller
    /// that passes `true` must later pass `false`.
    pub(crate) fn skip_sync_delay(&self, skip: bool) {
        match skip {
            true => self.0.skip_delay.fetch_add(1, Ordering::Relaxed),
            false => self.0.skip_delay.fetch_sub(1, Ordering::Relaxed),
        };
    }

    /// Lets all writes and syncs succeed while `skip` is set. The faults stay, and apply again afterwards.
    pub(crate) fn skip_failures(&self, skip: bool) {
        self.0.skips_failures.store(skip, Ordering::Relaxed);
    }

    fn skips_failures(&self) -> bool {
        self.0.skips_failures.load(Ordering::Relaxed)
    }

    /// Sleeps for the delay of a sync; returns early when the delay is reduced or skipped.
    fn wait_for_sync_delay(&self) {
        let start = Instant::now();
        loop {
            let remaining = self.sync_delay().saturating_sub(start.elapsed());
            if remaining.is_zero() || self.0.skip_delay.load(Ordering::Relaxed) > 0 {
                return;
            }
            std::thread::sleep(remaining.min(POLL_INTERVAL));
        }
    }

    /// Returns the error of a write, if the disk is full.
    pub(crate) fn on_write(&self) -> Result<(), Error> {
        match self.0.is_full.load(Ordering::Relaxed) && !self.skips_failures() {
            true => Err(Error::from_raw_os_error(NO_SPACE)),
            false => Ok(()),
        }
    }

    /// Waits for the delay, then returns the error of a sync, if it fails.
    pub(crate) fn on_sync(&self) -> Result<(), Error> {
        self.wait_for_sync_delay();
        if self.skips_failures() {
            return Ok(());
        }

        let fails = &self.0.next_sync_fails;
        match fails.load(Ordering::Relaxed) && fails.swap(false, Ordering::Relaxed) {
            true => Err(Error::from_raw_os_error(INPUT_OUTPUT)),
            false => Ok(()),
        }
    }
}

/// The name of a disk in memory in errors, where files have their path.
const NAME: &str = "the disk in memory";

#[derive(Debug)]
pub(crate) struct FaultyDisk {
    disk: MemoryDisk,
    faults: DiskFaults,
}

impl FaultyDisk {
    pub(crate) fn new(disk: MemoryDisk, faults: DiskFaults) -> FaultyDisk {
        FaultyDisk { disk, faults }
    }
}

fn needs_sync(records: &[WalOp]) -> bool {
    records.iter().any(WalOp::needs_sync)
}

impl Disk for FaultyDisk {
    fn recover(&mut self) -> Result<DurableState, DiskError> {
        self.disk.recover()
    }

    fn write(&mut self, records: &[WalOp]) -> Result<(), DiskError> {
        let path = Path::new(NAME);
        if needs_sync(records) {
            self.faults.on_write().map_err(failed("write", path))?;
            self.faults.on_sync().map_err(failed("sync", path))?;
        }
        self.disk.write(records)
    }

    fn blocks(&self, records: &[WalOp]) -> bool {
        !self.faults.sync_delay().is_zero() && needs_sync(records)
    }

    fn lose_unsynced(&mut self) {
        self.disk.lose_unsynced();
    }

    fn wipe(&mut self, disk_id: DiskId, recovering: bool) -> Result<(), DiskError> {
        self.disk.wipe(disk_id, recovering)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::protocol::HardState;

    #[test]
    fn delayed_sync_ends_when_the_fault_is_healed_or_the_delay_skipped() {
        let ends: [fn(&DiskFaults); 2] = [
            |faults| faults.set_sync_delay(Duration::ZERO),
            |faults| faults.skip_sync_delay(true),
        ];
        for end in ends {
            let faults = DiskFaults::default();
            faults.set_sync_delay(Duration::from_secs(3600));
            let other = faults.clone();
            let sync = std::thread::spawn(move || other.on_sync());
            end(&faults);
            assert!(sync.join().is_ok_and(|synced| synced.is_ok()));
        }
    }

    fn hard_state(term: u64) -> [WalOp; 1] {
        [WalOp::HardState(HardState { term, vote: None })]
    }

    #[test]
    fn failed_write_stores_nothing_and_the_next_write_succeeds() {
        let faults = DiskFaults::default();
        let mut disk = FaultyDisk::new(MemoryDisk::new(DiskId(1)), faults.clone());
        faults.set_failing(true);
        assert!(disk.write(&hard_state(1)).is_err());
        assert!(disk.recover().is_ok_and(|found| found.hard_state.term == 0));
        assert!(disk.write(&hard_state(2)).is_ok());
        faults.set_full(true);
        let result = disk
            .write(&hard_state(3))
            .map_err(|error| error.to_string());
        assert!(result.is_err_and(|error| error.contains("No space left")));
        assert!(disk.recover().is_ok_and(|found| found.hard_state.term == 2));
    }
}
