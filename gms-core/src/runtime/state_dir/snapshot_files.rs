//! Stores the member's [`Snapshot`] of timing, fencing token and job schedules in two
//! identical files.
//!
//! A job may wait for this write, and a full disk must not block the job that cleans it. So the
//! files are preallocated and overwritten in place. Such a write can be torn, so the copies are
//! written one after the other, older first. One copy then always holds everything that was
//! reported as synced. At startup, the valid copy with the higher serial number wins.
//!
//! Jobs may be added while the disk is full, so each file gets room for the most jobs that a cluster
//! can have. Where that fails or would crowd the disk, the files still grow ahead of their content.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use gms_text::durable;

use crate::platform;
use crate::snapshot::Snapshot;
use crate::view::roles::decoded::SCHEDULES_MAX;
use crate::wire::roles::v3::JOB_ROW_BYTES_MAX;

pub(super) const NAMES: [&str; 2] = ["memo.a", "memo.b"];
/// Starts each file. The format, a serial number, the snapshot's length, a checksum and the
/// snapshot follow.
const MAGIC: &[u8; 8] = b"gms memo";
const FORMAT: u32 = 1;
const HEADER_BYTES: usize = 8 + 4 + 8 + 4 + 16;
/// The minimum preallocated size, enough for about 300 schedules.
const RESERVED: usize = 64 << 10;
/// Room for the longest state of all schedules, and a third more for results, crontabs and services.
const ROOM_FOR_LIMIT: u64 = (SCHEDULES_MAX * JOB_ROW_BYTES_MAX * 4 / 3) as u64;

#[derive(PartialEq, Eq, Debug, thiserror::Error)]
enum ReadError {
    #[error("does not exist")]
    Missing,
    #[error("can't be read ({0})")]
    Unreadable(String),
    #[error("is damaged, cut short, or belongs to another cluster")]
    Damaged,
    #[error("has format {0}, and this release reads format {FORMAT}")]
    Format(u32),
}

#[derive(Debug)]
pub(super) struct SnapshotFiles {
    /// The first path is overwritten next. The second holds the newest valid copy, if there is one.
    paths: [PathBuf; 2],
    cluster: String,
    serial: u64,
    /// Whether the files have yet to get [`ROOM_FOR_LIMIT`].
    pub(super) needs_room: bool,
}

impl SnapshotFiles {
    /// Reads both files, and returns the newest snapshot. Errors are only logged: starting without
    /// a snapshot is better than not starting.
    pub(super) fn open(dir: &Path, cluster: &str) -> (Self, Option<Snapshot>) {
        let mut copies = NAMES.map(|name| (dir.join(name), read(&dir.join(name), cluster)));
        copies.sort_by_key(|(_, copy)| copy.as_ref().ok().map(|(serial, _)| *serial));
        let [(older, spare), (newer, best)] = copies;
        // A newer release may have stored later state in the copy that we can't parse.
        let is_outdated = matches!(spare, Err(ReadError::Format(_)));
        for (path, copy) in [(&older, &spare), (&newer, &best)] {
            let loss = match &best {
                Ok(_) if is_outdated => "its schedules don't count as intact",
                Ok(_) => "the member goes on with the other copy",
                Err(_) => "the member starts without its last cluster's timing, tokens and schedules",
            };
            if let Some(fault) = copy.as_ref().err().filter(|fault| **fault != ReadError::Missing) {
                tracing::warn!(target: "gms::stored_seeds", "{} {fault}: {loss}, and replaces the file", path.display());
            }
        }
        let (serial, mut snapshot) = best.ok().unzip();
        if is_outdated && let Some(snapshot) = &mut snapshot {
            snapshot.distrust();
        }
        let serial = serial.unwrap_or(0);
        (Self { paths: [older, newer], cluster: cluster.into(), serial, needs_room: true }, snapshot)
    }

    /// Preallocates the files that are missing. The first snapshot reports a failure.
    pub(super) fn reserve(&self) {
        for path in self.paths.iter().filter(|path| !path.exists()) {
            let _ = overwrite(path, &[]);
        }
    }

    /// Writes both copies, and calls `synced` after the first.
    pub(super) fn write(&mut self, snapshot: &Snapshot, synced: impl FnOnce()) -> Result<(), String> {
        self.serial = self.serial.saturating_add(1);
        let bytes = encode(&self.cluster, self.serial, &snapshot.encode());
        self.write_copy(&bytes)?;
        synced();
        self.write_copy(&bytes)?;
        // This comes last, so that neither a run nor the second copy waits for room.
        self.needs_room = self.needs_room && !self.paths.iter().all(|path| make_room(path).is_ok());
        Ok(())
    }

    fn write_copy(&mut self, bytes: &[u8]) -> Result<(), String> {
        overwrite(&self.paths[0], bytes).map_err(|error| format!("{}: {error}", self.paths[0].display()))?;
        self.paths.swap(0, 1);
        Ok(())
    }
}

