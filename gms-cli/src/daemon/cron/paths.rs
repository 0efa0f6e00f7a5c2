//! Which files of a folder are crontabs, and who may have written one. The rules are those of Debian's `cron(8)`.

use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::process::geteuid;

/// A folder is listed twice a second.
const ENTRIES_MAX: usize = 4000;
/// What package managers, editors and people add to the name of a copy that is not meant to run.
const COPY_ENDINGS: [&str; 7] = ["dpkg-", "ucf-", "rpm", "bak", "old", "orig", "disabled"];

#[derive(Default, PartialEq, Eq)]
pub(super) struct Listing {
    pub(super) crontabs: Vec<PathBuf>,
    /// Entries that somebody may have meant to run.
    pub(super) ignored: Vec<PathBuf>,
    pub(super) is_empty: bool,
}

pub(super) fn list(folder: &Path) -> io::Result<Listing> {
    let entries = folder.read_dir()?.take(ENTRIES_MAX + 1).map(|entry| Ok(entry?.path()));
    let mut paths = entries.collect::<io::Result<Vec<_>>>()?;
    if paths.len() > ENTRIES_MAX {
        return Err(io::Error::other(format!("it has more than {ENTRIES_MAX} entries")));
    }
    paths.sort();
    let mut listing = Listing { is_empty: paths.is_empty(), ..Listing::default() };
    for path in paths {
        let name = name(&path);
        let is_copy = name.starts_with(['.', '#'])
            || name.ends_with('~')
            || name
                .rsplit_once('.')
                .is_some_and(|(_, end)| COPY_ENDINGS.iter().any(|it| end.starts_with(it)));
        if name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c)) && !path.is_dir() {
            listing.crontabs.push(path);
        } else if !is_copy {
            listing.ignored.push(path);
        }
    }
    Ok(listing)
}

/// The last part of a path, also of `.`.
pub(super) fn name(path: &Path) -> String {
    let last = |path: &Path| Some(path.file_name()?.to_string_lossy().into_owned());
    last(path).or_else(|| last(&path.canonicalize().ok()?)).unwrap_or_default()
}

/// Says so if another user may write this, and could thereby run commands as this process.
pub(super) fn other_writers(about: &Metadata) -> Option<&'static str> {
    // A link's mode means nothing.
    let mode = if about.is_symlink() { 0 } else { about.mode() };
    if mode & 0o002 != 0 {
        Some("everyone may write it, so run chmod go-w on it")
    } else if [0, geteuid().as_raw()].contains(&about.uid()) {
        // Most other users have a group of their own.
        (geteuid().is_root() && mode & 0o020 != 0).then_some("its group may write it, so run chmod g-w on it")
    } else if about.is_symlink() {
        Some("another user owns this link, so run chown -h root on it")
    } else {
        Some("another user owns it and may write it, so run chown root on it")
    }
}
