mod batches;
mod deltas;
mod leases;
mod sharing;
mod strangers;

use crate::io::{CheckHandle, ReplyHandle};
use crate::testing::*;

use super::*;

const ROUND_ZERO: Ballot = Ballot { round: 0, place: 0 };

/// Member `me` of a view of three seeds, installed at 1 s and at once in contact; T is 1 s.
fn member_of_three(me: u8) -> (Node, View) {
    configured_member_of_three(me, Config::new("test"))
}

/// The same, after it has sent all that the first view makes it send.
fn settled(me: u8) -> (Node, View) {
    let (mut node, view) = member_of_three(me);
    run(&mut node, 1_000);
    (node, view)
}

fn configured_member_of_three(me: u8, mut config: Config) -> (Node, View) {
    let mut node = joiner(me, &mut config);
    let view = first_view(CLUSTER, 3, timing());
    node.step(at(1_000), frame(1, me, &view, 1, whole(&view)));
    assert_eq!(node.view(), None, "nobody has heard it yet");
    let peer = if me == 1 { 2 } else { 1 };
    node.step(at(1_000), acking(peer, me, &view, 1));
    assert_eq!(node.view().map(|v| v.id()), Some(view.id()));
    (node, view)
}

/// Seed `me` of three, which begins to join at 1 s.
fn joiner(me: u8, config: &mut Config) -> Node {
    config.timing.member_timeout = Some(Duration::from_secs(1));
    config.seeds = seeds_of(3);
    let mut node =
        Node::new(config.clone(), member(me), Past::default(), 1, at(1_000)).expect("a valid configuration");
    // As on loopback, the cluster goes on if a founder falls silent at once.
    node.set_local(true);
    node
}

fn whole(view: &View) -> FrameBody {
    let startup_grace = view.timing().removal_silence();
    FrameBody::Install(Installation::Whole { view: Box::new(view.clone()), startup_grace })
}

fn install(change: Change) -> FrameBody {
    FrameBody::Install(Installation::Changes(vec![Decided { digest: change.digest(), change }]))
}

/// A frame that shows that `from` has got datagram `number`.
fn acking(from: u8, to: u8, view: &View, number: u64) -> Input {
    let input = frame(from, to, view, 1, FrameBody::Installed { view: view.id() });
    with_header(input, |header| header.ack = ack(number))
}

/// A datagram or a frame after a change of its header.
fn with_header(mut input: Input, change: impl FnOnce(&mut Header)) -> Input {
    match &mut input {
        Input::Datagram { datagram, .. } => change(&mut datagram.header),
        Input::Frame { frame, .. } => change(&mut frame.header),
        other => panic!("{other:?} has no header"),
    }
    input
}

fn frame(from: u8, to: u8, view: &View, number: u64, body: FrameBody) -> Input {
    let frame = Frame { header: header(from, to, view, number), body };
    Input::Frame { from: addr(from), reply: ReplyHandle(number), received_at: at(1_000), frame }
}

fn heartbeat(from: u8, to: u8, view: &View, number: u64) -> Input {
    datagram(from, to, view, number, DatagramBody::Heartbeat { answers: Answers::Nothing })
}

fn datagram(from: u8, to: u8, view: &View, number: u64, body: DatagramBody) -> Input {
    let datagram = Datagram { header: header(from, to, view, number), body };
    Input::Datagram { from: addr(from), received_at: at(1_000), datagram }
}

/// Lets `input` arrive at `millis`, and returns what the node does at once.
fn reply(node: &mut Node, millis: u64, input: Input) -> Vec<Output> {
    node.step(at(millis), input);
    drain(node)
}

/// How the node answers a check of `target`. It must do nothing else.
fn checked(node: &mut Node, cluster: ClusterId, target: MemberId) -> CheckAnswer {
    let request = CheckRequest { cluster, target, view: ViewId(1) };
    match &reply(node, 1_000, Input::CheckAsked { handle: CheckHandle(1), request })[..] {
        [Output::AnswerCheck { handle: CheckHandle(1), answer }] => *answer,
        other => panic!("{other:?}"),
    }
}

fn drain(node: &mut Node) -> Vec<Output> {
    std::iter::from_fn(|| node.next_output()).collect()
}

