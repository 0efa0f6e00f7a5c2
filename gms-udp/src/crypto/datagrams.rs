//! Encrypts (seals) and decrypts (opens) datagrams, and rejects replays.
//!
//! All members share one cluster key, yet a recorded datagram must be useless at another member or
//! after a restart. So each transport picks a random salt at startup and whenever its keys change.
//! A datagram's key is derived from the cluster key and both salts, and its nonce is a counter. A
//! sender learns the receiver's salt from a challenge:
//!
//! ```text
//! A                                                    B
//! │ sealed for salt 0 (A does not know B's)      ────▶ │ can't be opened
//! │ ◀────      challenge: B's salt, with proof of the key │
//! │ the same message, sealed for B's salt        ────▶ │ opened; B has learnt A's salt, too
//! ```
//!
//! A window of recent counters per sender rejects replays under the current salt. During a key
//! rotation there are several cluster keys, so a datagram names its key by a 16-bit *fingerprint*.

use std::collections::HashMap;
use std::net::SocketAddr;

use bytes::Bytes;
use gms_core::Timestamp;
use gms_core::transport::DATAGRAM_BYTES_MAX;
use gms_net::rate_limiter::RateLimiter;
use gms_net::strangers::is_plain_datagram;
use ring::aead::{Aad, LessSafeKey};

use super::window::Window;
use super::{TAG_BYTES, nonce};
use crate::keys::{Fingerprint, Key, KeyRing, Protection, SharedRing};

/// First byte of a sealed datagram. Plaintext ones start with the version of their message format,
/// which is always lower.
pub(crate) const LEAD_SEALED: u8 = gms_net::strangers::SEALED_DATAGRAM_LEAD;
/// First byte of a challenge.
const LEAD_CHALLENGE: u8 = LEAD_SEALED + 1;
/// Size of the header: type byte, key fingerprint, sender's salt and counter.
const HEADER_BYTES: usize = 1 + 2 + 8 + 4;
/// The overhead of sealing. The largest datagram just fits IPv6's minimum MTU of 1280 bytes: 1200 +
/// 31 + 48 bytes of IP and UDP headers make 1279.
pub(crate) const SEAL_BYTES: usize = HEADER_BYTES + TAG_BYTES;
/// The largest datagram on the wire.
pub(crate) const WIRE_BYTES_MAX: usize = DATAGRAM_BYTES_MAX + SEAL_BYTES;
/// Size of a challenge: type byte, salt, the counter of the challenged datagram, and tag.
const CHALLENGE_BYTES: usize = 1 + 8 + 4 + TAG_BYTES;
const _: () = assert!(CHALLENGE_BYTES <= SEAL_BYTES, "no answer is longer than what it answers");

/// Maximum number of addresses, and of senders, whose derived keys stay in memory. Each takes most
/// of a kilobyte, and replaced replicas never return. A hash table would double beyond this number.
const PEERS_MAX: usize = 1792;
/// Maximum number of senders under one salt. A new salt makes this member a new sender everywhere,
/// so with less than twice the largest cluster, members could force each other to change for ever.
const SENDERS_MAX: usize = 4096;
/// For at least how many later datagrams a message is kept for its resend. A challenge takes one
/// round trip, and even the largest cluster needs eight rounds of heartbeats for this many.
const RESEND_WITHIN: u32 = 8192;

/// A map with a fast, seeded hash that is not cryptographic. [`SENDERS_MAX`] bounds the cost of
/// collisions.
type Table<K, V> = HashMap<K, V, foldhash::fast::RandomState>;

/// A random value that makes the keys of each run of a transport unique. A collision would reuse
/// keys and nonces. Among a million runs under one cluster key, its probability is 1 in 37 million.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Salt(pub(crate) [u8; 8]);

impl Salt {
    /// The placeholder for a peer whose salt is not known yet.
    const UNKNOWN: Self = Self([0; 8]);
}

/// The state kept for each peer address.
#[derive(Debug)]
struct Peer {
    /// The peer's salt, from which `sealer` is derived.
    salt: Salt,
    sealer: Option<LessSafeKey>,
    /// The counter of the first datagram that `sealer` sealed.
    sealed_since: u32,
    /// The last message sent and its counter, kept for one resend after a challenge.
    last: Option<(u32, Bytes)>,
    /// The key, if any, of the last message from this address.
    heard: Option<Protection>,
    /// The rate limiter for challenges to this address, created on first use.
    challenges: Option<RateLimiter>,
}

