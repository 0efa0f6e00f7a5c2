//! Golden bytes of every kind, round trips, bounds, and properties over arbitrary bytes.

mod arbitrary;
mod later;

use proptest::prelude::*;

use super::*;
use crate::member::{ClusterTag, NAME_BYTES_MAX, ShortId};
use crate::membership::seed_table::SeedTable;
use crate::seeds::SEED_BYTES_MAX;
use crate::testing::*;
use arbitrary::{message_of_kind, message_of_seed};

const DATAGRAM_KINDS: u8 = DatagramBody::COUNT as u8;
const FRAME_KINDS: u8 = FrameBody::COUNT as u8;
const REQUEST_KINDS: u8 = ChangeRequest::COUNT as u8;
const GOLDEN: &str = "gms-core/src/message/codec/golden.txt";

/// After an addition to the format, run this with `GMS_UPDATE_SNAPSHOTS=1`.
#[test]
fn every_kind_of_message_has_its_golden_bytes() {
    let actual = messages() + &later::lines();
    for release in gms_lab::Release::since("0.1.3") {
        assert_released_bytes_remain(release, &actual);
    }
    if std::env::var_os("GMS_UPDATE_SNAPSHOTS").is_some()
        && std::fs::read_to_string(gms_lab::in_repository(GOLDEN)).unwrap() != actual
    {
        std::fs::write(gms_lab::in_repository(GOLDEN), &actual).unwrap();
    }
    let golden = std::fs::read_to_string(gms_lab::in_repository(GOLDEN)).unwrap();
    let changed = golden.lines().zip(actual.lines()).find(|(old, new)| old != new);
    assert!(golden == actual, "run this test with GMS_UPDATE_SNAPSHOTS=1; {GOLDEN} differs: {changed:#?}");
}

/// A release's record has the golden bytes as it had them. No test writes that file.
///
/// Releases before the newest keep only their values, which state directories may hold.
fn assert_released_bytes_remain(release: gms_lab::Release, actual: &str) {
    let record = format!("{}/wire.txt", release.folder());
    let released = std::fs::read_to_string(&record).expect(&record);
    // The reader of a value ignores what follows it, so a value may grow at its end. A message may not.
    let is_kept = |old: &str, new: &str| new == old || old.starts_with("value ") && new.starts_with(old);
    // Releases before 0.2.0 give this value another name.
    let released = released.replace(" row-schedule-2 ", " row-schedule-3 ");
    let lost: Vec<_> = released.lines().filter(|old| !actual.lines().any(|new| is_kept(old, new))).collect();
    assert!(!released.is_empty(), "{record} is empty");
    assert!(
        lost.is_empty(),
        "{release} sends or stores these bytes, so add a wire version instead of changing them: {lost:#?}"
    );
}

fn messages() -> String {
    let mut actual = String::new();
    for (kind, seed) in (0..DATAGRAM_KINDS).flat_map(|kind| [(kind, 1), (kind, 2)]) {
        let datagram = Datagram { header: header(), body: message_of_kind(kind, seed) };
        actual += &format!("datagram {} {}\n", datagram.body.name(), hex(&encoded_datagram(&datagram)));
    }
    let bodies = (0..FRAME_KINDS).flat_map(|kind| [1, 2].map(|seed| message_of_kind(kind, seed)));
    let requests = (0..REQUEST_KINDS).map(|kind| FrameBody::Request(message_of_kind(kind, 3)));
    for body in bodies.chain(requests) {
        let frame = Frame { header: header(), body };
        actual += &format!("frame {} {}\n", frame.body.name(), hex(&encoded_frame(&frame)));
    }
    let request = CheckRequest { cluster: ClusterId::from_bytes([3; 16]), target: id(4), view: ViewId(300) };
    actual += &format!("check request {}\n", hex(&encode_check_request(&request)));
    use CheckAnswer::{Elsewhere, Joining, Other, Sick};
    let answers = [CheckAnswer::Ok, Other(id(5)), Sick, Elsewhere, Joining];
    for answer in answers {
        actual += &format!("check answer {}\n", hex(&encode_check_answer(&answer)));
    }
    actual
}

#[test]
fn a_heartbeat_has_at_most_77_bytes() {
    let number = u64::from(u32::MAX);
    let ack = Some(Ack { number, age_us: u32::MAX });
    let header = Header { view: ViewId(65_535), accepted: None, number, ack, ..header() };
    assert_eq!(encoded_datagram(&heartbeat(header, Answers::Nothing)).len(), 46, "a periodic one");
    let ack = Some(Ack { number: u64::MAX, age_us: u32::MAX });
    let longest = Header { view: ViewId(u64::MAX), number: u64::MAX, ack, ..self::header() };
    assert_eq!(encoded_datagram(&heartbeat(longest, Answers::Request(RequestId(u64::MAX)))).len(), 77);
}

