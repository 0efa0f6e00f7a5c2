//! `gms jobs pause` and `resume`, for one job or for all.

use futures_util::future::join_all;
use gms_api::client::{Blocking, Client, Error};
use gms_api::{JobState, Ordered, Role};
use gms_core::roles::label;

use crate::args::PauseArgs;
use crate::exit::Failure;
use crate::output;
use crate::remote;

/// How many orders wait for the cluster together, each on a connection of its own. Every member has
/// room for twice the larger number.
const BATCH_MIN: usize = 16;
const BATCH_MAX: usize = 64;
/// With durable schedules, each batch makes the voters write all jobs. So more jobs get larger batches.
const BATCHES: usize = 16;

pub(super) fn pause(args: &PauseArgs) -> Result<(), Failure> {
    let member = remote::writer(&args.at, &args.secret)?;
    let jobs = if let Some(job) = &args.role {
        vec![job.clone()]
    } else {
        let all = schedules(&member)?;
        for job in all.iter().filter(|job| is_paused(job)) {
            let name = label(&job.role);
            output::warn(&format!(
                "{name} was paused already, and gms jobs resume --all ends that pause too"
            ));
        }
        // Pause even the paused jobs: only the answer confirms that the pause is stored on disk.
        all.into_iter().map(|job| job.role).collect()
    };
    if jobs.is_empty() {
        return output::line("no job has a schedule");
    }
    order(&member, &jobs, Client::pause_role, "is paused on all hosts; a run that is going finishes")
}

pub(super) fn resume(args: &PauseArgs) -> Result<(), Failure> {
    let member = remote::writer(&args.at, &args.secret)?;
    let jobs = match &args.role {
        Some(job) => vec![job.clone()],
        None => schedules(&member)?.into_iter().filter(is_paused).map(|job| job.role).collect(),
    };
    if jobs.is_empty() {
        return output::line("no job is paused");
    }
    order(&member, &jobs, Client::resume_role, "follows its schedule; gms jobs shows the next run")
}

/// Fails where the list may be incomplete, because the operator would take a success for all jobs.
fn schedules(member: &Blocking) -> Result<Vec<Role>, Failure> {
    if member.ask(Client::view)?.schedules.as_deref() == Some("restoring") {
        return Err(Failure::fault(
            "the cluster is still restoring its schedules: see gms status, and try again",
        ));
    }
    let mut all = member.ask(Client::owners)?;
    if all.stale == Some(true) {
        return Err(Failure::fault(
            "the member is not in contact with the cluster: run this on another host",
        ));
    }
    all.roles.retain(|role| role.job.as_ref().is_some_and(|job| job.schedule.is_some()));
    Ok(all.roles)
}

/// A job that its crontab holds back has a pause too, but `resume --all` must not let it run.
fn is_paused(role: &Role) -> bool {
    let job = role.job.as_ref().filter(|job| job.state != JobState::Dropped);
    job.and_then(|job| job.progress.as_ref()?.paused_ms).is_some()
}

/// Calls `send` for each job, and prints `done` after the name of each that succeeded.
fn order(
    member: &Blocking,
    jobs: &[String],
    send: impl AsyncFn(&Client, &str) -> Result<Ordered, Error>,
    done: &str,
) -> Result<(), Failure> {
    let (mut lines, mut failures) = (Vec::new(), Vec::new());
    for batch in jobs.chunks(jobs.len().div_ceil(BATCHES).clamp(BATCH_MIN, BATCH_MAX)) {
        let answers = member.ask(async |client| {
            let mut answers = join_all(batch.iter().map(|job| send(client, job))).await;
            // If a whole batch fails, the cluster is the likely cause, so don't wait for further batches.
            if answers.iter().all(Result::is_err) {
                answers.swap_remove(0)?;
            }
            Ok::<_, Error>(answers)
        });
        let answers = match answers {
            Ok(answers) => answers,
            Err(error) => {
                failures.push((&batch[0], Failure::from(error)));
                break;
            }
        };
        for (job, answer) in batch.iter().zip(answers) {
            match answer {
                Ok(_) => lines.push(format!("{} {done}", label(job))),
                Err(error) => failures.push((job, Failure::from(error))),
            }
        }
    }
    // Only now, so that a closed pipe can't end the command halfway.
    let printed = lines.iter().try_for_each(|line| output::one_line(line));
    match failures.into_iter().next() {
        None => printed,
        Some((_, failure)) if jobs.len() == 1 => Err(failure),
        Some((job, failure)) => {
            let (left, all, job) = (jobs.len() - lines.len(), jobs.len(), label(job));
            Err(Failure::fault(format!(
                "{left} of {all} jobs are left, among them {job}: {}",
                failure.sentence
            )))
        }
    }
}
