//! Changes, views and what belongs to them: most fit the node's view, some are bent.

use std::sync::Arc;
use std::time::Duration;

use gms_core::Token;
use gms_core::config::Timing;
use gms_core::evidence::{Accusation, Evidence, Finding, ProbeOutcome, Reason, Verdict, VerifierReport};
use gms_core::member::{Member, MemberId};
use gms_core::protocol::codec;
use gms_core::protocol::message::{Decided, Frame, FrameBody, Header, Installation};
use gms_core::roles::{Owner, RoleChange, RoleRequest, ShardsRequest};
use gms_core::view::{Change, Crashed, Expelled, View, ViewId};

use super::cast;
use super::stage::Stage;

/// The view that the others hold: the node's, or one that it may join.
fn base(stage: &mut Stage<'_>) -> View {
    match stage.node().view() {
        Some(view) => View::clone(view),
        None => {
            let timing = stage.timing();
            let n = 1 + stage.draw.below(cast::ALL - 1);
            stage.first_view(&[n], timing)
        }
    }
}

/// A change of the node's view: one that it proposed, or another.
pub fn any_change(stage: &mut Stage<'_>) -> Change {
    if stage.draw.one_in(4)
        && let Some(change) = stage.said.changes.pick(&mut stage.draw)
    {
        return change;
    }
    let base = base(stage);
    change_of(stage, &base)
}

fn change_of(stage: &mut Stage<'_>, base: &View) -> Change {
    let mut change = Change::empty(base, cast::id_of(1));
    for _ in 0..=stage.draw.below(3) {
        match stage.draw.below(8) {
            0 => change.joined.push(record(stage).into()),
            1 => change.left.push(stage.id()),
            2 | 3 => {
                let member = member_of(stage, base);
                let evidence = Arc::new(evidence(stage));
                change.crashed.push(Crashed { member, evidence });
            }
            4 => {
                let member = member_of(stage, base);
                let reason = cast::text(&mut stage.draw);
                change.expelled.push(Expelled { member, reason, by: String::from("m1") });
            }
            5 if stage.draw.one_in(2) => change.updated.push(record(stage).into()),
            5 => change.seeds = base.seeds().changed(&super::seed_change(stage)),
            7 => change.roles.push(role_change(stage)),
            _ => {}
        }
    }
    if stage.draw.one_in(8) {
        change.base = ViewId(stage.draw.number(change.base.0));
    }
    if stage.draw.one_in(12) {
        change.base_digest = cast::any_digest(&mut stage.draw);
    }
    change
}

/// Most roles have an owner, and that is mostly the node: it has turns to begin and to end.
fn role_change(stage: &mut Stage<'_>) -> RoleChange {
    let owners =
        [Owner::Member(stage.node().me().id), Owner::Member(stage.id()), Owner::Free, Owner::Blocked];
    let owner = stage.draw.of(&owners);
    if stage.draw.rarely(1).is_some() {
        // The state of a job travels in the name of a row, one character for each byte.
        let state: String = any_bytes(stage).into_iter().map(char::from).collect();
        return RoleChange::owner(format!("\0{}\0{state}", super::role(stage)), owner);
    }
    match stage.draw.below(4) {
        0 => RoleChange::to(super::role(stage), Some(stage.id())),
        1 => RoleChange::to(super::role(stage), None),
        _ => RoleChange::owner(super::role(stage), owner),
    }
}

/// A member of the view; seldom the node itself, which would end the run.
fn member_of(stage: &mut Stage<'_>, base: &View) -> MemberId {
    let place = stage.draw.below(base.len());
    let found = base.members()[place].member.id;
    let is_me = found == stage.node().me().id;
    if is_me && !stage.draw.one_in(4) { cast::id_of(1) } else { found }
}

/// Somebody's record, now and then out of bounds.
pub fn record(stage: &mut Stage<'_>) -> Member {
    let n = stage.draw.below(cast::ALL);
    let mut member = cast::member(n);
    match stage.draw.below(16) {
        12 => member.name = cast::text(&mut stage.draw),
        9 => {
            let (role, done) = (super::role(stage), Token(stage.draw.wide()));
            let shard = stage.draw.number(3) as u16;
            let shards = ShardsRequest { count: 4, given_up: vec![shard], busy: vec![shard / 2] };
            let shards = stage.draw.one_in(2).then_some(shards);
            member.roles = vec![RoleRequest { role, done, shards }; stage.draw.below(66)];
        }
        10 => member.drains = true,
        11 | 13 => member.seat = Some(super::any_seed(stage)),
        14 => member.tags = vec![(cast::text(&mut stage.draw), String::from("v")); stage.draw.below(18)],
        15 => member.endpoint.check_addr.set_port(0),
        _ => {}
    }
    match stage.draw.rarely(3) {
        Some(0) => match stage.draw.byte() {
            // A delta.
            9 => {
                (member.wire.oldest.0, member.wire.newest.0) = (4, 0);
                member.extensions = vec![(9, any_bytes(stage))];
            }
            number => member.extensions = vec![(number % 4, any_bytes(stage))],
        },
        Some(_) => with_notes(stage, &mut member),
        None => {}
    }
    member.version = 1;
    member
}

fn any_bytes(stage: &mut Stage<'_>) -> Vec<u8> {
    (0..stage.draw.below(48)).map(|_| stage.draw.byte()).collect()
}

