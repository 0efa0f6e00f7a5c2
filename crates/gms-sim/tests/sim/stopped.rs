//! Tests that a client whose member has died can still release its lock (`role`) at once.
//!
//! A client is a separate program, and may keep working after its member dies. So its lock normally
//! passes on only after a timeout. To avoid the wait, the client tells any member that it has
//! stopped. It proves its identity with a secret that came with the lock.
//!
//! T is the member timeout.

use crate::clients::{keeps, work};
use crate::*;

/// The longest time for which nobody works on a role that a client of `host` had at second 20.
fn gap(host: usize, takes: Takes, faults: &[Step]) -> Duration {
    let mut faults = [&[keeps(0, host, takes), keeps(10, 2, takes)], faults].concat();
    faults.sort_by_key(|step| step.at);
    let outcome = run(scenario(4, 30, faults));
    let (all, then) = (outcome.world.look().truth.client_work(), outcome.world.look().began + seconds(20));
    let gaps = work(&outcome, 0).into_iter().filter(|it| it.began < then && then < it.ends).map(|last| {
        let next = all.iter().find(|next| next.role == last.role && next.token > last.token);
        next.expect("the role passes on").began.since(last.ends)
    });
    gaps.max().expect("the client had a turn")
}

#[test]
//= docs/protocol.md#cl-10
//= docs/protocol.md#ro-16
fn a_role_passes_on_when_the_client_of_a_killed_member_has_stopped() {
    // The leader, another voter, and a non-voter.
    for host in sample([0, 1, 3]) {
        for takes in [Takes::Role, Takes::Lock, Takes::Shards] {
            let took = gap(host, takes, &[at(20, restart(host))]);
            assert!(took < T / 50, "{takes:?} on m{host}: {took:?}");
        }
    }
}

/// Members die and return while releases (`words`) are late, repeated and forged. The invariants
/// look for two holders of one lock.
#[test]
fn no_word_gives_a_role_two_owners() {
    let t = seconds(1);
    Sweep { fixed: 0..short_or_full(12, 300), percent: 3 }.run(|seed| {
        let mut rng = Rng::with_seed(seed);
        let takes = [Takes::Role, Takes::Lock, Takes::Shards, Takes::Job][seed as usize % 4];
        let mut faults = Vec::from([0, 1, 3, 3].map(|host| keeps(0, host, takes)));
        for round in 2..10 {
            let (host, span) = ([0, 1, 3][rng.usize(0..3)], t.mul_f64(0.1 + rng.f64() * 1.5));
            let (first, then) = match rng.u32(0..7) {
                0 => (Fault::Crash { host }, restart(host)),
                1 => (Fault::Stop { host }, Fault::Continue { host }),
                2 => (Fault::Down { host }, Fault::Up { host }),
                3 => (Fault::FreezeClients { host, span: span * 2 }, restart(host)),
                4 => (Fault::CutClients { host, span }, restart(host)),
                5 => (Fault::DelayClients { host, by: span / 4 }, restart(host)),
                _ => (restart(host), restart(host)),
            };
            faults.extend([at(round, first), Step { at: t * round as u32 + span, fault: then }]);
        }
        faults.sort_by_key(|step| step.at);
        let outcome = run(Scenario { seed, member_timeout: t, ..scenario(4, 14, faults) });
        assert!(!outcome.world.look().truth.client_work().is_empty(), "seed {seed}");
    });
}

#[test]
fn what_a_dead_member_sent_off_the_network_delays_its_removal() {
    let up = Step { at: millis(4_070), fault: Fault::Up { host: 3 } };
    let faults =
        vec![keeps(0, 3, Takes::Shards), at(3, Fault::Down { host: 3 }), at(4, Fault::Crash { host: 3 }), up];
    assert_ends_with(&run(quick(4, 7, faults)), 3);
}
