//! Finds the user at the other end of a TCP connection on loopback.
//!
//! TCP has no `SO_PEERCRED`. But on loopback, the same kernel has the client's socket, and Linux tells who created it.
//! A client can close its socket before the server looks, and its request can still be read. Linux then lists the
//! socket as root's, or not at all. So a closed socket must not be mistaken for one of root, or for one on another
//! system, such as WSL's Windows side.

use std::sync::LazyLock;

use tokio::net::TcpStream;

use crate::os::sockets::{self, ESTABLISHED};

const ROOT: u32 = 0;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owner {
    User(u32),
    /// The client has closed its socket.
    Nobody,
    /// The kernel cannot tell.
    Unknown,
}

/// Returns the owner of the socket that is connected to `stream`.
pub(crate) fn of_peer(stream: &TcpStream) -> Owner {
    if !cfg!(target_os = "linux") {
        return Owner::Unknown;
    }

    // A connection that was reset has no peer.
    let (Ok(ours), Ok(theirs)) = (stream.local_addr(), stream.peer_addr()) else {
        return Owner::Nobody;
    };

    match sockets::connected(theirs, ours) {
        Some(socket) if socket.inode == 0 => return Owner::Nobody,
        Some(socket) => return Owner::User(socket.uid),
        None => {}
    }

    // The kernel forgets a socket only after its FIN or its reset, and our end shows both.
    let our_end = sockets::connected(ours, theirs);
    let is_closing = our_end.is_some_and(|socket| socket.state != ESTABLISHED);
    if is_closing || stream.peer_addr().is_err() {
        Owner::Nobody
    } else {
        Owner::Unknown
    }
}

/// Whether `uid` is the user of this process, root, or the user who has typed `sudo`.
pub(crate) fn is_own_user(uid: u32) -> bool {
    static OWN_USERS: LazyLock<Vec<u32>> = LazyLock::new(|| {
        let mut users = vec![ROOT, rustix::process::geteuid().as_raw()];

        let caller = std::env::var("SUDO_UID").ok();
        users.extend(caller.and_then(|uid| uid.parse::<u32>().ok()));
        users
    });

    OWN_USERS.contains(&uid)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::Shutdown;
    use std::time::Duration;

    use socket2::SockRef;
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::*;

    /// Returns the client's end and the server's.
    async fn connection() -> (std::net::TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();

        (client, listener.accept().await.unwrap().0)
    }

    #[tokio::test]
    async fn socket_has_its_owner_until_it_is_closed() {
        let we = Owner::User(rustix::process::geteuid().as_raw());
        let (client, mut server) = connection().await;
        assert_eq!(of_peer(&server), we);

        client.shutdown(Shutdown::Write).unwrap();
        server.read_u8().await.unwrap_err();
        assert_eq!(of_peer(&server), we);

        drop(client);
        assert_eq!(of_peer(&server), Owner::Nobody);
    }

    #[tokio::test]
    async fn socket_that_was_reset_belongs_to_nobody() {
        let (client, mut server) = connection().await;

        SockRef::from(&client)
            .set_linger(Some(Duration::ZERO))
            .unwrap();
        drop(client);
        server.read_u8().await.unwrap_err();

        assert_eq!(of_peer(&server), Owner::Nobody);
    }
}
