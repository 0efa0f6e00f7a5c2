//! What this process knows of its seeds: where each name leads, what answered there last, and which seed it is itself.
//!
//! Being heard is not enough to count: a process *answers* when it has replied to a question that was asked a moment ago. So
//! each question carries the time at which it was asked, and each answer brings it back.

mod configured;
mod questions;
mod seed;

use std::net::SocketAddr;
use std::time::Duration;

use crate::config::{MEMBER_TIMEOUT_MAX, Timing};
use crate::event::SeedAnswer;
use crate::io::{Misfit, SendFailure};
use crate::member::{ClusterId, Member, MemberId, canonical};
use crate::message::{Asked, ClusterInfo, Membership};
use crate::seeds::{SeedList, SeedName};
use crate::time::Timestamp;
use crate::token::Token;
use crate::view::View;

use questions::Questions;
use seed::{Heard, Seed, Speaker};

pub(crate) use questions::{Channel, asked};
pub(super) use questions::{seat_of, time_of};

/// How long an answer is good enough to join a cluster by it. Whoever is not a seed asks less often.
const KNOWN_FOR: Duration = Duration::from_secs(5);
/// Answers of processes that are no seeds, such as coordinators, kept at once.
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
    /// Whether the seeds can change while that setting stays.
    may_be_renamed: bool,
    list: SeedList,
    /// In the order of the list.
    seeds: Vec<Seed>,
    /// The list of `--join`, if this process stores its own.
    configured: Option<SeedList>,
    /// Those of its seeds that are asked only to find a rival.
    outsiders: Vec<Seed>,
    /// Since when the seats have had their numbers: what was asked before names other ones.
    numbered_at: Timestamp,
    others: Vec<Heard>,
    questions: Questions,
    largest_token: Token,
}

impl SeedTable {
    /// Nothing is known yet of the seeds in `list`. `claimed` is the seat that the user says this process has.
    pub(crate) fn new(me: &Member, cluster_name: &str, list: &SeedList, claimed: Option<SeedName>) -> Self {
        let mut table = Self {
            me: me.id,
            my_addr: canonical(me.endpoint.addr),
            cluster_name: cluster_name.to_owned(),
            claimed,
            may_be_renamed: me.stores_seeds(),
            list: list.clone(),
            seeds: Vec::new(),
            configured: None,
            outsiders: Vec::new(),
            numbered_at: Timestamp::ZERO,
            others: Vec::new(),
            questions: Questions::new(),
            largest_token: Token::NONE,
        };
        table.adopt(Timestamp::ZERO, list);
        table
    }

    /// Takes over a list; what is known of names that stay is kept.
    pub(crate) fn adopt(&mut self, now: Timestamp, list: &SeedList) {
        if !list.has_names_of(&self.list) {
            self.numbered_at = time_of(asked(now, 0));
        }
        self.seeds = list.names().iter().map(|name| Seed::among(&self.seeds, name)).collect();
        self.list = list.clone();
        self.outsiders = self.outsiders_among(&self.outsiders);
    }

    /// Notes which seats have a new holder in `view`, whose list this table has adopted.
    pub(crate) fn note_holders(&mut self, now: Timestamp, view: &View) {
        for (seed, holder) in self.seeds.iter_mut().zip(view.holders()) {
            let holder = holder.map(|holder| holder.id);
            if seed.holder.map(|(id, _)| id) != holder {
                seed.holder = holder.map(|id| (id, time_of(asked(now, 0))));
            }
        }
    }

    /// Where host names lead at the moment. Returns whether that is news.
    //= docs/protocol.md#wr-5
    pub(crate) fn resolve(&mut self, found: &[(SeedName, SocketAddr)]) -> bool {
        let mut is_news = false;
        for (name, addr) in found {
            let addr = canonical(*addr);
            let Some(seed) = self.asked_mut().find(|seed| seed.name == *name && seed.addr != Some(addr))
            else {
                continue;
            };
            *seed = Seed { holder: seed.holder, ..Seed::new(name.clone(), Some(addr)) };
            is_news = true;
        }
        is_news
    }

    /// The list in use.
    pub(crate) const fn list(&self) -> &SeedList {
        &self.list
    }

