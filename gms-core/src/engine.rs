//! The complete state machine of one member, without sockets, threads, clock or randomness.
//!
//! [`Gms`](crate::Gms) drives an [`Engine`] for you, so most programs need nothing from this module. The
//! simulator and the fuzzer drive it too, so the tested protocol is the one that ships.
//!
//! The *driver* is the caller that does the I/O. It makes a [`Setup`], calls [`Engine::new`], and repeats:
//!
//! 1. Wait for a message or a result, at most until [`Engine::poll_timeout`].
//! 2. Pass [`Update::WallClock`], each [`Input`] that has arrived, and then [`Input::Timeout`] to [`Engine::handle`].
//! 3. Call [`Engine::advance`].
//! 4. Perform each [`Output`] of [`Engine::poll_output`], in order.
//!
//! [`codec`](crate::protocol::codec) encodes the messages. `docs/guide/extending.md` in the repository
//! has the rules for such a loop, and the example `drive` is a whole one.
//!
//! # Incarnations
//!
//! A [`Node`] runs the protocol for one *incarnation*: one member id, from joining until removal. Read
//! the view and the lease from [`Engine::node`]. A removed process rejoins under a new id, so the
//! engine keeps what must outlive a node:
//!
//! - the *claims*, which are clients' registrations for [`roles`] and locks;
//! - the rejoin backoff;
//! - what is on disk: the seed list, and a [`Snapshot`] of the cluster's timing, fencing token and
//!   job schedules.
//!
//! After [`Output::Ended`], call [`Engine::plan_rejoin`]. Unless that ends the member, keep driving the
//! engine, and replace it by [`Engine::rejoin`] once that [is due](Engine::is_rejoin_due).

pub(crate) mod rejoin;
mod replica;
mod requests;
#[cfg(feature = "runtime")]
mod restart;
pub mod roles;
pub(crate) mod seat_guard;
pub(crate) mod shutdown;
mod snapshot_store;
mod warnings;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;

use crate::config::{Config, ConfigError, MEMBERS_MAX, Timing};
use crate::engine::rejoin::{RejoinBackoff, Removal};
use crate::event::{Event, State, StopReason};
use crate::member::{Endpoint, Member, MemberId, RecordFault};
use crate::membership::replicas::lookups::Lookups;
use crate::membership::replicas::{ReplicaSetup, changeover, members_only_name};
use crate::membership::{leaving, stored_seeds};
use crate::message::{Note, NoteBody};
use crate::model::roles::secret::TurnKey;
use crate::model::token::Token;
use crate::node::replica::Replica;
use crate::seeds::founders::Founders;
use crate::seeds::{SeedList, SeedName};
use crate::snapshot::TOKEN_HEADROOM;
use crate::snapshot::durable::Storage;
use crate::time::Timestamp;
use crate::view::View;
use crate::wire::WireVersion;
use crate::wire::container::{self, Lineage};

pub use crate::io::{
    CheckTarget, Command, CommandResult, CommandToken, DropCause, FrameToken, Input, Output, ProbeId,
    RoleCommand, Update, WatchId,
};
pub use crate::membership::past::Past;
pub use crate::membership::seed_plan::Target;
pub use crate::node::Node;
pub use crate::snapshot::Snapshot;
pub use crate::time::timer::WakeReason;
pub use rejoin::FLAPS_WITHIN;
#[cfg(feature = "runtime")]
pub(crate) use restart::Stored;
use roles::Clients;
use roles::job_commands::JobCommands;
pub use seat_guard::wait_for_seed_name;
pub use shutdown::Shutdown;
use snapshot_store::SnapshotStore;

/// How long after the leave timeout the engine stops a member whose node has not stopped by itself.
const LEAVE_SLACK: Duration = Duration::from_secs(1);

