use super::*;

const T: Duration = Duration::from_secs(5);

/// A process that stays for `stay` after each return: its waits.
fn waits(stay: Duration, returns: usize) -> Vec<Duration> {
    let (mut backoff, mut rng) = (RejoinBackoff::new(), Rng::with_seed(3));
    let mut now = Timestamp::from_millis(1_000);
    assert!(!backoff.joined(now), "the first join is no return");
    let mut waits = Vec::new();
    for _ in 0..returns {
        now = now + stay;
        let wait = backoff.excluded(now, &Timing::default(), &mut rng);
        assert!(backoff.is_out());
        waits.push(wait);
        now = now + wait;
        assert!(backoff.joined(now));
        assert!(!backoff.is_out());
    }
    waits
}

//= docs/protocol.md#vw-24
#[test]
fn members_that_do_not_last_wait_ever_longer() {
    let waits: Vec<u64> = waits(Duration::from_secs(119), 6).iter().map(Duration::as_secs).collect();
    let bounds = [(1, 2), (30, 60), (60, 120), (120, 240), (150, 300), (150, 300)];
    for (wait, (least, most)) in waits.iter().zip(bounds) {
        assert!((least..=most).contains(wait), "{waits:?}");
    }
}

//= docs/protocol.md#vw-24
#[test]
fn a_member_that_lasted_comes_back_soon() {
    for wait in waits(T * FLAPS_WITHIN, 10) {
        assert!(wait <= Duration::from_secs(2), "{wait:?}");
    }
}

#[test]
fn a_first_membership_counts_as_lasting_however_short() {
    assert!(waits(Duration::ZERO, 1)[0] <= Duration::from_secs(2));
}

//= docs/protocol.md#vw-11
#[test]
fn ids_in_use_are_drawn_anew_ever_later() {
    let mut backoff = RejoinBackoff::new();
    let waits: Vec<Duration> = std::iter::from_fn(|| backoff.id_in_use()).collect();
    let millis: Vec<u128> = waits.iter().map(Duration::as_millis).collect();
    assert_eq!(millis[..6], [0, 100, 200, 400, 800, 1_000]);
    assert_eq!(millis.len(), 30);
    backoff.joined(Timestamp::ZERO);
    assert_eq!(backoff.id_in_use(), Some(Duration::ZERO));
}

#[test]
fn abandoning_a_view_needs_no_backoff() {
    let (mut backoff, mut rng) = (RejoinBackoff::new(), Rng::with_seed(5));
    let (now, timing) = (Timestamp::from_millis(1_000), Timing::default());
    let mut abandon_incarnation =
        |rejoin| backoff.after(now, &StopReason::Abandoned, (rejoin, false), &timing, &mut rng);
    assert_eq!(abandon_incarnation(false), Some(Duration::ZERO), "its application never knew that it was in");
    assert!(!backoff.is_out());
    backoff.joined(now);
    assert_eq!(backoff.after(now, &StopReason::Abandoned, (false, false), &timing, &mut rng), None);
    assert_eq!(
        backoff.after(now, &StopReason::Abandoned, (true, false), &timing, &mut rng),
        Some(Duration::ZERO)
    );
    assert!(backoff.is_out());
}

//= docs/protocol.md#vw-18
#[test]
fn tries_to_join_wait_up_to_t() {
    let (mut backoff, mut rng) = (RejoinBackoff::new(), Rng::with_seed(4));
    let timing = Timing::default();
    backoff.excluded(Timestamp::ZERO, &timing, &mut rng);
    for round in 1..20 {
        let wait = backoff.next_try(&timing, &mut rng);
        let most = if round == 1 { Duration::from_secs(4) } else { T };
        assert!(wait >= Duration::from_secs(1) && wait <= most, "{wait:?} in round {round}");
    }
}

//= docs/protocol.md#vw-24
#[test]
fn a_seed_is_back_soon_however_often_it_left() {
    let (mut backoff, mut rng, timing) = (RejoinBackoff::new(), Rng::with_seed(6), Timing::default());
    for round in 0..20 {
        backoff.joined(Timestamp::from_millis(round * 1_000));
        let now = Timestamp::from_millis(round * 1_000 + 500);
        let wait = backoff.after(now, &StopReason::Excluded, (true, true), &timing, &mut rng);
        assert!(wait.is_some_and(|wait| wait <= T * 2), "the majority may need it: {wait:?}");
    }
}

//= docs/protocol.md#vw-24
#[test]
fn only_removals_count_as_flaps() {
    use StopReason::{Abandoned, Excluded};
    let last_wait = |ends: &[StopReason]| {
        let (mut backoff, mut rng, mut wait) = (RejoinBackoff::new(), Rng::with_seed(7), None);
        for end in ends {
            backoff.joined(Timestamp::ZERO);
            wait = backoff.after(Timestamp::ZERO, end, (true, false), &Timing::default(), &mut rng);
        }
        wait.unwrap()
    };
    assert!(last_wait(&[Abandoned, Excluded]) < T);
    assert!(last_wait(&[Abandoned, Abandoned, Excluded]) < T);
    assert!((T * 6..=T * 12).contains(&last_wait(&[Abandoned, Excluded, Excluded])));
    assert!((T * 6..=T * 12).contains(&last_wait(&[Excluded, Abandoned, Excluded])));
}
