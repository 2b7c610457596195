//! Declines the requests of clients for encryption, and finds out whether a client insists on it.
//!
//! Such a client hangs up. But so does pgx, which then dials again without encryption: it falls back. So a hang-up
//! shows that encryption is required only if no plain connection follows soon. Further requests for encryption wait
//! for that decision.
//!
//! ```text
//!          ─── a hang-up ──────────▶          no plain connection in time,
//! Optional                           InDoubt ─── or the end of the front ───▶ Required
//!          ◀── a plain connection ──
//! ```
//!
//! The proxy *declines* encryption. A client or the server *refuses* a connection without it. A refusal by the server
//! leads to `Required` from any state.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::session::{GSS_REQUEST, NO_ENCRYPTION, SSL_REQUEST, first_code};

/// How long a client may take to dial again. libpq's shortest timeout for a connection is twice as long.
const FALLBACK_TIME: Duration = Duration::from_secs(1);
/// A request for encryption has only a length and a code.
const REQUEST_BYTES: usize = 8;

/// All connections of a front share it.
#[derive(Debug, Default)]
pub(crate) struct Declining(watch::Sender<State>);

#[derive(Debug, Default)]
struct State {
    /// How many connections have begun without a request for encryption.
    plain_connections: u64,
    has_declined: bool,
    encryption: Encryption,
}

/// What the proxy knows about the need for encryption.
#[derive(Debug, Default, PartialEq)]
enum Encryption {
    #[default]
    Optional,
    /// A client has hung up, and no plain connection has followed.
    InDoubt,
    /// One side has insisted on encryption. The proxy declines it no more, and this state is final.
    Required,
}

/// The count of plain connections when the proxy declined. The proxy may accept a client's plain connection before it
/// sees that client hang up. A higher count at the hang-up then shows that the fallback has already come.
#[derive(Clone, Copy)]
struct Declined {
    plain_connections: u64,
}

impl Declining {
    /// Answers the requests for encryption at the start of a connection. Returns whether the proxy may be the reason
    /// why this connection has none.
    pub(super) async fn decline(&self, client: &mut TcpStream) -> bool {
        // After any decline, a plain connection may be the fallback of that client.
        if !asks_for_encryption(client).await {
            self.note_plain_connection();
            return self.0.borrow().has_declined;
        }

        let Some(declined) = self.decline_requests(client).await else {
            return false;
        };

        // A client that only prefers encryption goes on to start its session, here or on a new connection.
        if !starts_session(client).await {
            self.note_hang_up(declined);
            self.resolve_doubt().await;
        }
        true
    }

    /// Declines the request that the client has sent, and a second one if it follows. Returns the last decline, or
    /// `None` if encryption is required before the first one, or if the connection breaks during an answer.
    async fn decline_requests(&self, client: &mut TcpStream) -> Option<Declined> {
        self.resolve_doubt().await;
        if self.is_refused() {
            return None;
        }
        let first = self.decline_request(client).await?;

        // A client may ask for GSSAPI, and then for TLS.
        if !asks_for_encryption(client).await {
            return Some(first);
        }

        self.resolve_doubt().await;
        if self.is_refused() {
            return Some(first);
        }
        self.decline_request(client).await
    }

    /// Returns `None` if the connection breaks.
    async fn decline_request(&self, client: &mut TcpStream) -> Option<Declined> {
        let declined = self.note_decline();
        answer_no(client).await.ok()?;
        Some(declined)
    }

    /// Whether a client or the server has refused a connection without encryption.
    pub(crate) fn is_refused(&self) -> bool {
        self.0.borrow().encryption == Encryption::Required
    }

    /// Waits for a refusal, or for the `end` of the front, which turns a hang-up in doubt into a refusal. Returns
    /// whether there was one.
    pub(crate) async fn is_refused_before(&self, end: &CancellationToken) -> bool {
        let mut changes = self.0.subscribe();
        let is_required = |state: &State| state.encryption == Encryption::Required;
        let refusal = async { drop(changes.wait_for(is_required).await) };
        end.run_until_cancelled(refusal).await;

        // No client can fall back after the end.
        self.0.send_modify(|state| {
            if state.encryption == Encryption::InDoubt {
                state.encryption = Encryption::Required;
            }
        });
        self.is_refused()
    }

    /// Records that a client or the server has refused a connection without encryption.
    pub(super) fn refuse(&self) {
        self.0
            .send_modify(|state| state.encryption = Encryption::Required);
    }

    fn note_decline(&self) -> Declined {
        self.0.send_modify(|state| state.has_declined = true);

        let plain_connections = self.0.borrow().plain_connections;
        Declined { plain_connections }
    }

    fn note_hang_up(&self, declined: Declined) {
        self.0.send_modify(|state| {
            let has_dialed_again = state.plain_connections != declined.plain_connections;
            if state.encryption == Encryption::Optional && !has_dialed_again {
                state.encryption = Encryption::InDoubt;
            }
        });
    }

    fn note_plain_connection(&self) {
        self.0.send_modify(|state| {
            state.plain_connections += 1;
            if state.encryption == Encryption::InDoubt {
                state.encryption = Encryption::Optional;
            }
        });
    }

    /// Waits until no hang-up is in doubt. Without a plain connection in time, the hang-up counts as a refusal.
    async fn resolve_doubt(&self) {
        let mut changes = self.0.subscribe();
        let decided = changes.wait_for(|state| state.encryption != Encryption::InDoubt);

        if timeout(FALLBACK_TIME, decided).await.is_err() {
            self.refuse();
        }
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
    async fn hang_up_before_a_plain_connection_is_no_refusal() {
        let declining = Declining::default();
        declining.note_hang_up(declining.note_decline());

        let dial_again = async { declining.note_plain_connection() };
        tokio::join!(declining.resolve_doubt(), dial_again);

        assert!(!declining.is_refused());
        assert!(declining.0.borrow().has_declined);
    }

    #[tokio::test]
    async fn hang_up_seen_after_the_plain_connection_is_no_refusal() {
        let declining = Declining::default();
        let declined = declining.note_decline();
        declining.note_plain_connection();
        declining.note_hang_up(declined);

        declining.resolve_doubt().await;
        assert!(!declining.is_refused());
    }

    #[tokio::test]
    async fn hang_up_in_doubt_at_the_end_is_a_refusal() {
        let declining = Declining::default();
        // An earlier plain connection is no fallback.
        declining.note_plain_connection();
        declining.note_hang_up(declining.note_decline());

        let end = CancellationToken::new();
        end.cancel();
        assert!(declining.is_refused_before(&end).await);
    }
}
