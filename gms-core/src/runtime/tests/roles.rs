//! Jobs that one member does at a time.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Mutex;
use std::task::{Context, Poll, Waker};

use super::cluster::{Running, builder, start};
use super::*;
use crate::io::MoveError;
use crate::roles::MoveRefusal;
use crate::runtime::request::Request;
use crate::runtime::{Role, Shards, Turn};
use crate::trace::{StepKind, TraceSink, TraceStep};

/// Three members with a lease, and the role that each has then asked for.
async fn candidates() -> (Vec<Running>, Vec<Role>) {
    let mut members = Vec::from(three(&MemoryNetwork::new()).await);
    for member in &mut members {
        member.until_lease().await;
    }
    let roles = members.iter().map(|member| member.gms.role("job").expect("nobody has taken it")).collect();
    (members, roles)
}

/// The next turn that any of them gets but `except`, and whose it is.
async fn next_turn_but(roles: &mut [Role], except: Option<usize>) -> (usize, Option<Turn>) {
    let others = roles.iter_mut().enumerate().filter(|(n, _)| Some(*n) != except);
    first_of(others.map(|(n, role)| (n, role.next()))).await
}

async fn next_turn(roles: &mut [Role]) -> (usize, Turn) {
    let (owner, turn) = soon(next_turn_but(roles, None)).await;
    (owner, turn.expect("the member runs"))
}

/// The number and the result of the first of these numbered futures that is done.
async fn first_of<F: Future>(futures: impl Iterator<Item = (usize, F)>) -> (usize, F::Output) {
    let mut waiting: Vec<_> = futures.map(|(n, future)| (n, Box::pin(future))).collect();
    poll_fn(|context| {
        let mut polls =
            waiting.iter_mut().map(|(n, one)| one.as_mut().poll(context).map(|result| (*n, result)));
        polls.find(Poll::is_ready).unwrap_or(Poll::Pending)
    })
    .await
}

pub(super) async fn soon<F: Future>(what: F) -> F::Output {
    timeout(LONG, what).await.expect("it comes")
}

#[gms_lab::test]
//= docs/protocol.md#ro-3
//= docs/protocol.md#ro-5
async fn a_role_has_one_owner_until_that_gives_it_up() {
    let (members, mut roles) = candidates().await;
    assert_eq!(members[0].gms.role("job").map(drop), Err(RoleError::Taken("job".into())));
    let mut newest = Token::NONE;
    for _ in 0..3 {
        let (owner, turn) = next_turn(&mut roles).await;
        assert!(turn.is_valid() && turn.token() > newest, "{turn:?} after {newest}");
        newest = turn.token();
        let view = members[owner].gms.view().expect("it is in one");
        assert_eq!(view.role("job").and_then(|role| role.member()), Some(members[owner].id()));
        let others = next_turn_but(&mut roles, Some(owner));
        assert!(timeout(Duration::from_millis(50), others).await.is_err(), "it has an owner");
    }
}

#[gms_lab::test]
//= docs/protocol.md#ro-6
async fn another_takes_over_when_the_owner_dies() {
    let (mut members, mut roles) = candidates().await;
    let (owner, turn) = next_turn(&mut roles).await;
    members[owner].gms.abort();
    soon(turn.ended()).await;
    assert!(!turn.is_valid());
    assert!(soon(roles[owner].next()).await.is_none(), "the member has stopped");
    drop((roles.remove(owner), members.remove(owner)));
    let (_, next) = next_turn(&mut roles).await;
    assert!(next.token() > turn.token());
}

#[gms_lab::test]
//= docs/protocol.md#ro-8
async fn a_member_that_drains_hands_over() {
    let (members, mut roles) = candidates().await;
    let (owner, turn) = next_turn(&mut roles).await;
    members[owner].gms.drain().await.expect("it is in a view");
    soon(turn.handover_asked()).await;
    assert!(turn.is_valid(), "it goes on until the application has finished");
    let before = turn.token();
    drop(turn);
    let (next, turn) = next_turn(&mut roles).await;
    assert!(next != owner && turn.token() > before);
    members[owner].gms.undrain().await.expect("it is in a view");
    assert_eq!(soon(members[next].gms.leave()).await, StopReason::Left);
    assert!(!turn.is_valid());
    let (_, after) = soon(next_turn_but(&mut roles, Some(next))).await;
    assert!(after.expect("the member runs").token() > turn.token());
}

