//! Discovery state: each seed's address, its last response, and which seed this process is.
//!
//! Each entry of the seed list is a seat, worth one vote; the member that has it is its voter.
//! Joiners use this table to find or bootstrap a cluster. Members use it to notice restarted
//! voters, and rivals: working clusters with our name but an incompatible seed list. Lists are
//! compatible ("near") if they differ by at most one entry.
//!
//! A delayed message may come from a process that has since died. So each request carries its send
//! time and the seed's index (`Asked`), and the response repeats them. A process counts as present
//! only if it responded to a request sent within the last quarter of a member timeout.
//!
//! A responder is "isolated" if it is in a cluster, but has lost contact with a majority of the voters.

mod addresses;
mod callers;
mod clues;
mod configured;
mod founding;
mod guest;
mod polling;
#[cfg(feature = "runtime")]
mod replies;
mod seed;
mod stance;

use std::net::SocketAddr;
use std::time::Duration;

use crate::config::Timing;
use crate::event::SeedAnswer;
use crate::io::{Misfit, SendFailure};
use crate::member::{ClusterId, Member, MemberId, canonical};
use crate::message::{Asked, ClusterInfo, Membership};
use crate::model::token::Token;
use crate::seeds::{SeedList, SeedName, quorum};
use crate::time::Timestamp;
use crate::view::View;

use polling::Polling;
use seed::{Heard, Responder, SecondCluster, Seed};
use stance::Stance;

pub(crate) use callers::Rivals;
pub(crate) use clues::{ChannelsSeen, RefusedVoter};
pub(crate) use guest::Guest;
#[cfg(any(test, feature = "runtime"))]
pub(crate) use polling::discovery_request;
pub(crate) use polling::{Channel, asked};
pub(super) use polling::{PollTag, next_nonce, seat_of, time_of};

/// How long a response stays valid for joining. It is long because non-seeds poll rarely.
const KNOWN_FOR: Duration = Duration::from_secs(5);
/// The limit on stored unsolicited responses, such as redirects from coordinators.
const OTHERS_MAX: usize = 16;

/// A process that answers at a seed's name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Occupant<'a> {
    /// The seat in the seed list.
    pub(crate) seat: usize,
    /// What it said.
    pub(crate) info: &'a ClusterInfo,
}

/// The seeds and what each last answered.
#[derive(Clone, Debug)]
pub(crate) struct SeedTable {
    me: MemberId,
    my_addr: SocketAddr,
    cluster_name: String,
    /// The seat that the user says this process has.
    claimed: Option<SeedName>,
    /// Whether this process takes no seat, even if a seed's name leads to it.
    pub(crate) never_votes: bool,
    pub(crate) guest: Option<Guest>,
    /// Set while a guest with a learned list is in no view.
    pub(crate) withholds_seat: bool,
    /// A replica's own seat, which has no address.
    personal: Option<SeedName>,
    /// Whether this replica is about to found a cluster with `list`. It then responds for the list's
    /// seat, so that no other replica starts a roll call too.
    pub(crate) is_calling: bool,
    /// The clusters that this replica's discovery has chosen for it to join.
    pub(crate) chosen: Vec<ClusterId>,
    /// Whether this process stores its list. That can then change without a restart, so `claimed` may be
    /// out of date.
    has_directory: bool,
    list: SeedList,
    /// In the order of the list.
    seeds: Vec<Seed>,
    /// Whether the user has confirmed that a list of one or two entries names all voters.
    pub(crate) allows_few_voters: bool,
    /// Whether no other host can take part, as on loopback. No founder can then be another cluster's voter.
    pub(crate) is_local: bool,
    /// Whether this process has entered its view without knowing that the list has worked.
    pub(crate) had_new_list: bool,
    /// Whether this process runs on loopback without `--join`. Any caller is then left over from a trial.
    pub(crate) ignores_callers: bool,
    /// The list of `--join`, unless this is a replica.
    configured: Option<SeedList>,
    /// Seeds of `configured` that are not in `list`. They are polled only to find a rival.
    outsiders: Vec<Seed>,
    /// When a member may next poll them.
    outsiders_due: Timestamp,
    /// Unlisted processes that have sent us a request with a distant list.
    callers: Vec<Seed>,
    /// The cluster that the last incarnation gave up for a rival, and until when this one stays out of it.
    given_up: Option<(ClusterId, Timestamp)>,
    /// Further names whose addresses are needed to compare lists.
    unpolled: Vec<Seed>,
    /// When a working cluster with a distant list first responded.
    distant_cluster_at: Option<Timestamp>,
    /// When the list last changed. The seed indexes in earlier requests are stale.
    numbered_at: Timestamp,
    others: Vec<Heard>,
    polling: Polling,
    /// The lists of the processes that have asked this joiner, and when.
    askers: Vec<(Timestamp, SeedList)>,
    pub(crate) channels_seen: ChannelsSeen,
    pub(crate) refused_voter: Option<RefusedVoter>,
    largest_token: Token,
}

