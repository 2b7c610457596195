//! Deliberate bugs for testing the tests. Each is a mistake from a real implementation, or one that the Raft paper
//! warns of.
//!
//! The source has only their names. The wrong code is data in `tests/planted/mod.rs`, and the Cargo feature `planted`
//! builds a copy of the source with it. That copy asks `is_active` at the place of each bug, and the environment
//! variable `PLANTED` activates one bug by name:
//!
//! ```text
//! PLANTED=two-votes-in-a-term cargo test --features planted --test offline protocol::
//! cargo build --release --features planted && PLANTED=two-votes-in-a-term target/release/cluster …
//! ```
//!
//! Never publish a binary with this feature. `cluster --version` shows whether it is on.

mod catalogue;

pub use catalogue::Mutant;

/// The program's version, with a warning in test builds that have deliberate bugs or ignore faults.
pub const VERSION: &str = match (cfg!(feature = "planted"), cfg!(feature = "unbreakable")) {
    (true, _) => concat!(
        env!("CARGO_PKG_VERSION"),
        " (with planted bugs: PLANTED=NAME)"
    ),
    (false, true) => concat!(
        env!("CARGO_PKG_VERSION"),
        " (unbreakable: no fault but a kill has an effect)"
    ),
    (false, false) => env!("CARGO_PKG_VERSION"),
};

#[cfg(feature = "planted")]
pub use switch::{activate, active, is_active};

#[cfg(feature = "planted")]
mod switch {
    use std::io::Write;
    use std::sync::atomic::{AtomicU16, Ordering};

    use super::Mutant;

    /// The environment variable has not been read yet.
    const UNREAD: u16 = u16::MAX;
    const NONE: u16 = u16::MAX - 1;

    /// The number of the active mutant.
    static ACTIVE: AtomicU16 = AtomicU16::new(UNREAD);

    #[inline]
    pub fn is_active(mutant: Mutant) -> bool {
        number() == mutant as u16
    }

    /// Returns the active mutant, if there is one.
    pub fn active() -> Option<Mutant> {
        Mutant::ALL.get(usize::from(number())).copied()
    }

    /// Activates only `mutant` from now on, or none, whatever the environment says.
    pub fn activate(mutant: Option<Mutant>) {
        let number = mutant.map_or(NONE, |mutant| mutant as u16);
        ACTIVE.store(number, Ordering::Relaxed);
    }

    #[inline]
    fn number() -> u16 {
        match ACTIVE.load(Ordering::Relaxed) {
            UNREAD => read_environment(),
            number => number,
        }
    }

    #[cold]
    fn read_environment() -> u16 {
        let name = std::env::var("PLANTED").unwrap_or_default();
        // Ignoring an unknown name would make the tests look as if they had missed the bug.
        let find = || Mutant::from_name(&name).unwrap_or_else(|| exit_unknown(&name));
        activate((!name.is_empty()).then(find));
        ACTIVE.load(Ordering::Relaxed)
    }

    fn exit_unknown(name: &str) -> ! {
        let names: Vec<&str> = Mutant::ALL.iter().map(|mutant| mutant.name()).collect();
        // `eprintln!` would be captured by the test harness and lost at exit.
        let mut stderr = std::io::stderr();
        let names = names.join(", ");
        let _ = writeln!(stderr, "PLANTED={name}: there is no such bug, only {names}");
        std::process::exit(2);
    }
}