/// Runs the node's own timers up to `end`: all that it does, with the time.
fn run(node: &mut Node, end: u64) -> Vec<(Timestamp, Output)> {
    let mut done: Vec<_> = drain(node).into_iter().map(|output| (node.now, output)).collect();
    while let Some((due, _)) = node.poll_timeout().filter(|(due, _)| *due <= at(end)) {
        node.step(due, Input::Timeout);
        done.extend(drain(node).into_iter().map(|output| (due, output)));
    }
    done
}

/// The frames among `outputs`: when, to whom, what.
fn frames(outputs: Vec<(Timestamp, Output)>) -> Vec<(Timestamp, SocketAddr, FrameBody)> {
    let frame = |(when, output)| match output {
        Output::SendStream { to: Destination::Address(to), frame, .. } => Some((when, to, frame.body)),
        _ => None,
    };
    outputs.into_iter().filter_map(frame).collect()
}

/// The frame that `output` sends back on the sender's connection.
fn sent_back(output: Output) -> Option<FrameBody> {
    let Output::SendStream { to: Destination::Reply(_), frame, .. } = output else { return None };
    Some(frame.body)
}

/// When `node`, member `me`, sends its heartbeats up to `end`, to whom, and their numbers.
fn heartbeats(node: &mut Node, end: u64) -> Vec<(Timestamp, SocketAddr, u64)> {
    let heartbeat = |(when, output)| match output {
        // Until it was in contact, it asked the seeds.
        Output::Send { datagram: Datagram { body: DatagramBody::FindCoordinator { .. }, .. }, .. } => None,
        Output::Send { to, datagram } => {
            assert_eq!(datagram.body, DatagramBody::Heartbeat { answers: Answers::Nothing });
            Some((when, to, datagram.header.number))
        }
        _ => None,
    };
    let view = Arc::clone(node.view().expect("it has joined"));
    let me = (0..3).find(|n| id(*n) == node.me().id).expect("one of three");
    let mut outputs = Vec::new();
    for millis in (1_000..=end).step_by(100) {
        outputs.extend(run(node, millis));
        // Silent peers would get heartbeat requests too.
        for from in (0..3).filter(|n| *n != me) {
            let mut input = frame(from, me, &view, millis, FrameBody::Installed { view: view.id() });
            if let Input::Frame { received_at, .. } = &mut input {
                *received_at = at(millis);
            }
            node.step(at(millis).max(node.now), input);
        }
    }
    outputs.into_iter().filter_map(heartbeat).collect()
}

/// The times of its rounds of heartbeats up to `end`.
fn rounds(node: &mut Node, end: u64) -> Vec<Timestamp> {
    let mut times: Vec<_> = heartbeats(node, end).into_iter().map(|(when, ..)| when).collect();
    times.dedup();
    times
}

/// How long an excluded process waits depends on its seat.
#[test]
//= docs/protocol.md#vw-24
fn a_seed_that_never_joined_knows_its_seat_at_its_end() {
    let mut config = Config { join_timeout: Some(Duration::from_secs(1)), ..Config::new("test") };
    let mut node = joiner(2, &mut config);
    run(&mut node, 2_000);
    assert!(node.is_stopped() && node.me().seat.is_some(), "{:?}", node.me());
}

/// Only `Excluded` counts as a flap, and lengthens the next wait.
#[test]
//= docs/protocol.md#vw-24
fn a_restart_of_the_seeds_is_no_removal() {
    let (mut node, view) = settled(0);
    let mut outputs = Vec::new();
    for millis in (1_100..5_000).step_by(100) {
        for (_, output) in run(&mut node, millis) {
            let Output::Send { to, datagram } = output else { continue };
            let DatagramBody::FindCoordinator { asked, .. } = datagram.body else { continue };
            let Some(seat) = (1..3).find(|seat| addr(*seat) == to) else { continue };
            let successor = ClusterInfo { seat: Some(seat), asked, ..stranger(seat + 10) };
            let datagram =
                Datagram { header: Header::default(), body: DatagramBody::Coordinator(Box::new(successor)) };
            outputs.extend(reply(
                &mut node,
                millis,
                Input::Datagram { from: to, received_at: at(millis), datagram },
            ));
        }
    }
    let excluded = Event::Excluded { view: view.id(), cause: ExclusionCause::MajorityRestarted };
    let end = [Output::Event(excluded), Output::Ended(StopReason::Abandoned)];
    assert!(outputs.ends_with(&end), "{outputs:?}");
}