#[test]
fn the_handwritten_heartbeat_is_what_bincode_writes() {
    let ids = [0, 250, 251, 65_535, 65_536, u64::from(u32::MAX), u64::from(u32::MAX) + 1, u64::MAX];
    let answers = ids
        .into_iter()
        .flat_map(|n| [Answers::Request(RequestId(n)), Answers::Accusation(AccusationId(n))])
        .chain([Answers::Nothing]);
    for answers in answers {
        let mut by_hand = Vec::new();
        write_heartbeat(&mut by_hand, answers);
        let body = DatagramBody::Heartbeat { answers };
        let by_bincode = bincode::serde::encode_to_vec(&body, bincode::config::standard()).unwrap();
        assert_eq!(by_hand, by_bincode);
    }
}

#[test]
fn encoding_a_heartbeat_into_a_buffer_allocates_nothing() {
    let mut out = Vec::with_capacity(DATAGRAM_BYTES_MAX);
    let place = out.as_ptr();
    for _ in 0..10 {
        encode_datagram(&heartbeat(header(), Answers::Request(RequestId(u64::MAX))), &mut out).unwrap();
    }
    assert_eq!(out.as_ptr(), place);
}

/// `count` seeds whose names have `bytes` bytes.
fn seed_list(count: usize, bytes: usize) -> SeedList {
    let name = |n| SeedName::parse(&format!("{n}{}:65535", "x".repeat(bytes - 7))).unwrap();
    SeedList::new((0..count).map(name)).unwrap()
}

/// The question of a process with the shortest numbers.
fn smallest_question(cluster_name: &str, seeds: &SeedList) -> Datagram {
    let mut table = SeedTable::new(&member(1), cluster_name, seeds, None);
    let name = seeds.names()[0].clone();
    assert!(table.resolve(&[(name, addr(2))]));
    let mut out = Outbox::default();
    table.poll_seat(Timestamp::from_nanos(16), 0, &mut out);
    let [Action::DatagramTo { body, .. }] = &out.drain()[..] else { panic!("one question") };
    Datagram { header: Header::default(), body: body.clone() }
}

/// Both have a list of nine names, of one length each, and cluster names of any length.
#[test]
//= docs/protocol.md#wr-4
fn no_answer_is_longer_than_its_question() {
    let name = |bytes| "n".repeat(bytes);
    let longest =
        largest_answer(&name(NAME_BYTES_MAX), &seed_list(SEEDS_MAX, SEED_BYTES_MAX), Asked(u64::MAX));
    assert_eq!(encoded_datagram(&longest).len(), COORDINATOR_BYTES_MAX);
    for asker in (9..=SEED_BYTES_MAX).step_by(3) {
        let asked_by = (name(asker.min(NAME_BYTES_MAX)), seed_list(SEEDS_MAX, asker));
        let question = smallest_question(&asked_by.0, &asked_by.1);
        let DatagramBody::FindCoordinator { padding, .. } = &question.body else { panic!("a question") };
        for asked in (9..=SEED_BYTES_MAX).step_by(3) {
            let (cluster_name, seeds) = (name(asked.min(NAME_BYTES_MAX)), seed_list(SEEDS_MAX, asked));
            let table = SeedTable::new(&member(2), &cluster_name, &seeds, None);
            assert!(table.may_answer((&asked_by.0, &asked_by.1), *padding), "{asker} asks {asked}");
            let answer = encoded_datagram(&largest_answer(&cluster_name, &seeds, Asked(u64::MAX)));
            assert!(encoded_datagram(&question).len() >= answer.len(), "{asker} asks {asked}");
        }
    }
    let unpadded = SeedTable::new(&member(2), "n", &seed_list(1, 9), None);
    assert!(!unpadded.may_answer(("n", &seed_list(1, 9)), Zeros(0)));
}

