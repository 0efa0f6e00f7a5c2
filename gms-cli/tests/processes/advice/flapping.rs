//! Tests what `gms status` says about a member that keeps failing, but is back at the moment.

use super::follow;
use crate::jobs::expect;
use crate::support::*;

/// Three voters, and m4 without a vote.
fn voters_and_a_worker() -> (Vec<Member>, Member) {
    let voters = cluster(3);
    let worker = Member::start("m4", &[&seeds(&voters)]);
    expect(&voters[0].http, "status", 0, "4 members");
    (voters, worker)
}

#[test]
fn status_why_and_a_metric_name_a_damped_host() {
    let (voters, mut worker) = voters_and_a_worker();
    let at = &voters[0].http;
    // The third removal damps it for at least 12 s.
    for _ in 0..3 {
        expect(at, "remove m4 --reason test", 0, "");
        worker.wait_event("rejoined");
    }
    let _job =
        Guard::start(&mut gms(&["lead", "web", "--log", "off", "--at", &worker.http, "--", "sleep", "300"]));
    for line in ["why web", "why m4", "status"] {
        expect(at, line, 0, "m4 is damped after repeated removals");
    }
    assert_has(&voters[0].http_text("GET /metrics"), &["\ngms_damped{peer=\"m4\"} 1\n"]);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn silences_without_a_removal_add_up() {
    let (voters, worker) = voters_and_a_worker();
    let at = &voters[0].http;
    let freeze_and_ask = || {
        // The length of the fault: too short for a removal, which takes 1.25 s.
        worker.signal(Signal::STOP);
        std::thread::sleep(Duration::from_millis(850));
        worker.signal(Signal::CONT);
        expect(at, "members --serving", 0, "m4");
        shown(&["status", "--verbose", "--at", at])
    };
    until("m4 flaps", freeze_and_ask, |status| status.contains("m4 keeps failing and coming back"));
    // The member itself learns that from the voters.
    follow(&worker.http, "member_flapping", "gms why m4", || ());
}
