//! Scenarios that expose deliberate bugs in the rules for restarts, leases and fencing tokens.
//!
//! When most *seeds* (voting members) restart, they *found* (bootstrap) a new cluster. It must wait
//! for 1.25 T without granting leases, so that the old ones expire, and its tokens must be larger.
//! `cases.rs` pairs each scenario with its bug.
//!
//! The seeds are m0 to m2, on hosts 0 to 2, while `seed` is a random seed. Faults are timed in
//! milliseconds, and the member timeout T is one second.

use super::scripts::{T, at, moment};
use crate::*;

fn scenario(seed: u64, members: usize, seconds: u64, faults: Vec<Step>) -> Scenario {
    Scenario { seeds: 3, ..super::scripts::scenario(seed, members, seconds, faults) }
}

const fn restart(ms: u64, host: usize) -> Step {
    at(ms, Fault::Restart { host, elsewhere: false })
}

/// Two of three seeds restart at one moment.
pub(crate) fn a_majority_restarts(seed: u64) -> Scenario {
    let begin = moment(seed);
    scenario(seed, 5, 9, vec![restart(begin, 1), restart(begin, 2)])
}

/// Lets three seeds remember that their list has worked, so that two can found again.
fn default_dirs() -> impl Iterator<Item = Step> {
    (0..3).map(|host| at(0, Fault::DefaultDir { host }))
}

/// Two of three seeds restart behind a partition. Members on the other side still have leases from
/// those seeds' last acks.
pub(crate) fn a_majority_restarts_apart(seed: u64) -> Scenario {
    let begin = moment(seed);
    let part = at(begin, Fault::Partition { groups: vec![vec![0, 3, 4], vec![1, 2, 5]] });
    let restarts = [part, restart(begin, 1), restart(begin, 2), restart(begin, 5)];
    scenario(seed, 6, 9, default_dirs().chain(restarts).collect())
}

/// All wall clocks go back, and two of three seeds restart. The third still knows the old tokens.
pub(crate) fn clocks_go_back(seed: u64) -> Scenario {
    let begin = moment(seed);
    let back = |host| at(1_000, Fault::JumpWallClock { host, seconds: -60.0 });
    let mut faults: Vec<Step> = (0..5).map(back).collect();
    faults.extend([restart(begin, 0), restart(begin, 1)]);
    scenario(seed, 5, 9, faults)
}

/// A cluster is founded twice within 1.25 T, the second time by a clock that is behind. m0, m3 and
/// m4 are cut off from the second founders, and still have their acks from the first startup grace
/// period.
pub(crate) fn founded_twice_within_a_grace_period(seed: u64) -> Scenario {
    let mut rng = Rng::with_seed(seed);
    let jump = |host, seconds| at(0, Fault::JumpWallClock { host, seconds });
    let again = 2_400 + rng.u64(0..500);
    let mut faults = Vec::from_iter(default_dirs().chain([jump(0, 0.25), jump(1, -0.25), jump(2, -0.25)]));
    // m2 misses the first cluster, and m1 forgets it, so the second one knows none of its tokens.
    faults.push(at(2_000, Fault::Crash { host: 2 }));
    faults.extend([0, 1, 3, 4].map(|host| restart(2_000, host)));
    faults.push(at(again, Fault::Partition { groups: vec![vec![0, 3, 4], vec![1, 2]] }));
    faults.extend([Fault::Crash { host: 1 }, Fault::LoseStateDir { host: 1 }].map(|it| at(again, it)));
    faults.extend([1, 2].map(|host| at(again, Fault::Start { host })));
    scenario(seed, 5, 9, faults)
}

/// m4's virtual machine is paused with its clock, as in a migration. No member hears it afterwards.
pub(crate) fn a_machine_is_moved(seed: u64) -> Scenario {
    let mut rng = Rng::with_seed(seed);
    let span = Duration::from_millis(1_050 + rng.u64(0..150));
    let mut faults = vec![at(2_000, Fault::Suspend { host: 4, span, clock_stops: true })];
    faults.extend((0..4).map(|to| at(2_001, Fault::Cut { from: 4, to })));
    scenario(seed, 5, 8, faults)
}

/// The TCP streams of the coordinator (leader) hang, so it can't admit m5.
pub(crate) fn the_coordinator_has_no_streams(seed: u64) -> Scenario {
    let begin = moment(seed);
    let faults = vec![
        at(begin, Fault::Streams { host: 0, mode: StreamMode::Hang }),
        at(begin + 300, Fault::Start { host: 5 }),
    ];
    scenario(seed, 5, 9, faults)
}

/// m5 joins, but its first view (member list) is too large for the path to it.
pub(crate) fn a_joiner_never_gets_its_view(seed: u64) -> Scenario {
    let link = Link { stream_mtu: Some(300), ..Link::default() };
    let mut faults: Vec<Step> =
        (0..5).map(|from| at(1_000, Fault::Link { from, to: 5, link: link.clone() })).collect();
    faults.push(at(moment(seed), Fault::Start { host: 5 }));
    scenario(seed, 5, 9, faults)
}

/// For a moment nobody listens at m3's port, and connections to it break.
pub(crate) fn a_port_is_closed_for_a_moment(seed: u64) -> Scenario {
    let begin = moment(seed);
    let faults = vec![
        at(begin, Fault::Reject { host: 3, on: true }),
        at(begin, Fault::Forget { host: 3 }),
        at(begin + 8, Fault::Reject { host: 3, on: false }),
    ];
    scenario(seed, 5, 5, faults)
}

/// m3 can send no datagram and open no connection. The coordinator's connections to it are refused,
/// while those of the others hang.
pub(crate) fn one_is_refused(seed: u64) -> Scenario {
    let begin = moment(seed);
    let silent = Link { mtu: Some(20), streams: StreamMode::Hang, ..Link::default() };
    let with = |streams| Link { streams, ..Link::default() };
    let link = |from, to, link| at(begin, Fault::Link { from, to, link });
    let mut faults: Vec<Step> = [0, 1, 2, 4].map(|to| link(3, to, silent.clone())).into();
    faults.extend([1, 2, 4].map(|from| link(from, 3, with(StreamMode::Hang))));
    faults.push(link(0, 3, with(StreamMode::Refuse)));
    faults.push(at(begin + 10, Fault::Forget { host: 3 }));
    scenario(seed, 5, 5, faults)
}

/// Whether m5, which never got its view, stays listed for longer than 1.25 T at a time.
pub(crate) fn the_joiner_stays(world: &World) -> bool {
    // This runs only once a second, and m5 is readmitted after each removal. So count the views
    // instead.
    world.elapsed() == T * 9 && world.metrics().views.len() < 4
}

/// Whether m3 was removed.
pub(crate) fn somebody_was_removed(world: &World) -> bool {
    world.metrics().removals > 0
}
