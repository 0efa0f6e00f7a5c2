//! Clients of a member's HTTP interface: followers need raw sockets, so that they can stall.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::thread::JoinHandle;
use std::time::Duration;

use socket2::{Domain, Socket, Type};

use crate::harness::Failure;

/// How long an answer may take.
const PATIENCE: Duration = Duration::from_secs(10);
/// Small enough that a follower which reads nothing soon holds up who sends to it.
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
    /// One that reads them.
    pub(super) fn reading(member: SocketAddr) -> Result<Self, Failure> {
        let stream = TcpStream::connect_timeout(&member, PATIENCE).map_err(failed)?;
        follow(&stream).map_err(failed)?;
        let lines = BufReader::new(stream.try_clone().map_err(failed)?).lines();
        let count = || lines.map_while(Result::ok).filter(|line| line.starts_with("data:")).count() as u64;
        let reader = std::thread::Builder::new().name("follower".into()).spawn(count).map_err(failed)?;
        Ok(Self { stream, reader })
    }

    /// One that never reads. It follows as long as its stream is there.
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
