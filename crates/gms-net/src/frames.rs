//! Splits a byte stream into frames (messages), without doing any I/O. Each frame has a four-byte,
//! big-endian length prefix.

use bytes::{Buf, Bytes, BytesMut};

/// Size of a frame's header, the length prefix.
pub const HEADER_BYTES: usize = 4;

/// Smaller frames are copied out of the read buffer. Sharing the buffer would keep all of it alive,
/// and the receive queue would undercount its memory. Up to this size, a copy costs less than the
/// read (about 3 µs).
const COPY_BELOW_BYTES: usize = 32 << 10;

/// The length prefix is zero or exceeds the limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BadLength;

/// Returns the header (length prefix) for `frame`, or `None` if the frame is empty or longer than
/// `max`.
pub fn header(frame: &[u8], max: usize) -> Option<[u8; HEADER_BYTES]> {
    if frame.is_empty() || frame.len() > max {
        return None;
    }
    u32::try_from(frame.len()).ok().map(u32::to_be_bytes)
}

/// Buffers received bytes and yields whole frames.
///
/// The buffer grows with the bytes that arrive, never with the length that the peer announces.
//= docs/protocol.md#wr-1
#[derive(Debug)]
pub struct Assembler {
    buffer: BytesMut,
    frame_bytes_max: usize,
}

impl Assembler {
    /// Creates an empty assembler for frames of at most `frame_bytes_max` bytes.
    pub fn new(frame_bytes_max: usize) -> Self {
        Self { buffer: BytesMut::new(), frame_bytes_max }
    }

    /// Returns whether the buffer is empty.
    pub fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// The number of buffered bytes.
    pub fn len(&self) -> usize {
        self.buffer.len()
    }

    /// The buffer's memory use, in bytes.
    pub fn capacity(&self) -> usize {
        self.buffer.capacity()
    }

    /// Returns whether the buffer starts with `byte`.
    pub fn starts_with(&self, byte: u8) -> bool {
        self.buffer.first() == Some(&byte)
    }

    /// Consumes one unframed byte, such as the one that states a connection's purpose.
    pub fn take_byte(&mut self) -> Option<u8> {
        let byte = *self.buffer.first()?;
        self.buffer.advance(1);
        Some(byte)
    }

    /// Sets the size limit for the following frames.
    pub fn set_frame_bytes_max(&mut self, frame_bytes_max: usize) {
        self.frame_bytes_max = frame_bytes_max;
    }

    /// Appends what was read.
    pub fn extend(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Takes the next frame, if it is complete.
    ///
    /// # Errors
    ///
    /// [`BadLength`]. The stream is then unusable, and further calls return the same error.
    pub fn next_frame(&mut self) -> Result<Option<Bytes>, BadLength> {
        let Some(length) = self.announced()? else { return Ok(None) };
        if self.buffer.len() - HEADER_BYTES < length {
            return Ok(None);
        }
        self.buffer.advance(HEADER_BYTES);
        let frame = if length < COPY_BELOW_BYTES {
            let copy = Bytes::copy_from_slice(&self.buffer[..length]);
            self.buffer.advance(length);
            copy
        } else {
            // Move the remainder to a new buffer. Otherwise a few bytes would keep the large
            // allocation alive.
            let rest = BytesMut::from(&self.buffer[length..]);
            let mut frame = std::mem::replace(&mut self.buffer, rest);
            frame.truncate(length);
            frame.freeze()
        };
        if self.buffer.is_empty() {
            self.buffer = BytesMut::new();
        }
        Ok(Some(frame))
    }

    fn announced(&self) -> Result<Option<usize>, BadLength> {
        let Some(header) = self.buffer.first_chunk::<HEADER_BYTES>() else { return Ok(None) };
        match usize::try_from(u32::from_be_bytes(*header)) {
            Ok(length) if (1..=self.frame_bytes_max).contains(&length) => Ok(Some(length)),
            _ => Err(BadLength),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn framed(frame: &[u8]) -> Vec<u8> {
        [&header(frame, 1 << 20).unwrap(), frame].concat()
    }

    #[test]
    fn frames_come_out_whole_and_in_order_however_the_bytes_are_cut() {
        let large: Vec<u8> = (0..COPY_BELOW_BYTES + 7).map(|i| i as u8).collect();
        let stream = [framed(b"one"), framed(&large), framed(b"three")].concat();
        for cut in [1, 2, 3, 5, 1000, stream.len()] {
            let mut assembler = Assembler::new(1 << 20);
            let mut frames = Vec::new();
            for chunk in stream.chunks(cut) {
                assembler.extend(chunk);
                while let Some(frame) = assembler.next_frame().unwrap() {
                    frames.push(frame);
                }
            }
            assert_eq!(frames, [&b"one"[..], &large[..], &b"three"[..]], "cut into pieces of {cut}");
            assert!(assembler.is_empty());
        }
    }

    #[test]
    fn a_length_of_zero_or_above_the_bound_loses_the_stream() {
        for (length, bad) in [(0_u32, true), (1, false), (10, false), (11, true), (u32::MAX, true)] {
            let mut assembler = Assembler::new(10);
            assembler.extend(&length.to_be_bytes());
            assert_eq!(assembler.next_frame().is_err(), bad, "length {length}");
        }
    }

    #[test]
    fn an_announced_length_takes_no_memory() {
        let mut assembler = Assembler::new(4 << 20);
        assembler.extend(&(4_u32 << 20).to_be_bytes());
        assembler.extend(&[0; 100]);
        assert_eq!(assembler.next_frame(), Ok(None));
        assert!(assembler.capacity() < 1024, "{} bytes held", assembler.capacity());
    }

    #[test]
    fn what_follows_a_large_frame_keeps_none_of_its_memory() {
        let mut assembler = Assembler::new(4 << 20);
        assembler.extend(&framed(&vec![1; 1 << 19]));
        assembler.extend(&[0; 3]);
        assert!(assembler.next_frame().unwrap().is_some());
        assert!(assembler.capacity() < 1024, "{} bytes held", assembler.capacity());
    }

    #[test]
    fn empty_and_oversized_frames_have_no_header() {
        assert_eq!(header(b"", 10), None);
        assert_eq!(header(&[0; 11], 10), None);
        assert_eq!(header(&[0; 10], 10), Some([0, 0, 0, 10]));
    }
}
