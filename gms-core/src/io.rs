//! The inputs, outputs and errors of the sans-IO [`Engine`](crate::engine::Engine). A driver (the
//! runtime or the simulator) supplies the inputs and performs the outputs in order.
//!
//! - A *datagram* is a best-effort message, such as a heartbeat.
//! - A *frame* is a message on a reliable stream. If one channel is blocked, the other stands in.
//! - A *note* is an auxiliary message whose delivery is not reported.
//! - A *probe* checks a member over a new connection.
//! - A *watch* is an idle connection whose end signals a crash.
//! - The *seeds* are the addresses of the voters, and a *role* is a job or lock with one owner at a time.
//! - The members that ask for a role are its *candidates*. *Shards* are a group of numbered roles.
//! - A process has a new id (*incarnation*) after each join.
//! - A [`Snapshot`] has the timing, fencing token and job schedules, for use after a restart.
//! - `Token` is a fencing token. `FrameToken` and `CommandToken` only match results to requests.

pub(crate) mod outbox;

use std::net::SocketAddr;
use std::time::Duration;

pub use crate::event::misfit::Misfit;
use crate::event::{Event, StopReason};
use crate::evidence::{ProbeOutcome, Verdict};
use crate::member::{Endpoint, MemberId, RecordFault};
use crate::message::{CheckAnswer, CheckRequest, Datagram, Frame, Note, NoteBody};
use crate::model::proof::WatchReport;
use crate::model::roles::claim::{ClaimId, ClaimState};
use crate::model::roles::refusals::{ClaimError, MoveRefusal};
use crate::model::token::Token;
use crate::seeds::{RecoveryRefusal, SeedChange, SeedChangeRefusal, SeedList, SeedName};
use crate::snapshot::Snapshot;
use crate::time::Timestamp;
use crate::wire::{WireVersion, WireVersions};

/// An input to the protocol: a message, an I/O result, a command or a timeout.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Input {
    /// A datagram was read.
    Datagram {
        /// The packet's source.
        from: SocketAddr,
        /// When it was read from the socket. Must not be later than the call's `now`.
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
    /// The application sends a request or response to a member. It is dropped if that member can't
    /// receive notes.
    Tell {
        /// The recipient.
        to: MemberId,
        /// The request or response.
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
    /// The network reported a datagram's destination as unreachable. This is only a hint: such
    /// reports are rate-limited and can be forged.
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
    /// Another member's probe asks whether this member is alive.
    CheckAsked {
        /// The handle with which to answer the check.
        handle: CheckHandle,
        /// The check request.
        request: CheckRequest,
    },
    /// A command from the application or the driver.
    Command(Command),
    /// The member must advertise another address. An id is tied to its address, so it rejoins under
    /// a new one.
    AddressChanged(Endpoint),
    /// Something has changed in the member's own process.
    Update(Update),
    /// Run the timers that are due.
    Timeout,
    /// The application is about to repeat a request that this member has not answered.
    Unanswered(MemberId),
}

/// A change in the member's own process. It takes effect with the next input of another kind, so
/// updates are cheap.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Update {
    /// The wall clock, in microseconds since 1970. A new cluster's fencing tokens start there.
    WallClock(u64),
    /// Whether members should send their heartbeats at different times, which finds crashes sooner
    /// when watches don't work. It replaces
    /// [`Config::take_turns`](crate::config::Config::take_turns), and can change at any time.
    StaggerHeartbeats(bool),
    /// The result of [`Output::StoreSeeds`]: the list that is synced to disk, or why it is not.
    SeedsStored(Result<SeedList, String>),
    /// The result of [`Output::StoreSnapshot`]: the token of the synced snapshot, or the error.
    SnapshotStored(Result<Token, String>),
    /// The earlier addresses of seeds whose names don't resolve now. A joining process looks for a
    /// working cluster there, but bootstraps none.
    LastSeedAddresses(Vec<(SeedName, SocketAddr)>),
    /// Whether a program, such as a load balancer, reads who is quiet from this member's list. The
    /// member then tests its own link to each peer, among up to 128.
    Followed(bool),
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
    /// Send a frame in a datagram, for a member whose streams may be cut. Drop it if it doesn't
    /// fit.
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
    /// Send a note in a datagram. The note is known to fit.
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
    /// Deliver another member's request or response to the application.
    Told {
        /// The sender.
        from: MemberId,
        /// The request or response.
        body: NoteBody,
    },
    /// Open a new connection and send a check request; report
    /// [`Input::ProbeDone`].
    StartProbe {
        /// Identifies the probe in its result.
        probe: ProbeId,
        /// The address to probe and the request to send.
        target: CheckTarget,
        /// Report `TimedOut` after this time.
        deadline: Duration,
    },
    /// Cancel a probe, and report no result.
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
        /// The member id that the peer must confirm in a handshake.
        handshake: MemberId,
    },
    /// Close a watch connection, and don't report its end.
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
    /// Write and sync this snapshot, for [`Setup::stored_snapshot`](crate::engine::Setup::stored_snapshot);
    /// report [`Update::SnapshotStored`]. A newer snapshot replaces one that is still queued.
    StoreSnapshot(Box<Snapshot>),
    /// Send a client the state of its claim (its registration for a role), or why the claim has
    /// ended.
    Claim(ClaimId, Result<ClaimState, ClaimError>),
    /// The incarnation has ended. Drop its connections, and call
    /// [`Engine::plan_rejoin`](crate::engine::Engine::plan_rejoin).
    Ended(StopReason),
    /// The engine has stopped the member permanently, without an [`Output::Ended`] from its node.
    Stopped(StopReason),
}