#[gms_lab::test]
//= docs/protocol.md#ro-8
async fn a_role_moves_to_the_chosen_member() {
    let (mut members, mut roles) = candidates().await;
    let (owner, turn) = next_turn(&mut roles).await;
    let (to, asker) = ((owner + 1) % 3, (owner + 2) % 3);
    let knows_all = |view: &View| {
        view.role("job").is_some_and(|role| role.member().is_some())
            && view.records().all(|m| !m.roles.is_empty())
    };
    members[asker].until_view(|change| knows_all(&change.view)).await;
    let unknown = members[asker].gms.move_role("jb", members[to].id()).await;
    assert!(matches!(unknown, Err(MoveError::Refused(MoveRefusal::NoSuchRole { .. }))), "{unknown:?}");
    members[asker].gms.move_role("job", members[to].id()).await.expect("it asks for the role");
    soon(turn.handover_asked()).await;
    assert!(turn.is_valid(), "it goes on until the application has finished");
    drop(turn);
    assert_eq!(next_turn(&mut roles).await.0, to);
}

#[gms_lab::test]
//= docs/protocol.md#ro-9
async fn shards_are_shared_and_their_count_is_agreed_on() {
    let mut members = three(&MemoryNetwork::new()).await;
    for member in &mut members {
        member.until_lease().await;
    }
    let mut first: Shards = members[0].gms.shards("tenants", 6).expect("nobody has taken it");
    let mut turns = Vec::new();
    for _ in 0..6 {
        turns.push(soon(first.next()).await.expect("it is alone").expect("the member runs"));
    }
    let mut second = members[1].gms.shards("tenants", 6).expect("it agrees");
    for _ in 0..3 {
        let (place, ()) =
            soon(first_of(turns.iter().map(|(_, turn)| turn.handover_asked()).enumerate())).await;
        turns.remove(place);
        turns.push(soon(second.next()).await.expect("both agree").expect("the member runs"));
    }
    let mut numbers: Vec<u16> = turns.iter().map(|(shard, _)| *shard).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, [0, 1, 2, 3, 4, 5]);
    assert!(turns.iter().all(|(shard, turn)| turn.role() == format!("tenants/{shard}") && turn.is_valid()));
    let taken = members[0].gms.role("tenants/5").map(drop);
    assert_eq!(taken, Err(RoleError::Taken("tenants/5".into())));
    members[2].until_view(|change| change.view.shard_count("tenants") == Some(6)).await;
    let other = members[2].gms.shards("tenants", 8).map(drop);
    assert_eq!(other, Err(RoleError::ShardCount { group: "tenants".into(), asked: 8, there: 6 }));
    // The newcomer gets its share as soon as the others have finished.
    let mut newcomer = members[2].gms.shards("tenants", 6).expect("it agrees");
    for _ in 0..2 {
        let (place, ()) =
            soon(first_of(turns.iter().map(|(_, turn)| turn.handover_asked()).enumerate())).await;
        turns.remove(place);
        // A turn that is dropped at once could pass to a member whose next turn this test does not take.
        turns.push(soon(newcomer.next()).await.expect("it agrees").expect("the member runs"));
    }
}

#[gms_lab::test]
async fn a_turn_that_was_lost_unseen_does_not_block_the_next() {
    let (mut members, mut roles) = candidates().await;
    let owner_of = |view: &View| view.role("job").and_then(|role| role.member());
    let first = owner_of(&members[0].until_view(|change| owner_of(&change.view).is_some()).await.view);
    let owner = members.iter().position(|member| Some(member.id()) == first).expect("it is one of these");
    members[(owner + 1) % 3].gms.remove(members[owner].id(), "test").await.expect("it can be spared");
    // The others give it up before they ever work on it.
    let mut role = roles.remove(owner);
    drop(roles);
    assert!(soon(role.next()).await.expect("it comes back").is_valid());
}

#[gms_lab::test]
async fn tags_change_while_the_member_runs() {
    let [m0, mut m1, m2] = three(&MemoryNetwork::new()).await;
    let tags = vec![("zone".to_owned(), "b".to_owned())];
    let id = m0.id();
    m0.gms.set_tags(tags.clone()).await.expect("it is in a view");
    m1.until_view(|change| change.view.member(&id).is_some_and(|m| m.tags == tags)).await;
    assert!(m0.gms.set_tags(vec![(String::new(), String::new())]).await.is_err());
    drop(m2);
}

#[gms_lab::test]
async fn a_stuck_loop_still_asks_for_handover() {
    let (members, mut roles) = candidates().await;
    let (owner, turn) = next_turn(&mut roles).await;
    let (_release, held) = std::sync::mpsc::channel::<()>();
    members[owner].gms.parts().1.send(Request::Stall(held, Box::new(Request::Wake)));
    let is_valid = tokio::task::spawn_blocking(move || {
        let without_timers = tokio::runtime::Builder::new_current_thread().build().unwrap();
        without_timers.block_on(turn.handover_asked());
        turn.is_valid()
    });
    assert!(!soon(is_valid).await.unwrap());
}

