//! What goes into the [`Engine`](crate::engine::Engine) and its node, and what comes out. The trace of a run is its outputs.

use std::net::SocketAddr;
use std::time::Duration;

pub use crate::event::Misfit;
use crate::event::{Event, StopReason};
use crate::evidence::{ProbeOutcome, Verdict};
use crate::member::{Endpoint, MemberId, RecordFault};
use crate::memo::Memo;
use crate::message::{CheckAnswer, CheckRequest, Datagram, Frame, Note, NoteBody};
use crate::model::claim::{ClaimId, ClaimState};
use crate::model::refusals::{ClaimError, MoveRefusal};
use crate::proof::WatchReport;
use crate::seeds::{RecoveryRefusal, SeedChange, SeedChangeRefusal, SeedList, SeedName};
use crate::time::Timestamp;
use crate::token::Token;
use crate::wire::{WireVersion, WireVersions};

/// An input to the protocol: a message, an I/O result, a command or a timeout.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Input {
    /// A datagram was read.
    Datagram {
        /// The packet's source.
        from: SocketAddr,
        /// When it was read from the socket; not later than the `now` passed beside.
        received_at: Timestamp,
        /// The decoded datagram.
        datagram: Datagram,
    },
    /// A frame was read.
    Frame {
        /// The connection's remote address.
        from: SocketAddr,
        /// The connection on which to reply.
        reply: ReplyHandle,
        /// When it was read from the connection.
        received_at: Timestamp,
        /// The decoded frame.
        frame: Frame,
    },
    /// A frame was read from a datagram.
    FrameInDatagram(Frame),
    /// A datagram was read from a stream.
    DatagramOnStream {
        /// When it was read from the connection.
        received_at: Timestamp,
        /// The decoded datagram.
        datagram: Datagram,
    },
    /// A note was read.
    Note(Note),
    /// The application has a question or an answer for a member. It is dropped where no note can go there.
    Tell {
        /// The recipient.
        to: MemberId,
        /// The question or answer.
        body: NoteBody,
    },
    /// A frame could not be delivered.
    FrameFailed {
        /// The token of the frame.
        token: FrameToken,
        /// Why it failed.
        failure: SendFailure,
    },
    /// A probe ended.
    ProbeDone {
        /// The id of the probe.
        probe: ProbeId,
        /// How it ended.
        outcome: ProbeOutcome,
    },
    /// A watch connection ended, or could not be opened.
    WatchEnded {
        /// The id of the connection.
        watch: WatchId,
        /// How it ended, and whether that proves a death.
        report: WatchReport,
    },
    /// The network says that a datagram sent to this address found nobody. A hint: its rate is limited, and anybody
    /// can forge it.
    Unreachable {
        /// The datagram's destination address.
        to: SocketAddr,
    },
    /// An incompatible peer is at this address. Use it for diagnostics only: anyone can forge it.
    Misfit {
        /// The incompatible peer's address.
        at: SocketAddr,
        /// Why the peer is incompatible.
        misfit: Misfit,
    },
    /// A checker asks on a fresh connection.
    CheckAsked {
        /// The handle with which to answer the check.
        handle: CheckHandle,
        /// The question.
        request: CheckRequest,
    },
    /// The application or the driver wants something.
    Command(Command),
    /// The member is to advertise another address. A record's address never changes, so the incarnation ends.
    AddressChanged(Endpoint),
    /// Something has changed in the member's own process.
    Update(Update),
    /// The clock was read: do what is due.
    Timeout,
}

/// A change in the member's own process. It takes effect with the next other input, so many cost one step.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Update {
    /// The wall clock, in microseconds since 1970. A new cluster's tokens begin there.
    WallClock(u64),
    /// A new value for [`Config::take_turns`](crate::config::Config::take_turns). A transport may meet a firewall
    /// at any time.
    StaggerHeartbeats(bool),
    /// The result of [`Output::StoreSeeds`]: the list that is synced to disk, or why it is not.
    SeedsStored(Result<SeedList, String>),
    /// The result of [`Output::StoreMemo`]: the token of the memo that is synced to disk, or why it is not.
    MemoStored(Result<Token, String>),
}

