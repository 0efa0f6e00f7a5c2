//! Runs the discovery and founding of a *replica*, a member whose cluster chooses its own voters.
//!
//! This state outlives the node, because a member must abandon its view before it can found a
//! cluster. It sees each input before the node's current phase does. For that phase it takes the
//! place of DNS: it says at which address each personal *seat* (vote) was found. The ordinary rules
//! for joining, bootstrapping and abandoning a view then apply.
//!
//! A process outside a view takes over any newer list of voters. Its response promises that it will
//! never use an older one, so a new list stays *pending* until the engine has stored it.

mod in_contact;

use std::net::SocketAddr;
use std::time::Duration;

use fastrand::Rng;

use crate::config::{Timing, TimingOverrides};
use crate::event::{ExclusionCause, Search, SeedAnswer};
use crate::io::Input;
use crate::io::outbox::Outbox;
use crate::member::{ClusterId, canonical};
use crate::membership::joining::Joining;
use crate::membership::replicas::arrival::{LastList, Newcomers};
use crate::membership::replicas::changeover::{self, Changeover};
use crate::membership::replicas::discovery::{Discovery, DnsListing, Response, Site, cluster_of};
use crate::membership::replicas::founding::{FoundingProgress, Permission, Situation};
use crate::membership::replicas::lookups::USUAL_DNS_LAG;
use crate::membership::replicas::order::OrderRequest;
use crate::membership::replicas::outsiders::{Fates, OutsiderLog};
use crate::membership::replicas::report::{
    BootstrapError, BootstrapProgress, Census, ClusterDoubts, LoopbackName, ReplicaReport, Wait,
};
use crate::membership::replicas::reunion::offers::Offer;
use crate::membership::replicas::reunion::{Reunions, obstacle};
use crate::membership::replicas::{ReplicaSetup, ReplicaStep, unattended};
use crate::membership::seed_table::{Channel, SeedTable};
use crate::message::{Asked, ClusterInfo, DatagramBody, FrameBody};
use crate::model::token::Token;
use crate::seeds::personal::{ListOrigin, Mode};
use crate::seeds::{AnyOf, SeedList, SeedName};
use crate::snapshot::Snapshot;
use crate::snapshot::durable::Storage;
use crate::time::Timestamp;
use crate::view::ViewId;
use crate::wire::container::ReplicaField;

use super::in_view::InView;
use super::{Node, Phase};

/// The longest time between two rounds of a process that is in no cluster.
const ROUND_MAX: Duration = Duration::from_secs(1);

/// What a replica knows beside its node.
#[derive(Debug)]
pub(crate) struct Replica {
    setup: ReplicaSetup,
    pub(crate) discovery: Discovery,
    changeover: Changeover,
    founding: FoundingProgress,
    reunions: Reunions,
    site: Site,
    /// The voters of this process's last cluster, until it is in the next.
    former_voters: Option<SeedList>,
    offer: Offer,
    /// The change that this coordinator should propose, and the view for which it was planned.
    step: Option<(ViewId, ReplicaStep)>,
    /// The latest end of the leases that a reunion has cut short.
    winds_down_until: Timestamp,
    newcomers: Newcomers,
    last_list: LastList,
    /// Until when a new coordinator asks outsiders at a faster pace.
    fast_rounds_until: Timestamp,
    /// The call that puts the lists of a cluster out of use, once that has decided its end.
    last_call: Option<SeedList>,
    pending: Option<SeedList>,
    pub(super) next_round_at: Timestamp,
    /// Since when DNS has left this replica out.
    unlisted_since: Option<Timestamp>,
    outsiders: OutsiderLog,
    pub(super) fates: Fates,
}