//= docs/protocol.md#wr-2
#[test]
fn bytes_that_are_no_message_are_refused() {
    let good = encoded_datagram(&heartbeat(header(), Answers::Nothing));
    let with = |place: usize, byte: u8| {
        let mut bytes = good.clone();
        bytes[place] = byte;
        decode_datagram(&bytes).unwrap_err()
    };
    let kind_at = good.len() - 2;
    assert_eq!(decode_datagram(&[]), Err(DecodeError::Truncated));
    assert_eq!(with(0, 5), DecodeError::UnknownVersion(5));
    assert_eq!(with(26, 254), DecodeError::Malformed);
    assert_eq!(with(kind_at, DATAGRAM_KINDS), DecodeError::UnknownKind(DATAGRAM_KINDS));
    assert_eq!(with(kind_at + 1, 3), DecodeError::Malformed);
    assert_eq!(decode_datagram(&vec![1; DATAGRAM_BYTES_MAX + 1]), Err(DecodeError::TooLong(1201)));
    for end in 0..good.len() {
        assert_eq!(decode_datagram(&good[..end]), Err(DecodeError::Truncated), "cut at {end}");
    }
    let frame = Frame { header: header(), body: FrameBody::ViewRequest { held: ViewId(1) } };
    assert_eq!(decode_datagram(&encoded_frame(&frame)), Err(DecodeError::OtherChannel));
    assert_eq!(decode_frame(&good), Err(DecodeError::OtherChannel));
}

#[test]
fn bytes_after_a_message_are_refused() {
    let mut datagram = encoded_datagram(&heartbeat(header(), Answers::Nothing));
    datagram.push(0);
    assert_eq!(decode_datagram(&datagram), Err(DecodeError::Trailing(1)));
    let mut frame =
        encoded_frame(&Frame { header: header(), body: FrameBody::ViewRequest { held: ViewId(1) } });
    frame.extend([0, 0]);
    assert_eq!(decode_frame(&frame), Err(DecodeError::Trailing(2)));
    let mut answer = encode_check_answer(&CheckAnswer::Ok);
    answer.push(0);
    assert_eq!(decode_check_answer(&answer), Err(DecodeError::Trailing(1)));
}

#[test]
fn a_number_in_a_longer_form_is_refused() {
    let small = Header { view: ViewId(7), ..header() };
    let mut longer = encoded_datagram(&heartbeat(small.clone(), Answers::Nothing));
    longer.splice(26..27, [251, 7, 0]);
    assert_eq!(decode_datagram(&longer), Err(DecodeError::NotCanonical));

    let mut longer =
        encoded_frame(&Frame { header: small, body: FrameBody::ViewRequest { held: ViewId(7) } });
    longer.splice(longer.len() - 1.., [252, 7, 0, 0, 0]);
    assert_eq!(decode_frame(&longer), Err(DecodeError::NotCanonical));
}

#[test]
fn nanoseconds_beyond_a_second_are_refused() {
    let body =
        FrameBody::NotYet { base: ViewId(1), member: id(1), check: Default::default(), left: Duration::ZERO };
    let mut carried = encoded_frame(&Frame { header: header(), body });
    carried.splice(carried.len() - 1.., [252].into_iter().chain(1_000_000_000_u32.to_le_bytes()));
    assert_eq!(decode_frame(&carried), Err(DecodeError::NotCanonical));
}

#[test]
fn a_list_shorter_than_announced_is_refused() {
    let mut bytes = Vec::new();
    header::write(&mut bytes, &header(), Family::Datagram);
    bytes.extend([2, 0, 253]);
    bytes.extend((u64::MAX >> 1).to_le_bytes());
    assert_eq!(decode_datagram(&bytes), Err(DecodeError::Truncated));
}

#[test]
fn lists_that_take_too_much_memory_are_refused() {
    let mut member = member(1);
    member.tags = vec![(String::new(), String::new()); 2_000_000];
    let body = FrameBody::Join {
        cluster_name: "c".into(),
        member: Box::new(member),
        timing: Default::default(),
        seeds: seed_list(1, 9),
    };
    let bytes = encoded_frame(&Frame { header: header(), body });
    assert_eq!(decode_frame(&bytes), Err(DecodeError::TooMuchMemory));
}

#[test]
fn a_message_too_large_is_not_encoded() {
    let body = DatagramBody::FindCoordinator {
        cluster_name: "c".into(),
        asker: id(1),
        asked: Asked(1),
        seeds: seed_list(1, 9),
        padding: Zeros(DATAGRAM_BYTES_MAX),
    };
    let mut out = vec![9];
    let error = encode_datagram(&Datagram { header: header(), body }, &mut out).unwrap_err();
    assert_eq!(error, EncodeError::TooLarge { name: "FindCoordinator", limit: DATAGRAM_BYTES_MAX });
    assert_eq!(out, [9]);
}

#[test]
fn a_view_of_ten_thousand_fits_a_frame() {
    let view = view_of(1);
    let mut change = Change::empty(&view, id(0));
    change.joined = (1..10_000).map(|n| one_of_many(n).into()).collect();
    let body = FrameBody::RequestAccept { ballot: Ballot { round: 0, place: 0 }, change };
    let frame = Frame { header: header(), body };
    assert_eq!(decode_frame(&encoded_frame(&frame)), Ok(frame));
    let whole =
        Installation::Whole { view: Box::new(large_view(100, 5, 2)), startup_grace: Duration::from_secs(1) };
    let frame = Frame { header: header(), body: FrameBody::Install(whole) };
    assert_eq!(decode_frame(&encoded_frame(&frame)), Ok(frame));
}

