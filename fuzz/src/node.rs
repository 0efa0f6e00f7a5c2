//! Any list of operations on one node: messages of members, former members and strangers, results, time, commands.
//!
//! The bytes of an input choose the operations and what they carry, out of small pools, so that what is said concerns the
//! node more often than not. After every call the outputs are judged (`node/judge.rs`).

mod answers;
mod cast;
mod changes;
mod datagrams;
mod frames;
mod headers;
mod judge;
mod stage;

use std::time::Duration;

use gms_core::Token;
use gms_core::engine::{
    Command, CommandToken, FrameToken, Input, ProbeId, RoleCommand, Target, Update, WatchId,
};
use gms_core::evidence::ProbeOutcome;
use gms_core::protocol::message::CheckRequest;
use gms_core::roles::{ClaimId, ClaimRequest};
use gms_core::seeds::{SeedChange, SeedName};
use gms_core::transport::{CheckHandle, Misfit, SendFailure, WatchEnd, WatchReport};
use gms_core::view::ViewId;

use super::draw::Draw;
use stage::Stage;

/// Most operations of one input: an input that is longer only repeats itself.
const OPERATIONS_MAX: u32 = 600;
/// What became of an input.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Account {
    /// Operations performed.
    pub operations: u32,
    /// Outputs of the node.
    pub outputs: u64,
    /// Views installed.
    pub views: u64,
    /// A hash over everything that the node put out.
    pub trace: u64,
    /// The kinds of messages that the node was given.
    pub kinds: std::collections::BTreeSet<String>,
}

/// The kinds of operations; a byte chooses one, and those that are listed several times come more often.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Operation {
    /// Wakes the node when it asked to be woken.
    Wake,
    /// Wakes it so, several times.
    WakeOften,
    /// Wakes it at another time, as if it had been busy or asleep.
    WakeLate,
    /// Lets time pass without waking it.
    Pass,
    /// Peers send the heartbeats that they should.
    Beat,
    /// Peers answer what they were asked.
    Answer,
    /// A datagram of any content.
    Datagram,
    /// A frame of any content.
    Frame,
    /// The same in a datagram.
    FrameInDatagram,
    /// What became of a frame.
    FrameResult,
    /// What a probe brought.
    ProbeResult,
    /// A watch connection ends, or a datagram finds nobody.
    Sign,
    /// A check is asked.
    Check,
    /// The application wants something.
    Command,
    /// Something happens in the member's own process: to its disk, its address or its clients. Or
    /// peers send it their lists of quiet members.
    Process,
}

/// Which operation a byte stands for, modulo the length.
pub(super) const OPERATIONS: [Operation; 24] = [
    Operation::Wake,
    Operation::WakeOften,
    Operation::Beat,
    Operation::Answer,
    Operation::Datagram,
    Operation::Frame,
    Operation::ProbeResult,
    Operation::Command,
    Operation::WakeLate,
    Operation::Pass,
    Operation::Check,
    Operation::FrameResult,
    Operation::Wake,
    Operation::WakeOften,
    Operation::Beat,
    Operation::Answer,
    Operation::Datagram,
    Operation::Frame,
    Operation::ProbeResult,
    Operation::Beat,
    Operation::Answer,
    Operation::Datagram,
    Operation::Frame,
    Operation::Sign,
];

/// Runs the operations that `bytes` stand for.
///
/// # Panics
///
/// Where an invariant does not hold.
pub fn node(bytes: &[u8]) {
    replay(bytes);
}

/// As [`node`]; says what happened.
///
/// # Panics
///
/// Where an invariant does not hold.
pub fn replay(bytes: &[u8]) -> Account {
    let mut stage = Stage::new(Draw::new(bytes));
    let mut operations = 0;
    while operations < OPERATIONS_MAX && !stage.draw.is_over() && !stage.node().is_stopped() {
        operations += 1;
        perform(&mut stage);
        stage.look();
    }
    if stage.node().is_stopped() {
        // Nothing may follow, whatever comes.
        (0..16).for_each(|_| perform(&mut stage));
        check(&mut stage);
    }
    stage.end(operations)
}

