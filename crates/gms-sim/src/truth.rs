//! The ground truth of a run, against which the invariants check what members believe.
//!
//! No member can know whether a silent peer is dead. The simulator does know, and records here
//! which members failed, which messages were read, and what clients and jobs did.
//!
//! A *contact* is a message that counts as a sign of life. It is new, and comes directly from a
//! fellow member that reports itself neither cut off nor hung. This module applies that rule
//! independently of the core, so that a mistake there shows. T is the member timeout, and
//! R = 1.25 T is the silence that a removal needs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use gms_core::member::{ClusterId, MemberId, ShortId};
use gms_core::protocol::message::{DatagramBody, FrameBody};
use gms_core::roles::Run;
use gms_core::seeds::SeedList;
use gms_core::trace::StepKind;
use gms_core::view::ViewId;
use gms_core::{Timestamp, View};

use crate::client::{Client, Work};
use crate::conditions::Conditions;
use crate::coverage::Exemption;
use crate::disks::Disks;
use crate::jobs::Jobs;
use crate::lineages::{Lineage, Lineages};
use crate::process::{Process, seed_list};
use crate::refusals::Refusals;
use crate::replicas::Replicas;
use crate::scenario::Scenario;

/// Which promises of progress a run must keep at present. Safety must hold in every phase.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Phase {
    /// A written scenario. The invariants demand progress whenever they find no fault in effect.
    Script,
    /// The first phase of a day, or of a run with several clusters. It demands none.
    Chaos,
    /// The rest of a day, in which the run creates the conditions and makes the demands.
    Healed,
}

/// How a member was lost.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LossKind {
    /// Its process died, and its host refuses connections.
    Crashed,
    /// Its process is frozen.
    Stopped,
    /// Its host dropped off the network.
    HostLost,
}

/// The failure of a process that had installed a view (member list).
#[derive(Clone, Debug)]
pub struct Loss {
    /// The index of the process.
    pub process: usize,
    /// When it failed.
    pub at: Timestamp,
    /// How it failed.
    pub kind: LossKind,
    /// The value of `Truth::calm_since` at the time of the failure.
    pub calm_since: Option<Timestamp>,
    /// The cluster and view that it was in.
    pub view: (ClusterId, ViewId),
}

/// What one process has received from another.
#[derive(Clone, Copy, Debug, Default)]
struct Heard {
    /// The highest sequence numbers so far: of datagrams, and of frames (messages on streams).
    newest: [u64; 2],
    /// When it last read a new message, whatever its flags.
    read_at: Timestamp,
    /// When it last read a new message that was not flagged `sick`, by its own clock.
    alive_local: Option<Timestamp>,
    /// The last contact. `None` if every message so far was flagged `isolated` or `sick`.
    contact: Option<HeardAt>,
}

/// The last contact, and the gaps before it.
#[derive(Clone, Copy, Debug)]
struct HeardAt {
    last: Timestamp,
    /// `last`, by the receiver's own clock.
    last_local: Timestamp,
    /// Since when no gap was longer than nine tenths of R.
    steady_since: Timestamp,
    /// How long the gap before that was.
    silent_before: Duration,
    /// Nine tenths of R, by the timing of the receiver's cluster.
    gap_max: Duration,
}

/// The truth about a run.
#[derive(Debug)]
pub struct Truth {
    by_id: BTreeMap<MemberId, usize>,
    by_short: BTreeMap<ShortId, usize>,
    calm_since: Option<Timestamp>,
    /// When the last fault happened, or when the frames that it held up arrived.
    pub(crate) changed_at: Timestamp,
    losses: Vec<Loss>,
    pub(crate) phase: Phase,
    /// When a cluster last learned that it has schedules to restore.
    pub(crate) restores_since: Timestamp,
    /// The lists of voters that were proposed since the newest view.
    pub(crate) proposed_lists: Vec<SeedList>,
    /// Indexed by the receiving process, and then by the sender.
    heard: Vec<BTreeMap<usize, Heard>>,
    /// The seed list with which the operator starts processes. Among replicas, it is the newest
    /// view's list.
    pub(crate) seeds: SeedList,
    /// Set once processes start as replicas.
    pub(crate) replicas: Option<Replicas>,
    pub(crate) lineages: Lineages,
    pub(crate) conditions: Conditions,
    pub(crate) refusals: Refusals,
    pub(crate) disks: Disks,
    pub(crate) clients: Vec<Client>,
    pub(crate) jobs: Jobs,
    pub(crate) work: Vec<Work>,
    /// The scheduled runs that clients started, in order.
    pub(crate) runs: Vec<(Run, Lineage)>,
    /// The newest view that any member installed, going by its fencing token.
    pub(crate) newest: Option<Arc<View>>,
    /// Until when an old cluster's leases may outlast the wait of a new one that forgot the member
    /// timeout.
    timing_forgotten_until: Timestamp,
}

