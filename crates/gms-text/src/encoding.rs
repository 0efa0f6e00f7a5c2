//! Undoes what editors do to text: byte order marks, UTF-16, line ends and indentation.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read};

pub(crate) const BYTE_ORDER_MARK: char = '\u{feff}';

type ByteOrder = fn([u8; 2]) -> u16;

/// The byte order, if the text begins with a mark of UTF-16. Windows PowerShell's `>` writes one.
pub(crate) fn utf16_order(bytes: &[u8]) -> Option<ByteOrder> {
    match bytes {
        [0xff, 0xfe, ..] => Some(u16::from_le_bytes),
        [0xfe, 0xff, ..] => Some(u16::from_be_bytes),
        _ => None,
    }
}

/// Decodes UTF-8 or marked UTF-16, and ends lines with `\n`. Invalid bytes become U+FFFD.
///
/// Valid UTF-8 is copied only into the result, so a caller can erase every copy of a secret.
pub fn decode(bytes: &[u8]) -> String {
    let Some(order) = utf16_order(bytes) else { return normalize(&String::from_utf8_lossy(bytes)) };
    let units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(order).collect();
    normalize(&String::from_utf16_lossy(&units))
}

fn normalize(text: &str) -> String {
    let mut normal = String::with_capacity(text.len() + 1);
    for line in text.lines().flat_map(|line| line.split('\r')) {
        // Joining files with `cat` leaves their marks in the middle.
        normal.push_str(line.trim_start_matches(BYTE_ORDER_MARK));
        normal.push('\n');
    }
    if !text.ends_with('\n') {
        normal.pop();
    }
    normal
}

/// Decodes PEM for a strict parser: without indentation, trailing spaces or empty lines.
pub fn pem(bytes: &[u8]) -> String {
    // `cat` puts two markers on one line if the first file lacks its last newline.
    let text = decode(bytes).replace(BYTE_ORDER_MARK, "").replace("----------BEGIN", "-----\n-----BEGIN");
    text.lines().map(str::trim).filter(|line| !line.is_empty()).flat_map(|line| [line, "\n"]).collect()
}

/// Turns a stream of marked UTF-16 into UTF-8, and passes any other stream on.
///
/// # Errors
///
/// Fails if the first read does.
pub fn transcode<'a>(from: impl Read + 'a) -> io::Result<Box<dyn BufRead + 'a>> {
    let mut from = BufReader::new(from);
    Ok(match utf16_order(from.fill_buf()?) {
        Some(order) => Box::new(BufReader::new(Utf16 { from, order, decoded: VecDeque::new() })),
        None => Box::new(from),
    })
}

struct Utf16<R> {
    from: R,
    order: ByteOrder,
    /// The unread bytes of one character.
    decoded: VecDeque<u8>,
}

impl<R: BufRead> Read for Utf16<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if !self.decoded.is_empty() {
            return self.decoded.read(buffer);
        }
        let mut result = Ok(());
        let units = std::iter::from_fn(|| {
            let mut pair = [0; 2];
            result = self.from.read_exact(&mut pair);
            result.is_ok().then(|| (self.order)(pair))
        });
        let next = char::decode_utf16(units).next().map(|c| c.unwrap_or(char::REPLACEMENT_CHARACTER));
        if let Some(c) = next {
            self.decoded.extend(c.encode_utf8(&mut [0; 4]).bytes());
        }
        match result {
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
            _ => self.decoded.read(buffer),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_and_line_ends_make_no_difference() {
        for saved in ["a\n\nb\n", "a\r\n\r\nb\r\n", "a\r\rb\r", "\u{feff}a\n\n\u{feff}b\n"] {
            assert_eq!(decode(saved.as_bytes()), "a\n\nb\n", "{saved:?}");
        }
    }

    #[test]
    fn utf16_is_read_in_both_orders() {
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes: Vec<u8> = "\u{feff}é\r\n🦀".encode_utf16().flat_map(order).collect();
            assert_eq!(decode(&bytes), "é\n🦀");
            assert_eq!(io::read_to_string(transcode(&bytes[..]).unwrap()).unwrap(), "\u{feff}é\r\n🦀");
        }
    }

    #[test]
    fn pem_may_be_indented_and_joined() {
        let pasted = "  -----BEGIN A----- \r\n\tAA==\n\n  -----END A-----\u{feff}-----BEGIN B-----";
        assert_eq!(pem(pasted.as_bytes()), "-----BEGIN A-----\nAA==\n-----END A-----\n-----BEGIN B-----\n");
    }
}