impl Replica {
    pub(crate) fn new(setup: ReplicaSetup, own: SocketAddr, timing: &TimingOverrides) -> Self {
        Self {
            setup,
            discovery: Discovery::new(own),
            changeover: Changeover::new(timing),
            founding: FoundingProgress::default(),
            reunions: Reunions::default(),
            site: Site::default(),
            former_voters: None,
            offer: Offer::default(),
            step: None,
            winds_down_until: Timestamp::ZERO,
            newcomers: Newcomers::default(),
            last_list: LastList::default(),
            fast_rounds_until: Timestamp::ZERO,
            last_call: None,
            pending: None,
            next_round_at: Timestamp::ZERO,
            unlisted_since: None,
            outsiders: OutsiderLog::default(),
            fates: Fates::default(),
        }
    }

    /// Keeps the addresses of a view that this process is about to lose.
    pub(super) fn remember(&mut self, member: &InView) {
        self.discovery.remember(member.facts.others().map(|m| m.endpoint.addr));
        self.founding.handle_view();
        self.outsiders = OutsiderLog::default();
        self.reunions = Reunions::default();
        //= docs/protocol.md#rp-26
        if let Some(winner) = member.yields_to {
            self.wind_down(&member.facts);
            let view = &member.facts.view;
            self.discovery.yielded = Some((view.cluster(), canonical(winner)));
            self.last_call = Some(SeedList::call(SeedName::nobody(), Token(view.token().0 + 1)));
        }
    }

    /// Returns the change to propose on top of the `installed` view.
    pub(super) fn step_after(&self, installed: ViewId) -> Option<&ReplicaStep> {
        self.step.as_ref().filter(|(base, _)| *base == installed).map(|(_, step)| step)
    }

    pub(crate) fn has_order(&self, now: Timestamp) -> bool {
        self.founding.has_order(now)
    }

    fn loopback_name(&self) -> Option<LoopbackName> {
        let name = LoopbackName::find(&self.setup.hosts, self.discovery.listed())?;
        self.discovery.responses().next().is_none().then_some(name)
    }

    fn census(&self) -> Census {
        Census {
            hosts: AnyOf::new(&self.setup.hosts),
            answering: self.discovery.responses().map(|(addr, _)| addr).collect(),
            doubts: ClusterDoubts {
                silent: self.discovery.unanswered(),
                is_unlisted: !self.discovery.leads_here(),
            },
        }
    }

    fn search(&self, found: Vec<(SeedName, SeedAnswer)>) -> Search {
        Search::of_replica(&self.setup.hosts, self.discovery.listed(), self.discovery.own, found)
    }

    fn ask_round(
        &mut self,
        now: Timestamp,
        (timing, interval): (&Timing, Duration),
        table: &SeedTable,
        out: &mut Outbox,
    ) {
        let hurries = self.founding.is_in_a_hurry(now);
        self.next_round_at = now + if hurries { timing.request_interval() } else { interval };
        self.discovery.refresh(now, timing.member_timeout);
        self.discovery.search(now, hurries, table, out);
    }

    /// Tells the joiner which of the working clusters to join.
    fn choose_cluster(&mut self, now: Timestamp, Joining { joiner, .. }: &mut Joining) {
        let mut chosen = std::mem::take(&mut joiner.seeds.chosen);
        let own = self.pending.as_ref().unwrap_or_else(|| joiner.seeds.list());
        if own.origin() == ListOrigin::Call {
            self.site.give_up();
        }
        self.site.wait(now, joiner.timing.member_timeout, self.setup.reunite, &self.discovery);
        self.site.mark_strangers(&self.setup, own, &mut self.discovery);
        self.discovery.choose(now, joiner.timing.member_timeout / 4, own, &mut chosen);
        joiner.seeds.chosen = chosen;
    }