/// What all incarnations of a member have in common.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Setup {
    /// The settings of each node.
    pub config: Config,
    /// Without a name, the member makes one from its first id.
    pub name: Option<String>,
    /// The address to advertise.
    pub endpoint: Endpoint,
    /// The member's tags.
    pub tags: Vec<(String, String)>,
    /// Whether the member is draining, and so takes no roles.
    pub drains: bool,
    /// The newest wire version to speak, if not the newest of this build.
    pub wire_limit: Option<WireVersion>,
    /// Whether the member rejoins after the cluster removes it.
    pub rejoin: bool,
    /// Whether the driver carries out [`Output::StoreSeeds`] and [`Output::StoreSnapshot`].
    pub stores_seeds: bool,
    /// The list that was on disk at the start.
    pub stored_seeds: Option<SeedList>,
    /// The snapshot that was on disk at the start.
    pub stored_snapshot: Option<Snapshot>,
    /// Whether it asks for durable schedules: a run then starts only after a majority of the voters
    /// has the job's state on disk. That needs `stores_seeds`.
    pub durable_schedules: bool,
    /// The largest token that was on disk at the start.
    pub stored_token: Token,
    /// The maximum size of a view. Simulated clusters may be larger than real ones.
    pub members_max: usize,
    /// Whether the first datagram to a peer costs the transport a handshake.
    pub needs_handshakes: bool,
    /// Whether the transport carries datagrams and streams over one connection.
    pub is_multiplexed: bool,
    /// Set if the cluster chooses its own voters. The seeds of `config` don't count then.
    pub replica: Option<ReplicaSetup>,
    /// Whether a member with fixed seeds refuses every seat.
    pub(crate) never_votes: bool,
    /// Whether no other host can take part, if the driver knows that better than `endpoint` shows.
    pub(crate) is_local: Option<bool>,
    /// Whether the driver writes as with `stores_seeds`, but to a disk on which no peer may rely.
    pub has_default_dir: bool,
    /// How many callers have announced a shutdown, and have not cancelled it.
    shutdowns: u32,
    pub(crate) access: Option<crate::member::Access>,
    /// The key for the secrets with which clients release roles through any member. The runtime
    /// picks it at random, and simulated members share the default.
    pub(crate) turn_key: TurnKey,
}

/// Why a [`Setup`] is invalid.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SetupError {
    /// A setting is out of bounds.
    #[error(transparent)]
    Config(ConfigError),
    /// The member's name, tags or address are invalid.
    #[error("member {name:?}: {fault}")]
    Member {
        /// The member's name.
        name: String,
        /// Why the member's record is invalid.
        fault: RecordFault,
    },
}

impl Setup {
    /// Creates a setup with defaults for all other fields.
    pub const fn new(config: Config, endpoint: Endpoint) -> Self {
        Self {
            config,
            name: None,
            endpoint,
            tags: Vec::new(),
            drains: false,
            wire_limit: None,
            rejoin: true,
            stores_seeds: false,
            stored_seeds: None,
            stored_snapshot: None,
            durable_schedules: false,
            stored_token: Token::NONE,
            members_max: MEMBERS_MAX,
            needs_handshakes: false,
            is_multiplexed: false,
            replica: None,
            never_votes: false,
            is_local: None,
            has_default_dir: false,
            shutdowns: 0,
            access: None,
            turn_key: TurnKey([0; 32]),
        }
    }

    /// Builds the initial member record of the incarnation `id`.
    pub(crate) fn record(&mut self, id: MemberId) -> Result<Member, SetupError> {
        let name = self.name.get_or_insert_with(|| format!("member-{}", &id.to_string()[..8]));
        let mut me = Member::new(id, name.clone(), self.endpoint);
        me.tags.clone_from(&self.tags);
        me.drains = self.drains;
        me.extensions.push(container::of_this_build());
        if let (Some(replica), Some(field)) = (&self.replica, self.replica_field()) {
            // Only a directory can be copied, and a copy that never votes does no harm.
            let stored_seat =
                if self.stores_seeds && replica.voters > 0 { replica.seat.number() } else { None };
            let timing = replica.members_only.then(|| changeover::digest(&self.config.timing));
            me.set_replica_with(field, Lineage { stored_seat, timing, ..Lineage::default() });
        }
        me.set_extension(self.access.as_ref());
        if self.stores_seeds {
            // A stamp is the version of a seed list. `NONE` says: has a disk, but no list yet.
            me.set_stored_stamp(Token::NONE);
            me.set_extension(
                self.durable_schedules.then_some(&Storage { wants_durable: true, synced: Token::NONE }),
            );
        }
        me.wire.newest = self.wire_limit.unwrap_or(me.wire.newest);
        match me.fault() {
            Some(fault) => Err(SetupError::Member { name: me.name, fault }),
            None => Ok(me),
        }
    }

