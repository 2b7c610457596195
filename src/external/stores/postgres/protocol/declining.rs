//! Declines the requests of clients for encryption, and finds out whether a client insists on it.
//!
//! Such a client hangs up. But so does pgx, which then dials again without encryption. So a hang-up is a refusal only
//! if no plain connection follows soon. Further requests for encryption wait for that decision.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::session::{GSS_REQUEST, NO_ENCRYPTION, SSL_REQUEST, first_code};

/// How long a client may take to dial again. libpq's shortest timeout for a connection is twice as long.
const FALLBACK_TIME: Duration = Duration::from_secs(1);
/// A client may ask for GSSAPI, and then for TLS.
const MAX_REQUESTS: usize = 2;
/// A request for encryption has only a length and a code.
const REQUEST_BYTES: usize = 8;

#[derive(Debug, Default)]
pub(crate) struct Declining(watch::Sender<State>);

#[derive(Debug, Default)]
struct State {
    /// How many connections have begun without a request for encryption.
    plain: u64,
    has_declined: bool,
    /// Whether a client has hung up, and no plain connection has followed.
    awaits_fallback: bool,
    /// Whether one side has insisted on encryption. The proxy then declines it no more.
    is_refused: bool,
}

/// The value of `State::plain` when the proxy declined. The proxy may accept a client's plain connection before it sees
/// that client hang up. A higher count at the hang-up then shows that the fallback has already come.
#[derive(Clone, Copy)]
struct Declined(u64);

impl Declining {
    /// Answers the requests for encryption at the start of a connection. Returns whether the proxy may be the reason
    /// why this connection has none.
    pub(super) async fn decline(&self, client: &mut TcpStream) -> bool {
        if !asks_for_encryption(client).await {
            return self.note_plain_connection();
        }

        let mut declined = None;
        for request in 0..MAX_REQUESTS {
            let asks = request == 0 || asks_for_encryption(client).await;
            if !asks || self.await_fallback().await {
                break;
            }

            declined = Some(self.note_decline());
            if answer_no(client).await.is_err() {
                return false;
            }
        }
        let Some(declined) = declined else {
            return false;
        };

        // A client that only prefers encryption goes on to start its session, here or on a new connection.
        if !starts_session(client).await {
            self.note_hang_up(declined);
            self.await_fallback().await;
        }
        true
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.0.borrow().is_refused
    }

    /// Waits for a refusal, or for the `end` of the front. No client can fall back after that.
    pub(crate) async fn is_refused_before(&self, end: &CancellationToken) -> bool {
        let mut changes = self.0.subscribe();
        let refusal = async { drop(changes.wait_for(|state| state.is_refused).await) };
        end.run_until_cancelled(refusal).await;

        self.0
            .send_modify(|state| state.is_refused |= state.awaits_fallback);
        self.is_refused()
    }

    pub(super) fn refuse(&self) {
        self.0.send_modify(|state| state.is_refused = true);
    }

    fn note_decline(&self) -> Declined {
        self.0.send_modify(|state| state.has_declined = true);
        Declined(self.0.borrow().plain)
    }

    fn note_hang_up(&self, declined: Declined) {
        self.0.send_modify(|state| {
            let has_dialed_again = state.plain != declined.0;
            state.awaits_fallback |= !has_dialed_again;
        });
    }

    /// Returns whether this connection may be a fallback.
    fn note_plain_connection(&self) -> bool {
        self.0.send_modify(|state| {
            state.plain += 1;
            state.awaits_fallback = false;
        });
        self.0.borrow().has_declined
    }

    /// Waits until no hang-up is in doubt. Returns whether there was a refusal.
    async fn await_fallback(&self) -> bool {
        let mut changes = self.0.subscribe();
        let decided = changes.wait_for(|state| state.is_refused || !state.awaits_fallback);

        if timeout(FALLBACK_TIME, decided).await.is_err() {
            self.refuse();
        }
        self.is_refused()
    }
}

async fn asks_for_encryption(client: &TcpStream) -> bool {
    let mut start = [0; REQUEST_BYTES];
    matches!(client.peek(&mut start).await, Ok(REQUEST_BYTES))
        && matches!(first_code(start), Some(SSL_REQUEST | GSS_REQUEST))
}

async fn answer_no(client: &mut TcpStream) -> std::io::Result<()> {
    client.read_exact(&mut [0; REQUEST_BYTES]).await?;
    client.write_all(NO_ENCRYPTION).await
}

/// The message that starts a session begins with the highest byte of a small length.
async fn starts_session(client: &TcpStream) -> bool {
    let mut start = [0; 1];
    matches!(client.peek(&mut start).await, Ok(1)) && start == [0]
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
