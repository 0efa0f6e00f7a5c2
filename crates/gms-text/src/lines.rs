//! Streams files of any size, one line at a time.

use std::fmt;
use std::io::{self, BufRead, Read as _};

use crate::encoding::BYTE_ORDER_MARK;
use crate::limits;

/// The lines of a UTF-8 stream, without the blank ones.
#[derive(Debug)]
pub struct Lines<R> {
    from: R,
    number: u64,
    is_within_line: bool,
}

/// One of [`Lines`].
#[derive(PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Line {
    /// Its number, from 1.
    pub number: u64,
    /// Its text with the line end, or `None` if it is too long or not UTF-8.
    pub text: Option<String>,
    /// Whether it exceeds [`limits::LINE`].
    pub is_too_long: bool,
}

impl<R: BufRead> Lines<R> {
    /// Starts at line 1.
    pub const fn new(from: R) -> Self {
        Self { from, number: 0, is_within_line: false }
    }

    fn read(&mut self) -> io::Result<Option<Line>> {
        // Skipping this late lets the caller give up on a line that never ends.
        if std::mem::take(&mut self.is_within_line) {
            self.from.skip_until(b'\n')?;
        }
        loop {
            let mut bytes = Vec::new();
            self.number += 1;
            match self.from.by_ref().take(limits::LINE + 1).read_until(b'\n', &mut bytes)? as u64 {
                0 => return Ok(None),
                1..=limits::LINE => {}
                _ => {
                    self.is_within_line = !bytes.ends_with(b"\n");
                    return Ok(Some(Line { number: self.number, text: None, is_too_long: true }));
                }
            }
            let text = str::from_utf8(&bytes).ok();
            let text = text.map(|text| text.trim_start_matches(BYTE_ORDER_MARK).trim_start());
            if text != Some("") {
                let text = text.map(str::to_owned);
                return Ok(Some(Line { number: self.number, text, is_too_long: false }));
            }
        }
    }
}

impl<R: BufRead> Iterator for Lines<R> {
    type Item = io::Result<Line>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}

/// Counts the lines that a reader could not use, to tell the user once.
#[derive(Debug, Default)]
pub struct Skipped {
    count: u64,
    first: u64,
}

impl Skipped {
    /// Counts one more.
    pub const fn add(&mut self, line: &Line) {
        if self.count == 0 {
            self.first = line.number;
        }
        self.count += 1;
    }

    /// How many there are.
    pub const fn count(&self) -> u64 {
        self.count
    }
}

impl fmt::Display for Skipped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.count {
            1 => write!(f, "skipped line {}, which is unreadable", self.first),
            count => write!(f, "skipped {count} unreadable lines, starting with line {}", self.first),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_line_has_no_text() {
        let lines = Lines::new(&b"caf\xe9\nb"[..]).map(Result::unwrap);
        let lines: Vec<_> = lines.map(|line| (line.text, line.is_too_long)).collect();
        assert_eq!(lines, [(None, false), (Some("b".into()), false)]);
    }

    #[test]
    fn a_long_line_loses_no_other() {
        for length in [limits::LINE, limits::LINE + 9] {
            let file = "\u{feff}a\n \r\n".as_bytes().chain(io::repeat(0).take(length)).chain(&b"\nb"[..]);
            let lines = Lines::new(io::BufReader::new(file)).map(Result::unwrap);
            let lines: Vec<_> = lines.map(|line| (line.number, line.text)).collect();
            assert_eq!(lines, [(1, Some("a\n".into())), (3, None), (4, Some("b".into()))]);
        }
    }
}