    /// Takes over the list in a response, if it is newer than `own`.
    //= docs/protocol.md#rp-3
    fn consider_list(&mut self, own: &SeedList, info: &ClusterInfo) {
        let own = self.pending.as_ref().unwrap_or(own);
        // New replicas may have the addresses of former seeds, and must not revive their list.
        let mut is_safe = own.is_decided() || info.is_working() || info.seeds.mode() == Mode::Automatic;
        // A host that was started alone by mistake has a new list too, perhaps with 127.0.0.1.
        is_safe &= info.seeds.has_personal_seat() || info.seeds.len() > 1;
        if is_safe && !self.discovery.passes_over(info) && info.seeds.is_newer_than(own) {
            self.pending = Some(info.seeds.clone());
        }
    }

    /// Looks for a cluster to join, or starts one.
    ///
    /// There are two ways to start one. If most voters of the stored list are back, they *resume* by
    /// the ordinary bootstrap. Otherwise one replica spreads a *call*, a list that outdates all others,
    /// and then *founds* a cluster as its only voter. [`FoundingProgress`] decides, and this function acts.
    fn advance_joining(&mut self, now: Timestamp, joining: &mut Joining, rng: &mut Rng, out: &mut Outbox) {
        self.choose_cluster(now, joining);
        let joiner = &mut joining.joiner;
        if now >= self.next_round_at {
            let interval = (joiner.timing.member_timeout / 5).min(ROUND_MAX);
            self.ask_round(now, (&joiner.timing, interval), &joiner.seeds, out);
            self.founding.share_roll_call(now, joiner, &self.discovery, out);
            joining.found_replicas = Some(self.search(self.discovery.summary()));
        }
        let (list, discovery) = (joiner.seeds.list(), &self.discovery);
        let wants_durable = Storage::of(&joiner.me).wants_durable;
        let situation = Situation {
            now,
            timing: &joiner.timing,
            setup: &self.setup,
            list,
            is_free: true,
            wants_durable,
            discovery,
        };
        let permission = match &self.pending {
            // A list that is not on disk yet must start no cluster: a restart would forget it.
            Some(_) if discovery.working().next().is_none() => {
                self.founding.waits_for = Wait::Disk;
                Permission::Nothing
            }
            // The list still has fixed voters, as before a conversion, so only those can start a
            // cluster.
            None if !list.has_personal_seat() && self.setup.trust_dns.is_none() => {
                // A cluster that has to wait for its turn may be ours, converted meanwhile.
                let is_choosing = discovery.working().any(|(_, it)| discovery.passes_over(&it.info));
                if is_choosing { Permission::Nothing } else { Permission::Resume }
            }
            _ => self.founding.advance(situation, rng),
        };
        joiner.seeds.is_calling = self.founding.calls_with(list);
        joining.may_bootstrap = permission == Permission::Resume;
        if matches!(permission, Permission::Nothing | Permission::Resume) {
            return;
        }
        // A call or a new cluster must outrank every fencing token that any replica has seen.
        let infos = || discovery.responses().map(|(_, response)| &response.info);
        let own_token = joiner.past.token.max(joiner.seeds.list().stamp());
        joiner.past.token = infos().map(|info| info.token).fold(own_token, Token::max);
        if permission == Permission::Call {
            let stamp = Token(Token::epoch(joiner.clock.unix_us(now), joiner.past.token));
            self.pending = Some(self.founding.make_call(&self.setup, stamp, rng));
            return;
        }
        // Only `Found` is left. The new cluster must not act until the old one's leases have ended.
        joiner.past.leases_end =
            infos().map(|info| now + info.lease_left).fold(joiner.past.leases_end, Timestamp::max);
        if joining.found(now, &self.setup.seat, out) {
            self.founding.handle_founded(discovery);
        }
    }

    /// Sets the timers of a members-only replica that knows no working cluster.
    fn prepare_founding(&mut self, now: Timestamp, t: Duration) {
        let Some(since) = self.founding.alone_since else { return };
        self.discovery.expect_early_founding(since + t / 2);
        if let Some(sooner) = unattended::next_round_at(now, since, t, &self.discovery) {
            self.next_round_at = self.next_round_at.min(sooner);
        }
    }

