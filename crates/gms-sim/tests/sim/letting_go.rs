//! Tests that voters abandon a stuck cluster and bootstrap a new one, but only if that helps.
//!
//! A restarted voter can't vote until a majority admits it again. The cluster can get stuck if that
//! majority needs a voter whose TCP (streams) or UDP (datagrams) is broken. In a new cluster the
//! restarted voter counts again, but every client loses its locks.
//!
//! `keeps` starts a client that takes a lock (`Role`) and holds it. `seeds` is the number of
//! voters, while `seed` is a random seed.

use crate::clients::{keeps, work};
use crate::*;

/// At second 4, makes streams hang from and to each host for which `is_mute` is true.
fn hang(members: usize, is_mute: impl Fn(usize) -> bool) -> impl Iterator<Item = Step> {
    let link = Link { streams: StreamMode::Hang, ..Link::default() };
    let is_hit = move |&(from, to): &(usize, usize)| from != to && (is_mute(from) || is_mute(to));
    let links = pairs(0..members, 0..members).filter(is_hit);
    links.map(move |(from, to)| at(4, Fault::Link { from, to, link: link.clone() }))
}

/// A membership change needs a voter without TCP. Its UDP heartbeats still renew all leases, so the
/// cluster looks healthy.
#[test]
//= docs/protocol.md#st-6
#[ignore = "slow, so .ci/run runs it"]
fn a_restarted_seed_outvotes_one_without_streams() {
    for seeds in 3..=short_or_full(3, 5) {
        for (mute, restarted) in sample((0..3).flat_map(|mute| [1, 2].map(|step| (mute, (mute + step) % 3))))
        {
            let mut faults = vec![keeps(0, 5, Takes::Role), keeps(2, 6, Takes::Role)];
            faults.extend(hang(7, |host| host == mute || seeds == 5 && host == 4));
            faults.push(at(5, restart(restarted)));
            let kill = at(10, Fault::KillClients { host: 5, proof: true });
            for faults in [faults.clone(), [faults, vec![kill]].concat()] {
                let outcome = run(Scenario { seeds, ..quick(7, 16, faults) });
                let all = outcome.world.look().truth.client_work();
                let next_starts = all.iter().skip(1).map(|work| work.began).chain([outcome.world.now()]);
                let gap = all.iter().zip(next_starts).map(|(work, next)| next.since(work.ends)).max();
                let case = format!("{seeds} seeds, m{mute} without streams, m{restarted} restarted");
                assert!(gap.is_some_and(|gap| gap < seconds(3)), "{gap:?} without an owner: {case}");
            }
        }
    }
}

/// Voter 0 has no UDP, and the other admitted voters are no majority without it. They can vote over
/// TCP, but get no lease, which they need to serve clients.
#[test]
//= docs/protocol.md#st-6
#[ignore = "slow, so .ci/run runs it"]
fn a_seed_without_datagrams_starves_no_majority() {
    // No datagram fits into one byte, and streams have a limit of their own.
    let link = Link { mtu: Some(1), ..Link::default() };
    for (seeds, seed) in sample(pairs([3, 5], 0..short_or_full(4, 16))) {
        let (early, late) = (1..=seeds / 2, seeds / 2 + 1..seeds);
        let pairs = (1..seeds).flat_map(|other| [(0, other), (other, 0)]);
        let mut faults = vec![keeps(0, 1, Takes::Role)];
        faults.extend(late.clone().map(|host| at(2, Fault::Crash { host })));
        faults.extend(pairs.map(|(from, to)| at(3, Fault::Link { from, to, link: link.clone() })));
        // In half of the runs, those voters restart and bootstrap the stuck cluster with voter 0.
        if seed % 2 == 0 {
            faults.extend(early.map(|host| at(4, restart(host))));
        }
        faults.extend(late.map(|host| at(6, Fault::Start { host })));
        let outcome = run(Scenario { seeds, seed, ..quick(seeds, 16, faults) });
        // TCP renews the leases too, so the client may keep its lock.
        let lasting = work(&outcome, 0).last().map(|work| (work.began, work.ends));
        let began = lasting.filter(|(_, ends)| *ends > outcome.world.now());
        let began = began.map(|(began, _)| began.since(outcome.world.look().began));
        let case = format!("{seeds} seeds, run {seed}");
        assert!(began.is_some_and(|began| began < seconds(6 + 3)), "{began:?} with {case}");
    }
}

/// The leader, host 0, restarts. A new cluster would cost the client on host 4 its shards. It must
/// not form, because either no lock needs a new holder or too few voters have TCP.
#[test]
//= docs/protocol.md#st-6
fn a_stuck_view_stays_unless_a_new_cluster_helps() {
    for (mute, is_role_idle) in sample([(&[1][..], false), (&[2], false), (&[0, 1], true), (&[0, 2], true)]) {
        let mut faults = vec![keeps(0, 4, Takes::Shards), keeps(0, 3, Takes::Role), keeps(2, 4, Takes::Role)];
        faults.extend(hang(5, |host| mute.contains(&host)));
        faults.push(at(5, restart(0)));
        faults.extend(is_role_idle.then(|| at(6, Fault::KillClients { host: 3, proof: true })));
        let outcome = run(quick(5, 16, faults));
        let ends = work(&outcome, 0).iter().map(|work| work.ends).min();
        assert!(ends > Some(outcome.world.now()), "a turn ends at {ends:?} with {mute:?} mute");
    }
}
