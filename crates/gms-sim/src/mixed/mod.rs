//! Generates random scenarios, called *days*: chaos, then a healed majority, then a stopwatch.
//!
//! A generator draws only the chaos, and `run` plays the other two phases. Consecutive random seeds
//! rotate through [`Profile`]s. The settings are drawn independently of the faults: the member
//! timeout T, the number of voters, the heartbeat recipients and the transport.
//!
//! [`KINDS`] lists all generators. `scenario` is the general one, and these have a narrower subject:
//!
//! - [`maintenance()`]: operators reconfigure and upgrade a cluster.
//! - [`restarts()`]: a schedule has to outlive its cluster.
//! - [`crontabs()`]: operators run and edit several jobs.
//! - [`replicas()`]: identical replicas come and go, and choose their own voters.
//! - `settings`: operators roll out a `--join` that is only half right.

mod clients;
mod crontabs;
mod day;
mod followers;
mod maintenance;
mod racks;
mod replicas;
mod restarts;
mod settings;
mod site;

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;
use gms_core::config::HeartbeatRecipients;

use crate::network::{Host, StreamMode};
use crate::scenario::{Fault, Row, Scenario, Step, Transport};

use day::Day;

pub use crontabs::crontabs;
pub use maintenance::maintenance;
pub use replicas::replicas;
pub use restarts::restarts;

/// The longest time that a recovery may take, in T. The waits to rejoin, for a roll call and for
/// durable schedules can take 60 each.
const HEAL_FOR: u32 = 200;

type Generator = fn(u64) -> Scenario;

/// Each kind of day: its name, and the function that generates one from a random seed.
pub const KINDS: &[(&str, Generator)] = &[
    ("mixed", scenario),
    ("large", large),
    ("maintenance", maintenance),
    ("restarts", restarts),
    ("crontabs", crontabs),
    ("racks", racks::racks),
    ("replicas", replicas),
    ("reunions", replicas::reunions),
    ("members-only", replicas::members_only),
    ("followers", followers::followers),
    ("assumptions", assumptions),
    ("settings", settings::settings),
];

/// The family of faults that a generated scenario concentrates on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Profile {
    /// Processes and hosts die, several at one instant, and others start. Everything else works.
    Calm,
    /// Cuts, partitions, one-way links, hosts off the network; and restarts meanwhile.
    Partitions,
    /// Loss, delay, duplicates, reordering, narrow links, streams that don't work.
    Lossy,
    /// Stopped, starved and sleeping machines, wrong clocks.
    Slow,
    /// All of these faults together.
    Chaotic,
}

impl Profile {
    /// The profile that a random seed selects.
    pub const fn of(seed: u64) -> Self {
        match seed % 6 {
            0 => Self::Calm,
            1 => Self::Partitions,
            2 => Self::Lossy,
            3 => Self::Slow,
            _ => Self::Chaotic,
        }
    }
}

/// Generates the scenario for a random seed.
pub fn scenario(seed: u64) -> Scenario {
    let mut day = chaos(seed);
    // Leave out all that needs a pardon: distant lists, false refusals and stopped clocks.
    day.lists.retain(|_, list| list.len() <= day.seeds + 1);
    day.faults.retain(|step| match &step.fault {
        Fault::Reject { .. } | Fault::KillProxy { .. } | Fault::Suspend { clock_stops: true, .. } => false,
        Fault::Streams { mode, .. } => *mode != StreamMode::Refuse,
        Fault::Link { link, .. } | Fault::Links { link } => link.streams != StreamMode::Refuse,
        _ => true,
    });
    with_outages(finish(day))
}

/// Lets the day end with repeated outages of a zone.
fn with_outages(mut day: Scenario) -> Scenario {
    let at_start = day.faults.iter().take_while(|step| step.at.is_zero()).count();
    let fault = Fault::Stopwatch { row: Some(Row::ZoneOutages) };
    day.faults.insert(at_start, Step { at: Duration::ZERO, fault });
    day
}

/// The same around the size above which only voters and neighbours exchange heartbeats.
fn large(seed: u64) -> Scenario {
    Scenario {
        members: 33 + seed as usize % 5,
        heartbeat_recipients: None,
        transport: Transport::Udp,
        ..scenario(seed)
    }
}

