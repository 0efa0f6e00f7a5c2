//! The state and transitions of the model of successive clusters: all processes and their actions.
//!
//! One process runs at each seed address (a "seat", worth one vote). It "serves" a cluster as a
//! member, or is "free". A member may "act" while it has a lease, which rests on acks from a
//! majority. Each transition returns whether it was possible.

use std::fmt;
use std::hash::{Hash, Hasher};

use fastrand::Rng;

use super::process::{MemberState, Process};
use super::setting::{Flaw, Setting, at};
use crate::config::TimingOverrides;
use crate::membership::abandon;
use crate::membership::bootstrap::Bootstrap;
use crate::membership::joiner::Joiner;
use crate::membership::models::{number_of, numbered};
use crate::membership::seed_table::{SeedTable, asked};
use crate::testing::*;

/// A set of hosts, with one bit for each.
pub(super) type Hosts = u8;

pub(super) const fn contains(hosts: Hosts, host: usize) -> bool {
    hosts & (1 << host) != 0
}

/// A view on its way to a free process.
#[derive(Clone, Debug)]
pub(super) struct Invitation {
    pub(super) host: usize,
    pub(super) id: MemberId,
    pub(super) view: Arc<View>,
    pub(super) startup_grace_ends: Timestamp,
}

/// All processes, one at each seat.
#[derive(Clone, Default)]
pub(super) struct World {
    pub(super) tick: u64,
    /// The tick in which the run began.
    pub(super) began: u64,
    pub(super) processes: Vec<Arc<Process>>,
    pub(super) invitations: Vec<Arc<Invitation>>,
    pub(super) restarts: u8,
    /// Clusters in which somebody may act.
    pub(super) acting: Vec<ClusterId>,
    /// The largest token with which somebody could act so far, and its cluster.
    pub(super) largest_used: Option<(Token, ClusterId)>,
    /// Whether a cluster acted with a fencing token no larger than another cluster had used.
    pub(super) token_went_back: bool,
    /// Whether an incarnation that came later could act.
    pub(super) has_later_acted: bool,
    incarnations: u32,
    fingerprint: u64,
}

impl Hash for World {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.fingerprint.hash(state);
    }
}

impl PartialEq for World {
    fn eq(&self, other: &Self) -> bool {
        self.fingerprint == other.fingerprint
    }
}

impl fmt::Debug for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let served: Vec<_> = self.processes.iter().map(|p| p.view().map(|view| view.token())).collect();
        write!(f, "tick {}, serving {served:?}, acting {:?}", self.tick, self.acting)
    }
}

impl World {
    /// Free processes at all seats.
    pub(super) fn new(setting: &Setting) -> Self {
        let mut world = Self { tick: setting.first_tick(), began: setting.first_tick(), ..Self::default() };
        for host in 0..setting.seeds.len() {
            let id = world.draw_id(host);
            world.processes.push(Arc::new(Process::new(host, id)));
        }
        world.settle(setting);
        world
    }

    /// All processes in one cluster, past its startup grace period. Each has just heard the others.
    pub(super) fn in_one_cluster(setting: &Setting) -> Self {
        let mut world = Self::new(setting);
        let timeouts = setting.first_cluster.unwrap_or(setting.timeouts);
        let everybody_else = (1 << setting.seeds.len()) - 2;
        assert!(world.found(&Setting { timeouts, ..setting.clone() }, 0, everybody_else), "they are free");
        while !world.invitations.is_empty() {
            world.install(0);
        }
        world.tick += timeouts.removal;
        world.began = world.tick;
        let all = 0..world.processes.len();
        for (who, by) in all.clone().flat_map(|who| all.clone().map(move |by| (who, by))) {
            if world.may_ack(who, by) {
                world.ack(who, by);
            }
        }
        world.settle(setting);
        world
    }

    fn draw_id(&mut self, host: usize) -> MemberId {
        self.incarnations += 1;
        let mut bytes = [0xff; 16];
        bytes[0] = numbered(host);
        bytes[1..5].copy_from_slice(&self.incarnations.to_be_bytes());
        MemberId::from_bytes(bytes)
    }

    pub(super) fn is_free(&self, who: usize) -> bool {
        self.processes[who].member.is_none()
    }

    pub(super) fn member_mut(&mut self, who: usize) -> &mut MemberState {
        Arc::make_mut(&mut self.processes[who]).member.as_mut().expect("a member")
    }

