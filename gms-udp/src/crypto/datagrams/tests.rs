use std::assert_matches;
use std::sync::atomic::{AtomicU64, Ordering};

use super::*;
use crate::keys::testing::ring;

const A: u16 = 1;
const B: u16 = 2;
const C: u16 = 3;
/// Challenges in one second.
const ANSWERS: u32 = 100;

fn addr(n: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], n))
}

fn new_salt() -> Salt {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    Salt(NEXT.fetch_add(1, Ordering::Relaxed).to_be_bytes())
}

fn with_keys(keys: &[u8]) -> DatagramCrypto {
    DatagramCrypto::new(ring(keys), new_salt, ANSWERS)
}

fn seal(by: &mut DatagramCrypto, to: u16, message: &'static str) -> Vec<u8> {
    by.seal(addr(to), &Bytes::from(message), &mut Vec::new()).to_vec()
}

fn open(by: &mut DatagramCrypto, from: u16, bytes: &[u8]) -> Result<String, Option<Vec<u8>>> {
    match by.open(Timestamp::ZERO, addr(from), &mut bytes.to_vec()) {
        Opened::Message(message) => Ok(String::from_utf8(message.to_vec()).unwrap()),
        Opened::Challenge(bytes) | Opened::Introduction(bytes) | Opened::Reply(_, bytes) => Err(Some(bytes)),
        Opened::Dropped(_) => Err(None),
    }
}

/// What arrives at B of a message from A, after as many round trips as it takes.
fn deliver(a: &mut DatagramCrypto, b: &mut DatagramCrypto, message: &'static str) -> (String, usize) {
    let mut datagram = seal(a, B, message);
    for round_trips in 0..3 {
        match open(b, A, &datagram) {
            Ok(message) => return (message, round_trips),
            Err(challenge) => datagram = open(a, B, &challenge.unwrap()).unwrap_err().unwrap(),
        }
    }
    panic!("it never arrives");
}

//= docs/protocol.md#wr-3
#[test]
fn the_first_message_takes_one_challenge_for_both_directions() {
    let (mut a, mut b) = (with_keys(&[1]), with_keys(&[1]));
    assert_eq!(deliver(&mut a, &mut b, "one"), ("one".into(), 1));
    assert_eq!(deliver(&mut a, &mut b, "two"), ("two".into(), 0));
    let back = seal(&mut b, A, "three");
    assert_eq!(open(&mut a, B, &back), Ok("three".into()));
}

//= docs/protocol.md#wr-3
#[test]
fn a_sealed_heartbeat_has_less_than_80_bytes() {
    let message: &'static str = "a heartbeat of 48 bytes, which is the largest one";
    let sealed = seal(&mut with_keys(&[1]), B, &message[..48]);
    assert_eq!(sealed.len(), 48 + 31);
    assert_eq!(sealed[0], 0x21);
    assert!(!sealed.windows(9).any(|window| window == b"heartbeat"));
}

//= docs/protocol.md#wr-3
#[test]
fn the_bytes_on_the_wire_are_as_documented() {
    let mut a = DatagramCrypto::new(ring(&[1]), || Salt([7; 8]), ANSWERS);
    let mut b = DatagramCrypto::new(ring(&[1]), || Salt([9; 8]), ANSWERS);
    let first = seal(&mut a, B, "hi");
    let [x, y] = ring(&[1]).first().unwrap().fingerprint().0.to_be_bytes();
    assert_eq!(first[..15], [0x21, x, y, 7, 7, 7, 7, 7, 7, 7, 7, 0, 0, 0, 1]);
    let challenge = open(&mut b, A, &first).unwrap_err().unwrap();
    assert_eq!(challenge[..13], [0x22, 9, 9, 9, 9, 9, 9, 9, 9, 0, 0, 0, 1]);
    assert_eq!(challenge.len(), 29);
    let again = open(&mut a, B, &challenge).unwrap_err().unwrap();
    assert_eq!(again[..15], [0x21, x, y, 7, 7, 7, 7, 7, 7, 7, 7, 0, 0, 0, 2]);
    // As another implementation of HKDF and AES-GCM computes it.
    let sealed = [210, 136, 51, 158, 91, 28, 78, 119, 181, 196, 220, 25, 68, 120, 128, 66, 238, 139];
    assert_eq!((x, y, &again[15..]), (197, 133, &sealed[..]));
}

