//! When a replica may resume, call and found, and whom its roll call waits for.

use fastrand::Rng;

use super::super::ReplicaSetup;
use super::super::founding::{Founding, Permission, Situation};
use super::super::report::{BootstrapError, BootstrapProgress, Wait};
use super::*;

/// How replica `n` responds at a time, given the list of the replica under test.
type Peers = fn(u8, u64, &SeedList) -> Option<ClusterInfo>;

const AGREE: Peers = |n, _, list| Some(free(n, list));
const SILENT: Peers = |_, _, _| None;

/// A free replica that resolves its name and asks its peers every 100 ms.
struct Founder {
    setup: ReplicaSetup,
    list: SeedList,
    listed: Vec<u8>,
    lookup_ms: u64,
    wants_durable: bool,
    is_ordered: bool,
    ms: u64,
    discovery: Discovery,
    founding: Founding,
    result: Option<Result<BootstrapProgress, BootstrapError>>,
}

impl Founder {
    fn new() -> Self {
        Self {
            setup: ReplicaSetup { seat: seat(0), hosts: vec![name("web")], voters: 3, trust_dns: None },
            list: SeedList::placeholder(),
            listed: vec![0, 1, 2],
            lookup_ms: 0,
            wants_durable: false,
            is_ordered: false,
            ms: 0,
            discovery: Discovery::new(addr(0)),
            founding: Founding::default(),
            result: None,
        }
    }

    fn ordered() -> Self {
        Self { is_ordered: true, ..Self::new() }
    }

    fn trusting(lag: Duration) -> Self {
        let mut founder = Self::new();
        founder.setup.trust_dns = Some(lag);
        founder
    }

    fn step(&mut self, peers: Peers) -> Permission {
        self.ms += 100;
        let (ms, now, timing, rng) = (self.ms, at(self.ms), &timing(), &mut Rng::with_seed(1));
        if self.is_ordered {
            self.result = Some(self.founding.handle_order(now, timing, |_| false));
            self.is_ordered = matches!(self.result, Some(Ok(BootstrapProgress::Waiting(_))));
        }
        self.discovery.handle_listing(now, listing(ms.saturating_sub(self.lookup_ms), &self.listed));
        let asked = round(&mut self.discovery, ms);
        for n in 1..9 {
            if let Some((asked, info)) = asked.get(&addr(n)).zip(peers(n, ms, &self.list)) {
                respond(&mut self.discovery, ms, *asked, info);
            }
        }
        let (setup, list, discovery, wants_durable) =
            (&self.setup, &self.list, &self.discovery, self.wants_durable);
        let at = Situation { now, timing, setup, list, is_free: true, wants_durable, discovery };
        let permission = self.founding.advance(at, rng);
        if permission == Permission::Call {
            self.list = self.founding.make_call(setup, Token(1_000 + ms), rng);
        }
        permission
    }

    /// Returns after how many milliseconds the replica gets this permission, if within 100 s.
    fn until(&mut self, permission: Permission, peers: Peers) -> Option<u64> {
        (1..=1_000).find(|_| self.step(peers) == permission).map(|steps| steps * 100)
    }
}

#[test]
fn nobody_calls_unless_somebody_vouches() {
    for (list, wait) in
        [(SeedList::placeholder(), Wait::NoCluster), (list_of(7), Wait::LostMajority { up: 3, seats: 7 })]
    {
        let mut founder = Founder { list, ..Founder::new() };
        assert_eq!((founder.until(Permission::Call, AGREE), founder.founding.waits_for), (None, wait));
    }
}

//= docs/protocol.md#rp-3
#[test]
fn voters_look_around_before_they_resume() {
    let resumes = |founder, peers| Founder { list: list_of(3), ..founder }.until(Permission::Resume, peers);
    assert_eq!(resumes(Founder::new(), AGREE), Some(400));
    assert_eq!(resumes(Founder::new(), |n, _, _| Some(working(n))), None);
    assert_eq!(resumes(Founder::trusting(T * 2), AGREE), Some(2_100));
}