/// An action that the protocol asks its driver to perform.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Output {
    /// Send a datagram, best effort.
    Send {
        /// The destination.
        to: SocketAddr,
        /// The message.
        datagram: Datagram,
    },
    /// Send a frame; report [`Input::FrameFailed`] if it can't be delivered.
    SendStream {
        /// The destination.
        to: Destination,
        /// The message. It is boxed, so that heartbeats, which are nearly all outputs, stay small.
        frame: Box<Frame>,
        /// Give up after this time.
        deadline: Duration,
        /// Identifies the frame in a failure report.
        token: FrameToken,
    },
    /// Send a frame in a datagram, for a member whose streams may be cut. Drop it if it doesn't fit.
    SendFrameInDatagram {
        /// The recipient's addresses.
        to: Endpoint,
        /// The frame.
        frame: Box<Frame>,
    },
    /// Send a note on a stream. Nothing is reported.
    SendNote {
        /// The recipient's stream address.
        to: SocketAddr,
        /// The message.
        note: Box<Note>,
        /// Give up after this time.
        deadline: Duration,
    },
    /// Send a note in a datagram. It fits.
    SendNoteInDatagram {
        /// The destination.
        to: SocketAddr,
        /// The message.
        note: Box<Note>,
    },
    /// Send a datagram on a stream, for a member whose datagrams may be cut. Nothing is reported.
    SendDatagramOnStream {
        /// The recipient's stream address.
        to: SocketAddr,
        /// The message.
        datagram: Box<Datagram>,
        /// Give up after this time.
        deadline: Duration,
    },
    /// A member has a question or an answer for the application.
    Told {
        /// The sender.
        from: MemberId,
        /// The question or answer.
        body: NoteBody,
    },
    /// Make a fresh connection and put the check's question; report
    /// [`Input::ProbeDone`].
    StartProbe {
        /// Identifies the probe in its result.
        probe: ProbeId,
        /// The address to probe and the request to send.
        target: CheckTarget,
        /// Report `TimedOut` after this time.
        deadline: Duration,
    },
    /// The probe's result is not wanted any more; none is reported.
    StopProbe {
        /// The id of the probe.
        probe: ProbeId,
    },
    /// Open a connection to a member's check address and keep it open; report
    /// [`Input::WatchEnded`] when it ends or can't be opened.
    StartWatch {
        /// Identifies the connection in the report of its end.
        watch: WatchId,
        /// The destination.
        address: SocketAddr,
        /// The incarnation that a handshake must reach. Without one, the connection's end proves nothing.
        handshake: Option<MemberId>,
    },
    /// The watch connection is not wanted any more: close it; nothing is reported.
    StopWatch {
        /// The id of the connection.
        watch: WatchId,
    },
    /// Answer an incoming check.
    AnswerCheck {
        /// The check to answer.
        handle: CheckHandle,
        /// The answer.
        answer: CheckAnswer,
    },
    /// Deliver an event to the application.
    Event(Event),
    /// A command's result.
    CommandDone {
        /// The token of the command.
        token: CommandToken,
        /// The command's result.
        result: CommandResult,
    },
    /// Write this list to disk and sync it; report [`Update::SeedsStored`].
    StoreSeeds(SeedList),
    /// Write this to disk and sync it, for [`Setup::stored_memo`](crate::engine::Setup::stored_memo); report
    /// [`Update::MemoStored`]. A newer memo takes the place of one that still waits.
    StoreMemo(Box<Memo>),
    /// Tell a client the state of its claim, or why the claim has ended.
    Claim(ClaimId, Result<ClaimState, ClaimError>),
    /// The incarnation has ended. Drop its connections, and call [`Engine::plan_rejoin`](crate::engine::Engine::plan_rejoin).
    Ended(StopReason),
    /// The member has stopped for good, although its node did not say so.
    Stopped(StopReason),
}

