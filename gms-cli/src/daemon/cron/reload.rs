//! Reloads the crontabs of `gms cron` when they change, or at SIGHUP, and publishes the new list of jobs.
//!
//! A separate thread polls the files, because a file system or LDAP may hang. If a single file gets an error,
//! its last good version stays. With folders, several files or `--keep-going`, the valid lines load.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use gms_core::clock;
use signal_hook::consts::SIGHUP;
use tokio::sync::watch;

use super::load::{Loaded, load};
use super::paths::{self, Listing};
use super::zone;
use crate::args::CronArgs;
use crate::daemon::jobs::{FileState, Roster, Task, no_thread};
use crate::exit::Failure;

/// A change counts once two polls agree, so that a half-written file is not loaded.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// An error may go away without an edit, as when LDAP starts late.
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// The pause before a retry is at least this many times as long as the last reading took.
const RETRY_FACTOR: u32 = 10;

/// Reads the files. The receiver gets each later version.
pub(super) fn start(args: &CronArgs) -> Result<watch::Receiver<Roster>, Failure> {
    let got_sighup = Arc::new(AtomicBool::new(false));
    signal_hook::flag::register(SIGHUP, Arc::clone(&got_sighup)).map_err(no_thread)?;
    let (mut seen, loaded) = (stamps(args), load(args));
    // Whether one mistake rejects the whole crontab.
    let is_strict = !args.keep_going && loaded.roster.is_one_file();
    let has_missing_path =
        !args.keep_going && loaded.roster.sources.iter().any(|it| it.state == FileState::Missing);
    if has_missing_path || is_strict && !loaded.mistakes.is_empty() {
        return Err(loaded.failure());
    }
    let mut mistakes = loaded.mistakes.clone();
    let first = if is_strict { loaded.roster } else { good_part(loaded) };
    let (sender, rosters) = watch::channel(tell_how_to_check(args, first));
    let (args, mut is_due, mut retry_at) = (args.clone(), false, clock::now() + RETRY_AFTER);
    let follow = move || {
        while !sender.is_closed() {
            std::thread::sleep(LOOK_EVERY);
            let (before, began) = (std::mem::replace(&mut seen, stamps(&args)), clock::now());
            is_due |= got_sighup.swap(false, Ordering::Relaxed) || seen != before;
            // Load once the files are steady: after a change or SIGHUP, or to retry after a mistake.
            let should_retry = !mistakes.is_empty() && began >= retry_at;
            if seen == before && (is_due || should_retry) {
                zone::forget();
                let (loaded, old) = (load(&args), sender.borrow().clone());
                retry_at = clock::now() + RETRY_AFTER.max(clock::now().since(began) * RETRY_FACTOR);
                // Publish nothing if the files changed during the load, or a retry found the same mistakes.
                if stamps(&args) == seen && (is_due || loaded.mistakes != mistakes) {
                    (is_due, mistakes) = (false, loaded.mistakes.clone());
                    let new = if is_strict { all_or_nothing(loaded, &old) } else { good_part(loaded) };
                    let new = warn_of_loss(&old, tell_how_to_check(&args, new));
                    sender.send_replace(warn_of_renaming(&old, new));
                }
            }
        }
    };
    std::thread::Builder::new().name("gms-crontab".into()).spawn(follow).map_err(no_thread)?;
    Ok(rosters)
}

/// Metadata that differs after each write, and when a link leads to another file.
#[derive(PartialEq, Eq)]
struct Stamp {
    inode: u64,
    size: u64,
    ctime: i64,
    ctime_nsec: i64,
}

