//! Measures for how long a *gray* host stays listed: one that runs, but can't answer most requests.
//!
//! Such a host goes in and out of a list, so the time of its first removal says little. A trial
//! therefore adds up all the time in which one healthy member lists it. For GMS, that is the list
//! which a load balancer would follow. The other systems have only their member list.

use std::time::Duration;

use clap::ValueEnum as _;
use gms_lab::{Filter, Packets};
use serde::Serialize;

use super::{Detector, MEMBERS, PATIENCE, SETTLE, Turn};
use crate::harness::{DASH, Failure, Members, Spread, name, nanos, now, phase, table, time};

/// The places of the member whose list counts, and of the gray host. Neither votes, or runs a job.
const FOLLOWER: usize = 5;
const GRAY: usize = 9;
/// How often the list is read.
const SAMPLE: Duration = Duration::from_millis(20);
/// For how long a deaf host receives nothing, and then everything.
const DEAF: Duration = Duration::from_secs(12);
const HEARING: Duration = Duration::from_secs(18);
/// The file in which a follower of GMS keeps its newest list. The rename hides a half-written one.
const LIST: &str = "serving";

/// What is wrong with the gray host.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, clap::ValueEnum, strum::Display)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Ailment {
    #[strum(to_string = "loses 80 % each way")]
    Loss80,
    #[strum(to_string = "loses 50 % each way")]
    Loss50,
    #[strum(to_string = "is deaf for 12 s of every 30")]
    Deaf,
}

impl Ailment {
    fn filters(self) -> Vec<Filter> {
        let percent = match self {
            Self::Loss80 => 80,
            Self::Loss50 => 50,
            Self::Deaf => 100,
        };
        // The lab counts hosts from 1.
        let gray = GRAY + 1;
        let mut filters = Vec::new();
        for other in (1..=MEMBERS).filter(|host| *host != gray) {
            filters.push(Filter { from: other, to: gray, packets: Packets::All, percent });
            if self != Self::Deaf {
                filters.push(Filter { from: gray, to: other, packets: Packets::All, percent });
            }
        }
        filters
    }
}

/// One cluster with one gray host.
#[derive(Debug, Serialize)]
pub(super) struct Trial {
    pub(super) system: Detector,
    pub(super) ailment: Ailment,
    pub(super) outcome: Result<Vec<Spell>, String>,
}

/// A time in which the host was gray without a break. All values are seconds.
#[derive(Clone, Copy, PartialEq, Debug, Serialize)]
pub(super) struct Spell {
    lasted: f64,
    listed: f64,
    /// When the list first lacked the host, if it ever did.
    dropped_after: Option<f64>,
}

