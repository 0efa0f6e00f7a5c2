//! Several inputs at one time.

use super::*;

#[test]
fn a_batch_changes_no_output_or_deadline() {
    let [(mut single, view), (mut batched, _)] = [0, 0].map(member_of_three);
    // Before a deadline, after one, and after a pause.
    for (number, now) in [(1, at(1_010)), (2, at(1_250)), (3, at(2_500))] {
        batched.begin_batch();
        for node in [&mut single, &mut batched] {
            node.step(now, heartbeat(1, 0, &view, number));
            node.step(now, heartbeat(2, 0, &view, number));
        }
        assert_eq!(drain(&mut batched), drain(&mut single));
        assert_eq!(batched.poll_timeout(), Some((now, WakeReason::Drain)));
        single.step(now, Input::Timeout);
        batched.step(now, Input::Timeout);
        assert_eq!(drain(&mut batched), drain(&mut single));
        assert_eq!(batched.poll_timeout(), single.poll_timeout());
    }
}