    const fn has_disk(&self) -> bool {
        self.stores_seeds || self.has_default_dir
    }

    fn is_local(&self) -> bool {
        self.is_local.unwrap_or_else(|| self.config.is_local(self.endpoint.addr))
    }

    /// Returns who must take part in founding a cluster with the configured list, while that is new.
    pub(crate) fn founders(&self) -> Founders {
        Founders::of_new_list(self.config.seeds.len(), self.config.allows_few_voters || self.is_local())
    }

    /// Drops what a start must not take from a default directory.
    //= docs/protocol.md#st-27
    fn limit_default_dir(&mut self) -> Result<(), SetupError> {
        // It only shows that the list of `--join` has worked, and never confirms a short one.
        let is_too_short = self.founders() == Founders::None;
        self.stored_seeds.take_if(|list| is_too_short || !list.has_names_of(&self.config.seeds));
        if let Some(snapshot) = &mut self.stored_snapshot {
            // A flag from a trial must not outlive its removal. The grace period stays.
            snapshot.timing = self.config.timing.resolve().map_err(SetupError::Config)?;
            // No run has waited for this disk, so it can't vouch for durable schedules.
            snapshot.forget_list();
        }
        Ok(())
    }
}

/// What the engine knows of the state directory.
#[derive(Clone, Debug)]
struct SeedStore {
    /// True until a seed list is on disk or queued for writing.
    is_empty: bool,
    /// The list last queued for writing.
    wanted: Option<SeedList>,
    /// Whether a replica waits for that write to succeed.
    is_writing: bool,
    /// How the last write ended.
    outcome: Option<Result<SeedList, String>>,
    /// The configured seeds that no stored list has had since the start.
    unused: Vec<SeedName>,
    /// Why the last write of the snapshot failed.
    snapshot_error: Option<String>,
}

/// One member. See the [module](self) for how to drive it.
#[derive(Debug)]
pub struct Engine {
    setup: Setup,
    /// The record with which this incarnation started.
    record: Member,
    started_at: Timestamp,
    node: Node,
    clients: Clients,
    store: SeedStore,
    snapshot_store: SnapshotStore,
    lags: warnings::Lags,
    lookups: Lookups,
    job_commands: JobCommands,
    /// The engine's own outputs. They come before the node's.
    outputs: VecDeque<Output>,
    backoff: RejoinBackoff,
    seat_guard: seat_guard::SeatGuard,
    /// Set between two incarnations: when the next is due.
    rejoin_at: Option<Timestamp>,
    /// Set while leaving: the deadline for stopping, unless the process stands still.
    leave_by: Option<Timestamp>,
    /// The last cluster's timing, or the configured one before the first join.
    timing: Timing,
    has_joined: bool,
    /// What has happened to the process since its node stopped. The next incarnation reports it.
    late_events: Vec<Event>,
    /// Whether the tags changed before this incarnation had a view. It joins with the old ones.
    has_unsent_tags: bool,
}

impl Engine {
    /// Creates the first incarnation. `id` must be random. `seed` seeds the generator for backoffs
    /// and request ids.
    pub fn new(now: Timestamp, mut setup: Setup, id: MemberId, seed: u64) -> Result<Self, SetupError> {
        if let Some(replica) = &mut setup.replica {
            setup.config.seeds = SeedList::placeholder();
            //= docs/protocol.md#rp-29
            if replica.members_only {
                setup.config.cluster_name = members_only_name(&setup.config.cluster_name);
                (setup.stores_seeds, setup.stored_seeds, setup.stored_snapshot) = (false, None, None);
            }
            planted!(AddressesAreSeats => replica.seat = SeedName::personal(
                setup.endpoint.addr.to_string().bytes().fold(0, |sum: u64, byte| sum.wrapping_mul(131) ^ u64::from(byte))
            ));
        }
        Self::from_disk(now, setup, Past::default(), id, seed)
    }

