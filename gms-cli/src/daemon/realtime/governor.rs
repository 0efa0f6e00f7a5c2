//! Takes real-time priority away from a process that would starve its host.
//!
//! A busy real-time thread keeps every normal process off its core, and some kernels set no limit.
//! So a thread of higher priority, the *governor*, measures the raised threads once a second. If
//! they stay busy, it lowers them and says so. It tries again later, and doubles that wait each time.
//!
//! The hard case is several members on one host, which fill its cores although each uses little.
//! So the time that a thread waits for a core counts as busy too. A real-time thread waits only for
//! other real-time work, so a host that is merely loaded does not trigger the governor.

use std::path::PathBuf;
use std::sync::{OnceLock, mpsc};
use std::time::Duration;
use std::{fs, io, thread};

use gms_api::convert::{PRIORITY_LOWERED, warning};
use gms_core::clock;
use gms_http::daemon::Remarks;
use tokio::sync::watch;

use super::{Priority, THIS_THREAD};
use crate::platform::set_realtime_priority;

const PERIOD: Duration = Duration::from_secs(1);
/// Busy periods in a row that cost the priority. A single one may be a burst or a paused machine.
const BUSY_PERIODS: u32 = 2;
/// The first and the longest wait until the next try, in periods.
const WAIT_MIN: u32 = 60;
const WAIT_MAX: u32 = 3600;
/// The unit of times in `/proc/PID/stat`.
const TICK: Duration = Duration::from_millis(10);
/// The priority that returns a thread to normal scheduling.
const NOT_REALTIME: u8 = 0;
const WHAT: &str = "gave up its real-time priority, because it kept other processes from running";
const REMEDY: &str =
    "set a longer --member-timeout, or run fewer members on that host; it tries again by itself";

/// Takes the threads to govern. With a lock, a starved thread could block the governor.
static GOVERNOR: OnceLock<io::Result<mpsc::Sender<Thread>>> = OnceLock::new();
static REMARKS: OnceLock<watch::Sender<Remarks>> = OnceLock::new();

/// A thread of this process, and the priority that it should have.
pub(super) struct Thread {
    pub(super) id: i32,
    pub(super) priority: Priority,
    /// Its folder in `/proc`.
    pub(super) folder: PathBuf,
}

/// Raises `thread`, and keeps watch over it.
pub(super) fn raise(thread: Thread) -> io::Result<()> {
    let governor =
        GOVERNOR.get_or_init(start).as_ref().map_err(|error| io::Error::other(error.to_string()))?;
    let (id, priority) = (thread.id, thread.priority as u8);
    // Register it first, because the caller may not run again once the thread is raised.
    let _ = governor.send(thread);
    set_realtime_priority(id, priority)
}

/// Lets status show when this process has given up its priority.
pub(crate) fn report_to(remarks: &watch::Sender<Remarks>) {
    REMARKS.get_or_init(|| remarks.clone());
}

fn start() -> io::Result<mpsc::Sender<Thread>> {
    let ((threads, added), (report, result)) = (mpsc::channel(), mpsc::channel());
    thread::Builder::new().name("gms-governor".into()).spawn(move || {
        // Take the priority of the guardians, which stop jobs' programs. If the system refuses, no thread is
        // raised, or the member would run ahead of them.
        let raised = set_realtime_priority(THIS_THREAD, Priority::Guardian as u8);
        let is_raised = raised.is_ok();
        if report.send(raised).is_ok() && is_raised {
            govern(&added);
        }
    })?;
    result.recv().map_err(io::Error::other)?.map(|()| threads)
}

