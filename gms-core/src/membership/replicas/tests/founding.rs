//! When a replica may resume, call and found, and what its roll call waits for.

use std::assert_matches;

use fastrand::Rng;

use super::super::ReplicaSetup;
use super::super::founding::{FoundingProgress, Permission, Situation};
use super::super::order::OrderRequest;
use super::super::report::{BootstrapError, BootstrapProgress, ClusterDoubts, Wait};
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
    request: OrderRequest,
    ms: u64,
    discovery: Discovery,
    founding: FoundingProgress,
    result: Option<Result<BootstrapProgress, BootstrapError>>,
}

impl Founder {
    fn new() -> Self {
        Self {
            setup: ReplicaSetup {
                seat: seat(0),
                hosts: vec![name("web")],
                voters: 3,
                trust_dns: None,
                reunite: Default::default(),
                members_only: false,
            },
            list: SeedList::placeholder(),
            listed: vec![0, 1, 2],
            lookup_ms: 0,
            wants_durable: false,
            is_ordered: false,
            request: OrderRequest::default(),
            ms: 0,
            discovery: Discovery::new(addr(0)),
            founding: FoundingProgress::default(),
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
            self.result = Some(self.founding.handle_order(now, timing, &self.request, |_| false));
            self.request.is_renewal = true;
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
    assert_eq!(Founder::ordered().until(Permission::Call, SILENT), Some(3_200));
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
    assert_matches!(founder.until(Permission::Call, AGREE), Some(2_100..=4_100));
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
    assert_matches!(founder.until(Permission::Call, AGREE), Some(60_100..=62_100));
}

fn naming(lost: &[SocketAddr]) -> Founder {
    Founder {
        request: OrderRequest { lost: Some(lost.into()), ..OrderRequest::default() },
        ..Founder::ordered()
    }
}

//= docs/protocol.md#rp-19
#[test]
fn named_losses_need_no_pause_and_allow_no_others() {
    let port = |n, port| SocketAddr::new(addr(n).ip(), port);
    assert_eq!(naming(&[addr(1), port(2, 0), addr(7)]).until(Permission::Call, SILENT), Some(1_200));
    let mut founder = naming(&[addr(1), port(2, 1)]);
    assert_eq!(founder.until(Permission::Call, SILENT), None);
    assert_eq!(founder.result, Some(Err(BootstrapError::Silent(vec![addr(2)]))));

    let mut founder = naming(&[]);
    founder.until(Permission::Call, AGREE).unwrap();
    assert_eq!(founder.until(Permission::Found, SILENT), None, "they fell silent after the call");
}

//= docs/protocol.md#rp-19
#[test]
fn an_interrupted_order_changes_nothing_or_finishes() {
    let doubts = ClusterDoubts { silent: vec![addr(1), addr(2)], is_unlisted: false };
    for steps in 1..40 {
        let mut founder = Founder { list: list_of(3), ..Founder::ordered() };
        (0..steps).for_each(|_| _ = founder.step(SILENT));
        let warns = founder.result == Some(Ok(BootstrapProgress::Waiting(Wait::LastChance(doubts.clone()))));
        assert!(warns || !(12..32).contains(&steps), "{steps}");
        founder.is_ordered = false;
        // The voters return, but store the call only when the order would have lapsed.
        let late: Peers =
            |n, ms, list| (ms > 4_000).then(|| free(n, &if ms < 8_000 { list_of(3) } else { list.clone() }));
        let founds = (0..70).any(|_| founder.step(late) == Permission::Found);
        assert_eq!((founds, founder.list == list_of(3)), (steps >= 32, steps < 32), "{steps}");
    }
}

//= docs/protocol.md#rp-19
#[test]
fn an_order_without_its_operator_gives_up_no_further_replica() {
    let mut founder = Founder { list: list_of(3), ..Founder::ordered() };
    assert_eq!(founder.until(Permission::Call, SILENT), Some(3_200));
    founder.is_ordered = false;
    assert_eq!(founder.until(Permission::Found, |n, ms, list| (ms < 3_500).then(|| free(n, list))), None);
}

#[test]
fn a_second_command_ends_no_call() {
    let mut founder = Founder { list: list_of(3), ..Founder::ordered() };
    founder.until(Permission::Call, SILENT).unwrap();
    founder.request = naming(&[]).request;
    founder.step(SILENT);
    assert!(matches!(founder.result, Some(Err(BootstrapError::Blocked(_)))), "{:?}", founder.result);
    founder.is_ordered = false;
    assert!(founder.until(Permission::Found, SILENT).is_some());
}

#[test]
fn a_renewal_starts_no_order() {
    let mut founder = Founder::ordered();
    founder.request.is_renewal = true;
    assert_eq!(founder.until(Permission::Call, AGREE), None);
}

//= docs/protocol.md#rp-19
#[test]
fn the_wait_for_dns_has_a_bound() {
    for (host, is_patient, ms) in
        [(name("web"), true, 47_200), (name("web"), false, 5_200), (seed(1), true, 2_200)]
    {
        let mut founder = Founder { listed: vec![1], ..Founder::ordered() };
        (founder.setup.hosts, founder.request.is_patient) = (vec![host], is_patient);
        assert_eq!(founder.until(Permission::Call, AGREE), Some(ms));
        assert!(founder.until(Permission::Found, AGREE).is_some());
    }
    let mut founder = Founder { listed: Vec::new(), ..Founder::ordered() };
    assert_eq!(founder.until(Permission::Call, AGREE), None);
    assert_eq!(founder.result, Some(Err(BootstrapError::Blocked(Wait::Unresolved.to_string()))));
}

//= docs/protocol.md#rp-10
#[test]
fn voters_and_other_founders_get_their_time_however_old_the_order() {
    let mut founder = Founder { list: list_of(3), listed: Vec::new(), ..Founder::ordered() };
    founder.request.is_patient = true;
    (0..100).for_each(|_| _ = founder.step(AGREE));
    founder.listed = vec![0, 1, 2];
    assert_eq!(founder.until(Permission::Call, AGREE), Some(4_000));
    founder.list = SeedList::call(seat(1), Token(99_000));
    assert_eq!(founder.until(Permission::Call, AGREE), Some(4_100));
}