/// A seed's name may lead to the member itself. Somebody on the way could also send its datagrams back.
//= docs/protocol.md#wr-3
#[test]
fn own_datagrams_come_back_once_and_teach_nothing() {
    let (mut a, mut b) = (with_keys(&[1]), with_keys(&[1]));
    let first = seal(&mut a, B, "one");
    assert_eq!(open(&mut a, B, &first), Ok("one".into()));
    assert_eq!(open(&mut a, B, &first), Err(None));
    assert_eq!(deliver(&mut a, &mut b, "two"), ("two".into(), 1));
    let later = seal(&mut a, B, "three");
    assert_eq!(open(&mut a, B, &later), Err(None), "it was sealed for B, and brings no challenge");
    assert_eq!(open(&mut b, A, &later), Ok("three".into()));
}

//= docs/protocol.md#wr-3
#[test]
fn what_was_recorded_altered_or_meant_for_another_does_not_open() {
    let (mut a, mut b, mut c) = (with_keys(&[1]), with_keys(&[1]), with_keys(&[1]));
    deliver(&mut a, &mut b, "one");
    let sealed = seal(&mut a, B, "two");
    for bit in 0..sealed.len() * 8 {
        let mut altered = sealed.clone();
        altered[bit / 8] ^= 1 << (bit % 8);
        let answer = open(&mut b, A, &altered).unwrap_err();
        // Nobody can make a sender repeat itself.
        assert_eq!(answer.map_or(Err(None), |challenge| open(&mut a, B, &challenge)), Err(None), "bit {bit}");
    }
    assert!(open(&mut c, A, &sealed).is_err(), "it was for B");
    assert!(open(&mut a, B, &sealed).is_err(), "it comes back to its sender");
    assert_eq!(open(&mut b, C, &sealed), Ok("two".into()), "an address is no proof, and none is needed");
    assert_eq!(b.open(Timestamp::ZERO, addr(A), &mut sealed.clone()), Opened::Dropped(DropCause::Replayed));
    let mut restarted = with_keys(&[1]);
    assert!(open(&mut restarted, A, &sealed).is_err());
}

#[test]
fn datagrams_that_overtake_each_other_all_arrive() {
    let (mut a, mut b) = (with_keys(&[1]), with_keys(&[1]));
    deliver(&mut a, &mut b, "one");
    let [two, three] = ["two", "three"].map(|message| seal(&mut a, B, message));
    assert_eq!(open(&mut b, A, &three), Ok("three".into()));
    assert_eq!(open(&mut b, A, &two), Ok("two".into()));
}

//= docs/protocol.md#wr-3
#[test]
fn either_side_may_restart() {
    let (mut a, mut b) = (with_keys(&[1]), with_keys(&[1]));
    deliver(&mut a, &mut b, "one");
    let mut b = with_keys(&[1]);
    assert_eq!(deliver(&mut a, &mut b, "two"), ("two".into(), 1));
    let mut a = with_keys(&[1]);
    assert_eq!(deliver(&mut a, &mut b, "three"), ("three".into(), 1));
    let back = seal(&mut b, A, "four");
    assert_eq!(open(&mut a, B, &back), Ok("four".into()));
}

#[test]
fn challenges_that_cross_teach_both_sides() {
    let (mut a, mut b) = (with_keys(&[1]), with_keys(&[1]));
    let (to_b, to_a) = (seal(&mut a, B, "ping"), seal(&mut b, A, "pong"));
    let by_b = open(&mut b, A, &to_b).unwrap_err().unwrap();
    let by_a = open(&mut a, B, &to_a).unwrap_err().unwrap();
    let to_b = open(&mut a, B, &by_b).unwrap_err().unwrap();
    let to_a = open(&mut b, A, &by_a).unwrap_err().unwrap();
    assert_eq!(open(&mut b, A, &to_b), Ok("ping".into()));
    assert_eq!(open(&mut a, B, &to_a), Ok("pong".into()));
}

