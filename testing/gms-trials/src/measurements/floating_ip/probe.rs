//! The HTTP client that measures outages for `gms-bench floating-ip`.
//!
//! It polls an IP address that moves between web servers. Each server answers with its host's
//! index, or *place*. The client appends the time and place of every answer to a file, where gaps
//! show outages.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::harness::{Failure, LINES, now};

const PAUSE: Duration = Duration::from_millis(2);
/// Short, because a request to a host that has just lost the address is never answered.
const TIMEOUT: Duration = Duration::from_millis(10);

pub(crate) fn run(address: SocketAddr) -> Result<(), Failure> {
    let failed = |error: io::Error| Failure::fault(format!("{LINES}: {error}"));
    let mut out = OpenOptions::new().append(true).open(LINES).map_err(failed)?;
    loop {
        if let Some((_, place)) = ask(address).unwrap_or_default().split_once("\r\n\r\n") {
            out.write_all(format!("{} {place}\n", now()).as_bytes()).map_err(failed)?;
        }
        std::thread::sleep(PAUSE);
    }
}

/// The time of an answer, and the place of its host.
pub(super) fn parse(line: &str) -> Option<(u64, usize)> {
    let (at, place) = line.trim().split_once(' ')?;
    Some((at.parse().ok()?, place.parse().ok()?))
}

fn ask(address: SocketAddr) -> io::Result<String> {
    let mut stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    io::read_to_string(stream)
}