    pub(super) const fn wait(&mut self) -> bool {
        self.tick += 1;
        true
    }

    /// The process at `host` dies, and a new one starts there. It remembers nothing.
    pub(super) fn restart(&mut self, host: usize) -> bool {
        let id = self.draw_id(host);
        self.processes[host] = Arc::new(Process::new(host, id));
        self.restarts = self.restarts.saturating_add(1);
        true
    }

    /// Whether both serve one cluster and have each other in their views.
    pub(super) fn may_ack(&self, who: usize, by: usize) -> bool {
        let (asking, answering) = (&self.processes[who], &self.processes[by]);
        if who == by {
            return false;
        }
        let Some(member) = &asking.member else { return false };
        answering.memberships().any(|(id, other)| {
            let is_same = other.view.cluster() == member.view.cluster();
            is_same && member.view.contains(id) && other.view.contains(&asking.me.id)
        })
    }

    /// `by` acks what `who` sends now.
    pub(super) fn ack(&mut self, who: usize, by: usize) -> bool {
        let now = at(self.tick);
        let mut answering = Process::clone(&self.processes[by]);
        let asking = Arc::make_mut(&mut self.processes[who]);
        let member = asking.member.as_mut().expect("a member");
        let is_same = |other: &MemberState| other.view.cluster() == member.view.cluster();
        match (&mut answering.member, &mut answering.old_member) {
            (Some(other), _) if is_same(other) => {
                member.exchange(now, &asking.me.id, &answering.me.id, other)
            }
            (_, Some((id, other))) => member.exchange(now, &asking.me.id, id, other),
            _ => unreachable!("one of them serves the same cluster"),
        }
        self.processes[by] = Arc::new(answering);
        true
    }

    /// What `who` knows after it asked the seeds at `tick` and got replies from `answering`.
    fn answers(&self, setting: &Setting, who: usize, answering: Hosts, tick: u64) -> SeedTable {
        let mut seeds = SeedTable::new(&self.processes[who].me, "test", &setting.seeds, None);
        for host in (0..self.processes.len()).filter(|host| contains(answering, *host)) {
            seeds.hear(at(tick), &self.processes[host].describe(setting, host, tick, asked(at(tick), host)));
        }
        seeds
    }

    /// A member asks the seeds, and gives its view up if there is a reason.
    pub(super) fn ask(&mut self, setting: &Setting, who: usize, answering: Hosts) -> bool {
        let now = at(self.tick);
        let process = &self.processes[who];
        if setting.flaw == Flaw::NeverAbandons {
            return false;
        }
        let Some(member) = &process.member else { return false };
        let seeds = self.answers(setting, who, answering, self.tick);
        let alone_for = member.isolation(now, &process.me.id).lasted(now);
        abandon::reason(&process.facts(now, member), &seeds, true, alone_for).is_some()
            && self.abandon_view(setting, who)
    }

    pub(super) fn abandon_view(&mut self, setting: &Setting, who: usize) -> bool {
        let id = self.draw_id(who);
        Arc::make_mut(&mut self.processes[who]).abandon_view(at(self.tick), id, setting.flaw);
        true
    }

    /// A free process founds a cluster with the free processes in the set `with`, if these are
    /// enough.
    pub(super) fn found(&mut self, setting: &Setting, who: usize, with: Hosts) -> bool {
        let process = Arc::clone(&self.processes[who]);
        let mut founding = Bootstrap::default();
        // A seed waits for other seeds to bootstrap first. So run it twice: in the past, to start
        // that wait, and now, with the wait over and the others' join requests received.
        let earlier = self.tick - 2 * setting.timeouts.member - 1;
        let mut first = None;
        for tick in [earlier, self.tick] {
            let joiner = Joiner {
                me: Member::clone(&process.me),
                cluster_name: "test".to_owned(),
                seeds: self.answers(setting, who, with, tick),
                timing: setting.timing(),
                overrides: TimingOverrides::default(),
                past: process.past.clone(),
                clock: WallClock::new(setting.unix_us(who, tick), at(tick)),
            };
            assert_eq!(first, None, "nobody had asked it yet");
            first = founding.advance(at(tick), &joiner, &mut Rng::with_seed(1), &mut Outbox::default());
            for (_, other) in self.processes.iter().enumerate().filter(|(host, _)| contains(with, *host)) {
                founding.handle_join(&other.me, &joiner.overrides);
            }
        }
        let Some(first) = first else { return false };
        let (view, startup_grace_ends) = (Arc::new(first.view), at(self.tick) + first.grace_period);
        for other in view.records().filter(|other| other.id != process.me.id) {
            self.invite(other.id, &view, startup_grace_ends);
        }
        let member = MemberState::new(at(self.tick), view, startup_grace_ends);
        Arc::make_mut(&mut self.processes[who]).member = Some(member);
        true
    }

