//! Scenarios that each expose a deliberate bug in failure detection or consensus.
//!
//! Random scenarios would need too many runs to reach these situations. So each is written out, and
//! the random `seed` only varies its details. `cases.rs` pairs each scenario with its bug.
//!
//! The member on host 0 is called m0, and so on. Faults are timed in milliseconds. A *view* is one
//! numbered version of the member list. A member keeps its lease while a majority of the voters
//! sends it acks.

use gms_core::config::CrashDetection;

use crate::*;

/// The member timeout of all scripts.
pub(crate) const T: Duration = Duration::from_secs(1);

pub(crate) const fn at(ms: u64, fault: Fault) -> Step {
    Step { at: Duration::from_millis(ms), fault }
}

/// A random time between 2000 and 2200 ms.
pub(crate) fn moment(seed: u64) -> u64 {
    2_000 + Rng::with_seed(seed).u64(0..200)
}

/// Nothing passes between `host` and each of `others`, either way.
pub(crate) fn apart(ms: u64, host: usize, others: &[usize]) -> Vec<Step> {
    let ways = others.iter().flat_map(|&other| [(host, other), (other, host)]);
    ways.map(|(from, to)| at(ms, Fault::Cut { from, to })).collect()
}

/// A scenario in which all initial members vote, with a healing phase at its end.
pub(crate) fn scenario(seed: u64, members: usize, seconds: u64, faults: Vec<Step>) -> Scenario {
    Scenario { seeds: members, seed, heal_for: T * 60, ..quick(members, seconds, faults) }
}

/// A cluster of four falls apart into halves.
pub(crate) fn even_split(seed: u64) -> Scenario {
    let with_first = 1 + usize::try_from(seed % 3).expect("below 3");
    let others = (1..4).filter(|host| *host != with_first).collect();
    let faults = vec![at(2_000, Fault::Partition { groups: vec![vec![0, with_first], others] })];
    scenario(seed, 4, 8, faults)
}

/// m4 is cut off from m0 and m3, and keeps its lease through the acks of m1 and m2. Then those
/// two leave. m0 and m3 remain, and have not heard m4 for a long time.
pub(crate) fn leavers_kept_it_connected(seed: u64) -> Scenario {
    let leave = Rng::with_seed(seed).u64(2_000..3_600);
    let mut faults = apart(0, 4, &[0, 3]);
    faults.extend([1, 2].map(|host| at(leave, Fault::Leave { host })));
    scenario(seed, 5, 8, faults)
}

/// A joiner is admitted, but cut off before it learns that. It is removed, and asks again.
pub(crate) fn a_joiner_missed_its_time(seed: u64) -> Scenario {
    let mut faults = vec![at(2_000, Fault::Start { host: 5 })];
    faults.extend(apart(2_000 + Rng::with_seed(seed).u64(100..700), 5, &[0, 1, 2, 3, 4]));
    faults.push(at(6_000, Fault::Heal));
    let delay = Duration::from_millis(40);
    let network = Link { delay_min: delay, delay_mean: delay * 5 / 4, ..Link::default() };
    Scenario { network, ..scenario(seed, 5, 12, faults) }
}

/// m1, m2 and m4 accept the change that admits m5. A partition separates them from the others
/// before they learn that it is decided. They are still a majority of the old view.
pub(crate) fn parted_between_vote_and_view(seed: u64) -> Scenario {
    let part = Fault::Partition { groups: vec![vec![0, 3, 5], vec![1, 2, 4]] };
    let faults = vec![at(2_000, Fault::Start { host: 5 }), at(2_100 + seed * 20 % 900, part)];
    Scenario { network: delayed(millis(40)), ..scenario(seed, 5, 9, faults) }
}

/// The coordinator proposes to expel m3, but its messages take so long that a successor takes over. The
/// proposal arrives between the promise to that successor and its view.
pub(crate) fn a_proposal_comes_after_the_promise(seed: u64) -> Scenario {
    let late = |to| at(2_000, Fault::Link { from: 0, to, link: delayed(millis(1_330 + seed * 10)) });
    let mut faults = Vec::from([1, 2, 3].map(late));
    faults.push(at(2_000, Fault::Expel { host: 3, by: 0 }));
    Scenario { seeds: 3, network: delayed(millis(60)), ..scenario(seed, 4, 8, faults) }
}

