//! Model check of removal votes (st-3, st-4, vw-20, vw-21).
//!
//! A member must know that it has lost its lease before the others remove it for silence.
//!
//! That member is the "victim". It is "in contact", and has its lease, while a majority of the
//! voters has acked it within the member timeout T. A voter grants a removal vote after the removal
//! timeout R of silence. An operator may also "expel" a member, without removal votes.

use stateright::{Model, Property};

use super::report::{breaks, holds, large_holds};
use super::watched::{Flaw, Setting, World};
use super::{is_full, plant};
use crate::testing::*;

/// Bounds of a run, on top of its setting.
#[derive(Clone, Debug)]
struct Removal {
    setting: Setting,
    /// The first view in which removal votes are asked for.
    base: usize,
    /// The view without the victim, if it is expelled.
    without: Option<usize>,
    /// `None` allows runs of any length.
    bound: Option<Bound>,
}

/// The most ticks of a run, and the most datagrams in each direction.
#[derive(Clone, Copy, Debug)]
struct Bound {
    ticks: u64,
    datagrams: usize,
}

/// The first number is a member's index. Heartbeats go from the victim to that member, and acks back.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Wait,
    SendHeartbeat(usize),
    ReceiveHeartbeat(usize),
    SendAck(usize),
    ReceiveAck(usize),
    /// The proposer asks this peer for a removal vote.
    Ask(usize),
    Accept(usize),
    /// The member installs the view with the second number.
    Install(usize, usize),
}

const WARNED: &str = "nobody may propose to remove the victim for silence while it is in contact";
const IN_TIME: &str = "an expelled victim is without contact within T";
const IN_CONTACT: &str = "the victim is in contact";
const REMOVABLE: &str = "its removal may be proposed";
const BEHIND: &str = "its removal may be proposed while it is in an older view";

impl Model for Removal {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        vec![World::new(&self.setting)]
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        let start = self.setting.removal_ticks + 1;
        let may_send = |sent: usize| self.bound.is_none_or(|bound| sent < bound.datagrams);
        if self.bound.is_none_or(|bound| world.tick < start + bound.ticks) {
            steps.push(Step::Wait);
        }
        for who in self.setting.others() {
            steps.push(Step::ReceiveAck(who));
            if world.knows_victim(&self.setting, who) {
                steps.push(Step::ReceiveHeartbeat(who));
                steps.extend(may_send(world.heartbeats()).then_some(Step::SendHeartbeat(who)));
                steps.extend(may_send(world.acks).then_some(Step::SendAck(who)));
            }
            if self.setting.asks && world.peer(self.setting.proposer).view >= self.base {
                steps.push(Step::Ask(who));
            }
        }
        for who in 0..self.setting.members {
            if !self.setting.changes.is_empty() {
                steps.push(Step::Accept(who));
                let numbers = 1..self.setting.views.len();
                steps.extend(numbers.map(|number| Step::Install(who, number)));
            }
        }
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let _planted = plant(self.setting.planted);
        let mut next = world.clone();
        let setting = &self.setting;
        let happens = match step {
            Step::Wait => {
                next.tick += 1;
                true
            }
            Step::SendHeartbeat(who) => next.send_heartbeat(setting, who),
            Step::ReceiveHeartbeat(who) => next.receive_heartbeat(setting, who),
            Step::SendAck(who) => next.send_ack(setting, who),
            Step::ReceiveAck(who) => next.receive_ack(setting, who),
            Step::Ask(who) => next.ask(setting, who),
            Step::Accept(who) => next.accept(setting, who),
            Step::Install(who, number) => next.install(setting, who, number),
        };
        happens.then(|| {
            next.update_fingerprint(setting);
            next
        })
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![Property::sometimes(IN_CONTACT, |model: &Self, now: &World| {
            now.is_connected(&model.setting)
        })];
        if self.setting.asks {
            properties.extend([
                Property::always(WARNED, |model: &Self, now: &World| {
                    !now.may_remove(&model.setting) || !now.is_connected(&model.setting)
                }),
                Property::sometimes(REMOVABLE, |model: &Self, now: &World| now.may_remove(&model.setting)),
            ]);
            if !self.setting.changes.is_empty() {
                properties.push(Property::sometimes(BEHIND, |model: &Self, now: &World| {
                    let setting = &model.setting;
                    let base = now.peer(setting.proposer).view;
                    now.may_remove(setting) && now.peer(setting.victim).view < base
                }));
            }
        }
        if self.without.is_some() {
            properties.push(Property::always(IN_TIME, |model: &Self, now: &World| {
                let old = model.without.and_then(|number| now.decided_for(number));
                old.is_none_or(|age| age < model.setting.lease_ticks) || !now.is_connected(&model.setting)
            }));
        }
        properties
    }
}

/// One view for ever. The victim's T lasts as long as the others' R, which is the most by which
/// clocks may differ.
fn one_view(others: u8, victim: usize, ticks: u64) -> Removal {
    Removal { setting: Setting::new(others, victim, ticks, ticks), base: 0, without: None, bound: None }
}