    /// Creates an incarnation from what `setup` has read from disk. `past` is what the process knows besides.
    fn from_disk(
        now: Timestamp,
        mut setup: Setup,
        past: Past,
        id: MemberId,
        seed: u64,
    ) -> Result<Self, SetupError> {
        let replica = setup
            .replica
            .clone()
            .map(|it| Box::new(Replica::new(it, setup.endpoint.addr, &setup.config.timing)));
        // Start from the largest token on disk. Tokens also version the seed list, and must keep
        // growing even if the clock was set back.
        let token = setup.stored_seeds.as_ref().map_or(Token::NONE, SeedList::stamp).max(setup.stored_token);
        if setup.has_default_dir {
            setup.limit_default_dir()?;
        }
        let mut snapshot = setup.stored_snapshot.clone();
        // Not every view is written, so the last token may exceed the snapshot's by the headroom.
        let token = token.max(
            snapshot
                .as_ref()
                .map_or(Token::NONE, |snapshot| Token(snapshot.token.0 + TOKEN_HEADROOM).min(Token::MAX)),
        );
        // The grace period is how long leases of the previous cluster can outlast the previous process.
        let leases_end = snapshot.as_ref().map_or(Timestamp::ZERO, |snapshot| now + snapshot.startup_grace);
        let mut past = Past {
            token: token.max(past.token),
            seeds: setup.stored_seeds.clone(),
            leases_end: leases_end.max(past.leases_end),
            turns: past.turns,
        };
        for (role, entry) in snapshot.iter_mut().flat_map(|snapshot| snapshot.results.drain(..)) {
            past.turns.keep_result(&role, entry);
        }
        let mut engine = Self::with_past(now, setup, (past, snapshot, replica), id, seed)?;
        engine.node.note_start();
        Ok(engine)
    }

    fn with_past(
        now: Timestamp,
        mut setup: Setup,
        (past, snapshot, replica): (Past, Option<Snapshot>, Option<Box<Replica>>),
        id: MemberId,
        seed: u64,
    ) -> Result<Self, SetupError> {
        let mut record = setup.record(id)?;
        if let Some(snapshot) = &snapshot {
            snapshot.advertise(&mut record);
        }
        if let (Some(field), Some(snapshot)) = (record.replica(), &snapshot) {
            let lineage = Lineage { last_lease: snapshot.last_lease, ..record.lineage() };
            record.set_replica_with(field, lineage);
        }
        let last_list = past.seeds.clone();
        let mut node =
            Node::new(setup.config.clone(), record.clone(), past, seed, now).map_err(SetupError::Config)?;
        (node.members_max, node.last_snapshot) = (setup.members_max, snapshot);
        (node.needs_handshakes, node.is_multiplexed) = (setup.needs_handshakes, setup.is_multiplexed);
        node.set_turn_key(setup.turn_key);
        node.set_local(setup.is_local());
        if setup.never_votes {
            node.refuse_seats();
        }
        if let Some(replica) = replica {
            node.become_replica(replica, last_list);
        }
        let store = SeedStore {
            is_empty: setup.stored_seeds.is_none(),
            // The list that was read counts only once it is written again: the last process may
            // have died before its sync.
            wanted: None,
            is_writing: false,
            outcome: None,
            snapshot_error: None,
            unused: setup.config.seeds.names().iter().filter(|name| !name.is_personal()).cloned().collect(),
        };
        Ok(Self {
            timing: setup.config.timing.resolve().map_err(SetupError::Config)?,
            lookups: Lookups::new(setup.replica_hosts()),
            setup,
            record,
            started_at: now,
            node,
            clients: Clients::default(),
            store,
            snapshot_store: SnapshotStore::default(),
            lags: warnings::Lags::default(),
            job_commands: JobCommands::default(),
            outputs: VecDeque::new(),
            backoff: RejoinBackoff::new(),
            seat_guard: seat_guard::SeatGuard::default(),
            rejoin_at: None,
            leave_by: None,
            has_joined: false,
            late_events: Vec::new(),
            has_unsent_tags: false,
        })
    }

    /// Returns the next incarnation and moves the clients to it. This engine keeps its final state.
    pub fn rejoin(&mut self, now: Timestamp, id: MemberId, seed: u64) -> Result<Self, SetupError> {
        assert!(self.node.is_stopped(), "a process has one node at a time");
        let mut past = self.node.past();
        past.turns.damping_ends = self.backoff.damping_ends.filter(|end| now < *end);
        // A seed list made from the old address would leave the member without a vote.
        if self.makes_own_list() && self.has_moved() {
            past.seeds = None;
        }
        if self.setup.replica.is_some() {
            past.seeds = self.next_list(&past);
        }
        let kept = (past, self.node.last_snapshot.clone(), self.node.replica.take());
        let mut first = Self::with_past(now, self.setup.clone(), kept, id, seed)?;
        first.node.resume_discovery(&self.node, &self.timing);
        first.store = self.store.clone();
        Ok(self.hand_over(first))
    }