/// Makes a host gray for `time`. A deaf one has as many spells as begin in that time.
pub(super) fn measure(
    cluster: &mut Members,
    system: Detector,
    ailment: Ailment,
    time: Duration,
    turn: Turn,
) -> Result<Vec<Spell>, Failure> {
    let is_gms = system.peer().is_none();
    let line = format!("./gms members --watch --serving -- sh -c 'cat >{LIST}.new && mv {LIST}.new {LIST}'");
    let _follower = is_gms.then(|| cluster.hosts.start(FOLLOWER, "follower", &line)).transpose()?;
    let entry = format!(r#""name":"{}""#, name(GRAY));
    let is_listed = |cluster: &Members| {
        if is_gms { cluster.hosts.text_of(LIST).contains(&entry) } else { cluster.lists(FOLLOWER, GRAY) }
    };
    let mut spells = Vec::new();
    cluster.until("the follower lists the host", PATIENCE, is_listed)?;
    cluster.watch(SETTLE)?;
    let end = now() + nanos(time);
    let periods = nanos(time).div_ceil(nanos(DEAF + HEARING)).max(1);
    let planned = if ailment == Ailment::Deaf { periods as usize } else { 1 };
    loop {
        let phase = turn.phase(spells.len(), planned);
        cluster.watch(phase::delay(cluster, GRAY, system.gms_interval(), phase))?;
        cluster.hosts.net.lab()?.set_filters(&ailment.filters())?;
        let lasts = if ailment == Ailment::Deaf { DEAF } else { time };
        spells.push(watch(cluster, lasts, is_listed)?);
        cluster.hosts.net.lab()?.set_filters(&[])?;
        if now() + nanos(HEARING) >= end {
            break;
        }
        cluster.watch(HEARING)?;
        // A host that is still out would seem to be dropped at once.
        cluster.until("the follower lists the host again", PATIENCE, is_listed)?;
    }
    // A host whose process has ended is dead, and not gray.
    cluster.check_running()?;
    Ok(spells)
}

fn watch(
    cluster: &mut Members,
    lasts: Duration,
    is_listed: impl Fn(&Members) -> bool,
) -> Result<Spell, Failure> {
    let began = now();
    let mut spell = Spell { lasted: 0.0, listed: 0.0, dropped_after: None };
    while spell.lasted < lasts.as_secs_f64() {
        cluster.watch(SAMPLE)?;
        spell.note(Duration::from_nanos(now() - began).as_secs_f64(), is_listed(cluster));
    }
    Ok(spell)
}

impl Spell {
    /// Counts the time since the last sample.
    fn note(&mut self, elapsed: f64, is_listed: bool) {
        if is_listed {
            self.listed += elapsed - self.lasted;
        } else {
            self.dropped_after.get_or_insert(elapsed);
        }
        self.lasted = elapsed;
    }
}

fn row(trials: &[Trial], system: Detector, ailment: Ailment) -> Option<[String; 6]> {
    let chosen = trials.iter().filter(|trial| trial.system == system && trial.ailment == ailment);
    let spells = Vec::from_iter(chosen.flat_map(|trial| &trial.outcome).flatten());
    let listed = Spread::of(spells.iter().map(|spell| spell.listed))?;
    let drops = Vec::from_iter(spells.iter().filter_map(|spell| spell.dropped_after));
    let total = |seconds: fn(&&Spell) -> f64| spells.iter().map(seconds).sum::<f64>();
    Some([
        ailment.to_string(),
        system.to_string(),
        format!("{:.0} %", 100.0 * total(|spell| spell.listed) / total(|spell| spell.lasted)),
        format!("{} of {}", time(listed.median), time(spells[0].lasted)),
        Spread::of(drops.iter().copied()).map_or_else(|| DASH.into(), |it| time(it.median)),
        format!("{} of {}", drops.len(), spells.len()),
    ])
}

pub(super) fn markdown(trials: &[Trial]) -> String {
    let head = [
        "the host",
        "system",
        "share of the time listed",
        "listed for",
        "first dropped after",
        "faults noticed",
    ];
    let rows = Ailment::value_variants().iter().flat_map(|ailment| {
        Detector::value_variants().iter().filter_map(move |system| row(trials, *system, *ailment))
    });
    format!(
        "One host is gray: it runs, but can't answer most requests. GMS is judged by `gms members --watch --serving`, \
         and the others by their member list. Times are medians.\n\n{}\n{} of {} trials with a gray host failed.\n",
        table(&head, rows),
        trials.iter().filter(|trial| trial.outcome.is_err()).count(),
        trials.len(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spell(samples: [bool; 4]) -> Spell {
        let mut spell = Spell { lasted: 0.0, listed: 0.0, dropped_after: None };
        for (second, is_listed) in (1..).zip(samples) {
            spell.note(f64::from(second), is_listed);
        }
        spell
    }

    #[test]
    fn a_return_to_the_list_counts_again() {
        let trial = |system, outcome| Trial { system, ailment: Ailment::Loss80, outcome };
        let text = markdown(&[
            trial(Detector::Lan, Ok(vec![spell([true, false, true, false])])),
            trial(Detector::Serf, Ok(vec![spell([true; 4])])),
            trial(Detector::Serf, Err("no cluster".into())),
        ]);
        for part in [
            "| loses 80 % each way | GMS 5 s | 50 % | 2.0 s of 4.0 s | 2.0 s | 1 of 1 |",
            "| loses 80 % each way | serf | 100 % | 4.0 s of 4.0 s | – | 0 of 1 |",
            "1 of 3 trials",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}
