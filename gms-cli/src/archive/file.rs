//! The memory on disk: two files of bounded size, of which the older one is dropped when the newer is full.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use super::Archive;
use crate::event_json::Object;
use crate::exit::Failure;
use crate::sink::LineSink;

/// Largest size of each file: tens of thousands of events.
const FILE_BYTES_MAX: u64 = 8 << 20;
/// Events that wait for the disk.
const QUEUE_EVENTS: usize = 4096;

/// The memory that is kept in `path`, or only in this process if there is none.
pub(crate) fn open(path: Option<&Path>) -> Result<Archive, Failure> {
    let Some(path) = path else { return Ok(Archive::new(Vec::new(), None)) };
    let opened = read(path).and_then(|past| {
        let file = Rolling::open(path.to_owned())?;
        // What is lost here is missing in explanations only.
        Ok(Archive::new(past, Some(LineSink::spawn("gms-history", QUEUE_EVENTS, file, |_| String::new())?)))
    });
    opened.map_err(|error| {
        Failure::fault(format!(
            "--history-file {} can't be used ({error}): name a file in a writable place",
            path.display()
        ))
    })
}

fn older(path: &Path) -> PathBuf {
    let mut older = path.as_os_str().to_owned();
    older.push(".old");
    older.into()
}

/// All events on disk, oldest first. What is no event, such as the end of a file after a crash, is skipped.
fn read(path: &Path) -> io::Result<Vec<Object>> {
    let mut events = Vec::new();
    for file in [&older(path), path] {
        let bytes = match fs::read(file) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(error),
        };
        events
            .extend(bytes.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()));
    }
    Ok(events)
}

/// A file that is set aside when it is full.
struct Rolling {
    path: PathBuf,
    file: File,
    size: u64,
    is_at_line_start: bool,
}

impl Rolling {
    fn open(path: PathBuf) -> io::Result<Self> {
        let mut file = OpenOptions::new().create(true).append(true).open(&path)?;
        let size = file.metadata()?.len();
        if size > 0 {
            // A crash may have left half a line.
            file.write_all(b"\n")?;
        }
        Ok(Self { path, file, size, is_at_line_start: true })
    }
}

impl Write for Rolling {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        if self.size >= FILE_BYTES_MAX && self.is_at_line_start {
            fs::rename(&self.path, older(&self.path))?;
            let next = OpenOptions::new().create(true).append(true).open(&self.path)?;
            let full = std::mem::replace(&mut self.file, next);
            self.size = 0;
            crate::files::sync(&full, &older(&self.path))?;
        }
        let written = self.file.write(buffer)?;
        self.size += written as u64;
        if let Some(last) = written.checked_sub(1) {
            self.is_at_line_start = buffer[last] == b'\n';
        }
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_file_is_set_aside_and_read_first() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("history");
        let mut file = Rolling::open(path.clone()).unwrap();
        file.write_all(b"{\"n\":1}\n").unwrap();
        file.size = FILE_BYTES_MAX;
        file.write_all(b"{\"n\":2}\n{\"n\":").unwrap();
        drop(file);
        let mut file = Rolling::open(path.clone()).unwrap();
        file.write_all(b"{\"n\":3}\n").unwrap();
        let numbers: Vec<u64> = read(&path).unwrap().iter().map(|e| e["n"].as_u64().unwrap()).collect();
        assert_eq!(numbers, [1, 2, 3]);
    }
}
