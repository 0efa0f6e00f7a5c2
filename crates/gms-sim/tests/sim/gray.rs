//! Tests that a follower drops *gray* hosts, which are heard over a link that is too poor for requests,
//! and what that costs. The days of the kind `followers` draw such faults at random.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use gms_core::protocol::message::DatagramBody;
use gms_core::trace::StepKind;
use gms_sim::{Look, Observer};

use crate::cluster::datagrams_in;
use crate::*;

/// A cluster at the default timing, with a follower on host 3. The invariants would take most of the time.
fn followed(members: usize) -> World {
    let mut world = World::new(scenario(members, 0, Vec::new()), Vec::new()).expect("a valid scenario");
    world.follow_list_on(3);
    world.pass(T * 3);
    world
}

/// Runs for `span` seconds, and returns the share of them in which `host` serves.
fn share_served(world: &mut World, host: Host, span: u32) -> f64 {
    let mut served = 0;
    for _ in 0..span * 10 {
        world.pass(millis(100));
        served += u32::from(world.serving_on(3).contains(&host));
    }
    f64::from(served) / f64::from(span * 10)
}

/// Returns a host that only the follower's polls reach, and the follower's successor in the ring.
fn polled_and_successor(world: &World) -> [Host; 2] {
    let view = world.view(3);
    let place = view.place(&world.id(3)).expect("it is a member");
    let after = view.members().iter().cycle().skip(place + 1).filter(|it| !view.is_voter(&it.member.id));
    let hosts =
        Vec::from_iter(after.take(10).map(|it| it.member.name[1..].parse().expect("names end in the host")));
    [hosts[9], hosts[0]]
}

#[test]
//= docs/protocol.md#fd-42
fn a_lossy_host_gets_no_requests() {
    for (inward, outward) in [(0.8, 0.8), (0.8, 0.0), (0.0, 0.8), (0.5, 0.5)] {
        let mut world = followed(5);
        world.inflict(Fault::HostLoss { host: 4, inward, outward });
        world.pass(seconds(20));
        let served = share_served(&mut world, 4, 60);
        assert!(served < 0.1, "{served} at {inward} in and {outward} out");
        world.inflict(Fault::Heal);
        world.pass(seconds(12));
        assert_eq!(share_served(&mut world, 4, 5), 1.0);
    }
}

#[test]
//= docs/protocol.md#fd-42
fn a_gray_host_that_rejoins_must_pass_tests_first() {
    let mut world = followed(5);
    world.inflict(Fault::HostLoss { host: 4, inward: 0.5, outward: 0.5 });
    world.pass(seconds(20));
    let before = world.id(4);
    world.inflict(Fault::Crash { host: 4 });
    world.wait(T * 2, |world| !world.view(3).contains(&before));
    world.inflict(restart(4));
    world.wait(T * 8, |world| world.view(3).len() == 5);
    assert_eq!(share_served(&mut world, 4, 5), 0.0);
    world.inflict(Fault::Heal);
    world.wait(seconds(12), |world| world.serving_on(3).contains(&4));
}

#[test]
fn a_deaf_host_is_found_without_mutual_heartbeats() {
    let mut world = followed(36);
    for host in polled_and_successor(&world) {
        world.inflict(Fault::HostLoss { host, inward: 1.0, outward: 0.0 });
        world.pass(seconds(5));
        assert_eq!(share_served(&mut world, host, 7), 0.0, "m{host}");
    }
}