/// Returns why a founder of three gives up within a second, while its peers are silent.
fn end_among_silent_founders(is_local: bool, allows_few_voters: bool) -> Option<ExclusionCause> {
    let mut node = joiner(0, &mut Config { allows_few_voters, ..Config::new("test") });
    node.set_local(is_local);
    let view = first_view(CLUSTER, 3, timing());
    node.step(at(1_000), frame(1, 0, &view, 1, whole(&view)));
    node.step(at(1_000), acking(1, 0, &view, 1));
    let mut outputs = run(&mut node, 2_000).into_iter().map(|(_, output)| output);
    outputs.find_map(pick!(Output::Event(Event::Excluded { cause, .. }) => cause))
}

#[test]
//= docs/protocol.md#st-25
fn only_a_local_cluster_survives_a_silent_founder() {
    assert_eq!(end_among_silent_founders(true, false), None);
    assert_ne!(end_among_silent_founders(false, true), None, "that setting only allows a short list");
}

#[test]
fn a_failed_first_start_blames_no_restart() {
    assert_eq!(end_among_silent_founders(false, false), Some(ExclusionCause::MajorityElsewhere));
}

#[test]
//= docs/protocol.md#vw-11
fn a_joiner_ignores_answers_to_another_incarnation() {
    let view = first_view(CLUSTER, 3, timing());
    let refused = FrameBody::JoinRefused { reason: JoinRefusal::AddressInUse("127.0.0.1:7790".into()) };
    let admitted = FrameBody::Admitted { view: view.id(), giver: id(0), endpoint: member(0).endpoint };
    let mut node = joiner(2, &mut Config::new("test"));
    for body in [refused.clone(), admitted] {
        node.step(at(1_000), frame(1, 7, &view, 1, body));
        assert_eq!((node.is_stopped(), node.dropped()), (false, Some(DropCause::OtherRecipient)));
    }
    node.step(at(1_000), frame(1, 2, &view, 1, refused));
    assert!(node.is_stopped());
}

/// An operator wants to know what keeps the others away.
#[test]
fn a_member_without_contact_says_what_its_seeds_answer() {
    let mut node = joiner(2, &mut Config::new("test"));
    let view = first_view(CLUSTER, 3, timing());
    node.step(at(1_000), frame(1, 2, &view, 1, whole(&view)));
    assert_eq!((node.view(), node.status(at(1_000)).seeds.len()), (None, 3));
}

#[test]
//= docs/protocol.md#vw-16
fn a_suspect_is_not_counted_as_in_contact() {
    let (mut node, _) = member_of_three(0);
    assert_eq!(node.status(at(1_000)).quorum.seeds_reachable, 3);
    node.step(at(1_000), Input::Command(Command::Suspect { member: id(2) }));
    let quorum = node.status(at(1_000)).quorum;
    assert_eq!((quorum.seeds_reachable, quorum.unreachable.len()), (2, 1));
}

#[test]
//= docs/protocol.md#fd-4
fn each_interval_every_other_member_gets_one_heartbeat() {
    let (mut node, _) = member_of_three(2);
    let expected = [(1_000, 1), (1_200, 2), (1_400, 3), (1_600, 4)]
        .into_iter()
        .flat_map(|(when, number)| [0, 1].map(|to| (at(when), addr(to), number)));
    assert!(expected.eq(heartbeats(&mut node, 1_600)));
}

#[test]
//= docs/protocol.md#fd-4
fn after_a_view_members_take_turns_with_heartbeats() {
    let interval = Duration::from_millis(200);
    let turns = [interval / 3, interval * 2 / 3, interval];
    for (me, turn) in (0..).zip(turns) {
        let sent = rounds(&mut member_of_three(me).0, 1_500);
        let shown = at(1_000);
        assert_eq!(sent[..3], [shown, shown + turn, shown + turn + interval], "member {me}");
    }
}

#[test]
#[cfg(feature = "runtime")]
//= docs/protocol.md#fd-4
fn turns_begin_when_watches_fail() {
    let (mut node, _) = configured_member_of_three(0, Config { take_turns: false, ..Config::new("test") });
    heartbeats(&mut node, 1_100);
    node.step(node.now, Input::Update(Update::StaggerHeartbeats(true)));
    assert_eq!(rounds(&mut node, 1_400), [at(1_200), at(1_200) + Duration::from_millis(200) / 3]);
}