impl SeedTable {
    /// Creates a table without responses. `claimed` is this process's configured seat, if any.
    pub(crate) fn new(me: &Member, cluster_name: &str, list: &SeedList, claimed: Option<SeedName>) -> Self {
        let mut table = Self {
            me: me.id,
            my_addr: canonical(me.endpoint.addr),
            cluster_name: cluster_name.to_owned(),
            claimed,
            never_votes: false,
            guest: None,
            withholds_seat: false,
            personal: None,
            is_calling: false,
            chosen: Vec::new(),
            has_directory: me.stores_seeds(),
            list: list.clone(),
            seeds: Vec::new(),
            allows_few_voters: false,
            is_local: false,
            had_new_list: false,
            ignores_callers: false,
            configured: None,
            outsiders: Vec::new(),
            outsiders_due: Timestamp::ZERO,
            callers: Vec::new(),
            given_up: None,
            unpolled: Vec::new(),
            distant_cluster_at: None,
            numbered_at: Timestamp::ZERO,
            others: Vec::new(),
            polling: Polling::default(),
            askers: Vec::new(),
            channels_seen: ChannelsSeen::default(),
            refused_voter: None,
            largest_token: Token::NONE,
        };
        table.adopt(Timestamp::ZERO, list);
        table
    }

    /// Switches to `list`, keeping the state of the seeds that remain.
    pub(crate) fn adopt(&mut self, now: Timestamp, list: &SeedList) {
        if !list.has_names_of(&self.list) {
            self.renumber(now);
            self.callers.clear();
            self.distant_cluster_at = None;
        }
        let mut known = std::mem::take(&mut self.seeds);
        known.append(&mut self.outsiders);
        known.append(&mut self.unpolled);
        for seed in &mut known {
            // That cluster may be the one whose list we are taking over.
            let is_ours = seed.second_cluster.take_if(|second| second.list.is_near(list)).is_some();
            let is_declared_lost = list.is_recovered() && list.seat(&seed.name).is_none();
            if is_ours || is_declared_lost {
                seed.is_rival = false;
            }
        }
        self.seeds = list.names().iter().map(|name| Seed::among(&known, name)).collect();
        self.list = list.clone();
        self.is_calling = false;
        self.outsiders = self.outsiders_among(&known);
        self.unpolled = self.unpolled_among(&known, &[]);
    }

    /// Notes which seats have a new voter in `view`, whose list this table has adopted.
    pub(crate) fn note_voters(&mut self, now: Timestamp, view: &View) {
        for (seed, voter) in self.seeds.iter_mut().zip(view.voters_by_seat()) {
            if seed.name.is_personal() && seed.voter.map(|(id, _)| id) != voter.map(|voter| voter.id) {
                *seed = Seed::new(seed.name.clone(), voter.map(|voter| canonical(voter.endpoint.addr)));
            }
            let voter = voter.map(|voter| voter.id);
            if seed.voter.map(|(id, _)| id) != voter {
                seed.departed = seed.voter.map(|(id, _)| (id, now)).or(seed.departed);
                seed.voter = voter.map(|id| (id, time_of(asked(now, 0))));
                seed.filled_at = seed.voter.map(|(_, at)| at).or(seed.filled_at);
            }
        }
    }