#[test]
//= docs/protocol.md#fd-39
#[ignore = "slow, so .ci/run runs it"]
fn a_deaf_host_cannot_stay_in_by_its_own_polls() {
    let mut world = followed(36);
    let [host, _] = polled_and_successor(&world);
    world.follow_list_on(host);
    // Each turn meets the polls at another moment.
    for turn in 0..8 {
        world.pass(seconds(12) + millis(370) * turn);
        assert!(world.serving_on(3).contains(&host), "turn {turn}");
        world.inflict(Fault::HostLoss { host, inward: 1.0, outward: 0.0 });
        world.pass(seconds(5));
        assert_eq!(share_served(&mut world, host, 4), 0.0, "turn {turn}");
        world.inflict(Fault::Heal);
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_polling_host_that_never_heard_the_follower_stays_out() {
    let mut world = World::new(scenario(36, 0, Vec::new()), Vec::new()).expect("a valid scenario");
    world.pass(T);
    let [host, _] = polled_and_successor(&world);
    world.inflict(Fault::Cut { from: 3, to: host });
    world.follow_list_on(host);
    world.follow_list_on(3);
    world.pass(seconds(7));
    assert_eq!(share_served(&mut world, host, 20), 0.0);
    world.inflict(Fault::Heal);
    world.wait(seconds(12), |world| world.serving_on(3).contains(&host));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn members_that_all_poll_keep_each_other_amid_mild_loss() {
    let mut world = followed(36);
    (0..36).for_each(|host| world.follow_list_on(host));
    world.pass(T * 2);
    world.inflict(Fault::Loss { share: 0.1 });
    for _ in 0..300 {
        world.pass(millis(100));
        assert!((0..36).all(|host| world.serving_on(host).len() == 36));
    }
}

#[test]
fn a_gray_host_is_found_amid_mild_loss() {
    let mut world = followed(5);
    world.inflict(Fault::Loss { share: 0.1 });
    world.inflict(Fault::HostLoss { host: 4, inward: 0.5, outward: 0.5 });
    world.pass(seconds(40));
    let served = share_served(&mut world, 4, 200);
    assert!(served < 0.25, "{served}");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_host_with_twenty_percent_loss_serves() {
    let mut world = followed(5);
    world.inflict(Fault::HostLoss { host: 4, inward: 0.2, outward: 0.2 });
    let served = share_served(&mut world, 4, 5_000);
    println!("it serves {served} of the time");
    assert!(served >= 0.99, "{served}");
}

#[test]
fn a_slow_link_is_not_gray() {
    let mut world = followed(5);
    let link = Link { delay_min: millis(150), delay_mean: millis(220), ..Link::default() };
    world.inflict(Fault::Link { from: 3, to: 4, link: link.clone() });
    world.inflict(Fault::Link { from: 4, to: 3, link });
    assert_eq!(share_served(&mut world, 4, 200), 1.0);
}

#[test]
fn a_follower_with_a_lossy_link_blames_nobody() {
    let mut world = followed(9);
    world.inflict(Fault::HostLoss { host: 3, inward: 0.0, outward: 0.6 });
    for host in [0, 4, 8] {
        assert_eq!(share_served(&mut world, host, 30), 1.0, "m{host}");
    }
}

#[test]
fn a_sound_link_gets_no_tests() {
    let mut world = followed(10);
    // Ten members, nine peers each, twenty heartbeats.
    assert_eq!(datagrams_in(&mut world, seconds(20)), 10 * 9 * 20);
    world.inflict(Fault::HostLoss { host: 4, inward: 0.5, outward: 0.5 });
    world.pass(seconds(30));
    world.inflict(Fault::Heal);
    world.pass(seconds(30));
    assert_eq!(datagrams_in(&mut world, seconds(20)), 10 * 9 * 20);
}

/// Counts the heartbeat requests of the follower's member.
#[derive(Debug)]
struct Requests(Arc<AtomicUsize>);

impl Observer for Requests {
    fn name(&self) -> &'static str {
        "nothing: it counts requests"
    }

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        if let StepKind::SentDatagram { datagram, .. } = kind
            && matches!(datagram.body, DatagramBody::HeartbeatRequest { .. })
            && look.processes[by].host() == 3
        {
            self.0.fetch_add(1, Relaxed);
        }
        Ok(())
    }
}

#[test]
fn tests_stay_within_the_budget() {
    let count = Arc::<AtomicUsize>::default();
    let observer = Box::new(Requests(Arc::clone(&count)));
    let mut world = World::new(scenario(20, 0, Vec::new()), vec![observer]).expect("a valid scenario");
    world.follow_list_on(3);
    world.pass(T * 2);
    // Without a budget, each of the 19 links would get four tests a second.
    world.inflict(Fault::HostLoss { host: 3, inward: 0.0, outward: 0.6 });
    count.store(0, Relaxed);
    world.pass(seconds(30));
    let sent = count.load(Relaxed);
    assert!((100..=(20 / 2 + 8) * (30 + 8)).contains(&sent), "{sent}");
}
