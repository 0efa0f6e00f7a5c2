//! The file with a replica's personal *seat*, the random name of its vote.
//!
//! A new seat is always safe: the cluster takes the process for a new replica. So a missing or
//! damaged file is replaced. The hard case is a seat whose list of voters was deleted. The replica
//! has promised to use no older list, and can't keep that promise. So the seat goes with the list.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use gms_text::durable;

use super::strangers;
use crate::seeds::SeedName;
use crate::seeds::personal::Seat;

pub(super) const FILE: &str = "seat";

/// Deletes the seat of a directory that has no list.
pub(super) fn forget(dir: &Path) -> io::Result<()> {
    let file = dir.join(FILE);
    if !file.is_file() {
        return Ok(());
    }
    let removed = match gms_text::read_plain(&file, gms_text::limits::STATE) {
        Ok(text) if parse(&text).is_some() => fs::remove_file(&file),
        // It may be a seat, and become readable later.
        Err(error) if error.raw_os_error().is_some() => strangers::set_aside(&file, |_| false),
        _ => return Ok(()),
    };
    removed.and_then(|()| durable::sync_folder_of(&file)).map_err(|error| failed("deleted", &error))
}

/// Returns the seat in `file`, or else stores `new` there. Either is synced.
//= docs/protocol.md#rp-1
pub(super) fn read_or_store(file: &Path, new: SeedName, is_expected: bool) -> io::Result<SeedName> {
    let text = match gms_text::read_plain(file, gms_text::limits::STATE) {
        Ok(text) => text,
        // The seat may be intact, and the cluster may need its vote.
        Err(error) if error.raw_os_error().is_some() && error.kind() != ErrorKind::NotFound => {
            return Err(failed("read", &error));
        }
        Err(_) => String::new(),
    };
    if let Some(seat) = parse(&text) {
        // The last process may have died between its rename and this sync.
        return durable::sync_folder_of(file).map(|()| seat);
    }
    if is_expected {
        let file = file.display();
        tracing::warn!(target: "gms::replica", "{file} is missing or damaged, so this replica has lost any vote that it had");
    }
    let text = format!("# Written by GMS. Never copy this directory to another replica.\n{new}\n");
    strangers::set_aside(file, |_| false)
        .and_then(|()| durable::replace(file, &text))
        .map(|()| new)
        .map_err(|error| failed("written", &error))
}

fn parse(text: &str) -> Option<SeedName> {
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let seat = SeedName::parse(lines.next()?).ok()?;
    // With the placeholder's seat, a replica would be a majority of every new replica's list.
    (seat.kind() == Seat::Personal && lines.next().is_none()).then_some(seat)
}

fn failed(how: &str, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("its file `{FILE}` can't be {how} ({error})"))
}
