//! HTTP clients that subscribe to a member's event stream, for `gms-bench followers`.
//!
//! The benchmark checks that such *followers* don't delay the member's heartbeats, even if one
//! stops reading. They use plain TCP sockets, so that a follower can stall on purpose.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::thread::JoinHandle;
use std::time::Duration;

use socket2::{Domain, Socket, Type};

use crate::harness::Failure;

/// The timeout for connecting.
const PATIENCE: Duration = Duration::from_secs(10);
/// The stalled follower's buffer and segment size in bytes. It is small, so the sender soon blocks.
const SMALL: u32 = 536;

pub(super) fn failed(error: impl std::fmt::Display) -> Failure {
    Failure::fault(format!("a request to a member failed: {error}"))
}

fn follow(mut stream: &TcpStream) -> io::Result<()> {
    let path = gms_api::routes::EVENTS.spec.path;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
}

/// A client that follows the events.
#[derive(Debug)]
pub(super) struct Follower {
    stream: TcpStream,
    reader: JoinHandle<u64>,
}

impl Follower {
    /// Connects a follower that reads and counts events on its own thread.
    pub(super) fn reading(member: SocketAddr) -> Result<Self, Failure> {
        let stream = TcpStream::connect_timeout(&member, PATIENCE).map_err(failed)?;
        follow(&stream).map_err(failed)?;
        let lines = BufReader::new(stream.try_clone().map_err(failed)?).lines();
        let count = || lines.map_while(Result::ok).filter(|line| line.starts_with("data:")).count() as u64;
        let reader = std::thread::Builder::new().name("follower".into()).spawn(count).map_err(failed)?;
        Ok(Self { stream, reader })
    }

    /// Connects a follower that never reads. It stays subscribed until the stream is dropped.
    pub(super) fn idle(member: SocketAddr) -> Result<TcpStream, Failure> {
        let open = || -> io::Result<_> {
            let socket = Socket::new(Domain::for_address(member), Type::STREAM, None)?;
            socket.set_recv_buffer_size(SMALL as usize)?;
            socket.set_tcp_mss(SMALL)?;
            socket.connect(&member.into())?;
            let stream = TcpStream::from(socket);
            follow(&stream)?;
            Ok(stream)
        };
        open().map_err(failed)
    }

    /// Stops following. Returns how many events it has read.
    pub(super) fn finish(self) -> u64 {
        // Fails only if the member has ended the connection already.
        drop(self.stream.shutdown(Shutdown::Both));
        self.reader.join().unwrap_or(0)
    }
}
