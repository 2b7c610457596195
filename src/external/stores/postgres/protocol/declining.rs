//! Finds out whether a client insists on the encryption that the proxy declines.
//!
//! Such a client hangs up. But so does pgx, which then dials again without encryption. So a hang-up is a refusal only if
//! no plain connection follows soon. Further requests for encryption wait for that decision.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// How long a client may take to dial again. libpq's shortest timeout for a connection is twice as long.
const FALLBACK_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Declining(watch::Sender<State>);

#[derive(Debug, Default)]
struct State {
    /// How many connections have begun without a request for encryption.
    plain: u64,
    has_declined: bool,
    /// Whether a client has hung up, and no plain connection has followed.
    awaits_fallback: bool,
    is_refused: bool,
}

/// The number of plain connections at a decline. The proxy may see a client's next connection before its hang-up.
#[derive(Clone, Copy)]
pub(super) struct Declined(u64);

impl Declining {
    pub(crate) fn is_refused(&self) -> bool {
        self.0.borrow().is_refused
    }

    /// Waits for a refusal, or for the `end` of the front. No client can fall back after that.
    pub(crate) async fn is_refused_before(&self, end: &CancellationToken) -> bool {
        let mut state = self.0.subscribe();
        end.run_until_cancelled(async { drop(state.wait_for(|it| it.is_refused).await) })
            .await;
        self.0.send_modify(|it| it.is_refused |= it.awaits_fallback);
        self.is_refused()
    }

    pub(super) fn refuse(&self) {
        self.0.send_modify(|it| it.is_refused = true);
    }

    pub(super) fn note_decline(&self) -> Declined {
        self.0.send_modify(|it| it.has_declined = true);
        Declined(self.0.borrow().plain)
    }

    pub(super) fn note_hang_up(&self, Declined(plain): Declined) {
        self.0
            .send_modify(|it| it.awaits_fallback |= it.plain == plain);
    }

    /// Returns whether this connection may be a fallback.
    pub(super) fn note_plain_connection(&self) -> bool {
        self.0
            .send_modify(|it| (it.plain, it.awaits_fallback) = (it.plain + 1, false));
        self.0.borrow().has_declined
    }

    /// Waits until no hang-up is in doubt. Returns whether there was a refusal.
    pub(super) async fn await_fallback(&self) -> bool {
        let mut state = self.0.subscribe();
        let decided = state.wait_for(|it| it.is_refused || !it.awaits_fallback);
        if timeout(FALLBACK_TIME, decided).await.is_err() {
            self.refuse();
        }
        self.is_refused()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn hang_up_is_a_refusal_unless_a_plain_connection_follows() {
        let declining = Declining::default();
        declining.note_hang_up(declining.note_decline());
        let dial_again = async { declining.note_plain_connection() };
        assert_eq!(
            tokio::join!(declining.await_fallback(), dial_again),
            (false, true)
        );

        let seen_late = declining.note_decline();
        declining.note_plain_connection();
        declining.note_hang_up(seen_late);
        assert!(!declining.await_fallback().await);

        declining.note_hang_up(declining.note_decline());
        let end = CancellationToken::new();
        end.cancel();
        assert!(declining.is_refused_before(&end).await);
    }
}