/// A fingerprint of all inputs, which two polls can compare without reading the files.
fn stamps(args: &CronArgs) -> Vec<(Vec<Option<Stamp>>, Option<Listing>)> {
    let stamp = |file: &Path| {
        let it = file.metadata().ok()?;
        Some(Stamp { inode: it.ino(), size: it.size(), ctime: it.ctime(), ctime_nsec: it.ctime_nsec() })
    };
    let of_source = |path| match paths::list(path) {
        Ok(listing) => {
            (listing.crontabs.iter().chain(&listing.ignored).map(|file| stamp(file)).collect(), Some(listing))
        }
        Err(_) => (vec![stamp(path)], None),
    };
    // The times of the jobs also depend on the host's zone.
    args.paths().map(of_source).chain([(vec![stamp(zone::LOCALTIME.as_ref())], None)]).collect()
}

/// Adds the rest of the command `gms cron --check` to a mistake, so that status can advise the whole of it.
fn tell_how_to_check(args: &CronArgs, mut roster: Roster) -> Roster {
    if let Some(mistake) = &mut roster.mistake {
        let paths =
            args.paths().filter(|path| path.exists()).filter_map(|path| std::path::absolute(path).ok());
        let paths: Vec<_> =
            paths.filter_map(|path| Some(shlex::try_quote(path.to_str()?).ok()?.into_owned())).collect();
        if !paths.is_empty() {
            let check = format!("{}{}", if args.system { "--system " } else { "" }, paths.join(" "));
            gms_core::roles::Mistake::add_check(mistake, &check);
        }
    }
    roster
}

/// Keeps the valid lines. It uses no earlier version, so a reload and a restart give the same jobs.
fn good_part(Loaded { mut roster, mistakes }: Loaded) -> Roster {
    if roster.sources.iter().all(|source| source.state != FileState::Read) {
        roster.mistake.get_or_insert_with(|| "it is empty".into());
    }
    roster.warnings.extend(mistakes);
    roster
}

/// Keeps the `old` jobs if the file has an error, or has become empty.
fn all_or_nothing(Loaded { roster, mistakes }: Loaded, old: &Roster) -> Roster {
    let (mistake, warnings) = match roster.mistake {
        Some(mistake) => (mistake, mistakes),
        None if roster.files().all(|file| file.is_valid()) || old.tasks.is_empty() => return roster,
        None => ("the file is empty".into(), roster.warnings),
    };
    Roster { mistake: Some(mistake), warnings, is_stale: true, ..old.clone() }
}

/// A path that was never used needs no warning, but one that has lost its content does.
fn warn_of_loss(old: &Roster, mut new: Roster) -> Roster {
    for (old, now) in old.sources.iter().zip(&new.sources) {
        let is_gone = now.state == FileState::Missing || now.is_folder && now.state == FileState::Empty;
        if old.state == FileState::Read && is_gone {
            let sign = if old.is_folder { "a file .placeholder" } else { "a comment" };
            new.warnings
                .push(format!("{} has lost its content: to remove its jobs, leave {sign} in it", old.name));
        }
    }
    new
}

/// Warns if an edit may have renamed a job: one is gone, one is new, and at least one of them has no explicit name.
fn warn_of_renaming(old: &Roster, mut new: Roster) -> Roster {
    let only_in = |one: &Roster, other: &Roster| -> Vec<_> {
        one.tasks
            .iter()
            .filter(|(name, _)| !other.tasks.contains_key(*name))
            .map(|(_, task)| Arc::clone(task))
            .collect()
    };
    let (gone, added) = (only_in(old, &new), only_in(&new, old));
    let unnamed = |tasks: &[Arc<Task>]| tasks.iter().find(|task| !task.entry.is_named).cloned();
    let renamed =
        unnamed(&gone).zip(added.first().cloned()).or_else(|| gone.first().cloned().zip(unnamed(&added)));
    if let Some((gone, added)) = renamed {
        new.warnings.push(format!(
            "{} is gone and {} is new. If they are one job, it has lost its results, and perhaps its pause: \
             to prevent that, keep the name with \"# gms: name={0}\" above the line",
            gone.entry.name, added.entry.name
        ));
    }
    new
}
