//! Sealed datagrams, and how two transports learn each other's salt.
//!
//! ```text
//! A                                                    B
//! │ sealed for salt 0 (A does not know B's)      ────▶ │ can't be opened
//! │ ◀────      challenge: B's salt, with proof of the key │
//! │ the same message, sealed for B's salt        ────▶ │ opened; B has learnt A's salt, too
//! ```
//!
//! Each transport draws a salt when it starts and when its keys change. A datagram's key follows from the cluster key and both
//! salts, and its nonce is a counter. So whatever was recorded before, or is meant for somebody else, does not open.

use std::collections::HashMap;
use std::net::SocketAddr;

use bytes::Bytes;
use gms_core::Timestamp;
use gms_core::transport::DATAGRAM_BYTES_MAX;
use gms_net::answers::Answers;
use gms_net::strangers::is_plain_datagram;
use ring::aead::{Aad, LessSafeKey};

use super::window::Window;
use super::{TAG_BYTES, nonce};
use crate::keys::{Fingerprint, Key, KeyRing, Protection, SharedRing};

/// First byte of a sealed datagram. Plain ones begin with their format's version, which stays below.
pub(crate) const LEAD_SEALED: u8 = gms_net::strangers::SEALED_DATAGRAM_LEAD;
/// First byte of a challenge.
const LEAD_CHALLENGE: u8 = LEAD_SEALED + 1;
/// Lead, fingerprint, sender's salt, counter.
const HEAD_BYTES: usize = 1 + 2 + 8 + 4;
/// By how much a sealed datagram is longer. The largest one then just fits into the smallest packet that every IPv6 network carries:
/// 1200 + 31 + 48 bytes of headers are 1279 of 1280.
pub(crate) const SEAL_BYTES: usize = HEAD_BYTES + TAG_BYTES;
/// The largest datagram on the wire.
pub(crate) const WIRE_BYTES_MAX: usize = DATAGRAM_BYTES_MAX + SEAL_BYTES;
/// Lead, salt, counter of the datagram that it answers, and proof: less than the shortest sealed datagram.
const CHALLENGE_BYTES: usize = 1 + 8 + 4 + TAG_BYTES;
const _: () = assert!(CHALLENGE_BYTES <= SEAL_BYTES, "no answer is longer than what it answers");

/// Addresses and senders remembered: a view of a thousand several times over.
const PEERS_MAX: usize = 4096;

/// Its hash is fast and seeded, but not cryptographic. [`PEERS_MAX`] bounds what collisions can cost.
type Table<K, V> = HashMap<K, V, foldhash::fast::RandomState>;

/// Makes the keys of one run of a transport differ from those of all others. Of a million runs under one cluster key, two draw the same
/// salt with a probability of 1 to 37 million. These two would use the same key and nonce for different datagrams.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Salt(pub(crate) [u8; 8]);

impl Salt {
    /// Nobody has it. Datagrams to a peer whose salt is unknown are sealed for this one.
    const UNKNOWN: Self = Self([0; 8]);
}

/// What is known of an address.
#[derive(Debug)]
struct Peer {
    /// The salt of who is there, and the key for datagrams to it.
    salt: Salt,
    sealer: Option<LessSafeKey>,
    /// Number of the first datagram that was sealed with this key.
    sealed_since: u32,
    /// The last message sent there and its number, until a challenge had it sent again.
    last: Option<(u32, Bytes)>,
    /// What protected the last message from there.
    heard: Option<Protection>,
    /// Those that may still be sent there, once there was one.
    challenges: Option<Answers>,
}

/// Somebody whose datagrams open.
#[derive(Debug)]
struct Sender {
    opener: LessSafeKey,
    window: Window,
}

/// What became of a datagram that was read.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Opened<'a> {
    /// It brings this message.
    Message(&'a [u8]),
    /// It can't be opened. Its sender is told how, by these bytes.
    Challenge(Vec<u8>),
    /// It is authentic, but its sender does not know this transport's salt yet. These bytes tell it.
    Introduction(Vec<u8>),
    /// It was a challenge. These bytes go to this address.
    Reply(SocketAddr, Vec<u8>),
    /// It is dropped.
    Dropped(Cause),
}

/// Why a datagram is dropped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Cause {
    /// Its sender uses a key that this transport does not have, or none.
    OtherKey(Protection),
    /// It came before.
    Replayed,
    /// It is damaged, forged, or not meant for this transport.
    Forged,
    /// The same, and its sender would have been told how to seal, but others were in the same second.
    Unanswered,
}

/// Seals and opens the datagrams of one transport.
#[derive(Debug)]
pub(crate) struct DatagramCrypto {
    keys: SharedRing,
    draw: fn() -> Salt,
    salt: Salt,
    /// Number of the last datagram that was sealed with this salt.
    sealed: u32,
    peers: Table<SocketAddr, Peer>,
    /// By fingerprint and salt, as they stand in a datagram's head. Never forgotten while the salt lasts: what they sent
    /// could be replayed.
    senders: Table<[u8; 10], Sender>,
    challenges_per_second: u32,
    /// Those to addresses with which this transport never talked.
    challenges_to_strangers: Answers,
}

