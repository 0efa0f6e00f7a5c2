//! Replicas: their settings, their start, their files and what they tell their user.

use std::fs;
use std::path::PathBuf;

use super::*;
use crate::event::Reunion;
use crate::replicas::Wait;
use crate::runtime::state_dir::StateDir;
use crate::seeds::BootstrapError;
use crate::{Builder, EventStream, MemberChange, Reunite};

fn replica(n: u8, hosts: &[u8]) -> Builder {
    let hosts = hosts.iter().map(|host| format!("any:{}", addr(*host)));
    Gms::builder("test").name(format!("m{n}")).member_timeout(Duration::from_secs(1)).join(hosts)
}

async fn start(network: &MemoryNetwork, n: u8, builder: Builder) -> Gms {
    builder.start(network.bind(addr(n))).await.unwrap().0
}

async fn until_voters(gms: &Gms, names: &[&str]) {
    let has_them = |view: &View| {
        view.seats() == names.len()
            && view.voters_by_seat().all(|it| it.is_some_and(|it| names.contains(&&*it.name)))
    };
    soon(gms.watch_view().wait_for(|view| view.as_deref().is_some_and(has_them))).await.unwrap();
}

struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Self {
        Self(std::env::temp_dir().join(format!("gms-{name}-{}", clock::unix_us())))
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

#[test]
fn wrong_settings_of_replicas_are_named() {
    let join = |entries: &[&str]| Gms::builder("c").join(entries.iter().copied());
    for (builder, expected) in [
        (join(&["any:a"]).voters(2), "--voters is 2"),
        (join(&["any:a"]).voters(9), "--voters is 9"),
        (join(&["any:7790"]).voters(3), "--voters is only for replicas"),
        (join(&[]).voters(0), "can't be a seed"),
        (join(&["a"]).seat("a").voters(0), "can't be a seed"),
        (join(&[]).trust_dns(Duration::ZERO), "--trust-dns is only for replicas"),
        (join(&["any:a"]).trust_dns(Duration::MAX), "not between 0s and 3600s"),
        (join(&["any:a"]).seat("a"), "leave --seat out"),
        (join(&["a"]).reunite(Reunite::Never), "--reunite is only for replicas"),
        (join(&[]).members_only(true), "--members-only is only for replicas"),
        (join(&["any:a"]).members_only(true).durable_schedules(true), "--durable-schedules does not go"),
        (Gms::builder("c".repeat(50)).join(["any:a"]).members_only(true), "at most 49 bytes"),
        (Gms::builder(crate::replicas::members_only_name("c")), "leave that out"),
        (join(&["any:"]), "names no host"),
        (join(&["a", "any:b"]), "follows a fixed seed"),
        (join(&["00000000000000ab.invalid:1"]), "a replica's vote"),
    ] {
        let error = builder.check().unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[gms_lab::test]
//= docs/protocol.md#rp-10
async fn a_replica_waits_for_its_bootstrap() {
    let network = MemoryNetwork::new();
    let gms = start(&network, 0, replica(0, &[0, 9])).await;
    let impatient = start(&network, 1, replica(1, &[8]).join_timeout(Duration::from_secs(1))).await;
    let error = soon(impatient.joined()).await.unwrap_err().to_string();
    assert!(error.contains("no working cluster at any:10.0.0.9:7790") && !error.contains("seed"), "{error}");
    assert_eq!(impatient.bootstrap().await, Err(BootstrapError::Stopped));
    assert_eq!(gms.replica_report().unwrap().waits_for, Some(Wait::NoCluster));

    assert_eq!(soon(gms.bootstrap_without(&[])).await, Err(BootstrapError::Silent(vec![addr(9)])));
    let first = soon(gms.bootstrap()).await.unwrap();
    assert_eq!((first.is_new, first.silent), (true, vec![addr(9)]));
    assert!(!soon(gms.bootstrap()).await.unwrap().is_new);
    assert_eq!(gms.replica_report().unwrap().waits_for, None);

    let seed = start(&network, 2, Gms::builder("test")).await;
    assert_eq!(seed.bootstrap().await, Err(BootstrapError::FixedSeeds));
    assert_eq!(seed.replica_report(), None);
}

#[gms_lab::test]
//= docs/protocol.md#rp-8
async fn a_vote_moves_while_jobs_still_stop() {
    let network = MemoryNetwork::new();
    let trusting = |n| replica(n, &[0]).voters(1).trust_dns(Duration::ZERO);
    let (leaver, heir) = (start(&network, 0, trusting(0)).await, start(&network, 1, trusting(1)).await);
    let mut role = leaver.role("job").unwrap();
    let turn = soon(role.next()).await.unwrap();
    until_voters(&heir, &["m0"]).await;
    let finishes = async move {
        // A member that only drains would keep its vote for twelve timeouts.
        timeout(Duration::from_secs(6), until_voters(&heir, &["m1"])).await.unwrap();
        assert!(turn.is_valid());
        drop(turn);
        heir
    };
    assert_eq!(tokio::join!(leaver.shut_down(LONG), finishes).0, StopReason::Left);
}

#[gms_lab::test]
async fn a_cancelled_shutdown_only_drains() {
    use crate::followers::serving::Service;
    let network = MemoryNetwork::new();
    let gms = start(&network, 0, replica(0, &[0]).voters(1).trust_dns(Duration::ZERO)).await;
    let mut role = gms.role("job").unwrap();
    let turn = soon(role.next()).await.unwrap();
    let service = |view: &View| Service::of(view.coordinator(), &[]);
    tokio::select! {
        reason = gms.shut_down(LONG) => panic!("it did not wait for its job: {reason}"),
        () = until(&gms, |view| service(view) == Service::Leaving) => {}
    }
    until(&gms, |view| service(view) == Service::Draining).await;
    assert!(turn.is_valid());
}

#[gms_lab::test]
//= docs/protocol.md#rp-1
async fn a_seat_lasts_as_long_as_its_list() {
    let (network, dir) = (MemoryNetwork::new(), Folder::new("seat"));
    let one = start(&network, 0, replica(0, &[0])).await;
    let two = start(&network, 1, replica(1, &[0]).state_dir(&dir.0)).await;
    let three = start(&network, 2, replica(2, &[0])).await;
    soon(one.bootstrap()).await.unwrap();
    until_voters(&two, &["m0", "m1", "m2"]).await;
    let seat = two.me().seat.clone().unwrap();
    two.abort();
    two.stopped().await;

    // Only its stored addresses lead to the cluster now.
    let (two, mut events) = replica(1, &[9]).state_dir(&dir.0).start(network.bind(addr(5))).await.unwrap();
    until_voters(&two, &["m0", "m1", "m2"]).await;
    assert_eq!(two.me().seat.as_ref(), Some(&seat));
    one.abort();
    three.abort();
    let lost = loop {
        if let Event::QuorumLost(report) = soon(events.next()).await.unwrap() {
            break report.unreachable;
        }
    };
    assert!(lost.len() == 2 && !lost.iter().any(SeedName::is_personal), "{lost:?}");
    two.abort();
    two.stopped().await;

    let error = Gms::builder("test").state_dir(&dir.0).stored_seeds().unwrap_err().to_string();
    assert!(error.contains("it belongs to a replica"), "{error}");
    let seat_or =
        |new| StateDir::open(&dir.0, "test", true).unwrap().seat_or(SeedName::personal(new)).unwrap();
    assert_eq!(seat_or(1), seat);
    for damaged in [&b""[..], b"\xff\0\0", b"host:1", SeedName::nobody().as_str().as_bytes()] {
        fs::write(dir.0.join("seat"), damaged).unwrap();
        assert_eq!([seat_or(2), seat_or(3)], [2, 2].map(SeedName::personal));
    }
    fs::remove_file(dir.0.join("seeds")).unwrap();
    assert_eq!(seat_or(4), SeedName::personal(4));
}

/// Waits until the member's list is current, and has this size.
async fn until_listed(gms: &Gms, size: usize) {
    let mut changes = gms.watch_members();
    while gms.current_view().is_none_or(|view| view.len() != size) {
        // The first lease changes no list.
        let _ = timeout(Duration::from_millis(50), changes.next()).await;
    }
}

async fn reunion(events: &mut EventStream) -> Reunion {
    loop {
        if let Event::Reunited(reunion) = events.next().await.unwrap() {
            return reunion;
        }
    }
}

#[gms_lab::test]
async fn a_false_bootstrap_ends_in_one_cluster() {
    let network = MemoryNetwork::new();
    network.isolate(&[addr(0)]);
    let (mut sides, mut turns) = (Vec::new(), Vec::new());
    for n in [0, 1] {
        let gms = start(&network, n, replica(n, &[0, 1]).voters(1)).await;
        assert!(soon(gms.bootstrap_without(&[addr(1 - n)])).await.unwrap().is_new);
        sides.push((gms.events(), gms));
    }
    for (_, gms) in &sides {
        turns.push(soon(gms.lock("job")).await.unwrap());
    }
    let [older, younger] = [0, 1].map(|n| sides[n].1.view().unwrap().cluster());
    let largest = turns[1].token();
    network.heal();
    for turn in turns {
        soon(turn.ended()).await;
    }
    for (events, gms) in &mut sides {
        let reunion = soon(reunion(events)).await;
        assert_eq!((reunion.cluster, reunion.former), (older, younger));
        assert!(gms.reunion_metrics().to_string().contains("\ngms_reunions_total 1\n"));
        assert!(soon(gms.lock("job")).await.unwrap().token() > largest);
    }
}

#[gms_lab::test]
async fn members_only_starts_and_heals_by_itself() {
    let (network, mut all) = (MemoryNetwork::new(), Vec::new());
    for n in 0..5 {
        all.push(start(&network, n, replica(n, &[0, 1, 2, 3, 4]).voters(1).members_only(true)).await);
    }
    for gms in &all {
        soon(until_listed(gms, 5)).await;
    }
    let voter = all[0].view().unwrap().coordinator().endpoint.addr;
    let other = all.iter().find(|gms| gms.me().endpoint.addr != voter).unwrap();
    network.isolate(&[voter]);
    soon(until_listed(other, 4)).await;
    // The loop publishes a list before the events that go with it.
    other.status().await.unwrap();

    let (mut events, mut changes) = (other.events(), other.watch_members().keep_last());
    network.heal();
    let follows_list = async {
        let mut names = std::collections::BTreeSet::new();
        while names.len() < 5 {
            match changes.next().await.unwrap() {
                MemberChange::Added(member) => drop(names.insert(member.name.clone())),
                MemberChange::Removed(member) => drop(names.remove(&member.name)),
                MemberChange::Current => panic!("the follower has lost members: {names:?}"),
                _ => {}
            }
        }
    };
    soon(follows_list).await;
    let first = loop {
        if let Event::Rejoined { view } = soon(events.next()).await.unwrap() {
            break view;
        }
    };
    assert_eq!(first.len(), 5, "readers of events lose nobody either");
}

#[gms_lab::test]
async fn members_only_promises_nothing_and_stores_only_drains() {
    let (network, dir) = (MemoryNetwork::new(), Folder::new("members-only"));
    let gms = start(&network, 0, replica(0, &[0]).members_only(true).state_dir(&dir.0)).await;
    soon(until_listed(&gms, 1)).await;
    assert_eq!((gms.state(), gms.cluster_name()), (State::Member, "test"));
    assert!(!gms.status().await.unwrap().is_stale() && !gms.lease().is_valid());
    for error in [
        gms.role("a").unwrap_err().to_string(),
        gms.shards("a", 2).unwrap_err().to_string(),
        soon(gms.lock("a")).await.unwrap_err().to_string(),
        gms.try_lock("a").await.unwrap_err().to_string(),
        gms.claim(ClaimRequest::role("a")).await.unwrap_err().to_string(),
        gms.move_role("a", gms.me().id).await.unwrap_err().to_string(),
        gms.forget_role("a").await.unwrap_err().to_string(),
        gms.bootstrap().await.unwrap_err().to_string(),
        gms.step_seeds(&seeds_of(1), &[]).await.unwrap_err().to_string(),
    ] {
        assert!(error.contains("--members-only"), "{error}");
    }
    assert_eq!(soon(gms.shut_down(LONG)).await, StopReason::Left);
    assert!(dir.0.join("drains.gms").exists());
    assert_eq!(fs::read_dir(&dir.0).unwrap().count(), 1);
}