    /// Moves what outlives every incarnation to `first`, which has just been created.
    fn hand_over(&mut self, mut first: Self) -> Self {
        first.node.is_followed = self.node.is_followed;
        first.node.roster = std::mem::take(&mut self.node.roster);
        self.outputs.extend(self.late_events.drain(..).map(Output::Event));
        Self {
            clients: std::mem::take(&mut self.clients),
            lookups: std::mem::take(&mut self.lookups),
            outputs: std::mem::take(&mut self.outputs),
            job_commands: std::mem::take(&mut self.job_commands),
            backoff: self.backoff,
            seat_guard: self.seat_guard.clone(),
            timing: self.timing.clone(),
            has_joined: self.has_joined,
            ..first
        }
    }

    /// Announces several inputs and then a timeout, all at one time. Only that timeout works out the
    /// next deadline, which saves time under load.
    pub const fn begin_batch(&mut self) {
        self.node.begin_batch();
    }

    /// Handles one input, even between two incarnations. `now` must never decrease.
    pub fn handle(&mut self, now: Timestamp, input: Input) {
        match &input {
            Input::Timeout => {
                self.note_seat();
                self.store_snapshot(now);
                self.store_seeds(now);
            }
            Input::Command(command) => self.note_command(now, command),
            // A peer forwards the releases of clients that could not reach their own member.
            Input::Note(Note { body: NoteBody::Stopped(turns), .. }) => {
                self.clients.release_lent(&mut self.node, turns)
            }
            Input::AddressChanged(endpoint) => {
                let event = Event::AddressChanged { from: self.setup.endpoint.addr, to: endpoint.addr };
                //= docs/protocol.md#vw-18
                if self.node.is_stopped() {
                    self.late_events.push(event);
                } else {
                    self.outputs.push_back(Output::Event(event));
                }
                self.note_move();
                self.setup.endpoint = *endpoint;
            }
            // No peer may rely on a default directory, and its failure is no fault.
            Input::Update(Update::SeedsStored(_) | Update::SnapshotStored(_))
                if self.setup.has_default_dir =>
            {
                return;
            }
            Input::Update(Update::SeedsStored(outcome)) => {
                // The driver repeats a write that has failed.
                self.store.is_writing &= outcome.is_err();
                self.store.outcome = Some(outcome.clone());
            }
            Input::Update(Update::SnapshotStored(outcome)) => {
                outcome.iter().for_each(|token| self.snapshot_store.handle_stored(*token));
                self.store.snapshot_error = outcome.clone().err();
                // `store_snapshot` notifies the node at the next timeout, if the write was this
                // incarnation's.
                return;
            }
            _ => {}
        }
        let is_timeout = matches!(input, Input::Timeout);
        self.node.step(now, input);
        // The node notices a pause only in its step.
        let is_overdue = is_timeout && self.leave_deadline().is_some_and(|by| now >= by);
        if is_overdue && !self.node.is_stopped() {
            self.leave_by = Some(Timestamp::FAR_FUTURE);
            self.outputs.push_back(Output::Stopped(StopReason::LeaveTimedOut));
        }
    }

    /// Returns when the engine stops a leaver whose node has not stopped by itself.
    fn leave_deadline(&self) -> Option<Timestamp> {
        Some(self.leave_by? + self.node.paused_while_leaving())
    }

    /// Records a command's effect for later incarnations, and responds to it if no node is running.
    fn note_command(&mut self, now: Timestamp, command: &Command) {
        match command {
            Command::SetTags(tags) => {
                self.setup.tags.clone_from(tags);
                self.has_unsent_tags = self.node.view().is_none();
            }
            Command::Drain(drains) => {
                self.setup.drains = *drains;
                if !drains {
                    self.setup.shutdowns = 0;
                }
            }
            Command::LimitWire(limit) => self.setup.wire_limit = *limit,
            Command::Check { token, .. } if !self.is_running() => {
                self.outputs.push_back(Output::CommandDone { token: *token, result: CommandResult::NotNow });
            }
            Command::Leave => {
                let timeout = self
                    .setup
                    .config
                    .leave_timeout
                    .unwrap_or_else(|| leaving::default_timeout(&self.timing, &self.record));
                self.leave_by.get_or_insert(now + timeout + LEAVE_SLACK);
                if !self.is_running() {
                    self.outputs.push_back(Output::Stopped(StopReason::Left));
                }
            }
            _ => {}
        }
    }