//= docs/protocol.md#rp-9
#[test]
fn an_order_calls_and_founds_a_timeout_later() {
    let mut founder = Founder::ordered();
    assert_eq!(founder.until(Permission::Call, AGREE), Some(100));
    assert_eq!(founder.list.seat(&seat(0)), None, "the call's seat is nobody's");
    assert_eq!(founder.until(Permission::Found, AGREE), Some(1_100));
}

//= docs/protocol.md#rp-10
#[test]
fn a_roll_call_needs_one_id_with_the_call_and_no_view() {
    let keeps_list: Peers = |n, _, _| Some(free(n, &SeedList::placeholder()));
    let keeps_view: Peers =
        |n, _, list| Some(ClusterInfo { seeds: list.clone(), seat: None, ..isolated(working(n)) });
    let restarts: Peers =
        |n, ms, list| Some(ClusterInfo { sender: id(n + (ms / 900) as u8), ..free(n, list) });
    for peers in [keeps_list, keeps_view, restarts] {
        let mut founder = Founder::ordered();
        assert_eq!(founder.until(Permission::Found, peers), None);
        assert!(matches!(founder.result, Some(Err(BootstrapError::Blocked(_)))), "{:?}", founder.result);
    }
}

//= docs/protocol.md#rp-10
#[test]
fn an_order_waits_for_silence_a_new_lookup_and_a_majority_that_answers() {
    assert_eq!(Founder::ordered().until(Permission::Call, SILENT), Some(1_100));
    assert_eq!(Founder { lookup_ms: 700, ..Founder::ordered() }.until(Permission::Call, AGREE), Some(800));
    assert_eq!(
        Founder { list: list_of(3), ..Founder::ordered() }.until(Permission::Call, AGREE),
        Some(4_100)
    );
}

//= docs/protocol.md#rp-10
#[test]
fn an_order_that_has_seen_a_cluster_never_calls() {
    let mut founder = Founder::ordered();
    assert_eq!(founder.until(Permission::Call, |n, ms, _| (ms < 300).then(|| working(n))), None);
    assert_eq!(founder.result, Some(Err(BootstrapError::JustLost)));
}

#[test]
fn an_order_lapses_unless_it_is_renewed() {
    let mut founder = Founder { lookup_ms: 3_000, ..Founder::ordered() };
    founder.step(AGREE);
    founder.is_ordered = false;
    assert_eq!(founder.until(Permission::Call, AGREE), None);
}

//= docs/protocol.md#rp-11
#[test]
fn dns_vouches_only_after_its_lag_and_a_whole_lookup() {
    let mut founder = Founder { lookup_ms: 700, ..Founder::trusting(T * 5) };
    assert!(matches!(founder.until(Permission::Call, AGREE), Some(2_100..=4_100)));
    assert_eq!(founder.until(Permission::Found, AGREE), Some(5_800));
}

//= docs/protocol.md#rp-11
#[test]
fn dns_vouches_only_for_a_complete_roll() {
    for (listed, wait) in [
        (vec![], Wait::Unresolved),
        (vec![1, 2], Wait::Unlisted),
        (vec![0], Wait::TooFew { found: 1, needed: 2 }),
        (vec![0, 1, 9], Wait::Silent(vec![addr(9)])),
    ] {
        let mut founder = Founder { listed, ..Founder::trusting(T) };
        assert_eq!((founder.until(Permission::Call, AGREE), founder.founding.waits_for), (None, wait));
    }
}

//= docs/protocol.md#rp-11
#[test]
fn dns_gives_durable_voters_time_to_return() {
    let mut founder = Founder { list: list_of(7), wants_durable: true, ..Founder::trusting(T) };
    assert!(matches!(founder.until(Permission::Call, AGREE), Some(60_100..=62_100)));
}
