//! Real members on hosts of their own: pulled cables, cuts in one direction, splits.
//!
//! They need Linux, root, `ip` and `nft`, so they run only with `--ignored`.

#![expect(clippy::disallowed_methods, reason = "the tests wait by the real clock")]

// Its `#[test]` repeats a test that failed while the machine stalled.
#[macro_use]
extern crate gms_lab;

mod addresses;
mod cluster;
mod firewalls;
mod floating_ip;
mod jobs;
mod networks;

use std::collections::BTreeSet;
use std::process::Child;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cluster::Cluster;
use gms_lab::Lab;

/// Member timeout where nothing is compared to the millisecond.
const T: &str = "1s";
/// Long enough for a wrong removal to show: several times what a right one takes with [`T`].
const LONG: Duration = Duration::from_secs(10);

//= docs/protocol.md#fd-22
#[test]
#[ignore = "needs root, ip and nft"]
fn a_host_whose_cable_is_pulled_is_removed_by_all_others_and_says_that_it_is_isolated() {
    let _turn = turn();
    let mut cluster = Cluster::start(5, T);
    let mark = cluster.mark();
    cluster.lab.pull_cable(4).expect("the network changes");
    let lost = cluster.names([4]);
    cluster.until_removed(mark, &[1, 2, 3, 5], &lost);
    cluster.until_event(mark, 4, "isolated");
    cluster.lab.plug_cable(4).expect("the network changes");
    cluster.until_whole();
    cluster.assert_removed_at_most(mark, &lost);
}

#[test]
#[ignore = "needs root, ip and nft"]
fn a_joiner_without_udp_names_port_and_channel() {
    let _turn = turn();
    let mut cluster = Cluster::start(3, T);
    let block = |from| gms_lab::Filter { from, to: 3, packets: gms_lab::Packets::Udp, percent: 100 };
    cluster.lab.set_filters(&[block(1), block(2)]).expect("the network changes");
    cluster.restart(&[3]);
    let names_it = |advice: &str| advice.contains("not over UDP: open port 7790 for UDP");
    cluster.until("h3 names the port", |all| {
        all.iter().any(|it| it.value["advice"].as_str().is_some_and(names_it))
    });
}

//= docs/protocol.md#fd-27
#[test]
#[ignore = "needs root, ip and nft"]
fn a_member_that_hears_nothing_never_gets_a_healthy_one_removed() {
    let _turn = turn();
    let mut cluster = Cluster::start(5, T);
    let mark = cluster.mark();
    cluster.lab.cut_one_way(&[1, 2, 4, 5], &[3]).expect("the network changes");
    cluster.until_event(mark, 3, "isolated");
    cluster.observe(LONG);
    cluster.lab.heal().expect("the network changes");
    cluster.until_whole();
    cluster.assert_removed_at_most(mark, &cluster.names([3]));
}

//= docs/protocol.md#vw-20
#[test]
#[ignore = "needs root, ip and nft"]
fn a_member_that_nobody_hears_is_removed_and_nobody_else_is() {
    let _turn = turn();
    let mut cluster = Cluster::start(5, T);
    let mark = cluster.mark();
    cluster.lab.cut_one_way(&[3], &[1, 2, 4, 5]).expect("the network changes");
    let mute = cluster.names([3]);
    cluster.until_removed(mark, &[1, 2, 4, 5], &mute);
    cluster.until_event(mark, 3, "isolated");
    cluster.lab.heal().expect("the network changes");
    cluster.until_whole();
    cluster.assert_removed_at_most(mark, &mute);
}