#[gms_lab::test]
async fn a_stuck_member_claims_nothing() {
    let mut members = three(&MemoryNetwork::new()).await;
    members[0].until_lease().await;
    let gms = &members[0].gms;
    assert!(gms.current_view().is_some());
    let (release, held) = std::sync::mpsc::channel::<()>();
    let asked_late = gms
        .parts()
        .1
        .request(|reply| Request::Stall(held, Box::new(Request::Status { service: None, reply })));
    let (status, ()) = tokio::join!(asked_late, async {
        soon(gms.lease().ended()).await;
        assert_eq!((gms.state(), gms.current_view()), (State::Isolated, None));
        drop(release);
    });
    assert_eq!(status.map(|status| (status.state, status.is_stale())), Ok((State::Isolated, true)));
}

#[gms_lab::test]
//= docs/protocol.md#ro-9
async fn dropped_shards_keep_only_the_turns_that_are_held() {
    let [m0, m1, _m2] = ready(&MemoryNetwork::new()).await;
    let mut shards = m0.shards("s", 4).unwrap();
    let (kept, turn) = soon(shards.next()).await.unwrap().unwrap();
    drop(shards);
    let owned = |view: &View| {
        view.shards("s").filter(|(_, it)| it.member().is_some()).map(|(n, _)| n).collect::<Vec<_>>()
    };
    until(&m0, |view| owned(view) == [kept]).await;
    assert!(turn.is_valid());
    drop(turn);
    until(&m1, |view| view.roles().is_empty()).await;
}

#[gms_lab::test]
//= docs/protocol.md#ro-9
async fn a_group_with_another_count_is_told_and_waits() {
    let [m0, m1, _m2] = ready(&MemoryNetwork::new()).await;
    let mut first = m0.shards("s", 1).unwrap();
    let turn = soon(first.next()).await.unwrap();
    // As if it had asked before it saw the first.
    let mut second = Shards(m1.take("s".into(), Some(2), RoleOptions::new()).unwrap());
    let told = soon(second.next()).await.err();
    assert_eq!(told, Some(RoleError::ShardCount { group: "s".into(), asked: 2, there: 1 }));
    m1.set_tags(vec![("one more".into(), "view".into())]).await.unwrap();
    drop((first, turn));
    assert!(soon(second.next()).await.unwrap().is_some());
}

#[gms_lab::test]
async fn a_role_that_the_driver_never_sees_ends_with_the_member() {
    let [m0, _m1, _m2] = ready(&MemoryNetwork::new()).await;
    let (release, held) = std::sync::mpsc::channel::<()>();
    m0.parts().1.send(Request::Stall(held, Box::new(Request::Abort)));
    // More than the driver takes in its last iteration.
    (0..1_000).for_each(|_| m0.parts().1.send(Request::Wake));
    let mut role = m0.role("job").unwrap();
    drop(release);
    assert!(soon(role.next()).await.is_none());
    assert_eq!(m0.role("other").err(), Some(RoleError::Stopped));
}

fn has_turn(role: &mut Role) -> bool {
    pin!(role.next()).poll(&mut Context::from_waker(Waker::noop())).is_ready()
}

/// Notes whether the application has its turn when the driver gets to the event.
#[derive(Clone, Default)]
struct Peek(Arc<Mutex<(Option<Role>, Vec<bool>)>>);

impl TraceSink for Peek {
    fn record(&mut self, step: TraceStep<'_>) {
        if let (StepKind::Event(Event::RoleAcquired { .. }), (Some(role), seen)) =
            (step.kind, &mut *self.0.lock().unwrap())
        {
            seen.push(has_turn(role));
        }
    }
}

#[gms_lab::test]
async fn a_turn_arrives_after_earlier_events_and_before_its_own() {
    let peek = Peek::default();
    let mut member = start(&MemoryNetwork::new(), 0, builder(0).trace(Box::new(peek.clone()))).await;
    // The sink waits for this lock, so it can't miss the role.
    peek.0.lock().unwrap().0.get_or_insert_with(|| member.gms.role("job").unwrap());
    member.until(|event| matches!(event, Event::RoleAcquired { .. }).then_some(())).await;
    let (role, seen) = std::mem::take(&mut *peek.0.lock().unwrap());
    assert_eq!(seen, [false]);
    assert!(has_turn(&mut role.unwrap()));
}