#[test]
fn challenges_teach_a_sender_that_never_waits_and_count_once() {
    let (mut a, mut b) = (with_keys(&[1]), with_keys(&[1]));
    let [one, two, three] = ["one", "two", "three"].map(|message| seal(&mut a, B, message));
    let challenges = [one, two, three].map(|sealed| open(&mut b, A, &sealed).unwrap_err().unwrap());
    let again = open(&mut a, B, &challenges[0]).unwrap_err().unwrap();
    assert_eq!(open(&mut b, A, &again), Ok("three".into()));
    for old in &challenges {
        assert_eq!(open(&mut a, B, old), Err(None));
    }
    assert_eq!(deliver(&mut a, &mut b, "four"), ("four".into(), 0));
}

#[test]
fn a_host_may_answer_from_another_address() {
    let (mut a, mut b) = (with_keys(&[1]), with_keys(&[1]));
    let challenge = open(&mut b, A, &seal(&mut a, B, "one")).unwrap_err().unwrap();
    let again = open(&mut a, C, &challenge).unwrap_err().unwrap();
    assert_eq!(open(&mut b, A, &again), Ok("one".into()));
}

//= docs/protocol.md#wr-4
#[test]
fn strangers_get_no_answer_and_holders_of_a_fingerprint_a_bounded_number() {
    let (mut a, mut b) = (with_keys(&[1]), with_keys(&[2]));
    let mut sealed = seal(&mut a, B, "one");
    for mut stranger in [sealed.clone(), b"\x01plain".to_vec()] {
        let opened = b.open(Timestamp::ZERO, addr(A), &mut stranger);
        assert!(matches!(opened, Opened::Dropped(DropCause::OtherKey(_))), "{opened:?}");
    }
    let mut b = with_keys(&[1]);
    let answers = (0..ANSWERS * 2).filter(|_| open(&mut b, A, &sealed) != Err(None)).count();
    assert_eq!(answers, ANSWERS as usize);
    assert!(b.peers.is_empty() && b.senders.is_empty());
    let later = Timestamp::from_millis(1000);
    assert_matches!(b.open(later, addr(A), &mut sealed), Opened::Introduction(_));
}

#[test]
fn a_full_table_changes_the_salt_and_lets_nothing_old_in() {
    let mut b = with_keys(&[1]);
    let mut first = with_keys(&[1]);
    deliver(&mut first, &mut b, "one");
    let recorded = seal(&mut first, B, "two");
    assert_eq!(open(&mut b, A, &recorded), Ok("two".into()));
    for _ in 1..SENDERS_MAX {
        // A sender that learnt B's salt before.
        let mut another = with_keys(&[1]);
        another.learn(addr(B), b.salt, Protection::Insecure);
        assert_eq!(open(&mut b, A, &seal(&mut another, B, "x")), Ok("x".into()));
    }
    let mut last = with_keys(&[1]);
    last.learn(addr(B), b.salt, Protection::Insecure);
    assert_eq!(deliver(&mut last, &mut b, "three"), ("three".into(), 1));
    assert!(open(&mut b, A, &recorded).is_err());
    assert_eq!(b.senders.len(), 1);
}

//= docs/protocol.md#wr-3
#[test]
fn an_evicted_sender_goes_on_without_replays() {
    let (mut first, mut b) = (with_keys(&[1]), with_keys(&[1]));
    deliver(&mut first, &mut b, "one");
    let recorded = ["two", "three"].map(|message| seal(&mut first, B, message));
    assert!(recorded.iter().all(|bytes| open(&mut b, A, bytes).is_ok()));
    for port in 1000..4000 {
        let mut another = with_keys(&[1]);
        another.learn(addr(B), b.salt, Protection::Insecure);
        assert_eq!(open(&mut b, port, &seal(&mut another, B, "x")), Ok("x".into()));
    }
    assert!(b.senders.capacity() <= PEERS_MAX && b.peers.capacity() <= PEERS_MAX);
    assert_eq!(recorded.map(|bytes| open(&mut b, A, &bytes)), [Err(None), Err(None)]);
    assert_eq!(deliver(&mut first, &mut b, "four"), ("four".into(), 0));
}

