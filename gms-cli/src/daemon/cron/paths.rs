//! Which files of a folder are crontabs, and who may have written one. The rules are those of Debian's `cron(8)`.

use std::fs::Metadata;
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use gms_text::permissions::{explain, quoted};
use rustix::process::geteuid;

use crate::crontab;
use crate::shell::is_among;

/// The most entries in a folder. `gms cron` lists it twice a second, which must stay cheap.
const ENTRIES_MAX: usize = 4000;
/// What package managers, editors and people add to the name of a copy that is not meant to run.
const COPY_ENDINGS: &str =
    "rpmsave rpmnew rpmorig bak old orig save disabled off new tmp dist sample example";
/// How much of an ignored file is searched for jobs. A folder may have thousands of them.
const SEARCHED_BYTES: u64 = 64 << 10;

#[derive(Default, PartialEq, Eq)]
pub(super) struct Listing {
    pub(super) crontabs: Vec<PathBuf>,
    /// Entries that somebody may have meant to run.
    pub(super) ignored: Vec<PathBuf>,
    /// Whether the folder has no entry at all, not even a hidden one.
    pub(super) is_empty: bool,
}

pub(super) fn list(folder: &Path) -> io::Result<Listing> {
    let entries = folder.read_dir().map_err(|error| explain(folder, error))?;
    let entries = entries.take(ENTRIES_MAX + 1).map(|entry| Ok(entry?.path()));
    let mut paths = entries.collect::<io::Result<Vec<_>>>()?;
    if paths.len() > ENTRIES_MAX {
        return Err(io::Error::other(format!("it has more than {ENTRIES_MAX} entries")));
    }
    paths.sort();
    let mut listing = Listing { is_empty: paths.is_empty(), ..Listing::default() };
    for path in paths {
        let name = name(&path);
        if name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c)) && !path.is_dir() {
            listing.crontabs.push(path);
        } else if !is_copy(&name) {
            listing.ignored.push(path);
        }
    }
    Ok(listing)
}

fn is_copy(name: &str) -> bool {
    // A number or a date may follow, as in `app.bak.2` and `app.20261231`.
    let stem = name.trim_end_matches(|c: char| c.is_ascii_digit() || "-_.:".contains(c));
    let is_dated = name[stem.len()..].split_once('.').is_some_and(|(_, date)| date.len() >= "YYYYMMDD".len());
    let ending = stem.rsplit_once('.').map_or_default(|(_, ending)| ending);
    name.starts_with(['.', '#'])
        || name.ends_with('~')
        || is_dated
        || is_among(COPY_ENDINGS, ending)
        || ending.starts_with("dpkg-")
        || ending.starts_with("ucf-")
}

/// Whether an ignored entry is a file with jobs, and not a README, for example.
pub(super) fn has_jobs(path: &Path) -> bool {
    let mut start = Vec::new();
    let read = gms_text::open_plain(path).and_then(|file| file.take(SEARCHED_BYTES).read_to_end(&mut start));
    read.is_ok() && crontab::has_jobs(&gms_text::decode(&start))
}

/// The last part of a path, also of `.`.
pub(super) fn name(path: &Path) -> String {
    let last = |path: &Path| Some(path.file_name()?.to_string_lossy().into_owned());
    last(path).or_else(|| last(&path.canonicalize().ok()?)).unwrap_or_default()
}

/// Refuses root's crontab if its group may write it.
pub(super) fn check_group(path: &Path, about: &Metadata) -> Result<(), String> {
    // The group matters only to root: most users have a group of their own.
    let is_roots = geteuid().is_root() && about.is_file() && about.uid() == 0;
    if is_roots && about.mode() & 0o020 != 0 {
        return Err(format!(
            "it belongs to root, and its group may write it: run chmod g-w {}",
            quoted(path)
        ));
    }
    Ok(())
}