/// The victim may stay in the first of three views while the others go on.
fn three_views(bound: Bound) -> Removal {
    let join = |n| move |change: &mut Change| change.joined.push(member(n).into());
    let setting = Setting::new(0, 0, 1, 1).then(join(20)).then(join(21));
    bounded(setting, 2, bound)
}

/// A voter dies, and a member that had no seat takes over its seat. The victim may have heard from
/// the dead one last.
fn seat_passes(bound: Bound) -> Removal {
    bounded(Setting::new(1, 0, 1, 1).then_seat_passes(2, 3), 1, bound)
}

fn bounded(setting: Setting, base: usize, bound: Bound) -> Removal {
    Removal { setting: Setting { is_bounded: true, ..setting }, base, without: None, bound: Some(bound) }
}

/// The last of three members is expelled, after `before` other changes.
fn expulsion(before: u8, ticks: u64) -> Removal {
    let mut setting = Setting::new(0, 2, ticks, 1);
    for n in 0..before {
        setting = setting.then(|change| change.joined.push(member(20 + n).into()));
    }
    let setting = setting.then(|change| change.expelled.push(expelled(2)));
    let setting = Setting { asks: false, ..setting };
    let without = Some(setting.changes.len());
    Removal { setting, base: 0, without, bound: None }
}

fn with(flaw: Flaw, mut model: Removal) -> Removal {
    model.setting.flaw = flaw;
    model
}

#[test]
//= docs/protocol.md#st-3
//= docs/protocol.md#st-4
//= docs/protocol.md#vw-20
//= docs/protocol.md#vw-21
fn a_member_knows_before_its_removal_for_silence() {
    large_holds("removal votes", one_view(0, 0, 1));
    let bound = if is_full() { Bound { ticks: 3, datagrams: 4 } } else { Bound { ticks: 2, datagrams: 3 } };
    large_holds("removal votes, the victim has no seat", bounded(Setting::new(1, 3, 1, 1), 0, bound));
    if is_full() {
        holds("removal votes, R of 2 ticks", one_view(0, 0, 2));
        holds("removal votes, the victim has no seat, runs of any length", one_view(1, 3, 1));
    }
}

#[test]
//= docs/protocol.md#vw-26
#[ignore = "slow, so .ci/run runs it"]
fn a_deaf_member_knows_before_its_removal() {
    let mut model = one_view(0, 2, 1);
    model.setting.skips_deaf = true;
    breaks("removal votes, acks taken for lost", with(Flaw::DeafStaysDeaf, model.clone()), WARNED);
    large_holds("removal votes, no acks for the deaf", model);
}

#[test]
fn flaws_of_removal_votes_are_found() {
    for flaw in [Flaw::AckNotRecorded, Flaw::AckAfterGrant, Flaw::OneGrant] {
        breaks(&format!("removal votes, {flaw:?}"), with(flaw, one_view(0, 2, 1)), WARNED);
    }
    let slow = Setting::new(0, 2, 2, 1);
    breaks("removal votes, a clock too slow", Removal { setting: slow, ..one_view(0, 2, 1) }, WARNED);
}

#[test]
#[cfg(feature = "planted")]
#[ignore = "slow, so .ci/run runs it"]
fn faults_planted_in_the_machines_of_removal_votes_are_found() {
    use crate::planted::Planted;
    let faults: [&[Planted]; 3] =
        [&[Planted::AckNotWaitedFor], &[Planted::NoRemovalVotes], &[Planted::SuspectVotes]];
    for planted in faults {
        let mut model = one_view(0, 2, 1);
        model.setting.planted = planted;
        breaks(&format!("removal votes, {planted:?}"), model, WARNED);
    }
    let mut model = seat_passes(Bound { ticks: 1, datagrams: 1 });
    model.setting.planted = &[Planted::NewcomersVoteForRemoval];
    breaks("removal votes of newcomers", model, WARNED);
}

#[test]
//= docs/protocol.md#st-3
//= docs/protocol.md#st-4
#[ignore = "slow, so .ci/run runs it"]
fn a_member_in_an_older_view_knows_too() {
    let bound = if is_full() { Bound { ticks: 2, datagrams: 2 } } else { Bound { ticks: 1, datagrams: 1 } };
    large_holds("removal votes after a seat passed", seat_passes(bound));
    breaks("removal votes of new voters", with(Flaw::NewVoterGrants, seat_passes(bound)), WARNED);
    large_holds("removal votes two views on", three_views(bound));
}

#[test]
//= docs/protocol.md#st-3
#[ignore = "slow, so .ci/run runs it"]
fn an_expelled_member_knows_in_time() {
    large_holds("expelled", expulsion(0, 1));
    breaks("expelled, counts on", with(Flaw::ExpelledCounts, expulsion(0, 1)), IN_TIME);
    breaks("expelled, blind to heads", with(Flaw::BlindTally, expulsion(0, 1)), IN_TIME);
    if is_full() {
        holds("expelled one view later", expulsion(1, 1));
        holds("expelled, T of 2 ticks", expulsion(0, 2));
    }
}
