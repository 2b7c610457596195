//! Carries the bytes of one direction of a connection, under the faults of its link.
//!
//! ```text
//! source ─▶ read ─▶ cut? ─▶ bandwidth ─▶ queue (delay, hold) ─▶ cut? ─▶ write ─▶ sink
//!             └───────── no fault, and the queue is empty ───────▲
//! ```

use std::io;
use std::net::Shutdown;
use std::time::Duration;

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};
use tokio::time::{Instant, timeout};

use crate::base::types::NodeId;
use crate::hosts::cluster::holds::Held;
use crate::hosts::cluster::net::Network;
use crate::model::faults::{Cargo, Delivery, Topic};

const READ_BYTES: usize = 32 << 10;
/// The most bytes that wait for their delay. Beyond that, TCP slows the sender down.
const QUEUE_BYTES: usize = 1 << 20;
/// What a segment costs in the queue besides its bytes.
const SEGMENT_OVERHEAD: usize = 96;
/// On a narrow link, bytes arrive in pieces of this size, as on Ethernet.
const NARROW_SEGMENT_BYTES: usize = 1460;
/// How far ahead one connection reserves a narrow link: enough to keep it busy although timers are coarse, and little
/// enough that other connections get their turn.
const MAX_RESERVATION: Duration = Duration::from_millis(10);

pub(super) struct Link {
    pub(super) net: Network,
    /// The directed links whose faults apply: one, none from a node to itself, or several for an unknown sender.
    pub(super) ends: Vec<(NodeId, NodeId)>,
}

/// The source has reset the connection, and that news has passed the link.
pub(super) struct Reset;

enum Content {
    Bytes(Vec<u8>),
    End,
    Reset,
}

struct Segment<'a> {
    content: Content,
    sent: Instant,
    transit_time: Duration,
    held: Option<Held>,
    _room: SemaphorePermit<'a>,
}

struct Queue<'a> {
    segments: mpsc::UnboundedSender<Segment<'a>>,
    room: &'a Semaphore,
}

impl Link {
    pub(super) fn reversed(&self) -> Link {
        let ends = self.ends.iter().cloned();
        Link {
            net: self.net.clone(),
            ends: ends.map(|(from, to)| (to, from)).collect(),
        }
    }

    pub(super) fn is_cut(&self) -> bool {
        self.ends.iter().any(|(from, to)| self.net.is_cut(from, to))
    }

    /// Whether neither direction is cut, as a handshake needs.
    pub(super) fn is_passable(&self) -> bool {
        !self.ends.iter().any(|ends| self.is_cut_either_way(ends))
    }

    /// Whether no possible sender could complete a handshake.
    pub(super) fn has_only_cut_ends(&self) -> bool {
        !self.ends.is_empty() && self.ends.iter().all(|ends| self.is_cut_either_way(ends))
    }

    fn is_cut_either_way(&self, (from, to): &(NodeId, NodeId)) -> bool {
        self.net.is_cut(from, to) || self.net.is_cut(to, from)
    }

    fn is_clear(&self) -> bool {
        self.ends
            .iter()
            .all(|(from, to)| self.net.is_clear(from, to))
    }

    fn is_narrow(&self) -> bool {
        self.ends
            .iter()
            .any(|(from, to)| self.net.is_narrow(from, to))
    }

    pub(super) async fn wait_while_cut(&self) {
        self.net.until(|| !self.is_cut()).await;
    }

    pub(super) async fn wait_until_passable(&self) {
        self.net.until(|| self.is_passable()).await;
    }

    /// Returns when the stream has ended or `sink` is broken. The latter is no error here: the source may learn of it
    /// only through the opposite link.
    pub(super) async fn carry(
        &self,
        source: impl AsyncRead + Unpin,
        sink: &TcpStream,
    ) -> Result<(), Reset> {
        let room = Semaphore::new(QUEUE_BYTES);
        let (segments, queued) = mpsc::unbounded_channel();
        let queue = Queue {
            segments,
            room: &room,
        };
        tokio::select! {
            biased;
            Err(_) = self.receive(source, queue, sink) => Ok(()),
            result = self.deliver(queued, sink) => result,
        }
    }

