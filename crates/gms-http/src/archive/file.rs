//! `--history-file`: stores a member's past events as JSON lines, and loads them at the start.
//!
//! A full file is renamed to `PATH.old`, which replaces the previous one. That bounds the size on disk.
//! Absences from service have a second such pair.

use std::fs::{self, File, OpenOptions};
use std::io::ErrorKind::{QuotaExceeded, StorageFull};
use std::io::{self, BufReader, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use gms_text::{Lines, Skipped, limits, permissions};
use serde::de::DeserializeOwned;

use super::absences::Absences;
use super::{Archive, Memory};
use crate::sink::LineSink;

/// Largest size of each file: tens of thousands of events.
const FILE_BYTES_MAX: u64 = 8 << 20;
/// Events that wait for the disk.
const QUEUE_EVENTS: usize = 4096;

/// The memory that is kept in `path`.
pub(crate) fn open(path: &Path) -> io::Result<Archive> {
    // Scripts turn the file off this way. Setting it aside would rename the device.
    if path == Path::new("/dev/null") {
        return Ok(Archive::default());
    }
    let mut memory = Memory::default();
    read(path, |record| memory.take(record))?;
    let file = Rolling::open(path.to_owned())?;
    // What is lost here is missing in explanations only.
    let file = LineSink::spawn("gms-history", QUEUE_EVENTS, file, |_| String::new())?;
    let beside = path.with_added_extension("absences.gms");
    // A setup may allow only the file that it names.
    if let Err(error) = open_absences(&beside, &mut memory.absences) {
        let beside = beside.display();
        tracing::warn!(target: "gms::http", "{beside} can't be used ({error}): a restart loses the absences in gms why");
    }
    Ok(Archive { memory: Arc::new(Mutex::new(memory)), file: Some(file) })
}

fn open_absences(path: &Path, absences: &mut Absences) -> io::Result<()> {
    read(path, |change| absences.take(change))?;
    let file = Rolling::open(path.to_owned())?;
    absences.resume(LineSink::spawn("gms-absences", QUEUE_EVENTS, file, |_| String::new())?);
    Ok(())
}

fn older(path: &Path) -> PathBuf {
    let mut older = path.as_os_str().to_owned();
    older.push(".old");
    older.into()
}

/// Passes on all events on disk, oldest first.
fn read<T: DeserializeOwned>(path: &Path, mut take: impl FnMut(T)) -> io::Result<()> {
    let older = older(path);
    read_one(&older, &mut take)
        .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", older.display())))?;
    read_one(path, &mut take)
}

/// Warns about lines that are not events, such as the last one before a crash.
fn read_one<T: DeserializeOwned>(path: &Path, take: &mut impl FnMut(T)) -> io::Result<()> {
    let file = match gms_text::open_plain(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    let mut skipped = Skipped::default();
    for line in Lines::new(BufReader::new(file)) {
        let line = line?;
        match line.text.as_deref().map(serde_json::from_str) {
            Some(Ok(event)) => take(event),
            // This is some other file, which `Rolling` would rename and later delete.
            None if line.is_too_long && line.number == 1 => {
                let why = format!("line 1 is larger than {}", limits::display(limits::LINE));
                return Err(io::Error::new(io::ErrorKind::InvalidData, why));
            }
            _ => skipped.add(&line),
        }
    }
    if skipped.count() > 0 {
        tracing::warn!(target: "gms::http", "history file {}: {skipped}", path.display());
    }
    Ok(())
}

/// A file that is set aside when it is full.
struct Rolling {
    path: PathBuf,
    /// Nothing until the disk has had room to open it.
    file: Option<File>,
    size: u64,
    is_at_line_start: bool,
    is_failing: bool,
}

impl Rolling {
    fn open(path: PathBuf) -> io::Result<Self> {
        let mut rolling = Self { path, file: None, size: 0, is_at_line_start: true, is_failing: false };
        match rolling.file().map(drop) {
            // The first event tries again, and warns.
            Err(error) if matches!(error.kind(), StorageFull | QuotaExceeded) => Ok(rolling),
            opened => opened.map(|()| rolling),
        }
    }

    fn file(&mut self) -> io::Result<&mut File> {
        if let Some(file) = self.file.take() {
            return Ok(self.file.insert(file));
        }
        let opened = OpenOptions::new().create(true).append(true).open(&self.path);
        let mut file = opened.map_err(|error| permissions::explain(&self.path, error))?;
        self.size = file.metadata()?.len();
        if self.size > 0 {
            // A crash may have left half a line.
            file.write_all(b"\n")?;
        }
        Ok(self.file.insert(file))
    }

    fn append(&mut self, buffer: &[u8]) -> io::Result<usize> {
        if self.is_at_line_start {
            // logrotate may have renamed or emptied the file.
            self.file.take_if(|file| gms_text::is_rotated(file, &self.path));
            self.size = self.file()?.metadata()?.len();
        }
        if self.size >= FILE_BYTES_MAX && self.is_at_line_start {
            fs::rename(&self.path, older(&self.path))?;
            self.size = 0;
            if let Some(full) = self.file.take() {
                gms_text::durable::sync(&full, &older(&self.path))?;
            }
        }
        let written = self.file()?.write(buffer)?;
        self.size += written as u64;
        if let Some(last) = written.checked_sub(1) {
            self.is_at_line_start = buffer[last] == b'\n';
        }
        Ok(written)
    }
}

impl Write for Rolling {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        let written = self.append(buffer);
        if let Err(error) = &written
            && !self.is_failing
        {
            let path = self.path.display();
            tracing::warn!(target: "gms::http", "history file {path} can't be written ({error}): until it can, a restart loses the new events");
        }
        self.is_failing = written.is_err();
        written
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
        file.file().unwrap().set_len(FILE_BYTES_MAX).unwrap();
        file.write_all(b"{\"n\":2}\n{\"n\":").unwrap();
        drop(file);
        let mut file = Rolling::open(path.clone()).unwrap();
        file.write_all(b"{\"n\":3}\n").unwrap();
        let mut numbers = Vec::new();
        read(&path, |event: serde_json::Value| numbers.push(event["n"].as_u64().unwrap())).unwrap();
        assert_eq!(numbers, [1, 2, 3]);
    }
}