/// m4 can talk only to m1 and m2. No stream or large datagram reaches it, so it keeps an old view
/// while others join. Messages from m1 and m2 reach the leader late.
pub(crate) fn stays_behind_with_friends(seed: u64) -> Scenario {
    let begin = Rng::with_seed(seed).u64(1_000..1_800);
    let mut faults = apart(begin, 4, &[0, 3, 5, 6, 7]);
    // A heartbeat fits, but a change with a joiner's record does not.
    let narrow = Link { mtu: Some(128), ..Link::default() };
    faults.extend([1, 2].map(|from| at(begin, Fault::Link { from, to: 4, link: narrow.clone() })));
    faults.push(at(begin, Fault::Streams { host: 4, mode: StreamMode::Hang }));
    faults.extend([1, 2].map(|from| at(begin, Fault::Link { from, to: 0, link: delayed(millis(600)) })));
    faults.extend([5, 6, 7].map(|host| at(begin + 100, Fault::Start { host })));
    scenario(seed, 5, 9, faults)
}

/// Only m1, m2 and m3 hear m6. Its watcher and the leader suspect it, and clear it when those
/// members vouch for it. Then it dies, and only its silence shows that.
pub(crate) fn cleared_before_it_died(seed: u64) -> Scenario {
    let mut faults = apart(0, 6, &[0, 4, 5]);
    faults.push(at(4_000 + Rng::with_seed(seed).u64(0..500), Fault::Crash { host: 6 }));
    Scenario { seeds: 5, crash_detection: Some(CrashDetection::Strict), ..scenario(seed, 7, 8, faults) }
}

/// Messages to m4 are delayed. Later, all messages from it are lost too.
pub(crate) fn acks_come_late(seed: u64) -> Scenario {
    let late = |from| at(0, Fault::Link { from, to: 4, link: delayed(millis(400)) });
    let mute = 3_000 + Rng::with_seed(seed).u64(0..300);
    let faults = (0..4).map(late).chain((0..4).map(|to| at(mute, Fault::Cut { from: 4, to }))).collect();
    scenario(seed, 5, 9, faults)
}

/// m4 is expelled, and no stream reaches it. m1 and m2 accept the change. A partition then
/// separates these three from the members that know the decision.
pub(crate) fn expelled_among_laggards(seed: u64) -> Scenario {
    let faults = vec![
        at(1_900, Fault::Streams { host: 4, mode: StreamMode::Hang }),
        at(2_000, Fault::Expel { host: 4, by: 1 }),
        at(2_040 + seed * 10 % 200, Fault::Partition { groups: vec![vec![0, 3], vec![1, 2, 4]] }),
    ];
    Scenario { network: delayed(millis(40)), ..scenario(seed, 5, 7, faults) }
}

/// m5's host is lost. m4's datagrams are lost too, and within T a firewall refuses connections to
/// it, so it is declared dead along with m5. Then the firewall opens, and m4 receives the proposal
/// to remove it.
pub(crate) fn buried_and_asked(seed: u64) -> Scenario {
    let mut rng = Rng::with_seed(seed);
    let link = Link { mtu: Some(20), ..Link::default() };
    let silent = 2_400 + rng.u64(0..100);
    let mut faults = vec![at(2_000, Fault::Down { host: 5 })];
    faults.extend([0, 1, 2, 3].map(|to| at(silent, Fault::Link { from: 4, to, link: link.clone() })));
    faults.push(at(2_750, Fault::Streams { host: 4, mode: StreamMode::Refuse }));
    faults.push(at(2_990 + rng.u64(0..100), Fault::Streams { host: 4, mode: StreamMode::Work }));
    scenario(seed, 6, 7, faults)
}

/// m4 hears nobody, and everybody hears it.
pub(crate) fn deaf(seed: u64) -> Scenario {
    let deaf = 1_000 + Rng::with_seed(seed).u64(0..300);
    let faults = (0..4).map(|from| at(deaf, Fault::Cut { from, to: 4 })).collect();
    scenario(seed, 5, 9, faults)
}

