//! Undoes what editors do to text: byte order marks, UTF-16, line ends and indentation.

use std::io::{self, BufRead, BufReader, Read};

use encoding_rs::{Encoding, UTF_8};
use encoding_rs_io::DecodeReaderBytes;
use zeroize::Zeroizing;

pub(crate) const BYTE_ORDER_MARK: char = '\u{feff}';

/// The text in some bytes, with its line ends as they were.
pub(crate) struct Decoded {
    pub(crate) text: String,
    /// UTF-8, unless a byte order mark names UTF-16. Windows PowerShell's `>` writes one.
    pub(crate) encoding: &'static Encoding,
    /// Whether U+FFFD stands for invalid bytes somewhere.
    pub(crate) is_damaged: bool,
}

impl Decoded {
    pub(crate) fn of(bytes: &[u8]) -> Self {
        let mut decoder = UTF_8.new_decoder();
        // The buffer of `Encoding::decode` may grow, which would leave a copy of a key behind.
        let room = decoder.max_utf8_buffer_length(bytes.len()).expect("files have a limit");
        let mut text = String::with_capacity(room);
        let (_, _, is_damaged) = decoder.decode_to_string(bytes, &mut text, true);
        Self { text, encoding: decoder.encoding(), is_damaged }
    }
}

/// Decodes UTF-8 or marked UTF-16, and ends lines with `\n`. It erases every copy but the result.
///
/// This is for formats whose comments may be in any encoding. Invalid bytes become U+FFFD, and the
/// caller must refuse that outside a comment. For other formats, use [`read`](crate::read).
pub fn decode(bytes: &[u8]) -> String {
    normalize(&Zeroizing::new(Decoded::of(bytes).text))
}

pub(crate) fn normalize(text: &str) -> String {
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

/// Returns an ending for a parser's complaint about `line`, if it has a character that only looks right.
///
/// Web pages and word processors put those in, and parsers can't explain them.
pub fn lookalike(line: &str) -> Option<&'static str> {
    line.chars().find_map(|c| match c {
        '“' | '”' | '„' | '‘' | '’' => Some(": replace the curly quotes with straight ones"),
        '\u{a0}' | '\u{200b}' | '\u{3000}' => Some(": type the line again, because it has a non-ASCII space"),
        _ => None,
    })
}

/// Turns a stream of marked UTF-16 into UTF-8, and passes any other stream on.
///
/// It also returns whether the stream has a byte order mark. Only then may invalid bytes have become
/// U+FFFD, and the caller must not use a line that has one.
///
/// # Errors
///
/// The stream's first bytes can't be read.
pub fn transcode(mut from: impl Read) -> io::Result<(impl BufRead, bool)> {
    let mut start = Vec::new();
    from.by_ref().take(3).read_to_end(&mut start)?;
    let is_marked = Encoding::for_bom(&start).is_some();
    let whole = io::Cursor::new(start).chain(from);
    Ok((BufReader::new(DecodeReaderBytes::new(whole)), is_marked))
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
            assert_eq!(io::read_to_string(transcode(&bytes[..]).unwrap().0).unwrap(), "é\r\n🦀");
        }
    }

    #[test]
    fn half_a_unit_leaves_a_sign() {
        assert_eq!(decode(b"\xff\xfea\0b"), "a\u{fffd}");
    }

    #[test]
    fn pem_may_be_indented_and_joined() {
        let pasted = "  -----BEGIN A----- \r\n\tAA==\n\n  -----END A-----\u{feff}-----BEGIN B-----";
        assert_eq!(pem(pasted.as_bytes()), "-----BEGIN A-----\nAA==\n-----END A-----\n-----BEGIN B-----\n");
    }
}