    /// Makes this the table of a replica, which joins a working cluster whatever its list.
    pub(crate) fn set_personal_seat(&mut self, seat: SeedName) {
        self.personal = Some(seat);
    }

    pub(crate) const fn personal_seat(&self) -> Option<&SeedName> {
        self.personal.as_ref()
    }

    /// Records the resolved addresses of host names. Returns whether any has changed.
    //= docs/protocol.md#wr-5
    pub(crate) fn resolve(&mut self, found: &[(SeedName, SocketAddr)]) -> bool {
        let mut is_new = false;
        for (name, addr) in found {
            let addr = canonical(*addr);
            let mut rows = self.seeds.iter_mut().chain(&mut self.outsiders).chain(&mut self.unpolled);
            let Some(seed) = rows.find(|seed| seed.name == *name && seed.addr != Some(addr)) else {
                continue;
            };
            *seed = Seed { voter: seed.voter, ..Seed::new(name.clone(), Some(addr)) };
            is_new = true;
        }
        is_new
    }

    /// Records where unresolved names led earlier.
    pub(crate) fn set_last_addresses(&mut self, last: &[(SeedName, SocketAddr)]) {
        for seed in self.seeds.iter_mut().filter(|seed| seed.addr.is_none() && !seed.name.is_personal()) {
            seed.last_addr = last.iter().find(|(name, _)| *name == seed.name).map(|(_, addr)| *addr);
        }
    }

    /// The list in use.
    pub(crate) const fn list(&self) -> &SeedList {
        &self.list
    }

    /// Returns this process's seat: the configured one, or else the first whose name leads here.
    //= docs/protocol.md#st-5
    pub(crate) fn own_seat(&self) -> Option<usize> {
        if self.withholds_seat {
            return None;
        }
        if let Some(seat) = self.personal.as_ref().and_then(|personal| self.list.seat(personal)) {
            return Some(seat);
        }
        let claimed = self.claimed.as_ref().map(|claimed| self.list.seat(claimed));
        let claimed = claimed.filter(|seat| seat.is_some() || !self.has_directory);
        claimed.unwrap_or_else(|| self.seeds.iter().position(|seed| self.leads_here(seed)))
    }

    //= docs/protocol.md#st-20
    fn leads_here(&self, seed: &Seed) -> bool {
        !self.never_votes
            && !seed.name.is_personal()
            && !seed.is_contested()
            && (seed.is_me() || seed.addr.is_some_and(|addr| self.is_my_address(addr)))
    }

    /// Whether `addr` is ours. Loopback counts, since many hosts resolve their own name to it.
    fn is_my_address(&self, addr: SocketAddr) -> bool {
        let is_this_host = addr.ip().is_loopback() && !self.my_addr.ip().is_loopback();
        addr == self.my_addr || is_this_host && addr.port() == self.my_addr.port()
    }

    /// Returns this process's name in the seed list.
    pub(crate) fn own_name(&self) -> Option<&SeedName> {
        self.own_seat().map(|seat| &self.seeds[seat].name)
    }

    /// Returns the seat at `addr`, unless it is our own.
    pub(crate) fn seat_at(&self, addr: SocketAddr) -> Option<usize> {
        let own = self.own_seat();
        (0..self.seeds.len()).find(|seat| Some(*seat) != own && self.seeds[*seat].addr == Some(addr))
    }

    /// Handles our own request arriving here, which shows that the seed's name is ours.
    pub(crate) fn handle_own_question(&mut self, asked: Asked) {
        let is_own = self.has_sent_request(asked) && time_of(asked) >= self.numbered_at;
        if is_own
            && let Some(seed) = self.polled_mut().nth(seat_of(asked)).filter(|seed| !seed.name.is_personal())
        {
            seed.led_back = Some(time_of(asked));
        }
    }