/// Whether a member on another host has `host` in its view.
fn is_in_view_of_others(world: &World, host: usize) -> bool {
    let is_it =
        |id| world.look().process_of(&id).is_some_and(|index| world.processes()[index].host() == host);
    let others = world.up().filter(|it| it.host() != host);
    others.filter_map(|process| process.view()).any(|view| view.records().any(|member| is_it(member.id)))
}

/// Whether the others still have m4 in their view, long after it became deaf.
pub(crate) fn deaf_is_still_in(world: &World) -> bool {
    // After this window, the network heals and m4 rejoins.
    (millis(7_000)..=millis(8_900)).contains(&world.elapsed()) && is_in_view_of_others(world, 4)
}

/// m4 is silent, and its connections break.
pub(crate) fn silent_and_broken(seed: u64) -> Scenario {
    let link = Link { mtu: Some(20), ..Link::default() };
    let silent = moment(seed);
    let mut faults = vec![at(silent, Fault::Streams { host: 4, mode: StreamMode::Break })];
    faults.extend((0..4).map(|to| at(silent, Fault::Link { from: 4, to, link: link.clone() })));
    scenario(seed, 5, 6, faults)
}

/// One host drops off the network, without any other fault.
pub(crate) fn lost_host(seed: u64) -> Scenario {
    let host = usize::try_from(seed % 5).expect("below 5");
    scenario(seed, 5, 8, vec![at(4_000 + seed * 37 % 200, Fault::Down { host })])
}

/// A process dies, and a host drops off the network soon after. The second member is checked
/// together with the first, long before its own timeout.
pub(crate) fn lost_after_another(seed: u64) -> Scenario {
    let faults = vec![
        at(4_000, Fault::Crash { host: 5 }),
        at(4_500 + Rng::with_seed(seed).u64(0..200), Fault::Down { host: 4 }),
    ];
    Scenario { crash_detection: Some(CrashDetection::Strict), ..scenario(seed, 6, 8, faults) }
}

/// All links are cut except those of m4. The others flag their messages as isolated, so those are
/// no signs of life. m4 does not vote, so it must accuse and check nobody.
pub(crate) fn the_middle_of_a_star(seed: u64) -> Scenario {
    let cut = 2_000 + Rng::with_seed(seed).u64(0..500);
    let faults = (0..4).flat_map(|host| apart(cut, host, &Vec::from_iter(host + 1..4)));
    Scenario { seeds: 3, ..scenario(seed, 5, 7, faults.collect()) }
}

/// The leader freezes repeatedly, for 50 to 800 ms.
pub(crate) fn coordinator_pauses(seed: u64) -> Scenario {
    let mut rng = Rng::with_seed(seed);
    let mut faults = Vec::new();
    let mut now = 2_000;
    while now < 8_000 {
        faults.push(at(now, Fault::Stop { host: 0 }));
        now += rng.u64(50..800);
        faults.push(at(now, Fault::Continue { host: 0 }));
        now += rng.u64(300..1_500);
    }
    scenario(seed, 5, 10, faults)
}

/// Members join while m4 is being voted out, and the votes of m1 and m2 arrive late.
pub(crate) fn views_change_while_votes_come(seed: u64) -> Scenario {
    let mut rng = Rng::with_seed(seed);
    let link = delayed(millis(rng.u64(100..400)));
    let mut faults: Vec<Step> =
        [1, 2].map(|from| at(1_000, Fault::Link { from, to: 0, link: link.clone() })).into();
    faults.push(at(2_000, Fault::Down { host: 4 }));
    faults.extend((5..10).map(|host| at(3_300 + rng.u64(0..1_200), Fault::Start { host })));
    scenario(seed, 5, 8, faults)
}

/// In a sparse view, only the link from m20 to the voter m1 is broken.
pub(crate) fn one_voter_misses_a_member(seed: u64) -> Scenario {
    Scenario { seeds: 3, ..scenario(seed, 36, 3, vec![at(1_000, Fault::Cut { from: 20, to: 1 })]) }
}