impl DatagramCrypto {
    /// With a salt of its own, which `draw` gives.
    pub(crate) fn new(keys: SharedRing, draw: fn() -> Salt, challenges_per_second: u32) -> Self {
        Self {
            keys,
            draw,
            salt: draw(),
            sealed: 0,
            peers: Table::default(),
            senders: Table::default(),
            challenges_per_second,
            challenges_to_strangers: Answers::new(challenges_per_second),
        }
    }

    /// Uses other keys from here on, and another salt: so a key that is removed and comes back opens nothing old.
    pub(crate) fn set_keys(&mut self, keys: SharedRing) {
        self.keys = keys;
        self.change_salt();
    }

    /// What protects messages from and to this transport.
    pub(crate) fn keys(&self) -> &KeyRing {
        &self.keys
    }

    /// What protected the last message from each address.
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

    //= docs/protocol.md#wr-3
    fn seal_for(&mut self, to: SocketAddr, message: &Bytes, buffer: &mut Vec<u8>, may_repeat: bool) {
        if self.sealed == u32::MAX {
            self.change_salt();
        }
        self.make_room(to);
        let Some(key) = self.keys.first() else { return };
        self.sealed += 1;
        let peer = self.peers.entry(to).or_insert(Peer::UNKNOWN);
        let sealer = peer.sealer.get_or_insert_with(|| {
            peer.sealed_since = self.sealed;
            datagram_key(key, self.salt, peer.salt)
        });
        let body = buffer.len() + HEAD_BYTES;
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

    /// Takes a datagram as it was read.
    pub(crate) fn open<'a>(&mut self, now: Timestamp, from: SocketAddr, bytes: &'a mut [u8]) -> Opened<'a> {
        match bytes {
            [LEAD_SEALED, ..] if bytes.len() >= SEAL_BYTES => self.open_sealed(now, from, bytes),
            [LEAD_CHALLENGE, ..] if bytes.len() == CHALLENGE_BYTES => self.answer_challenge(from, bytes),
            _ => self.take_plain(from, bytes),
        }
    }

    fn take_plain<'a>(&mut self, from: SocketAddr, bytes: &'a [u8]) -> Opened<'a> {
        if !self.keys.accepts_insecure() {
            // An operator who hears of a member without a key looks for one: noise is none.
            let is_of_member = is_plain_datagram(bytes);
            let insecure = Cause::OtherKey(Protection::Insecure);
            return Opened::Dropped(if is_of_member { insecure } else { Cause::Forged });
        }
        // Without any key there is nothing to tell apart.
        if self.keys.has_key() {
            self.make_room(from);
            self.peers.entry(from).or_insert(Peer::UNKNOWN).heard = Some(Protection::Insecure);
        }
        Opened::Message(bytes)
    }

    //= docs/protocol.md#wr-3
    fn open_sealed<'a>(&mut self, now: Timestamp, from: SocketAddr, bytes: &'a mut [u8]) -> Opened<'a> {
        let Some((head, sealed)) = bytes.split_first_chunk_mut::<HEAD_BYTES>() else {
            return Opened::Dropped(Cause::Forged);
        };
        let [_, a, b, s0, s1, s2, s3, s4, s5, s6, s7, c0, c1, c2, c3] = *head;
        let fingerprint = Fingerprint(u16::from_be_bytes([a, b]));
        let (theirs, count) = (Salt([s0, s1, s2, s3, s4, s5, s6, s7]), u32::from_be_bytes([c0, c1, c2, c3]));
        let Some(key) = self.keys.find(fingerprint) else {
            if let Some(peer) = self.peers.get_mut(&from) {
                // Whatever it used before: nothing is known now.
                peer.heard = None;
            }
            return Opened::Dropped(Cause::OtherKey(Protection::Key(fingerprint)));
        };
        let sender = [a, b, s0, s1, s2, s3, s4, s5, s6, s7];
        // This transport's own, because a seed's name led here. It opens as it was sealed, without a challenge: else anybody could send
        // datagrams back, and have this transport seal for itself what is meant for others.
        let is_own = theirs == self.salt;
        let ours = if is_own { Salt::UNKNOWN } else { self.salt };
        let mut known = self.senders.get_mut(&sender);
        let fresh = if known.is_none() { Some(datagram_key(key, theirs, ours)) } else { None };
        // A failed attempt overwrites the bytes.
        let copy = fresh.is_some().then(|| sealed.to_vec());
        let opener = known.as_ref().map(|sender| &sender.opener).or(fresh.as_ref());
        let opened =
            opener.and_then(|opener| opener.open_in_place(nonce(count.into()), Aad::empty(), sealed).ok());
        let Some(message) = opened else {
            if is_own {
                return Opened::Dropped(Cause::Forged);
            }
            let head = (fingerprint, theirs, count);
            return match self.challenge(now, from, head) {
                Opened::Challenge(bytes) if self.is_first_contact(head, copy) => Opened::Introduction(bytes),
                other => other,
            };
        };
        if let Some(sender) = &mut known {
            if !sender.window.take(count) {
                return Opened::Dropped(Cause::Replayed);
            }
        } else if let Some(opener) = fresh {
            if self.senders.len() >= PEERS_MAX {
                // Forgetting a window would let old datagrams in again. A new salt makes all of them useless.
                self.change_salt();
                return self.challenge(now, from, (fingerprint, theirs, count));
            }
            let mut window = Window::default();
            window.take(count);
            self.senders.insert(sender, Sender { opener, window });
        }
        if !is_own {
            self.learn(from, theirs, Protection::Key(fingerprint));
        }
        Opened::Message(message)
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

    /// Who spoke is at this address, so that an answer needs no challenge.
    fn learn(&mut self, from: SocketAddr, salt: Salt, heard: Protection) {
        self.make_room(from);
        let peer = self.peers.entry(from).or_insert(Peer::UNKNOWN);
        peer.heard = Some(heard);
        if peer.salt != salt {
            (peer.salt, peer.sealer) = (salt, None);
        }
    }

    /// Tells the sender of a datagram that does not open with which salt it must be sealed. Whoever does not know a
    /// fingerprint gets no answer, and has to try 65 536 of them to use up the challenges of a second.
    //= docs/protocol.md#wr-4
    fn challenge(
        &mut self,
        now: Timestamp,
        from: SocketAddr,
        (fingerprint, theirs, count): (Fingerprint, Salt, u32),
    ) -> Opened<'static> {
        let Some(key) = self.keys.find(fingerprint) else { return Opened::Dropped(Cause::Forged) };
        // Each address has its own, so that a flood from one holds up no other.
        let left = match self.peers.get_mut(&from) {
            Some(peer) => peer.challenges.get_or_insert_with(|| Answers::new(self.challenges_per_second)),
            None => &mut self.challenges_to_strangers,
        };
        if !left.take(now) {
            return Opened::Dropped(Cause::Unanswered);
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

    /// Learns a peer's salt, and seals the last message to it again. Once: two processes at one address must not keep it going for ever.
    fn answer_challenge(&mut self, from: SocketAddr, bytes: &mut [u8]) -> Opened<'static> {
        let forged = Opened::Dropped(Cause::Forged);
        let Ok(challenge) = <&mut [u8; CHALLENGE_BYTES]>::try_from(bytes) else { return forged };
        let [_, s0, s1, s2, s3, s4, s5, s6, s7, c0, c1, c2, c3, proof @ ..] = challenge;
        let theirs = Salt([*s0, *s1, *s2, *s3, *s4, *s5, *s6, *s7]);
        let count = u32::from_be_bytes([*c0, *c1, *c2, *c3]);
        let is_plausible = count <= self.sealed && theirs != self.salt;
        let Some(key) = self.keys.first().filter(|_| is_plausible) else { return forged };
        let proven =
            challenge_key(key, self.salt, theirs).open_in_place(nonce(count.into()), Aad::empty(), proof);
        if proven.is_err() {
            return forged;
        }
        // By its number first: a host may answer from another address than was asked.
        let is_last = |peer: &Peer| peer.last.as_ref().is_some_and(|(last, _)| *last == count);
        let mut likely_first = self.peers.get_key_value(&from).into_iter().chain(&self.peers);
        let asked = likely_first.find_map(|(addr, peer)| is_last(peer).then_some(*addr));
        let to = asked.unwrap_or(from);
        let Some(peer) = self.peers.get_mut(&to) else { return Opened::Dropped(Cause::Replayed) };
        if peer.sealer.is_some() {
            // The datagram was sealed for a salt that was given up since, or for the right one and was damaged on its way.
            if count < peer.sealed_since || theirs == peer.salt {
                return Opened::Dropped(Cause::Replayed);
            }
            (peer.salt, peer.sealer) = (theirs, None);
        }
        let Some((_, message)) = peer.last.take() else { return Opened::Dropped(Cause::Replayed) };
        let mut again = Vec::with_capacity(message.len() + SEAL_BYTES);
        self.seal_for(to, &message, &mut again, false);
        Opened::Reply(to, again)
    }

    /// Everybody has to learn the new salt: their next datagram is answered with a challenge.
    fn change_salt(&mut self) {
        (self.salt, self.sealed) = ((self.draw)(), 0);
        self.senders.clear();
        // The addresses stay: see `challenge`.
        #[expect(clippy::disallowed_methods, reason = "the order does not matter")]
        self.peers.values_mut().for_each(|peer| *peer = Peer::UNKNOWN);
    }

    /// Forgets all addresses where there are too many. That costs a challenge for each one that is still in use.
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
