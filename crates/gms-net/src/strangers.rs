//! Recognizes a peer that uses the other transport: QUIC instead of UDP, or the reverse.
//!
//! A misconfigured joiner should get an error instead of waiting in vain. So each transport
//! responds to the other's packets with a Version Negotiation packet, which is the same in all
//! versions of QUIC (RFC 8999). A QUIC client reads it as a version mismatch, and the UDP transport
//! recognizes it with [`is_from_quic`].
//!
//! A response goes to the packet's source and is never longer than the packet, so it can't amplify
//! an attack.

use gms_core::wire::{WireVersion, WireVersions};

/// QUIC's long header bit. `FIXED` is the bit that is set in every packet of version 1.
const LONG: u8 = 0x80;
const FIXED: u8 = 0x40;
/// The one version of QUIC that members speak.
const VERSION_1: [u8; 4] = [0, 0, 0, 1];
/// A reserved version that no implementation supports.
const RESERVED_VERSION: [u8; 4] = [0x0a, 0x0a, 0x0a, 0x0a];
/// Minimum size of a client's Initial packet.
const INITIAL_BYTES_MIN: usize = 1200;
/// Maximum size of a connection id in version 1.
const ID_BYTES_MAX: usize = 20;
/// First byte of a plaintext datagram of the UDP transport: its wire version, the version of the
/// message format. QUIC's fixed bit is clear in it, so it can't start a QUIC packet.
pub const DATAGRAM_LEAD: u8 = 1;
/// First byte of a datagram that is encrypted with a cluster key. It also lacks the fixed bit.
pub const SEALED_DATAGRAM_LEAD: u8 = 0x21;
/// First byte of a TCP connection between QUIC members. UDP members start with other letters, and
/// get only this byte in response.
pub const LEAD_QUIC: u8 = b'Q';
/// Minimum size of a UDP member's datagram: its header.
const DATAGRAM_BYTES_MIN: usize = 28;

/// Returns the response to the first packet of a QUIC handshake, or `None` for any other packet.
//= docs/protocol.md#wr-4
pub fn answer_to_quic(packet: &[u8]) -> Option<Vec<u8>> {
    let (first, rest) = packet.split_first()?;
    if packet.len() < INITIAL_BYTES_MIN || first & (LONG | FIXED) != LONG | FIXED {
        return None;
    }
    let rest = rest.strip_prefix(&VERSION_1)?;
    let (theirs, rest) = id(rest)?;
    let (ours, _) = id(rest)?;
    // Version 0 marks a Version Negotiation packet. It echoes the two connection ids, swapped.
    let mut answer = vec![LONG | FIXED, 0, 0, 0, 0];
    for id in [ours, theirs] {
        answer.push(u8::try_from(id.len()).ok()?);
        answer.extend_from_slice(id);
    }
    answer.extend_from_slice(&RESERVED_VERSION);
    Some(answer)
}

/// Splits a length-prefixed connection id off the front of `bytes`.
fn id(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first()?;
    let length = usize::from(*length);
    (length <= ID_BYTES_MAX && length <= rest.len()).then(|| rest.split_at(length))
}

/// Returns whether `packet` starts with a wire version, as a member's plaintext datagram does.
pub fn is_plain_datagram(packet: &[u8]) -> bool {
    let versions = WireVersion::COMMON..=WireVersions::of_this_build().newest;
    packet.first().is_some_and(|first| versions.contains(&WireVersion(*first)))
}

/// Returns the response to a UDP member's datagram, or `None` for any other packet.
//= docs/protocol.md#wr-4
pub fn answer_to_udp(packet: &[u8]) -> Option<[u8; 11]> {
    let is_one = (is_plain_datagram(packet) || packet.first() == Some(&SEALED_DATAGRAM_LEAD))
        && packet.len() >= DATAGRAM_BYTES_MIN;
    let [a, b, c, d] = RESERVED_VERSION;
    is_one.then_some([LONG | FIXED, 0, 0, 0, 0, 0, 0, a, b, c, d])
}

/// Returns whether `datagram` is a QUIC Version Negotiation packet.
pub fn is_from_quic(datagram: &[u8]) -> bool {
    matches!(datagram, [first, 0, 0, 0, 0, ..] if first & LONG != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn initial(length: usize) -> Vec<u8> {
        let mut packet = vec![LONG | FIXED, 0, 0, 0, 1, 3, 1, 2, 3, 2, 8, 9];
        packet.resize(length, 0);
        packet
    }

    //= docs/protocol.md#wr-4
    #[test]
    fn the_first_packet_of_a_handshake_is_answered_with_its_ids_turned_round_and_with_less() {
        let answer = answer_to_quic(&initial(1200)).unwrap();
        assert_eq!(answer, [0xc0, 0, 0, 0, 0, 2, 8, 9, 3, 1, 2, 3, 0x0a, 0x0a, 0x0a, 0x0a]);
        assert!(is_from_quic(&answer));
    }

    //= docs/protocol.md#wr-4
    #[test]
    fn nothing_else_is_answered_and_no_answer_answers_another() {
        assert_eq!(answer_to_quic(&initial(1199)), None);
        let mut other = initial(1200);
        other[4] = 2;
        assert_eq!(answer_to_quic(&other), None);
        let mut long = initial(1200);
        long[5] = 21;
        assert_eq!(answer_to_quic(&long), None);
        assert_eq!(answer_to_quic(&[]), None);
        let datagram = [1; 40];
        let answer = answer_to_udp(&datagram).unwrap();
        assert!(is_from_quic(&answer) && answer.len() < datagram.len());
        assert_eq!(answer_to_udp(&answer), None);
        assert_eq!(answer_to_quic(&answer), None);
        assert_eq!(answer_to_udp(&datagram[..27]), None);
        assert!(!is_from_quic(&datagram));
        assert!(answer_to_udp(&[SEALED_DATAGRAM_LEAD; 40]).is_some());
        assert!(answer_to_udp(&[2; 40]).is_some());
    }
}
