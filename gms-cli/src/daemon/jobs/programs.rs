//! Checks regularly that each job's program exists on this host, and its *alarms*: `on-failure` and
//! `sendmail`.
//!
//! A host that only waits for the job starts nothing, so it would find out only after a takeover. The search
//! has a thread of its own, because a file system may hang. Its result stops no job: it only goes into the
//! job's report, which names no command.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Weak;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use gms_core::clock;
use gms_core::roles::Trouble;
use gms_worker::{Input, JobId, JobInput};

use super::Inputs;
use super::job::Job;
use crate::daemon::executable::{check, check_script};

const LOOK_EVERY: Duration = Duration::from_secs(5);

/// Takes the jobs to look after. A new one is checked at once.
pub(super) type ProgramChecks = mpsc::Sender<(JobId, Weak<Job>)>;

pub(super) fn start(inputs: Inputs) -> io::Result<ProgramChecks> {
    let (checks, added) = mpsc::channel::<(JobId, Weak<Job>)>();
    // Reports where `missing` differs from its last result, `known`. Returns whether the job still exists.
    let look = move |id: JobId, job: &Weak<Job>, known: &mut [Option<&'static str>; 2]| {
        let Some(job) = job.upgrade() else { return false };
        for ((trouble, found), known) in missing(&job).into_iter().zip(known) {
            if std::mem::replace(known, found) != found {
                let _ = inputs.send(Input::Job(id, JobInput::Trouble(trouble, found.map(String::from))));
            }
        }
        true
    };
    let follow = move || {
        let (mut jobs, mut due) = (BTreeMap::new(), clock::now() + LOOK_EVERY);
        loop {
            match added.recv_timeout(due.since(clock::now())) {
                Ok((id, job)) => {
                    let (job, known) = jobs.entry(id).or_insert((job, [None; 2]));
                    look(id, job, known);
                }
                Err(RecvTimeoutError::Timeout) => {
                    jobs.retain(|id, (job, known)| look(*id, job, known));
                    due = clock::now() + LOOK_EVERY;
                }
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    };
    std::thread::Builder::new().name("gms-programs".into()).spawn(follow)?;
    Ok(checks)
}

/// Checks the program and the alarms. `None` means found. A missing alarm gives its name, a missing program "".
fn missing(job: &Job) -> [(Trouble, Option<&'static str>); 2] {
    let task = job.task();
    // Only a crontab's job has a task, which brings its own PATH.
    let path = task.as_ref().map_or_else(|| std::env::var("PATH").ok(), |task| task.search_path());
    let lacks = |script: &str| check_script(script, path.as_deref()).is_err();
    let lacks_program = match (&task, &job.program.words[..]) {
        (Some(task), _) => lacks(&task.entry.command),
        // That is how `gms-job@.service` starts its command.
        (None, [shell, flag, script, ..]) if flag == "-c" && Path::new(shell).ends_with("sh") => {
            lacks(&script.to_string_lossy())
        }
        (None, words) => check(words[0].as_ref()).is_err(),
    };
    let alarm = if job.scheduled().and_then(|it| it.on_failure.as_deref()).is_some_and(lacks) {
        Some("on-failure")
    } else {
        task.is_some_and(|task| task.asks_for_mail() && check(&task.sendmail).is_err()).then_some("sendmail")
    };
    [(Trouble::NoProgram, lacks_program.then_some("")), (Trouble::NoAlarm, alarm)]
}