/// A day that breaks assumptions on purpose, but only where a role still can't get two owners.
fn assumptions(seed: u64) -> Scenario {
    if seed.is_multiple_of(6) { maintenance::forgotten_timeout(seed) } else { finish(chaos(seed)) }
}

/// Makes a day of the chaos. Some rows have no deadline, so the first one is always a lost host.
fn finish(mut day: Scenario) -> Scenario {
    day.faults.sort_by_key(|step| step.at);
    let rows = [Some(Row::LostHost), None].map(|row| Fault::Stopwatch { row });
    day.faults.splice(..0, rows.map(|fault| Step { at: Duration::ZERO, fault }));
    day.without_strays()
}

fn chaos(seed: u64) -> Scenario {
    let mut rng = Rng::with_seed(seed ^ 0x6d69_7865_6421_0000);
    let members = rng.usize(5..=15);
    let member_timeout = member_timeout(seed);
    let mut scenario = Scenario {
        members,
        seeds: seeds(seed),
        run_for: member_timeout * rng.u32(15_000..25_000) / 1_000,
        heartbeat_recipients: recipients(seed),
        // The members compete for single locks (roles), and share a group of locks (shards).
        roles: roles(seed),
        shards: shards(seed),
        ..empty_day(seed, member_timeout)
    };
    scenario.lists = lists(&scenario);
    let mut day = Day::new(&scenario, rng);
    match Profile::of(seed) {
        Profile::Calm => day.draw(&[(4, Day::process), (1, Day::restarts), (1, Day::outage)]),
        Profile::Partitions => day.draw(&[(1, Day::process), (2, Day::restarts), (6, Day::cuts)]),
        Profile::Lossy => day.draw(&[(1, Day::process), (6, Day::links)]),
        Profile::Slow => day.draw(&[(1, Day::process), (6, Day::machines)]),
        Profile::Chaotic => {
            day.draw(&[
                (3, Day::process),
                (1, Day::restarts),
                (2, Day::cuts),
                (2, Day::links),
                (2, Day::machines),
                (1, Day::lies),
            ]);
        }
    }
    scenario.faults = day.faults;
    scenario.faults.extend(forgets(&scenario));
    site::add(&mut scenario);
    scenario.faults.extend(clients::steps(&scenario));
    scenario.faults.extend(default_dirs(&scenario));

    scenario
}

/// A scenario without faults, with the settings that the generators share.
fn empty_day(seed: u64, t: Duration) -> Scenario {
    let (heal_for, transport) = (t * HEAL_FOR, transport(seed));
    Scenario { seed, member_timeout: t, heal_for, transport, ..Scenario::default() }
}

/// On a quarter of the days, stateful firewalls forget open connections and reset them.
fn forgets(scenario: &Scenario) -> Vec<Step> {
    let mut rng = Rng::with_seed(scenario.seed ^ 0x666f_7267_6574_0000);
    let count = if rng.u32(0..4) == 0 { rng.usize(1..=6) } else { 0 };
    let forget = |_| {
        let at = scenario.run_for.mul_f64(rng.f64());
        Step { at, fault: Fault::Forget { host: rng.usize(0..scenario.members) } }
    };
    (0..count).map(forget).collect()
}

/// On half of the days, the default directories of all or some hosts last.
fn default_dirs(scenario: &Scenario) -> Vec<Step> {
    let mut rng = Rng::with_seed(scenario.seed ^ 0x6465_6661_756c_7400);
    let share = [0.0, 0.0, 0.5, 1.0][rng.usize(..4)];
    let hosts = (0..scenario.members).filter(|_| rng.f64() < share);
    hosts.map(|host| Step { at: Duration::ZERO, fault: Fault::DefaultDir { host } }).collect()
}

/// On a quarter of the days, heartbeats go only to the voters and a few neighbours.
fn recipients(seed: u64) -> Option<HeartbeatRecipients> {
    let mut rng = Rng::with_seed(seed ^ 0x6875_6273_0000_0000);
    (rng.u32(0..4) == 0).then(|| HeartbeatRecipients::Predecessors(rng.u16(1..=6)))
}

