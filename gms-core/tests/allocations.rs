//! A heartbeat received and a heartbeat sent take no memory of the heap, once a member has heard of everybody.
//! And a lock or an operator's command does next to no work for the idle jobs beside it.

use std::net::SocketAddr;
use std::time::Duration;

use allocation_counter::{AllocationInfo, measure};
use gms_core::config::Config;
use gms_core::engine::roles::{ClaimCall, ClaimRelease};
use gms_core::engine::{Engine, Input, Node, Output, Past, Setup, Update};
use gms_core::member::{ClusterId, Endpoint, Member, MemberId};
use gms_core::protocol::message::{
    Ack, Answers, Datagram, DatagramBody, Frame, FrameBody, Header, Installation,
};
use gms_core::roles::{ClaimId, ClaimRequest, Order};
use gms_core::seeds::{SeedList, SeedName};
use gms_core::transport::ReplyHandle;
use gms_core::view::{Founding, View};
use gms_core::{RoleOptions, Timestamp};

/// Rounds after which the memory of send times and of outputs has its final size.
const ROUNDS_TO_WARM_UP: u64 = 60;
/// Rounds measured: four times T and more, so that watching and sweeping come by too.
const ROUNDS: u64 = 40;

fn address(n: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, u8::try_from(n).expect("few members")], 7790))
}