    async fn receive(
        &self,
        mut source: impl AsyncRead + Unpin,
        queue: Queue<'_>,
        sink: &TcpStream,
    ) -> io::Result<()> {
        let mut bytes = Vec::with_capacity(READ_BYTES);
        let end = loop {
            bytes.clear();
            match source.read_buf(&mut bytes).await {
                Ok(0) => break Content::End,
                Err(_) => break Content::Reset,
                Ok(_) => {}
            }
            if self.is_clear() && queue.room.available_permits() == QUEUE_BYTES {
                self.write(&bytes, sink).await?;
                continue;
            }
            let size = if self.is_narrow() {
                NARROW_SEGMENT_BYTES
            } else {
                READ_BYTES
            };
            for piece in bytes.chunks(size) {
                self.enqueue(Content::Bytes(piece.to_vec()), &queue).await;
            }
        };
        self.enqueue(end, &queue).await;
        Ok(())
    }

    async fn enqueue(&self, content: Content, queue: &Queue<'_>) {
        let length = match &content {
            Content::Bytes(bytes) => bytes.len(),
            Content::End | Content::Reset => 0,
        };
        let room = queue
            .room
            .acquire_many((length + SEGMENT_OVERHEAD) as u32)
            .await;
        self.wait_while_cut().await;
        let (busy_time, delay) = self.schedule(length);
        let catch = |(from, to): &(NodeId, NodeId)| {
            self.net
                .catch([from, to], Topic::of_class(None), Cargo::Bytes)
                .ok()?
        };
        let _ = queue.segments.send(Segment {
            content,
            held: self.ends.iter().find_map(catch),
            sent: Instant::now(),
            transit_time: busy_time.saturating_add(delay),
            _room: room.expect("the semaphore is never closed"),
        });
        self.wait(busy_time.saturating_sub(MAX_RESERVATION)).await;
    }

    /// Returns how long the link is busy until `length` more bytes have left, and their delay after that.
    fn schedule(&self, length: usize) -> (Duration, Duration) {
        let (mut busy_time, mut longest) = (Duration::ZERO, Duration::ZERO);
        for (from, to) in &self.ends {
            let transmission = self.net.transmit(from, to, Topic::of_class(None), length);
            busy_time = busy_time.max(transmission.queue_time);
            if let Delivery::Deliver { delay, .. } = transmission.delivery {
                longest = longest.max(delay);
            }
        }
        (busy_time, longest)
    }

    /// Healing ends the wait. Otherwise one byte with a long delay would go on blocking the stream behind it.
    async fn wait(&self, time: Duration) {
        if !time.is_zero() {
            let _ = timeout(time, self.net.until(|| self.is_clear())).await;
        }
    }

    async fn deliver(
        &self,
        mut queued: mpsc::UnboundedReceiver<Segment<'_>>,
        sink: &TcpStream,
    ) -> Result<(), Reset> {
        while let Some(segment) = queued.recv().await {
            self.wait(segment.transit_time.saturating_sub(segment.sent.elapsed()))
                .await;
            if let Some(held) = &segment.held {
                held.released().await;
            }
            self.wait_while_cut().await;
            let written = match &segment.content {
                Content::Bytes(bytes) => self.write(bytes, sink).await,
                Content::End => SockRef::from(sink).shutdown(Shutdown::Write),
                Content::Reset => return Err(Reset),
            };
            if let Some(held) = segment.held {
                held.arrive(written.is_ok());
            }
            if written.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Looks for a cut before each part, because a slow receiver can stretch a write over any time.
    async fn write(&self, mut bytes: &[u8], sink: &TcpStream) -> io::Result<()> {
        while !bytes.is_empty() {
            self.wait_while_cut().await;
            match sink.try_write(bytes) {
                Ok(written) => bytes = &bytes[written..],
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => sink.writable().await?,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
