use crate::facts::contacts::Contact;
use crate::health::testing::Fixture;
use crate::testing::*;

/// Member 1 of five, asked by the coordinator to look at 3.
fn verifying() -> Fixture {
    let mut test = Fixture::new(5, 1).after(300, &[0, 2, 3, 4]);
    asked(&mut test, 0, 1, 3);
    assert_eq!(test.lines(), ["300 ask m3", "300 connect m3"]);
    test
}

fn asked(test: &mut Fixture, by: u8, check: u64, suspect: u8) {
    let contact = request(by, true);
    test.with(|h, s, out| h.handle_verify_request(s, &contact, CheckId(check), id(suspect), out));
}

/// What a request of member `by` means, newer than all before or overtaken by something newer.
fn request(by: u8, fresh: bool) -> Contact {
    Contact {
        from: id(by),
        at: Timestamp::ZERO,
        counts: fresh,
        fresh,
        flags: Flags::default(),
        answers: Answers::Nothing,
        proof: None,
    }
}

#[test]
//= docs/protocol.md#fd-3
fn an_overtaken_request_is_answered() {
    let mut test = verifying();
    let late = request(0, false);
    test.with(|h, s, out| h.handle_verify_request(s, &late, CheckId(2), id(4), out));
    assert_eq!(test.lines(), ["300 ask m4", "300 connect m4"]);
    test.with(|h, s, out| h.handle_verify_request(s, &late, CheckId(3), id(4), out));
    assert!(test.lines().is_empty(), "another check of m4 runs");
}

#[test]
fn a_verifier_reports_life_at_once() {
    let mut connected = verifying();
    connected.probe_brings(ProbeOutcome::Ok);
    assert_eq!(connected.lines(), ["300 m3 is alive to m0"]);

    let mut answered = verifying();
    answered.answers(3);
    assert_eq!(answered.lines(), ["300 stop connect", "300 m3 is alive to m0"]);

    let mut acked = verifying();
    acked.acks(3);
    assert_eq!(acked.lines(), ["300 stop connect", "300 m3 is alive to m0"]);
}

#[test]
fn messages_from_before_the_request_prove_nothing() {
    let mut test = verifying();
    test.hears(3);
    assert!(test.lines().is_empty());
}

#[test]
fn a_verifier_reports_refusals_at_once() {
    let mut refused = verifying();
    refused.probe_brings(ProbeOutcome::Refused);
    assert_eq!(refused.lines(), ["300 m3 is refused to m0"]);
    refused.pass(70, &[0, 2, 4]);
    assert_eq!(refused.lines(), ["362 ask m3"], "it asks on, without a connection");
    refused.answers(3);
    assert_eq!(refused.lines(), ["370 m3 is alive to m0"]);

    let mut other = verifying();
    other.probe_brings(ProbeOutcome::Other(id(30)));
    assert_eq!(other.lines(), [format!("300 m3 is {} to m0", Finding::Other(id(30)))]);
}

#[test]
fn no_answer_in_time_is_silence() {
    let mut test = verifying();
    test.probe_brings(ProbeOutcome::LocalFault);
    test.pass(70, &[0, 2, 4]);
    assert_eq!(test.lines(), ["362 ask m3", "362 connect m3"]);
    test.probe_brings(ProbeOutcome::TimedOut);
    test.pass(179, &[0, 2, 4]);
    assert!(test.lines_with(" is ").is_empty());
    test.pass(1, &[0, 2, 4]);
    assert_eq!(test.lines_with(" is "), ["550 m3 is silent to m0"]);
    test.pass(100, &[0, 2, 4]);
    assert!(test.lines().is_empty(), "then it is over");
}

#[test]
fn a_sick_suspect_is_asked_no_more() {
    let mut test = verifying();
    test.probe_brings(ProbeOutcome::Sick);
    test.pass(300, &[0, 2, 4]);
    assert_eq!(test.lines(), ["550 m3 is silent to m0"]);
}

#[test]
fn repeated_requests_get_the_known_answer() {
    let mut test = verifying();
    asked(&mut test, 0, 1, 3);
    assert!(test.lines().is_empty());
    test.probe_brings(ProbeOutcome::Refused);
    test.lines();
    asked(&mut test, 0, 1, 3);
    assert_eq!(test.lines(), ["300 m3 is refused to m0"]);
    asked(&mut test, 0, 2, 3);
    assert_eq!(test.lines(), ["300 ask m3", "300 connect m3"], "a new check begins anew");
}

#[test]
fn verifiers_skip_themselves_the_checker_and_non_members() {
    let mut test = Fixture::new(5, 1);
    asked(&mut test, 0, 1, 1);
    asked(&mut test, 0, 2, 0);
    asked(&mut test, 0, 3, 9);
    assert!(test.lines().is_empty());
}

#[test]
fn verifications_are_bounded() {
    let mut test = Fixture::new(50, 1);
    for suspect in 2..50 {
        asked(&mut test, 0, u64::from(suspect), suspect);
        let other = if suspect == 2 { 3 } else { 2 };
        asked(&mut test, other, u64::from(suspect), suspect);
    }
    assert_eq!(test.lines_with("connect").len(), 64);
}

#[test]
fn a_view_without_checker_or_suspect_ends_it() {
    for gone in [0, 3] {
        let mut test = verifying();
        test.installs_without(&[gone]);
        assert_eq!(test.lines(), ["300 stop connect"]);
        test.pass(300, &[0, 2, 4].map(|n| if n == gone { 2 } else { n }));
        assert!(test.lines_with(" is ").is_empty());
    }
}

#[test]
fn a_pause_extends_the_verification() {
    let mut test = verifying();
    test.pauses(400);
    test.pass(249, &[0, 2, 4]);
    assert!(test.lines_with(" is ").is_empty());
    test.pass(1, &[0, 2, 4]);
    assert_eq!(test.lines_with(" is "), ["950 m3 is silent to m0"]);
}