#[test]
fn an_old_message_is_freed() {
    let (mut a, message) = (with_keys(&[1]), Bytes::from(vec![7; 8]));
    a.seal(addr(C), &message, &mut Vec::new());
    for is_freed in [false, true] {
        for _ in 0..RESEND_WITHIN {
            seal(&mut a, B, "x");
        }
        assert_eq!(message.is_unique(), is_freed);
    }
}

#[test]
fn the_salt_changes_before_the_numbers_end() {
    let (mut a, mut b) = (with_keys(&[1]), with_keys(&[1]));
    deliver(&mut a, &mut b, "one");
    let before = a.salt;
    a.sealed = u32::MAX;
    assert_eq!(deliver(&mut a, &mut b, "two"), ("two".into(), 1));
    assert_ne!(a.salt, before);
}

//= docs/protocol.md#wr-3
#[test]
fn a_cluster_changes_its_key_in_three_steps() {
    for (old, new) in [(1, 2), (0, 1), (1, 0)] {
        let steps = [[old, 0xff], [old, new], [new, old], [new, 0xff]];
        let keys = |step: [u8; 2]| step.into_iter().filter(|key| *key != 0xff).collect::<Vec<_>>();
        for pair @ &[first, second] in steps.array_windows() {
            let (mut before, mut after) = (with_keys(&keys(first)), with_keys(&keys(second)));
            assert_eq!(deliver(&mut before, &mut after, "one").0, "one", "{old} to {new}: {pair:?}");
            assert_eq!(deliver(&mut after, &mut before, "two").0, "two", "{old} to {new}: {pair:?}");
        }
    }
}

#[test]
fn unchanged_keys_cost_no_challenge() {
    let (mut a, mut b) = (with_keys(&[1]), with_keys(&[1]));
    deliver(&mut a, &mut b, "one");
    b.set_keys(ring(&[1]));
    assert_eq!(deliver(&mut a, &mut b, "two"), ("two".into(), 0));
}

#[test]
fn it_is_known_who_uses_which_key() {
    let (mut a, mut b) = (with_keys(&[1]), with_keys(&[2, 1, 0]));
    deliver(&mut a, &mut b, "one");
    assert_eq!(b.heard(), [(addr(A), Protection::Key(ring(&[1]).first().unwrap().fingerprint()))]);
    assert_eq!(open(&mut b, C, b"\x01plain"), Ok("\x01plain".into()));
    assert!(b.heard().contains(&(addr(C), Protection::Insecure)));
    let other = seal(&mut with_keys(&[3]), B, "two");
    assert_eq!(open(&mut b, A, &other), Err(None));
    assert_eq!(b.heard(), [(addr(C), Protection::Insecure)], "what A used before says nothing any more");
    b.set_keys(ring(&[2]));
    assert_eq!(b.heard(), []);
    let sealed = seal(&mut a, B, "two");
    assert_eq!(open(&mut b, A, &sealed), Err(None));
}

//= docs/protocol.md#wr-4
#[test]
fn strangers_use_up_no_challenges_of_members() {
    let (mut a, mut b) = (with_keys(&[1]), with_keys(&[1]));
    deliver(&mut a, &mut b, "one");
    b.set_keys(ring(&[1, 2]));
    let forged = seal(&mut with_keys(&[1]), B, "two");
    let answers = (10..)
        .take(2 * ANSWERS as usize)
        .filter(|from| open(&mut b, *from, &forged[..31]).is_err_and(|it| it.is_some()));
    // One went to A, when nobody knew it yet.
    assert_eq!(answers.count(), ANSWERS as usize - 1);
    assert_eq!(deliver(&mut a, &mut b, "three"), ("three".into(), 1));
}