    /// Requests a write of the snapshot if it has changed, and reports a finished write to the
    /// node.
    fn store_snapshot(&mut self, now: Timestamp) {
        self.write_snapshot();
        if let Some(synced) = self.snapshot_store.synced.take() {
            self.node.step(now, Input::Update(Update::SnapshotStored(Ok(synced))));
        }
    }

    fn write_snapshot(&mut self) {
        if self.setup.has_disk() {
            self.outputs.extend(
                self.snapshot_store
                    .poll(&self.node)
                    .map(|snapshot| Output::StoreSnapshot(Box::new(snapshot))),
            );
        }
    }

    /// Requests a write of the view's seed list if it has changed, and reports a finished write to
    /// the node.
    //= docs/protocol.md#st-14
    fn store_seeds(&mut self, now: Timestamp) {
        if !self.setup.has_disk() || self.setup.replica.is_some() {
            return;
        }
        let Some(view) = self.node.view() else { return };
        let store = &mut self.store;
        // A stored list overrides `--join` at the next start. So store the first one only when the
        // member has both a lease and a peer, or the list comes from an operator's recovery. Until
        // then, an operator can correct `--join`, and a lone host can change its address.
        store.is_empty &= (self.node.lease().is_none() || view.len() == 1) && !view.seeds().is_recovered();
        // A default directory says that its list has worked, even if it has held another before.
        let is_unproven =
            self.setup.has_default_dir && self.node.lease().is_none() && !view.seeds().is_recovered();
        if !store.is_empty && !is_unproven && store.wanted.as_ref() != Some(view.seeds()) {
            store.wanted = Some(view.seeds().clone());
            let aliases = stored_seeds::aliases(view);
            store.unused.retain(|name| view.seeds().seat(name).is_none() && !aliases.contains(name));
            // A non-voter may join through any member. Its own name in `--join` asks for a vote.
            let me = self.node.me();
            let is_peer =
                |name: &SeedName| view.records().any(|m| m.id != me.id && stored_seeds::names(name, m));
            store.unused.retain(|name| me.seat.is_some() || !is_peer(name));
            self.outputs.push_back(Output::StoreSeeds(view.seeds().clone()));
        }
        // The write may have ended before this incarnation had its view.
        if let Some(Ok(list)) = &store.outcome
            && self.node.me().stored_stamp() != Some(list.stamp())
        {
            self.node.step(now, Input::Update(Update::SeedsStored(Ok(list.clone()))));
        }
    }

    /// Updates claims, the snapshot, the roster and pending job commands. Call it once after each batch of
    /// inputs.
    pub fn advance(&mut self, now: Timestamp) {
        if self.has_unsent_tags && self.node.view().is_some() {
            // The drain of the service that the tags describe changes with them.
            if self.setup.drains != self.node.me().drains {
                self.handle(now, Input::Command(Command::Drain(self.setup.drains)));
            }
            self.handle(now, Input::Command(Command::SetTags(self.setup.tags.clone())));
        }
        self.clients.advance(now, &mut self.node);
        self.lags.follow(now, self.node.view().map(Arc::as_ref));
        // Any input may have decided a view, and runs of durable schedules wait for this write.
        self.write_snapshot();
        self.advance_replica(now);
        self.job_commands.advance(now, &self.node);
        self.node.update_roster();
    }

    /// Returns the next action for the driver.
    pub fn poll_output(&mut self, now: Timestamp) -> Option<Output> {
        // Clients come first. They must learn that they have lost a role before a message lets
        // another member take it.
        if let Some((id, state)) = self.clients.poll_news(now, &self.node) {
            return Some(Output::Claim(id, state));
        }
        match self.outputs.pop_front().or_else(|| self.node.next_output()) {
            Some(Output::Event(Event::Joined { view })) => {
                self.has_joined = true;
                self.timing.clone_from(view.timing());
                let is_return = self.backoff.joined(now);
                Some(Output::Event(if is_return { Event::Rejoined { view } } else { Event::Joined { view } }))
            }
            Some(Output::Event(Event::ViewInstalled(change))) => {
                self.timing.clone_from(change.view.timing());
                Some(Output::Event(Event::ViewInstalled(change)))
            }
            output => output,
        }
    }

