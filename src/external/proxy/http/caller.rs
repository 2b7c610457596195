//! Tells whether the sender of a request still waits for its response.
//!
//! TCP shows only that the sender has closed its side. Some clients do that directly after their request, and read on.
//! So the time of the close decides: a later one means that the sender has given up.

use std::future::pending;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use tokio::net::TcpStream;

use super::framing::Reader;

/// A close within this time belongs to the request.
const HALF_CLOSE_TIME: Duration = Duration::from_millis(30);

pub(super) struct Caller<'a> {
    connection: &'a mut Reader<TcpStream>,
    asked_at: Instant,
    closed_at: Option<Instant>,
}

impl<'a> Caller<'a> {
    pub(super) fn new(connection: &'a mut Reader<TcpStream>, asked_at: Instant) -> Caller<'a> {
        Caller {
            connection,
            asked_at,
            closed_at: None,
        }
    }

    /// Waits until the sender closes its side, and returns that time.
    pub(super) async fn closed(&mut self) -> Instant {
        if self.closed_at.is_none() {
            self.connection.closed().await;
        }
        *self.closed_at.get_or_insert_with(Instant::now)
    }

    pub(super) fn has_closed(&mut self) -> bool {
        self.closed().now_or_never().is_some()
    }

    /// Never returns after a half-close.
    pub(super) async fn gave_up(&mut self) {
        if self.closed().await < self.asked_at + HALF_CLOSE_TIME {
            pending().await
        }
    }

    pub(super) fn has_given_up(&mut self) -> bool {
        self.gave_up().now_or_never().is_some()
    }

    /// Runs `work`, and notes the time if the sender closes meanwhile.
    pub(super) async fn watch_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let watch = async {
            self.closed().await;
            pending().await
        };

        tokio::select! {
            biased;
            result = work => result,
            never = watch => never,
        }
    }
}
