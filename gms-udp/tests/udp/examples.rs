//! The examples do what they say, as real processes.

#![allow(clippy::disallowed_methods, reason = "the tests wait by the real clock")]

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Instant;

use gms_lab::{free_addr, send_signal};
use rustix::process::{Pid, Signal};

use crate::processes::{Example, LONG};

impl Example {
    fn signal(&self, place: usize, signal: Signal) {
        send_signal(Pid::from_child(&self.processes[place]), signal).unwrap();
    }
}

#[gms_lab::test]
#[ignore = "slow, so .ci/run runs it"]
fn a_scheduled_job_runs_once_each_time() {
    let members = addresses();
    let seeds = members.join(",");
    let mut jobs = Example::of("scheduled_job");
    members.iter().for_each(|bind| jobs.start(&[bind, &seeds, "1"]));
    // A run that the kill interrupts comes again, as the next attempt.
    let next = || {
        let (place, line) = jobs.wait("run");
        ([1, 3].map(|word| line.split(' ').nth(word).unwrap().parse::<u64>().unwrap()), place)
    };
    let mut runs = vec![next(), next()];
    let first = runs[1].1;
    jobs.signal(first, Signal::KILL);
    runs.extend((0..4).map(|_| next()));
    assert!(runs.array_windows().all(|[a, b]| a.0 < b.0), "a time came twice: {runs:?}");
    assert_ne!(runs[5].1, first);
}

#[gms_lab::test]
#[ignore = "slow, so .ci/run runs it"]
fn the_store_refuses_a_frozen_owner() {
    let members = addresses();
    let (store, seeds) = (free_addr(), members.join(","));
    let mut jobs = Example::of("fenced_store");
    jobs.start(&["store", &store]);
    members.iter().for_each(|bind| jobs.start(&["worker", &store, bind, &seeds]));
    // It stands still in the middle of its work.
    let (frozen, _) = jobs.wait("works");
    jobs.signal(frozen, Signal::STOP);
    assert_ne!(jobs.wait("stored, ").0, frozen);
    jobs.signal(frozen, Signal::CONT);
    assert_eq!(jobs.wait("refused, "), (frozen, "refused, and the turn is over".into()));
}

#[gms_lab::test]
#[ignore = "slow, so .ci/run runs it"]
async fn examples_hand_over_when_asked() {
    let [store, worker, scheduler] = addresses();
    let (mut fenced, mut scheduled) = (Example::of("fenced_store"), Example::of("scheduled_job"));
    fenced.start(&["store", &store]);
    fenced.start(&["worker", &store, &worker, &worker]);
    scheduled.start(&[&scheduler, &scheduler, "1"]);
    fenced.wait("works");
    scheduled.wait("run");
    for (cluster, name, seed) in [("fenced", "writer", worker), ("jobs", "report", scheduler)] {
        let transport = gms_udp::UdpTransport::bind(free_addr().as_str()).await.unwrap();
        let (gms, _events) = gms_core::Gms::builder(cluster).join([seed]).start(transport).await.unwrap();
        let options = gms_core::RoleOptions::new();
        let options = if name == "report" { options.schedule("@every 1s") } else { options };
        let mut role = gms.role_with(name, options).unwrap();
        let moved = async {
            let mut views = gms.watch_view();
            views
                .wait_for(|view| view.as_ref().is_some_and(|v| v.candidates(name).count() == 2))
                .await
                .unwrap();
            gms.move_role(name, gms.me().id).await.unwrap();
            role.next().await
        };
        assert!(matches!(tokio::time::timeout(LONG, moved).await, Ok(Some(_))), "{name} did not move");
    }
}

#[gms_lab::test]
fn shards_move_and_never_have_two_owners() {
    let members = addresses();
    let seeds = members.join(",");
    let folder = tempfile::tempdir().unwrap();
    let mut map = Example::of("shard_map");
    let start = |map: &mut Example, bind: &str| map.start(&[bind, &seeds, folder.path().to_str().unwrap()]);
    members.iter().for_each(|bind| start(&mut map, bind));
    let mut shares = [0; 4];
    until_shared(&map, &mut shares, [4, 4, 4, 0]);
    map.signal(2, Signal::KILL);
    shares[2] = 0;
    until_shared(&map, &mut shares, [6, 6, 0, 0]);
    start(&mut map, &members[2]);
    until_shared(&map, &mut shares, [4, 4, 0, 4]);
}