//= docs/protocol.md#st-3
#[test]
#[ignore = "needs root, ip and nft"]
fn in_a_split_the_smaller_side_is_isolated_before_the_larger_decides_and_rejoins_after_healing() {
    let _turn = turn();
    // T of 2 s leaves R - T = 0.5 s between the two moments that are compared.
    let mut cluster = Cluster::start(5, "2s");
    let order = cluster.order(1);
    // The coordinator on the smaller side is the harder case.
    let (small, large) = order.split_at(2);
    let mark = cluster.mark();
    cluster.lab.cut(small, large).expect("the network changes");
    let gone = cluster.names(small.iter().copied());
    let isolated: Vec<String> =
        small.iter().map(|host| cluster.until_event(mark, *host, "isolated")).collect();
    cluster.until_removed(mark, large, &gone);

    let went_on = cluster
        .since(mark)
        .iter()
        .filter(|r| large.contains(&r.host) && !r.names("crashed").is_empty())
        .map(|r| r.at().to_owned())
        .min()
        .expect("a view without the smaller side was just seen");
    for at in &isolated {
        assert!(at.as_str() < went_on.as_str(), "isolated at {at}, but the others went on at {went_on}");
    }
    let decided_alone =
        cluster.since(mark).iter().find(|r| small.contains(&r.host) && r.event == "view_installed");
    assert!(decided_alone.is_none(), "the smaller side installed a view of its own: {decided_alone:?}");

    cluster.lab.heal().expect("the network changes");
    for host in small {
        cluster.until_event(mark, *host, "excluded");
        cluster.until_event(mark, *host, "rejoined");
    }
    cluster.until_whole();
    cluster.assert_removed_at_most(mark, &gone);
}

//= docs/protocol.md#fd-20
#[test]
#[ignore = "needs root, ip and nft"]
fn one_broken_link_between_neighbours_removes_nobody() {
    let _turn = turn();
    let mut cluster = Cluster::start(5, T);
    let order = cluster.order(1);
    // Neither end is coordinator, so that the accusation goes to a third.
    let (watcher, watched) = (order[2], order[3]);
    let mark = cluster.mark();
    cluster.lab.cut(&[watcher], &[watched]).expect("the network changes");
    let name = format!("h{watched}");
    cluster.until("the accusation is answered by a final check that the member passes", |history| {
        history[mark..].iter().any(|r| r.event == "final_check_passed" && r.value["member"] == name.as_str())
    });
    cluster.observe(LONG);
    cluster.assert_removed_at_most(mark, &BTreeSet::new());
    cluster.lab.heal().expect("the network changes");
    cluster.observe(Duration::from_secs(2));
    cluster.assert_removed_at_most(mark, &BTreeSet::new());
    cluster.until_whole();
}

//= docs/protocol.md#st-7
#[test]
#[ignore = "needs root, ip and nft"]
fn restarts_during_a_partition_never_let_two_clusters_act() {
    let _turn = turn();
    // T of 2 s leaves R - T = 0.5 s between the old cluster's last lease and the new one's first.
    let mut cluster = Cluster::start(5, "2s");
    for (side, restarted) in [([1, 2], &[2, 3, 4][..]), ([3, 4], &[3, 1, 2]), ([5, 1], &[1, 2, 3, 4, 5])] {
        let others: Vec<usize> = (1..=5).filter(|host| !side.contains(host)).collect();
        cluster.lab.cut(&side, &others).expect("the network changes");
        cluster.restart(restarted);
        cluster.observe(Duration::from_secs(5));
        cluster.lab.heal().expect("the network changes");
        cluster.until_whole();
        cluster.until_all_act();
        cluster.assert_one_side_acts();
    }
}

//= docs/protocol.md#st-5
#[test]
#[ignore = "needs root, ip and nft"]
fn hosts_whose_network_comes_up_after_their_processes_form_a_cluster() {
    let _turn = turn();
    let mut cluster = Cluster::start(3, T);
    for host in 1..=3 {
        cluster.lab.pull_cable(host).expect("the network changes");
    }
    cluster.restart(&[1, 2, 3]);
    cluster.observe(Duration::from_secs(4));
    for host in 1..=3 {
        cluster.lab.plug_cable(host).expect("the network changes");
    }
    cluster.until_whole();
    cluster.until_all_act();
    cluster.assert_one_side_acts();
}

/// The right to use the machine's network, one test at a time.
fn turn() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    // A failed test leaves nothing half done that the next could trip over. The look for obstacles makes a namespace
    // too, so it takes its turn like everything else.
    let turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    assert_eq!(Lab::obstacle(), None, "the test can't run here");
    turn
}

/// A process that does not outlive its test.
struct Guard(Child);

impl Drop for Guard {
    fn drop(&mut self) {
        // Fails only for a process that has ended already.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}