    /// Looks for a way back into a working cluster. If that takes a new id, returns why to abandon the view.
    fn advance_isolated(
        &mut self,
        member: &InView,
        rng: &mut Rng,
        out: &mut Outbox,
    ) -> Option<ExclusionCause> {
        self.step = None;
        let (facts, t) = (&member.facts, member.facts.timing().member_timeout);
        // Overloaded voters isolate all members at once. A search by hundreds would add to that.
        // And a joiner, which has no contact yet, would act on responses from before its join.
        let hurries = facts.is_members_only && member.has_joined() && !facts.is_non_voter_in_large_view();
        if member.alone_for() < t / 2 && !hurries {
            return None;
        }
        self.site.wait(facts.now, t, self.setup.reunite, &self.discovery);
        if facts.now >= self.next_round_at {
            self.remember(member);
            let interval = if facts.is_non_voter_in_large_view() { t } else { t / 5 };
            self.ask_round(facts.now, (facts.timing(), interval), &member.seeds, out);
        }
        let (list, discovery) = (facts.view.seeds(), &self.discovery);
        let wants_durable = Storage::of(&facts.me).wants_durable;
        let situation = Situation {
            now: facts.now,
            timing: facts.timing(),
            setup: &self.setup,
            list,
            is_free: false,
            wants_durable,
            discovery,
        };
        let permission = if list.has_personal_seat() {
            self.founding.advance(situation, rng)
        } else {
            Permission::Nothing
        };
        let mut infos =
            discovery.responses().filter(|(addr, _)| !discovery.is_stranger(addr)).map(|(_, it)| &it.info);
        // Our seat outlives this incarnation, so a newer list can still count on our vote.
        //= docs/protocol.md#rp-3
        let newer =
            infos.find(|info| info.membership.is_none() && info.seeds.is_newer_than(member.seeds.list()));
        if other_cluster(member, discovery.working()).is_some()
            || permission == Permission::Found && facts.is_members_only
        {
            Some(ExclusionCause::OtherCluster)
        } else if discovery.working().next().is_some() {
            // Our own cluster works, and we are fetching its view.
            None
        } else if permission == Permission::Call
            || newer
                .is_some_and(|info| matches!(info.seeds.origin(), ListOrigin::Call | ListOrigin::Recovery))
        {
            Some(ExclusionCause::Recovered)
        } else {
            newer.map(|_| ExclusionCause::MajorityElsewhere)
        }
    }
}

/// Returns where one of the `working` members is in another cluster than ours, and in which.
fn other_cluster<'a>(
    member: &InView,
    working: impl Iterator<Item = (SocketAddr, &'a Response)>,
) -> Option<(SocketAddr, ClusterId)> {
    let mut clusters = working.filter_map(|(addr, response)| Some((addr, cluster_of(&response.info)?)));
    clusters.find(|(_, cluster)| *cluster != member.facts.view.cluster())
}

impl Node {
    pub(super) fn is_members_only(&self) -> bool {
        self.replica.as_ref().is_some_and(|replica| replica.setup.members_only)
    }

    pub(super) fn is_arriving(&self) -> bool {
        self.replica.as_ref().is_some_and(|replica| replica.last_list.is_arriving())
    }

    /// Makes a new node a replica. `stored` is the last list that the process has asked to store.
    pub(crate) fn become_replica(&mut self, mut replica: Box<Replica>, stored: Option<SeedList>) {
        let Phase::Joining(joining) = &mut self.phase else { return };
        joining.joiner.seeds.set_personal_seat(replica.setup.seat.clone());
        joining.may_bootstrap = false;
        replica.discovery.own = canonical(self.me.endpoint.addr);
        joining.found_replicas = Some(replica.search(Vec::new()));
        replica.discovery.forget_scouts();
        replica.site.inherit(self.last_snapshot.as_ref().and_then(|it| Some(it.last_lease?.cluster)));
        // A cluster that has decided its end has nothing left to offer.
        if replica.former_voters.is_none() && replica.last_call.is_none() {
            replica.former_voters = stored.clone().filter(|list| list.origin() == ListOrigin::Cluster);
        }
        // The list counts once it is stored again: the last process may have died before its sync.
        replica.pending = replica.last_call.take().or(stored).filter(SeedList::has_personal_seat);
        replica.next_round_at = self.now;
        self.replica = Some(replica);
    }

