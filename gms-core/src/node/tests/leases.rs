//! When a member may act for its cluster.

use super::*;

/// The events among `outputs`, in words, with their time.
fn events(outputs: Vec<(Timestamp, Output)>) -> Vec<(Timestamp, String)> {
    let event = |(when, output)| match output {
        Output::Event(Event::Joined { .. }) => Some((when, "joined".into())),
        Output::Event(Event::ViewInstalled(change)) => Some((when, format!("view {}", change.view.id()))),
        Output::Event(Event::Isolated(_)) => Some((when, "isolated".into())),
        Output::Event(event) => Some((when, format!("{event:?}"))),
        Output::Ended(reason) => Some((when, format!("ended: {reason:?}"))),
        _ => None,
    };
    outputs.into_iter().filter_map(event).collect()
}

fn lines<const N: usize>(expected: [(u64, &str); N]) -> Vec<(Timestamp, String)> {
    expected.into_iter().map(|(when, what)| (at(when), what.into())).collect()
}

#[test]
//= docs/protocol.md#st-7
fn a_lone_founder_acts_after_the_grace_period() {
    let mut config = lone_config();
    config.timing.member_timeout = Some(Duration::from_secs(1));
    let mut node =
        Node::new(config, member(0), Past::default(), 1, at(1_000)).expect("a valid configuration");
    node.set_unix_time(at(1_000), 5_000_000);
    let began = events(run(&mut node, 2_249));
    assert_eq!(began, lines([(1_000, "joined"), (1_000, "view 1")]));
    assert_eq!((node.lease(), node.status(at(2_249)).startup_grace_left), (None, Duration::from_millis(1)));
    assert_eq!(events(run(&mut node, 60_000)), lines([(2_250, "LeaseStarted { token: Token(5000001) }")]));
    let lease = node.lease().expect("it may act");
    assert_eq!((lease.token, lease.until), (Token(5_000_001), Timestamp::FAR_FUTURE));
    node.step(at(60_000), Input::Command(Command::Leave));
    let ended = lines([(60_000, "LeaseEnded { token: Token(5000001) }"), (60_000, "ended: Left")]);
    assert_eq!(events(run(&mut node, 60_000)), ended);
    assert_eq!(node.lease(), None);
}

#[test]
fn a_node_ends_once() {
    let (mut in_view, _) = member_of_three(0);
    let mut joining = joiner(0, &mut Config::new("test"));
    for (node, now) in [(&mut in_view, 1_900), (&mut joining, 1_000)] {
        run(node, now);
        node.step(at(now), Input::Command(Command::Abort));
        let events = events(run(node, now));
        assert_eq!(events.last(), Some(&(at(now), "ended: Aborted".into())));
        for after in [Command::Abort, Command::Leave] {
            node.step(at(now), Input::Command(after));
            assert_eq!(run(node, now), []);
        }
    }
}

#[test]
//= docs/protocol.md#st-3
//= docs/protocol.md#st-7
fn a_lease_needs_an_ack_after_the_grace_period() {
    let (mut node, view) = member_of_three(2);
    let to_m0 = pick!((_, Output::Send { to, datagram }) if to == addr(0) => datagram.header.number);
    let last = run(&mut node, 1_800).into_iter().filter_map(to_m0).max().expect("it sends heartbeats");
    run(&mut node, 1_900);
    // Sent at 1.8 s, and the startup grace period ends at 2.25 s.
    node.step(at(1_900), ack_of(&view, 1_900, 2, last));
    assert_eq!(events(run(&mut node, 2_249)), []);
    let asks = |(when, output): &(Timestamp, Output)| match output {
        Output::Send { to, datagram: Datagram { header, body: DatagramBody::HeartbeatRequest { .. } } } => {
            Some((*when, *to, header.number))
        }
        _ => None,
    };
    let asked: Vec<_> = run(&mut node, 2_260).iter().filter_map(asks).collect();
    let sent: Vec<_> = asked.iter().map(|(when, to, _)| (*when, *to)).collect();
    assert_eq!(sent, [(at(2_250), addr(0)), (at(2_250), addr(1))], "it waits for no heartbeat");
    assert_eq!(node.lease(), None);
    node.step(at(2_260), ack_of(&view, 2_260, 3, asked[0].2));
    let lease = node.lease().expect("m0 has answered");
    assert_eq!((lease.token, lease.until), (view.token(), at(3_250)));
    let expected = lines([
        (2_260, "LeaseStarted { token: Token(1001) }"),
        (3_250, "isolated"),
        (3_250, "LeaseEnded { token: Token(1001) }"),
    ]);
    let said = events(run(&mut node, 3_300)).into_iter();
    let told = ["LeaseStarted", "isolated", "LeaseEnded"];
    let said: Vec<_> = said.filter(|(_, what)| told.iter().any(|word| what.starts_with(word))).collect();
    assert_eq!(said, expected);
}

/// A virtual machine was moved: m0 says that it got a datagram a minute ago which this member sent just now.
#[test]
//= docs/protocol.md#fd-26
fn a_clock_that_stood_still_ends_the_lease() {
    let (mut node, view) = member_of_three(2);
    let sent = newest_to_m0(&run(&mut node, 2_250));
    node.step(at(2_260), ack_of(&view, 2_260, 1, sent));
    assert!(node.lease().is_some());
    run(&mut node, 2_260);
    let ack = Some(Ack { number: sent, age_us: 60_000_000 });
    node.step(at(2_290), with_header(ack_of(&view, 2_290, 2, sent), |header| header.ack = ack));
    assert_eq!(node.lease(), None);
    let said = run(&mut node, 2_290);
    let sent = newest_to_m0(&said);
    let said: Vec<_> = events(said).into_iter().map(|(_, what)| what).collect();
    assert_eq!(said, ["Paused { lasted: 47.96s }", "isolated", "LeaseEnded { token: Token(1001) }"]);
    node.step(at(2_291), ack_of(&view, 2_291, 3, sent));
    assert!(node.lease().is_some_and(|lease| lease.number == 2), "m0 was asked at once");
}

/// Number of the newest datagram to member 0.
fn newest_to_m0(outputs: &[(Timestamp, Output)]) -> u64 {
    let sent =
        outputs.iter().filter_map(pick!((_, Output::Send { to, datagram }) if *to == addr(0) => datagram));
    sent.map(|datagram| datagram.header.number).max().expect("something was sent")
}

/// A heartbeat with this number, read at `millis`, by which member 0 shows member 2 that it has got datagram `acked`.
fn ack_of(view: &View, millis: u64, number: u64, acked: u64) -> Input {
    let header = Header { ack: ack(acked), ..header(0, 2, view, number) };
    let datagram = Datagram { header, body: DatagramBody::Heartbeat { answers: Answers::Nothing } };
    Input::Datagram { from: addr(0), received_at: at(millis), datagram }
}