    /// Records a response or a redirect, ignoring responses to requests that we never sent.
    /// Returns whether `info` responds to one of our requests.
    //= docs/protocol.md#wr-9
    pub(crate) fn record(&mut self, now: Timestamp, info: &ClusterInfo) -> bool {
        let is_response = self.has_sent_request(info.asked);
        if info.sender != self.me && is_plausible(info) && (is_response || info.asked == Asked::default()) {
            self.take(now, info);
        }
        is_response
    }

    fn take(&mut self, now: Timestamp, info: &ClusterInfo) {
        let asked = time_of(info.asked);
        let is_ours = info.cluster_name == self.cluster_name;
        let is_near = self.is_compatible(info);
        let heard = (is_ours && is_near).then(|| Heard { at: now, asked, info: info.clone() });
        if heard.is_some() {
            self.largest_token = self.largest_token.max(info.token);
        }
        if asked == Timestamp::ZERO {
            return self.record_unsolicited(now, heard);
        }
        let is_new = |seed: &&mut Seed| seed.heard.as_ref().is_none_or(|known| known.asked <= asked);
        if asked < self.numbered_at {
            return;
        }
        let is_distant = is_ours && !is_near;
        let is_in_rival_cluster = is_distant && self.stance(info) != Stance::Ignore;
        let is_rival = is_in_rival_cluster || (is_ours && self.stops_founding(info));
        let seed = self.polled_mut().nth(seat_of(info.asked));
        let Some(seed) = seed.filter(is_new) else { return };
        // Another replica may have this address by now, and it inherits nothing.
        //= docs/protocol.md#rp-1
        if seed.name.is_personal() && info.seat_name() != Some(&seed.name) {
            (seed.heard, seed.responder, seed.answer) = (None, None, SeedAnswer::NoAnswer);
            return self.record_unsolicited(now, heard);
        }
        seed.led_elsewhere = Some(asked);
        seed.responded_at = now;
        let cluster = info.membership.as_ref().map(|membership| membership.cluster);
        seed.responder = Some(Responder { asked, id: info.sender, cluster });
        seed.heard = heard;
        seed.distant = is_distant.then(|| Box::new(Heard { at: now, asked, info: info.clone() }));
        seed.is_rival = is_rival;
        let since = seed.second_cluster.take().map_or(now, |second| second.since);
        // Replicas that a fixed seed meets are being converted, or have their own report.
        if is_distant && info.is_working() && !info.seeds.has_personal_seat() {
            seed.second_cluster = Some(SecondCluster { list: info.seeds.clone(), since });
        }
        seed.answer = match (is_ours, is_near) {
            (false, _) => SeedAnswer::OtherCluster(info.cluster_name.clone()),
            (true, false) if info.seeds.has_personal_seat() => SeedAnswer::Replica,
            (true, false) => SeedAnswer::OtherSeeds(info.seeds.to_string()),
            (true, true) => answer_of(info),
        };
    }

    /// Whether this process could be in one cluster with the responder, as far as the lists go.
    fn is_compatible(&self, info: &ClusterInfo) -> bool {
        let is_near =
            info.seeds.is_near(&self.list) || info.seeds.supersedes(&self.list) || self.is_same_single(info);
        self.personal.is_some() || is_near && !info.seeds.has_personal_seat()
    }

    /// Records an unsolicited response, if it names a cluster.
    fn record_unsolicited(&mut self, now: Timestamp, heard: Option<Heard>) {
        let Some(heard) = heard.filter(|h| h.info.membership.is_some()) else { return };
        self.others.retain(|h| h.info.sender != heard.info.sender && now.since(h.at) <= KNOWN_FOR);
        if self.others.len() < OTHERS_MAX {
            self.others.push(heard);
        }
    }

    /// Whether we have a single seed, and that seed responds that it is its own only seed. Both
    /// lists then mean the same process, even if one has a host name and the other an IP address.
    //= docs/protocol.md#st-1
    fn is_same_single(&self, info: &ClusterInfo) -> bool {
        let is_from_our_seed = info.asked != Asked::default() && seat_of(info.asked) == 0;
        self.list.len() == 1 && info.seeds.len() == 1 && info.seat.is_some() && is_from_our_seed
    }