    /// Lets discovery see an input. The node's phase gets it afterwards.
    pub(super) fn show_to_replica(&mut self, input: &Input) {
        let Some(replica) = &mut self.replica else { return };
        let discovery = &mut replica.discovery;
        match input {
            Input::Datagram { from, datagram, .. } => match &datagram.body {
                DatagramBody::Coordinator(info) => self.handle_replica_response(info),
                DatagramBody::FindCoordinator { asker, asked, .. } if *asker == self.me.id => {
                    discovery.handle_own_request(*asked)
                }
                DatagramBody::FindCoordinator { cluster_name, seeds, padding, .. } => {
                    let (table, timing) = match &self.phase {
                        Phase::Joining(joining) => (&joining.joiner.seeds, &joining.joiner.timing),
                        Phase::InView(member) if member.facts.isolated => {
                            (&member.seeds, member.facts.timing())
                        }
                        Phase::InView(_) | Phase::Stopped(..) => return,
                    };
                    let from = canonical(*from);
                    let is_news = discovery.response_at(&from).is_none_or(|known| known.info.seeds != *seeds);
                    if is_news && table.may_ask_back((cluster_name, seeds), *padding) {
                        let pause = timing.request_interval();
                        if replica.setup.members_only {
                            discovery.return_greeting(self.now, pause, (from, seeds), table, &mut self.out);
                        } else {
                            discovery.ask_back(self.now, pause, from, table, &mut self.out);
                        }
                    }
                }
                _ => {}
            },
            Input::Frame { frame, .. } => match &frame.body {
                FrameBody::Coordinator(info) => self.handle_replica_response(info),
                FrameBody::Join { seeds, .. } if frame.header.recipient == self.me.id.short() => {
                    replica.founding.handle_join(self.now, seeds)
                }
                FrameBody::FindCoordinator { asker, asked, .. } if *asker == self.me.id => {
                    discovery.handle_own_request(*asked)
                }
                _ => {}
            },
            Input::FrameFailed { token, failure } => discovery.handle_stream_failed(*token, *failure),
            Input::Misfit { at, misfit } => discovery.note_mismatch(canonical(*at), *misfit),
            Input::Timeout => self.advance_replica(),
            _ => {}
        }
    }

    fn handle_replica_response(&mut self, info: &ClusterInfo) {
        let Some(replica) = &mut self.replica else { return };
        let Some(addr) = replica.discovery.handle_response(self.now, &self.config.cluster_name, info) else {
            return;
        };
        if let Phase::Joining(joining) = &mut self.phase {
            joining.found_replicas = Some(replica.search(replica.discovery.summary()));
            replica.choose_cluster(self.now, joining);
            if !replica.discovery.is_stranger(&addr) {
                replica.consider_list(joining.joiner.seeds.list(), info);
            }
        }
        // This comes first, because the response may take back the permission to bootstrap.
        self.advance_replica();
        let seat = info.seat_name().filter(|seat| seat.is_personal()).map(|seat| (seat.clone(), addr));
        match &mut self.phase {
            Phase::Joining(joining) => {
                // Without its nonce the response counts like a redirect, which names a cluster to join.
                let redirect = ClusterInfo { asked: Asked::default(), ..info.clone() };
                joining.handle_coordinator(self.now, &redirect, Channel::Datagram, &mut self.out);
                joining.handle_seed_addresses(self.now, seat.as_slice(), &mut self.out);
            }
            Phase::InView(member) => {
                member.seeds.resolve(seat.as_slice());
                member.note_newer_view(info);
            }
            Phase::Stopped(..) => {}
        }
    }

