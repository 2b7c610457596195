//! Reads the bodies of requests, within limits of size and time.
//!
//! A value with invalid UTF-8 gets the status 400. A byte order mark before a value is ignored.

use std::error::Error;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use http::{HeaderMap, StatusCode, header};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use tokio::time::timeout;

use crate::base::server::{BODY_PIECE, ClientConnection, READ_TIMEOUT};
use crate::hosts::tasks::http::response;

/// Reads the body of `request`, up to `limit` bytes.
pub(crate) async fn read(
    request: Request,
    limit: usize,
    client: &ClientConnection,
) -> Result<Bytes, Response> {
    if content_length(request.headers()).is_some_and(|length| length > limit as u64) {
        return Err(response::too_large(limit));
    }
    // Data arrives, so the connection does not count as idle.
    let on_piece = || client.set_busy(false);
    let received = read_pieces(request.into_body(), limit, READ_TIMEOUT, on_piece).await;
    client.set_busy(true);
    received
}

/// Reads `body`, up to `limit` bytes. Each [`BODY_PIECE`] must arrive within `piece_timeout`, and `on_piece` is called
/// for each but the last.
async fn read_pieces(
    body: Body,
    limit: usize,
    piece_timeout: Duration,
    on_piece: impl Fn(),
) -> Result<Bytes, Response> {
    let mut body = Limited::new(body, limit);
    let mut received = BytesMut::new();
    let received = loop {
        match timeout(piece_timeout, read_piece(&mut body, &mut received)).await {
            Ok(Ok(Piece::More)) => on_piece(),
            Ok(Ok(Piece::Last)) => break Ok(Ok(received)),
            Ok(Err(error)) => break Ok(Err(error)),
            Err(elapsed) => break Err(elapsed),
        }
    };
    match received {
        Ok(Ok(body)) => Ok(body.freeze()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(response::too_large(limit)),
        // The client has left or violates the protocol, so it will hardly read this response.
        Ok(Err(_)) => Err(response::error(StatusCode::BAD_REQUEST, "Invalid request")),
        Err(_) => Err(response::request_timeout()),
    }
}

enum Piece {
    More,
    Last,
}

/// Appends the next [`BODY_PIECE`] of `body` to `received`, or what is left of it.
async fn read_piece(
    body: &mut Limited<Body>,
    received: &mut BytesMut,
) -> Result<Piece, Box<dyn Error + Send + Sync>> {
    let end = received.len() + BODY_PIECE;
    while received.len() < end {
        // hyper would report the end only after one more poll of the connection.
        if body.is_end_stream() {
            return Ok(Piece::Last);
        }
        match body.frame().await {
            Some(frame) => {
                // Trailers are ignored.
                if let Ok(data) = frame?.into_data() {
                    received.extend_from_slice(&data);
                }
            }
            None => return Ok(Piece::Last),
        }
    }
    Ok(Piece::More)
}

/// Reads and ignores a body, so that the connection can be used again. If the body is too long or too slow, the
/// connection is closed.
pub(crate) async fn discard(request: Request, limit: usize, client: &ClientConnection) {
    let _ = read(request, limit, client).await;
}

fn content_length(headers: &HeaderMap) -> Option<u64> {
    headers
        .get(header::CONTENT_LENGTH)?
        .to_str()
        .ok()?
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use futures_util::stream::{self, StreamExt};

    use super::*;

    /// Returns a body that never ends after `pieces`.
    fn unfinished(pieces: &[usize]) -> Body {
        let pieces: Vec<_> = pieces.iter().map(|size| Ok(vec![b'x'; *size])).collect();
        let never = stream::pending::<Result<Vec<u8>, std::io::Error>>();
        Body::from_stream(stream::iter(pieces).chain(never))
    }

    #[tokio::test]
    async fn client_that_stops_sending_gets_a_timeout() {
        let body = unfinished(&[100]);
        let received = read_pieces(body, 1 << 20, Duration::from_millis(1), || ()).await;
        let response = received.expect_err("the body never ends");
        assert_eq!(response.status(), StatusCode::REQUEST_TIMEOUT);
    }

    /// So a client may need longer than one timeout for the whole body.
    #[tokio::test]
    async fn timeout_starts_again_after_each_piece() {
        let mut body = Limited::new(
            unfinished(&[BODY_PIECE, BODY_PIECE / 2, BODY_PIECE]),
            1 << 20,
        );
        let mut received = BytesMut::new();
        for _ in 0..2 {
            let piece = read_piece(&mut body, &mut received).await;
            assert!(matches!(piece, Ok(Piece::More)));
        }
        assert_eq!(received.len(), 5 * BODY_PIECE / 2);
    }
}