    /// The seat in which this process sits: the one that it was given, else the first whose name leads here.
    //= docs/protocol.md#st-5
    pub(crate) fn own_seat(&self) -> Option<usize> {
        let claimed = self.claimed.as_ref().map(|claimed| self.list.seat(claimed));
        let claimed = claimed.filter(|seat| seat.is_some() || !self.may_be_renamed);
        claimed.unwrap_or_else(|| self.seeds.iter().position(|seed| self.leads_here(seed)))
    }

    fn leads_here(&self, seed: &Seed) -> bool {
        !seed.is_contested() && (seed.is_me() || seed.addr.is_some_and(|addr| self.is_my_address(addr)))
    }

    /// Whether `addr` leads here. Many systems let their own host name lead to loopback, where no other host can be.
    fn is_my_address(&self, addr: SocketAddr) -> bool {
        let is_this_host = addr.ip().is_loopback() && !self.my_addr.ip().is_loopback();
        addr == self.my_addr || is_this_host && addr.port() == self.my_addr.port()
    }

    /// The name of that seat.
    pub(crate) fn own_name(&self) -> Option<&SeedName> {
        self.own_seat().map(|seat| &self.seeds[seat].name)
    }

    /// The seat whose name leads to `addr`, if another than this process is expected there.
    pub(crate) fn seat_at(&self, addr: SocketAddr) -> Option<usize> {
        let own = self.own_seat();
        (0..self.seeds.len()).find(|seat| Some(*seat) != own && self.seeds[*seat].addr == Some(addr))
    }

    /// A question of this process came back to it: the name asked is its own.
    pub(crate) fn handle_own_question(&mut self, asked: Asked) {
        let is_own = self.has_asked(asked) && time_of(asked) >= self.numbered_at;
        if let Some(seed) = self.seeds.get_mut(seat_of(asked)).filter(|_| is_own) {
            seed.led_back = Some(time_of(asked));
        }
    }

    /// Takes what a process says about itself, unless it answers a question that nobody has asked. Returns whether it answers one.
    //= docs/protocol.md#wr-9
    pub(crate) fn record(&mut self, now: Timestamp, info: &ClusterInfo) -> bool {
        let is_answer = self.has_asked(info.asked);
        if info.sender != self.me && is_plausible(info) && (is_answer || info.asked == Asked::default()) {
            self.take(now, info);
        }
        is_answer
    }

    fn take(&mut self, now: Timestamp, info: &ClusterInfo) {
        let asked = time_of(info.asked);
        let is_ours = info.cluster_name == self.cluster_name;
        let is_near =
            info.seeds.is_near(&self.list) || info.seeds.supersedes(&self.list) || self.is_same_single(info);
        let heard = (is_ours && is_near).then(|| Heard { at: now, asked, info: info.clone() });
        if heard.is_some() {
            self.largest_token = self.largest_token.max(info.token);
        }
        if asked == Timestamp::ZERO {
            return self.record_unasked(now, heard);
        }
        let is_news = |seed: &&mut Seed| seed.heard.as_ref().is_none_or(|known| known.asked <= asked);
        let is_numbered = asked >= self.numbered_at;
        let seed = self.asked_mut().nth(seat_of(info.asked)).filter(|_| is_numbered);
        let Some(seed) = seed.filter(is_news) else { return };
        seed.led_elsewhere = Some(asked);
        seed.answered_at = now;
        let cluster = info.membership.as_ref().map(|membership| membership.cluster);
        seed.speaker = Some(Speaker { asked, id: info.sender, cluster });
        seed.heard = heard;
        seed.is_rival = is_ours && !is_near && info.membership.as_ref().is_some_and(|m| !m.isolated);
        seed.answer = match &info.membership {
            _ if !is_ours => SeedAnswer::OtherCluster(info.cluster_name.clone()),
            _ if !is_near => SeedAnswer::OtherSeeds(info.seeds.to_string()),
            Some(membership) if membership.isolated => SeedAnswer::Isolated,
            Some(membership) => SeedAnswer::Coordinator(membership.endpoint.addr),
            None => SeedAnswer::NotInCluster,
        };
    }

    /// Takes what a process says unasked. One that is in no cluster has nothing to say.
    fn record_unasked(&mut self, now: Timestamp, heard: Option<Heard>) {
        let Some(heard) = heard.filter(|h| h.info.membership.is_some()) else { return };
        self.others.retain(|h| h.info.sender != heard.info.sender && now.since(h.at) <= KNOWN_FOR);
        if self.others.len() < OTHERS_MAX {
            self.others.push(heard);
        }
    }