/// Gives a file [`ROOM_FOR_LIMIT`], unless that takes more than half of the free space.
fn make_room(path: &Path) -> io::Result<()> {
    let file = File::options().read(true).write(true).open(path)?;
    let missing = ROOM_FOR_LIMIT.saturating_sub(file.metadata()?.blocks() * 512);
    let disk = rustix::fs::fstatvfs(&file)?;
    if missing > disk.f_bavail.saturating_mul(disk.f_frsize) / 2 {
        return Err(ErrorKind::StorageFull.into());
    }
    platform::allocate(&file, ROOM_FOR_LIMIT)
}

fn overwrite(path: &Path, bytes: &[u8]) -> io::Result<()> {
    // With read access, opening a FIFO does not block.
    let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
    let had = usize::try_from(file.metadata()?.len()).unwrap_or(usize::MAX);
    file.write_all_at(bytes, 0)?;
    let used = had.max(bytes.len());
    if used < (bytes.len() * 3 / 2).max(RESERVED) {
        // Preallocate with zeros, because a sparse file reserves nothing. The snapshot is already
        // written, so ignore a full disk.
        let _ = file.write_all_at(&vec![0; (bytes.len() * 2).max(RESERVED) - used], used as u64);
    }
    file.sync_data()?;
    if had == 0 { durable::sync_folder_of(path) } else { Ok(()) }
}

fn encode(cluster: &str, serial: u64, snapshot: &[u8]) -> Vec<u8> {
    let length = u32::try_from(snapshot.len()).expect("a view has room for fewer schedules");
    let header = [&MAGIC[..], &FORMAT.to_be_bytes(), &serial.to_be_bytes(), &length.to_be_bytes()].concat();
    let hash =
        blake3::Hasher::new().update(&header).update(snapshot).update(cluster.trim().as_bytes()).finalize();
    [&header, &hash.as_bytes()[..16], snapshot].concat()
}

fn read(path: &Path, cluster: &str) -> Result<(u64, Snapshot), ReadError> {
    match gms_text::open_plain(path).and_then(|file| gms_text::bytes_from(file, gms_text::limits::TEXT)) {
        // The file only reserves space.
        Ok(bytes) if bytes.len() == RESERVED && bytes.iter().all(|byte| *byte == 0) => {
            Err(ReadError::Missing)
        }
        Ok(bytes) => parse(&bytes, cluster),
        Err(error) if error.kind() == ErrorKind::NotFound => Err(ReadError::Missing),
        Err(error) => Err(ReadError::Unreadable(error.to_string())),
    }
}

fn parse(bytes: &[u8], cluster: &str) -> Result<(u64, Snapshot), ReadError> {
    let (format, rest) =
        bytes.strip_prefix(MAGIC).and_then(<[u8]>::split_first_chunk).ok_or(ReadError::Damaged)?;
    if u32::from_be_bytes(*format) > FORMAT {
        return Err(ReadError::Format(u32::from_be_bytes(*format)));
    }
    let whole = || {
        let (serial, rest) = rest.split_first_chunk()?;
        let (serial, length) = (u64::from_be_bytes(*serial), u32::from_be_bytes(*rest.first_chunk()?));
        let snapshot = bytes.get(HEADER_BYTES..)?.get(..usize::try_from(length).ok()?)?;
        // Encoding it again verifies the checksum, which also covers the cluster's name.
        if !bytes.starts_with(&encode(cluster, serial, snapshot)) {
            return None;
        }
        Some((serial, Snapshot::decode(snapshot)?))
    };
    whole().ok_or(ReadError::Damaged)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

    fn snapshot(token: u64) -> Snapshot {
        let (token, timing, wire) = (Token(token), Timing::default(), WireVersion::COMMON);
        Snapshot {
            token,
            startup_grace: timing.removal_silence(),
            timing,
            wire,
            schedules: None,
            results: Vec::new(),
            last_lease: None,
        }
    }

    #[test]
    fn every_cut_and_wrong_byte_is_noticed() {
        let good = encode("test", 7, &snapshot(9).encode());
        assert_eq!(parse(&good, "test"), Ok((7, snapshot(9))));
        assert_eq!(parse(&good, "other"), Err(ReadError::Damaged));
        for index in 0..good.len() {
            let mut wrong = good.clone();
            wrong[index] ^= 1;
            assert!(parse(&good[..index], "test").is_err() && parse(&wrong, "test").is_err(), "{index}");
        }
    }

    #[test]
    fn one_damaged_copy_loses_nothing_and_is_written_first() {
        for name in NAMES {
            let dir = std::env::temp_dir().join(format!("gms-{name}-{}", std::process::id()));
            std::fs::create_dir_all(&dir).unwrap();
            let (mut files, none) = SnapshotFiles::open(&dir, "test");
            [1, 2].into_iter().for_each(|token| files.write(&snapshot(token), || ()).unwrap());
            assert!(none.is_none() && std::fs::metadata(dir.join(name)).unwrap().len() >= RESERVED as u64);
            std::fs::write(dir.join(name), "gms memo").unwrap();
            let (mut files, stored) = SnapshotFiles::open(&dir, "test");
            assert_eq!(stored, Some(snapshot(2)));
            files
                .write(&snapshot(3), || assert_eq!(read(&dir.join(name), "test"), Ok((3, snapshot(3)))))
                .unwrap();
            std::fs::remove_dir_all(dir).unwrap();
        }
    }
}