/// The decryption key and replay window of an authenticated sender.
#[derive(Debug)]
struct Sender {
    opener: LessSafeKey,
    window: Window,
}

/// The result of opening a datagram.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Opened<'a> {
    /// The plaintext to deliver.
    Message(&'a [u8]),
    /// Decryption failed. Send this challenge back.
    Challenge(Vec<u8>),
    /// The datagram is authentic, but its sender does not know our salt yet. Send this challenge
    /// back.
    Introduction(Vec<u8>),
    /// The datagram was a challenge. Send this resealed message to this address.
    Reply(SocketAddr, Vec<u8>),
    /// It is dropped.
    Dropped(DropCause),
}

/// Why a datagram is dropped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DropCause {
    /// Its sender uses a key that this transport does not have, or none.
    OtherKey(Protection),
    /// It is a duplicate, or too old.
    Replayed,
    /// It is damaged, forged, or not meant for this transport.
    Forged,
    /// Decryption failed, and the rate limit allows no challenge.
    Unanswered,
}

/// Seals and opens the datagrams of one transport.
#[derive(Debug)]
pub(crate) struct DatagramCrypto {
    keys: SharedRing,
    new_salt: fn() -> Salt,
    salt: Salt,
    /// The counter of the last datagram that was sealed with this salt.
    sealed: u32,
    peers: Table<SocketAddr, Peer>,
    /// Keyed by fingerprint and salt, as in the header.
    senders: Table<[u8; 10], Sender>,
    /// The highest counter of each sender that was evicted from `senders`. It stays until our salt
    /// changes, because forgetting it would allow replays.
    evicted: Table<[u8; 10], u32>,
    challenges_per_second: u32,
    /// The rate limiter that all unknown addresses share.
    challenges_to_unknown: RateLimiter,
}

impl DatagramCrypto {
    /// Creates the state with a new salt from the given generator.
    pub(crate) fn new(keys: SharedRing, new_salt: fn() -> Salt, challenges_per_second: u32) -> Self {
        Self {
            keys,
            new_salt,
            salt: new_salt(),
            sealed: 0,
            peers: Table::default(),
            senders: Table::default(),
            evicted: Table::default(),
            challenges_per_second,
            challenges_to_unknown: RateLimiter::new(challenges_per_second),
        }
    }

    /// Replaces the keys. Also changes the salt, so that restoring a removed key allows no replays.
    pub(crate) fn set_keys(&mut self, keys: SharedRing) {
        // With a new salt, each peer's next datagram would count as forged.
        if keys == self.keys {
            return;
        }
        self.keys = keys;
        self.change_salt();
    }

    /// Returns the current cluster keys.
    pub(crate) fn keys(&self) -> &KeyRing {
        &self.keys
    }

    /// Returns the key, if any, that each address used last.
    pub(crate) fn heard(&self) -> Vec<(SocketAddr, Protection)> {
        #[expect(clippy::disallowed_methods, reason = "sorted below")]
        let mut heard: Vec<_> =
            self.peers.iter().filter_map(|(addr, peer)| Some((*addr, peer.heard?))).collect();
        heard.sort_unstable_by_key(|(addr, _)| *addr);
        heard
    }