    /// A list of one entry that leads to a process which is its own only seed is that process's list, whatever the entry says.
    //= docs/protocol.md#st-1
    fn is_same_single(&self, info: &ClusterInfo) -> bool {
        self.list.len() == 1 && info.seeds.len() == 1 && info.seat.is_some() && info.asked.0 != 0
    }

    /// Takes the news that nobody listens at a seed's address, or somebody who can't be talked to. Other failures say nothing.
    pub(crate) fn record_failure(&mut self, now: Timestamp, seat: usize, failure: SendFailure) {
        let answer = match failure {
            SendFailure::Refused => SeedAnswer::Refused,
            SendFailure::Misfit(misfit) => SeedAnswer::Misfit(misfit),
            _ => return,
        };
        if let Some(seed) = self.asked_mut().nth(seat).filter(|seed| !seed.is_me()) {
            seed.answer = answer;
            seed.answered_at = now;
            seed.heard = None;
            seed.is_rival = false;
        }
    }

    /// A datagram to this address found nobody. That is worth telling an operator, and nothing more: anybody can forge it.
    pub(crate) fn note_refusal(&mut self, now: Timestamp, to: SocketAddr) {
        for seed in self.seeds.iter_mut().filter(|seed| seed.addr == Some(to) && !seed.is_me()) {
            (seed.answer, seed.answered_at) = (SeedAnswer::Refused, now);
        }
    }

    /// Somebody at this address can't be talked to. That, too, is only worth telling.
    pub(crate) fn note_misfit(&mut self, now: Timestamp, at: SocketAddr, misfit: Misfit) {
        for seed in self.seeds.iter_mut().filter(|seed| seed.addr == Some(at) && !seed.is_me()) {
            seed.misfit = Some((now, misfit));
        }
    }

    /// Who answers at which seat, this process left out.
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

    /// Whether a seed is in a working cluster with this name and other seeds. A new cluster would run each job a second time.
    //= docs/protocol.md#st-5
    pub(crate) fn has_rival(&self) -> bool {
        self.asked().any(|seed| seed.is_rival)
    }

    /// The cluster to join: the newest that is in contact. If two say so, the older one has died since it was heard: they can't
    /// both have a majority of the seats.
    //= docs/protocol.md#vw-9
    pub(crate) fn best_cluster(
        &self,
        now: Timestamp,
        timing: &Timing,
    ) -> Option<(&ClusterInfo, &Membership)> {
        // A seed asks often. It does not wait for a cluster that has died, because it may have to found the next one.
        let span = if self.own_seat().is_some() { timing.member_timeout / 4 } else { KNOWN_FOR };
        let heard = self.seeds.iter().filter_map(|seed| seed.heard.as_ref()).chain(&self.others);
        let known = heard.filter(|h| now.since(h.at) <= span);
        let clusters = known.filter_map(|h| Some((h.at, &h.info, h.info.membership.as_ref()?)));
        let living = clusters.filter(|(_, _, membership)| !membership.isolated);
        let (_, _, newest) = living.clone().max_by_key(|(at, info, m)| (info.token, m.view, *at))?;
        // A token from a file may be ahead of its cluster, so it does not tell which member's answer is the newest.
        let best =
            living.filter(|(_, _, m)| m.cluster == newest.cluster).max_by_key(|(at, _, m)| (m.view, *at));
        best.map(|(_, info, membership)| (info, membership))
    }

    /// Forgets that a cluster was said to be in contact, until somebody says so again.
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

    /// The newest list that a process without a cluster uses, if it takes the place of this one.
    //= docs/protocol.md#st-1
    pub(crate) fn newer_list(&self, now: Timestamp, timing: &Timing) -> Option<SeedList> {
        planted!(ListsWithoutStamps => return None);
        let lists =
            self.occupants(now, timing).filter(|o| o.info.membership.is_none()).map(|o| &o.info.seeds);
        let newer = lists.filter(|list| list.supersedes(&self.list));
        newer.max_by_key(|list| list.stamp()).cloned()
    }

    /// Whether somebody uses a list that an operator made after the majority of `view` was lost for good.
    //= docs/protocol.md#st-13
    pub(crate) fn is_superseded(&self, now: Timestamp, view: &View) -> bool {
        let mut lists = self.occupants(now, view.timing()).map(|o| &o.info.seeds);
        lists.any(|list| !list.is_near(view.seeds()) && list.supersedes(view.seeds()))
    }