    /// Sends a process its first view. Two are on their way to it at most; the oldest is lost.
    pub(super) fn invite(&mut self, id: MemberId, view: &Arc<View>, startup_grace_ends: Timestamp) {
        let host = number_of(&id);
        let mut earlier = (0..self.invitations.len()).filter(|place| self.invitations[*place].host == host);
        if let (Some(oldest), Some(_)) = (earlier.next(), earlier.next()) {
            self.invitations.remove(oldest);
        }
        self.invitations.push(Arc::new(Invitation { host, id, view: Arc::clone(view), startup_grace_ends }));
    }

    /// A first view arrives.
    pub(super) fn install(&mut self, place: usize) -> bool {
        let Invitation { host, view, startup_grace_ends, .. } =
            Invitation::clone(&self.invitations.remove(place));
        let member = MemberState::new(at(self.tick), view, startup_grace_ends);
        Arc::make_mut(&mut self.processes[host]).member = Some(member);
        self.drop_useless_invitations();
        true
    }

    /// An incarnation serves one cluster, and a cluster without a majority never gets one again.
    fn drop_useless_invitations(&mut self) {
        let processes = &self.processes;
        self.invitations.retain(|i| processes[i.host].me.id == i.id && processes[i.host].member.is_none());
        self.invitations = self.invitations.iter().filter(|i| self.is_alive(&i.view)).cloned().collect();
    }

    /// Whether a majority of `view` serves its cluster, or may yet begin to.
    pub(super) fn is_alive(&self, view: &View) -> bool {
        let is_same = |other: &Arc<View>| other.cluster() == view.cluster();
        let is_invited = |id: &MemberId| self.invitations.iter().any(|i| i.id == *id && is_same(&i.view));
        view.is_majority(|id| {
            let process = self.processes.iter().find(|p| p.me.id == *id);
            process.is_some_and(|p| p.view().is_some_and(is_same) || is_invited(id))
        })
    }

    /// Works out who may act, and what makes this state different from others.
    pub(super) fn settle(&mut self, setting: &Setting) {
        self.drop_useless_invitations();
        self.acting.clear();
        let memberships = self.processes.iter().flat_map(|process| process.memberships());
        for (id, member) in memberships.filter(|(id, member)| member.may_act(at(self.tick), id, setting.flaw))
        {
            let (token, cluster) = (member.view.token(), member.view.cluster());
            if !self.acting.contains(&cluster) {
                self.acting.push(cluster);
            }
            let (largest, by) = self.largest_used.unwrap_or((token, cluster));
            self.has_later_acted |= number_of_incarnation(id) > setting.seeds.len();
            self.token_went_back |= by != cluster && token <= largest;
            if token >= largest {
                self.largest_used = Some((token, cluster));
            }
        }
        self.fingerprint = self.compute_fingerprint(setting);
    }

    /// Whether two members have different views with one number.
    pub(super) fn has_two_views(&self) -> bool {
        let views = || self.processes.iter().filter_map(|p| p.view());
        let differ =
            |a: &View, b: &View| a.cluster() == b.cluster() && a.id() == b.id() && a.digest() != b.digest();
        views().any(|a| views().any(|b| differ(a, b)))
    }

    /// The number of processes that may act.
    pub(super) fn acting_processes(&self, setting: &Setting) -> usize {
        let may_act =
            |p: &&Arc<Process>| p.memberships().any(|(id, s)| s.may_act(at(self.tick), id, setting.flaw));
        self.processes.iter().filter(may_act).count()
    }
}

/// Incarnations are numbered in the order in which they begin.
fn number_of_incarnation(id: &MemberId) -> usize {
    let [_, a, b, c, d, ..] = *id.as_bytes();
    usize::try_from(u32::from_be_bytes([a, b, c, d])).expect("32 bits")
}