impl Truth {
    pub(crate) fn new(now: Timestamp, scenario: &Scenario) -> Self {
        Self {
            by_id: BTreeMap::new(),
            by_short: BTreeMap::new(),
            calm_since: Some(now),
            changed_at: now,
            losses: Vec::new(),
            phase: if scenario.is_day() || scenario.may_split() { Phase::Chaos } else { Phase::Script },
            restores_since: now,
            proposed_lists: Vec::new(),
            heard: Vec::new(),
            seeds: seed_list(0..scenario.seed_count()),
            replicas: None,
            lineages: Lineages::new(scenario.may_split() || scenario.has_own_joins()),
            conditions: Conditions::default(),
            refusals: Refusals::default(),
            disks: Disks::default(),
            clients: Vec::new(),
            jobs: Jobs::default(),
            work: Vec::new(),
            runs: Vec::new(),
            newest: None,
            timing_forgotten_until: Timestamp::ZERO,
        }
    }

    pub(crate) fn process_started(&mut self, index: usize, process: &Process) {
        self.by_id.insert(process.member.id, index);
        self.by_short.insert(process.member.id.short(), index);
        self.heard.push(BTreeMap::new());
    }

    /// The process with this member id.
    pub fn process_of(&self, id: &MemberId) -> Option<usize> {
        self.by_id.get(id).copied()
    }

    /// The process with this short id.
    pub fn process_of_short(&self, id: ShortId) -> Option<usize> {
        self.by_short.get(&id).copied()
    }

    /// Since when the run has been *calm*, or `None` if it is not. In a calm run, the network is
    /// flawless and no process is frozen or starved. Processes may be dead, and hosts may be off.
    pub const fn calm_since(&self) -> Option<Timestamp> {
        self.calm_since
    }

    /// Since when the run has been calm and without any fault, even a start or a crash.
    pub fn quiet_since(&self) -> Option<Timestamp> {
        self.calm_since.map(|since| since.max(self.changed_at))
    }

    /// All work that clients did, in the order in which it began.
    pub fn client_work(&self) -> &[Work] {
        &self.work
    }

    /// The members that were lost, in order.
    pub fn losses(&self) -> &[Loss] {
        &self.losses
    }

    /// When process `to` last read a contact of process `from`.
    pub fn last_heard(&self, to: usize, from: usize) -> Option<Timestamp> {
        self.heard_of(to, from)?.contact.map(|heard| heard.last)
    }

    /// Like `last_heard`, but by the clock of process `to`.
    pub fn last_heard_local(&self, to: usize, from: usize) -> Option<Timestamp> {
        self.heard_of(to, from)?.contact.map(|heard| heard.last_local)
    }

    /// Like `last_heard_local`, but messages flagged `isolated` count too.
    pub(crate) fn last_alive_local(&self, to: usize, from: usize) -> Option<Timestamp> {
        self.heard_of(to, from)?.alive_local
    }

    /// When process `to` last read a new message of process `from`, even one that is no contact.
    pub(crate) fn last_read(&self, to: usize, from: usize) -> Timestamp {
        self.heard_of(to, from).map_or(Timestamp::ZERO, |heard| heard.read_at)
    }

    fn heard_of(&self, to: usize, from: usize) -> Option<&Heard> {
        self.heard.get(to)?.get(&from)
    }

    /// Since when process `to` has heard process `from` without a gap of nine tenths of R, up to
    /// `now`.
    pub fn heard_steadily_since(&self, to: usize, from: usize, now: Timestamp) -> Option<Timestamp> {
        let heard = self.heard_of(to, from)?.contact?;
        (now.since(heard.last) <= heard.gap_max).then_some(heard.steady_since)
    }

    /// Whether process `to` has not heard process `from` for `span`, or such a silence ended within
    /// the last `ago`.
    pub fn was_silent_for(
        &self,
        to: usize,
        from: usize,
        span: Duration,
        ago: Duration,
        now: Timestamp,
    ) -> bool {
        let Some(contact) = self.heard_of(to, from).and_then(|heard| heard.contact) else { return true };
        now.since(contact.last) >= span
            || (contact.silent_before >= span && now.since(contact.steady_since) <= ago)
    }