    /// The largest token that anybody ever named.
    pub(crate) const fn largest_token(&self) -> Token {
        self.largest_token
    }

    /// Whether every seed has answered something, be it that nobody listens.
    pub(crate) fn all_answered(&self) -> bool {
        let own = self.own_seat();
        let answered =
            |(seat, seed): (usize, &Seed)| Some(seat) == own || seed.answer != SeedAnswer::NoAnswer;
        self.seeds.iter().enumerate().all(answered)
    }

    /// Each seed and what it last answered.
    pub(crate) fn answers(&self, now: Timestamp) -> Vec<(SeedName, SeedAnswer)> {
        let own = self.own_name();
        let is_me = |seed: &Seed| Some(&seed.name) == own || self.leads_here(seed);
        let answer = |seed: &Seed| match seed {
            _ if seed.is_contested() => SeedAnswer::TwoProcesses,
            _ if is_me(seed) => SeedAnswer::ThisProcess,
            _ => seed.told(now),
        };
        let rivals = self.outsiders.iter().filter(|seed| seed.is_rival);
        self.seeds.iter().chain(rivals).map(|seed| (seed.name.clone(), answer(seed))).collect()
    }

    /// Whether a process answers at this name, be it this one.
    pub(crate) fn is_up(&self, now: Timestamp, name: &SeedName) -> bool {
        let is_me = |seed: &Seed| self.own_name() == Some(name) || self.leads_here(seed);
        let mut seeds = self.seeds.iter().filter(|seed| seed.name == *name);
        seeds.any(|seed| seed.is_contested() || is_me(seed) || seed.answer(now).is_from_process())
    }

    /// What a process with other settings answers at a seat, once.
    pub(crate) fn take_misfit(&mut self, seat: usize) -> Option<(SeedName, SeedAnswer)> {
        let seed = self.seeds.get_mut(seat)?;
        let was_told = std::mem::replace(&mut seed.is_told, seed.answer.is_misfit());
        (seed.is_told && !was_told).then(|| (seed.name.clone(), seed.answer.clone()))
    }

    /// What this process says to whoever asks, apart from its clock and its leases.
    pub(crate) fn describe(&self, asked: Asked, membership: Option<Membership>) -> ClusterInfo {
        ClusterInfo {
            cluster_name: self.cluster_name.clone(),
            sender: self.me,
            asked,
            seat: self.own_seat().and_then(|seat| u8::try_from(seat).ok()),
            seeds: self.list.clone(),
            token: Token::NONE,
            unix_us: 0,
            lease_left: Duration::ZERO,
            membership,
        }
    }

    /// Seats of `view` at which a process answers that is neither their holder nor in this cluster, and vacant ones: they are lost
    /// to this view for good, for whoever restarts has forgotten it.
    //= docs/protocol.md#st-6
    pub(crate) fn lost_seats(&self, now: Timestamp, view: &View) -> usize {
        // One process at a time answers at a name: whoever does, with whatever list, shows that the holder is gone.
        let is_elsewhere = |seat: usize, holder: &Member| {
            let Some(seed) = self.seeds.get(seat) else { return false };
            let seated_at = seed.holder.map_or(Timestamp::ZERO, |(_, since)| since);
            let recent = seed.speaker.filter(|s| now.since(s.asked) < view.timing().member_timeout / 4);
            recent.is_some_and(|speaker| match speaker.cluster {
                // That may be the holder's predecessor.
                _ if speaker.id != holder.id && speaker.asked < seated_at => false,
                Some(cluster) => cluster != view.cluster(),
                // The holder itself may not have seen its first view yet.
                None => speaker.id != holder.id,
            })
        };
        let is_lost = |(seat, holder): &(usize, Option<&Member>)| {
            holder.is_none_or(|holder| holder.id != self.me && is_elsewhere(*seat, holder))
        };
        view.holders().enumerate().filter(is_lost).count()
    }
}

/// Whether nothing in an answer would keep clusters from being founded or from acting for ever.
fn is_plausible(info: &ClusterInfo) -> bool {
    info.seeds.is_plausible() && info.token <= Token::MAX && info.lease_left <= MEMBER_TIMEOUT_MAX * 2
}

#[cfg(test)]
mod tests;