    /// Records a refused connection or a configuration mismatch. Other failures prove nothing.
    pub(crate) fn record_failure(&mut self, now: Timestamp, seat: usize, failure: SendFailure) {
        let response = match failure {
            SendFailure::Refused => SeedAnswer::Refused,
            SendFailure::Misfit(mismatch) => SeedAnswer::Misfit(mismatch),
            _ => return,
        };
        if let Some(seed) = self.polled_mut().nth(seat).filter(|seed| !seed.is_me()) {
            seed.answer = response;
            seed.responded_at = now;
            seed.heard = None;
            seed.distant = None;
            seed.is_rival = false;
            seed.second_cluster = None;
        }
    }

    /// Notes "port unreachable" for the status, unless the seed has just responded. The error can
    /// be forged, or come from a firewall that passes streams.
    pub(crate) fn note_rejection(&mut self, now: Timestamp, to: SocketAddr) {
        let span = self.response_gap();
        let is_silent = |seed: &Seed| !seed.is_me() && !seed.has_responded(now, span);
        for seed in self.seeds.iter_mut().filter(|seed| seed.addr == Some(to) && is_silent(seed)) {
            (seed.answer, seed.responded_at) = (SeedAnswer::Refused, now);
        }
    }

    /// Notes a configuration mismatch at this address, for the status only.
    pub(crate) fn note_mismatch(&mut self, now: Timestamp, at: SocketAddr, mismatch: Misfit) {
        // A seed may answer over IPv6, and refer us to a coordinator that advertises IPv4.
        let refers = |seed: &Seed| mismatch == Misfit::Family && seed.answer == SeedAnswer::Coordinator(at);
        for seed in
            self.seeds.iter_mut().filter(|seed| (seed.addr == Some(at) || refers(seed)) && !seed.is_me())
        {
            seed.mismatch = Some((now, mismatch));
        }
    }