/// On a third of the days the members use QUIC.
fn transport(seed: u64) -> Transport {
    let mut rng = Rng::with_seed(seed ^ 0x7175_6963_0000_0000);
    if rng.u32(0..3) == 0 { Transport::Quic } else { Transport::Udp }
}

/// The number of roles that all members compete for. Half of the days have none.
fn roles(seed: u64) -> u16 {
    let mut rng = Rng::with_seed(seed ^ 0x726f_6c65_7300_0000);
    if rng.bool() { rng.u16(1..=3) } else { 0 }
}

/// The number of shards that the members share. Two thirds of the days have none.
fn shards(seed: u64) -> u16 {
    let mut rng = Rng::with_seed(seed ^ 0x7368_6172_6473_0000);
    if rng.u32(0..3) == 0 { rng.u16(2..=40) } else { 0 }
}

/// Draws T, which is one second on half of the days.
fn member_timeout(seed: u64) -> Duration {
    const MILLIS: [u64; 6] = [1_000, 1_000, 1_000, 300, 5_000, 20_000];
    let mut rng = Rng::with_seed(seed ^ 0x7469_6d65_6f75_7400);
    Duration::from_millis(MILLIS[rng.usize(0..MILLIS.len())])
}

/// Draws the number of voting members, which is three on half of the days.
fn seeds(seed: u64) -> usize {
    const COUNTS: [usize; 8] = [3, 3, 3, 3, 1, 2, 4, 5];
    let mut rng = Rng::with_seed(seed ^ 0x7365_6564_7300_0000);
    COUNTS[rng.usize(0..COUNTS.len())]
}

/// On some days, gives a few non-voters a wrong seed list.
///
/// A list that differs in one entry is harmless. With a larger difference, the process is refused
/// and waits.
fn lists(scenario: &Scenario) -> BTreeMap<Host, Vec<Host>> {
    /// A host on which no process ever runs.
    const NOWHERE: Host = 1_000;
    let mut rng = Rng::with_seed(scenario.seed ^ 0x6c69_7374_7300_0000);
    let count = if rng.u32(0..4) == 0 { rng.usize(1..=3) } else { 0 };
    let wrong = |_| {
        let mut list: Vec<Host> = (0..scenario.seed_count()).collect();
        match rng.u32(0..3) {
            0 if list.len() > 1 => drop(list.pop()),
            0..=1 => list.push(NOWHERE),
            _ => list.extend([NOWHERE, NOWHERE + 1]),
        }
        (rng.usize(scenario.seed_count()..=scenario.members), list)
    };
    let lists: BTreeMap<Host, Vec<Host>> = (0..count).map(wrong).collect();
    lists.into_iter().filter(|(host, _)| *host < scenario.members).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_seed_gives_a_valid_scenario_and_the_same_one_again() {
        for seed in 0..300 {
            for (_, draw) in KINDS {
                assert_eq!(draw(seed).validate(), Ok(()), "seed {seed}");
                assert_eq!(draw(seed), draw(seed));
            }
        }
    }

    #[test]
    fn what_is_drawn_apart_comes_in_every_profile() {
        let kinds = |is_it: &dyn Fn(&Scenario) -> bool| {
            let days = (0..300).map(scenario).filter(is_it);
            days.map(|scenario| scenario.seed % 6).collect::<BTreeSet<u64>>().len()
        };
        assert_eq!(kinds(&|scenario| scenario.heartbeat_recipients.is_some()), 6);
        assert_eq!(kinds(&|scenario| scenario.member_timeout > Duration::from_secs(1)), 6);
        assert_eq!(kinds(&|scenario| scenario.seeds > 3), 6);
        assert_eq!(kinds(&|scenario| !scenario.lists.is_empty()), 6);
    }

    #[test]
    fn all_kinds_of_faults_are_drawn() {
        let steps = (0..100).flat_map(|seed| KINDS.iter().flat_map(move |(_, draw)| draw(seed).faults));
        let kinds: BTreeSet<&str> = steps.map(|step| (&step.fault).into()).collect();
        // All but `HangOutgoing`: the list grows with the enum.
        assert_eq!(kinds.len(), 70, "{kinds:?}");
    }
}
