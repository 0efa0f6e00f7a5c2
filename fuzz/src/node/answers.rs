//! Peers that answer what the node asked them, as a healthy member would: the way to states that lie deep.

use std::time::Duration;

use gms_core::Token;
use gms_core::config::TimingOverrides;
use gms_core::engine::Input;
use gms_core::evidence::Finding;
use gms_core::protocol::message::{
    Answers, Asked, ClusterInfo, Datagram, DatagramBody, Frame, FrameBody, Installation, Membership,
};
use gms_core::transport::ReplyHandle;
use gms_core::view::ViewId;

use super::stage::{Question, Stage};
use super::{cast, headers};

/// What a peer says to a question.
enum Reply {
    Datagram(DatagramBody),
    Frame(FrameBody),
}

/// Some peers answer all that they were asked since the last time; what was put to the others is lost.
pub fn answer(stage: &mut Stage<'_>) {
    let deaf = stage.draw.byte();
    for (n, question) in std::mem::take(&mut stage.said.questions) {
        if n < 8 && deaf & (1 << n) != 0 {
            continue;
        }
        for reply in replies(stage, n, &question) {
            give(stage, n, reply);
        }
    }
}

fn give(stage: &mut Stage<'_>, n: usize, reply: Reply) {
    let (from, received_at) = (cast::address_of(n), stage.now);
    match reply {
        Reply::Datagram(body) => {
            let header = headers::proper_datagram(stage, n);
            stage.feed(Input::Datagram { from, received_at, datagram: Datagram { header, body } });
        }
        Reply::Frame(body) => {
            let (header, reply) = (headers::proper(stage, n), ReplyHandle(stage.fresh()));
            stage.feed(Input::Frame { from, reply, received_at, frame: Frame { header, body } });
        }
    }
}

fn replies(stage: &Stage<'_>, n: usize, question: &Question) -> Vec<Reply> {
    match question {
        Question::Datagram(body) => to_datagram(stage, n, body).into_iter().collect(),
        Question::Frame(body) => to_frame(stage, n, body),
    }
}

fn to_datagram(stage: &Stage<'_>, n: usize, body: &DatagramBody) -> Option<Reply> {
    let heartbeat = |answers| Some(Reply::Datagram(DatagramBody::Heartbeat { answers }));
    match body {
        DatagramBody::HeartbeatRequest { request, .. } => heartbeat(Answers::Request(*request)),
        DatagramBody::SuspectMembers { accusation, .. } => heartbeat(Answers::Accusation(*accusation)),
        DatagramBody::VerifyRequest { check, suspect } => {
            let (check, suspect, finding) = (*check, *suspect, Finding::Refused);
            Some(Reply::Datagram(DatagramBody::VerifyReply { check, suspect, finding }))
        }
        DatagramBody::FindCoordinator { asked, .. } => {
            Some(Reply::Datagram(DatagramBody::Coordinator(Box::new(info(stage, n, *asked)))))
        }
        _ => None,
    }
}

fn to_frame(stage: &Stage<'_>, n: usize, body: &FrameBody) -> Vec<Reply> {
    let one = match body {
        FrameBody::RequestRemovalVote { base, members, .. } => {
            let granted = members.iter().map(|target| {
                let (member, check) = (target.member, target.check);
                Reply::Frame(FrameBody::RemovalVote { base: *base, member, check })
            });
            return granted.collect();
        }
        FrameBody::RequestPromise { ballot, base, .. } => {
            FrameBody::Promised { ballot: *ballot, base: *base, accepted: None }
        }
        FrameBody::RequestAccept { ballot, change } => {
            FrameBody::Accepted { ballot: *ballot, base: change.base }
        }
        FrameBody::Install(Installation::Changes(changes)) => match changes.last() {
            Some(last) => FrameBody::Installed { view: last.change.makes() },
            None => return Vec::new(),
        },
        FrameBody::Install(Installation::Whole { view, .. }) => FrameBody::Installed { view: view.id() },
        FrameBody::FindCoordinator { asked, .. } => FrameBody::Coordinator(info(stage, n, *asked)),
        // A seed that is in no cluster wants one with the node, too.
        FrameBody::Join { .. } if n < stage.seats && n.is_multiple_of(2) => FrameBody::Join {
            cluster_name: String::from(cast::CLUSTER_NAME),
            member: Box::new(cast::seated(n, stage.seats)),
            timing: TimingOverrides::default(),
            seeds: cast::seeds(stage.seats),
        },
        _ => return Vec::new(),
    };
    vec![Reply::Frame(one)]
}

/// What `n` says about its cluster: odd ones are in the node's, even ones in none.
fn info(stage: &Stage<'_>, n: usize, asked: Asked) -> ClusterInfo {
    let membership = (n % 2 == 1).then(|| Membership {
        cluster: stage.cluster(),
        coordinator: cast::id_of(n),
        endpoint: cast::member(n).endpoint,
        view: ViewId(stage.view_number().max(1)),
        isolated: false,
    });
    ClusterInfo {
        cluster_name: String::from(cast::CLUSTER_NAME),
        sender: cast::id_of(n),
        asked,
        seat: u8::try_from(n).ok().filter(|_| n < stage.seats),
        seeds: cast::seeds(stage.seats),
        token: Token::NONE,
        unix_us: 0,
        lease_left: Duration::ZERO,
        membership,
    }
}