    /// Returns the other processes that have just responded at a seed's address.
    //= docs/protocol.md#st-5
    pub(crate) fn occupants(&self, now: Timestamp, timing: &Timing) -> impl Iterator<Item = Occupant<'_>> {
        let valid = timing.member_timeout / 4;
        let answers = move |heard: &&Heard| {
            planted!(HeardIsAnswered => return now.since(heard.at) < valid);
            now.since(heard.asked) < valid
        };
        self.seeds.iter().enumerate().filter_map(move |(seat, seed)| {
            let heard = seed.heard.as_ref().filter(answers)?;
            Some(Occupant { seat, info: &heard.info })
        })
    }

    /// Whether a seed, an outsider or a caller is in a cluster with this name and other seeds, or a seed
    /// stays out for one. A new cluster would run each job a second time.
    //= docs/protocol.md#st-5
    pub(crate) fn has_rival(&self) -> bool {
        self.polled().any(|seed| seed.is_rival)
    }

    /// The same for the seeds of the list alone.
    pub(crate) fn has_rival_seed(&self) -> bool {
        self.seeds.iter().any(|seed| seed.is_rival)
    }

    /// Returns the cluster to join: the newest that reports a quorum. Two can't both have a
    /// majority, so an older one must have died since it responded.
    //= docs/protocol.md#vw-9
    pub(crate) fn best_cluster(
        &self,
        now: Timestamp,
        timing: &Timing,
    ) -> Option<(&ClusterInfo, &Membership)> {
        // A seed forgets a dead cluster quickly, because it may have to bootstrap the next one.
        let span = if self.own_seat().is_some() { timing.member_timeout / 4 } else { KNOWN_FOR };
        let heard = self.seeds.iter().filter_map(|seed| seed.heard.as_ref()).chain(&self.others);
        let known = heard.filter(|h| now.since(h.at) <= span);
        let clusters = known.filter_map(|h| Some((h.at, &h.info, h.info.membership.as_ref()?)));
        let living = clusters.filter(|(_, info, m)| !m.isolated && self.may_join(m.cluster, &info.seeds));
        let (_, _, newest) = living.clone().max_by_key(|(at, info, m)| (info.token, m.view, *at))?;
        // The largest fencing token identifies the newest cluster. To find that cluster's newest
        // response, compare view numbers instead: a member may report a larger token from its disk.
        let best =
            living.filter(|(_, _, m)| m.cluster == newest.cluster).max_by_key(|(at, _, m)| (m.view, *at));
        best.map(|(_, info, membership)| (info, membership))
    }

    /// Whether this process may join a compatible cluster. A replica's polls may also reach a stray
    /// host that has taken a voter's address.
    //= docs/protocol.md#rp-18
    fn may_join(&self, cluster: ClusterId, list: &SeedList) -> bool {
        self.personal.is_none()
            || self.chosen.contains(&cluster)
            || quorum::is_majority(self.list.seats_shared_with(list), self.list.len())
    }

    /// Marks `cluster` as having no quorum, until a new response says otherwise.
    pub(crate) fn mark_isolated(&mut self, cluster: ClusterId) {
        let heard = self.seeds.iter_mut().filter_map(|seed| seed.heard.as_mut()).chain(&mut self.others);
        for membership in heard.filter_map(|h| h.info.membership.as_mut()) {
            membership.isolated |= membership.cluster == cluster;
        }
    }

    /// Where members other than `coordinator` answer.
    pub(crate) fn members_besides(&self, coordinator: MemberId) -> Vec<(SocketAddr, MemberId)> {
        let members = self.seeds.iter().filter_map(|seed| Some((seed.addr?, &seed.heard.as_ref()?.info)));
        let others = members.filter(|(_, info)| info.membership.is_some() && info.sender != coordinator);
        others.map(|(addr, info)| (addr, info.sender)).collect()
    }

    /// Where the process at a seat is reached.
    pub(crate) fn address(&self, seat: usize) -> Option<SocketAddr> {
        self.seeds[seat].addr
    }

    /// Returns the newest list that supersedes ours, among seeds that are in no cluster.
    //= docs/protocol.md#st-1
    pub(crate) fn newer_list(&self, now: Timestamp, timing: &Timing) -> Option<SeedList> {
        planted!(ListsWithoutStamps => return None);
        let lists =
            self.occupants(now, timing).filter(|o| o.info.membership.is_none()).map(|o| &o.info.seeds);
        // A replica must store a list before it uses it.
        let is_fixed = |list: &SeedList| !list.has_personal_seat() && !self.list.has_personal_seat();
        let newer = lists.filter(|list| list.supersedes(&self.list) && is_fixed(list));
        newer.max_by_key(|list| list.stamp()).cloned()
    }

    /// Whether a seed uses a list that an operator forced after `view` lost its majority.
    //= docs/protocol.md#st-13
    pub(crate) fn is_superseded(&self, now: Timestamp, view: &View) -> bool {
        let mut lists = self.occupants(now, view.timing()).map(|o| &o.info.seeds);
        lists.any(|list| !list.is_near(view.seeds()) && list.supersedes(view.seeds()))
    }

    /// The largest fencing token in any accepted response.
    pub(crate) const fn largest_token(&self) -> Token {
        self.largest_token
    }

    /// Whether every other seed has a result, even a failure such as "connection refused".
    pub(crate) fn all_responded(&self) -> bool {
        let own = self.own_seat();
        let responded =
            |(seat, seed): (usize, &Seed)| Some(seat) == own || seed.answer != SeedAnswer::NoAnswer;
        self.seeds.iter().enumerate().all(responded)
    }

    /// Each seed and what it last answered.
    pub(crate) fn responses(&self, now: Timestamp) -> Vec<(SeedName, SeedAnswer)> {
        let own = self.own_name();
        let is_me = |seed: &Seed| Some(&seed.name) == own || self.leads_here(seed);
        let answer = |seed: &Seed| match seed {
            _ if seed.is_contested() => SeedAnswer::TwoProcesses,
            _ if is_me(seed) => SeedAnswer::ThisProcess,
            _ => seed.status(now),
        };
        let rivals = self.outsiders.iter().chain(&self.callers).filter(|seed| seed.is_rival);
        self.seeds.iter().chain(rivals).map(|seed| (seed.name.clone(), answer(seed))).collect()
    }

    /// Whether any process, including this one, responds at this name.
    pub(crate) fn is_up(&self, now: Timestamp, name: &SeedName) -> bool {
        let is_me = |seed: &Seed| self.own_name() == Some(name) || self.leads_here(seed);
        let mut seeds = self.seeds.iter().filter(|seed| seed.name == *name);
        // A firewall may refuse one channel while the seed responds on the other.
        let responds =
            |seed: &Seed| seed.has_responded(now, self.response_gap()) || seed.answer(now).is_from_process();
        seeds.any(|seed| seed.is_contested() || is_me(seed) || responds(seed))
    }

    /// Returns a seed's configuration mismatch, unless it was already reported.
    pub(crate) fn take_mismatch(&mut self, seat: usize) -> Option<(SeedName, SeedAnswer)> {
        let seed = self.seeds.get_mut(seat)?;
        let was_notified = std::mem::replace(&mut seed.is_reported, seed.answer.is_misfit());
        (seed.is_reported && !was_notified).then(|| (seed.name.clone(), seed.answer.clone()))
    }

    /// Builds our discovery response. The caller fills in the token, the clock and the lease.
    pub(crate) fn describe(&self, asked: Asked, membership: Option<Membership>) -> ClusterInfo {
        let seat = self.own_seat();
        ClusterInfo {
            cluster_name: self.cluster_name.clone(),
            sender: self.me,
            asked,
            seat: self.is_calling.then_some(0).or(seat).and_then(|seat| u8::try_from(seat).ok()),
            seeds: self.list.clone(),
            token: Token::NONE,
            unix_us: 0,
            lease_left: Duration::ZERO,
            membership,
        }
    }

    /// Counts the seats that can't vote in `view`: vacant ones, and those where a process outside
    /// the cluster has replaced the voter. A restarted process has forgotten the view.
    //= docs/protocol.md#st-6
    pub(crate) fn lost_seats(&self, now: Timestamp, view: &View) -> usize {
        // A name leads to one process at a time, so any other responder shows the voter is gone.
        let is_elsewhere = |seat: usize, voter: &Member| {
            let Some(seed) = self.seeds.get(seat) else { return false };
            let seated_at = seed.voter.map_or(Timestamp::ZERO, |(_, since)| since);
            let recent = seed.responder.filter(|s| now.since(s.asked) < view.timing().member_timeout / 4);
            recent.is_some_and(|responder| match responder.cluster {
                // We sent the request before we learned of this voter, so the response may come
                // from the process that had the address before it.
                _ if responder.id != voter.id && responder.asked < seated_at => false,
                Some(cluster) => cluster != view.cluster(),
                // The voter itself may not have seen its first view yet.
                None => responder.id != voter.id,
            })
        };
        let is_lost = |(seat, voter): &(usize, Option<&Member>)| {
            voter.is_none_or(|voter| voter.id != self.me && is_elsewhere(*seat, voter))
        };
        view.voters_by_seat().enumerate().filter(is_lost).count()
    }
}

/// Sums up the response of a compatible process.
pub(super) const fn answer_of(info: &ClusterInfo) -> SeedAnswer {
    match &info.membership {
        Some(membership) if membership.isolated => SeedAnswer::Isolated,
        Some(membership) => SeedAnswer::Coordinator(membership.endpoint.addr),
        None => SeedAnswer::NotInCluster,
    }
}

/// Rejects absurd values, which could keep a cluster from ever bootstrapping or acting.
pub(super) fn is_plausible(info: &ClusterInfo) -> bool {
    info.seeds.is_plausible() && info.token <= Token::MAX && info.lease_left <= ClusterInfo::LEASE_LEFT_MAX
}

#[cfg(test)]
mod tests;