#[test]
//= docs/protocol.md#fd-4
fn with_watches_all_send_at_once() {
    for me in 0..3 {
        let config = Config { take_turns: false, ..Config::new("test") };
        let (mut node, _) = configured_member_of_three(me, config);
        assert_eq!(rounds(&mut node, 1_400), [at(1_000), at(1_200), at(1_400)], "member {me}");
    }
}

#[test]
//= docs/protocol.md#fd-4
fn only_the_first_heartbeat_is_answered() {
    let (mut node, view) = settled(1);
    let first = reply(&mut node, 1_010, heartbeat(0, 1, &view, 1));
    let [Output::Send { to, datagram }] = first.as_slice() else { panic!("{first:?}") };
    assert_eq!((*to, datagram.header.ack.map(|ack| ack.number)), (addr(0), Some(1)));
    assert_eq!(reply(&mut node, 1_020, heartbeat(0, 1, &view, 2)), []);
}

#[test]
//= docs/protocol.md#vw-4
fn a_newer_view_is_asked_for() {
    let (mut node, view) = settled(1);
    let later = view.apply(&Change::empty(&view, id(0))).unwrap();
    node.step(at(1_010), heartbeat(0, 1, &later, 1));
    let asked = frames(run(&mut node, 1_100));
    assert_eq!(asked, [(at(1_030), addr(0), FrameBody::ViewRequest { held: view.id() })]);
}

#[test]
//= docs/protocol.md#vw-4
fn a_member_without_the_base_asks() {
    let (mut node, view) = settled(1);
    let next = view.apply(&Change::empty(&view, id(0))).unwrap();
    node.step(at(1_010), frame(0, 1, &view, 1, install(Change::empty(&next, id(0)))));
    let asked = frames(run(&mut node, 1_010));
    assert_eq!(asked, [(at(1_010), addr(0), FrameBody::ViewRequest { held: view.id() })]);
    assert_eq!(node.view().map(|v| v.id()), Some(view.id()));
}

#[test]
//= docs/protocol.md#vw-23
fn an_accepted_change_without_install_is_unfinished() {
    let (mut node, view) = settled(2);
    let ballot = ROUND_ZERO;
    let proposal = FrameBody::RequestAccept { ballot, change: Change::empty(&view, id(0)) };
    node.step(at(1_010), frame(0, 2, &view, 1, proposal));
    let base = view.id();
    let vote = drain(&mut node).into_iter().find_map(sent_back);
    assert_eq!(vote, Some(FrameBody::Accepted { ballot, base }));
    let said = frames(run(&mut node, 1_500));
    // Looked at with each heartbeat, a check_timeout of 250 ms after it was accepted at the earliest.
    let why = UnfinishedReason::Accepted;
    let unfinished = (at(1_400), addr(0), FrameBody::Request(ChangeRequest::Unfinished { base, why }));
    assert_eq!(said, [unfinished]);
}

#[test]
//= docs/protocol.md#st-3
fn accepting_ones_own_expulsion_isolates_first() {
    let (mut node, view) = settled(2);
    reply(&mut node, 1_010, with_header(heartbeat(0, 2, &view, 1), |header| header.ack = ack(1)));
    let change = Change { expelled: vec![expelled(2)], ..Change::empty(&view, id(0)) };
    let proposal = FrameBody::RequestAccept { ballot: ROUND_ZERO, change };
    let said = reply(&mut node, 1_020, frame(0, 2, &view, 1, proposal));
    let [Output::Event(Event::Isolated(_)), Output::SendStream { frame, .. }] = said.as_slice() else {
        panic!("{said:?}")
    };
    assert!(matches!(frame.body, FrameBody::Accepted { .. }) && frame.header.flags.isolated, "{frame:?}");
}

#[test]
//= docs/protocol.md#vw-23
fn an_empty_change_finishes_a_view() {
    let (mut node, view) = settled(0);
    let why = UnfinishedReason::RemovalVote;
    let unfinished = FrameBody::Request(ChangeRequest::Unfinished { base: view.id(), why });
    node.step(at(1_010), frame(2, 0, &view, 1, unfinished));
    let said = frames(run(&mut node, 1_100));
    let proposal = FrameBody::RequestAccept { ballot: ROUND_ZERO, change: Change::empty(&view, id(0)) };
    assert_eq!(said, [1, 2].map(|n| (at(1_010), addr(n), proposal.clone())));
}