fn perform(stage: &mut Stage<'_>) {
    let rare = stage.draw.rarely(2).map(|n| [Operation::FrameInDatagram, Operation::Process][n]);
    match rare.unwrap_or_else(|| stage.draw.of(&OPERATIONS)) {
        Operation::Wake => stage.wake(),
        Operation::WakeOften => {
            for _ in 0..=stage.draw.below(16) {
                stage.wake();
            }
        }
        Operation::WakeLate => {
            let span = span(stage);
            stage.pass(span);
            stage.settle();
        }
        Operation::Pass => {
            let span = span(stage);
            stage.pass(span);
        }
        Operation::Beat => headers::beat(stage),
        Operation::Answer => answers::answer(stage),
        Operation::Datagram => datagrams::deliver(stage),
        Operation::Frame => frames::deliver(stage, false),
        Operation::FrameInDatagram => frames::deliver(stage, true),
        Operation::FrameResult => frame_result(stage),
        Operation::ProbeResult => probe_result(stage),
        Operation::Sign => sign(stage),
        Operation::Check => check(stage),
        Operation::Command => command(stage),
        Operation::Process => process(stage),
    }
}

/// A span around those that rules speak of.
pub(super) fn span(stage: &mut Stage<'_>) -> Duration {
    let timing = stage.timing();
    let (t, interval) = (timing.member_timeout, timing.heartbeat_interval);
    let exact = [
        Duration::from_millis(1),
        interval / 2,
        interval,
        timing.check_timeout,
        timing.refused_grace,
        timing.refused_grace / 2,
        t,
        timing.removal_silence(),
        t * 2,
        t * 5,
        Duration::ZERO,
        Duration::from_nanos(1),
    ];
    match stage.draw.below(16) {
        n @ 0..12 => exact[n],
        12 => Duration::from_micros(stage.draw.wide() % 10_000_000),
        13 => t * 100,
        14 => Duration::from_hours(365 * 24),
        _ => interval - Duration::from_nanos(1),
    }
}

fn sign(stage: &mut Stage<'_>) {
    if stage.draw.below(2) == 0 {
        let to = cast::address_of(stage.draw.below(cast::ALL));
        let is_even = to.port().is_multiple_of(2);
        let misfit = Input::Misfit { at: to, misfit: Misfit::Key };
        return stage.feed(if is_even { misfit } else { Input::Unreachable { to } });
    }
    let watch = match stage.draw.below(8) {
        0 => WatchId(stage.draw.wide()),
        _ => stage.said.watches.pick(&mut stage.draw).unwrap_or(WatchId(1)),
    };
    let ends = [WatchEnd::Broken, WatchEnd::Refused, WatchEnd::Goodbye, WatchEnd::Failed];
    let report = stage.draw.rarely(1).map_or_else(|| stage.draw.of(&ends).into(), |_| WatchReport::proved());
    stage.feed(Input::WatchEnded { watch, report });
}

fn process(stage: &mut Stage<'_>) {
    match stage.draw.below(8) {
        2 => frames::deliver_quiet_lists(stage),
        0 | 1 => stage.feed(Input::Update(Update::SeedsStored(Ok(stage.node().seeds().clone())))),
        3 | 4 => {
            let seeds = cast::seeds(stage.draw.below(cast::MEMBERS));
            let addresses = seeds.names().iter().filter_map(|it| Some((it.clone(), it.address()?))).collect();
            let target = Target { seeds, addresses, confirmed: vec![any_seed(stage)] };
            stage.call(None, |engine, now| drop(engine.step_seeds(now, target)));
        }
        // Rare, since it ends the run.
        5 if stage.draw.one_in(8) => stage.feed(Input::AddressChanged(cast::member(11).endpoint)),
        _ => {
            let requests = [ClaimRequest::role("c"), ClaimRequest::lock("c"), ClaimRequest::shards("d", 4)];
            let (id, request) = (ClaimId(stage.fresh()), stage.draw.of(&requests));
            stage.call(None, |engine, now| drop(engine.open_claim(now, id, request)));
        }
    }
}

