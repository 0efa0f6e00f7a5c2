//! Puts the time and the job's name before each line of a run's output.
//!
//! Control characters are escaped. The journal begins a new entry at a NUL byte, and a terminal returns to the
//! start of the line at CR, so the text after either would show without its label.

use jiff::Timestamp;

use crate::render::{Paint, Tone};

/// `PIPE_BUF`: a pipe takes so much at once, without mixing it with the lines of other jobs.
const WRITE_BYTES_MAX: usize = 4096;

/// The labels of one stream.
#[derive(Clone, Debug)]
pub(crate) struct Labels {
    job: String,
    /// The beginning of a line whose end has not come yet.
    rest: Vec<u8>,
}

impl Labels {
    pub(crate) fn new(job: &str) -> Self {
        Self { job: format!("{job}: "), rest: Vec::new() }
    }

    /// Takes more output, and writes only whole lines. A longer line than one write becomes several.
    pub(crate) fn push(&mut self, bytes: &[u8], mut write: impl FnMut(&[u8])) {
        let label = super::text::line(Timestamp::now(), "OUT", &self.job, Tone::Plain, Paint(false));
        let room = WRITE_BYTES_MAX - label.len() - 1;
        self.rest.extend(bytes);
        let (mut rest, mut batch) = (&self.rest[..], Vec::new());
        while let Some((line, after)) = split_line(rest, room) {
            // The escapes may have made the line too long again.
            let escaped = escaped(line);
            let mut left = &escaped[..];
            while let Some((part, after)) = split_line(left, room) {
                if batch.len() + part.len() > room {
                    write(&std::mem::take(&mut batch));
                }
                batch.extend([label.as_bytes(), part, b"\n"].concat());
                left = after;
            }
            rest = after;
        }
        if !batch.is_empty() {
            write(&batch);
        }
        self.rest = rest.to_vec();
    }

    /// Ends a last line that has no newline.
    pub(crate) fn finish(&mut self, write: impl FnMut(&[u8])) {
        if !self.rest.is_empty() {
            self.push(b"\n", write);
        }
    }
}

/// Returns the line with its newline. Bytes of other encodings stay as they are.
fn escaped(line: &[u8]) -> Vec<u8> {
    let mut escaped = Vec::with_capacity(line.len() + 1);
    for chunk in line.strip_suffix(b"\r").unwrap_or(line).utf8_chunks() {
        escaped.extend(gms_text::escape_lines(chunk.valid()).as_bytes());
        escaped.extend(chunk.invalid());
    }
    escaped.push(b'\n');
    escaped
}

/// Returns the first line and the rest, or `None` if the line is incomplete. Cuts a line of more than `room`
/// bytes at a UTF-8 boundary.
fn split_line(bytes: &[u8], room: usize) -> Option<(&[u8], &[u8])> {
    if let Some(end) = bytes.iter().take(room + 1).position(|byte| *byte == b'\n') {
        return Some((&bytes[..end], &bytes[end + 1..]));
    }
    let begins_character = |at: &usize| bytes[*at] & 0xc0 != 0x80;
    (bytes.len() > room).then(|| bytes.split_at((room - 3..=room).rfind(begins_character).unwrap_or(room)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lines without their labels.
    fn lines(output: &[u8], chunk: usize) -> Vec<Vec<u8>> {
        let (mut labels, mut lines) = (Labels::new("x"), Vec::new());
        let mut write = |batch: &[u8]| {
            assert!(batch.len() <= WRITE_BYTES_MAX);
            for line in batch.strip_suffix(b"\n").unwrap().split(|byte| *byte == b'\n') {
                lines.push(line[24..].strip_prefix(b" OUT   x: ").unwrap().to_vec());
            }
        };
        output.chunks(chunk).for_each(|bytes| labels.push(bytes, &mut write));
        labels.finish(write);
        lines
    }

    #[test]
    fn each_line_gets_one_label() {
        for chunk in [1, 3, 100] {
            assert_eq!(lines(b"one\n\ncaf\xe9\tend", chunk), [&b"one"[..], b"", b"caf\xe9\tend"]);
        }
        assert_eq!(lines(&b"y\n".repeat(5000), 10_000), vec![b"y"; 5000]);
    }

    #[test]
    fn no_byte_hides_the_label() {
        assert_eq!(lines(b"a\0b\rc\x1b[Gd\r\n", 3), [br"a\u0000b\rc\u001b[Gd"]);
        assert_eq!(lines(&[0; 9000], 5000).concat(), br"\u0000".repeat(9000));
    }

    #[test]
    fn a_long_line_is_split_between_characters() {
        let long = "東".repeat(5000);
        let parts = lines(long.as_bytes(), 7000).into_iter().map(|line| String::from_utf8(line).unwrap());
        assert_eq!(parts.collect::<String>(), long);
    }
}