    /// Records that a fault or a command has changed the world.
    pub(crate) const fn note_change(&mut self, now: Timestamp) {
        self.changed_at = now;
    }

    /// Records whether the run is calm after a change to the network or the processes.
    ///
    /// The change lasts until `all_arrived`, when the frames in flight have arrived, because later
    /// frames queue behind them.
    pub(crate) fn note_calm(&mut self, now: Timestamp, calm: bool, all_arrived: Timestamp) {
        self.changed_at = now.max(all_arrived);
        self.calm_since = calm.then(|| self.calm_since.unwrap_or(now));
    }

    pub(crate) fn lost(&mut self, now: Timestamp, processes: &[Process], process: usize, kind: LossKind) {
        let Some(view) = processes[process].view() else { return };
        let view = (view.cluster(), view.id());
        self.losses.push(Loss { process, at: now, kind, calm_since: self.calm_since, view });
    }

    /// Tracks the newest view, and notices a new cluster that has forgotten a longer member
    /// timeout.
    pub(crate) fn note_view(&mut self, now: Timestamp, processes: &[Process], view: &Arc<View>) {
        if self.newest.as_ref().is_some_and(|newest| newest.token() >= view.token()) {
            return;
        }
        self.proposed_lists.clear();
        let Some(before) = self.newest.replace(Arc::clone(view)) else { return };
        if view.is_restoring_schedules() && !before.is_restoring_schedules() {
            self.restores_since = now;
        }
        // A lift of the tokens ends all leases and turns, like a fault.
        if self.lineages.are_several() && view.token().0 - view.number() != before.token().0 - before.number()
        {
            self.changed_at = self.changed_at.max(now);
        }
        let process = |id: &MemberId| self.process_of(id).map(|index| &processes[index]);
        // A member may never have got the view that let it in.
        let informed = || before.members().iter().filter(|m| m.joined_in < before.id());
        let knew = || informed().filter_map(|m| process(&m.member.id));
        let remembers = |voter: &Process| {
            let stored = voter.engine.setup().stored_snapshot.as_ref();
            stored.is_some_and(|snapshot| snapshot.startup_grace() >= before.timing().removal_silence())
                || knew().any(|it| (it.host, it.born_at) == (voter.host, voter.born_at))
        };
        let founder = process(&view.coordinator().id).map(|it| it.engine.setup());
        if before.timing().member_timeout > view.timing().member_timeout
            && founder.is_some_and(|setup| setup.config.timing.member_timeout.is_none())
            && !view.voters().filter_map(|m| process(&m.id)).any(remembers)
        {
            self.timing_forgotten_until = now + before.timing().member_timeout;
        }
    }

    /// Exempts a process that the newest cluster must refuse for its member timeout or its wire
    /// version.
    pub(crate) fn suits(&self, process: &Process) -> Result<(), Exemption> {
        let setup = process.engine.setup();
        Exemption::WrongSettings.when(self.newest.as_ref().is_some_and(|view| {
            setup.config.timing.member_timeout.is_some_and(|own| own != view.timing().member_timeout)
                || setup.wire_limit.is_some_and(|limit| limit < view.wire_version())
        }))
    }

    /// Exempts the time in which a cluster that fell back to the default timing acts beside the
    /// leases of the one before.
    pub(crate) fn timing_was_kept(&self, now: Timestamp) -> Result<(), Exemption> {
        Exemption::ForgottenTiming.when(now < self.timing_forgotten_until)
    }

