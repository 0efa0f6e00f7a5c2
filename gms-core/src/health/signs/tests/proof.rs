//! When an accusation carries proof of death.

use super::*;
use crate::member::Member;
use crate::proof::NoProof;
use crate::view::Change;
use crate::wire::{WireVersion, WireVersions};

/// The reasons for which m2 has accused m3.
fn reasons(desk: &mut Desk) -> Vec<String> {
    let lines = desk.lines_with("m3 suspected by m2");
    lines.iter().map(|line| line.split_once(": ").unwrap().1.to_owned()).collect()
}

fn datagram_returns(desk: &mut Desk) {
    desk.with(|h, facts, out| {
        h.handle_unreachable(facts, facts.view.member(&id(3)).unwrap().endpoint.addr, out)
    });
}

#[test]
//= docs/protocol.md#fd-34
fn unproved_endings_accuse_without_proof() {
    for (end, why) in [
        (WatchEnd::Refused, NoProof::NoHandshake),
        (WatchEnd::Broken, NoProof::NotDirect),
        (WatchEnd::Broken, NoProof::Reset),
    ] {
        let mut desk = resting(5, 2);
        desk.watch_ends(WatchReport::unproved(end, why));
        desk.probe_brings(ProbeOutcome::Refused);
        assert_eq!(reasons(&mut desk), [Reason::Refused.to_string()]);
        assert_eq!(desk.health.missing_proof(&id(3)), why);
    }
}

/// m2 in a view in which m4 speaks only wire version 1.
fn beside_an_old_build() -> Desk {
    let view = view_with(5, 5, timing());
    let wire = WireVersions { oldest: WireVersion(1), newest: WireVersion(1) };
    let old = Member { version: 1, wire, ..view.member(&id(4)).unwrap().clone() };
    let view = view.apply(&Change { updated: vec![old.into()], ..Change::empty(&view, id(0)) }).unwrap();
    let mut desk = Desk::in_view(view, 2);
    desk.pass(100, &[0, 1, 3, 4]);
    desk.watches();
    desk
}

#[test]
fn the_last_upgrade_reopens_the_watch() {
    let mut desk = beside_an_old_build();
    desk.installs_without(&[4]);
    desk.settle();
    assert_eq!(desk.watches(), ["100 stop watch", "100 watch m3"]);
    desk.watch_ends(WatchReport::proved());
    desk.probe_brings(ProbeOutcome::Refused);
    assert_eq!(reasons(&mut desk), [Reason::Disconnected.to_string()]);
}

#[test]
fn wire_version_one_carries_no_proof() {
    let mut desk = beside_an_old_build();
    desk.watch_ends(WatchReport::proved());
    desk.probe_brings(ProbeOutcome::Refused);
    assert_eq!(reasons(&mut desk), [Reason::Refused.to_string()]);
}

#[test]
fn proof_after_the_refusal_is_reported_too() {
    let mut desk = resting(5, 2);
    datagram_returns(&mut desk);
    desk.probe_brings(ProbeOutcome::Refused);
    desk.settle();
    desk.watch_ends(WatchReport::proved());
    assert_eq!(reasons(&mut desk), [Reason::Refused, Reason::Disconnected].map(|reason| reason.to_string()));
}

#[test]
fn proof_survives_recent_looks_and_quick_restarts() {
    let mut desk = resting(5, 2);
    datagram_returns(&mut desk);
    desk.probe_brings(ProbeOutcome::Ok);
    desk.watch_ends(WatchReport::proved());
    desk.probe_brings(ProbeOutcome::Other(id(9)));
    assert_eq!(reasons(&mut desk), [Reason::Disconnected.to_string()]);
}

#[test]
fn an_answer_refutes_the_proof() {
    let mut desk = resting(5, 2);
    desk.watch_ends(WatchReport::proved());
    desk.probe_brings(ProbeOutcome::Ok);
    desk.pass(300, &[0, 1, 3, 4]);
    desk.watch_ends(WatchEnd::Refused);
    desk.probe_brings(ProbeOutcome::Refused);
    assert_eq!(reasons(&mut desk), [Reason::Refused.to_string()]);
}

#[test]
fn proof_after_a_slow_stop_is_reported() {
    let mut desk = resting(5, 2);
    datagram_returns(&mut desk);
    desk.probe_brings(ProbeOutcome::TimedOut);
    desk.pass(900, &[0, 1, 4]);
    desk.watch_ends(WatchReport::proved());
    assert_eq!(reasons(&mut desk), [Reason::Silent, Reason::Disconnected].map(|reason| reason.to_string()));
}