    /// Returns when to pass [`Input::Timeout`] next, and to check whether a [rejoin is
    /// due](Self::is_rejoin_due).
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        let node = self.node.poll_timeout().map(|(at, _)| at);
        [
            node,
            self.clients.poll_timeout(),
            self.job_commands.poll_timeout(),
            self.rejoin_at,
            self.leave_deadline(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Handles [`Output::Ended`]. Returns the wait before the next incarnation, or `None` if the
    /// member stops permanently.
    //= docs/protocol.md#vw-18
    pub fn plan_rejoin(&mut self, now: Timestamp, reason: &StopReason, rng: &mut Rng) -> Option<Duration> {
        if self.is_leaving() {
            return None;
        }
        // A member with a seat is a voting member.
        let is_voter = self.node.me().seat.is_some();
        // A reunion may have kept a host's replacement out, which must return soon after that host ends.
        let is_refused_replica = self.setup.replica.is_some() && matches!(reason, StopReason::JoinFailed(_));
        let how = (self.setup.rejoin, is_voter || is_refused_replica);
        let mut wait = self.backoff.after(now, reason, how, &self.timing, rng)?;
        if let (StopReason::Excluded, Some((view, was_isolated))) = (reason, self.node.removed_from.take()) {
            let has_lasted = now.since(self.started_at) >= self.timing.member_timeout;
            let removal = Removal::new(&view, was_isolated && has_lasted);
            wait = self.backoff.shorten(now, wait, removal, &self.timing);
        }
        self.rejoin_at = Some(now + wait);
        Some(wait)
    }

    /// Whether it is time to call [`Engine::rejoin`].
    pub fn is_rejoin_due(&self, now: Timestamp) -> bool {
        self.rejoin_at.is_some_and(|at| now >= at) && !self.is_leaving()
    }

    /// When the next incarnation starts, if the member is between two.
    #[cfg(feature = "runtime")]
    pub(crate) const fn rejoin_at(&self) -> Option<Timestamp> {
        self.rejoin_at
    }

    /// Postpones a rejoin that is due.
    pub fn postpone_rejoin(&mut self, until: Timestamp) {
        assert!(!self.is_running(), "only a member between two incarnations rejoins");
        self.rejoin_at = Some(until);
    }

    /// See [`Node::share_view`].
    pub fn share_view(&mut self, view: &Arc<View>) -> bool {
        self.node.share_view(view)
    }

    /// This incarnation's node.
    pub const fn node(&self) -> &Node {
        &self.node
    }

    /// The claims that the member serves.
    pub const fn clients(&self) -> &Clients {
        &self.clients
    }

    /// The record with which this incarnation started.
    pub const fn record(&self) -> &Member {
        &self.record
    }

    /// Returns the settings for the next incarnation.
    pub const fn setup(&self) -> &Setup {
        &self.setup
    }

    /// Returns the member's lifecycle state, even between two incarnations.
    pub fn state(&self) -> State {
        match self.rejoin_at {
            None => self.node.state(),
            Some(_) if self.backoff.is_out() => State::Excluded,
            Some(_) => State::Joining,
        }
    }

    /// `false` between two incarnations.
    pub const fn is_running(&self) -> bool {
        self.rejoin_at.is_none()
    }

    /// Whether the member was told to leave.
    pub const fn is_leaving(&self) -> bool {
        self.leave_by.is_some()
    }

    /// Whether any incarnation was in a view.
    pub const fn has_joined(&self) -> bool {
        self.has_joined
    }

    /// Whether the address has changed since this incarnation started.
    pub fn has_moved(&self) -> bool {
        self.record.endpoint.addr != self.setup.endpoint.addr
    }

    /// Whether the member makes its seed list from its address, because none is configured or
    /// stored.
    pub fn makes_own_list(&self) -> bool {
        self.setup.config.seeds.is_empty() && self.store.is_empty
    }
}

#[cfg(test)]
mod tests;
