//! Protects files that another program keeps in the state directory, under a name that GMS uses.
//!
//! Under systemd, hooks can write nowhere else. GMS can't tell such a file from a damaged one of its
//! own, so it destroys neither. It does without the name if it can, and otherwise moves the file.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

/// Whether the file has content that `is_own` does not recognise, or that can't be read as text.
pub(super) fn is_strange(file: &Path, is_own: impl FnOnce(&str) -> bool) -> bool {
    match gms_text::read_plain(file, gms_text::limits::STATE) {
        Ok(text) => !text.is_empty() && !is_own(&text),
        Err(error) => error.kind() != ErrorKind::NotFound,
    }
}

/// Frees the name of a strange file, by renaming it to the first free `NAME.found-N`.
pub(super) fn set_aside(file: &Path, is_own: impl FnOnce(&str) -> bool) -> io::Result<()> {
    if !file.is_file() || !is_strange(file, is_own) {
        return Ok(());
    }
    let mut names = (1..u32::MAX).map(|n| file.with_added_extension(format!("found-{n}")));
    let free = names.find(|name| name.symlink_metadata().is_err()).ok_or(ErrorKind::AlreadyExists)?;
    fs::rename(file, &free)?;
    tracing::warn!(target: "gms::stored_seeds", "{} is damaged or another program's, and GMS needs its name: it is now {}", file.display(), free.display());
    Ok(())
}