    fn advance_replica(&mut self) {
        let Some(replica) = &mut self.replica else { return };
        match &mut self.phase {
            Phase::Joining(joining) => {
                replica.advance_joining(self.now, joining, &mut self.rng, &mut self.out);
                replica.prepare_founding(self.now, joining.joiner.timing.member_timeout);
            }
            Phase::InView(member) => {
                replica.discovery.partial_until.take_if(|until| self.now >= *until);
                replica.discovery.follow_view(&member.facts.view);
                replica.site.mark_strangers(
                    &replica.setup,
                    member.facts.view.seeds(),
                    &mut replica.discovery,
                );
                let reason_to_abandon = if member.facts.isolated {
                    replica.advance_isolated(member, &mut self.rng, &mut self.out)
                } else {
                    replica.follow_arrivals(member, &mut self.out);
                    replica.advance_in_contact(member, &mut self.out)
                };
                if let Some(cause) = reason_to_abandon {
                    member.abandon(cause);
                }
            }
            Phase::Stopped(..) => {}
        }
    }

    /// Handles newly resolved addresses of `--join any:`.
    pub(crate) fn handle_listing(&mut self, now: Timestamp, listing: DnsListing) {
        self.start_step(now);
        let Some(replica) = &mut self.replica else { return };
        let is_complete = listing.is_complete();
        let is_searching = !matches!(&self.phase, Phase::InView(member) if !member.facts.isolated);
        if replica.discovery.handle_listing(now, listing) && (is_searching || replica.setup.members_only) {
            replica.next_round_at = now;
        }
        // A failed lookup founds no cluster, so it is no danger.
        let is_unlisted = is_complete && !replica.discovery.listed().contains(&replica.discovery.own);
        replica.unlisted_since = is_unlisted.then(|| replica.unlisted_since.unwrap_or(now));
        self.advance_replica();
        self.settle();
    }

    /// Returns the list that a replica should have stored.
    pub(crate) fn list_to_store(&self) -> Option<&SeedList> {
        match &self.phase {
            Phase::Joining(_) => self.replica.as_ref()?.pending.as_ref(),
            Phase::InView(member) if member.facts.is_established => Some(self.view()?.seeds()),
            Phase::InView(_) | Phase::Stopped(..) => None,
        }
    }

    /// Starts to use the pending list, which the engine has stored.
    pub(crate) fn use_pending_list(&mut self, now: Timestamp) {
        let (Some(replica), Phase::Joining(joining)) = (&mut self.replica, &mut self.phase) else { return };
        let Some(list) = replica.pending.take() else { return };
        if list.origin() == ListOrigin::Call {
            self.last_snapshot.iter_mut().for_each(Snapshot::forget_list);
        }
        joining.adopt(now, &list);
        joining.joiner.past.token = joining.joiner.past.token.max(list.stamp());
        let found =
            replica.discovery.responses().filter_map(|(addr, it)| Some((it.info.seat_name()?.clone(), addr)));
        joining.joiner.seeds.resolve(&found.filter(|(seat, _)| seat.is_personal()).collect::<Vec<_>>());
        joining.joiner.seeds.restart_polling(now);
        self.step(now, Input::Timeout);
    }

    /// Has the member's record say what `field` does, and name the right seat.
    pub(crate) fn publish_replica(&mut self, now: Timestamp, field: ReplicaField) {
        let Phase::InView(member) = &self.phase else { return };
        let digest =
            self.replica.as_ref().and_then(|it| obstacle::join_digest(it.setup.reunite, &it.discovery));
        let Some(record) = member.outdated_replica_record(field, digest) else { return };
        self.start_step(now);
        if let Phase::InView(member) = &mut self.phase {
            member.publish_replica_record(record);
        }
        self.settle();
    }

