//! Lets a node speak first, as a server of MySQL or NATS does.
//!
//! A front usually connects to its node only when it has read a request. In a private network, a port may have any
//! protocol. So if the sender stays silent, the front connects at once, and waits for either side.

use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::external::proxy::front::Route;
use crate::external::proxy::sender::Sender;

const SILENCE: Duration = Duration::from_millis(50);

pub(super) enum Speaker {
    /// With the connection to the node, if one is open. Closing it unused would crash some hand-written servers.
    Sender(Option<TcpStream>),
    Node(TcpStream),
}

pub(super) async fn first_speaker(route: &Route, sender: &Sender, outer: &TcpStream) -> Speaker {
    let speaks = async |stream: &TcpStream| drop(stream.peek(&mut [0]).await);
    if route.dialer.get().is_none() || timeout(SILENCE, speaks(outer)).await.is_ok() {
        return Speaker::Sender(None);
    }
    let link = route.link_from(sender);
    tokio::select! {
        biased;
        () = speaks(outer) => return Speaker::Sender(None),
        () = link.wait_while_cut() => {}
    }
    let Ok(inner) = route.connect().await else {
        return Speaker::Sender(None);
    };
    tokio::select! {
        biased;
        () = speaks(outer) => Speaker::Sender(Some(inner)),
        () = speaks(&inner) => Speaker::Node(inner),
    }
}