fn member(n: usize) -> Member {
    let mut bytes = [0; 16];
    let spread = (n as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    bytes[..8].copy_from_slice(&spread.to_be_bytes());
    let mut member = Member::new(MemberId::from_bytes(bytes), format!("m{n}"), Endpoint::single(address(n)));
    member.seat = (n <= SEEDS).then(|| seed(n));
    member
}

fn seed(n: usize) -> SeedName {
    SeedName::of_address(address(n)).expect("a usable address")
}

/// One node in a view of others, which are played: each answers every round of its heartbeats with one of its own.
struct Stage {
    node: Node,
    view: View,
    now: Timestamp,
    /// Numbers of the newest heartbeats that it sent, by member.
    sent: Vec<u64>,
}

/// The member that is the node; another is the coordinator.
const ME: usize = 2;
/// The first members are seeds.
const SEEDS: usize = 3;

impl Stage {
    fn new(members: usize) -> Self {
        let timing = Config::new("test").timing.resolve().expect("the defaults are valid");
        let seeds = SeedList::new((1..=SEEDS).map(seed)).expect("few seeds");
        let founding = Founding {
            cluster: ClusterId::from_bytes([9; 16]),
            cluster_name: "test".into(),
            timing,
            epoch: 1,
            seeds: seeds.clone(),
            founder: member(1).id,
        };
        let view = View::founding(founding, (1..=members).map(member).collect()).expect("distinct members");
        let now = Timestamp::from_millis(1_000);
        let config = Config { seeds, ..Config::new("test") };
        let node = Node::new(config, member(ME), Past::default(), 1, now).expect("a valid configuration");
        let mut stage = Self { node, view, now, sent: vec![0; members + 1] };
        let startup_grace = stage.view.timing().removal_silence();
        let body =
            FrameBody::Install(Installation::Whole { view: Box::new(stage.view.clone()), startup_grace });
        let frame = Frame { header: stage.header(1, 1), body };
        let input = Input::Frame { from: address(1), reply: ReplyHandle(1), received_at: now, frame };
        stage.node.step(now, input);
        stage.drain();
        stage
    }

    fn header(&self, from: usize, number: u64) -> Header {
        let acked = self.sent[from];
        Header {
            cluster: self.view.cluster().tag(),
            sender: member(from).id.short(),
            recipient: member(ME).id.short(),
            view: self.view.id(),
            number,
            ack: (acked > 0).then_some(Ack { number: acked, age_us: 100 }),
            ..Header::default()
        }
    }

    /// Takes all outputs, and returns how many heartbeats are among them.
    fn drain(&mut self) -> usize {
        let mut heartbeats = 0;
        while let Some(output) = self.node.next_output() {
            let Output::Send { to, datagram } = output else { continue };
            let SocketAddr::V4(to) = to else { panic!("{to} is nobody's") };
            let newest = &mut self.sent[usize::from(to.ip().octets()[3])];
            *newest = datagram.header.number.max(*newest);
            heartbeats += usize::from(matches!(datagram.body, DatagramBody::Heartbeat { .. }));
        }
        heartbeats
    }

    /// Lets the node send its heartbeats, and returns how many and what that took.
    fn send(&mut self) -> (usize, AllocationInfo) {
        let mut sent = 0;
        let took = measure(|| {
            while let Some((at, _)) = self.node.poll_timeout().filter(|_| sent == 0) {
                self.now = self.now.max(at);
                self.node.step(self.now, Input::Timeout);
                sent += self.drain();
            }
        });
        (sent, took)
    }

    /// Lets the node receive everybody's heartbeat number `number`, and returns what that took.
    fn receive(&mut self, number: u64) -> AllocationInfo {
        let others = (1..self.sent.len()).filter(|n| *n != ME);
        let arrivals: Vec<(SocketAddr, Datagram)> = others
            .map(|n| {
                let body = DatagramBody::Heartbeat { answers: Answers::Nothing };
                (address(n), Datagram { header: self.header(n, number), body })
            })
            .collect();
        measure(|| {
            for (from, datagram) in arrivals {
                self.now = self.now + Duration::from_micros(10);
                let input = Input::Datagram { from, received_at: self.now, datagram };
                self.node.step(self.now, input);
                self.drain();
            }
        })
    }
}

#[test]
fn a_heartbeat_takes_no_memory() {
    for members in [3, 10, 128] {
        let mut stage = Stage::new(members);
        for round in 1..=ROUNDS_TO_WARM_UP + ROUNDS {
            let (sent, sending) = stage.send();
            let receiving = stage.receive(round);
            if round <= ROUNDS_TO_WARM_UP {
                continue;
            }
            assert_eq!(sent, members - 1, "in a view of {members}");
            assert_eq!(sending.count_total, 0, "sending to {} in round {round}: {sending:?}", members - 1);
            assert_eq!(receiving.count_total, 0, "from {} in round {round}: {receiving:?}", members - 1);
        }
        let lease = stage.node.lease().expect("they hear each other all the time");
        assert!(lease.until > stage.now && lease.number == 1);
        assert_eq!(stage.node.view().map(|view| view.len()), Some(members));
    }
}

/// A cluster of one member, whose own process owns scheduled jobs.
struct Host {
    engine: Engine,
    now: Timestamp,
}

impl Host {
    fn new(jobs: u64) -> Self {
        let config = Config { allows_few_voters: true, ..Config::new("test") };
        let setup = Setup::new(config, Endpoint::single(address(1)));
        let now = Timestamp::from_millis(1_000);
        let mut host = Self { engine: Engine::new(now, setup, member(1).id, 1).expect("a valid setup"), now };
        host.engine.handle(now, Input::Update(Update::WallClock(1 << 50)));
        host.run(Duration::from_secs(10));
        for n in 0..jobs {
            let options = RoleOptions::new().schedule("0 0 1 1 *");
            host.engine.open_own_job(host.now, ClaimId(n), format!("job-{n}"), options).expect("it has room");
        }
        host.run(Duration::from_secs(2));
        assert_eq!(host.engine.node().view().map(|view| view.job_records().count() as u64), Some(jobs));
        host
    }

    fn run(&mut self, span: Duration) {
        let end = self.now + span;
        loop {
            self.engine.handle(self.now, Input::Timeout);
            self.engine.advance(self.now);
            while let Some(output) = self.engine.poll_output(self.now) {
                let Output::Claim(id, Ok(state)) = output else { continue };
                let turns = state.turns.into_iter().map(|turn| (turn.role, turn.token)).collect();
                self.engine.call_claim(self.now, id, ClaimCall::Renew(turns)).expect("the claim is open");
            }
            let Some(next) = self.engine.poll_timeout().filter(|next| *next <= end) else { return };
            self.now = self.now.max(next);
        }
    }

    fn take_lock(&mut self, id: ClaimId) {
        // This name sorts first, and so renumbers all other requests.
        self.engine.open_claim(self.now, id, ClaimRequest::lock("a")).expect("the name is free");
        self.run(Duration::ZERO);
        assert_eq!(self.engine.release_claim(id, ClaimRelease::Closed).len(), 1);
        self.run(Duration::ZERO);
    }

    fn order(&mut self, order: Order) {
        self.engine.order(self.now, "job-7", order).expect("the job has a schedule");
        self.run(Duration::ZERO);
        assert!(matches!(self.engine.poll_order(), Some((_, Ok(_)))));
    }
}

/// A new record copies the name of each request twice, and both actions make two records. A pass over
/// the jobs would allocate far more.
#[test]
fn locks_and_orders_pass_idle_jobs_by() {
    const MORE_JOBS: u64 = 200;
    let [few, many] = [100, 100 + MORE_JOBS].map(|jobs| {
        let mut host = Host::new(jobs);
        // After a lock, the next heartbeat or order decodes the renumbered requests once.
        let order = measure(|| host.order(Order::Pause));
        let lock = measure(|| host.take_lock(ClaimId(jobs)));
        [lock.count_total, order.count_total]
    });
    for (few, many) in few.into_iter().zip(many) {
        assert!(many <= few + MORE_JOBS * 6, "{few} allocations, and {many} with {MORE_JOBS} more jobs");
    }
}