/// Gives a record a role request with flags, and notes that are whole in form and of any content.
fn with_notes(stage: &mut Stage<'_>, member: &mut Member) {
    let shards = stage.draw.one_in(4).then(|| ShardsRequest { count: 4, ..ShardsRequest::default() });
    member.roles = vec![RoleRequest { role: super::role(stage), done: Token::NONE, shards }];
    let mut bytes = vec![stage.draw.byte()];
    for _ in 0..stage.draw.below(4) {
        let (number, mut value) = (stage.draw.byte() % 5, any_bytes(stage));
        // A job's status update belongs to no request, and begins with the role's name.
        let place: u16 = if number == 4 { 0xFFFF } else { 0 };
        if number == 4 {
            value.splice(..0, *b"a\0");
        }
        bytes.extend([&place.to_be_bytes()[..], &[number, 0, value.len() as u8], &value].concat());
    }
    member.extensions = vec![(1, bytes)];
}

fn evidence(stage: &mut Stage<'_>) -> Evidence {
    let probes = [None, Some(ProbeOutcome::Refused), Some(ProbeOutcome::TimedOut), Some(ProbeOutcome::Ok)];
    let accusation = |stage: &mut Stage<'_>| Accusation {
        by: stage.id(),
        reason: reason(stage),
        silent_for: any_span(stage),
        age: any_span(stage),
    };
    let many = if stage.draw.one_in(32) { 300 } else { 1 };
    let accusations = vec![accusation(stage); many];
    Evidence {
        checker: stage.id(),
        reason: reason(stage),
        accusations,
        more_accusations: u32::from(stage.draw.byte()),
        silent_for: any_span(stage),
        check_took: any_span(stage),
        requests_sent: stage.draw.byte(),
        probe: stage.draw.of(&probes),
        verifiers: vec![VerifierReport { by: stage.id(), finding: Some(Finding::Refused) }],
        verdict: stage.draw.of(&[Verdict::Gone, Verdict::Silent, Verdict::Alive]),
        removal_votes: vec![stage.id()],
    }
}

/// What an install carries: changes of the node's view and of those that follow, or a whole view.
pub fn installation(stage: &mut Stage<'_>) -> Installation {
    let mut view = base(stage);
    let mut changes = Vec::new();
    let is_whole = stage.draw.one_in(2);
    for _ in 0..=stage.draw.below(4) {
        let change = change_of(stage, &view);
        let digest = change.digest();
        if let Ok(next) = view.apply(&change) {
            view = next;
        }
        let digest = if stage.draw.one_in(12) { cast::any_digest(&mut stage.draw) } else { digest };
        changes.push(Decided { change, digest });
    }
    if !is_whole {
        return Installation::Changes(changes);
    }
    Installation::Whole { view: Box::new(whole(stage, view)), startup_grace: any_span(stage) }
}

/// A view as it arrives whole: as it is, with the node in it, or forged.
fn whole(stage: &mut Stage<'_>, view: View) -> View {
    let me = stage.node().me().clone();
    let mut view = view;
    if !view.contains(&me.id) {
        let mut change = Change::empty(&view, me.id);
        change.joined.push(me.into());
        view = view.apply(&change).unwrap_or(view);
    }
    match stage.draw.below(6) {
        4 => {
            let number = stage.draw.number(view.number());
            forged(&view, number)
        }
        5 => {
            let mut timing = Timing::clone(view.timing());
            timing.member_timeout = any_span(stage);
            stage.first_view(&[0], timing)
        }
        _ => view,
    }
}

/// `view` with another number, as only a forger makes it: on the wire.
fn forged(view: &View, number: u64) -> View {
    let held = encoded(FrameBody::ViewRequest { held: ViewId(0) });
    let header_bytes = held.len() - 2;
    let mut bytes = encoded(FrameBody::Install(Installation::Whole {
        view: Box::new(view.clone()),
        startup_grace: Duration::ZERO,
    }));
    // After the header: the kind of the frame, the variant of the installation, the number.
    let at = header_bytes + 2;
    let form =
        |number: u64| encoded(FrameBody::ViewRequest { held: ViewId(number) })[header_bytes + 1..].to_vec();
    bytes.splice(at..at + form(view.number()).len(), form(number));
    match codec::decode_frame(&bytes).map(|frame| frame.body) {
        Ok(FrameBody::Install(Installation::Whole { view, .. })) => *view,
        other => panic!("the place of the number is another: {other:?}"),
    }
}

fn encoded(body: FrameBody) -> Vec<u8> {
    let header = Header {
        cluster: cast::CLUSTER.tag(),
        sender: cast::id_of(1).short(),
        recipient: cast::id_of(0).short(),
        view: ViewId(1),
        ..Header::default()
    };
    let mut bytes = Vec::new();
    codec::encode_frame(&Frame { header, body }, &mut bytes).expect("a small view");
    bytes
}

/// Why somebody is accused.
pub fn reason(stage: &mut Stage<'_>) -> Reason {
    stage.draw.of(&[
        Reason::Silent,
        Reason::Replaced,
        Reason::Requested,
        Reason::SilentBesideAnother,
        Reason::InSuccession,
    ])
}

/// A span as a message carries it: near those of the rules, or absurd.
pub fn any_span(stage: &mut Stage<'_>) -> Duration {
    match stage.draw.below(4) {
        3 => {
            stage.draw.of(&[Duration::MAX, Duration::from_secs(u64::MAX / 2), Duration::from_nanos(u64::MAX)])
        }
        _ => super::span(stage),
    }
}