#[test]
//= docs/protocol.md#fd-3
fn a_verifier_hears_an_overtaken_checker() {
    let (mut node, view) = settled(1);
    reply(&mut node, 1_010, heartbeat(0, 1, &view, 7));
    let asked =
        DatagramBody::HeartbeatRequest { target: id(1), request: RequestId(1), reason: Reason::Silent };
    assert_eq!(reply(&mut node, 1_020, datagram(0, 1, &view, 6, asked)), []);
    let verify = DatagramBody::VerifyRequest { check: CheckId(1), suspect: member(2).id };
    let outputs = reply(&mut node, 1_020, datagram(0, 1, &view, 5, verify));
    assert!(outputs.iter().any(|output| matches!(output, Output::StartProbe { .. })), "{outputs:?}");
}

#[test]
//= docs/protocol.md#wr-4
fn strangers_get_no_more_bytes_than_they_sent() {
    let (mut node, view) = settled(1);
    // With a change accepted, headers are longer than the stranger's.
    let proposal = FrameBody::RequestAccept { ballot: ROUND_ZERO, change: Change::empty(&view, id(0)) };
    reply(&mut node, 1_010, frame(0, 1, &view, 1, proposal));
    let stranger = heartbeat(9, 1, &view, 1);
    let Input::Datagram { datagram: question, .. } = &stranger else { unreachable!("a datagram") };
    let spent = encoded_datagram(question).len();
    let said = reply(&mut node, 1_020, stranger);
    let [Output::Send { to, datagram }] = said.as_slice() else { panic!("{said:?}") };
    assert_eq!((*to, &datagram.body), (addr(9), &DatagramBody::NotAMember { view: view.id() }));
    assert!(encoded_datagram(datagram).len() <= spent, "{datagram:?} for {spent} bytes");
}

/// Forges a frame as a stranger would, since numbers can't be set here.
fn with_last_number(view: &View) -> FrameBody {
    let encoded = |body| encoded_frame(&Frame { header: header(0, 1, view, 1), body });
    let mut bytes = encoded(whole(view));
    // The kind of the frame, the variant of the installation, the number.
    let index = encoded(FrameBody::ViewRequest { held: ViewId::NONE }).len() - 2 + 2;
    bytes.splice(index..=index, [253, 255, 255, 255, 255, 255, 255, 255, 255]);
    let frame = codec::decode_frame(&bytes).expect("a frame in its only form");
    let FrameBody::Install(Installation::Whole { view: forged, .. }) = &frame.body else {
        panic!("{frame:?}")
    };
    assert_eq!(forged.number(), u64::MAX);
    frame.body
}

#[test]
//= docs/protocol.md#vw-5
fn a_joiner_refuses_a_view_without_successor() {
    let view = first_view(CLUSTER, 3, timing());
    let next = view.apply(&Change::empty(&view, id(0))).unwrap();
    for (body, is_taken) in [(with_last_number(&next), false), (whole(&next), true)] {
        let mut node = joiner(1, &mut Config::new("test"));
        let (seeds, token) = (next.seeds().clone(), next.token());
        let info = ClusterInfo { seeds, token, ..in_cluster(0, CLUSTER, 0, next.number()) };
        node.step(at(1_000), frame(0, 1, &next, 1, FrameBody::Coordinator(info)));
        let asked = frames(run(&mut node, 1_500));
        assert!(asked.iter().any(|(_, to, body)| *to == addr(0) && matches!(body, FrameBody::Join { .. })));
        node.step(at(1_500), frame(0, 1, &next, 2, body));
        assert_eq!(matches!(node.phase, Phase::InView(_)), is_taken);
    }
}

#[test]
//= docs/protocol.md#fd-21
fn checkers_of_another_cluster_are_told_so() {
    let (mut node, view) = settled(1);
    assert_eq!(checked(&mut node, view.cluster(), id(1)), CheckAnswer::Ok);
    assert_eq!(checked(&mut node, ClusterId::from_bytes([9; 16]), id(1)), CheckAnswer::Elsewhere);
}

