//! One round of `gms-bench takeover`: injects a fault into a job's owner, and times the takeover.
//!
//! Three members compete for the job, and the owner's program keeps writing timestamped lines. The
//! takeover ends at the first line of the next *turn*: a new ownership, with a larger fencing
//! token. The round then repairs the fault, so that the cluster can be reused.
//!
//! A *place* is a host's index, and a `Stint` is one program's uninterrupted work.

use std::time::Duration;

use super::Fault;
use crate::harness::{Cluster, Excuse, Failure, Launch, Stint, name, nanos, now};

/// The number of members. All of them vote.
pub(super) const SIZE: usize = 3;
/// The polling interval.
const ASK_AGAIN: Duration = Duration::from_millis(200);
/// The timeout of each step.
const PATIENCE: Duration = Duration::from_mins(2);

/// Runs one round. Returns the takeover time in milliseconds, or `None` if the job rightly stayed.
///
/// `t` is the member timeout. `excuse` says which late writes to tolerate when a frozen owner
/// resumes. The fault waits for the share `phase` of a heartbeat interval.
pub(super) fn round(
    cluster: &mut Cluster,
    fault: Fault,
    repeat: usize,
    phase: f64,
    t: Duration,
    excuse: Excuse,
) -> Result<Option<f64>, Failure> {
    cluster.until((t / 5).mul_f64(phase), |_| false)?;
    let owner = until_ready(cluster)?;
    let begun = now();
    inflict(cluster, fault, repeat, owner.place)?;
    // Don't count the time spent finding the processes to signal.
    let begun = begun.max(cluster.hit_at);
    let must_move = fault.moves_the_job(repeat);
    // Even if the job may stay, keep watching until the owner's lease would have expired.
    let next = next_turn(cluster, owner, if must_move { PATIENCE } else { t * 2 })?;
    if must_move && next.is_none() {
        return Err(stuck(cluster, "somebody else runs the program"));
    }
    match fault {
        Fault::Drain => drop(cluster.gms(owner.place, &["undrain"])?),
        Fault::Partition => cluster.net.lab()?.heal()?,
        _ => cluster.thaw(owner.place, excuse)?,
    }
    // Finish recovering now, so that it does not disturb the other build's measurement.
    until_ready(cluster)?;
    Ok(next.map(|next| next.first.saturating_sub(begun) as f64 / 1e6))
}

/// Waits until the program runs and all members are candidates for the job. Returns the owner.
pub(super) fn until_ready(cluster: &mut Cluster) -> Result<Stint, Failure> {
    let deadline = now() + nanos(PATIENCE);
    while now() < deadline {
        revive(cluster)?;
        watch(cluster)?;
        if cluster.is_at_work()?
            && let Some(owner) = cluster.turns.last()
            && cluster.is_whole_at(owner.place)
        {
            return Ok(owner);
        }
    }
    Err(stuck(cluster, "all members want the job and one runs the program"))
}

fn inflict(cluster: &mut Cluster, fault: Fault, repeat: usize, place: usize) -> Result<(), Failure> {
    match fault {
        Fault::Drain => drop(cluster.gms(place, &["drain"])?),
        Fault::Leave => drop(cluster.gms(place, &["leave"])?),
        Fault::Remove => {
            drop(cluster.gms((place + 1) % SIZE, &["remove", &name(place), "--reason", "a test"])?)
        }
        Fault::Partition => {
            let others: Vec<usize> = (1..=SIZE).filter(|host| *host != place + 1).collect();
            cluster.net.lab()?.cut(&[place + 1], &others)?;
        }
        Fault::Restart => (0..SIZE).for_each(|place| _ = cluster.hit(place, Fault::Kill.hits(repeat))),
        _ => _ = cluster.hit(place, fault.hits(repeat)),
    }
    Ok(())
}

/// Waits for a turn after `owner`; `None` if none comes within `time`.
fn next_turn(cluster: &mut Cluster, owner: Stint, time: Duration) -> Result<Option<Stint>, Failure> {
    let deadline = now() + nanos(time);
    loop {
        watch(cluster)?;
        let next = cluster.turns.stints.iter().find(|stint| stint.token > owner.token);
        if next.is_some() || now() > deadline {
            return Ok(next.copied());
        }
        revive(cluster)?;
    }
}

/// Reads the programs' lines for a moment. Fails if they show a violation, such as two owners.
fn watch(cluster: &mut Cluster) -> Result<(), Failure> {
    cluster.until(ASK_AGAIN, |_| false)?;
    cluster.turns.take_findings().into_iter().next().map_or(Ok(()), |finding| Err(Failure::Fault(finding)))
}

/// Starts the members that don't run, as a service manager does.
fn revive(cluster: &mut Cluster) -> Result<(), Failure> {
    for place in 0..SIZE {
        cluster.reap(place);
        if cluster.member(place).is_none() {
            cluster.launch(
                place,
                &Launch { seeds: SIZE, flags: vec!["--insecure".into()], ..Launch::default() },
            )?;
        }
    }
    Ok(())
}

fn stuck(cluster: &Cluster, what: &str) -> Failure {
    Failure::fault(format!("waited {PATIENCE:?} in vain for this: {what}{}", cluster.last_words()))
}
