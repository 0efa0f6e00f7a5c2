//! The hosts' addresses, and the little that the router must know of an Ethernet frame with IPv4.

use std::net::Ipv4Addr;

const FIRST_HOST: Ipv4Addr = Ipv4Addr::new(10, 214, 0, 1);
const ETHERNET_HEADER: usize = 14;
const TCP: u8 = 6;
const UDP: u8 = 17;

/// The address of the host at `place`.
pub(super) const fn address(place: usize) -> Ipv4Addr {
    Ipv4Addr::from_bits(FIRST_HOST.to_bits() + place as u32)
}

/// The places of a frame's sender and receiver.
pub(super) fn ends(frame: &[u8]) -> Option<[usize; 2]> {
    let place = |offset: usize| {
        let address = u32::from_be_bytes(*frame.get(ETHERNET_HEADER + offset..)?.first_chunk()?);
        Some(address.checked_sub(FIRST_HOST.to_bits())? as usize)
    };
    Some([place(12)?, place(16)?])
}

/// Writes the checksum of TCP or UDP. Returns `None` for a frame that needs none.
///
/// The sender's kernel leaves that to the network card, and a veth has none. It normally tells the
/// receiver to skip the check, but that note does not survive the trip through user space.
pub(super) fn complete_checksum(frame: &mut [u8]) -> Option<()> {
    let packet = frame.get_mut(ETHERNET_HEADER..).filter(|packet| packet.len() >= 20)?;
    let protocol = packet[9];
    // The kernel sums a datagram itself before it cuts it into fragments.
    let is_fragment = u16::from_be_bytes([packet[6], packet[7]]) & 0x3fff != 0;
    let field = match protocol {
        TCP if !is_fragment => 16..18,
        UDP if !is_fragment => 6..8,
        _ => return None,
    };
    let addresses = sum(&packet[12..20]);
    let header_length = usize::from(packet[0] & 0xf) * 4;
    let segment = packet.get_mut(header_length..)?;
    segment.get_mut(field.clone())?.fill(0);
    let mut total = addresses + u64::from(protocol) + segment.len() as u64 + sum(segment);
    while total > 0xffff {
        total = (total & 0xffff) + (total >> 16);
    }
    // For UDP, zero would mean that there is no checksum.
    let checksum = if total == 0xffff && protocol == UDP { 0xffff } else { !(total as u16) };
    segment[field].copy_from_slice(&checksum.to_be_bytes());
    Some(())
}

/// Adds 16-bit words, as RFC 1071 describes.
fn sum(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks();
    let last = rest.first().map_or_default(|byte| u64::from(*byte) << 8);
    words.iter().map(|word| u64::from(u16::from_be_bytes(*word))).sum::<u64>() + last
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A UDP datagram with one byte.
    pub(in crate::harness::routed) fn frame(from: usize, to: usize, byte: u8) -> Vec<u8> {
        let ip = [0x45, 0, 0, 29, 0, 0, 0x40, 0, 64, UDP, 0, 0];
        let udp = [0, 1, 0, 2, 0, 9, 0xaa, 0xaa, byte];
        [&[0; ETHERNET_HEADER][..], &ip, &address(from).octets(), &address(to).octets(), &udp].concat()
    }

    #[test]
    fn addresses_lead_back_to_places() {
        assert_eq!(ends(&frame(0, 300, 0)), Some([0, 300]));
        assert_eq!(ends(&frame(0, 1, 0)[..33]), None);
    }

    #[test]
    fn whole_datagrams_get_their_checksum() {
        let mut whole = frame(0, 1, 7);
        let mut fragment = whole.clone();
        fragment[ETHERNET_HEADER + 6] = 0x20;
        assert_eq!([&mut whole, &mut fragment].map(|it| complete_checksum(it)), [Some(()), None]);
        // 2 × 0x0ad6 + 1 + 2 for the addresses, 17 + 9 for the pseudo-header, and 0x070c for the rest.
        assert_eq!(whole[40..42], (!0x1cd5_u16).to_be_bytes());
        assert_eq!(fragment[40..42], [0xaa, 0xaa]);
        (0..42).for_each(|length| assert_eq!(complete_checksum(&mut whole[..length]), None));
    }
}
