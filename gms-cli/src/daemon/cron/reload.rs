//! Follows the file, on a thread of its own: a file system or a directory of users may hang.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use signal_hook::consts::SIGHUP;
use tokio::sync::watch;

use super::load::{Loaded, Refusal, load};
use crate::args::CronArgs;
use crate::daemon::jobs::{Roster, Task, no_thread};
use crate::exit::Failure;

/// A change counts once two looks agree, so that a file which is being written is not taken for a shorter one.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Reads the file. The receiver gets each later version.
pub(super) fn start(args: &CronArgs) -> Result<watch::Receiver<Roster>, Failure> {
    let is_asked = Arc::new(AtomicBool::new(false));
    signal_hook::flag::register(SIGHUP, Arc::clone(&is_asked)).map_err(no_thread)?;
    let mut read = stamp(&args.file);
    let (sender, rosters) = watch::channel(roster(load(args)?));
    let (args, mut seen) = (args.clone(), read);
    let follow = move || {
        while !sender.is_closed() {
            std::thread::sleep(LOOK_EVERY);
            let before = std::mem::replace(&mut seen, stamp(&args.file));
            if seen == before && (is_asked.swap(false, Ordering::Relaxed) || seen != read) {
                let next = next_roster(&args, &sender.borrow().clone());
                if stamp(&args.file) == seen {
                    read = seen;
                    sender.send_replace(next);
                }
            }
        }
    };
    std::thread::Builder::new().name("gms-crontab".into()).spawn(follow).map_err(no_thread)?;
    Ok(rosters)
}

/// It differs after each write, and when a link leads to another file.
fn stamp(file: &Path) -> Option<(u64, u64, i64, i64)> {
    file.metadata().ok().map(|it| (it.ino(), it.size(), it.ctime(), it.ctime_nsec()))
}

fn roster(Loaded { tasks, version, warnings }: Loaded) -> Roster {
    let tasks = tasks.into_iter().map(|task| (task.entry.name.clone(), task)).collect();
    Roster { tasks: Arc::new(tasks), version, mistake: None, warnings }
}

fn next_roster(args: &CronArgs, old: &Roster) -> Roster {
    let is_empty = !old.tasks.is_empty() && args.file.metadata().is_ok_and(|file| file.size() == 0);
    let loaded = if is_empty {
        // A full disk or a failed template leaves such a file, and the cluster would forget every job.
        let sentence = format!("{} is empty: to remove all jobs, leave a comment in it", args.file.display());
        Err(Refusal { summary: "the file is empty".into(), sentences: vec![sentence] })
    } else {
        load(args)
    };
    let mut new = match loaded {
        Ok(loaded) => roster(loaded),
        Err(refusal) => {
            return Roster { mistake: Some(refusal.summary), warnings: refusal.sentences, ..old.clone() };
        }
    };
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
            "{} is gone and {} is new. If they are one job, both can run at once until every host has this file \
             and the old run has ended: to prevent that, keep the name with \"# gms: name={0}\" above the line",
            gone.entry.name, added.entry.name
        ));
    }
    new
}
