//! Tests that removals and warnings stay prompt just after another event: a start, an outage or a leave.
//!
//! What members know of each other is then up to one heartbeat old. T is the member timeout.

use gms_sim::{Start, Transport};

use crate::cluster::{begin, plain, told};
use crate::sweep::stride;
use crate::*;

/// The time allowed for the removal of a killed process, a quarter of the heartbeat interval.
const AT_ONCE: Duration = millis(250);

/// Kills each member in turn, at several moments after `prepare` has returned.
fn assert_kills_are_prompt(prepare: impl Fn(Scenario) -> World) {
    let victims = [3, 5].into_iter().flat_map(|members| (0..members).map(move |host| (members, host)));
    let cases = pairs(pairs(0..short_or_full(2, 20), victims), [0, 1, 20, 600]).step_by(stride().pow(2));
    let mut slow = Vec::new();
    for ((seed, (members, host)), after) in cases {
        let transport = if seed % 2 == 0 { Transport::Udp } else { Transport::Quic };
        let mut world = prepare(Scenario { member_timeout: T, transport, ..plain(seed, members, 3) });
        world.pass(millis(after));
        world.inflict(Fault::Crash { host });
        let killed_at = world.now();
        world.wait(T * 4, |world| world.is_in_one_view(members - 1));
        let took = world.now().since(killed_at);
        slow.extend(
            (took > AT_ONCE).then(|| format!("seed {seed}, m{host} of {members} at {after} ms: {took:?}")),
        );
    }
    assert!(slow.is_empty(), "{slow:#?}");
}

#[test]
//= docs/protocol.md#fd-13
fn a_kill_is_prompt_after_the_start() {
    assert_kills_are_prompt(|scenario| {
        let (members, mut world) = (scenario.members, begin(Scenario { start: Start::Together, ..scenario }));
        world.wait(T, |world| world.is_in_one_view(members));
        world
    });
}

#[test]
//= docs/protocol.md#fd-39
#[ignore = "slow, so .ci/run runs it"]
fn polled_peers_return_with_the_uplink() {
    let balancers = [20, 21];
    for (seed, outage) in pairs(1..short_or_full(2, 9), (4_200..7_200).step_by(600 * stride())) {
        let mut world = begin(Scenario { member_timeout: T, ..plain(seed, 34, 3) });
        balancers.iter().for_each(|host| world.follow_list_on(*host));
        world.pass(seconds(1));
        // They still reach the voters, so nobody is removed.
        balancers.iter().for_each(|host| world.cut(*host, 3..15));
        world.pass(millis(outage));
        world.inflict(Fault::Heal);
        // A request that a heartbeat overtakes is dropped like a lost one, which costs another interval.
        world.inflict(Fault::Links { link: delayed(millis(1)) });
        world.pass(millis(1_010));
        for host in balancers {
            assert_eq!(
                [told!(host, Quiet), told!(host, HeardAgain)],
                [12; 2],
                "seed {seed}, after {outage} ms"
            );
        }
    }
}

#[test]
//= docs/protocol.md#fd-38
fn shrinking_to_32_delays_no_warning() {
    for (phase, after) in pairs([0, 400, 800], [500, 0, 250, 900, 1_300]).step_by(stride().pow(2)) {
        let mut world = begin(Scenario { member_timeout: T, ..plain(1, 33, 3) });
        world.pass(millis(1_000 + phase));
        world.inflict(Fault::Down { host: 32 });
        world.pass(millis(after));
        world.inflict(Fault::Leave { host: 31 });
        world.pass(millis(1_600 - after));
        assert!((0..31).all(|host| told!(host, Quiet) == 1), "phase {phase}, after {after} ms");
    }
}