    /// Appends the bytes to send for `message` to `buffer`, and returns them.
    pub(crate) fn seal<'a>(&mut self, to: SocketAddr, message: &Bytes, buffer: &'a mut Vec<u8>) -> &'a [u8] {
        let start = buffer.len();
        if self.keys.first().is_some() {
            self.seal_for(to, message, buffer, true);
        } else {
            buffer.extend_from_slice(message);
        }
        &buffer[start..]
    }

    /// Appends the sealed `message` to `buffer`. With `may_repeat`, keeps it for one resend.
    //= docs/protocol.md#wr-3
    fn seal_for(&mut self, to: SocketAddr, message: &Bytes, buffer: &mut Vec<u8>, may_repeat: bool) {
        if self.sealed == u32::MAX {
            self.change_salt();
        }
        if self.sealed.is_multiple_of(RESEND_WITHIN) {
            self.drop_old_messages();
        }
        self.make_room(to);
        let Some(key) = self.keys.first() else { return };
        self.sealed += 1;
        let peer = self.peers.entry(to).or_insert(Peer::UNKNOWN);
        let sealer = peer.sealer.get_or_insert_with(|| {
            peer.sealed_since = self.sealed;
            datagram_key(key, self.salt, peer.salt)
        });
        let body = buffer.len() + HEADER_BYTES;
        buffer.push(LEAD_SEALED);
        buffer.extend_from_slice(&key.fingerprint().0.to_be_bytes());
        buffer.extend_from_slice(&self.salt.0);
        buffer.extend_from_slice(&self.sealed.to_be_bytes());
        buffer.extend_from_slice(message);
        let tag =
            sealer.seal_in_place_separate_tag(nonce(self.sealed.into()), Aad::empty(), &mut buffer[body..]);
        buffer.extend_from_slice(tag.expect("datagrams are short").as_ref());
        peer.last = may_repeat.then(|| (self.sealed, message.clone()));
    }

    /// Frees the last messages to peers that have gone. Each holds the buffer of its whole batch.
    fn drop_old_messages(&mut self) {
        let oldest = self.sealed.saturating_sub(RESEND_WITHIN);
        #[expect(clippy::disallowed_methods, reason = "the order does not matter")]
        self.peers.values_mut().for_each(|peer| drop(peer.last.take_if(|(count, _)| *count < oldest)));
    }

    /// Processes a received datagram, and decrypts it in place if it is sealed.
    pub(crate) fn open<'a>(&mut self, now: Timestamp, from: SocketAddr, bytes: &'a mut [u8]) -> Opened<'a> {
        match bytes {
            [LEAD_SEALED, ..] if bytes.len() >= SEAL_BYTES => self.open_sealed(now, from, bytes),
            [LEAD_CHALLENGE, ..] if bytes.len() == CHALLENGE_BYTES => self.answer_challenge(from, bytes),
            _ => self.take_plain(from, bytes),
        }
    }

    fn take_plain<'a>(&mut self, from: SocketAddr, bytes: &'a [u8]) -> Opened<'a> {
        if !self.keys.accepts_insecure() {
            // Don't report random noise as a member without a key: the operator would search for it
            // in vain.
            let is_of_member = is_plain_datagram(bytes);
            let insecure = DropCause::OtherKey(Protection::Insecure);
            return Opened::Dropped(if is_of_member { insecure } else { DropCause::Forged });
        }
        // Tracking the peers' keys is only useful if we have one.
        if self.keys.has_key() {
            self.make_room(from);
            self.peers.entry(from).or_insert(Peer::UNKNOWN).heard = Some(Protection::Insecure);
        }
        Opened::Message(bytes)
    }

    //= docs/protocol.md#wr-3
    fn open_sealed<'a>(&mut self, now: Timestamp, from: SocketAddr, bytes: &'a mut [u8]) -> Opened<'a> {
        let Some((header, sealed)) = bytes.split_first_chunk_mut::<HEADER_BYTES>() else {
            return Opened::Dropped(DropCause::Forged);
        };
        let [_, a, b, s0, s1, s2, s3, s4, s5, s6, s7, c0, c1, c2, c3] = *header;
        let fingerprint = Fingerprint(u16::from_be_bytes([a, b]));
        let (theirs, count) = (Salt([s0, s1, s2, s3, s4, s5, s6, s7]), u32::from_be_bytes([c0, c1, c2, c3]));
        let Some(key) = self.keys.find(fingerprint) else {
            if let Some(peer) = self.peers.get_mut(&from) {
                // The peer no longer uses the key that we recorded.
                peer.heard = None;
            }
            return Opened::Dropped(DropCause::OtherKey(Protection::Key(fingerprint)));
        };
        let sender = [a, b, s0, s1, s2, s3, s4, s5, s6, s7];
        // We receive our own datagram if an address that we try to join is our own. Open it as
        // sealed for an unknown salt, and never challenge it. Otherwise an attacker could reflect
        // datagrams, and make us reseal for ourselves what was meant for others.
        let is_own = theirs == self.salt;
        let ours = if is_own { Salt::UNKNOWN } else { self.salt };
        let mut known = self.senders.get_mut(&sender);
        let fresh = if known.is_none() { Some(datagram_key(key, theirs, ours)) } else { None };
        // Failed decryption overwrites the bytes. A new sender may not know our salt yet, so keep a
        // copy for a second attempt in `is_first_contact`.
        let copy = fresh.is_some().then(|| sealed.to_vec());
        let opener = known.as_ref().map(|sender| &sender.opener).or(fresh.as_ref());
        let opened =
            opener.and_then(|opener| opener.open_in_place(nonce(count.into()), Aad::empty(), sealed).ok());
        let Some(message) = opened else {
            if is_own {
                return Opened::Dropped(DropCause::Forged);
            }
            let header = (fingerprint, theirs, count);
            return match self.challenge(now, from, header) {
                Opened::Challenge(bytes) if self.is_first_contact(header, copy) => {
                    Opened::Introduction(bytes)
                }
                other => other,
            };
        };
        if let Some(sender) = &mut known {
            if !sender.window.take(count) {
                return Opened::Dropped(DropCause::Replayed);
            }
        } else if let Some(opener) = fresh {
            let highest = self.evicted.remove(&sender);
            if self.senders.len() + self.evicted.len() >= SENDERS_MAX {
                // The tables are full, but forgetting a sender would allow replays of its datagrams.
                // Change our salt instead, which invalidates those and empties the tables.
                self.change_salt();
                return self.challenge(now, from, (fingerprint, theirs, count));
            }
            let mut window = highest.map_or_default(Window::above);
            let is_new = window.take(count);
            self.add_sender(sender, Sender { opener, window });
            if !is_new {
                return Opened::Dropped(DropCause::Replayed);
            }
        }
        if !is_own {
            self.learn(from, theirs, Protection::Key(fingerprint));
        }
        Opened::Message(message)
    }

    /// Adds a sender. If the table is full, first evicts all others: those that still run only need
    /// their keys derived again, which takes no message.
    fn add_sender(&mut self, id: [u8; 10], sender: Sender) {
        if self.senders.len() >= PEERS_MAX {
            #[expect(clippy::disallowed_methods, reason = "the order does not matter")]
            self.evicted.extend(self.senders.drain().map(|(id, sender)| (id, sender.window.highest())));
        }
        self.senders.insert(id, sender);
    }

    /// Whether a member sealed these bytes before it knew this transport's salt.
    fn is_first_contact(
        &self,
        (fingerprint, theirs, count): (Fingerprint, Salt, u32),
        sealed: Option<Vec<u8>>,
    ) -> bool {
        let (Some(key), Some(mut sealed)) = (self.keys.find(fingerprint), sealed) else { return false };
        let opener = datagram_key(key, theirs, Salt::UNKNOWN);
        opener.open_in_place(nonce(count.into()), Aad::empty(), &mut sealed).is_ok()
    }

    /// Records an authenticated sender's salt, so that our response needs no challenge.
    fn learn(&mut self, from: SocketAddr, salt: Salt, heard: Protection) {
        self.make_room(from);
        let peer = self.peers.entry(from).or_insert(Peer::UNKNOWN);
        peer.heard = Some(heard);
        if peer.salt != salt {
            (peer.salt, peer.sealer) = (salt, None);
        }
    }

    /// Builds the challenge that gives a sender our salt. An unknown fingerprint gets none, so a
    /// blind attacker must try 65 536 of them to exhaust the rate limit.
    //= docs/protocol.md#wr-4
    fn challenge(
        &mut self,
        now: Timestamp,
        from: SocketAddr,
        (fingerprint, theirs, count): (Fingerprint, Salt, u32),
    ) -> Opened<'static> {
        let Some(key) = self.keys.find(fingerprint) else { return Opened::Dropped(DropCause::Forged) };
        // Each known address has its own limiter, so that a flood from one delays no other.
        let left = match self.peers.get_mut(&from) {
            Some(peer) => peer.challenges.get_or_insert_with(|| RateLimiter::new(self.challenges_per_second)),
            None => &mut self.challenges_to_unknown,
        };
        if !left.take(now) {
            return Opened::Dropped(DropCause::Unanswered);
        }
        let proof = challenge_key(key, theirs, self.salt);
        let proof = proof.seal_in_place_separate_tag(nonce(count.into()), Aad::empty(), &mut []);
        let mut challenge = Vec::with_capacity(CHALLENGE_BYTES);
        challenge.push(LEAD_CHALLENGE);
        challenge.extend_from_slice(&self.salt.0);
        challenge.extend_from_slice(&count.to_be_bytes());
        challenge.extend_from_slice(proof.expect("nothing is short").as_ref());
        Opened::Challenge(challenge)
    }

    /// Learns a peer's salt from its challenge, and reseals the last message to it. A message is
    /// resent only once, or two processes at one address could cause an endless exchange.
    fn answer_challenge(&mut self, from: SocketAddr, bytes: &mut [u8]) -> Opened<'static> {
        let forged = Opened::Dropped(DropCause::Forged);
        let Ok(challenge) = <&mut [u8; CHALLENGE_BYTES]>::try_from(bytes) else { return forged };
        let [_, s0, s1, s2, s3, s4, s5, s6, s7, c0, c1, c2, c3, proof @ ..] = challenge;
        let theirs = Salt([*s0, *s1, *s2, *s3, *s4, *s5, *s6, *s7]);
        let count = u32::from_be_bytes([*c0, *c1, *c2, *c3]);
        let is_plausible = count <= self.sealed && theirs != self.salt;
        if !is_plausible {
            return forged;
        }
        let Some(key) = self.keys.first() else { return forged };
        let proven =
            challenge_key(key, self.salt, theirs).open_in_place(nonce(count.into()), Aad::empty(), proof);
        if proven.is_err() {
            return forged;
        }
        // Find the peer by the counter first, because a host may respond from another of its
        // addresses.
        let is_last = |peer: &Peer| peer.last.as_ref().is_some_and(|(last, _)| *last == count);
        let mut likely_first = self.peers.get_key_value(&from).into_iter().chain(&self.peers);
        let asked = likely_first.find_map(|(addr, peer)| is_last(peer).then_some(*addr));
        let to = asked.unwrap_or(from);
        let Some(peer) = self.peers.get_mut(&to) else { return Opened::Dropped(DropCause::Replayed) };
        if peer.sealer.is_some() {
            // Ignore the challenge if it concerns a datagram from before the current `sealer`. Also
            // ignore it if we already use its salt: that datagram was only damaged in transit.
            if count < peer.sealed_since || theirs == peer.salt {
                return Opened::Dropped(DropCause::Replayed);
            }
            (peer.salt, peer.sealer) = (theirs, None);
        }
        let Some((_, message)) = peer.last.take() else { return Opened::Dropped(DropCause::Replayed) };
        let mut again = Vec::with_capacity(message.len() + SEAL_BYTES);
        self.seal_for(to, &message, &mut again, false);
        Opened::Reply(to, again)
    }

    /// Picks a new salt. Each peer learns it from the challenge to its next datagram.
    fn change_salt(&mut self) {
        (self.salt, self.sealed) = ((self.new_salt)(), 0);
        self.senders.clear();
        self.evicted.clear();
        // Keep the addresses, so that each still gets its own rate limit in `challenge`.
        #[expect(clippy::disallowed_methods, reason = "the order does not matter")]
        self.peers.values_mut().for_each(|peer| *peer = Peer::UNKNOWN);
    }

    /// Clears the address table if it is full. That costs one challenge for each active peer.
    fn make_room(&mut self, addr: SocketAddr) {
        if self.peers.len() >= PEERS_MAX && !self.peers.contains_key(&addr) {
            self.peers.clear();
        }
    }
}

impl Peer {
    const UNKNOWN: Self = Self {
        salt: Salt::UNKNOWN,
        sealer: None,
        sealed_since: 0,
        last: None,
        heard: None,
        challenges: None,
    };
}

fn datagram_key(key: &Key, from: Salt, to: Salt) -> LessSafeKey {
    key.derive(&[b"gms datagram", &from.0, &to.0])
}

fn challenge_key(key: &Key, asker: Salt, challenger: Salt) -> LessSafeKey {
    key.derive(&[b"gms challenge", &asker.0, &challenger.0])
}

#[cfg(test)]
mod tests;