/// Names an incoming connection on which a frame arrived, so that the answer goes back on it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ReplyHandle(pub u64);

/// Names an incoming check that waits for its answer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct CheckHandle(pub u64);

/// Names a command whose result is awaited.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct CommandToken(pub u64);

/// Why a frame was not delivered.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SendFailure {
    /// The destination refused the connection.
    #[error("connection refused")]
    Refused,
    /// The connection broke.
    #[error("connection broken")]
    Broken,
    /// The deadline passed.
    #[error("timed out")]
    TimedOut,
    /// There is no way to that address.
    #[error("unreachable")]
    Unreachable,
    /// The queue towards that address is full, or the transport is closed.
    #[error("not queued")]
    NotQueued,
    /// The peer is incompatible with this member.
    #[error("{0}")]
    Misfit(Misfit),
    /// The attempt failed on this side: no file descriptor, no local address, forbidden.
    #[error("failed locally")]
    Local,
}

/// Why a member ignored a well-formed message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[non_exhaustive]
#[strum(serialize_all = "snake_case")]
pub enum DropCause {
    /// The message carries another cluster's id, or none where one is needed.
    OtherCluster,
    /// The message is meant for another member, or for an earlier run of this process, or speaks in this
    /// member's own name.
    OtherRecipient,
    /// A datagram that was overtaken by a newer one of its sender, or came twice.
    OldNumber,
}

impl DropCause {
    /// The cause's name in counters, in snake case.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// What the application or the driver wants.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Where host names among the seeds lead at the moment. Comes again when that changes.
    SeedAddresses(Vec<(SeedName, SocketAddr)>),
    /// Leave gracefully; ends with [`Event::Stopped`].
    Leave,
    /// Stop at once, without a word to anybody.
    Abort,
    /// Accuse a member: a final check follows.
    Suspect {
        /// The member in question.
        member: MemberId,
    },
    /// Check a member; the result comes as [`Output::CommandDone`](crate::protocol::Output::CommandDone).
    Check {
        /// Identifies the command in its result.
        token: CommandToken,
        /// The member in question.
        member: MemberId,
    },
    /// Have a member removed.
    Remove {
        /// The member in question.
        member: MemberId,
        /// Why, in the user's words; cut off after 512 bytes.
        reason: String,
    },
    /// Have the seed list changed by one entry; see [`Node::refuses_seeds`](crate::protocol::Node::refuses_seeds).
    ChangeSeeds {
        /// The seed to add or remove.
        change: SeedChange,
        /// Seeds that don't run, and the one removed last: the operator says that they will start with the cluster's list.
        confirmed: Vec<SeedName>,
    },
    /// Continue without a majority of the seeds, which is permanently lost.
    Recover {
        /// The seeds that are permanently lost.
        lost: Vec<SeedName>,
    },
    /// The application's watchdog: sick, or well again.
    SetSick(bool),
    /// Give this member other tags.
    SetTags(Vec<(String, String)>),
    /// Speak at most this wire version, or the newest again.
    LimitWire(Option<WireVersion>),
    /// Give this member's roles to others and no more to it, or let it have some again.
    Drain(bool),
    /// Have a role handed over to another member.
    MoveRole {
        /// The name of the role.
        role: String,
        /// The next owner.
        to: MemberId,
    },
    /// What the application wants of a role.
    Role {
        /// The name of the role.
        role: String,
        /// The request.
        wish: RoleCommand,
    },
}

/// What an application wants of a role.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RoleCommand {
    /// Become a candidate for the role.
    Take,
    /// Ask for a share of a group with this number of shards. The role is the group's name.
    TakeShards(u16),
    /// Accept no more shards of a group. The application may keep working on those it has.
    CloseShards,
    /// Give up the turn with this token. The application has stopped working in it.
    GiveUp(Token),
    /// Withdraw from the role. The application has stopped working on it.
    Quit,
}

/// Names a frame whose fate is reported back.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct FrameToken(pub u64);

/// Names a probe.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ProbeId(pub u64);

/// Names a watch connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct WatchId(pub u64);