fn frame_result(stage: &mut Stage<'_>) {
    let failures = [
        SendFailure::Refused,
        SendFailure::Broken,
        SendFailure::TimedOut,
        SendFailure::Unreachable,
        SendFailure::NotQueued,
        SendFailure::Local,
    ];
    let token = match stage.draw.below(8) {
        0 => FrameToken(stage.draw.wide()),
        _ => stage.said.tokens.pick(&mut stage.draw).unwrap_or(FrameToken(1)),
    };
    // A frame that was sent is not reported.
    if stage.draw.below(3) > 0 {
        let failure = stage.draw.of(&failures);
        stage.feed(Input::FrameFailed { token, failure });
    }
}

fn probe_result(stage: &mut Stage<'_>) {
    let other = stage.id();
    let outcomes = [
        ProbeOutcome::Ok,
        ProbeOutcome::Refused,
        ProbeOutcome::TimedOut,
        ProbeOutcome::Other(other),
        ProbeOutcome::Sick,
        ProbeOutcome::Reset,
        ProbeOutcome::Unreachable,
        ProbeOutcome::LocalFault,
        ProbeOutcome::Garbage,
        ProbeOutcome::Elsewhere,
    ];
    // A probe that was stopped may have ended just before; one that never was is a fault of the driver's.
    let probe = match stage.draw.below(8) {
        0 => ProbeId(stage.draw.wide()),
        _ => stage.said.probes.pick(&mut stage.draw).unwrap_or(ProbeId(1)),
    };
    let outcome = stage.draw.of(&outcomes);
    stage.feed(Input::ProbeDone { probe, outcome });
}

fn check(stage: &mut Stage<'_>) {
    let target = if stage.draw.one_in(3) { stage.id() } else { stage.node().me().id };
    let view = stage.view_number();
    let view = ViewId(stage.draw.number(view));
    let cluster = stage.cluster();
    let handle = CheckHandle(stage.fresh());
    stage.feed(Input::CheckAsked { handle, request: CheckRequest { cluster, target, view } });
}

fn command(stage: &mut Stage<'_>) {
    let member = stage.id();
    let command = match stage.draw.below(16) {
        0..=3 => Command::Suspect { member },
        4..=8 => Command::Check { token: CommandToken(stage.fresh()), member },
        9..=10 => Command::Remove { member, reason: cast::long_text(&mut stage.draw) },
        11 => Command::SetSick(stage.draw.one_in(2)),
        12 => match stage.draw.below(6) {
            0 => Command::SetTags(vec![(cast::text(&mut stage.draw), String::from("v"))]),
            1 => Command::Drain(stage.draw.one_in(2)),
            _ => role_command(stage),
        },
        13 => match stage.draw.below(3) {
            0 => Command::ChangeSeeds { change: seed_change(stage), confirmed: vec![any_seed(stage)] },
            1 => Command::Recover { lost: vec![any_seed(stage)] },
            _ => {
                Command::SeedAddresses(vec![(any_seed(stage), cast::address_of(stage.draw.below(cast::ALL)))])
            }
        },
        14 => Command::Leave,
        // Rare, since it ends the run.
        _ if stage.draw.one_in(16) => Command::Abort,
        _ => Command::SetSick(false),
    };
    stage.feed(Input::Command(command));
}

/// The application wants a role, or has stopped working on it.
fn role_command(stage: &mut Stage<'_>) -> Command {
    let role = role(stage);
    let any = Token(stage.draw.wide());
    let turn = stage.node().turn(&role).unwrap_or(any);
    let request = match stage.draw.below(6) {
        0 | 1 => RoleCommand::Take,
        2 => RoleCommand::TakeShards(4),
        3 => RoleCommand::GiveUp(turn),
        4 => RoleCommand::Quit,
        _ => return Command::MoveRole { role, to: stage.id() },
    };
    Command::Role { role, command: request }
}

/// One of a few roles.
pub(super) fn role(stage: &mut Stage<'_>) -> String {
    stage.draw.of(&["a", "b", "a/0", "a/3"]).to_owned()
}

/// Any process's name as a seed.
pub(super) fn any_seed(stage: &mut Stage<'_>) -> SeedName {
    cast::seed(stage.draw.below(cast::ALL))
}

/// One seed more or less.
pub(super) fn seed_change(stage: &mut Stage<'_>) -> SeedChange {
    let seed = any_seed(stage);
    if stage.draw.one_in(2) { SeedChange::Add(seed) } else { SeedChange::Remove(seed) }
}
