//! Hands out loopback ports to parallel tests, which need an address before they start its member. Each process
//! locks whole blocks of ports, outside the kernel's ephemeral range if possible.

use std::collections::BTreeSet;
use std::fs;
use std::os::fd::OwnedFd;
use std::sync::{Mutex, PoisonError};

/// Below this lie the ports of well-known programs, and those in recorded files.
const FIRST: u16 = 12_000;
/// Each block takes a descriptor, of which an ordinary user has only 1024.
const BLOCK: u16 = 100;

struct Ports {
    free: Vec<u16>,
    /// A lock for each block. The kernel gives it to one process, and frees it at its end.
    blocks: Vec<OwnedFd>,
}

/// An address of loopback at which nobody listens, and which no other caller gets while this process lives.
///
/// # Panics
///
/// If all ports are taken.
pub fn free_addr() -> String {
    static PORTS: Mutex<Ports> = Mutex::new(Ports { free: Vec::new(), blocks: Vec::new() });
    let mut ports = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        if let Some(port) = ports.free.pop() {
            return format!("127.0.0.1:{port}");
        }
        let (first, block) = reserve().expect("a block of ports is free");
        // A trial bind would not do: a child that another thread starts holds that socket until its `exec`.
        let used = used_ports();
        ports.free.extend((first..first + BLOCK).rev().filter(|port| !used.contains(port)));
        ports.blocks.push(block);
    }
}

/// Takes a block of ports that the kernel never hands out for port 0.
fn reserve() -> Option<(u16, OwnedFd)> {
    let range = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let mut bounds = range.split_whitespace().filter_map(|bound| bound.parse::<u16>().ok());
    let (low, high) = bounds.next().zip(bounds.next()).unwrap_or((32_768, 60_999));
    let mut firsts: Vec<_> = (FIRST..u16::MAX - BLOCK).step_by(BLOCK.into()).collect();
    // A machine that hands out all ports leaves no better ones.
    firsts.sort_by_key(|first| first + BLOCK > low && *first <= high);
    firsts.into_iter().find_map(|first| Some((first, lock(&format!("gms-test-ports-{first}"))?)))
}

#[cfg(target_os = "linux")]
fn lock(name: &str) -> Option<OwnedFd> {
    use std::os::linux::net::SocketAddrExt as _;
    use std::os::unix::net::{SocketAddr, UnixDatagram};

    Some(UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(name).ok()?).ok()?.into())
}

/// The examples compile this crate on macOS too, which has no abstract sockets.
#[cfg(not(target_os = "linux"))]
fn lock(name: &str) -> Option<OwnedFd> {
    let file = fs::File::create(std::env::temp_dir().join(name)).ok()?;
    file.try_lock().ok().map(|()| file.into())
}

/// The local ports of all sockets, such as those that a killed test left behind.
fn used_ports() -> BTreeSet<u16> {
    let tables = ["tcp", "tcp6", "udp", "udp6"].map(|table| fs::read_to_string(format!("/proc/net/{table}")));
    let port = |row: &str| u16::from_str_radix(row.split_whitespace().nth(1)?.rsplit(':').next()?, 16).ok();
    tables.iter().flatten().flat_map(|table| table.lines()).filter_map(port).collect()
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn no_port_is_given_twice_or_taken() {
        let (first, _another_process) = reserve().unwrap();
        let addresses: BTreeSet<_> = (0..3 * BLOCK).map(|_| free_addr()).collect();
        assert_eq!(addresses.len(), usize::from(3 * BLOCK));
        assert!((first..first + BLOCK).all(|port| !addresses.contains(&format!("127.0.0.1:{port}"))));
        let listener = TcpListener::bind(addresses.first().unwrap()).unwrap();
        assert!(used_ports().contains(&listener.local_addr().unwrap().port()));
    }
}
