//! The fuzz targets `sealed` and `connection`, which test the encryption against a network attacker
//! without the key.
//!
//! The input is a list of steps, in which two honest ends send messages. The attacker records them,
//! and may drop, replay, corrupt or redirect them. In a step's first byte, bit 0 selects the end,
//! bits 1 and 2 the action, and the rest mostly a length.

use std::collections::BTreeSet;
use std::io::IoSlice;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use gms_core::Timestamp;
use gms_net::frames::Assembler;

use crate::crypto::datagrams::{DatagramCrypto, Opened, Salt};
use crate::crypto::stream::StreamCrypto;
use crate::keys::testing::ring;

/// The limit on challenges per second. The clock never advances here.
const CHALLENGES: u32 = 64;
/// Datagrams that the attacker keeps.
const KEPT_MAX: usize = 256;

/// Fuzzes encrypted datagrams between two ends that share a key.
///
/// # Panics
///
/// Panics if an end accepts a forged or replayed message, or responds with more bytes than it
/// received.
pub fn sealed(input: &[u8]) {
    let mut steps = Steps(input);
    let mut ends = [end(), end()];
    let mut kept: Vec<Vec<u8>> = Vec::new();
    let (mut sent, mut taken) = (0_u32, BTreeSet::new());
    while let Some(step) = steps.byte() {
        let index = usize::from(step & 1);
        // Actions: 0 encrypts a new message, which the attacker records. 1 invents a datagram,
        // 2 delivers a recorded one, and 3 corrupts it first.
        let mut datagram = match step >> 1 & 3 {
            0 => {
                sent += 1;
                let message = Bytes::copy_from_slice(&sent.to_be_bytes());
                ends[index].seal(address(1 - index), &message, &mut Vec::new()).to_vec()
            }
            1 => steps.some(usize::from(step >> 3)).to_vec(),
            _ => {
                let Some(mut known) = steps.choice(&kept).cloned() else { continue };
                if step >> 1 & 3 == 3 {
                    steps.damage(&mut known);
                }
                known
            }
        };
        if kept.len() < KEPT_MAX && step >> 1 & 3 == 0 {
            kept.push(datagram);
            continue;
        }
        // Bit 7 forges the source address, so the datagram seems to come from its receiver.
        let (from, length) = (address(usize::from(step >> 7) ^ index ^ 1), datagram.len());
        match ends[index].open(Timestamp::ZERO, from, &mut datagram) {
            Opened::Message(message) => {
                let number = u32::from_be_bytes(message.try_into().expect("a message that nobody sent"));
                assert!((1..=sent).contains(&number), "a message that nobody sent");
                assert!(taken.insert((index, number)), "a message was taken twice");
            }
            // The receiver could not decrypt, and responds with a challenge that carries its salt
            // (a random input to the key). The sender's `Reply` is the message, encrypted again.
            Opened::Challenge(challenge) | Opened::Introduction(challenge) => {
                assert!(challenge.len() <= length, "a stranger gets more than it sent");
                kept.push(challenge);
            }
            Opened::Reply(_, again) => kept.push(again),
            Opened::Dropped(_) => {}
        }
    }
}

/// Fuzzes an encrypted connection, with the attacker in the middle.
///
/// # Panics
///
/// Panics if an end reads bytes that the other did not write, or buffers more than one record.
pub fn connection(input: &[u8]) {
    let mut steps = Steps(input);
    let keys = || ring(&[1]);
    let mut ends = [StreamCrypto::dialled(keys(), [1; 16]), StreamCrypto::accepted(keys(), [2; 16])];
    let mut heard = [Assembler::new(1 << 16), Assembler::new(1 << 16)];
    // What each end wrote, what the other read of it, and what is on its way.
    let (mut wrote, mut read) = ([Vec::new(), Vec::new()], [0, 0]);
    let mut wire = [Vec::new(), Vec::new()];
    while let Some(step) = steps.byte() {
        let from = usize::from(step & 1);
        let to = 1 - from;
        // Actions: 0 writes honestly, 1 injects bytes, and 2 corrupts the bytes in transit. All but
        // 0 then deliver some bytes.
        match step >> 1 & 3 {
            0 => {
                let text = steps.some(usize::from(step >> 3));
                let taken = ends[from].write(&[IoSlice::new(text)], &mut wire[from]).unwrap_or(0);
                wrote[from].extend_from_slice(&text[..taken]);
                continue;
            }
            1 => wire[from].extend_from_slice(steps.some(usize::from(step >> 3))),
            2 => steps.damage(&mut wire[from]),
            _ => {}
        }
        let length = wire[from].len().min(1 + usize::from(step >> 3) * 8);
        let mut bytes: Vec<u8> = wire[from].drain(..length).collect();
        let result = ends[to].read(&mut bytes, &mut heard[to]);
        while let Some(byte) = heard[to].take_byte() {
            // The first byte, the connection's purpose, travels in plaintext. Tampering with it
            // only shows when the first record fails to decrypt.
            let is_purpose = read[to] == 0 && to == 1;
            assert!(is_purpose || wrote[from].get(read[to]) == Some(&byte), "read what nobody wrote");
            read[to] += 1;
        }
        if result.is_err() {
            return;
        }
        assert!(ends[to].pending() < 33 << 10, "an end keeps more than a record");
        // Writing to a `Vec` can't fail.
        ends[to].flush(&mut wire[to]).expect("memory takes everything");
    }
}

