use super::*;
use crate::keys::testing::ring;

/// Takes everything, or nothing.
#[derive(Default)]
struct Kernel {
    bytes: Vec<u8>,
    is_full: bool,
}

impl Write for &mut Kernel {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.is_full {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct End {
    crypto: StreamCrypto,
    kernel: Kernel,
    heard: Assembler,
}

impl End {
    fn new(crypto: StreamCrypto) -> Self {
        Self { crypto, kernel: Kernel::default(), heard: Assembler::new(1 << 20) }
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.crypto.write(&[IoSlice::new(bytes)], &mut self.kernel)
    }

    fn sent(&mut self) -> Vec<u8> {
        self.crypto.flush(&mut self.kernel).unwrap();
        std::mem::take(&mut self.kernel.bytes)
    }

    fn read(&mut self, bytes: &[u8]) -> Result<(), StreamFault> {
        self.crypto.read(&mut bytes.to_vec(), &mut self.heard)
    }
}

fn ends(dialler: &[u8], acceptor: &[u8]) -> (End, End) {
    let (a, b) =
        (StreamCrypto::dialled(ring(dialler), [1; 16]), StreamCrypto::accepted(ring(acceptor), [2; 16]));
    (End::new(a), End::new(b))
}

/// Two ends that have greeted each other.
fn connected() -> (End, End) {
    let (mut a, mut b) = ends(&[1], &[1]);
    assert_eq!(a.write(b"Fx").unwrap(), 1, "the purpose goes first");
    assert_eq!(a.write(b"x").unwrap_err().kind(), io::ErrorKind::WouldBlock);
    b.read(&a.sent()).unwrap();
    assert_eq!(b.heard.take_byte(), Some(b'F'));
    a.read(&b.sent()).unwrap();
    (a, b)
}

//= docs/protocol.md#wr-3
#[test]
fn both_ends_read_what_the_other_wrote_however_it_is_cut() {
    let frame: Vec<u8> = (0..3 * RECORD_BYTES).map(|i| (i / 7) as u8).collect();
    let long = framed(&frame);
    for cut in [1, 2, 7, 1000, READ_BYTES, long.len() * 2] {
        let (mut a, mut b) = connected();
        let mut written = 0;
        while written < long.len() {
            // As frames are written: in parts that have nothing to do with records.
            let (header, body) = long[written..].split_at((long.len() - written).min(5));
            written += a.crypto.write(&[IoSlice::new(header), IoSlice::new(body)], &mut a.kernel).unwrap();
        }
        let sent = a.sent();
        assert_eq!(sent.len(), long.len() + 4 * EXTRA_BYTES);
        sent.chunks(cut).for_each(|part| b.read(part).unwrap());
        assert_eq!(b.crypto.pending(), 0);
        assert!(b.heard.next_frame().unwrap().unwrap() == frame, "cut into pieces of {cut}");
        b.write(b"\0\0\0\x02hi").unwrap();
        b.sent().chunks(cut).for_each(|part| a.read(part).unwrap());
        assert_eq!(a.heard.next_frame().unwrap().unwrap(), "hi");
    }
}

#[test]
fn a_full_read_ends_with_a_record() {
    let (mut a, mut b) = connected();
    a.write(&framed(&[7; 4 * RECORD_BYTES])).unwrap();
    b.read(&a.sent()[..READ_BYTES]).unwrap();
    assert_eq!(b.crypto.pending(), 0);
}

//= docs/protocol.md#wr-4
#[test]
fn a_stranger_makes_an_end_keep_no_more_than_a_record() {
    let (mut b, length) = (connected().1, RECORD_BYTES_MAX + TAG_BYTES);
    let record = [&u16::try_from(length).unwrap().to_be_bytes()[..], &vec![0; length]].concat();
    b.read(&record[..length]).unwrap();
    assert_eq!(b.crypto.pending(), length);
    assert_eq!(b.read(&[record.clone(), record].concat()), Err(StreamFault::Forged));
    assert_eq!(b.crypto.pending(), LENGTH_BYTES + length);
}

fn framed(frame: &[u8]) -> Vec<u8> {
    [&crate::frames::header(frame, frame.len()).unwrap(), frame].concat()
}

//= docs/protocol.md#wr-3
#[test]
fn the_greeting_is_as_documented() {
    let (mut a, mut b) = ends(&[1], &[1]);
    a.write(b"C").unwrap();
    let greeting = a.sent();
    let [x, y] = ring(&[1]).first().unwrap().fingerprint().0.to_be_bytes();
    assert_eq!(greeting, [&[b'S', b'C', x, y][..], &[1; 16]].concat());
    b.read(&greeting).unwrap();
    assert_eq!(b.sent(), [&b"S"[..], &[2; 16]].concat());
}

//= docs/protocol.md#wr-3
#[test]
fn records_that_are_altered_repeated_or_left_out_end_the_connection() {
    let (mut a, _) = connected();
    a.write(b"one").unwrap();
    let one = a.sent();
    a.write(b"two").unwrap();
    let two = a.sent();
    for bit in 0..one.len() * 8 {
        let mut altered = one.clone();
        altered[bit / 8] ^= 1 << (bit % 8);
        // Where the length grew, the rest is still awaited.
        let altered = [altered, vec![0; RECORD_BYTES_MAX + TAG_BYTES]].concat();
        assert_eq!(connected().1.read(&altered), Err(StreamFault::Forged), "bit {bit}");
    }
    assert_eq!(connected().1.read(&two), Err(StreamFault::Forged));
    assert_eq!(connected().1.read(&[&one[..], &one].concat()), Err(StreamFault::Forged));
    assert_eq!(a.read(&one), Err(StreamFault::Forged), "it comes back to its sender");
}

//= docs/protocol.md#wr-3
#[test]
fn a_recorded_connection_says_nothing_on_another() {
    let (mut a, mut b) = ends(&[1], &[1]);
    a.write(b"F").unwrap();
    let greeting = a.sent();
    b.read(&greeting).unwrap();
    a.read(&b.sent()).unwrap();
    a.write(b"\0\0\0\x01x").unwrap();
    let frame = a.sent();
    let mut other = End::new(StreamCrypto::accepted(ring(&[1]), [3; 16]));
    other.read(&greeting).unwrap();
    assert_eq!(other.read(&frame), Err(StreamFault::Forged));
    let mut as_check = End::new(StreamCrypto::accepted(ring(&[1]), [2; 16]));
    as_check.read(&[b"SC", &greeting[2..]].concat()).unwrap();
    assert_eq!(as_check.read(&frame), Err(StreamFault::Forged), "the purpose is part of the key");
}

#[test]
fn who_has_another_key_is_refused_and_told() {
    let key = |n| Protection::Key(ring(&[n]).first().unwrap().fingerprint());
    for (dialler, acceptor, theirs) in [(1, 2, key(1)), (0, 1, Protection::Insecure), (1, 0, key(1))] {
        let (mut a, mut b) = ends(&[dialler], &[acceptor]);
        a.write(b"F").unwrap();
        assert_eq!(b.read(&a.sent()), Err(StreamFault::OtherKey(theirs)));
        assert_eq!(a.read(&[REJECTION]), Err(StreamFault::Refused(Misfit::Key)));
    }
}

#[test]
fn who_speaks_before_or_beside_the_greeting_is_no_member() {
    let (mut a, _) = ends(&[1], &[1]);
    assert_eq!(a.read(b"HTTP/1.1 400"), Err(StreamFault::Forged));
    let (mut a, _) = ends(&[1], &[1]);
    a.write(b"C").unwrap();
    assert_eq!(a.read(b"HTTP/1.1 400"), Err(StreamFault::Forged));
}

#[test]
fn what_the_kernel_does_not_take_goes_out_later() {
    let (mut a, mut b) = connected();
    a.kernel.is_full = true;
    assert_eq!(a.write(b"\0\0\0\x01x").unwrap(), 5);
    assert_eq!(a.write(b"more").unwrap_err().kind(), io::ErrorKind::WouldBlock);
    a.kernel.is_full = false;
    b.read(&a.sent()).unwrap();
    assert_eq!(b.heard.next_frame().unwrap().unwrap(), "x");
}
