//! Tests `--hang-timeout`: the *sentinel*, a member's helper process, kills a member that hangs.

use crate::support::*;

#[test]
fn a_stopped_member_with_a_hang_timeout_is_killed() {
    let mut member = Member::start_at("m1", "127.0.0.1:0", &[], &["--hang-timeout", "5s"]);
    member.wait_event("joined");
    assert_eq!(member.end_by(Signal::STOP), None);
}

#[test]
fn nobody_else_ends_a_member_that_hangs() {
    ends_with(2, &words("run --name m1 --hang-timeout 5s --no-sentinel"), &["leave --no-sentinel out"]);
}