    /// Starts or renews an operator's order to found a cluster.
    pub(crate) fn order_bootstrap(
        &mut self,
        now: Timestamp,
        request: &OrderRequest,
    ) -> Result<BootstrapProgress, BootstrapError> {
        let timing = self.view_in_place().map_or_else(|| self.timing(), |view| view.timing().clone());
        let has_fixed_seeds = !self.is_stopped() && !self.seeds().has_personal_seat();
        let (Some(replica), false) = (&mut self.replica, has_fixed_seeds) else {
            return Err(BootstrapError::FixedSeeds);
        };
        let member = if let Phase::InView(member) = &self.phase { Some(member) } else { None };
        if replica.setup.voters == 0 && member.is_none_or(|member| member.facts.isolated) {
            return Err(BootstrapError::NoVote);
        }
        // Contact outlasts the voters' death by a member timeout, so only new acks count.
        replica
            .founding
            .handle_order(now, &timing, request, |since| member.is_some_and(|it| it.is_heard_since(since)))
    }

    /// Returns until when programs may use the time that was left when a reunion ended their turns.
    pub(crate) fn winds_down_until(&self) -> Timestamp {
        self.replica.as_ref().map_or(Timestamp::ZERO, |replica| replica.winds_down_until)
    }

    pub(crate) fn replica_report(&self, now: Timestamp) -> Option<ReplicaReport> {
        let replica = self.replica.as_ref()?;
        let member = match &self.phase {
            Phase::InView(member) if !member.facts.isolated => member,
            Phase::Stopped(..) => {
                return Some(ReplicaReport { waits_for: Some(Wait::Looking), ..ReplicaReport::default() });
            }
            _ => {
                let waits_for = self.seeds().has_personal_seat().then(|| replica.founding.waits_for.clone());
                let needs_operator = matches!(
                    waits_for,
                    Some(Wait::NoCluster | Wait::LostMajority { .. } | Wait::TooFew { .. } | Wait::Silent(_))
                );
                let census = needs_operator.then(|| replica.census());
                let (misfits, refused) = (replica.discovery.misfits(), replica.discovery.refused());
                return Some(ReplicaReport {
                    waits_for,
                    census,
                    misfits,
                    refused,
                    answers: replica.discovery.answers(),
                    loopback: replica.loopback_name(),
                    ..ReplicaReport::default()
                });
            }
        };
        let is_overdue = |(since, lag): (Timestamp, Duration)| {
            now >= since + lag + member.facts.timing().member_timeout * 2
        };
        let lag = || if replica.setup.uses_dns() { USUAL_DNS_LAG } else { Duration::ZERO };
        let second = other_cluster(member, replica.discovery.all_working())
            .or_else(|| replica.reunions.compatible_cluster());
        Some(ReplicaReport {
            has_clashed: false,
            other_timing: changeover::report(&member.facts, &self.config.timing),
            waits_for: None,
            census: None,
            refused: Vec::new(),
            unresolved: Vec::new(),
            answers: Vec::new(),
            outsiders: replica.outsiders.report(),
            loopback: replica.loopback_name().filter(|_| member.facts.view.len() == 1),
            is_dead_end: replica.discovery.is_dead_end(now, member.facts.timing().member_timeout, lag),
            is_unlisted: replica.unlisted_since.zip(replica.setup.trust_dns).is_some_and(is_overdue),
            second_cluster: second.map(|(addr, _)| addr),
            meeting: second.map(|found| replica.reunions.report(&member.facts, &replica.discovery, found)),
            lifted_to: replica.newcomers.lifted_to,
            winds_down_until: replica.winds_down_until,
            reunion: replica.newcomers.last_reunion(now),
            awaits_former_members: replica.last_list.is_arriving(),
            misfits: replica.discovery.misfits(),
        })
    }
}
