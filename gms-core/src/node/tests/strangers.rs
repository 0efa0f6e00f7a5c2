//! What strangers get: less than they send.

use super::*;
use crate::member::ClusterTag;
use crate::message::codec::decode_datagram;

/// One datagram of each kind, as the format's golden bytes have it.
fn one_of_each_kind() -> Vec<Datagram> {
    let lines =
        include_str!("../../message/codec/golden.txt").lines().filter(|line| line.starts_with("datagram "));
    let bytes = |line: &str| {
        let hex = line.rsplit(' ').next().expect("a line has words").as_bytes();
        let byte = |pair: &[u8]| u8::from_str_radix(str::from_utf8(pair).unwrap(), 16).unwrap();
        hex.chunks(2).map(byte).collect::<Vec<u8>>()
    };
    lines.map(|line| decode_datagram(&bytes(line)).expect("golden bytes decode")).collect()
}

/// The question of a process that knows the cluster's name and seeds, as it is sent and without its zeros.
fn questions() -> [Datagram; 2] {
    let mut joiner = joiner(2, &mut Config::new("test"));
    joiner.step(at(1_000), Input::Timeout);
    let question = drain(&mut joiner).into_iter().find_map(pick!(Output::Send { datagram, .. } => datagram));
    let question = question.expect("a joiner asks");
    let mut short = question.clone();
    if let DatagramBody::FindCoordinator { padding, .. } = &mut short.body {
        *padding = Zeros(0);
    }
    [question, short]
}

/// Gives a datagram to `node` as that of a stranger. Returns how many bytes the stranger gets.
fn answered(node: &mut Node, datagram: &Datagram) -> usize {
    // What it does anyway is no answer.
    node.step(node.now, Input::Timeout);
    drain(node);
    let input = Input::Datagram { from: addr(9), received_at: at(1_000), datagram: datagram.clone() };
    node.step(node.now, input);
    let bytes = drain(node).into_iter().map(|output| match output {
        Output::Send { to, datagram } => {
            assert_eq!(to, addr(9), "{datagram:?}");
            encoded_datagram(&datagram).len()
        }
        _ => 0,
    });
    bytes.sum()
}

#[test]
//= docs/protocol.md#wr-4
fn no_stranger_gets_more_than_it_sent() {
    let mut answers = 0;
    for datagram in one_of_each_kind().into_iter().chain(questions()) {
        let clusters = [CLUSTER.tag(), ClusterTag::NONE];
        let views = [ViewId::NONE, ViewId(1), ViewId(u64::MAX)];
        for (cluster, view) in clusters.into_iter().flat_map(|cluster| views.map(|view| (cluster, view))) {
            let mut datagram = datagram.clone();
            let header = &mut datagram.header;
            (header.cluster, header.view, header.accepted, header.ack) = (cluster, view, None, None);
            (header.sender, header.recipient) = (id(9).short(), id(1).short());
            if let DatagramBody::HeartbeatRequest { target, .. } = &mut datagram.body {
                *target = id(1);
            }
            let joining = joiner(1, &mut Config::new("test"));
            for mut node in [member_of_three(1).0, joining] {
                let bytes = answered(&mut node, &datagram);
                assert!(bytes <= encoded_datagram(&datagram).len(), "{bytes} bytes for {datagram:?}");
                answers += usize::from(bytes > 0);
            }
        }
    }
    assert!(answers > 10, "only {answers} of them were answered");
}

#[test]
//= docs/protocol.md#lv-9
fn a_member_that_is_behind_ignores_joiners() {
    let (mut node, _) = member_of_three(1);
    let [of_member, _] = questions();
    let mut of_joiner = of_member.clone();
    let DatagramBody::FindCoordinator { asker, .. } = &mut of_joiner.body else { panic!("{of_member:?}") };
    *asker = id(9);
    // All of them were read at 1 s.
    for (now, question, answers) in
        [(1_099, &of_joiner, 50), (1_100, &of_joiner, 32), (1_100, &of_member, 50), (1_101, &of_joiner, 32)]
    {
        node.step(at(now), Input::Timeout);
        assert_eq!((0..50).filter(|_| answered(&mut node, question) > 0).count(), answers, "at {now}");
    }
}
