use super::*;
use crate::event::{JoinFailure, Search};
use crate::testing::*;

const NOW: Timestamp = Timestamp::from_millis(1000);

fn engine(change: impl FnOnce(&mut Setup)) -> Engine {
    let mut setup = Setup::new(lone_config(), Endpoint::single(addr(0)));
    setup.config.timing.member_timeout = Some(Duration::from_secs(1));
    change(&mut setup);
    Engine::new(NOW, setup, id(0), 0).unwrap()
}

fn outputs_of(engine: &mut Engine, input: Input) -> Vec<Output> {
    engine.handle(NOW, input);
    std::iter::from_fn(|| engine.poll_output(NOW)).collect()
}

fn wait_after(engine: &mut Engine, reason: StopReason) -> Option<Duration> {
    engine.plan_rejoin(NOW, &reason, &mut Rng::with_seed(1))
}

fn failed(refusal: Option<JoinRefusal>) -> StopReason {
    StopReason::JoinFailed(JoinFailure {
        refusal,
        search: Box::new(Search::Seeds(Vec::new())),
        tried_for: Duration::from_secs(1),
    })
}

/// One that is no seed, because a seed never waits long.
fn joiner(rejoin: bool) -> Engine {
    engine(|setup| {
        (setup.rejoin, setup.config.seeds, setup.endpoint) = (rejoin, seeds_of(3), Endpoint::single(addr(7)))
    })
}

//= docs/protocol.md#vw-18
#[test]
fn after_an_exclusion_a_process_waits_briefly() {
    let (mut engine, mut rng) = (joiner(true), Rng::with_seed(1));
    for round in 0..20 {
        let reason = if round == 0 { StopReason::Excluded } else { failed(None) };
        let wait = engine.plan_rejoin(NOW, &reason, &mut rng).unwrap();
        let most = Duration::from_millis(if round == 0 { 400 } else { 1000 });
        assert!(wait >= Duration::from_millis(200) && wait <= most, "{wait:?} in round {round}");
        assert_eq!((engine.is_rejoin_due(NOW), engine.is_rejoin_due(NOW + wait)), (false, true));
        assert_eq!(engine.state(), State::Excluded);
    }
}

//= docs/protocol.md#vw-24
#[test]
fn after_a_short_return_a_process_waits_longer() {
    let mut engine = joiner(true);
    wait_after(&mut engine, StopReason::Excluded);
    assert!(engine.backoff.joined(NOW), "it was excluded before");
    let wait = wait_after(&mut engine, StopReason::Excluded).unwrap();
    assert!(wait >= Duration::from_secs(6) && wait <= Duration::from_secs(12), "{wait:?}");
}

#[test]
fn without_rejoin_an_exclusion_is_the_end() {
    assert_eq!(wait_after(&mut joiner(false), StopReason::Excluded), None);
}

#[test]
fn only_an_excluded_process_repeats_its_join() {
    let mut engine = joiner(true);
    let reasons = [failed(None), StopReason::Excluded, failed(None)];
    assert_eq!(reasons.map(|reason| wait_after(&mut engine, reason).is_some()), [false, true, true]);
}

#[test]
fn an_id_in_use_is_drawn_anew() {
    let (mut engine, in_use) = (joiner(true), failed(Some(JoinRefusal::IdInUse)));
    assert_eq!(wait_after(&mut engine, in_use.clone()), Some(Duration::ZERO));
    assert!((0..100).any(|_| wait_after(&mut engine, in_use.clone()).is_none()));
}

#[test]
fn a_leaving_member_does_not_come_back() {
    let mut engine = joiner(true);
    assert_eq!(outputs_of(&mut engine, Input::Command(Command::Leave)), [Output::Ended(StopReason::Left)]);
    assert_eq!(engine.poll_timeout(), Some(NOW + Duration::from_secs(2)));
    assert_eq!(wait_after(&mut engine, StopReason::Excluded), None);
}

#[test]
fn a_member_can_leave_between_two_incarnations() {
    let mut engine = joiner(true);
    outputs_of(&mut engine, Input::AddressChanged(Endpoint::single(addr(8))));
    assert_eq!(wait_after(&mut engine, StopReason::Abandoned), Some(Duration::ZERO));
    assert_eq!(outputs_of(&mut engine, Input::Command(Command::Leave)), [Output::Stopped(StopReason::Left)]);
    assert!(!engine.is_rejoin_due(NOW));
}

//= docs/protocol.md#wr-11
#[test]
fn a_member_alone_founds_anew_at_its_new_address() {
    let mut first = engine(|_| ());
    outputs_of(&mut first, Input::Timeout);
    outputs_of(&mut first, Input::Command(Command::Drain(true)));
    let outputs = outputs_of(&mut first, Input::AddressChanged(Endpoint::single(addr(1))));
    assert_eq!(outputs[0], Output::Event(Event::AddressChanged { from: addr(0), to: addr(1) }));
    assert_eq!(outputs.last(), Some(&Output::Ended(StopReason::Abandoned)));
    wait_after(&mut first, StopReason::Abandoned);
    let next = first.rejoin(NOW, id(1), 0).unwrap();
    assert_eq!(next.node().seeds().names(), [SeedName::of_address(addr(1)).unwrap()]);
    assert!(next.record().name == first.record().name && next.record().name.starts_with("member-"));
    assert!(next.record().drains && next.record().id == id(1));
}

fn snapshot_with_grace(startup_grace: Duration) -> Snapshot {
    let (timing, wire) = (Timing::default(), WireVersion::COMMON);
    Snapshot {
        token: Token(1),
        timing,
        startup_grace,
        wire,
        schedules: None,
        results: Vec::new(),
        last_lease: None,
    }
}

//= docs/protocol.md#st-7
#[test]
fn a_stored_grace_period_stays_on_disk_until_it_is_over() {
    let long = Duration::from_secs(20);
    let mut engine =
        engine(|setup| (setup.stores_seeds, setup.stored_snapshot) = (true, Some(snapshot_with_grace(long))));
    let (mut now, mut written) = (NOW, Vec::new());
    while written.len() < 2 {
        engine.handle(now, Input::Timeout);
        while let Some(output) = engine.poll_output(now) {
            if let Output::StoreSnapshot(snapshot) = output {
                written.push((snapshot.startup_grace(), now.since(NOW) >= long));
            }
        }
        let elapsed = now.since(NOW);
        assert!(engine.node().lease().is_none() || elapsed >= long, "it acts after {elapsed:?}");
        assert!(elapsed < long * 2, "only {written:?}");
        now = now + Duration::from_millis(50);
    }
    assert_eq!(written, [(long, false), (Duration::from_millis(1_250), true)]);
}

#[test]
fn a_stored_grace_period_does_not_make_a_starting_member_look_cut_off() {
    let mut engine = engine(|setup| {
        (setup.config.seeds, setup.endpoint) = (seeds_of(3), Endpoint::single(addr(7)));
        setup.stored_snapshot = Some(snapshot_with_grace(Duration::from_secs(20)));
    });
    outputs_of(&mut engine, Input::Timeout);
    let lock = crate::model::roles::claim::ClaimRequest::lock("l").without_waiting();
    assert_eq!(
        engine.open_claim(NOW, crate::model::roles::claim::ClaimId(0), lock),
        Err(crate::ClaimError::Starting)
    );
}
