use std::net::UdpSocket;
use std::time::Duration;

use gms_core::clock;

use super::*;
use crate::socket::bind_udp;

const LONG: Duration = Duration::from_secs(30);

type Read = fn(&mut Reader, &UdpSocket) -> io::Result<bool>;

fn bind(addr: &str, receive_buffer: usize) -> (UdpSocket, SocketAddr) {
    let socket = UdpSocket::from(bind_udp(addr.parse().unwrap(), receive_buffer, 1 << 20).unwrap());
    let addr = socket.local_addr().unwrap();
    (socket, addr)
}

fn receive(reader: &mut Reader, socket: &UdpSocket, read: Read, count: usize) -> Vec<(SocketAddr, Vec<u8>)> {
    let (mut all, until) = (Vec::new(), clock::now() + LONG);
    while all.len() < count {
        assert!(clock::now() < until, "only {} of {count} arrived", all.len());
        reader.arrived.clear();
        if let Ok(again) = read(reader, socket) {
            assert_eq!(again, reader.datagrams().count() == BATCH, "a short batch needs no further read");
        }
        all.extend(reader.datagrams().map(|(from, bytes)| (from, bytes.to_vec())));
    }
    all
}

#[test]
fn datagrams_keep_their_order_source_and_length() {
    keep_their_order_source_and_length(&["127.0.0.1:0"]);
}

#[test]
#[ignore = "needs IPv6"]
fn datagrams_keep_their_order_source_and_length_over_ipv6() {
    // IPv6 comes second, because its addresses don't fit where those of IPv4 were.
    keep_their_order_source_and_length(&["127.0.0.1:0", "[::1]:0"]);
}

fn keep_their_order_source_and_length(hosts: &[&str]) {
    let reads: [Read; 2] = [Reader::read, |reader, socket| {
        let slots = reader.buffer.chunks_exact_mut(reader.slot_bytes);
        crate::platform::read_one_by_one(socket.as_fd(), slots, &mut reader.arrived)
    }];
    for (host, read) in hosts.iter().flat_map(|host| reads.map(|read| (host, read))) {
        let ((sender, from), (socket, to)) = (bind(host, 1 << 20), bind(host, 1 << 20));
        let mut reader = Reader::new(&socket, 50);
        for count in [1, 2, BATCH, BATCH + 1, 3 * BATCH - 1] {
            let all: Vec<_> = (0..count).map(|n| vec![n as u8; n]).collect();
            assert_eq!(send(&sender, count, |n| (to, &all[n])), (count, (0..count).sum()));
            let cut: Vec<_> = (0..count).map(|n| (from, vec![n as u8; n.min(50)])).collect();
            assert_eq!(receive(&mut reader, &socket, read, count), cut);
        }
    }
}

#[test]
fn a_failing_recipient_costs_the_others_nothing() {
    let ((sender, from), (socket, living)) = (bind("127.0.0.1:0", 1 << 20), bind("127.0.0.1:0", 1 << 20));
    crate::error_queue::ErrorReader::new(&sender, false);
    // A socket that is connected elsewhere refuses datagrams, and keeps other tests from its port.
    let (refuser, dead) = bind("127.0.0.1:0", 4096);
    refuser.connect(living).unwrap();
    let other_family: SocketAddr = "[::1]:9".parse().unwrap();
    let mut reader = Reader::new(&socket, 8);
    let numbers: Vec<u8> = (0..4).collect();
    // Every order of the three kinds.
    for plan in 0..3_usize.pow(4) {
        let to = [1, 3, 9, 27].map(|digit| [living, dead, other_family][plan / digit % 3]);
        let taken = to.iter().filter(|to| **to != other_family).count();
        assert_eq!(send(&sender, 4, |n| (to[n], &numbers[n..=n])), (taken, taken), "{to:?}");
        let expected: Vec<_> =
            (0..4).filter(|n| to[*n] == living).map(|n| (from, vec![numbers[n]])).collect();
        assert_eq!(receive(&mut reader, &socket, Reader::read, expected.len()), expected, "{to:?}");
    }
}

#[cfg(all(target_os = "linux", not(gms_portable)))]
#[test]
fn what_the_kernel_drops_is_counted() {
    let ((sender, _), (socket, to)) = (bind("127.0.0.1:0", 4096), bind("127.0.0.1:0", 4096));
    let mut reader = Reader::new(&socket, 100);
    let (mut sent, mut read, mut lost, until) = (0, 0, 0, clock::now() + LONG);
    for _ in 0..2 {
        sent += send(&sender, 100, |_| (to, b"heartbeat")).0;
        while read + lost != sent {
            assert!(clock::now() < until, "{read} read and {lost} lost of {sent}");
            // The count comes with datagrams that were queued after the loss.
            sent += send(&sender, 1, |_| (to, b"heartbeat")).0;
            while reader.read(&socket).is_ok() {
                read += reader.datagrams().count();
            }
            lost += reader.take_overflows();
        }
    }
    assert!(lost > 100, "{lost}");
}

#[test]
fn batches_allocate_nothing() {
    let (socket, to) = bind("127.0.0.1:0", 1 << 20);
    let mut reader = Reader::new(&socket, 100);
    let mut exchange = |count| {
        assert_eq!(send(&socket, count, |_| (to, b"heartbeat")).0, count);
        while reader.read(&socket).is_ok() {}
    };
    exchange(1);
    assert_eq!(allocation_counter::measure(|| [1, 2, 100].into_iter().for_each(exchange)).count_total, 0);
}

#[cfg(all(target_os = "linux", not(gms_portable)))]
#[test]
//= docs/protocol.md#wr-23
fn a_wildcard_socket_names_its_source() {
    let (sender, any) = bind("0.0.0.0:0", 1 << 20);
    let (socket, to) = bind("127.0.0.1:0", 1 << 20);
    assert_eq!(send_from(&sender, "127.0.0.2".parse().ok(), 6, |_| (to, &b"heartbeat"[..])).0, 6);
    let expected = (SocketAddr::from(([127, 0, 0, 2], any.port())), b"heartbeat".to_vec());
    assert_eq!(receive(&mut Reader::new(&socket, 16), &socket, Reader::read, 6), vec![expected; 6]);
}

#[cfg(all(target_os = "linux", not(gms_portable)))]
#[test]
#[ignore = "needs IPv6"]
//= docs/protocol.md#wr-23
fn a_dual_stack_socket_names_its_source() {
    let (sender, any) = bind("[::]:0", 1 << 20);
    let peers = [bind("127.0.0.1:0", 1 << 20), bind("[::1]:0", 1 << 20)];
    let to = |n: usize| (crate::socket::for_socket(peers[n / 3 % 2].1, true), &b"heartbeat"[..]);
    for (from, seen) in [("127.0.0.2", ["127.0.0.2", "::1"]), ("::1", ["127.0.0.1", "::1"])] {
        assert_eq!(send_from(&sender, from.parse().ok(), 12, to).0, 12);
        for ((socket, _), seen) in peers.iter().zip(seen) {
            let expected = (SocketAddr::new(seen.parse().unwrap(), any.port()), b"heartbeat".to_vec());
            assert_eq!(receive(&mut Reader::new(socket, 16), socket, Reader::read, 6), vec![expected; 6]);
        }
    }
}
