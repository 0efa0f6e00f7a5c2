//! A check that begins with the watcher's hint, before its accusation.

use crate::health::testing::{Fixture, request};
use crate::io::ProbeId;
use crate::testing::*;

const ALIVE: [u8; 3] = [1, 2, 4];

/// The coordinator of five, with a round trip of 20 ms to m3. At 20, m2 hints that m3 has died.
fn hinted() -> Fixture {
    let mut test = Fixture::new(5, 0);
    let number = test.sends(3);
    test.now = test.now + Duration::from_millis(20);
    test.hears_with(3, Answers::Nothing, Flags::default(), Some(number));
    assert!(test.with(|health, facts, out| health.handle_death_hint(facts, id(2), id(3), out)));
    test.lines();
    test
}

fn newest_probe(test: &Fixture) -> ProbeId {
    test.newest(pick!(Action::Output(Output::StartProbe { probe, .. }) => *probe))
}

#[test]
//= docs/protocol.md#fd-43
fn an_early_recheck_counts_for_two_round_trips() {
    for (age, line) in [(0, "25 ! m3 gone"), (40, "65 ! m3 gone"), (41, "66 connect m3")] {
        let mut test = hinted();
        let first = newest_probe(&test);
        test.pass(5, &ALIVE);
        assert_eq!(test.lines(), ["25 connect m3"]);
        for probe in [first, newest_probe(&test)] {
            test.with(|health, facts, out| {
                health.handle_probe_done(facts, probe, ProbeOutcome::Refused, out)
            });
        }
        test.pass(age, &ALIVE);
        test.hears_request(2, 1, request(3, Reason::Disconnected, None));
        test.lines();
        test.settle();
        assert_eq!(test.lines(), [line], "after {age} ms");
    }
}

#[test]
//= docs/protocol.md#fd-43
fn only_its_own_verifier_ends_a_head_start() {
    let mut test = hinted();
    let check = test.newest_to(Some(4), pick!(DatagramBody::VerifyRequest { check, .. } => *check));
    let other_check = CheckId(check.0 ^ 1);
    for (check, lines) in [(other_check, &[][..]), (check, &["20 stop connect"])] {
        test.with(|health, facts, out| {
            health.handle_verify_reply(facts, id(4), check, id(3), Finding::Alive, out);
        });
        assert_eq!(test.lines(), lines);
    }
}