proptest! {
    #[test]
    fn every_datagram_survives_the_wire(kind in 0..DATAGRAM_KINDS, seed: u64, header in headers()) {
        let datagram = Datagram { header, body: message_of_kind(kind, seed) };
        let mut out = Vec::new();
        if encode_datagram(&datagram, &mut out).is_ok() {
            prop_assert_eq!(decode_datagram(&out), Ok(datagram));
        }
    }

    #[test]
    fn every_frame_survives_the_wire(kind in 0..FRAME_KINDS, seed: u64, header in headers()) {
        let frame = Frame { header, body: message_of_kind(kind, seed) };
        prop_assert_eq!(decode_frame(&encoded_frame(&frame)), Ok(frame));
    }

    #[test]
    fn every_check_survives_the_wire(seed: u64) {
        let request: CheckRequest = message_of_seed(seed);
        prop_assert_eq!(decode_check_request(&encode_check_request(&request)), Ok(request));
        let answer: CheckAnswer = message_of_seed(seed);
        prop_assert_eq!(decode_check_answer(&encode_check_answer(&answer)), Ok(answer));
    }

    #[test]
    fn any_bytes_are_one_message_or_none(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        assert_one_message_or_none(&bytes);
    }

    /// Bytes close to messages, since few arbitrary ones get beyond the header.
    #[test]
    fn damaged_messages_are_one_message_or_none(
        is_frame: bool,
        kind: u8,
        seed: u64,
        header in headers(),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..4),
        cut in prop::option::of(any::<prop::sample::Index>()),
    ) {
        let mut bytes = Vec::new();
        if is_frame {
            let body = message_of_kind(kind % FRAME_KINDS, seed);
            encode_frame(&Frame { header, body }, &mut bytes).unwrap();
        } else {
            let body = message_of_kind(kind % DATAGRAM_KINDS, seed);
            prop_assume!(encode_datagram(&Datagram { header, body }, &mut bytes).is_ok());
        }
        for (place, byte) in damage {
            let place = place.index(bytes.len());
            bytes[place] = byte;
        }
        if let Some(cut) = cut {
            bytes.truncate(cut.index(bytes.len()));
        }
        assert_one_message_or_none(&bytes);
    }
}

fn assert_one_message_or_none(bytes: &[u8]) {
    if let Ok(datagram) = decode_datagram(bytes) {
        assert_eq!(encoded_datagram(&datagram), bytes);
    }
    if let Ok(frame) = decode_frame(bytes) {
        assert_eq!(encoded_frame(&frame), bytes);
    }
    if let Ok(request) = decode_check_request(bytes) {
        assert_eq!(encode_check_request(&request), bytes);
    }
    if let Ok(answer) = decode_check_answer(bytes) {
        assert_eq!(encode_check_answer(&answer), bytes);
    }
}

fn headers() -> impl Strategy<Value = Header> {
    let number = || prop_oneof![0..300_u64, any::<u64>(), 65_000..66_000_u64];
    let ack = (number(), any::<u32>()).prop_map(|(number, age_us)| Ack { number, age_us });
    (
        any::<([u8; 8], [u8; 8], [u8; 8], Option<[u8; 8]>)>(),
        any::<(bool, bool, bool, bool)>(),
        number(),
        number(),
        prop::option::of(ack),
    )
        .prop_map(|((cluster, sender, recipient, accepted), flags, view, number, ack)| Header {
            wire: WireVersion::COMMON,
            cluster: ClusterTag(cluster),
            sender: ShortId(sender),
            recipient: ShortId(recipient),
            view: ViewId(view),
            accepted: accepted.map(DigestTag),
            flags: Flags { isolated: flags.0, sick: flags.1, paused: flags.2, leaving: flags.3 },
            number,
            ack,
        })
}

fn header() -> Header {
    Header {
        wire: WireVersion::COMMON,
        cluster: ClusterTag([0xcc; 8]),
        sender: id(1).short(),
        recipient: id(2).short(),
        view: ViewId(300),
        accepted: Some(DigestTag([0xdd; 8])),
        flags: Flags { isolated: true, ..Flags::default() },
        number: 70_000,
        ack: Some(Ack { number: 250, age_us: 1_000 }),
    }
}

fn heartbeat(header: Header, answers: Answers) -> Datagram {
    Datagram { header, body: DatagramBody::Heartbeat { answers } }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