#[test]
//= docs/protocol.md#fd-22
fn a_member_checked_under_another_id_says_its_own() {
    let (mut node, view) = member_of_three(1);
    drain(&mut node);
    // Id 2 is a member of the view, and id 9 is not.
    for target in [id(2), id(9)] {
        assert_eq!(checked(&mut node, view.cluster(), target), CheckAnswer::Other(id(1)));
    }
}

#[test]
fn nothing_that_arrives_behind_a_shutdown_is_answered() {
    let (mut node, view) = member_of_three(1);
    let ask = DatagramBody::HeartbeatRequest { target: id(1), request: RequestId(1), reason: Reason::Silent };
    let request = CheckRequest { cluster: view.cluster(), target: id(1), view: view.id() };
    let arrivals = |number| {
        [
            datagram(0, 1, &view, number, ask.clone()),
            frame(0, 1, &view, number, FrameBody::ViewRequest { held: ViewId::NONE }),
            Input::CheckAsked { handle: CheckHandle(number), request: request.clone() },
        ]
    };
    drain(&mut node);
    for input in arrivals(5) {
        assert_ne!(reply(&mut node, 1_000, input), [], "a member that runs answers");
    }
    // The driver reads all of these in one batch, and drains only then.
    for input in [Input::Command(Command::Abort)].into_iter().chain(arrivals(6)) {
        node.step(at(1_000), input);
    }
    node.step(at(9_000), Input::Timeout);
    assert_eq!(drain(&mut node), [Output::Ended(StopReason::Aborted)]);
}

#[test]
fn what_is_dropped_unread_has_a_cause() {
    let (mut node, view) = member_of_three(1);
    let mut dropped = |input| {
        node.step(at(1_010), input);
        node.dropped().map(DropCause::name)
    };
    assert_eq!(dropped(heartbeat(0, 1, &view, 5)), None);
    assert_eq!(dropped(heartbeat(0, 1, &view, 5)), Some("old_number"));
    assert_eq!(dropped(heartbeat(0, 1, &view, 6)), None);
    assert_eq!(dropped(heartbeat(0, 2, &view, 7)), Some("other_recipient"));
    assert_eq!(dropped(heartbeat(1, 1, &view, 7)), Some("other_recipient"));
    let foreign = with_header(heartbeat(0, 1, &view, 7), |header| header.cluster = OTHER.tag());
    assert_eq!(dropped(foreign), Some("other_cluster"));
    let request = || FrameBody::ViewRequest { held: view.id() };
    assert_eq!(dropped(frame(0, 1, &view, 1, request())), None);
    assert_eq!(dropped(frame(0, 2, &view, 2, request())), Some("other_recipient"));
}

#[test]
//= docs/protocol.md#vw-3
fn a_leaver_waits_for_a_majority_to_know() {
    let (mut node, view) = member_of_three(1);
    let (next, decided) = leave(&view, &[2]);
    let install = [install(decided.change)];
    // Somebody who has not shown yet that it holds the view itself hands it on.
    node.step(at(1_010), frame(0, 1, &view, 2, install[0].clone()));
    assert_eq!(node.view().map(|v| v.id()), Some(next.id()));
    drain(&mut node);
    let answers = |node: &mut Node, number, leaving| {
        let asked = frame(2, 1, &view, number, FrameBody::ViewRequest { held: view.id() });
        let asked = with_header(asked, |header| header.flags.leaving = leaving);
        reply(node, 1_030, asked).into_iter().filter_map(sent_back).collect::<Vec<_>>()
    };
    // Only this member is known to hold it, one of two seats left of three.
    assert_eq!(answers(&mut node, 3, true), []);
    assert_eq!(answers(&mut node, 4, false), [], "sent before it wished to leave");
    reply(&mut node, 1_030, heartbeat(0, 1, &next, 9));
    assert_eq!(answers(&mut node, 5, true), install);
}

#[test]
//= docs/protocol.md#st-11
fn a_joiner_answers_checks_as_joining() {
    let mut node = joiner(1, &mut Config::new("test"));
    assert_eq!(checked(&mut node, CLUSTER, id(1)), CheckAnswer::Joining);
    assert_eq!(checked(&mut node, CLUSTER, id(2)), CheckAnswer::Other(id(1)));
}
