//! Tests of clients, the programs that take distributed locks (*roles*) through a member.
//!
//! The first tests measure how soon a lock passes on when its holder or the holder's member fails.
//! In the others, clients take locks nonstop. Each grant needs consensus on a new *view*, the list
//! of members and lock holders, and that must not hold up other changes.
//!
//! T is the member timeout. The member on host 0 is called m0, and so on.

use gms_core::roles::Progress;
use gms_sim::Work;

use crate::*;

/// Starts a client that keeps what it takes until it has to stop.
pub(crate) const fn keeps(second: u64, host: usize, takes: Takes) -> Step {
    at(second, Fault::Client { host, takes, hold: None })
}

/// The periods in which a client worked. Clients are numbered in the order of their starts.
pub(crate) fn work(outcome: &Outcome, client: usize) -> Vec<&Work> {
    outcome.world.look().truth.client_work().iter().filter(|work| work.client == client).collect()
}

/// The progress of the clients' job, as the first member with a view has it.
pub(crate) fn job_progress(world: &World) -> Progress {
    let view = world.up().find_map(|process| process.view()).expect("a member has a view");
    view.role_mark("client-job").and_then(|record| record.progress).expect("the job has a schedule")
}

/// How long a client of m4 waits for the role after `fault` hits its owner, a client of m3.
fn takeover(fault: Fault) -> Duration {
    let outcome =
        run(scenario(5, 30, vec![keeps(0, 3, Takes::Role), keeps(15, 4, Takes::Role), at(20, fault)]));
    work(&outcome, 1)[0].began.since(outcome.world.look().began + seconds(20))
}

#[test]
//= docs/protocol.md#cl-4
//= docs/protocol.md#cl-5
#[ignore = "slow, so .ci/run runs it"]
fn only_the_clients_proved_death_saves_the_wait() {
    assert!(takeover(Fault::KillClients { host: 3, proof: true }) < Duration::from_millis(20));
    for fault in [
        Fault::KillClients { host: 3, proof: false },
        Fault::FreezeClients { host: 3, span: T * 2 },
        Fault::CutClients { host: 3, span: T * 2 },
        Fault::Crash { host: 3 },
        Fault::Leave { host: 3 },
        Fault::Expel { host: 3, by: 0 },
        Fault::Down { host: 3 },
    ] {
        let took = takeover(fault.clone());
        assert!((T * 3 / 4..T * 7 / 5).contains(&took), "{fault}: {took:?}");
    }
}

#[test]
fn a_client_works_again_after_a_restart() {
    assert_eq!(work(&run(scenario(5, 30, vec![keeps(0, 3, Takes::Role), at(15, restart(3))])), 0).len(), 2);
}

#[test]
//= docs/protocol.md#cl-8
fn shards_are_spread_over_clients() {
    let starts = [(0, 1), (10, 1), (20, 2), (30, 1)].map(|(second, host)| keeps(second, host, Takes::Shards));
    let outcome = run(scenario(3, 90, starts.into()));
    let now = outcome.world.now();
    let kept =
        |client| work(&outcome, client).iter().filter(|w| w.began + T * 4 < now && w.ends > now).count();
    assert_eq!([0, 1, 2, 3].map(kept), [3; 4]);
}

/// Five members for seven seconds, with a T of one second, while four clients take locks nonstop.
fn busy(mut faults: Vec<Step>) -> Scenario {
    let (takes, hold) = (Takes::NewLocks, Some(Duration::ZERO));
    faults.extend([0, 1, 1, 2].map(|host| at(0, Fault::Client { host, takes, hold })));
    faults.sort_by_key(|step| step.at);
    Scenario { network: delayed(millis(5)), ..quick(5, 7, faults) }
}

#[test]
//= docs/protocol.md#vw-1
//= docs/protocol.md#vw-21
#[ignore = "slow, so .ci/run runs it"]
fn busy_locks_keep_no_lost_or_deaf_host_in() {
    let deaf = at(2, Fault::HostLoss { host: 2, inward: 1.0, outward: 0.0 });
    for (step, name) in sample([(at(3, Fault::Down { host: 4 }), "m4"), (deaf, "m2")]) {
        assert!(run(busy(vec![step])).world.processes()[0].view().unwrap().by_name(name).is_none(), "{name}");
    }
}

#[test]
//= docs/protocol.md#st-3
#[ignore = "slow, so .ci/run runs it"]
fn busy_locks_end_no_distant_owners_turn() {
    // The other voters' acks show each new view long before m4 can get it.
    let link = delayed(millis(150));
    let slow = [(0, 4), (4, 1), (4, 2)].map(|(from, to)| at(2, Fault::Link { from, to, link: link.clone() }));
    let outcome = run(busy([keeps(0, 4, Takes::Role)].into_iter().chain(slow).collect()));
    assert_eq!(work(&outcome, 0).len(), 1);
    assert!(work(&outcome, 0)[0].ends > outcome.world.now());
}

/// The coordinator and the only candidate are cut off from each other, and locks leave no pause
/// between views.
#[test]
//= docs/protocol.md#st-8
#[ignore = "slow, so .ci/run runs it"]
fn busy_locks_keep_no_role_from_its_candidate() {
    let kill = at(4, Fault::KillClients { host: 3, proof: true });
    let requested_before = [keeps(0, 3, Takes::Role), keeps(1, 4, Takes::Role), kill];
    for hold in [0, 20, 100].map(millis).map(Some) {
        for requests in [requested_before.to_vec(), vec![keeps(4, 4, Takes::Role)]] {
            let candidate = requests.len() / 2 + 1;
            let mut faults = vec![at(0, Fault::Client { host: 1, takes: Takes::NewLocks, hold })];
            faults.extend([(0, 4), (4, 0)].map(|(from, to)| at(3, Fault::Cut { from, to })));
            faults.extend(requests);
            faults.sort_by_key(|step| step.at);
            let outcome = run(Scenario { network: delayed(millis(5)), ..quick(5, 10, faults) });
            let start = outcome.world.look().began;
            let began = work(&outcome, candidate).first().map(|work| work.began.since(start));
            assert!(began.is_some_and(|it| it < seconds(4 + 3)), "{began:?}, client {candidate}, {hold:?}");
        }
    }
}
