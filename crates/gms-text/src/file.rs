//! Reads whole files with a limit. Errors are clauses, and the caller adds the file's name.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

use crate::encoding::{Decoded, normalize};
use crate::limits;
use crate::permissions::explain;

/// How long a named pipe may lack its other end. A script starts both at about the same time.
const PIPE_TIMEOUT: Duration = Duration::from_secs(5);

/// Reads the text of a file or a pipe.
///
/// # Errors
///
/// As [`open`] and [`read_from`].
pub fn read(path: &Path, bytes_max: u64) -> io::Result<String> {
    read_from(open(path)?, bytes_max)
}

/// Reads the text of a regular file.
///
/// # Errors
///
/// As [`open_plain`] and [`read_from`].
pub fn read_plain(path: &Path, bytes_max: u64) -> io::Result<String> {
    read_from(open_plain(path)?, bytes_max)
}

/// Opens a file or a pipe, such as a shell's `<(…)`.
///
/// # Errors
///
/// Also fails for a directory, and for a named pipe that nobody opens for writing.
pub fn open(path: &Path) -> io::Result<File> {
    match open_plain(path) {
        Err(error) if error.kind() == ErrorKind::InvalidInput => {}
        result => return result,
    }
    open_pipe(path, File::open, "it is a pipe that nobody writes to").map_err(|error| explain(path, error))
}

/// Creates or empties a file, or opens a pipe for writing.
///
/// # Errors
///
/// Also fails for a named pipe that nobody opens for reading.
pub fn create(path: &Path) -> io::Result<File> {
    let created = if fs::metadata(path).is_ok_and(|it| !it.is_file()) {
        open_pipe(path, File::create, "it is a pipe that nobody reads")
    } else {
        File::create(path)
    };
    created.map_err(|error| explain(path, error))
}

/// Whether `path` no longer leads to the regular file `opened`, as after logrotate has renamed it.
pub fn is_rotated(opened: &File, path: &Path) -> bool {
    let Some(ours) = opened.metadata().ok().filter(fs::Metadata::is_file) else { return false };
    match fs::metadata(path) {
        Ok(there) => there.dev() != ours.dev() || there.ino() != ours.ino(),
        Err(error) => error.kind() == ErrorKind::NotFound,
    }
}

fn open_pipe(path: &Path, open: fn(PathBuf) -> io::Result<File>, if_unused: &str) -> io::Result<File> {
    let path = path.to_owned();
    unless_it_hangs(PIPE_TIMEOUT, if_unused, move || open(path))
}

/// Runs `work` on another thread, for calls that can't be cancelled, as on a pipe or a hard NFS mount. If they
/// hang, that thread stays until the process ends.
///
/// # Errors
///
/// Also fails with `TimedOut` and the text `if_hung`, after `limit`.
pub fn unless_it_hangs<T: Send + 'static>(
    limit: Duration,
    if_hung: &str,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (sender, result) = mpsc::channel();
    std::thread::Builder::new().spawn(move || drop(sender.send(work())))?;
    result.recv_timeout(limit).map_err(|_| io::Error::new(ErrorKind::TimedOut, if_hung))?
}

/// Whether this user owns `path`, or else the nearest folder above it that exists.
pub fn is_in_own_folder(path: &Path) -> bool {
    let existing = path.ancestors().find_map(|folder| fs::metadata(folder).ok());
    existing.is_some_and(|it| it.uid() == rustix::process::geteuid().as_raw())
}

/// Opens a regular file. Use it for files that are read again or written.
///
/// # Errors
///
/// Also fails with `IsADirectory`, or with `InvalidInput` for a pipe, a socket or a device.
pub fn open_plain(path: &Path) -> io::Result<File> {
    match fs::metadata(path).map_err(|error| explain(path, error))? {
        it if it.is_file() => File::open(path).map_err(|error| explain(path, error)),
        it if it.is_dir() => Err(io::Error::new(ErrorKind::IsADirectory, "it is a directory")),
        _ => Err(io::Error::new(ErrorKind::InvalidInput, "it is not a plain file")),
    }
}

/// Reads to the end, and decodes UTF-8 or marked UTF-16. Lines end with `\n`.
///
/// # Errors
///
/// As [`bytes_from`], or `InvalidData` for damage or another encoding: a guess could change a name.
pub fn read_from(from: impl Read, bytes_max: u64) -> io::Result<String> {
    let Decoded { text, encoding, is_damaged } = Decoded::of(&bytes_from(from, bytes_max)?);
    let text = normalize(&text);
    // NUL is valid in both encodings, but no text has it.
    let Some(at) = text.find(|c| c == '\0' || (is_damaged && c == char::REPLACEMENT_CHARACTER)) else {
        return Ok(text);
    };
    let line = text[..at].matches('\n').count() + 1;
    Err(io::Error::new(ErrorKind::InvalidData, format!("line {line} is not {} text", encoding.name())))
}

/// Reads to the end.
///
/// # Errors
///
/// Also fails with `FileTooLarge`, as soon as there are more than `bytes_max`.
pub fn bytes_from(from: impl Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    // A buffer that grows would leave copies of a key behind.
    let mut bytes = Vec::with_capacity(limits::KEYS as usize + 1);
    if from.take(bytes_max + 1).read_to_end(&mut bytes)? as u64 > bytes_max {
        let why = format!("it is larger than {}", limits::display(bytes_max));
        return Err(io::Error::new(ErrorKind::FileTooLarge, why));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_exact() {
        assert_eq!(read_from(io::repeat(b'a').take(1024), 1024).unwrap().len(), 1024);
        assert_eq!(read_from(io::repeat(b'a'), 1024).unwrap_err().to_string(), "it is larger than 1 KiB");
    }

    #[test]
    fn other_encodings_are_refused_with_the_line() {
        for bytes in [&b"a\ncaf\xe9"[..], b"a\nb\0"] {
            assert_eq!(read_from(bytes, 1024).unwrap_err().to_string(), "line 2 is not UTF-8 text");
        }
    }

    #[test]
    fn damaged_utf16_is_refused_with_the_line() {
        // Half a surrogate pair, and half a unit.
        for bytes in [&b"\xff\xfea\0\n\0\x3e\xd8b\0"[..], b"\xff\xfea\0\n\0b"] {
            assert_eq!(read_from(bytes, 1024).unwrap_err().to_string(), "line 2 is not UTF-16LE text");
        }
    }

    #[test]
    fn a_replacement_character_is_no_damage() {
        assert_eq!(read_from("a\u{fffd}".as_bytes(), 1024).unwrap(), "a\u{fffd}");
    }
}