fn address(n: usize) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], if n == 0 { 1 } else { 2 }))
}

fn end() -> DatagramCrypto {
    static SALTS: AtomicU64 = AtomicU64::new(1);
    let new_salt = || Salt(SALTS.fetch_add(1, Ordering::Relaxed).to_be_bytes());
    DatagramCrypto::new(ring(&[1]), new_salt, CHALLENGES)
}

/// A cursor over the fuzzer's input.
struct Steps<'a>(&'a [u8]);

impl<'a> Steps<'a> {
    fn byte(&mut self) -> Option<u8> {
        let (first, rest) = self.0.split_first()?;
        self.0 = rest;
        Some(*first)
    }

    fn some(&mut self, length: usize) -> &'a [u8] {
        let (some, rest) = self.0.split_at(length.min(self.0.len()));
        self.0 = rest;
        some
    }

    fn choice<'b, T>(&mut self, from: &'b [T]) -> Option<&'b T> {
        let index = usize::from(self.byte()?);
        from.len().checked_sub(1 + index % from.len().max(1)).and_then(|index| from.get(index))
    }

    /// Changes one byte, or cuts the end off.
    fn damage(&mut self, bytes: &mut Vec<u8>) {
        let (Some(index), Some(change)) = (self.byte(), self.byte()) else { return };
        let index = usize::from(index) % bytes.len().max(1);
        match bytes.get_mut(index) {
            Some(byte) if change > 0 => *byte ^= change,
            _ => bytes.truncate(index),
        }
    }
}

#[cfg(test)]
#[path = "../../fuzz/src/socket.rs"]
mod socket;

#[cfg(test)]
mod tests {
    use super::*;

    /// Random inputs of each target, beside those that the fuzzers found.
    const RANDOM: usize = 2_000;

    #[test]
    fn the_corpora_and_random_inputs_break_nothing() {
        for (name, target) in [("sealed", sealed as fn(&[u8])), ("connection", connection)] {
            let folder = format!("{}/../fuzz/corpus/{name}", env!("CARGO_MANIFEST_DIR"));
            let files = std::fs::read_dir(folder).expect("a corpus").map(|file| file.expect("a file").path());
            let found: Vec<_> = files.map(|file| std::fs::read(file).expect("a readable file")).collect();
            assert!(!found.is_empty(), "{name}");
            found.iter().for_each(|input| target(input));
            let mut rng = fastrand::Rng::with_seed(1);
            for _ in 0..RANDOM {
                let input: Vec<u8> = (0..rng.usize(..400)).map(|_| rng.u8(..)).collect();
                target(&input);
            }
        }
    }

    #[tokio::test]
    async fn the_corpus_of_the_sockets_breaks_nothing() {
        let files = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../fuzz/corpus/socket")).unwrap();
        for input in files.map(|file| std::fs::read(file.unwrap().path()).unwrap()) {
            socket::socket(crate::UdpTransport::bind("127.0.0.1:0").await.unwrap(), &input).await;
        }
    }

    #[test]
    fn an_attacker_who_only_delivers_changes_nothing() {
        // End 0 seals, the newest is delivered to end 1, the challenge to 0, and the answer to 1.
        sealed(&[0, 5, 0, 4, 0, 5, 0]);
        connection(&[8, b'F', 254, 255, 16, b'x', b'y', 254]);
    }
}