    /// Records a message that process `by` has read, if it counts as a contact, or a proposed list.
    pub(crate) fn note(&mut self, now: Timestamp, processes: &[Process], by: usize, kind: &StepKind<'_>) {
        let (header, channel) = match kind {
            StepKind::ReceivedDatagram { datagram, .. } if !is_discovery(&datagram.body) => {
                (&datagram.header, 0)
            }
            StepKind::ReceivedFrame { frame, .. } if !is_joining(&frame.body) => (&frame.header, 1),
            StepKind::SentFrame { frame, .. } => {
                if let FrameBody::RequestAccept { change, .. } = &frame.body {
                    self.proposed_lists.extend(change.seeds.clone());
                }
                return;
            }
            _ => return,
        };
        let hearer = &processes[by];
        let Some(from) = self.by_short.get(&header.sender).copied() else { return };
        // Ignore a non-member's sequence numbers: it may join, and its datagrams may be reordered.
        // A joiner uses its view before it reports it, hence `view_in_place`.
        let Some(view) = hearer.node().view_in_place() else { return };
        let is_shared = view.cluster().tag() == header.cluster && view.contains(&processes[from].member.id);
        if !is_shared || header.number == 0 || header.recipient != hearer.member.id.short() {
            return;
        }
        let heard = self.heard[by].entry(from).or_default();
        let is_fresh = header.number > heard.newest[channel];
        heard.newest[channel] = heard.newest[channel].max(header.number);
        if is_fresh {
            heard.read_at = now;
            if !header.flags.sick {
                heard.alive_local = Some(hearer.clock.local(now));
            }
        }
        if !is_fresh || header.flags.isolated || header.flags.sick {
            return;
        }
        let steady = heard.contact.filter(|contact| now.since(contact.last) <= contact.gap_max);
        heard.contact = Some(HeardAt {
            last: now,
            gap_max: view.timing().member_timeout * 9 / 8,
            last_local: hearer.clock.local(now),
            steady_since: steady.map_or(now, |contact| contact.steady_since),
            silent_before: steady.map_or_else(
                || heard.contact.map_or(Duration::MAX, |contact| now.since(contact.last)),
                |contact| contact.silent_before,
            ),
        });
    }
}

/// Whether a datagram belongs to discovery. Those pass between non-members, and are no contact.
const fn is_discovery(body: &DatagramBody) -> bool {
    matches!(body, DatagramBody::FindCoordinator { .. } | DatagramBody::Coordinator(_))
}

/// Whether a frame belongs to discovery or joining, and so is no contact.
const fn is_joining(body: &FrameBody) -> bool {
    matches!(
        body,
        FrameBody::FindCoordinator { .. }
            | FrameBody::Coordinator(_)
            | FrameBody::Join { .. }
            | FrameBody::Admitted { .. }
            | FrameBody::JoinRefused { .. }
    )
}

#[cfg(test)]
mod tests {
    use gms_core::protocol::message::{Answers, Datagram, Header};

    use super::*;
    use crate::network::Link;
    use crate::scenario::Fault;
    use crate::world::World;

    /// Process 0 reads a heartbeat of process 2.
    fn read(truth: &mut Truth, world: &World, number: u64) {
        let [to, _, from] = [0, 1, 2].map(|process| &world.processes()[process]);
        let view = to.view().unwrap();
        let header = Header {
            cluster: view.cluster().tag(),
            sender: from.member().id.short(),
            recipient: to.member().id.short(),
            view: view.id(),
            number,
            ..Header::default()
        };
        let datagram = Datagram { header, body: DatagramBody::Heartbeat { answers: Answers::Nothing } };
        let from = from.member().endpoint.addr;
        let kind = StepKind::ReceivedDatagram { from, datagram: &datagram };
        truth.note(world.now(), world.processes(), 0, &kind);
    }

    #[test]
    fn it_is_quiet_when_what_was_under_way_has_arrived() {
        let scenario = Scenario { members: 2, seeds: 2, ..Scenario::default() };
        let slow = Link { delay_min: Duration::from_millis(300), ..Link::default() };
        let mut world = World::new(scenario, Vec::new()).unwrap();
        world.inflict(Fault::Links { link: slow });
        world.inflict(Fault::Start { host: 2 });
        world.run_for(Duration::from_millis(100));
        world.inflict(Fault::Heal);
        let quiet = world.look().truth.quiet_since().expect("the network works");
        let late = quiet.since(world.now());
        assert!(late > Duration::from_millis(100), "{late:?}");
        world.run_for(Duration::from_secs(10));
        assert_eq!(world.look().truth.quiet_since(), Some(quiet));
    }

    #[test]
    fn numbers_that_were_read_of_a_stranger_are_not_held_against_the_member() {
        let mut world =
            World::new(Scenario { members: 2, seeds: 2, ..Scenario::default() }, Vec::new()).unwrap();
        world.inflict(Fault::Start { host: 2 });
        let mut truth = Truth::new(world.now(), world.scenario());
        for (index, process) in world.processes().iter().enumerate() {
            truth.process_started(index, process);
        }
        read(&mut truth, &world, 9);
        assert_eq!(truth.last_heard(0, 2), None);
        world.run_for(Duration::from_secs(10));
        read(&mut truth, &world, 3);
        assert_eq!(truth.last_heard(0, 2), Some(world.now()));
        let heard = world.now();
        world.run_for(Duration::from_secs(1));
        read(&mut truth, &world, 3);
        assert_eq!(truth.last_heard(0, 2), Some(heard));
    }
}