#[gms_lab::test]
fn a_router_drops_a_replica_that_stops() {
    let ([first, second, _], key) = (addresses(), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(key.path(), gms_udp::Key::generate().unwrap().as_bytes()).unwrap();
    let (mut routers, join) = (Example::of("router"), format!("any:{first}"));
    for (bind, line) in [(&first, "routes to 1"), (&second, "routes to 2")] {
        routers.start(&[key.path().to_str().unwrap(), bind, &join]);
        while routers.wait(line).0 != 0 {}
    }
    routers.signal(1, Signal::TERM);
    while routers.wait("routes to 1").0 != 0 {}
}

#[gms_lab::test]
fn a_web_application_serves_the_member_list() {
    let members = addresses();
    let seeds = members.join(",");
    let mut web = Example::of("member_list");
    members.iter().for_each(|bind| web.start(&["127.0.0.1:0", bind, &seeds]));
    let lines = members.each_ref().map(|_| web.wait("serves http://"));
    let site = |place| {
        let line = lines.iter().find_map(|(of, line)| (*of == place).then_some(line)).unwrap();
        line.trim_start_matches("serves http://").trim_end_matches("/members")
    };
    let with_all = until_list(site(0), |list| members.iter().all(|name| list.contains(name)));
    assert!(with_all.contains(site(2)), "{with_all}");
    web.signal(2, Signal::KILL);
    let rest = until_list(site(0), |list| !list.contains(&members[2]));
    assert!(rest.contains(&members[0]) && rest.contains(&members[1]), "{rest}");
    // A request that waits for the next list does not hold up the end.
    // A server may reset a request that it has not read yet. The response to a first request in the
    // same packet proves that it has.
    let mut waiting =
        BufReader::new(send(site(1), "HEAD /members HTTP/1.1\r\n\r\nGET /members?after=1000000"));
    (&mut waiting).lines().find(|line| line.as_ref().unwrap().is_empty()).unwrap().unwrap();
    web.signal(1, Signal::INT);
    let mut answer = String::new();
    waiting.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 503 "), "{answer}");
    assert!(web.processes[1].wait().unwrap().success());
}

/// Waits for one list after the other until one is as wanted.
fn until_list(site: &str, wanted: impl Fn(&str) -> bool) -> String {
    let deadline = Instant::now() + LONG;
    let mut path = "/members".to_owned();
    loop {
        assert!(Instant::now() < deadline, "the list never was as wanted");
        let mut answer = String::new();
        send(site, &format!("GET {path}")).read_to_string(&mut answer).unwrap();
        let Some((_, list)) = answer.split_once("{\"number\":") else { continue };
        if wanted(list) {
            return list.to_owned();
        }
        path = format!("/members?after={}", list.split(',').next().unwrap());
    }
}

fn send(site: &str, request: &str) -> TcpStream {
    let mut stream = TcpStream::connect(site).unwrap();
    stream.set_read_timeout(Some(LONG)).unwrap();
    stream
        .write_all(format!("{request} HTTP/1.1\r\nHost: {site}\r\nConnection: close\r\n\r\n").as_bytes())
        .unwrap();
    stream
}

/// Reads on until each process has this number of shards.
fn until_shared(map: &Example, shares: &mut [usize; 4], wanted: [usize; 4]) {
    while *shares != wanted {
        let (place, line) = map.wait("");
        assert!(!line.contains("two owners"), "{place}: {line}");
        shares[place] += usize::from(line.starts_with("begins with shard "));
        shares[place] -= usize::from(line.starts_with("has finished with shard "));
    }
}

fn addresses() -> [String; 3] {
    [free_addr(), free_addr(), free_addr()]
}