/// Where a frame goes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Destination {
    /// A check/stream address.
    Address(SocketAddr),
    /// Back on the connection on which a frame arrived.
    Reply(ReplyHandle),
}

/// A fresh connection to be made.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CheckTarget {
    /// The check address.
    pub address: SocketAddr,
    /// The question to put there.
    pub request: CheckRequest,
}

/// The result of a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CommandResult {
    /// A check ended.
    Checked(Verdict),
    /// There is no such member.
    NoSuchMember,
    /// Not in a view, isolated or leaving: not possible now.
    NotNow,
}

/// An error returned by [`Gms::change_seeds`](crate::Gms::change_seeds) and
/// [`Gms::recover`](crate::Gms::recover).
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SeedsError {
    /// The change is not allowed now.
    #[error(transparent)]
    Change(#[from] SeedChangeRefusal),
    /// The cluster can't recover without these seeds.
    #[error(transparent)]
    Recovery(#[from] RecoveryRefusal),
    /// This member can't make the request in its current state.
    #[error(transparent)]
    Command(#[from] CommandError),
}

/// An error returned when a member refuses a command. The command had no effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CommandError {
    /// No member of the view has that id.
    #[error("no member of the view has that id")]
    NoSuchMember,
    /// The member is in no view, isolated or leaving.
    #[error("not possible while the member is joining, isolated, excluded or leaving: try again later")]
    NotNow,
    /// The member to remove is a seed that the majority needs.
    #[error(
        "the cluster needs this member for a majority of its seeds: first bring back a seed that is down, or change the seeds"
    )]
    Needed,
    /// The tags are too many or too long.
    #[error(transparent)]
    Record(RecordFault),
    /// This member, or another one of the cluster, does not speak the wire version.
    #[error("not every member speaks that wire version: all of them speak {0}")]
    WireVersion(WireVersions),
    /// The member has stopped.
    #[error("the member has stopped")]
    Stopped,
}

/// An error returned by [`Gms::forget_role`](crate::Gms::forget_role).
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ForgetError {
    /// The cluster remembers no role of that name.
    #[error("the cluster remembers no role {0:?}")]
    Unknown(String),
    /// Somebody still asks for the role.
    #[error("{0:?} still has candidates: stop them first")]
    Wanted(String),
    /// This member can't make the request in its current state.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// The job still has a standby, never had one, or has no host at all.
    #[error("{0:?} is not down to its last host: gms status names the jobs that are")]
    NoLostStandby(String),
}

/// An error returned by [`Gms::control_job`](crate::Gms::control_job).
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OrderError {
    /// The cluster knows no schedule for this role.
    #[error("{0:?} is no scheduled job, or has not had an owner yet: see `gms roles`")]
    NoSchedule(String),
    /// The cluster uses an older wire version, because of the member with this name.
    #[error("this needs wire version 3, but {0} speaks only an older one: upgrade it, or lift its limit")]
    OldMember(String),
    /// The job's progress lies in the future, and this order can't act on it now.
    #[error(
        "the job's schedule is ahead of the clocks: correct them (see `gms status`), let its run end, and then resume the job"
    )]
    Ahead,
    /// An earlier order of this member for the job is still on its way.
    #[error("an earlier request for this job is still on its way: try again in a moment")]
    Busy,
    /// The cluster has not taken or stored the order in time. It may still do so.
    #[error(
        "the cluster has not confirmed the request, and may still carry it out: see `gms status` and `gms roles`"
    )]
    Unconfirmed,
    /// This member can't make the request in its current state.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// The cluster can't stop a run, because of the member with this name.
    #[error("this needs wire version 4, but {0} speaks only an older one: upgrade it, or lift its limit")]
    NoStops(String),
}

/// An error returned by [`Gms::move_role`](crate::Gms::move_role).
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum MoveError {
    /// The role can't move to that member.
    #[error(transparent)]
    Refused(#[from] MoveRefusal),
    /// This member can't make the request in its current state.
    #[error(transparent)]
    Command(#[from] CommandError),
}