fn govern(added: &mpsc::Receiver<Thread>) {
    let (mut threads, mut policy) = (Vec::new(), Policy::default());
    let mut last = clock::now();
    loop {
        thread::sleep(PERIOD);
        threads.extend(added.try_iter().map(|thread| (thread, Load::default())));
        let mut load = Load::default();
        threads.retain_mut(|(thread, before)| {
            let Some(total) = thread.load() else { return false };
            load.ran += total.ran.saturating_sub(before.ran);
            load.waited += total.waited.saturating_sub(before.waited);
            *before = total;
            true
        });
        let (now, was_lowered) = (clock::now(), policy.is_lowered());
        policy.update(load, now.since(std::mem::replace(&mut last, now)));
        let is_lowered = policy.is_lowered();
        let apply = || {
            for (thread, _) in &threads {
                let _ = set_realtime_priority(
                    thread.id,
                    if is_lowered { NOT_REALTIME } else { thread.priority as u8 },
                );
            }
        };
        // Reporting takes locks that normal threads hold, so it must happen while those can run.
        if is_lowered {
            apply();
            if !was_lowered {
                tracing::warn!("this process {WHAT}: {REMEDY}");
            }
            // A reload clears the notes, so each period sets this one again.
            set_note(true);
        } else if was_lowered {
            tracing::info!("this process takes real-time priority again");
            set_note(false);
            apply();
        }
    }
}

fn set_note(is_lowered: bool) {
    let Some(remarks) = REMARKS.get() else { return };
    remarks.send_modify(|Remarks { notes, .. }| {
        notes.retain(|note| note.kind != PRIORITY_LOWERED);
        notes.extend(is_lowered.then(|| warning(PRIORITY_LOWERED, &format!("The member {WHAT}."), REMEDY)));
    });
}

/// How long threads have run, and how long they have waited for a core.
#[derive(Clone, Copy, Default)]
struct Load {
    ran: Duration,
    waited: Duration,
}

impl Thread {
    /// Returns its load since it started, or `None` if it has ended.
    fn load(&self) -> Option<Load> {
        if let Ok(text) = fs::read_to_string(self.folder.join("schedstat")) {
            let mut times = text.split(' ').map_while(|field| field.parse().ok()).map(Duration::from_nanos);
            return Some(Load { ran: times.next()?, waited: times.next()? });
        }
        // A kernel without CONFIG_SCHED_INFO has only the CPU time, in fields 14 and 15.
        let Ok(text) = fs::read_to_string(self.folder.join("stat")) else {
            // The process may just be out of descriptors.
            return self.folder.exists().then(Load::default);
        };
        let ticks = text.rsplit_once(") ")?.1.split(' ').skip(11).take(2).flat_map(str::parse::<u32>);
        Some(Load { ran: ticks.map(|ticks| TICK * ticks).sum(), waited: Duration::ZERO })
    }
}

/// Decides when to give the priority up, and when to take it again. All counts are periods.
#[derive(Default)]
struct Policy {
    /// Busy periods in a row.
    busy_for: u32,
    /// The full length of the last wait, which the next one doubles.
    last_wait: u32,
    /// How long the threads stay lowered.
    wait_left: u32,
}

impl Policy {
    const fn is_lowered(&self) -> bool {
        self.wait_left > 0
    }

    fn update(&mut self, Load { ran, waited }: Load, period: Duration) {
        // A process that hardly runs is the victim of another program, and has nothing to give back.
        let is_busy = !self.is_lowered() && ran + waited > period / 2 && ran > period / 50;
        self.busy_for = if is_busy { self.busy_for + 1 } else { 0 };
        self.wait_left = self.wait_left.saturating_sub(1);
        if self.busy_for == BUSY_PERIODS {
            self.last_wait = (self.last_wait * 2).clamp(WAIT_MIN, WAIT_MAX);
            self.wait_left = self.last_wait;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first 200 periods in which a process is raised, if it repeats these milliseconds of load.
    fn raised(loads: &[[u64; 2]]) -> Vec<usize> {
        let mut policy = Policy::default();
        let is_raised = |n: &usize| {
            let ([ran, waited], was_lowered) =
                (loads[n % loads.len()].map(Duration::from_millis), policy.is_lowered());
            policy.update(Load { ran, waited }, PERIOD);
            !was_lowered
        };
        (0..200).filter(is_raised).collect()
    }

    #[test]
    fn a_busy_process_gives_way_ever_longer() {
        assert_eq!(raised(&[[1000, 0]]), [0, 1, 62, 63, 184, 185]);
        assert_eq!(raised(&[[100, 900]]), raised(&[[1000, 0]]), "one of ten that fill a core");
    }

    #[test]
    fn bursts_and_victims_keep_their_priority() {
        for loads in [&[[1000, 0], [10, 0]][..], &[[5, 900]], &[[300, 100]]] {
            assert_eq!(raised(loads).len(), 200, "{loads:?}");
        }
    }
}
