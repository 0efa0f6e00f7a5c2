use super::*;
use crate::testing::*;

fn test() -> (Facts, CatchUp, Outbox) {
    (Facts::of(view_of(4), 1), CatchUp::default(), Outbox::default())
}

fn request(facts: &Facts) -> FrameBody {
    FrameBody::ViewRequest { held: facts.view.id() }
}

#[test]
//= docs/protocol.md#lv-8
fn a_large_view_gets_time_to_arrive() {
    for (me, asks_at) in [(1, 20), (5, 100)] {
        let mut catch_up = CatchUp::default();
        catch_up.note(&Facts::of(large_view(129, 3, 3), me), ViewId(3), Some(id(2)));
        assert_eq!(catch_up.poll_timeout(), Some(at(asks_at)));
    }
}

#[test]
//= docs/protocol.md#vw-4
fn a_higher_number_makes_a_member_ask() {
    let (mut facts, mut catch_up, mut out) = test();
    catch_up.note(facts.at(100), ViewId(3), Some(id(2)));
    assert_eq!(catch_up.poll_timeout(), Some(at(120)), "the view itself may be on its way");
    catch_up.handle_timeout(facts.at(119), &mut out);
    assert_eq!(frames(&mut out), []);
    assert!(!catch_up.is_requested());
    for (now, to) in [(120, 2), (320, 0), (520, 2), (720, 3), (920, 0)] {
        catch_up.handle_timeout(facts.at(now), &mut out);
        assert_eq!(frames(&mut out), [(id(to), request(&facts))], "at {now}");
    }
    assert!(catch_up.is_requested());
}

#[test]
//= docs/protocol.md#vw-4
fn a_gap_is_asked_for_at_once() {
    let (mut facts, mut catch_up, mut out) = test();
    catch_up.request_now(facts.at(100), ViewId(4), id(3), &mut out);
    assert_eq!(frames(&mut out), [(id(3), request(&facts))]);
    catch_up.request_now(facts.at(110), ViewId(5), id(3), &mut out);
    assert_eq!(frames(&mut out), []);
    assert_eq!(catch_up.poll_timeout(), Some(at(300)));
}

#[test]
//= docs/protocol.md#vw-18
fn strangers_with_a_higher_number_are_asked() {
    let (mut facts, mut catch_up, mut out) = test();
    catch_up.note_non_member(facts.at(100), ViewId(9), addr(7), id(7).short());
    assert!(!catch_up.is_requested_from(id(7).short()));
    catch_up.handle_timeout(facts.at(120), &mut out);
    let actions = out.drain();
    let [Action::Frame { to, body, .. }, Action::FrameTo { to: stranger, recipient, body: asked, .. }] =
        actions.as_slice()
    else {
        panic!("{actions:?}")
    };
    assert_eq!((*to, body), (id(0), &request(&facts)));
    assert_eq!(*stranger, Destination::Address(addr(7)));
    assert_eq!((*recipient, asked), (id(7).short(), &request(&facts)));
    assert!(catch_up.is_requested_from(id(7).short()));
    assert!(!catch_up.is_requested_from(id(8).short()));
}

#[test]
fn a_view_that_is_high_enough_ends_it() {
    let (mut facts, mut catch_up, mut out) = test();
    catch_up.note(facts.at(100), ViewId(4), Some(id(2)));
    catch_up.note(facts.at(101), ViewId(3), Some(id(3)));
    catch_up.handle_view_installed(ViewId(3));
    assert_eq!(catch_up.poll_timeout(), Some(at(120)));
    catch_up.handle_view_installed(ViewId(4));
    assert_eq!(catch_up.poll_timeout(), None);
    catch_up.handle_timeout(facts.at(500), &mut out);
    assert_eq!(frames(&mut out), []);
}

#[test]
//= docs/protocol.md#lv-5
fn neighbours_are_asked_for_large_views() {
    let (mut facts, mut catch_up, mut out) =
        (Facts::of(large_view(9, 3, 1), 5), CatchUp::default(), Outbox::default());
    let far = ViewId(facts.view.id().0 + CHANGES_PER_RESPONSE as u64 + 1);
    catch_up.note(facts.at(100), far, Some(id(0)));
    for (now, to) in [(120, 6), (320, 0), (520, 7), (720, 8), (920, 0), (1_120, 1)] {
        catch_up.handle_timeout(facts.at(now), &mut out);
        assert_eq!(frames(&mut out), [(id(to), request(&facts))], "at {now}");
    }
    let mut catch_up = CatchUp::default();
    let next = facts.view.id().next();
    catch_up.note(facts.at(2_000), next, Some(id(0)));
    catch_up.handle_timeout(facts.at(2_020), &mut out);
    assert_eq!(frames(&mut out), [(id(0), request(&facts))], "a change is small");
}

#[test]
//= docs/protocol.md#vw-2
fn a_question_that_overtook_its_view_waits_for_it() {
    let (facts, mut catch_up, _) = test();
    let (base, base_digest) = (facts.view.id(), facts.view.digest());
    let vote_request = |base| FrameBody::RequestRemovalVote { base, base_digest, members: Vec::new() };
    let before = ViewId(base.0 - 1);
    for (from, base) in [(2, before), (2, base), (2, base.next()), (9, base)] {
        catch_up.keep_if_early(before, id(from), &vote_request(base));
    }
    assert_eq!(catch_up.take_early(&facts), [(id(2), vote_request(base))]);
    assert_eq!(catch_up.take_early(&facts), []);
}