/// Identifies an incoming connection on which a frame arrived, so that the answer goes back on it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ReplyHandle(pub u64);

/// Identifies an incoming check that waits for its answer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct CheckHandle(pub u64);

/// Identifies a command whose result is awaited.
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
    /// There is no route to that address.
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
    /// The message is meant for another member, or for an earlier run of this process, or speaks in
    /// this member's own name.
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

/// A command from the application or the driver.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Set the addresses to which the seeds' host names resolve. Send it again when they change.
    SeedAddresses(Vec<(SeedName, SocketAddr)>),
    /// Leave gracefully; ends with [`Output::Ended`] or [`Output::Stopped`].
    Leave,
    /// Stop at once, without notifying other members.
    Abort,
    /// Report a member as a suspect. A final check follows.
    Suspect {
        /// The member in question.
        member: MemberId,
    },
    /// Check a member; the result comes as
    /// [`Output::CommandDone`].
    Check {
        /// Identifies the command in its result.
        token: CommandToken,
        /// The member in question.
        member: MemberId,
    },
    /// Ask the cluster to remove a member.
    Remove {
        /// The member in question.
        member: MemberId,
        /// Why, in the user's words; cut off after 512 bytes.
        reason: String,
    },
    /// Add or remove one seed; see [`Node::refuses_seeds`](crate::engine::Node::refuses_seeds).
    ChangeSeeds {
        /// The seed to add or remove.
        change: SeedChange,
        /// Seeds whose settings the cluster can't check: those that are down, and the one removed
        /// last. The operator vouches that they will start with the cluster's seed list.
        confirmed: Vec<SeedName>,
    },
    /// Continue without a majority of the voters, which is permanently lost.
    Recover {
        /// The seeds that are permanently lost.
        lost: Vec<SeedName>,
    },
    /// Mark the application as hung or as recovered, according to its watchdog.
    SetSick(bool),
    /// Give this member other tags.
    SetTags(Vec<(String, String)>),
    /// Use at most this version of the wire protocol. `None` lifts the limit.
    LimitWire(Option<WireVersion>),
    /// Start or stop draining. A draining member hands over its roles and takes no new ones.
    Drain(bool),
    /// Move a role to another member.
    MoveRole {
        /// The name of the role.
        role: String,
        /// The next owner.
        to: MemberId,
    },
    /// Request or release a role.
    Role {
        /// The name of the role.
        role: String,
        /// The request.
        command: RoleCommand,
    },
}

/// An application's request about a role.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RoleCommand {
    /// Become a candidate for the role.
    Take,
    /// Ask for a share of a group with this number of shards. The role is the group's name.
    TakeShards(u16),
    /// Accept no more shards of a group. The application may keep working on those it has.
    CloseShards,
    /// End the turn (one term of ownership) with this token. The application has stopped its work.
    GiveUp(Token),
    /// Withdraw from the role. The application has stopped working on it.
    Quit,
}

/// Identifies a frame in a failure report.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct FrameToken(pub u64);

/// Identifies a probe.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ProbeId(pub u64);

/// Identifies a watch connection.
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

/// The destination and request of a probe.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CheckTarget {
    /// The check address.
    pub address: SocketAddr,
    /// The request to send.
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

/// An error returned when a member rejects a command. The command had no effect.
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
        "the cluster needs this member for a majority of its voters: first bring back a voter that is down, or add one"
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
    /// The role still has candidates.
    #[error("{0:?} still has candidates: stop them first")]
    Wanted(String),
    /// This member can't make the request in its current state.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// There is no lost standby (a second host for the job) to forget. The job still has one, never
    /// had one, or has no host at all.
    #[error("{0:?} is not down to its last host: gms status names the jobs that are")]
    NoLostStandby(String),
    /// The cluster keeps only a member list.
    #[error("{}", ClaimError::MembersOnly)]
    MembersOnly,
}

/// An error returned by [`Gms::control_job`](crate::Gms::control_job).
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OrderError {
    /// The cluster knows no schedule for this role.
    #[error("{0:?} is no scheduled job, or has not had an owner yet: see `gms jobs`")]
    NoSchedule(String),
    /// The job's schedule is ahead of the clocks, so this command can't take effect now.
    #[error(
        "the job's schedule is ahead of the clocks: correct them (see `gms status`), let its run end, and then resume the job"
    )]
    Ahead,
    /// This member's previous command for the job is still pending.
    #[error("an earlier request for this job is still on its way: try again in a moment")]
    Busy,
    /// The cluster has not committed or stored the command in time. It may still do so, but not after
    /// a later command for this job.
    #[error(
        "the cluster has not confirmed the request, and may still carry it out: see `gms status` and `gms jobs`"
    )]
    Unconfirmed,
    /// This member can't make the request in its current state.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// The cluster keeps only a member list.
    #[error("{}", ClaimError::MembersOnly)]
    MembersOnly,
    /// Another command reached the job while this one was on its way, so this one does not hold.
    #[error(
        "another request for this job has overtaken this one: see `gms jobs`, and repeat it if you still want it"
    )]
    Overtaken,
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
