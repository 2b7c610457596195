//! Serves a connection whose sender is known, one HTTP exchange after the other.
//!
//! ```text
//! sender ─▶ whole request ─▶ lost? ─▶ delay ─▶ connect, write ─▶ node
//! sender ◀─ delay ◀─ lost? ◀─ close ◀─ whole response ◀───────────┘
//! ```
//!
//! The front connects to the node only when the whole request is due, and closes as soon as it has the response. So a
//! node with one thread never waits for an idle sender or for a delayed message.
//!
//! Some traffic cannot pass as whole messages: another protocol, an upgrade, a message beyond the limits, or a response
//! that is a stream. The rest of such a connection passes as bytes, and is not recorded.

mod exchange;
pub(super) mod framing;
mod greeting;
mod operation;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::front::{Route, close_gracefully};
use super::handshake::Opening;
use super::sender::Sender;
use crate::base::debug_log::OrLog;
use crate::hosts::cluster::requests::Interruption;
use crate::model::wire::effect::Answer;
use exchange::{Ending, Exchange, Lost, Response};
use framing::{Reader, RequestHead, Stop};
use greeting::{Speaker, first_speaker};

/// Sets `is_held` while a message of the connection waits in a hold.
pub(super) async fn serve(
    route: Arc<Route>,
    sender: Sender,
    mut stream: TcpStream,
    is_held: Arc<AtomicBool>,
) {
    let sender = route.true_sender(sender, &stream).await;
    let mut opening = route.opening_until_first_byte(&sender, &stream).await;
    if sender == Sender::Unknown {
        return route
            .pass_bytes(sender, opening, None, &[], &mut stream, None)
            .await;
    }
    let mut inner = match first_speaker(&route, &sender, &stream).await {
        Speaker::Sender(inner) => inner,
        Speaker::Node(inner) => {
            return route
                .pass_bytes(sender, opening, None, &[], &mut stream, Some(inner))
                .await;
        }
    };
    let front = stream.local_addr().map_or(0, |front| front.port());
    let mut outer = Reader::new(stream, &route.proxy.memory);
    let connection = route.proxy.net.requests().new_connection();
    loop {
        let head = match read_request(&mut outer).await {
            Ok(head) => head,
            Err(Stop::Broken) => return,
            Err(_) if outer.is_empty() => {
                // The node may have wanted to know only whether it can connect.
                if opening == Opening::InCut {
                    route.proxy.count_opening_in_cut();
                }
                return close_gracefully(outer.stream());
            }
            Err(_) => {
                if sender == Sender::Client {
                    route.proxy.leaks.suspect_links();
                }
                watch_both(&route, &sender).await;
                let read = outer.take_all();
                return route
                    .pass_bytes(
                        sender,
                        opening,
                        Some(connection),
                        &read.bytes,
                        outer.stream(),
                        inner,
                    )
                    .await;
            }
        };
        // From here on, the faults decide about each message.
        opening = Opening::Allowed;

        let is_counted = sender == Sender::Client && !head.is_observer && head.method != "OPTIONS";
        let describe = || head.describe(&route.node, &route.proxy.net, outer.buffered());
        let watched = is_counted.then(|| route.proxy.net.requests().begin(connection, describe));
        let exchange = Exchange::new(route.clone(), &sender, front, head);
        let running = exchange.run(outer.take(), &mut outer, &is_held, inner.take());
        let result = match watched.flatten() {
            Some(watched) => {
                let read = |result: &Result<Response, Lost>| match result.as_ref().ok()? {
                    Response {
                        status: Some(status),
                        ..
                    } => Some(watched.request.http_answer(*status)),
                    Response { frame, .. } => frame.as_ref().map(|_| Answer::unread(&route.node)),
                };
                watched.around(running, read).await
            }
            None => Ok(running.await),
        };
        let result = match result {
            Ok(result) => result,
            Err(Interruption::Silence) => return outer.closed().await,
            Err(Interruption::Reset) => return,
        };
        let response = match result {
            Ok(response) => response,
            // The reset at the end frees a sender without a timeout.
            Err(Lost(way)) => {
                return tokio::select! {
                    () = outer.closed() => {}
                    () = exchange.healed(way) => {}
                    _ = route.hold(sender) => {}
                };
            }
        };
        if let Some(frame) = response.frame {
            // A sender that has left may have pipelined more requests.
            outer
                .stream()
                .write_all(&frame.bytes)
                .await
                .or_log("send an answer");
        }
        match response.ending {
            Ending::KeepAlive => outer.skip_empty_lines().await,
            Ending::Close => return close_gracefully(outer.stream()),
            Ending::Reset => return,
            Ending::Bytes(inner) => {
                watch_both(&route, &sender).await;
                let read = outer.take_all();
                return route
                    .splice(
                        &sender,
                        Some(connection),
                        &read.bytes,
                        outer.stream(),
                        inner,
                    )
                    .await;
            }
        }
    }
}

/// Bytes that the proxy does not read may hold the private port of either node.
async fn watch_both(route: &Route, sender: &Sender) {
    if let Sender::Node(node) = sender {
        route.proxy.leaks.watch(node, false).await;
    }
    route.proxy.leaks.watch(&route.node, false).await;
}

async fn read_request(outer: &mut Reader<TcpStream>) -> Result<RequestHead, Stop> {
    let head = outer.request_head().await?;
    if head.expects_continue {
        outer
            .stream()
            .write_all(b"HTTP/1.1 100 Continue\r\n\r\n")
            .await
            .or_log("send 100 Continue");
    }
    outer.body(head.framing).await?;
    Ok(head)
}
