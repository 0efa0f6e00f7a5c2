//! Tests the stop of a whole cluster, in which the last members have no majority to let them go.
//!
//! T is the member timeout. The first three hosts vote.

use crate::cluster::{T, formed};
use crate::*;

//= docs/protocol.md#vw-14
#[test]
fn a_voter_awaits_a_slowly_decided_drain() {
    let mut world = formed(0, 2, 2);
    world.inflict(Fault::Client { host: 0, takes: Takes::Role, hold: Some(T * 100) });
    let owns = |world: &World| world.view(0).roles_of(world.id(0)).next().is_some();
    world.wait(T * 5, owns);
    world.inflict(Fault::Links { link: delayed(T / 10) });
    world.inflict(Fault::ShutDown { host: 1 });
    let sees_drain = |world: &World, of| {
        world.on(1).view().and_then(|view| view.member(&world.id(of))).is_some_and(|it| it.drains)
    };
    world.wait(T * 2, |world| sees_drain(world, 1));
    // The owner asks in time, but the view that says so takes three more trips.
    world.pass(T / 5);
    world.inflict(Fault::ShutDown { host: 0 });
    world.wait(T, |world| sees_drain(world, 0));
    world.wait(T * 5, |world| world.up().next().is_none());
}
