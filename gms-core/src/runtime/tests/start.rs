//! What a member refuses to start with, and what it says for itself when it started.

use std::assert_matches;

use super::cluster::last_event;
use super::*;
use crate::EventStream;
use crate::config::Config;
use crate::engine::Setup;
use crate::event::SeedAnswer;
use crate::runtime::address::resolve::{LocalAddresses, Resolver};
use crate::runtime::driver::Driver;
use crate::runtime::{Builder, JoinError, StartError};
use crate::trace::{TraceSink, TraceStep, Tracer};
use crate::transport::{Outgoing, Transport};

async fn refused(builder: Builder) -> String {
    let network = MemoryNetwork::new();
    builder.start(network.bind(addr(0))).await.map(drop).expect_err("it is refused").to_string()
}

#[gms_lab::test]
async fn a_malformed_seed_is_named() {
    let error = refused(Gms::builder("c").join(["10.0.0.1:7790", "10.0.0.2:x"])).await;
    assert!(error.starts_with("seed \"10.0.0.2:x\" has no valid port"), "{error}");
    let error = refused(Gms::builder("c").join((0..10).map(|n| format!("s{n}")))).await;
    assert!(error.starts_with("10 seeds are too many"), "{error}");
    let error = refused(Gms::builder("c").seat("0.0.0.0:1")).await;
    let by_address = refused(Gms::builder("c").seat_addr(([0, 0, 0, 0], 1).into())).await;
    assert_eq!(by_address, error);
    assert!(error.starts_with("seed \"0.0.0.0:1\" is an address that nobody can send to"), "{error}");
}

#[gms_lab::test]
async fn settings_out_of_bounds_are_named() {
    let error = refused(Gms::builder("")).await;
    assert!(error.starts_with("cluster name"), "{error}");
    let error = refused(Gms::builder("c").member_timeout(Duration::from_millis(1))).await;
    assert!(error.starts_with("member-timeout is 1ms"), "{error}");
    let error = refused(Gms::builder("c").name("")).await;
    assert!(error.starts_with("member \"\": name must have 1 to 64 bytes"), "{error}");
}

#[gms_lab::test]
async fn a_refused_start_closes_the_transport() {
    let network = MemoryNetwork::new();
    let result = Gms::builder("").start(network.bind(addr(0))).await;
    assert_matches!(result, Err(StartError::Config(_)));
    assert!(!network.is_bound(addr(0)));
}

/// The application's runtime may have no timers and one thread that it blocks.
#[test]
fn a_member_runs_beside_any_runtime() {
    let bare = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let network = MemoryNetwork::new();
    let (gms, events) = bare.block_on(Gms::builder("c").name("m0").start(network.bind(addr(0)))).unwrap();
    assert_eq!(gms.me().name, "m0");
    assert_eq!(gms.me().endpoint.addr, addr(0));
    gms.abort();
    assert_eq!(bare.block_on(gms.stopped()), StopReason::Aborted);
    assert!(!network.is_bound(addr(0)));
    assert_eq!(bare.block_on(last_event(events)), Some(Event::Stopped { reason: StopReason::Aborted }));
    assert!(!gms.lease().is_valid());
    assert_eq!(gms.view(), None);
}

struct Bomb;

impl TraceSink for Bomb {
    fn record(&mut self, step: TraceStep<'_>) {
        panic!("a bug that the test planted, at {:?}", step.at);
    }
}

#[gms_lab::test]
async fn a_loop_that_dies_leaves_nobody_waiting() {
    let network = MemoryNetwork::new();
    let stranger = network.bind(addr(1));
    let started = Gms::builder("c").name("m0").trace(Box::new(Bomb)).start(network.bind(addr(0))).await;
    let (gms, events) = started.expect("it starts");
    let header = Header { sender: id(1).short(), recipient: id(0).short(), ..Header::default() };
    let body = DatagramBody::NotAMember { view: ViewId(1) };
    let bytes = encoded_datagram(&Datagram { header, body });
    stranger.send(&mut vec![Outgoing { to: addr(0), bytes: bytes.into() }]).await.expect("it is open");
    assert_eq!(timeout(LONG, gms.stopped()).await, Ok(StopReason::Aborted));
    assert_matches!(gms.joined().await, Err(JoinError::Stopped(StopReason::Aborted)));
    assert_eq!(gms.status().await, Err(CommandError::Stopped));
    soon(last_event(events)).await;
    let closed = async {
        while network.is_bound(addr(0)) {
            tokio::task::yield_now().await;
        }
    };
    timeout(LONG, closed).await.expect("the transport is closed");
}

#[gms_lab::test]
//= docs/protocol.md#st-10
async fn an_early_founding_knows_the_time() {
    let mut config = Config::new("c");
    config.allows_few_voters = true;
    config.seeds = SeedList::new([SeedName::parse("host").unwrap()]).unwrap();
    let mut resolver = Resolver::new(LocalAddresses::at(addr(0)), Arc::new(|_, _| Ok(vec![addr(0)])));
    // The name resolves before the loop's first turn, as it may on a busy host.
    resolver.follow(config.seeds.names()).unwrap();
    resolver.wait().await;
    let setup = Setup::new(config, Endpoint::single(addr(0)));
    let transport = Arc::new(MemoryNetwork::new().bind(addr(0)));
    let before = clock::unix_us();
    let (driver, gms, _events) = Driver::new(setup, transport, resolver, None, 8, Tracer::default()).unwrap();
    let token = tokio::select! {
        () = driver.run(false) => panic!("the member stopped"),
        view = timeout(LONG, gms.joined()) => view.unwrap().unwrap().token(),
    };
    assert!(token.0 >= before, "{token} is below the clock's {before}");
}

/// Returns the advice for the next event `Waiting` in which seed 1 has answered.
async fn next_advice(gms: &Gms, events: &mut EventStream) -> String {
    loop {
        if let Event::Waiting { search, refusal } = events.next().await.expect("the member runs")
            && search.answers()[1].1 == SeedAnswer::NotInCluster
        {
            return gms.why_outside(&search, refusal.as_ref()).expect("it is no replica").1;
        }
    }
}

#[gms_lab::test]
async fn a_waiting_member_renews_its_advice() {
    let network = MemoryNetwork::new();
    let member = |n, seeds| {
        let setup = Setup::new(Config { seeds, ..Config::new("c") }, Endpoint::single(addr(n)));
        let resolver = Resolver::new(LocalAddresses::at(addr(n)), Arc::new(|_, _| Ok(Vec::new())));
        Driver::new(setup, Arc::new(network.bind(addr(n))), resolver, None, 8, Tracer::default()).unwrap()
    };
    let (driver, gms, mut events) = member(0, seeds_of(5));
    let mut advice_beside = async |seeds| {
        let (peer, _handle, _) = member(1, seeds);
        tokio::select! {
            () = peer.run(false) => panic!("the peer stopped"),
            advice = timeout(LONG, next_advice(&gms, &mut events)) => advice.expect("new advice"),
        }
    };
    let story = async {
        assert!(advice_beside(seeds_of(5)).await.contains("a first start needs all"));
        while network.is_bound(addr(1)) {
            tokio::task::yield_now().await;
        }
        // The peer restarts from a disk that remembers the list, and gives the same answer.
        let advice = advice_beside(seeds_of(5).decided_by(Token(1))).await;
        assert!(!advice.contains("first start"), "{advice}");
    };
    tokio::select! {
        () = driver.run(false) => panic!("the member stopped"),
        () = story => {}
    }
}
