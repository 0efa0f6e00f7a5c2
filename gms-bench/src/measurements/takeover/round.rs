//! One measurement: a fault hits the owner among three members, and another one takes over.

use std::time::Duration;

use super::Fault;
use crate::harness::{Cluster, Excuse, Failure, Launch, Stint, name, nanos, now};

/// Members, all of them seeds.
pub(super) const SIZE: usize = 3;
/// How often a member is asked who wants the job.
const ASK_AGAIN: Duration = Duration::from_millis(200);
/// How long anything may take.
const PATIENCE: Duration = Duration::from_secs(120);

/// Returns after how long the next owner's program wrote its first line, in milliseconds.
pub(super) fn round(
    cluster: &mut Cluster,
    fault: Fault,
    repeat: usize,
    t: Duration,
    excuse: Excuse,
) -> Result<Option<f64>, Failure> {
    let owner = until_ready(cluster)?;
    let begun = now();
    inflict(cluster, fault, repeat, owner.place)?;
    // The search for the processes to signal is no part of the takeover.
    let begun = begun.max(cluster.hit_at);
    let must_move = fault.moves_the_job(repeat);
    // Where the job stays, something may still go wrong until its owner's time would be over.
    let next = next_turn(cluster, owner, if must_move { PATIENCE } else { t * 2 })?;
    if must_move && next.is_none() {
        return Err(stuck(cluster, "somebody else runs the program"));
    }
    match fault {
        Fault::Drain => drop(cluster.gms(owner.place, &["undrain"])?),
        Fault::Partition => cluster.net.lab()?.heal()?,
        _ => cluster.thaw(owner.place, excuse)?,
    }
    // The other build of a pair is measured next, and should have the machine to itself.
    until_ready(cluster)?;
    Ok(next.map(|next| next.first.saturating_sub(begun) as f64 / 1e6))
}

/// Waits until the program runs and all members want the job.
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

/// Reads the program's lines for a moment. A finding ends the measurement.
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
